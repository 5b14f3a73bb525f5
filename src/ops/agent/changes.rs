//! Reads the most recent znode changes from a node's txn log.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use super::protocol::NodeSpec;
pub use zkctl_web_assets::changes::Change;
use zkctl_web_assets::changes::last;

/// The last `count` changes, oldest first.
pub(super) fn read(node: &NodeSpec, count: usize) -> Result<Vec<Change>, String> {
    let dir = Path::new(&node.txlog).join("version-2");
    let failed = |e: io::Error| format!("{}: {e}", dir.display());
    let names = fs::read_dir(&dir).map_err(failed)?;
    let names: Vec<String> =
        names.flatten().filter_map(|entry| entry.file_name().into_string().ok()).collect();
    last(&names, count, |name| File::open(dir.join(name))).map_err(failed)
}
