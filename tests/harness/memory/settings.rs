//! The settings of servers that run over disks and links of memory, with time that is told: small and quick.

use zkctl_core::auth::AuthRules;
use zkctl_core::server::{ConfFacts, ExpirySettings, Settings};
use zkctl_core::session::password::Passwords;
use zkctl_core::storage::{RecoveryOptions, StorageOptions};
use zkctl_core::zab;
use zkctl_proto::config::{DEFAULTS, MemberList, Role, Throttles, Whitelist};
use zkctl_proto::ids::Sid;
use zkctl_proto::limits;
use zkctl_proto::zxid::Zxid;

pub const ELECTION: u16 = 3888;
pub const QUORUM: u16 = 2888;
pub const OBSERVERS: u16 = 2889;
pub const TICK_MS: u64 = 200;

/// A member list whose hosts are named by their ids; those that are no `voters` observe.
pub fn member_list(listed: impl IntoIterator<Item = i64>, voters: &[i64]) -> MemberList {
    let line = |n: i64| {
        let role = if voters.contains(&n) { Role::Participant } else { Role::Observer };
        format!("server.{n}={n}:{QUORUM}:{ELECTION}:{role}\n")
    };
    let text: String = listed.into_iter().map(line).collect();
    MemberList::from_dynamic_text("", &text).unwrap()
}

/// One server's settings. What a test draws it changes.
pub fn settings(me: i64, recovery: RecoveryOptions) -> Settings {
    Settings {
        me: Sid(me),
        tick_ms: TICK_MS,
        session_ms: (400, 8000),
        connections_per_ip: 0,
        connections: 0,
        throttles: Throttles::default(),
        passwords: Passwords::default(),
        outstanding_max: 1000,
        turn_work: limits::TURN_WORK,
        sessionless_ms: 10_000,
        frame_max: 1 << 20,
        slice: 512 << 10,
        snapshot_size_factor: None,
        txn_max: 2 << 20,
        leader_serves: true,
        voters_min: 2,
        enforce_quota: false,
        local_sessions: false,
        upgrade_local_sessions: false,
        read_only_mode: false,
        expiry: ExpirySettings { check_ms: 500, max_per_minute: 60_000, never_used_ms: 0 },
        rules: AuthRules::default(),
        accounts: None,
        peer_logins: None,
        audit_user: None,
        slow_operation_ms: 500,
        whitelist: Whitelist::ALL,
        conf: ConfFacts::default(),
        version_line: "test".into(),
        environment: Vec::new(),
        seed: me as u64,
        began_wall_ms: 1_000_000,
        storage: storage_options(recovery, me as u64),
        zab: zab::Config {
            me: Sid(me),
            standalone: false,
            joined: std::collections::BTreeMap::new(),
            reconfig: false,
            observer_master_port: None,
            leader_silence_ms: None,
            tick_ms: TICK_MS,
            init_limit: 10,
            connect_limit: 10,
            sync_limit: 5,
            syncs_max: DEFAULTS.syncs_max,
            finalize_wait_ms: 200,
            resend_ms: (200, 2000),
            window: (100, 1 << 20),
            counter_max: Zxid::COUNTER_MAX,
        },
    }
}

/// Storage that does nothing by itself: snapshots are rare, nothing is prepared or purged.
pub fn storage_options(recovery: RecoveryOptions, seed: u64) -> StorageOptions {
    StorageOptions {
        snap_count: Some(1000),
        snap_bytes: u64::MAX,
        log_bytes: None,
        prealloc_bytes: 0,
        compression: None,
        force_sync: true,
        purge: (3, 0),
        recovery,
        seed,
    }
}
