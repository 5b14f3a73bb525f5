//! Recognises the nodes that a recovery has given up, when their hosts return. Such a node still has the old member list, and its
//! database may have gone on in a second ensemble, so no plan may build on either.

use std::collections::BTreeSet;

use super::member_history::MemberHistory;
use super::{Lack, NodeView};
use crate::inventory::Ensemble;
use zkctl_proto::config::{Member, MemberList};
use zkctl_proto::ids::Sid;

/// The ids of the nodes whose files are from before a recovery that went on without them. If two groups of nodes were
/// recovered separately, each has given up the other.
pub(crate) fn given_up(cluster: &str, views: &[NodeView]) -> BTreeSet<Sid> {
    let records = MemberHistory::of_each(cluster, views);
    let is_recorded = records.iter().any(|(_, record)| !record.recoveries.is_empty());
    let is_given_up = |view: &NodeView, own: &MemberHistory| {
        let is_survivor = |(other, record): &&(&NodeView, MemberHistory)| {
            if is_recorded { own.has_missed(record) } else { looks_recovered(other, view) }
        };
        let survivors: Vec<_> = records.iter().filter(is_survivor).collect();
        !survivors.is_empty()
            && survivors.iter().all(|(survivor, record)| goes_on_without(survivor, record, view))
    };
    records.iter().filter(|(view, own)| is_given_up(view, own)).map(|(view, _)| view.node.sid).collect()
}

/// Releases up to 0.3.0 recorded no recovery. It shows if `leader` leads without a quorum of the voters that `other` lists beside
/// it, and no reconfig has replaced the list of `other`.
fn looks_recovered(leader: &NodeView, other: &NodeView) -> bool {
    if !leader.says_it_leads() {
        return false;
    }
    let Some((new, old)) = leader.members().zip(other.members()) else { return false };
    !replaces(&new, &old) && old.get(leader.node.sid).is_some() && old.is_quorum(|sid| new.get(sid).is_none())
}

/// Whether a server with the `old` list would learn from its peers that a reconfig has replaced it with the `new` one.
pub(crate) fn replaces(new: &MemberList, old: &MemberList) -> bool {
    new.is_from_reconfig() && new.version > old.version
}

/// Whether two nodes have each missed a recovery of the other.
pub(crate) fn recovered_separately(cluster: &str, views: &[NodeView]) -> bool {
    let records = MemberHistory::of_each(cluster, views);
    records
        .iter()
        .any(|(_, one)| records.iter().any(|(_, other)| one.has_missed(other) && other.has_missed(one)))
}

/// Drops the nodes outside the inventory that were given up, once the recovered ensemble has a leader. Only outdated cluster files
/// still name them. A node without a database stays, so that the recovery can stop it.
pub(super) fn drop_former_members(ensemble: &Ensemble, views: &mut Vec<NodeView>) {
    let given_up = given_up(&ensemble.name, views);
    if !views
        .iter()
        .any(|view| view.in_inventory && view.says_it_leads() && !given_up.contains(&view.node.sid))
    {
        return;
    }
    views.retain(|view| view.in_inventory || !given_up.contains(&view.node.sid) || Lack::of(view).is_some());
}

fn goes_on_without(survivor: &NodeView, record: &MemberHistory, other: &NodeView) -> bool {
    let node = &other.node;
    if record.is_lost(node) {
        return true;
    }
    let entry_in = |view: &NodeView| view.members()?.get(node.sid).cloned();
    if entry_in(survivor).is_some_and(|member| member.address().host == node.address) {
        return false;
    }
    // The new servers of a membership change were never declared lost. Without a vote they just follow the new leader.
    let contact = survivor.cluster_file().and_then(|mut file| file.nodes.remove(&node.sid.0));
    let is_expected = contact.is_some_and(|contact| contact.host == node.host);
    !is_expected && entry_in(other).as_ref().is_some_and(Member::votes)
}
