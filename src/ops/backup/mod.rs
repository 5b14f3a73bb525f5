//! Copying a database from a host while its server runs, and putting one in the place of an ensemble's databases.
//!
//! | file | owns |
//! |---|---|
//! | `source` | which node's files are copied, and which of them: pure |
//! | `fetch` | copying them |
//! | `replace` | what is done on each host to replace its database |
//!
//! The hosts need no agent for it. Deliberately absent: archives (`tools::archive`), and what is in a database: whoever calls
//! passes a function that reads it, since the operator's half has no code for that.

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
