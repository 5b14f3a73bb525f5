//! Reads the release archives of `make dist`: `zkctl-VERSION-linux-ARCH.tar.gz`, with the binary in a directory of that name.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::{Arc, Mutex, Weak};

use flate2::bufread::MultiGzDecoder;
use tempfile::NamedTempFile;

use crate::base::support::locked;

/// Some browsers decompress what they download, and leave a `.tar`.
const ENDINGS: [&str; 3] = [".tar.gz", ".tgz", ".tar"];

/// The version and the architecture in the name of an archive, or of the directory that it unpacks to.
pub(super) fn version_and_arch(path: &Path) -> Option<(&str, &str)> {
    let name = path.file_name()?.to_str()?;
    let stem = ENDINGS.iter().find_map(|ending| name.strip_suffix(ending)).unwrap_or(name);
    let (version, arch) = stem.strip_prefix("zkctl-")?.rsplit_once("-linux-")?;
    let is_arch = !arch.is_empty() && arch.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    (is_arch && is_version(version)).then_some((version, arch))
}

/// Whether a text can be the version in a release's name, which is a directory on the hosts.
pub(super) fn is_version(text: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '+');
    text.starts_with(|c: char| c.is_ascii_digit()) && text.chars().all(plain)
}

fn has_at(file: &File, offset: u64, magic: &[u8]) -> bool {
    let mut found = vec![0; magic.len()];
    file.read_exact_at(&mut found, offset).is_ok() && found == magic
}

fn is_gzip(file: &File) -> bool {
    has_at(file, 0, b"\x1f\x8b")
}

pub(super) fn is_archive(file: &File) -> bool {
    is_gzip(file) || has_at(file, 257, b"ustar")
}

/// Calls `read` with the path and the content of the binary in an archive.
fn with_binary<T>(
    file: File,
    read: impl FnOnce(&Path, &mut dyn Read) -> io::Result<T>,
) -> io::Result<Option<T>> {
    let source: Box<dyn Read> =
        if is_gzip(&file) { Box::new(MultiGzDecoder::new(BufReader::new(file))) } else { Box::new(file) };
    let mut archive = tar::Archive::new(source);
    let mut found = None;
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path = entry.path()?.into_owned();
        if entry.header().entry_type().is_file() && path.ends_with("zkctl") {
            let mut content = entry.by_ref().take(u64::MAX);
            found = Some(read(&path, &mut content)?);
            if u64::MAX - content.limit() != entry.size() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            break;
        }
    }
    // gzip's checksum is at the very end.
    io::copy(&mut archive.into_inner(), &mut io::sink())?;
    Ok(found)
}

/// Reads the binary in an archive with `read`, and returns the version in the name of its directory too.
pub(super) fn read<T>(
    file: File,
    read: impl FnOnce(&mut dyn Read) -> io::Result<T>,
) -> io::Result<(Option<String>, T)> {
    let version = |path: &Path| Some(version_and_arch(path.parent()?)?.0.to_owned());
    match with_binary(file, |path, content| Ok((version(path), read(content)?))) {
        Ok(found) => found.ok_or_else(|| io::Error::other("this archive holds no file named zkctl")),
        Err(error) if error.raw_os_error().is_some() => Err(error),
        Err(_) => Err(io::Error::other("this archive is incomplete or corrupt")),
    }
}

/// The binary of an archive as a temporary file; `None` if `path` is no archive. Concurrent uploads of the binary with this
/// checksum share the file.
pub(super) fn unpacked(path: &Path, sha256: &str) -> io::Result<Option<Arc<NamedTempFile>>> {
    static IN_USE: Mutex<BTreeMap<String, Weak<NamedTempFile>>> = Mutex::new(BTreeMap::new());
    let file = File::open(path)?;
    if !is_archive(&file) {
        return Ok(None);
    }
    let mut in_use = locked(&IN_USE);
    if let Some(copy) = in_use.get(sha256).and_then(Weak::upgrade) {
        return Ok(Some(copy));
    }
    let copy = Arc::new(tempfile::Builder::new().prefix("zkctl-upload-").tempfile()?);
    read(file, |content| io::copy(content, &mut copy.as_file()))?;
    in_use.insert(sha256.to_owned(), Arc::downgrade(&copy));
    Ok(Some(copy))
}
