//! What is inferred from member lists alone, because releases up to 0.3.0 kept no record of a recovery, and neither
//! does a recovery by hand.

use std::collections::{BTreeMap, BTreeSet};

use super::records::MemberHistory;
use super::survivors::survivors;
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::facts::{NodeView, Service};
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;

/// Whether `leader` leads without a quorum of the voters that `other` lists beside it, and no reconfig has replaced the list of
/// `other`.
pub(super) fn looks_recovered(leader: &NodeView, other: &NodeView) -> bool {
    if !leader.says_it_leads() {
        return false;
    }
    let Some((new, old)) = leader.members().zip(other.members()) else { return false };
    !replaces(&new, &old) && old.get(leader.node.sid).is_some() && old.is_quorum(|sid| new.get(sid).is_none())
}

/// Whether a leader goes on alone because its peers were taken out of its zoo.cfg by hand, and this node is one of them. While those
/// peers can serve, the operator has yet to choose between the two ensembles.
pub(crate) fn was_removed_by_hand<'v>(
    view: &NodeView,
    views: impl Iterator<Item = &'v NodeView> + Clone,
) -> bool {
    let has_removed_it = |leader: &&NodeView| {
        looks_recovered(leader, view)
            && leader.members().is_some_and(|list| list.get(view.node.sid).is_none())
            && leader.cluster_file().is_some_and(|file| file.nodes.contains_key(&view.node.sid.0))
            && !MemberHistory::of_node(view).has_missed(&MemberHistory::of_node(leader))
    };
    let Some(leader) = views.clone().find(has_removed_it) else { return false };
    let runs_apart = |sid| {
        let is_apart = leader.members().is_some_and(|list| list.get(sid).is_none());
        is_apart && views.clone().any(|other| other.node.sid == sid && other.is_running())
    };
    view.service() == Service::No && view.members().is_some_and(|list| !list.is_quorum(runs_apart))
}

/// Whether a server with the `old` list would learn from its peers that a reconfig has replaced it with the `new` one.
pub(super) fn replaces(new: &MemberList, old: &MemberList) -> bool {
    new.is_from_reconfig() && new.version > old.version
}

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

/// The finding if two groups of servers with different voters would each be a quorum, once the `chosen` nodes run. Member
/// lists do not show which group has the current data.
pub(crate) fn separate_quorums(views: &[NodeView], is_chosen: impl Fn(&NodeView) -> bool) -> Option<Finding> {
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
