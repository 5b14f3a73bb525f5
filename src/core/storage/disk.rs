//! `Disk`, the interface to files, and the small routines that are built on it alone.
//!
//! The runtime implements it on a file system, the simulator in memory.

use super::disk_space::Spaces;
use super::names;
use super::recovery_error::RecoveryError;
use crate::tree::Hint;
use crate::zab::Proposal;
use std::ops::Range;
use thiserror::Error;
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

/// Whole records of a snapshot or a log segment, about a megabyte of them.
pub struct Part {
    /// Of a snapshot.
    pub(super) bytes: Vec<u8>,
    /// Of a segment: each txn, and the position of its first hint.
    pub(super) txns: Vec<(Proposal, usize)>,
    pub(super) hints: Vec<Hint>,
}

/// The first stage of a recovery. Returns `None` after the last part, and after an error.
pub type ReadPart<'a> = &'a mut (dyn FnMut(&mut dyn Disk) -> Option<Part> + Send);
/// The second stage. Returns false after an error.
pub type ApplyPart<'a> = &'a mut dyn FnMut(Part) -> bool;

/// What must be kept before txns are deleted that the leader lacks.
#[derive(Debug)]
#[non_exhaustive]
pub struct SafetyCopy {
    /// The last txn that stays, or the zxid of the leader's snapshot.
    pub kept: Zxid,
    /// This server's last txn.
    pub last: Zxid,
    /// How many txns are deleted.
    pub txns: u64,
    /// This server logged its last txn as the only voter.
    pub was_alone: bool,
    /// The txns may have been acknowledged, so `files` are the whole database. Otherwise they hold only these txns.
    pub is_database: bool,
    pub files: Vec<CopiedFile>,
}

/// A new file that consists of parts of another one.
#[derive(Debug)]
#[non_exhaustive]
pub struct CopiedFile {
    pub from: FileRef,
    pub name: String,
    pub parts: Vec<Range<u64>>,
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
    /// Like `append`, for bytes that lie in several buffers.
    fn append_parts(&mut self, file: &FileRef, offset: u64, parts: &[&[u8]]) -> Result<(), DiskError> {
        match parts {
            [bytes] => self.append(file, offset, bytes),
            _ => self.append(file, offset, &parts.concat()),
        }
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
    /// A number that stays with a file when it is written or renamed, and that a copy of the file does not have. `None` if the file
    /// is missing, or if the disk has no such numbers.
    fn file_identity(&mut self, _file: &FileRef) -> Option<u128> {
        None
    }
    /// Stores a copy durably where no server reads it, and tells the operator. After an error nothing is deleted.
    fn keep_copy(&mut self, _copy: &SafetyCopy) -> Result<(), DiskError> {
        Ok(())
    }
    /// Passes the parts of a file from `read`, which runs in another thread, to `apply`, until one of the two stops. False
    /// if it has no thread, and has called neither.
    fn read_ahead(&mut self, _read: ReadPart<'_>, _apply: ApplyPart<'_>) -> bool {
        false
    }
}

const COPIED_AT_ONCE: u64 = 1 << 20;
static ZEROS: [u8; 256 << 10] = [0; 256 << 10];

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

/// Removes a file, and makes that durable.
pub(super) fn remove_durably(disk: &mut dyn Disk, file: &FileRef) -> Result<(), DiskError> {
    disk.remove(file)?;
    disk.sync_dir(file.dir)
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

/// `None` if the file does not exist. An unreadable file is returned as empty, so that the caller treats it as corrupt.
pub(super) fn read_small(disk: &mut dyn Disk, file: &FileRef) -> Result<Option<Vec<u8>>, DiskError> {
    match read_all(disk, file) {
        Err(DiskError::Unreadable { .. }) => Ok(Some(Vec::new())),
        other => other,
    }
}
