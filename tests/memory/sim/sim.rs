//! Deterministic simulation: whole servers over simulated bytes of disk and network.
//!
//! A seed draws the options and every fault. First safety, with all faults; then everything heals and
//! the ensemble must elect, answer every client and converge. The ignored tests run one seed (`SIM_SEED=N
//! ... one_seed`; `SIM_TRACE=1` or `2` tells its story as it goes), a range of them (`SIM_SEEDS=FROM..TO
//! ... a_range`), or look for the fewest faults that a failing seed needs (`SIM_SEED=N ... minimise`).

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]
#![allow(clippy::too_many_lines, reason = "a scenario reads best in one piece")]
#![allow(clippy::print_stderr, reason = "a failing seed tells its story")]

mod budget;
mod client;
mod connections;
mod copier;
mod copies;
mod faults;
mod hiccups;
mod invariants;
mod io_threads;
mod kerberos;
mod locks;
mod memory;
mod minimise;
#[cfg(feature = "mutants")]
mod mutants;
mod network;
mod options;
mod ranges;
mod resumed_sessions;
mod scripts;
mod startup;
mod unauthenticated_peers;
mod votes;
mod world;

use invariants::{convergence, no_growth, nothing_lost};
use minimise::Cut;
use options::Newcomer;
use ranges::range;
use std::any::Any;
use std::panic::{self, AssertUnwindSafe};
use world::World;

/// As the product's.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Virtual time within which a healed world must be well again, and then all servers at one zxid.
const HEAL_MS: u64 = 120_000;
/// Virtual time for which the clients then only keep their sessions: longer than any of these lasts.
const QUIET_MS: u64 = 7_500;
/// Virtual time after which nothing is under way any more of what a silence before the quiet brought about.
const CALM_MS: u64 = 1_000;

fn run(seed: u64) -> Result<World, (String, Box<World>)> {
    run_in(World::new(seed))
}

/// Runs a seed that has found a fault. Without the options that were added since, it repeats the same scenario.
fn run_as_found(seed: u64) -> Result<World, (String, Box<World>)> {
    let mut world = World::new(seed);
    world.options.hides_keeper_writes = world.options.keeper.is_none();
    (world.options.multi_read, world.history.multi_read_ops_max) = Default::default();
    run_in(world)
}

fn assert_seeds_hold(seeds: &[u64], run: impl Fn(u64) -> Result<World, (String, Box<World>)>) {
    for &seed in seeds {
        if let Err((error, world)) = run(seed) {
            panic!("{}", report(seed, &error, &world));
        }
    }
}

fn run_in(world: World) -> Result<World, (String, Box<World>)> {
    run_with(world, drive)
}

fn run_with(
    mut world: World,
    drive: impl FnOnce(&mut World) -> Result<(), String>,
) -> Result<World, (String, Box<World>)> {
    // An assertion of the product's own ends a server, and is a violation like any other.
    let driven = panic::catch_unwind(AssertUnwindSafe(|| drive(&mut world)));
    match driven.unwrap_or_else(|panic| Err(format!("Assertion: {}", text_of(&*panic)))) {
        Ok(()) => Ok(world),
        Err(e) => Err((e, Box::new(world))),
    }
}

fn text_of(panic: &(dyn Any + Send)) -> &str {
    match panic.downcast_ref::<String>() {
        Some(text) => text,
        None => panic.downcast_ref::<&str>().copied().unwrap_or("a panic without words"),
    }
}

fn drive(world: &mut World) -> Result<(), String> {
    for _ in 0..world.options.steps {
        world.step()?;
        world.fault()?;
    }
    world.heal()?;
    let before: Vec<u64> = world.clients.values().map(|c| c.operations).collect();
    until(world, "a healed ensemble does not serve everybody", |world| convergence::serves(world, &before))?;
    world.quiet = true;
    let calm = world.now + CALM_MS;
    while world.now < calm {
        world.step()?;
    }
    until(world, "the servers do not become equal", convergence::is_equal)?;
    let lost_sessions = world.lost_sessions;
    let quiet = world.now + world.pause_leader() + QUIET_MS;
    while world.now < quiet {
        world.step()?;
    }
    // A local session ends when its client goes to another server.
    if !world.options.local_sessions && world.lost_sessions > lost_sessions {
        return Err("Sessions: a client that kept its session alive lost it".into());
    }
    until(world, "the servers do not stay equal", convergence::is_equal)?;
    if world.options.clients_go {
        world.clients_go()?;
        until(world, "what clients left behind stays", no_growth::holds)
            .map_err(|e| format!("{e}: {}", no_growth::left(world)))?;
    }
    nothing_lost::check(world)
}

fn until(world: &mut World, what: &str, reached: impl Fn(&World) -> bool) -> Result<(), String> {
    let until = world.now + HEAL_MS;
    while !reached(world) {
        for _ in 0..100 {
            world.step()?;
        }
        if world.now > until {
            return Err(format!("Liveness: {what}"));
        }
    }
    Ok(())
}

fn report(seed: u64, error: &str, world: &World) -> String {
    let log: Vec<_> = world.log.iter().cloned().collect();
    let cut = Cut::of(world);
    format!(
        "{}\nseed {seed}: {error}\n{} events, {} faults; options: {:?}\n\
         replay: {cut}SIM_SEED={seed} cargo test --test sim one_seed -- --ignored --nocapture\n\
         fewer faults: SIM_SEED={seed} cargo test --profile dist --test sim minimise -- --ignored --nocapture",
        log.join("\n"),
        world.events,
        world.chances.drawn,
        world.options
    )
}

#[test]
fn fixed_seeds_hold_every_invariant() {
    range(0, 100);
}

