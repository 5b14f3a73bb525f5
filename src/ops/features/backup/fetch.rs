//! Copies a database from a host while its server keeps writing to it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::bufread::GzDecoder;

use super::source::{Listed, needed};
use crate::base::support::keyed_lines;
use crate::hosts::agent::free_at;
use crate::hosts::transport::Command;
use crate::inventory::{Connection, Node};
use crate::runner::job::Job;
use zkctl_proto::format::files::parse;
use zkctl_proto::format::txn_log::{HEADER_LEN, RECORD_OVERHEAD};
use zkctl_proto::jute::Reader;
use zkctl_proto::wire::txn::TxnHeader;
use zkctl_proto::zxid::Epoch;

/// Timeout for copying one file.
const FILE_COPY_TIMEOUT: Duration = Duration::from_secs(6 * 3600);

const READ: &str = include_str!("fetch/read.sh");
const LIST: &str = include_str!("fetch/list.sh");

/// Where a log has the header of its first txn. One byte of a record's overhead is at its end.
const FIRST_TXN: usize = HEADER_LEN + RECORD_OVERHEAD - 1;

/// The time of the first txn of each log, by the log's name. A log that has no txn yet is left out.
pub(super) type Starts = BTreeMap<String, i64>;

/// The database files on a host.
#[derive(Debug, Default, PartialEq, Eq)]
struct Listing {
    files: Vec<Listed>,
    /// Epoch files with their texts.
    epochs: Vec<(String, String)>,
}

impl Listing {
    async fn of(job: &Job<'_>, node: &Node) -> Result<Listing, String> {
        let command = Command::host_script(LIST, [&node.paths.data, &node.paths.txlog]);
        Ok(Listing::read(&job.fleet.run(&job.ensemble, node, command).await?.into_text()?))
    }

