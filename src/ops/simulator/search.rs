//! The searches: all pairs of moves from each prepared state, each followed by every command; and longer stories from seeds.
//!
//! A search fails for harm, a dead end or a false statement after at most two mishaps (`World::mishaps`). It counts the other
//! violations by kind.
//!
//! | setting | |
//! |---|---|
//! | `SIM_STRIDE`, `SIM_OFFSET` | which pairs are played. Every sixth pair begins in the same state |
//! | `SIM_PAIRS` | only the pairs with these comma-separated numbers, which a report gives |
//! | `SIM_MOVES` | only pairs with a move whose name has one of these comma-separated words |
//! | `SIM_FROM`, `SIM_SEEDS` | which seeds are played |
//! | `SIM_MINUTES`, `SIM_JOBS` | a time limit, and the number of threads |
//! | `SIM_REPORT` | a file for the shortest transcript of each kind of violation |
//! | `SIM_TRANSCRIPTS` | a file for the transcripts of all pairs that are played, with which two builds can be compared |

use std::collections::{BTreeMap, HashSet};
use std::fmt::Write as _;
use std::io::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use super::edits::{Edit, SETTINGS};
use super::events::{Disks, Event, Hosts};
use super::moves::{CLASSES, COMMANDS, COPY_FILES, Move, RARER_COMMANDS, Start};
use super::rules::Rule;
use super::world::{Violation, World};
use zkctl_proto::prng::Prng;

/// A story that breaks a rule after more mishaps is counted, and does not fail the search.
const MISHAPS_MAX: usize = 2;

fn fails_search(violation: &Violation) -> bool {
    violation.mishaps <= MISHAPS_MAX && !violation.rule.is_about_clumsiness()
}

/// The prepared states, in which stories go on after clumsiness.
fn prepared_worlds() -> [World; Start::ALL.len()] {
    Start::ALL.map(|start| {
        let mut world = start.world();
        world.clumsiness = Some(Vec::new());
        world
    })
}

fn setting(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    is_only_counted: bool,
    rule: Rule,
    /// The violation's text without its numbers.
    what: String,
}

/// The violations of one kind: their number, and the shortest story.
struct Red {
    count: u64,
    story: String,
    violation: Violation,
}

#[derive(Default)]
struct Search {
    seen: Mutex<HashSet<(u64, bool)>>,
    stories: AtomicU64,
    red: Mutex<BTreeMap<Kind, Red>>,
}

impl Search {
    fn is_new(&self, world: &World) -> bool {
        self.seen.lock().unwrap().insert((world.fingerprint(), world.mishaps > MISHAPS_MAX))
    }

    /// Counts a story that has ended in this world, and its violations.
    fn note(&self, story: impl Fn() -> String, world: &mut World, result: Result<(), Violation>) {
        self.stories.fetch_add(1, Ordering::Relaxed);
        self.note_clumsiness(&story, world);
        if let Err(violation) = result {
            self.note_violation(&story, violation);
        }
    }

    fn note_clumsiness(&self, story: impl Fn() -> String, world: &mut World) {
        for violation in world.clumsiness.iter_mut().flat_map(std::mem::take) {
            self.note_violation(&story, Arc::unwrap_or_clone(violation));
        }
    }

    fn note_violation(&self, story: impl Fn() -> String, violation: Violation) {
        let kind = Kind {
            is_only_counted: !fails_search(&violation),
            rule: violation.rule,
            what: violation.what.replace(|c: char| c.is_ascii_digit(), ""),
        };
        let mut red = self.red.lock().unwrap();
        let count = red.get(&kind).map_or(1, |known| known.count + 1);
        match red.get_mut(&kind) {
            Some(known) if known.violation.transcript.len() <= violation.transcript.len() => {
                known.count = count
            }
            _ => drop(red.insert(kind, Red { count, story: story(), violation })),
        }
    }

    /// Runs `job` for each number, on all threads, until the time is up. Then reports the red stories.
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
        let report_file = std::env::var("SIM_REPORT").ok();
        let (mut failed, mut counted, mut transcripts) = (String::new(), String::new(), String::new());
        for (Kind { is_only_counted, rule, what }, Red { count, story, violation }) in
            &*self.red.lock().unwrap()
        {
            let line = format!("{count} x {rule:?}: {what}\n    {story}\n");
            *(if *is_only_counted { &mut counted } else { &mut failed }) += &line;
            if !is_only_counted || report_file.is_some() {
                write!(transcripts, "\n######## {line}{violation:?}").unwrap();
            }
        }
        if !counted.is_empty() {
            write!(std::io::stderr(), "clumsy, or after more than {MISHAPS_MAX} mishaps:\n{counted}")
                .unwrap();
        }
        match report_file {
            Some(file) => std::fs::write(file, transcripts).unwrap(),
            None => failed += &transcripts,
        }
        assert!(failed.is_empty(), "these stories are red:\n{failed}");
    }

    /// Plays the moves, and then each command on a copy of the state, unless that state was seen.
    fn branch(&self, name: &str, world: &World, moves: &[Move]) {
        let mut world = world.clone();
        let story = || format!("{name}, {moves:?}");
        if let Err(violation) = moves.iter().try_for_each(|next| world.play(*next)) {
            return self.note(story, &mut world, Err(violation));
        }
        self.note_clumsiness(story, &mut world);
        if !self.is_new(&world) {
            return;
        }
        for command in COMMANDS {
            let mut world = world.clone();
            let result = world.try_once(command);
            self.note(|| format!("{}, {command}", story()), &mut world, result);
            save_transcript(&world);
        }
        let mut advised = world.clone();
        let result = advised.follow_status();
        self.note(|| format!("{}, the advice of status", story()), &mut advised, result);
        let result = world.finish();
        self.note(|| format!("{}, deploy", story()), &mut world, result);
        save_transcript(&world);
    }
}

