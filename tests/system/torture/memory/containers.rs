//! The limits of containers: on a parent that is hidden, changed while the server runs, and shared with a backup.

use super::limited::{Limit, Limited, metric};
use super::workload::Workload;
use crate::rigs::cgroup::Cgroup;
use harness::client::{Client, create_body};
use harness::command::{Finished, must, program};
use harness::ensemble::COMMON;
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::wait::until;
use std::process::Command;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;

/// As on ECS, where a container sees its own cgroup as the root, and the task has the limit.
#[test]
fn the_limit_of_a_hidden_parent_counts() {
    let task = Cgroup::with_limit(256).filter(|task| task.is_v1);
    let task = task.expect("this test needs root, and the memory controller of cgroup v1");
    let container = Cgroup::below(&task.dir).unwrap();
    let hide = r#"mount --bind "$0" /sys/fs/cgroup/memory && exec "$@""#;
    let private =
        ["unshare", "--mount", "--propagation=private", "sh", "-c", hide, container.dir.to_str().unwrap()];
    let mut server = Server::new(fresh_dir("hidden-parent"), free_port(), COMMON);
    server.run_under(&[&container.wrapper()[..], &private].concat());
    server.start();
    server.wait_serving();
    assert_eq!(metric(&server, "zk_tree_limit_bytes") >> 20, 157);
}

#[test]
fn a_limit_that_changes_counts_at_once() {
    let limited = Limited::start(1, Limit::Cgroup, 256, "");
    let mut load = Workload::new(&limited.ensemble, 1);
    let (server, mut client) = (load.leader, Client::of(load.leader.address()));
    load.fill(25, 10, (10_000, 10_000));
    for (mb, expected) in [(100, ErrorCode::BADARGUMENTS), (256, ErrorCode::OK)] {
        let before = metric(server, "zk_tree_limit_bytes");
        match limited.cgroups.first() {
            Some(cgroup) => cgroup.set_limit(mb),
            None => {
                drop(must("prlimit", &[&format!("--pid={}", server.pid()), &format!("--data={}:", mb << 20)]))
            }
        }
        until("the server has seen the limit", || metric(server, "zk_tree_limit_bytes") != before);
        assert_eq!(client.insist(OpCode::Create, &create_body("/more", b"")).err, expected);
        load.overwrite(1);
    }
}

#[test]
fn a_backup_beside_its_server_fits_or_is_refused() {
    let limited = Limited::start(1, Limit::Cgroup, 128, "");
    let cgroup = limited.cgroups.first().expect("this test needs to create a cgroup with a memory limit");
    let mut load = Workload::new(&limited.ensemble, 1);
    let dir = load.leader.data().with_file_name("");
    let back_up = || {
        let [shell, arguments @ ..] = cgroup.wrapper();
        let mut command = Command::new(shell);
        command.args(arguments).args([&program(), "backup", "--to", "backups"]);
        Finished::of(command.current_dir(&dir).env("ZKCTL_RUN_DIR", &dir), "")
    };
    load.fill(20, 10, (16_000, 16_000));
    back_up().expect(0);
    load.fill(100, 10, (16_000, 16_000));
    back_up().expect(1).says("give the container twice the memory");
    load.list();
    cgroup.set_limit(256);
    back_up().expect(0);
}
