//! Backups on the operator's machine: the staging directory, writing an archive, and deleting old ones.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::archive::{pack, unpack};
use super::manifest::Manifest;
use super::retention::Present;
use crate::base::durable::{self, Access, PendingFile};
use crate::base::failure::{Failure, exit};
use crate::base::support::names_in;
use zkctl_proto::format::contents::Contents;
use zkctl_proto::format::files::SnapshotName;
use zkctl_proto::zxid::Zxid;

/// A staging directory for incomplete files. It is removed on drop.
pub struct Stage(pub PathBuf);

impl Stage {
    const PREFIX: &str = ".zkctl-backup-";

    /// Creates one in `dir`, and removes those that killed processes left there more than a day ago.
    pub fn new(dir: &Path) -> Result<Stage, Failure> {
        let failed = |e: io::Error| Failure::new(exit::FAILED, format!("{}: {e}", dir.display()));
        for entry in fs::read_dir(dir).map_err(failed)?.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let process =
                name.strip_prefix(Stage::PREFIX).and_then(|rest| rest.split('-').next()?.parse::<u32>().ok());
            let day = Duration::from_secs(86_400);
            let is_old = || {
                entry
                    .metadata()
                    .is_ok_and(|m| m.modified().is_ok_and(|at| at.elapsed().is_ok_and(|age| age > day)))
            };
            // Another machine's processes may share the directory.
            if process.is_some_and(|process| !Path::new(&format!("/proc/{process}")).exists()) && is_old() {
                let _ = fs::remove_dir_all(entry.path());
            }
        }
        // Processes in different containers can have the same id, and share the directory.
        let path =
            dir.join(format!("{}{}-{}", Stage::PREFIX, std::process::id(), crate::hosts::facts::new_id()));
        use std::os::unix::fs::DirBuilderExt as _;
        fs::DirBuilder::new().mode(0o700).create(&path).map_err(failed)?;
        Ok(Stage(path))
    }

    /// Packs the database that was copied here into an archive, named for cluster and time. Returns its path.
    pub async fn pack(&self, manifest: &Manifest) -> Result<PathBuf, Failure> {
        let name = archive_name(manifest);
        let (stage, manifest, archive) =
            (self.0.clone(), manifest.clone(), self.0.join(format!("{name}.tar.gz")));
        in_background(move || write_archive(&stage, &name, manifest, &archive).map(|()| archive)).await
    }

    /// Moves the archive durably into `dir`, and removes the stage. Returns the archive's new path.
    pub fn publish(self, archive: &Path, dir: &Path) -> Result<PathBuf, Failure> {
        let file = dir.join(archive.file_name().unwrap_or_default());
        durable::rename(archive, &file).map_err(|e| failed(format!("{}: {e}", file.display())))?;
        Ok(file)
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// The name of a backup, without its extension.
pub(crate) fn archive_name(manifest: &Manifest) -> String {
    format!("{}-{}", manifest.cluster, manifest.taken.replace([':', '-'], ""))
}

/// Writes an archive, and reads it back.
fn write_archive(stage: &Path, name: &str, manifest: Manifest, archive: &Path) -> Result<(), Failure> {
    let io = |e: io::Error| failed(format!("{}: {e}", archive.display()));
    // A reader of the archive sees all znodes, regardless of their ACLs.
    let pending = PendingFile::new(archive, Access::PRIVATE).map_err(io)?;
    pack(stage, name, manifest, BufWriter::new(pending.file())).map_err(failed)?;
    pending.replace().map_err(io)?;
    unpack(BufReader::new(File::open(archive).map_err(io)?), None).map_err(failed)?;
    Ok(())
}

/// Deletes all but the newest `keep` backups of a cluster.
pub fn purge(dir: &Path, cluster: &str, keep: usize) -> Result<Vec<PathBuf>, Failure> {
    purge_up_to(dir, cluster, keep, None, &Present::All).map(|purged| purged.removed)
}

/// What became of the backups beyond the number to keep.
#[derive(Default)]
pub struct Purged {
    pub removed: Vec<PathBuf>,
    /// The last backups of missing nodes, by the nodes' names.
    pub spared: BTreeMap<String, PathBuf>,
}

/// Like `purge`, after the backup `new` was written. Files that are dated later neither count nor are deleted: a clock was wrong.
pub fn purge_beside(new: &Path, cluster: &str, keep: usize, present: &Present) -> Result<Purged, Failure> {
    let name = new.file_name().unwrap_or_default().to_string_lossy();
    purge_up_to(durable::directory(new), cluster, keep.max(1), Some(&name), present)
}

fn purge_up_to(
    dir: &Path,
    cluster: &str,
    keep: usize,
    newest: Option<&str>,
    present: &Present,
) -> Result<Purged, Failure> {
    let is_time = |text: &str| {
        let digit = |at: usize, byte: u8| if at == 8 { byte == b'T' } else { byte.is_ascii_digit() };
        text.len() == 15 && text.bytes().enumerate().all(|(at, byte)| digit(at, byte))
    };
    let io = |e: io::Error| failed(format!("{}: {e}", dir.display()));
    let mut all = names_in(dir).map_err(io)?;
    all.retain(|name| {
        let time = name.strip_prefix(cluster).and_then(|rest| rest.strip_prefix('-'));
        time.and_then(|rest| rest.strip_suffix("Z.tar.gz")).is_some_and(is_time)
    });
    all.retain(|name| newest.is_none_or(|newest| name.as_str() <= newest));
    all.sort();
    let all: Vec<PathBuf> = all.iter().map(|name| dir.join(name)).collect();
    let old = &all[..all.len().saturating_sub(keep)];
    let mut spared = present.last_of_the_missing(&all);
    spared.retain(|_, file| old.contains(file));
    let is_spared = |file: &PathBuf| spared.values().any(|kept| kept == file);
    let removed: Vec<PathBuf> = old.iter().filter(|file| !is_spared(file)).cloned().collect();
    removed.iter().try_for_each(fs::remove_file).map_err(io)?;
    Ok(Purged { removed, spared })
}

/// Unpacks the backup `file` (`-` for stdin) into `stage`, where `read` reads its database. If that reads it `whole`, its contents
/// must be those of the manifest. Returns the manifest with the contents that were read, and the database.
pub fn open<D>(
    file: &Path,
    stage: &Path,
    whole: bool,
    read: impl FnOnce(&Path) -> Result<(Contents, D), String>,
) -> Result<(Manifest, D), Failure> {
    let is_stdin = file.as_os_str() == "-";
    let name = if is_stdin { Path::new("standard input") } else { file }.display();
    let named = |why: String| failed(format!("{name}: {why}"));
    let manifest = match is_stdin {
        true => unpack(io::stdin().lock(), Some(stage)),
        false => unpack(BufReader::new(File::open(file).map_err(|e| named(e.to_string()))?), Some(stage)),
    };
    let manifest = manifest.map_err(|e| named(e.to_string()))?;
    let (contents, database) = read(stage).map_err(named)?;
    if whole {
        is_as_backed_up(&contents, &manifest).map_err(named)?;
    }
    Ok((Manifest { contents, ..manifest }, database))
}

pub(super) fn is_as_backed_up(contents: &Contents, manifest: &Manifest) -> Result<(), String> {
    (*contents == manifest.contents)
        .then_some(())
        .ok_or("the database in the backup differs from the database that was backed up".into())
}

/// The zxid of the oldest snapshot of a backup that is staged or unpacked there.
pub fn oldest_snapshot(stage: &Path) -> Option<Zxid> {
    let names = names_in(stage.join("version-2")).ok()?;
    names.iter().filter_map(|name| SnapshotName::parse(name)).map(|name| name.zxid).min()
}

/// Runs slow file work on another thread, so that Ctrl-C is still noticed.
pub async fn in_background<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|e| Err(failed(e)))
}

