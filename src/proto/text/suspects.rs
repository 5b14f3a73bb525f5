//! Finds characters that cannot be seen or that look like ASCII, as web pages and word processors produce them.

use std::fmt;

use super::raw_byte;

/// An invisible or look-alike character, or a byte that is not UTF-8.
///
/// Displays as a noun phrase, such as `a no-break space (U+00A0)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Suspect {
    /// Counted from 1.
    pub line: usize,
    /// In characters, counted from 1.
    pub column: usize,
    pub character: char,
    /// The character that a reader sees. `None` if it is invisible or unknown.
    pub looks_like: Option<char>,
    name: &'static str,
}

impl Suspect {
    /// Whether it shows as a space, or not at all.
    pub(crate) fn is_blank(&self) -> bool {
        matches!(self.looks_like, None | Some(' '))
    }
}

impl fmt::Display for Suspect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match raw_byte(self.character) {
            Some(_) => f.write_str(self.name),
            None => write!(f, "{} (U+{:04X})", self.name, u32::from(self.character)),
        }
    }
}

/// The suspect characters of `text`, in order. Letters of other scripts count only next to an ASCII letter.
pub fn suspects(text: &str) -> impl Iterator<Item = Suspect> + '_ {
    text.split('\n').zip(1..).flat_map(|(content, line)| {
        content.char_indices().zip(1..).filter_map(move |((at, character), column)| {
            let (name, looks_like) = classify(character).or_else(|| {
                let latin = latin_twin(character)?;
                let is_letter = |c: char| c.is_ascii_alphabetic();
                let (before, after) = (&content[..at], &content[at + character.len_utf8()..]);
                (before.ends_with(is_letter) || after.starts_with(is_letter))
                    .then_some(("a Cyrillic or Greek letter", Some(latin)))
            })?;
            Some(Suspect { line, column, character, looks_like, name })
        })
    })
}

/// `text` as it looks: without invisible characters, and with ASCII for look-alike spaces and punctuation.
/// Letters of other scripts and bytes that are not UTF-8 stay.
pub fn as_meant(text: &str) -> String {
    text.chars().filter_map(visible).collect()
}

/// What [`as_meant`] makes of one character; `None` if it is invisible.
pub(crate) fn visible(c: char) -> Option<char> {
    classify(c).filter(|_| raw_byte(c).is_none()).map_or(Some(c), |(_, looks_like)| looks_like)
}

fn classify(c: char) -> Option<(&'static str, Option<char>)> {
    Some(match c {
        ' '..='~' | '\t' | '\n' | '\r' => return None,
        '\u{a0}' | '\u{2007}' | '\u{202f}' => ("a no-break space", Some(' ')),
        '\u{3000}' => ("an ideographic space", Some(' ')),
        '\u{1680}' | '\u{2000}'..='\u{200a}' | '\u{205f}' => ("a typographic space", Some(' ')),
        '\u{85}' | '\u{2028}' | '\u{2029}' => ("a Unicode line separator", Some(' ')),
        '\u{b}' | '\u{c}' => ("a control character", Some(' ')),
        '\u{feff}' => ("a byte order mark", None),
        '\u{ad}' => ("a soft hyphen", None),
        '\u{180e}' | '\u{200b}'..='\u{200d}' | '\u{2060}'..='\u{2064}' => ("a zero-width character", None),
        '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' => {
            ("a text direction mark", None)
        }
        '\u{2018}'..='\u{201b}' | '\u{2032}' => ("a typographic quote", Some('\'')),
        '\u{201c}'..='\u{201f}' | '\u{2033}' => ("a typographic quote", Some('"')),
        '\u{2010}'..='\u{2015}' | '\u{2212}' => ("a typographic dash", Some('-')),
        '\u{3002}' => ("an ideographic full stop", Some('.')),
        '\u{ff01}'..='\u{ff5e}' => ("a full-width character", char::from_u32(u32::from(c) - 0xfee0)),
        _ if c.is_control() => ("a control character", None),
        _ if raw_byte(c).is_some() => ("a byte that is not UTF-8", None),
        _ => return None,
    })
}

/// The Latin letter that a Cyrillic or Greek letter cannot be told from.
fn latin_twin(c: char) -> Option<char> {
    const FOREIGN: &str = "аеорсухіјѕАВЕКМНОРСТХοΑΒΕΖΗΙΚΜΝΟΡΤΥΧ";
    const LATIN: &str = "aeopcyxijsABEKMHOPCTXoABEZHIKMNOPTYX";
    if c.is_ascii() {
        return None;
    }
    FOREIGN.chars().zip(LATIN.chars()).find(|(foreign, _)| *foreign == c).map(|(_, latin)| latin)
}
