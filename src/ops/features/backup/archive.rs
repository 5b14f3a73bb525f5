//! The archive of a backup: a gzipped tar file that can be opened without zkctl. Its one directory holds `backup.json` and a
//! `version-2` from which a server can start.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use thiserror::Error;

use super::manifest::Provenance;
use crate::base::checksum::copy;
use crate::base::support::names_in;
use crate::features::backup::manifest::{Manifest, StoredManifest, VERSION};
use zkctl_proto::format::files::{SnapshotName, parse};

const MANIFEST: &str = "backup.json";
/// Size limit of `backup.json`, enough for many thousand files.
const MANIFEST_MAX: u64 = 16 << 20;

/// Why an archive cannot be used.
#[derive(Debug, Error)]
pub enum ArchiveError {
    #[error("this is not a zkctl backup: {0}")]
    NoBackup(String),
    #[error("the backup is corrupt: {0}")]
    Damaged(String),
    #[error("{}: {error}", path.display())]
    Io { path: PathBuf, error: io::Error },
}

fn at<T>(path: &Path, result: io::Result<T>) -> Result<T, ArchiveError> {
    result.map_err(|error| ArchiveError::Io { path: path.to_owned(), error })
}

fn damaged(error: io::Error) -> ArchiveError {
    ArchiveError::Damaged(match error.kind() {
        io::ErrorKind::InvalidInput => "its compressed data is invalid".into(),
        _ => error.to_string(),
    })
}

/// Whether a file belongs to a backup: a snapshot, a log or an epoch file.
fn is_kept(name: &str) -> bool {
    let is_log = parse(name, "log").is_some();
    is_log || SnapshotName::parse(name).is_some() || matches!(name, "acceptedEpoch" | "currentEpoch")
}

/// Writes the database in `dir/version-2` as an archive whose directory is called `name`. Fills in the manifest's files.
pub fn pack(dir: &Path, name: &str, manifest: Manifest, out: impl Write) -> Result<(), ArchiveError> {
    pack_with(dir, name, manifest, Provenance::default(), out)
}

pub(super) fn pack_with(
    dir: &Path,
    name: &str,
    manifest: Manifest,
    provenance: Provenance,
    out: impl Write,
) -> Result<(), ArchiveError> {
    let version_2 = dir.join("version-2");
    let mut files = BTreeMap::new();
    for file in at(&version_2, names_in(&version_2))?.into_iter().filter(|name| is_kept(name)) {
        let path = version_2.join(&file);
        let sum = File::open(&path).and_then(|mut from| copy(&mut from, &mut io::sink()));
        files.insert(format!("version-2/{file}"), at(&path, sum)?);
    }
    let stored = StoredManifest { manifest: Manifest { files, ..manifest }, provenance };
    let mut text = serde_json::to_vec_pretty(&stored).map_err(|e| ArchiveError::NoBackup(e.to_string()))?;
    text.push(b'\n');
    let now = crate::base::clock::unix_seconds();
    let mut archive = tar::Builder::new(GzEncoder::new(out, Compression::fast()));
    let mut add = |path: &str, bytes: u64, from: &mut dyn Read| {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes);
        header.set_mode(0o640);
        header.set_mtime(now);
        archive.append_data(&mut header, format!("{name}/{path}"), from)
    };
    at(Path::new(MANIFEST), add(MANIFEST, text.len() as u64, &mut text.as_slice()))?;
    for (path, sum) in &stored.manifest.files {
        let from = dir.join(path);
        let added = File::open(&from).and_then(|mut file| add(path, sum.bytes, &mut file));
        at(&from, added)?;
    }
    let ended = archive.into_inner().and_then(GzEncoder::finish).and_then(|mut out| out.flush());
    at(Path::new(name), ended)
}

/// Notes how far a file was read, and whether more was wanted than it has.
struct Measured<R> {
    input: R,
    bytes: u64,
    has_ended: bool,
}

impl<R: Read> Read for Measured<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let n = self.input.read(buffer)?;
        self.bytes += n as u64;
        self.has_ended |= n == 0 && !buffer.is_empty();
        Ok(n)
    }
}

/// Reads an archive to its end and verifies each file's checksum. With `to`, also extracts the files there.
pub fn unpack(mut archive: impl Read, to: Option<&Path>) -> Result<Manifest, ArchiveError> {
    let mut head = Vec::new();
    archive.by_ref().take(2).read_to_end(&mut head).map_err(|e| ArchiveError::NoBackup(e.to_string()))?;
    if head != [0x1f, 0x8b] {
        return Err(ArchiveError::NoBackup(
            if head.is_empty() { "it is empty" } else { "it is not a gzip file" }.into(),
        ));
    }
    let mut input = Measured { input: head.as_slice().chain(archive), bytes: 0, has_ended: false };
    extract(&mut input, to).map_err(|error| match input.has_ended {
        true => ArchiveError::Damaged(format!(
            "the file is truncated after {} bytes, perhaps by an interrupted copy or a full disk; copy it again, or \
             take a new backup",
            input.bytes
        )),
        false => error,
    })
}

