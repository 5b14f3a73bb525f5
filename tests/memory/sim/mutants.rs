//! Mutants: known bugs are put back one at a time, and the simulator must see every one.
//!
//! `mutants.txt` names a seed that kills each; the short form runs just that seed. The long form, `hunt`, looks
//! for the seeds. Its settings, all optional: `MUTANT` (names with commas between, or `survivors`), `MUTANT_FROM`
//! and `MUTANT_SEEDS` (first seed, how many at most), `MUTANT_TABLE` (the file to write what was found to).

use crate::options::{Newcomer, Options, STEPS_MAX};
use crate::world::World;
use crate::{hiccups, resumed_sessions as resumed, run_in, scripts};
use harness::ledger;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::panic::{self, AssertUnwindSafe};
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, Once};
use std::{env, fs, thread};
use zkctl_core::zab::Failover;
use zkctl_proto::mutants::{self, Mutant};

/// What the bar asks for.
const AT_LEAST: usize = 30;

/// Bugs that only reconfigs show.
const OF_RECONFIGS: [Mutant; 3] =
    [Mutant::OldVotersNotAsked, Mutant::NewVotersNotAsked, Mutant::LostReconfigKept];

/// Bugs that only leadership transfers show.
const OF_TRANSFERS: [Mutant; 2] = [Mutant::WritesSubmittedAgain, Mutant::UnrecordedMovesIgnored];

/// Bugs that only groups and weights show.
const OF_GROUPS: [Mutant; 1] = [Mutant::WeightsIgnored];

/// Bugs that only quotas show.
const OF_QUOTAS: [Mutant; 1] = [Mutant::UsageNotCountedAfterLoad];

/// Bugs that only DIFFs from the log on disk show.
const OF_LOG_DIFFS: [Mutant; 2] = [Mutant::LogReadOverSnapHole, Mutant::DivergedLearnerGetsLog];

/// Bugs that only observer masters show.
const OF_OBSERVER_MASTERS: [Mutant; 2] = [Mutant::ObserversInformedEarly, Mutant::ObserversTouchesLost];

/// Bugs that only I/O threads show.
const OF_IO_THREADS: [Mutant; 8] = [
    Mutant::PermitBeforeAnswer,
    Mutant::PermitOutlivesWrite,
    Mutant::LatePermitAccepted,
    Mutant::ReadOvertakesEvent,
    Mutant::NotedWatchMissesChange,
    Mutant::NotedWatchNotRemoved,
    Mutant::IoThreadTouchesLost,
    Mutant::IoThreadKeepsIdentities,
];

/// Bugs that give a lock two holders.
const OF_HOLDERS: [Mutant; 4] = [
    Mutant::InheritedSessionsExpire,
    Mutant::SilentLearnersSessionsExpire,
    Mutant::OutsidersSessionsExpire,
    Mutant::OldBytesRenewLease,
];

/// Bugs in holding clients and in leases.
const OF_FAILOVER: [Mutant; 14] = [
    Mutant::OldBytesRenewLease,
    Mutant::HeldAfterSyncLimit,
    Mutant::OutsidersSessionsExpire,
    Mutant::InheritedSessionsExpire,
    Mutant::SilentLearnersSessionsExpire,
    Mutant::HeldOutputSent,
    Mutant::PermitOutlivesLeader,
    Mutant::HoldRestarts,
    Mutant::HoldIgnoresTimeout,
    Mutant::HeldThroughSnapshot,
    Mutant::ResubmittedToSameLeader,
    Mutant::MovesNotRecorded,
    Mutant::UnrecordedMovesIgnored,
    Mutant::UnreachableCandidateStays,
];

