//! The last changes of znodes, from the end of a txn log. Apache's servers write the same log.

use std::collections::{BTreeSet, VecDeque};
use std::io::{self, Read, Seek, SeekFrom};

use serde::{Deserialize, Serialize};

use super::hex;
use zkctl_proto::format::files;
use zkctl_proto::format::txn_log::{Records, find_record};
use zkctl_proto::wire::txn::{CreateKind, Txn, TxnHeader, TxnRecord};

/// Changes that the web UI shows.
pub const CHANGES: usize = 1000;
/// Log files that are read at most, newest first.
const FILES_MAX: usize = 3;
/// Bytes that are read from the end of each.
const TAIL: u64 = 4 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// In milliseconds since 1970.
    pub time: i64,
    /// As `0x...`.
    pub zxid: String,
    /// The session that did it, as `0x...`.
    pub session: String,
    /// `created`, `changed`, `deleted` or `acl`; `ended` is the end of the session that an ephemeral belonged to.
    pub what: String,
    pub path: String,
    /// Whether a deleted znode is known to have been ephemeral, which takes its creation in the part of the log that was read.
    #[serde(default)]
    pub was_ephemeral: bool,
}

impl Change {
    /// The zxid as a number, whose upper half is the epoch.
    pub fn zxid_number(&self) -> u64 {
        u64::from_str_radix(self.zxid.trim_start_matches("0x"), 16).unwrap_or(0)
    }
}

/// For how many txns each txn of `changes` stands: more than 1 if they do not reach back to the zxid `after`, which is `ms` ago.
/// `changes` are what [`last`] has returned for `count`.
pub fn sample_weight(changes: &[Change], count: usize, after: u64, ms: u64) -> f64 {
    let [first, .., last] = changes else { return 1.0 };
    let (oldest, newest) = (first.zxid_number(), last.zxid_number());
    if oldest <= after {
        1.0
    } else if after > 0 && newest >> 32 == after >> 32 {
        // There may be fewer than `count`, since a log is read up to a limit in bytes too.
        (newest - after) as f64 / (newest - oldest + 1) as f64
    } else if changes.len() >= count {
        // Zxids do not tell how many txns an earlier epoch had.
        (ms as f64 / (last.time - first.time).max(1) as f64).max(1.0)
    } else {
        1.0
    }
}

/// The last `count` changes, oldest first. `names` are the files of a log directory. Fails if one cannot be read.
pub fn last<F: Read + Seek>(
    names: &[String],
    count: usize,
    open: impl Fn(&str) -> io::Result<F>,
) -> io::Result<Vec<Change>> {
    let mut all = Vec::new();
    for first in files::all(names, "log").into_iter().rev().take(FILES_MAX) {
        let name = files::log_name(first);
        let read = open(&name).and_then(|mut file| tail(&mut file));
        let (bytes, is_whole) = read.map_err(|e| io::Error::new(e.kind(), format!("{name}: {e}")))?;
        all = [last_of(&bytes, count - all.len()), all].concat();
        if all.len() >= count || !is_whole {
            break;
        }
    }
    Ok(all)
}

/// The records at the end of a log file, and whether they are all it has. Servers reserve space, which is zero.
fn tail(file: &mut (impl Read + Seek)) -> io::Result<(Vec<u8>, bool)> {
    let mut end = file.seek(SeekFrom::End(0))?;
    let mut before = |end: u64| {
        let start = end.saturating_sub(TAIL);
        let mut bytes = vec![0; (end - start) as usize];
        file.seek(SeekFrom::Start(start))?;
        file.read_exact(&mut bytes).map(|()| (start, bytes))
    };
    let (start, bytes) = loop {
        let (start, bytes) = before(end)?;
        match last_used(&bytes) {
            Some(last) => break before(start + last as u64 + 1)?,
            None if start == 0 => break (start, bytes),
            None => end = start,
        }
    };
    let from = find_record(&bytes).unwrap_or(bytes.len());
    Ok((bytes[from..].to_vec(), start == 0))
}

