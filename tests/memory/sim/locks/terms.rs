//! Each term of the lease and of the expiry delay is taken away in turn.
//!
//! For a term that the pairs catch, `CAUGHT` has the schedule. For each other term, its comment in `src/core` names the situation
//! that needs it. `hunt` looks for schedules; `MUTANT` names the terms, and `LOCK_PART` and `LOCK_PARTS` a part of the pairs.

use super::bounds::SHORT_PAIR;
use super::schedule::Setup;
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

fn all_terms() -> impl Iterator<Item = Mutant> {
    ALSO_MUTANTS.into_iter().chain(Mutant::LOCK_TERMS.iter().copied())
}

fn without<T>(term: Mutant, work: impl FnOnce() -> T) -> T {
    mutants::choose(Some(term));
    let result = work();
    mutants::choose(None);
    result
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
