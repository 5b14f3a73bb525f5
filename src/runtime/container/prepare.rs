//! The first half of a container's start, which may run as root: chooses the dialect, and writes zoo.cfg and `myid`.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use zkctl_proto::config::{Properties, escaped, my_id_from_text, text_of};
use zkctl_proto::container::{Dialect, Generated, Mounts, Storage, Variables, choose};
use zkctl_proto::text::Kind;

use super::files::{Owner, create_dir, has_database, holds};
use crate::logging::{Severity, log_line};

/// A file in `dataDir`, and a link to it in the run directory, with the users to whom the root of a new database has yet to be
/// restricted, one on each line.
pub const ROOT_ACL_PENDING: &str = "zkctl.acl-pending";

/// How to run the server. It has no `Debug`: variables may be passwords.
pub struct Start {
    pub dialect: Dialect,
    /// With the values of `*_FILE`.
    pub variables: Variables,
    pub zoo_cfg: PathBuf,
    /// The uid and gid to drop to.
    pub user: Option<(u32, u32)>,
}

fn warn(text: &str) {
    log_line(Severity::Warn, text);
}

/// Prepares the files of a server. `given` is a zoo.cfg that the container's command names.
///
/// # Errors
/// Why the server cannot start, and what to change.
pub fn prepare(run_dir: &Path, given: Option<&Path>) -> Result<Start, String> {
    let lossy = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    let mut variables = Variables::new(std::env::vars_os().map(|(name, value)| (lossy(name), lossy(value))));
    let mounts = Mounts::parse(&text_of(fs::read("/proc/self/mountinfo").unwrap_or_default()));
    let (dialect, reason) = choose(&variables, &databases(&variables), &mounts)?;
    log_line(Severity::Info, &format!("dialect: {}, by {reason}", dialect.name()));
    variables.read_files(dialect, |file| {
        let text = File::open(file).and_then(|file| Kind::Secret.read(file));
        text.map(|text| text.into_string()).map_err(|e| e.to_string())
    })?;
    variables.without_effect(dialect).iter().for_each(|warning| warn(warning));
    dialect.check(&variables)?;
    super::claim(run_dir)?;
    let owner = Owner(user_for(dialect));
    let usual = dialect.config_file(&variables);
    let zoo_cfg = match given {
        Some(file) if file != usual || file.exists() => file.to_owned(),
        _ if dialect.keeps_config(&variables) && usual.exists() => {
            log_line(
                Severity::Info,
                &format!("{} exists, so its settings count and not the variables", usual.display()),
            );
            usual
        }
        _ => write_config(&dialect.generate(&variables)?, &usual, run_dir, owner)?,
    };
    let start = Start { dialect, variables, zoo_cfg, user: owner.0 };
    // Without `dataDir` the server says what is wrong with the file.
    if let Some((data, log)) = directories(&start.zoo_cfg) {
        start.prepare_data(&data, run_dir)?;
        let _ = create_dir(&log);
        check_storage(&data, &log, &mounts);
        [&data, &log].iter().for_each(|dir| owner.take_directory(dir));
    }
    owner.take_directory(run_dir);
    Ok(start)
}

/// The `dataDir` and `dataLogDir` of a zoo.cfg, without links.
fn directories(zoo_cfg: &Path) -> Option<(PathBuf, PathBuf)> {
    let bytes = File::open(zoo_cfg).and_then(|file| Kind::ZooCfg.read_bytes(file)).ok()?;
    let properties = Properties::parse("", text_of(bytes).trim_start_matches('\u{feff}')).ok()?;
    let dir = |key| {
        let written = Some(properties.get(key)?.value.trim()).filter(|dir| !dir.is_empty())?;
        fs::canonicalize(written).or_else(|_| std::path::absolute(written)).ok()
    };
    let data = dir("dataDir")?;
    Some((data.clone(), dir("dataLogDir").unwrap_or(data)))
}

/// The dialects whose data directory holds a database, with that directory.
fn databases(variables: &Variables) -> Vec<(Dialect, PathBuf)> {
    let database = |dialect: Dialect| {
        let configured =
            directories(&dialect.config_file(variables)).filter(|_| dialect.keeps_config(variables));
        let dir = configured
            .map(|(data, _)| data)
            .or_else(|| fs::canonicalize(dialect.data_dir(variables)).ok())?;
        has_database(&dir).then_some((dialect, dir))
    };
    Dialect::ALL.into_iter().filter_map(database).collect()
}

