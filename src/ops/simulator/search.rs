//! The searches: all pairs of moves from each prepared state, each followed by every command; and longer stories from seeds.
//!
//! Settings: `SIM_STRIDE` and `SIM_OFFSET` (which pairs are played), `SIM_FROM` and `SIM_SEEDS` (which seeds), `SIM_MINUTES` (a limit),
//! `SIM_JOBS` (threads), `SIM_REPORT` (a file for the transcripts of all kinds of violation), and `SIM_TRANSCRIPTS` (a file for the
//! transcripts of all pairs that are played, with which two builds can be compared).

use std::collections::{BTreeMap, HashSet};
use std::fmt::Write as _;
use std::io::Write as _;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::edits::{Edit, SETTINGS};
use super::events::{Disks, Event, Hosts};
use super::moves::{CLASSES, COMMANDS, Move, RARER_COMMANDS, Start};
use super::rules::Rule;
use super::world::{Violation, World};
use zkctl_proto::prng::Prng;

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

/// The violations of one kind: their number, and the shortest story.
struct Red {
    count: u64,
    story: String,
    violation: Violation,
}

#[derive(Default)]
struct Search {
    seen: Mutex<HashSet<u64>>,
    stories: AtomicU64,
    red: Mutex<BTreeMap<(Rule, String), Red>>,
}

impl Search {
    fn is_new(&self, world: &World) -> bool {
        self.seen.lock().unwrap().insert(world.fingerprint())
    }

    fn note(&self, story: impl FnOnce() -> String, result: Result<(), Violation>) {
        self.stories.fetch_add(1, Ordering::Relaxed);
        let Err(violation) = result else { return };
        let kind = (violation.rule, violation.what.replace(|c: char| c.is_ascii_digit(), ""));
        let mut red = self.red.lock().unwrap();
        let count = red.get(&kind).map_or(1, |known| known.count + 1);
        match red.get_mut(&kind) {
            Some(known) if known.violation.transcript.len() <= violation.transcript.len() => {
                known.count = count
            }
            _ => drop(red.insert(kind, Red { count, story: story(), violation })),
        }
    }

    /// Runs `job` for each number, on all threads, until the time is up. Then fails if any story was red.
    fn run(&self, numbers: impl Iterator<Item = u64> + Send, job: impl Fn(u64) + Sync) {
        let (begun, limit) = (Instant::now(), Duration::from_secs(60 * setting("SIM_MINUTES", 24 * 60)));
        let numbers = Mutex::new(numbers);
        let next = || numbers.lock().unwrap().next().filter(|_| begun.elapsed() < limit);
        std::thread::scope(|scope| {
            for _ in 0..setting("SIM_JOBS", 1) {
                scope.spawn(|| std::iter::from_fn(next).for_each(&job));
            }
        });
        let (stories, states) = (self.stories.load(Ordering::Relaxed), self.seen.lock().unwrap().len());
        let seconds = begun.elapsed().as_secs();
        writeln!(std::io::stderr(), "{stories} stories through {states} states in {seconds} s").unwrap();
        self.report();
    }

    fn report(&self) {
        let (mut summary, mut transcripts) = (String::new(), String::new());
        for ((rule, what), Red { count, story, violation }) in &*self.red.lock().unwrap() {
            let line = format!("{count} x {rule:?}: {what}\n    {story}\n");
            summary += &line;
            write!(transcripts, "\n######## {line}{violation:?}").unwrap();
        }
        match std::env::var("SIM_REPORT") {
            Ok(file) => std::fs::write(file, transcripts).unwrap(),
            Err(_) => summary += &transcripts,
        }
        assert!(summary.is_empty(), "these stories are red:\n{summary}");
    }

    /// Plays the moves, and then each command on a copy of the state, unless that state was seen.
    fn branch(&self, start: Start, world: &World, moves: &[Move]) {
        let mut world = world.clone();
        if let Err(violation) = moves.iter().try_for_each(|next| world.play(*next)) {
            return self.note(|| format!("{start:?}, {moves:?}"), Err(violation));
        }
        if !self.is_new(&world) {
            return;
        }
        for command in COMMANDS {
            let mut world = world.clone();
            self.note(|| format!("{start:?}, {moves:?}, {command}"), world.try_once(command));
            save_transcript(&world);
        }
        self.note(|| format!("{start:?}, {moves:?}, deploy"), world.finish());
        save_transcript(&world);
    }
}

fn save_transcript(world: &World) {
    let Ok(path) = std::env::var("SIM_TRANSCRIPTS") else { return };
    let mut file = std::fs::File::options().create(true).append(true).open(path).unwrap();
    file.write_all(format!("########\n{}", world.transcript()).as_bytes()).unwrap();
}

