//! `ServerConfig`, the complete configuration of a server. `draft` makes it from files.

use std::collections::BTreeMap;

use super::defaults::DEFAULTS;
use super::logins::Logins;
use super::members::MemberList;
use super::multi_read::MultiReadLimits;
use super::observation::Observation;
use super::server_line::{Member, Role};
use super::throttles::Throttles;
use super::tls::Tls;
use super::tls_uses::DirectedStores;
use crate::format::compressed::Compression;
use crate::ids::Sid;
use crate::limits;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientAddress {
    /// The address to bind; `None` binds all addresses.
    pub address: Option<String>,
    /// The port; 0 lets the system choose.
    pub port: u16,
}

/// The four-letter words that a server answers. It always answers `srvr`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Whitelist {
    /// Set by `*`: all words except `kill`.
    pub all: bool,
    /// Words that are listed by name.
    pub words: Vec<String>,
}

impl Whitelist {
    /// All words except `kill`, which has to be listed by name.
    pub const ALL: Whitelist = Whitelist { all: true, words: Vec::new() };

    pub fn allows(&self, word: &str) -> bool {
        word == "srvr" || (self.all && word != "kill") || self.words.iter().any(|w| w == word)
    }
}

/// When to delete old logs and snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Autopurge {
    /// Number of snapshots to keep; at least three.
    pub retain: u32,
    /// Milliseconds between two purges; 0 turns purging off.
    pub interval_ms: u64,
}

/// Which sessions have passwords that need the secret key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum KeyedSessions {
    #[default]
    All,
    /// Those of servers that have started since then, in milliseconds since 1970.
    From(u64),
    /// None, but such passwords are accepted: the key is about to be used, or no longer.
    Never,
}

/// Settings that only zkctl has: most `zkctl.*` lines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ZkctlSettings {
    /// `zkctl.admitUnlistedServers`: whether a server that is not in the member list gets the database without authenticating.
    pub admit_unlisted_servers: bool,
    /// `zkctl.disk.softMb`: free disk space below which a leader transfers leadership to a voter that has more. 0 turns
    /// this off; `None` leaves the threshold to the server.
    pub disk_soft_mb: Option<u64>,
    /// `zkctl.disk.hardMb`: free disk space below which a learner leaves the ensemble, and a leader transfers leadership or
    /// refuses writes. 0 turns this off; `None` leaves the threshold to the server.
    pub disk_hard_mb: Option<u64>,
    /// `zkctl.slowOperationMs`: a write that takes longer is logged, with where its time went. `None`: as
    /// `fsync.warningthresholdms`.
    pub slow_operation_ms: Option<u64>,
    /// `zkctl.clientOutputMb`: memory for the unsent answers and watch events of all clients together. `None`: 256.
    pub client_output_mb: Option<u64>,
    /// `zkctl.fronts`: number of I/O threads. `None`: chosen by the number of cores, and used under load.
    pub fronts: Option<u64>,
    /// `zkctl.leader.silenceMs`: how long a leader may say nothing, or wait for its disk, before the others elect another one. `None`:
    /// the default, or `off`.
    pub leader_silence_ms: Option<u64>,
    /// `zkctl.leader.silenceMs=off`: only `syncLimit` replaces a silent leader.
    pub leader_silence_is_off: bool,
    /// `zkctl.election.holdMs`: how long a server without a leader keeps its clients. `None`: one tick.
    pub election_hold_ms: Option<u64>,
    /// `zkctl.treeLimitMb`: the memory that the tree may take. 0: any; `None`: as much as the server has room for.
    pub tree_limit_mb: Option<u64>,
    /// `zkctl.dualStackLoopback`: whether a client port on 127.0.0.1 or ::1 is also opened on the other of the two.
    pub dual_stack_loopback: bool,
    /// `zkctl.keeperExtensions`: whether clients are offered ClickHouse Keeper's extensions.
    pub keeper_extensions: bool,
    /// `zkctl.joined.N`: when member N got its id, if it took it over from a server on another host. A leader keeps out
    /// servers with that id which were configured earlier.
    pub joined: BTreeMap<Sid, i64>,
    /// `zkctl.session.key`: the secret from which session passwords are made.
    pub session_key: Option<String>,
    /// `zkctl.session.keyFile`: a file that holds it.
    pub session_key_file: Option<String>,
    /// `zkctl.session.keyFrom`: which sessions have such passwords.
    pub keyed_sessions: KeyedSessions,
    /// `zkctl.session.keyOptional`: whether Apache ZooKeeper's passwords are accepted, too.
    pub session_key_optional: bool,
}

/// To how many learners a server sends its history at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SyncsMax {
    /// Learners that are sent the whole tree (`leader.maxConcurrentSnapSyncs`).
    pub snap: u32,
    /// Learners that are sent only the txns that they lack (`leader.maxConcurrentDiffSyncs`).
    pub diff: u32,
}

