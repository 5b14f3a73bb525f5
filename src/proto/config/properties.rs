//! Parses Java's properties files, like `java.util.Properties.load`, but with line numbers.
//!
//! If a key occurs more than once, the last entry holds; the earlier ones are kept so that callers can report them.
//! Deliberately absent: what a key means.

use std::collections::BTreeMap;

use encoding_rs::mem::decode_latin1;

use super::error::Problem;
use crate::text::{as_meant, encoding, has_private_key, is_utf16, natural_lines};

/// Largest number of entries in a file. A file with more is refused.
const ENTRIES_MAX: usize = 10_000;
/// Largest size of an entry with its continuation lines. A file with a longer one is refused.
const ENTRY_BYTES_MAX: usize = 64 << 10;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The key, without escapes and surrounding blanks.
    pub key: String,
    /// The value, without escapes and surrounding blanks.
    pub value: String,
    /// Number of the entry's first line, counted from 1.
    pub line: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Properties {
    /// In the order of their lines, each key once.
    pub entries: Vec<Entry>,
    /// Entries that a later entry with the same key replaced, each with the line number of that later entry.
    pub replaced: Vec<(Entry, usize)>,
}

/// Decodes a configuration file: as UTF-16 if it has that byte order mark, else as UTF-8, else as Latin-1, in which Java reads
/// properties.
///
/// Line ends stay. So does the byte order mark of UTF-8, which Java takes for a part of the first key.
pub fn text_of(bytes: Vec<u8>) -> String {
    let body = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
    let mark = if body.len() < bytes.len() { "\u{feff}" } else { "" };
    [mark, &encoding::decode(&bytes).unwrap_or_else(|| decode_latin1(body).into())].concat()
}

/// The inverse of [`text_of`]: encodes `text`, an edit of the file `old`, as that file is encoded.
pub fn bytes_like(old: &[u8], text: &str) -> Vec<u8> {
    if is_utf16(old) && encoding::decode(old).is_some() {
        return encoding::encode_like(old, text);
    }
    if std::str::from_utf8(old).is_ok() {
        return text.into();
    }
    let (mark, rest) = text.split_at(text.len() - text.trim_start_matches('\u{feff}').len());
    let mut bytes = Vec::from(mark);
    for unit in rest.encode_utf16() {
        match u8::try_from(unit) {
            Ok(byte) => bytes.push(byte),
            Err(_) => bytes.extend(format!("\\u{unit:04x}").bytes()),
        }
    }
    bytes
}

impl Properties {
    /// Parses `text`. Fails for an incomplete `\u` escape, and for too many or too long entries.
    pub fn parse(file: &str, text: &str) -> Result<Properties, Problem> {
        let entries =
            logical_lines(file, text)?.iter().map(|line| line.entry(file)).collect::<Result<_, _>>()?;
        Ok(Properties::of(entries))
    }

    pub(super) fn of(all: Vec<Entry>) -> Properties {
        let mut latest: BTreeMap<String, Entry> = BTreeMap::new();
        let mut replaced = Vec::new();
        for entry in all {
            let line = entry.line;
            replaced.extend(latest.insert(entry.key.clone(), entry).map(|lost| (lost, line)));
        }
        let mut entries: Vec<Entry> = latest.into_values().collect();
        entries.sort_by_key(|entry| entry.line);
        Properties { entries, replaced }
    }

    pub fn get(&self, key: &str) -> Option<&Entry> {
        self.entries.iter().find(|e| e.key == key)
    }

    /// The line number of each key.
    pub(super) fn lines(&self) -> BTreeMap<String, usize> {
        self.entries.iter().map(|entry| (entry.key.clone(), entry.line)).collect()
    }
}

/// The text of a properties file without the entries whose keys `drops` names, or look like those. Everything else stays
/// as it is.
pub fn without(text: &str, drops: impl Fn(&str) -> bool) -> String {
    let mut out = String::new();
    let (mut raw, mut joined) = (String::new(), String::new());
    let mut lines = natural_lines(text).peekable();
    while let Some(natural) = lines.next() {
        let line = content(natural);
        let is_comment = joined.is_empty() && line.starts_with(['#', '!']);
        let goes_on = !is_comment && continues(line);
        raw.push_str(natural);
        joined.push_str(&line[..line.len() - usize::from(goes_on)]);
        if goes_on && lines.peek().is_some() {
            continue;
        }
        if is_comment || !intended_key(&joined).is_some_and(|key| drops(&key)) {
            out.push_str(&raw);
        }
        raw.clear();
        joined.clear();
    }
    out
}

/// The key that Java reads from a joined line. If that key is empty, or has invisible or look-alike characters, the key that a
/// reader of the line sees.
fn intended_key(line: &str) -> Option<String> {
    let key_of = |line: &str| Some(java_trim(&unescape(split(line).0).ok()?).to_owned());
    let is_plain = |key: &String| !key.is_empty() && as_meant(key) == *key;
    key_of(line).filter(is_plain).or_else(|| key_of(as_meant(line).trim_start()))
}

