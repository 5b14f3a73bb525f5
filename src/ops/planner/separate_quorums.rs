//! Recognises two ensembles where no record of a recovery is at hand: releases up to 0.3.0 kept none, and ssh may not reach the
//! survivors. Member lists alone do not show which group of nodes has the current data.

use std::collections::{BTreeMap, BTreeSet};

use super::survivors::survivors;
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::agent::Mode;
use crate::hosts::facts::member_history::MemberHistory;
use crate::hosts::facts::{NodeView, Service, cluster_id, replaces};
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;

/// Nodes that agree on the voters.
struct Group<'a> {
    /// The newest of their member lists.
    list: MemberList,
    nodes: Vec<&'a NodeView>,
}

impl Group<'_> {
    fn is_quorum(&self) -> bool {
        self.list.is_quorum(|sid| self.nodes.iter().any(|view| view.node.sid == sid))
    }

    fn names(&self) -> String {
        self.nodes.iter().map(|view| view.node.name.as_str()).collect::<Vec<_>>().join(", ")
    }
}

/// The finding if two groups of servers with different voters would each be a quorum, once the `chosen` nodes run.
pub(super) fn finding(views: &[NodeView], is_chosen: impl Fn(&NodeView) -> bool) -> Option<Finding> {
    let mut groups: BTreeMap<BTreeSet<Sid>, Group<'_>> = BTreeMap::new();
    for view in survivors(views).filter(|view| view.is_running() || is_chosen(view)) {
        let Some(list) = view.members() else { continue };
        let voters = list.voters().map(|voter| voter.sid).collect();
        let group = groups.entry(voters).or_insert_with(|| Group { list: list.clone(), nodes: Vec::new() });
        if list.version > group.list.version {
            group.list = list;
        }
        group.nodes.push(view);
    }
    let is_current = |group: &&Group<'_>| !groups.values().any(|other| replaces(&other.list, &group.list));
    let quorums: Vec<&Group<'_>> =
        groups.values().filter(|group| group.is_quorum()).filter(is_current).collect();
    let all_run = quorums.iter().flat_map(|group| &group.nodes).all(|view| view.is_running());
    if quorums.len() < 2 || all_run {
        return None;
    }
    let groups: Vec<String> = quorums.iter().map(|group| format!("({})", group.names())).collect();
    let what = format!(
        "the groups of nodes {} have different member lists, and each would form an ensemble of its own",
        groups.join(" and ")
    );
    let fix = advice!(
        "decide which group has the current data; after a recovery, the survivors have it. Stop any server of the other \
         group that runs, and then name all nodes of the chosen group in `{}`",
        zkctl!("start", "NODE")
    );
    Some(Finding::error(what, fix))
}

/// The voters that are known not to serve, if they are a quorum by the member list of one of them.
pub(crate) fn idle_quorum(views: &[NodeView]) -> Option<Vec<&NodeView>> {
    let idle = || survivors(views).filter(|view| view.service() == Service::No);
    let is_idle = |sid: Sid| idle().any(|view| view.node.sid == sid);
    let list = idle().filter_map(NodeView::members).find(|list| list.is_quorum(is_idle))?;
    Some(idle().filter(|view| list.voters().any(|voter| voter.sid == view.node.sid)).collect())
}

/// The finding if a node that ssh cannot reach serves clients, although a quorum of the voters does not. It has other voters then.
pub(crate) fn serving_without_its_voters(views: &[NodeView]) -> Option<Finding> {
    let serves = |view: &&NodeView| mode_without_ssh(view).is_some_and(|mode| mode != Mode::ReadOnly);
    let node = &views.iter().find(serves)?.node;
    let idle = idle_quorum(views)?.iter().map(|view| view.node.name.as_str()).collect::<Vec<_>>().join(", ");
    let what = format!(
        "{} serves clients without {idle}, so the ensemble may have been recovered without them. Starting {idle} would then \
         create a second ensemble",
        node.name
    );
    let fix = format!(
        "get the current inventory, and restore ssh access to {}. If the server at {}:{} belongs to an unrelated ensemble, \
         start {idle} by hand",
        node.host, node.address, node.client_port
    );
    Some(Finding::error(what, fix))
}

/// The finding if a node was removed from a recovered ensemble of which the deployed nodes know nothing. That ensemble has other
/// hosts now.
pub(crate) fn left_a_recovered_ensemble(cluster: &str, views: &[NodeView]) -> Option<Finding> {
    let (id, records) = (cluster_id(cluster, views)?, MemberHistory::of_each(cluster, views));
    let is_unknown =
        |recovery: &String| !records.iter().any(|(_, record)| record.recoveries.contains(recovery));
    let knows_more = |view: &&NodeView| {
        let storage = view.storage().filter(|storage| storage.left_cluster.as_ref() == Some(&id));
        !view.is_deployed() && storage.and_then(|it| it.left_after_recovery.as_ref()).is_some_and(is_unknown)
    };
    let node = &views.iter().find(knows_more)?.node;
    let names = records.iter().map(|(view, _)| view.node.name.as_str()).collect::<Vec<_>>().join(", ");
    let what = format!(
        "the ensemble was recovered without {names}. The nodes that were left out could form a second ensemble. \
         {} has since been removed from the recovered ensemble, but that ensemble may still be running on other hosts",
        node.name
    );
    let fix = format!(
        "get the current inventory. If the recovered ensemble no longer exists, remove {}/zkctl-cluster.json.retired on {}",
        node.paths.conf(),
        node.host
    );
    (!records.is_empty()).then(|| Finding::error(what, fix))
}

/// The finding against using the data if a node that ssh cannot reach leads beside another leader, and is not known to be lost.
pub(crate) fn second_leader(cluster: &str, views: &[NodeView]) -> Option<Finding> {
    let history = MemberHistory::of(cluster, views);
    let mut without_ssh = views.iter().filter(|view| leads_without_ssh(view) && !history.is_lost(&view.node));
    let reachable = views.iter().find(|view| view.facts.is_ok() && view.says_it_leads());
    let first = &reachable.or_else(|| without_ssh.next())?.node;
    let other = &without_ssh.next()?.node;
    let what = format!(
        "{} and {} both act as leaders, so zkctl cannot tell which one has the current data",
        first.name, other.name
    );
    let host = &other.host;
    let fix = advice!(
        "get the current inventory, and restore ssh access to {host}. To copy one node's data regardless, run `{}`",
        zkctl!("backup", "NODE", "--to", "DIR")
    );
    Some(Finding::error(what, fix))
}

fn leads_without_ssh(view: &NodeView) -> bool {
    matches!(mode_without_ssh(view), Some(Mode::Leader | Mode::Standalone))
}

/// The finding against a recovery if a node that ssh cannot reach leads an ensemble.
pub(crate) fn leading_without_ssh(views: &[NodeView]) -> Option<Finding> {
    let node = &views.iter().find(|view| leads_without_ssh(view))?.node;
    let what = format!(
        "{} leads an ensemble at {}:{}, so this recovery would create a second ensemble",
        node.name, node.address, node.client_port
    );
    let fix = format!(
        "get the current inventory, and restore ssh access to {}. To give up that ensemble and its writes instead, power \
         its hosts off and run this again",
        node.host
    );
    Some(Finding::error(what, fix))
}

/// The mode that a node has reported on its client port, if ssh cannot reach the node.
fn mode_without_ssh(view: &NodeView) -> Option<Mode> {
    Some(view.facts.as_ref().err()?.srvr.as_ref()?.mode)
}
