//! NoFalseAlarm: what no fault has corrupt is never called corrupt, however its server ended. A server that gives
//! up its vote for nothing may be the one that a majority lacks. (The other side of item 20.)

use super::Check;
use harness::memory::disk::SimDisk;
use zkctl_core::storage::{FileRef, read_all};

/// Looks at what a server has just read back: its mark tells what it believes to have lost, and its notes whether
/// it believes that something is missing.
pub(crate) fn check(sid: u64, corrupt: bool, disk: &mut SimDisk, notes: &[String]) -> Check {
    // A mark without words stands while a leader's snapshot replaces the database.
    let reasons = read_all(disk, &FileRef::data("zkctl.untrusted")).ok().flatten().unwrap_or_default();
    let missing = notes.iter().find(|note| note.contains("differs from the leader's tree"));
    if let Some(note) = missing.filter(|_| !corrupt) {
        return Err(format!("NoFalseAlarm: {sid} believes that something is missing: {note}"));
    }
    if corrupt || reasons.is_empty() {
        return Ok(());
    }
    Err(format!("NoFalseAlarm: {sid} believes that it lost something: {}", String::from_utf8_lossy(&reasons)))
}
