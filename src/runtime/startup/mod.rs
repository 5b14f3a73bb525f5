//! Prepares a server: reads the configuration and recovers the database.
//! Each failure is one message with an exit code.

pub(crate) mod accounts;
pub(crate) mod allocator;
pub(crate) mod memory;
pub(crate) mod signals;

use crate::clock;
use crate::disk::fs_disk::{Directories, FsDisk};
use crate::disk::memory_guard;
use crate::failure::{ServeFailure, exit_code, refuse};
use crate::logging;
use accounts::Authentication;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::fs::{self, File};
use std::hash::{BuildHasher, RandomState};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use zkctl_core::server::{Environment, Settings, StartError, StoredState, VERSION};
use zkctl_core::session::password::Passwords;
use zkctl_core::storage::{self, DiskError, Recovered};
use zkctl_core::zab::MembersDiffer;
use zkctl_gssapi::jaas::user_name;
use zkctl_proto::config::{
    Draft, DynamicFile, KeyedSessions, MyId, Problem, Properties, SESSION_KEY_MIN, ServerConfig, TlsUse,
    last_line, text_of,
};
use zkctl_proto::format::files::UNTRUSTED;
use zkctl_proto::text::{Kind, Text, raw_byte};
use zkctl_proto::time::build_date;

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

