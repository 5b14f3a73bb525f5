//! Reads the database back: loads the newest valid snapshot and replays the log after it.
//!
//! An invalid record in the log is either a torn tail, which is cut off, or corruption, which is an error that names the position.
//! Recovery never begins with an empty tree if there are log files (ZOOKEEPER-2325), and never
//! ignores that txns are missing between two zxids. A counter that an Apache leader has skipped is no missing txn:
//! `Replay::check_order` tells the two apart.

use super::awaited_log;
use super::cut::cut_segment;
use super::disk::{self, Dir, Disk, DiskError, FileRef, Part, read_small};
use super::durable_mark::DurableMark;
use super::epochs;
use super::file_copy;
use super::identity;
use super::install;
use super::known_segments;
use super::log_reader::{End, LogReader, Record, Span};
use super::member_file;
use super::names::{self, SnapshotName, TEMPORARY};
use super::operation::RecoveryOptions;
use super::read_ahead::in_parts;
use super::received;
use super::recovery_error::RecoveryError;
use super::safety_copy::AloneMark;
use super::segment::Segment;
use super::snapshots::{self, LoadedSnapshot, NewestSnapshot};
use super::untrusted;
use crate::session::SessionTable;
use crate::tree::{DigestCheck, Hint, Hints, PathHasher, Tree, TreeOptions};
use crate::zab::{self, DatabaseState, History, Proposal, TxnBlocks};
use std::collections::VecDeque;
use zkctl_proto::format::files::COPY_REASON;
use zkctl_proto::limits;
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::wire::txn::{Txn, TxnRecord};
use zkctl_proto::zxid::Zxid;

const AWAITS_LOG: &str = "if the disk of the log directory (dataLogDir) is not mounted, mount it and restart the server: it then \
                          continues with its own database, and you do not need to remove any file";

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogAmount {
    pub txns: u64,
    pub bytes: u64,
}

impl LogAmount {
    pub(super) fn add(&mut self, bytes: usize) {
        self.txns += 1;
        self.bytes += bytes as u64;
    }
}

pub struct Recovered {
    pub tree: Tree,
    pub sessions: SessionTable,
    pub zab: zab::Recovered,
    /// The segment to which new records are appended; `None` if the next record must begin a new one.
    pub segment: Option<Segment>,
    pub mark: Option<DurableMark>,
    /// The txns after the snapshot.
    pub replayed: LogAmount,
    pub members: Option<String>,
    /// Newer snapshots than the loaded one cannot be used.
    pub has_corrupt_snapshots: bool,
    /// Warnings for the log.
    pub notes: Vec<String>,
}

impl std::fmt::Debug for Recovered {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Recovered")
            .field("zab", &self.zab)
            .field("notes", &self.notes)
            .finish_non_exhaustive()
    }
}

/// The last txns of the log, which can be sent to learners as a DIFF.
#[derive(Default)]
struct Window {
    txns: VecDeque<Proposal>,
    bytes: usize,
}

impl Window {
    fn push(&mut self, proposal: Proposal) {
        self.bytes += proposal.bytes.len();
        self.txns.push_back(proposal);
        while self.txns.len() > limits::COMMITTED_WINDOW_TXNS || self.bytes > limits::COMMITTED_WINDOW_BYTES {
            let Some(oldest) = self.txns.pop_front() else { break };
            self.bytes -= oldest.bytes.len();
        }
    }

    fn holds(&self, proposal: &Proposal) -> bool {
        let at = self.txns.binary_search_by_key(&proposal.zxid, |txn| txn.zxid);
        at.is_ok_and(|at| self.txns[at] == *proposal)
    }
}

struct Gap {
    error: RecoveryError,
    /// Without a digest that matches, txns count as missing here.
    needs_proof: bool,
}

struct Replay {
    tree: Tree,
    sessions: SessionTable,
    window: Window,
    last: Option<Zxid>,
    /// The next record is the first of its segment: what the header names as the last txn before it.
    segment_after: Option<Option<Zxid>>,
    /// Whether a zkctl server began the present segment.
    is_own: bool,
    /// The files are a copy (`file_copy`), so they may be of different moments.
    is_copy: bool,
    /// The last gap, until a digest has shown whether txns are missing there.
    gap: Option<Gap>,
    replayed: LogAmount,
    /// The log holds the last txn that the snapshot contains.
    holds_snapshot_txn: bool,
    notes: Vec<String>,
    /// Corrupt snapshots that are newer than the loaded one and not checked yet. The oldest is last.
    corrupt: Vec<SnapshotName>,
    /// After the last txn the tree had the digest that the leader had recorded.
    digest_matched: bool,
    mismatch_reported: bool,
}

