//! Reads exports, also those that were edited by hand or saved as UTF-16.
//!
//! The whole file is checked before the first znode is handed out. Znodes may come in any order, so their values wait in a
//! temporary file, and only their paths in memory. Errors name the line and never quote a value.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Read, Write as _};
use std::net::IpAddr;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::export::{FORMAT, LINE_BYTES_MAX, is_ambiguous, is_invisible, put_header, put_znode};
use super::spool::{temporary_failure, temporary_file};
use zkctl_client::AclItem;
use zkctl_client::subtree::path::{self, is_below, order, relative};
use zkctl_client::subtree::{Hidden, Mode, Znode, acl_item};
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_proto::config::nearest;
use zkctl_proto::limits;
use zkctl_proto::text::LineReader;

const KEYWORDS: [&str; 8] = ["root", "znode", "unreadable", "mode", "acl", "data", "base64", "end"];
/// The most bytes of one znode's `acl` lines. An ACL is set in one request, which is at most 1 MB by default.
const ACL_BYTES_MAX: usize = 16 << 20;
const TTL_MAX_MS: i64 = (1 << 40) - 1;

const NO_MEMORY: &str = "the value does not fit into memory; check that this is the right file";

/// A znode, with the place of its value in the temporary file.
struct Entry {
    path: String,
    line: usize,
    acl: Arc<[AclItem]>,
    mode: Mode,
    is_unreadable: bool,
    /// Offset and length; `None` for null.
    value: Option<(u64, usize)>,
}

pub(super) struct Export {
    pub(super) top: String,
    /// The lines whose `data` is followed by more than one blank.
    pub(super) indented: Vec<usize>,
    /// By path, the ACLs of the file's znodes above `top`.
    pub(super) ancestor_acls: BTreeMap<String, Arc<[AclItem]>>,
    entries: std::vec::IntoIter<Entry>,
    values: File,
}

impl Export {
    /// Reads and checks a file, which messages call `name`. `top` chooses a part of it.
    pub(super) fn read(input: impl Read, name: &str, top: Option<String>) -> Result<Export, Failure> {
        let values = temporary_file()?;
        let mut parser = Parser::default();
        let mut out = BufWriter::new(&values);
        let malformed =
            |(line, why): (usize, String)| Failure::new(exit::INVALID, format!("{name}, line {line}: {why}"));
        let mut lines = LineReader::new(input, LINE_BYTES_MAX);
        while let Some(line) =
            lines.next_line().map_err(|why| malformed((parser.line + 1, unreadable(&why))))?
        {
            parser.take(line).map_err(malformed)?;
            out.write_all(&parser.values).map_err(temporary_failure)?;
            parser.offset += parser.values.len() as u64;
            parser.values.clear();
        }
        out.into_inner().map_err(|error| temporary_failure(error.into_error()))?;
        let indented = std::mem::take(&mut parser.indented);
        let (root, mut entries) = parser.finish().map_err(malformed)?;
        let top = top.unwrap_or(root.clone());
        let ancestors = entries.iter().filter(|entry| is_below(&entry.path, &top) && !entry.is_unreadable);
        let ancestor_acls = ancestors.map(|entry| (entry.path.clone(), Arc::clone(&entry.acl))).collect();
        entries.retain(|entry| relative(&top, &entry.path).is_some() && relative(&root, &top).is_some());
        Ok(Export { top, indented, ancestor_acls, entries: entries.into_iter(), values })
    }

    pub(super) fn next(&mut self) -> Result<Option<Znode>, Failure> {
        let Some(Entry { path, acl, mode, is_unreadable, value, .. }) = self.entries.next() else {
            return Ok(None);
        };
        let path = relative(&self.top, &path).unwrap_or_default().to_owned();
        let hidden = is_unreadable.then_some(Hidden::Unreadable);
        let mut znode = Znode { path, acl, mode, hidden, ..Znode::default() };
        if let Some((offset, len)) = value {
            self.values.read_exact_at(znode.data.insert(vec![0; len]), offset).map_err(temporary_failure)?;
            znode.stat.data_length = len as i32;
        }
        Ok(Some(znode))
    }
}

