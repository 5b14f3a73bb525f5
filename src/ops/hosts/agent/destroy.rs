//! Removes a node from its host. Each path loses only the files of its own role.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use super::apply::{Done, at, forget_members, remove};
use super::protocol::NodeSpec;
use super::roles::{self, PathRole};
use super::{launcher, secret, selinux, units};
use crate::base::support::{is_same_file, names_in};
use crate::base::trust::{self, is_administrator};
use crate::base::{durable, pinned};
use zkctl_proto::format::files::{SnapshotName, parse};

/// Removes what `apply` created and, with `data`, the database. Other files in the node's directory stay.
pub(super) fn destroy(node: &NodeSpec, data: bool) -> Done<Vec<String>> {
    let mut changed = Vec::new();
    units::remove_all(node, &mut changed)?;
    launcher::release(node, &mut changed)?;
    selinux::unregister(node);
    changed.extend(forget_members(node)?);
    changed.extend(secret::delete(node)?);
    changed.extend(remove_files(node, data)?);
    remove_uploads(Path::new(&node.dir).parent().unwrap_or(Path::new("/")));
    Ok(changed)
}

/// Removes the node's files, and then those of its directories that are empty. Returns a description of each change.
fn remove_files(node: &NodeSpec, data: bool) -> Done<Vec<String>> {
    let dir = Path::new(&node.dir);
    let conf = dir.join("conf");
    let mut cleared = vec![conf.clone(), node.logs.clone().into()];
    if data {
        for (role, path) in [(PathRole::TxnLogs, &node.txlog), (PathRole::Data, &node.data)] {
            remove_database(Path::new(path), role)?;
            cleared.push(path.into());
        }
    }
    // The logs and the settings of a foreign Apache ZooKeeper are not zkctl's to remove.
    let is_log =
        |name: &str| PathRole::TextLogs.has(name) || (node.zoo_cfg.is_none() && roles::is_apache_log(name));
    remove_named(Path::new(&node.logs), is_log)?;
    let has_foreign_settings =
        node.zoo_cfg.as_ref().is_some_and(|file| is_same_file(durable::directory(Path::new(file)), &conf));

    let mut changed = Vec::new();
    let links = ["bin", "previous"].map(|name| dir.join(name));
    for path in links.into_iter().filter(|path| path.is_symlink()) {
        remove(&path)?;
        changed.push(format!("removed {}", path.display()));
    }
    for path in ["releases", "run", ".zkctl.lock", "conf/tls"].map(|name| dir.join(name)) {
        if remove_own_tree(&path)? {
            changed.push(format!("removed {}", path.display()));
        }
    }
    remove_named(&conf, |name| {
        roles::is_record(name) || (!has_foreign_settings && roles::is_server_configuration(name))
    })?;

    // A directory comes after those inside it.
    cleared.sort_by(|a, b| b.cmp(a));
    cleared.dedup();
    for path in cleared {
        pinned::remove_if_empty(&path);
        changed.push(match entries(&path)?.len() {
            0 => format!("removed {}", path.display()),
            left => format!("removed zkctl's files in {}; {left} other files were kept", path.display()),
        });
    }
    pinned::remove_if_empty(dir);
    Ok(changed)
}

/// Removes the files with these names from a directory. A subdirectory may be any path of any server, and stays.
fn remove_named(dir: &Path, is_own: impl Fn(&str) -> bool) -> Done<()> {
    for (name, path) in entries(dir)? {
        if is_own(&name) && !path.is_dir() {
            remove(&path)?;
        }
    }
    Ok(())
}

/// Removes what a node keeps in its dataDir or dataLogDir.
fn remove_database(dir: &Path, role: PathRole) -> Done<()> {
    for (name, path) in entries(dir)?.into_iter().filter(|(name, _)| role.has(name)) {
        if name != "version-2" {
            remove(&path)?;
            continue;
        }
        for (_, file) in entries(&path)?.into_iter().filter(|(name, _)| roles::is_database_file(name)) {
            remove(&file)?;
        }
        // A link or a mount point stays. It is the operator's, and a new database belongs on that disk too.
        pinned::remove_if_empty(&path);
    }
    Ok(())
}

/// Removes a file or a directory tree that zkctl has made, except for any database that a server keeps below it. Returns whether
/// the path existed, and is gone.
pub(super) fn remove_own_tree(path: &Path) -> Done<bool> {
    let names = names_in(path).unwrap_or_default();
    let shows_database = |name: &String| {
        name.starts_with("version-2") || parse(name, "log").is_some() || SnapshotName::parse(name).is_some()
    };
    if names.iter().any(shows_database) {
        return Ok(false);
    }
    if path.is_symlink() || !path.is_dir() {
        return remove(path);
    }
    for name in names {
        remove_own_tree(&path.join(name))?;
    }
    pinned::remove_if_empty(path);
    Ok(!path.exists())
}

/// Removes the uploads and the audit log of a base that holds nothing else, and their twin in a private directory.
fn remove_uploads(base: &Path) {
    if names_in(base).unwrap_or_default().iter().any(|name| name != ".zkctl") {
        return;
    }
    let has_other_owner = |dir: &PathBuf| {
        let owner = |path: &Path| fs::symlink_metadata(path).map(|meta| meta.uid()).ok();
        owner(dir).is_some_and(|uid| !is_administrator(uid) && Some(uid) != owner(base))
    };
    for dir in trust::places(&base.join(".zkctl")).filter(|dir| !has_other_owner(dir)) {
        let _ = remove_own_tree(&dir);
    }
}

/// The names and paths in a directory; none if there is no such directory.
fn entries(dir: &Path) -> Done<Vec<(String, PathBuf)>> {
    if !dir.is_dir() {
        return Ok(Vec::new());
    }
    let all = at(&dir.display().to_string(), "reading", fs::read_dir(dir))?;
    Ok(all.flatten().map(|entry| (entry.file_name().to_string_lossy().into_owned(), entry.path())).collect())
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
        assert_eq!(remove_database(&place.join("data"), PathRole::Data), Ok(()));
        assert_eq!(names_in(place.join("data")).unwrap(), ["version-2"]);
        assert_eq!(names_in(place.join("disk")).unwrap(), ["notes.txt"]);
    }
}
