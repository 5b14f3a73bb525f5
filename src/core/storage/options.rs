//! The settings of a server's storage.

use super::disk_space::DiskSpaceThresholds;
use super::operation::RecoveryOptions;
use zkctl_proto::format::compressed::Compression;
use zkctl_proto::time::Millis;

#[derive(Clone, Debug)]
pub struct StorageOptions {
    /// The most txns between two snapshots (`snapCount`); `None`: no limit.
    pub snap_count: Option<u64>,
    /// The most log bytes between two snapshots (`snapSizeLimitInKb`). Apart from both limits, a snapshot is due when
    /// the log written since the last one has grown larger than the tree.
    pub snap_bytes: u64,
    /// Log bytes after which a new segment begins. `None`: only when the segment is full or a snapshot begins.
    pub log_bytes: Option<u64>,
    /// The least bytes of txns between two places in the log that are remembered for learners.
    pub index_spacing: u64,
    /// Least length of preallocated (zeroed) log segments; 0 turns preallocation off.
    pub prealloc_bytes: u64,
    /// No large segment is preallocated before this time. Its zeros would delay each of the syncs that a server needs to join.
    pub preallocate_from: Millis,
    pub disk_space: DiskSpaceThresholds,
    /// How snapshots of this server's tree are compressed. One that a leader sends is written as it arrives, so that
    /// joining does not wait for compression.
    pub compression: Option<Compression>,
    /// Whether the log is synced (`forceSync`). Without it a power cut can lose acknowledged txns.
    pub force_sync: bool,
    /// Number of snapshots that a purge keeps, and milliseconds between purges (0: no purges).
    pub purge: (usize, u64),
    /// How to read the database back after a TRUNC.
    pub recovery: RecoveryOptions,
    /// Seed of the random part of the time between snapshots.
    pub seed: u64,
}
