//! Finds files that another user has left in a directory that everybody may write to, such as /tmp, on the operator's machine.
//!
//! In and below such a directory, zkctl trusts only what belongs to the caller, to root, or to the user behind `sudo`. Elsewhere
//! owners do not matter: a team shares a checkout, and a CI container has another uid than its files.

use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use super::trust::name_of;
use super::walk::Walk;

/// A file, directory or link of another user.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{} belongs to the user {}, and lies below a directory that everybody may write to", path.display(), name_of(*owner))]
pub struct Planted {
    pub(crate) path: PathBuf,
    pub(crate) owner: u32,
}

/// The first planted part of `path`, with links followed.
///
/// `base` is the directory that the operator has chosen to work in, and a relative `path` counts from there. The owners of `base`
/// and of the directories above it are not judged. Unless everybody may write to `base`, its owner is trusted too.
pub fn on_path(base: &Path, path: &Path) -> Option<Planted> {
    first(base, path, |_| true)
}

/// Like [`on_path`], for a file that goes with `named`, which the operator has named. The owner of `named` is trusted too.
pub(crate) fn beside(named: &Path, base: &Path, path: &Path) -> Option<Planted> {
    let owner = fs::metadata(named).map(|named| named.uid()).ok();
    first(base, path, |found| Some(found.uid()) != owner)
}

/// Fails if another user's link or pipe would decide where a file that is written to `path` goes.
pub fn refuse_redirection(path: &Path) -> io::Result<()> {
    let redirects = |found: &Metadata| found.is_symlink() || found.file_type().is_fifo();
    let base = std::env::current_dir().unwrap_or_else(|_| "/".into());
    match first(&base, path, redirects) {
        None => Ok(()),
        Some(planted) => Err(io::Error::other(format!("{planted}; remove it, or choose another place"))),
    }
}

pub(crate) fn is_world_writable(dir: &Path) -> bool {
    fs::metadata(dir).is_ok_and(|dir| dir.mode() & 0o002 != 0)
}

fn trusted_users(base: &Path) -> Vec<u32> {
    let behind_sudo = std::env::var("SUDO_UID").ok().and_then(|uid| uid.parse().ok());
    let of_base = fs::metadata(base).ok().filter(|_| !is_world_writable(base)).map(|base| base.uid());
    [0, rustix::process::geteuid().as_raw()].into_iter().chain(behind_sudo).chain(of_base).collect()
}

/// The first planted part of `path` that `counts`.
fn first(base: &Path, path: &Path, counts: impl Fn(&Metadata) -> bool) -> Option<Planted> {
    let base = Path::new(".").join(base).canonicalize().ok()?;
    let trusted = trusted_users(&base);
    let mut walk = Walk::at_root().ok()?;
    // The entries before an error count too: their owner could remove the cause before the path is opened.
    let _ = walk.follow(&base.join(path));
    let mut is_exposed = false;
    walk.passed.into_iter().find_map(|(entry, meta)| {
        let dir = entry.parent()?;
        is_exposed = is_world_writable(dir) || (is_exposed && !base.starts_with(dir));
        let is_planted =
            is_exposed && !base.starts_with(&entry) && !trusted.contains(&meta.uid()) && counts(&meta);
        is_planted.then(|| Planted { path: entry, owner: meta.uid() })
    })
}