/// The line of an entry, with its continuation lines.
pub(super) struct Line<'a> {
    /// Counted from 1.
    pub(super) number: usize,
    /// As in the file.
    pub(super) raw: &'a str,
    /// Joined, without indentation and line ends.
    pub(super) text: String,
}

impl Line<'_> {
    pub(super) fn entry(&self, file: &str) -> Result<Entry, Problem> {
        let (key, value) = split(&self.text);
        self.entry_of(file, key, value)
    }

    /// An entry at this line, from a key and a value that still have their escapes.
    pub(super) fn entry_of(&self, file: &str, key: &str, value: &str) -> Result<Entry, Problem> {
        let key = java_trim(&unescape(key).map_err(|e| malformed(file, self.number, e))?).to_owned();
        let shown = |escape| if super::is_secret(&key) { "\\u...".into() } else { escape };
        let value = unescape(value).map_err(|e| malformed(file, self.number, shown(e)))?;
        Ok(Entry { value: java_trim(&value).to_owned(), key, line: self.number })
    }
}

/// Java's `String.trim`, which knows no Unicode spaces.
pub(super) fn java_trim(text: &str) -> &str {
    text.trim_matches(|c| c <= ' ')
}

fn malformed(file: &str, line: usize, escape: String) -> Problem {
    Problem::in_file(file, format!("`{escape}` is not a valid \\u escape")).at(line).fix(
        "\\u must be followed by four hexadecimal digits; double each literal backslash, and use forward slashes in paths",
    )
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\u{c}')
}

/// Whether the line continues on the next one: it ends with an odd number of backslashes.
fn continues(line: &str) -> bool {
    line.chars().rev().take_while(|c| *c == '\\').count() % 2 == 1
}

/// A line without its indentation and its end.
fn content(natural: &str) -> &str {
    natural.trim_end_matches(['\r', '\n']).trim_start_matches(is_blank)
}

fn is_base64(line: &str) -> bool {
    line.trim_end().trim_end_matches('=').bytes().all(|b| b.is_ascii_alphanumeric() || b"+/".contains(&b))
}

/// Joins continued lines, and drops comments and empty lines. It also drops the lines of a private key, which Java takes
/// for unknown settings without a value: a warning would quote them.
pub(super) fn logical_lines<'a>(file: &str, text: &'a str) -> Result<Vec<Line<'a>>, Problem> {
    let too_much =
        |line, reason: String| Problem::in_file(file, reason).at(line).fix("check that it is the right file");
    let mut out = Vec::new();
    let (mut joined, mut first, mut start, mut end) = (String::new(), 1, 0, 0);
    let mut is_in_key = false;
    for (natural, number) in natural_lines(text).zip(1..) {
        if joined.is_empty() {
            (first, start) = (number, end);
        }
        end += natural.len();
        let line = content(natural);
        is_in_key = (is_in_key || has_private_key(line)) && !line.contains("-----END");
        if joined.is_empty() && (line.starts_with(['#', '!']) || (is_in_key && is_base64(line))) {
            continue;
        }
        let goes_on = continues(line);
        joined.push_str(&line[..line.len() - usize::from(goes_on)]);
        if joined.len() > ENTRY_BYTES_MAX {
            return Err(too_much(first, format!("the line is longer than {} KiB", ENTRY_BYTES_MAX >> 10)));
        }
        if !joined.is_empty() && (!goes_on || end == text.len()) {
            out.push(Line { number: first, raw: &text[start..end], text: std::mem::take(&mut joined) });
        }
        if out.len() > ENTRIES_MAX {
            return Err(too_much(first, format!("the file has more than {ENTRIES_MAX} settings")));
        }
    }
    Ok(out)
}

/// Splits a line into key and value at the first `=`, `:` or blank that is not escaped.
pub(super) fn split(line: &str) -> (&str, &str) {
    let mut escaped = false;
    let mut end = line.len();
    for (at, c) in line.char_indices() {
        if !escaped && (c == '=' || c == ':' || is_blank(c)) {
            end = at;
            break;
        }
        escaped = c == '\\' && !escaped;
    }
    let rest = line[end..].trim_start_matches(is_blank);
    let rest = rest.strip_prefix(['=', ':']).unwrap_or(rest);
    (&line[..end], rest.trim_start_matches(is_blank))
}

