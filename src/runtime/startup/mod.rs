//! Prepares a server: reads the configuration and recovers the database.
//! Each failure is one message with an exit code.

pub(crate) mod accounts;
pub(crate) mod allocator;
pub(crate) mod memory;
pub(crate) mod signals;

use crate::clock;
use crate::disk::fs_disk::{Directories, FsDisk};
use crate::failure::{ServeFailure, exit_code, refuse};
use crate::logging;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use zkctl_core::auth::AuthRules;
use zkctl_core::server::{ConfFacts, ExpirySettings, Server, ServerParts, Settings, VERSION};
use zkctl_core::session::password::Passwords;
use zkctl_core::storage::{self, DiskError, DiskSpaceMarks, Recovered, RecoveryOptions, StorageOptions};
use zkctl_core::tree::ExtendedTypes;
use zkctl_core::zab;
use zkctl_gssapi::jaas::user_name;
use zkctl_proto::config::{
    Draft, DynamicFile, KeyedSessions, MyId, Problem, Properties, SESSION_KEY_MIN, ServerConfig, TlsUse,
    last_line, text_of,
};
use zkctl_proto::format::files::{MEMBERS, UNTRUSTED};
use zkctl_proto::ids::Sid;
use zkctl_proto::limits;
use zkctl_proto::text::{Kind, Text, raw_byte};
use zkctl_proto::time::build_date;
use zkctl_proto::zxid::Zxid;

#[derive(Clone, Debug, Default)]
pub struct ServeOptions {
    /// Path of zoo.cfg. `None`: `conf/zoo.cfg` in the working directory or beside the binary's directory.
    pub config: Option<PathBuf>,
    /// Directory for log files. `None`: log to stderr.
    pub log_dir: Option<PathBuf>,
    /// Properties given as `-D name=value`.
    pub defines: Vec<(String, String)>,
    /// Directory of the control socket. `None`: that of `ZKCTL_RUN_DIR`; without it, the server takes no admin commands.
    pub run_dir: Option<PathBuf>,
}

type Result<T> = std::result::Result<T, ServeFailure>;

/// The given zoo.cfg, else `conf/zoo.cfg` in the working directory, else `../conf/zoo.cfg` from the binary's directory.
pub(super) fn find_config(options: &ServeOptions) -> Result<PathBuf> {
    if let Some(given) = &options.config {
        return Ok(given.clone());
    }
    let here = PathBuf::from("conf/zoo.cfg");
    let beside =
        std::env::current_exe().ok().and_then(|exe| Some(exe.parent()?.parent()?.join("conf/zoo.cfg")));
    if let Some(found) = std::iter::once(&here).chain(&beside).find(|path| path.is_file()) {
        return Ok(found.clone());
    }
    let beside = beside.map_or_else(String::new, |b| format!(" and no {}", b.display()));
    let message =
        format!("there is no {}{beside}; pass the path of a zoo.cfg: zkctl serve PATH", here.display());
    Err(refuse(message))
}

fn read_bytes(path: &Path, kind: Kind, what: &str) -> Result<Vec<u8>> {
    File::open(path)
        .and_then(|file| kind.read_bytes(file))
        .map_err(|e| refuse(format!("cannot read {what} {}: {e}", path.display())))
}

pub(super) fn read_text(path: &Path, what: &str) -> Result<String> {
    read_bytes(path, Kind::ZooCfg, what).map(text_of)
}

/// Whether a file does not exist. A file that exists and cannot be looked at is not missing.
fn is_missing(path: &Path) -> bool {
    fs::metadata(path).is_err_and(|e| matches!(e.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory))
}

/// Reads zoo.cfg, the dynamic file and myid. Changes nothing.
pub(super) fn load(path: &Path, options: &ServeOptions) -> Result<ServerConfig> {
    load_expecting(path, options, None)
}