/// Every `stride`th pair of moves, from each state.
fn search_pairs(stride: u64) {
    let (search, worlds) = (Search::default(), Start::ALL.map(Start::world));
    let classes = CLASSES.len() as u64;
    let pairs = (setting("SIM_OFFSET", 0)..classes * classes * worlds.len() as u64).step_by(stride as usize);
    search.run(pairs, |number| {
        let (state, pair) = (number as usize % worlds.len(), number / worlds.len() as u64);
        let moves = [pair / classes, pair % classes].map(|class| CLASSES[class as usize]);
        search.branch(Start::ALL[state], &worlds[state], &moves);
    });
}

struct Dice(Prng);

impl Dice {
    fn below(&mut self, bound: usize) -> usize {
        self.0.below(bound as u64) as usize
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    fn event(&mut self) -> Event {
        let hosts = self.pick::<Hosts>(&[&[1], &[2], &[3], &[1, 2], &[2, 3], &[1, 3], &[1, 2, 3], &[5, 6]]);
        let (disks, host) = (self.pick(&[Disks::Data, Disks::Log, Disks::Both]), 1 + self.below(3));
        let leftovers = Event::Leftovers { host: self.pick(&[host, 5]), marked: self.0.chance(1, 2) };
        self.pick(&[
            Event::Unmount(hosts, disks),
            Event::Lose(hosts, disks),
            Event::Revert(host),
            Event::Fill(host),
            Event::Away(hosts),
            Event::Away(hosts),
            Event::BlockSsh(host),
            Event::Lag(host),
            Event::Mend,
            Event::Reboot(hosts),
            Event::Reinstall(hosts),
            Event::Clone(host),
            leftovers,
            Event::Readdress(hosts),
            Event::SwapAddresses(host, 1 + host % 3),
        ])
    }

    fn edit(&mut self) -> Edit {
        let others = [
            Edit::RespellHosts,
            Edit::AddressesByName,
            Edit::FollowMachines,
            Edit::SpareHosts(&[2]),
            Edit::SwapHosts,
            Edit::Reorder,
            Edit::AddObserver,
            Edit::AddTwoVoters,
            Edit::RemoveLast,
            Edit::Pin,
        ];
        if self.0.chance(1, 2) { self.pick(&others) } else { self.pick(SETTINGS).0 }
    }

    fn next(&mut self) -> Move {
        let commands = if self.0.chance(1, 2) { COMMANDS } else { RARER_COMMANDS };
        match self.below(20) {
            0..5 => Move::Happens(self.event()),
            5..9 => Move::Edits(self.edit()),
            9..11 => Move::Deploys(self.edit()),
            11..14 => Move::Runs(self.pick(commands)),
            14..16 => Move::Interrupts(self.pick(commands), self.below(24)),
            16 => self.pick(&[Move::LeaveGit, Move::FreshClone, Move::Runs("give-up")]),
            _ => self.pick(CLASSES),
        }
    }
}

/// Plays a story to its end, unless its moves lead to a state that was seen.
fn play(search: &Search, world: &World, story: &[Move]) -> Result<(), Violation> {
    let mut world = world.clone();
    story.iter().try_for_each(|next| world.play(*next))?;
    if search.is_new(&world) { world.finish() } else { Ok(()) }
}

fn search_seeds(first: u64, count: u64) {
    let (search, worlds) = (Search::default(), Start::ALL.map(Start::world));
    search.run(first..first + count, |seed| {
        let mut dice = Dice(Prng::new(seed));
        let state = dice.below(worlds.len() + 3).saturating_sub(3);
        let mut story: Vec<Move> = (0..2 + dice.below(4)).map(|_| dice.next()).collect();
        let mut result = play(&search, &worlds[state], &story);
        // Leaves out each move without which the story breaks the same rule.
        for at in (0..story.len()).rev() {
            let Err(violation) = &result else { break };
            let shorter = [&story[..at], &story[at + 1..]].concat();
            let again = play(&Search::default(), &worlds[state], &shorter);
            if again.as_ref().is_err_and(|same| same.rule == violation.rule) {
                (story, result) = (shorter, again);
            }
        }
        search.note(|| format!("seed {seed}: {:?}, {story:?}", Start::ALL[state]), result);
    });
}

#[test]
fn some_pairs_of_moves_keep_the_rules() {
    search_pairs(setting("SIM_STRIDE", 211));
}

#[test]
#[ignore = "plays 55,000 stories: make gate-hosts"]
fn all_pairs_of_moves_keep_the_rules() {
    search_pairs(1);
}

#[test]
fn each_edit_alone_keeps_the_rules() {
    let (search, world) = (Search::default(), Start::Healthy.world());
    search.run(0..SETTINGS.len() as u64, |at| {
        let story = [Move::Edits(SETTINGS[at as usize].0)];
        search.note(|| format!("{story:?}"), play(&search, &world, &story));
    });
}

#[test]
fn longer_stories_keep_the_rules() {
    search_seeds(setting("SIM_FROM", 0), setting("SIM_SEEDS", 60));
}
