//! Summary of a database, which the server's half computes and the operator's half records in a backup.

use crate::zxid::Zxid;
use serde::{Deserialize, Serialize};

/// What a database holds after its last txn.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Contents {
    /// The zxid of the snapshot. The database can be read back as it was at this zxid and at each later one.
    #[serde(with = "zxid")]
    pub first_zxid: Zxid,
    #[serde(with = "zxid")]
    pub last_zxid: Zxid,
    /// When the last txn was proposed, by RFC 3339; absent if the log does not hold it.
    pub last_time: Option<String>,
    pub znodes: u64,
    /// Size of all paths and data.
    pub bytes: u64,
    pub ephemerals: u64,
    pub sessions: u64,
    pub digest: Digest,
}

/// Whether the tree has the digest that the leader wrote into the last txn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Digest {
    Same,
    Differs,
    /// There is none to compare with.
    Absent,
}

/// A zxid as people write it.
mod zxid {
    use super::Zxid;
    use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};

    pub(super) fn serialize<S: Serializer>(zxid: &Zxid, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(zxid)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Zxid, D::Error> {
        let text = String::deserialize(deserializer)?;
        Zxid::parse(&text).ok_or_else(|| D::Error::custom(format!("`{text}` is not a zxid")))
    }
}

/// Why the files of a database were not read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The files may be valid, and another copy of them would fail too.
    #[error(
        "reading the database takes as much memory as a server, and there is too little free memory: less than an eighth of \
         the limit (of the cgroup, or of `ulimit`) is left. Raise the limit. Beside a server, give the container twice the memory (in the \
         Helm chart, resources.limits.memory)"
    )]
    TooLittleMemory,
    /// The files do not hold the database at the requested point.
    #[error("{0}")]
    Invalid(String),
}

impl From<String> for ReadError {
    fn from(reason: String) -> ReadError {
        ReadError::Invalid(reason)
    }
}
