//! Apache ZooKeeper, run through its zkServer.sh.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use uzers::os::unix::UserExt as _;

use super::{Driver, Installation, Layout, Profile};
use crate::base::durable::{self, Access};
use crate::base::finding::Finding;
use crate::base::pinned::{self, Name};
use crate::base::support::names_in;
use crate::base::trust;
use zkctl_proto::config::{Properties, text_of};
use zkctl_proto::format::files::{TRUNCATED, UNTRUSTED};

/// Prefix of the release names of Apache ZooKeeper.
pub(crate) const APACHE_RELEASE: &str = "apache-";
/// The name of Apache ZooKeeper's archive in a host's `programs/RELEASE`.
pub(crate) const ARCHIVE: &str = "apache.tar.gz";

pub(super) static PROFILE: Profile = Profile {
    word: "apache",
    title: "Apache ZooKeeper",
    installation: Installation::Archive,
    package_file: ARCHIVE,
    may_be_foreign: true,
    runs_on_jvm: true,
    reads_zkctl_settings: false,
    takes_admin_commands: false,
    rewrites_zoo_cfg: true,
    counts_joining_observers: false,
    needs_initialize_file: false,
    runs_on_full_disk: true,
    // It logs some txns twice, and counts those as digest mismatches too.
    has_reliable_digest: false,
    tls_settings: &[
        // The default NIO factory has no TLS.
        ("serverCnxnFactory", "org.apache.zookeeper.server.NettyServerCnxnFactory"),
        // zkctl's server always reloads certificates.
        ("client.certReload", "true"),
        ("sslQuorumReloadCertFiles", "true"),
    ],
    // A JVM takes several seconds on a busy host.
    start_timeout: Duration::from_secs(30),
    launcher_exits: true,
    driver: &Apache,
};

/// Prefixes of the markers that zkctl's server leaves in an incomplete database, which the leader's must replace.
pub(crate) const INCOMPLETE: [&str; 3] = [UNTRUSTED, "zkctl.installing", "zkctl.replacing"];
/// Prefixes of files that zkctl's server has set aside. They are no markers, and are kept.
const SET_ASIDE: [&str; 3] = ["zkctl.damaged.", "zkctl.replaced.", TRUNCATED];
/// The variable from which zkServer.sh takes JVM flags.
const JVM_FLAGS: &str = "SERVER_JVMFLAGS";

/// The file that keeps the JVM flags from a stop to the next start.
fn saved_flags(node: &Layout<'_>) -> String {
    format!("{}/run/jvm-settings", node.dir)
}

/// The name of the file in a node's `conf` with the JVM options of a foreign installation (`jvm_settings::options_file`).
pub(crate) const JVM_OPTIONS: &str = "zkctl-jvm.env";

fn jvm_options(node: &Layout<'_>) -> Option<String> {
    Some(format!("{}/conf/{JVM_OPTIONS}", node.dir))
        .filter(|file| node.is_adopted && read_record(node, file).is_ok())
}

/// The text of a file in which zkctl keeps how the server is started. Fails if an untrusted user has written it.
fn read_record(node: &Layout<'_>, file: &str) -> io::Result<String> {
    trust::read_record(file, |uid| node.user.is_some_and(|user| trust::is_named(uid, user)))
}

/// Lets a foreign unit read the file of `jvm_options`, also at boot. The unit still starts once that file is gone.
fn add_drop_in(unit: &str, options: &str) -> Result<(), String> {
    let dir = format!("/etc/systemd/system/{unit}.d");
    let text = format!("# Written by zkctl.\n[Service]\nEnvironmentFile=-{}\n", options.replace('%', "%%"));
    let written =
        fs::create_dir_all(&dir).and_then(|()| durable::rewrite(&Path::new(&dir).join("zkctl.conf"), text));
    written.map_err(|error| format!("writing {dir}/zkctl.conf: {error}"))?;
    match Command::new("systemctl").arg("daemon-reload").output() {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => {
            Err(format!("systemctl daemon-reload: {}", String::from_utf8_lossy(&output.stderr).trim()))
        }
        Err(error) => Err(format!("systemctl daemon-reload: {error}")),
    }
}

/// The numbers of a version such as `3.4.5-1392090` or `3.4.5--1`.
pub(crate) fn release_numbers(version: &str) -> Option<[u32; 3]> {
    let mut numbers = version.split(['.', '-', ',']).map(|number| number.parse().ok());
    Some([numbers.next()??, numbers.next()??, numbers.next()??])
}

/// The release in the name of an archive or jar.
pub(crate) fn release_in_name(path: &str) -> Option<[u32; 3]> {
    path.rsplit('/').next()?.split('-').find_map(release_numbers)
}

