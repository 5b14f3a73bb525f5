//! Recognizes a database that was put back from a copy of its files, as tar, rsync and cp make one.
//!
//! A database with a durable mark is complete only on `Evidence` that it reaches the mark. Without such evidence it is corrupt if its
//! log is still in the files that the mark knows (`known_segments`). In other files it is a copy: a valid history that lacks the
//! server's last writes, and whose small files may be of another moment than its log.
//!
//! A copy is recorded as the only reason in `zkctl.untrusted`, before any other file changes. So earlier releases do not vote with it,
//! and corruption that is found later makes it an ordinary untrusted database. `zab::election::copies` says when a copy votes.

use super::cut::cut_segment;
use super::disk::{Dir, Disk, DiskError, FileRef, read_small, remove_durably, replace};
use super::durable_mark::DurableMark;
use super::epochs;
use super::identity;
use super::known_segments::KnownSegments;
use super::log_reader::{End, LogReader, SECTOR};
use super::names::{self, SnapshotName};
use super::received;
use super::recovery_error::RecoveryError;
use zkctl_proto::format::files::COPY_REASON;
use zkctl_proto::format::txn_log;
use zkctl_proto::time::time_text;
use zkctl_proto::zxid::Zxid;

/// The checksum and the length with which a record begins, in bytes.
const RECORD_HEAD: u64 = txn_log::RECORD_OVERHEAD as u64 - 1;

/// Whether the database is recorded as a copy.
///
/// # Errors
/// IO errors.
pub fn is_copy(disk: &mut dyn Disk) -> Result<bool, DiskError> {
    Ok(read_small(disk, &FileRef::data(names::UNTRUSTED))?.is_some_and(|reasons| reasons == COPY_REASON))
}

/// Makes a copy a trusted database, for a server that has no peers. False, and nothing changes, if the database is no copy.
///
/// # Errors
/// IO errors.
pub(crate) fn accept_copy(disk: &mut dyn Disk) -> Result<bool, DiskError> {
    if !is_copy(disk)? {
        return Ok(false);
    }
    remove_durably(disk, &FileRef::data(names::UNTRUSTED))?;
    Ok(true)
}

/// Whether this is the newest segment, and has no other fault than that it ends early. `cp` onto an existing file leaves such a segment.
///
/// # Errors
/// IO errors.
pub fn is_only_short(disk: &mut dyn Disk, name: &str) -> Result<bool, DiskError> {
    let newest = names::all(&disk.list(Dir::Log)?, "log").pop();
    let Some(newest) = newest.filter(|newest| names::log_name(*newest) == name) else { return Ok(false) };
    Ok(unfinished_end(disk, newest)?.is_some_and(|end| !end.record_follows))
}

/// Compares the database with its durable mark. If the database is a copy, records that, and removes what describes a later state
/// than its log. The mark goes last, so that the next start repeats this after a crash.
///
/// # Errors
/// `Missing` if a log that goes beyond the marked segment is neither complete nor a copy. The replay checks a log that does not.
pub(super) fn recognize(disk: &mut dyn Disk) -> Result<(), DiskError> {
    if has_other_reasons(disk)? {
        return Ok(());
    }
    let logs = names::all(&disk.list(Dir::Log)?, "log");
    let (Some(known), Some(&newest)) = (KnownSegments::read(disk)?, logs.last()) else { return Ok(()) };
    let DurableMark { segment: marked, offset, .. } = known.mark;
    let holder = logs.iter().rfind(|first| **first <= marked);
    let is_in_other_files = holder.is_none_or(|holder| known.is_other_file(disk, *holder));
    // The usual start, which need not read the newest segment twice.
    if newest <= marked && !is_in_other_files {
        return Ok(());
    }
    match find_evidence(disk, &known, &logs, newest)? {
        Some(Evidence::MarkedRecord | Evidence::ContinuedByZkctl) => Ok(()),
        Some(Evidence::ContinuedByApache) => remove_durably(disk, &FileRef::log(names::DURABLE)),
        None => match unfinished_end(disk, newest)? {
            Some(end) if is_in_other_files => record(disk, newest, &end),
            _ if newest <= marked => Ok(()),
            _ => Err(RecoveryError::Missing { file: names::log_name(marked), offset }.into()),
        },
    }
}

