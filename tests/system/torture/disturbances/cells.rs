//! The disturbances that are tried: a seeded choice that has each pair of values at least once.

use super::HICCUP;
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;
use zkctl_proto::prng::Prng;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Victim {
    Leader,
    Follower,
    Observer,
    /// The link between the leader and one follower.
    OneLink,
    /// What the leader sends, to any server.
    OneDirection,
    All,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Outage,
    /// 15 % of the packets are lost.
    Loss,
    /// 256 kbit/s, while a client writes 1 MB.
    LowRate,
    Pause,
    StalledDisk,
    /// Three outages that share the length, with 3.5 s between them.
    Flapping,
    /// Four pauses of the whole length, with 8 s between them. If they hit the leader, they hit its successors too, and the observer's
    /// host is dead meanwhile.
    RepeatedPauses,
}

/// What else is unusual about the ensemble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    Usual,
    /// A client of the follower that is not the victim writes 22 MB when the disturbance begins.
    Burst,
    /// `syncLimit=2`.
    ShortSyncLimit,
    /// A round trip between two servers takes 100 ms.
    LongRoundTrip,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Memory {
    Small,
    Ample,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Cell {
    pub(super) victim: Victim,
    pub(super) kind: Kind,
    pub(super) length: Duration,
    pub(super) memory: Memory,
    pub(super) condition: Condition,
}

const VICTIMS: [Victim; 6] =
    [Victim::Leader, Victim::Follower, Victim::Observer, Victim::OneLink, Victim::OneDirection, Victim::All];
const KINDS: [Kind; 6] =
    [Kind::Outage, Kind::Loss, Kind::LowRate, Kind::Pause, Kind::StalledDisk, Kind::Flapping];
const LENGTHS_MS: [u64; 5] = [500, 2000, 3000, 8000, 14_000];
const UNUSUAL_CONDITIONS: [Condition; 3] =
    [Condition::Burst, Condition::ShortSyncLimit, Condition::LongRoundTrip];

/// Each new leader restarted the timeout of the client that had died with the observer.
pub(super) const STALLING_LEADERS: Cell = Cell {
    victim: Victim::Leader,
    kind: Kind::RepeatedPauses,
    length: Duration::from_secs(2),
    memory: Memory::Ample,
    condition: Condition::Usual,
};

/// The leader returned by a SNAP, and disconnected its clients.
pub(super) const LEADER_MISSES_BURST: Cell = Cell {
    victim: Victim::Leader,
    kind: Kind::Pause,
    length: Duration::from_secs(3),
    memory: Memory::Small,
    condition: Condition::Burst,
};

impl Cell {
    pub(super) fn sync_limit_ticks(&self) -> u32 {
        if self.condition == Condition::ShortSyncLimit { 2 } else { 5 }
    }

    pub(super) fn has_dead_observer(&self) -> bool {
        (self.kind, self.victim) == (Kind::RepeatedPauses, Victim::Leader)
    }

    /// A link cannot be paused, and has no disk. After repeated long pauses, Apache's servers keep a dead client's lock too.
    fn is_possible(&self) -> bool {
        let is_of_links = matches!(self.victim, Victim::OneLink | Victim::OneDirection);
        match self.kind {
            Kind::Pause | Kind::StalledDisk => !is_of_links,
            Kind::RepeatedPauses => !is_of_links && self.length <= HICCUP,
            Kind::Outage | Kind::Loss | Kind::LowRate | Kind::Flapping => true,
        }
    }

    /// The pairs that have an unusual condition or repeated pauses.
    fn harder_pairs(&self) -> BTreeSet<(String, String)> {
        let [victim, kind, length, memory] = Cell { condition: Condition::Usual, ..*self }.columns();
        let mut pairs = BTreeSet::new();
        if self.kind == Kind::RepeatedPauses {
            pairs.extend([&victim, &length].map(|value| (kind.clone(), value.clone())));
        }
        if self.condition != Condition::Usual {
            pairs
                .extend([victim, kind, length, memory].map(|value| (format!("{:?}", self.condition), value)));
        }
        pairs
    }

    fn pairs(&self) -> BTreeSet<(String, String)> {
        let values = self.columns();
        let later = |at: usize| {
            values[at + 1..].iter().map(|other| (values[at].clone(), other.clone())).collect::<Vec<_>>()
        };
        (0..values.len()).flat_map(later).collect()
    }

    pub(super) fn columns(&self) -> [String; 4] {
        let victim = match self.victim {
            Victim::Leader => "leader",
            Victim::Follower => "follower",
            Victim::Observer => "observer",
            Victim::OneLink => "one link",
            Victim::OneDirection => "one direction",
            Victim::All => "all",
        };
        let kind = match self.kind {
            Kind::Outage => "outage",
            Kind::Loss => "loss",
            Kind::LowRate => "low rate",
            Kind::Pause => "pause",
            Kind::StalledDisk => "stalled disk",
            Kind::Flapping => "flapping",
            Kind::RepeatedPauses => "repeated pauses",
        };
        let condition = match self.condition {
            Condition::Usual => "",
            Condition::Burst => " + burst",
            Condition::ShortSyncLimit => " + short syncLimit",
            Condition::LongRoundTrip => " + long round trip",
        };
        let memory = if self.memory == Memory::Small { "256 MB" } else { "ample" };
        [
            victim.into(),
            format!("{kind}{condition}"),
            format!("{} s", self.length.as_secs_f64()),
            memory.into(),
        ]
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.columns().join(", "))
    }
}

