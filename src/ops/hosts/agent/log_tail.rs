//! The last lines of a server's log, for the message about a start that has failed.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::protocol::NodeSpec;

/// Most bytes that are taken from the end of a log.
const TAIL_BYTES_MAX: usize = 64 << 10;

/// The last lines of the node's newest log file, which may be the console output.
pub(super) fn last_lines(node: &NodeSpec, lines: usize) -> Vec<String> {
    lines_after(node, &HashMap::new(), lines)
}

/// The current sizes of the node's log files.
pub(super) fn log_ends(node: &NodeSpec) -> HashMap<PathBuf, u64> {
    log_files(node).into_iter().map(|file| (file.path, file.bytes)).collect()
}

/// The last lines that were appended to the newest log file since `ends`.
pub(super) fn lines_after(node: &NodeSpec, ends: &HashMap<PathBuf, u64>, lines: usize) -> Vec<String> {
    let grown = |file: &LogFile| ends.get(&file.path).is_none_or(|end| *end != file.bytes);
    let Some(newest) = log_files(node).into_iter().rfind(grown) else { return Vec::new() };
    lines_of(&newest.path, ends.get(&newest.path).copied().unwrap_or(0), lines)
}

/// The last lines that were appended to a file since it had the length `end`.
pub(super) fn lines_of(file: &Path, end: u64, lines: usize) -> Vec<String> {
    let bytes = fs::read(file).unwrap_or_default();
    // A file that has shrunk was rotated.
    let before = if end > bytes.len() as u64 { 0 } else { end as usize };
    let tail = &bytes[before.max(bytes.len().saturating_sub(TAIL_BYTES_MAX))..];
    let text = String::from_utf8_lossy(tail);
    let all: Vec<&str> = text.lines().collect();
    all[all.len().saturating_sub(lines)..].iter().map(|l| (*l).to_owned()).collect()
}

/// Ordered by modification time. The console log wins a tie: file times are coarse, and it has a dying process's last output.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LogFile {
    written: std::time::SystemTime,
    is_console: bool,
    path: PathBuf,
    bytes: u64,
}

fn log_files(node: &NodeSpec) -> Vec<LogFile> {
    let entries_of = |dir: &str| fs::read_dir(dir).into_iter().flatten().flatten();
    // The server's output goes there if an untrusted user's link leads to `logs`.
    let in_run = entries_of(&format!("{}/run", node.dir)).filter(|entry| entry.file_name() == "console.log");
    let entries = entries_of(&node.logs).chain(in_run);
    let mut files: Vec<LogFile> = entries
        .filter_map(|entry| {
            let meta = entry.metadata().ok()?;
            let (written, is_console) = (meta.modified().ok()?, entry.file_name() == "console.log");
            let file = LogFile { written, is_console, path: entry.path(), bytes: meta.len() };
            (meta.is_file() && meta.len() > 0).then_some(file)
        })
        .collect();
    files.sort();
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lines_of_this_start_are_shown() {
        let logs = crate::base::scratch::dir("lines");
        let node = NodeSpec { logs: logs.display().to_string(), ..NodeSpec::default() };
        fs::write(logs.join("zkctl.log"), "an earlier start\n").unwrap();
        let ends = log_ends(&node);
        assert_eq!(lines_after(&node, &ends, 10), [""; 0]);
        fs::write(logs.join("zkctl.log"), "an earlier start\nthis start\n").unwrap();
        assert_eq!(lines_after(&node, &ends, 10), ["this start"]);
        assert_eq!(last_lines(&node, 10), ["an earlier start", "this start"]);
        // The file was rotated.
        fs::write(logs.join("zkctl.log"), "a new file\n").unwrap();
        assert_eq!(lines_after(&node, &ends, 10), ["a new file"]);
    }
}
