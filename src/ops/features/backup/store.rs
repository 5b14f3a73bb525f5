//! Backups on the operator's machine: the staging directory, and writing and opening an archive.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::archive::{pack_with, unpack};
use super::manifest::{Manifest, Provenance};
use crate::base::durable::{self, Access, PendingFile};
use crate::base::failure::{Failure, exit};
use crate::base::support::names_in;
use crate::features::files::kind::name_of;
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

/// Packs the staged database into an archive, named for cluster and time, and records where the database came from.
/// Reads the archive back, and returns its path.
pub async fn pack(stage: &Stage, manifest: &Manifest, provenance: Provenance) -> Result<PathBuf, Failure> {
    let name = archive_name(manifest);
    let archive = stage.0.join(format!("{name}.tar.gz"));
    let (dir, manifest) = (stage.0.clone(), manifest.clone());
    in_background(move || {
        let io = |e: io::Error| failed(format!("{}: {e}", archive.display()));
        // A reader of the archive sees all znodes, regardless of their ACLs.
        let pending = PendingFile::new(&archive, Access::PRIVATE).map_err(io)?;
        pack_with(&dir, &name, manifest, provenance, BufWriter::new(pending.file())).map_err(failed)?;
        pending.replace().map_err(io)?;
        unpack(BufReader::new(File::open(&archive).map_err(io)?), None).map_err(failed)?;
        Ok(archive)
    })
    .await
}

/// The name of a backup, without its extension.
pub fn archive_name(manifest: &Manifest) -> String {
    format!("{}-{}", manifest.cluster, manifest.taken.replace([':', '-'], ""))
}

/// Unpacks the backup `file` (`-` for stdin) into `stage`, where `read` reads its database. If that reads it `whole`, its contents
/// must be those of the manifest. Returns the manifest with the contents that were read, and the database.
pub fn open<D>(
    file: &Path,
    stage: &Path,
    whole: bool,
    read: impl FnOnce(&Path) -> Result<(Contents, D), String>,
) -> Result<(Manifest, D), Failure> {
    let named = |why: String| failed(format!("{}: {why}", name_of(file)));
    let manifest = match file.as_os_str() == "-" {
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
