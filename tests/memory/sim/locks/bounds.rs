//! The bounds of the search, which `docs/reliability.md` states.

use super::schedule::{Fault, LEADER, Moment, Move, OBSERVER, Schedule, Setup};
use harness::memory::settings::TICK_MS;
use zkctl_proto::prng::Prng;

/// `syncLimit`, in ticks.
pub(super) const SYNC_LIMIT: u64 = 5;
/// The shortest session timeout that a server grants by default. It leaves the least margin for clocks.
pub(super) const SHORT_TIMEOUT_MS: i32 = 2 * TICK_MS as i32;
/// A session timeout that outlasts a lease, and with which a client stays connected through an election.
pub(super) const LONG_TIMEOUT_MS: i32 = 6 * TICK_MS as i32;
const SILENCE_MS: u64 = 300;
/// The extreme clocks of the random seeds.
pub(super) const SLOW: u64 = 900;
pub(super) const FAST: u64 = 1100;

/// How many faults begin in a schedule, and how many moves it has, at most.
#[derive(Clone, Copy)]
pub(super) struct Size {
    faults: usize,
    moves: usize,
}

/// At most one fault of a short pair ends before the servers are at rest.
pub(super) const SHORT_PAIR: Size = Size { faults: 2, moves: 3 };
pub(super) const PAIR: Size = Size { faults: 2, moves: 4 };
pub(super) const TRIPLE: Size = Size { faults: 3, moves: 6 };

impl Setup {
    /// The lease of the holder's server lasts longest, and the others wait least.
    pub(super) fn slow_holder(holder_at: u64) -> Setup {
        let mut rates = [FAST; 4];
        rates[holder_at as usize - 1] = SLOW;
        Setup {
            servers: holder_at.max(LEADER),
            holder_at,
            holder_moves: false,
            timeout_ms: SHORT_TIMEOUT_MS,
            rates,
            silence_ms: Some(SILENCE_MS),
            seed: 0,
        }
    }

    /// The holder's observer gets its lease from a leader whose own lease lasts longest too.
    pub(super) fn slow_holder_and_leader() -> Setup {
        Setup { rates: [FAST, FAST, SLOW, SLOW], ..Setup::slow_holder(OBSERVER) }
    }

    /// The holder's server gives up first, and the others keep a dead client longest.
    pub(super) fn fast_holder(holder_at: u64) -> Setup {
        let mut rates = [SLOW; 4];
        rates[holder_at as usize - 1] = FAST;
        Setup { rates, holder_moves: true, timeout_ms: LONG_TIMEOUT_MS, ..Setup::slow_holder(holder_at) }
    }

    /// The setups of the pairs.
    pub(super) fn all() -> Vec<Setup> {
        let places = 1..=OBSERVER;
        let slow = places.clone().map(Setup::slow_holder).chain([Setup::slow_holder_and_leader()]);
        slow.chain(places.map(Setup::fast_holder)).collect()
    }

    /// The setup of a triple.
    pub(super) fn draw(prng: &mut Prng) -> Setup {
        let servers = prng.between(LEADER, OBSERVER);
        Setup {
            servers,
            holder_at: prng.between(1, servers),
            holder_moves: prng.chance(1, 2),
            timeout_ms: if prng.chance(1, 2) { SHORT_TIMEOUT_MS } else { LONG_TIMEOUT_MS },
            rates: std::array::from_fn(|_| if prng.chance(1, 2) { SLOW } else { FAST }),
            silence_ms: prng.chance(2, 3).then_some(SILENCE_MS),
            seed: prng.next_u64(),
        }
    }

    fn faults(self) -> Vec<Fault> {
        let mut faults = vec![Fault::HolderDies];
        for sid in 1..=self.servers {
            faults.extend([Fault::Isolate(sid), Fault::Pause(sid), Fault::Kill(sid), Fault::Restart(sid)]);
            for other in 1..sid {
                faults.extend([
                    Fault::Cut(other, sid),
                    Fault::CutOneWay(other, sid),
                    Fault::CutOneWay(sid, other),
                ]);
            }
        }
        if self.servers == OBSERVER {
            faults.push(Fault::IsolateTwo(LEADER, OBSERVER));
        }
        faults
    }
}

impl Schedule {
    /// The moves that can follow, each at one of these moments, which the run of this schedule has reached.
    pub(super) fn next_moves(&self, size: Size, moments: &[Moment]) -> Vec<(Moment, Move)> {
        if self.moves.len() >= size.moves {
            return Vec::new();
        }
        let lasting = self.lasting_faults();
        let mut moves: Vec<Move> =
            lasting.iter().copied().filter(|fault| fault.can_end()).map(Move::End).collect();
        if self.faults_begun() < size.faults {
            let possible = self.setup.faults().into_iter().filter(|fault| can_begin(*fault, &lasting));
            moves.extend(possible.map(Move::Begin));
        }
        let at_once =
            moves.iter().filter(|next| self.is_new_at_once(**next)).map(|next| (Moment::AtOnce, *next));
        let later = moments.iter().flat_map(|moment| moves.iter().map(|next| (*moment, *next)));
        at_once.chain(later).collect()
    }

    /// Two moves at one moment are tried in one order only. A fault that ends as it begins is none, unless it is a kill.
    fn is_new_at_once(&self, next: Move) -> bool {
        match (self.moves.last(), next) {
            (Some((Moment::AtOnce, Move::Begin(last))), Move::Begin(fault)) => *last < fault,
            (Some((_, Move::End(last))), Move::Begin(fault)) => *last != fault,
            (_, Move::Begin(_)) => true,
            (Some((_, Move::Begin(last))), Move::End(fault)) => {
                *last == fault && matches!(fault, Fault::Kill(_))
            }
            (_, Move::End(_)) => false,
        }
    }
}

fn can_begin(fault: Fault, lasting: &[Fault]) -> bool {
    match fault {
        Fault::Pause(sid) | Fault::Restart(sid) => {
            !lasting.contains(&Fault::Kill(sid)) && !lasting.contains(&Fault::Pause(sid))
        }
        _ => !lasting.contains(&fault),
    }
}
