//! A schedule names its moments by the servers' deadlines, not by times, so it keeps its meaning when the servers change.

use std::fmt;

/// The voter that wins the first election.
pub(super) const LEADER: u64 = 3;
pub(super) const OBSERVER: u64 = 4;

#[derive(Clone, Copy, Debug)]
pub(super) struct Setup {
    /// The voters are servers 1 to 3. A fourth server is an observer.
    pub(super) servers: u64,
    /// The server at which the holder takes the lock.
    pub(super) holder_at: u64,
    /// The holder tries the other servers when it loses its connection. Otherwise it knows only its own.
    pub(super) holder_moves: bool,
    /// The session timeout of both clients.
    pub(super) timeout_ms: i32,
    /// By server: its clock's milliseconds in a second.
    pub(super) rates: [u64; 4],
    /// `zkctl.leader.silenceMs`.
    pub(super) silence_ms: Option<u64>,
    /// Decides how long disks and links take, and when between two PINGs the first fault begins.
    pub(super) seed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    /// Nothing from the first server arrives at the second.
    CutOneWay(u64, u64),
    Cut(u64, u64),
    /// All links of this server are cut.
    Isolate(u64),
    /// All links between these two servers and the others are cut.
    IsolateTwo(u64, u64),
    Pause(u64),
    /// The server starts again when this fault ends.
    Kill(u64),
    /// The server stops in order, which on a leader includes a leadership transfer, and starts again at once.
    Restart(u64),
    HolderDies,
}

impl Fault {
    pub(super) fn can_end(self) -> bool {
        !matches!(self, Fault::Restart(_) | Fault::HolderDies)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Move {
    Begin(Fault),
    End(Fault),
}

/// A field of `LockDeadlines`, on this server. The expiry is that of the session with which the holder has taken the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Deadline {
    Lease(u64),
    Grant(u64),
    Silence(u64),
    Hold(u64),
    Expiry(u64),
}

/// The first such moment after the previous move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Moment {
    AtOnce,
    Before(Deadline),
    After(Deadline),
}

/// The faults that no move ends last until the servers have come to rest.
#[derive(Clone, Debug)]
pub(super) struct Schedule {
    pub(super) setup: Setup,
    pub(super) moves: Vec<(Moment, Move)>,
}

impl Schedule {
    pub(super) fn new(setup: Setup, moves: &[(Moment, Move)]) -> Schedule {
        Schedule { setup, moves: moves.to_vec() }
    }

    pub(super) fn then(&self, moment: Moment, next: Move) -> Schedule {
        let mut longer = self.clone();
        longer.moves.push((moment, next));
        longer
    }

    pub(super) fn faults_begun(&self) -> usize {
        self.moves.iter().filter(|(_, made)| matches!(made, Move::Begin(_))).count()
    }

    /// The faults that are in effect after the last move.
    pub(super) fn lasting_faults(&self) -> Vec<Fault> {
        let mut lasting = Vec::new();
        for (_, made) in &self.moves {
            match *made {
                Move::Begin(Fault::Restart(_)) => {}
                Move::Begin(fault) => lasting.push(fault),
                Move::End(fault) => lasting.retain(|other| *other != fault),
            }
        }
        lasting
    }
}

/// As Rust, for a named test.
impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Schedule::new({:?}, &{:?})", self.setup, self.moves)
    }
}