fn possible_cells(kinds: &[Kind], condition: Condition) -> Vec<Cell> {
    let mut cells = Vec::new();
    for victim in VICTIMS {
        for &kind in kinds {
            for length in LENGTHS_MS.map(Duration::from_millis) {
                cells.extend([Memory::Small, Memory::Ample].map(|memory| Cell {
                    victim,
                    kind,
                    length,
                    memory,
                    condition,
                }));
            }
        }
    }
    cells.retain(Cell::is_possible);
    cells
}

/// Adds the candidate with the most new pairs to `chosen`, until all pairs are there. The seed decides among equally good cells.
fn cover(
    seed: u64,
    mut chosen: Vec<Cell>,
    candidates: &[Cell],
    pairs: fn(&Cell) -> BTreeSet<(String, String)>,
) -> Vec<Cell> {
    let mut prng = Prng::new(seed);
    let mut missing = &candidates.iter().flat_map(pairs).collect::<BTreeSet<_>>()
        - &chosen.iter().flat_map(pairs).collect();
    while !missing.is_empty() {
        let merit = |cell: &&Cell| (pairs(cell).intersection(&missing).count(), prng.next_u64());
        let best = *candidates.iter().max_by_key(merit).unwrap();
        missing = &missing - &pairs(&best);
        chosen.push(best);
    }
    chosen.sort_by_key(|cell| (cell.victim as u8, cell.kind as u8, cell.length));
    chosen
}

fn usual_cells(seed: u64) -> Vec<Cell> {
    cover(seed, Vec::new(), &possible_cells(&KINDS, Condition::Usual), Cell::pairs)
}

fn harder_cells(seed: u64) -> Vec<Cell> {
    let kinds = [&KINDS[..], &[Kind::RepeatedPauses]].concat();
    let candidates = UNUSUAL_CONDITIONS.map(|condition| possible_cells(&kinds, condition)).concat();
    cover(seed, vec![STALLING_LEADERS, LEADER_MISSES_BURST], &candidates, Cell::harder_pairs)
}

pub(super) fn covering(seed: u64) -> Vec<Cell> {
    [usual_cells(seed), harder_cells(seed)].concat()
}

#[test]
fn about_twenty_cells_cover_each_value_under_each_condition() {
    let cells = harder_cells(1);
    assert!((21..=28).contains(&cells.len()), "{}", cells.len());
    let pairs: BTreeSet<_> = cells.iter().flat_map(Cell::harder_pairs).collect();
    // Each condition with a victim, a kind, a length and the memory. Repeated pauses with a victim and a length.
    assert_eq!(pairs.len(), 3 * (6 + 7 + 5 + 2) + 4 + 3);
}

#[test]
fn about_forty_cells_cover_each_pair_of_values() {
    let cells = usual_cells(1);
    assert!((32..=45).contains(&cells.len()), "{}", cells.len());
    let pairs: BTreeSet<_> = cells.iter().flat_map(Cell::pairs).collect();
    // Victim and kind, each of these with a length, and each of the three with the memory.
    assert_eq!(pairs.len(), 32 + 2 * 6 * 5 + (6 + 6 + 5) * 2);
}
