//! Chooses among the directories of one host in which a node is deployed. A move with `cp -a` leaves the old one complete.

use super::Inquiry;
use super::survivors::has_database;
use crate::hosts::facts::NodeView;
use crate::hosts::facts::search::FoundNode;
use crate::hosts::transport::FactsTimeout;
use crate::inventory::{Connection, Node};

/// The evidence that a directory is the node's present one. The fields are in the order of their weight.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Weight {
    runs: bool,
    has_the_unit: bool,
    epoch: u32,
}

impl Weight {
    fn of(view: &NodeView) -> Weight {
        let has_unit = view.facts.as_ref().is_ok_and(|facts| facts.unit.is_some());
        Weight {
            runs: view.is_running(),
            has_the_unit: has_unit && view.unit_elsewhere().is_none(),
            epoch: view.storage().map_or(0, |storage| storage.data.epoch),
        }
    }
}

impl Inquiry<'_> {
    /// The other directories in which the host has a node of this name and cluster. None matters while the node's own server runs.
    pub(super) fn other_directories(self, view: &NodeView) -> Vec<String> {
        if view.is_running() || view.extra.siblings.is_empty() {
            return Vec::new();
        }
        let Some(own) = view.cluster_file() else { return Vec::new() };
        // The copy of a project has its own local servers, with the original's cluster id.
        let is_private =
            self.ensemble.connection == Connection::Local && self.project.contains(&view.node.paths.dir);
        let is_within_reach = |dir: &String| {
            !is_private
                || self.project.contains(dir)
                || self.project.deployed_dirs(self.ensemble).contains(dir)
        };
        let same =
            view.extra.siblings.iter().filter(|it| it.cluster_id == own.id && it.name == view.node.name);
        same.map(|it| it.dir.clone()).filter(is_within_reach).collect()
    }

    /// For a node whose configuration is gone from the inventory's paths, while its database is still there: drops the claims of the
    /// directories from which it had moved on before.
    pub(super) async fn drop_outdated_claims(self, view: &mut NodeView, timeout: FactsTimeout) {
        let Some(owner) = view.storage().and_then(|storage| storage.data.owner.clone()) else { return };
        if owner.node != view.node.name || owner.node_dir != view.node.paths.dir {
            return;
        }
        let mut claims = Vec::new();
        for found in std::mem::take(&mut view.whereabouts.claims) {
            let is_beside = found.host == view.node.host && found.cluster_id == owner.cluster_id;
            let node = Node { paths: found.paths(), ..view.node.clone() };
            let copy = if is_beside { self.survey(&[node], false, timeout).await.pop() } else { None };
            if copy.is_none_or(|copy| copy.storage().is_none() || Weight::of(&copy) >= Weight::of(view)) {
                claims.push(found);
            }
        }
        view.whereabouts.claims = claims;
    }

    /// For a node that is deployed at the inventory's paths: lets the other directories claim it that have more evidence. Otherwise
    /// notes one whose database may still be newer.
    pub(super) async fn weigh_copies(self, view: &mut NodeView, timeout: FactsTimeout) {
        let dirs = self.other_directories(view);
        let is_copy = |found: &&FoundNode| {
            dirs.contains(&found.spec.dir) && found.sid == view.node.sid && found.joined >= view.node.joined
        };
        let mut copies = Vec::new();
        for found in view.whereabouts.neighbours.iter().filter(is_copy) {
            let node = Node { paths: found.paths(), ..view.node.clone() };
            copies.extend(self.survey(&[node], false, timeout).await.pop().map(|copy| (found.clone(), copy)));
        }
        let own = Weight::of(view);
        let Some(best) = copies.iter().map(|(_, copy)| Weight::of(copy)).max() else { return };
        if best > own {
            copies.retain(|(_, copy)| Weight::of(copy) == best);
            view.whereabouts.claims = copies.into_iter().map(|(found, _)| found).collect();
            view.whereabouts.has_outdated_copy = true;
            return;
        }
        // A standalone server keeps its epoch.
        let may_be_newer = |copy: &&NodeView| {
            let (other, own_paths) = (&copy.node.paths, &view.node.paths);
            let is_apart = other.data != own_paths.data || other.txlog != own_paths.txlog;
            is_apart && has_database(copy) && Weight::of(copy).epoch >= own.epoch
        };
        let newer = copies.iter().map(|(_, copy)| copy).find(may_be_newer);
        view.whereabouts.left_behind = newer.map(|copy| copy.node.paths.clone());
    }
}
