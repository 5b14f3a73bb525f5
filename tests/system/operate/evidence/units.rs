//! Units that crash-loop, because their hosts lack the addresses in zoo.cfg.

use std::time::Duration;

use harness::wait::within;

use super::{HOSTS, Hosts as _, INVENTORY, inventory, with_systemd};
use crate::rigs::systemd_hosts::SystemdHosts;

const CLONE: (&str, &str) = ("clone", "192.168.10.129");

#[track_caller]
fn until_crash_looping(world: &SystemdHosts, host: &str, node: &str) {
    let script = format!("systemctl show --property=NRestarts --value zkctl-prod-{node}");
    let has_failed_twice = || (world.on(host, &script).trim().parse::<u32>().unwrap() > 1).then_some(());
    assert!(within(Duration::from_secs(120), has_failed_twice).is_some(), "{node} stays up on {host}");
}

/// Three deployed nodes, and a fourth host that has booted with the disk of one of theirs.
fn with_clone_of(original: &str) -> SystemdHosts {
    let [zk1, zk2, zk3] = HOSTS;
    let world = SystemdHosts::boot(&[zk1, zk2, zk3, CLONE]);
    world.write(INVENTORY, &inventory(3, ""));
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("shell create /before earlier").expect(0);
    world.copy(original, CLONE.0, &["data", "var/lib/zkctl", "etc/systemd/system"]);
    world.reboot(&[CLONE.0]);
    world.zkctl("shell create /after later").expect(0);
    until_crash_looping(&world, CLONE.0, original);
    world
}

#[test]
#[ignore = "boots hosts with systemd: make gate-slow"]
fn nodes_move_to_new_addresses_while_their_units_crash_loop() {
    let mut world = with_systemd(3);
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("shell create /kept value").expect(0);
    for (name, address) in HOSTS {
        world.change_address(name, &address.replace(".12", ".22"));
    }
    world.reboot(&HOSTS.map(|(name, _)| name));
    for (name, _) in HOSTS {
        until_crash_looping(&world, name, name);
    }
    world.edit("192.168.10.12", "192.168.10.22");
    world.zkctl("deploy --yes").expect(1).says("--allow-move zk1,zk2,zk3");
    world.zkctl("deploy --allow-move zk1,zk2,zk3 --yes").expect(0).says("healthy: 3 of 3 voters serve");
    world.zkctl("shell get /kept").expect(0).says("value");
    world.zkctl("deploy --yes").expect(0).says("nothing to change");
}

#[test]
#[ignore = "boots hosts with systemd: make gate-slow"]
fn a_node_is_replaced_onto_its_clone_whose_unit_crash_loops() {
    let world = with_clone_of("zk3");
    let replace = format!("replace zk3 --host {} --yes", CLONE.1);
    world.zkctl(&replace).expect(0).says("healthy: 3 of 3 voters serve");
    assert_eq!(world.servers_on("zk3"), "");
    world.zkctl(&format!("shell --server {}:2181 get /after", CLONE.1)).expect(0).says("later");
}

#[test]
#[ignore = "boots hosts with systemd: make gate-slow"]
fn the_leftover_unit_of_a_clone_is_reported() {
    const LEFTOVER: &str = "zkctl-prod-zk1.service on 192.168.10.129 starts a copy of zk1";
    let world = with_clone_of("zk1");
    let replace = format!("replace zk3 --host {} --yes", CLONE.1);
    world.zkctl(&replace).expect(0).says("healthy: 3 of 3 voters serve");
    world.zkctl("check").expect(0).says(LEFTOVER);

    // The operator follows the advice.
    let unit = "zkctl-prod-zk1.service";
    let remove =
        format!("systemctl disable --now {unit} && rm -r /etc/systemd/system/{unit} /data/server/zk1/conf");
    world.on(CLONE.0, &remove);
    assert!(!world.zkctl("check").expect(0).both().contains(LEFTOVER));
}
