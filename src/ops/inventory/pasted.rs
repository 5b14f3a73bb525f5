//! Finds invisible and look-alike characters, and bytes that are not UTF-8, outside the comments of an inventory.

use std::ops::Range;

use zkctl_proto::text::{Suspect, raw_byte, suspects};

/// Lines that are reported. Text from a web page has such characters in every line.
const LINES_MAX: usize = 5;

/// The first suspect character of a line.
pub(super) struct Pasted {
    pub(super) span: Range<usize>,
    pub(super) message: String,
    pub(super) help: String,
    /// Whether it is a byte that is not UTF-8, so that the value cannot be known.
    pub(super) is_undecoded: bool,
}

pub(super) fn find(text: &str) -> Vec<Pasted> {
    // Most files have nothing to search for.
    if text.is_ascii() && !text.bytes().any(|byte| matches!(byte, 0..=8 | 11 | 12 | 14..=31 | 127)) {
        return Vec::new();
    }
    let mut found = Vec::new();
    let mut start = 0;
    for line in text.split_inclusive('\n') {
        found.extend(in_line(line).map(|(at, suspect)| (start + at, suspect)));
        start += line.len();
    }
    found.sort_by_key(|(_, suspect)| raw_byte(suspect.character).is_none());
    let more = found.len().saturating_sub(LINES_MAX);
    let mut shown: Vec<Pasted> = found.into_iter().take(LINES_MAX).map(describe).collect();
    if let Some(last) = shown.last_mut().filter(|_| more > 0) {
        last.help += &format!("; more lines with such characters: {more}");
    }
    shown
}

fn describe((at, suspect): (usize, Suspect)) -> Pasted {
    let is_undecoded = raw_byte(suspect.character).is_some();
    let help = match suspect.looks_like {
        _ if is_undecoded => "save the file as UTF-8; only comments may be in another encoding".to_owned(),
        None => "delete it".to_owned(),
        Some(' ') => "replace it with an ordinary space".to_owned(),
        Some(meant) => {
            format!("type `{meant}` instead; if the character belongs to a value, quote the value")
        }
    };
    Pasted {
        span: at..at + suspect.character.len_utf8(),
        message: format!("this is {suspect}"),
        help,
        is_undecoded,
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Region {
    Plain,
    Quoted(char),
    Comment,
}

fn in_line(line: &str) -> Option<(usize, Suspect)> {
    let mut candidates = suspects(line).peekable();
    candidates.peek()?;
    let (mut region, mut last) = (Region::Plain, ' ');
    for ((at, c), column) in line.char_indices().zip(1..) {
        if let Some(suspect) = candidates.next_if(|suspect| suspect.column == column) {
            let counts = match region {
                Region::Plain => true,
                // What can be seen in quotes is meant.
                Region::Quoted(_) => suspect.looks_like.is_none_or(|meant| meant == ' '),
                // YAML refuses these, or ends the comment at them.
                Region::Comment => c.is_control() || matches!(c, '\u{2028}' | '\u{2029}'),
            };
            if counts {
                return Some((at, suspect));
            }
        }
        region = match (region, c) {
            (Region::Plain, '#') if last.is_whitespace() => Region::Comment,
            (Region::Plain, '"' | '\'') if last.is_whitespace() || "[{,:'".contains(last) => {
                Region::Quoted(c)
            }
            (Region::Quoted(quote), _) if c == quote && (quote, last) != ('"', '\\') => Region::Plain,
            _ => region,
        };
        last = c;
    }
    None
}
