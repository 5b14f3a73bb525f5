//! Ranges of seeds: run on all cores, counted, written down. A run in which hardly anything happened is void.

use crate::report;
use crate::run;
use crate::world::KEEPER_SEEDS;
use harness::ledger;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

/// What seeds looked at, added up.
#[derive(Default)]
struct Totals {
    seeds: u64,
    events: u64,
    checks: u64,
    operations: u64,
    answers: u64,
    refused: u64,
    too_large: u64,
    watch_events: u64,
    expired: u64,
    io_thread_answers: u64,
    holds: u64,
    keeper_answers: u64,
    faults: BTreeMap<String, u64>,
    /// Failing seeds, each with its first line, and the story of the smallest.
    failed: BTreeMap<u64, String>,
    story: Option<(u64, String)>,
}

fn one(seed: u64, totals: &Mutex<Totals>) {
    let outcome = run(seed);
    let mut totals = totals.lock().unwrap();
    totals.seeds += 1;
    match outcome {
        Ok(world) => {
            totals.events += world.events;
            totals.checks += world.invariants.checks;
            totals.operations += world.clients.values().map(|c| c.operations).sum::<u64>();
            totals.answers += world.judged.0;
            totals.refused += world.refused;
            totals.too_large += world.too_large;
            totals.watch_events += world.judged.1;
            totals.expired += world.expired;
            totals.io_thread_answers += world.io_thread_answers;
            totals.keeper_answers += world.clients.values().map(|c| c.keeper_answers).sum::<u64>();
            totals.holds += world.observed.holds;
            for (kind, n) in world.faults {
                *totals.faults.entry(format!("fault: {kind}")).or_default() += n;
            }
        }
        Err((error, world)) => {
            let line = error.lines().next().unwrap_or_default();
            eprintln!("seed {seed} fails: {line}");
            if totals.story.as_ref().is_none_or(|(other, _)| seed < *other) {
                totals.story = Some((seed, report(seed, &error, &world)));
            }
            totals.failed.insert(seed, line.to_owned());
        }
    }
}

/// A run that has found so many violations ends early.
const VIOLATIONS_MAX: usize = 20;
/// The world recurses once for each slice of a transfer, and some seeds send thousands of tiny slices.
pub(crate) const STACK_BYTES: usize = 256 << 20;

/// Runs the seeds; panics with the story of the smallest that failed, at the end.
pub(crate) fn range(from: u64, to: u64) {
    let next = AtomicU64::new(from);
    let totals = Mutex::new(Totals::default());
    let worker = || loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed >= to || totals.lock().unwrap().failed.len() >= VIOLATIONS_MAX {
            break;
        }
        one(seed, &totals);
    };
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, |n| n.get()) {
            thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, worker).unwrap();
        }
    });
    let totals = totals.into_inner().unwrap();
    let counts = [
        ("seeds", totals.seeds),
        ("events", totals.events),
        ("checked steps", totals.checks),
        ("client operations", totals.operations),
        ("answers as the model's", totals.answers),
        ("watch events as the model's", totals.watch_events),
        ("batches of reads that fronts answered", totals.io_thread_answers),
        ("elections through which a server kept clients", totals.holds),
        ("answers to ClickHouse Keeper's requests", totals.keeper_answers),
        ("znodes that expired", totals.expired),
        ("writes refused for want of room", totals.refused),
        ("writes refused at the limit of the tree", totals.too_large),
        ("violations", totals.failed.len() as u64),
    ];
    let faults = totals.faults.iter().map(|(kind, n)| (kind.as_str(), *n));
    eprintln!("seeds {from}..{to}: {counts:?}, {:?}", totals.faults);
    ledger::record("simulation", &format!("{from}..{to}"), counts.into_iter().chain(faults));
    if let Some((_, story)) = totals.story {
        panic!("{story}\nfailing seeds: {:#?}", totals.failed);
    }
    let seeds = totals.seeds;
    assert!(totals.operations > seeds * 50, "the clients hardly did anything: the run is void");
    assert!(
        totals.keeper_answers > seeds * 10 || !KEEPER_SEEDS.contains(&from),
        "Keeper's requests were hardly drawn: the run is void"
    );
    assert!(totals.expired > 0 || seeds < 20, "no container or TTL znode was removed: the run is void");
    assert!(totals.io_thread_answers > seeds || seeds < 20, "fronts hardly answered: the run is void");
    assert!(totals.too_large > 0 || seeds < 100, "no tree reached its limit: the run is void");
    assert!(totals.holds > seeds / 2 || seeds < 20, "clients were hardly held: the run is void");
    assert!(totals.faults.values().sum::<u64>() > seeds * 5, "hardly anything went wrong: the run is void");
}

#[test]
#[ignore = "runs the seeds that SIM_SEEDS names, for as long as that takes"]
fn a_range_of_seeds() {
    let seeds = std::env::var("SIM_SEEDS").expect("SIM_SEEDS=FROM..TO names the seeds");
    let (from, to) = seeds.split_once("..").unwrap();
    range(from.parse().unwrap(), to.parse().unwrap());
}
