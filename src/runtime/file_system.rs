//! How the server creates files, and what it does where a file system lacks an optional feature.
//!
//! Apache ZooKeeper needs little more than reading, writing and renaming, so it runs on CIFS, FUSE and VM shares. There
//! this server goes on without a missing feature, and says once what that costs. A real I/O error is never ignored.

use super::logging;
use rustix::io::Errno;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;
use std::sync::Once;

/// Options for a file that the server may create. The umask decides about the group's access, so that the next server
/// can be another user of that group. Other users get none.
pub(super) fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(0o660);
    options
}

/// Creates a directory and its missing parents, with the access of [`options`].
pub(super) fn create_dirs(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o770).create(dir)
}

/// Whether an optional call has failed because the file system, the kernel or a seccomp filter does not offer it.
pub(super) fn is_unsupported(error: &io::Error) -> bool {
    // Without a lock service NFS answers ENOLCK. EBADF: the call needs a file that is open for writing.
    const ANSWERS: [Errno; 7] =
        [Errno::INVAL, Errno::NOSYS, Errno::OPNOTSUPP, Errno::NOTTY, Errno::PERM, Errno::NOLCK, Errno::BADF];
    Errno::from_io_error(error).is_some_and(|errno| ANSWERS.contains(&errno))
}

/// Takes the failure of a call for success if the call is not supported.
pub(super) fn if_supported(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if is_unsupported(&error) { Ok(()) } else { Err(error) })
}

/// Makes a file's content durable. Where that is not possible, it is an error unless `forceSync` is off.
pub(super) fn sync_file(file: &File, force_sync: bool) -> io::Result<()> {
    static WARNED: Once = Once::new();
    match file.sync_data().or_else(|e| if is_unsupported(&e) { file.sync_all() } else { Err(e) }) {
        Err(e) if is_unsupported(&e) && force_sync => Err(io::Error::other(format!(
            "{e}. This file system cannot sync files: use another one, or set forceSync=no and accept that a power cut \
             loses acknowledged writes"
        ))),
        Err(e) if is_unsupported(&e) => {
            WARNED.call_once(|| {
                logging::warn(&format!(
                    "cannot fsync files: {e}. The server goes on because of forceSync=no, but a power cut can corrupt \
                     its snapshots and epoch files too"
                ));
            });
            Ok(())
        }
        other => other,
    }
}

/// Makes the names in a directory durable, if that is possible there.
pub(super) fn sync_dir(dir: &Path) -> io::Result<()> {
    static WARNED: Once = Once::new();
    match File::open(dir).and_then(|dir| dir.sync_all()) {
        // A parent directory may allow new entries, but no reading.
        Err(e) if is_unsupported(&e) || e.kind() == ErrorKind::PermissionDenied => {
            WARNED.call_once(|| {
                logging::warn(&format!(
                    "cannot fsync the directory {}: {e}. The server goes on, as Apache ZooKeeper does, but a power cut \
                     can lose the newest files with acknowledged writes, unless the file system stores new names at once",
                    dir.display()
                ));
            });
            Ok(())
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn real_errors_are_not_missing_features() {
        for errno in [Errno::IO, Errno::NOSPC, Errno::DQUOT, Errno::ROFS, Errno::STALE, Errno::WOULDBLOCK] {
            assert!(if_supported(Err(errno.into())).is_err(), "{errno}");
        }
        assert!(if_supported(Err(Errno::OPNOTSUPP.into())).is_ok());
    }

    #[test]
    fn a_directory_without_fsync_is_accepted_and_a_missing_one_is_not() {
        assert!(File::open("/proc").unwrap().sync_all().is_err());
        sync_dir(Path::new("/proc")).unwrap();
        assert_eq!(sync_dir(Path::new("/proc/missing")).unwrap_err().kind(), ErrorKind::NotFound);
    }
}
