//! Searches a node's log and its rotated files on the host, so that only the matching lines travel.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use flate2::read::MultiGzDecoder;
use jiff::Timestamp;

use super::{BYTES_MAX, in_utc, time_of};
use crate::base::pinned;
use crate::hosts::agent::protocol::LogSearch;

/// What logrotate and logback can compress with, besides gzip.
const OTHER_COMPRESSIONS: [&str; 5] = ["bz2", "lz4", "xz", "zip", "zst"];

/// The newest matching lines, which together have at most `BYTES_MAX` bytes.
#[derive(Default)]
pub(super) struct Matches {
    pub(super) lines: VecDeque<String>,
    bytes: u64,
    /// Whether older matches were dropped.
    pub(super) is_cut: bool,
    /// The rotated files that could not be read, each with the reason.
    pub(super) skipped_files: Vec<String>,
}

impl Matches {
    /// Searches the rotated files of the log at `path`, and then the `current` file, which has this `inode`.
    pub(super) fn find(
        wanted: &LogSearch,
        path: &Path,
        inode: u64,
        current: impl Read,
    ) -> io::Result<Matches> {
        let mut matches = Matches::default();
        for file in rotated_files(path, inode, wanted.since.as_deref())? {
            if let Err(error) = open_rotated(&file).and_then(|content| matches.add(wanted, content)) {
                matches.skipped_files.push(format!("{}: {error}", file.display()));
            }
        }
        matches.add(wanted, current)?;
        Ok(matches)
    }

    fn add(&mut self, wanted: &LogSearch, content: impl Read) -> io::Result<()> {
        // A line without a time goes with the line before it.
        let (mut is_too_old, mut level) = (false, None);
        for line in BufReader::new(content).split(b'\n') {
            let line = line?;
            let line = String::from_utf8_lossy(&line);
            if !wanted.selects(&line, &mut level) {
                continue;
            }
            let line = in_utc(line.trim_end_matches('\r'));
            if let Some((time, since)) = time_of(&line).zip(wanted.since.as_deref()) {
                is_too_old = time < since;
            }
            if !is_too_old {
                self.push(line);
            }
        }
        Ok(())
    }

    fn push(&mut self, line: String) {
        self.bytes += line.len() as u64 + 1;
        self.lines.push_back(line);
        while self.bytes > BYTES_MAX
            && let Some(oldest) = self.lines.pop_front()
        {
            self.bytes -= oldest.len() as u64 + 1;
            self.is_cut = true;
        }
    }
}

/// The files such as `zkctl.log.1` or `zookeeper.log-20261217.gz` that were written after `since`, the oldest first. The current
/// file may have been rotated since it was opened, so its `inode` is left out.
fn rotated_files(log: &Path, inode: u64, since: Option<&str>) -> io::Result<Vec<PathBuf>> {
    let (Some(dir), Some(name)) = (log.parent(), log.file_name()) else { return Ok(Vec::new()) };
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let own_name = entry.file_name();
        let suffix = own_name.as_encoded_bytes().strip_prefix(name.as_encoded_bytes());
        let Some([b'.' | b'-', ..]) = suffix else { continue };
        // The oldest file may just have been deleted.
        let Ok(meta) = entry.metadata() else { continue };
        let written = Timestamp::try_from(meta.modified()?).map_err(io::Error::other)?;
        let is_recent = since.is_none_or(|since| format!("{written:.3}").as_str() >= since);
        if meta.is_file() && meta.ino() != inode && is_recent {
            files.push((written, entry.path()));
        }
    }
    files.sort();
    Ok(files.into_iter().map(|(_, path)| path).collect())
}

