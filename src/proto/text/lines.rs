//! Reads a stream of any length line by line.

use std::io::{self, BufRead as _, BufReader, Read};

use encoding_rs_io::{DecodeReaderBytes, DecodeReaderBytesBuilder};

use super::encoding::refuse_wide;

/// The lines of a stream, which may end with LF, CRLF or CR.
///
/// UTF-16 with a byte order mark is converted to UTF-8. All other bytes stay, so the caller decides where invalid ones matter.
pub struct LineReader<R> {
    input: BufReader<DecodeReaderBytes<R, Vec<u8>>>,
    line: Vec<u8>,
    line_bytes_max: usize,
    /// The last byte of the previous line end. `None` before the first one.
    last_end: Option<u8>,
}

impl<R: Read> LineReader<R> {
    pub fn new(input: R, line_bytes_max: usize) -> LineReader<R> {
        let input = BufReader::new(DecodeReaderBytesBuilder::new().utf8_passthru(true).build(input));
        LineReader { input, line: Vec::new(), line_bytes_max, last_end: None }
    }

    /// The next line, as soon as it is complete. It has no line end, and no byte order mark: files that were joined have
    /// one in the middle, too. Fails with [`io::ErrorKind::FileTooLarge`] for a line that is longer than the limit.
    pub fn next_line(&mut self) -> io::Result<Option<&[u8]>> {
        self.line.clear();
        loop {
            let buffer = match self.input.fill_buf() {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Ok([]) if self.line.is_empty() => return Ok(None),
                Ok([]) => break,
                buffer => buffer?,
            };
            if self.last_end.is_none() && self.line.is_empty() {
                refuse_wide(buffer).map_err(|why| io::Error::new(why.kind(), format!("it {why}")))?;
            }
            let len = memchr::memchr2(b'\n', b'\r', buffer).unwrap_or(buffer.len());
            if self.line.len() + len > self.line_bytes_max {
                let why = format!("the line is longer than {} MiB", self.line_bytes_max >> 20);
                return Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
            }
            self.line.try_reserve(len)?;
            self.line.extend_from_slice(&buffer[..len]);
            let end = buffer.get(len).copied();
            self.input.consume(len + usize::from(end.is_some()));
            let Some(end) = end else { continue };
            let completes_crlf =
                self.last_end.replace(end) == Some(b'\r') && end == b'\n' && self.line.is_empty();
            if !completes_crlf {
                break;
            }
        }
        Ok(Some(self.line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&self.line)))
    }
}