impl Replay {
    fn begin(newest: NewestSnapshot, notes: Vec<String>) -> Replay {
        let NewestSnapshot { loaded: LoadedSnapshot { tree, sessions, is_exact }, corrupt } = newest;
        Replay {
            tree,
            sessions,
            window: Window::default(),
            last: None,
            segment_after: None,
            is_own: false,
            is_copy: false,
            gap: None,
            replayed: LogAmount::default(),
            holds_snapshot_txn: false,
            notes,
            corrupt,
            digest_matched: is_exact,
            mismatch_reported: false,
        }
    }

    fn begin_segment(&mut self, reader: &LogReader) {
        self.segment_after = Some(reader.after());
        self.is_own = reader.is_own();
    }

    /// Whether an Apache server has written this txn a second time. It does that if it loses its leader while it
    /// synchronizes: it has logged the DIFF and not applied it, and asks for the same txns again.
    fn is_repeated(&self, proposal: &Proposal) -> bool {
        !self.is_own && self.segment_after.is_none() && self.window.holds(proposal)
    }

    /// Handles the result of comparing the tree's digest with the one in the record.
    ///
    /// If segments are missing directly before the first txn of an epoch, zxids do not show it, because every epoch
    /// begins with counter 1. But the digests differ from there on. This is only reported and not an error: an Apache
    /// leader with a diverged tree has the same effect on the logs of its learners.
    ///
    /// # Errors
    /// `Gap` if the tree differs since the log has skipped counters: the txns there are missing.
    fn check_digest(
        &mut self,
        digest: DigestCheck,
        file: &str,
        record: &TxnRecord<'_>,
    ) -> Result<(), RecoveryError> {
        // An error txn has no digest and does not change the tree.
        if matches!(record.txn, Txn::Error { .. }) && digest == DigestCheck::Absent {
            return Ok(());
        }
        let has_diverged = self.digest_matched && digest == DigestCheck::Mismatch;
        if digest == DigestCheck::Match {
            self.gap = None;
        } else if has_diverged && let Some(gap) = self.gap.take() {
            return Err(gap.error);
        }
        if has_diverged && !self.mismatch_reported {
            self.mismatch_reported = true;
            self.notes.push(format!(
                "{file}: the tree after txn {} differs from the leader's tree. If an earlier log segment \
                 is missing, stop the server and restore that segment, or move the whole data directory \
                 away and let the server synchronize from the others",
                record.header.zxid
            ));
        }
        self.digest_matched = digest == DigestCheck::Match;
        Ok(())
    }

    /// Checks that no txn is missing before the record `zxid`. `from` is the zxid of the loaded snapshot.
    ///
    /// An Apache leader skips a counter when a request fails in a way that it does not expect. Within a segment a skipped
    /// counter is taken as that, since records do not vanish from the middle of a file. Between two segments, a third one
    /// may have been deleted. A segment of zkctl names the txn before it. For one of Apache, the digest of the next txn
    /// must match.
    ///
    /// # Errors
    /// `Gap` if txns are missing for certain.
    fn check_order(&mut self, file: &str, zxid: Zxid, from: Zxid) -> Result<(), RecoveryError> {
        let segment_after = self.segment_after.take();
        let after = self.last.unwrap_or_default().max(from);
        let error = || RecoveryError::Gap { file: file.to_owned(), after, got: zxid };
        if self.last.is_some_and(|last| zxid <= last) {
            return Err(error());
        }
        // The first txn of an epoch follows any txn. A copy may lack the snapshot or the segment that came before that one, so there
        // the header must agree as well. An Apache server also writes snapshots with counter 0, which no txn has.
        let disagrees = |named: Zxid| named > after || (named < after && after.counter() != 0);
        if self.is_copy && zxid > from && segment_after.flatten().is_some_and(disagrees) {
            return Err(error());
        }
        // Txns up to `from` are already in the snapshot, so some of them may be missing in the log, as after a SNAP. The
        // first txn after `from` must follow the snapshot, and each later one the txn before it.
        let continues = zxid <= from || History::follows(after, zxid) || segment_after == Some(Some(after));
        if mutant!(continues, MissingBeginningIgnored => continues || after == Zxid::ZERO) {
            return Ok(());
        }
        if matches!(segment_after, Some(Some(_))) {
            return Err(error());
        }
        self.gap = Some(Gap { error: error(), needs_proof: segment_after.is_some() });
        Ok(())
    }

