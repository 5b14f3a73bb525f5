//! Hosts on which another user, mallory, has a trial ensemble, servers and files. Every program of that user's is a decoy, which
//! records who has run or sourced it.

mod apache;
mod links;

use std::collections::BTreeSet;

use super::{HOSTS, prod};
use crate::rigs::manual_apache::ManualApache;
use crate::rigs::ssh_hosts::SshHosts;
use harness::command::program;
use harness::wait::until;

const FUNCTIONS: &str = include_str!("other_users/mallory.sh");
const ONE_NODE: &str =
    "cluster: prod\nssh: { user: root }\nnodes:\n  - { name: zk1, id: 1, host: 192.168.10.126 }\n";

/// Gives a host the users `deploy`, who may use sudo, `zookeeper`, `hdfs` and `mallory`.
fn share(world: &SshHosts, host: &str) {
    world.add_accounts(host, "deploy", &["zookeeper", "hdfs", "mallory"]);
    world.on(host, "chmod 755 /var/lib/zkctl && install -d -o mallory /data/mallory && install -m 666 /dev/null /run/ran");
}

/// One shared host, and an inventory with one node and these further lines.
fn shared_host(lines: &str) -> SshHosts {
    let world = SshHosts::new(&HOSTS[..1]);
    share(&world, "zk1");
    world.write("inventories/prod.yaml", &format!("{ONE_NODE}{lines}"));
    world
}

/// Runs a script, which may call the functions of mallory.sh, as a user of a host.
#[track_caller]
fn as_user(world: &SshHosts, host: &str, user: &str, script: &str) -> String {
    let line = format!("setpriv --reuid {user} --regid {user} --clear-groups env HOME=/data/{user} bash -e");
    world.on(host, &format!("cd /data && {line} <<'END_OF_SCRIPT'\n{FUNCTIONS}\n{script}\nEND_OF_SCRIPT"))
}

/// Lets mallory deploy a node with the cluster's name, and the name and id of the host's own node, below `base`.
fn start_trial(world: &SshHosts, host: &str, base: &str) {
    world.on(host, &format!("[ -e /run/zkctl ] || install {} /run/zkctl", program()));
    as_user(world, host, "mallory", &format!("trial {host} {} {base}", &host[2..]));
}

/// The users who have run a decoy on a host.
fn ran_decoys(world: &SshHosts, host: &str) -> BTreeSet<String> {
    world.on(host, "cut -d ' ' -f 1 /run/ran").lines().map(str::to_owned).collect()
}

#[track_caller]
fn assert_no_decoy_ran(world: &SshHosts, host: &str) {
    assert_eq!(world.on(host, "cat /run/ran"), "");
}

/// Runs the command that a finding advises to run on the host.
fn follow_advice(world: &SshHosts, said: &str, start: &str) {
    let command = said.split('`').find(|part| part.starts_with(start));
    world.on("zk1", command.unwrap_or_else(|| panic!("no `{start}` in {said}")));
}

#[test]
#[ignore = "deploys over ssh: make gate-slow"]
fn a_strangers_trial_is_only_a_neighbour_and_a_strangers_base_is_refused() {
    let world = shared_host("paths: { base: /data/prod }\n");
    start_trial(&world, "zk1", "/data/server");
    world.zkctl("check").expect(0).says("ready");
    world.zkctl("deploy --dry-run").expect(0).says("start zk1");
    assert_no_decoy_ran(&world, "zk1");

    // The inventory names the base that mallory has made first.
    world.write("inventories/prod.yaml", ONE_NODE);
    let why = "/data/server/zk1/conf/zkctl-node.json belongs to the user mallory";
    world.zkctl("check").expect(8).says(why);
    world.zkctl("deploy --yes").expect(8).says(why).says("nothing was changed");
    world.zkctl("status").says(why);
    assert_ne!(world.zkctl("stop --yes").code, 0);
    assert_ne!(world.zkctl("destroy --data --confirm prod").code, 0);
    assert!(world.listens("zk1", 3181), "the neighbour was stopped");

    as_user(&world, "zk1", "mallory", "mv /data/server/zk1 /data/mallory/");
    world.zkctl("deploy --yes").expect(8).says("/data/server belongs to the user mallory");
    // What mallory has left there stays refused.
    world.on("zk1", "chown root /data/server");
    world.zkctl("check").expect(8).says("/data/server/.zkctl belongs to the user mallory");
    assert_no_decoy_ran(&world, "zk1");
}

