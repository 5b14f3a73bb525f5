//! `zkctl.received`: the zxid of the last snapshot that a leader sent.
//!
//! The last txns before that snapshot were never in this server's log. So no older snapshot may be used in its place,
//! even if it is corrupt. Zxids alone do not show that txns are missing: each epoch begins with counter 1, whatever the
//! last counter of the epoch before was.

use super::disk::{Disk, DiskError, FileRef, read_small, remove_durably, replace};
use super::names::{self, SnapshotName};
use zkctl_proto::zxid::Zxid;

fn encode(zxid: Zxid) -> Vec<u8> {
    let text = format!("{:016x}", zxid.wire());
    format!("{text} {:08x}\n", crc32fast::hash(text.as_bytes())).into_bytes()
}

fn decode(bytes: &[u8]) -> Option<Zxid> {
    let text = std::str::from_utf8(bytes).ok()?.split(' ').next()?;
    let zxid = Zxid::from_wire(i64::from_str_radix(text, 16).ok()?)?;
    (encode(zxid) == bytes).then_some(zxid)
}

/// Must come after the snapshot has its name: a crash must not leave a zxid without its snapshot.
pub(super) fn write(disk: &mut dyn Disk, zxid: Zxid) -> Result<(), DiskError> {
    replace(disk, &FileRef::data(names::RECEIVED), &encode(zxid))
}

/// Writes the file for a snapshot whose last txn is in no log, unless the file names a later one. A leader must have
/// sent that snapshot, but the server stopped before it wrote the file, or was an Apache server.
pub(super) fn raise_to(disk: &mut dyn Disk, zxid: Zxid) -> Result<(), DiskError> {
    if read(disk)?.is_some_and(|known| known >= zxid) {
        return Ok(());
    }
    write(disk, zxid)
}

/// `None` if the file is missing or corrupt.
pub(super) fn read(disk: &mut dyn Disk) -> Result<Option<Zxid>, DiskError> {
    let bytes = read_small(disk, &FileRef::data(names::RECEIVED))?;
    Ok(bytes.and_then(|bytes| decode(&bytes)))
}

/// Updates the file before everything after `after` is deleted. If the last received snapshot will be deleted, the
/// newest remaining one takes its place, because a leader may have sent that one too.
pub(super) fn lower_to(
    disk: &mut dyn Disk,
    after: Zxid,
    snapshots: &[SnapshotName],
) -> Result<(), DiskError> {
    if read(disk)?.is_none_or(|zxid| zxid <= after) {
        return Ok(());
    }
    match snapshots.iter().rfind(|name| name.zxid <= after) {
        Some(newest) => write(disk, newest.zxid),
        None => remove(disk),
    }
}

pub(super) fn remove(disk: &mut dyn Disk) -> Result<(), DiskError> {
    remove_durably(disk, &FileRef::data(names::RECEIVED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_file_is_ignored() {
        let zxid = Zxid(0x5_0000_0007);
        let bytes = encode(zxid);
        assert_eq!(decode(&bytes), Some(zxid));
        for at in 0..bytes.len() {
            let mut corrupt = bytes.clone();
            corrupt[at] ^= 1;
            assert_eq!(decode(&corrupt), None, "flip at {at}");
            assert_eq!(decode(&bytes[..at]), None, "cut at {at}");
        }
    }
}
