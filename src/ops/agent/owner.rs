//! Whose a node's files are. A server that runs as a user of its own must be able to use what root made, be
//! it an earlier server, an operator's lock or an archive unpacked there.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown};
use std::path::{Path, PathBuf};

use super::apply::{Account, Done, account_of, at, remove};
use super::protocol::NodeSpec;
use crate::inventory::Apache;

/// What servers keep in `dataDir`, `dataLogDir` and `logs`, `version-2` with all it holds; and what `restore` leaves there.
fn is_server_file(name: &str) -> bool {
    let is_of_restore = name.starts_with("version-2.before-restore-") || name == "zkctl.restore";
    is_of_restore
        || matches!(
            name,
            "myid" | "initialize" | "version-2" | "console.log" | "myid.part" | "initialize.part"
        )
        || name.starts_with("zkctl.log")
        || name.starts_with("zookeeper_server.pid")
}

/// What `deploy` writes into `conf`.
fn is_configuration(name: &str) -> bool {
    name.starts_with("zoo.cfg") || name.starts_with("zkctl-") || Apache::FILES.contains(&name)
}

/// What Apache's server and its tools log.
fn is_apache_log(name: &str) -> bool {
    name.starts_with("zookeeper") && (name.contains(".log") || name.ends_with(".out"))
}

/// Removes what servers and `deploy` keep in a directory, and the directory if nothing else is in it: `paths.data` may be
/// a directory that others use too. `has_apache`: what Apache's server has logged there goes, too. Returns how many files and
/// directories stay.
pub(super) fn remove_files(dir: &Path, has_apache: bool) -> Done<usize> {
    let mut left = 0;
    for path in entries(dir)? {
        let name = path.file_name().map(|n| n.to_string_lossy().into_owned()).unwrap_or_default();
        if is_server_file(&name) || is_configuration(&name) || (has_apache && is_apache_log(&name)) {
            remove(&path)?;
        } else {
            left += 1;
        }
    }
    // It may also be where a disk is mounted.
    let _ = fs::remove_dir(dir);
    Ok(left)
}

/// Gives a node's directories, and what servers keep in them, to the user it runs as; how many files and
/// directories were somebody else's. Only root can, and only where a user is named.
pub(super) fn settle(node: &NodeSpec) -> Done<usize> {
    let Some(account) = account_of(node)? else { return Ok(0) };
    if !rustix::process::geteuid().is_root() {
        return Ok(0);
    }
    let mut given = give_tree(Path::new(&format!("{}/run", node.dir)), account)?;
    for dir in [&node.data, &node.txlog, &node.logs] {
        given += give_directory(node, Path::new(dir), account)?;
    }
    Ok(given)
}

/// One directory of a node. Outside of the node's own, one that holds other things as well is not touched:
/// it may be `/var/log`.
fn give_directory(node: &NodeSpec, dir: &Path, account: Account) -> Done<usize> {
    let mut ours = Vec::new();
    let mut strange = false;
    for path in entries(dir)? {
        let name = path.file_name().map(|n| n.to_string_lossy().into_owned()).unwrap_or_default();
        if is_server_file(&name) {
            ours.push(path);
        } else if name != "lost+found" {
            strange = true;
        }
    }
    let inside = dir.starts_with(&node.dir) && dir != Path::new(&node.dir);
    let mut given = 0;
    if inside || !strange {
        given += usize::from(give(dir, account)?);
    }
    for path in ours {
        given += give_tree(&path, account)?;
    }
    Ok(given)
}

fn entries(dir: &Path) -> Done<Vec<PathBuf>> {
    let shown = dir.display().to_string();
    if !dir.is_dir() {
        return Ok(Vec::new());
    }
    let all = at(&shown, "reading", fs::read_dir(dir))?;
    Ok(all.flatten().map(|entry| entry.path()).collect())
}

/// A file, or a directory with all below it; links are given, not followed.
fn give_tree(path: &Path, account: Account) -> Done<usize> {
    let mut given = usize::from(give(path, account)?);
    if fs::symlink_metadata(path).is_ok_and(|meta| meta.is_dir()) {
        for below in entries(path)? {
            given += give_tree(&below, account)?;
        }
    }
    Ok(given)
}

/// Whether it had to be given.
fn give(path: &Path, account: Account) -> Done<bool> {
    // What is gone meanwhile needs no owner.
    let Ok(meta) = fs::symlink_metadata(path) else { return Ok(false) };
    if meta.uid() == account.uid && meta.gid() == account.gid {
        return Ok(false);
    }
    // A server that runs may rename and purge under our feet.
    match lchown(path, Some(account.uid), Some(account.gid)) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(format!("changing the owner of {}: {error}", path.display()))
        }
        done => Ok(done.is_ok()),
    }
}

/// Adds what is missing of a mode where that is in our power; whether something was.
pub(super) fn open_up(path: &str, mode: u32) -> Done<bool> {
    let meta = at(path, "reading", fs::metadata(path))?;
    let (is, me) = (meta.permissions().mode(), rustix::process::geteuid());
    if is & mode == mode || !(me.is_root() || me.as_raw() == meta.uid()) {
        return Ok(false);
    }
    let wanted = fs::Permissions::from_mode((is | mode) & 0o7777);
    at(path, "setting the mode of", fs::set_permissions(path, wanted))?;
    Ok(true)
}
