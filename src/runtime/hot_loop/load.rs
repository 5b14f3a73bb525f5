//! Decides from the load of the main loop whether I/O threads take its clients.

use crate::threading::usable_cores;
use std::fmt;
use std::time::{Duration, Instant};

/// How long the main loop is watched before it counts as busy or not.
const LOAD_PERIOD: Duration = Duration::from_millis(100);
/// With fewer cores, I/O threads would only take turns with the main loop.
const CORES_MIN: usize = 4;

/// How much the main loop has to do, and whether I/O threads help.
#[derive(Debug)]
pub(super) struct Load {
    io_threads: usize,
    /// I/O threads have all clients, however little there is to do.
    is_fixed: bool,
    is_busy: bool,
    began: Instant,
    slept: Duration,
    asleep_since: Option<Instant>,
}

impl Load {
    pub(super) fn new(io_threads: Option<usize>) -> Load {
        let cores = usable_cores();
        let suggested = if cores < CORES_MIN { 0 } else { cores / 2 };
        Load {
            io_threads: io_threads.unwrap_or(suggested),
            is_fixed: io_threads.is_some(),
            is_busy: false,
            began: Instant::now(),
            slept: Duration::ZERO,
            asleep_since: None,
        }
    }

    pub(super) fn threads(&self) -> usize {
        self.io_threads
    }

    /// The main loop has nothing to do, or waits for the disk.
    pub(super) fn sleeps(&mut self) {
        if self.io_threads > 0 && !self.is_fixed {
            self.asleep_since.get_or_insert_with(Instant::now);
        }
    }

    pub(super) fn wakes(&mut self) {
        if let Some(since) = self.asleep_since.take() {
            self.woke(since, Instant::now());
        }
    }

    fn woke(&mut self, since: Instant, now: Instant) {
        self.slept += now - since;
        let span = now - self.began;
        if span >= LOAD_PERIOD {
            self.is_busy = self.slept < span / 4;
            (self.began, self.slept) = (now, Duration::ZERO);
        }
    }

    /// Whether I/O threads are to have the clients that send something now.
    pub(super) fn wants_io_threads(&self) -> bool {
        self.io_threads > 0 && (self.is_fixed || self.is_busy)
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let source = if self.is_fixed { "as configured" } else { "the default for this number of cores" };
        let effect = match (self.io_threads, self.is_fixed) {
            (0, _) => "the main loop serves all clients",
            (_, true) => "these threads serve all clients",
            (_, false) => "these threads serve clients while the main loop is busy",
        };
        write!(f, "zkctl.fronts={}, {source}: {effect}", self.io_threads)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn io_threads_help_once_the_main_loop_hardly_sleeps() {
        let mut load = Load { io_threads: 2, is_fixed: false, ..Load::new(Some(0)) };
        let ms = Duration::from_millis;
        let mut now = load.began;
        // What the main loop sleeps of every 10 ms, and whether I/O threads help after a while.
        for (sleeps, helps) in [(9, false), (1, true), (4, false), (2, true)] {
            for _ in 0..30 {
                now += ms(10);
                load.woke(now - ms(sleeps), now);
            }
            assert_eq!(load.wants_io_threads(), helps, "{sleeps} of 10 ms");
        }
        assert!(Load::new(Some(1)).wants_io_threads() && !Load::new(Some(0)).wants_io_threads());
    }
}
