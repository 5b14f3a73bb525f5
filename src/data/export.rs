//! Writes exports. docs/reference/formats.md describes the format.

use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::progress::counted;
use super::source::{Source, is_ephemeral};
use zkctl_client::subtree::{Mode, Znode, acl_letters};
use zkctl_ops::base::durable::{self, Access, PendingFile};
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::base::{git_ignore, planted};
use zkctl_ops::features::Context;
use zkctl_proto::text::as_meant;
use zkctl_proto::wire::acl::perms;

/// The first word of an export, and the version that follows it.
pub(super) const FORMAT: (&str, u32) = ("zkctl-export", 1);
/// The bytes on one `base64` line: 76 characters.
const BASE64_LINE_BYTES: usize = 57;

/// The longest line of an export that is read, in bytes. It is 128 times the default `jute.maxbuffer`.
pub(super) const LINE_BYTES_MAX: usize = 128 << 20;

const HEADER: &str = "\
# Paths, values and ACLs of a ZooKeeper subtree, without ephemerals. `zkctl data import` writes them back.
# An export of a running ensemble is no single moment: clients may have changed znodes while they were read.
# Container and TTL modes survive only from files (backups, snapshots, data directories, the past).
";

/// Whether a character cannot be seen for what it is. A value that has one is quoted.
pub(super) fn is_invisible(c: char) -> bool {
    if c.is_ascii() {
        return c.is_ascii_control();
    }
    c.is_control()
        || c.is_whitespace()
        || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
        || as_meant(c.encode_utf8(&mut [0; 4])).is_empty()
}

/// Whether a value without quotes would be ambiguous: its author may have meant other quotes, or a comment.
pub(super) fn is_ambiguous(text: &str) -> bool {
    text.starts_with(['\'', '\u{201c}', '\u{201d}', '\u{201e}', '\u{2018}', '\u{2019}'])
        || text.contains(" #")
}

/// A value as text, unless it is binary.
pub(super) fn as_text(value: &[u8]) -> Option<&str> {
    let is_binary = |text: &str| text.contains(|c: char| c.is_ascii_control() && !"\t\r\n".contains(c));
    std::str::from_utf8(value).ok().filter(|text| !is_binary(text))
}

/// Appends a line with a keyword and a value, which is a JSON string unless it can stand as it is.
fn put(out: &mut String, keyword: &str, value: &str) {
    out.extend([keyword, " "]);
    let is_plain = !value.is_empty()
        && !value.starts_with(['"', ' '])
        && !value.ends_with(' ')
        && !is_ambiguous(value)
        && !value.contains(is_invisible);
    if is_plain {
        return out.extend([value, "\n"]);
    }
    for c in serde_json::Value::from(value).to_string().chars() {
        match is_invisible(c) {
            true => c.encode_utf16(&mut [0; 2]).iter().for_each(|unit| _ = write!(out, "\\u{unit:04x}")),
            false => out.push(c),
        }
    }
    out.push('\n');
}

pub(super) fn put_header(out: &mut String, top: &str) {
    let _ = write!(out, "{} {}\n{HEADER}", FORMAT.0, FORMAT.1);
    put(out, "root", top);
}

pub(super) fn put_znode(out: &mut String, path: &str, znode: &Znode) {
    out.push('\n');
    if znode.hidden.is_some() {
        return put(out, "unreadable", path);
    }
    put(out, "znode", path);
    match znode.mode {
        Mode::Container => out.push_str("  mode container\n"),
        Mode::Ttl(ms) => _ = writeln!(out, "  mode ttl {ms}"),
        Mode::Persistent | Mode::Ephemeral => {}
    }
    for item in znode.acl.iter() {
        let has_letters = item.perms & !perms::ALL == 0;
        let perms = if has_letters { acl_letters(item.perms) } else { item.perms.to_string() };
        put(out, "  acl", &format!("{}:{}:{perms}", item.scheme, item.id));
    }
    let Some(data) = &znode.data else { return };
    // Escapes make a line up to three times as long.
    let fits = |text: &&str| text.split('\n').all(|line| line.len() <= LINE_BYTES_MAX / 8);
    match as_text(data).filter(fits) {
        Some(text) => text.split('\n').for_each(|line| put(out, "  data", line)),
        None => {
            data.chunks(BASE64_LINE_BYTES).for_each(|chunk| put(out, "  base64", &STANDARD.encode(chunk)))
        }
    }
}

/// Whether a znode's value is not for everyone, or its ACL has the hash of a password.
fn is_protected(znode: &Znode) -> bool {
    let is_public = znode.acl.iter().any(|item| item.scheme == "world" && item.perms & perms::READ != 0);
    !is_public || znode.acl.iter().any(|item| item.scheme == "digest")
}

/// Writes a subtree to `out`, which messages call `name`. Returns the number of znodes.
pub async fn export(
    context: &Context,
    source: &mut Source,
    out: impl Write,
    name: &str,
) -> Result<u64, Failure> {
    let failed = |error: io::Error| Failure::new(exit::FAILED, format!("writing to {name}: {error}"));
    let mut out = BufWriter::with_capacity(1 << 16, out);
    let (mut text, mut znodes, mut ephemerals) = (String::new(), 0, 0);
    put_header(&mut text, &source.top);
    while let Some(znode) = source.next().await? {
        if source.is_system(&znode) {
            source.skip_below(&znode);
        } else if is_ephemeral(&znode) {
            ephemerals += 1;
        } else {
            znodes += u64::from(source.is_visible(&znode)?);
            source.has_protected |= znode.hidden.is_none() && is_protected(&znode);
            put_znode(&mut text, &source.path(&znode), &znode);
            out.write_all(text.as_bytes()).map_err(failed)?;
            text.clear();
        }
    }
    source.end();
    if !text.is_empty() {
        return Err(Failure::new(
            exit::FAILED,
            format!("{} is ephemeral, and exports do not include ephemeral znodes", source.top),
        ));
    }
    out.write_all(b"\nend\n").and_then(|()| out.flush()).map_err(failed)?;
    if ephemerals > 0 {
        context.note(format!("note: left out {}", counted(ephemerals, "ephemeral")));
    }
    Ok(znodes)
}

/// Writes a subtree to a file of mode 0600, which gets its name when it is complete.
pub async fn export_to(context: &Context, source: &mut Source, file: &Path) -> Result<u64, Failure> {
    let name = file.display().to_string();
    let failed = |error: io::Error| Failure::new(exit::FAILED, format!("writing to {name}: {error}"));
    planted::refuse_redirection(file).map_err(failed)?;
    // A device or a pipe must not be replaced.
    if file.exists() && !file.is_file() {
        return export(context, source, File::options().write(true).open(file).map_err(failed)?, &name).await;
    }
    let pending = PendingFile::new(&durable::followed(file), Access::PRIVATE).map_err(failed)?;
    let znodes = export(context, source, pending.file(), &name).await?;
    pending.replace().map_err(failed)?;
    // Exports of open subtrees are meant to be kept in git.
    let warning = source.has_protected.then(|| git_ignore::warning(file, "protected znodes")).flatten();
    warning.into_iter().for_each(|text| context.warning(text));
    Ok(znodes)
}
