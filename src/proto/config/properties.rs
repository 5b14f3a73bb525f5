//! Parses Java's properties files, like `java.util.Properties.load`, but with line numbers.
//!
//! If a key occurs more than once, the last entry holds; the earlier ones are kept so that callers can report them.
//! Deliberately absent: what a key means.

use super::error::Problem;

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

/// Decodes a configuration file as UTF-8, or as Latin-1 if it is not valid UTF-8. Java reads properties as Latin-1.
pub fn text_of(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).unwrap_or_else(|e| e.into_bytes().into_iter().map(char::from).collect())
}

impl Properties {
    /// Parses `text`. The only possible error is an incomplete `\u` escape.
    pub fn parse(file: &str, text: &str) -> Result<Properties, Problem> {
        let mut out = Properties::default();
        for (line, logical) in logical_lines(text) {
            let (key, value) = split(&logical);
            let entry = Entry {
                key: unescape(key).map_err(|e| malformed(file, line, e))?.trim().to_owned(),
                value: unescape(value).map_err(|e| malformed(file, line, e))?.trim().to_owned(),
                line,
            };
            if let Some(at) = out.entries.iter().position(|e| e.key == entry.key) {
                let lost = out.entries.remove(at);
                out.replaced.push((lost, line));
            }
            out.entries.push(entry);
        }
        Ok(out)
    }

    pub fn get(&self, key: &str) -> Option<&Entry> {
        self.entries.iter().find(|e| e.key == key)
    }
}

/// The text of a properties file without the entries whose keys `drops` names. Everything else stays as it is.
pub fn without(text: &str, drops: impl Fn(&str) -> bool) -> String {
    let mut out = String::new();
    let (mut is_dropped, mut goes_on) = (false, false);
    for natural in text.split_inclusive('\n') {
        let line = natural.trim_end_matches(['\r', '\n']).trim_start_matches(is_blank);
        let is_entry = goes_on || !line.starts_with(['#', '!']);
        if !goes_on {
            is_dropped = is_entry && unescape(split(line).0).is_ok_and(|key| drops(key.trim()));
        }
        goes_on = is_entry && continues(line);
        if !is_dropped {
            out.push_str(natural);
        }
    }
    out
}

fn malformed(file: &str, line: usize, escape: String) -> Problem {
    Problem::in_file(file, format!("`{escape}` is no \\u escape")).at(line).fix(
        "four hexadecimal digits follow \\u; a literal backslash is written twice, and paths take forward slashes",
    )
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\u{c}')
}

/// Whether the line continues on the next one: it ends with an odd number of backslashes.
fn continues(line: &str) -> bool {
    line.chars().rev().take_while(|c| *c == '\\').count() % 2 == 1
}

/// Joins continued lines, and drops comments and empty lines. Returns each line with the number of its first part.
fn logical_lines(text: &str) -> Vec<(usize, String)> {
    let unified = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut out = Vec::new();
    let mut open: Option<(usize, String)> = None;
    for (number, natural) in unified.split('\n').enumerate() {
        let natural = natural.trim_start_matches(is_blank);
        if open.is_none() && (natural.is_empty() || natural.starts_with(['#', '!'])) {
            continue;
        }
        let (line, mut logical) = open.take().unwrap_or((number + 1, String::new()));
        if continues(natural) {
            logical.push_str(&natural[..natural.len() - 1]);
            open = Some((line, logical));
        } else {
            logical.push_str(natural);
            out.push((line, logical));
        }
    }
    out.extend(open);
    out.retain(|(_, logical)| !logical.is_empty());
    out
}

/// Splits a line into key and value at the first `=`, `:` or blank that is not escaped.
fn split(line: &str) -> (&str, &str) {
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
