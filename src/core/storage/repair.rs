//! Sets corrupt files aside, so that a server can start and get its database from the other servers.
//!
//! Only for a server whose ensemble has a majority without it. Corrupt files are renamed, never deleted. The database
//! is untrusted until a leader has sent its own. It is marked as untrusted before any file is renamed, so that the
//! server never votes with a shortened history. After a crash at any point, the next start can read the database, or
//! finds the corruption again.

use super::aside::{rename_all, segments_from, snapshots_after};
use super::awaited_log;
use super::disk::{self, Dir, Disk, DiskError, FileRef, remove_durably};
use super::epochs;
use super::file_copy;
use super::identity;
use super::log_reader::LogReader;
use super::names;
use super::operation::RecoveryOptions;
use super::recovery::{self, Recovered};
use super::recovery_error::{LogDirectory, RecoveryError};
use super::untrusted;
use crate::zab::DatabaseState;
use zkctl_proto::format::txn_log;
use zkctl_proto::jute::Reader;
use zkctl_proto::wire::txn::TxnHeader;
use zkctl_proto::zxid::Zxid;

/// Larger segments are not searched for lost records, because a search reads the whole file into memory.
const SEARCH_MAX: u64 = 512 << 20;

#[derive(Debug, Default)]
struct Quarantine {
    /// Files to set aside, in this order. The newest log segment comes first, so that a crash leaves no gap in the log.
    files: Vec<FileRef>,
    /// A segment in `files` whose beginning is valid, and the length of that beginning, which stays under the old name.
    kept: Option<(FileRef, u64)>,
    last_kept: Option<Zxid>,
    /// The log directory is not the database's. It takes that place when the server goes on with it (`awaited_log`).
    renews_log: bool,
    /// No file is set aside; the database is only marked as untrusted.
    only_marks: bool,
    /// The first lost txn, if nothing of its segment is kept.
    first_lost: Option<Zxid>,
}

impl Quarantine {
    fn repairs(&self) -> bool {
        self.renews_log || self.only_marks || !self.files.is_empty()
    }
}

/// Reads the database back when a server starts. Unlike `recover`, it sets corrupt files aside and marks the rest as
/// untrusted.
///
/// # Errors
/// IO errors, and corruption that cannot be repaired like this.
pub fn recover_repairable(disk: &mut dyn Disk, options: &RecoveryOptions) -> Result<Recovered, DiskError> {
    let mut notes = Vec::new();
    loop {
        let error = match recovery::read_at_start(disk, options) {
            Ok(Recovered { zab, .. })
                if zab.trust == DatabaseState::Trusted
                    && file_copy::recognize_in_emptied_directory(disk, zab.last)? =>
            {
                continue;
            }
            Ok(mut recovered) => match epochs::find_corruption(disk, recovered.zab.trust)? {
                None => {
                    recovery::write_missing_files(disk, &recovered.zab, options.seed)?;
                    give_up_lost_epoch(disk, &mut recovered)?;
                    notes.append(&mut recovered.notes);
                    recovered.notes = notes;
                    return Ok(recovered);
                }
                Some(error) => error,
            },
            Err(DiskError::Recovery(error)) => error,
            Err(other) => return Err(other),
        };
        if matches!(error, RecoveryError::NoSnapshot { .. }) && file_copy::recognize_before_received(disk)? {
            continue;
        }
        let quarantine = plan(disk, &error)?;
        if !quarantine.repairs() {
            return Err(error.into());
        }
        let was_trusted = disk.len(&FileRef::data(names::UNTRUSTED))?.is_none();
        notes.push(set_aside(disk, &error, &quarantine)?);
        if quarantine.renews_log && !(was_trusted && awaited_log::begin(disk)?) {
            identity::begin_generation(disk, options.seed)?;
        }
    }
}

/// Lowers `currentEpoch` if the database has lost data, and has no txn of that epoch. A log directory that may return is not lost yet
/// (`awaited_log`), and a mark without reasons only says that a leader's snapshot was being installed. Without logs and snapshots, the
/// file shows that there was a database; it is lowered when a new one begins.
fn give_up_lost_epoch(disk: &mut dyn Disk, recovered: &mut Recovered) -> Result<(), DiskError> {
    let zab = &mut recovered.zab;
    if zab.current_epoch > zab.last.epoch()
        && disk.len(&FileRef::data(names::UNTRUSTED))?.is_some_and(|len| len > 0)
        && !identity::awaits_log(disk)?
        && !identity::is_empty(disk)?
    {
        epochs::lower_after_loss(disk, zab.last)?;
        zab.current_epoch = zab.last.epoch();
    }
    Ok(())
}