/// `znode.container.*`: when containers and TTL znodes are deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContainerSettings {
    /// Milliseconds between two searches for containers and TTL znodes to delete.
    pub check_ms: u64,
    /// Largest number of containers and TTL znodes deleted in a minute.
    pub max_per_minute: u32,
    /// Milliseconds after which a container that has never had a child may be deleted; 0 means never.
    pub never_used_ms: i64,
}

/// The complete configuration of a server. [`Draft::finish`] makes it.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct ServerConfig {
    /// Name of the zoo.cfg file, as given by the caller.
    pub file: String,
    /// Where clients connect without TLS.
    pub client: Option<ClientAddress>,
    /// Where clients connect with TLS.
    pub secure_client: Option<ClientAddress>,
    /// `clientPortListenBacklog`; `None` stands for `limits::LISTEN_BACKLOG`.
    pub listen_backlog: Option<i32>,
    /// Directory of snapshots, `myid` and epoch files.
    pub data_dir: String,
    /// Directory of txn logs; `data_dir` if not set.
    pub data_log_dir: String,
    pub tick_ms: u32,
    /// Ticks in which a learner must connect to the leader and synchronise.
    pub init_limit: u32,
    /// Ticks within which a learner must answer the leader.
    pub sync_limit: u32,
    /// `connectToLearnerMasterLimit` in ticks; `init_limit` if not set.
    pub connect_limit: u32,
    pub min_session_ms: u32,
    pub max_session_ms: u32,
    /// Largest number of connections from one client address; 0 means no limit.
    pub max_client_cnxns: u32,
    /// Largest number of client connections; 0 means no limit.
    pub max_cnxns: u32,
    /// Number of requests in flight above which the server reads no more of them.
    pub global_outstanding: u32,
    pub throttles: Throttles,
    pub observation: Observation,
    /// Time after which a connection without a session is closed.
    pub sessionless_ms: u64,
    /// `jute.maxbuffer`: largest length of a request and of a field, in bytes.
    pub jute_max_buffer: u32,
    /// `jute.maxbuffer.extrasize`: how much longer than `jute_max_buffer` a txn may be, in bytes.
    pub jute_extra: u32,
    pub multi_read: MultiReadLimits,
    pub autopurge: Autopurge,
    pub whitelist: Whitelist,
    /// Number of txns between two snapshots; `None` if only the size of the log counts.
    pub snap_count: Option<u64>,
    /// KB of log between two snapshots; below 1 means no limit.
    pub snap_size_limit_kb: i64,
    /// Largest size of a log segment in KB; below 1 means no limit.
    pub txn_log_size_limit_kb: i64,
    /// `preAllocSize`: bytes allocated in advance for a log segment.
    pub prealloc_bytes: u64,
    /// Whether the log is synced to disk. Without it, a power cut can lose acknowledged writes.
    pub force_sync: bool,
    /// `fsync.warningthresholdms`: how long a write to the log may take without a warning.
    pub fsync_warning_ms: u64,
    pub snapshot_compression: Option<Compression>,
    /// `snapshotSizeFactor`: how long a DIFF from the log on disk may be, as a part of the tree's size. `None`: not set.
    pub snapshot_size_factor: Option<f64>,
    /// Whether to start with logs but without a snapshot.
    pub trust_empty_snapshot: bool,
    /// Whether to create missing data directories.
    pub datadir_autocreate: bool,
    /// `db.autocreate`; `None` if it is not set.
    pub db_autocreate: Option<bool>,
    /// Whether there are TTL znodes.
    pub extended_types: bool,
    /// Whether to recognise TTL znodes that ZooKeeper 3.5.3 created.
    pub emulate_353_ttl: bool,
    pub containers: ContainerSettings,
    /// Whether ACLs are ignored, so that every client may do everything.
    pub skip_acl: bool,
    /// `super:` and the digest of its password. This user may do everything.
    pub super_digest: Option<String>,
    /// Authentication settings.
    pub logins: Logins,
    /// `audit.enable`: whether the writes of clients are recorded.
    pub audit: bool,
    /// Whether the leader accepts clients.
    pub leader_serves: bool,
    /// Whether writes above the hard limit of a quota are refused.
    pub enforce_quota: bool,
    /// `localSessionsEnabled`: whether new sessions are known to their own server only.
    pub local_sessions: bool,
    /// `localSessionsUpgradingEnabled`: whether such a session becomes global when it creates an ephemeral.
    pub upgrade_local_sessions: bool,
    /// `readonlymode.enabled`: whether clients that accept it are served while there is no quorum.
    pub read_only_mode: bool,
    pub digest_auth: bool,
    /// `fips-mode`: whether DIGEST-MD5 is forbidden, which is its only effect here.
    pub forbids_digest_md5: bool,
    /// Milliseconds in which a connection to an election port must be established.
    pub cnx_timeout_ms: u32,
    /// `electionPortBindRetry`: how often to try again, every second, when the election port is taken; 0 forever. `None`: never.
    pub election_bind_retry: Option<u32>,
    /// Where followers serve observers, and observers look for such followers.
    pub observer_master_port: Option<u16>,
    /// Whether the quorum port and the election port are bound on all addresses.
    pub quorum_listen_on_all_ips: bool,
    /// Whether a single voter runs standalone, without elections.
    pub standalone_enabled: bool,
    pub reconfig_enabled: bool,
    /// `oraclePath`: the file that lets one of two voters decide alone.
    pub oracle_path: Option<String>,
    /// To how many learners a server sends its history before further observers have to wait.
    pub syncs_max: SyncsMax,
    /// `multiAddress.enabled`: whether a member may have several addresses.
    pub multi_address: bool,
    /// `multiAddress.reachabilityCheckTimeoutMs`: how long an address may take to answer before the next one is tried.
    pub multi_address_ms: u32,
    pub tls: Tls,
    pub(super) client_stores: DirectedStores,
    pub(super) server_stores: DirectedStores,
    /// The member list. A standalone server may have an empty one.
    pub members: MemberList,
    /// `peerType`. The role in the member list takes precedence.
    pub peer_type: Option<Role>,
    /// Server id, as in `myid`. A standalone server may have none.
    pub my_sid: Option<Sid>,
    pub role: Role,
    pub dynamic_config_file: Option<String>,
    pub zkctl: ZkctlSettings,
    /// Keys that tune parts of Apache ZooKeeper that zkctl does not have.
    pub unused: Vec<String>,
    /// All other keys, as written. Properties from the command line are included, without the prefix `zookeeper.`.
    pub properties: BTreeMap<String, String>,
}

