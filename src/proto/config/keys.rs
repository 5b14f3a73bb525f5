//! What each key of zoo.cfg sets. Many keys can also be given as a Java property, `-Dzookeeper.KEY=VALUE`.
//!
//! Deliberately absent: checks that involve several keys (`server`).

use std::ops::RangeInclusive;

use super::appearance;
use super::cause::{Cause, Causes};
use super::defaults::{ABSENT, DEFAULTS, FOUR_LETTER_WORDS, KNOWN, WITHOUT_EFFECT, listed};
use super::error::Problem;
use super::kerberos;
use super::logins;
use super::members;
use super::nearest::nearest;
use super::observation;
use super::server::{KeyedSessions, ServerConfig, Whitelist, ZkctlSettings};
use super::server_line::Role;
use super::throttles;
use crate::format::compressed::Compression;
use crate::ids::Sid;
use crate::limits;

/// One key with its value, and the lists to which its problems are added.
pub(super) struct Setting<'a> {
    pub(super) file: &'a str,
    pub(super) line: Option<usize>,
    pub(super) key: &'a str,
    pub(super) value: &'a str,
    /// Apache ZooKeeper reads this key as a Java property: a number may be hexadecimal or octal, and a value that cannot be
    /// used is ignored. False for keys handled by `file_key`.
    pub(super) is_property: bool,
    pub(super) errors: &'a mut Vec<Problem>,
    pub(super) warnings: &'a mut Vec<Problem>,
    pub(super) causes: &'a mut Causes,
}

/// Keys that Apache ZooKeeper reads from zoo.cfg only. All others can also be given as properties.
const FILE_KEYS: &[&str] = &[
    "autopurge.purgeInterval",
    "autopurge.snapRetainCount",
    "clientPort",
    "clientPortAddress",
    "clientPortListenBacklog",
    "connectToLearnerMasterLimit",
    "dataDir",
    "dataLogDir",
    "dynamicConfigFile",
    "electionAlg",
    "initLimit",
    "localSessionsEnabled",
    "localSessionsUpgradingEnabled",
    "maxClientCnxns",
    "maxSessionTimeout",
    "metricsProvider.className",
    "metricsProvider.exportJvmInfo",
    "metricsProvider.httpHost",
    "metricsProvider.httpPort",
    "minSessionTimeout",
    "observerMasterPort",
    "oraclePath",
    "peerType",
    "quorumListenOnAllIPs",
    "reconfigEnabled",
    "secureClientPort",
    "secureClientPortAddress",
    "portUnification",
    "sslQuorum",
    "sslQuorumReloadCertFiles",
    "standaloneEnabled",
    "syncEnabled",
    "syncLimit",
    "tickTime",
];

/// Whether a key has an effect in zoo.cfg only, and not as a property.
pub(super) fn is_file_key(key: &str) -> bool {
    FILE_KEYS.contains(&key) || members::is_membership_key(key)
}

/// Whether the value of a key in zoo.cfg is a secret.
pub fn is_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    ["password", "superdigest", "secret", "token"].iter().any(|word| key.contains(word))
        && !key.ends_with("path")
        && !key.starts_with("connection_throttle_")
        || key == "zkctl.session.key"
}

