//! Backups on the operator's machine: the staging directory, writing an archive, and deleting old ones.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::archive::{pack, unpack};
use super::manifest::Manifest;
use crate::failure::{Failure, exit};

/// A directory for files that are not complete, removed with its value.
pub struct Stage(pub PathBuf);

impl Stage {
    const PREFIX: &str = ".zkctl-backup-";

    /// Makes one in `dir`. Removes those that killed processes have left there.
    pub fn new(dir: &Path) -> Result<Stage, Failure> {
        let failed = |e: io::Error| Failure::new(exit::FAILED, format!("{}: {e}", dir.display()));
        for entry in fs::read_dir(dir).map_err(failed)?.flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let process = name.strip_prefix(Stage::PREFIX).and_then(|rest| rest.parse::<u32>().ok());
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
        let path = dir.join(format!("{}{}", Stage::PREFIX, std::process::id()));
        let _ = fs::remove_dir_all(&path);
        use std::os::unix::fs::DirBuilderExt as _;
        fs::DirBuilder::new().mode(0o700).create(&path).map_err(failed)?;
        Ok(Stage(path))
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Writes an archive, and reads it back.
pub fn write_archive(stage: &Path, name: &str, manifest: Manifest, archive: &Path) -> Result<(), Failure> {
    let io = |e: io::Error| failed(format!("{}: {e}", archive.display()));
    // Whoever may read it sees all znodes, whatever their ACLs say.
    let file =
        File::options().write(true).create(true).truncate(true).mode(0o600).open(archive).map_err(io)?;
    pack(stage, name, manifest, BufWriter::new(&file)).map_err(failed)?;
    file.sync_all().map_err(io)?;
    unpack(BufReader::new(File::open(archive).map_err(io)?), None).map_err(failed)?;
    Ok(())
}

/// Deletes all but the newest `keep` backups of a cluster.
pub fn purge(dir: &Path, cluster: &str, keep: usize) -> Result<Vec<PathBuf>, Failure> {
    let is_time = |text: &str| {
        let digit = |at: usize, byte: u8| if at == 8 { byte == b'T' } else { byte.is_ascii_digit() };
        text.len() == 15 && text.bytes().enumerate().all(|(at, byte)| digit(at, byte))
    };
    let io = |e: io::Error| failed(format!("{}: {e}", dir.display()));
    let mut all: Vec<PathBuf> = fs::read_dir(dir).map_err(io)?.flatten().map(|entry| entry.path()).collect();
    all.retain(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let time = name.strip_prefix(cluster).and_then(|rest| rest.strip_prefix('-'));
        time.and_then(|rest| rest.strip_suffix("Z.tar.gz")).is_some_and(is_time)
    });
    all.sort();
    all.truncate(all.len().saturating_sub(keep));
    all.iter().try_for_each(fs::remove_file).map_err(io)?;
    Ok(all)
}

fn failed(why: impl ToString) -> Failure {
    Failure::new(exit::FAILED, why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oldest_backups_of_the_same_cluster_go() {
        let dir = std::env::temp_dir().join(format!("zkctl-keep-{}", std::process::id()));
        let _ = fs::remove_dir_all(&dir);
        fs::create_dir_all(&dir).unwrap();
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
        assert_eq!(fs::read_dir(&dir).unwrap().count(), 4);
        fs::remove_dir_all(dir).unwrap();
    }
}
