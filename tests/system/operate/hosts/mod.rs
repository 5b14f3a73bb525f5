//! Operating three real hosts: network namespaces with sshd, the addresses of the shipped inventory, and
//! the operator's commands typed as they are.

mod architectures;
mod bastion;
mod benchmark;
mod causes;
mod check;
mod doc_examples;
mod import;
mod newer_tools;
mod other_users;
mod releases;
mod secret;
mod silent_host;
mod timing;
mod tls_members;
mod tls_names;
mod variants;
mod web_ui;

use crate::rigs::load::Operator;
use harness::examples;
use harness::paths::shipped;
use std::fs;
use std::time::{Duration, Instant};

use crate::rigs::load::Load;
use crate::rigs::ssh_hosts::SshHosts;
use harness::wait::until;

const HOSTS: [(&str, &str, u32); 3] =
    [("zk1", "192.168.10.126", 2000), ("zk2", "192.168.10.127", 2000), ("zk3", "192.168.10.128", 2000)];

/// Three fresh hosts and the shipped inventory, unedited.
fn prod() -> SshHosts {
    let world = SshHosts::new(&HOSTS);
    world.write("inventories/prod.yaml", &shipped("prod.yaml"));
    world
}

fn json(text: &str) -> serde_json::Value {
    serde_json::from_str(text).unwrap_or_else(|e| panic!("{e}: {text}"))
}

/// A field of `srvr`.
fn field(answer: &str, name: &str) -> String {
    let line = answer.lines().find_map(|l| l.strip_prefix(&format!("{name}: ")));
    line.unwrap_or_else(|| panic!("{name} in {answer}")).to_owned()
}

#[test]
fn the_operator_s_day() {
    let world = prod();
    let first = world.zkctl("deploy inventories/prod.yaml --yes").expect(0);
    first.says("healthy: 3 of 3 voters serve");

    let again = world.zkctl("deploy inventories/prod.yaml --yes").expect(0);
    again.says("nothing to change: every node matches the inventory");
    world.zkctl("check").expect(0).says("ready: 3 hosts checked");

    status_is_what_srvr_says(&world);
    world.zkctl("status --wide").expect(0).says("2182").says("2183");

    let load = Load::start(&world);
    world
        .zkctl("add-observer zk3 --yes")
        .expect(0)
        .says("after:  2 voters and 1 observer: a majority is 2, no failure");
    let writes = load.stop();
    println!("conversion under load: {writes:?}");
    assert!(writes.acknowledged > 0 && writes.lost == 0, "{writes:?}");
    // Far below initLimit, which a false majority with the new observer costs.
    assert!(writes.longest_gap_ms < 10_000, "{writes:?}");
    assert_eq!(
        world.read("inventories/prod.yaml"),
        shipped("prod.yaml").replace("192.168.10.128 }", "192.168.10.128, role: observer }")
    );
    let status = json(&world.zkctl("status -o json").expect(0).stdout);
    let modes: Vec<&str> = (0..3).map(|i| status["nodes"][i]["mode"].as_str().unwrap()).collect();
    assert_eq!(modes[2], "observer");
    assert_eq!(modes.iter().filter(|m| **m == "leader").count(), 1);
    assert_eq!(modes.iter().filter(|m| **m == "follower").count(), 1);

    world.zkctl("stop zk2 --yes").expect(5).says("writes stop").says("--force");
    world.zkctl("stop zk2 --yes --force").expect(0);
    world.zkctl("status").expect(11).says("NO QUORUM: ");
    world.zkctl("start zk2").expect(0);
    world.zkctl("status").expect(0);

    world
        .zkctl("promote zk3 --yes")
        .expect(0)
        .says("after:  3 voters: a majority is 2, 1 failure is tolerated");
    world.zkctl("restart").expect(0).says("healthy: 3 of 3 voters serve");
    world.zkctl("stop --yes").expect(0);
    world.zkctl("status").expect(11).says("stopped");
    world.zkctl("start").expect(0).says("healthy");
    world
        .zkctl("audit")
        .expect(0)
        .says("zkctl promote zk3 --yes")
        .says("start zk1, zk2, zk3 at once\n  done");
    assert!(world.on("zk2", "tail -n 1 /data/server/.zkctl/audit.log").contains("zkctl start"));
}

