//! The one function that says what each node is, and the one table that says what a command may then do.

use std::sync::Arc;

use super::other_deploys::{OtherInventory, RecordedEnsemble};
use super::ownership::Ownership;
use super::recoveries::{Recoveries, RecoveryRecord};
use super::{DeployRequest, cluster_id, misplaced};
use crate::hosts::facts::{Judgement, NodeView, Standing};

/// What the operator's machine knows of a cluster.
#[derive(Default)]
pub(crate) struct Evidence {
    /// The inventory's `cluster_id`.
    pub(super) pin: Option<String>,
    /// The cluster id that the project has last deployed from this inventory.
    pub(super) deployed_id: Option<String>,
    /// Only if a node is not at the inventory's paths.
    pub(super) other_inventories: Vec<OtherInventory>,
    /// Only if the inventory has no pin.
    pub(super) recorded_ensemble: Option<RecordedEnsemble>,
    pub(super) recoveries: Vec<RecoveryRecord>,
    pub(super) request: Arc<DeployRequest>,
}

/// Gives each node its standing in the cluster of this name.
pub(crate) fn judge(cluster: &str, evidence: &Evidence, views: &mut [NodeView]) {
    let recorded_id = || Some(evidence.recorded_ensemble.as_ref()?.cluster_id.clone());
    let id = evidence.pin.clone().or_else(recorded_id).or_else(|| cluster_id(cluster, views));
    let ownership = Ownership { name: cluster, id, is_pinned: evidence.pin.is_some(), views };
    let recoveries = Recoveries::new(cluster, &evidence.recoveries, views, &evidence.request.gone);
    let of_node = |view: &NodeView| {
        let judgement = match evidence
            .recorded_ensemble
            .as_ref()
            .and_then(|it| it.judge(cluster, view))
            .or_else(|| ownership.judge(view))
        {
            Some(other) if other.standing == Standing::OtherCluster => Some(other),
            owned => {
                misplaced::judge(cluster, evidence, view, views).or(owned).or_else(|| recoveries.judge(view))
            }
        };
        let standing = if view.facts.is_err() { Standing::Unknown } else { Standing::Current };
        judgement.unwrap_or(Judgement { standing, ..Judgement::default() })
    };
    let judgements: Vec<Judgement> = views.iter().map(of_node).collect();
    views.iter_mut().zip(judgements).for_each(|(view, judgement)| view.judgement = judgement);
}

/// What a command does to nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Intent {
    /// Copies a database, or writes znodes through a server.
    UseData,
    /// Stops a server or replaces its certificates, and leaves its database alone.
    Stop,
    /// Stops a server permanently, so that another host can take its id.
    Replace,
    /// Starts or restarts a server as it is deployed.
    Start,
    /// Restarts a server with another release.
    Upgrade,
    /// Transfers the leadership.
    Lead,
    /// Starts a server with the database of a backup.
    Restore,
    /// Writes the inventory's settings and members, also in a recovery.
    Deploy,
    Destroy,
    DestroyData,
}

#[derive(Clone, Copy)]
enum Permit {
    Yes,
    /// Unless the node's judgement is in doubt.
    Certain,
    No,
}

fn table(standing: Standing) -> [Permit; 6] {
    use Permit::{Certain, No, Yes};
    // UseData, Stop, Start, Deploy, Destroy, DestroyData
    match standing {
        Standing::Current | Standing::Joining | Standing::Unknown => [Yes, Yes, Yes, Yes, Yes, Yes],
        Standing::Behind => [Certain, Yes, Yes, Yes, Yes, Yes],
        Standing::DeclaredLost | Standing::Forked => [No, Yes, No, No, Yes, Yes],
        Standing::Misplaced => [Certain, Certain, Certain, No, Certain, No],
        Standing::ForeignDatabase => [No, Yes, No, No, Yes, No],
        Standing::SharedDirectory => [No, Yes, No, No, No, No],
        Standing::OtherCluster => [No, No, No, No, No, No],
    }
}

pub(crate) fn permits(intent: Intent, view: &NodeView) -> bool {
    let [use_data, stop, start, deploy, destroy, destroy_data] = table(view.judgement.standing);
    let permit = match intent {
        Intent::UseData => use_data,
        Intent::Stop | Intent::Replace => stop,
        Intent::Start | Intent::Upgrade | Intent::Lead | Intent::Restore => start,
        Intent::Deploy => deploy,
        Intent::Destroy => destroy,
        Intent::DestroyData => destroy_data,
    };
    match permit {
        Permit::Yes => true,
        Permit::Certain => !view.judgement.is_in_doubt,
        Permit::No => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_shows_the_table() {
        let page = include_str!("../../../docs/internals/planner.md");
        for (standing, title) in [
            (Standing::Current, "current"),
            (Standing::Joining, "joining"),
            (Standing::Unknown, "unknown"),
            (Standing::Behind, "behind"),
            (Standing::DeclaredLost, "declared lost"),
            (Standing::Forked, "forked"),
            (Standing::Misplaced, "misplaced"),
            (Standing::ForeignDatabase, "foreign database"),
            (Standing::SharedDirectory, "shared directory"),
            (Standing::OtherCluster, "other cluster"),
        ] {
            let cells =
                table(standing).map(|permit| ["yes", "if certain", "no"][permit as usize]).join(" | ");
            let row = page.lines().find(|line| line.starts_with(&format!("| {title} |")));
            assert!(row.is_some_and(|row| row.ends_with(&format!("| {cells} |"))), "{title}: {cells}");
        }
    }
}
