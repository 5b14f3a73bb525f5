//! The accounts of a node's server. Beside the administrators, only they can have written its records, or run it.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::apply::{Account, Done, account_of, write};
use super::protocol::NodeSpec;
use super::state::Unit;
use super::units;
use crate::base::pinned;
use crate::base::trust::{self, is_administrator, is_named, is_protected, owns};
use crate::base::walk::Walk;

fn system_units(node: &NodeSpec) -> impl Iterator<Item = Unit> {
    node.system_units().map(|name| Unit { name: name.to_owned(), of_user: false })
}

/// The account that must be able to read the node's keys: `service.user`, or else the user that an administrator's drop-in has given
/// its unit.
pub(super) fn reader(node: &NodeSpec) -> Done<Option<Account>> {
    Ok(account_of(node).map_err(|finding| finding.to_string())?.or_else(|| of_unit(node)))
}

fn of_unit(node: &NodeSpec) -> Option<Account> {
    system_units(node).filter(|_| node.systemd != Some(false)).find_map(|unit| {
        let name = units::ask(&unit, "property", "User");
        let user = name.parse().map_or_else(|_| uzers::get_user_by_name(&name), uzers::get_user_by_uid)?;
        Some(Account { uid: user.uid(), gid: user.primary_group_id() })
    })
}

/// The file with the earlier values of `service.user`, from the deploy that changes it until the next start.
fn previous_users_file(node: &NodeSpec) -> String {
    format!("{}/conf/zkctl-previous-users", node.dir)
}

/// The users as whom an administrator has had the server started. Files that others can change name none.
fn deployed_users(node: &NodeSpec) -> Vec<String> {
    let read = |file: String| fs::read_to_string(Some(file).filter(|file| is_protected(file))?).ok();
    let deployed = read(node.node_file()).and_then(|text| NodeSpec::from_node_file(&text)?.user);
    let previous = read(previous_users_file(node)).unwrap_or_default();
    previous.lines().map(str::to_owned).chain(deployed).collect()
}

/// Keeps the accounts of a server known that may still run after the node has got another `service.user`.
pub(super) fn remember_previous(node: &NodeSpec) -> Done<()> {
    let previous = deployed_users(node).into_iter().filter(|user| Some(user) != node.user.as_ref());
    let lines: BTreeSet<String> = previous.map(|user| user + "\n").collect();
    if !lines.is_empty() {
        write(&previous_users_file(node), String::from_iter(lines), 0o644, None)?;
    }
    Ok(())
}

/// Ends the trust in previous accounts. Their server must have stopped.
pub(super) fn forget_previous(node: &NodeSpec) {
    // The server's own user may not do this.
    let _ = pinned::remove(previous_users_file(node));
}

/// Whether the inventory or root's unit names this user, or an earlier deploy has. The owner of the running binary counts too: that
/// user has deployed the node whose `zkServer.sh` an administrator has called. An agent's binary belongs to an administrator.
fn is_servers(node: &NodeSpec, uid: u32) -> bool {
    node.user.as_deref().is_some_and(|user| is_named(uid, user))
        || owns(uid, "/proc/self/exe")
        || system_units(node).any(|unit| is_named(uid, &units::ask(&unit, "property", "User")))
        || deployed_users(node).iter().any(|user| is_named(uid, user))
}

/// The text of one of the node's records. Fails if it belongs to an untrusted user.
pub(super) fn read_record(node: &NodeSpec, path: &str) -> io::Result<String> {
    trust::read_record(path, |uid| is_servers(node, uid))
}

/// The node as it was deployed.
pub(super) fn deployed(node: &NodeSpec) -> Option<NodeSpec> {
    NodeSpec::from_node_file(&read_record(node, &node.node_file()).ok()?)
}

/// Whether an untrusted user's link is on the way to a path. Root then starts and stops the server without changing anything there.
pub(super) fn is_behind_untrusted_link(node: &NodeSpec, path: &str) -> bool {
    let is_untrusted = |uid| !is_administrator(uid) && !is_servers(node, uid);
    Walk::along(Path::new(path)).is_ok_and(|walk| walk.links().any(|(_, link)| is_untrusted(link.uid())))
}

/// Whether a process can be the node's server. Any user can start one with the server's arguments, also through a setuid program.
pub(super) fn may_be_server(node: &NodeSpec, pid: i32) -> bool {
    let is_setuid = fs::metadata(format!("/proc/{pid}/exe")).is_ok_and(|meta| meta.mode() & 0o4000 != 0);
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let uid =
        status.lines().find_map(|line| line.strip_prefix("Uid:")?.split_whitespace().next()?.parse().ok());
    let runs_in = |unit: Unit| {
        let group = units::ask(&unit, "property", "ControlGroup");
        let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default();
        let is_in_group = |line: &str| matches!(Vec::from_iter(line.splitn(3, ':'))[..], [_, "" | "name=systemd", path] if path == group);
        !group.is_empty() && groups.lines().any(is_in_group)
    };
    let is_trusted = |uid| is_administrator(uid) || is_servers(node, uid);
    !is_setuid && (uid.is_some_and(is_trusted) || system_units(node).any(runs_in))
}
