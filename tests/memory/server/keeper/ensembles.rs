//! When the flags are offered in an ensemble, and what its leaders are sent.

use super::*;
use harness::memory::earlier_release::MissingFeatures;
use zkctl_core::zab::Service;

fn three(make: fn(ServerParts) -> Server) -> MemoryCluster {
    let mut stage = MemoryCluster::ensemble_made(&[1, 2, 3], None, make);
    stage.pass(3000);
    assert!(leads(&stage, 3));
    stage
}

fn leads(stage: &MemoryCluster, sid: i64) -> bool {
    matches!(stage.server(sid).service(), Service::Leading(_))
}

fn offers(stage: &mut MemoryCluster, sid: i64) -> bool {
    Session::open(stage, sid).reads_flags(stage)
}

fn restart(stage: &mut MemoryCluster, sid: i64, make: fn(ServerParts) -> Server) {
    stage.kill(sid);
    stage.start_again(sid, make);
    stage.pass(1000);
}

#[test]
fn a_leader_without_the_setting_evaluates_the_writes_of_a_follower_with_it() {
    let mut stage = three(with_setting::<false>);
    restart(&mut stage, 1, with_setting::<true>);
    let session = Session::with_flags(&mut stage, 1);
    assert_eq!(session.ask(&mut stage, create_if_absent("/a")), created("/a"));
    // The clients of the other follower do not get through to that.
    let other = Session::open(&mut stage, 2);
    assert!(!other.reads_flags(&mut stage));
    assert_ne!(other.ask(&mut stage, Op::Multi(vec![create_if_absent("/b")])).error(), 0);
}

#[test]
fn an_absent_voter_an_election_and_a_restart_withdraw_nothing() {
    let mut stage = MemoryCluster::ensemble_made(&[1, 2], None, with_setting::<true>);
    stage.pass(3000);
    stage.start_again(3, with_setting::<true>);
    stage.pass(1000);
    for absent in [2, 3, 1] {
        stage.kill(absent);
        stage.pass(1000);
        assert!([1, 2, 3].into_iter().filter(|sid| *sid != absent).all(|sid| offers(&mut stage, sid)));
        stage.start_again(absent, with_setting::<true>);
        stage.pass(1000);
        assert!(offers(&mut stage, absent));
    }
    assert!(!has_logged(&stage, "not offered"));
}

#[test]
fn an_older_voter_withholds_the_flags_until_it_is_seen_upgraded() {
    let mut stage = three(with_setting::<true>);
    let early = Session::with_flags(&mut stage, 2);
    stage.earlier_releases.insert(1, MissingFeatures::KEEPER_WRITES);
    restart(&mut stage, 1, with_setting::<false>);
    assert!(!offers(&mut stage, 2) && !offers(&mut stage, 3));
    assert!(has_logged(&stage, "voter 1 ran Apache ZooKeeper or an earlier zkctl"));
    assert_eq!(early.ask(&mut stage, create_if_absent("/a")), created("/a"));

    // Neither an election nor its absence makes them forget.
    restart(&mut stage, 3, with_setting::<true>);
    stage.kill(1);
    stage.pass(2000);
    assert!(!offers(&mut stage, 2) && !offers(&mut stage, 3));
    stage.earlier_releases.clear();
    stage.start_again(1, with_setting::<true>);
    stage.pass(1000);
    assert!([1, 2, 3].into_iter().all(|sid| offers(&mut stage, sid)));
}

#[test]
fn a_held_write_goes_only_to_a_next_leader_that_knows_it() {
    for is_older in [false, true] {
        let mut stage = three(with_setting::<true>);
        let (keeper, plain) = (Session::with_flags(&mut stage, 1), Session::with_flags(&mut stage, 1));
        stage.earlier_releases.extend(is_older.then_some((2, MissingFeatures::KEEPER_WRITES)));
        restart(&mut stage, 2, with_setting::<false>);
        stage.stall(1, 3);
        let (new_write, old_write) = ([create_if_absent("/a")], [create("/b", b"")]);
        keeper.send(&mut stage, &new_write);
        plain.send(&mut stage, &old_write);
        stage.kill(3);
        stage.pass(1000);
        assert!(leads(&stage, 2));
        assert_eq!(plain.outcomes(&mut stage, &old_write), [created("/b")]);
        assert_eq!(
            keeper.outcomes(&mut stage, &new_write),
            Vec::from_iter((!is_older).then(|| created("/a")))
        );
        assert_eq!((keeper.is_closed(&stage), offers(&mut stage, 1)), (is_older, !is_older));
        assert!(!has_logged(&stage, "ignored a request"));
    }
}

#[test]
fn an_observer_learns_through_its_master_what_the_leader_runs() {
    fn make<const LEADER_IS_OLDER: bool>(mut parts: ServerParts) -> Server {
        parts.settings.zab.observer_master_port = Some(harness::memory::settings::OBSERVERS);
        if LEADER_IS_OLDER && parts.settings.me.0 == 3 {
            with_setting::<false>(parts)
        } else {
            with_setting::<true>(parts)
        }
    }
    let mut stage = MemoryCluster::ensemble_observed(&[4], make::<false>);
    stage.pass(3000);
    assert_eq!(Session::with_flags(&mut stage, 4).ask(&mut stage, create_if_absent("/a")), created("/a"));
    let mut stage = MemoryCluster::of_releases(&[4], &[(3, MissingFeatures::KEEPER_WRITES)], make::<true>);
    stage.pass(3000);
    assert!(leads(&stage, 3) && !offers(&mut stage, 4));
}