fn failed(why: impl ToString) -> Failure {
    Failure::new(exit::FAILED, why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oldest_backups_of_the_same_cluster_go() {
        let dir = crate::base::scratch::dir("keep");
        let names = [
            "prod-20261221T040000Z.tar.gz",
            "prod-20261222T040000Z.tar.gz",
            "prod-20261223T040000Z.tar.gz",
            "prod-eu-20261201T040000Z.tar.gz",
            "prod-keep-this.tar.gz",
        ];
        names.iter().for_each(|name| fs::write(dir.join(name), "").unwrap());
        assert_eq!(purge(&dir, "prod", 3).unwrap(), [""; 0].map(PathBuf::from));
        assert_eq!(purge(&dir, "prod", 2).unwrap(), [dir.join(names[0])]);
        assert_eq!(fs::read_dir(&*dir).unwrap().count(), 4);
    }

    #[test]
    fn a_file_dated_in_the_future_does_not_displace_the_new_backup() {
        let dir = crate::base::scratch::dir("keep-future");
        let [old, new, future] =
            ["20261221", "20261222", "20990101"].map(|day| dir.join(format!("prod-{day}T040000Z.tar.gz")));
        [&old, &new, &future].iter().for_each(|file| fs::write(file, "").unwrap());
        assert_eq!(purge_beside(&new, "prod", 1, &Present::All).unwrap().removed, [old]);
        assert!(new.exists() && future.exists());
    }

    #[test]
    fn the_last_backup_of_a_missing_node_stays_until_all_nodes_are_present() {
        let dir = crate::base::scratch::dir("keep-missing");
        fs::create_dir(dir.join("version-2")).unwrap();
        let [first, last_of_zk1, of_zk3, new] =
            [(1, "zk1"), (2, "zk1"), (3, "zk3"), (4, "zk2")].map(|(day, node)| {
                let file = dir.join(format!("prod-2026120{day}T040000Z.tar.gz"));
                write_archive(&dir, "prod", Manifest { node: node.into(), ..Manifest::example() }, &file)
                    .unwrap();
                file
            });
        let without_zk1 = Present::Only(vec!["zk2".into(), "zk3".into()]);
        let purged = purge_beside(&new, "prod", 3, &without_zk1).unwrap();
        assert_eq!((purged.removed, purged.spared.len()), (vec![first], 0));
        let purged = purge_beside(&new, "prod", 1, &without_zk1).unwrap();
        assert_eq!((purged.removed, &purged.spared["zk1"]), (vec![of_zk3], &last_of_zk1));
        assert_eq!(purge_beside(&new, "prod", 1, &Present::All).unwrap().removed, [last_of_zk1]);
    }
}