/// Applies a key, and warns if it is unknown. Keys of the member list are skipped: `members` reads them.
pub(super) fn apply(c: &mut ServerConfig, s: &mut Setting<'_>) {
    if members::is_membership_key(s.key) {
        return;
    }
    // `client.portUnification` and `client.certReload`.
    s.is_property = s.key.starts_with("client.");
    if zkctl_key(&mut c.zkctl, s) || file_key(c, s) || c.tls.apply(s) {
        return;
    }
    if c.client_stores.apply("ssl.", s) || c.server_stores.apply("ssl.quorum.", s) {
        return;
    }
    if c.multi_read.apply(s) || kerberos::apply(&mut c.properties, s) {
        return;
    }
    if s.key == "fips-mode" {
        // Its effects on TLS are absent, so it also gets the warning below.
        c.forbids_digest_md5 = s.value.eq_ignore_ascii_case("true");
    }
    s.is_property = true;
    if auth_property(c, s)
        || logins::apply(&mut c.logins, s)
        || storage_property(c, s)
        || throttles::apply(&mut c.throttles, s)
        || observation::admin_property(&mut c.observation, s)
        || property(c, s)
    {
        return;
    }
    c.properties.insert(s.key.into(), s.value.into());
    // Where the relative paths of the JAAS file begin.
    if s.key == "user.dir" {
        return;
    }
    if listed(WITHOUT_EFFECT, s.key) {
        c.unused.push(s.key.into());
        return;
    }
    if listed(ABSENT, s.key) {
        s.warn_because(Cause::AbsentFeature, "zkctl has no such feature yet; the line has no effect", None);
        return;
    }
    let bare = s.key.strip_prefix("zookeeper.").unwrap_or(s.key);
    let fix = s.suggestion(bare, KNOWN);
    s.warn_because(Cause::UnknownKey, "unknown key, ignored", fix);
}

/// Applies keys that only zkctl has. Returns whether this is one of them.
fn zkctl_key(z: &mut ZkctlSettings, s: &mut Setting<'_>) -> bool {
    match s.key {
        "zkctl.session.key" => s.session_key(&mut z.session_key),
        "zkctl.session.keyFile" => z.session_key_file = Some(s.path()),
        "zkctl.session.keyFrom" => s.keyed_sessions(&mut z.keyed_sessions),
        "zkctl.session.keyOptional" => s.bool(&mut z.session_key_optional),
        "zkctl.dualStackLoopback" => s.bool(&mut z.dual_stack_loopback),
        "zkctl.disk.softMb" => z.disk_soft_mb = s.number(0..=MB_MAX, FREE_MB),
        "zkctl.disk.hardMb" => z.disk_hard_mb = s.number(0..=MB_MAX, FREE_MB),
        "zkctl.slowOperationMs" => z.slow_operation_ms = s.number(0..=i64::MAX, "milliseconds"),
        "zkctl.leader.silenceMs" if s.value.eq_ignore_ascii_case("off") => z.leader_silence_is_off = true,
        "zkctl.leader.silenceMs" => z.leader_silence_ms = s.number(1..=i64::MAX, SILENCE_MS),
        "zkctl.election.holdMs" => {
            let expected = "milliseconds, or 0 to disconnect clients as soon as an election starts";
            z.election_hold_ms = s.number(FROM_0, expected);
        }
        "zkctl.admitUnlistedServers" => s.bool(&mut z.admit_unlisted_servers),
        "zkctl.keeperExtensions" => s.bool(&mut z.keeper_extensions),
        "zkctl.treeLimitMb" => z.tree_limit_mb = s.number(FROM_0, "megabytes, or 0 for no limit"),
        "zkctl.clientOutputMb" => z.client_output_mb = s.number(1..=MB_MAX, "megabytes, at least 1"),
        "zkctl.fronts" => {
            let most = limits::IO_THREADS_MAX;
            let expected = format!("a number from 0 to {most}, or remove the line to let zkctl choose");
            z.fronts = s.number(0..=most as i64, &expected);
        }
        key => {
            let Some(id) = key.strip_prefix("zkctl.joined.").and_then(|id| id.parse().ok()) else {
                return false;
            };
            z.joined
                .extend(s.number(0..=i64::MAX, "a number such as 20261231235959").map(|at| (Sid(id), at)));
        }
    }
    true
}