#[test]
#[ignore = "deploys over ssh: make gate-slow"]
fn a_node_below_another_users_directory_is_operated_with_a_private_agent() {
    let world = shared_host("service: { user: zookeeper }\n");
    world.on("zk1", "chown hdfs /data && chmod 755 /data");
    let warning = "the user hdfs can change /data";
    world.zkctl("deploy --yes").expect(0).says(warning).says("healthy");
    world.on(
        "zk1",
        "[ ! -e /data/server/.zkctl ] && ls /var/lib/zkctl/.private/data/server/.zkctl/programs/*/zkctl",
    );
    world.zkctl("audit zk1").expect(0).says("zkctl deploy --yes");

    // hdfs puts a tree of decoys in the place of the node's, which has the same records.
    as_user(&world, "zk1", "hdfs", "mv server real && imitate /data/real /data/server");
    world.zkctl("status").says("belongs to the user hdfs");
    assert_ne!(world.zkctl("restart --yes").code, 0);
    as_user(&world, "zk1", "hdfs", "rm -rf server && mv real server");
    assert_no_decoy_ran(&world, "zk1");

    let checked = world.zkctl("check").expect(0);
    follow_advice(&world, &checked.says(warning).both(), "chown");
    assert!(!world.zkctl("check").expect(0).both().contains("can change"));
    world.zkctl("destroy --data --confirm prod").expect(0);
    assert_eq!(world.on("zk1", "find /data/server /var/lib/zkctl -type f"), "");
}

#[test]
#[ignore = "deploys over ssh: make gate-slow"]
fn no_server_is_founded_as_root_below_another_users_directory() {
    let world = shared_host("service: { user: root }\n");
    world.on("zk1", "chown hdfs /data && chmod 755 /data");
    let why = "the user hdfs can change /data, and can become root";
    world.zkctl("check").expect(8).says(why);
    world.zkctl("deploy --yes").expect(8).says(why).says("nothing was changed");

    // Nothing there is protected, so no record of zkctl's can name the default account.
    world.write("inventories/prod.yaml", ONE_NODE);
    world.zkctl("deploy --yes").expect(0).says("healthy");
    world.zkctl("restart --yes").expect(0).says("healthy");
    world.zkctl("words srvr").expect(0).says("leader");
}

#[test]
#[ignore = "restarts a server over ssh many times: make gate-slow"]
fn old_habits_with_owners_and_modes_need_no_manual_step() {
    let world = shared_host("service: { user: zookeeper }\n");
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("create /kept value").expect(0);
    let works = || {
        world.zkctl("restart --yes").expect(0).says("healthy");
        world.zkctl("get /kept").expect(0).says("value");
    };
    let warns_until_mended = |warning: &str, command: &str| {
        let checked = world.zkctl("check").expect(0);
        follow_advice(&world, &checked.says(warning).both(), command);
        assert!(!world.zkctl("check").expect(0).both().contains("can change"));
    };

    // With umask 002, a user's private group may write to all of that user's files.
    world.on("zk1", "chown deploy:deploy /data/server && chmod 775 /data/server");
    let with_sudo = ONE_NODE.replace("user: root", "user: deploy, become: sudo");
    world.write("inventories/prod.yaml", &format!("{with_sudo}service: {{ user: zookeeper }}\n"));
    assert!(!world.zkctl("check").expect(0).both().contains("can change"));
    world.on("zk1", "chgrp hdfs /data/server");
    works();
    warns_until_mended("the group hdfs can change /data/server", "chmod");

    // Until the private agent is there, a script gathers the facts.
    world.on("zk1", "mount -t tmpfs own /usr/local/bin && ln -s $(command -v busybox) /usr/local/bin/date");
    world.on("zk1", "chown -R zookeeper: /data/server && rm -r /var/lib/zkctl/.private");
    as_user(
        &world,
        "zk1",
        "zookeeper",
        "for agent in /data/server/.zkctl/programs/*/zkctl; do decoy $agent; done",
    );
    works();
    warns_until_mended("the user zookeeper can change /data/server", "chown");

    // The previous account still runs the server, and owns the database.
    world.on("zk1", "chown root /data/server/zk1/conf /data/server/zk1/conf/*");
    for service in ["service: { user: hdfs }\n", "", "service: { user: root }\n"] {
        world.write("inventories/prod.yaml", &format!("{ONE_NODE}{service}"));
        world.on("zk1", "chown -hR root /data/server/zk1/{bin,releases}");
        world.zkctl("deploy --yes").expect(0).says("healthy");
        works();
    }
    assert_no_decoy_ran(&world, "zk1");

    world.on("zk1", "chmod 777 /data");
    world
        .zkctl("restart --yes")
        .expect(0)
        .says("every user can change /data, and can become root")
        .says("chmod +t /data");
}

