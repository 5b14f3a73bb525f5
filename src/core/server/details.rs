//! Lines for engineers who look for a fault (`zkctl log-level debug`): about connections, sessions, snapshots and slow disks.
//! There is none per request, and none is composed unless it is logged.

use super::event::{Action, Level};
use super::{Server, client::Client};
use zkctl_proto::ids::ConnId;

/// A write to the log that takes longer is mentioned, in microseconds. `fsync.warningthresholdms` gives a warning.
pub(super) const SLOW_SYNC: u64 = 100_000;

#[derive(Debug)]
pub(super) struct Details {
    are_logged: bool,
    lines: Vec<String>,
}

impl Details {
    pub(super) fn new() -> Details {
        Details { are_logged: true, lines: Vec::new() }
    }

    /// Logs a line at the end of this event.
    pub(super) fn add(&mut self, text: impl FnOnce() -> String) {
        if self.are_logged {
            self.lines.push(text());
        }
    }

    /// Logs a line at once, in front of what the event leads to.
    pub(super) fn log(&self, out: &mut Vec<Action>, text: impl FnOnce() -> String) {
        if self.are_logged {
            out.push(Action::Log(Level::Debug, text()));
        }
    }

    pub(super) fn flush(&mut self, out: &mut Vec<Action>) {
        out.extend(self.lines.drain(..).map(|line| Action::Log(Level::Debug, line)));
    }
}

impl Server {
    /// Says whether lines of level `Debug` are logged.
    pub fn log_details(&mut self, are_logged: bool) {
        self.details.are_logged = are_logged;
    }

    /// Adds a line about a client.
    pub(super) fn tell_of_client(&mut self, conn: ConnId, what: impl FnOnce(&Client) -> String) {
        if let Some(client) = self.clients.get(&conn) {
            self.details.add(|| format!("{client}: {}", what(client)));
        }
    }
}
