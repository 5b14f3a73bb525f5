//! Replaces the database by a snapshot from the leader.
//!
//! The replacement begins when the received file gets the name `zkctl.installing.<hex>`, or `zkctl.replacing.<hex>` if
//! the old files are to be kept. After a crash the next start completes it. So a server has either the old database or
//! the new one, and never a part of one of them, with which it could not vote.

use super::aside;
use super::cut;
use super::disk::{Dir, Disk, DiskError};
use super::names::{self, SnapshotName};
use super::operation::{OldFiles, Rest};
use super::received;
use super::safety_copy;
use super::snapshot_file;
use zkctl_proto::zxid::Zxid;

impl OldFiles {
    fn prefix(self) -> &'static str {
        match self {
            OldFiles::Delete => names::INSTALLING,
            OldFiles::SetAside => names::REPLACING,
        }
    }
}

/// Replaces the database by the received snapshot, which is complete and synced.
pub(super) fn install(disk: &mut dyn Disk, zxid: Zxid, old: OldFiles) -> Result<(), DiskError> {
    safety_copy::keep_before_install(disk, zxid, old)?;
    let name = format!("{}.{:x}", old.prefix(), zxid.0);
    disk.rename(Dir::Data, snapshot_file::INCOMING, &name)?;
    disk.sync_dir(Dir::Data)?;
    complete(disk)
}

pub(super) fn complete(disk: &mut dyn Disk) -> Result<(), DiskError> {
    let files = disk.list(Dir::Data)?;
    for old in [OldFiles::Delete, OldFiles::SetAside] {
        for zxid in names::all(&files, old.prefix()) {
            match old {
                OldFiles::Delete => cut::delete_after(disk, zxid, Rest::Replaced)?,
                OldFiles::SetAside => aside::set_database_aside(disk)?,
            }
            let name = format!("{}.{:x}", old.prefix(), zxid.0);
            disk.rename(Dir::Data, &name, &SnapshotName::plain(zxid).to_string())?;
            disk.sync_dir(Dir::Data)?;
            received::write(disk, zxid)?;
        }
    }
    Ok(())
}
