//! Reads the shell's commands from standard input, in UTF-8 or UTF-16 and with any line ends.
//!
//! Each line is passed on as soon as it is complete, so that a program can drive the shell through a pipe.

use std::io::{self, Read};

use tokio::sync::mpsc;
use zkctl_proto::text::{LineReader, Suspect, suspects};

/// Longest line. A longer one ends the script.
const LINE_BYTES_MAX: usize = 64 << 20;

pub(super) struct Line {
    pub(super) number: usize,
    /// The command, or why it cannot be run.
    pub(super) text: Result<String, String>,
    /// Why the command may not do what it seems to.
    pub(super) warning: Option<String>,
}

/// The lines of standard input. An error is the last item.
pub(super) fn from_stdin() -> mpsc::Receiver<io::Result<Line>> {
    let (lines, received) = mpsc::channel(1);
    std::thread::spawn(move || {
        if let Err(error) = read(io::stdin().lock(), |line| lines.blocking_send(Ok(line)).is_ok()) {
            // Fails only if the shell has ended.
            let _ = lines.blocking_send(Err(error));
        }
    });
    received
}

/// Passes each line to `take`, until that returns false.
fn read(input: impl Read, mut take: impl FnMut(Line) -> bool) -> io::Result<()> {
    let mut lines = LineReader::new(input, LINE_BYTES_MAX);
    for number in 1.. {
        let line = lines.next_line().map_err(|why| io::Error::other(format!("line {number}: {why}")))?;
        if !line.is_some_and(|line| take(decode(line, number))) {
            break;
        }
    }
    Ok(())
}

fn decode(bytes: &[u8], number: usize) -> Line {
    let place = format!("standard input, line {number}");
    let text = String::from_utf8(bytes.into()).map_err(|_| {
        format!("{place}: bytes that are not UTF-8, so the line is skipped; save the script as UTF-8")
    });
    let named =
        |s: Suspect| format!("{place}: column {} has {s}; retype the line if that is not intended", s.column);
    Line { number, warning: text.as_deref().ok().and_then(suspect_in).map(named), text }
}

/// An invisible character, a look-alike of a blank in the command or its first argument, or a word that starts with one of a
/// quote, a dash or a slash. Data may hold any other.
fn suspect_in(line: &str) -> Option<Suspect> {
    if line.is_ascii() {
        return None;
    }
    let chars: Vec<char> = line.chars().collect();
    suspects(line).find(|suspect| {
        let starts_word = suspect.column == 1 || chars[suspect.column - 2].is_whitespace();
        let is_early = || chars[..suspect.column].iter().filter(|c| **c == ' ').count() < 2;
        let is_syntax = |c| starts_word && matches!(c, '"' | '\'' | '-' | '/') || c == ' ' && is_early();
        suspect.looks_like.is_none_or(is_syntax)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(bytes: &[u8]) -> Vec<Line> {
        let mut all = Vec::new();
        let take = |line| {
            all.push(line);
            true
        };
        read(bytes, take).unwrap();
        all
    }

    #[test]
    fn every_encoding_and_line_end_gives_the_same_commands() {
        for end in ["\n", "\r\n", "\r"] {
            let script = format!("\u{feff}set /a 测试，好{end}{end}get /a");
            let utf16 = |order: fn(u16) -> [u8; 2]| script.encode_utf16().flat_map(order).collect();
            for bytes in [script.clone().into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)] {
                let read = lines(&bytes);
                assert!(read.iter().all(|line| line.warning.is_none()));
                let texts: Vec<_> = read.into_iter().map(|line| line.text.unwrap()).collect();
                assert_eq!(texts, ["set /a 测试，好", "", "get /a"]);
            }
        }
    }

    #[test]
    fn pasted_characters_are_named() {
        for (line, named) in [
            ("set /a “x y”", "line 2: column 8 has a typographic quote"),
            ("ls –R /", "line 2: column 4 has a typographic dash"),
            ("create /a\u{3000}data", "line 2: column 10 has "),
            ("get /a\u{200b}", "line 2: column 7 has a zero-width character"),
        ] {
            let read = lines(format!("ls /\n{line}\n").as_bytes());
            assert!(read[1].warning.as_ref().unwrap().contains(named), "{:?}", read[1].warning);
            assert_eq!(read[1].text.as_deref(), Ok(line));
        }
    }

    #[test]
    fn an_endless_line_is_refused() {
        let refusal = read(io::repeat(0), |_| true).unwrap_err();
        assert_eq!(refusal.to_string(), "line 1: the line is longer than 64 MiB");
    }
}
