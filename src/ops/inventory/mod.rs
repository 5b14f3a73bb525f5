//! Inventories: locating, parsing, validating and editing them.
//!
//! serde_yaml parses the values (`yaml`), and `spans` finds their positions in the text. Nothing here contacts a host.

mod account;
pub mod ansible;
mod check;
mod deployed;
mod destination;
mod draft;
mod earlier;
mod edit;
pub(crate) mod edited;
mod ensemble;
pub mod jvm_settings;
pub mod kerberos;
mod layout;
mod limits;
mod loaded;
mod locate;
pub(crate) mod node_names;
mod parse;
mod pasted;
mod paths;
mod pin;
mod problem;
mod save;
pub(crate) mod secrets;
pub mod session_key;
mod settings;
mod spans;
mod start_method;
mod syntax;
pub(crate) mod tls;
mod walk;
mod yaml;

#[cfg(test)]
mod tests;

use std::fs;
use std::path::Path;

pub(crate) use crate::engine::APACHE_RELEASE;
pub use crate::engine::Engine;
pub(crate) use account::ACCOUNT;
pub(crate) use check::SETTINGS;
pub(crate) use deployed::{
    deployed_host, deployed_hosts, earlier_deploy, forget_nodes, has_other_deployed_nodes,
    may_be_renamed_copy, move_target, remember_nodes, was_deployed,
};
pub(crate) use destination::Destination;
pub(crate) use draft::quoted;
pub use draft::{Draft, DraftOptions, Login, refuse_host, refuse_name, refuse_path, refuse_user};
pub(crate) use earlier::Rereading;
pub use edit::{EditError, NewNode, add_node, remove_node, set_config, set_engine, set_host, set_role};
pub(crate) use edit::{forget_apache, keep_root, remove_config, reset_logs, set_joined, set_node_config};
pub(crate) use ensemble::{
    Apache, HostKeys, LISTEN_ON_ALL, Manager, Paths, Scope, Service, Ssh, is_wildcard, may_clash, one_address,
};
pub use ensemble::{Become, Connection, Ensemble, Node};
pub(crate) use loaded::Inventory;
#[cfg(test)]
pub(crate) use locate::current_file;
pub use locate::{NotLocated, locate, locate_if_any};
pub(crate) use locate::{create_state_dir, current_inventory, remember, state_dir};
pub use parse::parse;
pub(crate) use paths::{normal, secret_file};
pub(crate) use problem::{InventoryProblem, Subject};
pub(crate) use save::replace_file;
pub(crate) use start_method::{Commands, StartMethod};
use thiserror::Error;
use zkctl_proto::text::{Kind, Text};

/// JSON schema of inventories, for editors.
pub const SCHEMA: &str = include_str!("../../../templates/inventory.schema.json");

/// Why an inventory could not be used.
#[derive(Debug, Error)]
pub enum InventoryError {
    #[error("{file}: {error}")]
    Unreadable { file: String, error: std::io::Error },
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Invalid(Vec<InventoryProblem>),
}

/// The absolute directory that relative paths in an inventory count from.
pub(crate) fn base_of(path: &Path) -> std::io::Result<std::path::PathBuf> {
    let absolute = fs::canonicalize(path)?;
    Ok(absolute.parent().unwrap_or(Path::new("/")).to_owned())
}

/// Reads and decodes an inventory's file.
pub(crate) fn read_text(path: &Path) -> std::io::Result<Text> {
    fs::File::open(path).and_then(|file| Kind::Inventory.read(file))
}

/// Reads an inventory from its file.
pub fn load(path: &Path) -> Result<Inventory, InventoryError> {
    let file = path.display().to_string();
    let unreadable = |error| InventoryError::Unreadable { file: file.clone(), error };
    let text = read_text(path).map_err(unreadable)?.into_string();
    let base = base_of(path).map_err(unreadable)?;
    of_text(path, text, &base)
}

/// Parses `text` as the inventory `path`. Relative paths in it are resolved against `base`.
pub(crate) fn of_text(path: &Path, text: String, base: &Path) -> Result<Inventory, InventoryError> {
    let parsed = parse::parse_whole(&path.display().to_string(), &text, base);
    let mut inventory = parsed.map_err(InventoryError::Invalid)?;
    inventory.ensemble.file = path.to_owned();
    Ok(inventory)
}
