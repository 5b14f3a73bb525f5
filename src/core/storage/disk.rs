//! Typed disk operations, and their execution.
//!
//! `Disk` is the interface to files: the runtime implements it on a file system, the simulator in memory. `execute`
//! runs a batch of operations on it. A failed operation is never retried: after a failed fsync the page cache may
//! contain data that the disk does not hold (Rebello et al., ATC'20).

use super::cut;
use super::disk_space::Spaces;
use super::identity;
use super::install::{self, OldFiles};
use super::log_part::{self, LogPart, LogPosition};
use super::names;
use super::purge;
use super::read_ahead::{ApplyPart, ReadPart};
use super::recovery::{self, Recovered, RecoveryOptions};
use super::recovery_error::RecoveryError;
use super::untrusted;
use bytes::Bytes;
use std::ops::Range;
use thiserror::Error;
use zkctl_proto::format::compressed::Compression;
use zkctl_proto::mutant;
use zkctl_proto::zxid::Zxid;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Dir {
    /// `dataDir/version-2`: snapshots and epoch files.
    Data,
    /// `dataLogDir/version-2`: the txn log.
    Log,
    /// `dataDir`: the file `initialize`.
    Base,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileRef {
    pub dir: Dir,
    pub name: String,
}

impl FileRef {
    pub fn data(name: impl Into<String>) -> FileRef {
        FileRef { dir: Dir::Data, name: name.into() }
    }

    pub fn log(name: impl Into<String>) -> FileRef {
        FileRef { dir: Dir::Log, name: name.into() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum DiskError {
    #[error("{what}: {why}")]
    Io {
        /// The operation and the path.
        what: String,
        why: String,
    },
    /// The disk cannot read this part of a file (EIO), or it cannot be decompressed. Callers treat it as corruption.
    #[error("{what}: {why}")]
    Unreadable {
        /// The operation and the path.
        what: String,
        why: String,
    },
    /// The files can be read, but do not hold a usable database.
    #[error(transparent)]
    Recovery(#[from] RecoveryError),
}

pub trait Disk {
    /// File names in a directory, in no particular order.
    fn list(&mut self, dir: Dir) -> Result<Vec<String>, DiskError>;
    /// `None` if the file does not exist.
    fn len(&mut self, file: &FileRef) -> Result<Option<u64>, DiskError>;
    /// Reads into `buffer` from `offset` on; returns the number of bytes read, 0 at the end of the file. Fails with
    /// `Unreadable` where the disk has lost data.
    fn read(&mut self, file: &FileRef, offset: u64, buffer: &mut [u8]) -> Result<usize, DiskError>;
    /// Writes at `offset`; creates the file if it is missing.
    fn write(&mut self, file: &FileRef, offset: u64, bytes: &[u8]) -> Result<(), DiskError>;
    /// Writes at the end of a log: the file ends at `offset`, or holds only zeros from there on. An implementation may
    /// write more zeros after `bytes`.
    fn append(&mut self, file: &FileRef, offset: u64, bytes: &[u8]) -> Result<(), DiskError> {
        self.write(file, offset, bytes)
    }
    /// Writes `len` zeros at `offset`; creates the file if it is missing.
    fn zero(&mut self, file: &FileRef, offset: u64, len: u64) -> Result<(), DiskError>;
    /// Like `zero`, but the file system only reserves the blocks, if it can.
    fn reserve(&mut self, file: &FileRef, offset: u64, len: u64) -> Result<(), DiskError> {
        self.zero(file, offset, len)
    }
    /// Makes the content and length of a file durable (fdatasync).
    fn sync(&mut self, file: &FileRef) -> Result<(), DiskError>;
    /// Makes the names in a directory durable.
    fn sync_dir(&mut self, dir: Dir) -> Result<(), DiskError>;
    /// Renames a file within a directory; replaces an existing file.
    fn rename(&mut self, dir: Dir, from: &str, to: &str) -> Result<(), DiskError>;
    fn remove(&mut self, file: &FileRef) -> Result<(), DiskError>;
    fn set_len(&mut self, file: &FileRef, len: u64) -> Result<(), DiskError>;
    /// `None` if disk space is unlimited or cannot be measured.
    fn spaces(&mut self) -> Option<Spaces> {
        None
    }
    /// Passes the parts of a file from `read`, which runs in another thread, to `apply`, until one of the two stops. False
    /// if it has no thread, and has called neither.
    fn read_ahead(&mut self, _read: ReadPart<'_>, _apply: ApplyPart<'_>) -> bool {
        false
    }
}

/// A queue of disk operations. Each lane is executed in order, and independently of the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// The txn log, the epochs, and everything that must be ordered with them.
    Log,
    /// Snapshots, preallocation of log segments, purges, the durable mark, measurements of free space, log reads for learners.
    Bulk,
}

/// What the log and snapshots that remain after `DiskOp::DeleteAfter` are used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rest {
    /// They are this server's history, and the history in memory was truncated as well.
    History,
    /// They are this server's history, and the tree will be read back from them. Nothing is deleted if they do not lead
    /// up to the last zxid to keep.
    ReadBack {
        /// Hash seed of the tree that is built to check this.
        seed: u64,
    },
    /// A snapshot from the leader replaces them.
    Replaced,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskOp {
    /// Write at the end of a file, which is created if it is missing.
    Extend {
        file: FileRef,
        bytes: Bytes,
        /// Compress the bytes first.
        compression: Option<Compression>,
    },
    /// See `Disk::append`.
    Append { file: FileRef, offset: u64, bytes: Bytes },
    /// See `Disk::zero`.
    Zero { file: FileRef, offset: u64, len: u64 },
    /// See `Disk::reserve`.
    Reserve { file: FileRef, offset: u64, len: u64 },
    /// See `Disk::sync`.
    Sync(FileRef),
    /// See `Disk::sync_dir`.
    SyncDir(Dir),
    /// See `Disk::rename`.
    Rename { dir: Dir, from: String, to: String },
    /// See `Disk::remove`.
    Remove(FileRef),
    /// Replace the content of a small file. After a crash it has either the old or the new content.
    Replace { file: FileRef, bytes: Bytes },
    /// Delete all log records and snapshots after a zxid.
    DeleteAfter { after: Zxid, rest: Rest },
    /// Read the database back in a running server.
    Recover(RecoveryOptions),
    /// Mark the database as untrusted. Reasons that an existing mark gives are kept.
    MarkUntrusted,
    /// Replace the database by the received snapshot. After a crash the old database is there, or the next start
    /// completes the replacement.
    Install { zxid: Zxid, old: OldFiles },
    /// Create a trusted, empty database in an empty directory.
    Initialise {
        /// Seed of the new database id.
        seed: u64,
    },
    /// Write the database id to the data and log directories, where it is missing.
    WriteIdentity {
        /// Seed of a new id, used if neither directory has one.
        seed: u64,
    },
    /// Delete old snapshots, and log segments that are needed only for these.
    Purge {
        /// Number of snapshots to keep.
        retain: usize,
    },
    /// Measure free disk space.
    Measure,
    /// Read a part of the log for a learner.
    ReadLog {
        from: LogPosition,
        /// The last txn that the learner will get from the log.
        upto: Zxid,
        bytes: usize,
    },
}

#[derive(Debug)]
pub enum Found {
    /// Result of `DiskOp::Recover`.
    Database(Box<Recovered>),
    /// Result of `DiskOp::Measure`.
    Spaces(Spaces),
    /// The error says why the log cannot be sent.
    Log(Result<LogPart, String>),
}

/// Operations that are executed one after the other. The first failure ends the batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    pub lane: Lane,
    /// Identifies the batch in `BatchDone`; increases within a lane.
    pub id: u64,
    pub ops: Vec<DiskOp>,
}

#[derive(Debug)]
pub struct BatchDone {
    pub lane: Lane,
    pub id: u64,
    /// What the last operation of the batch that reads has found, or the first error.
    pub result: Result<Option<Found>, DiskError>,
}

/// Suffix of temporary files. A crash may leave them behind; the next start deletes them.
pub const TEMPORARY: &str = ".zkctl-tmp";

const COPIED_AT_ONCE: u64 = 1 << 20;
static ZEROS: [u8; 256 << 10] = [0; 256 << 10];

pub fn execute(disk: &mut dyn Disk, batch: Batch) -> BatchDone {
    let mut last = None;
    for op in batch.ops {
        match execute_op(disk, op) {
            Ok(None) => {}
            Ok(found) => last = found,
            Err(error) => return BatchDone { lane: batch.lane, id: batch.id, result: Err(error) },
        }
    }
    BatchDone { lane: batch.lane, id: batch.id, result: Ok(last) }
}

fn execute_op(disk: &mut dyn Disk, op: DiskOp) -> Result<Option<Found>, DiskError> {
    match op {
        DiskOp::Extend { file, bytes, compression } => {
            let end = disk.len(&file)?.unwrap_or(0);
            let bytes = compression.map_or(bytes.clone(), |how| how.part(&bytes).into());
            disk.write(&file, end, &bytes)?;
        }
        DiskOp::Append { file, offset, bytes } => disk.append(&file, offset, &bytes)?,
        DiskOp::Zero { file, offset, len } => disk.zero(&file, offset, len)?,
        DiskOp::Reserve { file, offset, len } => disk.reserve(&file, offset, len)?,
        DiskOp::Sync(file) => {
            mutant!(disk.sync(&file), FailedSyncRetried => disk.sync(&file).or_else(|_| disk.sync(&file)))?;
        }
        DiskOp::SyncDir(dir) => disk.sync_dir(dir)?,
        DiskOp::Rename { dir, from, to } => disk.rename(dir, &from, &to)?,
        DiskOp::Remove(file) => disk.remove(&file)?,
        DiskOp::Replace { file, bytes } => replace(disk, &file, &bytes)?,
        DiskOp::DeleteAfter { after, rest } => {
            let result = cut::delete_after(disk, after, rest);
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

/// Writes `len` zeros at `offset` with `Disk::write`. For implementations of `Disk::zero`.
///
/// # Errors
/// Those of `Disk::write`.
pub fn write_zeros(disk: &mut dyn Disk, file: &FileRef, offset: u64, len: u64) -> Result<(), DiskError> {
    let mut at = offset;
    while at < offset + len {
        let chunk = ZEROS.len().min((offset + len - at) as usize);
        disk.write(file, at, &ZEROS[..chunk])?;
        at += chunk as u64;
    }
    Ok(())
}

/// Copies a part of a file to the same place in another one. If it is the same file, that part is written once more.
pub(super) fn copy(
    disk: &mut dyn Disk,
    from: &FileRef,
    to: &FileRef,
    part: Range<u64>,
) -> Result<(), DiskError> {
    let mut buffer = vec![0; part.end.saturating_sub(part.start).min(COPIED_AT_ONCE) as usize];
    let mut at = part.start;
    while at < part.end {
        let want = buffer.len().min((part.end - at) as usize);
        let read = disk.read(from, at, &mut buffer[..want])?;
        if read == 0 {
            break;
        }
        disk.write(to, at, &buffer[..read])?;
        at += read as u64;
    }
    Ok(())
}

/// Replaces the content of a small file. After a crash it has either the old or the new content.
pub(super) fn replace(disk: &mut dyn Disk, file: &FileRef, bytes: &[u8]) -> Result<(), DiskError> {
    let temporary = FileRef { dir: file.dir, name: names::temporary_name(&file.name) };
    disk.remove(&temporary)?;
    disk.write(&temporary, 0, bytes)?;
    mutant!(disk.sync(&temporary)?, EpochNotSynced => ());
    disk.rename(file.dir, &temporary.name, &file.name)?;
    mutant!(disk.sync_dir(file.dir), EpochNameNotSynced => Ok(()))
}

/// Buffer size for a read at `offset`: the rest of the file, at least 1 byte (to see its end) and at most 1 MB.
pub(super) fn read_size(disk: &mut dyn Disk, file: &FileRef, offset: u64) -> Result<usize, DiskError> {
    let left = disk.len(file)?.unwrap_or(0).saturating_sub(offset);
    Ok(left.clamp(1, 1 << 20) as usize)
}

/// `None` if the file does not exist.
pub fn read_all(disk: &mut dyn Disk, file: &FileRef) -> Result<Option<Vec<u8>>, DiskError> {
    let Some(len) = disk.len(file)? else { return Ok(None) };
    let mut bytes = vec![0; usize::try_from(len).unwrap_or(usize::MAX)];
    let mut filled = 0;
    while filled < bytes.len() {
        match disk.read(file, filled as u64, &mut bytes[filled..])? {
            0 => break,
            n => filled += n,
        }
    }
    bytes.truncate(filled);
    Ok(Some(bytes))
}
