//! Reads the shell's commands from standard input, in any encoding and with any line ends.
//!
//! Each line is passed on as soon as it is complete, so that a program can drive the shell through a pipe.

use std::io::{self, BufRead, Read as _};

use tokio::sync::mpsc;
use zkctl_proto::text::{Encoding, Kind, Suspect, suspects};

/// Longest line. A longer one ends the script.
const LINE_BYTES_MAX: usize = 64 << 20;

pub(super) struct Line {
    pub(super) number: usize,
    pub(super) text: String,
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
fn read(mut input: impl BufRead, take: impl FnMut(Line) -> bool) -> io::Result<()> {
    let is_utf16 = loop {
        match input.fill_buf() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            start => break Encoding::detect(start?).0 != Encoding::Utf8,
        }
    };
    if is_utf16 {
        read_utf8(Kind::Other.read(input)?.as_str().as_bytes(), take)
    } else {
        read_utf8(input, take)
    }
}

fn read_utf8(mut input: impl BufRead, mut take: impl FnMut(Line) -> bool) -> io::Result<()> {
    let mut number = 0;
    loop {
        let mut bytes = Vec::new();
        match input.by_ref().take(LINE_BYTES_MAX as u64 + 1).read_until(b'\n', &mut bytes)? {
            0 => return Ok(()),
            1..=LINE_BYTES_MAX => {}
            _ => {
                let mib = LINE_BYTES_MAX >> 20;
                return Err(io::Error::other(format!("line {} is longer than {mib} MiB", number + 1)));
            }
        }
        let bytes = bytes.strip_suffix(b"\n").unwrap_or(&bytes);
        for line in bytes.strip_suffix(b"\r").unwrap_or(bytes).split(|byte| *byte == b'\r') {
            number += 1;
            if !take(decode(line, number)) {
                return Ok(());
            }
        }
    }
}

fn decode(bytes: &[u8], number: usize) -> Line {
    // Scripts that were joined have a byte order mark in the middle, too.
    let bytes = bytes.strip_prefix(Encoding::Utf8.bom()).unwrap_or(bytes);
    let (text, problem) = match std::str::from_utf8(bytes) {
        Ok(text) => {
            let named =
                |s: Suspect| format!("column {} has {s}; retype the line if that is not intended", s.column);
            (text.to_owned(), suspect_in(text).map(named))
        }
        Err(_) => {
            let problem = "bytes that are not UTF-8 become U+FFFD, as in zkCli.sh; save the script as UTF-8";
            (String::from_utf8_lossy(bytes).into_owned(), Some(problem.into()))
        }
    };
    Line { number, text, warning: problem.map(|problem| format!("standard input, line {number}: {problem}")) }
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
        for encoding in [Encoding::Utf8, Encoding::Utf16Le, Encoding::Utf16Be] {
            for (bom, end) in [("", "\n"), ("\u{feff}", "\r\n"), ("", "\r")] {
                let read = lines(&encoding.encode(&format!("{bom}set /a 测试，好{end}{end}get /a")));
                assert!(read.iter().all(|line| line.warning.is_none()));
                assert_eq!(
                    read.iter().map(|line| &line.text).collect::<Vec<_>>(),
                    ["set /a 测试，好", "", "get /a"]
                );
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
            assert_eq!(read[1].text, line);
        }
    }

    #[test]
    fn an_endless_line_is_refused() {
        let refusal = read(io::BufReader::new(io::repeat(0)), |_| true).unwrap_err();
        assert_eq!(refusal.to_string(), "line 1 is longer than 64 MiB");
    }
}
