//! Reads a node's log for `zkctl logs`: its last lines, then what is appended.

mod search;

use std::fs;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use self::search::Matches;
use super::protocol::{LogPart, LogPlace, LogSearch, NodeSpec};
use super::{apache, process, state};
use crate::base::pinned;
use crate::engine::is_side_log;

/// Most log bytes in one response.
const BYTES_MAX: u64 = 4 << 20;
/// Most journal lines in one response.
const UNIT_LINES: usize = 10_000;

/// The log after position `from`. Without one, its last `lines` merged with systemd's messages about the unit. With a
/// `search`, these are the last lines that it finds.
pub(super) fn read(
    node: &NodeSpec,
    from: Option<LogPlace>,
    lines: usize,
    search: Option<&LogSearch>,
) -> Result<LogPart, String> {
    let logs = Path::new(&node.logs);
    let own = node.engine.profile().driver.log_file(logs);
    let path = match own.or_else(|| node.is_foreign().then(|| open_log(node)).flatten()) {
        Some(path) => path,
        None if node.is_foreign() && !node.unit.is_empty() => return journal(node, from, lines),
        None => logs.join("zkctl.log"),
    };
    let failed = |e: std::io::Error| format!("reading {}: {e}", path.display());
    let mut file = pinned::open(&path).and_then(|log| fs::File::open(log.path())).map_err(failed)?;
    let meta = file.metadata().map_err(failed)?;
    // After a rotation, read the new file from its start.
    let same = from.filter(|place| place.inode == meta.ino() && place.offset <= meta.len());
    let start = match (from, same) {
        (_, Some(place)) => place.offset,
        (Some(_), None) => 0,
        (None, None) => meta.len().saturating_sub(BYTES_MAX),
    };
    file.seek(SeekFrom::Start(start)).map_err(failed)?;
    let mut bytes = Vec::new();
    (&file).take(BYTES_MAX).read_to_end(&mut bytes).map_err(failed)?;
    // The last line may be incomplete.
    let whole = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |at| at + 1);
    let place = LogPlace { inode: meta.ino(), offset: start + whole as u64 };
    let (mut found, lacks_older, skipped_files) = if let Some(search) = search.filter(|_| from.is_none()) {
        file.rewind().map_err(failed)?;
        let matches = Matches::find(search, &path, place.inode, file.take(place.offset)).map_err(failed)?;
        (Vec::from(matches.lines), matches.is_cut, Some(matches.skipped_files))
    } else {
        let text = String::from_utf8_lossy(&bytes[..whole]);
        (text.lines().map(in_utc).collect(), start > 0, None)
    };
    let cut = from.is_none() && lacks_older && found.len() < lines;
    if from.is_none() {
        found.drain(..found.len().saturating_sub(lines));
        let said = journal_lines(node, lines);
        if !said.is_empty() {
            found.extend(said);
            found = by_time(found);
        }
    }
    Ok(LogPart { lines: found, place, cut, skipped_files })
}

/// The file to which a foreign server logs outside `paths.logs`: one that it has open, or one in which supervisord keeps its output.
fn open_log(node: &NodeSpec) -> Option<PathBuf> {
    let pid = state::running(node)?.pid;
    let name = |path: &PathBuf| path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let is_log = |path: &PathBuf| {
        [".log", ".out"].iter().any(|end| name(path).ends_with(end)) && !is_side_log(&name(path))
    };
    let words = apache::jvm_words(pid);
    let program = words.split('\0').find_map(|word| word.strip_prefix("SUPERVISOR_PROCESS_NAME="));
    let supervised = program.zip(process::parent(pid)).into_iter().flat_map(|(program, parent)| {
        process::open_files(parent).filter(move |path| name(path).starts_with(program))
    });
    let files = process::open_files(pid).chain(supervised).filter(is_log).filter_map(|path| {
        let meta = fs::metadata(&path).ok().filter(|meta| meta.is_file() && meta.len() > 0)?;
        Some((meta.modified().ok()?, path))
    });
    files.max().map(|(_, path)| path)
}

/// The journal of a unit whose server writes no file. The position is the time of the last entry, in microseconds.
fn journal(node: &NodeSpec, from: Option<LogPlace>, lines: usize) -> Result<LogPart, String> {
    let mut command = Command::new("journalctl");
    command.args([
        "--quiet",
        "--no-pager",
        "--all",
        "--output=json",
        if node.user_unit { "--user-unit" } else { "--unit" },
        &node.unit,
    ]);
    let mut last = from.filter(|place| place.inode == 0).map_or(0, |place| place.offset);
    let most = if from.is_some() { UNIT_LINES } else { lines.min(UNIT_LINES) };
    // At least one entry is needed for the position.
    command.args([format!("--lines={}", most.max(1)), format!("--since=@{}", last / 1_000_000)]);
    let output = command
        .output()
        .map_err(|error| format!("{} has no log file, and journalctl failed: {error}", node.logs))?;
    if !output.status.success() {
        return Err(format!(
            "{} has no log file, and journalctl failed: {}",
            node.logs,
            String::from_utf8_lossy(&output.stderr).trim()
        ));
    }
    let (mut found, since) = (Vec::new(), last);
    for entry in serde_json::Deserializer::from_slice(&output.stdout)
        .into_iter::<serde_json::Value>()
        .map_while(Result::ok)
    {
        let at = entry["__REALTIME_TIMESTAMP"].as_str().and_then(|at| at.parse::<u64>().ok()).unwrap_or(0);
        last = last.max(at);
        let time = jiff::Timestamp::from_microsecond(at as i64).unwrap_or_default();
        let line = entry["MESSAGE"].as_str().filter(|_| at > since && most > 0).map(in_utc);
        found.extend(
            line.map(|line| if time_of(&line).is_some() { line } else { format!("{time:.3} {line}") }),
        );
    }
    // journalctl reads the rotated files too.
    let (place, skipped_files) = (LogPlace { inode: 0, offset: last }, Some(Vec::new()));
    Ok(LogPart { lines: found, place, cut: false, skipped_files })
}