/// An export as `zkctl data export` would write it. The fuzzer's entry to reader and writer.
pub fn reformat_export(input: &[u8]) -> Result<String, Failure> {
    let (mut export, mut text) = (Export::read(input, "export", None)?, String::new());
    put_header(&mut text, &export.top);
    while let Some(path) = export.entries.as_slice().first().map(|entry| entry.path.clone()) {
        export.next()?.iter().for_each(|znode| put_znode(&mut text, &path, znode));
    }
    Ok(text + "\nend\n")
}

/// Why a line cannot be read.
fn unreadable(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::OutOfMemory => NO_MEMORY.into(),
        io::ErrorKind::FileTooLarge => {
            format!(
                "{error}; check that this is the right file, or write the value as several `base64` lines"
            )
        }
        _ => error.to_string(),
    }
}

/// A line's number, and what is wrong there.
type Malformed = (usize, String);

/// The lines of the znode that is being read.
#[derive(Default)]
struct Lines {
    acl: Vec<AclItem>,
    acl_bytes: usize,
    text: Option<String>,
    base64: Option<(usize, String)>,
}

#[derive(Default)]
struct Parser {
    line: usize,
    has_version: bool,
    has_ended: bool,
    root: Option<String>,
    entries: Vec<Entry>,
    indented: Vec<usize>,
    /// Belongs to the last entry.
    open: Option<Lines>,
    /// Values that the caller has not taken yet, and the offset of the first.
    values: Vec<u8>,
    offset: u64,
}

impl Parser {
    fn take(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.line += 1;
        let decoded = String::from_utf8_lossy(bytes);
        let line = decoded.trim_start_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        // DOS ends a file with Ctrl-Z.
        if line.is_empty() || line.starts_with('#') || line == "\u{1a}" {
            return Ok(());
        }
        let (keyword, rest) = line.split_once(char::is_whitespace).unwrap_or((line, ""));
        if matches!(keyword, "znode" | "unreadable" | "end") {
            self.close()?;
        }
        let trimmed = rest.trim_matches([' ', '\t']);
        if keyword == "data" && !rest.starts_with(trimmed) && !trimmed.starts_with('"') {
            self.indented.push(self.line);
        }
        // In a line that is valid UTF-8, U+FFFD is part of the value.
        if matches!(decoded, Cow::Owned(_))
            && matches!(keyword, "root" | "znode" | "unreadable" | "acl" | "data")
            && !value(trimmed).is_ok_and(|value| !value.contains(char::REPLACEMENT_CHARACTER))
        {
            return Err((self.line, "it is neither UTF-8 nor UTF-16; save the file as UTF-8".into()));
        }
        self.statement(keyword, trimmed).map_err(|why| (self.line, why))
    }

    fn statement(&mut self, keyword: &str, rest: &str) -> Result<(), String> {
        // Values cannot have comments, and other lines can.
        let words = rest.split('#').next().unwrap_or_default().trim();
        match keyword {
            _ if !self.has_version => self.version(keyword, words),
            _ if self.has_ended => Err("only comments may follow `end`".into()),
            "root" if self.root.is_some() => Err("there is a `root` already".into()),
            "root" => checked_path(rest).map(|root| self.root = Some(root)),
            "end" if words.is_empty() => {
                self.has_ended = true;
                Ok(())
            }
            "end" => Err("`end` takes no value".into()),
            "znode" | "unreadable" => self.begin(checked_path(rest)?, keyword == "unreadable"),
            "mode" | "acl" | "data" | "base64" => self.property(keyword, rest, words),
            _ if ["<<<<<<<", "=======", ">>>>>>>", "|||||||"].contains(&keyword) => {
                Err("this line is a merge conflict marker; resolve the conflict".into())
            }
            _ => Err(match nearest(&keyword.to_lowercase(), KEYWORDS) {
                Some(known) => format!("unknown keyword; did you mean `{known}`?"),
                None => "unknown keyword; each line of a value begins with `data`".into(),
            }),
        }
    }

