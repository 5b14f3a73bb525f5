//! Reads a properties file whose lines may look like something else than Java makes of them, and warns of each such line.
//!
//! A file with which Apache ZooKeeper starts must give the same values here, or a mixed ensemble would disagree on its
//! members. Any other file is read as it looks.

use std::collections::BTreeMap;
use std::fmt;

use super::defaults::KNOWN;
use super::error::Problem;
use super::keys::is_secret;
use super::members::is_membership_key;
use super::properties::{Entry, Line, Properties, logical_lines, split};
use crate::text::encoding::refuse_wide;
use crate::text::{Suspect, as_meant, has_private_key, suspects, visible};

/// The entries of a file, and where they differ from how the file looks.
#[derive(Clone, Default)]
pub(super) struct Reading {
    pub(super) properties: Properties,
    /// Whether Apache ZooKeeper does not start with the file because of its characters.
    pub(super) as_it_looks: bool,
    /// Entries whose key is not the one that shows: their line number, and the key that shows.
    pub(super) ignored: BTreeMap<usize, String>,
    /// About invisible and look-alike characters.
    pub(super) warnings: Vec<Problem>,
    /// About values that hold a comment, quotes or the like.
    pub(super) remarks: Vec<Problem>,
}

/// Reads `text` as Apache ZooKeeper does if `can_start` accepts the result, and as it looks otherwise.
pub(super) fn read(file: &str, text: &str, can_start: impl Fn(&Reading) -> bool) -> Result<Reading, Problem> {
    let lines = logical_lines(file, text)?;
    let as_apache = read_lines(file, &lines, false);
    if !lines.iter().any(has_suspects) || as_apache.as_ref().is_ok_and(can_start) {
        return as_apache;
    }
    refuse_wide(text.as_bytes()).map_err(|why| Problem::in_file(file, why.to_string()))?;
    read_lines(file, &lines, true)
}

fn has_suspects(line: &Line<'_>) -> bool {
    !line.text.bytes().all(|byte| matches!(byte, b' '..=b'~')) && suspects(&line.text).next().is_some()
}