    fn read(text: &str) -> Listing {
        let mut out = Listing::default();
        for (key, value) in keyed_lines(text) {
            if matches!(key, "acceptedEpoch" | "currentEpoch") && !value.trim().is_empty() {
                out.epochs.push((key.into(), value.trim().into()));
            }
            let mut words = value.splitn(3, ' ');
            if key == "file"
                && let (Some(bytes), Some(end), Some(path)) = (words.next(), words.next(), words.next())
                && let (Ok(bytes), Ok(end)) = (bytes.parse(), STANDARD.decode(end))
            {
                out.files.push(Listed { path: path.into(), bytes, end });
            }
        }
        out
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Fetched {
    /// All files were copied. Holds the last epoch that the server has accepted.
    All(Epoch),
    /// A file could not be copied, perhaps because the server has deleted it meanwhile.
    Changed(String),
    /// No snapshot is left after skipping.
    NoSnapshot,
    /// The directory for the copy has too little free space.
    NoRoom(String),
}

/// Copies a node's database to `stage/version-2`, ignoring the `skipped` newest snapshots. A snapshot that an earlier attempt
/// copied is reused. Fails if the host's files cannot be listed.
pub(crate) async fn fetch(
    job: &Job<'_>,
    node: &Node,
    (stage, skipped): (&Path, usize),
    tell: impl Fn(String),
) -> Result<Fetched, String> {
    let listing = Listing::of(job, node).await?;
    let wanted = needed(&listing.files, skipped);
    let Some(snapshot) = wanted.first().copied() else { return Ok(Fetched::NoSnapshot) };
    let dir = stage.join("version-2");
    let failed = |e: io::Error| format!("writing to {}: {e}", dir.display());
    clear(&dir, snapshot.name()).map_err(failed)?;
    let bytes: u64 = wanted.iter().map(|file| file.bytes).sum();
    let missing = wanted.iter().filter(|file| !dir.join(file.name()).exists());
    let needed: u64 = missing.map(|file| file.bytes).sum();
    if let Some(free) = free_at(&dir).filter(|free| *free < needed) {
        let (free, needed) = (free >> 20, (needed >> 20) + 1);
        return Ok(Fetched::NoRoom(format!(
            "{} has {free} MB free, but the server's files need {needed} MB",
            stage.display()
        )));
    }
    tell(format!("copying {} files, {} MB in total", wanted.len(), bytes.div_ceil(1_000_000)));
    for file in &wanted {
        let to = dir.join(file.name());
        if !to.exists()
            && let Err(why) = copy(job, node, file, to).await
        {
            return Ok(Fetched::Changed(why));
        }
    }
    for (name, text) in &listing.epochs {
        fs::write(dir.join(name), text).map_err(failed)?;
    }
    let epochs = listing.epochs.iter().filter_map(|(_, text)| text.parse().ok());
    Ok(Fetched::All(Epoch(epochs.max().unwrap_or(0))))
}

/// Creates or empties a directory, keeping only this snapshot.
fn clear(dir: &Path, snapshot: &str) -> io::Result<()> {
    fs::create_dir_all(dir)?;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_name() != snapshot {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// The snapshots and txn logs of a node.
pub(crate) async fn list(job: &Job<'_>, node: &Node) -> Result<Vec<Listed>, String> {
    Ok(Listing::of(job, node).await?.files)
}

/// Asks a host when its txn logs begin, without copying them.
pub(super) async fn starts(job: &Job<'_>, node: &Node) -> Result<Starts, String> {
    let bytes = (FIRST_TXN + TxnHeader::LEN).to_string();
    let command = Command::host_script(include_str!("fetch/heads.sh"), [&node.paths.txlog, &bytes]);
    let text = job.fleet.run(&job.ensemble, node, command).await?.into_text()?;
    Ok(keyed_lines(&text).filter(|(key, _)| *key == "head").filter_map(|(_, line)| start_of(line)).collect())
}

fn start_of(line: &str) -> Option<(String, i64)> {
    let (head, name) = line.split_once(' ')?;
    let head = STANDARD.decode(head).ok()?;
    let header = TxnHeader::read(&mut Reader::new(head.get(FIRST_TXN..)?)).ok()?;
    (header.zxid >= parse(name, "log")? && header.time > 0).then(|| (name.into(), header.time))
}

/// Copies a snapshot or txn log to this machine.
pub(crate) async fn copy(job: &Job<'_>, node: &Node, file: &Listed, to: PathBuf) -> Result<(), String> {
    let mut part = to.clone().into_os_string();
    part.push(".part");
    let part = PathBuf::from(part);
    let encoding = if job.ensemble.connection == Connection::Local { "plain" } else { "gzip" };
    let log_bytes = parse(file.name(), "log").map_or(0, |_| file.bytes).to_string();
    let command = Command::host_script(READ, [file.path.as_str(), encoding, &log_bytes])
        .timeout(FILE_COPY_TIMEOUT)
        .output_to(part.clone());
    job.fleet
        .run(&job.ensemble, node, command)
        .await?
        .into_text()
        .map_err(|why| format!("{}: {why}", file.path))?;
    let path = file.path.clone();
    let expanded = tokio::task::spawn_blocking(move || expand(&part, &to)).await;
    expanded.map_err(|e| e.to_string())?.map_err(|e| format!("{path}: {e}"))
}

/// Decodes the output of `fetch/read.sh` into the original file.
fn expand(part: &Path, to: &Path) -> io::Result<()> {
    let mut from = BufReader::with_capacity(1 << 18, File::open(part)?);
    let mut line = Vec::new();
    let is_compressed = loop {
        line.clear();
        if from.by_ref().take(1 << 16).read_until(b'\n', &mut line)? == 0 {
            return Err(io::Error::other("the host sent no file"));
        }
        if line.ends_with(b"zkctl-file gzip\n") {
            break true;
        } else if line.ends_with(b"zkctl-file plain\n") {
            break false;
        }
    };
    let mut file = File::create(to)?;
    let copied = match is_compressed {
        true => io::copy(&mut GzDecoder::new(from), &mut file),
        false => io::copy(&mut from, &mut file),
    };
    copied.inspect_err(|_| drop(fs::remove_file(to)))?;
    fs::remove_file(part)
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::format::files::SnapshotName;

    #[test]
    fn a_host_shows_as_much_of_a_snapshot_s_end_as_is_needed() {
        assert!(LIST.contains(&format!("tail -c {} ", SnapshotName::COMPLETE_LEN)));
    }

    #[test]
    fn what_a_host_lists_is_read_and_what_has_gone_is_left_out() {
        let text = "Welcome to file server 7\nacceptedEpoch 5\ncurrentEpoch \nfile 12 AAAAAS8= /a b/version-2/snapshot.5\nfile  AAAA /x\n";
        let listing = Listing::read(text);
        let file =
            Listed { path: "/a b/version-2/snapshot.5".into(), bytes: 12, end: b"\0\0\0\x01/".to_vec() };
        assert_eq!(
            listing,
            Listing { files: vec![file], epochs: vec![("acceptedEpoch".into(), "5".into())] }
        );
    }

    #[test]
    fn a_host_lists_the_size_of_a_log_without_wc() {
        let dir = crate::base::scratch::dir("list");
        fs::create_dir(dir.join("version-2")).unwrap();
        fs::write(dir.join("version-2/log.1"), [0; 100]).unwrap();
        let list = Command::host_scripts(&["wc() { :; }\n", LIST], [dir.to_str().unwrap(); 2]);
        let listing = Listing::read(&crate::hosts::transport::run_here(&list).into_text().unwrap());
        assert_eq!(Vec::from_iter(listing.files.iter().map(|file| file.bytes)), [100]);
    }

    #[test]
    fn the_head_of_a_log_tells_when_it_begins() {
        let log = include_bytes!("../../../../tests/fixtures/golden/log.200000001");
        let mut times = Vec::new();
        crate::features::files::txn_log_file::read(log, |txn| times.push(txn.header.time)).unwrap();
        let start = |head: &[u8]| start_of(&format!("{} log.200000001", STANDARD.encode(head)));
        assert_eq!(start(&log[..FIRST_TXN + TxnHeader::LEN]), Some(("log.200000001".into(), times[0])));
        assert_eq!([start(&log[..HEADER_LEN]), start(&[0; FIRST_TXN + TxnHeader::LEN])], [None, None]);
    }

    #[test]
    fn a_host_sends_all_of_a_log_but_the_zeros_at_its_end() {
        let dir = crate::base::scratch::dir("read");
        let (log, part, to, zeros) = (dir.join("log.5"), dir.join("part"), dir.join("to"), vec![0; 3 << 20]);
        let content = [b"ZKLG", &zeros[..], b"B", &zeros].concat();
        fs::write(&log, &content).unwrap();
        let send = |file: &Path, encoding: &str, log_bytes: usize| {
            let words =
                Command::host_script(READ, [file.to_str().unwrap(), encoding, &log_bytes.to_string()]).words;
            std::process::Command::new(&words[0]).args(&words[1..]).output().unwrap()
        };
        for encoding in ["plain", "gzip"] {
            for (log_bytes, len) in [(content.len(), 4 << 20), (0, content.len())] {
                let sent = send(&log, encoding, log_bytes);
                fs::write(&part, sent.stdout).unwrap();
                expand(&part, &to).unwrap();
                assert!(
                    sent.status.success() && fs::read(&to).unwrap() == content[..len],
                    "{encoding} {log_bytes}"
                );
                assert!(!send(&dir, encoding, log_bytes).status.success(), "a directory cannot be read");
            }
        }
    }

    #[test]
    fn a_log_is_sent_whole_if_the_search_for_its_end_fails() {
        let dir = crate::base::scratch::dir("read-whole");
        let (log, content) = (dir.join("log.5"), vec![7; 3 << 20]);
        fs::write(&log, &content).unwrap();
        for command in ["tail", "tr", "wc"] {
            let script = [&format!("{command}() {{ return 1; }}\n"), READ];
            let values = [log.to_str().unwrap(), "plain", &content.len().to_string()];
            let words = Command::host_scripts(&script, values).words;
            let sent = std::process::Command::new(&words[0]).args(&words[1..]).output().unwrap();
            assert!(sent.stdout.ends_with(&content), "without {command}: {} bytes", sent.stdout.len());
        }
    }

    #[test]
    fn a_file_arrives_as_it_was_whatever_comes_before_it() {
        let dir = crate::base::scratch::dir("expand");
        let (part, to) = (dir.join("part"), dir.join("to"));
        for (sent, expected) in [
            (&b"zkctl-file plain\nabc\n"[..], Some(&b"abc\n"[..])),
            (b"Last login: never\nno newline zkctl-file plain\n", Some(b"")),
            (b"zkctl-file gzip\nno gzip", None),
            (b"sh: not found\n", None),
        ] {
            fs::write(&part, sent).unwrap();
            assert_eq!(expand(&part, &to).is_ok(), expected.is_some(), "{}", sent.escape_ascii());
            assert_eq!(fs::read(&to).ok().as_deref(), expected);
            let _ = fs::remove_file(&to);
        }
    }
}
