//! Keeps control characters in text away from the terminal. Values, ACL ids, identities and log lines come from clients.
//!
//! Text is escaped where it is written, so a command cannot forget it. zkctl's own styles pass, because until then they hold a
//! random mark in the place of ESC, which no client can know.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;

const ESC: &str = "\x1b";

static MARK: LazyLock<String> = LazyLock::new(|| format!("{ESC}{:016x}", RandomState::new().hash_one(())));

/// Marks the escape sequences in a text as zkctl's own. The text must have no others.
pub(crate) fn own_sequences(text: &str) -> String {
    text.replace(ESC, &MARK)
}

/// The text for a file or a pipe: zkctl's own sequences are restored, and all else is unchanged.
pub(super) fn for_file(text: &str) -> Cow<'_, str> {
    if text.contains(ESC) { text.replace(MARK.as_str(), ESC).into() } else { text.into() }
}

/// The text for a terminal: zkctl's own sequences are restored, and all other control characters are escaped. A line may end with
/// CRLF, as those of ssh do.
pub(crate) fn for_terminal(text: &str) -> String {
    let escaped = |part: &str| escape_control(part.replace("\r\n", "\n").as_bytes());
    text.split(MARK.as_str()).map(escaped).collect::<Vec<_>>().join(ESC)
}

/// Escapes control characters other than line feed and tab, and the characters that reorder a line.
pub(crate) fn escape_control(text: &[u8]) -> String {
    let mut out = String::new();
    for c in String::from_utf8_lossy(text).chars() {
        match c {
            '\n' | '\t' => out.push(c),
            '\0'..='\x1f' => out.extend(c.escape_default()),
            // JSON leaves these unescaped, and stays valid with this form.
            '\x7f'..='\u{9f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
                _ = write!(out, "\\u{:04x}", u32::from(c));
            }
            c => out.push(c),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_cannot_steer_the_terminal() {
        assert_eq!(escape_control(b"a\tb\n\x1b[2J\xc3\xa9"), "a\tb\n\\u{1b}[2J\u{e9}");
    }

    #[test]
    fn only_zkctls_own_styles_reach_the_terminal() {
        let text = format!("{}\x1b[8m\r\u{9b}\u{202e}\r\n", own_sequences("\x1b[1m"));
        assert_eq!(for_terminal(&text), "\x1b[1m\\u{1b}[8m\\r\\u009b\\u202e\n");
        assert_eq!(for_file(&text), "\x1b[1m\x1b[8m\r\u{9b}\u{202e}\r\n");
    }

    #[test]
    fn json_keeps_its_meaning_at_a_terminal() {
        let value = serde_json::json!("\x1b\x7f\u{9b}\r\n\u{2066}");
        assert_eq!(
            serde_json::from_str::<serde_json::Value>(&for_terminal(&value.to_string())).unwrap(),
            value
        );
    }
}
