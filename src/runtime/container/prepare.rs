//! A container's start. Its first half may run as root: it chooses the dialect, and writes zoo.cfg and `myid`. The server's user then
//! prepares the log directory.

use std::fs;
use std::path::{Path, PathBuf};

use zkctl_proto::config::{Properties, escaped, my_id_from_text, text_of};
use zkctl_proto::container::{
    Choice, Config, Dialect, Files as _, Generated, JAAS, Mounts, Storage, Variables, command_environment,
    decide,
};

use super::config_dir;
use super::files::{OnDisk, Owner, create_dir, has_database, holds, is_provisional, mark_provisional};
use super::inner_log::LogPlaces;
use crate::failure::ServeFailure;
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

fn mounts() -> Mounts {
    Mounts::parse(&text_of(fs::read("/proc/self/mountinfo").unwrap_or_default()))
}

fn choice(given: Option<&Path>) -> Result<(Choice, Mounts), String> {
    let lossy = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    let variables = Variables::new(std::env::vars_os().map(|(name, value)| (lossy(name), lossy(value))));
    let mounts = mounts();
    Ok((decide(&variables, &mounts, &OnDisk, given)?, mounts))
}

/// Writes the zoo.cfg and `myid` that the dialect's image gives a custom command, and returns the variables that it adds. Both files
/// are provisional: unless the command edits them, [`prepare`] goes by the variables that it finds then. Confluent's dialect
/// overwrites the user's configuration only if `replaces` is set.
///
/// # Errors
/// No dialect can start with the present variables.
pub fn configure(replaces: bool) -> Result<Vec<(&'static str, String)>, String> {
    let (Choice { dialect, variables, config, .. }, _) = choice(None)?;
    let zoo_cfg = dialect.config_file(&variables);
    let start = Start { dialect, variables, zoo_cfg, user: user_for(dialect).unwrap_or_default() };
    if let Config::Generated(generated) = config {
        let is_users =
            OnDisk.text(&start.zoo_cfg).is_some_and(|text| !text.is_ok_and(|text| Generated::wrote(&text)));
        let write = || write_generated(&generated, &start.zoo_cfg, Owner(start.user), true);
        if !is_users {
            // The command may not need the file, and the start has another place for it.
            let _ = write();
        } else if replaces {
            write().map_err(|e| {
                format!(
                    "cannot replace {}: {e}; do not mount this file into the container",
                    start.zoo_cfg.display()
                )
            })?;
        }
    }
    // The command may be written for the official image, and the other variables left over. By editing this file it says so.
    let official = Dialect::Official.config_file(&start.variables);
    if !official.exists()
        && let Ok(generated) = Dialect::Official.generate(&start.variables)
    {
        let _ =
            write_generated(&generated, &official, Owner(start.user.map(|_| Dialect::Official.user())), true);
    }
    if let Some((data, _)) =
        directories(&start.zoo_cfg).filter(|(data, _)| lacks_id(data) && !has_database(data))
        && start.prepare_data(&data).is_ok()
        && mark_provisional(&data.join("myid")).is_err()
    {
        let _ = fs::remove_file(data.join("myid"));
    }
    Ok(command_environment(dialect, &start.variables))
}

fn lacks_id(data: &Path) -> bool {
    let file = data.join("myid");
    !file.exists() || is_provisional(&file)
}

