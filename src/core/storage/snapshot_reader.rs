//! Reads a snapshot file from its beginning to its end, and expands it if it is compressed.

use super::disk::{Disk, DiskError, FileRef, read_size};
use super::names::SnapshotName;
use zkctl_proto::format::compressed::Expander;

/// How many compressed bytes are read at a time. They may expand to a thousand times as many.
const COMPRESSED_CHUNK: usize = 64 << 10;

enum State {
    Plain,
    Compressed(Expander),
    Ended,
}

pub(super) struct SnapshotReader {
    file: FileRef,
    offset: u64,
    state: State,
}

impl SnapshotReader {
    pub(super) fn open(name: SnapshotName) -> SnapshotReader {
        let expander = name.compression.map(Expander::new);
        let state = expander.map_or(State::Plain, State::Compressed);
        SnapshotReader { file: FileRef::data(name.to_string()), offset: 0, state }
    }

    /// Appends the next bytes of the snapshot to `buffer`. False, and nothing is appended, at its end.
    ///
    /// # Errors
    /// Those of the disk, and `Unreadable` if the file cannot be expanded.
    pub(super) fn read(&mut self, disk: &mut dyn Disk, buffer: &mut Vec<u8>) -> Result<bool, DiskError> {
        let had = buffer.len();
        while buffer.len() == had {
            let expander = match std::mem::replace(&mut self.state, State::Ended) {
                State::Ended => return Ok(false),
                State::Plain => {
                    let len = read_size(disk, &self.file, self.offset)?;
                    let read = self.read_file(disk, buffer, len)?;
                    self.state = if read > 0 { State::Plain } else { State::Ended };
                    continue;
                }
                State::Compressed(expander) => expander,
            };
            let mut chunk = Vec::new();
            self.read_file(disk, &mut chunk, COMPRESSED_CHUNK)?;
            let expanded = if chunk.is_empty() { expander.end() } else { self.expand(expander, &chunk) };
            let what = || format!("expand {}", self.file.name);
            buffer.extend(expanded.map_err(|why| DiskError::Unreadable { what: what(), why })?);
        }
        Ok(true)
    }

    fn expand(&mut self, mut expander: Expander, chunk: &[u8]) -> Result<Vec<u8>, String> {
        let expanded = expander.push(chunk);
        self.state = State::Compressed(expander);
        expanded
    }

    /// Appends up to `len` bytes of the file to `buffer`. Returns how many there were.
    fn read_file(
        &mut self,
        disk: &mut dyn Disk,
        buffer: &mut Vec<u8>,
        len: usize,
    ) -> Result<usize, DiskError> {
        let had = buffer.len();
        buffer.resize(had + len, 0);
        let read = disk.read(&self.file, self.offset, &mut buffer[had..])?;
        buffer.truncate(had + read);
        self.offset += read as u64;
        Ok(read)
    }
}
