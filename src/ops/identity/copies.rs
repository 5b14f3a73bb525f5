//! Chooses among the directories of one host in which a node is deployed. A move with `cp -a` leaves the old one complete, apart from a
//! record of the new paths.

use std::slice;

use super::Inquiry;
use super::survivors::has_database;
use crate::hosts::agent::Owner;
use crate::hosts::facts::search::FoundNode;
use crate::hosts::facts::{ANSWER_TIMEOUT, NodeView};
use crate::hosts::transport::FactsTimeout;
use crate::inventory::{Connection, Node, Paths};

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

fn owner(view: &NodeView) -> Option<&Owner> {
    view.storage()?.data.owner.as_ref()
}

/// Whether the node has moved on from the `old` directory to the `new` one, which has lost its configuration since.
fn has_superseded(new: &NodeView, old: &NodeView, cluster_id: &str) -> bool {
    let Weight { runs, has_the_unit, epoch } = Weight::of(old);
    if runs || has_the_unit || old.storage().is_none() {
        return false;
    }
    let is_nodes_own = |owner: &Owner| {
        owner.cluster_id == cluster_id && owner.node == new.node.name && owner.node_dir == new.node.paths.dir
    };
    let is_newer = owner(new).is_some_and(is_nodes_own) && Weight::of(new).epoch > epoch;
    let is_empty = !new.has_data() && !new.is_deployed();
    let (new_paths, old_paths) = (&new.node.paths, &old.node.paths);
    let shares_database = new_paths.data == old_paths.data && new_paths.txlog == old_paths.txlog;
    is_newer
        || ((is_empty || shares_database)
            && moved_to(old).is_some_and(|paths| paths.dir == new.node.paths.dir))
}

/// Whether the directory records that the node has moved on, and nothing has used it since.
fn is_left_behind(view: &NodeView) -> bool {
    let Weight { runs, has_the_unit, .. } = Weight::of(view);
    moved_to(view).is_some() && !runs && !has_the_unit
}

fn moved_to(view: &NodeView) -> Option<Paths> {
    view.storage()?.moved_to(&view.node.paths)
}