    /// The time of the last txn, in milliseconds since 1970. `None` if only the snapshot holds that txn.
    fn last_time(&self) -> Option<i64> {
        let last = self.window.txns.back().filter(|txn| txn.zxid == self.tree.last_zxid())?;
        Some(TxnRecord::decode(&last.bytes).ok()?.header.time)
    }

    /// Checks what only the end of the log can show.
    fn finish(&mut self) -> Result<(), RecoveryError> {
        if let Some(gap) = self.gap.take_if(|gap| gap.needs_proof) {
            return Err(gap.error);
        }
        self.check_corrupt_snapshots(None)
    }

    /// Checks that the log replaces the corrupt snapshots before the zxid `until`, or all of them.
    ///
    /// It does if it holds the last txn that the snapshot contained. Otherwise a leader sent the snapshot, and the last
    /// txns before it were never in this log. Apache servers also write snapshots with counter 0, which no txn has.
    fn check_corrupt_snapshots(&mut self, until: Option<Zxid>) -> Result<(), RecoveryError> {
        let last = self.tree.last_zxid();
        while let Some(corrupt) = self.corrupt.pop_if(|d| until.is_none_or(|until| d.zxid < until)) {
            let is_replaced =
                mutant!(corrupt.zxid <= last || corrupt.zxid.counter() == 0, EmptyTreeWithLogs => true);
            if !is_replaced {
                return Err(RecoveryError::CorruptSnapshot { file: corrupt.to_string(), last });
            }
        }
        Ok(())
    }
}

/// Reads the database back when a server starts, and removes what a crash left unfinished.
pub fn recover(disk: &mut dyn Disk, options: &RecoveryOptions) -> Result<Recovered, DiskError> {
    let recovered = read_at_start(disk, options)?;
    write_missing_files(disk, &recovered.zab, options.seed)?;
    Ok(recovered)
}

/// Writes `acceptedEpoch` and `zkctl.database` where missing, as after an Apache server has used the database.
pub(super) fn write_missing_files(
    disk: &mut dyn Disk,
    zab: &zab::Recovered,
    seed: u64,
) -> Result<(), DiskError> {
    epochs::write_missing(disk, zab.accepted_epoch)?;
    identity::write_missing(disk, seed)
}

/// Reads the database back when a server starts. Changes nothing if the two directories do not belong together.
pub(super) fn read_at_start(disk: &mut dyn Disk, options: &RecoveryOptions) -> Result<Recovered, DiskError> {
    awaited_log::review(disk)?;
    identity::check(disk, options)?;
    file_copy::recognize(disk)?;
    install::complete(disk)?;
    remove_temporaries(disk)?;
    let recovered = read_back(disk, options, false)?;
    known_segments::renew(disk)?;
    Ok(recovered)
}

/// Reads the database back in a running server. Temporary files stay, because the bulk lane may be writing them. A torn
/// tail was cut off when the server started, so any invalid record is corruption.
pub(super) fn reload(disk: &mut dyn Disk, options: &RecoveryOptions) -> Result<Recovered, DiskError> {
    if mutants::on(Mutant::ReloadSweepsFiles) {
        remove_temporaries(disk)?;
    }
    let result = read_back(disk, options, true);
    untrusted::record_corruption(disk, result)
}

