//! What Debian's Apache ZooKeeper leaves on its host, and lacks: jobs that watch its process, its JMX port, and its few jars.

use super::apache_adoption::SMALL;
use harness::command::{Finished, must, program};
use harness::project::Project;
use harness::wait::until;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::process::{Command, Stdio};

const SCRIPT: &str = "/usr/share/zookeeper/bin/zkServer.sh";

fn start_apache(project: &Project) {
    let mut command = Command::new(SCRIPT);
    command.arg("start").arg(project.path.join("conf/zoo.cfg")).env("SERVER_JVMFLAGS", SMALL);
    Finished::of(&mut command, "zkServer.sh start").expect(0);
    until("Apache ZooKeeper serves", || project.json("status")["nodes"][0]["mode"] == "standalone");
}

/// A standalone server, and its inventory.
fn imported(name: &str) -> Project {
    let project = Project::empty(name);
    let (at, port) = (project.path.display(), project.ports[0]);
    project.write("data/myid", "1\n");
    let settings =
        format!("tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir={at}/data\nclientPort={port}\n");
    project.write("conf/zoo.cfg", &settings);
    let inventory = format!(
        "version: 1\ncluster: found\nengine: apache\nconnection: local\nservice: {{ script: {SCRIPT} }}\n\
         config: {{ autopurge.purgeInterval: 0, 4lw.commands.whitelist: srvr }}\n\
         nodes:\n- name: zk1\n  id: 1\n  client_port: {port}\n  quorum_port: {}\n  election_port: {}\n  \
         paths: {{ dir: {at}/own/zk1, zoo_cfg: {at}/conf/zoo.cfg, data: {at}/data, txlog: {at}/data }}\n",
        port + 1,
        port + 2
    );
    project.write("inventories/local.yaml", &inventory);
    start_apache(&project);
    project
}

/// Files below `/etc` and `/var/spool`, their texts, and how each is named. An empty name means that the file must not be named.
/// `@` stands for the directory of the scripts.
const JOBS: [(&str, &str, &str); 14] = [
    (
        "spool/cron/crontabs/root",
        "* * * * * @/keep-alive.sh >>@/log 2>&1",
        "crontabs/root (through @/keep-alive.sh)",
    ),
    ("etc/cron.d/direct", "@reboot root \"/opt/zk/bin/zkServer.sh\" start", "/etc/cron.d/direct may"),
    (
        "etc/cron.d/nested",
        "BIN=@\n* * * * * root cd $BIN && ./outer",
        "/etc/cron.d/nested (through @/inner.sh)",
    ),
    (
        "etc/cron.hourly/unit",
        "#!/bin/sh\nnc -z localhost 2181 || systemctl restart zookeeper",
        "cron.hourly/unit",
    ),
    ("etc/monit/conf.d/zk", "check process zk matching \"QuorumPeerMain\"", "/etc/monit/conf.d/zk"),
    ("etc/monitrc", "include /etc/checks/*.cfg", ""),
    ("etc/checks/zk.cfg", "check host zk\n  start program = \"@/inner.sh\"", "/etc/checks/zk.cfg (through"),
    (
        "etc/systemd/system/timers.target.wants/watch.timer",
        "",
        "the timer watch.timer (through @/keep-alive.sh)",
    ),
    ("etc/systemd/system/watch.service", "[Service]\nExecStart=-@/keep-alive.sh", ""),
    ("etc/systemd/system/disabled.timer", "[Timer]\nUnit=watch.service", ""),
    ("etc/cron.d/comment", "# * * * * * root @/keep-alive.sh", ""),
    ("etc/cron.d/cleanup", "0 3 * * * root /usr/share/zookeeper/bin/zkCleanup.sh -n 5 >@/log", ""),
    ("etc/cron.d/status", "* * * * * root /usr/share/zookeeper/bin/zkServer.sh status >@/pipe.sh", ""),
    ("spool/cron/crontabs/stranger", "* * * * * @/keep-alive.sh", ""),
];

const SCRIPTS: [(&str, &str); 3] = [
    (
        "keep-alive.sh",
        "#!/bin/sh\npgrep -f 'Quorum[P]eerMain' >/dev/null || /opt/zk/bin/zkServer.sh restart\n",
    ),
    ("outer", "#!/bin/sh\nflock -n /run/lock/zk \"$(dirname \"$0\")/inner.sh\"\n"),
    ("inner.sh", "ZK=/opt/zk/bin/zkServer.sh\n${ZK} status || ${ZK} start\n"),
];

