//! What a server measures and logs about itself: counters, latencies, slow operations and debug lines.
//!
//! The other parts report to it. Which of it an operator sees, and under what name, is up to `admin`.

mod distribution;
mod series;
mod slow_operations;
mod stats;
mod timings;

pub(crate) use series::{Counter, Sample};
pub(crate) use slow_operations::Operation;
pub use stats::Stats;
pub(crate) use stats::{LastAnswer, Sizes, Traffic};

use crate::server::common::{Action, Level};
use slow_operations::SlowOperations;
use timings::Timings;

pub(crate) struct Metrics {
    stats: Stats,
    timings: Timings,
    slow_operations: SlowOperations,
    /// Whether debug lines are composed (`zkctl log-level debug`). They are about connections, sessions, snapshots and slow
    /// disks; there is none per request.
    logs_debug: bool,
    debug_lines: Vec<String>,
}

impl Metrics {
    pub(crate) fn new(slow_operation_ms: u64) -> Metrics {
        Metrics {
            stats: Stats::default(),
            timings: Timings::default(),
            slow_operations: SlowOperations::new(slow_operation_ms),
            logs_debug: true,
            debug_lines: Vec::new(),
        }
    }

    pub(crate) fn stats(&self) -> &Stats {
        &self.stats
    }

    /// The counters, for the part that counts.
    pub(crate) fn tally(&mut self) -> &mut Stats {
        &mut self.stats
    }

    /// Sets the time of the event that is being handled, in microseconds.
    pub(crate) fn set_time(&mut self, micros: u64) {
        self.stats.now = micros;
    }

    /// Resets all counters, for `srst`.
    pub(crate) fn reset(&mut self) {
        self.stats = Stats { now: self.stats.now, ..Stats::default() };
    }

    pub(crate) fn set_logs_debug(&mut self, logs_debug: bool) {
        self.logs_debug = logs_debug;
    }

    /// Logs a debug line at the end of this event.
    pub(crate) fn debug(&mut self, text: impl FnOnce() -> String) {
        if self.logs_debug {
            self.debug_lines.push(text());
        }
    }

    /// Logs a debug line at once, before the actions that the event leads to.
    pub(crate) fn debug_now(&self, out: &mut Vec<Action>, text: impl FnOnce() -> String) {
        if self.logs_debug {
            out.push(Action::Log(Level::Debug, text()));
        }
    }

    pub(crate) fn flush_debug(&mut self, out: &mut Vec<Action>) {
        out.extend(self.debug_lines.drain(..).map(|line| Action::Log(Level::Debug, line)));
    }
}