/// Like `load`, but does not log warnings about the key `expected`.
pub(super) fn load_expecting(
    path: &Path,
    options: &ServeOptions,
    expected: Option<&str>,
) -> Result<ServerConfig> {
    tracing::info!("configuration: {}", path.display());
    let bytes = read_bytes(path, Kind::ZooCfg, "the configuration")?;
    let mut draft = Draft::read(&path.display().to_string(), &text_of(bytes.clone()), &options.defines);
    let found = draft.find_paths(&bytes, fs::read_dir);
    found.map_err(|problem| ServeFailure::new(exit_code::DATA_DIR, problem.to_string()))?;
    let my_id = match draft.data_dir().map(|dir| Path::new(dir).join("myid")) {
        Some(path) if !is_missing(&path) => Some(text_of(read_bytes(&path, Kind::MyId, "myid")?)),
        _ => None,
    };
    let dynamic = read_dynamic_file(&mut draft, my_id.as_deref())?;
    let my_id = my_id.as_deref().map_or(MyId::Missing, MyId::Text);
    let dynamic = dynamic.as_ref().map(|(file, text)| DynamicFile { file, text });
    let finished = draft.finish(my_id, dynamic);
    for warning in finished.as_ref().map_or_else(|errors| &errors.warnings, |(_, warnings)| warnings) {
        if expected.is_none_or(|key| warning.key.as_deref() != Some(key)) {
            logging::warn(&warning.to_string());
        }
    }
    let (config, _) = finished.map_err(refuse)?;
    check_revocation_flag(&config, &text_of(bytes), &options.defines)?;
    if let Some(ms) = config.zkctl.leader_silence_ms {
        tracing::info!(
            "zkctl.leader.silenceMs={ms}: a zkctl leader is replaced if it is unresponsive for longer than this limit"
        );
    }
    Ok(config)
}

/// The name and text of the dynamic file. If a reconfig has removed this server, the text gets the server's last line back.
fn read_dynamic_file(draft: &mut Draft, my_id: Option<&str>) -> Result<Option<(String, String)>> {
    let Some(name) = draft.dynamic_config_file().map(str::to_owned) else { return Ok(None) };
    let text = read_text(Path::new(&name), "dynamicConfigFile")?;
    let stored = draft.data_dir().map(|dir| Path::new(dir).join("version-2").join(MEMBERS));
    let stored = stored.and_then(|file| read_text(&file, "the members").ok());
    let restored = my_id.zip(stored).and_then(|(my_id, stored)| last_line::restore(&text, my_id, &stored));
    if let Some(restored) = &restored {
        tracing::info!("{name} does not list this server, which has no vote until a reconfig adds it again");
        last_line::adapt(draft, restored);
    }
    Ok(Some((name, restored.unwrap_or(text))))
}

/// With this JVM flag, Apache ZooKeeper 3.10 refuses revoked certificates unless `crl` is set. zkctl would need files of CRLs.
fn check_revocation_flag(config: &ServerConfig, zoo_cfg: &str, defines: &[(String, String)]) -> Result<()> {
    const FLAG: &str = "com.sun.net.ssl.checkRevocation";
    if !defines.iter().any(|(name, value)| name == FLAG && value.eq_ignore_ascii_case("true")) {
        return Ok(());
    }
    let lines = Properties::parse(&config.file, zoo_cfg).unwrap_or_default();
    for purpose in TlsUse::needed(config) {
        let key = format!("{}crl", purpose.prefix());
        if lines.get(&key).is_none() && !defines.iter().any(|(name, _)| name.ends_with(&key)) {
            let problem =
                Problem::in_file("-D", "has no effect on zkctl, so revoked certificates would be accepted")
                    .key(FLAG);
            return Err(refuse(problem.fix(format!("set {key}=true and zkctl.{key}Files, or {key}=false"))));
        }
    }
    Ok(())
}

/// Raises the limit of open files as far as the system allows. Every connection needs one.
pub fn raise_file_limit() {
    let limit = getrlimit(Resource::Nofile);
    // macOS reports no hard limit, and allows OPEN_MAX.
    if let Some(maximum) = limit.maximum.or(Some(10_240))
        && limit.current.is_some_and(|now| now < maximum)
        && let Err(e) = setrlimit(Resource::Nofile, Rlimit { current: Some(maximum), ..limit })
    {
        logging::warn(&format!("cannot raise the limit of open files: {e}"));
    }
}

pub(super) fn recovery_options(config: &ServerConfig, seed: u64) -> RecoveryOptions {
    RecoveryOptions {
        seed,
        extended_types: ExtendedTypes::new(config.extended_types, config.emulate_353_ttl),
        may_begin: config.is_standalone() || config.db_autocreate == Some(true),
        trust_empty: config.trust_empty_snapshot,
    }
}

