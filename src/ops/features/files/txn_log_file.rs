//! `zkctl txnlog`: reads and verifies a txn log file, and truncates a corrupt one.
//!
//! A server that can resynchronize from other servers needs no repair: it recovers by itself.

use super::window::Window;
use crate::base::durable::{self, Access, PendingFile};
use crate::base::support::names_in;
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use thiserror::Error as ThisError;
use zkctl_proto::format::files::{SnapshotName, UNTRUSTED, all, parse};
use zkctl_proto::format::txn_log::{
    End, EndKind, Follows, HEADER_LEN, Records, Step, is_zero, read_header, step,
};
use zkctl_proto::jute::Error;
use zkctl_proto::optional_calls::if_supported;
use zkctl_proto::wire::txn::{TxnHeader, TxnRecord};
use zkctl_proto::zxid::Zxid;

/// Calls `each` for every txn of a log file, and returns where and why its records end.
pub fn read<'a>(bytes: &'a [u8], mut each: impl FnMut(TxnRecord<'a>)) -> Result<End, Error> {
    read_header(bytes)?;
    let mut records = Records::new(&bytes[HEADER_LEN..], HEADER_LEN as u64);
    for (_, body) in records.by_ref() {
        each(TxnRecord::decode(body)?);
    }
    Ok(records.end().unwrap_or(End {
        offset: bytes.len() as u64,
        kind: EndKind::Clean,
        follows: Follows::Nothing,
    }))
}

/// Like `read`, for a file of any size. The outer error is the file system's. `Follows::Bytes` may stand for a valid record.
pub fn scan(file: &Path, mut each: impl FnMut(TxnRecord<'_>)) -> io::Result<Result<End, Error>> {
    let mut window = Window::new(File::open(file)?);
    window.extend(HEADER_LEN)?;
    if let Err(error) = read_header(window.bytes()) {
        return Ok(Err(error));
    }
    window.consume(HEADER_LEN);
    let mut offset = HEADER_LEN as u64;
    let mut end = loop {
        match step(window.bytes(), offset, window.has_ended()) {
            Step::Record { body, used, .. } => {
                match TxnRecord::decode(body) {
                    Ok(record) => each(record),
                    Err(error) => return Ok(Err(error)),
                }
                window.consume(used);
                offset += used as u64;
            }
            Step::More(missing) => window.extend(missing)?,
            Step::End(end) => break end,
        }
    };
    while end.follows == Follows::Nothing && !window.has_ended() {
        window.consume(window.bytes().len());
        window.extend(0)?;
        if !is_zero(window.bytes()) {
            let kind = if end.is_clean() { EndKind::Hole } else { end.kind };
            end = End { kind, follows: Follows::Bytes, ..end };
        }
    }
    Ok(Ok(end))
}

/// Describes the corruption at which the records end; `None` if the log ends cleanly.
pub fn damage(end: &End) -> Option<String> {
    let what = match end.kind {
        EndKind::Clean => return None,
        EndKind::ShortHead | EndKind::ShortBody { .. } => "the file ends within a record".to_owned(),
        EndKind::BadLength { len } => format!("a record has the length {len}"),
        EndKind::Hole => "there are zeros in place of a record".to_owned(),
        EndKind::NoEndByte { .. } => "a record has no valid end marker".to_owned(),
        EndKind::Checksum { found, computed, .. } => {
            format!("a record has the checksum {computed:#x} instead of {found:#x}")
        }
    };
    Some(format!("corrupt at byte {}: {what}", end.offset))
}

/// Why a log file was not repaired.
#[derive(Debug, ThisError)]
pub enum RepairError {
    #[error("{}: {error}", path.display())]
    Io { path: PathBuf, error: io::Error },
    #[error("{0} is not a log file: {1}")]
    NoLog(String, Error),
    #[error("{0} is intact: there is nothing to repair")]
    Whole(String),
    #[error("a server uses {0}; stop it first")]
    InUse(String),
    #[error(
        "{0} follows this log, and a repair would leave a gap in the txns between the two logs; move the later logs away first"
    )]
    NotLast(String),
    #[error(
        "there are no snapshots in this log's directory, so dataDir is elsewhere; specify dataDir with --data-dir DIR"
    )]
    NoDataDir,
}

#[derive(Debug)]
pub struct Repaired {
    /// The last txn that is left in the file, if there is one.
    pub last: Option<Zxid>,
    /// Where the original file is now.
    pub original: PathBuf,
    /// The marker file that keeps a server from voting with this database.
    pub mark: PathBuf,
}

fn at<T>(path: &Path, result: io::Result<T>) -> Result<T, RepairError> {
    result.map_err(|error| RepairError::Io { path: path.to_owned(), error })
}

