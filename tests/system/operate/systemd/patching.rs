//! `exec --rolling` on hosts that boot systemd, while a client writes in one session.

use std::fs;

use harness::command::Finished;
use harness::wait::until;
use zkctl::client::Options;

use super::{ALL, HOSTS, prod, until_serving};
use crate::rigs::library_client::write_in_one_session;
use crate::rigs::load::Operator as _;
use crate::rigs::systemd_hosts::SystemdHosts;

const HEALTHY: &str = "healthy: 3 of 3 voters serve";

#[test]
#[ignore = "boots hosts, and reboots them: make gate-patching"]
fn hosts_are_patched_and_rebooted_with_no_lost_session_or_write() {
    let world = prod();
    world.zkctl("deploy --yes").expect(0);
    world.enter();
    let servers = HOSTS.iter().map(|(_, address)| ((*address).to_owned(), 2181)).collect();
    let writer = write_in_one_session(servers, Options::default());

    let scenarios: [fn(&SystemdHosts); 5] = [
        all_hosts_reboot,
        a_failed_command_ends_the_run,
        a_scheduled_reboot_ends_the_run,
        a_reboot_without_the_flag_ends_the_run,
        a_second_signal_prints_the_remaining_hosts,
    ];
    for scenario in scenarios {
        // The scenarios count on the order zk1, zk2, zk3.
        world.zkctl("lead zk3").expect(0).says(HEALTHY);
        scenario(&world);
        writer.wait_for(10);
    }
    let writes = writer.end();
    println!("{} writes; the longest gap was {:?}", writes.count(), writes.longest_gap());
    assert_eq!(writes.lost, 0);
}

fn boot_id(world: &SystemdHosts, name: &str) -> String {
    world.on(name, "cat /proc/sys/kernel/random/boot_id")
}

/// Runs a line of the operator's shell, as it is pasted from a message.
fn paste(world: &SystemdHosts, line: &str) -> Finished {
    Finished::of(&mut world.operator_command(&["sh", "-c", &format!("PATH=$PWD:$PATH && {line}")]), line)
}

fn all_hosts_reboot(world: &SystemdHosts) {
    let before = ALL.map(|name| boot_id(world, name));
    world.zkctl("exec --rolling --reboot -- systemctl reboot").expect(9).says("pass --yes");
    world.zkctl("exec --rolling --reboot --dry-run -- systemctl reboot").expect(0).says("9. start zk3");
    assert_eq!(ALL.map(|name| boot_id(world, name)), before);

    let done = world.zkctl("exec --rolling --reboot --yes -- systemctl reboot").expect(0);
    println!("{}", done.says(HEALTHY).both());
    for (name, before) in ALL.into_iter().zip(before) {
        assert_ne!(boot_id(world, name), before, "{name}");
    }
    world.zkctl("audit -n 1").expect(0).says("zkctl exec --rolling --reboot --yes -- systemctl reboot");

    // The connection ends before the command does.
    paste(world, "zkctl exec --rolling --reboot --yes zk1 -- 'systemctl reboot; sleep infinity'").expect(0);
}

fn a_failed_command_ends_the_run(world: &SystemdHosts) {
    let command = "systemctl is-active zkctl-prod-$(hostname); ! test -e /broken";
    world.on("zk2", "touch /broken");
    let failed = paste(world, &format!("zkctl exec --rolling --yes -- '{command}'")).expect(1);
    println!("{}", failed.both());
    assert_eq!(failed.stdout, "zk1: inactive\nzk2: inactive\n");
    world.zkctl("status").expect(0);

    world.on("zk2", "rm /broken");
    let advised = failed.stderr.split_once("next: `").unwrap().1.split('`').next().unwrap();
    let rest = paste(world, &advised.replace(" -- ", " --yes -- ")).expect(0);
    assert!(rest.stdout.starts_with("zk2: inactive\nzk3: inactive\n"), "{}", rest.both());
}

fn a_scheduled_reboot_ends_the_run(world: &SystemdHosts) {
    let pending = "zk1: a shutdown of its host is pending";
    world.zkctl("exec --rolling --yes -- shutdown -r +60").expect(8).says(pending).says("started again: zk1");
    world.zkctl("exec --rolling --yes zk2 -- true").expect(8).says(pending);
    world.on("zk1", "shutdown -c");
    world.zkctl("exec --rolling --dry-run -- true").expect(0);
}

/// The host may be going down, gone or back when zkctl looks, so the message varies.
fn a_reboot_without_the_flag_ends_the_run(world: &SystemdHosts) {
    let before = ALL.map(|name| boot_id(world, name));
    let failed = world.zkctl("exec --rolling --yes -- systemctl reboot");
    println!("{}", failed.says("zk2 zk3 -- systemctl reboot`").both());
    assert_ne!(failed.code, 0);
    until("zk1 has rebooted", || {
        let id = world.ssh("root", "zk1", "cat /proc/sys/kernel/random/boot_id");
        id.code == 0 && id.stdout != before[0]
    });
    until_serving(world, &ALL);
    assert_eq!(["zk2", "zk3"].map(|name| boot_id(world, name)), before[1..]);
}

fn a_second_signal_prints_the_remaining_hosts(world: &SystemdHosts) {
    world.on("zk2", "mkfifo /blocks");
    let command = "! test -p /blocks || { touch /begun; cat /blocks; }";
    let line = format!("echo $$ >pid && exec ./zkctl exec --rolling --yes -- '{command}' 2>said");
    let mut running = world.operator_command(&["sh", "-c", &line]).spawn().unwrap();
    let said = || fs::read_to_string(world.path("said")).unwrap();
    until("the command runs on zk2", || world.try_on("zk2", "test -e /begun").code == 0);
    paste(world, "kill $(cat pid)").expect(0);
    until("zkctl has got the first signal", || said().contains("finishing the current step"));
    paste(world, "kill $(cat pid)").expect(0);
    assert_eq!(running.wait().unwrap().code(), Some(130));
    let rest = format!("`zkctl exec --rolling zk2 zk3 -- '{command}'`");
    assert!(said().contains("`zkctl start zk2`") && said().contains(&rest), "{}", said());

    world.on("zk2", "echo >/blocks");
    until("the locks are released", || world.zkctl("start zk2").code != 6);
    world.zkctl("status").expect(0);
}
