//! Users of memory besides values and answers: requests that arrive together, ACLs, and watches that have given way.

use super::limited::{Limit, Limited, metric};
use super::mixes::PATIENT;
use super::workload::{Workload, raw_client};
use crate::clients::unsent_output::{Connection, tls_config};
use harness::certificates::{lines, make};
use harness::client::{Client, delete_body, get_body, set_body};
use harness::memory::client::{exists, request};
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::wait::until;
use std::sync::Barrier;
use zkctl::jute;
use zkctl::wire::opcode::OpCode;

#[test]
#[ignore = "takes 500 threads: make soak-memory"]
fn hundreds_of_clients_write_at_once_beside_stalled_ones() {
    for fronts in [0, 2] {
        let limited = Limited::start(
            1,
            Limit::Cgroup,
            128,
            &format!("{PATIENT}maxClientCnxns=0\nzkctl.fronts={fronts}\n"),
        );
        let mut load = Workload::new(&limited.ensemble, 1);
        let write = |len| request(2, OpCode::SetData, &set_body("/m", &vec![7; len]));
        let count = metric(load.leader, "zk_tree_limit_bytes") / 16 / 900_000;
        let mut stalled = Vec::from_iter((0..count).map(|_| raw_client(load.leader)));
        stalled.iter_mut().for_each(|client| client.send(&write(900_000)[..400_000]).unwrap());
        load.fill(10, 10, (200_000, 200_000));
        load.fill(90, 10, (10_000, 10_000));

        let writers = Vec::from_iter((0..500).map(|_| raw_client(load.leader)));
        let (start, bytes) = (&Barrier::new(writers.len()), &write(100_000));
        std::thread::scope(|scope| {
            for mut writer in writers {
                scope.spawn(move || {
                    start.wait();
                    writer.send(bytes).unwrap();
                    assert_eq!(writer.frame().expect("the write is answered")[12..16], [0; 4]);
                });
            }
        });
        load.list();
    }
}

/// With so many connections in so little memory, the server reads less than a TLS record at once.
#[test]
fn requests_over_tls_arrive_whole_in_short_reads() {
    let made = make(&fresh_dir("short-reads"));
    for fronts in [0, 2] {
        let (port, tls) = (free_port(), lines(&made, "ssl.", "server", "pem"));
        let settings =
            format!("{PATIENT}maxClientCnxns=0\nzkctl.fronts={fronts}\nsecureClientPort={port}\n{tls}");
        let limited = Limited::start(1, Limit::Rlimit, 256, &settings);
        Workload::new(&limited.ensemble, 1).fill(90, 10, (500_000, 500_000));
        let _idle = Vec::from_iter((0..300).map(|_| raw_client(&limited.ensemble.servers[0])));
        let mut client = Connection::open(port, Some(&tls_config(&made)));
        for len in [0, 8000, 9000, 16_384, 70_000, 900_000] {
            let value = Vec::from_iter((0..len).map(|at| (at % 251) as u8));
            let write = request(2, OpCode::SetData, &set_body("/", &value));
            client.send(&[write, request(3, OpCode::GetData, &get_body("/"))].concat());
            client.frame();
            assert!(client.frame()[20..][..len] == value);
        }
    }
}

fn create_with_own_acl(number: usize) -> (OpCode, Vec<u8>) {
    let mut body = Vec::new();
    jute::put_string(&mut body, &format!("/t{number}"));
    jute::put_buffer(&mut body, b"");
    jute::put_i32(&mut body, 5);
    for user in 0..5 {
        jute::put_i32(&mut body, 31);
        jute::put_string(&mut body, "digest");
        jute::put_string(&mut body, &format!("tenant{number}-{user}:{}", "x".repeat(28)));
    }
    jute::put_i32(&mut body, 0);
    (OpCode::Create, body)
}

#[test]
#[ignore = "fills 256 MB twice: make soak-memory"]
fn a_tree_of_distinct_acls_takes_snapshots_and_makes_room_for_values() {
    let limited = Limited::start(1, Limit::Cgroup, 256, &format!("{PATIENT}snapCount=20000\n"));
    let mut load = Workload::new(&limited.ensemble, 1);
    let (mut client, mut count) = (Client::of(load.leader.address()), 0);
    let mut send =
        |requests: Vec<_>| assert!(client.pipeline(&requests).unwrap().iter().all(|reply| reply.err.is_ok()));
    while metric(load.leader, "zk_tree_bytes") < metric(load.leader, "zk_tree_limit_bytes") * 9 / 10 {
        send((count..count + 2000).map(create_with_own_acl).collect());
        count += 2000;
    }
    for first in (0..count).step_by(2000) {
        let most = (first..first + 2000).filter(|number| number % 10 != 0);
        send(most.map(|number| (OpCode::Delete, delete_body(&format!("/t{number}")))).collect());
    }
    load.fill(100, 10, (20_000, 20_000));
}

#[test]
#[ignore = "fills 256 MB twice: make soak-memory"]
fn watches_that_give_way_leave_their_memory_to_the_tree() {
    let limited = Limited::start(1, Limit::Cgroup, 256, PATIENT);
    let mut load = Workload::new(&limited.ensemble, 1);
    let mut watchers = Vec::from_iter((0..10).map(|_| raw_client(load.leader)));
    for batch in 0..850 {
        let watch =
            |number| exists(2, &format!("/service/a/long/path/to/a/missing/znode/{batch}/{number}"), true);
        let watcher = &mut watchers[batch % 10];
        watcher.send(&Vec::from_iter((0..1000).flat_map(watch))).unwrap();
        (0..1000).for_each(|_| drop(watcher.frame().unwrap()));
    }
    until("all watches are set", || metric(load.leader, "zk_watch_count") == 850_000);
    load.fill(100, 10, (10_000, 10_000));
}
