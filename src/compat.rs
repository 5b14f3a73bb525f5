//! Paths and names of earlier releases.

/// Backup archives, the load generator, and readers of snapshot and txn log files.
pub mod tools {
    pub use zkctl_client::bench;
    pub use zkctl_ops::backup::archive;
    pub use zkctl_ops::files::{purge, snapshot_file, txn_log_file};
}

/// Formats of txn logs, snapshots and backups.
pub mod format {
    pub use zkctl_proto::format::*;

    /// The manifest of a backup.
    pub mod backup {
        pub use zkctl_ops::backup::manifest::*;
        pub use zkctl_proto::format::contents::{Contents, Digest};
    }
}
