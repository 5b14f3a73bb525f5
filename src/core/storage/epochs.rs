//! Reads `acceptedEpoch` and `currentEpoch`, and repairs what a crash left incomplete in them.

use super::aside::rename_all;
use super::disk::{Disk, DiskError, FileRef, read_small, replace};
use super::identity;
use super::names;
use super::recovery_error::RecoveryError;
use crate::zab::DatabaseState;
use zkctl_proto::zxid::{Epoch, Zxid};

fn read(disk: &mut dyn Disk, name: &str) -> Result<Option<Epoch>, DiskError> {
    let Some(bytes) = read_small(disk, &FileRef::data(name))? else { return Ok(None) };
    let text = String::from_utf8_lossy(&bytes);
    // One line of digits, from a server or by hand. A blank is refused: `10` with a corrupt last digit would read as 1.
    let line = text.lines().next().filter(|line| line.bytes().all(|b| b.is_ascii_digit()));
    match line.and_then(|line| line.parse::<u32>().ok()) {
        Some(epoch) => Ok(Some(Epoch(epoch))),
        None => Err(RecoveryError::Epoch { file: name.into(), text: text.into_owned() }.into()),
    }
}

/// The accepted and the current epoch of a database whose last txn is `last`.
///
/// A txn of an epoch in the log proves that this server has accepted that epoch, even if a crash prevented the update
/// of the file (ZOOKEEPER-2307, -1653, -2354). The current epoch is never taken from the log: txns received before
/// NEWLEADER may be deleted again, and the current epoch must not remain without them. In an election, the epoch of the
/// log's last txn counts as well (`Shared::own_state`).
pub(super) fn read_both(disk: &mut dyn Disk, last: Zxid) -> Result<(Epoch, Epoch), DiskError> {
    let current = read(disk, names::CURRENT_EPOCH)?.unwrap_or_default();
    let accepted = read(disk, names::ACCEPTED_EPOCH)?.unwrap_or(current).max(current).max(last.epoch());
    Ok((accepted, current))
}

/// Whether one of the two files exists.
pub(super) fn exist(disk: &mut dyn Disk) -> Result<bool, DiskError> {
    Ok(read(disk, names::CURRENT_EPOCH)?.is_some() || read(disk, names::ACCEPTED_EPOCH)?.is_some())
}

/// Writes `acceptedEpoch` if it does not exist. This is done before the database gets its id (`identity`), so a
/// database that has an id but no `acceptedEpoch` is corrupt.
pub(super) fn write_missing(disk: &mut dyn Disk, accepted: Epoch) -> Result<(), DiskError> {
    let file = FileRef::data(names::ACCEPTED_EPOCH);
    match disk.len(&file)? {
        Some(_) => Ok(()),
        None => replace(disk, &file, accepted.0.to_string().as_bytes()),
    }
}

/// Lowers `currentEpoch` to the epoch of the last txn of a copy or a new database. The file may be newer than the log, and would then win an election for a
/// history that lacks writes. `acceptedEpoch` is a promise, and only rises: it may have been copied before `currentEpoch`.
pub(super) fn fit_to_log(disk: &mut dyn Disk, last: Zxid) -> Result<(), DiskError> {
    let (accepted, current) = read_both(disk, last)?;
    if read(disk, names::ACCEPTED_EPOCH)? != Some(accepted) {
        replace(disk, &FileRef::data(names::ACCEPTED_EPOCH), accepted.0.to_string().as_bytes())?;
    }
    if current > last.epoch() {
        replace(disk, &FileRef::data(names::CURRENT_EPOCH), last.epoch().0.to_string().as_bytes())?;
    }
    Ok(())
}

/// Lowers `currentEpoch` to the epoch of the last txn of a database that has lost txns, and sets the old file aside. That file says that
/// the server has the history with which the epoch began. Once the operator has accepted the loss, it would outrank a voter with more txns.
pub(super) fn lower_after_loss(disk: &mut dyn Disk, last: Zxid) -> Result<(), DiskError> {
    match read(disk, names::CURRENT_EPOCH) {
        Ok(Some(current)) if current > last.epoch() => {}
        Err(error @ DiskError::Io { .. }) => return Err(error),
        // `read_both` reports a corrupt file.
        _ => return Ok(()),
    }
    let file = FileRef::data(names::CURRENT_EPOCH);
    rename_all(disk, std::slice::from_ref(&file), names::DAMAGED)?;
    replace(disk, &file, last.epoch().0.to_string().as_bytes())
}

/// Looks for corrupt epoch files: `acceptedEpoch` is missing or lower than `currentEpoch`.
///
/// `read_both` replaces such values by a guess. That is enough for a server that cannot get a database from others. Any
/// other server must not guess: it could win an election with an epoch in which it never was, or accept an epoch from a
/// second leader.
pub(super) fn find_corruption(
    disk: &mut dyn Disk,
    trust: DatabaseState,
) -> Result<Option<RecoveryError>, DiskError> {
    let current = read(disk, names::CURRENT_EPOCH)?;
    let Some(accepted) = read(disk, names::ACCEPTED_EPOCH)? else {
        let is_lost = trust == DatabaseState::Trusted && identity::exists(disk)?;
        return Ok(is_lost.then_some(RecoveryError::NoAcceptedEpoch));
    };
    let higher = current.filter(|current| accepted < *current);
    Ok(higher.map(|current| RecoveryError::Epochs { accepted, current }))
}
