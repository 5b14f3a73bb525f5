//! Rate limit for warnings that may recur many times a second, or that unauthenticated peers can cause: one is logged, the
//! next ones are counted.

use std::net::IpAddr;
use zkctl_proto::time::Millis;

/// The warning about a closed link. `more` is the number of such warnings that were left out before.
pub fn closed_text(from: Option<IpAddr>, kind: &str, reason: &str, more: u64) -> String {
    let from = from.map(|ip| format!("from {ip} ")).unwrap_or_default();
    format!("closed a connection {from}to the {kind} port: {reason}{}", not_logged(more))
}

/// The end of a warning: how many of its kind were left out before it.
pub fn not_logged(more: u64) -> String {
    match more {
        0 => String::new(),
        _ => format!(" ({more} more since the last such line)"),
    }
}

#[derive(Debug)]
pub struct RareWarning {
    every_ms: u64,
    /// How many warnings are logged in that time, and how many of them are left until `next`.
    lines: u32,
    left: u32,
    next: Millis,
    suppressed: u64,
}

impl RareWarning {
    /// At most one warning in this many milliseconds.
    pub fn new(every_ms: u64) -> RareWarning {
        RareWarning::with_lines(1, every_ms)
    }

    /// At most `lines` warnings in this many milliseconds.
    pub(crate) fn with_lines(lines: u32, every_ms: u64) -> RareWarning {
        RareWarning { every_ms, lines, left: 0, next: Millis(0), suppressed: 0 }
    }

    /// Whether to log the warning that is due now: the number of those left out since the last logged one, or `None` to
    /// leave out this one too.
    pub fn admit(&mut self, now: Millis) -> Option<u64> {
        if now >= self.next {
            (self.next, self.left) = (now + self.every_ms, self.lines);
        }
        if self.left == 0 {
            self.suppressed += 1;
            return None;
        }
        self.left -= 1;
        Some(std::mem::take(&mut self.suppressed))
    }
}
