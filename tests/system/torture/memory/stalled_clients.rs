//! Clients that do not read take the memory that a small tree leaves free. The tree must get it back when it grows.

use super::limited::{Limit, Limited, metric, status_mb};
use super::mixes::PATIENT;
use super::workload::{Workload, raw_client};
use harness::client::{Client, get_body, set_body};
use harness::memory::client::request;
use harness::wait::until;
use zkctl::wire::opcode::OpCode;

fn server() -> Limited {
    Limited::start(1, Limit::Cgroup, 512, &format!("{PATIENT}maxClientCnxns=0\nforceSync=no\n"))
}

/// Seed 120283208 of the mixes. The watchers' backlogs grow side by side, and those that stay connected must not pin the memory of the others.
#[test]
#[ignore = "writes gigabytes: make soak-memory"]
fn the_tree_gets_the_memory_of_watchers_that_were_cut_off() {
    for watchers in [8, 50, 150, 400] {
        let limited = server();
        let mut load = Workload::new(&limited.ensemble, 1);
        let _watchers = load.deaf_watchers(load.leader, watchers);
        until("all watches are set", || metric(load.leader, "zk_watch_count") == watchers as u64);
        let (mut writer, path) = (Client::of(load.leader.address()), format!("/m/{}", "n".repeat(4000)));
        writer.create(&path, b"");
        // Until the first watcher is cut off.
        let mut unsent = 0;
        while metric(load.leader, "zk_watch_count") >= watchers as u64 {
            unsent += 10 * path.len() * watchers;
            assert!(unsent < 16 << 30, "no watcher was cut off");
            for _ in 0..10 {
                assert!(writer.call(OpCode::SetData, set_body(&path, b"")).unwrap().err.is_ok());
            }
        }
        fill_with_large_values(&mut load);
    }
}

/// Likewise for the names of deleted znodes, which the server saves for each unsent list.
#[test]
#[ignore = "writes gigabytes: make soak-memory"]
fn the_tree_gets_the_memory_of_lists_that_were_given_up() {
    for (clients, percent) in [(6, 12), (16, 6), (60, 3), (300, 3)] {
        let limited = server();
        let mut load = Workload::new(&limited.ensemble, 1);
        load.fill(percent, 236, (0, 0));
        let mut readers = Vec::from_iter((0..clients).map(|_| raw_client(load.leader)));
        for reader in &mut readers {
            reader.send(&request(2, OpCode::GetChildren, &get_body("/m")).repeat(2)).unwrap();
            reader.wait_for_bytes().unwrap();
        }
        load.thin_out(8);
        fill_with_large_values(&mut load);
    }
}

/// Likewise for unsent values, and for the old values that the server saves for them.
#[test]
#[ignore = "writes gigabytes: make soak-memory"]
fn the_tree_gets_the_memory_of_values_that_were_not_read() {
    for (clients, len, as_multi) in
        [(10, 20_000, true), (30, 3000, true), (8, 200_000, true), (60, 20_000, false), (400, 200_000, false)]
    {
        eprintln!("{clients} clients, values of {len} bytes");
        let limited = server();
        let mut load = Workload::new(&limited.ensemble, 1);
        load.fill(55, 10, (len, len));
        let _readers = load.stalled_readers(clients, as_multi);
        load.thin_out(8);
        fill_with_large_values(&mut load);
    }
}

#[test]
fn a_stalled_reader_gets_the_values_that_were_deleted_meanwhile() {
    let limited = Limited::start(1, Limit::Cgroup, 256, PATIENT);
    let mut load = Workload::new(&limited.ensemble, 1);
    load.fill(20, 10, (0, 100_000));
    let expected = load.stalled_readers(1, true)[0].frame().unwrap();
    assert!(expected.len() > 20 << 20);
    let mut reader = load.stalled_readers(1, true).remove(0);
    load.thin_out(6);
    // The headers differ in their zxids.
    assert!(reader.frame().unwrap()[16..] == expected[16..]);
}

fn fill_with_large_values(load: &mut Workload<'_>) {
    for percent in [15, 50, 70, 85, 100] {
        load.fill(percent, 10, (130_000, 130_000));
        let beside_tree = status_mb(load.leader, "RssAnon:") - (metric(load.leader, "zk_tree_bytes") >> 20);
        let connections = metric(load.leader, "zk_num_alive_connections");
        eprintln!("at {percent} %: {beside_tree} MB beside the tree, {connections} connections");
    }
}