/// Whether the other voters are a quorum without this one. Then this server can get lost data from them.
fn can_be_repaired(config: &ServerConfig) -> bool {
    !config.is_standalone() && config.members.is_quorum(|sid| Some(sid) != config.my_sid)
}

/// The error's message. For a corrupt or shortened txn log it ends with the commands that keep the intact txns.
fn with_repair(config: &ServerConfig, disk: &mut FsDisk, error: &storage::RecoveryError) -> String {
    let (data, txlog) = (&config.data_dir, &config.data_log_dir);
    let remove_mark = shell_words::join(["rm", &format!("{txlog}/version-2/zkctl.durable")]);
    let go_on = format!(
        "To go on with the writes that are left, and lose the later ones, in a shell of root or of the server's user, run: {remove_mark}"
    );
    let file = match error {
        storage::RecoveryError::Missing { .. } => return format!("{error}. {go_on}"),
        storage::RecoveryError::Corrupt { file, offset, why, durable }
            if offset < durable && storage::is_only_short(disk, file) == Ok(true) =>
        {
            return format!(
                "{file} is corrupt at offset {offset}: {why}. Restore the whole file if you have it. {go_on}"
            );
        }
        storage::RecoveryError::Corrupt { file, .. } => file,
        _ => return error.to_string(),
    };
    // A deployed host does not have zkctl in its PATH.
    let zkctl = std::env::current_exe().map_or_else(|_| "zkctl".into(), |path| path.display().to_string());
    let log = format!("{txlog}/version-2/{file}");
    let repair = shell_words::join([&zkctl, "txnlog", "repair", &log, "--data-dir", data]);
    let accept_loss = shell_words::join(["rm", &format!("{data}/version-2/{UNTRUSTED}")]);
    format!("{error}. In a shell of root or of the server's user, run: {repair} && {accept_loss}")
}

fn disk_failure(error: DiskError) -> ServeFailure {
    ServeFailure::new(exit_code::DATA_DIR, error.to_string())
}

/// Reads the database back. If other servers can replace what is corrupt, sets the corrupt files aside. Also returns
/// the seed for hash tables and random choices.
pub(super) fn recover(config: &ServerConfig, dirs: &Directories) -> Result<(Recovered, u64)> {
    let seed = RandomState::new().hash_one(std::process::id());
    let options = recovery_options(config, seed);
    let mut disk = FsDisk::new(dirs.clone(), false).with_force_sync(config.force_sync);
    let recovered = match can_be_repaired(config) {
        true => storage::recover_repairable(&mut disk, &options),
        false => storage::recover(&mut disk, &options),
    };
    let mut recovered = recovered.map_err(|e| match e {
        DiskError::Recovery(error) => {
            ServeFailure::new(exit_code::DAMAGED, with_repair(config, &mut disk, &error))
        }
        DiskError::Io { .. } | DiskError::Unreadable { .. } => disk_failure(e),
    })?;
    if config.is_standalone() && recovered.zab.trust == zab::DatabaseState::Lost {
        // A standalone server has no leader from which it could get a valid database.
        if !storage::accept_copy(&mut disk).map_err(disk_failure)? {
            return Err(ServeFailure::new(exit_code::DAMAGED, recovered.notes.join("; ")));
        }
        recovered.zab.trust = zab::DatabaseState::Trusted;
    }
    let last = recovered.zab.last;
    tracing::info!(
        "database: zxid {last}, {} znodes, {}",
        recovered.tree.node_count(),
        recovered.zab.trust.text()
    );
    Ok((recovered, seed))
}

