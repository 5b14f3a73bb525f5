//! Reads a server's configuration files as the server does.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use zkctl_proto::config::{Draft, text_of};
use zkctl_proto::text::Kind;

/// The text of a zoo.cfg, a dynamic configuration file or a myid file, in any encoding.
pub fn read_config(path: impl AsRef<Path>) -> io::Result<String> {
    Kind::ZooCfg.read_bytes(File::open(path)?).map(text_of)
}

/// The text of a zoo.cfg on this host, and its draft with the paths that a server here would use.
pub fn read_draft(path: &Path, defines: &[(String, String)]) -> io::Result<(String, Draft)> {
    let bytes = Kind::ZooCfg.read_bytes(File::open(path)?)?;
    let text = text_of(bytes.clone());
    let mut draft = Draft::read(&path.display().to_string(), &text, defines);
    // If a path is ambiguous, it stays as it looks, and the server refuses to start.
    let _ = draft.find_paths(&bytes, fs::read_dir);
    Ok((text, draft))
}
