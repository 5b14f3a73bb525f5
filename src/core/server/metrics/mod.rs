//! What a server measures and logs about itself: counters, latencies, slow operations and debug lines.
//!
//! The other parts report to it. Which of it an operator sees, and under what name, is up to `admin`.

mod distribution;
mod failures;
mod meter;
mod namespaces;
mod series;
mod slow_operations;
mod stats;
mod timings;

pub(crate) use failures::{Failures, error_of};
pub use meter::LoadSamples;
pub(crate) use meter::{Meter, SampleSequence};
pub(crate) use series::{Counter, Sample};
pub(crate) use slow_operations::Operation;
pub(crate) use stats::{LastAnswer, Sizes, Stats, Traffic};

use crate::server::common::{Action, Level, Settings};
use namespaces::Namespaces;
use slow_operations::SlowOperations;
use timings::Timings;
use zkctl_proto::ids::ConnId;
use zkctl_proto::top::ClientName;
use zkctl_proto::wire::measure::KeyedMeasure;

pub(crate) struct Metrics {
    stats: Stats,
    meter: Meter,
    namespaces: Option<Namespaces>,
    timings: Timings,
    slow_operations: SlowOperations,
    /// Whether debug lines are composed (`zkctl log-level debug`). They are about connections, sessions, snapshots and slow
    /// disks; there is none per request.
    logs_debug: bool,
    debug_lines: Vec<String>,
}

impl Metrics {
    pub(crate) fn new(settings: &Settings) -> Metrics {
        let has_namespaces = settings.namespaces_max > 0;
        Metrics {
            stats: Stats::default(),
            meter: Meter::new(has_namespaces),
            namespaces: has_namespaces.then(|| Namespaces::new(settings.namespaces_max)),
            timings: Timings::default(),
            slow_operations: SlowOperations::new(settings.slow_operation_ms),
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

    #[inline]
    pub(crate) fn meter(&mut self) -> &mut Meter {
        &mut self.meter
    }

    /// Connections that were closed since the samples were taken.
    pub(crate) fn closed(&self) -> &[(ConnId, ClientName)] {
        self.meter.closed()
    }

    /// `None` unless these metrics are turned on.
    pub(crate) fn namespaces(&mut self) -> Option<&mut Namespaces> {
        let namespaces = self.namespaces.as_mut()?;
        namespaces.now = self.stats.now;
        Some(namespaces)
    }

    /// Adds the reads of an I/O thread's meter, or else those of the core's, to the metrics of their namespaces.
    pub(crate) fn collect_reads(&mut self, of_io_thread: Option<&mut Meter>) {
        if let Some(reads) = of_io_thread.unwrap_or(&mut self.meter).take_reads()
            && let Some(namespaces) = self.namespaces()
        {
            namespaces.add_reads(reads);
        }
    }

    pub(crate) fn namespace_measures(&self, now: u64) -> Vec<KeyedMeasure> {
        self.namespaces.as_ref().map_or_else(Vec::new, |namespaces| namespaces.measures(now))
    }

    /// Sets the time of the event that is being handled, in microseconds.
    pub(crate) fn set_time(&mut self, micros: u64) {
        self.stats.now = micros;
    }

    /// Resets all counters, for `srst`.
    pub(crate) fn reset(&mut self) {
        self.stats = Stats { now: self.stats.now, ..Stats::default() };
        self.namespaces.iter_mut().for_each(Namespaces::reset);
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