fn extract(archive: impl Read, to: Option<&Path>) -> Result<Manifest, ArchiveError> {
    let mut archive = tar::Archive::new(GzDecoder::new(archive));
    let mut manifest: Option<Manifest> = None;
    let mut missing = BTreeMap::new();
    for entry in archive.entries().map_err(damaged)? {
        let mut entry = entry.map_err(|error| match manifest {
            Some(_) => damaged(error),
            None => ArchiveError::NoBackup(error.to_string()),
        })?;
        // The first part of the path is the backup's name.
        let path = entry.path().map_err(damaged)?.components().skip(1).collect::<PathBuf>();
        let path = path.to_string_lossy().into_owned();
        if manifest.is_none() {
            let read = read_manifest(&path, &mut entry)?;
            missing.clone_from(&read.files);
            manifest = Some(read);
            continue;
        }
        let name = path.strip_prefix("version-2/").filter(|name| is_kept(name));
        let (Some(_), Some(expected)) = (name, missing.remove(&path)) else { continue };
        let found = match to {
            None => copy(&mut entry, &mut io::sink()).map_err(damaged)?,
            Some(dir) => {
                let path = dir.join(&path);
                at(&path, fs::create_dir_all(dir.join("version-2")))?;
                let mut file = at(&path, File::create(&path))?;
                match copy(&mut entry, &mut file) {
                    Err(error) if error.kind() == io::ErrorKind::InvalidInput => return Err(damaged(error)),
                    copied => at(&path, copied)?,
                }
            }
        };
        if found != expected {
            return Err(ArchiveError::Damaged(format!("{path} does not match its recorded checksum")));
        }
    }
    // The checksum of the compressed file is at its end.
    io::copy(&mut archive.into_inner(), &mut io::sink()).map_err(damaged)?;
    match missing.keys().next() {
        Some(path) => Err(ArchiveError::Damaged(format!("{path} is missing"))),
        None => manifest.ok_or_else(|| ArchiveError::NoBackup("it is empty".into())),
    }
}

/// The manifest, if the archive begins with one. The rest is neither read nor verified.
pub(super) fn manifest_of(archive: impl Read) -> Option<StoredManifest> {
    let mut archive = tar::Archive::new(GzDecoder::new(archive));
    let first = archive.entries().ok()?.next()?.ok()?;
    serde_json::from_reader(first.take(MANIFEST_MAX)).ok()
}

fn read_manifest(path: &str, entry: &mut impl Read) -> Result<Manifest, ArchiveError> {
    if path != MANIFEST {
        return Err(ArchiveError::NoBackup(format!("it does not begin with {MANIFEST}")));
    }
    let mut text = String::new();
    let read = entry.take(MANIFEST_MAX).read_to_string(&mut text);
    read.map_err(damaged)?;
    let manifest: Manifest =
        serde_json::from_str(&text).map_err(|e| ArchiveError::Damaged(format!("{MANIFEST}: {e}")))?;
    match manifest.version {
        VERSION => Ok(manifest),
        other => Err(ArchiveError::NoBackup(format!(
            "its format version is {other}; a later release of zkctl may be able to read it"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_archive_holds_a_data_directory_and_every_damaged_byte_is_found() {
        let (from, to) = (crate::base::scratch::dir("archive-from"), crate::base::scratch::dir("archive-to"));
        fs::create_dir(from.join("version-2")).unwrap();
        for name in ["snapshot.5", "log.3", "acceptedEpoch", "zkctl.database", "log.3.zkctl-tmp"] {
            fs::write(from.join("version-2").join(name), format!("what is in {name}")).unwrap();
        }
        let mut archive = Vec::new();
        pack(&from, "prod-1", Manifest::example(), &mut archive).unwrap();
        let manifest = unpack(archive.as_slice(), Some(&*to)).unwrap();
        let files = ["version-2/acceptedEpoch", "version-2/log.3", "version-2/snapshot.5"];
        assert_eq!(manifest.files.keys().collect::<Vec<_>>(), files);
        assert_eq!(Manifest { files: BTreeMap::new(), ..manifest.clone() }, Manifest::example());
        for file in files {
            assert_eq!(fs::read(to.join(file)).unwrap(), fs::read(from.join(file)).unwrap());
        }
        // The gzip header has a timestamp and other fields that are not checked.
        for at in 10..archive.len() {
            let mut damaged = archive.clone();
            damaged[at] ^= 1;
            // A few bits of a compressed file mean nothing.
            assert!(unpack(damaged.as_slice(), None).map_or(true, |same| same == manifest), "byte {at}");
            let cut = unpack(&archive[..at], (at % 16 == 0).then_some(&*to)).unwrap_err().to_string();
            assert!(cut.contains(&format!("the file is truncated after {at} bytes")), "{cut}");
        }
        let refused = unpack(&b"snapshot"[..], None).unwrap_err().to_string();
        assert!(refused.starts_with("this is not a zkctl backup"), "{refused}");
    }
}
