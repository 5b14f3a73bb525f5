//! Reports how far a long run is. A short one reports nothing.

use std::sync::Arc;
use std::time::{Duration, Instant};

use zkctl_ops::runner::event::{Event, Reporter};

const REPORT_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct Progress {
    reporter: Arc<dyn Reporter>,
    subject: String,
    reported: Instant,
}

impl Progress {
    pub(super) fn new(reporter: &Arc<dyn Reporter>, subject: &str) -> Progress {
        Progress { reporter: Arc::clone(reporter), subject: subject.into(), reported: Instant::now() }
    }

    pub(super) fn report(&mut self, text: impl FnOnce() -> String) {
        if self.reported.elapsed() >= REPORT_INTERVAL {
            self.reported = Instant::now();
            self.reporter.report(&Event::Working { node: self.subject.clone(), text: text() });
        }
    }

    pub(super) fn warn(&self, text: String) {
        self.reporter.report(&Event::Warning(text));
    }

    pub(super) fn end(&self) {
        self.reporter.report(&Event::Done { node: self.subject.clone(), text: String::new() });
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.end();
    }
}

/// `1 znode`, `2 znodes`.
pub fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