/// The user to drop to, if this process is root and has the capabilities for that.
fn user_for(dialect: Dialect) -> Option<(u32, u32)> {
    /// CAP_CHOWN, CAP_SETGID and CAP_SETUID.
    const NEEDED: u64 = 1 | 1 << 6 | 1 << 7;
    if !rustix::process::geteuid().is_root() {
        return None;
    }
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask =
        status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("CapEff:")?.trim(), 16).ok());
    let (uid, gid) = dialect.user();
    if mask.is_some_and(|mask| mask & NEEDED != NEEDED) {
        warn(&format!(
            "the server stays root, and cannot write files of uid {uid}: the container lacks the capabilities to change its \
             user. Start it with `user: \"{uid}:{gid}\"`"
        ));
        return None;
    }
    Some((uid, gid))
}

/// Writes the configuration where the image has it, so that it keeps the members of a reconfig when the container restarts. If that
/// place is read-only, writes it below the run directory. Returns the path of zoo.cfg.
fn write_config(
    generated: &Generated,
    usual: &Path,
    run_dir: &Path,
    owner: Owner,
) -> Result<PathBuf, String> {
    let write = |file: &Path| {
        let mut text = format!("# Generated from the container's variables.\n{}", generated.zoo_cfg);
        if let Some(jaas) = &generated.jaas {
            let jaas_file = file.with_file_name("zoo_jaas.conf");
            owner.write(&jaas_file, jaas)?;
            text += &format!("java.security.auth.login.config={}\n", escaped(&jaas_file.to_string_lossy()));
        }
        owner.write(file, &text)?;
        // A reconfig writes files beside it.
        file.parent().inspect(|dir| owner.take(dir));
        std::io::Result::Ok(file.to_owned())
    };
    let fallback = run_dir.join("conf/zoo.cfg");
    write(usual).or_else(|_| {
        if usual.exists() {
            warn(&format!(
                "{} is not read: as in Confluent's image, the variables replace it",
                usual.display()
            ));
        }
        write(&fallback).map_err(|e| format!("cannot write {}: {e}", fallback.display()))
    })
}

impl Start {
    /// Writes `myid`, and for a new database the users of its root.
    fn prepare_data(&self, data: &Path, run_dir: &Path) -> Result<(), String> {
        let write = |file: &Path, text: &str| {
            Owner(self.user).write(file, text).map_err(|e| {
                let uid = rustix::process::geteuid().as_raw();
                let dir = data.display();
                format!(
                    "cannot write {}: {e}; mount a volume at {dir} that uid {uid} can write",
                    file.display()
                )
            })
        };
        let (file, pending) = (data.join("myid"), data.join(ROOT_ACL_PENDING));
        let name = self.dialect.id_variable();
        let parse = |id: &str| {
            my_id_from_text(id).map_err(|id| format!("{name}: `{id}` is no id; write a number from 1 to 255"))
        };
        let wanted = self.variables.get(name).map(parse).transpose()?;
        if !file.exists() {
            let users = self.dialect.root_users(&self.variables);
            if !users.is_empty() && !has_database(data) {
                write(&pending, &users.join("\n"))?;
            }
            write(&file, &wanted.map_or("1\n".into(), |id| format!("{id}\n")))?;
        } else if let Some(wanted) = wanted
            && let Ok(stored) = my_id_from_text(&text_of(fs::read(&file).unwrap_or_default()))
            && stored != wanted
        {
            let differ = format!("{name} is {wanted}, but {} held {stored}", file.display());
            if self.dialect == Dialect::Confluent {
                write(&file, &format!("{wanted}\n"))?;
                warn(&format!("{differ}; the variable counts. Check that this is the right volume"));
            } else {
                warn(&format!("{differ}; the file counts. Check that this is the right volume"));
            }
        }
        super::link(&pending, &run_dir.join(ROOT_ACL_PENDING))
            .map_err(|e| format!("cannot write {}: {e}", run_dir.display()))
    }
}

/// Warns of data that will not outlive the container, and of a log that has not.
fn check_storage(data: &Path, log: &Path, mounts: &Mounts) {
    let of_log = mounts.warning("dataLogDir", log).filter(|_| log != data);
    mounts.warning("dataDir", data).iter().chain(&of_log).for_each(|warning| warn(warning));
    // A zkctl server that has had no write since its snapshot may have no log either, but it has marked the directory.
    if !holds(data, "snapshot.") || holds(log, "log.") || holds(log, "zkctl.database") {
        return;
    }
    warn(&format!(
        "{} holds a snapshot, but {} holds no transaction log: any write after that snapshot is missing. If the log is \
         on another volume, stop the server and mount that one",
        data.display(),
        log.display()
    ));
    // The server refuses to go on without its log directory, which could be mounted again. This one is gone with the last container,
    // and Apache ZooKeeper starts from the snapshot then.
    if mounts.storage_of(log) != Storage::Named {
        let _ = fs::remove_file(data.join("version-2/zkctl.database"));
    }
}
