//! The audit log: who changed an ensemble, with which command and plan, and with what result. An entry is written when
//! a command starts making changes and again when it finishes, to the project's `.zkctl/audit.log` and to every
//! reachable host. No command bases a decision on it.

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::hosts::facts::new_id;
use crate::inventory::{create_state_dir, state_dir};
use crate::planner::Plan;
use crate::planner::{Need, NodePlan};

/// File name of the log in the project's state directory.
const FILE: &str = "audit.log";
/// Maximum number of diff lines in an entry. Further lines are omitted.
const LINES_MAX: usize = 40;

/// One command that changed an ensemble, or tried to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Entry {
    pub id: String,
    /// Start time. All times are RFC 3339, in UTC.
    pub begun: String,
    pub cluster: String,
    /// User and machine, or the CI job.
    pub who: String,
    /// The command line, in which secrets are hidden.
    pub command: String,
    pub steps: Vec<String>,
    /// The planned changes to files, as diff lines.
    pub changes: Vec<String>,
    /// End time. Absent while the command runs, and permanently if it was killed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended: Option<String>,
    /// The error message, if the command failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

impl Entry {
    /// The entry for a command that is about to execute `plan`.
    pub(crate) fn new(cluster: &str, who: &str, command: &str, plan: &Plan) -> Entry {
        Entry {
            id: new_id(),
            cluster: cluster.to_owned(),
            who: who.to_owned(),
            command: command.to_owned(),
            steps: plan.steps.iter().map(|step| step.title()).collect(),
            changes: changes(&plan.nodes),
            ..Entry::default()
        }
    }

    pub(crate) fn to_line(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Appends the entry to the project's log. The log is not world-readable: the command of `exec` may contain a secret that
    /// was not recognised.
    pub(crate) fn write_here(&self, directory: &Path) -> io::Result<()> {
        let dir = create_state_dir(directory)?;
        let mut file = fs::OpenOptions::new().create(true).append(true).mode(0o640).open(dir.join(FILE))?;
        writeln!(file, "{}", self.to_line())
    }
}

/// The distinct removed and added lines of all changed files. New files are skipped.
fn changes(nodes: &[NodePlan]) -> Vec<String> {
    let files = nodes.iter().filter(|node| node.need != Need::Nothing).flat_map(|node| &node.files);
    // The first two lines are the diff header.
    let lines = files.filter(|file| !file.new).flat_map(|file| file.diff.lines().skip(2));
    let mut out: Vec<String> = Vec::new();
    for line in lines.filter(|line| line.starts_with(['+', '-'])) {
        if out.len() < LINES_MAX && !out.iter().any(|known| known == line) {
            out.push(line.to_owned());
        }
    }
    out
}

/// The text of the project's log; empty if there is none.
pub(crate) fn read_here(directory: &Path) -> String {
    fs::read_to_string(state_dir(directory).join(FILE)).unwrap_or_default()
}

/// Merges one cluster's entries from several logs, oldest first. A finished entry replaces its unfinished copy.
pub(crate) fn merged<'a>(logs: impl IntoIterator<Item = &'a str>, cluster: &str) -> Vec<Entry> {
    let mut out: Vec<Entry> = Vec::new();
    let lines = logs.into_iter().flat_map(str::lines);
    for entry in lines.filter_map(|line| serde_json::from_str::<Entry>(line).ok()) {
        match out.iter_mut().find(|known| known.id == entry.id) {
            Some(known) if known.ended.is_none() => *known = entry,
            None if entry.cluster == cluster => out.push(entry),
            _ => {}
        }
    }
    // The sort is stable, so entries from the same second keep their log order.
    out.sort_by(|a, b| a.begun.cmp(&b.begun));
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_is_shown_once_and_with_its_end() {
        let entry = |id: &str, begun: &str, ended: Option<&str>| Entry {
            id: id.into(),
            begun: begun.into(),
            cluster: "prod".into(),
            ended: ended.map(str::to_owned),
            ..Entry::default()
        };
        let (first, done) = (entry("a", "2", None), entry("a", "2", Some("3")));
        let (cut, other) = (entry("b", "1", None), Entry { cluster: "test".into(), ..entry("c", "0", None) });
        let zk1 = format!("{}\n{}\nhalf a li", first.to_line(), done.to_line());
        // The connection to zk2 was lost before the command finished.
        let zk2 = format!("{}\n{}\n{}\n", cut.to_line(), first.to_line(), other.to_line());
        assert_eq!(merged([zk1.as_str(), &zk2], "prod"), [cut, done]);
    }
}