fn read_back(disk: &mut dyn Disk, options: &RecoveryOptions, running: bool) -> Result<Recovered, DiskError> {
    let logs = names::all(&disk.list(Dir::Log)?, "log");
    let mut notes = Vec::new();
    let snapshots = SnapshotName::all(&disk.list(Dir::Data)?);
    let mut trust = DatabaseState::Trusted;
    let reasons = read_small(disk, &FileRef::data(names::UNTRUSTED))?;
    let is_copy = reasons.as_deref() == Some(COPY_REASON);
    if is_copy {
        trust = DatabaseState::Lost;
    } else if let Some(reasons) = reasons {
        trust = DatabaseState::Lost;
        if identity::awaits_log(disk)? {
            notes.push(AWAITS_LOG.to_owned());
        }
        notes.push(untrusted::describe(&reasons));
    } else if logs.is_empty() && snapshots.is_empty() {
        let may_begin = identity::may_begin(disk, options)?;
        if mutant!(may_begin, WipedServerVotes => true) {
            initialise(disk)?;
        } else {
            trust = DatabaseState::New;
        }
    }
    identity::end_permission(disk)?;
    let newest = snapshots::load_newest(disk, options, !logs.is_empty(), &mut notes)?;
    let has_corrupt_snapshots = !newest.corrupt.is_empty();
    let lacks_snapshot =
        newest.corrupt.len() == snapshots.len() && (has_corrupt_snapshots || !logs.is_empty());
    let mut replay = Replay { is_copy, ..Replay::begin(newest, notes) };
    let from = replay.tree.last_zxid();
    let marks = LogMarks { running, ..LogMarks::read(disk, logs.last().copied(), trust)? };
    let segment = replay_logs(disk, &logs, from, &marks, &mut replay)?;
    replay.finish()?;
    make_durable(disk, &logs)?;
    // This comes after `make_durable`: the snapshot's name must be durable before the file that refers to it.
    if !replay.holds_snapshot_txn && from != Zxid::ZERO && !identity::awaits_log(disk)? {
        received::raise_to(disk, from)?;
    }
    match replay.tree.unresolved_acls() {
        0 => {}
        count => return Err(RecoveryError::Acl { count }.into()),
    }
    let last = replay.tree.last_zxid();
    if is_copy && !running {
        epochs::fit_to_log(disk, last)?;
        replay.notes.push(file_copy::describe(last, replay.last_time()));
    }
    let (accepted_epoch, current_epoch) = epochs::read_both(disk, last)?;
    // The setting is needed for one start only (ZOOKEEPER-3781).
    if lacks_snapshot && options.trust_empty && !running {
        let name = snapshots::write(disk, &mut replay.tree, &replay.sessions)?;
        replay.notes.push(format!(
            "snapshot.trust.empty=true: the log was read without a snapshot, and {name} has now been \
             written. Remove the setting"
        ));
    }
    // If the snapshot is newer than the log, the log's txns do not lead up to `last` and cannot be sent as a DIFF.
    let window: Vec<_> = replay.window.txns.into();
    let window = if window.last().is_some_and(|p| p.zxid == last) { window } else { Vec::new() };
    let alone_since = AloneMark::read(disk)?.and_then(|mark| mark.since(last));
    Ok(Recovered {
        tree: replay.tree,
        sessions: replay.sessions,
        zab: zab::Recovered { accepted_epoch, current_epoch, last, window, trust, is_copy, alone_since },
        segment,
        mark: marks.durable,
        replayed: replay.replayed,
        members: member_file::read(disk)?,
        has_corrupt_snapshots,
        notes: replay.notes,
    })
}

/// Whether the database can still be read back up to `to` when everything after `to` is deleted. This is so if nothing
/// between the newest remaining snapshot and `to` is missing or corrupt.
pub(super) fn can_recover_to(disk: &mut dyn Disk, to: Zxid, seed: u64) -> Result<bool, DiskError> {
    let received = received::read(disk)?;
    let bound = received.filter(|bound| *bound <= to).unwrap_or_default();
    let snapshots = SnapshotName::all(&disk.list(Dir::Data)?);
    let Some(newest) = snapshots.into_iter().rfind(|name| bound <= name.zxid && name.zxid <= to) else {
        return Ok(false);
    };
    let from = newest.zxid;
    let loaded = match snapshots::load(disk, newest, TreeOptions { seed, ..TreeOptions::default() }, received)
    {
        Err(DiskError::Unreadable { .. }) | Ok(Err(_)) => return Ok(false),
        Err(other) => return Err(other),
        Ok(Ok(loaded)) => loaded,
    };
    let mut replay = Replay::begin(NewestSnapshot { loaded, corrupt: Vec::new() }, Vec::new());
    let logs = names::all(&disk.list(Dir::Log)?, "log");
    for first in segments_after(&logs, from).iter().filter(|first| **first <= to) {
        let name = names::log_name(*first);
        let mut reader = LogReader::open(disk, FileRef::log(&name))?;
        replay.begin_segment(&reader);
        while let Some(Record { zxid, bytes, .. }) = reader.next(disk)?.filter(|record| record.zxid <= to) {
            if replay_one(&mut replay, &name, Proposal { zxid, bytes }, from, &mut Hints::default()).is_err()
            {
                return Ok(false);
            }
        }
        let ends = replay.tree.last_zxid();
        if ends < to && reader.end().is_some_and(|end| end.damage.is_some()) {
            return Ok(false);
        }
    }
    Ok(replay.tree.last_zxid() == to && replay.tree.unresolved_acls() == 0 && replay.finish().is_ok())
}