/// Where the last byte is that is not zero. Whole blocks are compared first: most of a new log file is zero.
fn last_used(bytes: &[u8]) -> Option<usize> {
    const ZEROS: [u8; 4096] = [0; 4096];
    let block = bytes.chunks(ZEROS.len()).rposition(|block| *block != ZEROS[..block.len()])? * ZEROS.len();
    let end = bytes.len().min(block + ZEROS.len());
    bytes[block..end].iter().rposition(|byte| *byte != 0).map(|at| block + at)
}

/// The last changes in these records.
fn last_of(bytes: &[u8], count: usize) -> Vec<Change> {
    let (mut last, mut ephemerals) = (VecDeque::new(), BTreeSet::new());
    // The server may be writing the last record. Those before it are whole.
    for record in Records::new(bytes, 0).filter_map(|(_, body)| TxnRecord::decode(body).ok()) {
        put(&record.header, &record.txn, &mut ephemerals, &mut last);
        last.drain(..last.len().saturating_sub(count));
    }
    last.into()
}

/// Adds the changes of a txn. `zkctl status` leaves some that only check something. `ephemerals` has the paths of the ephemeral
/// znodes that earlier txns have created and not deleted.
fn put<'a>(
    header: &TxnHeader,
    txn: &Txn<'a>,
    ephemerals: &mut BTreeSet<&'a str>,
    out: &mut VecDeque<Change>,
) {
    let change = |what: &str, path: &str| Change {
        time: header.time,
        zxid: hex(header.zxid.wire()),
        session: hex(header.session.0),
        what: what.to_owned(),
        path: path.to_owned(),
        was_ephemeral: false,
    };
    match txn {
        Txn::Create(create) => {
            if create.kind == (CreateKind::Plain { ephemeral: true }) {
                ephemerals.insert(create.path);
            } else {
                ephemerals.remove(create.path);
            }
            out.push_back(change("created", create.path));
        }
        Txn::Delete { path } => {
            out.push_back(Change { was_ephemeral: ephemerals.remove(path), ..change("deleted", path) });
        }
        Txn::SetData { path, .. } => out.push_back(change("changed", path)),
        Txn::SetAcl { path, .. } => out.push_back(change("acl", path)),
        Txn::CloseSession { paths: Some(paths) } => {
            out.extend(paths.iter().map(|path| Change { was_ephemeral: true, ..change("ended", path) }));
        }
        Txn::Multi(multi) if multi.failed() => {}
        Txn::Multi(multi) => multi.iter().for_each(|(_, txn)| put(header, &txn, ephemerals, out)),
        Txn::Check { .. }
        | Txn::CreateSession { .. }
        | Txn::CloseSession { paths: None }
        | Txn::Error { .. } => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Cursor;

    #[test]
    fn the_last_changes_of_a_log_are_told() {
        let log = include_bytes!("../../tests/fixtures/golden/log.100000001");
        let file = Cursor::new([log.as_slice(), &vec![0; 2 * TAIL as usize]].concat());
        assert!(tail(&mut file.clone()).unwrap().1);
        let last = |count| last(&["log.100000001".into()], count, |_| Ok(file.clone())).unwrap();
        let all = last(1000);
        assert!(all.len() > 3);
        assert_eq!(last(3), all[all.len() - 3..]);
        assert!(all.iter().all(|change| change.path.starts_with('/') && change.zxid.starts_with("0x1")));
        assert!(["created", "changed", "deleted"].iter().all(|what| all.iter().any(|c| c.what == *what)));
    }

    #[test]
    fn a_sample_is_weighted_by_zxids_within_an_epoch_and_by_time_across_epochs() {
        let change = |(zxid, time): (u64, i64)| Change {
            time,
            zxid: format!("{zxid:#x}"),
            session: "0x1".into(),
            what: "changed".into(),
            path: "/a".into(),
            was_ephemeral: false,
        };
        let weight = |first, last, count, after| {
            sample_weight(&[(first, 0), (last, 250)].map(change), count, after, 1000)
        };
        let (old, new) = (1 << 32, 2 << 32);
        assert_eq!([39, 38, 20].map(|after| weight(old + 39, old + 40, 5, old + after)), [1.0, 1.0, 10.0]);
        assert_eq!([old + 39, new + 39].map(|first| weight(first, new + 40, 2, old + 20)), [4.0, 4.0]);
        // The whole log of a new ensemble.
        assert_eq!(weight(old + 39, old + 40, 5, 0), 1.0);
    }
}