/// Decides what to do about an error. An empty `Quarantine` means that the server must not start.
fn plan(disk: &mut dyn Disk, error: &RecoveryError) -> Result<Quarantine, DiskError> {
    match error {
        RecoveryError::Corrupt { file, .. } => from_segment(disk, file, |_| false),
        RecoveryError::Gap { file, got, .. } => from_segment(disk, file, |zxid| zxid == *got),
        // The log is readable without the missing segment; only the durable mark still refers to it.
        RecoveryError::Missing { .. } => {
            Ok(Quarantine { files: vec![FileRef::log(names::DURABLE)], ..Quarantine::default() })
        }
        // At most the snapshots remain. The txns after the newest one are lost.
        RecoveryError::LogDirectory(LogDirectory::Lost | LogDirectory::DataLost) => {
            Ok(Quarantine { renews_log: true, ..Quarantine::default() })
        }
        RecoveryError::LogDirectory(LogDirectory::Older) => {
            let mut files = segments_from(disk, Zxid::ZERO)?;
            files.push(FileRef::log(names::DATABASE));
            Ok(Quarantine { files, renews_log: true, ..Quarantine::default() })
        }
        // The log of another database must not be changed.
        RecoveryError::LogDirectory(LogDirectory::Another) => Ok(Quarantine::default()),
        RecoveryError::CorruptSnapshot { last, .. } => everything_after(disk, *last),
        // The disk is intact, as with a txn that only a newer version knows, or an Apache snapshot that lacks an ACL.
        // All servers have the same files: if all set them aside, no trusted server would remain.
        RecoveryError::Txn { .. } | RecoveryError::Acl { .. } => Ok(Quarantine::default()),
        // Likewise for a ZooKeeper 3.4 database that never had a snapshot: the operator must set `snapshot.trust.empty`.
        RecoveryError::NoSnapshot { .. } if snapshots_after(disk, None)?.is_empty() => {
            Ok(Quarantine::default())
        }
        RecoveryError::NoSnapshot { .. } => {
            let mut files = segments_from(disk, Zxid::ZERO)?;
            files.extend(snapshots_after(disk, None)?);
            // This file refers to the snapshots.
            let received = FileRef::data(names::RECEIVED);
            files.extend(disk.len(&received)?.map(|_| received));
            Ok(Quarantine { files, first_lost: Some(Zxid::ZERO), ..Quarantine::default() })
        }
        RecoveryError::Epoch { file, .. } => {
            Ok(Quarantine { files: vec![FileRef::data(file)], ..Quarantine::default() })
        }
        RecoveryError::Epochs { .. } => {
            let files = [names::CURRENT_EPOCH, names::ACCEPTED_EPOCH].map(FileRef::data).into();
            Ok(Quarantine { files, ..Quarantine::default() })
        }
        // The accepted epoch is lost. That is harmless in an untrusted database: it does not count for a quorum.
        RecoveryError::NoAcceptedEpoch => Ok(Quarantine { only_marks: true, ..Quarantine::default() }),
    }
}

/// Sets this segment and all later ones aside. Keeps the records before the corruption, and before the first record for
/// which `is_bad` is true.
fn from_segment(
    disk: &mut dyn Disk,
    file: &str,
    is_bad: impl Fn(Zxid) -> bool,
) -> Result<Quarantine, DiskError> {
    let Some(first) = names::parse(file, "log") else { return Ok(Quarantine::default()) };
    let mut quarantine =
        Quarantine { files: segments_from(disk, first)?, first_lost: Some(first), ..Quarantine::default() };
    let file = FileRef::log(file);
    let mut reader = LogReader::open(disk, file.clone())?;
    while let Some(record) = reader.next(disk)? {
        if is_bad(record.zxid) {
            break;
        }
        quarantine.kept = Some((file.clone(), reader.offset()));
        quarantine.last_kept = Some(record.zxid);
    }
    Ok(quarantine)
}