fn segments_after(logs: &[Zxid], from: Zxid) -> &[Zxid] {
    &logs[logs.partition_point(|first| *first <= from).saturating_sub(1)..]
}

/// Makes everything that was read back durable. If the process was killed before a sync, some of it may only be in the
/// page cache. The server will vote with it and acknowledge it, so it must survive a power cut.
fn make_durable(disk: &mut dyn Disk, logs: &[Zxid]) -> Result<(), DiskError> {
    let newest =
        mutant!(logs.last().map(|first| FileRef::log(names::log_name(*first))), RecoveredNotSynced => None);
    // The file is gone if all of it was a torn tail.
    if let Some(newest) = newest
        && disk.len(&newest)?.is_some()
    {
        disk.sync(&newest)?;
    }
    disk.sync_dir(Dir::Log)?;
    disk.sync_dir(Dir::Data)
}

/// Creates an empty database: writes the snapshot of an empty tree, and deletes the file `initialize`.
pub fn initialise(disk: &mut dyn Disk) -> Result<(), DiskError> {
    received::remove(disk)?;
    // `acceptedEpoch` comes before the snapshot. An id file may remain from an earlier database, and a database that
    // has an id but no `acceptedEpoch` counts as corrupt.
    let (accepted_epoch, current_epoch) = epochs::read_both(disk, Zxid::ZERO)?;
    epochs::write_missing(disk, accepted_epoch)?;
    // With the epoch of an earlier database, the empty one would outrank a voter that has data. It would not count as new either, so
    // the other new voters would wait for a leader (`voters_that_were_reset_begin_although_one_is_first`).
    if current_epoch > Zxid::ZERO.epoch() {
        epochs::fit_to_log(disk, Zxid::ZERO)?;
    }
    snapshots::write(disk, &mut Tree::new(TreeOptions::default()), &SessionTable::new())?;
    identity::end_permission(disk)
}

pub(super) fn remove_temporaries(disk: &mut dyn Disk) -> Result<(), DiskError> {
    for dir in [Dir::Data, Dir::Log] {
        for name in disk.list(dir)?.into_iter().filter(|n| n.ends_with(TEMPORARY)) {
            disk.remove(&FileRef { dir, name })?;
        }
    }
    Ok(())
}

/// What is known about the log besides its content. Needed to tell a torn tail from corruption.
struct LogMarks {
    /// From `zkctl.durable`.
    durable: Option<DurableMark>,
    /// Name of the last segment that zkctl began (`zkctl.segment`).
    begun: Option<Vec<u8>>,
    /// The log is read in a running server, so it cannot have a torn tail.
    running: bool,
}

impl LogMarks {
    /// Reads the marks of a log whose newest segment begins at `newest`.
    ///
    /// # Errors
    /// `Missing` if the log ends before the segment in the durable mark.
    fn read(disk: &mut dyn Disk, newest: Option<Zxid>, trust: DatabaseState) -> Result<LogMarks, DiskError> {
        let file = FileRef::log(names::DURABLE);
        let durable = read_small(disk, &file)?.and_then(|b| DurableMark::decode(&b));
        let begun = read_small(disk, &FileRef::log(names::BEGUN))?;
        // zkctl deletes the mark before it truncates the log. So if the marked segment is gone, something else has
        // deleted it. An untrusted database is known to have lost segments.
        let missing = durable
            .filter(|m| trust != DatabaseState::Lost && newest.is_none_or(|newest| newest < m.segment));
        if let Some(DurableMark { segment, offset, .. }) = missing {
            return Err(RecoveryError::Missing { file: names::log_name(segment), offset }.into());
        }
        Ok(LogMarks { durable, begun, running: false })
    }
}