/// What shows that a database reaches its durable mark.
enum Evidence {
    /// The log has the marked record at the marked place.
    MarkedRecord,
    /// The log goes on in later segments, and a purge may have deleted the marked one.
    ContinuedByZkctl,
    /// The same, but an Apache server may also have truncated the marked segment, so the mark is void.
    ContinuedByApache,
}

/// A segment whose name is later than the marked one proves nothing by itself: another server may have begun it before the marked
/// txn (`a_short_backup_whose_logs_begin_after_the_marked_segment_is_a_copy`).
fn find_evidence(
    disk: &mut dyn Disk,
    known: &KnownSegments,
    logs: &[Zxid],
    newest: Zxid,
) -> Result<Option<Evidence>, DiskError> {
    if newest > known.mark.segment {
        let begun = read_small(disk, &FileRef::log(names::BEGUN))?;
        if begun.is_some_and(|begun| begun == names::log_name(newest).as_bytes()) {
            return Ok(Some(Evidence::ContinuedByZkctl));
        }
        if LogReader::open(disk, segment(newest))?.is_own() {
            // After a crash, `zkctl.segment` may name a segment that does not exist yet. What a purge deletes is in a snapshot.
            if known.last.is_some() && newest_snapshot(disk)? >= known.last {
                return Ok(Some(Evidence::ContinuedByZkctl));
            }
        } else if Some(last_txn(disk, newest)?) >= known.last {
            return Ok(Some(Evidence::ContinuedByApache));
        }
    }
    let has_record = logs.contains(&known.mark.segment) && has_marked_record(disk, known.mark)?;
    Ok(has_record.then_some(Evidence::MarkedRecord))
}

fn newest_snapshot(disk: &mut dyn Disk) -> Result<Option<Zxid>, DiskError> {
    Ok(SnapshotName::all(&disk.list(Dir::Data)?).pop().map(|name| name.zxid))
}

/// The last txn of a database whose newest segment begins at `newest`.
fn last_txn(disk: &mut dyn Disk, newest: Zxid) -> Result<Zxid, DiskError> {
    let mut last = newest_snapshot(disk)?.unwrap_or_default().max(newest);
    let mut reader = LogReader::open(disk, segment(newest))?;
    while let Some(record) = reader.next_span(disk)? {
        last = last.max(record.zxid);
    }
    Ok(last)
}

/// Like `recognize`, for a server that has logged nothing since a leader sent it a snapshot, and so has no durable mark. Its database
/// is a copy if all snapshots and the whole log end before that snapshot. Returns whether it is one.
///
/// Deleting the received snapshot can leave the same files, which are an earlier history as well. So this is only for a server whose
/// peers can replace its database.
pub(super) fn recognize_before_received(disk: &mut dyn Disk) -> Result<bool, DiskError> {
    if has_other_reasons(disk)? || disk.len(&FileRef::log(names::DURABLE))?.is_some() {
        return Ok(false);
    }
    let newest = names::all(&disk.list(Dir::Log)?, "log").pop();
    let (Some(received), Some(_), Some(newest)) = (received::read(disk)?, newest_snapshot(disk)?, newest)
    else {
        return Ok(false);
    };
    let last = last_txn(disk, newest)?;
    let Some(end) = unfinished_end(disk, newest)?.filter(|_| last < received) else { return Ok(false) };
    record(disk, newest, &end)?;
    Ok(true)
}

