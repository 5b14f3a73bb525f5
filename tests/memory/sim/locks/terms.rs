//! Each term of the lease and of the expiry delay is taken away in turn.
//!
//! For a term that the pairs catch, `caught` has the schedule. For each other term, its comment in `src/core` names the situation
//! that needs it. `hunt` looks for schedules; `MUTANT` names the terms, and `LOCK_PART` and `LOCK_PARTS` a part of the pairs.

use super::bounds::SHORT_PAIR;
use super::run::run;
use super::schedule::Deadline::{Expiry, Grant, Lease};
use super::schedule::Fault::{CutOneWay, HolderDies, Isolate, IsolateTwo, Pause};
use super::schedule::Moment::{After, AtOnce, Before};
use super::schedule::Move::{Begin, End};
use super::schedule::{Schedule, Setup};
use super::search::Search;
use harness::wait::setting;
use std::sync::atomic::Ordering;
use zkctl_proto::mutants::{self, Mutant};

/// The terms that are among the mutants of the random seeds and scripts too.
const ALSO_MUTANTS: [Mutant; 8] = [
    Mutant::OldBytesRenewLease,
    Mutant::CutOffLeaderKeepsClients,
    Mutant::KeptClientsGetNewLease,
    Mutant::HeldAfterSyncLimit,
    Mutant::LateReportCountsAsNew,
    Mutant::SilentLearnersSessionsExpire,
    Mutant::InheritedSessionsExpire,
    Mutant::OutsidersSessionsExpire,
];

/// The terms that the search does not catch, by what it would take.
const NOT_CAUGHT: [Mutant; 14] = [
    // A slow link.
    Mutant::CutOffLeaderKeepsClients,
    Mutant::LateReportCountsAsNew,
    // A cut within the one round trip after UPTODATE.
    Mutant::KeptClientsGetNewLease,
    // A client that is silent for almost its whole timeout.
    Mutant::NoHalfTickAfterService,
    // A bound in `DeadClient` that is as tight as the manual's.
    Mutant::NoLimitForSilentClient,
    // An observer master.
    Mutant::NoWaitForRelayedReport,
    Mutant::NoObserversInReport,
    Mutant::NoUnreportedObservers,
    Mutant::NoObserverMasterLease,
    // A server outside the member list.
    Mutant::OutsidersSessionsExpire,
    Mutant::NoOutsidersAfterStart,
    // An Apache learner.
    Mutant::NoRenewalWithoutLease,
    // A firewall that resets connections.
    Mutant::NoReportedRenewal,
    // Five voters.
    Mutant::NoMajorityOfRenewals,
];

/// Each term that the search catches, with the check that fails, and a schedule.
fn caught() -> Vec<(Mutant, &'static str, Schedule)> {
    let cut_off_follower = Schedule::new(Setup::slow_holder(1), &[(AtOnce, Begin(Isolate(1)))]);
    let cut_off_leader = Schedule::new(Setup::slow_holder(3), &[(AtOnce, Begin(Isolate(3)))]);
    let dead_holder = Schedule::new(Setup::slow_holder(1), &[(AtOnce, Begin(HolderDies))]);
    let paused_beyond_expiry =
        cut_off_follower.then(Before(Lease(1)), Begin(Pause(1))).then(After(Expiry(3)), End(Pause(1)));
    let unheard_follower = Schedule::new(
        Setup::slow_holder(1),
        &[(AtOnce, Begin(CutOneWay(1, 3))), (Before(Grant(3)), Begin(CutOneWay(3, 1)))],
    );
    let observer_with_last_lease = Schedule::new(
        Setup::slow_holder_and_leader(),
        &[(AtOnce, Begin(IsolateTwo(3, 4))), (Before(Lease(3)), Begin(Isolate(3)))],
    );
    vec![
        (Mutant::OldBytesRenewLease, "OneHolder", unheard_follower),
        (Mutant::NoLeaseCheckBeforeEvent, "OneHolder", paused_beyond_expiry),
        (Mutant::HeldAfterSyncLimit, "Hold", cut_off_follower.clone()),
        (Mutant::SilentLearnersSessionsExpire, "OneHolder", cut_off_follower.clone()),
        (Mutant::NoLearnerLease, "OneHolder", cut_off_follower.clone()),
        (Mutant::NoRelianceOnLearner, "OneHolder", cut_off_follower.clone()),
        (Mutant::NoLeaseAfterTimeout, "OneHolder", cut_off_follower),
        (Mutant::NoReleaseByReport, "DeadClient", dead_holder),
        (Mutant::InheritedSessionsExpire, "OneHolder", cut_off_leader.clone()),
        (Mutant::NoOldLeaderLease, "OneHolder", cut_off_leader.clone()),
        (Mutant::NoRelianceOnMissing, "OneHolder", cut_off_leader),
        (Mutant::NoSecondMemberLease, "OneHolder", observer_with_last_lease.clone()),
        (Mutant::NoTickAfterLeases, "OneHolder", observer_with_last_lease),
    ]
}

