//! Converts between a file's bytes and its characters without loss. A byte order mark selects UTF-16; all else is UTF-8.

use std::io;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, X_USER_DEFINED};

use super::invalid;

/// Fails for a file that begins like an encoding which is not read.
pub(crate) fn refuse_wide(start: &[u8]) -> io::Result<()> {
    match start {
        [1..=0xff, 0, ..] | [0, 1..=0xff, ..] | [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, ..] => {
            Err(invalid("has NUL bytes, like UTF-16 without a byte order mark or UTF-32; save it as UTF-8"))
        }
        _ => Ok(()),
    }
}

/// The encoding of a file, and its bytes after the byte order mark.
fn split_bom(file: &[u8]) -> (&'static Encoding, &[u8]) {
    let (encoding, bom_len) = Encoding::for_bom(file).unwrap_or((UTF_8, 0));
    (encoding, &file[bom_len..])
}

pub fn is_utf16(file: &[u8]) -> bool {
    split_bom(file).0 != UTF_8
}

/// The characters of a file, without the byte order mark. `None` if the file is not valid in its encoding.
pub(crate) fn decode(file: &[u8]) -> Option<String> {
    let (encoding, body) = split_bom(file);
    encoding.decode_without_bom_handling_and_without_replacement(body).map(String::from)
}

/// The characters of a file that is only partly UTF-8. In each other line, every byte outside ASCII becomes a placeholder:
/// parts of a line in GBK can be valid UTF-8 by chance, even for a line separator.
pub(super) fn decode_with_placeholders(file: &[u8]) -> String {
    let lines = split_bom(file).1.split_inclusive(|byte| matches!(byte, b'\n' | b'\r'));
    lines
        .map(|line| match std::str::from_utf8(line) {
            Ok(valid) if !has_raw_bytes(valid) => valid.into(),
            _ => X_USER_DEFINED.decode_without_bom_handling(line).0,
        })
        .collect()
}

/// Encodes `text` like `file`, and with the same byte order mark. encoding_rs cannot write UTF-16.
pub(crate) fn encode_like(file: &[u8], text: &str) -> Vec<u8> {
    let (encoding, body) = split_bom(file);
    let mut bytes = file[..file.len() - body.len()].to_vec();
    if encoding == UTF_16LE {
        bytes.extend(text.encode_utf16().flat_map(u16::to_le_bytes));
    } else if encoding == UTF_16BE {
        bytes.extend(text.encode_utf16().flat_map(u16::to_be_bytes));
    } else if std::str::from_utf8(body).is_ok() {
        bytes.extend(text.bytes());
    } else {
        bytes.extend(with_raw_bytes(text));
    }
    bytes
}

/// The byte that `c` stands for, if `c` is the placeholder for a byte that is not UTF-8.
pub fn raw_byte(c: char) -> Option<u8> {
    matches!(c, '\u{f780}'..='\u{f7ff}').then_some(c as u8)
}

pub fn has_raw_bytes(text: &str) -> bool {
    text.contains(|c| raw_byte(c).is_some())
}

/// `text` in UTF-8, with each placeholder turned back into its byte.
pub fn with_raw_bytes(text: &str) -> Vec<u8> {
    text.chars()
        .flat_map(|c| raw_byte(c).map_or_else(|| c.to_string().into_bytes(), |byte| vec![byte]))
        .collect()
}

/// `text` with the bytes that are not UTF-8 read as Latin-1, as Java reads zoo.cfg.
pub fn latin1(text: &str) -> String {
    text.chars().map(|c| raw_byte(c).map_or(c, char::from)).collect()
}
