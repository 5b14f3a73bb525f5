//! `--keep`: deletes old backups. While a node is missing, it may have been recovered without the nodes that answer. Its last
//! backup then has writes that the new backup lacks, and is spared.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use super::archive::manifest_of;
use super::source::serves;
use crate::base::durable;
use crate::base::failure::{Failure, exit};
use crate::base::support::names_in;
use crate::hosts::facts::NodeView;

/// Where a backup came from. The name alone does not tell, because a replacement can take the name of a lost node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Origin {
    pub node: String,
    pub host: Option<String>,
}

impl Origin {
    fn of_backup(file: &Path) -> Option<Origin> {
        let stored = manifest_of(File::open(file).ok()?)?;
        Some(Origin { node: stored.manifest.node, host: stored.host })
    }

    fn of_node(view: &NodeView) -> Origin {
        Origin { node: view.node.name.clone(), host: Some(view.node.host.clone()) }
    }
}

/// The nodes that a backup found on their hosts.
pub enum Present {
    All,
    /// It names those that were found, because an old inventory does not know all the others.
    Only(BTreeSet<Origin>),
}

impl Present {
    pub(super) fn of(views: &[NodeView]) -> Present {
        let is_present = |view: &NodeView| serves(view) || view.is_deployed();
        if views.iter().filter(|view| view.in_inventory).all(is_present) {
            return Present::All;
        }
        Present::Only(views.iter().filter(|view| is_present(view)).map(Origin::of_node).collect())
    }

    /// The files that may be the newest backup of a missing node. `files` begins with the oldest.
    fn last_of_the_missing(&self, files: &[PathBuf]) -> BTreeMap<PathBuf, Option<Origin>> {
        let Present::Only(present) = self else { return BTreeMap::new() };
        let mut covered = present.clone();
        let mut spared = BTreeMap::new();
        for file in files.iter().rev() {
            let origin = Origin::of_backup(file);
            if origin.as_ref().is_some_and(|origin| covered.contains(origin)) {
                continue;
            }
            covered.extend(origin.clone());
            spared.insert(file.clone(), origin);
        }
        spared
    }
}

/// What became of the backups beyond the number to keep.
#[derive(Default)]
pub struct Purged {
    pub removed: Vec<PathBuf>,
    /// Those that may be the last backups of missing nodes. A file that cannot be read has no origin.
    pub spared: BTreeMap<PathBuf, Option<Origin>>,
}

/// Deletes all but the newest `keep` backups of a cluster.
pub fn purge(dir: &Path, cluster: &str, keep: usize) -> Result<Vec<PathBuf>, Failure> {
    purge_up_to(dir, cluster, keep, None, &Present::All).map(|purged| purged.removed)
}

/// Like `purge`, after the backup `new` was written. Files that are dated later neither count nor are deleted: a clock was wrong.
pub fn purge_beside(new: &Path, cluster: &str, keep: usize, present: &Present) -> Result<Purged, Failure> {
    let name = new.file_name().unwrap_or_default().to_string_lossy();
    purge_up_to(durable::directory(new), cluster, keep.max(1), Some(&name), present)
}

