//! Spreads clients over the I/O threads by their work: one unit for each socket read or write, and one for each 2 KB.

use foldhash::fast::FixedState;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::time::{Duration, Instant};
use zkctl_proto::ids::ConnId;

/// How long work is counted before an I/O thread reports it.
const WORK_PERIOD: Duration = Duration::from_secs(1);
const BYTES_PER_CALL: usize = 2 << 10;
/// The most clients that leave an I/O thread in one span.
const MOVES_MAX: usize = 64;
/// A smaller difference between two I/O threads is not worth a move.
const GAP_MIN: u64 = 500;
/// Below this total work, about a tenth of a core, clients return to the main loop, which saves their writes a hop.
const LITTLE_WORK: u64 = 20_000;

/// The work of one I/O thread in one span.
#[derive(Debug)]
pub(crate) struct Workload {
    total: u64,
    /// Its clients with the most work, the busiest first.
    pub(crate) busiest: Vec<(ConnId, u64)>,
}

#[derive(Default)]
pub(super) struct Meter {
    work: HashMap<ConnId, u64, FixedState>,
    /// When the span ends. `None` while the I/O thread is idle.
    ends: Option<Instant>,
}

impl Meter {
    /// Counts bytes that were read from a client, or are written to it.
    pub(super) fn add(&mut self, conn: ConnId, bytes: usize) {
        *self.work.entry(conn).or_default() += 1 + (bytes / BYTES_PER_CALL) as u64;
    }

    pub(super) fn next_report(&self) -> Option<Instant> {
        self.ends
    }

    /// The work of a span that has ended. Must be called in every turn.
    pub(super) fn take(&mut self, now: Instant) -> Option<Workload> {
        if self.work.is_empty() || now < *self.ends.get_or_insert(now + WORK_PERIOD) {
            return None;
        }
        self.ends = None;
        let mut busiest: Vec<_> = self.work.drain().collect();
        let total = busiest.iter().map(|(_, work)| work).sum();
        busiest.sort_unstable_by_key(|(_, work)| Reverse(*work));
        busiest.truncate(MOVES_MAX);
        Some(Workload { total, busiest })
    }
}

/// What the main loop knows of the work of all I/O threads.
#[derive(Debug)]
pub(super) struct Balance {
    /// By I/O thread: the work in its last span, corrected by the moves since.
    work: Vec<u64>,
    /// By I/O thread: since when that is known. An idle I/O thread reports nothing.
    known: Vec<Instant>,
}

impl Balance {
    pub(super) fn new(io_threads: usize, now: Instant) -> Balance {
        Balance { work: vec![0; io_threads], known: vec![now; io_threads] }
    }

    /// The clients that leave I/O thread `from` after its report, each with its next I/O thread, or `None` for the main loop.
    pub(super) fn moves(
        &mut self,
        now: Instant,
        from: usize,
        reported: &Workload,
        may_return: bool,
    ) -> Vec<(ConnId, Option<usize>)> {
        let Balance { work, known } = self;
        for io_thread in 0..work.len() {
            if now > known[io_thread] + 2 * WORK_PERIOD {
                (work[io_thread], known[io_thread]) = (0, now);
            }
        }
        (work[from], known[from]) = (reported.total, now);
        if may_return && work.iter().sum::<u64>() < LITTLE_WORK {
            return reported.busiest.iter().map(|(conn, _)| (*conn, None)).collect();
        }
        let mut moves = Vec::new();
        for (conn, own) in reported.busiest.iter().copied() {
            let to = (0..work.len()).min_by_key(|io_thread| work[*io_thread]).unwrap_or(from);
            let gap = work[from] - work[to];
            if gap < GAP_MIN.max(work[from] / 4) {
                break;
            }
            // The gap must shrink by a good part, or the client would soon move back.
            if own <= gap * 2 / 3 {
                work[from] -= own;
                work[to] += own;
                moves.push((conn, Some(to)));
            }
        }
        moves
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The moves away from I/O thread 0, whose clients are numbered from 0. Work is given in thousands.
    fn moved(clients: &[u64], others: &[u64], may_return: bool) -> Vec<(u64, Option<usize>)> {
        let busiest: Vec<_> = (0..).zip(clients).map(|(n, work)| (ConnId(n), work * 1000)).collect();
        let reported = Workload { total: clients.iter().sum::<u64>() * 1000, busiest };
        let (work, now) = ([0].iter().chain(others).map(|work| work * 1000).collect(), Instant::now());
        let mut balance = Balance { work, ..Balance::new(1 + others.len(), now) };
        balance.moves(now, 0, &reported, may_return).into_iter().map(|(conn, to)| (conn.0, to)).collect()
    }

    #[test]
    fn an_io_thread_that_reports_nothing_is_idle() {
        let began = Instant::now();
        let mut balance = Balance { work: vec![0, 9000], ..Balance::new(2, began) };
        let reported = Workload { total: 9000, busiest: vec![(ConnId(1), 4000)] };
        assert_eq!(balance.moves(began + WORK_PERIOD, 0, &reported, false), []);
        assert_eq!(balance.moves(began + 3 * WORK_PERIOD, 0, &reported, false), [(ConnId(1), Some(1))]);
    }

    #[test]
    fn clients_move_only_if_that_evens_the_io_threads() {
        assert_eq!(moved(&[10, 10, 10], &[0, 0], false), [(0, Some(1)), (1, Some(2))]);
        assert_eq!(moved(&[90, 5, 5], &[0], false), [(1, Some(1)), (2, Some(1))]);
        assert_eq!(moved(&[90], &[0], false), []);
        assert_eq!(moved(&[10, 10], &[10], false), []);
        assert_eq!(moved(&[50, 49, 1], &[90], false), []);
        assert_eq!(moved(&[10, 10], &[], false), []);
    }

    #[test]
    fn clients_return_to_the_main_loop_when_all_io_threads_have_little_work() {
        assert_eq!(moved(&[5, 1], &[5], true), [(0, None), (1, None)]);
        assert_eq!(moved(&[5, 1], &[50], true), []);
    }

    #[test]
    fn work_is_reported_once_after_a_span() {
        let (mut meter, began) = (Meter::default(), Instant::now());
        meter.add(ConnId(1), 10);
        meter.add(ConnId(2), 2 * BYTES_PER_CALL);
        let totals = [0, 1, 2, 3].map(|spans| meter.take(began + WORK_PERIOD * spans).map(|work| work.total));
        assert_eq!(totals, [None, Some(4), None, None]);
        assert_eq!(meter.next_report(), None);
    }
}
