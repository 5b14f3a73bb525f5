//! Hosts that only a bastion reaches.

use std::io::{BufRead as _, BufReader};

use crate::operate::hosts::{json, prod_with};
use crate::rigs::load::Operator as _;
use crate::rigs::ssh_hosts::SshHosts;
use harness::log::Log;
use harness::wait::until;

const BEHIND: [(&str, &str, u32); 3] =
    [("zk1", "192.168.20.126", 2000), ("zk2", "192.168.20.127", 2000), ("zk3", "192.168.20.128", 2000)];

/// A bastion with these settings of sshd, and hosts behind it.
fn bastion(sshd: &str, hosts: &[(&str, &str, u32)]) -> SshHosts {
    let mut world = SshHosts::new(&[("gate", "192.168.10.5", 50)]);
    world.configure_sshd("gate", sshd);
    world.add_hosts_behind("gate", "192.168.20.1/24", hosts);
    world
}

#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn the_readme_s_sequence_passes_with_a_sudo_password_behind_a_bastion() {
    let world = bastion("", &BEHIND);
    for name in ["gate", "zk1", "zk2", "zk3"] {
        world.add_operator(name, "/bin/bash", "correct horse", "deploy ALL=(ALL) ALL");
    }
    let ssh = "  user: deploy\n  become: sudo\n  jump: deploy@192.168.10.5\n";
    world.write("inventories/prod.yaml", &prod_with(ssh, "192.168.20.", "tls: auto\n"));
    let (password, agree) = (("sudo password for deploy@", "correct horse"), ("[y/N]", "y"));
    for (line, dialogue, says) in [
        ("zkctl deploy inventories/prod.yaml", &[password, agree][..], "healthy: 3 of 3 voters serve"),
        ("zkctl status", &[password], "healthy: 3 of 3 voters serve"),
        ("zkctl add-observer zk3", &[password, agree], "2 voters and 1 observer"),
    ] {
        let done = world.at_terminal(line, dialogue).expect(0);
        assert!(!done.says(says).stdout.contains("horse"));
    }
    assert!(world.word("zk3", "srvr").contains("Mode: observer"));
    assert_eq!(world.on("zk1", "grep -rl 'correct horse' /data /run || true"), "");

    // Clients need no sudo. The servers also accept them without TLS, and then know no x509 identity.
    world.zkctl("shell whoami").expect(0).says("going through ssh").says("x509");
    world.zkctl("shell create /far here").expect(0);
    let load = world.zkctl("bench -n 200 -c 3 -k 10 --warm-up 0 --yes").expect(0);
    assert!(!load.says("the figures include ssh").stderr.contains("without TLS"));
    the_web_ui_reads_znodes_and_outlasts_its_connections(&world);

    // A colleague who lacks the CA's key gets its certificate from a host, also without sudo.
    let without_key = world.shell("rm inventories/prod-authority.pem && zkctl shell get /far").expect(0);
    without_key.says("the CA's certificate is from zk1").says("here");
}

fn the_web_ui_reads_znodes_and_outlasts_its_connections(world: &SshHosts) {
    let mut ui = world.operator_command(&["zkctl", "ui"]).spawn().unwrap();
    let mut address = String::new();
    BufReader::new(ui.stdout.take().unwrap()).read_line(&mut address).unwrap();
    let (home, _) = address.split_once("/open/").unwrap();
    let get = |url: &str| world.shell(&format!("curl --silent --cookie jar --cookie-jar jar '{url}'")).stdout;
    get(address.trim());
    let is_read = || json(&get(&format!("{home}/api/znode?path=/far")))["data"] == "aGVyZQ==";
    until("the znode is read", is_read);
    assert!(world.end_connections() > 0);
    until("the znode is read again", is_read);
    ui.kill().unwrap();
    ui.wait().unwrap();
}

#[test]
fn many_hosts_neither_overrun_a_bastion_nor_fail_there_one_by_one() {
    const COUNT: usize = 16;
    let world = bastion("MaxStartups 7", &BEHIND[..1]);
    world.write("ssh/config", "Host n*\n  HostName 192.168.20.126\n");
    let nodes: String =
        (1..=COUNT).map(|n| format!("  - {{ name: zk{n}, id: {n}, host: n{n} }}\n")).collect();
    let head = "cluster: many\nssh: { user: root, jump: root@192.168.10.5 }\npaths: { base: /data/server }\n";
    world.write("inventories/many.yaml", &format!("{head}nodes:\n{nodes}"));
    assert_eq!(world.zkctl("exec -- echo here").expect(0).stdout.matches(": here\n").count(), COUNT);

    world.forget_key("gate");
    let refused = world.zkctl("exec -- true").expect(4);
    let is_told =
        |line: &&str| line.starts_with("zk") && line.contains("root@192.168.10.5: Permission denied");
    assert_eq!(refused.stderr.lines().filter(is_told).count(), COUNT);
    let failure = "closed by authenticating user";
    let log = Log::of(|| world.read("gate.sshd.log")).wait_for(failure);
    assert_eq!(log.matches(failure).count(), 1);
}