/// The properties that the command `envi` reports.
fn environment() -> Vec<(String, String)> {
    let var = |name: &str| std::env::var(name).unwrap_or_default();
    // Apache ZooKeeper's value for a property that the JVM lacks. Monitoring scripts look for these keys.
    let unknown = || "<NA>".to_owned();
    let uname = rustix::system::uname();
    let text = |s: &std::ffi::CStr| s.to_string_lossy().into_owned();
    let cwd = std::env::current_dir().map(|d| d.display().to_string()).unwrap_or_default();
    [
        ("zookeeper.version", version_line()),
        ("host.name", text(uname.nodename())),
        ("java.version", unknown()),
        ("java.vendor", unknown()),
        ("java.home", unknown()),
        ("java.class.path", unknown()),
        ("java.library.path", unknown()),
        ("java.io.tmpdir", unknown()),
        ("java.compiler", unknown()),
        ("os.name", text(uname.sysname())),
        ("os.arch", text(uname.machine())),
        ("os.version", text(uname.release())),
        ("user.name", user_name()),
        ("user.home", var("HOME")),
        ("user.dir", cwd),
    ]
    .map(|(key, value)| (key.to_owned(), value))
    .to_vec()
}

fn version_line() -> String {
    let seconds = env!("ZKCTL_BUILD_SECONDS").parse().unwrap_or(0);
    format!("{VERSION}, built on {}", build_date(seconds))
}

/// Tells a new server its memory limit, whether it has run alone, and whether its database is a copy.
pub(super) fn set_safeguards(server: &mut Server, config: &ServerConfig, dirs: &Directories) -> Result<()> {
    server.limit_memory(memory::limit(config));
    if let Some(mb) = config.zkctl.client_output_mb {
        server.limit_output((mb as usize).saturating_mul(1 << 20));
    }
    let mut disk = FsDisk::new(dirs.clone(), false);
    let alone = storage::AloneMark::read(&mut disk).map_err(disk_failure)?;
    alone.into_iter().for_each(|mark| server.was_alone(mark));
    if server.zab().trust() == zab::DatabaseState::Lost
        && storage::is_copy(&mut disk).map_err(disk_failure)?
    {
        server.start_from_copy();
    }
    Ok(())
}

fn kb(limit: i64) -> Option<u64> {
    u64::try_from(limit).ok().filter(|kb| *kb > 0).map(|kb| kb.saturating_mul(1024))
}

/// The configured thresholds for free disk space.
pub(super) fn disk_space_marks(config: &ServerConfig) -> DiskSpaceMarks {
    let bytes = |mb: Option<u64>| mb.map(|mb| mb << 20);
    DiskSpaceMarks { soft: bytes(config.zkctl.disk_soft_mb), hard: bytes(config.zkctl.disk_hard_mb) }
}

/// How session passwords are made. A file that holds the key must be the server's own.
pub(super) fn passwords(config: &ServerConfig) -> Result<Passwords> {
    let zkctl = &config.zkctl;
    let from_file = |file: &String| {
        let refuse = |why: &str| refuse(format!("zkctl.session.keyFile {file}: {why}"));
        let mode = fs::metadata(file).map_err(|e| refuse(&e.to_string()))?.mode();
        if mode & 0o077 != 0 {
            return Err(refuse(
                "other users can read or write this file; run `chmod 600` on the file, and generate a new \
                 key if another user may have accessed the current key",
            ));
        }
        let bytes = File::open(file).and_then(|file| Kind::Secret.read_bytes(file));
        let text = bytes.and_then(key_text).map_err(|e| refuse(&e.to_string()))?;
        let key = text.trim();
        if key.len() < SESSION_KEY_MIN {
            return Err(refuse("the key is too short; generate one with `openssl rand -hex 32`"));
        }
        Ok(key.to_owned())
    };
    let key = match &zkctl.session_key_file {
        Some(file) => Some(from_file(file)?),
        None => zkctl.session_key.clone(),
    };
    let from_ms = match zkctl.keyed_sessions {
        KeyedSessions::All => Some(0),
        KeyedSessions::From(ms) => Some(ms),
        KeyedSessions::Never => None,
    };
    let passwords = key.map(|key| Passwords::keyed(&key, from_ms)).unwrap_or_default();
    Ok(if zkctl.session_key_optional { passwords.or_of_original() } else { passwords })
}

/// A key in UTF-8 counts byte for byte, with any byte order mark and line ends: the passwords of open sessions depend on it.
/// They also depend on the character, from U+10FE80 on, that stands for each byte of a binary key.
fn key_text(bytes: Vec<u8>) -> std::io::Result<String> {
    String::from_utf8(bytes).or_else(|other| {
        let text = Text::decode(other.as_bytes())?;
        let in_key =
            |c| raw_byte(c).and_then(|byte| char::from_u32(0x10_fe00 + u32::from(byte))).unwrap_or(c);
        Ok(text.as_str().chars().map(in_key).collect())
    })
}

