//! Links on which somebody only says that it is a voter. No claim ends a leader's term, ends the link of a follower that
//! answers, or moves an epoch further than elections do; a real voter with a late promise still returns.

use crate::members::Members;
use crate::script::{INIT_MS, SYNC_MS, Script, ZK1, ZK2, ZK3};
use zkctl_core::zab::Message;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::limits;
use zkctl_proto::wire::quorum::LearnerInfo;
use zkctl_proto::zxid::{Epoch, Zxid};

/// The epoch that three packets once made every server store.
const LATE: u32 = 0x7fff_ffff;

fn three() -> Members {
    Members::voters(&[ZK1, ZK2, ZK3])
}

fn claims(sid: Sid, accepted_epoch: u32) -> Message {
    let info = LearnerInfo { sid, protocol: 0x10000, config_version: 0, zkctl: false, joined: None };
    Message::Info { accepted_epoch: Epoch(accepted_epoch), info, observer: false }
}

/// A learner that only the test plays comes to zk3 as zk1, with a promise of `epoch` and a log that ends at `last`.
fn comes_by_hand(z: &mut Script, epoch: u32, last: Zxid) -> LinkId {
    let link = z.unauthenticated_peer(ZK3);
    z.hears(ZK3, link, claims(ZK1, epoch));
    z.hears(ZK3, link, Message::AckEpoch { last: Some(last), current_epoch: Some(Epoch(epoch)) });
    link
}

/// The same with an empty log, and it acknowledges NEWLEADER.
fn joins_by_hand(z: &mut Script, epoch: u32) -> LinkId {
    let link = comes_by_hand(z, epoch, Zxid::ZERO);
    z.hears(ZK3, link, Message::Ack(Epoch(1).first_zxid()));
    link
}

#[test]
fn claims_in_the_names_of_followers_that_answer_change_nothing() {
    let mut z = Script::established(&three(), ZK3);
    for _ in 0..100 {
        for voter in [ZK1, ZK2] {
            let link = z.unauthenticated_peer(ZK3);
            z.hears(ZK3, link, claims(voter, LATE));
            z.run();
            assert_eq!(z.told(link), None, "the follower answers, so the stranger's link is closed");
        }
    }
    z.leads(ZK3, 1);
    z.follows(ZK1, ZK3);
    z.follows(ZK2, ZK3);
    z.live(2 * INIT_MS);
    z.leads(ZK3, 1);
    for sid in [ZK1, ZK2, ZK3] {
        z.epochs(sid, 1, 1);
    }
}

#[test]
fn claims_in_the_name_of_a_voter_that_is_down_change_nothing() {
    let mut z = Script::established(&three(), ZK3);
    z.crash(ZK1);
    for _ in 0..100 {
        let link = z.unauthenticated_peer(ZK3);
        z.hears(ZK3, link, claims(ZK1, LATE));
        z.run();
    }
    z.leads(ZK3, 1);
    z.start(ZK1);
    z.settle();
    z.follows(ZK1, ZK3);
    for sid in [ZK1, ZK2, ZK3] {
        z.epochs(sid, 1, 1);
    }
}

/// A claim counts as a voter's promise while a leader is being found, as far as elections could have brought it.
#[test]
fn claims_during_an_election_move_the_epoch_by_a_few() {
    let mut z = Script::new(&three());
    z.start(ZK2);
    z.start(ZK3);
    z.votes();
    z.wait(200);
    z.votes();
    let links = [ZK1, ZK2].map(|voter| {
        let link = z.unauthenticated_peer(ZK3);
        z.hears(ZK3, link, claims(voter, LATE));
        link
    });
    z.run();
    z.live(2 * INIT_MS);
    z.leads(ZK3, 5);
    z.follows(ZK2, ZK3);
    assert_eq!(links.map(|link| z.told(link).is_none()), [true, true], "both were closed in time");
}

