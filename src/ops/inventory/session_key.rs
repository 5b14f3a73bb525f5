//! The settings of the key from which servers derive session passwords.

use std::path::Path;

use super::edited::edited;
use super::{Inventory, Node, set_config};
use crate::base::failure::Failure;

/// The secret from which passwords are derived.
pub const KEY: &str = "zkctl.session.key";
/// A file on the server's host that holds the secret.
pub const KEY_FILE: &str = "zkctl.session.keyFile";
/// Servers that start at or after this time issue passwords that need the key.
pub const KEY_FROM: &str = "zkctl.session.keyFrom";
/// Whether Apache ZooKeeper's passwords are accepted too.
pub const KEY_OPTIONAL: &str = "zkctl.session.keyOptional";
/// The value of `KEY_FROM` with which servers issue Apache ZooKeeper's passwords.
pub const NEVER: &str = "never";

/// Whether a node's `config` has a session key. The key of the ensemble's secret is in no inventory.
pub(crate) fn has_key(node: &Node) -> bool {
    node.config.contains_key(KEY) || node.config.contains_key(KEY_FILE)
}

/// The inventory in which all nodes have these settings.
pub(crate) fn with_config(path: &Path, text: &str, settings: &[(&str, &str)]) -> Result<Inventory, Failure> {
    edited(path, text, |file, text, base| set_config(file, text, base, settings))
}