/// How many requests may be in flight: the smaller one of two limits. Apache ZooKeeper pauses in another way at each.
fn outstanding_max(config: &ServerConfig) -> usize {
    let all = config.global_outstanding;
    let max = Some(config.throttles.max_requests).filter(|max| *max > 0);
    max.map_or(all, |max| max.min(all)) as usize
}

pub(super) fn auth_rules(config: &ServerConfig) -> AuthRules {
    AuthRules {
        super_digest: config.super_digest.clone(),
        digest: config.digest_auth,
        skip_acl: config.skip_acl,
        x509: config.secure_client.is_some() || config.tls.client_port_accepts,
        x509_super: config.tls.super_user.clone(),
        required: config.logins.enforced.then(|| config.logins.schemes.clone()),
        logins: config.logins.clone(),
    }
}

fn expiry(config: &ServerConfig) -> ExpirySettings {
    ExpirySettings {
        check_ms: config.containers.check_ms,
        max_per_minute: config.containers.max_per_minute,
        never_used_ms: config.containers.never_used_ms,
    }
}

/// The members that the ensemble has decided on last, or those from the configuration. A standalone server has none, also on
/// the directories of an ensemble.
fn members(config: &ServerConfig, recovered: &Recovered) -> Result<zab::Members> {
    if config.is_standalone() {
        return Ok(zab::Members::new(config.members.clone()));
    }
    let (me, in_tree) = (config.my_sid.unwrap_or(Sid(0)), recovered.tree.config_version());
    let members = zab::Members::recovered(me, config.members.clone(), recovered.members.as_deref(), in_tree);
    members.map_err(|zab::MembersDiffer { decided }| {
        let lines = decided.to_dynamic_text().replace('\n', "\n  ");
        let message = format!(
            "zoo.cfg lists members that differ from those set by this ensemble's last reconfig. With the \
             members in zoo.cfg, this server could elect a second leader. Write the ensemble's current \
             members into zoo.cfg:\n  {lines}\nTo start with the members in zoo.cfg on all servers \
             instead, stop them all and remove version-2/zkctl.members in each dataDir"
        );
        refuse(message)
    })
}

fn zab_config(config: &ServerConfig) -> zab::Config {
    zab::Config {
        me: config.my_sid.unwrap_or(Sid(0)),
        standalone: config.is_standalone(),
        joined: config.zkctl.joined.clone(),
        reconfig: config.reconfig_enabled,
        observer_master_port: config.observer_master_port,
        tick_ms: config.tick_ms.into(),
        init_limit: config.init_limit.into(),
        connect_limit: config.connect_limit.into(),
        sync_limit: config.sync_limit.into(),
        leader_silence_ms: config.zkctl.leader_silence_ms,
        syncs_max: config.syncs_max,
        finalize_wait_ms: 200,
        resend_ms: limits::NOTIFICATION_MS,
        window: (limits::COMMITTED_WINDOW_TXNS, limits::COMMITTED_WINDOW_BYTES),
        counter_max: Zxid::COUNTER_MAX,
    }
}

