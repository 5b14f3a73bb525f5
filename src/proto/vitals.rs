//! What `zkctl status` learns about one server beyond `srvr`: why it does not serve, and which limits it is near.
//!
//! A zkctl server answers `REQUEST` with one line of JSON, also without a leader. Other servers read only its first four letters.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

pub const REQUEST: &str = "srvr+zkctl";
/// Each list has at most this many entries, the worst first.
pub const LISTED_MAX: usize = 3;
/// A sequence counter is reported from 80 % of its range on.
pub const HIGH_COUNTER_FROM: i32 = i32::MAX / 5 * 4;
/// A write to the log that takes this many milliseconds is reported.
pub const SLOW_WRITE_FROM_MS: u64 = 100;
/// A client's certificate is reported when it expires within this many seconds.
pub const EXPIRING_WITHIN_S: u64 = 30 * 24 * 60 * 60;

/// Whether a size is at least three quarters of `jute.maxbuffer`.
pub fn is_near_buffer(bytes: u64, max_buffer: u64) -> bool {
    bytes >= max_buffer / 4 * 3
}

/// What is unknown has its default value. Readers ignore the fields that they do not know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Vitals {
    pub sid: Option<i64>,
    /// The ports of this server, which tell it from another one with its id on the same host.
    pub own_ports: ClientPorts,
    /// When the process started, in milliseconds since 1970.
    pub started_ms: i64,
    /// By the ids of the members.
    pub client_ports: BTreeMap<i64, ClientPorts>,
    pub is_disk_full: bool,
    /// Its free disk space is between the two thresholds.
    pub is_disk_low: bool,
    pub slow_write: Option<SlowWrite>,
    pub is_empty: bool,
    /// Its database lacks something that it has acknowledged.
    pub is_incomplete: bool,
    /// Its incomplete database is a copy of its files. Holds the ids of the voters that it waits for.
    pub copy_waits_for: Option<Vec<i64>>,
    /// A digest has shown that its tree is not the leader's.
    pub has_diverged: bool,
    /// Apache ZooKeeper's count, which also rises without divergence.
    pub doubtful_mismatches: u64,
    /// The newest digests of its tree, by zxid.
    pub digests: BTreeMap<u64, String>,
    pub undersized: Option<Undersized>,
    pub max_buffer: Option<u64>,
    pub large: Vec<LargeItem>,
    pub high_counters: Vec<HighCounter>,
    pub crowded: Vec<CrowdedAddress>,
    pub election: Option<Election>,
    /// When and why it stopped leading, if that was the last role that it lost.
    pub stepped_down: Option<Election>,
    pub failing: Vec<FailingClient>,
    pub expiring: Vec<ExpiringClient>,
}

/// A write to the log that took `SLOW_WRITE_FROM_MS` or longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowWrite {
    pub ms: u64,
    /// Whether it is of the last seconds. Apache ZooKeeper reports only the slowest one since its start.
    pub is_recent: bool,
}

/// A client with a session, whose certificate expires within `EXPIRING_WITHIN_S`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ExpiringClient {
    /// In seconds since 1970.
    pub expires: u64,
    /// As the address in `CrowdedAddress`.
    pub subject: Option<String>,
}

/// 0 stands for no port.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientPorts {
    pub plain: u16,
    pub secure: u16,
}

/// The tree of a member that was started with a limit below the tree's size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undersized {
    pub tree_bytes: u64,
    pub limit_bytes: u64,
}

impl fmt::Display for Undersized {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (tree, limit) = (self.tree_bytes.div_ceil(1 << 20), self.limit_bytes >> 20);
        write!(f, "the tree takes {tree} MB, and this server's limit is {limit} MB")
    }
}

/// Something whose size is near `jute.maxbuffer`, or above it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LargeItem {
    pub kind: LargeKind,
    pub bytes: u64,
    /// `None` if it is unknown, or if ACLs keep the asker from listing it.
    pub path: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LargeKind {
    Value,
    ChildList,
    /// The largest txn that an Apache leader has proposed.
    Write,
    /// The largest answer that an Apache server has sent.
    Answer,
}

/// A znode whose sequence counter is near 2³¹.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HighCounter {
    /// The number of its next sequential child.
    pub next: i32,
    /// As in `LargeItem`.
    pub path: Option<String>,
}

/// An address that has as many connections as `maxClientCnxns` allows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrowdedAddress {
    /// `None` unless the whitelist has a word that lists clients.
    pub address: Option<String>,
    pub limit: u64,
}

/// How this server came to its present leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Election {
    pub ago_ms: u64,
    /// Why it gave up the leader before. `None` if that is unknown, or if it had none since its start.
    pub reason: Option<String>,
}

/// A client whose latest requests have all failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailingClient {
    /// As in `CrowdedAddress`.
    pub address: Option<String>,
    pub requests: u64,
    pub last_error: String,
}

impl Vitals {
    pub fn to_line(&self) -> String {
        // Serializing strings, numbers and lists cannot fail.
        serde_json::to_string(self).unwrap_or_default() + "\n"
    }

    /// `None` for the answer of a server that does not know the request.
    pub fn parse(answer: &str) -> Option<Vitals> {
        serde_json::from_str(answer).ok()
    }
}
