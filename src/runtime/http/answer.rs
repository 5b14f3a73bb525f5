//! The answer to one HTTP request. It is sent when it is finished, or in pieces if it is long.

use std::io::{self, Write as _};

use super::connection::Connection;

/// More of an answer than this is not kept in memory, in bytes.
const PIECE: usize = 64 << 10;

pub(super) struct Answer<'a> {
    stream: &'a mut Connection,
    pub(super) status: &'static str,
    /// The `Content-Type`.
    pub(super) kind: &'static str,
    pub(super) fields: &'static [(&'static str, &'static str)],
    body: Vec<u8>,
    /// Whether the client supports chunked transfer encoding.
    takes_chunks: bool,
    pub(super) has_begun: bool,
    pub(super) has_body: bool,
}

impl Answer<'_> {
    pub(super) fn new(stream: &mut Connection, is_old: bool) -> Answer<'_> {
        Answer {
            stream,
            status: "200 OK",
            kind: "text/plain; charset=utf-8",
            fields: &[],
            body: Vec::new(),
            takes_chunks: !is_old,
            has_begun: false,
            has_body: true,
        }
    }

    pub(super) fn refuse(&mut self, status: &'static str) {
        self.status = status;
        self.body = format!("{status}\n").into();
    }

    fn send_piece(&mut self) -> io::Result<()> {
        if !self.has_begun {
            let length = if self.takes_chunks { "Transfer-Encoding: chunked\r\n" } else { "" };
            self.send_head(length)?;
        }
        let piece = std::mem::take(&mut self.body);
        if !self.has_body {
            return Ok(());
        }
        if !self.takes_chunks {
            return self.stream.write_all(&piece);
        }
        write!(self.stream, "{:x}\r\n", piece.len())?;
        self.stream.write_all(&piece)?;
        self.stream.write_all(b"\r\n")
    }

    fn send_head(&mut self, length: &str) -> io::Result<()> {
        self.has_begun = true;
        let Answer { status, kind, .. } = *self;
        let mut head = format!("HTTP/1.1 {status}\r\nContent-Type: {kind}\r\n{length}Connection: close\r\n");
        head.extend(self.fields.iter().map(|(name, value)| format!("{name}: {value}\r\n")));
        head.push_str("\r\n");
        self.stream.write_all(head.as_bytes())
    }

    pub(super) fn finish(mut self) -> io::Result<()> {
        if self.has_begun {
            if !self.body.is_empty() {
                self.send_piece()?;
            }
            if self.has_body && self.takes_chunks {
                self.stream.write_all(b"0\r\n\r\n")?;
            }
        } else {
            self.send_head(&format!("Content-Length: {}\r\n", self.body.len()))?;
            if self.has_body {
                self.stream.write_all(&self.body)?;
            }
        }
        self.stream.end()
    }
}

impl io::Write for Answer<'_> {
    /// Adds to the body, and sends it when it exceeds `PIECE`.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.body.extend_from_slice(bytes);
        if self.body.len() > PIECE {
            self.send_piece()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
