//! Installs, queries, starts, stops and removes a node's systemd unit.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};
use std::time::{SystemTime, UNIX_EPOCH};

use super::apply::{Account, Done, account_of, at, remove, write};
use super::probe::{file_of_unit, unit_file};
use super::protocol::NodeSpec;
use super::state::{self, Unit};
use super::{accounts, selinux};
use crate::base::trust::is_protected;
use crate::base::{durable, pinned};

/// Shell functions about what a unit runs, and what depends on it.
pub(crate) const FUNCTIONS: &str = include_str!("units.sh");

/// What one of `FUNCTIONS` prints for a unit and a further argument.
pub(super) fn ask(unit: &Unit, function: &str, argument: &str) -> String {
    let script = format!("{FUNCTIONS}use_manager \"$1\" && shift && \"$@\"");
    let manager = if unit.of_user { "--user" } else { "" };
    let output =
        Command::new("sh").args(["-c", &script, "zkctl", manager, function, &unit.name, argument]).output();
    output.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned()).unwrap_or_default()
}

/// Runs systemctl, with `--user` if `of_user` is set.
fn call(of_user: bool, arguments: &[&str]) -> std::io::Result<Output> {
    let of_user = of_user.then_some("--user");
    Command::new("systemctl").args(of_user).args(arguments).output()
}

pub(super) fn systemctl(of_user: bool, arguments: &[&str]) -> Done<()> {
    let shown = format!("systemctl {}", arguments.join(" "));
    let output = call(of_user, arguments).map_err(|e| format!("{shown}: {e}"))?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr);
    let may = of_user || rustix::process::geteuid().is_root();
    let hint = if may { "" } else { "; do this as root, or with sudo" };
    Err(format!("{shown} failed ({}): {}{hint}", output.status, said.trim()))
}

/// The state printed by `systemctl is-active` or `is-enabled`.
pub(super) fn query_state(unit: &Unit, question: &str) -> Option<String> {
    let output = call(unit.of_user, &[question, &unit.name]).ok()?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned()).filter(|word| !word.is_empty())
}

/// The unit that the node's spec asks for.
pub(super) fn of_node(node: &NodeSpec) -> Unit {
    Unit { name: node.unit.clone(), of_user: node.user_unit }
}

/// Whether systemd starts the node's unit at boot; `None` if unknown.
pub(super) fn is_enabled(node: &NodeSpec) -> Option<bool> {
    if node.unit.is_empty() {
        return None;
    }
    let word = query_state(&of_node(node), "is-enabled")?;
    // A distribution's unit can start at boot without being "enabled", for example through /etc/init.d.
    Some(if node.is_foreign() { word != "disabled" && word != "masked" } else { word == "enabled" })
}

/// Whether the unit is running or starting, which includes a crash loop.
pub(super) fn is_active(unit: &Unit) -> bool {
    query_state(unit, "is-active").is_some_and(|word| word == "active" || word == "activating")
}

/// Whether the unit of a node without a server will start one. The unit of an init script stays active when its server has died.
pub(super) fn keeps_starting(node: &NodeSpec, has_unit_file: bool) -> bool {
    if node.is_foreign() && !node.unit.is_empty() {
        return query_state(&of_node(node), "is-active").is_some_and(|word| word == "activating");
    }
    has_unit_file && is_active(&of_node(node))
}

/// Whether the unit of a foreign server that does not run shows that nobody has stopped it. The state `failed` proves nothing, since
/// a JVM answers SIGTERM with an exit code of 143.
pub(super) fn has_lost_its_server(node: &NodeSpec) -> bool {
    if !node.is_foreign() || node.unit.is_empty() {
        return false;
    }
    let unit = of_node(node);
    match query_state(&unit, "is-active").as_deref() {
        Some("active") => true,
        Some("failed") => matches!(&*ask(&unit, "property", "Result"), "signal" | "core-dump" | "oom-kill"),
        _ => false,
    }
}

/// Whether systemd has restarted the unit more than once since it was started. Before version 235, systemd does not count that.
pub(super) fn has_failed_repeatedly(unit: &Unit) -> bool {
    ask(unit, "property", "NRestarts").parse().is_ok_and(|restarts: u32| restarts > 1)
}

pub(super) fn start(unit: &Unit) -> Done<()> {
    let start = || systemctl(unit.of_user, &["start", &unit.name]);
    start().or_else(|_| {
        // After too many failures in a row, systemd refuses to start the unit until it is reset.
        let _ = systemctl(unit.of_user, &["reset-failed", &unit.name]);
        start()
    })
}