/// Bugs that a script shows, whatever the seed is.
const SCRIPTS: [(Mutant, fn()); 27] = [
    (Mutant::TruncKeepsNewerSnapshot, scripts::a_trunc_deletes_the_snapshots_after_it),
    (Mutant::FailedCutIgnored, scripts::a_server_exits_if_its_log_cannot_be_truncated),
    (Mutant::SyncWithoutQuorum, hiccups::a_sync_waits_until_a_quorum_confirms_the_leader),
    (Mutant::JoiningRenewsSessions, hiccups::a_flapping_member_delays_no_session_of_another_server),
    (Mutant::PermitOutlivesConnection, scripts::an_io_thread_does_not_answer_a_closed_connection),
    (Mutant::WatchOfClosedClientKept, scripts::the_noted_watch_of_a_closed_connection_is_dropped),
    (Mutant::CutOffLeaderKeepsClients, hiccups::old_bytes_from_its_followers_renew_no_leader),
    (Mutant::LateReportCountsAsNew, hiccups::a_late_report_expires_no_session),
    (Mutant::KeptClientsGetNewLease, hiccups::held_clients_get_no_new_lease_until_the_leader_knows_of_them),
    (Mutant::AbandonedSessionsRenewed, hiccups::a_dead_clients_lock_is_freed_although_leaders_keep_changing),
    (Mutant::LoneFollowerLeaves, hiccups::a_follower_that_alone_misses_its_leader_stays),
    (Mutant::FreshAnswerIgnored, hiccups::a_leader_that_answers_fresh_connections_stays),
    (Mutant::PeersReadAheadOfDisk, scripts::a_leader_is_not_read_while_its_txns_wait_for_the_disk),
    (Mutant::LateCreationAnswersResume, resumed::a_late_create_session_does_not_answer_a_resumption),
    (Mutant::ExpiredResumeConfirmed, resumed::a_session_that_expires_during_its_resumption_is_not_confirmed),
    (
        Mutant::StaleRouteAccepted,
        resumed::a_write_that_was_left_at_an_observer_master_fails_after_a_resumption,
    ),
    (
        Mutant::AnnouncedMovesIgnored,
        resumed::clients_of_a_leader_that_announced_unrecorded_moves_are_not_kept,
    ),
    (
        Mutant::RefusedUpgradeStays,
        resumed::a_client_is_closed_if_the_leader_refuses_to_make_its_session_global,
    ),
    (Mutant::HeldWithoutAgreement, scripts::no_client_is_held_unless_the_leader_has_announced_it),
    (Mutant::HeldBytesUnbounded, scripts::held_requests_are_bounded_in_bytes),
    (Mutant::OvertakenWriteResubmitted, scripts::a_write_is_not_resubmitted_behind_a_later_one),
    (Mutant::PausedFollowerLeaves, hiccups::followers_that_were_paused_wait_for_their_leader),
    (Mutant::SlowMessageIsSilence, hiccups::a_leader_whose_long_message_arrives_slowly_is_not_silent),
    (
        Mutant::SilenceWithoutAgreement,
        scripts::a_silent_leader_is_replaced_early_and_unnoticed_only_if_all_members_can_do_that,
    ),
    (Mutant::TruncatedWithoutCopy, scripts::a_tail_is_copied_before_it_is_truncated),
    (Mutant::RequestBytesUnbounded, scripts::unanswered_writes_are_bounded_in_bytes),
    (Mutant::BeforeImagesUnbounded, scripts::a_snapshot_gives_way_when_old_values_exhaust_the_memory),
];

/// A line of the table.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Row {
    /// The seed that kills the mutant; `None` while it survives.
    seed: Option<u64>,
    /// How many seeds were tried until then.
    tried: u64,
    /// What saw it.
    killer: String,
}

type Table = BTreeMap<Mutant, Row>;

fn file(name: &str) -> PathBuf {
    harness::paths::root().join(name)
}

fn table() -> Table {
    let text = fs::read_to_string(file("tests/memory/sim/mutants.txt")).unwrap();
    let lines = text.lines().filter(|l| !l.is_empty() && !l.starts_with('#'));
    lines
        .map(|line| {
            let mut words = line.split_whitespace();
            let mut word = || words.next().unwrap_or_else(|| panic!("mutants.txt: {line:?} is too short"));
            let (name, seed, tried) = (word(), word(), word());
            let killer = words.collect::<Vec<_>>().join(" ");
            let row = Row { seed: seed.parse().ok(), tried: tried.parse().unwrap(), killer };
            (name.parse().unwrap_or_else(|e| panic!("mutants.txt: {e}")), row)
        })
        .collect()
}

fn written(table: &Table) -> String {
    let mut out = String::from(
        "# What kills each mutant; written by `make mutants`. Seeds hold for this state of tests/memory/sim only.\n\
         # name, killing seed, seeds tried, what saw it\n",
    );
    for (mutant, row) in table {
        let seed = row.seed.map_or("-".to_owned(), |s| s.to_string());
        writeln!(out, "{:<28} {seed:>6} {:>6}  {}", mutant.name(), row.tried, row.killer).unwrap();
    }
    out
}

