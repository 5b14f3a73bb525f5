//! Offline tools for snapshot and txn log files: inspection, repair and purging.

pub(crate) mod deletions;
pub mod kind;
pub mod purge;
pub mod snapshot_file;
pub mod snapshot_scan;
pub mod sorted_snapshot;
pub mod sorter;
pub mod subtree_changes;
pub mod txn_log_file;
mod window;
