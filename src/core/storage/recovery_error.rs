//! Errors that make a database unusable, with messages for operators: what is wrong, where, and what to do.

use thiserror::Error;
use zkctl_proto::zxid::{Epoch, Zxid};

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RecoveryError {
    /// A part of the log that was durable is corrupt.
    #[error(
        "{file} is corrupt at offset {offset}: {why}. Everything up to offset {durable} was on disk, so \
         this is not a torn tail; restore the file, or move the whole data directory away and let the \
         server synchronize from the others. If the server has no peers, run `zkctl txnlog repair` to \
         keep the txns before the corruption"
    )]
    Corrupt {
        file: String,
        offset: u64,
        why: String,
        /// Offset up to which the segment was durable.
        durable: u64,
    },
    /// Records are missing between two others.
    #[error(
        "{file}: zxid {got} follows {after}: a part of the log is missing; restore the deleted log files, \
         or move the whole data directory away and let the server synchronize from the others"
    )]
    Gap {
        /// File name of the segment with the record after the gap.
        file: String,
        after: Zxid,
        got: Zxid,
    },
    /// There are logs or snapshots, but no snapshot can be used.
    #[error(
        "database files exist, but there is no snapshot that can be read ({why}); restore a snapshot, or \
         set snapshot.trust.empty=true if this database never had a snapshot (ZooKeeper 3.4)"
    )]
    NoSnapshot {
        /// What is wrong with the oldest snapshot that was tried.
        why: String,
    },
    /// A snapshot cannot be read, and the log before it lacks txns that the snapshot contained.
    #[error(
        "{file} cannot be read, and its data cannot be rebuilt from the log, which reaches only zxid \
         {last}; restore the file, or move the whole data directory away and let the server synchronize \
         from the others"
    )]
    CorruptSnapshot {
        file: String,
        /// The last zxid that can be recovered without it.
        last: Zxid,
    },
    /// The newest log segment is missing.
    #[error(
        "{file} is missing, although it had been synced to disk up to offset {offset} (either it was deleted, \
         or older files were restored); restore the file, or move the whole data directory away and let the \
         server synchronize from the others. If the log was shortened on purpose, remove zkctl.durable instead"
    )]
    Missing {
        file: String,
        /// Offset up to which the segment was durable.
        offset: u64,
    },
    #[error("{0}; {advice}", advice = .0.advice())]
    LogDirectory(LogDirectory),
    /// A record with a valid checksum holds a txn that this server cannot read.
    #[error("{file}: the txn {zxid} cannot be applied: {why}")]
    Txn { file: String, zxid: Zxid, why: String },
    /// Neither the snapshot nor the log holds the ACL of some znodes (ZOOKEEPER-4846, -4689).
    #[error(
        "{count} znodes have an ACL that is in neither the snapshot nor the log; move the data directory \
         away and let the server synchronize from the others"
    )]
    Acl { count: usize },
    /// `acceptedEpoch` or `currentEpoch` does not hold a number.
    #[error("{file} contains {text:?}, which is not an epoch number; write the correct epoch into the file")]
    Epoch { file: String, text: String },
    #[error(
        "acceptedEpoch is {accepted} and currentEpoch is {current}, but acceptedEpoch must not be less \
         than currentEpoch; write the right numbers into both files"
    )]
    Epochs { accepted: Epoch, current: Epoch },
    /// `acceptedEpoch` is missing, though this server has written it before.
    #[error("acceptedEpoch is missing, so this server cannot vote safely; restore the file")]
    NoAcceptedEpoch,
}

impl RecoveryError {
    /// The message without the advice.
    pub(super) fn damage(&self) -> String {
        match self {
            RecoveryError::Corrupt { file, offset, why, .. } => {
                format!("{file} is corrupt at offset {offset}: {why}")
            }
            RecoveryError::Gap { file, after, got } => {
                format!("{file}: zxid {got} follows {after}: a part of the log is missing")
            }
            RecoveryError::NoSnapshot { why } => format!("no snapshot can be read ({why})"),
            RecoveryError::Missing { file, .. } => format!(
                "{file}, the newest log file, is missing (either it was deleted, or older files were restored)"
            ),
            RecoveryError::LogDirectory(what) => what.to_string(),
            RecoveryError::CorruptSnapshot { file, last } => {
                format!(
                    "{file} cannot be read, and its data cannot be rebuilt from the log, which reaches only zxid {last}"
                )
            }
            RecoveryError::Txn { file, zxid, why } => {
                format!("{file}: the txn {zxid} cannot be applied: {why}")
            }
            RecoveryError::Acl { count } => {
                format!("{count} znodes have an ACL that is in neither the snapshot nor the log")
            }
            RecoveryError::Epoch { file, text } => {
                format!("{file} contains {text:?}, which is not an epoch number")
            }
            RecoveryError::Epochs { accepted, current } => {
                format!("acceptedEpoch holds {accepted}, less than currentEpoch's {current}")
            }
            RecoveryError::NoAcceptedEpoch => {
                "acceptedEpoch is missing, so this server cannot vote safely".to_owned()
            }
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum LogDirectory {
    /// The log directory has no id, and its log ends before the newest snapshot.
    #[error("the log directory (dataLogDir) was wiped, or is not the one that this database was used with")]
    Lost,
    /// The log directory was lost earlier, and the server has continued with another one.
    #[error(
        "the log directory (dataLogDir) is out of date: this database was last used with a different log directory"
    )]
    Older,
    #[error("the log directory (dataLogDir) and the data directory (dataDir) belong to different databases")]
    Another,
    /// The log directory belongs to a database, but there are no snapshots and no logs.
    #[error(
        "the data directory (dataDir) is empty, but the log directory (dataLogDir) belongs to an existing database"
    )]
    DataLost,
}

impl LogDirectory {
    fn advice(self) -> &'static str {
        match self {
            LogDirectory::Lost | LogDirectory::Older => {
                "mount or restore the log directory that was used last. If that directory is lost and no \
                 other server has the database, remove zkctl.database from dataDir and dataLogDir; this \
                 server then loses all txns after its newest snapshot"
            }
            LogDirectory::Another => {
                "set dataDir and dataLogDir to two directories that belong together, or move both away \
                 and let the server synchronize from the others"
            }
            LogDirectory::DataLost => {
                "mount or restore the data directory. If it is lost, move the log directory away as well \
                 and let the server synchronize from the others"
            }
        }
    }
}