/// Applies keys that Apache ZooKeeper's parser of zoo.cfg knows by name. Returns whether this is one of them.
fn file_key(c: &mut ServerConfig, s: &mut Setting<'_>) -> bool {
    match s.key {
        "dataDir" => c.data_dir = s.database_parent(),
        "dataLogDir" => c.data_log_dir = s.database_parent(),
        "dynamicConfigFile" => c.dynamic_config_file = Some(s.path()),
        "clientPort" => s.int(&mut c.client.get_or_insert_default().port, 0..=65535, PORT),
        "clientPortAddress" => c.client.get_or_insert_default().address = s.bind_address(),
        "secureClientPort" => s.int(&mut c.secure_client.get_or_insert_default().port, 0..=65535, PORT),
        "secureClientPortAddress" => c.secure_client.get_or_insert_default().address = s.bind_address(),
        "clientPortListenBacklog" => {
            c.listen_backlog = s.number(ANY_INT, "a queue length").filter(|n| *n > 0)
        }
        "tickTime" => s.int(&mut c.tick_ms, 1..=3_600_000, "milliseconds, commonly 2000"),
        "initLimit" => s.int(&mut c.init_limit, 0..=1_000_000, "ticks, commonly 10"),
        "syncLimit" => s.int(&mut c.sync_limit, 0..=1_000_000, "ticks, commonly 5"),
        "connectToLearnerMasterLimit" => c.connect_limit = s.positive(1_000_000, "ticks").unwrap_or(0),
        "minSessionTimeout" if s.value.parse().is_ok_and(|ms: i32| ms == 0 || ms < -1) => {
            c.min_session_ms = 1
        }
        "minSessionTimeout" => s.session(&mut c.min_session_ms),
        "maxSessionTimeout" => s.session(&mut c.max_session_ms),
        "maxClientCnxns" => c.max_client_cnxns = s.limit().unwrap_or(c.max_client_cnxns),
        "autopurge.snapRetainCount" => {
            if let Some(n) = s.number::<i32>(ANY_INT, "a number, at least 3") {
                let least = DEFAULTS.snap_retain_count;
                c.autopurge.retain = u32::try_from(n).unwrap_or(0).max(least);
                if c.autopurge.retain != n as u32 {
                    s.warn(&format!("{n} is too few snapshots to keep; {least} are kept"), None);
                }
            }
        }
        "autopurge.purgeInterval" => s.purge_interval(&mut c.autopurge.interval_ms),
        "electionAlg" if s.value.parse() == Ok(3) => {}
        "electionAlg" => s.error("only election algorithm 3 exists", Some("remove the line".into())),
        "peerType" => match Role::parse(s.value) {
            Some(role) => c.peer_type = Some(role),
            None => {
                s.error(&format!("`{}` is not a role", s.value), Some("write participant or observer".into()))
            }
        },
        "observerMasterPort" => c.observer_master_port = s.positive(65535, PORT),
        "standaloneEnabled" => s.bool(&mut c.standalone_enabled),
        "reconfigEnabled" => s.bool(&mut c.reconfig_enabled),
        "localSessionsEnabled" => s.bool(&mut c.local_sessions),
        "localSessionsUpgradingEnabled" => s.bool(&mut c.upgrade_local_sessions),
        "syncEnabled" => s.always_on("an observer always keeps its database on disk"),
        _ => return peer_key(c, s) || observation::metrics_key(&mut c.observation, s),
    }
    true
}

/// Applies keys about the connections between servers. Returns whether this is one of them.
fn peer_key(c: &mut ServerConfig, s: &mut Setting<'_>) -> bool {
    match s.key {
        "multiAddress.enabled" => s.bool(&mut c.multi_address),
        "multiAddress.reachabilityCheckTimeoutMs" => {
            s.int(&mut c.multi_address_ms, FROM_1, "milliseconds, commonly 1000")
        }
        "quorumListenOnAllIPs" => s.bool(&mut c.quorum_listen_on_all_ips),
        "oraclePath" => c.oracle_path = Some(s.path()),
        _ => return logins::apply_to_peers(&mut c.logins.peers, s),
    }
    true
}

/// Applies properties about authentication and permissions. Returns whether this is one of them.
fn auth_property(c: &mut ServerConfig, s: &mut Setting<'_>) -> bool {
    match s.key {
        "skipACL" => {
            c.skip_acl = s.is_exactly("yes", ["no", "false"]);
            if c.skip_acl {
                s.warn("no ACL is checked: every client may do everything", None);
            }
        }
        "DigestAuthenticationProvider.superDigest" => c.super_digest = Some(s.value.into()),
        "DigestAuthenticationProvider.enabled" => s.bool(&mut c.digest_auth),
        "enforce.auth.enabled" => s.bool(&mut c.logins.enforced),
        "enforce.auth.schemes" => {
            c.logins.schemes = s.value.split(',').map(|s| s.trim().to_owned()).collect()
        }
        _ => return false,
    }
    true
}

