//! A new server that the others' lists do not name yet: it is answered, it learns if it is admitted, it never counts.

use crate::members::Members;
use crate::script::{INIT_MS, Script, ZK1, ZK2, ZK3, ZK4, ZK5};

fn three() -> Members {
    Members::voters(&[ZK1, ZK2, ZK3])
}

/// zk3 leads zk1 and zk2, whose lists know of three; zk4 starts with this list.
fn joined_by(list: &Members) -> Script {
    let mut z = Script::established(&three(), ZK3);
    z.proposes(ZK3, "1:1");
    z.run();
    z.add(ZK4, list);
    z.start(ZK4);
    z
}

#[test]
fn a_new_voter_finds_the_leader() {
    let mut z = joined_by(&Members::voters(&[ZK1, ZK2, ZK3, ZK4]));
    z.vote(ZK4, ZK1, "LOOKING zk4 untrusted, round 1");
    z.vote(ZK1, ZK4, "FOLLOWING zk3 at 0:0 of epoch 1, round 1");
    z.run();
    z.follows(ZK4, ZK3);
    z.shows(ZK4, "1:1");
}

#[test]
fn a_new_observer_finds_the_leader() {
    let mut z = joined_by(&three().observers(&[ZK4]));
    z.run();
    z.observes(ZK4, ZK3);
    z.shows(ZK4, "1:1");
}

#[test]
fn a_new_voters_acks_decide_nothing() {
    let mut z = joined_by(&Members::voters(&[ZK1, ZK2, ZK3, ZK4]));
    z.run();
    z.proposes(ZK3, "1:2");
    z.disk(ZK3);
    z.says(ZK3, ZK4, "PROPOSE 1:2");
    z.writes(ZK4, "append 1:2");
    z.says(ZK4, ZK3, "ACK 1:2");
    z.shows(ZK3, "1:1");
    z.is_silent(ZK3, ZK4);
    z.run();
    z.shows(ZK3, "1:1 1:2");
}

#[test]
fn a_new_voter_does_not_keep_a_leader_in_office() {
    let mut z = joined_by(&Members::voters(&[ZK1, ZK2, ZK3, ZK4]));
    z.run();
    z.follows(ZK4, ZK3);
    z.crash(ZK1);
    z.crash(ZK2);
    z.looks(ZK3);
}

/// Its vote is better than all others (it has the largest id and the same history) and elects nobody.
#[test]
fn a_new_voters_vote_elects_nobody() {
    let mut z = joined_by(&Members::voters(&[ZK1, ZK2, ZK3, ZK4]));
    z.run();
    z.crash(ZK2);
    z.crash(ZK3);
    z.live(2 * INIT_MS);
    z.looks(ZK1);
    z.looks(ZK4);

    z.start(ZK2);
    z.live(INIT_MS);
    z.leads(ZK2, 2);
}

#[test]
fn neither_a_leader_nor_an_observer_master_admits_it_by_default() {
    for old in [three().closed(), three().closed().with_observer_masters()] {
        let mut z = Script::established(&old, ZK3);
        z.proposes(ZK3, "1:1");
        z.run();
        z.add(ZK4, &old.clone().observers(&[ZK4]));
        z.start(ZK4);
        z.live(2 * INIT_MS);
        z.keeps(ZK4, "");
        z.leads(ZK3, 1);

        z.lists(ZK1, &old.clone().observers(&[ZK4]));
        z.lists(ZK2, &old.clone().observers(&[ZK4]));
        z.crash(ZK1);
        z.crash(ZK2);
        z.crash(ZK3);
        z.start(ZK1);
        z.start(ZK2);
        z.live(2 * INIT_MS);
        z.shows(ZK4, "1:1");
    }
}

/// The new voters are kept out until the leader has restarted, so a restarted follower sees no majority of its longer list.
#[test]
fn an_ensemble_that_admits_nobody_grows_by_a_rolling_restart() {
    for voters in [&[ZK1, ZK2, ZK3, ZK4][..], &[ZK1, ZK2, ZK3, ZK4, ZK5]] {
        let grown = Members::voters(voters).closed();
        let mut z = Script::established(&three().closed(), ZK3);
        z.proposes(ZK3, "1:1");
        z.run();
        for new in &voters[3..] {
            z.add(*new, &grown);
            z.start(*new);
        }
        for old in [ZK1, ZK2, ZK3] {
            z.leads(ZK3, 1);
            z.crash(old);
            z.lists(old, &grown);
            z.live(2 * INIT_MS);
            z.start(old);
            z.live(2 * INIT_MS);
        }
        voters.iter().for_each(|sid| z.shows(*sid, "1:1"));
    }
}
