//! Observer masters: followers from which observers learn.

use crate::members::Members;
use crate::script::{INIT_MS, RESEND_MS, Script, ZK1, ZK2, ZK3, ZK4};
use zkctl_core::zab::Service;

/// zk3 leads zk1 and zk2; zk4 observes through zk2.
fn observed() -> Script {
    let members = Members::voters(&[ZK1, ZK2, ZK3]).observers(&[ZK4]).with_observer_masters();
    let z = Script::established(&members, ZK3);
    z.observes(ZK4, ZK3);
    z
}

#[test]
fn an_observer_hears_from_its_master_what_that_has_applied() {
    let mut z = observed();
    z.proposes(ZK3, "1:1");
    z.disk(ZK3);
    z.says(ZK3, ZK2, "PROPOSE 1:1");
    z.says(ZK3, ZK1, "PROPOSE 1:1");
    z.writes(ZK1, "append 1:1");
    z.says(ZK1, ZK3, "ACK 1:1");
    z.says(ZK3, ZK2, "COMMIT 1:1");
    // It is committed, but not on the disk of the master.
    z.is_silent(ZK2, ZK4);
    z.writes(ZK2, "append 1:1");
    z.says(ZK2, ZK4, "INFORM 1:1");
    z.writes(ZK4, "append 1:1");
    z.shows(ZK4, "1:1");
    z.is_silent(ZK3, ZK4);
    z.is_silent(ZK4, ZK2);
}

#[test]
fn an_observer_that_is_ahead_of_its_next_master_loses_nothing() {
    let mut z = observed();
    z.proposes(ZK3, "1:1");
    z.disk(ZK3);
    z.says(ZK3, ZK2, "PROPOSE 1:1");
    z.writes(ZK2, "append 1:1");
    z.says(ZK2, ZK3, "ACK 1:1");
    z.says(ZK3, ZK2, "COMMIT 1:1");
    z.says(ZK2, ZK4, "INFORM 1:1");
    z.writes(ZK4, "append 1:1");
    z.loses_link(ZK4, ZK2);
    z.votes();
    z.says(ZK4, ZK1, "OBSERVERINFO 1");
    z.says(ZK1, ZK4, "LEADERINFO 1");
    z.says(ZK4, ZK1, "ACKEPOCH 1:1 promised before");
    // zk1 has not applied 1:1 yet. A TRUNC would take it from zk4's clients.
    z.is_silent(ZK1, ZK4);
    z.says(ZK3, ZK1, "PROPOSE 1:1");
    z.writes(ZK1, "append 1:1");
    z.says(ZK3, ZK1, "COMMIT 1:1");
    z.says_all(ZK1, ZK4, &["DIFF 1:1", "NEWLEADER 1:0"]);
    z.run();
    z.observes(ZK4, ZK3);
    z.shows(ZK4, "1:1");
}

#[test]
fn an_observer_finds_another_master_when_its_own_dies() {
    let mut z = observed();
    z.crash(ZK2);
    z.proposes(ZK3, "1:1");
    z.live(RESEND_MS);
    z.observes(ZK4, ZK3);
    z.shows(ZK4, "1:1");
}

#[test]
fn a_master_that_becomes_the_leader_sends_its_observers_away() {
    let mut z = observed();
    z.crash(ZK3);
    z.live(2 * RESEND_MS);
    z.leads(ZK2, 2);
    z.observes(ZK4, ZK2);
    z.proposes(ZK2, "2:1");
    z.run();
    z.shows(ZK4, "2:1");
}

#[test]
fn an_observer_that_finds_no_master_joins_the_leader() {
    let members = Members::voters(&[ZK1, ZK2, ZK3]).observers(&[ZK4]);
    let mut z = Script::established(&members, ZK3);
    z.crash(ZK4);
    z.lists(ZK4, &members.with_observer_masters());
    z.start(ZK4);
    z.live(INIT_MS / 10);
    assert_eq!(z.hosts[&ZK4].service, Service::Down);
    z.live(INIT_MS);
    z.observes(ZK4, ZK3);
}