/// The zkServer.sh that has started a JVM with these arguments and variables. Apache's names its jars by way of its own directory.
/// A script that only lies near the jars or zoo.cfg may run another release, and with other flags.
pub(crate) fn script_of(words: &[String]) -> Option<String> {
    let given = words.iter().skip_while(|word| !["-cp", "-classpath"].contains(&word.as_str())).nth(1);
    let variable = || words.iter().find_map(|word| word.strip_prefix("CLASSPATH="));
    let has_server = |path: &&str| {
        let name = path.rsplit('/').next().unwrap_or_default();
        name == "*" || (name.starts_with("zookeeper") && name.ends_with(".jar"))
    };
    let jar = given.map(String::as_str).or_else(variable)?.split(':').find(has_server)?;
    // Debian's init script has the same class path, and names no log file.
    let is_debian = jar == "/usr/share/java/zookeeper.jar"
        && words.iter().any(|word| word.starts_with("-Dzookeeper.log.file="));
    let home = if is_debian { "/usr/share/zookeeper" } else { jar.split_once("/bin/../")?.0 };
    jar.starts_with('/').then(|| format!("{home}/bin/zkServer.sh"))
}

/// Whether a file is the log of a command-line tool, of the garbage collector or of audited requests.
pub(crate) fn is_side_log(name: &str) -> bool {
    name.split(['-', '_', '.']).any(|part| ["cli", "gc", "audit"].contains(&part))
}

/// The file that keeps the working directory from a stop to the next start.
fn saved_directory(node: &Layout<'_>) -> String {
    format!("{}/run/jvm-directory", node.dir)
}

/// The directory in which a foreign server must start, so that its relative paths keep their meaning. Anywhere else, a relative
/// dataDir would be an empty database.
fn working_directory(node: &Layout<'_>) -> Result<Option<String>, String> {
    let text = fs::read(&node.zoo_cfg).map(text_of).unwrap_or_default();
    let lines = Properties::parse("", &text).unwrap_or_default();
    let saved = read_record(node, &saved_directory(node)).ok().filter(|dir| Path::new(dir).is_dir());
    for (key, meant) in [("dataDir", node.data), ("dataLogDir", node.txlog)] {
        let Some(path) = lines.get(key).map(|entry| entry.value.trim()).filter(|path| !path.starts_with('/'))
        else {
            continue;
        };
        let unknown =
            || format!("{key} is the relative path {path}; `zkctl deploy` replaces it with {meant}");
        // The end of a path such as `../data` does not show the directory.
        let is_meant = |found: PathBuf| fs::canonicalize(meant).is_ok_and(|meant| meant == found);
        let saved = saved.filter(|dir| fs::canonicalize(Path::new(dir).join(path)).is_ok_and(is_meant));
        return base_of(meant, path).or(saved).map(Some).ok_or_else(unknown);
    }
    Ok(saved)
}

/// The directory in which `relative` means `absolute`, if their ends show it.
pub(crate) fn base_of(absolute: &str, relative: &str) -> Option<String> {
    let parts = relative.split('/').filter(|part| !["", "."].contains(part));
    let base = absolute.strip_suffix(&parts.map(|part| format!("/{part}")).collect::<String>())?;
    (!relative.starts_with('/')).then(|| format!("{base}/"))
}

struct Apache;

impl Driver for Apache {
    fn unit_command(&self, node: &Layout<'_>, _: &str, _: bool) -> Vec<String> {
        vec![format!("{}/bin/zkServer.sh", node.dir), "start-foreground".into(), node.zoo_cfg.clone()]
    }

    /// Runs zkServer.sh in a login shell, whose profile finds Java.
    fn detached_command(&self, node: &Layout<'_>) -> Result<Command, String> {
        let script = node.script.as_deref().ok_or("the inventory does not say how Apache's server is started; add `service: { unit: NAME.service }` or \
             `service: { script: /PATH/bin/zkServer.sh }`")?;
        if !Path::new(script).is_file() {
            return Err(format!("there is no file {script}"));
        }
        let mut command = Command::new("bash");
        command
            .args(["-l", "-c", include_str!("apache_start.sh"), script, &node.zoo_cfg])
            .args(jvm_options(node));
        // A login shell reads the profile in HOME, and the script names its output file after the user.
        if let Some(user) = node.user.and_then(uzers::get_user_by_name) {
            command.env("HOME", user.home_dir()).env("USER", user.name()).env("LOGNAME", user.name());
        }
        command.env("ZOO_LOG_DIR", node.logs).process_group(0);
        // The java.env of zkctl's own installation is complete; saved flags would bring back what was removed from it.
        if node.is_adopted {
            command.envs(read_record(node, &saved_flags(node)).map(|settings| (JVM_FLAGS, settings)));
            if let Some(directory) = working_directory(node)? {
                command.current_dir(directory);
            }
        }
        Ok(command)
    }

    /// The log that was written last. Its name contains the user and the host.
    fn log_file(&self, logs: &Path) -> Option<PathBuf> {
        let files = fs::read_dir(logs).ok()?.flatten().filter_map(|entry| {
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_log = name.starts_with("zookeeper") && (name.ends_with(".log") || name.ends_with(".out"));
            let is_log = is_log && !is_side_log(&name);
            let meta = entry.metadata().ok().filter(|meta| is_log && meta.is_file() && meta.len() > 0)?;
            Some((meta.modified().ok()?, entry.path()))
        });
        files.max().map(|(_, path)| path)
    }