/// Applies properties about snapshots, logs and directories. Returns whether this is one of them.
fn storage_property(c: &mut ServerConfig, s: &mut Setting<'_>) -> bool {
    match s.key {
        "snapCount" => {
            let count = s.number::<i64>(i64::MIN..=i64::MAX, "a number of txns between snapshots");
            // Apache ZooKeeper raises lower values to 2.
            c.snap_count = count.map(|n| n.max(2) as u64).or(c.snap_count);
        }
        "snapSizeLimitInKb" => s.int(&mut c.snap_size_limit_kb, i64::MIN..=i64::MAX, "KB"),
        "txnLogSizeLimitInKb" => s.int(&mut c.txn_log_size_limit_kb, i64::MIN..=i64::MAX, "KB"),
        "preAllocSize" => {
            if let Some(kb) = s.number::<u64>(0..=4 << 20, "a number of KB, commonly 65536") {
                c.prealloc_bytes = kb << 10;
            }
        }
        "forceSync" => {
            c.force_sync = !s.is_exactly("no", ["yes", "true"]);
            if !c.force_sync {
                s.warn(
                    "an acknowledged write can be lost in a power failure",
                    Some("remove forceSync=no".into()),
                );
            }
        }
        "fsync.warningthresholdms" => s.int(&mut c.fsync_warning_ms, 0..=i64::MAX, "milliseconds"),
        "snapshot.compression.method" => {
            let methods = [Compression::Gzip, Compression::Snappy];
            c.snapshot_compression = methods.into_iter().find(|m| m.method().eq_ignore_ascii_case(s.value));
            if c.snapshot_compression.is_none() && !s.value.is_empty() {
                s.refuse("gz or snappy");
            }
        }
        "snapshotSizeFactor" => match s.value.parse::<f64>() {
            Ok(factor) if factor <= 1.0 => c.snapshot_size_factor = Some(factor),
            _ => s.refuse("a fraction of the tree's size, up to 1"),
        },
        "snapshot.trust.empty" => s.bool(&mut c.trust_empty_snapshot),
        "datadir.autocreate" => s.bool(&mut c.datadir_autocreate),
        "db.autocreate" => {
            let on = s.bool_or(true);
            c.db_autocreate = Some(on);
            if on {
                let why = "a server with an empty directory votes as if its database were complete, so acknowledged \
                    writes can be lost if a majority of the servers are wiped";
                s.warn(why, Some("remove the line; a new ensemble can start without this setting".into()));
            }
        }
        _ => return false,
    }
    true
}

/// Applies all other properties. Returns whether this is one of them.
fn property(c: &mut ServerConfig, s: &mut Setting<'_>) -> bool {
    match s.key {
        "4lw.commands.whitelist" => c.whitelist = s.whitelist(),
        "jute.maxbuffer" => s.int(&mut c.jute_max_buffer, FROM_1, "bytes, commonly 1048575"),
        "jute.maxbuffer.extrasize" => s.int(&mut c.jute_extra, FROM_0, "bytes"),
        "globalOutstandingLimit" => s.int(&mut c.global_outstanding, FROM_0, "a number of requests"),
        "nio.sessionlessCnxnTimeout" => s.int(&mut c.sessionless_ms, FROM_1, "milliseconds"),
        "maxCnxns" => c.max_cnxns = s.limit().unwrap_or(c.max_cnxns),
        "cnxTimeout" => s.int(&mut c.cnx_timeout_ms, FROM_1, "milliseconds, commonly 5000"),
        "electionPortBindRetry" => {
            c.election_bind_retry = s.number(FROM_0, "a number of attempts, 0 for no limit")
        }
        "leaderServes" => c.leader_serves = !s.is_exactly("no", ["yes", "true"]),
        "leader.maxConcurrentDiffSyncs" => s.int(&mut c.syncs_max.diff, FROM_1, "learners"),
        "leader.maxConcurrentSnapSyncs" => s.int(&mut c.syncs_max.snap, FROM_1, "learners"),
        "tcpKeepAlive" | "clientTcpKeepAlive" => s.always_on("TCP keepalive is always enabled"),
        "digest.enabled" => s.always_on("digests are always computed and compared"),
        "closeSessionTxn.enabled" => {
            s.always_on("a closeSession txn always lists the session's ephemeral znodes, as ZooKeeper 3.6 and later expect");
        }
        "enforceQuota" => s.bool(&mut c.enforce_quota),
        "audit.enable" => s.bool(&mut c.audit),
        "readonlymode.enabled" => s.bool(&mut c.read_only_mode),
        "extendedTypesEnabled" => s.bool(&mut c.extended_types),
        "emulate353TTLNodes" => s.bool(&mut c.emulate_353_ttl),
        "znode.container.checkIntervalMs" => s.int(&mut c.containers.check_ms, FROM_1, "milliseconds"),
        "znode.container.maxPerMinute" => s.int(&mut c.containers.max_per_minute, FROM_1, "znodes"),
        "znode.container.maxNeverUsedIntervalMs" => {
            s.int(&mut c.containers.never_used_ms, 0..=i64::MAX, "milliseconds, 0 for ever")
        }
        _ => return false,
    }
    true
}

