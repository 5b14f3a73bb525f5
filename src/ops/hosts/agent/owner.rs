//! Ownership of a node's files. A server that runs as its own user must be able to use files that root created: through an
//! earlier server, a lock, or an unpacked archive.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;
use std::process::{Child, Command};

use super::accounts::is_behind_untrusted_link;
use super::apply::{Account, Done, account_of, at};
use super::protocol::NodeSpec;
use super::roles::{PathRole, is_apache_log};
use crate::base::pinned;
use crate::base::support::{is_same_file, names_in};
use crate::base::walk::Entry;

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

/// `None` if there is no such directory, or if an untrusted user's link leads there.
fn open_directory(node: &NodeSpec, path: &str) -> Done<Option<Entry>> {
    if !Path::new(path).is_dir() || is_behind_untrusted_link(node, path) {
        return Ok(None);
    }
    at(path, "changing the owner of", pinned::open(path)).map(Some)
}

/// Changes the owner of the server's files in a directory, and of the directory itself unless it lies outside the node's and
/// holds other files: it may be `/var/log`. A directory behind a link keeps its owner.
fn chown_directory(node: &NodeSpec, path: &Path, dir: &Entry, account: Account) -> Done<usize> {
    let names = at(&path.display().to_string(), "reading", names_in(dir.path()))?;
    let roles =
        [(PathRole::Data, &node.data), (PathRole::TxnLogs, &node.txlog), (PathRole::TextLogs, &node.logs)];
    let roles = Vec::from_iter(roles.into_iter().filter(|(_, own)| is_same_file(own, path)));
    let inside = path.starts_with(&node.dir) && path != Path::new(&node.dir);
    // Elsewhere, such a log may be another Apache server's.
    let has_own_logs = inside && path == Path::new(&node.logs);
    let is_server_file =
        |name: &str| roles.iter().any(|(role, _)| role.has(name)) || (has_own_logs && is_apache_log(name));
    let has_other_files = names.iter().any(|name| !is_server_file(name) && name != "lost+found");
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