fn open_rotated(path: &Path) -> io::Result<Box<dyn Read>> {
    let file = File::open(pinned::open(path)?.path())?;
    match path.extension().and_then(|extension| extension.to_str()) {
        Some("gz") => Ok(Box::new(MultiGzDecoder::new(file))),
        Some(other) if OTHER_COMPRESSIONS.contains(&other) => {
            Err(io::Error::other("only gzip can be decompressed"))
        }
        _ => Ok(Box::new(file)),
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::write::GzEncoder;

    use super::*;
    use crate::hosts::agent::logs::read;
    use crate::hosts::agent::protocol::{LogLevel, LogPart, NodeSpec};

    fn line(hour: u8, text: &str) -> String {
        format!("2026-12-17T{hour}:00:00.000000Z  INFO {text}")
    }

    /// Writes a file whose last change was at this hour.
    fn write(path: &Path, hour: u8, content: &[u8]) {
        let written: Timestamp = format!("2026-12-17T{hour}:00:00Z").parse().unwrap();
        fs::write(path, content).unwrap();
        File::open(path).unwrap().set_modified(written.try_into().unwrap()).unwrap();
    }

    fn search(logs: &Path, since: Option<&str>, text: Option<&str>) -> LogPart {
        let node = NodeSpec { logs: logs.display().to_string(), ..NodeSpec::default() };
        let wanted =
            LogSearch { since: since.map(str::to_owned), word: text.map(str::to_owned), level: None };
        read(&node, None, usize::MAX, Some(&wanted)).unwrap()
    }

    #[test]
    fn a_session_is_found_in_rotated_files_and_at_the_start_of_a_large_one() {
        let logs = crate::base::scratch::dir("search-session");
        let mut packed = GzEncoder::new(Vec::new(), flate2::Compression::fast());
        writeln!(packed, "{}", line(11, "0x7 opens")).unwrap();
        write(&logs.join("zkctl.log.3.xz"), 10, b"");
        write(&logs.join("zkctl.log.2.gz"), 11, &packed.finish().unwrap());
        write(&logs.join("zkctl.log.1"), 12, line(12, "0x7 moves\n").as_bytes());
        let others = (line(14, &"x".repeat(1000)) + "\n").repeat(5000);
        write(
            &logs.join("zkctl.log"),
            14,
            (line(13, "0x7 ends\n") + &others + "0x7 is incomplete").as_bytes(),
        );

        let found = search(&logs, None, Some("0x7"));
        assert_eq!(found.lines, [line(11, "0x7 opens"), line(12, "0x7 moves"), line(13, "0x7 ends")]);
        let skipped = format!("{}/zkctl.log.3.xz: only gzip can be decompressed", logs.display());
        assert_eq!((found.cut, found.skipped_files), (false, Some(vec![skipped])));
        assert!(search(&logs, None, Some(&"x".repeat(1000))).cut);
    }

    #[test]
    fn the_lines_since_a_time_include_rotated_ones() {
        let logs = crate::base::scratch::dir("search-since");
        write(&logs.join("zkctl.log.2.xz"), 10, b"");
        let rotated = [line(11, "old"), "  old trace".into(), line(12, "new"), "  new trace".into()];
        write(&logs.join("zkctl.log.1"), 12, rotated.join("\n").as_bytes());
        write(&logs.join("zkctl.log"), 13, line(13, "newest\n").as_bytes());

        let found = search(&logs, Some("2026-12-17T12:00:00.000"), None);
        assert_eq!(found.lines, [line(12, "new"), "  new trace".into(), line(13, "newest")]);
        assert_eq!(found.skipped_files, Some(Vec::new()));
    }

    #[test]
    fn a_warning_is_found_behind_more_lines_than_are_sent() {
        let warning = line(10, "the disk is low").replace("INFO", "WARN");
        let log = format!("{warning}\n{}", format!("{}\n", line(11, &"x".repeat(1000))).repeat(5000));
        assert!(log.len() as u64 > BYTES_MAX);
        let wanted = LogSearch { level: Some(LogLevel::Warn), ..LogSearch::default() };
        let mut matches = Matches::default();
        matches.add(&wanted, log.as_bytes()).unwrap();
        assert_eq!((Vec::from(matches.lines), matches.is_cut), (vec![warning], false));
    }
}
