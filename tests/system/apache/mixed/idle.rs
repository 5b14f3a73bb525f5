//! Servers that are left alone: no link may end. Pings are all they exchange.

use crate::apache::mixed::setup::{elections, start};
use harness::engine::Engine::{self, Apache38, Apache39, Zkctl};
use harness::wait::setting;
use std::thread;
use std::time::Duration;

/// Half a minute holds some thirty pings.
const IDLE_SECONDS: u64 = 30;

fn stays_together(name: &str, engines: [Engine; 3]) {
    let ensemble = start(name, engines, "");
    let before: Vec<_> = ensemble.servers.iter().map(elections).collect();
    // A time has to pass here: what is shown is that nothing happens meanwhile.
    thread::sleep(Duration::from_secs(setting("IDLE_SECONDS", IDLE_SECONDS)));
    let after: Vec<_> = ensemble.servers.iter().map(elections).collect();
    assert_eq!(after, before, "elections begun by {engines:?} while they were left alone");
    ensemble.wait_serving();
}

#[test]
#[ignore = "restarts JVMs many times: make soak-apache"]
fn an_apache_3_8_leader_keeps_its_followers() {
    stays_together("idle-38", [Zkctl, Apache39, Apache38]);
}

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn an_apache_3_9_leader_keeps_its_followers() {
    stays_together("idle-39", [Zkctl, Apache38, Apache39]);
}

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn a_zkctl_leader_keeps_apache_followers() {
    stays_together("idle-zkctl", [Apache38, Apache39, Zkctl]);
}