/// Replays the log after the snapshot at `from`, and cuts off a torn tail. Returns the segment that new records can
/// continue, if there is one.
fn replay_logs(
    disk: &mut dyn Disk,
    logs: &[Zxid],
    from: Zxid,
    marks: &LogMarks,
    replay: &mut Replay,
) -> Result<Option<Segment>, DiskError> {
    let mut segment = None;
    let segments = segments_after(logs, from);
    for (at, first) in segments.iter().enumerate() {
        let name = names::log_name(*first);
        let file = FileRef::log(name.clone());
        let mut reader = LogReader::open(disk, file.clone())?;
        replay.begin_segment(&reader);
        let mut checksum = 0;
        let mut checksum_at_mark = None;
        let mark = marks.durable.filter(|mark| mark.segment == *first).map(|mark| mark.offset);
        let on_record = |end: u64, its_checksum: u64| {
            checksum = its_checksum;
            if mark == Some(end) {
                checksum_at_mark = Some(checksum);
            }
        };
        replay_segment(disk, &mut reader, &name, from, replay, on_record)?;
        let Some(end) = reader.end().cloned() else { continue };
        let is_own = marks.begun.as_deref() == Some(name.as_bytes());
        let next = segments.get(at + 1).copied();
        let is_newest = next.is_none();
        let is_left_by_apache = is_left_by_apache(disk, &end, next)?;
        let position = SegmentPosition { first: *first, is_newest, is_own, is_left_by_apache };
        check_end(&name, position, &end, marks, checksum_at_mark)?;
        if let Some(damage) = &end.damage {
            mutant!(cut_segment(disk, &file, end.offset)?, TornTailKept => ());
            let at = end.offset;
            replay.notes.push(format!(
                "{name}: truncated a torn tail at offset {at} ({damage}), which is normal after a crash"
            ));
        }
        if is_newest && !marks.running {
            // After a failed sync the bytes may stay in the page cache and count as written: the next sync succeeds and
            // does nothing (Rebello et al., ATC'20). The server has exited then, and this is its next start.
            let durable = mark.unwrap_or(0);
            mutant!(disk::copy(disk, &file, &file, durable..end.offset)?, RecoveredNotWrittenAgain => ());
        }
        let len = disk.len(&file)?.unwrap_or(0);
        // A segment is continued if it has preallocated space left. One that an Apache server began is not, because
        // an invalid record after the durable mark is known to be a torn tail only in segments that zkctl began.
        let is_usable = is_newest && is_own && end.damage.is_none() && len > end.offset;
        segment =
            is_usable.then_some(Segment { first: *first, offset: end.offset, zeroed: Some(len), checksum });
    }
    Ok(segment)
}

/// Replays the records of the segment `file`. `on_record` gets the offset after each, and its checksum.
fn replay_segment(
    disk: &mut dyn Disk,
    reader: &mut LogReader,
    file: &str,
    from: Zxid,
    replay: &mut Replay,
    mut on_record: impl FnMut(u64, u64) + Send,
) -> Result<(), DiskError> {
    let hasher = PathHasher::new(replay.tree.options().seed);
    let (mut blocks, mut expected) = (TxnBlocks::default(), 0);
    let read = |disk: &mut dyn Disk| {
        let mut next = reader.next_span(disk)?;
        let (mut txns, mut hints) = (Vec::with_capacity(expected), Vec::with_capacity(expected));
        while let Some(Span { zxid, body, checksum }) = next {
            on_record(reader.offset(), checksum);
            let body = &reader.buffer()[body];
            txns.push((Proposal { zxid, bytes: blocks.store(body) }, hints.len()));
            // `replay_one` reports a txn that cannot be decoded.
            if zxid > from
                && let Ok(record) = TxnRecord::decode(body)
            {
                Hint::push_all(&hasher, &record, &mut hints);
            }
            next = reader.next_in_buffer();
        }
        expected = txns.len() + txns.len() / 8;
        Ok((!txns.is_empty()).then_some(Part { bytes: Vec::new(), txns, hints }))
    };
    in_parts(disk, read, |part| {
        let mut hints = Hints::new(&part.hints);
        for (proposal, first_hint) in part.txns {
            hints.keep_last(part.hints.len() - first_hint);
            replay_one(replay, file, proposal, from, &mut hints)?;
        }
        Ok(())
    })
}

/// Whether an Apache server that was killed has left half a record at the end of a segment. It does not cut such a tail: it begins `next`.
///
/// # Errors
/// IO errors.
pub fn is_left_by_apache(disk: &mut dyn Disk, end: &End, next: Option<Zxid>) -> Result<bool, DiskError> {
    let Some(next) = next.filter(|_| end.damage.is_some() && !end.record_follows) else { return Ok(false) };
    Ok(!LogReader::open(disk, FileRef::log(names::log_name(next)))?.is_own())
}

/// A segment in the log.
#[derive(Clone, Copy)]
struct SegmentPosition {
    first: Zxid,
    is_newest: bool,
    /// It is the last one that zkctl began.
    is_own: bool,
    is_left_by_apache: bool,
}

