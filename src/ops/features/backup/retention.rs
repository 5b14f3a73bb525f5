//! `--keep`: deletes old backups, but spares those that may have writes which the new backup lacks: the newest of each other
//! lineage, and the last one of each missing node. Such a node may have been recovered without the nodes that answer.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::{fmt, io};

use super::archive::manifest_of;
use super::manifest::{Lineage, StoredManifest};
use super::source::serves;
use crate::base::durable;
use crate::base::failure::{Failure, exit};
use crate::base::support::names_in;
use crate::hosts::database::EPOCH_MARGIN;
use crate::hosts::facts::NodeView;

/// Where a backup came from. The name alone does not tell, because a replacement can take the name of a lost node.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Origin {
    node: String,
    host: Option<String>,
}

impl Origin {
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
}

/// Why a backup is not deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Spared {
    LastOfNode {
        node: String,
        host: Option<String>,
    },
    /// It may be the last one of a missing node.
    Unreadable,
    LastOfCluster {
        id: String,
    },
    LastBeforeRecovery,
    LastWithoutId,
}

impl fmt::Display for Spared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const DELETE: &str = "Delete it yourself when you no longer need it";
        match self {
            Spared::LastOfNode { node, host: Some(host) } => {
                write!(f, "it is the last backup of {node} on {host}, and that node is unavailable")
            }
            Spared::LastOfNode { .. } => write!(
                f,
                "it does not record its host, and it may be the last backup of a node that is unavailable"
            ),
            Spared::Unreadable => {
                write!(f, "it cannot be read, and it may be the last backup of a node that is unavailable")
            }
            Spared::LastOfCluster { id } => write!(
                f,
                "it is the newest backup of another ensemble with this name (cluster id {id}). {DELETE}"
            ),
            Spared::LastBeforeRecovery => write!(
                f,
                "the ensemble was recovered, restored or created anew after that backup, so that backup may have writes \
                 that later ones lack. {DELETE}"
            ),
            Spared::LastWithoutId => write!(
                f,
                "it is the newest backup that records no cluster id, so it may be of another ensemble. {DELETE}"
            ),
        }
    }
}

/// The files that may have writes which the last of them lacks. `files` begins with the oldest.
fn indispensable(files: &[PathBuf], present: &Present) -> BTreeMap<PathBuf, Spared> {
    let mut origins = match present {
        Present::All => None,
        Present::Only(present) => Some(present.clone()),
    };
    let (mut lineages, mut spared) = (Vec::<(Lineage, u32)>::new(), BTreeMap::new());
    for file in files.iter().rev() {
        let Some(StoredManifest { manifest, provenance }) = File::open(file).ok().and_then(manifest_of)
        else {
            spared.extend(origins.is_some().then(|| (file.clone(), Spared::Unreadable)));
            continue;
        };
        // A restore shows only in the epoch, which it raises by the margin.
        let lineage = (provenance.lineage.clone(), manifest.epoch.0 / EPOCH_MARGIN);
        if !lineages.contains(&lineage) {
            let why = match provenance.lineage.cluster_id.clone() {
                None => Spared::LastWithoutId,
                id if lineages.iter().any(|(later, _)| later.cluster_id == id) => Spared::LastBeforeRecovery,
                Some(id) => Spared::LastOfCluster { id },
            };
            spared.insert(file.clone(), why);
            lineages.push(lineage);
        }
        let origin = Origin { node: manifest.node, host: provenance.host };
        if origins.as_mut().is_some_and(|covered| covered.insert(origin.clone())) {
            spared.insert(file.clone(), Spared::LastOfNode { node: origin.node, host: origin.host });
        }
    }
    spared
}

/// What became of the backups beyond the number to keep.
#[derive(Default)]
pub struct Purged {
    pub removed: Vec<PathBuf>,
    pub spared: BTreeMap<PathBuf, Spared>,
}

/// Deletes all but the newest `keep` backups of a cluster, after the backup `new` was written.
/// Files that are dated later neither count nor are deleted: a clock was wrong.
pub fn purge_beside(new: &Path, cluster: &str, keep: usize, present: &Present) -> Result<Purged, Failure> {
    let (dir, newest) = (durable::directory(new), new.file_name().unwrap_or_default().to_string_lossy());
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
    all.retain(|name| name.as_str() <= &*newest);
    all.sort();
    let all: Vec<PathBuf> = all.iter().map(|name| dir.join(name)).collect();
    let old = &all[..all.len().saturating_sub(keep.max(1))];
    let mut spared = if old.is_empty() { BTreeMap::new() } else { indispensable(&all, present) };
    spared.retain(|file, _| old.contains(file));
    let removed: Vec<PathBuf> = old.iter().filter(|file| !spared.contains_key(*file)).cloned().collect();
    removed.iter().try_for_each(fs::remove_file).map_err(io)?;
    Ok(Purged { removed, spared })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::features::backup::archive::pack_with;
    use crate::features::backup::manifest::Manifest;
    use crate::features::backup::manifest::Provenance;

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
        let removed = |keep| purge_beside(&dir.join(names[2]), "prod", keep, &Present::All).unwrap().removed;
        assert_eq!(removed(3), [""; 0].map(PathBuf::from));
        assert_eq!(removed(2), [dir.join(names[0])]);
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
        pack_with(
            dir,
            "prod",
            manifest,
            Provenance { host: host.map(String::from), ..Provenance::default() },
            File::create(&file).unwrap(),
        )
        .unwrap();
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
        assert_eq!(
            purged.spared[&last_of_zk1],
            Spared::LastOfNode { node: "zk1".into(), host: Some("a".into()) }
        );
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
