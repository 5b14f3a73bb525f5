//! The settings of the cluster's session key, from which servers derive session passwords.

use std::path::Path;

use super::edited::edited;
use super::{Inventory, set_config};
use crate::base::failure::Failure;

/// The secret from which passwords are derived.
pub(crate) const KEY: &str = "zkctl.session.key";
/// A file on the server's host that holds the secret.
pub(crate) const KEY_FILE: &str = "zkctl.session.keyFile";
/// Servers that start at or after this time issue passwords that need the key.
pub(crate) const KEY_FROM: &str = "zkctl.session.keyFrom";
/// Whether Apache ZooKeeper's passwords are accepted too.
pub(crate) const KEY_OPTIONAL: &str = "zkctl.session.keyOptional";
/// The value of `KEY_FROM` with which servers issue Apache ZooKeeper's passwords.
pub(crate) const NEVER: &str = "never";

/// The kind of password that new sessions get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Passwords {
    Keyed,
    Apache,
}

/// The inventory in which servers that start after `now` issue these passwords. `text` is the text of the file at `path`.
pub(crate) fn switched(path: &Path, text: &str, to: Passwords, now: &str) -> Result<Inventory, Failure> {
    match to {
        Passwords::Keyed => with_config(path, text, &[(KEY_FROM, now), (KEY_OPTIONAL, "false")]),
        Passwords::Apache => with_config(path, text, &[(KEY_FROM, NEVER)]),
    }
}

/// The inventory in which all nodes have these settings.
pub(crate) fn with_config(path: &Path, text: &str, settings: &[(&str, &str)]) -> Result<Inventory, Failure> {
    edited(path, text, |file, text, base| set_config(file, text, base, settings))
}