/// The host of server 1 was off when another one took over its id. Counted as a voter, the old server could be part of a
/// majority that has no common member with another one.
#[test]
fn a_server_whose_id_was_taken_over_does_not_get_in() {
    let mut z = Script::established(&three().with_joined(ZK1, 20_261_218_170_000), ZK3);
    z.follows(ZK1, ZK3);
    z.crash(ZK1);
    let with = |joined| {
        let info = LearnerInfo { sid: ZK1, protocol: 0x10000, config_version: 0, zkctl: true, joined };
        Message::Info { accepted_epoch: Epoch(1), info, observer: false }
    };
    // `None` is said by servers that do not know of this, among them Apache's.
    for (joined, gets_in) in [(Some(0), false), (Some(20_261_218_165_959), false), (None, true)] {
        let link = z.unauthenticated_peer(ZK3);
        z.hears(ZK3, link, with(joined));
        z.run();
        assert_eq!(z.told(link).is_some(), gets_in, "{joined:?}");
    }
    z.start(ZK1);
    z.settle();
    z.live(INIT_MS);
    z.follows(ZK1, ZK3);
}

/// Its link may be half-open: the server was cut off, and has given the link up.
#[test]
fn a_follower_whose_old_link_is_dead_gets_in_when_that_is_noticed() {
    let mut z = Script::established(&three(), ZK3);
    z.crash(ZK1);
    // A link of zk1 that nobody reads any more.
    let old = joins_by_hand(&mut z, 1);
    assert!(z.told(old).unwrap().contains(&"UPTODATE".into()), "{:?}", z.told(old));
    z.start(ZK1);
    z.settle();
    z.live(SYNC_MS + INIT_MS);
    assert_eq!(z.told(old), None);
    z.follows(ZK1, ZK3);
    z.leads(ZK3, 1);
}

/// Seed 8109469 of the simulator, QuorumDurability: a follower acknowledged a txn, gave its paused leader up, and joined again. The leader
/// ordered it to delete the txn, then read the old link, and committed the txn.
#[test]
fn an_ack_on_an_old_link_does_not_count_after_a_trunc() {
    let mut z = Script::established(&three(), ZK3);
    z.proposes(ZK3, "1:1");
    z.run();
    z.crash(ZK1);
    z.run();
    let [first, second] = [1, 2].map(|counter| Zxid::new(Epoch(1), counter));
    let old = comes_by_hand(&mut z, 1, first);
    z.proposes(ZK3, "1:2");
    z.disk(ZK3);
    let new = comes_by_hand(&mut z, 1, second);
    assert!(z.told(new).unwrap().contains(&"TRUNC 1:1".into()), "{:?}", z.told(new));
    z.hears(ZK3, old, Message::Ack(Epoch(1).first_zxid()));
    z.hears(ZK3, old, Message::Ack(second));
    z.shows(ZK3, "1:1");
    assert!(z.told(old).is_none() && z.told(new).is_some());
}

/// It promised epoch 5 to a candidate that never led. Its vote counts again after the next election.
#[test]
fn a_voter_that_promised_a_later_epoch_joins_without_its_vote() {
    let mut z = Script::new(&three());
    z.holds(ZK1, 1, "1:1");
    z.promised(ZK1, 5);
    for sid in [ZK2, ZK3] {
        z.holds(sid, 1, "1:1");
        z.start(sid);
    }
    z.settle();
    z.leads(ZK3, 2);
    z.start(ZK1);
    z.settle();
    z.live(INIT_MS);
    z.observes(ZK1, ZK3);
    z.leads(ZK3, 2);
    z.proposes(ZK3, "2:1");
    z.run();
    z.shows(ZK1, "1:1 2:1");
    z.epochs(ZK1, 5, 2);
    // Now it is needed, and its promise is heard.
    z.crash(ZK3);
    z.live(2 * INIT_MS);
    z.leads(ZK2, 6);
    z.follows(ZK1, ZK2);
}

/// No leader follows a promise further than a few epochs at once; the elections that fail for it close the gap.
#[test]
fn a_needed_voter_with_a_very_late_promise_gets_a_leader() {
    let mut z = Script::new(&three());
    z.promised(ZK1, 40);
    z.start(ZK1);
    z.start(ZK3);
    z.live(10 * INIT_MS);
    z.leads(ZK3, 41);
    z.follows(ZK1, ZK3);
}