/// Like `recognize`, for a database whose durable mark may have been deleted with the old files, before logs and snapshots were put in
/// their place. Returns whether it is a copy. `last` is its last txn.
///
/// A zkctl server leaves its id in both directories, and every member of an ensemble writes the epoch files before it logs a txn. So a
/// log directory without an id is trusted only beside epoch files without an id, which is what an Apache server leaves.
pub(super) fn recognize_in_emptied_directory(disk: &mut dyn Disk, last: Zxid) -> Result<bool, DiskError> {
    // A backup that has only `snapshot.0` may be any server's (`an_empty_backup_in_emptied_directories_does_not_vote_at_once`).
    let is_of_standalone_server = last != Zxid::ZERO && last.epoch() == Zxid::ZERO.epoch();
    if is_of_standalone_server
        || identity::log_directory_has_one(disk)?
        || disk.len(&FileRef::log(names::DURABLE))?.is_some()
        || (epochs::exist(disk)? && !identity::exists(disk)?)
    {
        return Ok(false);
    }
    replace(disk, &FileRef::data(names::UNTRUSTED), COPY_REASON)?;
    Ok(true)
}

fn has_other_reasons(disk: &mut dyn Disk) -> Result<bool, DiskError> {
    Ok(read_small(disk, &FileRef::data(names::UNTRUSTED))?.is_some_and(|reasons| reasons != COPY_REASON))
}

/// Records the database as a copy whose newest segment has this end.
fn record(disk: &mut dyn Disk, newest: Zxid, end: &End) -> Result<(), DiskError> {
    replace(disk, &FileRef::data(names::UNTRUSTED), COPY_REASON)?;
    if end.damage.is_some() {
        cut_segment(disk, &segment(newest), end.offset)?;
    }
    // A leader may have sent a snapshot that the copy lacks. The replay of a copy finds the gap in its log, if there is one.
    if received::read(disk)? > newest_snapshot(disk)? {
        received::remove(disk)?;
    }
    remove_durably(disk, &FileRef::log(names::BEGUN))?;
    remove_durably(disk, &FileRef::log(names::DURABLE))
}

fn segment(first: Zxid) -> FileRef {
    FileRef::log(names::log_name(first))
}

fn has_marked_record(disk: &mut dyn Disk, mark: DurableMark) -> Result<bool, DiskError> {
    let mut reader = LogReader::open(disk, segment(mark.segment))?;
    let mut checksum = 0;
    while reader.offset() < mark.offset
        && let Some(record) = reader.next_span(disk)?
    {
        checksum = record.checksum;
    }
    Ok((reader.offset(), checksum) == (mark.offset, mark.checksum))
}

/// The end of a segment's records, if reading the file while it was written can explain that end. `None` for corruption.
fn unfinished_end(disk: &mut dyn Disk, first: Zxid) -> Result<Option<End>, DiskError> {
    let mut reader = LogReader::open(disk, segment(first))?;
    while reader.next_span(disk)?.is_some() {}
    // A segment gets its name after its header is written.
    let Some(end) = reader.end().filter(|end| end.offset > 0 && !end.cannot_be_torn) else { return Ok(None) };
    let is_explained = !end.record_follows || is_unwritten(disk, &segment(first), end.offset)?;
    Ok(is_explained.then(|| end.clone()))
}

/// Whether the record at `offset` was not written yet when its block was read. A server that overtakes the copying program in a
/// preallocated segment leaves such a hole, with later records after it.
fn is_unwritten(disk: &mut dyn Disk, file: &FileRef, offset: u64) -> Result<bool, DiskError> {
    let end = (offset + RECORD_HEAD).next_multiple_of(SECTOR as u64);
    let mut bytes = vec![0; (end - offset) as usize];
    match disk.read(file, offset, &mut bytes) {
        Err(DiskError::Unreadable { .. }) => Ok(false),
        read => Ok(read? == bytes.len() && txn_log::is_zero(&bytes)),
    }
}

/// The warning about a copy. `time_ms` is the time of its last txn, unless only a snapshot holds that txn.
pub(super) fn describe(last: Zxid, time_ms: Option<i64>) -> String {
    let until = match time_ms {
        Some(ms) => time_text(ms),
        None => "its newest snapshot".to_owned(),
    };
    format!(
        "this database was restored from a copy of its files. It has the writes up to {until} (zxid {last}). Later writes are \
         lost, unless another voter has them"
    )
}