/// Checks that a segment ends with a valid record or with a torn tail.
///
/// Only the newest segment can have a torn tail, and only after the durable mark and where bytes may be missing
/// (`End::cannot_be_torn`). If an Apache server wrote to it, no valid record may follow. Others can have one
/// that an Apache server has left (`is_left_by_apache`).
///
/// One case stays open: the disk loses a whole sector that it had synced, less than a second before a crash. It then looks as if it
/// had never been written, and the server votes with a shorter log. To distrust every such end would be worse: when all servers
/// lose their power at once, most of them can have one, and no majority would be left to elect a leader.
///
/// # Errors
/// `Corrupt` for any other end.
fn check_end(
    name: &str,
    SegmentPosition { first, is_newest, is_own, is_left_by_apache }: SegmentPosition,
    end: &End,
    marks: &LogMarks,
    checksum_at_mark: Option<u64>,
) -> Result<(), RecoveryError> {
    let corrupt = |why: String, durable: u64| {
        Err(RecoveryError::Corrupt { file: name.to_owned(), offset: end.offset, why, durable })
    };
    let mut is_rewritten = false;
    if let Some(mark) = marks.durable.filter(|m| m.segment == first) {
        if mutant!(end.offset < mark.offset, CorruptionCutAsTorn => false) {
            let mut why = end.damage.clone().unwrap_or("the records end here".into());
            if !end.record_follows && !end.cannot_be_torn {
                why += ", although zkctl.durable records a longer log (either the file has lost data, or an older copy was \
                        written over it)";
            }
            return corrupt(why, mark.offset);
        }
        // Another record at the marked offset: an Apache server has truncated the segment and written to it since.
        is_rewritten = checksum_at_mark.is_some_and(|checksum| checksum != mark.checksum);
    }
    let Some(why) = end.damage.clone() else { return Ok(()) };
    if (is_rewritten || !is_own) && end.record_follows {
        return corrupt(format!("{why}, and intact records follow"), end.offset);
    }
    let is_before_mark = marks.durable.is_some_and(|m| first < m.segment);
    let may_be_torn = is_left_by_apache || is_newest && !is_before_mark && !marks.running;
    if !may_be_torn || end.cannot_be_torn {
        return corrupt(why, end.offset);
    }
    Ok(())
}

