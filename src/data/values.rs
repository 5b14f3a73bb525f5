//! `--values`: shows how a value changes.

use std::fmt::Write as _;
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use similar::TextDiff;

use super::export::{as_text, is_invisible};
use super::progress::counted;

/// After this time a diff is no longer the shortest one.
const DIFF_TIMEOUT: Duration = Duration::from_secs(1);

/// A unified diff of two texts, or size and hash of each value if one is binary. Empty if they are equal; `None` is null.
pub fn value_diff(old: Option<&[u8]>, new: Option<&[u8]>) -> String {
    if old == new {
        return String::new();
    }
    let [a, b] = [old, new].map(|value| as_text(value.unwrap_or_default()));
    let Some((a, b)) = a.zip(b).filter(|(a, b)| a != b) else {
        let line = |(sign, value): (char, Option<&[u8]>)| {
            let (size, hash) = (counted(value?.len() as u64, "byte"), hex::encode(Sha256::digest(value?)));
            Some(format!("{sign}({size}, SHA-256 {hash})\n"))
        };
        return [('-', old), ('+', new)].into_iter().filter_map(line).collect();
    };
    // With a line end after both, one that only one of them has shows as an empty line.
    let [a, b] = [a, b].map(|text| if text.is_empty() { String::new() } else { visible(text) + "\n" });
    TextDiff::configure().timeout(DIFF_TIMEOUT).diff_lines(&a, &b).unified_diff().to_string()
}

/// Escapes what a terminal would hide or obey.
fn visible(text: &str) -> String {
    text.chars().fold(String::new(), |mut out, c| {
        match is_invisible(c) && !"\t\n".contains(c) {
            true => _ = write!(out, "{}", c.escape_default()),
            false => out.push(c),
        }
        out
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_differ_by_line_and_other_values_by_hash() {
        let empty = "+(0 bytes, SHA-256 e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855)\n";
        let zero = "-(1 byte, SHA-256 6e340b9cffb37a989ca544e6bb780a2c78901d3fb33738768511a30617afa01d)\n";
        for (old, new, diff) in [
            (Some("a\nb"), Some("a\nc"), "@@ -1,2 +1,2 @@\n a\n-b\n+c\n"),
            (Some("a"), Some("a\r\n"), "@@ -1 +1,2 @@\n-a\n+a\\r\n+\n"),
            (None, Some("a\u{9b}"), "@@ -0,0 +1 @@\n+a\\u{9b}\n"),
            (Some("a"), Some("a"), ""),
            (None, Some(""), empty),
            (Some("\0"), Some(""), &[zero, empty].concat()),
        ] {
            assert_eq!(value_diff(old.map(str::as_bytes), new.map(str::as_bytes)), diff);
        }
    }
}
