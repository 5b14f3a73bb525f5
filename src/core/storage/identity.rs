//! `zkctl.database`: the database id. The file exists in the data directory and in the log directory, and shows whether
//! the two belong together.
//!
//! Without it, a log directory that was wiped or is not mounted would look like that of a server that has just received
//! a snapshot, and the txns after the newest snapshot would be lost unnoticed.
//!
//! The id consists of a random number and a generation. When a server goes on without its log directory (`awaited_log`), the
//! successor gets the next generation. If the old directory is mounted again later, its lower generation shows that it is outdated.
//!
//! The file in the log directory is always written first.

use super::disk::{Dir, Disk, DiskError, FileRef, read_small, remove_durably, replace};
use super::log_reader::LogReader;
use super::names::{self, SnapshotName};
use super::operation::RecoveryOptions;
use super::recovery_error::{LogDirectory, RecoveryError};
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::prng::Prng;

const MAGIC: &str = "zkctldb1";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct DatabaseId {
    number: u64,
    /// Counts the log directories that this database has had.
    generation: u32,
}

impl DatabaseId {
    fn encode(self) -> Vec<u8> {
        let text = format!("{MAGIC} {:016x} {}", self.number, self.generation);
        format!("{text} {:08x}\n", crc32fast::hash(text.as_bytes())).into_bytes()
    }

