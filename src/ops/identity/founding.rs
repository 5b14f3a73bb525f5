//! Keeps a deploy from creating an empty ensemble, or from adopting another one, in the place of a cluster that exists.

use super::Inquiry;
use crate::base::finding::Finding;
use crate::hosts::facts::NodeView;
use crate::inventory::{self, Connection};

const REMOVE_PIN: &str = "check the hosts and the paths in the inventory, and that the disks are mounted. If the data of that ensemble \
                          is permanently lost, remove `cluster_id` from the inventory, and run the command again";

impl Inquiry<'_> {
    /// The finding against a plan that creates an empty ensemble. `is_asked_for`: the operator sets the lost databases aside.
    pub(crate) fn against_founding(self, views: &[NodeView], is_asked_for: bool) -> Option<Finding> {
        let Inquiry { ensemble, project, .. } = self;
        if let Some(pin) = &project.pin {
            let what = format!(
                "the inventory pins the cluster id {pin}, but this command would create a new, empty ensemble"
            );
            return Some(Finding::error(what, REMOVE_PIN));
        }
        let recorded = || inventory::earlier_deploy(project.directory.as_ref()?, ensemble);
        self.namesakes(views).or_else(recorded).filter(|_| !is_asked_for)
    }

    /// The warning if the inventory can be the target of a `move`.
    pub(crate) fn move_target(self) -> Option<Finding> {
        inventory::move_target(self.project.directory.as_ref()?, self.ensemble)
    }

    /// The finding if the hosts have other nodes of a cluster with this name.
    fn namesakes(self, views: &[NodeView]) -> Option<Finding> {
        let name = &self.ensemble.name;
        let mut found = views.iter().flat_map(|view| &view.whereabouts.neighbours);
        let other =
            found.find(|other| other.cluster == *name && self.ensemble.connection != Connection::Local)?;
        let what = format!(
            "the name `{name}` is taken: {} of a cluster with that name is deployed on {} in {}, and this command would create a \
             second, empty ensemble",
            other.spec.name, other.host, other.spec.dir
        );
        Some(Finding::error(
            what,
            "choose another `cluster` for a new ensemble, or use that ensemble's current inventory",
        ))
    }

    /// The finding against `--adopt` if these nodes hold the data of another ensemble than the pinned one.
    pub(crate) fn against_adoption<'v>(
        self,
        mut nodes: impl Iterator<Item = &'v NodeView>,
    ) -> Option<Finding> {
        let pin = self.project.pin.as_ref()?;
        let origin = |view: &NodeView| Some(view.storage()?.data.owner.as_ref()?.cluster_id.clone());
        let other = nodes.find(|view| view.has_data() && origin(view).as_ref() != Some(pin))?;
        let what = format!(
            "the inventory pins the cluster id {pin}, but --adopt would take over the data of another ensemble"
        );
        Some(Finding::error(what, REMOVE_PIN).on(&other.node.name))
    }
}

/// What the founding deploy tells the operator.
pub(crate) fn pin_advice(cluster_id: &str) -> String {
    format!(
        "add this line to the inventory, so that zkctl refuses any other ensemble on these hosts, and never creates a new one:\ncluster_id: \"{cluster_id}\""
    )
}
