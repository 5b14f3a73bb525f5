//! `status` names the cause of a fault on a host, and the command that it advises runs as it is written.

use harness::strace::Strace;
use harness::wait::until;

use super::{prod, shipped};
use crate::rigs::ballast::fill;
use crate::rigs::ssh_hosts::SshHosts;

/// Three voters, of which zk1 leads. Each keeps one snapshot more than the default.
fn deployed() -> SshHosts {
    let world = prod();
    let inventory =
        shipped("prod.yaml").replace("  syncLimit: 5\n", "  syncLimit: 5\n  autopurge.snapRetainCount: 4\n");
    world.write("inventories/prod.yaml", &inventory);
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("lead zk1").expect(0);
    world
}

/// Repeats `status` until it prints `cause`. Returns its output, and the first command that follows the cause.
fn status_with(world: &SshHosts, cause: &str) -> (String, String) {
    let said = until(&format!("status says: {cause}"), || {
        Some(world.zkctl("status -i inventories/prod.yaml").both()).filter(|said| said.contains(cause))
    });
    let command = said.split_once(cause).unwrap().1.split('`').nth(1).unwrap();
    let command = command.strip_prefix("zkctl ").unwrap().to_owned();
    (said, command)
}

fn snapshots(world: &SshHosts) -> usize {
    world.on("zk1", "ls /data/server/zk1/data/version-2").matches("snapshot.").count()
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn a_nearly_full_disk_is_a_note_and_explains_the_election() {
    let world = deployed();
    for round in 0..5 {
        world.zkctl(&format!("create /round{round}")).expect(0);
        world.zkctl("snapshot take zk1").expect(0);
    }
    assert!(snapshots(&world) > 4);
    fill(&world.root_of("zk1").join("data"), 80 << 20);

    status_with(&world, "zk1: its disk is nearly full");
    until("the former leader explains the election", || {
        world.zkctl("status").both().contains("zk1 led before, and says: disk space on this server is low")
    });
    assert!(world.word("zk1", "mntr").contains("zk_disk_low\t1\n"));
    let (said, purge) = status_with(&world, "zk1: its disk is nearly full");
    assert_eq!(said.matches("nearly full").count(), 1, "{said}");
    assert!(purge.starts_with("exec zk1 -i inventories/prod.yaml -- "), "{purge}");
    world.zkctl(&purge).expect(0);
    assert_eq!(snapshots(&world), 4);
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn the_leadership_leaves_a_slow_disk_by_the_advised_command() {
    let world = deployed();
    let is_server = |(_, words): &(u32, Vec<String>)| words.iter().any(|word| word == "serve");
    let (pid, _) = world.processes_on("zk1").into_iter().find(is_server).unwrap();
    let log = world.root_of("zk1").join("data/strace");
    let _slow = Strace::of_process(pid, "fdatasync,fsync", "delay_enter=1800000", &log);

    let (_, lead) = status_with(&world, "zk1: its disk is slow");
    let successor = lead.strip_prefix("lead ").unwrap().split(' ').next().unwrap();
    world.zkctl(&lead).expect(0);
    assert!(world.word(successor, "srvr").contains("Mode: leader"));
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn a_node_that_has_missed_a_change_of_the_peers_ports_rejoins_by_the_advised_deploy() {
    let world = deployed();
    world.cut("zk3", true);
    let inventory = world.read("inventories/prod.yaml").replace("2182", "2888").replace("2183", "3888");
    world.write("inventories/prod.yaml", &inventory);
    world.zkctl("deploy --yes").expect(4).says("zk3: its host cannot be reached");
    assert!(world.listens("zk1", 3888));
    world.cut("zk3", false);

    let (_, deploy) = status_with(&world, "its member list differs from the inventory's");
    world.zkctl(&format!("{deploy} --yes")).expect(0).says("healthy: 3 of 3 voters serve");
    world.zkctl("deploy --dry-run").expect(0).says("nothing to change");
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn under_tls_no_command_makes_a_handshake_fail() {
    let world = prod();
    let plain = world.read("inventories/prod.yaml");
    for tls in ["auto", "{ clients: required }"] {
        world.write("inventories/prod.yaml", &format!("{plain}tls: {tls}\n"));
        world.zkctl("deploy --yes").expect(0);
        // Each failed handshake is counted, whereas the log has a limit.
        let failed_handshakes = || {
            let metrics = world.zkctl("words mntr").expect(0).both();
            let counts = metrics.split_once("zk_unsuccessful_handshake").unwrap().1.split_whitespace();
            Vec::from_iter(counts.take(3).map(|count| count.parse::<u64>().unwrap()))
        };
        for command in ["status", "check", "ls /", "tls check", "top --count 1", "deploy --dry-run"] {
            // On a busy machine, a probe may abandon its handshake with the slowest server. A probe of the wrong kind always fails.
            until(&format!("{command} makes no handshake fail with tls: {tls}"), || {
                let before = failed_handshakes();
                world.zkctl(command).expect(0);
                failed_handshakes() == before
            });
        }
    }
}