/// The last `lines` journal lines of a unit after `since`, from systemd and from the server.
pub(super) fn journal(unit: &Unit, since: SystemTime, lines: usize) -> Vec<String> {
    let since = since.duration_since(UNIX_EPOCH).unwrap_or_default();
    let since = format!("--since=@{}.{:06}", since.as_secs(), since.subsec_micros());
    let of = if unit.of_user { "--user-unit" } else { "--unit" };
    let mut command = Command::new("journalctl");
    command.args(["--quiet", "--no-pager", "--output=cat", &since, of, &unit.name]);
    let output = command.arg(format!("--lines={lines}")).output();
    let text = output.map(|o| String::from_utf8_lossy(&o.stdout).into_owned()).unwrap_or_default();
    text.lines().map(str::to_owned).collect()
}

/// Installs the node's unit, or removes it if `content` is `None`. Also removes its units of another name or scope, and those for the
/// directory from which its files have come.
pub(super) fn settle(node: &NodeSpec, content: Option<&str>, changed: &mut Vec<String>) -> Done<()> {
    let origin = accounts::deployed(node).filter(|deployed| deployed.unit == node.unit);
    settle_with(node, directory_of_unit(node).or(origin.map(|deployed| deployed.dir)), content, changed)
}

/// The directory in which the node's unit starts a server, if that directory is of the node's cluster. A node may have left it with
/// nothing but its database.
fn directory_of_unit(node: &NodeSpec) -> Option<String> {
    let dir = working_directory(&fs::read_to_string(unit_file(node)).ok()?)?;
    let cluster_id = |node: &NodeSpec| {
        let text = accounts::read_record(node, &node.cluster_file()).ok()?;
        serde_json::from_str::<serde_json::Value>(&text).ok()?.get("id").cloned()
    };
    (cluster_id(&NodeSpec { dir: dir.clone(), ..node.clone() })? == cluster_id(node)?).then_some(dir)
}

/// Quotes a word for a unit file, and escapes specifiers.
pub(crate) fn unit_word(word: &str) -> String {
    let plain =
        word.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '/' | '-' | '_' | '.' | '=' | '@'));
    if plain {
        return word.to_owned();
    }
    let escaped = word.replace('\\', "\\\\").replace('"', "\\\"").replace('%', "%%");
    format!("\"{escaped}\"")
}

/// The directory in which a unit of zkctl runs its server.
pub(crate) fn working_directory(unit: &str) -> Option<String> {
    Some(unit.lines().find_map(|line| line.strip_prefix("WorkingDirectory="))?.replace("%%", "%"))
}

/// Removes the node's units. If its files are a copy, the original keeps its unit.
pub(super) fn remove_all(node: &NodeSpec, changed: &mut Vec<String>) -> Done<()> {
    let origin = accounts::deployed(node).filter(|deployed| !Path::new(&deployed.node_file()).exists());
    settle_with(node, origin.map(|deployed| deployed.dir), None, changed)
}

fn settle_with(
    node: &NodeSpec,
    origin: Option<String>,
    content: Option<&str>,
    changed: &mut Vec<String>,
) -> Done<()> {
    let mut before = previous_units(node);
    match content {
        Some(content) => install(node, content, changed)?,
        // The node file and state file that record the previous unit may be missing.
        None if !before.contains(&of_node(node)) => before.push(of_node(node)),
        None => {}
    }
    // Old units are removed last, so that one still starts the server at boot if the installation fails.
    for old in before {
        let same = content.is_some() && old == of_node(node);
        // The node file is the server account's, so it must not lead to the unit of another node.
        let origin = origin.as_deref().filter(|_| old.name == node.unit);
        if !same && (retire(&node.dir, &old)? || origin.map_or(Ok(false), |dir| retire(dir, &old))?) {
            changed.push(format!("disabled and removed {}", old.name));
        }
    }
    Ok(())
}