impl Inquiry<'_> {
    /// The other directories in which the host has a node of this name and cluster. None matters while the node's own server runs.
    pub(super) fn other_directories(self, view: &NodeView) -> Vec<String> {
        let recorded = moved_to(view).map(|paths| paths.dir);
        if view.is_running() || (view.siblings().is_empty() && recorded.is_none()) {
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
        let same = view.siblings().iter().filter(|it| it.cluster_id == own.id && it.name == view.node.name);
        same.map(|it| it.dir.clone()).filter(is_within_reach).chain(recorded).collect()
    }

    /// The facts that the node has at other paths on its host.
    async fn survey_at(self, view: &NodeView, paths: Paths, timeout: FactsTimeout) -> Option<NodeView> {
        self.survey(&[Node { paths, ..view.node.clone() }], false, timeout).await.pop()
    }

    /// The other directories of the node's host in which the same member of the cluster is deployed, each with its facts.
    async fn deployed_copies(
        self,
        view: &NodeView,
        cluster_id: &str,
        is_wanted: impl Fn(&String) -> bool,
        timeout: FactsTimeout,
    ) -> Vec<(FoundNode, NodeView)> {
        let mut copies = Vec::new();
        for found in &view.whereabouts.neighbours {
            let is_same_member = found.cluster_id == cluster_id
                && found.sid == view.node.sid
                && found.joined >= view.node.joined;
            if is_same_member && is_wanted(&found.spec.dir) {
                copies.extend(
                    self.survey_at(view, found.spec.paths(), timeout).await.map(|copy| (found.clone(), copy)),
                );
            }
        }
        copies
    }

    /// The facts of a node on a host that the inventory no longer names. The record of its paths may be older than a change of
    /// directory there, so among the directories that have this member of the cluster, the one with the most evidence is chosen.
    pub(super) async fn survey_former_host(self, old: Node, cluster_id: Option<&str>) -> Option<NodeView> {
        let timeout = FactsTimeout::ForAnswers(ANSWER_TIMEOUT);
        let mut recorded = self.survey(&[old], false, timeout).await.pop()?;
        let Some(id) = cluster_id else { return Some(recorded) };
        self.search_hosts(slice::from_mut(&mut recorded), &[]).await;

        let mut copies = Vec::from_iter(
            self.deployed_copies(&recorded, id, |_| true, timeout).await.into_iter().map(|(_, copy)| copy),
        );
        // `destroy` leaves only the database of the new directory.
        if let Some(paths) = moved_to(&recorded) {
            copies.extend(self.survey_at(&recorded, paths, timeout).await);
        }
        let is_present = |view: &NodeView| {
            let of_file = view.cluster_file().map(|file| file.id);
            let of_owner = owner(view).map(|owner| owner.cluster_id.clone());
            of_file.or(of_owner).as_deref() == Some(id) && !is_left_behind(view)
        };
        let own = is_present(&recorded).then(|| Weight::of(&recorded));
        let best = copies.into_iter().filter(is_present).max_by_key(Weight::of);
        Some(best.filter(|best| Some(Weight::of(best)) > own).unwrap_or(recorded))
    }

    /// For a node that is not deployed at the inventory's paths, as after a `destroy`: drops the claims of the directories from which it
    /// had moved there.
    pub(super) async fn drop_outdated_claims(self, view: &mut NodeView, timeout: FactsTimeout) {
        let (mut claims, mut left_behind) = (Vec::new(), Vec::new());
        for found in std::mem::take(&mut view.whereabouts.claims) {
            let old = if found.host == view.node.host {
                self.survey_at(view, found.spec.paths(), timeout).await
            } else {
                None
            };
            match old {
                Some(old) if has_superseded(view, &old, &found.cluster_id) => {}
                Some(old) if is_left_behind(&old) => left_behind.push(found),
                _ => claims.push(found),
            }
        }
        // The node may be lost everywhere else.
        if claims.is_empty() && view.node_file().is_none() {
            claims = left_behind;
        }
        view.whereabouts.claims = claims;
    }

    /// For a node that is deployed at the inventory's paths: lets the other directories claim it that have more evidence. Otherwise
    /// notes one whose database may still be newer.
    pub(super) async fn weigh_copies(self, view: &mut NodeView, timeout: FactsTimeout) {
        let dirs = self.other_directories(view);
        let own_id = view.cluster_file().map(|file| file.id);
        let mut copies = match &own_id {
            Some(id) => self.deployed_copies(view, id, |dir| dirs.contains(dir), timeout).await,
            None => Vec::new(),
        };
        let own = Weight::of(view);
        let best = copies.iter().map(|(_, copy)| Weight::of(copy)).max();
        if let Some(best) = best.filter(|best| *best > own) {
            copies.retain(|(_, copy)| Weight::of(copy) == best);
            view.whereabouts.claims = copies.into_iter().map(|(found, _)| found).collect();
            view.whereabouts.has_outdated_copy = true;
            return;
        }
        let mut others: Vec<NodeView> = copies.into_iter().map(|(_, copy)| copy).collect();
        // `destroy` leaves the database of the new directory.
        let is_unseen =
            |paths: &Paths| !view.is_running() && others.iter().all(|copy| copy.node.paths.dir != paths.dir);
        if let Some(paths) = moved_to(view).filter(is_unseen) {
            let found = self.survey_at(view, paths, timeout).await;
            others.extend(found.filter(|copy| owner(copy).map(|it| &it.cluster_id) == own_id.as_ref()));
        }
        // A standalone server keeps its epoch.
        let may_be_newer = |copy: &&NodeView| {
            let (other, own_paths) = (&copy.node.paths, &view.node.paths);
            let is_apart = other.data != own_paths.data || other.txlog != own_paths.txlog;
            is_apart && has_database(copy) && Weight::of(copy).epoch >= own.epoch
        };
        let newer = others.iter().find(may_be_newer);
        view.whereabouts.left_behind = newer.map(|copy| copy.node.paths.clone());
    }
}
