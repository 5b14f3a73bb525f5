//! Checks, creates and locks `dataDir` and `dataLogDir`.

use crate::disk::fs_disk::Directories;
use crate::failure::{ServeFailure, exit_code};
use crate::{file_system, logging};
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use zkctl_proto::config::ServerConfig;

type Result<T> = std::result::Result<T, ServeFailure>;

/// The file that a running server has locked, in both directories.
pub(crate) const LOCK: &str = "zkctl.lock";

fn refuse<T>(message: String) -> Result<T> {
    Err(ServeFailure::new(exit_code::DATA_DIR, message))
}

/// `dir` and those of its parents that are not directories yet, the innermost first.
fn missing(dir: &Path) -> Vec<&Path> {
    dir.ancestors().take_while(|dir| !dir.as_os_str().is_empty() && !dir.is_dir()).collect()
}

/// Whether both are the same directory, also under two names: by a link, or as one volume that is mounted twice.
fn is_one(dirs: &Directories) -> bool {
    dirs.data == dirs.log || is_same_file(&dirs.data, &dirs.log)
}

pub(super) fn is_same_file(a: &Path, b: &Path) -> bool {
    let identity = |path: &Path| fs::metadata(path).map(|file| (file.dev(), file.ino())).ok();
    identity(a).is_some_and(|a| Some(a) == identity(b))
}

/// The directories of this configuration. Changes nothing.
///
/// # Errors
/// One is missing and cannot be created; or they differ, and `dataDir` holds logs or `dataLogDir` holds snapshots.
pub(crate) fn check(config: &ServerConfig) -> Result<Directories> {
    let base = PathBuf::from(&config.data_dir);
    let dirs = Directories {
        data: base.join("version-2"),
        log: Path::new(&config.data_log_dir).join("version-2"),
        base,
    };
    for dir in [&dirs.data, &dirs.log] {
        let Some(outermost) = missing(dir).pop() else { continue };
        let (dir, name) = (dir.display(), outermost.display());
        if !config.datadir_autocreate {
            return refuse(format!("{dir} is missing, and datadir.autocreate is false"));
        }
        if outermost.symlink_metadata().is_ok() {
            return refuse(format!(
                "cannot make {dir}: {name} is neither a directory nor a link to a directory; check the path"
            ));
        }
    }
    if !is_one(&dirs) {
        for (dir, prefix, key, other) in
            [(&dirs.data, "log.", "dataLogDir", &dirs.log), (&dirs.log, "snapshot.", "dataDir", &dirs.data)]
        {
            if let Some(name) = first_with_prefix(dir, prefix) {
                let advice = if first_with_prefix(other, prefix).is_some() {
                    "both directories contain files of this kind, which may come from two different \
                     histories. Back up both directories, and keep only the files of the history that you \
                     want"
                } else {
                    "move the file, or set dataDir and dataLogDir back to their previous values"
                };
                return refuse(format!(
                    "{} holds {name}, which belongs in {key}; dataDir is {} and dataLogDir is {}: {advice}",
                    dir.display(),
                    config.data_dir,
                    config.data_log_dir
                ));
            }
        }
    }
    Ok(dirs)
}

fn first_with_prefix(dir: &Path, prefix: &str) -> Option<String> {
    let names = fs::read_dir(dir).ok()?.filter_map(|e| e.ok()?.file_name().into_string().ok());
    names.filter(|name| name.starts_with(prefix)).min()
}

/// Checks both directories, and creates what is missing of them.
pub(crate) fn create(config: &ServerConfig) -> Result<Directories> {
    let dirs = check(config)?;
    for dir in [&dirs.data, &dirs.log] {
        // A new name is durable when its parent is synced. That of a relative path is the working directory.
        let parents = missing(dir).into_iter().filter_map(Path::parent);
        let changed: Vec<_> =
            parents.map(|p| if p.as_os_str().is_empty() { Path::new(".") } else { p }).collect();
        let made = file_system::create_dirs(dir)
            .and_then(|()| file_system::sync_dir(dir))
            .and_then(|()| changed.into_iter().try_for_each(file_system::sync_dir));
        if let Err(e) = made {
            let is_denied = matches!(e.kind(), ErrorKind::PermissionDenied | ErrorKind::NotFound);
            let suspect = if is_denied { "the path and its owner" } else { "the disk and how it is mounted" };
            return refuse(format!("cannot make {}: {e}; check {suspect}", dir.display()));
        }
    }
    Ok(dirs)
}

/// Locks both directories, so that no second server uses one of them. The locks end when the returned files are closed.
pub(crate) fn lock(dirs: &Directories) -> Result<Vec<File>> {
    let real = |dir: &Path| fs::canonicalize(dir).unwrap_or_else(|_| dir.to_owned());
    let (mut locks, mut warning) = (Vec::new(), None);
    for dir in [real(&dirs.data), real(&dirs.log)].into_iter().take(if is_one(dirs) { 1 } else { 2 }) {
        let path = dir.join(LOCK);
        let file = open_lock(&dir, &path).or_else(|e| {
            refuse(format!(
                "cannot write {}: {e}; check the owner and the mode of the directory",
                path.display()
            ))
        })?;
        match flock(&file, FlockOperation::NonBlockingLockExclusive).map_err(io::Error::from) {
            Ok(()) => locks.push(file),
            Err(e) if e.kind() == ErrorKind::WouldBlock => {
                let message = format!("another zkctl server uses {}; stop it first", dir.display());
                return Err(ServeFailure::new(exit_code::IN_USE, message));
            }
            Err(e) if file_system::is_unsupported(&e) => {
                warning = Some(format!(
                    "cannot lock {}: {e}. The server keeps running, as Apache ZooKeeper does, but nothing \
                     keeps a second server from writing to the same directory",
                    path.display()
                ));
            }
            Err(e) => return refuse(format!("cannot lock {}: {e}", path.display())),
        }
    }
    warning.iter().for_each(|warning| logging::warn(warning));
    Ok(locks)
}

/// Opens the lock file. In a directory that this user can write, another user's file is locked by reading it.
fn open_lock(dir: &Path, path: &Path) -> io::Result<File> {
    use rustix::fs::{Access, access};
    file_system::options().create(true).truncate(false).write(true).open(path).or_else(|e| {
        let is_foreign = e.kind() == ErrorKind::PermissionDenied && access(dir, Access::WRITE_OK).is_ok();
        if is_foreign { File::open(path) } else { Err(e) }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::empty_dir;

    #[test]
    fn servers_may_share_neither_directory() {
        let place = empty_dir("lock");
        let dirs = |data: &str, log: &str| {
            let at = |name: &str| place.join(name).join("version-2");
            let dirs = Directories { base: place.join(data), data: at(data), log: at(log) };
            [&dirs.data, &dirs.log].iter().for_each(|dir| fs::create_dir_all(dir).unwrap());
            dirs
        };
        let first = lock(&dirs("a", "log")).unwrap();
        for (data, log) in [("a", "a"), ("b", "log"), ("log", "c")] {
            let refused = lock(&dirs(data, log)).unwrap_err();
            assert_eq!(refused.code, exit_code::IN_USE, "{}", refused.message);
        }
        drop(first);
        lock(&dirs("b", "log")).unwrap();
        // Two names of one directory.
        fs::remove_dir_all(place.join("c")).unwrap();
        std::os::unix::fs::symlink(place.join("b"), place.join("c")).unwrap();
        lock(&dirs("b", "c")).unwrap();
        fs::remove_dir_all(&place).unwrap();
    }
}
