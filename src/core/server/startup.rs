//! What a server is made from. The runtime and the simulator call the same two functions: [`Settings::new`] for the configuration,
//! and [`StoredState::read`] for the disk.

use super::common::{ConfFacts, KerberosRoles, PeerLogins, Settings};
use super::memory::MemoryLimit;
use crate::auth::AuthRules;
use crate::auth::digest_md5::Accounts;
use crate::session::password::Passwords;
use crate::storage::{
    self, Disk, DiskError, DiskSpaceThresholds, Recovered, RecoveryOptions, StorageOptions,
};
use crate::zab::{self, DatabaseState, Failover, Members, MembersDiffer};
use zkctl_proto::config::{ClientAddress, ClientAuth, ServerConfig};
use zkctl_proto::ids::Sid;
use zkctl_proto::limits;
use zkctl_proto::time::Millis;
use zkctl_proto::zxid::Zxid;

/// The argument of [`Server::new`](super::Server::new).
pub struct ServerParts {
    pub settings: Settings,
    pub stored: StoredState,
    /// How long [`StoredState::read`] took, in milliseconds.
    pub load_ms: u64,
    /// The memory of the process, measured after the database was loaded.
    pub memory: MemoryLimit,
}

/// What the settings need from outside zoo.cfg: from the process, the machine, and the files that zoo.cfg names.
#[derive(Clone, Debug, Default)]
pub struct Environment {
    /// Seed for hash tables and random choices.
    pub seed: u64,
    /// The wall clock at the start, in milliseconds since 1970.
    pub wall_ms: i64,
    /// The machine has so little memory that snapshots are written in smaller slices.
    pub has_little_memory: bool,
    pub passwords: Passwords,
    /// The users that clients can authenticate as by DIGEST-MD5.
    pub accounts: Option<Accounts>,
    pub peer_logins: Option<PeerLogins>,
    pub kerberos: KerberosRoles,
    /// The user that runs the server.
    pub user: String,
    /// The two directories, including `version-2`.
    pub data_dir: String,
    pub data_log_dir: String,
    /// The version that `srvr` shows after `Zookeeper version: `.
    pub version_line: String,
    /// Keys and values that `envi` shows.
    pub properties: Vec<(String, String)>,
}

impl Settings {
    pub fn new(config: &ServerConfig, environment: Environment) -> Settings {
        let zkctl = &config.zkctl;
        let port = |address: &Option<ClientAddress>| address.as_ref().map_or(-1, |a| i32::from(a.port));
        let frame_max = config.jute_max_buffer as usize;
        // The allocator frees whole slices late, which takes 50 MB.
        let slice = limits::SNAPSHOT_SLICE / if environment.has_little_memory { 8 } else { 1 };
        let zab = zab_config(config);
        Settings {
            me: zab.me,
            tick_ms: zab.tick_ms,
            members: config.members.clone(),
            has_oracle: config.oracle_path.is_some(),
            session_ms: (config.min_session_ms as i32, config.max_session_ms as i32),
            connections_per_ip: config.max_client_cnxns as usize,
            connections: config.max_cnxns as usize,
            throttles: config.throttles.clone(),
            passwords: environment.passwords,
            outstanding_max: outstanding_max(config),
            turn_work: limits::TURN_WORK,
            event_copy_work: 4 << 20,
            output_max: zkctl.client_output_mb.map(|mb| (mb as usize).saturating_mul(1 << 20)),
            sessionless_ms: config.sessionless_ms,
            frame_max,
            multi_read: config.multi_read,
            slice,
            snapshot_size_factor: config.snapshot_size_factor,
            txn_max: (frame_max + config.jute_extra as usize).min(limits::RECORD_BYTES_MAX),
            leader_serves: config.leader_serves,
            voters_min: if config.standalone_enabled { 2 } else { 1 },
            enforce_quota: config.enforce_quota,
            local_sessions: config.local_sessions,
            upgrade_local_sessions: config.upgrade_local_sessions,
            read_only_mode: config.read_only_mode,
            keeper_extensions: zkctl.keeper_extensions,
            expiry: config.containers,
            rules: AuthRules::of(config),
            accounts: environment.accounts,
            peer_logins: environment.peer_logins,
            kerberos: environment.kerberos,
            audit_user: config.audit.then_some(environment.user),
            slow_operation_ms: zkctl.slow_operation_ms.unwrap_or(config.fsync_warning_ms),
            namespaces_max: config.observation.namespaces(),
            whitelist: config.whitelist.clone(),
            conf: ConfFacts {
                client_port: port(&config.client),
                secure_client_port: port(&config.secure_client),
                data_dir: environment.data_dir,
                data_log_dir: environment.data_log_dir,
                listen_backlog: config.listen_backlog.unwrap_or(-1),
            },
            version_line: environment.version_line,
            environment: environment.properties,
            seed: environment.seed,
            began_wall_ms: environment.wall_ms,
            storage: storage_options(config, environment.seed),
            zab,
        }
    }