#[test]
fn of_too_many_links_without_a_learner_the_oldest_is_closed() {
    let mut z = Script::established(&three(), ZK3);
    let links: Vec<_> = (0..=limits::LEARNERS_JOINING_MAX).map(|_| z.unauthenticated_peer(ZK3)).collect();
    assert_eq!(z.told(links[0]), None);
    assert!(links[1..].iter().all(|link| z.told(*link).is_some()));
    z.live(limits::QUORUM_HELLO_MS);
    assert!(links.iter().all(|link| z.told(*link).is_none()), "those that stay silent are closed in time");
    z.leads(ZK3, 1);
}

/// Apache 3.8 may acknowledge proposals before NEWLEADER (ZOOKEEPER-4685).
#[test]
fn an_ack_before_that_of_newleader_counts_after_it() {
    let mut z = Script::established(&three(), ZK3);
    z.crash(ZK1);
    let apache = comes_by_hand(&mut z, 0, Zxid::ZERO);
    z.proposes(ZK3, "1:1");
    z.disk(ZK3);
    // So that a quorum of disks holds it; its ACK stays on the way.
    z.says(ZK3, ZK2, "PROPOSE 1:1");
    z.writes(ZK2, "append 1:1");
    z.hears(ZK3, apache, Message::Ack(Zxid::new(Epoch(1), 1)));
    z.shows(ZK3, "");
    z.hears(ZK3, apache, Message::Ack(Epoch(1).first_zxid()));
    z.shows(ZK3, "1:1");
    assert!(z.told(apache).unwrap().contains(&"COMMIT 1:1".into()));
}

/// An Apache learner keeps the writes and syncs of its clients in one queue. It hangs for ever when the COMMIT of a later
/// write arrives before the SYNC of an earlier sync.
#[test]
fn an_apache_learner_gets_syncs_between_the_commits_around_them() {
    let mut z = Script::established(&three(), ZK3);
    z.crash(ZK1);
    let apache = joins_by_hand(&mut z, 0);
    z.proposes(ZK3, "1:1");
    z.forwards_sync(ZK3, apache);
    z.forwards_sync(ZK3, apache);
    z.proposes(ZK3, "1:2");
    z.forwards_sync(ZK3, apache);
    z.proposes(ZK3, "1:3");
    z.run();
    let told = z.told(apache).unwrap().iter().filter(|said| said.starts_with("COMMIT") || *said == "SYNC");
    let told: Vec<_> = told.map(String::as_str).collect();
    assert_eq!(told, ["COMMIT 1:1", "SYNC", "SYNC", "COMMIT 1:2", "SYNC", "COMMIT 1:3"]);
}

/// No log record has counter 0: told to cut there, an Apache learner would keep a record too many. It does not cut its log for a
/// SNAP either: after one of 0:0 it would replay the txn 0:1 at its next start.
#[test]
fn an_apache_learner_is_not_cut_at_the_beginning_of_an_epoch() {
    let mut z = Script::established(&three(), ZK3);
    z.crash(ZK1);
    let apache = comes_by_hand(&mut z, 0, Zxid::new(Epoch(0), 1));
    assert_eq!(z.told(apache).unwrap()[1], "SNAP 1:0");
}

/// The leader had the txn 1:1 in its log and not yet in its tree. So the voter's log seemed to be the longer one, it was sent away, and
/// nobody could lead without it.
#[test]
fn an_apache_voter_that_is_needed_gets_the_tree_before_the_leader_is_established() {
    let mut z = Script::established(&three(), ZK3);
    z.proposes(ZK3, "1:1");
    z.says(ZK3, ZK2, "PROPOSE 1:1");
    z.writes(ZK2, "append 1:1");
    z.crash(ZK3);
    z.votes();
    z.wait(200);
    z.votes();
    // What zk1 itself says stays on the way: the test speaks in its place.
    let apache = z.unauthenticated_peer(ZK2);
    z.hears(ZK2, apache, claims(ZK1, 1));
    z.disk(ZK2);
    let last = Some(Zxid::new(Epoch(0), 5));
    z.hears(ZK2, apache, Message::AckEpoch { last, current_epoch: Some(Epoch(1)) });
    z.disk(ZK2);
    assert_eq!(z.told(apache).unwrap()[1], "SNAP 1:1");
    z.hears(ZK2, apache, Message::Ack(Epoch(2).first_zxid()));
    z.disk(ZK2);
    z.leads(ZK2, 2);
}