/// Replays one record of the log. `from` is the zxid of the loaded snapshot.
///
/// # Errors
/// `Gap` if txns are missing before this one.
fn replay_one(
    replay: &mut Replay,
    file: &str,
    proposal: Proposal,
    from: Zxid,
    hints: &mut Hints<'_>,
) -> Result<(), RecoveryError> {
    if replay.is_repeated(&proposal) {
        return Ok(());
    }
    let zxid = proposal.zxid;
    replay.check_order(file, zxid, from)?;
    // A DIFF must not lack txns (ZOOKEEPER-4925), so the window begins anew after each gap. The gap that a SNAP leaves
    // can look like an ordinary change of epoch. It is where the log passes the snapshot's zxid without holding that
    // txn.
    let follows = replay.last.is_some_and(|last| History::follows(last, zxid));
    let passes_snapshot =
        mutant!(replay.last.is_some_and(|last| last < from && from < zxid), WindowOverSnapHole => false);
    if !follows || passes_snapshot {
        replay.window = Window::default();
    }
    replay.last = Some(zxid);
    replay.holds_snapshot_txn |= zxid == from;
    if zxid > from {
        replay.check_corrupt_snapshots(Some(zxid))?;
        let bad = |why: String| RecoveryError::Txn { file: file.to_owned(), zxid, why };
        let record = TxnRecord::decode(&proposal.bytes).map_err(|e| bad(e.to_string()))?;
        if !(mutants::on(Mutant::ErrorTxnNotReplayed) && matches!(record.txn, Txn::Error { .. })) {
            let outcome =
                replay.tree.apply_hinted(&record.header, &record.txn, record.digest, hints, &mut |_, _| {});
            replay.check_digest(outcome.digest, file, &record)?;
        }
        replay.sessions.apply(&record.header, &record.txn);
        replay.replayed.add(proposal.bytes.len());
    }
    replay.window.push(proposal);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::ids::SessionId;
    use zkctl_proto::wire::errcode::ErrorCode;
    use zkctl_proto::wire::opcode::OpCode;
    use zkctl_proto::wire::txn::TxnHeader;
    use zkctl_proto::zxid::Epoch;

    fn z(epoch: u32, counter: u32) -> Zxid {
        Zxid::new(Epoch(epoch), counter)
    }

    /// Replays error txns with the zxids `log` after an empty snapshot at `from`.
    fn replayed(from: Zxid, corrupt: &[Zxid], log: &[Zxid]) -> Result<Replay, RecoveryError> {
        let tree = Tree::new(TreeOptions::default());
        let loaded = LoadedSnapshot { tree, sessions: SessionTable::new(), is_exact: true };
        let mut replay = Replay::begin(
            NewestSnapshot { loaded, corrupt: corrupt.iter().copied().map(SnapshotName::plain).collect() },
            Vec::new(),
        );
        replay.segment_after = Some(None);
        for zxid in log {
            let header =
                TxnHeader { session: SessionId(1), cxid: 1, zxid: *zxid, time: 1, op: OpCode::Error };
            let txn = Txn::Error { err: ErrorCode::NONODE };
            let mut bytes = Vec::new();
            TxnRecord { header, txn, digest: None }.encode(&mut bytes);
            replay_one(
                &mut replay,
                "log.1",
                Proposal { zxid: *zxid, bytes: bytes.into() },
                from,
                &mut Hints::default(),
            )?;
        }
        replay.finish()?;
        Ok(replay)
    }

    /// Apache's follower had asked for the same DIFF three times, and each of them was in its log. It was taken for
    /// corruption.
    #[test]
    fn txns_that_an_apache_server_has_written_again_are_read_once() {
        let log = [z(1, 1), z(1, 2), z(1, 3), z(1, 4), z(1, 2), z(1, 3), z(1, 2), z(1, 3), z(1, 4), z(1, 5)];
        let replay = replayed(Zxid::ZERO, &[], &log).unwrap();
        assert_eq!(window(&replay), [z(1, 1), z(1, 2), z(1, 3), z(1, 4), z(1, 5)]);
        assert_eq!(replay.replayed.txns, 5);
        // Another txn with the same zxid, one of a segment of zkctl, and the first of a segment are none of these.
        let again = |bytes: &'static [u8]| Proposal { zxid: z(1, 2), bytes: bytes.into() };
        assert!(!replay.is_repeated(&again(b"other")));
        let same = replay.window.txns[1].clone();
        assert!(replay.is_repeated(&same));
        assert!(!Replay { is_own: true, ..replayed(Zxid::ZERO, &[], &log).unwrap() }.is_repeated(&same));
        assert!(!Replay { segment_after: Some(None), ..replay }.is_repeated(&same));
    }

    fn window(replay: &Replay) -> Vec<Zxid> {
        replay.window.txns.iter().map(|p| p.zxid).collect()
    }

    #[test]
    fn the_window_begins_after_the_gap_that_a_snap_left() {
        // Epochs 3 to 5 came with the snapshot, so the log lacks them.
        let log = [z(2, 43), z(2, 44), z(6, 1), z(6, 2)];
        assert_eq!(window(&replayed(z(5, 37), &[], &log).unwrap()), [z(6, 1), z(6, 2)]);
        // Snapshots of this server's own tree: the log holds their last txn.
        assert_eq!(window(&replayed(z(2, 44), &[], &log).unwrap()), log);
        assert_eq!(window(&replayed(z(2, 43), &[], &log).unwrap()), log);
    }

    /// A log that follows an empty tree must begin with the first txn of an epoch. (Seed 5000680 of the simulator,
    /// Agreement: a server whose first segment was deleted served a tree without the txns in it.)
    #[test]
    fn a_log_after_an_empty_tree_begins_with_the_first_txn_of_an_epoch() {
        for (first, begins) in
            [(z(0, 1), true), (z(1, 1), true), (z(7, 1), true), (z(0, 2), false), (z(1, 6), false)]
        {
            let result = replayed(Zxid::ZERO, &[], &[first]);
            assert_eq!(result.is_ok(), begins, "{first}");
        }
    }

    #[test]
    fn the_log_replaces_a_damaged_snapshot_only_if_it_holds_its_last_txn() {
        let log = [z(1, 1), z(1, 2), z(2, 1)];
        for (corrupt, is_replaced) in [
            (vec![z(1, 2)], true),
            (vec![z(2, 1), z(1, 1)], true),
            (vec![z(2, 0)], true),
            (vec![z(1, 3)], false),
            (vec![z(2, 2)], false),
            (vec![z(2, 1), z(1, 9)], false),
        ] {
            let result = replayed(Zxid::ZERO, &corrupt, &log);
            assert_eq!(result.is_ok(), is_replaced, "{corrupt:?}");
        }
    }
}