    /// Whether the other voters are a quorum without this server, which can then get lost data from them.
    pub fn can_be_repaired(&self) -> bool {
        !self.zab.standalone && self.members.is_quorum(|sid| sid != self.me)
    }
}

/// How many requests may be in flight: the smaller one of two limits. Apache ZooKeeper pauses in another way at each.
fn outstanding_max(config: &ServerConfig) -> usize {
    let all = config.global_outstanding;
    let max = Some(config.throttles.max_requests).filter(|max| *max > 0);
    max.map_or(all, |max| max.min(all)) as usize
}

fn storage_options(config: &ServerConfig, seed: u64) -> StorageOptions {
    let from_kb = |kb: i64| u64::try_from(kb).ok().filter(|kb| *kb > 0).map(|kb| kb.saturating_mul(1024));
    let from_mb = |mb: Option<u64>| mb.map(|mb| mb << 20);
    StorageOptions {
        snap_count: config.snap_count,
        snap_bytes: from_kb(config.snap_size_limit_kb).unwrap_or(u64::MAX),
        log_bytes: from_kb(config.txn_log_size_limit_kb),
        index_spacing: 2 << 20,
        prealloc_bytes: config.prealloc_bytes,
        preallocate_from: Millis(if config.is_standalone() { 0 } else { limits::PREALLOCATE_AFTER_MS }),
        disk_space: DiskSpaceThresholds {
            soft: from_mb(config.zkctl.disk_soft_mb),
            hard: from_mb(config.zkctl.disk_hard_mb),
        },
        compression: config.snapshot_compression,
        force_sync: config.force_sync,
        purge: (config.autopurge.retain as usize, config.autopurge.interval_ms),
        recovery: RecoveryOptions::of(config, seed),
        seed,
    }
}

/// Whether a peer must have a password, a ticket or a certificate.
fn authenticates_peers(config: &ServerConfig) -> bool {
    let tls = &config.tls;
    let demands_tls = tls.with_servers && !tls.servers_may_choose;
    config.logins.peers.demanded || (demands_tls && tls.servers.client_auth == ClientAuth::Need)
}

fn zab_config(config: &ServerConfig) -> zab::Config {
    zab::Config {
        me: config.my_sid.unwrap_or(Sid(0)),
        standalone: config.is_standalone(),
        joined: config.zkctl.joined.clone(),
        reconfig: config.reconfig_enabled,
        admits_unlisted: config.zkctl.admit_unlisted_servers
            || config.reconfig_enabled
            || authenticates_peers(config),
        observer_master_port: config.observer_master_port,
        tick_ms: config.tick_ms.into(),
        init_limit: config.init_limit.into(),
        connect_limit: config.connect_limit.into(),
        sync_limit: config.sync_limit.into(),
        failover: Failover::of(config),
        leader_disk_ms: config.zkctl.leader_silence_ms,
        syncs_max: config.syncs_max,
        finalize_wait_ms: 200,
        resend_ms: limits::NOTIFICATION_MS,
        window: (limits::COMMITTED_WINDOW_TXNS, limits::COMMITTED_WINDOW_BYTES),
        counter_max: Zxid::COUNTER_MAX,
    }
}

/// What a server has found on its disk.
#[derive(Debug)]
pub struct StoredState {
    pub database: Recovered,
    /// The members that the ensemble has decided on last, or else those of the settings.
    pub members: Members,
}

/// Why a server cannot start from its disk.
#[derive(Debug)]
pub enum StartError {
    Disk(DiskError),
    /// The database of a standalone server has lost data, and there is no leader that could replace it. Holds the reasons.
    Untrusted(Vec<String>),
    Members(MembersDiffer),
}

impl StoredState {
    /// Reads the database back. If other servers can replace what is corrupt, sets the corrupt files aside.
    pub fn read(disk: &mut dyn Disk, settings: &Settings) -> Result<StoredState, StartError> {
        let recover = if settings.can_be_repaired() { storage::recover_repairable } else { storage::recover };
        let mut database = recover(disk, &settings.storage.recovery).map_err(StartError::Disk)?;
        if settings.zab.standalone && database.zab.trust == DatabaseState::Lost {
            if !storage::accept_copy(disk).map_err(StartError::Disk)? {
                return Err(StartError::Untrusted(database.notes));
            }
            (database.zab.trust, database.zab.is_copy) = (DatabaseState::Trusted, false);
        }
        let configured = settings.members.clone();
        // A standalone server ignores the stored members, also on the directories of an ensemble.
        let members = if settings.zab.standalone {
            Members::new(configured)
        } else {
            let (stored, in_tree) = (database.members.as_deref(), database.tree.config_version());
            Members::recovered(settings.me, configured, stored, in_tree).map_err(StartError::Members)?
        };
        Ok(StoredState { database, members: members.with_oracle(settings.has_oracle) })
    }
}
