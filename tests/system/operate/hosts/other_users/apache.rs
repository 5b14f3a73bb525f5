//! Installations of Apache ZooKeeper whose scripts other users can change, and other users' servers that `import` finds.

use std::collections::BTreeSet;

use super::{as_user, assert_no_decoy_ran, follow_advice, ran_decoys, shared_host};
use crate::rigs::manual_apache::ManualApache;
use crate::rigs::ssh_hosts::SshHosts;
use harness::paths::root;
use harness::wait::until;

const INVENTORY: &str = "inventories/apache.yaml";
const HOME: &str = "/data/zookeeper";

/// Lets a user install and start a standalone server in `HOME`.
fn install(world: &SshHosts, user: &str) {
    world.on("zk1", &format!("install -d -o {user} {HOME}"));
    as_user(world, "zk1", user, &ManualApache { id: 1, dir: HOME, port: 2181 }.commands(""));
    until("the server listens", || world.listens("zk1", 2181));
}

/// Lets the installation's scripts record who runs them.
fn record_scripts(world: &SshHosts) {
    world.on("zk1", &format!(r#"echo 'echo "$(id -un) java.env" >>/run/ran' >>{HOME}/conf/java.env"#));
}

fn import(world: &SshHosts) -> String {
    world.zkctl(&format!("import 192.168.10.126 --user root --name prod -i {INVENTORY}")).expect(0);
    world.shell("rm inventories/prod.yaml").expect(0);
    world.read(INVENTORY)
}

fn only(user: &str) -> BTreeSet<String> {
    BTreeSet::from([user.to_owned()])
}

#[test]
#[ignore = "restarts a JVM many times: make gate-slow"]
fn the_scripts_of_an_account_run_as_that_account_and_an_imitation_is_not_the_server() {
    let world = shared_host("");
    world.on("zk1", &format!("install -d -o zookeeper {HOME}"));
    as_user(&world, "zk1", "mallory", &format!("pose_as_apache {HOME}/conf/zoo.cfg"));
    install(&world, "zookeeper");
    record_scripts(&world);
    let imported = import(&world);
    assert!(imported.contains("user: zookeeper") && !imported.contains("skipACL"), "{imported}");
    assert!(!world.zkctl("check").expect(0).both().contains("can change"));
    world.zkctl("restart --yes").expect(0).says("healthy");
    assert_eq!(world.on("zk1", "pgrep -u mallory -fc QuorumPeerMain").trim(), "1");
    assert_eq!(world.on("zk1", "pgrep -u zookeeper -fa java | grep -c javaagent || true").trim(), "0");

    // The account may replace what zkctl keeps for its next start.
    world.on("zk1", "echo secret >/run/victim");
    as_user(&world, "zk1", "zookeeper", "ln -sf /run/victim /var/lib/zkctl/*/run/jvm-settings");
    let script = format!("script: {HOME}/bin/zkServer.sh");
    let commands = format!("start: {HOME}/bin/zkServer.sh start\n  stop: cd {HOME} && bin/zkServer.sh stop");
    world.zkctl("restart --yes").expect(0).says("healthy");
    world.write(INVENTORY, &imported.replace(&script, &commands));
    world.zkctl("restart --yes").expect(0).says("healthy");
    assert_eq!(ran_decoys(&world, "zk1"), only("zookeeper"));
    assert_eq!(world.on("zk1", "cat /run/victim"), "secret\n");

    // No process tells zkctl which account to trust.
    world.write(INVENTORY, &imported.replace("  user: zookeeper\n", ""));
    world.zkctl("status").says("set `service.user: zookeeper`");
    assert_ne!(world.zkctl("stop --yes").code, 0);
}

#[test]
#[ignore = "restarts a JVM: make gate-slow"]
fn a_server_that_runs_as_root_from_another_users_files_is_started_with_a_warning() {
    let world = shared_host("");
    install(&world, "root");
    // tar gives the files to the user who has built the archive.
    world.on(
        "zk1",
        &format!(
            "cd {HOME} && mv lib link && cp -rL link lib && chown -R hdfs bin conf lib logs && chown hdfs ."
        ),
    );
    let imported = import(&world);
    let warning = format!("the user hdfs can change {HOME}, and can become root");
    world.zkctl("restart --yes").expect(0).says(&warning).says("healthy");

    // Only the start is an exception.
    record_scripts(&world);
    let commands = format!("start: {HOME}/bin/zkServer.sh start\n  stop: {HOME}/bin/zkServer.sh stop");
    world.write(INVENTORY, &imported.replace(&format!("script: {HOME}/bin/zkServer.sh"), &commands));
    world.zkctl("stop --yes").expect(0);
    assert_no_decoy_ran(&world, "zk1");
    world.zkctl("start").expect(0).says(&warning);

    follow_advice(&world, &world.zkctl("check").expect(0).both(), "chown");
    assert!(!world.zkctl("check").expect(0).both().contains("can change"));
    assert_eq!(
        world.on("zk1", &format!("cd {HOME} && find bin lib/*.jar conf/java.env conf/zoo.cfg -user hdfs")),
        ""
    );
}

#[test]
#[ignore = "restarts a JVM: make gate-slow"]
fn an_installation_behind_another_users_link_restarts_and_a_script_that_needs_root_stops_nothing() {
    let world = shared_host("");
    install(&world, "zookeeper");
    let imported = import(&world);
    world.on(
        "zk1",
        &format!("mv {HOME} /data/release && ln -s release {HOME} && chown -h hdfs {HOME} /data/release"),
    );
    world.zkctl("restart --yes").expect(0).says("healthy");
    world.on("zk1", &format!("[ ! -e {HOME}/logs/console.log ]"));
    world.zkctl("check").expect(0).says(&format!("{HOME} is a link of the user hdfs"));

    let wrapper = format!(
        "printf '#!/bin/sh\\nexec su -s /bin/sh zookeeper -c \"{HOME}/bin/zkServer.sh $1\"\\n' >/data/control"
    );
    world.on("zk1", &format!("{wrapper} && chmod 755 /data/control && chown zookeeper /data/control"));
    let start = "start: timeout 60 /data/control start";
    world.write(INVENTORY, &imported.replace(&format!("script: {HOME}/bin/zkServer.sh"), start));
    let refused = world.zkctl("restart --yes").expect(8);
    refused.says("zkctl runs it as zookeeper and not as root").says("nothing was changed");
    follow_advice(&world, &refused.both(), "chown");
    world.zkctl("restart --yes").expect(0).says("healthy");
}

#[test]
#[ignore = "starts a JVM: make gate-slow"]
fn import_runs_the_supervisorctl_of_another_user_only_as_that_user() {
    let world = shared_host("");
    install(&world, "mallory");
    let debs = root().join("target/originals/debian");
    let unpack = format!(
        "for deb in {}/{{supervisor,python3-pkg}}*.deb; do dpkg-deb -x $deb /data/mallory; done",
        debs.display()
    );
    world.on("zk1", &format!("{unpack} && chown -R mallory /data/mallory"));
    as_user(&world, "zk1", "mallory", &format!("supervise {HOME}"));
    until("supervisord's server listens", || world.listens("zk1", 2181));
    let imported = import(&world);
    assert!(imported.contains("runuser -u mallory -- /data/mallory/usr/bin/supervisorctl"), "{imported}");
    world.zkctl("restart --yes").expect(0).says("healthy");
    assert_eq!(ran_decoys(&world, "zk1"), only("mallory"));
}

#[test]
#[ignore = "restarts a JVM: make gate-slow"]
fn root_runs_no_program_of_another_user_that_path_finds_whatever_its_own_name() {
    let world = shared_host("");
    install(&world, "root");
    let imported = import(&world);
    as_user(&world, "zk1", "mallory", "decoy /data/mallory/bin/zk-stop");
    world.on(
        "zk1",
        "mount -t tmpfs -o mode=755 bin /usr/local/bin && ln -s /data/mallory/bin/zk-stop /usr/local/bin &&
        echo toor:x:0:0::/root:/bin/sh >>/etc/passwd",
    );
    let exposed = "the user mallory can change /data/mallory, and can become root";
    for (service, warning) in [
        ("stop: zk-stop", exposed),
        ("stop: /data/mallory/bin/zk-stop\n  user: toor", exposed),
        ("stop: Z=/data/mallory; $Z/bin/zk-stop", "cannot tell which file `$Z/bin/zk-stop`"),
    ] {
        let commands = format!("start: {HOME}/bin/zkServer.sh start\n  {service}");
        world.write(INVENTORY, &imported.replace(&format!("script: {HOME}/bin/zkServer.sh"), &commands));
        world.zkctl("restart --yes").expect(0).says(warning).says("healthy");
        assert_no_decoy_ran(&world, "zk1");
    }
}