    fn version(&mut self, keyword: &str, number: &str) -> Result<(), String> {
        self.has_version = true;
        match number.parse::<u32>() {
            Ok(version) if (keyword, version) == FORMAT => Ok(()),
            Ok(version) if keyword == FORMAT.0 && version > FORMAT.1 => {
                Err(format!("the export has version {version}, which needs a later zkctl"))
            }
            _ => Err(format!(
                "this is not a backup, a snapshot or an export; an export begins with `{} {}`",
                FORMAT.0, FORMAT.1
            )),
        }
    }

    fn begin(&mut self, path: String, is_unreadable: bool) -> Result<(), String> {
        let root = self.root.as_ref().ok_or("`root PATH` must come before the first znode")?;
        if relative(root, &path).is_none() {
            return Err(format!("{path} is not below the root {root}"));
        }
        let acl = self.entries.last().map(|last| Arc::clone(&last.acl)).unwrap_or_default();
        self.entries.push(Entry {
            path,
            line: self.line,
            acl,
            mode: Mode::Persistent,
            is_unreadable,
            value: None,
        });
        self.open = (!is_unreadable).then(Lines::default);
        Ok(())
    }

    fn property(&mut self, keyword: &str, rest: &str, words: &str) -> Result<(), String> {
        let (Some(lines), Some(entry)) = (&mut self.open, self.entries.last_mut()) else {
            return Err(format!("`{keyword}` must follow a `znode` line"));
        };
        match (keyword, &mut lines.text, &mut lines.base64) {
            ("mode", ..) if entry.mode != Mode::Persistent => {
                return Err("the znode has a mode already".into());
            }
            ("mode", ..) => entry.mode = mode(words)?,
            ("acl", ..) => {
                lines.acl_bytes += keyword.len() + rest.len();
                if lines.acl_bytes > ACL_BYTES_MAX {
                    return Err(format!(
                        "the ACL is larger than {} MiB; remove entries",
                        ACL_BYTES_MAX >> 20
                    ));
                }
                lines.acl.push(acl_entry(&value(rest)?)?);
            }
            ("data", Some(text), None) => extend(text, &["\n", &value(rest)?])?,
            ("data", text, None) => *text = Some(value(rest)?),
            ("base64", None, base64) => {
                extend(&mut base64.get_or_insert((self.line, String::new())).1, &[words])?
            }
            _ => return Err("a znode can have either `data` or `base64`, but not both".into()),
        }
        Ok(())
    }

    /// Completes the last entry.
    fn close(&mut self) -> Result<(), Malformed> {
        let (Some(lines), Some(entry)) = (self.open.take(), self.entries.last_mut()) else { return Ok(()) };
        if lines.acl.is_empty() {
            let why = format!("{} has no ACL; `acl world:anyone:cdrwa` opens it to everyone", entry.path);
            return Err((entry.line, why));
        }
        if *entry.acl != *lines.acl {
            entry.acl = lines.acl.into();
        }
        let from = self.values.len();
        match (lines.text, lines.base64) {
            (Some(text), _) => self.values.extend_from_slice(text.as_bytes()),
            (_, Some((line, text))) => STANDARD
                .decode_vec(text, &mut self.values)
                .map_err(|_| (line, "the value that begins here is not valid base64".to_owned()))?,
            (None, None) => return Ok(()),
        }
        entry.value = Some((self.offset + from as u64, self.values.len() - from));
        Ok(())
    }

