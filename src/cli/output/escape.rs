//! Keeps control characters in text away from the terminal. Values, ACL ids, identities and log lines come from clients.
//!
//! Text is escaped where it is written, so a command cannot forget it. zkctl's own styles pass, because until then they hold a
//! random mark in the place of ESC, which no client can know.

use std::borrow::Cow;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::LazyLock;

use zkctl_proto::text::{LAYOUT, escape_control};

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
    let escaped = |part: &str| escape_control(&part.replace("\r\n", "\n"), LAYOUT);
    text.split(MARK.as_str()).map(escaped).collect::<Vec<_>>().join(ESC)
}

#[cfg(test)]
mod tests {
    use super::*;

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