thread_local! {
    /// Where panics of this thread are told instead of on the terminal: they are expected here.
    static PANIC: RefCell<Option<String>> = const { RefCell::new(None) };
}

/// Panics of a thread that asked for it are kept; all others are told as ever.
fn keep_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let as_ever = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            let kept = PANIC.with_borrow_mut(|kept| {
                let Some(kept) = kept else { return false };
                let payload = info.payload();
                let text = payload.downcast_ref::<String>().map(String::as_str);
                let text = text.or_else(|| payload.downcast_ref().copied()).unwrap_or("a panic");
                let at = info.location().map_or("", |l| l.file());
                *kept = format!("assertion in {at}: {}", text.lines().next().unwrap_or_default());
                true
            });
            if !kept {
                as_ever(info);
            }
        }));
    });
}

/// Runs a seed with a mutant; what was seen of it, if anything.
fn seen(mutant: Option<Mutant>, seed: u64) -> Option<String> {
    match SCRIPTS.iter().find(|(scripted, _)| Some(*scripted) == mutant) {
        Some((_, script)) => seen_by(mutant, || {
            script();
            Ok(())
        })
        .map(|_| "a script".into()),
        None => seen_in(world_for(mutant, seed), mutant),
    }
}

/// There are no unauthenticated peers: these bugs show among members, and a seed that found one goes on finding it. For the same reason
/// there are reconfigs and ordered leadership transfers only if the mutant is about them.
fn world_for(mutant: Option<Mutant>, seed: u64) -> World {
    let is_among = |these: &[Mutant]| mutant.is_none_or(|mutant| these.contains(&mutant));
    let (needs_reconfigs, needs_transfers) = (is_among(&OF_RECONFIGS), is_among(&OF_TRANSFERS));
    World::changed(seed, |options| {
        options.unauthenticated_every = 0;
        options.compression = None;
        options.deep_session &= mutant.is_none();
        options.auth_in_pipelines = is_among(&[Mutant::RequestGetsLaterIdentity]);
        (options.local_sessions, options.read_only) = (false, false);
        options.quotas &= is_among(&OF_QUOTAS);
        options.tree_limit = options.tree_limit.filter(|_| mutant.is_none());
        if mutant == Some(Mutant::ProposedGrowthIgnored) {
            // There is room for one large value.
            (options.tree_limit, options.big, options.steps, options.slice) =
                (Some(150 << 10), true, 2000, 512 << 10);
            (options.clients, options.one_writer, options.fill_every, options.reset_bytes) = (4, false, 0, 0);
        }
        options.groups = options.groups.filter(|_| is_among(&OF_GROUPS));
        options.observer_masters &= is_among(&OF_OBSERVER_MASTERS);
        options.snapshot_size_factor = Some(-1.0);
        if is_among(&OF_LOG_DIFFS) {
            (options.snapshot_size_factor, options.window) = (Some(0.0), (3, 1 << 20));
        }
        if !is_among(&OF_FAILOVER) {
            without_failover(options);
        } else if mutant.is_some() {
            options.unreachable = mutant == Some(Mutant::UnreachableCandidateStays);
            options.holders = is_among(&OF_HOLDERS);
            options.with_many_failovers();
            options.fill_every = 0;
            if mutant == Some(Mutant::OutsidersSessionsExpire) {
                (options.voters, options.observers, options.crash_every, options.pause_every) = (3, 0, 0, 0);
                options.newcomer = Some(Newcomer { sid: 9, votes: false });
            }
            if mutant == Some(Mutant::OldBytesRenewLease) {
                (options.throttle_every, options.limits.1, options.cut_every) = (300, 5, 0);
            }
            let of_sync_limit = [
                Mutant::SilentLearnersSessionsExpire,
                Mutant::OutsidersSessionsExpire,
                Mutant::HeldAfterSyncLimit,
                Mutant::HoldRestarts,
                Mutant::HoldIgnoresTimeout,
            ];
            if is_among(&of_sync_limit) {
                options.impatient = false;
                options.failover.silence_ms = None;
            }
            if mutant == Some(Mutant::ResubmittedToSameLeader) {
                (options.reset_every, options.slow_disk, options.cut_every, options.crash_every) =
                    (50, 4, 0, 0);
            }
            if mutant == Some(Mutant::MovesNotRecorded) {
                (options.counter_max, options.slow_disk, options.cut_every) = (30, 0, 0);
            }
            if mutant == Some(Mutant::UnrecordedMovesIgnored) {
                (options.voters, options.observers, options.steps) = (3, 0, STEPS_MAX);
                (options.slow_disk, options.cut_every, options.crash_every, options.pause_every) =
                    (0, 0, 0, 0);
                (options.fill_every, options.transfer_every) = (700, 300);
            }
        }
        if !is_among(&OF_IO_THREADS) && mutant != Some(Mutant::PermitOutlivesLeader) {
            options.io_threads = 0;
        }
        if mutant == Some(Mutant::StaleIncomingEnd) {
            (options.window, options.torn_snaps, options.slow_disk) = ((3, 1 << 20), true, 0);
        }
        mutant.into_iter().for_each(|mutant| provoke(options, mutant));
        if !needs_reconfigs {
            options.reconfig_every = 0;
        }
        if !needs_transfers {
            options.transfer_every = 0;
        }
    })
}

