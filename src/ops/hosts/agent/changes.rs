//! Reads the most recent znode changes from a node's txn log.

use std::fs::File;
use std::io;
use std::path::Path;

use super::protocol::NodeSpec;
use crate::base::support::names_in;
pub use zkctl_reports::changes::Change;
use zkctl_reports::changes::last;

/// The last `count` changes, oldest first.
pub(super) fn read(node: &NodeSpec, count: usize) -> Result<Vec<Change>, String> {
    let dir = Path::new(&node.txlog).join("version-2");
    let failed = |e: io::Error| format!("{}: {e}", dir.display());
    let names = names_in(&dir).map_err(failed)?;
    last(&names, count, |name| File::open(dir.join(name))).map_err(failed)
}
