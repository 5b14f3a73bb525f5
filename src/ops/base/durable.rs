//! Writes files so that, after a crash or a power cut, each has its old content or all of the new one.
//!
//! The content goes into a temporary file beside the target, which has its owner and mode before the first byte. The file is
//! synced and renamed, and then its directory is synced. A failure leaves the target as it was, and no temporary file.

use std::fs::{self, File, Metadata, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use zkctl_proto::optional_calls::{if_supported, is_unsupported};

/// The end of a temporary file's name. A killed process may leave such a file behind.
pub(crate) const TEMPORARY: &str = ".zkctl-tmp";

/// The mode and the owner of a new file.
#[derive(Clone, Copy)]
pub enum Access<'a> {
    /// What the umask allows.
    Default,
    /// This mode, whatever the umask.
    Mode(u32),
    /// This mode and this owner. It takes root.
    Owned { mode: u32, uid: u32, gid: u32 },
    /// The mode of another file, and its owner and group as far as this user may set them.
    Like(&'a Metadata),
}

impl Access<'_> {
    /// Only this user can read the file.
    pub const PRIVATE: Access<'static> = Access::Mode(0o600);

    fn open(self, path: &Path) -> io::Result<File> {
        let mode = if matches!(self, Access::Default) { 0o666 } else { 0o600 };
        File::options().write(true).create_new(true).mode(mode).open(path)
    }

    fn apply(self, file: &File) -> io::Result<()> {
        let mode = match self {
            Access::Default => return Ok(()),
            Access::Mode(mode) => mode,
            Access::Owned { mode, uid, gid } => fchown(file, Some(uid), Some(gid)).map(|()| mode)?,
            Access::Like(other) => {
                // Another member of the group can set the group only.
                if_supported(fchown(file, None, Some(other.gid())))?;
                if_supported(fchown(file, Some(other.uid()), None))?;
                other.mode() & 0o7777
            }
        };
        if_supported(file.set_permissions(Permissions::from_mode(mode)))
    }
}

/// A file that gets its name when it is complete, and is removed if it is dropped before.
pub struct PendingFile {
    temporary: NamedTempFile,
    target: PathBuf,
}

impl PendingFile {
    pub fn new(target: &Path, access: Access<'_>) -> io::Result<PendingFile> {
        let temporary = tempfile::Builder::new()
            .suffix(TEMPORARY)
            .make_in(directory(target), |path| access.open(path))?;
        access.apply(temporary.as_file())?;
        Ok(PendingFile { temporary, target: target.to_owned() })
    }

    pub(crate) fn with(target: &Path, bytes: &[u8], access: Access<'_>) -> io::Result<PendingFile> {
        let pending = PendingFile::new(target, access)?;
        pending.file().write_all(bytes)?;
        Ok(pending)
    }

    pub fn file(&self) -> &File {
        self.temporary.as_file()
    }

    /// Where the file is until it is complete.
    pub(crate) fn path(&self) -> &Path {
        self.temporary.path()
    }

    /// Takes the place of the target, even if that is a symlink.
    pub fn replace(self) -> io::Result<()> {
        sync(self.file())?;
        self.temporary.persist(&self.target)?;
        sync_dir(directory(&self.target))
    }

    pub fn create(self) -> io::Result<()> {
        sync(self.file())?;
        match self.temporary.persist_noclobber(&self.target) {
            // A VM's share has neither an exclusive rename nor hard links. An empty file reserves the name there.
            Err(refused) if is_unsupported(&refused.error) => {
                Access::PRIVATE.open(&self.target)?;
                refused.file.persist(&self.target).inspect_err(|_| drop(fs::remove_file(&self.target)))?
            }
            created => created?,
        };
        sync_dir(directory(&self.target))
    }
}

/// Writes a file, in place of any file or symlink of that name.
pub fn replace(path: &Path, bytes: impl AsRef<[u8]>, access: Access<'_>) -> io::Result<()> {
    PendingFile::with(path, bytes.as_ref(), access)?.replace()
}

/// Writes a file. Fails with `AlreadyExists` if there is one.
pub fn create(path: &Path, bytes: impl AsRef<[u8]>, access: Access<'_>) -> io::Result<()> {
    // In a read-only directory the temporary file would fail first, with another error.
    if path.symlink_metadata().is_ok() {
        return Err(rustix::io::Errno::EXIST.into());
    }
    PendingFile::with(path, bytes.as_ref(), access)?.create()
}

/// Writes a file as an editor does: through a symlink, and with the owner and mode that it had.
pub(crate) fn rewrite(path: &Path, bytes: impl AsRef<[u8]>) -> io::Result<()> {
    replace(&followed(path), bytes, fs::metadata(path).as_ref().map_or(Access::Default, Access::Like))
}

/// The file that a symlink leads to, or else the path itself.
pub fn followed(path: &Path) -> PathBuf {
    fs::canonicalize(path).unwrap_or_else(|_| path.to_owned())
}

/// Renames a directory, a symlink or a file whose content is synced already.
pub fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    fs::rename(from, &to)?;
    sync_dir(directory(to.as_ref()))
}

/// Makes a file durable with whichever of `fsync` and `fdatasync` its file system offers, if any.
pub fn sync(file: &File) -> io::Result<()> {
    file.sync_all().or_else(|e| if is_unsupported(&e) { if_supported(file.sync_data()) } else { Err(e) })
}

/// Makes the names in a directory durable, unless the file system cannot, or this user may only write to the directory.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    match File::open(dir) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        opened => if_supported(opened?.sync_all()),
    }
}

/// The directory that holds `path`.
pub(crate) fn directory(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_whole_or_untouched_and_never_more_open_than_asked() {
        let dir = crate::base::scratch::dir("durable");
        let (file, link, taken) = (dir.join("file"), dir.join("link"), dir.join("taken"));
        let mode = |path: &Path| fs::metadata(path).unwrap().mode() & 0o777;
        let pending = PendingFile::new(&file, Access::Mode(0o660)).unwrap();
        assert_eq!((mode(pending.path()), file.exists()), (0o660, false));

        create(&file, "first", Access::Mode(0o640)).unwrap();
        assert_eq!(pending.create().unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(fs::read(&file).unwrap(), b"first");

        std::os::unix::fs::symlink("file", &link).unwrap();
        rewrite(&link, "second").unwrap();
        replace(&link, "third", Access::PRIVATE).unwrap();
        assert_eq!((fs::read(&file).unwrap(), mode(&file), mode(&link)), (b"second".to_vec(), 0o640, 0o600));

        fs::create_dir(&taken).unwrap();
        replace(&taken, "fourth", Access::Default).unwrap_err();
        assert_eq!(fs::read_dir(&*dir).unwrap().count(), 3, "a temporary file is left");
    }
}
