//! Reads the text files that users write, whatever editor saved them, and writes edits back in the same form.
//!
//! A [`Text`] has no byte order mark and ends its lines with `\n`. Bytes that are not UTF-8 (a comment in GBK or Latin-1)
//! become private-use placeholders, which [`Text::rewrite`] turns back. A parser must refuse them in a value.
//! Error messages are predicates without the file's name (`is larger than ...`) and never quote its content.

pub(crate) mod encoding;
mod escape;
mod kind;
mod lines;
mod suspects;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::io;

pub use encoding::{has_raw_bytes, is_utf16, latin1, raw_byte, with_raw_bytes};
pub use escape::{LAYOUT, escape_control};
pub use kind::Kind;
pub use lines::LineReader;
pub(crate) use suspects::visible;
pub use suspects::{Suspect, as_meant, suspects};

/// Whether `text` holds the first line of a private key in PEM. No message may quote such a text.
pub fn has_private_key(text: &str) -> bool {
    text.split("-----BEGIN")
        .skip(1)
        .any(|rest| rest.split('-').next().is_some_and(|label| label.ends_with("PRIVATE KEY")))
}

/// A decoded file, with what is needed to write it back. It has no `Debug`, because it may hold secrets.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Text {
    text: String,
    file: Vec<u8>,
    /// Whether `text` has placeholders for bytes that are not UTF-8.
    is_malformed: bool,
}

/// The lines of `text`, each with its end: LF, CRLF or CR.
pub(crate) fn natural_lines(mut text: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let end = text.find(['\r', '\n']).map(|at| at + if text[at..].starts_with("\r\n") { 2 } else { 1 });
        let line;
        (line, text) = text.split_at(end.unwrap_or(text.len()));
        Some(line).filter(|line| !line.is_empty())
    })
}

impl Text {
    /// Decodes a whole file. Fails for UTF-32, and for UTF-16 that is corrupt or lacks its byte order mark.
    pub fn decode(bytes: &[u8]) -> io::Result<Text> {
        encoding::refuse_wide(bytes)?;
        let (decoded, is_malformed) = match encoding::decode(bytes) {
            Some(decoded) => (decoded, false),
            None if is_utf16(bytes) => {
                return Err(invalid("starts as UTF-16, but is not UTF-16 throughout; save it as UTF-8"));
            }
            None => (encoding::decode_with_placeholders(bytes), true),
        };
        let text = decoded.replace("\r\n", "\n").replace('\r', "\n");
        Ok(Text { text, file: bytes.to_vec(), is_malformed })
    }

    pub fn as_str(&self) -> &str {
        &self.text
    }

    pub fn into_string(self) -> String {
        self.text
    }

    /// The text of a file that has no comments, so that every byte must be valid.
    pub fn as_value(&self) -> io::Result<&str> {
        match self.is_malformed {
            true => Err(invalid("is neither UTF-8 nor UTF-16; save it as UTF-8")),
            false => Ok(&self.text),
        }
    }

    /// The file's bytes after [`Text::as_str`] was changed to `edited`.
    ///
    /// Unchanged lines keep their bytes. New and changed lines get the file's encoding and its most frequent line end.
    pub fn rewrite(&self, edited: &str) -> Vec<u8> {
        let old: Vec<&str> = self.text.split_inclusive('\n').collect();
        let new: Vec<&str> = edited.split_inclusive('\n').collect();
        let head = old.iter().zip(&new).take_while(|(a, b)| a == b).count();
        let tail = old[head..].iter().rev().zip(new[head..].iter().rev()).take_while(|(a, b)| a == b).count();
        let mut between: BTreeMap<&str, VecDeque<usize>> = BTreeMap::new();
        for (at, line) in old.iter().enumerate().take(old.len() - tail).skip(head) {
            between.entry(*line).or_default().push_back(at);
        }
        let original =
            encoding::decode(&self.file).unwrap_or_else(|| encoding::decode_with_placeholders(&self.file));
        let line_ends: Vec<&str> =
            natural_lines(&original).filter_map(|line| Some(&line[line.find(['\r', '\n'])?..])).collect();
        let count = |end: &&str| line_ends.iter().filter(|e| *e == end).count();
        let usual = ["\r", "\r\n", "\n"].into_iter().max_by_key(count).unwrap_or("\n");
        let mut out = String::with_capacity(edited.len());
        for (at, line) in new.iter().enumerate() {
            let origin = match new.len() - at {
                _ if at < head => Some(at),
                left if left <= tail => Some(old.len() - left),
                _ => between.get_mut(line).and_then(VecDeque::pop_front),
            };
            let end = origin.and_then(|at| line_ends.get(at)).unwrap_or(&usual);
            match line.strip_suffix('\n') {
                Some(content) => out.extend([content, end]),
                None => out.push_str(line),
            }
        }
        encoding::encode_like(&self.file, &out)
    }

    /// The line of a secret or password file, with its spaces. Blank lines around it are dropped.
    /// A file of blank lines gives an empty string.
    pub fn one_line(&self) -> io::Result<&str> {
        let mut lines =
            self.as_value()?.split('\n').zip(1..).filter(|(line, _)| !as_meant(line).trim().is_empty());
        match (lines.next(), lines.next()) {
            (None, _) => Ok(""),
            (Some(_), Some((_, number))) => {
                Err(invalid(&format!("must be one line, but line {number} also contains text")))
            }
            (Some((line, _)), None) => Ok(line),
        }
    }
}

fn invalid(message: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}