/// Parses a number like Java's `Long.decode`: hexadecimal after `0x` or `#`, octal after `0`, else decimal.
fn decode(text: &str) -> Option<i64> {
    let (negative, digits) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    let hex = ["0x", "0X", "#"].iter().find_map(|prefix| digits.strip_prefix(prefix));
    let value = match hex {
        Some(hex) => i64::from_str_radix(hex, 16),
        None if digits.len() > 1 && digits.starts_with('0') => i64::from_str_radix(digits, 8),
        None => digits.parse(),
    };
    value.ok().filter(|v| *v >= 0).map(|v| if negative { -v } else { v })
}

/// Shorter session keys could be guessed.
pub const SESSION_KEY_MIN: usize = 16;
/// The values of a Java `int` from 0 on, and from 1 on.
pub(super) const FROM_0: RangeInclusive<i64> = 0..=i32::MAX as i64;
pub(super) const FROM_1: RangeInclusive<i64> = 1..=i32::MAX as i64;
const ANY_INT: RangeInclusive<i64> = i32::MIN as i64..=i32::MAX as i64;
/// Properties that Apache ZooKeeper reads as decimal numbers, also after a leading zero.
const DECIMAL: [&str; 2] = ["preAllocSize", "cnxTimeout"];
const PORT: &str = "a port between 1 and 65535";
const FREE_MB: &str = "free MB, 0 for never";
const SILENCE_MS: &str = "a number of milliseconds above 0, or off";
/// Number of warnings after which no more similar words are searched for, since that is slow.
const SUGGESTIONS_MAX: usize = 100;
const MB_MAX: i64 = 1 << 30;

