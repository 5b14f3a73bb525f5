//! Cgroup v2, which also counts socket buffers. The tests run in a virtual machine, since the host may have either version.

use super::limited::{Limit, Limited, metric, status_mb};
use super::mixes::PATIENT;
use super::workload::raw_client;
use harness::client::{Client, get_body};
use harness::command::{must, program};
use harness::memory::client::request;
use harness::paths::root;
use harness::wait::until;
use std::env;
use zkctl::wire::opcode::OpCode;

/// The tests that run in the virtual machine.
const TESTS: [&str; 3] = [
    "a_limit_that_changes_counts_at_once",
    "a_backup_beside_its_server_fits_or_is_refused",
    "clients_that_do_not_read_cannot_fill_the_socket_buffers",
];

#[test]
#[ignore = "boots a virtual machine: make gate-cgroup-v2"]
fn the_container_tests_pass_with_cgroup_v2() {
    let (rig, tests) = (root().join("tests/system/rigs/cgroup-v2-vm"), env::current_exe().unwrap());
    let (program, scratch) = (program(), env!("CARGO_TARGET_TMPDIR"));
    let arguments = [&program, scratch, tests.to_str().unwrap(), "--include-ignored", "--nocapture"];
    let console = must(rig.to_str().unwrap(), &[&arguments[..], &TESTS].concat());
    println!("{console}");
    assert!(console.contains(&format!("test result: ok. {} passed", TESTS.len())));
}

/// With a few hundred such clients, all stay connected. With thousands, the server closes some.
#[test]
#[ignore = "shows something only with cgroup v2: make gate-cgroup-v2"]
fn clients_that_do_not_read_cannot_fill_the_socket_buffers() {
    for (clients, all_stay) in [(700, true), (3000, false)] {
        let limited =
            Limited::start(1, Limit::Cgroup, 256, &format!("{PATIENT}maxClientCnxns=0\nforceSync=no\n"));
        let server = &limited.ensemble.servers[0];
        Client::of(server.address()).create("/large", &vec![7; 900_000]);
        let mut readers = Vec::from_iter((0..clients).map(|_| raw_client(server)));
        let read = request(2, OpCode::GetData, &get_body("/large"));
        readers.iter_mut().for_each(|reader| reader.send(&read).unwrap());
        let is_answered = Vec::from_iter(readers.iter().map(|reader| reader.wait_for_bytes().is_ok()));
        let mut sent = 0;
        until("the sockets take nothing more", || {
            status_mb(server, "RssAnon:");
            let now = metric(server, "zk_response_bytes") >> 20;
            std::mem::replace(&mut sent, now) == now
        });
        let stat = std::fs::read_to_string(limited.cgroups[0].dir.join("memory.stat")).ok();
        let sockets_mb = zkctl_proto::memory::number(stat.as_deref(), "sock ").unwrap_or(0) >> 20;
        eprintln!(
            "{clients} clients: {sockets_mb} MB in sockets, {} MB resident",
            status_mb(server, "RssAnon:")
        );
        if all_stay {
            assert!(is_answered.iter().all(|is_answered| *is_answered));
            assert!(metric(server, "zk_num_alive_connections") > clients);
            assert_eq!(readers[0].frame().unwrap()[20..][..900_000], [7; 900_000]);
        }
        // The tree needs memory that the sockets could have taken.
        let mut writer = Client::of(server.address());
        (0..100).for_each(|number| writer.create(&format!("/{number}"), &vec![7; 900_000]));
    }
}