/// Converts the local timestamp of an Apache ZooKeeper log line, such as `2026-12-22 09:00:00,123`, to zkctl's UTC format.
fn in_utc(line: &str) -> String {
    let time = line.get(..23).filter(|time| time.as_bytes()[19] == b',').and_then(|time| {
        let time = time.replace(',', ".").parse::<DateTime>().ok()?;
        TimeZone::system().to_timestamp(time).ok()
    });
    time.map_or_else(|| line.to_owned(), |time| format!("{time:.3}{}", &line[23..]))
}

/// The timestamp at the start of a log line.
pub(crate) fn time_of(line: &str) -> Option<&str> {
    line.split(' ').next().filter(|word| word.len() >= 20 && word.ends_with('Z') && word.contains('T'))
}

/// Sorts lines by timestamp. A line without one stays behind its predecessor.
fn by_time(lines: Vec<String>) -> Vec<String> {
    let mut last = String::new();
    let mut lines: Vec<(String, String)> = lines
        .into_iter()
        .map(|line| {
            time_of(&line).into_iter().for_each(|time| time.clone_into(&mut last));
            (last.clone(), line)
        })
        .collect();
    lines.sort_by(|a, b| a.0.cmp(&b.0));
    lines.into_iter().map(|(_, line)| line).collect()
}

/// systemd's own messages about the node's unit, in the server's log format.
fn journal_lines(node: &NodeSpec, lines: usize) -> Vec<String> {
    if node.unit.is_empty() {
        return Vec::new();
    }
    let field = if node.user_unit { "USER_UNIT" } else { "UNIT" };
    let mut command = Command::new("journalctl");
    command.args(["--quiet", "--no-pager", "--utc", "--output=short-iso-precise"]);
    command.arg(format!("--lines={}", lines.min(UNIT_LINES)));
    let output = command.arg(format!("{field}={}", node.unit)).output();
    let text = output.map(|o| String::from_utf8_lossy(&o.stdout).into_owned()).unwrap_or_default();
    let line = |line: &str| {
        let (time, rest) = line.split_once(' ')?;
        let (time, _) = time.split_once('+')?;
        let (_, said) = rest.split_once(": ")?;
        Some(format!("{time}Z  INFO systemd: {said}"))
    };
    text.lines().filter_map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_without_a_time_stay_where_they_are() {
        let line = in_utc("2026-12-22 09:00:00,123 [myid:1] - INFO  begun");
        let time = line.split(' ').next().unwrap();
        assert!(time.parse::<jiff::Timestamp>().is_ok() && time.ends_with(".123Z"), "{line}");
        assert!(line.ends_with("Z [myid:1] - INFO  begun"), "{line}");
        assert_eq!(in_utc("ZooKeeper JMX enabled by default"), "ZooKeeper JMX enabled by default");
        let lines = ["2026-12-22T09:00:02Z b", "  more of it", "2026-12-22T09:00:01Z a"].map(str::to_owned);
        assert_eq!(
            by_time(lines.to_vec()),
            ["2026-12-22T09:00:01Z a", "2026-12-22T09:00:02Z b", "  more of it"]
        );
    }

    #[test]
    fn a_log_is_followed_over_its_rotation() {
        let logs = crate::base::scratch::dir("follow");
        let node = NodeSpec { logs: logs.display().to_string(), ..NodeSpec::default() };
        let file = logs.join("zkctl.log");
        fs::write(&file, "1\n2\n3\nhal").unwrap();
        let part = read(&node, None, 2, None).unwrap();
        assert_eq!(part.lines, ["2", "3"]);
        fs::write(&file, "1\n2\n3\nhalf\n").unwrap();
        let part = read(&node, Some(part.place), 2, None).unwrap();
        assert_eq!(part.lines, ["half"]);
        assert_eq!(read(&node, Some(part.place), 2, None).unwrap().lines, [""; 0]);
        fs::rename(&file, logs.join("zkctl.log.1")).unwrap();
        fs::write(&file, "new\n").unwrap();
        assert_eq!(read(&node, Some(part.place), 2, None).unwrap().lines, ["new"]);
    }
}
