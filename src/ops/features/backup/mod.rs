//! Backup and restore. The hosts need no agent for either.
//!
//! This crate cannot read a database: the caller passes functions that read and write one.

pub mod archive;
pub(crate) mod fetch;
pub mod history;
mod local;
pub mod manifest;
pub mod recent;
pub mod removal;
pub mod restorable;
mod restore;
pub mod retention;
mod scan;
mod shelf;
pub(crate) mod source;
pub mod store;
mod take;
#[cfg(test)]
mod tests;

pub use local::backup_here;
pub use restore::restore;
pub use shelf::refuse_directory_of_backups;
pub use take::{Copied, backup};
