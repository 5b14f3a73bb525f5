//! Reads a stream of any length line by line.

use std::io::{self, BufRead as _, BufReader, Read};

use encoding_rs::{Decoder, DecoderResult, UTF_8};

use super::encoding::refuse_wide;
use super::invalid;

/// Converts a stream to UTF-8 if it begins like UTF-16. `encoding_rs_io` would silently replace what is invalid.
struct Transcoder<R> {
    input: BufReader<R>,
    /// `None` while the bytes pass unchanged.
    decoder: Option<Decoder>,
    has_begun: bool,
    is_malformed: bool,
}

impl<R: Read> Read for Transcoder<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while !self.is_malformed {
            let bytes = self.input.fill_buf()?;
            if !std::mem::replace(&mut self.has_begun, true) && matches!(bytes, [0xfe | 0xff, ..]) {
                // The decoder follows the byte order mark.
                self.decoder = Some(UTF_8.new_decoder());
            }
            let Some(decoder) = &mut self.decoder else { return self.input.read(out) };
            let is_last = bytes.is_empty();
            let (result, read, written) = decoder.decode_to_utf8_without_replacement(bytes, out, is_last);
            self.input.consume(read);
            self.is_malformed = matches!(result, DecoderResult::Malformed(..));
            self.decoder.take_if(|_| is_last);
            if written > 0 {
                return Ok(written);
            }
        }
        Err(invalid("it is not valid UTF-16; save it as UTF-8"))
    }
}

/// The lines of a stream, which may end with LF, CRLF or CR.
///
/// UTF-16 with a byte order mark is converted to UTF-8. All other bytes stay, so the caller decides where invalid ones matter.
pub struct LineReader<R> {
    input: BufReader<Transcoder<R>>,
    line: Vec<u8>,
    line_bytes_max: usize,
    /// The last byte of the previous line end. `None` before the first one.
    last_end: Option<u8>,
}

impl<R: Read> LineReader<R> {
    pub fn new(input: R, line_bytes_max: usize) -> LineReader<R> {
        let input =
            Transcoder { input: BufReader::new(input), decoder: None, has_begun: false, is_malformed: false };
        LineReader { input: BufReader::new(input), line: Vec::new(), line_bytes_max, last_end: None }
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
