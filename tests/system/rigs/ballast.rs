//! A file that takes the room on a file system.

use std::fs::File;
use std::path::{Path, PathBuf};

/// Leaves so many bytes free where `place` is, by a file that is made or grows; returns it. Its blocks are
/// reserved, not written: whoever fills the rest must not be done before it stands.
#[track_caller]
pub(crate) fn fill(place: &Path, leave: u64) -> PathBuf {
    let path = place.join("ballast");
    let file = File::options().create(true).truncate(false).write(true).open(&path).unwrap();
    // A server may take some of the space meanwhile.
    harness::wait::until("the ballast fits", || {
        let stat = rustix::fs::statvfs(place).unwrap();
        let free = stat.f_bavail * stat.f_frsize;
        let before = file.metadata().unwrap().len();
        let len = before + free.saturating_sub(leave);
        match rustix::fs::fallocate(&file, rustix::fs::FallocateFlags::empty(), 0, len) {
            Err(rustix::io::Errno::NOSPC) => file.set_len(before).err().map(Err),
            other => Some(other.map_err(std::io::Error::from)),
        }
    })
    .unwrap();
    file.sync_all().unwrap();
    path
}
