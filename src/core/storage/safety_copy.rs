//! Decides what is copied before a TRUNC or a SNAP deletes txns that the leader lacks.
//!
//! Usually they are a leader's last proposals, which no client saw acknowledged, and only they are copied. But a server that has
//! run alone may hold the only copy of acknowledged writes. Then its whole database is copied.

use super::disk::{CopiedFile, Dir, Disk, DiskError, FileRef, SafetyCopy, read_small, remove_durably};
use super::log_reader::LogReader;
use super::names::{self, SnapshotName};
use super::operation::{DiskOp, OldFiles, Rest};
use std::collections::BTreeSet;
use zkctl_proto::format::txn_log::HEADER_LEN;
use zkctl_proto::ids::SessionId;
use zkctl_proto::wire::txn::{CreateKind, CreateTxn, Txn, TxnRecord};
use zkctl_proto::zxid::{Epoch, Zxid};

/// More txns than this are not taken for a leader's last proposals.
const ORDINARY_TXNS_MAX: u64 = 10_000;

/// Records that this server logs txns as the only voter, up to this epoch and since this zxid; `None`: that it no longer does.
fn mark_alone(alone: Option<(Epoch, Zxid)>) -> DiskOp {
    let file = FileRef::data(names::ALONE);
    match alone {
        Some((epoch, first)) => {
            DiskOp::Replace { file, bytes: format!("{epoch} {}", first.0).into_bytes().into() }
        }
        None => DiskOp::Remove(file),
    }
}

/// Keeps `zkctl.alone` up to date.
#[derive(Debug, Default)]
pub(crate) struct AloneState {
    /// This server is the only voter, so that no other may have the txns that it logs.
    pub(crate) is_alone: bool,
    /// The epoch and the first zxid in the file.
    pub(crate) marked: Option<(Epoch, Zxid)>,
    /// The received snapshot holds the tree that this server has, so replacing it loses nothing.
    pub(crate) incoming_is_same: bool,
    /// It is of a history with other txns under this server's zxids.
    pub(crate) has_diverged: bool,
    /// Its history is known to lack this server's txns after this one.
    pub(crate) last_shared: Option<Zxid>,
}

impl AloneState {
    pub(super) fn before_append(&mut self, zxid: Zxid) -> Option<DiskOp> {
        let alone = self.is_alone.then(|| (zxid.epoch(), self.marked.map_or(zxid, |(_, first)| first)));
        (std::mem::replace(&mut self.marked, alone) != alone).then(|| mark_alone(alone))
    }

    /// Leaves `last_shared` for `keep_before_install`.
    pub(super) fn note_last_shared(&mut self) -> Option<DiskOp> {
        let zxid = self.last_shared.take().filter(|_| !self.incoming_is_same)?;
        Some(DiskOp::Replace { file: last_shared_file(), bytes: zxid.0.to_string().into_bytes().into() })
    }

    pub(super) fn before_install(&mut self) -> Option<DiskOp> {
        match (self.marked.take(), self.incoming_is_same) {
            (Some(_), true) => Some(mark_alone(None)),
            (None, false) if self.has_diverged => {
                Some(DiskOp::Replace { file: FileRef::data(names::ALONE), bytes: "diverged".into() })
            }
            _ => None,
        }
    }
}

/// The file that `mark_alone` writes, with its epoch and first zxid; `None` if it has anything else.
#[derive(Clone, Copy, Debug)]
pub(super) struct AloneMark(Option<(Epoch, Zxid)>);

impl AloneMark {
    /// `None` if the server has not been the only voter since it last had a leader's history.
    pub(super) fn read(disk: &mut dyn Disk) -> Result<Option<AloneMark>, DiskError> {
        let text = read_small(disk, &FileRef::data(names::ALONE))?;
        let parse = |text: &[u8]| {
            let (epoch, first) = str::from_utf8(text).ok()?.split_once(' ')?;
            Some((Epoch(epoch.parse().ok()?), Zxid(first.parse().ok()?)))
        };
        Ok(text.map(|text| AloneMark(parse(&text))))
    }

    /// If the server may have logged this last txn as the only voter: since which zxid it has been that.
    pub(super) fn since(self, last: Zxid) -> Option<Zxid> {
        self.0.map_or(Some(last), |(epoch, first)| (epoch == last.epoch()).then_some(first))
    }
}

/// Removes the mark, once the txns that it is about are safe.
fn remove_mark(disk: &mut dyn Disk) -> Result<(), DiskError> {
    let file = FileRef::data(names::ALONE);
    if disk.len(&file)?.is_none() {
        return Ok(());
    }
    remove_durably(disk, &file)
}

/// Finds proof that a client saw one of the deleted txns acknowledged: it has used a session that one of them created. Apache's
/// servers and earlier releases leave no mark when they run alone.
#[derive(Default)]
struct Acknowledgements {
    unused_sessions: BTreeSet<SessionId>,
    is_proven: bool,
}

impl Acknowledgements {
    fn add(&mut self, txn: &[u8]) {
        let Ok(TxnRecord { header, txn, .. }) = TxnRecord::decode(txn) else { return };
        let is_first_use = self.unused_sessions.remove(&header.session);
        match txn {
            Txn::CreateSession { .. } => drop(self.unused_sessions.insert(header.session)),
            // A local session becomes global with such a write, which does not wait. Expiry needs no client.
            Txn::Create(CreateTxn { kind: CreateKind::Plain { ephemeral: true }, .. })
            | Txn::Multi(_)
            | Txn::Error { .. }
            | Txn::CloseSession { .. } => {}
            _ => self.is_proven |= is_first_use,
        }
    }
}