fn purge_up_to(
    dir: &Path,
    cluster: &str,
    keep: usize,
    newest: Option<&str>,
    present: &Present,
) -> Result<Purged, Failure> {
    let is_time = |text: &str| {
        let digit = |at: usize, byte: u8| if at == 8 { byte == b'T' } else { byte.is_ascii_digit() };
        text.len() == 15 && text.bytes().enumerate().all(|(at, byte)| digit(at, byte))
    };
    let io = |e: io::Error| Failure::new(exit::FAILED, format!("{}: {e}", dir.display()));
    let mut all = names_in(dir).map_err(io)?;
    all.retain(|name| {
        let time = name.strip_prefix(cluster).and_then(|rest| rest.strip_prefix('-'));
        time.and_then(|rest| rest.strip_suffix("Z.tar.gz")).is_some_and(is_time)
    });
    all.retain(|name| newest.is_none_or(|newest| name.as_str() <= newest));
    all.sort();
    let all: Vec<PathBuf> = all.iter().map(|name| dir.join(name)).collect();
    let old = &all[..all.len().saturating_sub(keep)];
    let mut spared = present.last_of_the_missing(&all);
    spared.retain(|file, _| old.contains(file));
    let removed: Vec<PathBuf> = old.iter().filter(|file| !spared.contains_key(*file)).cloned().collect();
    removed.iter().try_for_each(fs::remove_file).map_err(io)?;
    Ok(Purged { removed, spared })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::features::backup::archive::pack_with_host;
    use crate::features::backup::manifest::Manifest;

    #[test]
    fn only_the_oldest_backups_of_the_same_cluster_go() {
        let dir = crate::base::scratch::dir("keep");
        let names = [
            "prod-20261221T040000Z.tar.gz",
            "prod-20261222T040000Z.tar.gz",
            "prod-20261223T040000Z.tar.gz",
            "prod-eu-20261201T040000Z.tar.gz",
            "prod-keep-this.tar.gz",
        ];
        names.iter().for_each(|name| fs::write(dir.join(name), "").unwrap());
        assert_eq!(purge(&dir, "prod", 3).unwrap(), [""; 0].map(PathBuf::from));
        assert_eq!(purge(&dir, "prod", 2).unwrap(), [dir.join(names[0])]);
        assert_eq!(fs::read_dir(&*dir).unwrap().count(), 4);
    }

    #[test]
    fn a_file_dated_in_the_future_does_not_displace_the_new_backup() {
        let dir = crate::base::scratch::dir("keep-future");
        let [old, new, future] =
            ["20261221", "20261222", "20990101"].map(|day| dir.join(format!("prod-{day}T040000Z.tar.gz")));
        [&old, &new, &future].iter().for_each(|file| fs::write(file, "").unwrap());
        assert_eq!(purge_beside(&new, "prod", 1, &Present::All).unwrap().removed, [old]);
        assert!(new.exists() && future.exists());
    }

    fn backup(dir: &Path, day: u8, node: &str, host: Option<&str>) -> PathBuf {
        fs::create_dir_all(dir.join("version-2")).unwrap();
        let file = dir.join(format!("prod-2026120{day}T040000Z.tar.gz"));
        let manifest = Manifest { node: node.into(), ..Manifest::example() };
        pack_with_host(dir, "prod", manifest, host.map(String::from), File::create(&file).unwrap()).unwrap();
        file
    }

    fn without_zk1() -> Present {
        let nodes = [("zk2", "b"), ("zk3", "c")];
        Present::Only(nodes.map(|(node, host)| Origin { node: node.into(), host: Some(host.into()) }).into())
    }

    #[test]
    fn the_last_backup_of_a_missing_node_stays_until_all_nodes_are_present() {
        let dir = crate::base::scratch::dir("keep-missing");
        let first = backup(&dir, 1, "zk1", Some("a"));
        let last_of_zk1 = backup(&dir, 2, "zk1", Some("a"));
        let of_zk3 = backup(&dir, 3, "zk3", Some("c"));
        let new = backup(&dir, 4, "zk2", Some("b"));
        let purged = purge_beside(&new, "prod", 3, &without_zk1()).unwrap();
        assert_eq!((purged.removed, purged.spared.len()), (vec![first], 0));
        let purged = purge_beside(&new, "prod", 1, &without_zk1()).unwrap();
        assert_eq!(purged.removed, [of_zk3]);
        assert_eq!(purged.spared[&last_of_zk1].as_ref().unwrap().node, "zk1");
        assert_eq!(purge_beside(&new, "prod", 1, &Present::All).unwrap().removed, [last_of_zk1]);
    }

    #[test]
    fn a_lost_node_does_not_displace_the_backup_of_its_namesake() {
        for host in [Some("replacement"), None] {
            let dir = crate::base::scratch::dir("keep-namesake");
            let [first, last] = [1, 2].map(|day| backup(&dir, day, "zk2", host));
            let new = backup(&dir, 3, "zk2", Some("b"));
            assert_eq!(purge_beside(&new, "prod", 1, &without_zk1()).unwrap().removed, [first]);
            assert!(last.exists());
        }
    }

    #[test]
    fn unreadable_backups_stay_until_all_nodes_are_present() {
        let dir = crate::base::scratch::dir("keep-unreadable");
        let [damaged, unopened, new] = [1, 2, 3].map(|day| backup(&dir, day, "zk2", Some("b")));
        fs::write(&damaged, "").unwrap();
        // Permissions would not stop root from opening the file.
        fs::remove_file(&unopened).unwrap();
        std::os::unix::fs::symlink("unmounted", &unopened).unwrap();
        let purged = purge_beside(&new, "prod", 1, &without_zk1()).unwrap();
        assert_eq!((purged.removed.len(), purged.spared.len()), (0, 2));
        assert_eq!(purge_beside(&new, "prod", 1, &Present::All).unwrap().removed, [damaged, unopened]);
    }
}