/// Truncates a corrupt log after its last valid record, and keeps the original under another name. The database is
/// first marked as incomplete: no server votes or serves with it until an operator accepts the loss or a leader
/// replaces it.
pub fn repair(log: &Path, data_dir: Option<&Path>) -> Result<Repaired, RepairError> {
    let name = log.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let mut last = None;
    let end = at(log, scan(log, |txn| last = Some(txn.header.zxid)))?
        .map_err(|e| RepairError::NoLog(name.clone(), e))?;
    let Some(damage) = damage(&end) else { return Err(RepairError::Whole(name)) };
    let parent = durable::directory(log);
    let files = at(parent, names_in(parent))?;
    let _lock = lock(parent)?;
    if let Some(this) = parse(&name, "log")
        && let Some(later) = all(&files, "log").into_iter().find(|first| *first > this)
    {
        return Err(RepairError::NotLast(format!("log.{:x}", later.0)));
    }
    let data = match data_dir {
        Some(dir) if dir.ends_with("version-2") => dir.to_owned(),
        Some(dir) => dir.join("version-2"),
        None if SnapshotName::all(&files).is_empty() => return Err(RepairError::NoDataDir),
        None => parent.to_owned(),
    };
    let mark = data.join(UNTRUSTED);
    let reason = format!("{name} was {damage}, and `zkctl txnlog repair` has truncated it there\n");
    // The server may run as another user than the operator.
    let like = at(log, fs::metadata(log))?;
    at(&mark, durable::replace(&mark, reason, Access::Like(&like)))?;
    let new = at(log, PendingFile::with(log, b"", Access::Like(&like)))?;
    at(log, File::open(log).and_then(|old| io::copy(&mut old.take(end.offset), &mut new.file())))?;
    at(log, durable::sync(new.file()))?;
    let original = parent.join(format!("zkctl.damaged.{name}"));
    at(log, fs::rename(log, &original))?;
    at(log, new.replace())?;
    // This file records how far the log was synced, which no longer holds.
    let synced = parent.join("zkctl.durable");
    match fs::remove_file(&synced) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => return at(&synced, Err(e)),
        _ => {}
    }
    at(parent, durable::sync_dir(parent))?;
    Ok(Repaired { last, original, mark })
}

/// Takes the lock that a running zkctl server holds on its directory. `None` if the lock file cannot be opened.
fn lock(dir: &Path) -> Result<Option<File>, RepairError> {
    let path = dir.join("zkctl.lock");
    let Ok(file) = File::open(&path) else { return Ok(None) };
    match if_supported(flock(&file, FlockOperation::NonBlockingLockExclusive).map_err(io::Error::from)) {
        Ok(()) => Ok(Some(file)),
        Err(_) => Err(RepairError::InUse(dir.display().to_string())),
    }
}

/// Formats a txn's time, zxid, session and cxid.
pub fn describe_header(header: &TxnHeader) -> String {
    let time = zkctl_proto::time::rfc3339(u64::try_from(header.time / 1000).unwrap_or(0));
    format!("{time} {} session {:#x} cxid {}", header.zxid, header.session.0, header.cxid)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

    #[test]
    fn a_long_log_ends_in_a_file_as_it_does_in_memory() {
        let dir = crate::base::scratch::dir("scan");
        let golden = include_bytes!("../../../../tests/fixtures/golden/log.200000001");
        let long = [&golden[..HEADER_LEN], &golden[HEADER_LEN..].repeat((3 << 20) / golden.len())].concat();
        let mut changed = long.clone();
        *changed.last_mut().unwrap() ^= 1;
        let zeros = vec![0; 3 << 20];
        for records in [&long[..], &long[..long.len() - 5], &changed] {
            for rest in [&[][..], &zeros, &[&zeros[..], b"x"].concat()] {
                let (file, bytes, mut counts) = (dir.join("log.1"), [records, rest].concat(), (0, 0));
                fs::write(&file, &bytes).unwrap();
                assert_eq!(scan(&file, |_| counts.0 += 1).unwrap(), read(&bytes, |_| counts.1 += 1));
                assert!(counts.0 == counts.1 && counts.0 > 10_000, "{counts:?}");
            }
        }
    }

    #[test]
    fn a_cut_log_keeps_its_permissions() {
        let dir = crate::base::scratch::dir("repair");
        fs::write(dir.join("snapshot.0"), b"").unwrap();
        let whole = include_bytes!("../../../../tests/fixtures/golden/log.200000001");
        let log = dir.join("log.200000001");
        fs::write(&log, [whole.as_slice(), b"half a"].concat()).unwrap();
        fs::set_permissions(&log, fs::Permissions::from_mode(0o600)).unwrap();
        let repaired = repair(&log, None).unwrap();
        assert_eq!(repaired.last, Some(Zxid(0x2_0000_0008)));
        assert_eq!(fs::read(&log).unwrap(), whole);
        for file in [&log, &repaired.mark] {
            assert_eq!(fs::metadata(file).unwrap().mode() & 0o777, 0o600, "{}", file.display());
        }
    }
}
