//! The disturbances that are tried: a seeded choice that has each pair of values at least once.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;
use zkctl::prng::Prng;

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
}

const VICTIMS: [Victim; 6] =
    [Victim::Leader, Victim::Follower, Victim::Observer, Victim::OneLink, Victim::OneDirection, Victim::All];
const KINDS: [Kind; 6] =
    [Kind::Outage, Kind::Loss, Kind::LowRate, Kind::Pause, Kind::StalledDisk, Kind::Flapping];
const LENGTHS_MS: [u64; 5] = [500, 2000, 3000, 8000, 14_000];

impl Cell {
    /// A link cannot be paused, and has no disk.
    fn is_possible(&self) -> bool {
        let is_of_links = matches!(self.victim, Victim::OneLink | Victim::OneDirection);
        !(is_of_links && matches!(self.kind, Kind::Pause | Kind::StalledDisk))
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
        };
        let memory = if self.memory == Memory::Small { "256 MB" } else { "ample" };
        [victim.into(), kind.into(), format!("{} s", self.length.as_secs_f64()), memory.into()]
    }
}

impl fmt::Display for Cell {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.columns().join(", "))
    }
}

fn possible_cells() -> Vec<Cell> {
    let mut cells = Vec::new();
    for victim in VICTIMS {
        for kind in KINDS {
            for length in LENGTHS_MS.map(Duration::from_millis) {
                cells.extend([Memory::Small, Memory::Ample].map(|memory| Cell {
                    victim,
                    kind,
                    length,
                    memory,
                }));
            }
        }
    }
    cells.retain(Cell::is_possible);
    cells
}

/// Takes the cell with the most new pairs, until all pairs are there. The seed decides among equally good cells.
pub(super) fn covering(seed: u64) -> Vec<Cell> {
    let mut prng = Prng::new(seed);
    let candidates = possible_cells();
    let mut missing: BTreeSet<_> = candidates.iter().flat_map(Cell::pairs).collect();
    let mut chosen = Vec::new();
    while !missing.is_empty() {
        let merit = |cell: &&Cell| (cell.pairs().intersection(&missing).count(), prng.next_u64());
        let best = *candidates.iter().max_by_key(merit).unwrap();
        missing = &missing - &best.pairs();
        chosen.push(best);
    }
    chosen.sort_by_key(|cell| (cell.victim as u8, cell.kind as u8, cell.length));
    chosen
}

#[test]
fn about_forty_cells_cover_each_pair_of_values() {
    let cells = covering(1);
    assert!((32..=45).contains(&cells.len()), "{}", cells.len());
    let pairs: BTreeSet<_> = cells.iter().flat_map(Cell::pairs).collect();
    // Victim and kind, each of these with a length, and each of the three with the memory.
    assert_eq!(pairs.len(), 32 + 2 * 6 * 5 + (6 + 6 + 5) * 2);
}