#[test]
fn seeds_with_keepers_extensions_hold_every_invariant() {
    range(world::KEEPER_SEEDS.start, world::KEEPER_SEEDS.start + 14);
}

/// A server with little memory for answers refused even a short multiRead in Keeper's form.
#[test]
fn a_short_multi_read_is_answered_when_memory_is_scarce() {
    for seed in [4_000_000_170, 4_000_000_234] {
        assert_eq!(run_as_found(seed).err().map(|(error, _)| error), None, "{seed}");
    }
}

/// One more server, in its own member list only, below or above all others, with a vote by that list or as
/// an observer: it learns through all faults, and counts for nothing. `SIM_NEWCOMER_SEEDS` asks for more seeds.
#[test]
fn a_server_that_nobody_lists_yet_joins() {
    for seed in 0..harness::wait::setting("SIM_NEWCOMER_SEEDS", 6) {
        for sid in [0, 9] {
            let newcomer = Newcomer { sid, votes: seed % 2 == 0 };
            if let Err((error, world)) = run_in(World::with_newcomer(seed, newcomer)) {
                panic!("{newcomer:?}: {}", report(seed, &error, &world));
            }
        }
    }
}

/// The only voter finds itself undersized just after it has begun to lead, and then applied no limit at all.
#[test]
fn a_leader_that_becomes_undersized_keeps_its_limit() {
    assert_seeds_hold(&[1_009_311], run_as_found);
}

/// In these seeds, a voter enters the first epoch and loses its only snapshot. Then all voters begin anew.
#[test]
fn the_epoch_may_fall_where_an_empty_database_is_created() {
    assert_seeds_hold(&[1_649_901_063, 1_649_906_423], run);
}

/// In these seeds, the held writes of a deep session use up an epoch in the step in which it begins.
#[test]
fn an_epoch_may_begin_and_end_in_one_step() {
    assert_seeds_hold(&[1_000_703, 1_000_993], run_as_found);
}

/// `SIM_MEMORY_SEEDS` asks for more seeds.
#[test]
fn servers_with_little_memory_hold_every_invariant() {
    let mut counts = [("answer that waits for memory", 0), ("client cut off for its output", 0)];
    for seed in 0..harness::wait::setting("SIM_MEMORY_SEEDS", 12) {
        let world =
            World::changed(seed, |options| (options.tree_limit, options.big) = (Some(3 << 10), false));
        let world = run_in(world).unwrap_or_else(|(error, world)| panic!("{}", report(seed, &error, &world)));
        counts.iter_mut().for_each(|(name, count)| *count += world.faults.get(name).unwrap_or(&0));
    }
    assert!(counts.iter().all(|(_, count)| *count > 0), "{counts:?}");
}

#[test]
fn a_seed_replays_exactly() {
    for seed in [3, 17, 23] {
        let trace = |w: Result<World, (String, Box<World>)>| w.map(|w| w.trace).map_err(|(e, _)| e);
        assert_eq!(trace(run(seed)), trace(run(seed)));
    }
}

#[test]
#[ignore = "replays the seed that SIM_SEED names"]
fn one_seed() {
    let seed: u64 = std::env::var("SIM_SEED").expect("SIM_SEED=N names the seed").parse().unwrap();
    match run_in(Cut::from_environment().apply(World::new(seed))) {
        Ok(world) => eprintln!("seed {seed} holds; trace {:#x}", world.trace),
        Err((error, world)) => panic!("{}", report(seed, &error, &world)),
    }
}

/// Among the messages that waited while the log was read back, a DIFF was too large for the learner's memory.
#[test]
fn a_learner_that_asks_for_a_snapshot_drops_the_messages_of_its_old_link() {
    assert!(run_as_found(2_000_087).is_ok());
}

/// The txns in memory that follow a DIFF from the log were taken for the backlog of a slow learner, each time that it joined.
#[test]
fn a_learner_far_behind_a_full_tree_catches_up() {
    for seed in [3_026_019, 3_039_014, 3_121_385] {
        assert_eq!(run_as_found(seed).err().map(|(error, _)| error), None, "{seed}");
    }
}

/// Neither end of a link reads while its disk is behind. The simulator's own retries then multiplied until time stood still.
#[test]
fn a_link_waits_while_both_its_ends_wait_for_their_disks() {
    assert_eq!(run_as_found(1_185_414_600).err().map(|(error, _)| error), None);
}

/// Two candidates let others go first for equally long, so the one that no follower reaches won each election.
#[test]
fn an_unreachable_candidate_yields_to_one_that_has_failed_once() {
    for seed in [3_016_218, 3_096_980] {
        assert_eq!(run_as_found(seed).err().map(|(error, _)| error), None, "{seed}");
    }
}

/// A server that had followed a leadership transfer went on counting the time since, and closed each client at once.
#[test]
fn the_wait_for_a_successor_ends_when_it_serves() {
    for seed in [5_000_451, 5_001_812, 5_003_364] {
        assert_eq!(run_as_found(seed).err().map(|(error, _)| error), None, "{seed}");
    }
}

/// With `reconfigEnabled`, a leader numbered the list from zoo.cfg although its log had a reconfig. Its learners kept the old voters.
#[test]
fn a_list_from_zoo_cfg_gets_no_version_above_a_proposed_reconfig() {
    assert_eq!(run_as_found(20_011_341).err().map(|(error, _)| error), None);
}

/// With `oraclePath`, a leader did not notice its own pause, and ended the session of a live client.
#[test]
fn a_paused_leader_with_an_oracle_keeps_its_sessions() {
    assert_eq!(run_as_found(1_812_030_557).err().map(|(error, _)| error), None);
}
