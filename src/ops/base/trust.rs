//! Whose files the agent runs and trusts. protected.sh and trust.sh in hosts/transport have the same rule for scripts, and
//! docs/internals/trust.md explains it.

use std::fs::{self, File, Metadata};
use std::io::{self, Read as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;
use rustix::io::Errno;
use uzers::os::unix::GroupExt as _;

use super::walk::Walk;

/// The extended attributes with a directory's default ACL, and with an entry's own.
pub(super) const ACL_ATTRIBUTES: [&str; 2] = ["system.posix_acl_default", "system.posix_acl_access"];
#[cfg(target_os = "macos")]
const NO_ATTRIBUTE: Errno = Errno::NOATTR;
#[cfg(not(target_os = "macos"))]
const NO_ATTRIBUTE: Errno = Errno::NODATA;

/// Whether a user is root, or the one who has logged in. In a user namespace, root's files have the uid of the owner of `/`.
pub(crate) fn is_administrator(uid: u32) -> bool {
    let me = rustix::process::geteuid();
    let is_behind_sudo = || me.is_root() && std::env::var("SUDO_UID").is_ok_and(|id| id == uid.to_string());
    uid == 0 || uid == me.as_raw() || is_behind_sudo() || owns(uid, "/")
}

pub(crate) fn owns(uid: u32, path: &str) -> bool {
    fs::metadata(path).is_ok_and(|meta| meta.uid() == uid)
}

/// Whether only administrators can change a path, or replace a directory above it. zkctl runs no other file.
pub(crate) fn is_protected(path: impl AsRef<Path>) -> bool {
    let Ok(walk) = Walk::along(path.as_ref()) else { return false };
    // A script cannot examine a name with a line break.
    let names = walk.passed.iter().map(|(entry, _)| entry.as_os_str());
    if names
        .chain(walk.missing.last().map(AsRef::as_ref))
        .any(|name| name.as_encoded_bytes().contains(&b'\n'))
    {
        return false;
    }
    // In a sticky directory nobody can replace another's entry, but anybody can take a name that is free.
    let reached = walk.reached();
    walk.passed.iter().all(|(entry, meta)| {
        let is_sticky = meta.is_dir() && meta.mode() & 0o1000 != 0 && entry != reached;
        is_administrator(meta.uid()) && (meta.is_symlink() || is_sticky || !is_open_to_others(entry, meta))
    })
}

fn is_open_to_others(path: &Path, meta: &Metadata) -> bool {
    let may_have = |attribute| {
        let found = rustix::fs::getxattr(path, attribute, &mut [0u8; 0]);
        !matches!(found, Err(NO_ATTRIBUTE | Errno::NOTSUP))
    };
    let has_acl = || ACL_ATTRIBUTES.into_iter().any(may_have);
    meta.mode() & 0o002 != 0 || (meta.mode() & 0o020 != 0 && (has_acl() || !is_private_group(meta.gid())))
}

/// Whether a group has only administrators as members. With umask 002, a user's private group may write to all that user's files.
fn is_private_group(gid: u32) -> bool {
    let Some(group) = uzers::get_group_by_gid(gid) else { return false };
    let Ok(accounts) = fs::read_to_string("/etc/passwd") else { return false };
    let by_primary_group = accounts.lines().filter_map(|line| {
        let fields: Vec<&str> = line.split(':').collect();
        (fields.get(3)?.parse() == Ok(gid)).then(|| fields[0].as_ref())
    });
    let listed = group.members().iter().map(|name| name.as_os_str());
    // A directory service may have further members, except for a user's private group and the system's first groups.
    let namesake = Some(group.name()).filter(|name| gid >= 100 || uzers::get_user_by_name(name).is_some());
    let mut members = namesake.into_iter().chain(listed).chain(by_primary_group);
    members.all(|name| uzers::get_user_by_name(name).is_some_and(|user| is_administrator(user.uid())))
}

/// The places that may hold a file which zkctl keeps for a base directory: its own path, and its twins in private directories.
pub(crate) fn places(path: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let me = rustix::process::geteuid();
    let of_user = || format!("{}/.local/state/zkctl", std::env::var("HOME").unwrap_or_default());
    let state = if me.is_root() { "/var/lib/zkctl".to_owned() } else { of_user() };
    let roots = [String::new(), format!("{state}/.private"), format!("/tmp/zkctl-{}", me.as_raw())];
    roots.map(|root| PathBuf::from(format!("{root}{}", path.display()))).into_iter()
}

/// The text of one of zkctl's records. Fails with `PermissionDenied` unless it belongs to an administrator, or to an account that
/// `is_servers` accepts.
pub(crate) fn read_record(path: impl AsRef<Path>, is_servers: impl Fn(u32) -> bool) -> io::Result<String> {
    // Opening a named pipe would block.
    let mut file = File::options().read(true).custom_flags(OFlags::NONBLOCK.bits() as i32).open(&path)?;
    let meta = file.metadata()?;
    for uid in [meta.uid(), fs::symlink_metadata(&path)?.uid()] {
        if !is_administrator(uid) && !is_servers(uid) {
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, UntrustedRecord(name_of(uid))));
        }
    }
    // A pipe or a device is no record. Reading a directory fails by itself.
    if !meta.is_file() && !meta.is_dir() {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "it is not a regular file"));
    }
    let mut text = String::new();
    file.read_to_string(&mut text)?;
    Ok(text)
}

/// Why `read_record` has refused a file. Holds the name of its owner.
#[derive(Debug, thiserror::Error)]
#[error("it belongs to the user {0}")]
pub(crate) struct UntrustedRecord(String);

impl UntrustedRecord {
    pub(crate) fn is_cause_of(error: &io::Error) -> bool {
        error.get_ref().is_some_and(|cause| cause.is::<UntrustedRecord>())
    }
}

/// A user's name, or the number of one that has none.
pub(crate) fn name_of(uid: u32) -> String {
    uzers::get_user_by_uid(uid).map_or(uid.to_string(), |user| user.name().to_string_lossy().into_owned())
}

/// Whether `user`, a name or a number, means this uid.
pub(crate) fn is_named(uid: u32, user: &str) -> bool {
    user == uid.to_string() || uzers::get_user_by_name(user).is_some_and(|user| user.uid() == uid)
}

#[cfg(test)]
mod tests;