/// Reads zoo.cfg, the dynamic file and myid. Changes nothing. Warnings about the key `expected` are not logged.
pub(super) fn load(path: &Path, options: &ServeOptions, expected: Option<&str>) -> Result<ServerConfig> {
    tracing::info!("configuration: {}", path.display());
    let bytes = read_bytes(path, Kind::ZooCfg, "the configuration")?;
    let mut draft = Draft::read(&path.display().to_string(), &text_of(bytes.clone()), &options.defines);
    let found = draft.find_paths(&bytes, fs::read_dir);
    found.map_err(|problem| ServeFailure::new(exit_code::DATA_DIR, problem.to_string()))?;
    let my_id = match draft.data_dir().map(|dir| Path::new(dir).join("myid")) {
        Some(path) if !is_missing(&path) => Some(text_of(read_bytes(&path, Kind::MyId, "myid")?)),
        _ => None,
    };
    let dynamic = read_dynamic_file(&mut draft)?;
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
fn read_dynamic_file(draft: &mut Draft) -> Result<Option<(String, String)>> {
    let Some(name) = draft.dynamic_config_file().map(str::to_owned) else { return Ok(None) };
    let text = read_text(Path::new(&name), "dynamicConfigFile")?;
    let restored = last_line::restore(draft, &text, |file| read_text(file, "the database").ok());
    if restored.is_some() {
        tracing::info!("{name} does not list this server, which has no vote until a reconfig adds it again");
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

/// Reads the database and the members back.
pub(super) fn recover(config: &ServerConfig, settings: &Settings, dirs: &Directories) -> Result<StoredState> {
    let mut disk = FsDisk::new(dirs.clone(), false).with_force_sync(config.force_sync);
    // A server that lacks the memory for its tree is killed, or aborts, without a word about the cause. It is not refused on an
    // estimate, since it might have started.
    if let Some(limit) = memory_guard::limit() {
        tracing::info!(
            "reading the database under a memory limit of {} MB; if the server exits now, raise that limit",
            limit >> 20
        );
    }
    let stored = StoredState::read(&mut disk, settings).map_err(|error| match error {
        StartError::Disk(DiskError::Recovery(error)) => {
            ServeFailure::new(exit_code::DAMAGED, with_repair(config, &mut disk, &error))
        }
        StartError::Disk(error) => ServeFailure::new(exit_code::DATA_DIR, error.to_string()),
        StartError::Untrusted(reasons) => ServeFailure::new(exit_code::DAMAGED, reasons.join("; ")),
        StartError::Members(MembersDiffer { decided }) => {
            let lines = decided.to_dynamic_text().replace('\n', "\n  ");
            refuse(format!(
                "zoo.cfg lists members that differ from those set by this ensemble's last reconfig. With the \
                 members in zoo.cfg, this server could elect a second leader. Write the ensemble's current \
                 members into zoo.cfg:\n  {lines}\nTo start with the members in zoo.cfg on all servers \
                 instead, stop them all and remove version-2/zkctl.members in each dataDir"
            ))
        }
    })?;
    let Recovered { zab, tree, notes, .. } = &stored.database;
    tracing::info!("database: zxid {}, {} znodes, {}", zab.last, tree.node_count(), zab.trust.text());
    notes.iter().for_each(|note| logging::warn(note));
    Ok(stored)
}

/// Makes the server's settings from the configuration and from this process.
pub(super) fn settings(
    config: &ServerConfig,
    authentication: Authentication,
    dirs: &Directories,
) -> Result<Settings> {
    let environment = Environment {
        seed: RandomState::new().hash_one(std::process::id()),
        wall_ms: clock::wall_millis().0,
        has_little_memory: memory::is_little(),
        passwords: passwords(config)?,
        accounts: authentication.clients,
        peer_logins: authentication.peers,
        kerberos: authentication.kerberos.map(|setup| setup.roles).unwrap_or_default(),
        user: user_name(),
        data_dir: dirs.data.display().to_string(),
        data_log_dir: dirs.log.display().to_string(),
        version_line: version_line(),
        properties: properties(),
    };
    Ok(Settings::new(config, environment))
}

/// The properties that the command `envi` reports.
fn properties() -> Vec<(String, String)> {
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
    Ok(if zkctl.session_key_optional { passwords.or_of_apache() } else { passwords })
}

/// The key in a file. The passwords of open sessions depend on these rules, so they must never change:
/// - UTF-8 counts byte for byte, with any byte order mark and line ends.
/// - A key with one zero among its first two bytes is UTF-16, if it is valid as that.
/// - In a binary key, a character from U+10FE80 on stands for each byte outside ASCII.
fn key_text(bytes: Vec<u8>) -> std::io::Result<String> {
    String::from_utf8(bytes).or_else(|other| {
        let after = |mark: &[u8]| Text::decode(&[mark, other.as_bytes()].concat());
        let as_binary = |_| after("\u{feff}".as_bytes());
        let text = match other.as_bytes() {
            [1..=0xff, 0, ..] => after(b"\xff\xfe").or_else(as_binary)?,
            [0, 1..=0xff, ..] => after(b"\xfe\xff").or_else(as_binary)?,
            bytes => Text::decode(bytes)?,
        };
        let in_key =
            |c| raw_byte(c).and_then(|byte| char::from_u32(0x10_fe00 + u32::from(byte))).unwrap_or(c);
        Ok(text.as_value().map_or_else(|_| text.as_str().chars().map(in_key).collect(), str::to_owned))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{config, empty_dir};

    #[test]
    fn a_binary_session_key_may_begin_with_a_zero() {
        let key = |bytes: &[u8]| key_text(bytes.into()).unwrap();
        assert_eq!([key(b"\x9c\0\x80\xf7"), key(b"\0\x9c\xf7\x80")], ["\u{9c}\u{f780}"; 2]);
        assert_eq!([key(b"\x9c\0a"), key(b"\0\x9ca")], ["\u{10fe9c}\0a", "\0\u{10fe9c}a"]);
    }

    #[test]
    fn damage_can_be_repaired_only_if_the_others_are_a_majority() {
        let list = |voters: u32, observers: u32| {
            let role = |n| if n > voters { ":observer" } else { "" };
            let line = |n| format!("server.{n}=h{n}:2182:2183{}\n", role(n));
            let ticks = "tickTime=2000\ninitLimit=10\nsyncLimit=5\n";
            ticks.to_owned() + &(1..=voters + observers).map(line).collect::<String>()
        };
        let can_be_repaired =
            |config: &ServerConfig| Settings::new(config, Environment::default()).can_be_repaired();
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
        assert!(load(&path, &options, None).unwrap_err().message.contains("is missing"));
        // Permissions do not keep root from reading, but a directory cannot be read as a file.
        fs::create_dir(place.join("myid")).unwrap();
        let refused = load(&path, &options, None).unwrap_err().message;
        assert!(refused.starts_with("cannot read myid") && !refused.contains("echo"), "{refused}");
        fs::remove_dir_all(&place).unwrap();
    }
}