fn install(node: &NodeSpec, content: &str, changed: &mut Vec<String>) -> Done<()> {
    if node.user_unit && enable_lingering()? {
        changed.push("enabled lingering, so that the server runs when no user is logged in".into());
    }
    let path = unit_file(node);
    let before = fs::read_to_string(&path).ok().and_then(|text| working_directory(&text));
    if let Some(before) = before.filter(|before| Some(before) != working_directory(content).as_ref())
        && is_active(&of_node(node))
    {
        return Err(format!("{} runs a server in {before}; stop that server first", node.unit));
    }
    let adapted = adapt(node, &path, content)?;
    let written = write(&path, content, 0o644, None)? || adapted;
    if written {
        systemctl(node.user_unit, &["daemon-reload"])?;
    }
    // An earlier run may have been interrupted between writing and enabling the unit.
    if written || is_enabled(node) != Some(true) {
        systemctl(node.user_unit, &["enable", &node.unit])?;
        changed.push(format!("wrote and enabled {path}"));
    }
    Ok(())
}

/// The first systemd that knows `ReadWritePaths=` and `ProtectSystem=strict`.
const STRICT_SINCE_VERSION: u32 = 232;

fn old_systemd_drop_in(unit_file: &str) -> String {
    format!("{unit_file}.d/zkctl-old-systemd.conf")
}

fn logs_drop_in(unit_file: &str) -> String {
    format!("{unit_file}.d/zkctl-logs.conf")
}

/// The drop-in with the services that the unit of a replaced Apache ZooKeeper started.
pub(super) fn wants_drop_in(unit_file: &str) -> String {
    format!("{unit_file}.d/zkctl-wants.conf")
}

/// The drop-in by which the unit stops and restarts with the unit of a replaced Apache ZooKeeper.
pub(super) fn part_of_drop_in(unit_file: &str) -> String {
    format!("{unit_file}.d/zkctl-part-of.conf")
}

/// Writes the drop-in with the settings that depend on the host. Returns whether it changed.
fn adapt(node: &NodeSpec, unit_file: &str, unit: &str) -> Done<bool> {
    // A user's unit may write anywhere, so it needs none of these settings.
    if node.user_unit {
        return Ok(false);
    }
    let said = call(false, &["--version"]).map(|output| output.stdout).unwrap_or_default();
    let version =
        String::from_utf8_lossy(&said).split_whitespace().nth(1).and_then(|word| word.parse::<u32>().ok());
    let (for_old, for_logs) = (old_systemd_drop_in(unit_file), logs_drop_in(unit_file));
    let (wanted, text, unwanted) = match version {
        Some(..STRICT_SINCE_VERSION) => (for_old, for_old_systemd(unit, selinux::is_enabled()), for_logs),
        _ => (for_logs, making_log_directory(node)? + &linked_databases(node), for_old),
    };
    Ok(write(&wanted, text, 0o644, None)? | remove(Path::new(&unwanted))?)
}

/// The server may write only below `ReadWritePaths=`, so a command outside the sandbox creates a missing log directory. It runs
/// as root only if no other user can redirect the path.
fn making_log_directory(node: &NodeSpec) -> Done<String> {
    let is_roots = is_protected(durable::directory(Path::new(&node.logs)));
    let create = match account_of(node).map_err(|finding| finding.to_string())? {
        None => "mkdir -p".to_owned(),
        Some(Account { uid, gid }) if is_roots => format!("install -d -o {uid} -g {gid}"),
        Some(Account { uid, gid }) => format!("setpriv --reuid {uid} --regid {gid} --clear-groups mkdir -p"),
    };
    let logs = unit_word(&node.logs.replace('$', "$$"));
    Ok(format!(
        "# Written by zkctl: creates the log directory if it is missing.\n[Service]\n\
         ExecStartPre=-+/bin/sh -c 'test -e \"$$0\" || {create} \"$$0\"' {logs}\n"
    ))
}

/// Lets the server write to a `version-2` that is a link to another disk, and so lies outside of the unit's `ReadWritePaths=`.
/// The server's account can make such a link, so only those count through which root would write.
fn linked_databases(node: &NodeSpec) -> String {
    let databases = [&node.data, &node.txlog].map(|dir| format!("{dir}/version-2"));
    let links = databases.iter().filter(|path| Path::new(path).is_symlink());
    let links = links.filter(|link| !accounts::is_behind_untrusted_link(node, link));
    let targets = links.filter_map(|link| Some(pinned::open(link).ok()?.location));
    targets
        .map(|target| format!("ReadWritePaths={}\n", unit_word(&format!("-{}", target.display()))))
        .collect()
}