    /// Apache ZooKeeper ignores zkctl's markers, and would vote with a database that has lost txns.
    fn check_database(&self, node: &Layout<'_>) -> Result<(), String> {
        let names = names_in(format!("{}/version-2", node.data)).unwrap_or_default();
        match names.iter().find(|name| INCOMPLETE.iter().any(|mark| name.starts_with(mark))) {
            None => Ok(()),
            Some(mark) => Err(format!(
                "{}/version-2/{mark} says that this database is incomplete, but Apache's server would \
                 still vote; let zkctl's server run until it serves clients, then try again",
                node.data
            )),
        }
    }

    /// Removes the markers of zkctl's server, which are wrong once Apache ZooKeeper has written to the database.
    fn before_start(&self, node: &Layout<'_>) -> Result<(), String> {
        if let (Some(unit), Some(options)) = (node.foreign_unit, jvm_options(node)) {
            add_drop_in(unit, &options)?;
        }
        for dir in [node.data, node.txlog] {
            for entry in fs::read_dir(format!("{dir}/version-2")).into_iter().flatten().flatten() {
                let name = entry.file_name().to_string_lossy().into_owned();
                let is_mark =
                    name.starts_with("zkctl.") && !SET_ASIDE.iter().any(|aside| name.starts_with(aside));
                if is_mark {
                    let path = entry.path();
                    pinned::remove(&path).map_err(|error| format!("removing {}: {error}", path.display()))?;
                }
            }
        }
        Ok(())
    }

    /// Saves the working directory and the JVM flags for the next start. The operator who ran `zkServer.sh start` may have had some in the environment, such
    /// as the heap size or jute.maxbuffer; the process's environment has them as the script completed them.
    fn before_signal(&self, node: &Layout<'_>, pid: i32) -> Result<(), String> {
        let save = |path: String, text: &[u8]| {
            Name::with_directory(&path)
                .and_then(|name| durable::replace(name.path(), text, Access::Default))
                .map_err(|error| format!("writing {path}: {error}"))
        };
        if let Some(directory) = fs::read_link(format!("/proc/{pid}/cwd")).ok().filter(|_| node.is_adopted) {
            // A server that was started with `su` may be in a directory that its user cannot enter.
            let user = node.user.and_then(uzers::get_user_by_name).map(|user| user.uid());
            let is_open = |dir: &Path| {
                fs::metadata(dir).is_ok_and(|meta| Some(meta.uid()) == user || meta.mode() & 0o011 != 0)
            };
            if node.user.is_none() || directory.ancestors().all(is_open) {
                save(saved_directory(node), directory.as_os_str().as_encoded_bytes())?;
            }
        }
        let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
        let environment = String::from_utf8_lossy(&environment);
        let flags =
            |name: &str| environment.split('\0').find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        let flags = [flags(JVM_FLAGS), flags("JVMFLAGS")];
        let words: Vec<&str> = flags.into_iter().flatten().flat_map(str::split_ascii_whitespace).collect();
        if words.is_empty() || !node.is_adopted {
            return Ok(());
        }
        // The script prepends its own flags at each start: drop the duplicates.
        let last = |(i, word): &(usize, &&str)| !words[i + 1..].contains(*word);
        let words: Vec<&str> = words.iter().enumerate().filter(last).map(|(_, word)| *word).collect();
        save(saved_flags(node), words.join(" ").as_bytes())
    }

    /// The server writes txns to a directory that it would not read after a restart.
    fn problem(&self, node: &Layout<'_>, open_files: &mut dyn Iterator<Item = PathBuf>) -> Option<Finding> {
        let is_log = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            name.starts_with("log.") && path.parent().is_some_and(|dir| dir.ends_with("version-2"))
        };
        let log = Box::new(open_files).find(is_log)?;
        let (dir, txlog) = (log.parent()?.parent()?, node.txlog);
        if matches!(log.try_exists(), Ok(false)) && !log.to_string_lossy().ends_with(" (deleted)") {
            return Some(Finding::error(
                format!(
                    "its server writes txns to a private {} that the rest of the host cannot see (as \
                     with PrivateTmp=). Stopping the server may delete those txns",
                    dir.display()
                ),
                "copy the data from below /proc/PID/root to a directory on the host, and specify \
                 that directory in zoo.cfg and the inventory",
            ));
        }
        if fs::canonicalize(txlog).is_ok_and(|txlog| txlog == fs::canonicalize(dir).unwrap_or_default()) {
            return None;
        }
        let dir = dir.display();
        Some(Finding::error(
            format!(
                "its server writes txns to {dir}. After a restart the server would read \
                 {txlog} instead, and those txns would be lost"
            ),
            format!("write `dataLogDir={dir}` into its zoo.cfg, and `txlog: {dir}` into the inventory"),
        ))
    }
}
