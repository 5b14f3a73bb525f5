//! What a server must not conclude from time in which it did not run.

use crate::client::{connect, exists};
use harness::memory::cluster::MemoryCluster;
use harness::memory::settings::TICK_MS;
use zkctl_core::server::Event;
use zkctl_core::zab::Service;
use zkctl_proto::ids::ConnId;

/// A server that had been suspended for half a second closed the connections on which it had read nothing meanwhile. A
/// client with a short timeout could then lose its session before it had reconnected.
#[test]
fn clients_whose_bytes_are_unread_after_a_pause_are_not_idle() {
    let mut stage = MemoryCluster::standalone();
    connect(&mut stage, 1, 1);
    let timeout = 8000;
    // Up to the last look for idle clients before this one counts as idle.
    stage.pass(timeout - 100);
    stage.suspend(900);
    stage.pass(50);
    assert!(!stage.clients[&(1, 1)].closed, "what it has sent is still unread");
    stage.pass(2000);
    assert!(stage.clients[&(1, 1)].closed, "it has sent nothing after all");
}

/// Seed 2420094 of the simulator, Sessions: the answer of a learner took longer than a tick, so the leader let a session expire
/// whose client the learner had heard during the pause.
#[test]
fn no_session_expires_before_each_learner_has_reported_its_clients() {
    a_session_survives_a_pause_that_ends_with(Event::Tick);
}

/// Seed 1812030557 of the simulator: the oracle's answer moved the overdue deadlines, so the next tick saw no pause.
#[test]
fn an_answer_of_the_oracle_does_not_hide_a_pause() {
    a_session_survives_a_pause_that_ends_with(Event::Oracle(true));
}

fn a_session_survives_a_pause_that_ends_with(first: Event<'_>) {
    let (learner, leader) = (1, 2);
    let mut stage = MemoryCluster::ensemble(&[learner, leader], None);
    stage.pass(3000);
    assert!(matches!(stage.server(leader).service(), Service::Leading(_)));
    connect(&mut stage, learner, 1);
    stage.pass(7900);
    stage.client_says(learner, 1, &exists(1, "/", false));
    stage.suspend(600);
    stage.hand(leader, first);
    for _ in 0..4 {
        stage.suspend(TICK_MS / 3);
        stage.hand(leader, Event::Tick);
    }
    // Only now its PING arrives.
    stage.pass(50);
    assert!(!stage.clients[&(learner, 1)].closed);
    stage.pass(10_000);
    assert!(stage.clients[&(learner, 1)].closed, "since then it has been silent");
}

/// Each pause began another tick in which no session expired, so a server that never ran for a whole tick kept all locks.
#[test]
fn frequent_pauses_do_not_keep_the_session_of_a_dead_client() {
    let mut stage = MemoryCluster::ensemble(&[1, 2], None);
    stage.pass(3000);
    connect(&mut stage, 1, 1);
    stage.give(1, Event::ClientClosed(ConnId(1)));
    let (timeout, began) = (8000, stage.clock().mono.0);
    while stage.server(2).sessions().len() == 1 {
        assert!(stage.clock().mono.0 < began + timeout + 12 * TICK_MS, "the session has not expired");
        stage.suspend(TICK_MS + 20);
        stage.pass(TICK_MS / 2);
    }
    assert!(stage.clock().mono.0 >= began + timeout);
}