/// Prepares the files of a server. `given` is a zoo.cfg that the container's command names.
///
/// # Errors
/// Why the server cannot start, and what to change.
pub fn prepare(run_dir: &Path, given: Option<&Path>) -> Result<Start, String> {
    let (Choice { dialect, reason, variables, config }, mounts) = choice(given)?;
    log_line(Severity::Info, &format!("dialect: {}, by {reason}", dialect.name()));
    variables.without_effect(dialect).iter().for_each(|warning| warn(warning));
    super::claim(run_dir)?;
    let owner = Owner(user_for(dialect).inspect_err(|why| warn(why)).unwrap_or_default());
    let zoo_cfg = match config {
        Config::File(file) => {
            if given.is_none() {
                let text = format!(
                    "{} exists, so its settings are used instead of the settings in environment variables",
                    file.display()
                );
                log_line(Severity::Info, &text);
            }
            file
        }
        Config::Generated(generated) => {
            write_config(&generated, &dialect.config_file(&variables), run_dir, owner)?
        }
    };
    let others = Dialect::ALL.into_iter().filter(|other| *other != dialect && given.is_none());
    for file in others
        .map(|other| other.config_file(&variables))
        .filter(|file| mounts.storage_of(file) != Storage::Container)
    {
        if file.exists() {
            warn(&format!("{} is not read: the {} image has no such file", file.display(), dialect.name()));
        }
    }
    let start = Start { dialect, variables, zoo_cfg, user: owner.0 };
    // Without `dataDir` the server says what is wrong with the file.
    if let Some((data, log)) = directories(&start.zoo_cfg) {
        if !start.is_for_confluent(given) {
            refuse_hidden(&data, &log, &mounts)?;
        }
        start.prepare_data(&data)?;
        super::link(&data.join(ROOT_ACL_PENDING), &run_dir.join(ROOT_ACL_PENDING))
            .map_err(|e| format!("cannot write {}: {e}", run_dir.display()))?;
        let _ = create_dir(&log);
        [&data, &log].iter().for_each(|dir| owner.take_directory(dir));
    }
    if let Err(why) = config_dir::transfer_leadership(&start.zoo_cfg, owner, &mounts) {
        warn(&why);
    }
    owner.take_directory(run_dir);
    Ok(start)
}

/// The `dataDir` and `dataLogDir` of a zoo.cfg, without links.
fn directories(zoo_cfg: &Path) -> Option<(PathBuf, PathBuf)> {
    let text = OnDisk.text(zoo_cfg)?.ok()?;
    let properties = Properties::parse("", text.trim_start_matches('\u{feff}')).ok()?;
    let dir = |key| {
        let written = Some(properties.get(key)?.value.trim()).filter(|dir| !dir.is_empty())?;
        fs::canonicalize(written).or_else(|_| std::path::absolute(written)).ok()
    };
    let data = dir("dataDir")?;
    Some((data.clone(), dir("dataLogDir").unwrap_or(data)))
}

/// The user to drop to, if this process is root and has the capabilities for that. The error is a warning.
fn user_for(dialect: Dialect) -> Result<Option<(u32, u32)>, String> {
    /// CAP_CHOWN, CAP_SETGID and CAP_SETUID.
    const NEEDED: u64 = 1 | 1 << 6 | 1 << 7;
    if !rustix::process::geteuid().is_root() {
        return Ok(None);
    }
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask =
        status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("CapEff:")?.trim(), 16).ok());
    let (uid, gid) = dialect.user();
    if mask.is_some_and(|mask| mask & NEEDED != NEEDED) {
        return Err(format!(
            "the container lacks the capabilities to switch users, so the server stays root and cannot \
             write files owned by uid {uid}. Start the container with `user: \"{uid}:{gid}\"`"
        ));
    }
    Ok(Some((uid, gid)))
}

fn write_generated(
    generated: &Generated,
    file: &Path,
    owner: Owner,
    is_provisional: bool,
) -> std::io::Result<()> {
    let mut more = String::new();
    if let Some(jaas) = &generated.jaas {
        let jaas_file = file.with_file_name("zoo_jaas.conf");
        owner.write(&jaas_file, jaas)?;
        more = format!("{JAAS}={}\n", escaped(&jaas_file.to_string_lossy()));
    }
    owner.write(file, &generated.text(&more, is_provisional))?;
    // A reconfig writes files beside it.
    file.parent().inspect(|dir| owner.take(dir));
    Ok(())
}

/// Writes the configuration where the image has it, so that it keeps the members of a reconfig when the container restarts. If that
/// place is read-only, writes it below the run directory. Returns the path of zoo.cfg.
fn write_config(
    generated: &Generated,
    usual: &Path,
    run_dir: &Path,
    owner: Owner,
) -> Result<PathBuf, String> {
    let write = |file: &Path| write_generated(generated, file, owner, false).map(|()| file.to_owned());
    let fallback = run_dir.join("conf/zoo.cfg");
    write(usual).or_else(|_| {
        if usual.exists() {
            warn(&format!(
                "{} is not read: as in Confluent's image, the configuration is generated from environment variables instead",
                usual.display()
            ));
        }
        write(&fallback).map_err(|e| format!("cannot write {}: {e}", fallback.display()))
    })
}

