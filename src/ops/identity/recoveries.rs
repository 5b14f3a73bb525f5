//! Judges the nodes that have missed a recovery. Such a node still has the old member list, and its database may have gone on in a
//! second ensemble.
//!
//! Each source of evidence is a witness: a node that has taken part in the recovery, a node that has left the recovered ensemble, or
//! the project's record. Without the record, the lost nodes would look like a stopped majority while the survivors are unreachable.

use std::collections::BTreeSet;

use super::earlier;
use super::records::{MemberHistory, RecordedServer, cluster_id};
use crate::base::advice::{advice, zkctl};
use crate::base::claim::Claim;
use crate::base::finding::Finding;
use crate::hosts::facts::{ClusterFile, Judgement, NodeView, Service, Standing};
use zkctl_proto::config::{Member, MemberList};
use zkctl_proto::ids::Sid;

/// The project's copy of a survivor's cluster file.
pub(super) struct RecoveryRecord {
    pub(super) path: String,
    /// Or why the file cannot be read.
    pub(super) content: Result<Witness, String>,
}

/// What a cluster file says about the last recovery.
#[derive(Clone)]
pub(super) struct Witness {
    pub(super) history: MemberHistory,
    /// The nodes with which the ensemble went on.
    survivors: Vec<RecordedServer>,
    /// The member list of the node that has the file. A reconfig may have given new servers their votes since it was written.
    members: Option<MemberList>,
}

impl Witness {
    pub(super) fn new(file: ClusterFile, history: MemberHistory) -> Witness {
        let nodes = file.nodes.into_iter().map(|(id, contact)| RecordedServer::from_contact(id, contact));
        Witness {
            survivors: nodes.filter(|node| !history.lost.iter().any(|lost| lost.is_like(node))).collect(),
            history,
            members: None,
        }
    }

    fn of(view: &NodeView, history: &MemberHistory) -> Option<Witness> {
        Some(Witness { members: view.members(), ..Witness::new(view.cluster_file()?, history.clone()) })
    }

    /// The new servers of a membership change were never declared lost. Without a vote they just follow the new leader.
    fn goes_on_without(&self, view: &NodeView) -> bool {
        let votes = || view.members().is_some_and(|list| list.get(view.node.sid).is_some_and(Member::votes));
        let listed = self.members.as_ref().and_then(|list| list.get(view.node.sid));
        let is_member = listed.is_some_and(|member| member.address().host == view.node.address);
        self.history.has_lost(view)
            || (!is_member && !self.survivors.iter().any(|it| it.shows(view)) && votes())
    }

    /// Whether the node's database has gone through the recovery. Its configuration may be older, or lost.
    fn shows_in_data(&self, view: &NodeView, own: &MemberHistory) -> bool {
        let epochs = self.history.recovery_epoch.zip(view.storage());
        let has_epoch = epochs.is_some_and(|(raised, storage)| storage.data.epoch >= raised);
        // Another recovery raises the epoch too.
        has_epoch && !self.history.has_lost(view) && !self.history.has_missed(own)
    }
}

/// A recovery of which no reachable node knows.
struct Unconfirmed {
    /// `None` if it is unknown with which nodes the ensemble went on.
    witness: Option<Witness>,
    /// Whether the command declares all those nodes lost.
    is_abandoned: bool,
    /// What is known of the recovered ensemble.
    whereabouts: String,
    fix: String,
}

