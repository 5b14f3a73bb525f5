//! Inventories: locating, parsing, validating and editing them.
//!
//! serde_yaml parses the values (`yaml`), and `spans` finds their positions in the text. Nothing here contacts a host.

pub mod ansible;
mod check;
mod deployed;
mod destination;
mod draft;
mod earlier;
mod edit;
pub(crate) mod edited;
mod ensemble;
pub(crate) mod jvm_settings;
pub(crate) mod kerberos;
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
pub mod secrets;
pub(crate) mod session_key;
mod settings;
mod spans;
mod start_method;
mod syntax;
pub mod tls;
mod walk;
mod yaml;

#[cfg(test)]
mod tests;

use std::fs;
use std::path::Path;

pub use crate::engine::{APACHE_RELEASE, Engine};
pub(crate) use check::SETTINGS;
pub(crate) use deployed::{deployed_host, earlier_deploy, may_be_renamed_copy, move_target, was_deployed};
pub(crate) use deployed::{deployed_hosts, has_other_deployed_nodes};
pub use deployed::{forget_nodes, remember_nodes};
pub(crate) use destination::Destination;
pub(crate) use draft::quoted;
pub use draft::{Draft, DraftOptions, Login, refuse_host, refuse_name, refuse_path, refuse_user};
pub(crate) use earlier::Rereading;
pub use edit::{
    EditError, NewNode, add_node, forget_apache, remove_node, set_config, set_engine, set_host, set_role,
};
pub(crate) use edit::{reset_logs, set_joined, set_node_config};
pub use ensemble::{
    Apache, Become, Connection, Ensemble, HostKeys, Manager, Node, Paths, Scope, Service, Ssh, may_clash,
    one_address,
};
pub(crate) use ensemble::{LISTEN_ON_ALL, is_wildcard};
pub use loaded::Inventory;
pub use locate::{NotLocated, SelectedBy, current_file, locate, locate_if_any, remember, state_dir};
pub(crate) use locate::{create_state_dir, current_inventory};
pub use parse::{Parsed, parse};
pub(crate) use paths::{normal, secret_file};
pub use problem::InventoryProblem;
pub(crate) use problem::Subject;
pub(crate) use save::replace_file;
pub use start_method::{Commands, StartMethod};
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
pub fn base_of(path: &Path) -> std::io::Result<std::path::PathBuf> {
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
pub fn of_text(path: &Path, text: String, base: &Path) -> Result<Inventory, InventoryError> {
    let parsed = parse::parse_whole(&path.display().to_string(), &text, base);
    let mut inventory = parsed.map_err(InventoryError::Invalid)?;
    inventory.ensemble.file = path.to_owned();
    Ok(inventory)
}