impl Setting<'_> {
    fn problem(&self, reason: &str, fix: Option<String>) -> Problem {
        Problem { line: self.line, fix, ..Problem::in_file(self.file, reason).key(self.key) }
    }

    pub(super) fn error(&mut self, reason: &str, fix: Option<String>) {
        let problem = self.problem(reason, fix);
        self.errors.push(problem);
    }

    pub(super) fn warn(&mut self, reason: &str, fix: Option<String>) {
        let problem = self.problem(reason, fix);
        self.warnings.push(problem);
    }

    pub(super) fn warn_because(&mut self, cause: Cause, reason: &str, fix: Option<String>) {
        let problem = self.problem(reason, fix);
        self.warnings.push(self.causes.record(cause, problem));
    }

    /// Suggests the `known` word that is nearest to an unknown one.
    fn suggestion(&self, word: &str, known: &[&str]) -> Option<String> {
        let near = (self.warnings.len() < SUGGESTIONS_MAX).then(|| nearest(word, known.iter().copied()));
        near.flatten().map(|near| format!("did you mean {near}?"))
    }

    /// The path of a directory in which the server makes its `version-2`.
    fn database_parent(&mut self) -> String {
        let path = self.path();
        if std::path::Path::new(&path).ends_with("version-2") {
            let reason = "names a version-2 directory; the server ignores the files in it, and uses version-2/version-2";
            self.warn(reason, Some("to use those files, specify the parent directory of version-2".into()));
        }
        path
    }

    /// Reports a value that cannot be used: an error, or a warning if Apache ZooKeeper ignores such values too.
    pub(super) fn refuse(&mut self, expected: &str) {
        let (cause, (reason, fix)) = match appearance::trailing_comment(self.key, self.value) {
            Some(comment) => (Cause::TrailingComment, comment),
            None => {
                (Cause::InvalidValue, (format!("`{}` is not valid", self.value), format!("write {expected}")))
            }
        };
        if self.is_property {
            self.warn_because(cause, &format!("{reason}, so the line has no effect"), Some(fix));
        } else {
            let problem = self.problem(&reason, Some(fix));
            self.errors.push(self.causes.record(cause, problem));
        }
    }

    pub(super) fn number<T: TryFrom<i64>>(
        &mut self,
        range: RangeInclusive<i64>,
        expected: &str,
    ) -> Option<T> {
        let decimal = self.value.parse::<i64>().ok();
        let parsed = match self.is_property {
            true => decimal.filter(|_| DECIMAL.contains(&self.key)).or_else(|| decode(self.value)),
            false => decimal,
        };
        if let Some(octal) = parsed.filter(|n| decimal.is_some_and(|decimal| decimal != *n)) {
            let reason = format!(
                "`{}` is read as {octal}, since Java reads a number with a leading 0 as octal",
                self.value
            );
            self.warn_because(Cause::MisreadValue, &reason, Some("remove the leading zeros".into()));
        }
        let value = parsed.filter(|n| range.contains(n)).and_then(|n| T::try_from(n).ok());
        if value.is_none() {
            self.refuse(expected);
        }
        value
    }

    pub(super) fn int<T: TryFrom<i64>>(&mut self, into: &mut T, range: RangeInclusive<i64>, expected: &str) {
        if let Some(value) = self.number(range, expected) {
            *into = value;
        }
    }

    /// Parses a number up to `max`. 0 and negative numbers mean that the key is not set.
    fn positive<T: TryFrom<i64>>(&mut self, max: i64, expected: &str) -> Option<T> {
        self.number::<i64>(*ANY_INT.start()..=max, expected).filter(|n| *n > 0)?.try_into().ok()
    }

    /// Parses a switch that only one `word` flips. Warns of other values, unless they are a spelling of the `default`.
    pub(super) fn is_exactly(&mut self, word: &str, default: [&str; 2]) -> bool {
        if self.value != word && !default.iter().any(|same| same.eq_ignore_ascii_case(self.value)) {
            let reason = format!(
                "`{}` has no effect: only `{word}` is recognized, as in Apache ZooKeeper",
                self.value
            );
            let fix = format!("write `{word}` if you mean that, or remove the setting");
            self.warn_because(Cause::NotTheWord, &reason, Some(fix));
        }
        self.value == word
    }

    /// Parses a session timeout in milliseconds. -1 keeps the default, which is a number of ticks.
    fn session(&mut self, into: &mut u32) {
        match self.number::<i32>(-1..=i32::MAX.into(), "milliseconds, or -1 for the default") {
            Some(ms) if ms > 0 => *into = ms as u32,
            Some(0) => self.refuse("milliseconds above 0"),
            _ => {}
        }
    }

    /// Parses a largest number of connections. 0 and negative numbers mean no limit, and give 0.
    fn limit(&mut self) -> Option<u32> {
        let n = self.number::<i32>(ANY_INT, "a number of connections, 0 for no limit")?;
        Some(u32::try_from(n).unwrap_or(0))
    }

    /// Parses a switch that zkctl cannot turn off. Warns if it is false.
    pub(super) fn always_on(&mut self, how_it_is: &str) {
        if !self.bool_or(true) {
            self.warn(&format!("{how_it_is}; the line has no effect"), None);
        }
    }

    /// Parses a secret, which no message may show.
    fn session_key(&mut self, into: &mut Option<String>) {
        if self.value.len() < SESSION_KEY_MIN {
            let fix = "generate one with `openssl rand -hex 32`";
            self.error(&format!("the key is shorter than {SESSION_KEY_MIN} characters"), Some(fix.into()));
        }
        *into = Some(self.value.into());
    }

    fn keyed_sessions(&mut self, into: &mut KeyedSessions) {
        if self.value == "never" {
            *into = KeyedSessions::Never;
            return;
        }
        match self.value.parse::<jiff::Timestamp>().map(|time| u64::try_from(time.as_millisecond())) {
            Ok(Ok(ms)) => *into = KeyedSessions::From(ms),
            _ => self.refuse("a time such as 2026-12-31T18:00:00Z, or never"),
        }
    }

    /// Parses a number from 0 to 1.
    pub(super) fn part(&mut self, into: &mut f64) {
        match self.value.parse::<f64>() {
            Ok(part) if (0.0..=1.0).contains(&part) => *into = part,
            _ => self.refuse("a number from 0 to 1"),
        }
    }

    pub(super) fn bool(&mut self, into: &mut bool) {
        *into = self.bool_or(*into);
    }

    /// Parses a switch. One that is not valid is reported. As a property it is false, as in Java; else it counts as `default`.
    pub(super) fn bool_or(&mut self, default: bool) -> bool {
        let parsed: Option<bool> = self.value.to_ascii_lowercase().parse().ok();
        if parsed.is_none() && self.is_property && default {
            let reason = format!("`{}` is treated as false, as in Apache ZooKeeper", self.value);
            self.warn_because(Cause::MisreadValue, &reason, Some("write true or false".into()));
            return false;
        } else if parsed.is_none() {
            self.refuse("true or false");
        }
        parsed.unwrap_or(default)
    }

    pub(super) fn path(&mut self) -> String {
        if self.value.is_empty() {
            self.refuse("a path");
        }
        self.value.into()
    }

    fn bind_address(&mut self) -> Option<String> {
        if self.value.is_empty() {
            let fix = "write an address, or remove the line to listen on all addresses";
            self.warn("is empty, which means 127.0.0.1, as in Apache ZooKeeper", Some(fix.into()));
            return Some("127.0.0.1".into());
        }
        if self.value.contains(|c: char| !c.is_ascii_alphanumeric() && !".-_:%[]".contains(c))
            || self.value.matches(':').count() == 1
        {
            self.refuse("one host name or IP address, without a port");
        }
        let bare = self.value.strip_prefix('[').and_then(|v| v.strip_suffix(']')).unwrap_or(self.value);
        (bare != "0.0.0.0" && bare != "::" && !bare.is_empty()).then(|| bare.to_owned())
    }

    fn whitelist(&mut self) -> Whitelist {
        let words = self.value.split(',').map(str::trim_ascii).filter(|w| !w.is_empty());
        let (all, words): (Vec<&str>, Vec<&str>) = words.partition(|w| *w == "*");
        for word in &words {
            if !FOUR_LETTER_WORDS.contains(word) {
                let fix = self.suggestion(word, FOUR_LETTER_WORDS);
                self.warn(&format!("`{word}` is not a four-letter word"), fix);
            }
        }
        Whitelist { all: !all.is_empty(), words: words.into_iter().map(str::to_owned).collect() }
    }

    /// Parses a number of hours, or a number with the unit ms, s, m, h or d.
    fn purge_interval(&mut self, into: &mut u64) {
        const HOUR: u64 = 3_600_000;
        let digits = self.value.trim_end_matches(|c: char| c.is_ascii_alphabetic());
        let unit = match self.value[digits.len()..].to_ascii_lowercase().as_str() {
            "" | "h" => Some(HOUR),
            "ms" => Some(1),
            "s" => Some(1000),
            "m" => Some(60_000),
            "d" => Some(24 * HOUR),
            _ => None,
        };
        match (digits.trim_ascii().parse::<i32>(), unit) {
            (Ok(n), Some(unit)) => *into = u64::try_from(n).unwrap_or(0) * unit,
            _ => self.refuse("a number of hours, 0 for never"),
        }
    }
}