/// Collects what the server is made from: settings and the recovered database.
pub(super) fn server_parts(
    config: &ServerConfig,
    recovered: Recovered,
    seed: u64,
    dirs: &Directories,
) -> Result<ServerParts> {
    let me = config.my_sid.unwrap_or(Sid(0));
    let wall = clock::wall_millis().0;
    let storage = StorageOptions {
        snap_count: config.snap_count,
        snap_bytes: kb(config.snap_size_limit_kb).unwrap_or(u64::MAX),
        log_bytes: kb(config.txn_log_size_limit_kb),
        prealloc_bytes: config.prealloc_bytes,
        compression: config.snapshot_compression,
        force_sync: config.force_sync,
        purge: (config.autopurge.retain as usize, config.autopurge.interval_ms),
        recovery: recovery_options(config, seed),
        seed,
    };
    let port = |a: &Option<zkctl_proto::config::ClientAddress>| a.as_ref().map_or(-1, |a| i32::from(a.port));
    let settings = Settings {
        me,
        tick_ms: config.tick_ms.into(),
        session_ms: (config.min_session_ms as i32, config.max_session_ms as i32),
        connections_per_ip: config.max_client_cnxns as usize,
        connections: config.max_cnxns as usize,
        outstanding_max: outstanding_max(config),
        turn_work: limits::TURN_WORK,
        throttles: config.throttles.clone(),
        passwords: passwords(config)?,
        sessionless_ms: config.sessionless_ms,
        frame_max: config.jute_max_buffer as usize,
        slice: memory::snapshot_slice(),
        snapshot_size_factor: config.snapshot_size_factor,
        txn_max: (config.jute_max_buffer as usize + config.jute_extra as usize).min(limits::RECORD_BYTES_MAX),
        leader_serves: config.leader_serves,
        voters_min: if config.standalone_enabled { 2 } else { 1 },
        enforce_quota: config.enforce_quota,
        local_sessions: config.local_sessions,
        upgrade_local_sessions: config.upgrade_local_sessions,
        read_only_mode: config.read_only_mode,
        expiry: expiry(config),
        rules: auth_rules(config),
        // `accounts::read` has these.
        accounts: None,
        peer_logins: None,
        audit_user: config.audit.then(user_name),
        slow_operation_ms: config.zkctl.slow_operation_ms.unwrap_or(config.fsync_warning_ms),
        whitelist: config.whitelist.clone(),
        conf: ConfFacts {
            client_port: port(&config.client),
            secure_client_port: port(&config.secure_client),
            data_dir: dirs.data.display().to_string(),
            data_log_dir: dirs.log.display().to_string(),
            listen_backlog: config.listen_backlog.unwrap_or(-1),
        },
        version_line: version_line(),
        environment: environment(),
        seed,
        began_wall_ms: wall,
        storage,
        zab: zab_config(config),
    };
    let members = members(config, &recovered)?.with_oracle(config.oracle_path.is_some());
    Ok(ServerParts { settings, members, recovered })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{config, empty_dir};

    #[test]
    fn damage_can_be_repaired_only_if_the_others_are_a_majority() {
        let list = |voters: u32, observers: u32| {
            let role = |n| if n > voters { ":observer" } else { "" };
            let line = |n| format!("server.{n}=h{n}:2182:2183{}\n", role(n));
            let ticks = "tickTime=2000\ninitLimit=10\nsyncLimit=5\n";
            ticks.to_owned() + &(1..=voters + observers).map(line).collect::<String>()
        };
        assert!(!can_be_repaired(&config("", "1")), "standalone");
        assert!(!can_be_repaired(&config(&list(2, 0), "1")), "one other of two");
        assert!(can_be_repaired(&config(&list(3, 0), "1")));
        assert!(can_be_repaired(&config(&list(4, 0), "4")), "three others of four");
        assert!(can_be_repaired(&config(&list(2, 1), "3")), "an observer of two voters");
        assert!(!can_be_repaired(&config(&list(2, 1), "2")), "a voter of two beside an observer");
        let heavy = list(3, 0) + "group.1=1:2:3\nweight.1=3\n";
        assert!(!can_be_repaired(&config(&heavy, "1")), "the others have less weight");
        assert!(can_be_repaired(&config(&heavy, "2")));
    }

    #[test]
    fn a_myid_that_cannot_be_read_is_not_reported_as_missing() {
        let place = empty_dir("myid");
        let file = place.join("zoo.cfg");
        let text = format!("dataDir={}\nclientPort=2181\ninitLimit=10\nsyncLimit=5\n", place.display());
        fs::write(&file, text + "server.1=a:2182:2183\nserver.2=b:2182:2183\nserver.3=c:2182:2183\n")
            .unwrap();
        let options = ServeOptions { config: Some(file), ..ServeOptions::default() };
        let path = options.config.clone().unwrap();
        assert!(load(&path, &options).unwrap_err().message.contains("is missing"));
        // Permissions do not keep root from reading, but a directory cannot be read as a file.
        fs::create_dir(place.join("myid")).unwrap();
        let refused = load(&path, &options).unwrap_err().message;
        assert!(refused.starts_with("cannot read myid") && !refused.contains("echo"), "{refused}");
        fs::remove_dir_all(&place).unwrap();
    }
}