impl Start {
    /// Whether the container was written for Confluent's image, which declares the same volumes. A mount alone chooses that dialect
    /// too, for a command that names a zoo.cfg of its own.
    fn is_for_confluent(&self, given: Option<&Path>) -> bool {
        let names = ["ZKCTL_DIALECT", "ZOOKEEPER_CLIENT_PORT", "ZOOKEEPER_SECURE_CLIENT_PORT"];
        self.dialect == Dialect::Confluent
            && (given.is_none_or(|file| file.extension().is_some_and(|end| end == "properties"))
                || names.iter().any(|name| self.variables.get(name).is_some()))
    }

    /// Writes `myid`, and for a new database the users of its root.
    fn prepare_data(&self, data: &Path) -> Result<(), String> {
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
            my_id_from_text(id)
                .map_err(|id| format!("{name}: `{id}` is not an id; write a number from 1 to 255"))
        };
        let wanted = self.variables.get(name).map(parse).transpose()?;
        if lacks_id(data) {
            let users = self.dialect.root_users(&self.variables);
            match (has_database(data), users.is_empty()) {
                (true, _) => {}
                // A custom command may have run with other variables.
                (false, true) => drop(fs::remove_file(&pending)),
                (false, false) => write(&pending, &users.join("\n"))?,
            }
            write(&file, &wanted.map_or("1\n".into(), |id| format!("{id}\n")))?;
        } else if let Some(wanted) = wanted
            && let Ok(stored) = my_id_from_text(&text_of(fs::read(&file).unwrap_or_default()))
            && stored != wanted
        {
            let differ = format!("{name} is {wanted}, but {} held {stored}", file.display());
            if self.dialect == Dialect::Confluent {
                write(&file, &format!("{wanted}\n"))?;
                warn(&format!(
                    "{differ}; the variable takes precedence. Check that this is the right volume"
                ));
            } else {
                warn(&format!("{differ}; the file takes precedence. Check that this is the right volume"));
            }
        }
        Ok(())
    }
}

fn has_log(log: &Path) -> bool {
    // A zkctl server that has had no write since its snapshot may have no log either, but it has marked the directory.
    holds(log, "log.") || holds(log, "zkctl.database")
}

/// Refuses to begin a database or its log where a volume of the image may hide the real one. A database that an earlier release has
/// begun there is served.
fn refuse_hidden(data: &Path, log: &Path, mounts: &Mounts) -> Result<(), String> {
    let of_data = mounts.refusal_if_hidden("dataDir", data);
    if of_data.is_some() && has_database(data) {
        return Ok(());
    }
    let of_log = mounts.refusal_if_hidden("dataLogDir", log).filter(|_| log != data && !has_log(log));
    let refusals = Vec::from_iter(of_data.into_iter().chain(of_log));
    if refusals.is_empty() { Ok(()) } else { Err(refusals.join(". ")) }
}

/// Puts the transaction log on the data volume if it has no volume of its own. Then warns of data that will not outlive the container,
/// and of a log that has not. Must run as the server's user, who can create links in these directories.
///
/// # Errors
/// Another server uses the database, or the log cannot be moved to where the server looks for it.
pub fn prepare_log(zoo_cfg: &Path) -> Result<(), ServeFailure> {
    let Some((data, log)) = directories(zoo_cfg) else { return Ok(()) };
    let (mounts, places) = (mounts(), LogPlaces::new(&data, &log));
    places.arrange(mounts.lacks_log_volume(&data, &log))?;
    let of_log = mounts.warning("dataLogDir", &log).filter(|_| log != data && !places.is_linked());
    mounts.warning("dataDir", &data).iter().chain(&of_log).for_each(|warning| warn(warning));
    if holds(&data, "snapshot.") && !has_log(&log) {
        go_on_without_log(&data, &log, &mounts);
    }
    Ok(())
}

fn go_on_without_log(data: &Path, log: &Path, mounts: &Mounts) {
    warn(&format!(
        "{} holds a snapshot, but {} holds no transaction log: any write after that snapshot is missing. \
         If the log is on another volume, stop the server and mount that volume",
        data.display(),
        log.display()
    ));
    // The server refuses to go on without its log directory, which could be mounted again. This one is gone with the last container,
    // and Apache ZooKeeper starts from the snapshot then.
    if mounts.storage_of(log) != Storage::Named {
        let _ = fs::remove_file(data.join("version-2/zkctl.database"));
    }
}
