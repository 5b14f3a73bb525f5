//! A domain user operates hosts that have uutils, sudo-rs and the newest OpenSSH. `tests/soak/newer-hosts` provides those.

use std::collections::BTreeSet;

use harness::command::must;
use harness::log::Log;
use harness::wait::until;

use crate::operate::hosts::{HOSTS, prod_with};
use crate::rigs::load::Load;
use crate::rigs::ssh_hosts::SshHosts;

const HEALTHY: &str = "healthy: 3 of 3 voters serve";
const SSH: &str = "  user: 'CORP\\anna'\n  become: sudo\n  become_password: file:../password\n";

#[test]
#[ignore = "needs uutils, sudo-rs and OpenSSH 10.6: make platform-newer-hosts"]
fn a_domain_user_operates_through_sudo_rs_on_hosts_with_uutils() {
    let world = SshHosts::new(&HOSTS);
    for (name, ..) in HOSTS {
        world.add_operator(name, "/bin/bash", "correct horse", "");
        for file in ["passwd", "shadow"].map(|file| format!("{name}-etc-{file}")) {
            world.write(&file, &world.read(&file).replace("\ndeploy:", "\nCORP\\anna:"));
        }
    }
    world.write("password", "correct horse\n");
    world.write("inventories/prod.yaml", &prod_with(SSH, "192.168.10.", "tls: auto\n"));
    assert!(must("sudo", &["--version"]).starts_with("sudo-rs"), "run this through tests/soak/newer-hosts");
    world.shell(r"ssh -G -l 'CORP\anna' host").expect(255).says("username contains invalid characters");

    the_advised_line_lets_the_user_in(&world);
    world.zkctl("exec -- sync --version").expect(0).says("zk3: sync (uutils coreutils)");
    world.zkctl("exec -- printenv SUDO_USER").expect(0).says(r"zk3: CORP\anna");
    world.zkctl("deploy --yes").expect(0).says(HEALTHY);
    world.zkctl("deploy --yes").expect(0).says("nothing to change");
    world.zkctl("status").expect(0).says(HEALTHY);

    let load = Load::start(&world);
    world.zkctl("restart").expect(0).says(HEALTHY);
    world.zkctl("add-observer zk3 --yes").expect(0).says("2 voters and 1 observer");
    world.zkctl("promote zk3 --yes").expect(0).says(HEALTHY);
    let patched = world.zkctl("exec --rolling --yes -- id -un").expect(0);
    assert_eq!(patched.says(HEALTHY).stdout.matches(": root\n").count(), 3);
    let writes = load.stop();
    assert!(writes.acknowledged > 0 && writes.lost == 0, "{writes:?}");
    Log::of(|| world.zkctl("logs --since 1h").expect(0).stdout).wait_until("each node has a line", |log| {
        HOSTS.iter().all(|(name, ..)| log.contains(&format!("Z {name} INFO ")))
    });
    world.zkctl("audit").expect(0).says("zkctl promote zk3 --yes");

    world.zkctl("shell create /kept").expect(0);
    world.zkctl("backup --to backups").expect(0);
    world.zkctl("shell delete /kept").expect(0);
    world.shell("zkctl restore backups/* --confirm prod").expect(0).says(HEALTHY);
    world.zkctl("shell ls /").expect(0).says("kept");
    world.zkctl("destroy --data --confirm prod").expect(0);
}

fn the_advised_line_lets_the_user_in(world: &SshHosts) {
    let refused = world.zkctl("check").expect(8);
    refused.says("I'm afraid I can't do that");
    let line = refused.stdout.split_once("run all commands: write `").unwrap().1.split('`').next().unwrap();
    for file in HOSTS.map(|(name, ..)| format!("{name}-etc-sudoers")) {
        world.write(&file, &format!("{}{line}\n", world.read(&file)));
    }
    world.zkctl("check").expect(0).says("ready: 3 hosts checked");
}

#[test]
#[ignore = "needs uutils: make platform-newer-hosts"]
fn with_uutils_a_deploy_flushes_only_its_disk_and_a_backup_counts_no_log_by_reading_it() {
    let mut world = SshHosts::new(&HOSTS[..1]);
    let head = "cluster: one\nssh: { user: root }\npaths: { base: /data/server }\n";
    world.write(
        "inventories/one.yaml",
        &format!("{head}nodes: [{{ name: zk1, id: 1, host: 192.168.10.126 }}]\n"),
    );
    world.start_on("zk1", "touch /run/kept && exec sleep infinity");
    until("a process keeps the host's files", || world.root_of("zk1").join("run/kept").exists());
    world.trace_sshd("zk1", "execve,read,splice,sync,syncfs");
    world.zkctl("exec -- sync --version").expect(0).says("uutils");
    world.zkctl("deploy --yes").expect(0);
    world.zkctl("shell create /kept").expect(0);
    world.zkctl("backup --to backups").expect(0);

    let trace = world.read("zk1.trace");
    let calls = Vec::from_iter(
        trace.lines().filter_map(|line| line.split_once(' ')).map(|(pid, call)| (pid, call.trim())),
    );
    let of_wc = BTreeSet::from_iter(
        calls.iter().filter(|(_, call)| call.starts_with(r#"execve("/usr/bin/wc""#)).map(|(pid, _)| pid),
    );
    let log_reads = Vec::from_iter(calls.iter().filter(|(_, call)| call.contains("/version-2/log.")));
    assert!(!log_reads.is_empty() && !log_reads.iter().any(|(pid, _)| of_wc.contains(pid)), "{log_reads:#?}");
    let count = |name: &str| calls.iter().filter(|(_, call)| call.starts_with(name)).count();
    assert!(count("syncfs(") > 0);
    assert_eq!(count("sync("), 0);
}
