//! `zkctl.untrusted`: marks a database that has lost data, and holds the reasons. A server does not vote with such a
//! database until it has received a leader's.

use super::awaited_log;
use super::disk::{Disk, DiskError, FileRef, read_small, replace};
use super::names;
use super::recovery_error::RecoveryError;

/// Marks the database as untrusted, and adds `why` to the reasons. A log directory that returns no longer makes it trusted.
pub(super) fn mark(disk: &mut dyn Disk, why: &[u8]) -> Result<(), DiskError> {
    awaited_log::give_up(disk)?;
    let file = FileRef::data(names::UNTRUSTED);
    let known = read_small(disk, &file)?;
    if known.is_some() && why.is_empty() {
        return Ok(());
    }
    let mut reasons = known.unwrap_or_default();
    reasons.extend_from_slice(why);
    replace(disk, &file, &reasons)
}

/// Marks the database as untrusted if `result` says that the log is corrupt; returns `result` unchanged. Called in a
/// running server, because the next start could mistake the corruption for a torn tail.
pub(super) fn record_corruption<T>(
    disk: &mut dyn Disk,
    result: Result<T, DiskError>,
) -> Result<T, DiskError> {
    if let Err(DiskError::Recovery(error @ RecoveryError::Corrupt { .. })) = &result {
        mark(disk, format!("{}\n", error.damage()).as_bytes()).ok();
    }
    result
}

pub(super) fn describe(reasons: &[u8]) -> String {
    let reasons = String::from_utf8_lossy(reasons);
    let why = match reasons.trim() {
        "" => "the database was empty, or was being replaced, when the server stopped",
        reasons => reasons,
    };
    format!(
        "this database is not trusted: {why}. The server does not vote with it and serves no clients \
         until it has taken the database of a leader that the others elect. If no leader can be elected \
         because too few voters have a trusted database, restore the missing files or accept their \
         loss; then remove {} from the data directory and start the server again",
        names::UNTRUSTED
    )
}