fn unescape(text: &str) -> Result<String, String> {
    if !text.contains('\\') {
        return Ok(text.to_owned());
    }
    // UTF-16 units, since \u escapes may come as surrogate pairs.
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        let resolved = match c {
            '\\' => match chars.next() {
                None => break,
                Some('t') => '\t',
                Some('n') => '\n',
                Some('r') => '\r',
                Some('f') => '\u{c}',
                Some('u') => {
                    let digits: String = chars.by_ref().take(4).collect();
                    let valid = digits.len() == 4 && digits.bytes().all(|b| b.is_ascii_hexdigit());
                    let unit = u16::from_str_radix(&digits, 16).ok().filter(|_| valid);
                    units.push(unit.ok_or_else(|| format!("\\u{digits}"))?);
                    continue;
                }
                Some(other) => other,
            },
            other => other,
        };
        units.extend_from_slice(resolved.encode_utf16(&mut [0; 2]));
    }
    Ok(String::from_utf16_lossy(&units))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(text: &str) -> Vec<(String, String, usize)> {
        let parsed = Properties::parse("zoo.cfg", text).unwrap();
        parsed.entries.into_iter().map(|e| (e.key, e.value, e.line)).collect()
    }

    fn one(text: &str) -> (String, String) {
        let mut all = pairs(text);
        assert_eq!(all.len(), 1, "{all:?}");
        let (key, value, _) = all.remove(0);
        (key, value)
    }

    #[test]
    fn entries_are_removed_with_all_their_lines() {
        let text = "# server.1 is old\\\r\nserver.1=a:1:\\\n  2\n  a = b\n\nserver.2 c:1:2";
        assert_eq!(without(text, |key| key.starts_with("server.")), "# server.1 is old\\\r\n  a = b\n\n");
    }

    #[test]
    fn an_entry_is_removed_however_its_key_is_spelled() {
        let lines = [
            "pass\\\n  word=x",
            "\\\npassword=x",
            "\\\u{b}password=x",
            "\u{feff}password=x",
            "password\u{ff1d}x",
        ];
        for line in lines {
            let text = format!("{line}\na=b\n");
            assert_eq!(without(&text, |key| key == "password"), "a=b\n", "{line:?}");
            assert_eq!(without(&text, |key| key != "password"), format!("{line}\n"), "{line:?}");
        }
    }

    #[test]
    fn every_separator() {
        for text in ["a=b", "a:b", "a b", "a = b", "a : b", "a\tb", "  a=b", "a=b  ", "a\u{c}=\tb"] {
            assert_eq!(one(text), ("a".into(), "b".into()), "{text:?}");
        }
        assert_eq!(one("a"), ("a".into(), String::new()));
        assert_eq!(one("a="), ("a".into(), String::new()));
        assert_eq!(one("a==b"), ("a".into(), "=b".into()));
        assert_eq!(one("server.3:h:1:2:observer"), ("server.3".into(), "h:1:2:observer".into()));
    }

    #[test]
    fn comments_continuations_and_line_ends() {
        let text = "# one\r\n! two\r\n\r\na = b\\\r\n   c\\\n# not a comment\rd=e\\\\\nf=\\#g # h";
        assert_eq!(
            pairs(text),
            [
                ("a".into(), "bc# not a comment".into(), 4),
                ("d".into(), "e\\".into(), 7),
                ("f".into(), "#g # h".into(), 8)
            ]
        );
    }

    #[test]
    fn escapes() {
        assert_eq!(one(r"a\ b\=c=\t\u0041\:\ud83d\ude00"), ("a b=c".into(), "A:\u{1f600}".into()));
        assert_eq!(one(r"a=C:\data"), ("a".into(), "C:data".into()));
        let error = Properties::parse("zoo.cfg", "ok=1\ndataDir=C:\\users\\zk").unwrap_err();
        assert_eq!((error.line, error.file.as_str()), (Some(2), "zoo.cfg"));
        assert!(error.to_string().contains("\\users"), "{error}");
    }

    #[test]
    fn the_last_of_a_key_wins_and_the_loser_is_kept() {
        let parsed = Properties::parse("f", "a=1\nb=2\na=3").unwrap();
        assert_eq!(parsed.get("a").map(|e| (e.value.as_str(), e.line)), Some(("3", 3)));
        assert_eq!(parsed.replaced.len(), 1);
        assert_eq!((parsed.replaced[0].0.line, parsed.replaced[0].1), (1, 3));
    }

    proptest::proptest! {
        #[test]
        fn any_text_is_read_or_refused(text in "[a-z=:\\\\# \n\tu0-9!]{0,80}") {
            let _ = Properties::parse("f", &text);
        }

        #[test]
        fn plain_pairs_survive(key in "[a-zA-Z0-9.]{1,20}", value in "[a-zA-Z0-9/;:.,]{0,30}") {
            let parsed = Properties::parse("f", &format!("{key}={value}")).unwrap();
            proptest::prop_assert_eq!(&parsed.entries[0].key, &key);
            proptest::prop_assert_eq!(&parsed.entries[0].value, &value);
        }
    }
}
