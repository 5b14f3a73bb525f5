//! The log lines about clients and their sessions. They use Apache ZooKeeper's words, which operators search for.
//!
//! Each kind of line has its own rate limit, so that a flood of one kind hides no other.

use crate::server::common::{Action, Level, RareWarning, not_logged};
use std::collections::BTreeMap;
use zkctl_proto::time::Millis;

/// At most this many lines of one kind are logged in this many milliseconds. The next line tells how many were left out.
const LINES: u32 = 20;
const EVERY_MS: u64 = 10_000;
/// The kinds of line that give a new and a resumed session's address, and their limit. Nothing else keeps that address.
pub(crate) const SESSION_BEGINS: [&str; 2] = ["Established", "Renewed"];
const SESSION_LINES: u32 = 100;

#[derive(Default)]
pub(crate) struct ClientLog {
    kinds: BTreeMap<&'static str, RareWarning>,
}

impl ClientLog {
    /// The action that logs `text`, unless there were too many lines of this `kind`.
    pub(crate) fn line(
        &mut self,
        now: Millis,
        level: Level,
        kind: &'static str,
        text: impl FnOnce() -> String,
    ) -> Option<Action> {
        let lines = if SESSION_BEGINS.contains(&kind) { SESSION_LINES } else { LINES };
        let more =
            self.kinds.entry(kind).or_insert_with(|| RareWarning::with_lines(lines, EVERY_MS)).admit(now)?;
        Some(Action::Log(level, text() + &not_logged(more)))
    }
}