    /// The root, and the entries in tree order.
    fn finish(mut self) -> Result<(String, Vec<Entry>), Malformed> {
        let root = match self.root {
            _ if !self.has_version => return Err((1, "the file is empty".into())),
            _ if !self.has_ended => {
                return Err((
                    self.line,
                    "the last line is not `end`, so the export may be incomplete".into(),
                ));
            }
            Some(root) if !self.entries.is_empty() => root,
            _ => return Err((self.line, "the export has no znode".into())),
        };
        self.entries.sort_by(|a, b| order(&a.path, &b.path));
        let mut ancestors: Vec<&Entry> = Vec::new();
        for entry in &self.entries {
            let Entry { path, line, .. } = entry;
            while ancestors.pop_if(|last| relative(&last.path, path).is_none()).is_some() {}
            let parent = path.rsplit_once('/').map(|(parent, _)| parent).filter(|parent| !parent.is_empty());
            let parent = parent.unwrap_or("/");
            match ancestors.last() {
                Some(last) if last.path == *path => {
                    return Err((*line, format!("{path} is on line {} too", last.line)));
                }
                Some(last) if last.path == parent && !last.is_unreadable => {}
                None if *path == root => {}
                _ => return Err((*line, format!("{path} has no parent: `znode {parent}` is missing"))),
            }
            ancestors.push(entry);
        }
        Ok((root, self.entries))
    }
}

/// Appends to the text of a value. Fails if no server could store the value, or memory runs out.
fn extend(text: &mut String, parts: &[&str]) -> Result<(), String> {
    let more: usize = parts.iter().map(|part| part.len()).sum();
    if text.len() + more > limits::RECORD_BYTES_MAX {
        let mib = limits::RECORD_BYTES_MAX >> 20;
        return Err(format!("the value is larger than {mib} MiB; check that this is the right file"));
    }
    text.try_reserve(more).map_err(|_| NO_MEMORY)?;
    text.extend(parts.iter().copied());
    Ok(())
}

/// The rest of a line: a JSON string, or the text as it stands.
fn value(rest: &str) -> Result<String, String> {
    if rest.starts_with('"') {
        let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
        let text = strings.next().and_then(Result::ok);
        let after = rest.get(strings.byte_offset()..).unwrap_or_default().trim_start();
        let why = "a value that begins with \" must be one JSON string, with \\\" for a quote and \\\\ for a backslash";
        return text.filter(|_| after.is_empty() || after.starts_with('#')).ok_or(why.into());
    }
    if let Some(c) = rest.chars().find(|c| *c != '\t' && is_invisible(*c)) {
        let code = u32::from(c);
        return Err(format!(
            "it has the invisible character U+{code:04X}; remove it, or put the value in double quotes"
        ));
    }
    if is_ambiguous(rest) {
        return Err(
            "put a value in plain double quotes if it begins with another kind of quotation mark or contains a # after a space"
                .into(),
        );
    }
    Ok(rest.into())
}

fn checked_path(rest: &str) -> Result<String, String> {
    let path = value(rest)?;
    path::check(&path).map_err(|why| why.replace(is_invisible, "?")).map(|()| path)
}

fn mode(words: &str) -> Result<Mode, String> {
    let ttl = words.strip_prefix("ttl").and_then(|ms| ms.trim().parse().ok());
    match (words, ttl) {
        ("persistent", _) => Ok(Mode::Persistent),
        ("container", _) => Ok(Mode::Container),
        (_, Some(ms @ 1..=TTL_MAX_MS)) => Ok(Mode::Ttl(ms)),
        _ => Err("the modes are `persistent`, `container` and `ttl MILLISECONDS`".into()),
    }
}

/// Refuses what no server takes. Whether it knows a scheme is left to the server.
fn acl_entry(text: &str) -> Result<AclItem, String> {
    let numbered = text.rsplit_once(':').and_then(|(rest, perms)| Some((rest, perms.parse().ok()?)));
    let item = match numbered {
        Some((rest, perms)) => acl_item(&format!("{rest}:")).map(|item| AclItem { perms, ..item }),
        None => acl_item(text),
    };
    let item =
        item.map_err(|_| "an ACL entry is SCHEME:ID:PERMISSIONS, with the letters c, d, r, w and a")?;
    let ip = item.id.split('/').next().unwrap_or_default();
    // Servers also take IPv4 addresses with leading zeros.
    let is_address =
        || ip.parse::<IpAddr>().is_ok() || ip.split('.').map(|n| n.parse::<u8>().is_ok()).eq([true; 4]);
    match item.scheme.as_str() {
        _ if [",world:", ",ip:", ",digest:", ",sasl:"].iter().any(|next| item.id.contains(next)) => {
            Err("write each ACL entry on an `acl` line of its own".into())
        }
        "world" if item.id != "anyone" => Err("the scheme `world` has only the id `anyone`".into()),
        "digest" if item.id.trim_end_matches(':').matches(':').count() != 1 => {
            Err("the id of a `digest` entry is USER:HASH".into())
        }
        "ip" if !is_address() => Err("the id of an `ip` entry is an address, with or without /BITS".into()),
        "auth" | "" => Err("name an identity, such as digest:USER:HASH or sasl:USER".into()),
        _ => Ok(item),
    }
}

