//! What `zkctl top` asks on the control socket, and the server's answer.

mod paths;

pub use paths::{PathCounts, busiest_group};

use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::AddAssign;

/// A server reports this many clients and sessions for each number by which they can be sorted.
pub const ROWS_MAX: usize = 100;

/// A line on the control socket. Each viewer chooses a random id, and has counts of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopCommand {
    /// Answer with a [`Report`] since this viewer's last command, and count for `lease_s` more seconds. Paths are cut after
    /// `depth` names; 0: not at all.
    Report { viewer: u64, lease_s: u32, depth: usize },
    /// Stop counting for this viewer.
    End { viewer: u64 },
}

impl TopCommand {
    /// Parses a line that `Display` has written. `None` for any other line.
    pub fn parse(line: &str) -> Option<TopCommand> {
        match line.split_whitespace().take(5).collect::<Vec<_>>()[..] {
            ["top", viewer, lease_s, depth] => Some(TopCommand::Report {
                viewer: viewer.parse().ok()?,
                lease_s: lease_s.parse().ok()?,
                depth: depth.parse().ok()?,
            }),
            ["top-end", viewer] => Some(TopCommand::End { viewer: viewer.parse().ok()? }),
            _ => None,
        }
    }
}

impl fmt::Display for TopCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TopCommand::Report { viewer, lease_s, depth } => write!(f, "top {viewer} {lease_s} {depth}"),
            TopCommand::End { viewer } => write!(f, "top-end {viewer}"),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    pub requests: u64,
    /// Of requests, answers and watch events.
    pub bytes: u64,
    /// Watch events.
    pub events: u64,
    /// Requests that were answered with an error. They are not counted by path.
    #[serde(default)]
    pub failed: u64,
}

impl Counts {
    pub fn numbers(&self) -> [u64; 3] {
        [self.requests, self.bytes, self.events]
    }
}

impl AddAssign for Counts {
    fn add_assign(&mut self, more: Counts) {
        self.requests += more.requests;
        self.bytes += more.bytes;
        self.events += more.events;
        self.failed += more.failed;
    }
}

/// Who is behind a connection. What is unknown is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientName {
    pub address: String,
    /// As `0x...`.
    pub session: String,
    /// As `scheme:user`, separated by commas. It has no password hash.
    pub identity: String,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientLoad {
    pub name: ClientName,
    /// The group of paths that it uses most; empty if its requests have no path.
    pub path: String,
    pub counts: Counts,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holdings {
    pub name: ClientName,
    pub watches: u64,
    pub ephemerals: u64,
}

/// The load of one server's own clients.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// For how many milliseconds it was counted; 0 in a viewer's first report.
    pub ms: u64,
    /// At the busiest moment one in this many requests was sampled. The counts are scaled up accordingly.
    pub one_in: u32,
    /// False in the report of an earlier release.
    #[serde(default)]
    pub counts_failures: bool,
    pub total: Counts,
    pub paths: Vec<(String, Counts)>,
    /// Watch events are the operation `notification`.
    pub operations: Vec<(String, Counts)>,
    pub clients: Vec<ClientLoad>,
    pub sessions: Vec<Holdings>,
}

/// Keeps the rows that are among the `most` largest in any of their numbers, where that is not 0.
pub fn largest<T, const N: usize>(mut rows: Vec<T>, most: usize, numbers: impl Fn(&T) -> [u64; N]) -> Vec<T> {
    let mut is_kept = vec![false; rows.len()];
    for column in 0..N {
        let all = rows.iter().map(|row| numbers(row)[column]).enumerate();
        let mut ranked: Vec<(usize, u64)> = all.filter(|(_, number)| *number > 0).collect();
        if ranked.len() > most {
            ranked.select_nth_unstable_by_key(most, |(_, number)| std::cmp::Reverse(*number));
        }
        ranked.iter().take(most).for_each(|(at, _)| is_kept[*at] = true);
    }
    let mut is_kept = is_kept.into_iter();
    rows.retain(|_| is_kept.next() == Some(true));
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_survive_the_wire() {
        let report = TopCommand::Report { viewer: u64::MAX, lease_s: 19, depth: 0 };
        for command in [report, TopCommand::End { viewer: 7 }] {
            assert_eq!(TopCommand::parse(&format!("{command}\n")), Some(command));
        }
        for line in ["", "top", "top 1 2", "top 1 2 x", "top 1 -2 3", "top 1 2 3 4", "top-end", "lead 1"] {
            assert_eq!(TopCommand::parse(line), None, "{line}");
        }
    }

    #[test]
    fn the_largest_rows_of_each_column_are_kept() {
        let rows = vec![[9, 0], [1, 1], [8, 0], [2, 7], [0, 0], [3, 6]];
        assert_eq!(largest(rows.clone(), 2, |row| *row), [[9, 0], [8, 0], [2, 7], [3, 6]]);
        assert_eq!(largest(rows, 9, |row| *row).len(), 5);
    }
}