fn save_transcript(world: &World) {
    let Ok(path) = std::env::var("SIM_TRANSCRIPTS") else { return };
    let mut file = std::fs::File::options().create(true).append(true).open(path).unwrap();
    file.write_all(format!("########\n{}", world.transcript()).as_bytes()).unwrap();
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
            Event::Snapshot(host),
            Event::Unreadable(hosts),
            Event::Crash(hosts),
            Event::CrashLoop(hosts),
            Event::CloneWithUnits(host),
            COPY_FILES,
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
        match self.below(22) {
            0..5 => Move::Happens(self.event()),
            5..9 => Move::Edits(self.edit()),
            9..11 => Move::Deploys(self.edit()),
            11..14 => Move::Runs(self.pick(commands)),
            14..16 => Move::Interrupts(self.pick(commands), self.below(24)),
            16 => self.pick(&[Move::LeaveGit, Move::FreshClone, Move::Runs("give-up")]),
            17 => Move::DownDuring(self.pick(&[&[1], &[2], &[3], &[5]]), self.pick(commands), self.below(16)),
            18 => self.pick(&[Move::Relocates, Move::Reverts]),
            _ => self.pick(CLASSES),
        }
    }
}

/// Plays a story to its end, unless its moves lead to a state that was seen. Returns the world in which it has ended.
fn play(search: &Search, world: &World, story: &[Move]) -> (World, Result<(), Violation>) {
    let mut world = world.clone();
    let played = story.iter().try_for_each(|next| world.play(*next));
    let result = played.and_then(|()| if search.is_new(&world) { world.finish() } else { Ok(()) });
    (world, result)
}

fn search_seeds(first: u64, count: u64) {
    let (search, worlds) = (Search::default(), prepared_worlds());
    search.run(first..first + count, |seed| {
        let mut dice = Dice(Prng::new(seed));
        let state = dice.below(worlds.len() + 3).saturating_sub(3);
        let mut story: Vec<Move> = (0..2 + dice.below(4)).map(|_| dice.next()).collect();
        let (mut world, mut result) = play(&search, &worlds[state], &story);
        // Leaves out each move without which the story breaks the same rule.
        for at in (0..story.len()).rev() {
            let Err(violation) = &result else { break };
            let shorter = [&story[..at], &story[at + 1..]].concat();
            let is_same =
                |other: &Violation| other.rule == violation.rule && other.mishaps <= violation.mishaps;
            let again = play(&Search::default(), &worlds[state], &shorter);
            if again.1.as_ref().is_err_and(is_same) {
                (story, (world, result)) = (shorter, again);
            }
        }
        search.note(|| format!("seed {seed}: {:?}, {story:?}", Start::ALL[state]), &mut world, result);
    });
}

/// Every `SIM_STRIDE`th pair of moves, from each state.
#[test]
fn some_pairs_of_moves_keep_the_rules() {
    let (search, worlds) = (Search::default(), prepared_worlds());
    let classes = CLASSES.len() as u64;
    let all = setting("SIM_OFFSET", 0)..classes * classes * worlds.len() as u64;
    let pairs: Vec<u64> = match std::env::var("SIM_PAIRS") {
        Ok(numbers) => numbers.split(',').map(|number| number.parse().unwrap()).collect(),
        Err(_) => all.step_by(setting("SIM_STRIDE", 839) as usize).collect(),
    };
    let words = std::env::var("SIM_MOVES").unwrap_or_default();
    let is_wanted = |next: &Move| words.split(',').any(|word| format!("{next:?}").contains(word));
    search.run(pairs.into_iter(), |number| {
        let (state, pair) = (number as usize % worlds.len(), number / worlds.len() as u64);
        let moves = [pair / classes, pair % classes].map(|class| CLASSES[class as usize]);
        if moves.iter().any(is_wanted) {
            search.branch(&format!("pair {number}: {:?}", Start::ALL[state]), &worlds[state], &moves);
        }
    });
}

#[test]
fn each_edit_alone_keeps_the_rules() {
    let healthy = Start::Healthy.world();
    for (edit, _) in SETTINGS {
        let mut world = healthy.clone();
        world.play(Move::Edits(*edit)).and_then(|()| world.finish()).unwrap();
    }
}

#[test]
fn a_search_fails_only_for_more_than_clumsiness_after_at_most_two_mishaps() {
    let mut world = Start::Recovered.world();
    let fails = |world: &World, rule: Rule| fails_search(&world.violation(rule, ""));
    for harmless in [Move::Happens(Event::Reboot(&[1])), Move::FreshClone, Move::Interrupts("status", 0)] {
        world.play(harmless).unwrap();
    }
    world.play(Move::Happens(Event::Lag(1))).unwrap();
    assert_eq!(world.mishaps, 2, "{}", world.transcript());
    assert!(fails(&world, Rule::NoWriteIsLost) && fails(&world, Rule::AdviceLeadsSomewhere));
    assert!(fails(&world, Rule::MessagesAreTrue) && !fails(&world, Rule::NoWaitInVain));

    world.play(Move::Happens(Event::Fill(1))).unwrap();
    assert!(!fails(&world, Rule::NoWriteIsLost));
}

#[test]
fn longer_stories_keep_the_rules() {
    search_seeds(setting("SIM_FROM", 0), setting("SIM_SEEDS", 30));
}
