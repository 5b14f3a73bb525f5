//! The last changes of znodes, from the end of a txn log. Apache's servers write the same log.

use std::collections::{BTreeMap, VecDeque};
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
    /// Whether a deleted znode was ephemeral. Only its creation tells, so this is unknown if that is not in the part of the log that
    /// was read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub was_ephemeral: Option<bool>,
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
    let mut all: Vec<Change> = Vec::new();
    for first in files::all(names, "log").into_iter().rev().take(FILES_MAX) {
        let name = files::log_name(first);
        let read = open(&name).and_then(|mut file| tail(&mut file));
        let (bytes, is_whole) = read.map_err(|e| io::Error::new(e.kind(), format!("{name}: {e}")))?;
        let (earlier, created) = last_of(&bytes, count - all.len());
        for change in
            all.iter_mut().filter(|change| change.what == "deleted" && change.was_ephemeral.is_none())
        {
            change.was_ephemeral = created.get(change.path.as_str()).copied();
        }
        all = [earlier, all].concat();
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

/// The paths of the znodes that txns have created and not deleted, and whether each is ephemeral.
type CreatedZnodes<'a> = BTreeMap<&'a str, bool>;

/// The last changes in these records, and the znodes that all of the records have created.
fn last_of(bytes: &[u8], count: usize) -> (Vec<Change>, CreatedZnodes<'_>) {
    let (mut last, mut created) = (VecDeque::new(), CreatedZnodes::new());
    // The server may be writing the last record. Those before it are whole.
    for record in Records::new(bytes, 0).filter_map(|(_, body)| TxnRecord::decode(body).ok()) {
        put(&record.header, &record.txn, &mut created, &mut last);
        last.drain(..last.len().saturating_sub(count));
    }
    (last.into(), created)
}

/// Adds the changes of a txn. `zkctl status` leaves some that only check something.
fn put<'a>(header: &TxnHeader, txn: &Txn<'a>, created: &mut CreatedZnodes<'a>, out: &mut VecDeque<Change>) {
    let change = |what: &str, path: &str| Change {
        time: header.time,
        zxid: hex(header.zxid.wire()),
        session: hex(header.session.0),
        what: what.to_owned(),
        path: path.to_owned(),
        was_ephemeral: None,
    };
    match txn {
        Txn::Create(create) => {
            created.insert(create.path, create.kind == CreateKind::Plain { ephemeral: true });
            out.push_back(change("created", create.path));
        }
        Txn::Delete { path } => {
            out.push_back(Change { was_ephemeral: created.remove(path), ..change("deleted", path) });
        }
        Txn::SetData { path, .. } => out.push_back(change("changed", path)),
        Txn::SetAcl { path, .. } => out.push_back(change("acl", path)),
        Txn::CloseSession { paths: Some(paths) } => {
            out.extend(
                paths.iter().map(|path| Change { was_ephemeral: Some(true), ..change("ended", path) }),
            );
        }
        Txn::Multi(multi) if multi.failed() => {}
        Txn::Multi(multi) => multi.iter().for_each(|(_, txn)| put(header, &txn, created, out)),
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
    use zkctl_proto::format::txn_log::{write_header, write_record};
    use zkctl_proto::ids::SessionId;
    use zkctl_proto::wire::acl::AclList;
    use zkctl_proto::wire::opcode::OpCode;
    use zkctl_proto::wire::txn::CreateTxn;
    use zkctl_proto::zxid::Zxid;

    /// A log file whose txns count from the zxid `first`.
    fn log_of(first: i64, txns: &[(OpCode, Txn<'_>)]) -> Cursor<Vec<u8>> {
        let mut log = Vec::new();
        write_header(&mut log, 0);
        for (zxid, &(op, txn)) in (first..).zip(txns) {
            let zxid = Zxid::from_wire(zxid).unwrap();
            let header = TxnHeader { session: SessionId(1), cxid: 1, zxid, time: 1, op };
            let mut body = Vec::new();
            TxnRecord { header, txn, digest: None }.encode(&mut body);
            write_record(&mut log, &body);
        }
        Cursor::new(log)
    }

    #[test]
    fn a_deleted_znode_is_ephemeral_persistent_or_unknown_by_its_creation_in_any_log() {
        let create = |path, ephemeral| {
            let kind = CreateKind::Plain { ephemeral };
            (
                OpCode::Create,
                Txn::Create(CreateTxn { path, data: None, acl: AclList::OPEN, kind, parent_cversion: 1 }),
            )
        };
        let delete = |path| (OpCode::Delete, Txn::Delete { path });
        let older = log_of(1, &[create("/lock", true), create("/job", false)]);
        let newer = log_of(
            3,
            &[delete("/lock"), delete("/job"), delete("/old"), create("/lock", false), delete("/lock")],
        );
        let open = |name: &str| Ok(if name == "log.1" { older.clone() } else { newer.clone() });
        let changes = last(&["log.1".into(), "log.3".into()], 1000, open).unwrap();
        let deleted = changes.iter().filter(|change| change.what == "deleted");
        assert_eq!(
            Vec::from_iter(deleted.map(|change| (&*change.path, change.was_ephemeral))),
            [("/lock", Some(true)), ("/job", Some(false)), ("/old", None), ("/lock", Some(false))]
        );
    }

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
            was_ephemeral: None,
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
