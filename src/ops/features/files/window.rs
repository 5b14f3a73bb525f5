//! Reads a file of records without holding more of it than its longest record.

use std::io::{self, Read};

/// The bytes that are read at a time, unless a record is longer.
const CHUNK: usize = 1 << 20;

pub(super) struct Window<R> {
    input: R,
    buffer: Vec<u8>,
    /// The bytes of `buffer` that are done with.
    used: usize,
    has_ended: bool,
}

impl<R: Read> Window<R> {
    pub(super) fn new(input: R) -> Window<R> {
        Window { input, buffer: Vec::new(), used: 0, has_ended: false }
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.buffer[self.used..]
    }

    /// Whether the file ends with `bytes`.
    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    pub(super) fn consume(&mut self, len: usize) {
        self.used += len;
    }

    /// Reads at least `missing` more bytes, or to the end of the file.
    pub(super) fn extend(&mut self, missing: usize) -> io::Result<()> {
        self.buffer.drain(..std::mem::take(&mut self.used));
        let wanted = missing.max(CHUNK);
        self.buffer.try_reserve_exact(wanted)?;
        self.has_ended = self.input.by_ref().take(wanted as u64).read_to_end(&mut self.buffer)? < wanted;
        Ok(())
    }
}
