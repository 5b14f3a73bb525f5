//! Backup and restore. The hosts need no agent for either.
//!
//! This crate cannot read a database: the caller passes functions that read and write one.

pub mod archive;
pub mod fetch;
pub mod history;
mod local;
pub mod manifest;
pub mod replace;
mod restore;
pub mod source;
pub mod store;
mod take;
#[cfg(test)]
mod tests;

pub use local::backup_here;
pub use restore::{Write, restore};
pub use take::{Read, backup};
