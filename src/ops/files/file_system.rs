//! Calls that some file systems (CIFS, FUSE, VM shares) do not offer. Commands go on without them, as the server does.

use rustix::io::Errno;
use std::fs::File;
use std::io;
use std::path::Path;

/// Takes the failure of an optional call for success if the file system does not support it, or not for this user.
pub(crate) fn if_supported(result: io::Result<()>) -> io::Result<()> {
    const ANSWERS: [Errno; 7] =
        [Errno::INVAL, Errno::NOSYS, Errno::OPNOTSUPP, Errno::NOTTY, Errno::PERM, Errno::NOLCK, Errno::BADF];
    match result {
        Err(error) if Errno::from_io_error(&error).is_some_and(|errno| ANSWERS.contains(&errno)) => Ok(()),
        other => other,
    }
}

/// Makes the names in a directory durable, if that is possible there.
pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    if_supported(File::open(dir)?.sync_all())
}

/// Takes an exclusive lock without waiting. Succeeds without one where there are no locks.
pub(crate) fn try_lock(file: &File) -> io::Result<()> {
    let locked = rustix::fs::flock(file, rustix::fs::FlockOperation::NonBlockingLockExclusive);
    if_supported(locked.map_err(io::Error::from))
}