    fn decode(bytes: &[u8]) -> Option<DatabaseId> {
        let mut words = std::str::from_utf8(bytes).ok()?.split(' ').skip(1);
        let number = u64::from_str_radix(words.next()?, 16).ok()?;
        let id = DatabaseId { number, generation: words.next()?.parse().ok()? };
        (id.encode() == bytes).then_some(id)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum IdFile {
    Missing,
    Damaged,
    Whole(DatabaseId),
}

fn read(disk: &mut dyn Disk, file: &FileRef) -> Result<IdFile, DiskError> {
    Ok(match read_small(disk, file)? {
        None => IdFile::Missing,
        Some(bytes) => DatabaseId::decode(&bytes).map_or(IdFile::Damaged, IdFile::Whole),
    })
}

fn read_both(disk: &mut dyn Disk) -> Result<(IdFile, IdFile), DiskError> {
    Ok((read(disk, &FileRef::data(names::DATABASE))?, read(disk, &FileRef::log(names::DATABASE))?))
}

/// Checks that the data directory and the log directory belong together.
///
/// # Errors
/// `LogDirectory` if the ids show that they do not. A directory without an id file is accepted if it can have been used
/// without one: by an Apache server, or because its files were copied by hand.
pub(super) fn check(disk: &mut dyn Disk, options: &RecoveryOptions) -> Result<(), DiskError> {
    let what = match read_both(disk)? {
        _ if has_log_of_another_database(disk)? => LogDirectory::Another,
        (IdFile::Whole(data), IdFile::Whole(log)) if log.generation < data.generation => LogDirectory::Older,
        (IdFile::Whole(_), IdFile::Missing) if awaits_log(disk)? => return Ok(()),
        (IdFile::Whole(_) | IdFile::Damaged, IdFile::Missing) if !log_reaches_snapshot(disk)? => {
            LogDirectory::Lost
        }
        (IdFile::Missing, IdFile::Whole(_)) if is_empty(disk)? && !may_begin(disk, options)? => {
            LogDirectory::DataLost
        }
        _ => return Ok(()),
    };
    Err(RecoveryError::LogDirectory(what).into())
}

/// Whether the log directory has the id of another database than the data directory.
///
/// # Errors
/// IO errors.
pub fn has_log_of_another_database(disk: &mut dyn Disk) -> Result<bool, DiskError> {
    Ok(matches!(read_both(disk)?, (IdFile::Whole(data), IdFile::Whole(log)) if data.number != log.number))
}

/// Whether one of the directories has an id file. Then a zkctl server has used this database before.
pub(super) fn exists(disk: &mut dyn Disk) -> Result<bool, DiskError> {
    Ok(read_both(disk)? != (IdFile::Missing, IdFile::Missing))
}

/// Whether the log directory is a stand-in for one that may return, and so has no id.
pub(super) fn awaits_log(disk: &mut dyn Disk) -> Result<bool, DiskError> {
    Ok(disk.len(&FileRef::data(names::AWAITING_LOG))?.is_some())
}

/// Whether both directories have the same id, with the same generation.
pub(super) fn are_equal(disk: &mut dyn Disk) -> Result<bool, DiskError> {
    Ok(matches!(read_both(disk)?, (IdFile::Whole(data), IdFile::Whole(log)) if data == log))
}

/// The bytes of the data directory's id, if it has a valid one.
pub(super) fn of_data_directory(disk: &mut dyn Disk) -> Result<Option<Vec<u8>>, DiskError> {
    let IdFile::Whole(id) = read(disk, &FileRef::data(names::DATABASE))? else { return Ok(None) };
    Ok(Some(id.encode()))
}

pub(super) fn log_directory_has_one(disk: &mut dyn Disk) -> Result<bool, DiskError> {
    Ok(read(disk, &FileRef::log(names::DATABASE))? != IdFile::Missing)
}

pub(super) fn is_empty(disk: &mut dyn Disk) -> Result<bool, DiskError> {
    let logs = names::all(&disk.list(Dir::Log)?, "log");
    let snapshots = SnapshotName::all(&disk.list(Dir::Data)?);
    Ok(logs.is_empty() && snapshots.is_empty())
}

/// Whether this server may begin with an empty database: the configuration or the file `initialize` allows it.
pub(super) fn may_begin(disk: &mut dyn Disk, options: &RecoveryOptions) -> Result<bool, DiskError> {
    Ok(options.may_begin || disk.len(&initialize())?.is_some())
}

/// Deletes the file `initialize`. It allows a server to begin once: a directory that is wiped later is not trusted.
pub(super) fn end_permission(disk: &mut dyn Disk) -> Result<(), DiskError> {
    if disk.len(&initialize())?.is_none() || mutants::on(Mutant::InitializeKept) {
        return Ok(());
    }
    remove_durably(disk, &initialize())
}

fn initialize() -> FileRef {
    FileRef { dir: Dir::Base, name: names::INITIALIZE.into() }
}

/// Whether the log reaches at least up to the newest snapshot. If so, a log directory without an id file is the right
/// one: its files were copied there by hand. An old directory that appears because the right one is not mounted does
/// not reach that far. Also true if there are neither logs nor snapshots.
fn log_reaches_snapshot(disk: &mut dyn Disk) -> Result<bool, DiskError> {
    let logs = names::all(&disk.list(Dir::Log)?, "log");
    let Some(SnapshotName { zxid: newest, .. }) = SnapshotName::all(&disk.list(Dir::Data)?).pop() else {
        return Ok(logs.is_empty());
    };
    let Some(last) = logs.last() else { return Ok(false) };
    if *last > newest {
        return Ok(true);
    }
    let mut reader = LogReader::open(disk, FileRef::log(names::log_name(*last)))?;
    let mut reached = None;
    while let Some(record) = reader.next(disk)? {
        reached = Some(record.zxid);
    }
    Ok(reached.is_some_and(|reached| reached >= newest))
}

/// Writes the id to both directories: the existing one, or a new one made from `seed`. Does nothing if there is no
/// database yet. Otherwise a crash between the two files would look like a lost data directory.
pub(super) fn write_missing(disk: &mut dyn Disk, seed: u64) -> Result<(), DiskError> {
    if is_empty(disk)? || awaits_log(disk)? {
        return Ok(());
    }
    let id = match read_both(disk)? {
        (_, IdFile::Whole(id)) | (IdFile::Whole(id), _) => id,
        _ => DatabaseId { number: Prng::new(seed).next_u64(), generation: 1 },
    };
    write(disk, id)
}

/// Writes the next generation to both directories, after the log directory was lost.
pub(super) fn begin_generation(disk: &mut dyn Disk, seed: u64) -> Result<(), DiskError> {
    if of_data_directory(disk)?.is_some() {
        return raise_generation(disk);
    }
    write(disk, DatabaseId { number: Prng::new(seed).next_u64(), generation: 1 })
}

/// Like `begin_generation`. Does nothing if the data directory has no valid id.
pub(super) fn raise_generation(disk: &mut dyn Disk) -> Result<(), DiskError> {
    let IdFile::Whole(id) = read(disk, &FileRef::data(names::DATABASE))? else { return Ok(()) };
    write(disk, DatabaseId { generation: id.generation.saturating_add(1), ..id })
}

fn write(disk: &mut dyn Disk, id: DatabaseId) -> Result<(), DiskError> {
    // The log directory comes first, so that after a crash it does not seem to be lost or outdated.
    for file in [FileRef::log(names::DATABASE), FileRef::data(names::DATABASE)] {
        if read(disk, &file)? != IdFile::Whole(id) {
            replace(disk, &file, &id.encode())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_id_is_noticed() {
        let id = DatabaseId { number: 0x0123_4567_89ab_cdef, generation: 2 };
        let bytes = id.encode();
        assert!(bytes.starts_with(b"zkctldb1 0123456789abcdef 2 "));
        assert_eq!(DatabaseId::decode(&bytes), Some(id));
        for at in 0..bytes.len() {
            for bit in 0..8 {
                let mut corrupt = bytes.clone();
                corrupt[at] ^= 1 << bit;
                assert_eq!(DatabaseId::decode(&corrupt), None, "bit {bit} at {at}");
            }
            assert_eq!(DatabaseId::decode(&bytes[..at]), None, "cut at {at}");
        }
    }
}
