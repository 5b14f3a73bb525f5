//! The commands that undo a write which looks like a script's mistake: an empty variable or an empty file.
//!
//! Scripts may rely on these writes, so none is refused.

use std::fmt::Display;

use super::session::Session;
use crate::cli::commands::prelude::*;
use zkctl_client::Stat;
use zkctl_ops::features::data::save_value;

/// Prints the command that undoes a write, also with `--quiet`. `arguments` lack the flags that name the ensemble.
pub(super) fn print_undo(session: &Session, arguments: &[&str]) {
    let words =
        ["zkctl"].iter().chain(arguments).copied().chain(session.selection.iter().map(String::as_str));
    err(&undo_text(session.has_credentials, words));
}

/// The text with the command that brings back a deleted znode. `None` without an inventory, which `recover` needs.
pub(super) fn recovery(cli: &Invocation, flags: &ClientFlags, path: &str) -> Option<String> {
    let inventory = cli.inventory_file().filter(|_| flags.server.is_none())?;
    Some(undo_text(flags.has_credentials(), ["zkctl", "recover", path, "-i", &inventory]))
}

fn undo_text<'a>(has_credentials: bool, words: impl IntoIterator<Item = &'a str>) -> String {
    let flags = if has_credentials { ", with the same flags for authentication and TLS" } else { "" };
    format!("To undo it, run{flags}:\n  {}\n", shell_words::join(words))
}

/// A value that is about to be overwritten. `recover --to-time` could bring it back too, but needs an inventory, and would also
/// revert the znode's children.
pub(super) struct FormerValue {
    version: i32,
    /// `None` for an empty value.
    file: Option<PathBuf>,
}

impl FormerValue {
    /// `None` if the znode does not exist, or with a warning if its value cannot be saved.
    pub(super) async fn save(cli: &Invocation, session: &Session, path: &str) -> Option<FormerValue> {
        let unsaved = |why: &dyn Display| cli.warn(&format!("the value of {path} could not be saved: {why}"));
        session.client.exists(path).await.ok()??;
        let (value, stat) = session.client.get(path).await.inspect_err(|why| unsaved(why)).ok()?;
        let file = (!value.is_empty()).then(|| save_value(&value)).transpose();
        Some(FormerValue { version: stat.version, file: file.inspect_err(|why| unsaved(why)).ok()? })
    }

    /// `written` is the result of the write. The command fails if the znode is changed again, so it discards no later write.
    pub(super) fn print_undo(&self, cli: &Invocation, session: &Session, path: &str, written: &Stat) {
        if written.version != self.version.wrapping_add(1) {
            return cli
                .warn(&format!("another client has just changed {path}, and that value was not saved"));
        }
        let file = self.file.as_ref().map(|file| file.to_string_lossy());
        let value = file.as_ref().map_or_else(|| vec![""], |file| vec!["--file", file]);
        let version = written.version.to_string();
        print_undo(session, &[&["set", path], &value[..], &["--if-version", &version]].concat());
    }
}
