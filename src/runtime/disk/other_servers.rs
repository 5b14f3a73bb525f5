//! Finds a server that uses the directories without a lock, as Apache ZooKeeper does. Only what `/proc` shows to this user is seen.

use super::directories::is_same_file;
use super::fs_disk::Directories;
use crate::failure::{ServeFailure, exit_code};
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use zkctl_proto::config::Properties;

pub(crate) fn check(dirs: &Directories) -> Result<(), ServeFailure> {
    // A JVM can have any name, but it has several threads.
    let has_threads = |process: &PathBuf| entries(&process.join("task")).nth(1).is_some();
    for process in entries(Path::new("/proc")).filter(has_threads) {
        if let Some(path) = used_by(&process, dirs) {
            let (pid, path) = (process.file_name().unwrap_or_default().display(), path.display());
            let message = format!("process {pid} uses {path}; stop that process first");
            return Err(ServeFailure::new(exit_code::IN_USE, message));
        }
    }
    Ok(())
}

fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path())
}

/// The log that a process writes, or the directory that it is configured with: Apache opens no log before its first write.
fn used_by(process: &Path, dirs: &Directories) -> Option<PathBuf> {
    let mut is_jvm = false;
    for fd in entries(&process.join("fd")) {
        let Ok(target) = fs::read_link(&fd) else { continue };
        is_jvm |= target.extension().is_some_and(|extension| extension == "jar");
        let name = target.file_name().filter(|name| name.as_encoded_bytes().starts_with(b"log."));
        // The link's mode is the mode in which the file was opened.
        if let Some(log) = name.map(|name| dirs.log.join(name))
            && fd.symlink_metadata().is_ok_and(|link| link.mode() & 0o200 != 0)
            && is_same_file(&log, &fd)
        {
            return Some(log);
        }
    }
    let theirs = is_jvm.then(|| apache_directories(process))??;
    [&dirs.data, &dirs.log].into_iter().find(|own| theirs.iter().any(|dir| is_same_file(own, dir))).cloned()
}

/// The database directories of a process, if its command line is that of an Apache server.
fn apache_directories(process: &Path) -> Option<Vec<PathBuf>> {
    let resolve = |path: &str| {
        process.join(if path.starts_with('/') { "root" } else { "cwd" }).join(path.trim_start_matches('/'))
    };
    let database = |dir: &str| resolve(dir).join("version-2");
    let line = String::from_utf8_lossy(&fs::read(process.join("cmdline")).ok()?).into_owned();
    let (_, arguments) =
        line.split_once(".QuorumPeerMain\0").or_else(|| line.split_once(".ZooKeeperServerMain\0"))?;
    match arguments.split_terminator('\0').collect::<Vec<_>>()[..] {
        [] => None,
        [_port, dir, ..] => Some(vec![database(dir)]),
        [zoo_cfg] => {
            let file = Some(resolve(zoo_cfg)).filter(|file| file.is_file())?;
            let latin_1: String = fs::read(file).ok()?.into_iter().map(char::from).collect();
            let properties = Properties::parse(zoo_cfg, &latin_1).ok()?;
            let dirs = ["dataDir", "dataLogDir"].into_iter().filter_map(|key| properties.get(key));
            Some(dirs.map(|entry| database(&entry.value)).collect())
        }
    }
}