/// Turns off the hold, the early replacement of leaders, and the faults that test them.
fn without_failover(options: &mut Options) {
    options.failover = Failover { hold_ms: 0, silence_ms: None };
    (options.impatient, options.lingering, options.unreachable, options.holders) =
        (false, false, false, false);
    (options.throttle_every, options.flap_every, options.backs_off) = (0, 0, false);
}

/// Makes the situation common that a rarely seen mutant needs.
fn provoke(options: &mut Options, mutant: Mutant) {
    match mutant {
        Mutant::SnapPointAheadOfTree => {
            // The leader's disk lags behind those of a quorum, while learners join often and are far behind.
            (options.voters, options.observers, options.clients, options.one_writer) = (3, 2, 4, false);
            (options.window, options.slow_disk, options.reset_every) = ((3, 1 << 20), 4, 100);
            (options.crash_every, options.cut_every, options.fill_every) = (1000, 0, 0);
        }
        Mutant::LogReadOverSnapHole => {
            (options.voters, options.crash_every, options.snap_count, options.counter_max) = (3, 300, 20, 30);
        }
        Mutant::LostReconfigKept => {
            (options.voters, options.reconfig_every, options.slow_disk) = (3, 30, 4);
            (options.crash_every, options.reset_every, options.reset_bytes) = (300, 100, 3000);
        }
        Mutant::PromisesNotAwaited | Mutant::PromiseCountedTwice => {
            (options.voters, options.slow_disk, options.crash_every, options.cut_every) = (3, 4, 100, 300);
        }
        Mutant::ObserversInformedEarly => {
            (options.voters, options.observers, options.observer_masters) = (5, 2, true);
            (options.cut_every, options.crash_every, options.slow_disk) = (300, 300, 4);
        }
        Mutant::ReloadSweepsFiles => {
            (options.voters, options.crash_every, options.cut_every, options.slow_disk) = (3, 100, 300, 4);
            (options.prealloc, options.snap_count, options.slice) = (16 << 10, 20, 100);
            options.disk_fault_every = 0;
        }
        Mutant::ContainerWithChildRemoved => {
            (options.expiring, options.clients, options.one_writer, options.slow_disk) = (true, 4, false, 4);
            (options.crash_every, options.cut_every, options.reset_every, options.fill_every) =
                (0, 0, 2000, 0);
        }
        Mutant::MissingBeginningIgnored => {
            (options.voters, options.deletes, options.crash_every) = (3, true, 100);
            (options.wipes, options.rot, options.rot_small) = (false, false, false);
        }
        Mutant::EmptyTreeWithLogs => {
            // The newest snapshot is often one from a leader.
            (options.voters, options.rot, options.crash_every) = (3, true, 300);
            (options.wipes, options.deletes, options.rot_small) = (false, false, false);
            (options.window, options.snap_count) = ((3, 1 << 20), 100);
        }
        Mutant::RecoveredNotWrittenAgain => {
            (options.disk_fault_every, options.crash_every, options.power_cuts) = (100, 300, true);
        }
        _ => {}
    }
}

