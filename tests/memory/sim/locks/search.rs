//! The searches. Running a schedule shows which deadlines follow its last move, and so which longer schedules there are.
//!
//! The pairs are divided into `LOCK_PARTS` parts by their first two moves, and `LOCK_PART` chooses one. `LOCK_TRIPLES` is the number
//! of triples, and `LOCK_SEED` the seed of the first.

use super::bounds::{PAIR, SHORT_PAIR, Size, TRIPLE};
use super::run::{Violation, run};
use super::schedule::{Moment, Schedule, Setup};
use crate::ranges::STACK_BYTES;
use harness::ledger;
use harness::wait::setting;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::thread;
use zkctl_proto::prng::Prng;

/// A search that has found so many violations ends early.
const VIOLATIONS_MAX: usize = 10;

pub(super) struct Search {
    size: Size,
    pub(super) schedules: AtomicU64,
    expiries: AtomicU64,
    holds: AtomicU64,
    pub(super) violations: Mutex<Vec<(Schedule, Violation)>>,
}

impl Search {
    pub(super) fn new(size: Size) -> Search {
        let zero = AtomicU64::default;
        Search { size, schedules: zero(), expiries: zero(), holds: zero(), violations: Mutex::default() }
    }

    /// Returns the moments after the schedule's last move; `None` after a violation.
    fn check(&self, schedule: &Schedule) -> Option<Vec<Moment>> {
        if self.violations.lock().unwrap().len() >= VIOLATIONS_MAX {
            return None;
        }
        self.schedules.fetch_add(1, Ordering::Relaxed);
        match run(schedule) {
            Ok(passed) => {
                self.expiries.fetch_add(passed.has_expired.into(), Ordering::Relaxed);
                self.holds.fetch_add(passed.has_held.into(), Ordering::Relaxed);
                Some(passed.moments)
            }
            Err(violation) => {
                self.violations.lock().unwrap().push((schedule.clone(), violation));
                None
            }
        }
    }

    /// Checks a schedule, and returns the schedules that have one more move.
    fn expand(&self, schedule: &Schedule) -> Vec<Schedule> {
        let moves = self.check(schedule).map(|moments| schedule.next_moves(self.size, &moments));
        moves.into_iter().flatten().map(|(moment, next)| schedule.then(moment, next)).collect()
    }

    /// Checks all schedules of up to one move, and returns one part of those that have two.
    pub(super) fn beginnings(&self, setups: &[Setup], part: u64, parts: u64) -> Vec<Schedule> {
        let singles = setups.iter().flat_map(|setup| self.expand(&Schedule::new(*setup, &[])));
        let all = singles.flat_map(|single| self.expand(&single));
        // Every nth schedule could be the same fault each time.
        let mut prng = Prng::new(0);
        all.filter(|_| prng.below(parts) == part).collect()
    }

    /// Checks a schedule and all schedules that begin with it.
    pub(super) fn explore(&self, schedule: &Schedule) {
        self.expand(schedule).iter().for_each(|longer| self.explore(longer));
    }

    /// Checks a schedule that grows by drawn moves.
    fn walk(&self, seed: u64) {
        let mut prng = Prng::new(seed);
        let mut schedule = Schedule::new(Setup::draw(&mut prng), &[]);
        while let Some(moments) = self.check(&schedule) {
            let moves = schedule.next_moves(self.size, &moments);
            if moves.is_empty() {
                return;
            }
            let (moment, next) = moves[prng.below(moves.len() as u64) as usize];
            schedule = schedule.then(moment, next);
        }
    }

    /// Records the counts, and panics with the story of the shortest red schedule.
    fn conclude(self, name: &str) {
        let violations = self.violations.into_inner().unwrap();
        let (schedules, expiries, holds) =
            (self.schedules.into_inner(), self.expiries.into_inner(), self.holds.into_inner());
        let counts = [
            ("schedules", schedules),
            ("schedules in which the holder's session expired", expiries),
            ("schedules in which a server kept clients", holds),
            ("violations", violations.len() as u64),
        ];
        eprintln!("{name}: {counts:?}");
        ledger::record("lock schedules", name, counts);
        for (schedule, violation) in &violations {
            eprintln!("{}\n    {schedule}", violation.error);
        }
        if let Some((_, violation)) = violations.iter().min_by_key(|(schedule, _)| schedule.moves.len()) {
            panic!("{}", violation.story);
        }
        assert!(expiries > schedules / 50, "hardly any session expired: the run is void");
        assert!(holds > schedules / 50, "clients were hardly held: the run is void");
    }
}

fn on_all_cores<T: Sync>(items: &[T], work: impl Fn(&T) + Sync) {
    let next = AtomicUsize::new(0);
    let worker = || {
        while let Some(item) = items.get(next.fetch_add(1, Ordering::Relaxed)) {
            work(item);
        }
    };
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, worker).unwrap();
        }
    });
}

fn search_pairs(name: &str, size: Size) {
    let (part, parts) = (setting("LOCK_PART", 0), setting("LOCK_PARTS", 1));
    assert!(part < parts, "LOCK_PART counts from 0, and must be less than LOCK_PARTS");
    let search = Search::new(size);
    on_all_cores(&search.beginnings(&Setup::all(), part, parts), |beginning| search.explore(beginning));
    search.conclude(&format!("{name}, part {part} of {parts}"));
}

#[test]
#[ignore = "takes minutes; the gate runs it"]
fn short_pairs_of_faults() {
    search_pairs("short pairs", SHORT_PAIR);
}

#[test]
#[ignore = "takes up to an hour; the soak runs it"]
fn all_pairs_of_faults() {
    search_pairs("pairs", PAIR);
}

#[test]
fn triples_of_faults() {
    let first = setting("LOCK_SEED", 0);
    let seeds = first..first + setting("LOCK_TRIPLES", 100);
    let search = Search::new(TRIPLE);
    on_all_cores(&Vec::from_iter(seeds.clone()), |seed| search.walk(*seed));
    search.conclude(&format!("triples {seeds:?}"));
}
