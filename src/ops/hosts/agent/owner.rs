//! Ownership of a node's files. A server that runs as its own user must be able to use files that root created: through an
//! earlier server, a lock, or an unpacked archive.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use super::accounts::is_behind_strangers_link;
use super::apply::{Account, Done, account_of, at, remove};
use super::protocol::NodeSpec;
use crate::base::durable::TEMPORARY;
use crate::base::pinned;
use crate::base::support::names_in;
use crate::base::walk::Entry;
use crate::inventory::Apache;
use zkctl_proto::format::files::OWNER;

/// Whether a server or `restore` keeps a file of this name in `dataDir`, `dataLogDir` or `logs`.
pub(crate) fn is_server_file(name: &str) -> bool {
    let is_of_restore = name.starts_with("version-2.before-restore-") || name == "zkctl.restore";
    is_of_restore
        || matches!(
            name,
            "myid" | "initialize" | "version-2" | "console.log" | "myid.part" | "initialize.part"
        )
        || name.ends_with(TEMPORARY)
        || name.starts_with("zkctl.log")
        || name.starts_with("zookeeper_server.pid")
}

/// Whether `deploy` writes a file of this name into `conf`.
fn is_configuration(name: &str) -> bool {
    name.starts_with("zoo.cfg") || name.starts_with("zkctl-") || Apache::FILES.contains(&name)
}

/// Whether this is a log of Apache ZooKeeper or of its tools.
fn is_apache_log(name: &str) -> bool {
    name.starts_with("zookeeper") && (name.contains(".log") || name.ends_with(".out"))
}

/// Removes the files of the server and of `deploy`, then the directory if it is empty: `paths.data` may be shared with other
/// software. With `with_apache_logs`, Apache ZooKeeper's logs are removed too. Returns how many entries remain.
pub(super) fn remove_files(dir: &Path, with_apache_logs: bool) -> Done<usize> {
    let mut left = 0;
    for (name, path) in entries(dir)? {
        if name == "version-2" && is_elsewhere(&path, dir) {
            // The link or mount point is the operator's, and a new database belongs on that disk too.
            remove_database(&path)?;
            left += 1;
        } else if is_server_file(&name)
            || is_configuration(&name)
            || (with_apache_logs && is_apache_log(&name))
        {
            remove(&path)?;
        } else {
            left += 1;
        }
    }
    pinned::remove_if_empty(dir);
    Ok(left)
}

/// Whether an entry of `parent` is a link to a directory, or has another file system mounted on it.
fn is_elsewhere(path: &Path, parent: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).map(|meta| meta.dev()).ok();
    path.is_dir() && (path.is_symlink() || device(path) != device(parent))
}

/// Removes the files of a database, and of those that `restore` has set aside, from a directory that may hold others.
fn remove_database(dir: &Path) -> Done<()> {
    for (name, path) in entries(dir)? {
        let starts = [
            "log.",
            "snapshot.",
            "zkctl.",
            OWNER,
            "version-2.before-restore-",
            "acceptedEpoch",
            "currentEpoch",
            "updatingEpoch",
        ];
        if starts.iter().any(|start| name.starts_with(start)) || name.ends_with(TEMPORARY) {
            remove(&path)?;
        }
    }
    Ok(())
}

/// Changes the owner of a node's directories and server files to `service.user`, if one is named and the agent is root. Returns
/// how many entries changed.
pub(super) fn settle(node: &NodeSpec) -> Done<usize> {
    let Some(account) = account_of(node).map_err(|finding| finding.to_string())? else { return Ok(0) };
    if !rustix::process::geteuid().is_root() {
        return Ok(0);
    }
    let mut given = 0;
    let run = format!("{}/run", node.dir);
    if let Some(dir) = open_directory(node, &run)?.filter(|_| !Path::new(&run).is_symlink()) {
        given += chown_tree(&dir, account)?;
    }
    for path in [&node.data, &node.txlog, &node.logs] {
        if let Some(dir) = open_directory(node, path)? {
            given += chown_directory(node, Path::new(path), &dir, account)?;
        }
    }
    Ok(given)
}

/// `None` if there is no such directory, or if a stranger's link leads there.
fn open_directory(node: &NodeSpec, path: &str) -> Done<Option<Entry>> {
    if !Path::new(path).is_dir() || is_behind_strangers_link(node, path) {
        return Ok(None);
    }
    at(path, "changing the owner of", pinned::open(path)).map(Some)
}

/// Changes the owner of the server's files in a directory, and of the directory itself unless it lies outside the node's and
/// holds other files: it may be `/var/log`. A directory behind a link keeps its owner.
fn chown_directory(node: &NodeSpec, path: &Path, dir: &Entry, account: Account) -> Done<usize> {
    let names = at(&path.display().to_string(), "reading", names_in(dir.path()))?;
    let has_other_files = names.iter().any(|name| !is_server_file(name) && name != "lost+found");
    let inside = path.starts_with(&node.dir) && path != Path::new(&node.dir);
    let mut given = 0;
    if (inside || !has_other_files) && !path.is_symlink() {
        given += usize::from(chown_entry(dir, account)?);
    }
    // A running server may rename or purge a file meanwhile.
    for entry in names.iter().filter(|name| is_server_file(name)).filter_map(|name| dir.child(name).ok()) {
        given += chown_tree(&entry, account)?;
    }
    Ok(given)
}

