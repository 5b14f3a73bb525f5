//! `zkctl check` before the first deploy: nothing is on the hosts yet, and nothing is afterwards.

use crate::rigs::load::Operator;
use serde_json::Value;

use crate::operate::hosts::{HOSTS, json};
use crate::rigs::ssh_hosts::SshHosts;
use harness::command::Finished;
use harness::command::program;
use harness::wait::until;

/// The hosts call each other `one`, `two` and `three`.
const INVENTORY: &str = "\
cluster: prod
ssh: { user: root }
nodes:
  - { name: zk1, id: 1, host: 192.168.10.126, address: one }
  - { name: zk2, id: 2, host: 192.168.10.127, address: two }
  - { name: zk3, id: 3, host: 192.168.10.128, address: three }
";
const NAMES: &str = "127.0.0.1 localhost\n192.168.10.126 one\n192.168.10.127 two\n192.168.10.128 three\n";

/// Severity, nodes, and what is wrong with which fix.
fn findings(done: &Finished) -> Vec<(String, String, String)> {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let nodes = |value: &Value| value.as_array().unwrap().iter().map(text).collect::<Vec<_>>().join(",");
    let one = |f: &Value| {
        (text(&f["severity"]), nodes(&f["nodes"]), format!("{} | {}", text(&f["what"]), text(&f["fix"])))
    };
    json(&done.stdout)["findings"].as_array().unwrap().iter().map(one).collect()
}

#[test]
fn a_check_names_the_host_and_the_fix_before_the_first_deploy() {
    let mut world = SshHosts::new(&HOSTS);
    world.write("inventories/prod.yaml", INVENTORY);
    for (name, _, _) in HOSTS {
        let file = format!("{name}.hosts");
        world.write(&file, NAMES);
        world.on(name, &format!("mount --bind {} /etc/hosts", world.path(&file)));
    }
    let clean = world.zkctl("check inventories/prod.yaml").expect(0);
    clean.says("ready: 3 hosts checked").says("zk1, zk2, zk3: /data is in memory only (tmpfs)");
    assert!(!clean.stdout.contains("error:"), "{}", clean.both());

    world.write("zk2.hosts", &NAMES.replace("192.168.10.127", "127.0.1.1"));
    world.on("zk3", "iptables -w -A INPUT -p tcp -s 192.168.10.126 --dport 2182:2183 -j DROP");
    world.start_on(
        "zk3",
        "exec python3 -c 'import socket,time; s=socket.socket(); s.bind((\"\",2181)); s.listen(); time.sleep(600)'",
    );
    until("the port is taken", || world.listens("zk3", 2181));
    let broken = world.zkctl("check -o json").expect(8);
    let errors: Vec<_> = findings(&broken).into_iter().filter(|(severity, ..)| severity == "error").collect();
    let expected = [
        (
            "zk3",
            "port 2181 on 192.168.10.128 is taken by process ",
            "| free the port, or give the node another port",
        ),
        (
            "zk2",
            "`two`, the address of zk2, resolves to 127.0.1.1 there",
            "| in /etc/hosts there or in DNS, map `two` to the",
        ),
        (
            "zk3",
            "ports 2182 and 2183 cannot be reached from zk1: no answer",
            "| allow TCP connections from 192.168.10.126 to ports",
        ),
    ];
    assert_eq!(errors.len(), expected.len(), "{errors:#?}");
    for ((_, nodes, text), (node, what, fix)) in errors.iter().zip(expected) {
        assert!(nodes == node && text.starts_with(what) && text.contains(fix), "{errors:#?}");
    }
    // What concerns one node only: a host without ssh is one finding.
    world.stop_sshd("zk1");
    world.zkctl("check zk1").expect(4).says("unreachable: zk1 (192.168.10.126): connection refused; is sshd");
    for name in ["zk2", "zk3"] {
        assert_eq!(world.on(name, "ls -A /data"), "");
    }
}

/// Takes the place of dd: each round of 8 writes lasts 0.4 s.
const SLOW_DD: &str = "#!/bin/sh\nsleep 0.1\n/run/dd \"$@\" 2>/dev/null\n\
    echo '32768 bytes (33 kB, 32 KiB) copied, 0.4 s, 82 kB/s' >&2\n";

#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn a_check_finds_a_slow_disk_and_leaves_no_file_there_when_it_is_killed() {
    let world = SshHosts::new(&HOSTS[..1]);
    let one = INVENTORY.lines().take(4).collect::<Vec<_>>().join("\n").replace(", address: one", "");
    world.write("inventories/one.yaml", &one);
    world.write("slow-dd", SLOW_DD);
    let slow = world.path("slow-dd");
    world
        .on("zk1", &format!("cp /usr/bin/dd /run/dd && chmod 755 {slow} && mount --bind {slow} /usr/bin/dd"));
    world.zkctl("check").expect(0).says("a synced write to /data takes 50 ms").says("paths.txlog");
    assert_eq!(world.on("zk1", "ls -A /data"), "");

    let mut child = world.operator_command(&[program().as_str(), "check"]).spawn().unwrap();
    until("the disk is written to", || world.on("zk1", "ls -A /data").starts_with(".zkctl-check."));
    child.kill().unwrap();
    child.wait().unwrap();
    until("the file is removed", || world.on("zk1", "ls -A /data").is_empty());

    // An ordinary user who has to type a password for sudo.
    world.add_accounts("zk1", "deploy", &[]);
    world.on("zk1", "echo 'deploy ALL=(ALL) ALL' >/etc/sudoers");
    world.write("inventories/one.yaml", &one.replace("user: root", "user: deploy, become: sudo"));
    world.zkctl("check").expect(8).says("commands cannot run as root: sudo: ").says("NOPASSWD");
}