/// The records of a segment.
struct Records {
    first: Zxid,
    last: Option<Zxid>,
    /// The offset after the last valid one, or the end of the file if valid records follow a corrupt one.
    end: u64,
    /// The zxid and offset of the first one that will be deleted, and how many will.
    deleted: Option<(Zxid, u64, u64)>,
}

fn read(
    disk: &mut dyn Disk,
    first: Zxid,
    after: Zxid,
    seen: &mut Acknowledgements,
) -> Result<Records, DiskError> {
    let file = FileRef::log(names::log_name(first));
    let mut reader = LogReader::open(disk, file.clone())?;
    let mut found = Records { first, last: None, end: reader.offset(), deleted: None };
    while let Some(record) = reader.next(disk)? {
        if record.zxid > after {
            found.deleted.get_or_insert((record.zxid, found.end, 0)).2 += 1;
            seen.add(&record.bytes);
        }
        (found.last, found.end) = (Some(record.zxid), reader.offset());
    }
    if reader.end().is_some_and(|end| end.record_follows) {
        found.end = disk.len(&file)?.unwrap_or(found.end);
    }
    Ok(found)
}

/// The segments that can hold txns after `zxid`.
fn segments_after(logs: &[Zxid], zxid: Zxid) -> &[Zxid] {
    &logs[logs.iter().rposition(|first| *first <= zxid).unwrap_or(0)..]
}

/// A segment's header, and its records from this offset on, under the name of the first of them.
fn copy_of(records: &Records, (first, offset): (Zxid, u64)) -> CopiedFile {
    let from = FileRef::log(names::log_name(records.first));
    CopiedFile { from, name: names::log_name(first), parts: vec![0..HEADER_LEN as u64, offset..records.end] }
}

fn last_shared_file() -> FileRef {
    FileRef::data(format!("zkctl.shared{}", names::TEMPORARY))
}

/// Has the disk keep what is lost if the leader's snapshot of `zxid` replaces this server's history.
pub(super) fn keep_before_install(disk: &mut dyn Disk, zxid: Zxid, old: OldFiles) -> Result<(), DiskError> {
    let mut kept = zxid;
    if let Some(text) = read_small(disk, &last_shared_file())? {
        disk.remove(&last_shared_file())?;
        kept = String::from_utf8_lossy(&text).parse().map_or(zxid, |shared| zxid.min(Zxid(shared)));
    }
    match old {
        OldFiles::Delete => keep(disk, kept, Rest::Replaced),
        OldFiles::SetAside => remove_mark(disk),
    }
}

/// Has the disk keep what is lost if this server's history is cut to `after`, or replaced by the leader's snapshot of that zxid.
pub(super) fn keep(disk: &mut dyn Disk, after: Zxid, rest: Rest) -> Result<(), DiskError> {
    let logs = names::all(&disk.list(Dir::Log)?, "log");
    let snapshots = SnapshotName::all(&disk.list(Dir::Data)?);
    let mut seen = Acknowledgements::default();
    let segments = segments_after(&logs, after).iter().map(|first| read(disk, *first, after, &mut seen));
    let segments = segments.collect::<Result<Vec<Records>, DiskError>>()?;
    let logged = segments.iter().filter_map(|records| records.last).max();
    let last = logged.max(snapshots.last().map(|name| name.zxid)).unwrap_or_default();
    let mark = AloneMark::read(disk)?.filter(|mark| mark.since(last).is_some());
    // A snapshot of the same or a later zxid does not show whether the leader has this server's txns. A purge would delete them.
    if last <= after && !(mark.is_some() && rest == Rest::Replaced) {
        return remove_mark(disk);
    }
    let in_logs: u64 = segments.iter().filter_map(|records| Some(records.deleted?.2)).sum();
    // A purge may have left only a snapshot of the older ones.
    let by_counter = match last.epoch() == after.epoch() {
        true => last.0.saturating_sub(after.0),
        false if last > after => last.counter().into(),
        false => 0,
    };
    let txns = in_logs.max(by_counter);
    let was_alone = mark.is_some_and(|mark| mark.0.is_some());
    let is_database = mark.is_some() || seen.is_proven || txns > ORDINARY_TXNS_MAX;
    let tail = |records: &Records| records.deleted.map(|(first, at, _)| copy_of(records, (first, at)));
    let files = match is_database {
        true => database(disk, &logs, &snapshots, after)?,
        false => segments.iter().filter_map(tail).collect(),
    };
    if !files.is_empty() {
        disk.keep_copy(&SafetyCopy { kept: after, last, txns, was_alone, is_database, files })?;
    }
    remove_mark(disk)
}

/// The files from which the database can be read as it is, with all logged txns after `after`.
fn database(
    disk: &mut dyn Disk,
    logs: &[Zxid],
    snapshots: &[SnapshotName],
    after: Zxid,
) -> Result<Vec<CopiedFile>, DiskError> {
    let (mut files, mut from) = (Vec::new(), Zxid::ZERO);
    for name in snapshots.iter().rev() {
        let file = FileRef::data(name.to_string());
        let parts = Vec::from_iter(disk.len(&file)?.map(|len| 0..len));
        files.push(CopiedFile { name: file.name.clone(), from: file, parts });
        if super::purge::is_complete(disk, *name)? == Some(true) {
            from = name.zxid.min(after);
            break;
        }
    }
    for first in segments_after(logs, from) {
        let records = read(disk, *first, Zxid(u64::MAX), &mut Acknowledgements::default())?;
        let begin = HEADER_LEN as u64;
        files.extend((records.end > begin).then(|| copy_of(&records, (*first, begin))));
    }
    Ok(files)
}
