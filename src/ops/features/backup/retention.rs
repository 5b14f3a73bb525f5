//! Finds the backups that `--keep` must spare. While a node is missing, it may have been recovered without the nodes that answer,
//! and then its last backup has writes that the new backup lacks.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;

use super::archive::manifest_of;
use super::source::serves;
use crate::hosts::facts::NodeView;

/// The nodes that a backup found on their hosts.
pub enum Present {
    All,
    /// It names those that were found, because an old inventory does not know all the others.
    Only(Vec<String>),
}

impl Present {
    pub(super) fn of(views: &[NodeView]) -> Present {
        let is_present = |view: &NodeView| serves(view) || view.is_deployed();
        if views.iter().filter(|view| view.in_inventory).all(is_present) {
            return Present::All;
        }
        Present::Only(
            views.iter().filter(|view| is_present(view)).map(|view| view.node.name.clone()).collect(),
        )
    }

    /// The newest backup of each missing node, by the node's name. `files` begins with the oldest.
    pub(super) fn last_of_the_missing(&self, files: &[PathBuf]) -> BTreeMap<String, PathBuf> {
        let Present::Only(present) = self else { return BTreeMap::new() };
        let mut newest = BTreeMap::new();
        for file in files {
            let Some(manifest) = File::open(file).ok().and_then(manifest_of) else { continue };
            if !present.contains(&manifest.node) {
                newest.insert(manifest.node, file.clone());
            }
        }
        newest
    }
}