/// systemd 219 ignores the settings that it does not know, and obeys `ProtectHome=`. Without their older names, /usr and /etc
/// would be writable, and a node in /home would not.
fn for_old_systemd(unit: &str, has_selinux: bool) -> String {
    let mut text =
        "# Written by zkctl, for a systemd that lacks some settings of the unit.\n[Service]\n".to_owned();
    for line in unit.lines() {
        match line.split_once('=') {
            Some(("ReadWritePaths", paths)) => text += &format!("ReadWriteDirectories={paths}\n"),
            Some(("ProtectSystem", "strict")) => text += "ProtectSystem=full\n",
            // Policies from before 2018 then deny the change to the service's domain.
            Some(("NoNewPrivileges", _)) if has_selinux => text += "NoNewPrivileges=no\n",
            _ => {}
        }
    }
    text
}

/// The unit that the node was last deployed with, and the one that its server runs in.
fn previous_units(node: &NodeSpec) -> Vec<Unit> {
    let deployed = accounts::deployed(node);
    let deployed = deployed.filter(|d| d.systemd == Some(true)).map(|d| of_node(&d));
    // Earlier releases recorded the unit only in the server's state file.
    let running = state::running(node).and_then(|s| {
        let of_user = s.user_unit.unwrap_or(node.user_unit);
        s.unit.map(|name| Unit { name, of_user })
    });
    let mut out: Vec<Unit> = deployed.into_iter().chain(running).collect();
    out.dedup();
    out
}

/// Disables and removes a unit if it starts the server in `dir`, and returns whether it did. The server keeps running.
fn retire(dir: &str, old: &Unit) -> Done<bool> {
    let path = file_of_unit(&old.name, old.of_user);
    // Matches both zkctl and zkServer.sh.
    let program = format!("{dir}/bin/zk").replace('%', "%%");
    let ours = old.name.starts_with("zkctl-")
        && fs::read_to_string(&path).is_ok_and(|text| {
            text.lines().any(|line| line.starts_with("ExecStart=") && line.contains(&program))
        });
    if !ours {
        return Ok(false);
    }
    super::start_watch::remove(old)?;
    systemctl(old.of_user, &["disable", &old.name])?;
    at(&path, "removing", fs::remove_file(&path))?;
    for drop_in in [old_systemd_drop_in, logs_drop_in, wants_drop_in, part_of_drop_in] {
        remove(Path::new(&drop_in(&path)))?;
    }
    // This fails if the operator has drop-ins there too.
    let _ = fs::remove_dir(format!("{path}.d"));
    systemctl(old.of_user, &["daemon-reload"])?;
    Ok(true)
}

/// Enables lingering, and returns whether it was off. Without it, systemd stops a user's servers when the user's last
/// session closes, which may be this ssh session.
fn enable_lingering() -> Done<bool> {
    let me = rustix::process::geteuid().as_raw().to_string();
    let shown = Command::new("loginctl").args(["show-user", &me, "--property=Linger"]).output();
    if shown.is_ok_and(|o| String::from_utf8_lossy(&o.stdout).trim() == "Linger=yes") {
        return Ok(false);
    }
    let why = match Command::new("loginctl").args(["enable-linger", &me]).output() {
        Ok(output) if output.status.success() => return Ok(true),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(format!(
        "service.scope is user, but lingering is disabled for user {me}, so the servers would stop at \
         logout. Enabling lingering failed: {why}; run `loginctl enable-linger {me}` as root on this \
         host"
    ))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{lchown, symlink};

    use super::*;

    #[test]
    fn the_servers_account_gets_write_access_only_to_its_own_files_by_a_link() {
        // Only root can give files to other users.
        if !rustix::process::geteuid().is_root() {
            return;
        }
        let place = crate::base::scratch::dir("linked");
        let (link, disk) = (place.join("version-2"), fs::canonicalize(&*place).unwrap().join("disk"));
        fs::create_dir(&disk).unwrap();
        symlink(&disk, &link).unwrap();
        let (data, txlog) = (place.display().to_string(), disk.display().to_string());
        let node = NodeSpec { data, txlog, user: Some("4001".into()), ..NodeSpec::default() };
        for (link_owner, disk_owner, is_writable) in
            [(0, 0, true), (0, 4001, true), (4001, 4001, true), (4001, 0, false), (4002, 4002, false)]
        {
            lchown(&link, Some(link_owner), None).unwrap();
            lchown(&disk, Some(disk_owner), None).unwrap();
            assert_eq!(
                linked_databases(&node).contains(&node.txlog),
                is_writable,
                "{link_owner} {disk_owner}"
            );
        }
    }
}
