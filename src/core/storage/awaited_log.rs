//! `zkctl.awaiting-log`: a missing log directory is given up only when the server goes on without it.
//!
//! A server may start before its log disk is mounted. Its database is untrusted then, but it keeps its generation (`identity`), and
//! the directory below the mount point gets no id. If the disk is back at the next start, the database is as it was. The wait ends
//! when a leader's database arrives, when other corruption is found, or when the operator accepts the loss.
//!
//! The file holds the database's id and the reasons of `zkctl.untrusted`. It is written after that file and removed before it, so
//! a crash in between leaves the database untrusted.

use super::disk::{Dir, Disk, DiskError, FileRef, read_small, remove_durably, replace};
use super::epochs;
use super::identity;
use super::names::{self, SnapshotName};

fn file() -> FileRef {
    FileRef::data(names::AWAITING_LOG)
}

/// What the file holds for the database as it is now. `None` if the database has no id, or is trusted.
fn content(disk: &mut dyn Disk) -> Result<Option<Vec<u8>>, DiskError> {
    let reasons = read_small(disk, &FileRef::data(names::UNTRUSTED))?;
    Ok(identity::of_data_directory(disk)?.zip(reasons).map(|(id, reasons)| [id, reasons].concat()))
}

/// Begins to wait, after the missing log directory has made the database untrusted. Returns false if the database has no id by which
/// that directory could be recognized.
pub(super) fn begin(disk: &mut dyn Disk) -> Result<bool, DiskError> {
    let Some(content) = content(disk)? else { return Ok(false) };
    replace(disk, &file(), &content)?;
    Ok(true)
}

/// When a server starts: ends the wait if the log directory is back, or if the operator has removed `zkctl.untrusted`.
pub(super) fn review(disk: &mut dyn Disk) -> Result<(), DiskError> {
    if !identity::awaits_log(disk)? {
        return Ok(());
    }
    let untrusted = FileRef::data(names::UNTRUSTED);
    if identity::are_equal(disk)? {
        // An earlier release may have left the file, and marked the database for another reason since.
        let noted = read_small(disk, &file())?;
        let is_only_reason = noted.is_some() && noted == content(disk)?;
        remove_durably(disk, &file())?;
        if is_only_reason {
            remove_durably(disk, &untrusted)?;
        }
    } else if disk.len(&untrusted)?.is_none() && !identity::log_directory_has_one(disk)? {
        let newest = SnapshotName::all(&disk.list(Dir::Data)?).pop();
        epochs::lower_after_loss(disk, newest.map(|name| name.zxid).unwrap_or_default())?;
        give_up(disk)?;
    }
    Ok(())
}

/// Ends a wait, so that the log directory that was awaited counts as outdated if it returns.
pub(super) fn give_up(disk: &mut dyn Disk) -> Result<(), DiskError> {
    if !identity::awaits_log(disk)? {
        return Ok(());
    }
    remove_durably(disk, &file())?;
    identity::raise_generation(disk)
}