fn status_is_what_srvr_says(world: &SshHosts) {
    let done = world.zkctl("status -o json").expect(0);
    let status = json(&done.stdout);
    assert_eq!(status["health"], "healthy");
    for (i, (name, address, _)) in HOSTS.iter().enumerate() {
        let row = &status["nodes"][i];
        let srvr = world.word(name, "srvr");
        assert_eq!((row["node"].as_str(), row["host"].as_str()), (Some(*name), Some(*address)));
        assert_eq!(row["mode"].as_str(), Some(field(&srvr, "Mode").as_str()));
        let version = field(&srvr, "Zookeeper version");
        assert_eq!(row["version"].as_str(), version.split(',').next());
        assert_eq!((row["state"].as_str(), row["writes"].as_bool()), (Some("serving"), Some(true)));
        assert_eq!(row["client_port"], 2181);
    }
}

#[test]
#[ignore = "restarts servers over ssh: make gate-slow"]
fn a_changed_setting_rolls_and_a_new_node_joins() {
    let mut world = prod();
    world.zkctl("deploy --yes").expect(0);
    world.write("inventories/prod.yaml", &shipped("prod.yaml").replace("syncLimit: 5", "syncLimit: 6"));
    world.zkctl("deploy --dry-run --exit-code").expect(7).says("-syncLimit=5").says("+syncLimit=6");
    let load = Load::start(&world);
    let done = world.zkctl("deploy --yes").expect(0);
    let writes = load.stop();
    println!("rolling change under load: {writes:?}");
    assert!(writes.acknowledged > 0 && writes.lost == 0, "{writes:?}");
    assert_eq!(done.stderr.matches("] restart zk").count(), 3, "{}", done.both());
    assert!(world.on("zk2", "cat /data/server/zk2/conf/zoo.cfg").contains("syncLimit=6"));

    world.add_host("zk4", "192.168.10.129", 2000);
    world.zkctl("add-observer zk4 --host 192.168.10.129 --yes").expect(0).says("zk4");
    assert!(
        world
            .read("inventories/prod.yaml")
            .contains("{ name: zk4, id: 4, host: 192.168.10.129, role: observer, joined: ")
    );
    assert_eq!(field(&world.word("zk4", "srvr"), "Mode"), "observer");
    world.zkctl("status").expect(0).says("healthy: 3 of 3 voters");
    world.zkctl("deploy --yes").expect(0).says("nothing to change");

    // A member that the inventory does not name any more is stopped permanently.
    world.write("inventories/prod.yaml", &shipped("prod.yaml").replace("syncLimit: 5", "syncLimit: 6"));
    let done = world.zkctl("deploy --yes").expect(0);
    done.says("zk4: stopped permanently").says("healthy: 3 of 3 voters");
    assert!(!world.listens("zk4", 2181));
    world.zkctl("deploy --yes").expect(0).says("nothing to change");
    // A node does not become another one by mistake.
    let moved = shipped("prod.yaml").replace("192.168.10.128", "192.168.10.129");
    world.write("inventories/prod.yaml", &moved);
    world.zkctl("deploy --yes").expect(1).says("zkctl replace zk3 --host 192.168.10.129");
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn a_dead_host_is_replaced_and_three_voters_become_five_under_load() {
    let mut world = prod();
    world.zkctl("deploy --yes").expect(0);
    world.add_host("zk4", "192.168.10.129", 2000);
    world.add_host("zk5", "192.168.10.130", 2000);
    let load = Load::start(&world);
    world.zkctl("add zk4 --host 192.168.10.129 --yes").expect(0).says("healthy: 4 of 4 voters serve");
    world.zkctl("add zk5 --host 192.168.10.130 --yes").expect(0).says("healthy: 5 of 5 voters serve");
    world.zkctl("remove zk4 --yes").expect(0).says("healthy: 4 of 4 voters serve");
    let writes = load.stop();
    println!("members under load: {writes:?}");
    assert!(writes.acknowledged > 0 && writes.lost == 0, "{writes:?}");

    world.cut("zk3", true);
    world
        .zkctl("replace zk3 --host 192.168.10.129 --yes")
        .expect(0)
        .says("it is assumed to be permanently lost");
    world.zkctl("status").expect(0).says("healthy: 4 of 4 voters serve");
    assert!(
        world.read("inventories/prod.yaml").contains("{ name: zk3, id: 3, host: 192.168.10.129, joined: ")
    );

    // It comes back, and nobody's inventory has it any more.
    world.cut("zk1", true);
    world.zkctl("remove zk1 --gone --yes").expect(0).says("healthy: 3 of 3 voters serve");
    world.cut("zk1", false);
    until("the leader is followed by a stranger", || {
        world
            .zkctl("status")
            .both()
            .contains("1 server follows this leader but cannot be found in the inventory")
    });
}

/// First an observer is left of its ensemble, then the old server of a move whose new machine died.
#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn servers_without_a_vote_go_on_when_all_voters_are_gone_for_good() {
    let mut world = prod();
    let (head, _) =
        shipped("prod.yaml").split_once("nodes:\n").map(|(a, b)| (a.to_owned(), b.len())).unwrap();
    let write = |world: &SshHosts, file: &str, nodes: &[(i64, &str)]| {
        let node = |(id, role): &(i64, &str)| {
            let host = 125 + id;
            format!("  - {{ name: zk{id}, id: {id}, host: 192.168.10.{host}{role} }}\n")
        };
        world.write(file, &format!("{head}nodes:\n{}", nodes.iter().map(node).collect::<String>()));
    };
    write(&world, "inventories/prod.yaml", &[(1, ""), (2, ""), (3, ", role: observer")]);
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("shell create /a first").expect(0);
    write(&world, "inventories/prod.yaml", &[(3, "")]);
    world
        .zkctl("deploy --gone 1 --gone 2 --yes")
        .expect(1)
        .says("zk1 cannot be treated as permanently lost: 192.168.10.126 answers");
    world.cut("zk1", true);
    world.cut("zk2", true);
    let done = world.zkctl("deploy --gone 1 --gone 2 --yes").expect(0);
    done.says("writes that reached only those voters are lost").says("healthy: 1 of 1 voters serve");
    world.zkctl("shell get /a").expect(0).says("first");

    world.add_host("zk4", "192.168.10.129", 2000);
    write(&world, "inventories/new.yaml", &[(4, "")]);
    world.zkctl("move inventories/new.yaml --from inventories/prod.yaml --keep-old --yes").expect(0);
    world.zkctl("shell set /a second").expect(0);
    world.cut("zk4", true);
    world.zkctl("deploy inventories/prod.yaml --gone 4 --yes").expect(0).says("healthy: 1 of 1 voters serve");
    world.zkctl("shell get /a").expect(0).says("second");
    world.zkctl("deploy --yes").expect(0).says("the servers' password changes");
    world.zkctl("deploy --yes").expect(0).says("nothing to change");
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn an_interrupted_conversion_is_completed_by_the_next_run() {
    let world = prod();
    world.zkctl("deploy --yes").expect(0);
    // Killed after each of its first steps in turn; the last run goes through.
    for wait_for in ["[1/3]", "[2/3]", "[1/", "[1/"] {
        use std::io::BufRead as _;
        let program = harness::command::program();
        let words = [program.as_str(), "add-observer", "zk3", "--yes"];
        let mut child = world.operator_command(&words).spawn().unwrap();
        let stderr = std::io::BufReader::new(child.stderr.take().unwrap());
        for line in stderr.lines() {
            if line.unwrap().starts_with(wait_for) {
                break;
            }
        }
        child.kill().unwrap();
        child.wait().unwrap();
    }
    // What the killed run held lets go by itself.
    let mut done = world.zkctl("add-observer zk3 --yes");
    until("the killed run's lock is free", || {
        let held = done.code == 6;
        if held {
            done = world.zkctl("add-observer zk3 --yes");
        }
        !held
    });
    done.expect(0);
    let status = json(&world.zkctl("status -o json").expect(0).stdout);
    assert_eq!(status["nodes"][2]["mode"], "observer");
    world.zkctl("add-observer zk3 --yes").expect(0).says("nothing to change");
}

#[test]
#[ignore = "restarts servers over ssh: make gate-slow"]
fn the_leader_itself_is_converted() {
    let world = prod();
    world.zkctl("deploy --yes").expect(0);
    let status = json(&world.zkctl("status -o json").expect(0).stdout);
    let leads = |row: &&serde_json::Value| row["mode"] == "leader";
    let leader =
        status["nodes"].as_array().unwrap().iter().find(leads).unwrap()["node"].as_str().unwrap().to_owned();
    world.zkctl(&format!("add-observer {leader} --yes")).expect(0);
    let status = json(&world.zkctl("status -o json").expect(0).stdout);
    let row = |row: &&serde_json::Value| row["node"] == leader.as_str();
    assert_eq!(status["nodes"].as_array().unwrap().iter().find(row).unwrap()["mode"], "observer");
}

#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn hosts_that_cannot_be_reached_say_why() {
    let mut world = prod();
    world.zkctl("deploy --yes").expect(0);

    // Cut off: told apart from stopped, and the others go on, once they have noticed if it led.
    world.cut("zk3", true);
    let begun = Instant::now();
    let done = loop {
        let done = world.zkctl("status");
        assert!(done.took < Duration::from_secs(20), "{:?}", done.took);
        // While they elect, one may serve already and the other not yet.
        let settled = done.stdout.contains("degraded: 2 of 3 voters serve");
        if settled || begun.elapsed() > Duration::from_secs(60) {
            break done.expect(10);
        }
    };
    done.says("unreachable").says("degraded: 2 of 3 voters serve");
    println!("a dead host: status took {} ms", done.took.as_millis());
    world.zkctl("deploy --yes").expect(4).says("zk3: its host cannot be reached");
    world.cut("zk3", false);

    // No sshd: refused at once.
    world.stop_sshd("zk3");
    world.zkctl("status").expect(10).says("connection refused; is sshd running there?");
    // In the way of its own node only.
    world.zkctl("start").expect(4).says("zk3: its host cannot be reached");
    world.zkctl("restart zk1 --yes").expect(0);

    // Another key than the known one.
    world.new_host_key("zk3");
    world.start_sshd("zk3");
    world.zkctl("status").expect(10).says("its host key has CHANGED").says("ssh-keygen -R 192.168.10.128");

    // No key of ours is accepted.
    world.forget_key("zk2");
    world.zkctl("status").expect(10).says("the login was refused: the host accepts none of your keys");
    world.zkctl("stop zk2 --yes").expect(4).says("the login was refused");
}