fn read_lines(file: &str, lines: &[Line<'_>], as_it_looks: bool) -> Result<Reading, Problem> {
    let mut reading = Reading { as_it_looks, ..Reading::default() };
    let mut entries = Vec::new();
    for line in lines {
        let java = line.entry(file);
        if !has_suspects(line) {
            let entry = java?;
            reading.remarks.extend(remark(file, line, &entry));
            entries.push(entry);
            continue;
        }
        let seen = seen_entry(file, line)?;
        let key = seen.as_ref().map_or("", |seen| &seen.key).to_owned();
        let is_same_key = java.as_ref().is_ok_and(|java| java.key == key && seen.is_some());
        let is_same = java.as_ref().is_ok_and(|java| Some(java) == seen.as_ref());
        let takes_seen = as_it_looks || key.starts_with("zkctl.") || (is_same_key && opens_file(&key));
        let effect = match (is_same, takes_seen, is_same_key) {
            (false, true, true) if !as_it_looks => ", which Apache ZooKeeper treats as part of the value",
            (false, true, _) => {
                "; zkctl reads the line as it appears in an editor, but Apache ZooKeeper does not"
            }
            (false, false, false) => ", so both zkctl and Apache ZooKeeper ignore the line",
            _ => ", which both zkctl and Apache ZooKeeper treat as part of the value",
        };
        // Typographic punctuation in a path or password may be meant.
        let counts = |suspect: &Suspect| suspect.is_blank() || !(is_same_key && is_verbatim(&key));
        let suspect = suspects(line.raw).find(counts).filter(|_| as_it_looks || seen.is_some());
        reading.warnings.extend(suspect.map(|suspect| warning(file, line, &key, &suspect, effect)));
        if !takes_seen && !is_same_key {
            reading.ignored.insert(line.number, key);
        }
        let entry = if takes_seen { seen } else { Some(java?) };
        reading.remarks.extend(
            entry.as_ref().filter(|_| suspect.is_none() && is_same_key).and_then(|e| remark(file, line, e)),
        );
        entries.extend(entry);
    }
    reading.properties = Properties::of(entries);
    Ok(reading)
}

/// The entry that a reader sees in `line`; `None` if it looks empty or like a comment.
fn seen_entry(file: &str, line: &Line<'_>) -> Result<Option<Entry>, Problem> {
    let whole = as_meant(&line.text);
    let seen = whole.trim_start();
    if seen.is_empty() || seen.starts_with(['#', '!']) {
        return Ok(None);
    }
    let (key, value) = split(seen);
    let mut letters: Vec<char> = key.chars().collect();
    for twin in suspects(key) {
        letters[twin.column - 1] = twin.looks_like.unwrap_or(twin.character);
    }
    let key = String::from_iter(letters);
    if !is_verbatim(&key) {
        return line.entry_of(file, &key, value).map(Some);
    }
    let before_value = whole.chars().count() - value.chars().count();
    let last = line.text.char_indices().filter(|(_, c)| visible(*c).is_some()).take(before_value).last();
    let start = last.map_or(0, |(at, c)| at + c.len_utf8());
    line.entry_of(file, &key, line.text[start..].trim()).map(Some)
}

fn warning(file: &str, line: &Line<'_>, key: &str, suspect: &Suspect, effect: &str) -> Problem {
    let (name, fix) = match suspect.character {
        '\u{feff}' => ("a byte order mark (BOM)".into(), "save the file as UTF-8 without BOM"),
        _ => (suspect.to_string(), "retype the line"),
    };
    let problem = Problem::in_file(file, format!("column {} has {name}{effect}", suspect.column));
    let key = Some(key.to_owned()).filter(|key| !key.is_empty());
    Problem { key, ..problem.at(line.number + suspect.line - 1).fix(fix) }
}

fn names_file(key: &str) -> bool {
    ["Dir", "File", "Files", "Path", ".location", ".login.config"].iter().any(|end| key.ends_with(end))
}

/// Whether the value is needed to open a file. It loses Unicode spaces around it, with which no file would open.
fn opens_file(key: &str) -> bool {
    names_file(key) || key.ends_with("Store.password")
}

/// Whether the value may hold any character.
fn is_verbatim(key: &str) -> bool {
    names_file(key) || is_secret(key)
}

/// The reason and the fix for a value that cannot be used because a comment follows it.
pub(super) fn trailing_comment(key: &str, value: &str) -> Option<(String, String)> {
    let at = value.find(['#', '!']).into_iter().chain(value.find(" //")).min()?;
    Some((
        format!("`{value}` is not a valid value: a comment cannot follow a value on the same line"),
        format!("put the comment on a line of its own and write {key}={}", value[..at].trim()),
    ))
}

/// A warning for a value that is read as Java reads it, and probably not as it was meant.
fn remark(file: &str, line: &Line<'_>, entry: &Entry) -> Option<Problem> {
    let (key, written) = (entry.key.as_str(), split(&line.text).1.trim_end());
    let is_hidden = is_secret(key) || has_private_key(&line.text);
    let shown = fmt::from_fn(|f| match is_hidden {
        true => f.write_str("the value"),
        false => write!(f, "`{}`", printable(&entry.value)),
    });
    let what = if names_file(key) { "a path" } else { "one value" };
    let follows_blank =
        |mark: &&str| written.match_indices(*mark).any(|(at, _)| written[..at].ends_with([' ', '\t']));
    let is_quoted =
        |quote: &char| written.len() > 1 && written.starts_with(*quote) && written.ends_with(*quote);
    let (reason, fix) = if let Some(next) = swallowed_key(line) {
        (
            format!(
                "the line ends with a backslash, so the following line, which sets {next}, becomes part of this value"
            ),
            "remove the backslash",
        )
    } else if let Some(mark) = ["#", "//"].into_iter().find(follows_blank).filter(|_| !is_membership_key(key))
    {
        (
            format!("{shown} is read as {what}, including `{mark}` and the text after it"),
            "if this is a comment, put it on a line of its own",
        )
    } else if has_lost_backslash(written) {
        let reason = match is_hidden {
            true => "a backslash in the value starts an escape sequence".into(),
            false => format!("is read as {shown}, since a backslash starts an escape sequence"),
        };
        (reason, "double each literal backslash, and use forward slashes in paths")
    } else if ['"', '\''].iter().any(is_quoted) {
        ("the quotes are part of the value".into(), "remove them")
    } else if names_file(key)
        && (written.starts_with('~') || (written.contains('$') && !key.starts_with("java.")))
    {
        (format!("{shown} is taken literally: `~` and variables are not expanded"), "write the full path")
    } else if !written.is_ascii() && !key.starts_with("zkctl.") && !names_file(key) {
        let reason = "has a character outside ASCII, which Apache ZooKeeper reads as Latin-1";
        (
            reason.into(),
            "write the character as a \\uXXXX escape, so that zkctl and Apache ZooKeeper read the same value",
        )
    } else {
        return None;
    };
    Some(Problem::in_file(file, reason).at(line.number).key(key).fix(fix))
}

fn printable(value: &str) -> String {
    let name = |c: char| match c {
        '\t' => "<tab>".into(),
        c if c.is_control() => format!("<U+{:04X}>", u32::from(c)),
        c => c.to_string(),
    };
    value.chars().map(name).collect()
}

/// Whether a backslash stands before a letter or digit, as in a Windows path. `\u` is an escape that is meant.
fn has_lost_backslash(written: &str) -> bool {
    let mut chars = written.chars();
    while chars.any(|c| c == '\\') {
        if chars.next().is_some_and(|next| next.is_alphanumeric() && next != 'u') {
            return true;
        }
    }
    false
}

/// The key of a continuation line that looks like a setting of its own.
fn swallowed_key<'a>(line: &Line<'a>) -> Option<&'a str> {
    let mut keys = line.raw.lines().skip(1).filter_map(|next| Some(next.split_once('=')?.0.trim()));
    keys.find(|key| KNOWN.contains(key) || key.starts_with("server."))
}