#[test]
#[ignore = "starts a JVM: make gate-slow"]
fn jobs_that_watch_apache_and_its_jmx_port_are_named_before_the_migration() {
    let project = imported("watchdogs");
    let scripts = project.path.join("scripts");
    let filled = |text: &str| {
        text.replace("@/", &format!("{}/", scripts.display()))
            .replace("=@\n", &format!("={}\n", scripts.display()))
    };
    JOBS.iter().for_each(|(file, text, _)| project.write(file, &filled(&format!("{text}\n"))));
    SCRIPTS.iter().for_each(|(name, text)| project.write(&format!("scripts/{name}"), text));
    fs::set_permissions(scripts.join("outer"), fs::Permissions::from_mode(0o755)).unwrap();
    project.write("scripts/log", "zkServer.sh start\n");
    must("mkfifo", &[&filled("@/pipe.sh")]);
    chown(project.path.join("spool/cron/crontabs/stranger"), Some(61_234), None).unwrap();
    let on_host = |line: &str| {
        let script = format!(
            "mount -t overlay -o lowerdir=$PWD/etc:/etc etc /etc && mount --bind spool /var/spool && {} {line}",
            program()
        );
        let mut command = Command::new("unshare");
        command.args(["--mount", "sh", "-c", &script]).current_dir(&project.path).stdin(Stdio::null());
        let said = Finished::of(&mut command, line).expect(0).both();
        Vec::from_iter(said.split_whitespace()).join(" ")
    };
    let [checked, planned] = ["check", "migrate --to zkctl --dry-run"].map(on_host);
    for said in [&checked, &planned] {
        for (file, _, name) in JOBS {
            match name {
                "" => assert!(!said.contains(&file[file.rfind('/').unwrap()..]), "{file}: {said}"),
                _ => assert!(said.contains(&filled(name)), "{file}: {said}"),
            }
        }
        assert!(!said.contains("disabled.timer"), "{said}");
    }
    let (_, port) = planned.split_once("with zkctl, the JMX port ").expect(&planned);
    assert!(port.trim_start_matches(char::is_numeric).starts_with(" will be closed"), "{planned}");
}

#[test]
#[ignore = "starts JVMs: make gate-slow"]
fn start_fails_while_apache_runs_on_the_data_of_a_migrated_node() {
    let project = imported("taken-data");
    project.expect("migrate --to zkctl --yes", 0);
    project.expect("stop --yes", 0);
    start_apache(&project);
    let said = project.expect("start", 1);
    assert!(said.contains("Apache ZooKeeper runs on its data") && said.contains("zkctl deploy"), "{said}");
    project.expect("deploy --yes", 0);
    project.expect("start", 0);
    assert!(project.expect("status", 0).contains(concat!("zkctl.", env!("CARGO_PKG_VERSION"))));
}

#[test]
#[ignore = "starts JVMs: make gate-slow"]
fn a_setting_whose_class_the_installation_lacks_is_refused_before_any_stop() {
    let project = imported("classes");
    let (plain, with_metrics) =
        ("\nnodes:", format!("\ndefaults: {{ metrics_port: {} }}\nnodes:", project.ports[1]));
    let is_refused = |line: &str, setting: &str| {
        let pid = || must("pgrep", &["-f", project.path.join("conf/zoo.cfg").to_str().unwrap()]);
        let before = pid();
        let said = project.expect(line, 8);
        assert!(said.contains(&format!("remove `{setting}`")), "{said}");
        assert_eq!(pid(), before);
    };
    project.edit(plain, &with_metrics);
    is_refused("deploy --yes", "metrics_port");
    project.edit(&with_metrics, plain);

    project.expect("migrate --to zkctl --yes", 0);
    project.edit(plain, &with_metrics);
    project.expect("deploy --yes", 0);
    is_refused("migrate --to apache --yes", "metrics_port");
    project.edit(&with_metrics, plain);
    project.edit("srvr", "srvr, authProvider.1: com.example.Own");
    is_refused("migrate --to apache --yes", "authProvider.1");

    // The manifest of Debian's jar names the library for snappy, but only a part of Netty.
    let netty = "serverCnxnFactory: org.apache.zookeeper.server.NettyServerCnxnFactory";
    project.edit("authProvider.1: com.example.Own", netty);
    is_refused("migrate --to apache --yes", "serverCnxnFactory");
    project.edit(netty, "snapshot.compression.method: snappy");
    assert!(project.expect("migrate --to apache --yes", 0).contains("3.8.0"));
}