/// The shipped inventory with other ssh settings, for hosts whose addresses begin with `net`.
fn prod_with(ssh: &str, net: &str, more: &str) -> String {
    let ours = "  user: root              # everything else comes from your own ~/.ssh/config and agent\n";
    assert!(shipped("prod.yaml").contains(ours));
    format!("{}{more}", shipped("prod.yaml").replace("192.168.10.", net).replace(ours, ssh))
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn hosts_behind_a_jump_host_are_operated_through_it() {
    let mut world = SshHosts::new(&[("gate", "192.168.10.5", 50)]);
    let behind = HOSTS.map(|(name, address, mb)| (name, address.replace(".10.", ".20."), mb));
    let behind: Vec<(&str, &str, u32)> = behind.iter().map(|(n, a, mb)| (*n, a.as_str(), *mb)).collect();
    world.add_hosts_behind("gate", "192.168.20.1/24", &behind);
    // Key and known hosts are where only the inventory says; the jump host needs both.
    world.move_key();
    let ssh =
        "  user: root\n  jump: root@192.168.10.5\n  key: ../keys/deploy\n  known_hosts: ../known_hosts\n";
    world.write("inventories/prod.yaml", &prod_with(ssh, "192.168.20.", ""));
    world.zkctl("deploy --yes").expect(0).says("healthy: 3 of 3 voters serve");
    assert_eq!(world.read("known_hosts").lines().filter(|l| l.contains("ssh-ed25519")).count(), 4);
    world.zkctl("deploy --yes").expect(0).says("nothing to change");
    world.zkctl("restart zk1").expect(0);

    // Behind the jump host, and the jump host itself.
    world.stop_sshd("zk3");
    world
        .zkctl("status")
        .expect(10)
        .says("zk3: 192.168.20.128: ssh says through root@192.168.10.5: channel 0: ");
    world.cut("gate", true);
    world.zkctl("status").expect(4).says("reachable through root@192.168.10.5?");
    world.cut("gate", false);
    world.forget_key("gate");
    world
        .zkctl("status")
        .expect(4)
        .says("the login was refused")
        .says("root@192.168.10.5: Permission denied");
}

/// The servers would not find each other, and the first start would fail half-way.
#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn a_name_that_only_ssh_knows_is_no_address() {
    let world = prod();
    world.write("inventories/ssh_config", "Host zk-three\n  HostName 192.168.10.128\n");
    let text = prod_with("  config: ssh_config\n", "192.168.10.", "").replace("192.168.10.128", "zk-three");
    world.write("inventories/prod.yaml", &text);
    let said = world.zkctl("deploy --yes").expect(8);
    said.says("zk1, zk2, zk3: `zk-three`, the address of zk3, cannot be resolved there")
        .says("nothing was changed");
    let text = text.replace("host: zk-three", "host: zk-three, address: 192.168.10.128");
    world.write("inventories/prod.yaml", &text);
    world.zkctl("deploy --yes").expect(0).says("healthy: 3 of 3 voters serve");
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn an_ordinary_user_operates_with_sudo_and_servers_run_as_their_own_user() {
    let world = prod();
    for (name, _, _) in HOSTS {
        world.add_accounts(name, "deploy", &["zookeeper"]);
    }
    let own_user = "service:\n  user: zookeeper\n";
    let ssh = "  user: deploy\n";
    // Without root nothing is half done: a user of one's own cannot be had.
    world.write("inventories/prod.yaml", &prod_with(ssh, "192.168.10.", own_user));
    let said = world.zkctl("deploy --yes").expect(8);
    said.says("run as user 4242, but root is needed to run its server as `zookeeper`")
        .says("nothing was changed");
    world.write(
        "inventories/prod.yaml",
        &prod_with("  user: deploy\n  become: sudo\n", "192.168.10.", own_user),
    );
    world.zkctl("deploy --yes").expect(0).says("healthy: 3 of 3 voters serve");
    world.zkctl("deploy --yes").expect(0).says("nothing to change");
    world.zkctl("restart").expect(0).says("healthy");
    // root reads the servers' files, and what it puts in their place belongs to their user.
    world.zkctl("shell create /kept").expect(0);
    world.zkctl("backup --to backups").expect(0);
    let backup = fs::read_dir(world.dir.join("backups")).unwrap().next().unwrap().unwrap().path();
    world.zkctl(&format!("restore {} --confirm prod", backup.display())).expect(0).says("healthy");
    world.zkctl("shell ls /").expect(0).says("[kept, zookeeper]");
    for (name, _, _) in HOSTS {
        let pid =
            format!("$(sed -n 's/.*\"pid\": \\([0-9]*\\).*/\\1/p' /data/server/{name}/run/server.json)");
        assert_eq!(world.on(name, &format!("ps -o user:20= -p {pid}")).trim(), "zookeeper");
        let owners = world
            .on(name, &format!("stat -c %U /data/server/{name}/{{data/version-2,txlog/version-2,logs}}"));
        assert_eq!(owners, "zookeeper\nzookeeper\nzookeeper\n");
    }
    let said = world.zkctl("add-observer zk3 --yes").expect(0);
    said.says("after:  2 voters and 1 observer");
    world.zkctl("stop --yes").expect(0);
}

#[test]
fn a_taken_port_and_a_full_disk_are_named() {
    let mut hosts = HOSTS;
    hosts[1].2 = 40;
    let mut world = SshHosts::new(&hosts);
    world.write("inventories/prod.yaml", &shipped("prod.yaml"));
    world.start_on("zk3", "exec python3 -c 'import socket,time; s=socket.socket(); s.bind((\"\",2182)); s.listen(); time.sleep(600)'");
    until("the port is taken", || world.listens("zk3", 2182));
    let done = world.zkctl("deploy --yes").expect(8);
    done.says("zk2: only ").says("are free on 192.168.10.127");
    done.says("zk3: port 2182 on 192.168.10.128 is taken").says("nothing was changed");
}

#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn one_operator_at_a_time() {
    let mut world = prod();
    world.zkctl("deploy --yes").expect(0);
    world.start_on("zk2", "exec 9>>/data/server/zk2/.zkctl.lock; flock 9; echo eve >/data/server/zk2/.zkctl.lock; exec sleep 600");
    until("eve holds the lock", || world.on("zk2", "cat /data/server/zk2/.zkctl.lock").starts_with("eve"));
    world.zkctl("restart").expect(6).says("another command is operating zk2: held by eve");
    world.zkctl("status").expect(0);
}