/// Commands that succeed one after the other, beginning with hosts on which nothing is deployed.
const EVERY_COMMAND: &[&str] = &[
    "check inventories/prod.yaml",
    "deploy inventories/prod.yaml --dry-run",
    "deploy inventories/prod.yaml --yes",
    "status",
    "render",
    "logs -n 1",
    "log-level info",
    "words mntr",
    "top -n 1",
    "exec -- uname",
    "create /kept value",
    "snapshot take",
    "backup --to backups",
    "txnlog dump --path /kept",
    "delete /kept",
    "recover /kept --yes",
    "restore backups/*.tar.gz --yes --confirm prod",
    "lead zk1",
    "stop zk2 --yes",
    "start",
    "restart --yes",
    "tls check",
    "tls rotate --yes",
    "tls rotate --finish --force --yes",
    "add-observer zk3 --yes",
    "promote zk3 --yes",
    "remove zk3 --yes",
    "add zk3 --host 192.168.10.128 --yes",
    "upgrade --yes --binary other-build",
    "rollback --yes",
    "migrate --to zkctl --dry-run",
    "replace zk3 --host 192.168.10.129 --yes",
    "tls revoke zk3 --yes",
    "import 192.168.10.126 --user root -i -",
    "import 192.168.10.126 --user root --port 3181 -i -",
    "import 192.168.10.126 --user root --port 4181 -i -",
    "audit",
    "move inventories/new.yaml --from inventories/prod.yaml --yes",
    "destroy --data --confirm prod",
];

#[test]
#[ignore = "runs every command beside four JVMs: make gate-slow"]
fn root_runs_nothing_of_another_user_in_any_command() {
    let mut world = prod();
    world.add_host("zk4", "192.168.10.129", 2000);
    let inventory = world.read("inventories/prod.yaml") + "tls: auto\n";
    world.write("inventories/prod.yaml", &inventory);
    let moved =
        inventory.replace("name: zk1, id: 1, host: 192.168.10.126", "name: zk5, id: 5, host: 192.168.10.128");
    let (head, nodes) = moved.split_once("  - { name: zk2").unwrap();
    world.write("inventories/new.yaml", &format!("{head}{}", &nodes[nodes.find("tls:").unwrap()..]));
    world.shell(&format!("cp {} other-build && echo >>other-build", program())).expect(0);
    let hosts = ["zk1", "zk2", "zk3", "zk4"];
    for host in hosts {
        share(&world, host);
        start_trial(&world, host, "/data/mallory/server");
        let apache = ManualApache { id: 1, dir: &format!("/data/mallory/apache/{host}"), port: 4181 };
        as_user(&world, host, "mallory", &apache.commands(""));
        until("mallory's Apache ZooKeeper listens", || world.listens(host, 4181));
        world.on(host, "install -d -m 1777 /data/server");
        as_user(&world, host, "mallory", &format!("leave_files {host}"));
        world.trace_sshd(host, "execve");
    }
    for line in EVERY_COMMAND {
        world.shell(&format!("zkctl {line}")).expect(0);
    }
    for host in hosts {
        assert_no_decoy_ran(&world, host);
        assert!(world.listens(host, 3181) && world.listens(host, 4181), "a neighbour on {host} was stopped");
        let executed = world.executed_on(host);
        assert!(executed.iter().any(|path| path.ends_with("/zkctl")), "{executed:?}");
        let of_mallory = world.on(host, "find /data /run -user mallory");
        let is_mallorys = |path: &&String| of_mallory.lines().any(|own| own == *path);
        assert_eq!(Vec::from_iter(executed.iter().filter(is_mallorys)), [""; 0]);
    }
}

#[test]
#[ignore = "deploys to a host with sshd: make gate-slow"]
fn a_default_acl_above_the_base_lets_another_user_change_nothing() {
    let world = shared_host("tls: auto\n");
    world.on("zk1", "setfacl -d -m u:mallory:rwx /data");
    world.zkctl("deploy --yes").expect(0).says("healthy");
    assert!(!world.zkctl("check").expect(0).both().contains("can change"));
    let open =
        "find /data/server '(' -writable ! -type l -o -name node.pem -readable ')' 2>/dev/null || true";
    assert_eq!(as_user(&world, "zk1", "mallory", open), "");
}
