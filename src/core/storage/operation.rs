//! Typed disk operations: what storage asks of a disk.

use super::disk::{Dir, FileRef};
use super::log_part::LogPosition;
use crate::tree::ExtendedTypes;
use bytes::Bytes;
use zkctl_proto::config::ServerConfig;
use zkctl_proto::format::compressed::Compression;
use zkctl_proto::zxid::Zxid;

/// A queue of disk operations. Each lane is executed in order, and independently of the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// The txn log, the epochs, and everything that must be ordered with them.
    Log,
    /// Snapshots, preallocation of log segments, purges, the durable mark, measurements of free space, log reads for learners.
    Bulk,
}

/// What the log and snapshots that remain after `DiskOp::DeleteAfter` are used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rest {
    /// They are this server's history, and the history in memory was truncated as well.
    History,
    /// They are this server's history, and the tree will be read back from them. Nothing is deleted if they do not lead
    /// up to the last zxid to keep.
    ReadBack {
        /// Hash seed of the tree that is built to check this.
        seed: u64,
    },
    /// A snapshot from the leader replaces them.
    Replaced,
}

/// What happens to the old log and the old snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OldFiles {
    /// Everything after the new snapshot is deleted.
    Delete,
    /// They belong to another ensemble than the leader, and may be the only copy: they are renamed.
    SetAside,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryOptions {
    pub seed: u64,
    pub extended_types: ExtendedTypes,
    /// The server may begin with an empty database: it is standalone, or `db.autocreate=true` is configured.
    pub may_begin: bool,
    /// Begin with an empty tree if there are logs but no valid snapshot (`snapshot.trust.empty`).
    pub trust_empty: bool,
}

impl RecoveryOptions {
    pub fn of(config: &ServerConfig, seed: u64) -> RecoveryOptions {
        RecoveryOptions {
            seed,
            extended_types: ExtendedTypes::new(config.extended_types, config.emulate_353_ttl),
            may_begin: config.is_standalone() || config.db_autocreate == Some(true),
            trust_empty: config.trust_empty_snapshot,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskOp {
    /// Write at the end of a file, which is created if it is missing.
    Extend {
        file: FileRef,
        bytes: Bytes,
        /// Compress the bytes first.
        compression: Option<Compression>,
    },
    /// See `Disk::append`.
    Append { file: FileRef, offset: u64, bytes: Bytes },
    /// See `Disk::zero`.
    Zero { file: FileRef, offset: u64, len: u64 },
    /// See `Disk::reserve`.
    Reserve { file: FileRef, offset: u64, len: u64 },
    /// See `Disk::sync`.
    Sync(FileRef),
    /// See `Disk::sync_dir`.
    SyncDir(Dir),
    /// See `Disk::rename`.
    Rename { dir: Dir, from: String, to: String },
    /// See `Disk::remove`.
    Remove(FileRef),
    /// Replace the content of a small file. After a crash it has either the old or the new content.
    Replace { file: FileRef, bytes: Bytes },
    /// Delete all log records and snapshots after a zxid.
    DeleteAfter { after: Zxid, rest: Rest },
    /// Read the database back in a running server.
    Recover(RecoveryOptions),
    /// Mark the database as untrusted. Reasons that an existing mark gives are kept.
    MarkUntrusted,
    /// Replace the database by the received snapshot. After a crash the old database is there, or the next start
    /// completes the replacement.
    Install { zxid: Zxid, old: OldFiles },
    /// Create a trusted, empty database in an empty directory.
    Initialise {
        /// Seed of the new database id.
        seed: u64,
    },
    /// Write the database id to the data and log directories, where it is missing.
    WriteIdentity {
        /// Seed of a new id, used if neither directory has one.
        seed: u64,
    },
    /// Delete old snapshots, and log segments that are needed only for these.
    Purge {
        /// Number of snapshots to keep.
        retain: usize,
    },
    /// Measure free disk space.
    Measure,
    /// Read a part of the log for a learner.
    ReadLog {
        from: LogPosition,
        /// The last txn that the learner will get from the log.
        upto: Zxid,
        bytes: usize,
    },
}

/// Operations that are executed one after the other. The first failure ends the batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    pub lane: Lane,
    /// Identifies the batch in `BatchDone`; increases within a lane.
    pub id: u64,
    pub ops: Vec<DiskOp>,
}