#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn the_article_s_scripts_go_on_working() {
    let world = prod();
    world.zkctl("deploy --yes").expect(0);
    let script = |verb: &str| {
        world.on("zk1", &format!("/data/server/zk1/bin/zkServer.sh {verb} 2>&1; echo \"code $?\""))
    };
    let status = script("status");
    assert!(
        status.contains("ZooKeeper JMX enabled by default\nUsing config: /data/server/zk1/conf/zoo.cfg\n"),
        "{status}"
    );
    assert!(
        status.contains("\nMode: follower\ncode 0") || status.contains("\nMode: leader\ncode 0"),
        "{status}"
    );
    assert!(script("stop").ends_with("Stopping zookeeper ... STOPPED\ncode 0\n"));
    assert!(script("stop").contains("Stopping zookeeper ... no zookeeper to stop (could not find file "));
    assert!(script("status").ends_with("Error contacting service. It is probably not running.\ncode 1\n"));
    assert!(script("start").ends_with("Starting zookeeper ... STARTED\ncode 0\n"));
    assert!(script("start").contains("Starting zookeeper ... already running as process "));
    // The node's own server is asked, wherever the script is called from.
    let cli = |arguments: &str| world.on("zk1", &format!("/data/server/zk1/bin/zkCli.sh {arguments} 2>&1"));
    until("zk1 serves again", || cli("ls /").ends_with("[zookeeper]\n"));
    assert!(cli("create /by-script 'x y'").ends_with("Created /by-script\n"));
    assert!(cli("get /by-script").ends_with("\nx y\n"), "{}", cli("get /by-script"));
    // Cleaning up keeps what it is told to keep, and what that needs.
    let clean = |arguments: &str| {
        world.on("zk1", &format!("/data/server/zk1/bin/zkCleanup.sh {arguments} 2>&1; echo \"code $?\""))
    };
    assert!(clean("-n 2").ends_with("value should be greater than or equal to 3\ncode 1\n"));
    let data = "/data/server/zk1/data/version-2";
    world.on(
        "zk1",
        &format!("cd {data} && ls -d snapshot.0 && for z in 1 2 3; do cp snapshot.0 snapshot.$z; done"),
    );
    let said = clean("/data/server/zk1/txlog /data/server/zk1/data -n 4");
    assert_eq!(said, "code 0\n");
    let said = clean("-n 3");
    assert!(
        said.starts_with("Removing file: 20")
            && said.ends_with("Z\t/data/server/zk1/data/version-2/snapshot.0\ncode 0\n"),
        "{said}"
    );
    assert_eq!(clean("-n 3"), "code 0\n");
    // The script that loops over hosts with ssh, as it stands in the article.
    world.write(
        "zk.sh",
        "for host in 192.168.10.126 192.168.10.127 192.168.10.128\ndo\n  n=zk$((${host##*.}-125))\n  \
        ssh -o StrictHostKeyChecking=accept-new $host \"/data/server/$n/bin/zkServer.sh $1\"\ndone\n",
    );
    let output = world.operator_command(&["bash", "zk.sh", "restart"]).output().unwrap();
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    assert_eq!(said.matches("STARTED").count(), 3, "{said}");
    let done = world.zkctl("status");
    assert!(done.code == 0 || done.code == 10 || done.code == 11, "{}", done.both());
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn the_page_beside_the_article_is_true() {
    follow(&prod(), include_str!("walkthrough.md"));
}