impl ServerConfig {
    /// Whether the server runs alone, without elections.
    pub fn is_standalone(&self) -> bool {
        match self.members.voters().count() {
            0 => self.members.members.is_empty(),
            1 => self.standalone_enabled && self.members.members.len() == 1,
            _ => false,
        }
    }

    /// How many connections may wait at the client port until they are accepted.
    pub fn backlog(&self) -> i32 {
        self.listen_backlog.unwrap_or(limits::LISTEN_BACKLOG)
    }

    /// This server's entry in the member list.
    pub fn me(&self) -> Option<&Member> {
        self.my_sid.and_then(|sid| self.members.get(sid))
    }

    /// Whether zoo.cfg or any server line has a port for clients.
    pub(super) fn names_client_port(&self) -> bool {
        self.client.is_some()
            || self.secure_client.is_some()
            || self.members.members.iter().any(|m| m.client.is_some() || m.secure_client.is_some())
    }

    pub(super) fn empty(file: &str) -> ServerConfig {
        ServerConfig {
            file: file.into(),
            client: None,
            secure_client: None,
            listen_backlog: None,
            data_dir: String::new(),
            data_log_dir: String::new(),
            tick_ms: DEFAULTS.tick_ms,
            init_limit: 0,
            sync_limit: 0,
            connect_limit: 0,
            min_session_ms: 0,
            max_session_ms: 0,
            max_client_cnxns: DEFAULTS.max_client_cnxns,
            max_cnxns: 0,
            global_outstanding: DEFAULTS.global_outstanding,
            throttles: Throttles::default(),
            observation: Observation::default(),
            sessionless_ms: DEFAULTS.sessionless_ms,
            jute_max_buffer: DEFAULTS.jute_max_buffer,
            jute_extra: 0,
            multi_read: MultiReadLimits::default(),
            autopurge: Autopurge { retain: DEFAULTS.snap_retain_count, interval_ms: 0 },
            whitelist: Whitelist::default(),
            snap_count: None,
            snap_size_limit_kb: DEFAULTS.snap_size_limit_kb,
            txn_log_size_limit_kb: DEFAULTS.txn_log_size_limit_kb,
            prealloc_bytes: DEFAULTS.prealloc_kb << 10,
            force_sync: true,
            fsync_warning_ms: DEFAULTS.fsync_warning_ms,
            snapshot_compression: None,
            snapshot_size_factor: None,
            trust_empty_snapshot: false,
            datadir_autocreate: true,
            db_autocreate: None,
            extended_types: false,
            emulate_353_ttl: false,
            containers: DEFAULTS.containers,
            skip_acl: false,
            super_digest: None,
            logins: Logins::default(),
            audit: false,
            leader_serves: true,
            enforce_quota: false,
            local_sessions: false,
            upgrade_local_sessions: false,
            read_only_mode: false,
            digest_auth: true,
            forbids_digest_md5: false,
            cnx_timeout_ms: DEFAULTS.cnx_timeout_ms,
            election_bind_retry: None,
            observer_master_port: None,
            quorum_listen_on_all_ips: false,
            standalone_enabled: true,
            reconfig_enabled: false,
            oracle_path: None,
            syncs_max: DEFAULTS.syncs_max,
            multi_address: false,
            multi_address_ms: DEFAULTS.multi_address_ms,
            tls: Tls::default(),
            client_stores: DirectedStores::default(),
            server_stores: DirectedStores::default(),
            members: MemberList::default(),
            peer_type: None,
            my_sid: None,
            role: Role::Participant,
            dynamic_config_file: None,
            zkctl: ZkctlSettings::default(),
            unused: Vec::new(),
            properties: BTreeMap::new(),
        }
    }
}