impl RecoveryRecord {
    /// `None` if the facts tell as much as the record. If all survivors answer and none knows of the recovery, it never took effect.
    /// `gone` are the servers that the command declares lost.
    fn unconfirmed(
        &self,
        nodes: &[(&NodeView, MemberHistory)],
        views: &[NodeView],
        gone: &BTreeSet<Sid>,
    ) -> Option<Unconfirmed> {
        let path = &self.path;
        let witness = match &self.content {
            Ok(witness) => witness,
            Err(why) => {
                let is_needed =
                    nodes.len() < views.len() && nodes.iter().all(|(_, own)| own.recoveries.is_empty());
                let whereabouts =
                    format!("{path} cannot be read ({why}); it is the record of the last recovery");
                let fix = "make sure that the inventory is current and that ssh reaches its hosts, and then remove the file";
                return is_needed.then(|| Unconfirmed {
                    witness: None,
                    is_abandoned: false,
                    whereabouts,
                    fix: fix.into(),
                });
            }
        };
        let survivors = || witness.survivors.iter();
        let is_known = nodes
            .iter()
            .any(|(view, own)| !own.has_missed(&witness.history) || witness.shows_in_data(view, own));
        let have_answered = survivors().all(|it| nodes.iter().any(|(view, _)| it.shows(view)));
        // The id must mean the same host in the facts, because that host is the one that is probed, or in an earlier step's record.
        let was_probed = |it: &RecordedServer| {
            views.iter().any(|view| it.shows(view))
                || nodes.iter().flat_map(|(_, own)| &own.lost).any(|lost| lost.is_like(it))
        };
        let are_gone = survivors().all(|it| gone.contains(&Sid(it.id)) && was_probed(it));
        if is_known || have_answered {
            return None;
        }
        let places = survivors().map(RecordedServer::place).collect::<Vec<_>>().join(", ");
        Some(Unconfirmed {
            witness: Some(witness.clone()),
            is_abandoned: are_gone,
            whereabouts: format!(
                "The recovered ensemble ({places}) is unreachable, or is not the one that the inventory describes"
            ),
            fix: format!(
                "use the current inventory, and check that ssh reaches its hosts. If the recovered ensemble no longer exists, or if you \
                 have stopped it and no longer need its data, remove {path}"
            ),
        })
    }

    /// Whether the record may be about an ensemble of other nodes than those of the facts.
    pub(super) fn tells_more_than(&self, cluster: &str, views: &[NodeView], gone: &BTreeSet<Sid>) -> bool {
        self.content.is_err()
            || self
                .unconfirmed(&MemberHistory::of_each(cluster, views), views, gone)
                .is_some_and(|it| !it.is_abandoned)
    }
}

/// The recovery that a node knew of when it was removed, if the deployed nodes do not. That ensemble has other hosts now.
fn of_removed_node(
    cluster: &str,
    nodes: &[(&NodeView, MemberHistory)],
    views: &[NodeView],
) -> Option<Unconfirmed> {
    let is_unknown = |recovery: &String| !nodes.iter().any(|(_, own)| own.recoveries.contains(recovery));
    let knows_more = |view: &&NodeView| {
        let storage = view.storage().filter(|it| it.left_after_recovery.as_ref().is_some_and(is_unknown));
        !view.is_deployed() && storage.is_some_and(|it| it.left_cluster == cluster_id(cluster, views))
    };
    // If these nodes have a leader, the operator may have chosen their ensemble over the other one.
    let has_leader = nodes.iter().any(|(view, _)| view.says_it_leads());
    let node = &views.iter().find(knows_more).filter(|_| !has_leader)?.node;
    let whereabouts = format!(
        "{} has since been removed from the recovered ensemble, but that ensemble may still be running on other hosts",
        node.name
    );
    let fix = format!(
        "get the current inventory. If the recovered ensemble no longer exists, remove {}/zkctl-cluster.json.retired on {}",
        node.paths.conf(),
        node.host
    );
    Some(Unconfirmed { witness: None, is_abandoned: false, whereabouts, fix })
}

/// All evidence of recoveries.
pub(super) struct Recoveries<'a> {
    /// The reachable nodes of the cluster, each with its own record.
    nodes: Vec<(&'a NodeView, MemberHistory)>,
    unconfirmed: Option<Unconfirmed>,
}