fn seen_in(world: World, mutant: Option<Mutant>) -> Option<String> {
    seen_by(mutant, || run_in(world).map(drop).map_err(|(e, _)| e))
}

fn seen_by(mutant: Option<Mutant>, run: impl FnOnce() -> Result<(), String>) -> Option<String> {
    keep_panics();
    PANIC.set(Some(String::new()));
    mutants::choose(mutant);
    let result = panic::catch_unwind(AssertUnwindSafe(run));
    mutants::choose(None);
    let panic = PANIC.take();
    match result {
        Ok(Ok(())) => None,
        Ok(Err(error)) => Some(error),
        Err(_) => panic,
    }
}

/// The name of what saw a mutant: an invariant's, the assertion's that fired, or how a server ended.
fn killer(error: &str) -> String {
    let line = error.lines().next().unwrap_or_default();
    let short: String = match line {
        l if l.contains(" cannot start") => "a server cannot start".into(),
        l if l.contains(" exits with") => "a server exits".into(),
        l if l.starts_with("assertion") => l.chars().take(90).collect(),
        l => l.split(':').next().unwrap_or_default().into(),
    };
    short.trim_end().to_owned()
}

/// Tries seeds from `from` on, at most `count`.
fn hunt_one(mutant: Mutant, from: u64, count: u64) -> Row {
    for seed in from..from + count {
        if let Some(error) = seen(Some(mutant), seed) {
            return Row { seed: Some(seed), tried: seed - from + 1, killer: killer(&error) };
        }
    }
    Row { seed: None, tried: count, killer: "survives".into() }
}

/// Does something for each mutant, on all cores.
fn for_each<T: Send>(list: &[Mutant], work: impl Fn(Mutant) -> T + Sync) -> Vec<(Mutant, T)> {
    let next = AtomicUsize::new(0);
    let results = Mutex::new(Vec::new());
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some(mutant) = list.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let result = work(*mutant);
                    results.lock().unwrap().push((*mutant, result));
                }
            });
        }
    });
    let mut results = results.into_inner().unwrap();
    results.sort_by_key(|(mutant, _)| *mutant);
    results
}

fn how_to_hunt(names: &[&str]) -> String {
    format!(
        "MUTANT={} MUTANT_TABLE=tests/memory/sim/mutants.txt make mutants",
        if names.is_empty() { "survivors".to_owned() } else { names.join(",") }
    )
}

fn median_and_worst(table: &Table) -> (u64, u64) {
    let mut tried: Vec<u64> = table.values().filter(|r| r.seed.is_some()).map(|r| r.tried).collect();
    tried.sort_unstable();
    (tried.get(tried.len() / 2).copied().unwrap_or(0), tried.last().copied().unwrap_or(0))
}

#[test]
fn the_table_names_every_mutant() {
    let named: Vec<Mutant> = table().into_keys().collect();
    let mut all = Mutant::ALL.to_vec();
    all.sort_unstable();
    assert_eq!(named, all, "hunt what is missing: {}", how_to_hunt(&[]));
    assert!(all.len() >= AT_LEAST);
    for mutant in all {
        assert_eq!(mutant.name().parse(), Ok(mutant), "a name belongs to one mutant");
    }
}

#[test]
fn every_mutant_is_killed() {
    let table = table();
    let killed: Vec<Mutant> = table.iter().filter(|(_, r)| r.seed.is_some()).map(|(m, _)| *m).collect();
    let results = for_each(&killed, |mutant| table[&mutant].seed.and_then(|seed| seen(Some(mutant), seed)));
    let missed: Vec<&str> = results.iter().filter(|(_, e)| e.is_none()).map(|(m, _)| m.name()).collect();
    assert!(
        missed.is_empty(),
        "their seeds do not kill these any more: {missed:?}\nhunt them again: {}",
        how_to_hunt(&missed)
    );
}

#[test]
fn no_mutant_survives() {
    let alive = table().into_iter().filter(|(_, r)| r.seed.is_none()).map(|(m, _)| m.name());
    let alive: Vec<&str> = alive.collect();
    assert!(alive.is_empty(), "no seed is known that kills {alive:?}\nhunt them: {}", how_to_hunt(&[]));
}

