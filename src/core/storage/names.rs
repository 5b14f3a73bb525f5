//! Names of the files that storage uses. Apache servers ignore those that begin with `zkctl`.

pub(super) use zkctl_proto::format::files::all;
pub(super) use zkctl_proto::format::files::{AWAITING_LOG, MEMBERS, UNTRUSTED};
pub use zkctl_proto::format::files::{SnapshotName, log_name, parse};

/// The epoch that this server has promised to follow. In the data directory.
pub(super) const ACCEPTED_EPOCH: &str = "acceptedEpoch";
/// The epoch in which this server last followed or led. In the data directory.
pub(super) const CURRENT_EPOCH: &str = "currentEpoch";
/// An empty file, created by `zkServer-initialize.sh` in `dataDir`. It allows a server to begin with an empty database.
pub(super) const INITIALIZE: &str = "initialize";
/// How far the log is known to be durable (`durable_mark`). In the log directory.
pub(super) const DURABLE: &str = "zkctl.durable";
/// Name of the last segment that zkctl began. Newer ones were written by an Apache server. In the log directory.
pub(super) const BEGUN: &str = "zkctl.segment";
/// The database id (`identity`). In both directories.
pub(super) const DATABASE: &str = "zkctl.database";
/// Zxid of the last snapshot that a leader sent (`received`). In the data directory.
pub(super) const RECEIVED: &str = "zkctl.received";
/// The epoch in which this server has logged txns as the only voter (`safety_copy`). In the data directory.
pub(super) const ALONE: &str = "zkctl.alone";
/// Prefix of a snapshot from the leader that is replacing the database (`install`). In the data directory.
pub(super) const INSTALLING: &str = "zkctl.installing";
/// The same, if the old files are to be kept. In the data directory.
pub(super) const REPLACING: &str = "zkctl.replacing";
/// Prefix that corrupt files get when they are set aside (`repair`).
pub(super) const DAMAGED: &str = "zkctl.damaged.";
/// Prefix that the files of another ensemble's database get when a leader's database replaces it (`aside`).
pub(super) const REPLACED: &str = "zkctl.replaced.";
/// Suffix of temporary files. A crash may leave them behind; the next start deletes them.
pub const TEMPORARY: &str = ".zkctl-tmp";

/// An incomplete file's name. It begins unlike the final one, or an Apache server would read what a crash has left.
pub(super) fn temporary_name(name: &str) -> String {
    format!("zkctl.new.{name}{TEMPORARY}")
}

/// Temporary name of a preallocated log segment. In the log directory.
pub(super) fn spare_name(number: u64) -> String {
    format!("zkctl.spare.{number}{TEMPORARY}")
}