/// The names and paths in a directory; none if there is no such directory.
fn entries(dir: &Path) -> Done<Vec<(String, PathBuf)>> {
    let shown = dir.display().to_string();
    if !dir.is_dir() {
        return Ok(Vec::new());
    }
    let all = at(&shown, "reading", fs::read_dir(dir))?;
    Ok(all.flatten().map(|entry| (entry.file_name().to_string_lossy().into_owned(), entry.path())).collect())
}

/// Changes the owner of a file or a directory tree. Links are not followed.
fn chown_tree(entry: &Entry, account: Account) -> Done<usize> {
    let mut given = usize::from(chown_entry(entry, account)?);
    if entry.meta.is_dir() {
        let names = at(&entry.location.display().to_string(), "reading", names_in(entry.path()))?;
        for below in names.iter().filter_map(|name| entry.child(name).ok()) {
            given += chown_tree(&below, account)?;
        }
    }
    Ok(given)
}

/// Changes the owner of one entry. Returns whether it differed. A link keeps its owner, who has decided where it leads.
fn chown_entry(entry: &Entry, account: Account) -> Done<bool> {
    if entry.meta.is_symlink() || (entry.meta.uid() == account.uid && entry.meta.gid() == account.gid) {
        return Ok(false);
    }
    match chown(entry.path(), Some(account.uid), Some(account.gid)) {
        // NFS forgets a file that was deleted.
        Err(error) if !matches!(error.kind(), ErrorKind::NotFound | ErrorKind::StaleNetworkFileHandle) => {
            Err(format!("changing the owner of {}: {error}", entry.location.display()))
        }
        done => Ok(done.is_ok()),
    }
}

/// Spawns a server, as `service.user` if one is named and the agent is root.
pub(super) fn spawn(node: &NodeSpec, command: &mut Command) -> Done<Child> {
    let spawned = match (account_of(node).map_err(|finding| finding.to_string())?, &node.user) {
        (Some(account), Some(user)) if rustix::process::geteuid().is_root() => {
            spawn_as(command, user, account)
        }
        _ => command.spawn(),
    };
    spawned.map_err(|e| format!("starting {}: {e}", command.get_program().display()))
}

/// `Command::uid` drops the user's supplementary groups, through which it may read key stores. So a thread takes on the whole
/// identity, which on Linux is its own, and the child inherits that.
#[cfg(target_os = "linux")]
fn spawn_as(command: &mut Command, user: &str, account: Account) -> std::io::Result<Child> {
    use rustix::thread::{Gid, Uid, set_thread_gid, set_thread_groups, set_thread_uid};
    let listed = Command::new("id").args(["-G", user]).output()?.stdout;
    let listed = String::from_utf8_lossy(&listed);
    let groups: Vec<Gid> =
        listed.split_whitespace().filter_map(|gid| gid.parse().ok()).map(Gid::from_raw).collect();
    let as_user = || {
        // A user namespace may forbid this. The server then keeps the groups that it inherits, as with `Command::uid`.
        set_thread_groups(&groups).or_else(|e| if e == rustix::io::Errno::PERM { Ok(()) } else { Err(e) })?;
        set_thread_gid(Gid::from_raw(account.gid))?;
        set_thread_uid(Uid::from_raw(account.uid))?;
        command.spawn()
    };
    std::thread::scope(|scope| scope.spawn(as_user).join())
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

#[cfg(not(target_os = "linux"))]
fn spawn_as(command: &mut Command, _: &str, account: Account) -> std::io::Result<Child> {
    use std::os::unix::process::CommandExt as _;
    command.uid(account.uid).gid(account.gid).spawn()
}

/// Adds the missing bits of `mode`, if this user may. Returns whether any were added.
pub(super) fn open_up(path: &str, mode: u32) -> Done<bool> {
    let meta = at(path, "reading", fs::metadata(path))?;
    let (is, me) = (meta.permissions().mode(), rustix::process::geteuid());
    if is & mode == mode || !(me.is_root() || me.as_raw() == meta.uid()) {
        return Ok(false);
    }
    let wanted = fs::Permissions::from_mode((is | mode) & 0o7777);
    at(
        path,
        "setting the mode of",
        pinned::open(path).and_then(|dir| fs::set_permissions(dir.path(), wanted)),
    )?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_database_on_another_disk_is_removed_and_its_link_stays() {
        let place = crate::base::scratch::dir("linked-database");
        for dir in ["data", "disk/version-2.before-restore-1"] {
            fs::create_dir_all(place.join(dir)).unwrap();
        }
        for file in ["data/myid", "disk/log.1", "disk/currentEpoch", "disk/notes.txt"] {
            fs::write(place.join(file), "").unwrap();
        }
        std::os::unix::fs::symlink("../disk", place.join("data/version-2")).unwrap();
        assert_eq!(remove_files(&place.join("data"), true), Ok(1));
        assert_eq!(names_in(place.join("data")).unwrap(), ["version-2"]);
        assert_eq!(names_in(place.join("disk")).unwrap(), ["notes.txt"]);
    }
}
