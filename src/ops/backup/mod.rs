//! Backup and restore. The hosts need no agent for either.
//!
//! | file | owns |
//! |---|---|
//! | `take`, `restore` | the two commands |
//! | `source` | which node and which files are copied (pure) |
//! | `fetch` | copying them from a running server |
//! | `replace` | the scripts that replace a host's database |
//! | `archive`, `manifest` | the format of a backup |
//! | `store` | backups on the operator's machine |
//!
//! This crate cannot read a database: the caller passes functions that read and write one.

pub mod archive;
pub mod fetch;
pub mod manifest;
pub mod replace;
mod restore;
pub mod source;
pub mod store;
mod take;
#[cfg(test)]
mod tests;

pub use restore::{Write, restore};
pub use take::{Read, backup};
