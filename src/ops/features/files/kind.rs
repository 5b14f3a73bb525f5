//! Tells backups, snapshots and txn logs apart, and decompresses snapshots.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read, Seek as _, SeekFrom};
use std::path::Path;

use flate2::read::GzDecoder;
use zkctl_proto::format::compressed::{Compression, Expander};
use zkctl_proto::format::files::SnapshotName;
use zkctl_proto::format::{snapshot, txn_log};

/// How many compressed bytes are expanded at a time. They may become a thousand times as many.
const COMPRESSED_CHUNK: usize = 8 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    Backup,
    Snapshot,
    Log,
    Other,
}

fn snapshot_name(file: &Path) -> Option<SnapshotName> {
    SnapshotName::parse(&file.file_name()?.to_string_lossy())
}

impl FileKind {
    /// How many bytes at the start of a file `of` looks at.
    pub(crate) const HEAD: u64 = 1024;

    /// A compressed snapshot is known by its name, as it is to servers, or by what gzip has made of its beginning.
    pub(crate) fn of(file: &Path, head: &[u8]) -> FileKind {
        let is_snapshot = |head: &[u8]| head.starts_with(&snapshot::MAGIC.to_be_bytes());
        let mut inner = [0; 4];
        match head {
            _ if snapshot_name(file).is_some() || is_snapshot(head) => FileKind::Snapshot,
            _ if head.starts_with(&txn_log::MAGIC.to_be_bytes()) => FileKind::Log,
            [0x1f, 0x8b, ..]
                if GzDecoder::new(head).read_exact(&mut inner).is_ok() && is_snapshot(&inner) =>
            {
                FileKind::Snapshot
            }
            [0x1f, 0x8b, ..] => FileKind::Backup,
            _ => FileKind::Other,
        }
    }

    /// `None` unless it is a regular file that can be read.
    pub fn of_regular(file: &Path) -> Option<FileKind> {
        let mut head = Vec::new();
        let open = file.is_file().then(|| File::open(file))?.ok()?;
        open.take(FileKind::HEAD).read_to_end(&mut head).ok()?;
        Some(FileKind::of(file, &head))
    }
}

/// What messages call a file; `-` is standard input.
pub fn name_of(file: &Path) -> String {
    if file.as_os_str() == "-" { "standard input".into() } else { file.display().to_string() }
}

/// Opens a file once, since it may be a pipe, and tells its kind.
pub fn sniff(file: &Path) -> io::Result<(FileKind, impl BufRead + Send + use<>)> {
    let mut input: Box<dyn Read + Send> = match file.as_os_str() == "-" {
        true => Box::new(io::stdin()),
        false => Box::new(File::open(file)?),
    };
    let mut head = Vec::new();
    input.by_ref().take(FileKind::HEAD).read_to_end(&mut head)?;
    Ok((FileKind::of(file, &head), BufReader::new(Cursor::new(head).chain(input))))
}

/// The length of a file, and as much of its end as shows whether a snapshot is complete.
pub fn tail(path: &Path) -> io::Result<(u64, Vec<u8>)> {
    let (mut file, mut end, most) = (File::open(path)?, Vec::new(), SnapshotName::COMPLETE_LEN as u64);
    let bytes = file.metadata()?.len();
    file.seek(SeekFrom::Start(bytes.saturating_sub(most)))?;
    file.take(most).read_to_end(&mut end)?;
    Ok((bytes, end))
}

/// Whether a regular file looks like a backup.
pub fn is_backup(file: &Path) -> bool {
    FileKind::of_regular(file) == Some(FileKind::Backup)
}

/// The content of a file: decompressed, if it is gzip's or named like a compressed snapshot.
pub fn expanded<R: BufRead>(file: &Path, mut input: R) -> io::Result<Expanded<R>> {
    let gzip = input.fill_buf()?.starts_with(&[0x1f, 0x8b]).then_some(Compression::Gzip);
    let compression = snapshot_name(file).and_then(|name| name.compression).or(gzip);
    Ok(Expanded { input, expander: compression.map(Expander::new), ready: Cursor::default() })
}

pub struct Expanded<R> {
    input: R,
    /// `None` for a plain file, and at the end of a compressed one.
    expander: Option<Expander>,
    ready: Cursor<Vec<u8>>,
}

impl<R: BufRead> Read for Expanded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.ready.fill_buf()?.is_empty() {
            let Some(mut expander) = self.expander.take() else { return self.input.read(buffer) };
            let chunk = self.input.fill_buf()?;
            let len = chunk.len().min(COMPRESSED_CHUNK);
            let bytes = if len == 0 {
                expander.end()
            } else {
                let bytes = expander.push(&chunk[..len]);
                self.expander = Some(expander);
                bytes
            };
            self.input.consume(len);
            self.ready = Cursor::new(bytes.map_err(io::Error::other)?);
        }
        self.ready.read(buffer)
    }
}
