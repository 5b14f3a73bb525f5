//! Single schedules.

use super::bounds::{FAST, SLOW};
use super::run::run;
use super::schedule::Deadline::{Expiry, Grant, Lease, Silence};
use super::schedule::Fault::{Cut, CutOneWay, IsolateTwo};
use super::schedule::Moment::{After, AtOnce, Before};
use super::schedule::Move::Begin;
use super::schedule::{Schedule, Setup};

#[track_caller]
fn assert_holds(schedule: &Schedule) {
    if let Err(violation) = run(schedule) {
        panic!("{}", violation.story);
    }
}

#[test]
fn the_search_sees_the_deadlines_of_a_follower_that_is_cut_off() {
    let schedule = Schedule::new(Setup::slow_holder(1), &[(AtOnce, Begin(Cut(1, 3)))]);
    let passed = run(&schedule).unwrap_or_else(|violation| panic!("{}", violation.story));
    let deadlines = [Silence(1), Grant(3), Lease(1), Expiry(3)];
    assert_eq!(passed.moments, deadlines.map(|deadline| [Before(deadline), After(deadline)]).concat());
}

/// The old leader renews the observer's lease at the last moment, so the difference between the clocks adds up over two leases.
/// `docs/operating/failover.md` gives 23 % for this timeout.
#[test]
fn clocks_may_differ_as_much_as_the_manual_says_and_not_much_more() {
    let moves = [(AtOnce, Begin(IsolateTwo(3, 4))), (Before(Lease(3)), Begin(CutOneWay(3, 4)))];
    let with_difference = |percent: u64| {
        let fast = SLOW * (100 + percent) / 100;
        assert!(fast > FAST);
        Schedule::new(Setup { rates: [fast, fast, SLOW, SLOW], ..Setup::slow_holder_and_leader() }, &moves)
    };
    assert_holds(&with_difference(23));
    let error = run(&with_difference(35)).err().map(|violation| violation.error);
    assert!(error.as_ref().is_some_and(|error| error.starts_with("OneHolder")), "{error:?}");
}
