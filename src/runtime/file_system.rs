//! How the server creates files, and what it does where a file system lacks an optional feature.
//!
//! Apache ZooKeeper needs little more than reading, writing and renaming, so it runs on CIFS, FUSE and VM shares. There
//! this server goes on without a missing feature, and says once what that costs. A real I/O error is never ignored.

use crate::logging;
use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;
use std::sync::Once;
use zkctl_core::storage::TEMPORARY;
pub(super) use zkctl_proto::optional_calls::{if_supported, is_unsupported};

/// The mode of a file that the server creates. The umask decides about the group's access, so that the next server
/// can be another user of that group. Other users get none.
pub(super) const MODE: u32 = 0o660;

/// Options for a file that the server may create.
pub(super) fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(MODE);
    options
}

/// Creates a directory and its missing parents, with the access of [`MODE`].
pub(super) fn create_dirs(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o770).create(dir)
}

/// Writes a file's content through to the disk.
#[cfg(not(target_vendor = "apple"))]
fn sync_content(file: &File) -> io::Result<()> {
    file.sync_data().or_else(|e| if is_unsupported(&e) { file.sync_all() } else { Err(e) })
}

/// On macOS `fsync` leaves the content in the disk's cache; only `F_FULLFSYNC` empties that. `File::sync_all` uses it too.
#[cfg(target_vendor = "apple")]
fn sync_content(file: &File) -> io::Result<()> {
    Ok(rustix::io::retry_on_intr(|| rustix::fs::fcntl_fullfsync(file))?)
}

/// Makes a file's content durable. Where that is not possible, it is an error unless `forceSync` is off.
pub(super) fn sync_file(file: &File, force_sync: bool) -> io::Result<()> {
    static WARNED: Once = Once::new();
    match sync_content(file) {
        Err(e) if is_unsupported(&e) && force_sync => Err(io::Error::other(format!(
            "{e}. This file system cannot sync files: use another file system, or set forceSync=no and \
             accept that a power cut loses acknowledged writes"
        ))),
        Err(e) if is_unsupported(&e) => {
            WARNED.call_once(|| {
                logging::warn(&format!(
                    "cannot fsync files: {e}. The server keeps running because of forceSync=no, but a \
                     power cut can corrupt its snapshots and epoch files too"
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
                    "cannot fsync the directory {}: {e}. The server keeps running, as Apache ZooKeeper \
                     does. Unless the file system persists new directory entries immediately, a power \
                     failure can lose the newest files and the acknowledged writes in them",
                    dir.display()
                ));
            });
            Ok(())
        }
        other => other,
    }
}

/// Who may use a file that [`replace`] writes.
pub(super) enum Access {
    /// This mode, less the umask.
    Mode(u32),
    /// Exactly these, where the file system has permissions.
    Exactly(Permissions),
}

/// Creates or replaces a file durably. After a crash or an error it has the old content, or all that `write` has written. The
/// new content is never open to others than `access` allows.
pub(super) fn replace(
    path: &Path,
    access: Access,
    write: impl FnOnce(&mut File) -> io::Result<()>,
) -> io::Result<()> {
    let name = path.file_name().ok_or(ErrorKind::InvalidInput)?;
    // No server takes this for a log segment or a snapshot, and recovery deletes it.
    let temporary = path.with_file_name(format!("zkctl.next.{}{TEMPORARY}", name.display()));
    // A crash may have left it, with another owner or mode. If it stays, creating it fails.
    let _ = fs::remove_file(&temporary);
    let (mode, exactly) = match access {
        Access::Mode(mode) => (mode, None),
        Access::Exactly(permissions) => (permissions.mode(), Some(permissions)),
    };
    let mut file = File::options().write(true).create_new(true).mode(mode).open(&temporary)?;
    exactly
        .map_or(Ok(()), |permissions| if_supported(file.set_permissions(permissions)))
        .and_then(|()| write(&mut file))
        // Where no sync is possible, `sync_file` decides whether the server runs.
        .and_then(|()| if_supported(sync_content(&file)))
        .and_then(|()| fs::rename(&temporary, path))
        .inspect_err(|_| drop(fs::remove_file(&temporary)))?;
    sync_dir(path.parent().filter(|dir| *dir != Path::new("")).unwrap_or(Path::new(".")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write as _;

    #[test]
    fn a_file_is_replaced_whole_or_not_at_all_and_has_its_mode_before_its_content() {
        let dir = crate::fixtures::empty_dir("replace");
        let path = dir.join("zoo.cfg");
        fs::write(dir.join(format!("zkctl.next.zoo.cfg{TEMPORARY}")), "left by a crash").unwrap();
        let write = |file: &mut File| {
            assert_eq!(file.metadata()?.permissions().mode() & 0o777, 0o662);
            file.write_all(b"old")
        };
        replace(&path, Access::Exactly(Permissions::from_mode(0o662)), write).unwrap();
        let fail = |file: &mut File| file.write_all(b"half").and(Err(ErrorKind::StorageFull.into()));
        assert!(replace(&path, Access::Mode(MODE), fail).is_err());
        assert_eq!(fs::read(&path).unwrap(), b"old");
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 1, "no temporary file stays");
        fs::remove_dir_all(&dir).unwrap();
    }

    #[test]
    fn a_directory_without_fsync_is_accepted_and_a_missing_one_is_not() {
        assert!(File::open("/proc").unwrap().sync_all().is_err());
        sync_dir(Path::new("/proc")).unwrap();
        assert_eq!(sync_dir(Path::new("/proc/missing")).unwrap_err().kind(), ErrorKind::NotFound);
    }
}
