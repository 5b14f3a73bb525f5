//! Compares what a command prints with what the manual shows, apart from the values that differ between runs.

use crate::examples::fits;
use std::fmt;
use std::net::IpAddr;

/// The client ports that the manual shows. A server's quorum and election ports follow its client port.
pub const PORTS: [u16; 3] = [2181, 2281, 2381];
/// How the lines begin that the manual leaves out. Only a test's build or a slow machine causes the last two.
const OMITTED: [&str; 3] =
    ["inventory: ", "warning: the servers get an unoptimized build", "waiting for an answer from "];

/// A line without the padding of its columns, whose widths vary.
fn unpadded(line: &str) -> String {
    line.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// A line of the output of `command`, with `…` for what differs between runs: measurements, ports, and which server leads.
fn masked(command: &str, line: &str) -> String {
    let words: Vec<&str> = line.split_whitespace().collect();
    let is_number = |word: &str| word.starts_with(|c: char| c.is_ascii_digit());
    let is_top = command.starts_with("zkctl top");
    if is_top && words.first().is_some_and(|word| is_number(word)) {
        return "…".into();
    }
    let is_status_row = words.get(2).is_some_and(|host| host.parse::<IpAddr>().is_ok());
    let is_backup = command.starts_with("zkctl backup");
    let varies = |at: usize, word: &str| {
        (is_number(word) && (is_top || is_backup || (is_status_row && at > 2)))
            || (command == "zkctl recover" && is_number(word) && at > 0)
            || (is_backup && (word.starts_with("zk") || word.contains(".tar.gz")))
            || (["leader", "follower"].contains(&word) && (is_status_row || words[0] == "Mode:"))
            || (words.get(at + 1) == Some(&"leads;") && !command.starts_with("zkctl lead"))
    };
    let kept: Vec<&str> =
        words.iter().enumerate().map(|(at, word)| if varies(at, word) { "…" } else { word }).collect();
    let ports = PORTS.into_iter().flat_map(|port| port..port + 3);
    ports.fold(kept.join(" "), |line, port| line.replace(&port.to_string(), "…"))
}

/// The output that the manual shows for one command.
pub struct ShownOutput(Vec<String>);

impl ShownOutput {
    pub fn new(command: &str, lines: &[String]) -> ShownOutput {
        let mut expected: Vec<String> = lines.iter().map(|line| masked(command, line)).collect();
        expected.dedup_by(|a, b| a == "…" && b == "…");
        ShownOutput(expected)
    }

    /// The same output with `to` in the place of `from`.
    pub fn replace(self, from: &str, to: &str) -> ShownOutput {
        ShownOutput(self.0.iter().map(|line| line.replace(from, to)).collect())
    }

    /// Whether the command's exit code must not be 0.
    pub fn is_failure(&self) -> bool {
        let starts = ["error: ", "degraded: ", "NO QUORUM: "];
        self.0.iter().any(|line| starts.iter().any(|start| line.starts_with(start)))
    }

    /// `said` has stderr and stdout in the order in which they were written.
    pub fn matches(&self, said: &str) -> bool {
        let is_shown = |line: &&str| !OMITTED.iter().any(|start| line.starts_with(start));
        let found: Vec<String> = said.lines().filter(is_shown).map(unpadded).collect();
        fits(&self.0, &found.iter().map(String::as_str).collect::<Vec<_>>())
    }
}

impl fmt::Display for ShownOutput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join("\n"))
    }
}
