//! Calls that some file systems (CIFS, FUSE, VM shares) do not offer. Commands go on without them, as the server does.

use std::fs::File;
use std::io;
use std::path::Path;
pub(crate) use zkctl_proto::optional_calls::if_supported;

/// Makes the names in a directory durable, if that is possible there.
pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    if_supported(File::open(dir)?.sync_all())
}

/// Takes an exclusive lock without waiting. Succeeds without one where there are no locks.
pub(crate) fn try_lock(file: &File) -> io::Result<()> {
    let locked = rustix::fs::flock(file, rustix::fs::FlockOperation::NonBlockingLockExclusive);
    if_supported(locked.map_err(io::Error::from))
}
