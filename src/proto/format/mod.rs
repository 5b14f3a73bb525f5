//! Formats of txn logs and snapshots: bytes to typed records and back, and the names of these files.
//!
//! Deliberately absent: reading and writing files (`runtime`), when to do so (`storage`), and the tree of znodes
//! (`tree`).

pub mod compressed;
pub mod contents;
pub mod files;
pub mod snapshot;
pub mod txn_log;