/// Runs the `console` blocks of a page, which must print what the page shows.
fn follow(world: &SshHosts, page: &str) {
    let mut wrong = String::new();
    for shown in examples::blocks(page).iter().flat_map(|b| examples::commands(b)) {
        let said = doc_examples::run(world, &shown.command);
        let lines: Vec<&str> = said.lines().collect();
        if !examples::fits(&shown.expected, &lines) {
            wrong += &format!("{}\n{}\n--- but it says:\n{said}\n", shown.command, shown.expected.join("\n"));
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

/// ssh ends its connection after two idle minutes, and every command on the hosts failed after the answer.
#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn a_plan_is_carried_out_when_ssh_has_ended_its_connections_meanwhile() {
    use std::io::{Read as _, Write as _};

    let world = prod();
    let typed = format!("{} deploy inventories/prod.yaml", harness::command::program());
    let mut command = world.operator_command(&["script", "-qec", &typed, "/dev/null"]);
    let mut child = command.stdin(std::process::Stdio::piped()).spawn().unwrap();
    let (mut input, mut output) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
    let mut said = Vec::new();
    while !String::from_utf8_lossy(&said).contains("Change cluster prod like this?") {
        let mut part = [0; 4096];
        let count = output.read(&mut part).unwrap();
        assert!(count > 0, "{}", String::from_utf8_lossy(&said));
        said.extend_from_slice(&part[..count]);
    }
    assert_eq!(world.end_connections(), HOSTS.len());
    input.write_all(b"y\r").unwrap();
    output.read_to_end(&mut said).unwrap();
    let said = String::from_utf8_lossy(&said);
    assert!(child.wait().unwrap().success() && said.contains("healthy: 3 of 3 voters serve"), "{said}");
}