#[test]
#[ignore = "repeats the runs of all mutants: make gate-slow"]
fn without_a_mutant_the_same_build_holds() {
    let killing = table().into_values().filter_map(|row| row.seed);
    let all: BTreeSet<u64> = (0..50).chain(killing).collect();
    let seeds: Vec<(u64, String)> =
        all.into_iter().filter_map(|seed| seen(None, seed).map(|error| (seed, error))).collect();
    assert!(seeds.is_empty(), "{seeds:?}");
}

/// A seed that fails for another reason would count as a kill.
#[test]
#[ignore = "repeats the runs of all mutants: make gate-slow"]
fn each_killing_run_holds_without_its_mutant() {
    let table = table();
    let mut failed =
        for_each(Mutant::ALL, |mutant| seen_in(world_for(Some(mutant), table[&mutant].seed?), None));
    failed.retain(|(_, error)| error.is_some());
    assert!(failed.is_empty(), "{failed:?}");
}

/// `MUTANT_PAGE=1` writes the page's table instead of comparing it.
#[test]
fn the_page_tells_what_the_table_holds() {
    let table = table();
    let (median, worst) = median_and_worst(&table);
    let killed = table.values().filter(|r| r.seed.is_some()).count();
    let mut page = format!(
        "{} mutants, {killed} killed; seeds to kill: median {median}, worst {worst}.\n\n\
         | mutant | whose bug | seeds | what saw it |\n|---|---|---|---|\n",
        table.len()
    );
    for (mutant, row) in &table {
        let killer = row.killer.replace('|', "\\|");
        writeln!(page, "| `{}` | {} | {} | {killer} |", mutant.name(), mutant.origin(), row.tried).unwrap();
    }
    let path = file("tests/memory/sim/mutants.md");
    let text = fs::read_to_string(&path).unwrap();
    let (begin, end) = ("<!-- mutants: begin -->\n", "<!-- mutants: end -->");
    let (before, rest) = text.split_once(begin).unwrap();
    let (found, after) = rest.split_once(end).unwrap();
    if env::var_os("MUTANT_PAGE").is_some() {
        fs::write(&path, format!("{before}{begin}{page}{end}{after}")).unwrap();
        return;
    }
    assert!(found == page, "tests/memory/sim/mutants.md tells another table: make mutants-page");
}

fn number(name: &str) -> Option<u64> {
    env::var(name)
        .ok()
        .map(|text| text.parse().unwrap_or_else(|_| panic!("{name} is not a number: {text:?}")))
}

fn chosen(old: &Table) -> Vec<Mutant> {
    let is_dead = |m: &Mutant| old.get(m).is_some_and(|r| r.seed.is_some());
    match env::var("MUTANT").ok().filter(|names| !names.is_empty()).as_deref() {
        None => Mutant::ALL.to_vec(),
        Some("survivors") => Mutant::ALL.iter().copied().filter(|m| !is_dead(m)).collect(),
        Some(names) => names.split(',').map(|name| name.parse().unwrap_or_else(|e| panic!("{e}"))).collect(),
    }
}

#[test]
#[ignore = "looks for the seeds that kill, for as long as that takes"]
fn hunt() {
    let mut table = table();
    let from = number("MUTANT_FROM").unwrap_or(0);
    let count = number("MUTANT_SEEDS").unwrap_or(20_000);
    for_each(&chosen(&table), |mutant| {
        let row = hunt_one(mutant, from, count);
        eprintln!("{:<28} {:>6} seeds: {}", mutant.name(), row.tried, row.killer);
        let outcome = if row.seed.is_some() { "seeds to kill" } else { "seeds survived" };
        ledger::record("mutant", mutant.name(), [(outcome, row.tried)]);
        row
    })
    .into_iter()
    .for_each(|(mutant, mut row)| {
        // A hunt that goes on where the last one gave up counts on.
        if table.get(&mutant).is_some_and(|old| old.seed.is_none() && old.tried == from) {
            row.tried += from;
        }
        table.insert(mutant, row);
    });
    let (median, worst) = median_and_worst(&table);
    let alive = table.values().filter(|r| r.seed.is_none()).count();
    eprintln!("{} mutants, {alive} survive; seeds to kill: median {median}, worst {worst}", table.len());
    if let Some(path) = env::var_os("MUTANT_TABLE") {
        fs::write(file("").join(path), written(&table)).unwrap();
    }
}
