//! Executes a batch of operations on a `Disk`.
//!
//! A failed operation is never retried: after a failed fsync the page cache may contain data that the disk does not hold
//! (Rebello et al., ATC'20).

use super::cut;
use super::disk::{self, Disk, DiskError, FileRef};
use super::disk_space::Spaces;
use super::identity;
use super::install;
use super::known_segments;
use super::log_part::{self, LogPart};
use super::operation::{Batch, DiskOp, Lane, Rest};
use super::purge;
use super::recovery::{self, Recovered};
use super::safety_copy;
use super::untrusted;
use std::vec::IntoIter;
use zkctl_proto::mutant;
use zkctl_proto::zxid::Zxid;

#[derive(Debug)]
pub enum Found {
    /// Result of `DiskOp::Recover`.
    Database(Box<Recovered>),
    /// Result of `DiskOp::Measure`.
    Spaces(Spaces),
    /// The error says why the log cannot be sent.
    Log(Result<LogPart, String>),
}

#[derive(Debug)]
pub struct BatchDone {
    pub lane: Lane,
    pub id: u64,
    /// What the last operation of the batch that reads has found, or the first error.
    pub result: Result<Option<Found>, DiskError>,
}

pub fn execute(disk: &mut dyn Disk, batch: Batch) -> BatchDone {
    let mut last = None;
    let mut ops = batch.ops.into_iter();
    while let Some(op) = ops.next() {
        match execute_op(disk, op, &mut ops) {
            Ok(None) => {}
            Ok(found) => last = found,
            Err(error) => return BatchDone { lane: batch.lane, id: batch.id, result: Err(error) },
        }
    }
    BatchDone { lane: batch.lane, id: batch.id, result: Ok(last) }
}

/// Appends `first`, together with the appends at the beginning of `later` that continue it.
fn append(
    disk: &mut dyn Disk,
    file: &FileRef,
    offset: u64,
    first: &[u8],
    later: &mut IntoIter<DiskOp>,
) -> Result<(), DiskError> {
    let (mut parts, mut end) = (vec![first], offset + first.len() as u64);
    for op in later.as_slice() {
        match op {
            DiskOp::Append { file: next, offset, bytes } if next == file && *offset == end => {
                parts.push(bytes);
                end += bytes.len() as u64;
            }
            _ => break,
        }
    }
    disk.append_parts(file, offset, &parts)?;
    let joined = parts.len() - 1;
    later.take(joined).for_each(drop);
    Ok(())
}

fn execute_op(
    disk: &mut dyn Disk,
    op: DiskOp,
    later: &mut IntoIter<DiskOp>,
) -> Result<Option<Found>, DiskError> {
    match op {
        DiskOp::Extend { file, bytes, compression } => {
            let end = disk.len(&file)?.unwrap_or(0);
            let bytes = compression.map_or(bytes.clone(), |how| how.part(&bytes).into());
            disk.write(&file, end, &bytes)?;
        }
        DiskOp::Append { file, offset, bytes } => append(disk, &file, offset, &bytes, later)?,
        DiskOp::Zero { file, offset, len } => disk.zero(&file, offset, len)?,
        DiskOp::Reserve { file, offset, len } => disk.reserve(&file, offset, len)?,
        DiskOp::Sync(file) => {
            mutant!(disk.sync(&file), FailedSyncRetried => disk.sync(&file).or_else(|_| disk.sync(&file)))?;
        }
        DiskOp::SyncDir(dir) => disk.sync_dir(dir)?,
        DiskOp::Rename { dir, from, to } => disk.rename(dir, &from, &to)?,
        DiskOp::Remove(file) => disk.remove(&file)?,
        DiskOp::Replace { file, bytes } => match known_segments::mark_in(&file, &bytes) {
            Some(mark) => known_segments::write(disk, &mark)?,
            None => disk::replace(disk, &file, &bytes)?,
        },
        DiskOp::DeleteAfter { after, rest } => {
            let result = delete_after(disk, after, rest);
            let result = untrusted::record_corruption(disk, result);
            mutant!(result, FailedCutIgnored => Ok(()))?;
        }
        DiskOp::Recover(options) => {
            return Ok(Some(Found::Database(Box::new(recovery::reload(disk, &options)?))));
        }
        DiskOp::MarkUntrusted => untrusted::mark(disk, &[])?,
        DiskOp::Install { zxid, old } => install::install(disk, zxid, old)?,
        DiskOp::Initialise { seed } => {
            recovery::initialise(disk)?;
            identity::write_missing(disk, seed)?;
        }
        DiskOp::WriteIdentity { seed } => identity::write_missing(disk, seed)?,
        DiskOp::Purge { retain } => purge::purge(disk, retain)?,
        DiskOp::ReadLog { from, upto, bytes } => {
            return Ok(Some(Found::Log(log_part::read(disk, from, upto, bytes))));
        }
        DiskOp::Measure => return Ok(disk.spaces().map(Found::Spaces)),
    }
    Ok(None)
}

/// With `Rest::ReadBack`, nothing is changed if the remaining files do not lead up to `after`. Example: a leader has
/// sent a snapshot, and the last txns before it were never in this server's log. A history that ended before those txns
/// could be shorter than what this server has acknowledged.
fn delete_after(disk: &mut dyn Disk, after: Zxid, rest: Rest) -> Result<(), DiskError> {
    if let Rest::ReadBack { seed } = rest
        && !recovery::can_recover_to(disk, after, seed)?
    {
        return Ok(());
    }
    mutant!(safety_copy::keep(disk, after, rest)?, TruncatedWithoutCopy => ());
    cut::delete_after(disk, after, rest)
}
