//! A seeded explorer of an operator's bad days, with the real binary and real servers on hosts with sshd.
//!
//! A story is a sequence of events and commands (`story`). `world` has the hosts and carries out the events, `day` runs the commands
//! and asserts what must hold after each, and `advice` reads what a failed command says to do. A story that fails is shrunk and
//! printed. It belongs in `stories`. `comparison` has the stories that the simulator of hosts plays too.
//!
//! Settings: `BAD_DAYS_FROM` (the first seed), `BAD_DAYS_SEEDS` (how many), `BAD_DAYS_MINUTES` (a limit), `BAD_DAYS_JOBS` (worlds that
//! run at once), and `BAD_DAYS_SHRINK=0`. `ZKCTL_TEST_PROGRAM` names another binary.

mod advice;
mod clients;
mod comparison;
mod day;
mod stories;
mod story;
mod world;

use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use day::{Day, Violation};
use harness::ledger;
use harness::wait::setting;
use story::Move;
use world::World;

/// Runs `work` on a thread of its own, which may join a world's network.
fn in_world<T: Send>(work: impl FnOnce(&mut World) -> T + Send) -> T {
    thread::scope(|scope| scope.spawn(|| work(&mut World::new())).join().unwrap())
}

fn play(world: &mut World, story: &[Move]) -> Result<(), Violation> {
    Day::begin(world).play(story)
}

/// Leaves out each move without which the story breaks the same rule.
fn shrink(world: &mut World, mut story: Vec<Move>, mut violation: Violation) -> (Vec<Move>, Violation) {
    story.truncate(violation.moves);
    for at in (0..story.len()).rev() {
        let shorter = [&story[..at], &story[at + 1..]].concat();
        if let Err(same) = play(world, &shorter)
            && same.rule == violation.rule
        {
            (story, violation) = (shorter, same);
        }
    }
    (story, violation)
}

fn explore(seeds: impl Iterator<Item = u64> + Send, jobs: u64, limit: Duration) {
    let (begun, seeds, red) = (Instant::now(), Mutex::new(seeds), Mutex::new(Vec::new()));
    let next = || seeds.lock().unwrap().next().filter(|_| begun.elapsed() < limit);
    let search = |world: &mut World| {
        while let Some(seed) = next() {
            let story = story::draw(seed);
            match play(world, &story) {
                Ok(()) => {
                    eprintln!("seed {seed} is clean");
                    ledger::record("bad days", "", [("seeds", 1)]);
                }
                Err(violation) => {
                    let shrinks = setting("BAD_DAYS_SHRINK", 1) == 1;
                    let (story, violation) =
                        if shrinks { shrink(world, story, violation) } else { (story, violation) };
                    eprintln!("seed {seed} is red: {:?}\n{violation}", &story[..violation.moves]);
                    red.lock().unwrap().push(seed);
                }
            }
        }
    };
    thread::scope(|scope| (0..jobs).for_each(|_| drop(scope.spawn(|| in_world(search)))));
    assert_eq!(red.into_inner().unwrap(), [0; 0], "these seeds are red");
}

#[test]
#[ignore = "deploys to hosts with sshd: make gate-slow"]
fn a_few_bad_days_harm_no_data() {
    explore(1..3, 1, Duration::MAX);
}

#[test]
#[ignore = "takes as long as it may: make soak-bad-days-seeds"]
fn many_bad_days_harm_no_data() {
    let (first, count) = (setting("BAD_DAYS_FROM", 1000), setting("BAD_DAYS_SEEDS", 500));
    let limit = Duration::from_secs(60 * setting("BAD_DAYS_MINUTES", 40));
    explore(first..first + count, setting("BAD_DAYS_JOBS", 3), limit);
}