#[cfg(test)]
mod tests {
    use super::super::export::{put_header, put_znode};
    use super::*;
    use proptest::prelude::*;

    /// Version 1 must be read like this by every later release.
    const SAMPLE: &str = "\
zkctl-export 1
root /app

znode /app
  mode container
  acl digest:alice:aGFzaA==:cdrwa
  acl world:anyone:r

znode /app/a
  acl ip:10.0.0.0/8:
  data {\"caf\u{e9}\": 1}
  data \" two # lines\"

znode \"/app/b \"
  mode ttl 5000
  acl world:anyone:63
  base64 AP8=

znode /app/c
  acl world:anyone:cdrwa
  data \"\"

unreadable /app/d

end
";

    fn read(bytes: &[u8]) -> Result<Vec<Znode>, String> {
        let mut export = Export::read(bytes, "f", None).map_err(|failure| failure.what.clone())?;
        Ok(std::iter::from_fn(|| export.next().unwrap()).collect())
    }

    fn written(znodes: &[Znode]) -> String {
        let mut text = String::new();
        put_header(&mut text, "/app");
        znodes.iter().for_each(|znode| put_znode(&mut text, &path::absolute("/app", &znode.path), znode));
        text + "\nend\n"
    }

    #[test]
    fn version_1_is_read_however_it_was_saved() {
        let znodes = read(SAMPLE.as_bytes()).unwrap();
        let values: Vec<Option<&[u8]>> = znodes.iter().map(|znode| znode.data.as_deref()).collect();
        assert_eq!(
            values,
            [None, Some("{\"caf\u{e9}\": 1}\n two # lines".as_bytes()), Some(b"\0\xff"), Some(b""), None]
        );
        let text = written(&znodes);
        assert!(text.lines().filter(|line| !line.starts_with('#')).eq(SAMPLE.lines()), "{text}");
        let windows = format!("\u{feff}{}", SAMPLE.replace('\n', "\r\n"));
        let moved = "znode /app/c\n  acl world:anyone:cdrwa\n  data \"\"\n";
        for saved in [
            windows.clone().into_bytes(),
            windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            ("\u{feff}# \u{a0a}\n".repeat(20_000) + SAMPLE)
                .encode_utf16()
                .flat_map(u16::to_be_bytes)
                .collect(),
            SAMPLE.replace('\n', "\r").into_bytes(),
            SAMPLE.replace('\n', " \t\n").replace("  ", "\t").trim_end().into(),
            SAMPLE.replace(moved, "").replace("root /app\n", &format!("root /app\n{moved}")).into_bytes(),
            [b"# caf\xe9\n", SAMPLE.as_bytes()].concat(),
        ] {
            assert_eq!(written(&read(&saved).unwrap()), text);
        }
    }

    #[test]
    fn a_malformed_export_is_refused_with_its_line() {
        for (from, to, why) in [
            ("export 1", "export 2", "1: the export has version 2"),
            ("zkctl-export 1\n", "", "1: this is not a backup, a snapshot or an export"),
            ("root /app\n", "", "3: `root PATH` must come"),
            ("container", "ephemeral", "5: the modes are"),
            ("alice:aGFzaA==", "alice", "6: the id of a `digest` entry"),
            ("anyone:r\n", "anyone:rx\n", "7: an ACL entry is"),
            ("anyone:r\n", "anyone:r,ip:::1:r\n", "7: write each ACL entry"),
            ("znode /app/a", "znode /apple", "9: /apple is not below the root"),
            ("znode /app/a", "znode /app/x/y", "9: /app/x/y has no parent"),
            ("znode /app/a", "znode /app/a/", "9: Path must not end"),
            ("znode /app/a", "znode /app/c", "19: /app/c is on line 9 too"),
            ("  acl ip:10.0.0.0/8:\n", "", "9: /app/a has no ACL"),
            ("10.0.0.0/8", "localhost", "10: the id of an `ip` entry"),
            ("1}", "1} # one", "11: put a value in plain double quotes"),
            ("1}", "1}\u{a0}", "11: it has the invisible character U+00A0"),
            ("lines\"", "lines", "12: a value that begins with"),
            ("data \" two", "date \" two", "12: unknown keyword; did you mean `data`?"),
            ("AP8=", "AP8", "17: the value that begins here"),
            ("AP8=", "AP8=\n  data x", "18: a znode can have either"),
            ("unreadable", "<<<<<<<", "23: this line is a merge conflict marker"),
            ("\nend\n", "", "23: the last line is not `end`"),
            ("\nend\n", "\nend\nend\n", "26: only comments may follow"),
        ] {
            let said = read(SAMPLE.replacen(from, to, 1).as_bytes()).map(|_| ()).unwrap_err();
            assert!(said.starts_with(&format!("f, line {why}")), "{to}: {said}");
        }
        let latin1: Vec<u8> = SAMPLE.chars().map(|c| c as u8).collect();
        assert!(read(&latin1).map(|_| ()).unwrap_err().starts_with("f, line 11: it is neither UTF-8"));
        let unmarked: Vec<u8> = SAMPLE.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert!(read(&unmarked).map(drop).unwrap_err().contains("UTF-16 without a byte order mark"));
    }

    #[test]
    fn a_value_may_have_the_characters_that_stand_for_invalid_bytes() {
        let znodes = read(SAMPLE.replace('\u{e9}', "\u{fffd}\u{f780}").as_bytes()).unwrap();
        assert!(znodes[1].data.as_ref().unwrap().starts_with("{\"caf\u{fffd}\u{f780}".as_bytes()));
    }

    #[test]
    fn a_line_without_end_is_refused_at_its_limit() {
        let start = b"zkctl-export 1\nroot /a\nznode /a\ndata ";
        let mut input = start.chain(io::repeat(b'x')).take(2 * LINE_BYTES_MAX as u64);
        let said = Export::read(&mut input, "f", None).map(drop).unwrap_err().what.clone();
        assert!(said.starts_with("f, line 4: the line is longer than 128 MiB"), "{said}");
        assert!(input.limit() > LINE_BYTES_MAX as u64 / 2);
    }

    #[test]
    fn an_acl_without_end_is_refused_at_its_limit() {
        let line = format!("acl sasl:{}:r\n", "x".repeat(1 << 20));
        let said = read(format!("zkctl-export 1\nroot /a\nznode /a\n{}end\n", line.repeat(17)).as_bytes());
        assert!(said.map(drop).unwrap_err().starts_with("f, line 19: the ACL is larger than 16 MiB"));
    }

    proptest! {
        #[test]
        fn any_text_is_read_back(text in "(\\PC|[ \"'#\\\\\t\r\n\u{a0}\u{feff}\u{2028}\u{f780}\u{fffd}]){0,12}") {
            let acl = [AclItem { perms: 1, scheme: "sasl".into(), id: text.clone() }].into();
            let znodes = [Znode { data: Some(text.into_bytes()), acl, ..Znode::default() }];
            let back = read(written(&znodes).as_bytes()).unwrap();
            prop_assert_eq!((&back[0].data, &back[0].acl), (&znodes[0].data, &znodes[0].acl));
        }
    }
}
