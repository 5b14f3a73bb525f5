//! Escapes the characters with which a client's text could steer a terminal, or forge a line of output.

use std::fmt::Write as _;

/// The control characters that a text of several lines keeps.
pub const LAYOUT: &[char] = &['\n', '\t'];

/// Escapes control characters other than `kept`, and the characters that break or reorder a line.
pub fn escape_control(text: &str, kept: &[char]) -> String {
    let mut out = String::new();
    for c in text.chars() {
        match c {
            '\0'..='\x1f' if !kept.contains(&c) => out.extend(c.escape_default()),
            // JSON leaves these unescaped, and stays valid with this form.
            '\x7f'..='\u{9f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
                _ = write!(out, "\\u{:04x}", u32::from(c));
            }
            c => out.push(c),
        }
    }
    out
}