/// Sets all records and snapshots after `last` aside. Used if a snapshot after `last` is corrupt and the log lacks txns
/// that it contained.
fn everything_after(disk: &mut dyn Disk, last: Zxid) -> Result<Quarantine, DiskError> {
    let logs = names::all(&disk.list(Dir::Log)?, "log");
    let mut quarantine = Quarantine { last_kept: Some(last), ..Quarantine::default() };
    for first in logs.iter().filter(|first| **first > last).rev() {
        quarantine.files.push(FileRef::log(names::log_name(*first)));
    }
    if let Some(first) = logs.iter().rfind(|first| **first <= last) {
        let found = from_segment(disk, &names::log_name(*first), |zxid| zxid > last)?;
        let file = FileRef::log(names::log_name(*first));
        let kept = found.kept.as_ref().map_or(0, |(_, len)| *len);
        // A segment without records after `last` stays as it is.
        let mut reader = LogReader::open(disk, file.clone())?;
        while reader.next(disk)?.is_some() {}
        if reader.offset() > kept {
            quarantine.files.push(file);
            quarantine.kept = found.kept;
        }
    }
    // The corrupt snapshot comes last: if a crash interrupts this, it shows the next start that txns are missing.
    quarantine.files.extend(snapshots_after(disk, Some(last))?);
    Ok(quarantine)
}

/// Marks the database as untrusted and renames the files in `quarantine`. Returns a message that says what was done.
fn set_aside(
    disk: &mut dyn Disk,
    error: &RecoveryError,
    quarantine: &Quarantine,
) -> Result<String, DiskError> {
    let text = describe(disk, error, quarantine)?;
    untrusted::mark(disk, format!("{text}\n").as_bytes())?;
    let kept = match &quarantine.kept {
        Some((file, len)) => Some(copy_kept(disk, file, *len)?),
        None => None,
    };
    rename_all(disk, &quarantine.files, names::DAMAGED)?;
    if quarantine.files.iter().any(|f| f.dir == Dir::Log) {
        // These marks refer to the renamed segments. Until now they were needed to tell corruption from a torn tail.
        disk.remove(&FileRef::log(names::DURABLE))?;
        remove_durably(disk, &FileRef::log(names::BEGUN))?;
    }
    if let (Some(copy), Some((file, _))) = (kept, &quarantine.kept) {
        disk.rename(Dir::Log, &copy.name, &file.name)?;
        disk.sync_dir(Dir::Log)?;
    }
    Ok(text)
}

fn copy_kept(disk: &mut dyn Disk, file: &FileRef, len: u64) -> Result<FileRef, DiskError> {
    let copy = FileRef::log(names::temporary_name(&file.name));
    disk.remove(&copy)?;
    disk::copy(disk, file, &copy, 0..len)?;
    disk.sync(&copy)?;
    Ok(copy)
}

/// The message about corruption: what is wrong, which txns are lost (as far as known), and how the files are named now.
fn describe(
    disk: &mut dyn Disk,
    error: &RecoveryError,
    quarantine: &Quarantine,
) -> Result<String, DiskError> {
    let mut up_to: Option<Zxid> = None;
    for file in quarantine.files.iter().filter(|f| f.dir == Dir::Log) {
        up_to = up_to.max(last_record(disk, file)?);
    }
    let end = up_to.map_or_else(String::new, |end| format!(" up to {end}"));
    let lost = match (quarantine.last_kept, quarantine.first_lost) {
        (Some(last), _) => format!("; the txns after {last}{end} are lost"),
        (None, Some(first)) => format!("; the txns from {first}{end} are lost"),
        (None, None) => String::new(),
    };
    if quarantine.files.is_empty() {
        return Ok(error.damage() + &lost);
    }
    let names: Vec<_> = quarantine.files.iter().map(|f| f.name.as_str()).collect();
    Ok(format!("{}{lost}. Set aside: {} (as {}*)", error.damage(), names.join(", "), names::DAMAGED))
}

/// The highest zxid of all valid records in a segment, including those after corruption.
fn last_record(disk: &mut dyn Disk, file: &FileRef) -> Result<Option<Zxid>, DiskError> {
    if disk.len(file)?.is_none_or(|len| len > SEARCH_MAX) {
        return Ok(None);
    }
    let bytes = disk::read_small(disk, file)?.unwrap_or_default();
    let mut last = None;
    let mut at = 0;
    while let Some(found) = txn_log::find_record(&bytes[at..]) {
        at += found;
        let mut used = 0;
        for (offset, body) in txn_log::Records::new(&bytes[at..], 0) {
            used = offset as usize + txn_log::RECORD_OVERHEAD + body.len();
            last = last.max(TxnHeader::read(&mut Reader::new(body)).ok().map(|h| h.zxid));
        }
        at += used.max(1);
    }
    Ok(last)
}
