//! The settings of a server.

use super::kerberos::KerberosRoles;
use crate::auth::AuthRules;
use crate::auth::digest_md5::Accounts;
use crate::session::password::Passwords;
use crate::storage::StorageOptions;
use crate::zab;
use zkctl_proto::config::{ContainerSettings, MemberList, MultiReadLimits, Throttles, Whitelist};
use zkctl_proto::ids::Sid;

/// How servers authenticate to each other.
#[derive(Clone, Debug)]
pub struct PeerLogins {
    pub accounts: Accounts,
    /// Name and password of this server; `None` if it does not authenticate to others (`quorum.auth.learnerRequireSasl`).
    pub own: Option<(String, String)>,
    /// Whether others must authenticate to this server (`quorum.auth.serverRequireSasl`).
    pub are_demanded: bool,
}

/// Settings that only the four-letter word `conf` shows.
#[derive(Clone, Debug, Default)]
pub struct ConfFacts {
    /// -1: no such port.
    pub client_port: i32,
    /// -1: no such port.
    pub secure_client_port: i32,
    /// Including `version-2`.
    pub data_dir: String,
    /// Including `version-2`.
    pub data_log_dir: String,
    /// -1: the default.
    pub listen_backlog: i32,
}

/// Everything that configures a server. [`Settings::new`] makes it, and it does not change while the server runs.
#[derive(Clone, Debug)]
pub struct Settings {
    /// This server's id; 0 for a standalone server without one.
    pub me: Sid,
    /// `tickTime`, in milliseconds.
    pub tick_ms: u64,
    /// The members in the configuration files. Those of a later reconfig take precedence.
    pub members: MemberList,
    /// Whether `Event::Oracle` may let one of two voters decide alone (`oraclePath`).
    pub has_oracle: bool,
    /// The shortest and longest session timeout, in milliseconds.
    pub session_ms: (i32, i32),
    /// Limit of connections per client address; 0: none.
    pub connections_per_ip: usize,
    /// Limit of client connections in all; 0: none.
    pub connections: usize,
    pub throttles: Throttles,
    pub passwords: Passwords,
    /// Limit of requests in flight. Above it, connections that have some of them are not read.
    pub outstanding_max: usize,
    /// What clients may cost in one turn, in bytes of answers. A request costs at least 1 KB.
    pub turn_work: usize,
    /// What copying events to their watchers may cost in one turn, in bytes of answers. Beyond it they are shared, if that is cheaper.
    pub event_copy_work: usize,
    /// Bytes for the unsent output of all clients (`zkctl.clientOutputMb`); `None`: a part of the memory budget.
    pub output_max: Option<usize>,
    /// How long a client connection may stay open without beginning a session, in milliseconds.
    pub sessionless_ms: u64,
    /// Largest frame from a client, in bytes.
    pub frame_max: usize,
    pub multi_read: MultiReadLimits,
    /// Bytes of a snapshot or SNAP stream that are written at a time: about a millisecond's work.
    pub slice: usize,
    /// `snapshotSizeFactor`: a learner that is far behind gets txns from the log on disk if they are at most this part of the
    /// tree's size. `None`: if they are smaller than the tree. Negative: never. 0: always.
    pub snapshot_size_factor: Option<f64>,
    /// Largest txn, and largest packet from a peer, in bytes.
    pub txn_max: usize,
    /// Whether this server accepts clients while it leads (`leaderServes`).
    pub leader_serves: bool,
    /// How many voters a client's `reconfig` must leave: 2, or 1 with `standaloneEnabled=false`.
    pub voters_min: usize,
    /// Whether writes above the hard limit of a quota are refused (`enforceQuota`).
    pub enforce_quota: bool,
    /// Whether new sessions are known to this server only (`localSessionsEnabled`).
    pub local_sessions: bool,
    /// Whether a local session becomes global when it creates an ephemeral (`localSessionsUpgradingEnabled`).
    pub upgrade_local_sessions: bool,
    /// Whether reads are served while there is no quorum (`readonlymode.enabled`).
    pub read_only_mode: bool,
    /// Whether clients are offered ClickHouse Keeper's extensions (`zkctl.keeperExtensions`).
    pub keeper_extensions: bool,
    pub expiry: ContainerSettings,
    pub rules: AuthRules,
    /// The users that clients can authenticate as by SASL; `None`: SASL is off.
    pub accounts: Option<Accounts>,
    /// How servers authenticate to each other; `None`: they do not.
    pub peer_logins: Option<PeerLogins>,
    /// For Kerberos between servers, `peer_logins` must be set too.
    pub kerberos: KerberosRoles,
    /// The user that runs this server, if the writes of clients are recorded (`audit.enable`).
    pub audit_user: Option<String>,
    /// A write that takes longer is logged (`zkctl.slowOperationMs`).
    pub slow_operation_ms: u64,
    /// How many top-level znodes have metrics of their own (`zkctl.metrics.namespaces`).
    pub namespaces_max: usize,
    /// The four-letter words that are answered.
    pub whitelist: Whitelist,
    pub conf: ConfFacts,
    /// The version that `srvr` shows after `Zookeeper version: `.
    pub version_line: String,
    /// Keys and values that `envi` shows.
    pub environment: Vec<(String, String)>,
    /// Seed for hash tables.
    pub seed: u64,
    /// The wall clock at the start, in milliseconds: session ids are derived from it.
    pub began_wall_ms: i64,
    pub storage: StorageOptions,
    pub zab: zab::Config,
}