impl<'a> Recoveries<'a> {
    pub(super) fn new(
        cluster: &str,
        records: &[RecoveryRecord],
        views: &'a [NodeView],
        gone: &BTreeSet<Sid>,
    ) -> Recoveries<'a> {
        let nodes = MemberHistory::of_each(cluster, views);
        let recorded = records
            .iter()
            .filter_map(|record| record.unconfirmed(&nodes, views, gone))
            .min_by_key(|it| it.is_abandoned);
        let unconfirmed = recorded
            .into_iter()
            .chain(of_removed_node(cluster, &nodes, views))
            .min_by_key(|it| it.is_abandoned);
        Recoveries { unconfirmed, nodes }
    }

    /// `None` for a node that has missed no recovery, and is not joining.
    pub(super) fn judge(&self, view: &NodeView) -> Option<Judgement> {
        let (_, own) = self.nodes.iter().find(|(node, _)| node.node.sid == view.node.sid)?;
        let standing = self.by_other_nodes(view, own);
        if let Some(unconfirmed) =
            self.unconfirmed.as_ref().filter(|_| !standing.is_some_and(is_declared_lost))
        {
            return Some(self.by_unconfirmed(view, unconfirmed));
        }
        let what = "the ensemble was recovered without this node. The node still has its old database and member list, so it \
                    could form a second ensemble";
        let fix = advice!(
            "check that the inventory is current. If it is, `{}` explains how the node can join again",
            zkctl!("deploy")
        );
        let is_joining =
            || self.nodes.iter().any(|(_, record)| record.joining.values().any(|it| it.shows(view)));
        let standing = standing.or_else(|| is_joining().then_some(Standing::Joining))?;
        let finding = is_declared_lost(standing).then(|| Finding::error(what, fix).on(&view.node.name));
        Some(Judgement { standing, is_in_doubt: false, finding })
    }

    fn by_other_nodes(&self, view: &NodeView, own: &MemberHistory) -> Option<Standing> {
        if earlier::was_removed_by_hand(view, self.nodes.iter().map(|(view, _)| *view)) {
            return Some(Standing::DeclaredLost);
        }
        let is_recorded = self.nodes.iter().any(|(_, record)| !record.recoveries.is_empty());
        let has_survived = |(other, record): &&(&NodeView, MemberHistory)| {
            if is_recorded { own.has_missed(record) } else { earlier::looks_recovered(other, view) }
        };
        let survivors = self.nodes.iter().filter(has_survived);
        let witnesses: Vec<Witness> =
            survivors.filter_map(|(other, record)| Witness::of(other, record)).collect();
        if witnesses.is_empty() {
            None
        } else if !witnesses.iter().all(|witness| witness.goes_on_without(view)) {
            Some(Standing::Behind)
        } else if witnesses.iter().any(|witness| witness.history.has_missed(own)) {
            Some(Standing::Forked)
        } else {
            Some(Standing::DeclaredLost)
        }
    }

    fn by_unconfirmed(
        &self,
        view: &NodeView,
        Unconfirmed { witness, is_abandoned, whereabouts, fix }: &Unconfirmed,
    ) -> Judgement {
        if *is_abandoned {
            let what = "these nodes have missed the last recovery, and its survivors are declared lost. \
                        Writes since that recovery are lost too";
            return Judgement {
                standing: Standing::Behind,
                is_in_doubt: false,
                finding: Some(Finding::warning(what, "")),
            };
        }
        let is_lost = |view: &NodeView| witness.as_ref().is_none_or(|witness| witness.goes_on_without(view));
        let lost = || self.nodes.iter().map(|(view, _)| *view).filter(|view| is_lost(view));
        let names = lost().map(|view| view.node.name.as_str()).collect::<Vec<_>>().join(", ");
        let has_leader = self.nodes.iter().any(|(view, _)| view.says_it_leads());
        let was = if witness.is_some() { "was" } else { "may have been" };
        let danger = if witness.is_some()
            && has_leader
            && lost().any(|view| matches!(view.service(), Service::As(_)))
        {
            Claim::SecondEnsemble.worded(format!(
                "the ensemble was recovered without {names}, which came back and formed a second ensemble"
            ))
        } else if lost().next().is_some() {
            format!(
                "the ensemble {was} recovered without {names}, which could form a second ensemble, and whose data may be outdated"
            )
        } else {
            "the reachable nodes have missed the last recovery, so their data may be outdated".to_owned()
        };
        let standing = if is_lost(view) { Standing::DeclaredLost } else { Standing::Behind };
        Judgement {
            standing,
            is_in_doubt: true,
            finding: Some(Finding::error(format!("{danger}. {whereabouts}"), fix.as_str())),
        }
    }
}

fn is_declared_lost(standing: Standing) -> bool {
    matches!(standing, Standing::DeclaredLost | Standing::Forked)
}

/// The ids of the nodes that a reachable survivor has given up.
pub(super) fn declared_lost(cluster: &str, views: &[NodeView]) -> BTreeSet<Sid> {
    let recoveries = Recoveries { nodes: MemberHistory::of_each(cluster, views), unconfirmed: None };
    let lost = recoveries
        .nodes
        .iter()
        .filter(|(view, own)| recoveries.by_other_nodes(view, own).is_some_and(is_declared_lost));
    lost.map(|(view, _)| view.node.sid).collect()
}
