//! Clients of Apache followers that sync beside others that write, under a zkctl leader.

use crate::apache::mixed::setup::start;
use harness::client::Client;
use harness::engine::Engine::{Apache38, Apache39, Zkctl};
use harness::strace::Strace;
use harness::trees::assert_equal;
use harness::wait::SetWhenDropped;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

const WRITES: u64 = 200;
/// With a slow disk, the leader answers syncs later than the followers commit the next writes.
const SLOW_SYNC: &str = "delay_enter=5000";

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn apache_followers_serve_syncs_beside_writes() {
    let ensemble = start("syncs", [Apache38, Apache39, Zkctl], "");
    let addresses = ensemble.addresses();
    Client::of(addresses[2]).create("/beside", b"");
    let leader = &ensemble.servers[2];
    let _slow = Strace::of_log(leader.pid(), "fdatasync", SLOW_SYNC, &leader.data().join("strace"));
    let over = AtomicBool::new(false);
    thread::scope(|scope| {
        let _over = SetWhenDropped(&over);
        let followers = || addresses[..2].iter().chain(&addresses[..2]);
        for address in followers() {
            scope.spawn(|| {
                let mut client = Client::of(*address);
                while !over.load(Ordering::Relaxed) {
                    client.sync();
                }
            });
        }
        let write = |address| {
            let mut client = Client::of(address);
            (0..WRITES).for_each(|n| client.set("/beside", n.to_string().as_bytes()));
        };
        let writers: Vec<_> = followers().map(|address| scope.spawn(move || write(*address))).collect();
        writers.into_iter().for_each(|writer| writer.join().unwrap());
    });
    assert_equal(&ensemble);
}
