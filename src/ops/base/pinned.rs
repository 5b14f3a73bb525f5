//! Opens the places in which the agent writes, chowns and deletes. Each function follows an administrator's link, and another user's
//! only if it leads into that user's own files: earlier releases and `chown -R` have given such links to the server's account.

use std::fs;
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use rustix::io::Errno;

use super::durable;
use super::trust::{ACL_ATTRIBUTES, is_administrator, name_of};
use super::walk::{Entry, Walk};

const DIRECTORY_MODE: u32 = 0o755;

fn safe_walk(path: &Path) -> io::Result<Walk> {
    let walk = Walk::along(path)?;
    let owns_part = |uid| walk.above.iter().chain([&walk.last]).any(|entry| entry.meta.uid() == uid);
    let is_unsafe = |uid| !is_administrator(uid) && !owns_part(uid);
    if let Some((link, meta)) = walk.links().find(|(_, meta)| is_unsafe(meta.uid())) {
        let (link, owner, me) = (link.display(), name_of(meta.uid()), name_of(uzers::get_effective_uid()));
        return Err(io::Error::other(format!(
            "{link} is a link of the user {owner}, so zkctl does not follow it; if it leads to the right place, \
             run `chown -h {me} {link}`"
        )));
    }
    Ok(walk)
}

/// The file or directory to which a path leads.
pub(crate) fn open(path: impl AsRef<Path>) -> io::Result<Entry> {
    let walk = safe_walk(path.as_ref())?;
    if walk.missing.is_empty() { Ok(walk.last) } else { Err(Errno::NOENT.into()) }
}

/// Like `open`, for a directory that is created with its parents if it is missing.
pub(crate) fn create_dir(path: impl AsRef<Path>) -> io::Result<Entry> {
    let path = path.as_ref();
    let Walk { mut last, missing, .. } = safe_walk(path)?;
    // The target of a link may be a disk that is not mounted.
    if !missing.is_empty() && path.ancestors().any(|part| part.is_symlink() && !part.exists()) {
        return Err(Errno::EXIST.into());
    }
    for name in missing.iter().rev() {
        let is_new = match fs::DirBuilder::new().mode(DIRECTORY_MODE).create(last.path().join(name)) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
            created => created.is_ok(),
        };
        last = last.child(name)?;
        if !last.meta.is_dir() {
            break;
        }
        if is_new {
            drop_inherited_acl(&last)?;
        }
    }
    if last.meta.is_dir() { Ok(last) } else { Err(Errno::EXIST.into()) }
}

/// A default ACL replaces the umask, so it would let other users write to whatever is created below the directory.
fn drop_inherited_acl(directory: &Entry) -> io::Result<()> {
    let [default, access] = ACL_ATTRIBUTES;
    if rustix::fs::getxattr(directory.path(), default, &mut [0u8; 0]).is_err() {
        return Ok(());
    }
    rustix::fs::removexattr(directory.path(), default)?;
    // A default ACL that names nobody gives only a mode.
    let _ = rustix::fs::removexattr(directory.path(), access);
    fs::set_permissions(directory.path(), fs::Permissions::from_mode(DIRECTORY_MODE))
}

/// A name in an open directory. What has that name may be a link, so it is only fit for calls that follow none.
pub(crate) struct Name {
    _directory: Entry,
    path: PathBuf,
}

impl Name {
    /// The last part of `path`, in its directory.
    pub(crate) fn of(path: impl AsRef<Path>) -> io::Result<Name> {
        Name::within(open(durable::directory(path.as_ref()))?, path.as_ref())
    }

    /// Like `of`, and creates the directory if it is missing.
    pub(crate) fn with_directory(path: impl AsRef<Path>) -> io::Result<Name> {
        Name::within(create_dir(durable::directory(path.as_ref()))?, path.as_ref())
    }

    fn within(directory: Entry, path: &Path) -> io::Result<Name> {
        let path = directory.path().join(path.file_name().ok_or(Errno::INVAL)?);
        Ok(Name { _directory: directory, path })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }
}

/// Removes a file, a link or a directory tree. Returns whether it existed.
pub(crate) fn remove(path: impl AsRef<Path>) -> io::Result<bool> {
    let Ok(meta) = fs::symlink_metadata(&path) else { return Ok(false) };
    let name = Name::of(path)?;
    if meta.is_dir() { fs::remove_dir_all(name.path()) } else { fs::remove_file(name.path()) }?;
    Ok(true)
}

/// Removes a directory if it is empty, and no mount point.
pub(crate) fn remove_if_empty(path: impl AsRef<Path>) {
    let _ = Name::of(path).and_then(|name| fs::remove_dir(name.path()));
}

/// Renames a directory, a link or a file whose content is synced already.
pub(crate) fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    durable::rename(Name::of(from)?.path(), Name::of(to)?.path())
}
