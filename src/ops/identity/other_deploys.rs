//! What follows if the project's last deploy of a cluster was from another inventory, or of another ensemble than the hosts have.

use std::path::{Path, PathBuf};

use super::{Project, cluster_id};
use crate::base::durable;
use crate::base::finding::Finding;
use crate::base::support::names_in;
use crate::hosts::facts::{Judgement, NodeView, Standing};
use crate::inventory::{self, Ensemble, Node, deployed_hosts};

/// Another file with a cluster of this name.
pub(super) struct OtherInventory {
    pub(super) file: PathBuf,
    nodes: Vec<Node>,
}

impl OtherInventory {
    /// Whether the file has this node in this directory. Its other paths may have edits that are still to be deployed.
    pub(super) fn describes(&self, deployed: &Node) -> bool {
        self.nodes.iter().any(|node| (&node.name, &node.paths.dir) == (&deployed.name, &deployed.paths.dir))
    }
}

/// The ensemble that the project has last deployed from an inventory whose nodes now belong to another one of that name.
///
/// Only the ids tell the two apart: a checkout without the project's records may have founded the other ensemble on the same hosts.
pub(super) struct RecordedEnsemble {
    pub(super) cluster_id: String,
    hosts: Vec<String>,
}

impl RecordedEnsemble {
    /// The judgement of a node whose cluster has that name, and another id.
    pub(super) fn judge(&self, cluster: &str, view: &NodeView) -> Option<Judgement> {
        let file = view.cluster_file().filter(|file| file.name == cluster && file.id != self.cluster_id)?;
        let what = format!(
            "it belongs to another ensemble than the one that this project has deployed: its cluster id is {}, but cluster \
             `{cluster}` was deployed to {} with the id {}",
            file.id,
            self.hosts.join(", "),
            self.cluster_id
        );
        let fix = format!(
            "check the nodes in the inventory; the data is still on the earlier nodes unless they were destroyed or wiped. If the \
             ensemble of this node is the right one, add `cluster_id: \"{}\"` to the inventory",
            file.id
        );
        let finding = Some(Finding::error(what, fix).on(&view.node.name));
        Some(Judgement { standing: Standing::OtherCluster, is_in_doubt: true, finding })
    }
}

fn inventories_beside(own: &Path) -> Vec<PathBuf> {
    let dir = durable::directory(own);
    let mut files: Vec<PathBuf> =
        names_in(dir).unwrap_or_default().iter().map(|name| dir.join(name)).collect();
    let is_yaml = |file: &Path| file.extension().is_some_and(|it| it == "yaml" || it == "yml");
    files.retain(|file| is_yaml(file) && file.is_file() && file.file_name() != own.file_name());
    files.sort();
    files
}

impl Project {
    /// The file from which the project has last deployed the cluster, unless that is this one. In a fresh clone, or after that file was
    /// renamed, it may be any inventory beside this one.
    pub(super) fn other_inventories(&self, ensemble: &Ensemble) -> Vec<OtherInventory> {
        if self.directory.is_none() || self.last_deploy(ensemble).is_some() {
            return Vec::new();
        }
        let files = match self.other_deployed_file(ensemble).filter(|file| file.is_file()) {
            Some(file) => vec![file],
            None => inventories_beside(&ensemble.file),
        };
        let read = |file: PathBuf| {
            let other = inventory::load(&file).ok()?.ensemble;
            (other.name == ensemble.name).then_some(OtherInventory { file, nodes: other.nodes })
        };
        files.into_iter().filter_map(read).collect()
    }

    /// `None` unless most cluster files among these facts have another id than the project has deployed.
    pub(super) fn recorded_ensemble(
        &self,
        ensemble: &Ensemble,
        views: &[NodeView],
    ) -> Option<RecordedEnsemble> {
        let name = &ensemble.name;
        let deployed_id = self.deployed_id(ensemble)?;
        let has_file = views.iter().filter_map(NodeView::cluster_file).any(|file| file.name == *name);
        if !has_file || cluster_id(name, views).as_ref() == Some(&deployed_id) {
            return None;
        }
        // An operator removes the record of the nodes to say that their ensemble no longer exists.
        let hosts = deployed_hosts(self.directory.as_ref()?, name);
        (!hosts.is_empty()).then_some(RecordedEnsemble { cluster_id: deployed_id, hosts })
    }

    /// Whether the project's records are about other nodes than those of these facts, so that destroying these does not end the
    /// recorded cluster: a move has left them behind, or they are those of a namesake.
    pub(crate) fn records_other_nodes(&self, ensemble: &Ensemble, views: &[NodeView]) -> bool {
        let has_moved_on =
            self.directory.as_ref().is_some_and(|it| inventory::has_other_deployed_nodes(it, ensemble))
                && self.other_deployed_file(ensemble).is_some()
                && !views.iter().any(|view| view.in_inventory && view.is_deployed());
        has_moved_on || self.recorded_ensemble(ensemble, views).is_some()
    }
}