fn all_terms() -> impl Iterator<Item = Mutant> {
    ALSO_MUTANTS.into_iter().chain(Mutant::LOCK_TERMS.iter().copied())
}

fn without<T>(term: Mutant, work: impl FnOnce() -> T) -> T {
    mutants::choose(Some(term));
    let result = work();
    mutants::choose(None);
    result
}

/// Makes the moves one by one, as the search does. Returns the first violation, if the search gets that far.
fn search_along(schedule: &Schedule) -> Option<String> {
    let mut so_far = Schedule::new(schedule.setup, &[]);
    let mut moves = schedule.moves.iter();
    loop {
        let moments = match run(&so_far) {
            Ok(passed) => passed.moments,
            Err(violation) => return Some(violation.error),
        };
        let offered = so_far.next_moves(SHORT_PAIR, &moments);
        let &(moment, next) = moves.next().filter(|wanted| offered.contains(wanted))?;
        so_far = so_far.then(moment, next);
    }
}

#[test]
fn the_search_catches_the_removal_of_a_term() {
    for (term, check, schedule) in caught() {
        assert_eq!(search_along(&schedule), None, "with all terms: {schedule}");
        let error = without(term, || search_along(&schedule));
        let failed_check = error.as_ref().and_then(|error| error.split(':').next());
        assert_eq!(failed_check, Some(check), "{}: {error:?} in {schedule}", term.name());
    }
}

#[test]
fn each_term_is_caught_or_has_its_situation() {
    let mut listed: Vec<Mutant> = caught().into_iter().map(|(term, ..)| term).chain(NOT_CAUGHT).collect();
    let mut terms: Vec<Mutant> = all_terms().collect();
    listed.sort_unstable();
    terms.sort_unstable();
    assert_eq!(listed, terms);
}

#[test]
#[ignore = "looks for the schedules that catch the terms, for as long as that takes"]
fn hunt() {
    let names = std::env::var("MUTANT").ok();
    let is_chosen =
        |term: &Mutant| names.as_ref().is_none_or(|names| names.split(',').any(|name| name == term.name()));
    let (part, parts) = (setting("LOCK_PART", 0), setting("LOCK_PARTS", 1));
    for term in all_terms().filter(is_chosen) {
        let search = Search::new(SHORT_PAIR);
        without(term, || {
            let beginnings = search.beginnings(&Setup::all(), part, parts);
            let until_caught = beginnings.iter().take_while(|_| search.violations.lock().unwrap().is_empty());
            until_caught.for_each(|beginning| search.explore(beginning));
        });
        let schedules = search.schedules.load(Ordering::Relaxed);
        match search.violations.lock().unwrap().first() {
            Some((schedule, violation)) => eprintln!("{}: {}\n    {schedule}", term.name(), violation.error),
            None => eprintln!("{}: not caught by {schedules} schedules", term.name()),
        }
    }
}
