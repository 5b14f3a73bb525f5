//! Deletes all log records and snapshots after a zxid, as TRUNC and SNAP require.
//!
//! The order of deletion makes a crash at any point harmless: first the snapshots after the zxid (the log alone still
//! leads to the same history), then whole segments from the newest on, then the end of the segment that holds the
//! zxid (ZOOKEEPER-4837, -1154, -1156).

use super::disk::{Dir, Disk, DiskError, FileRef, remove_durably};
use super::log_reader::LogReader;
use super::names::{self, SnapshotName};
use super::operation::Rest;
use super::received;
use super::recovery_error::RecoveryError;
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::zxid::Zxid;

/// Deletes every snapshot and every log record after `after`.
///
/// # Errors
/// With `Rest::History`: `Corrupt`, and nothing is changed, if the files do not hold the txn at `after`.
pub(super) fn delete_after(disk: &mut dyn Disk, after: Zxid, rest: Rest) -> Result<(), DiskError> {
    let logs = names::all(&disk.list(Dir::Log)?, "log");
    let kept = match logs.iter().rev().find(|z| **z <= after) {
        Some(first) => Some(find_cut(disk, *first, after, rest)?),
        None => None,
    };
    let mut snapshots = SnapshotName::all(&disk.list(Dir::Data)?);
    let is_held =
        snapshots.iter().any(|name| name.zxid == after) || kept.as_ref().is_some_and(|kept| kept.holds_last);
    if rest == Rest::History && !is_held {
        return Err(missing_last(after, kept));
    }
    // The durable mark is deleted first. Otherwise recovery would report the deleted records as lost.
    mutant!(disk.remove(&FileRef::log(names::DURABLE))?, MarkOutlivesCut => ());
    remove_durably(disk, &FileRef::log(names::BEGUN))?;
    received::lower_to(disk, after, &snapshots)?;
    snapshots.retain(|name| name.zxid > after);
    if mutants::on(Mutant::TruncKeepsNewerSnapshot) {
        snapshots.clear();
    }
    for name in snapshots {
        disk.remove(&FileRef::data(name.to_string()))?;
    }
    disk.sync_dir(Dir::Data)?;
    for first in logs.iter().rev().filter(|z| **z > after) {
        remove_durably(disk, &FileRef::log(names::log_name(*first)))?;
    }
    if let Some(KeptSegment { file, len, .. }) = kept {
        cut_segment(disk, &file, len)?;
    }
    disk.sync_dir(Dir::Log)
}

/// Cuts off the end of a segment, so that its bytes can never be mistaken for a record after later ones. Deletes the file
/// if not even its header stays.
pub(super) fn cut_segment(disk: &mut dyn Disk, file: &FileRef, len: u64) -> Result<(), DiskError> {
    if len == 0 {
        disk.remove(file)?;
        return disk.sync_dir(Dir::Log);
    }
    disk.set_len(file, len)?;
    disk.sync(file)
}

fn missing_last(after: Zxid, kept: Option<KeptSegment>) -> DiskError {
    let (file, offset) = kept.map_or((names::log_name(after), 0), |kept| (kept.file.name, kept.len));
    let why = format!(
        "the file does not contain txn {after}, which is the last txn to keep when the log is truncated"
    );
    RecoveryError::Corrupt { file, offset, why, durable: offset }.into()
}

struct KeptSegment {
    file: FileRef,
    len: u64,
    holds_last: bool,
}

fn find_cut(disk: &mut dyn Disk, first: Zxid, after: Zxid, rest: Rest) -> Result<KeptSegment, DiskError> {
    let file = FileRef::log(names::log_name(first));
    let mut reader = LogReader::open(disk, file.clone())?;
    let mut len = reader.offset();
    let mut holds_last = false;
    while let Some(record) = reader.next(disk)? {
        holds_last |= record.zxid == after;
        let is_deleted = mutant!(record.zxid > after, TruncOneTooMany => record.zxid >= after);
        if mutants::on(Mutant::TruncOneTooFew) {
            len = reader.offset();
        }
        if is_deleted {
            break;
        }
        len = reader.offset();
    }
    // A torn tail was cut when the server started. So any invalid record in a running server is corruption.
    let damage = reader.end().and_then(|end| end.damage.clone());
    if let Some(why) = damage.filter(|_| rest == Rest::History && !holds_last) {
        return Err(RecoveryError::Corrupt { file: file.name, offset: len, why, durable: len }.into());
    }
    Ok(KeptSegment { file, len, holds_last })
}
