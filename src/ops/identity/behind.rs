//! Recognises the servers whose member lists are outdated. A survivor that a recovery has not restarted, because it was away or is
//! outside the inventory, still has a list with the lost voters. That list may have a higher version than the recovered ensemble's.

use std::collections::BTreeSet;

use super::earlier::replaces;
use super::records::MemberHistory;
use crate::hosts::facts::{NodeView, Service, leader_members};
use zkctl_proto::config::{Member, MemberList};
use zkctl_proto::ids::Sid;

/// The servers whose lists a recorded recovery has replaced. Without a leader there are none, so that a repeated recovery
/// compares the survivors' databases again.
pub(crate) fn with_old_list(views: &[NodeView]) -> BTreeSet<Sid> {
    let mut outdated = BTreeSet::new();
    for leader in views.iter().filter(|view| view.says_it_leads()) {
        let record = MemberHistory::of_node(leader);
        if !record.recoveries.is_empty() {
            let missed = views.iter().filter(|view| has_old_list(view, leader, &record));
            outdated.extend(missed.map(|view| view.node.sid));
        }
    }
    outdated
}

/// The inventory's nodes that cannot find a leader until they restart without their old lists.
pub(crate) fn waiting_for_lost_voters(views: &[NodeView]) -> BTreeSet<Sid> {
    let outdated = with_old_list(views);
    let idle = views.iter().filter(|view| view.in_inventory && view.service() == Service::No);
    idle.map(|view| view.node.sid).filter(|sid| outdated.contains(sid)).collect()
}

/// The idle servers that have stored the list of an earlier reconfig than the leader's last. Such a server refuses to start with a
/// zoo.cfg that has the current members.
pub(crate) fn with_superseded_list(views: &[NodeView]) -> BTreeSet<Sid> {
    let current = leader_members(views).map_or(0, |list| list.version);
    let has_earlier =
        |view: &&NodeView| view.storage().is_some_and(|it| (1..current).contains(&it.data.members_version));
    views
        .iter()
        .filter(|view| view.service() == Service::No)
        .filter(has_earlier)
        .map(|view| view.node.sid)
        .collect()
}

/// Whether a node has survived the last recovery in the leader's `record`, and has a list from before that recovery.
fn has_old_list(view: &NodeView, leader: &NodeView, record: &MemberHistory) -> bool {
    let Some((old, new)) = view.members().zip(leader.members()) else { return false };
    if keeps_a_quorum(&new, &old) {
        return false;
    }
    let cluster_id = |view: &NodeView| view.cluster_file().map(|file| file.id);
    let own = MemberHistory::of_node(view);
    let is_survivor =
        cluster_id(view) == cluster_id(leader) && !record.has_lost(view) && !record.has_missed(&own);
    // A node gets the record before it restarts, so it may have the new record and the old list.
    is_survivor && (own.has_missed(record) || !replaces(&new, &old))
}

/// The list from before a recovery, if that recovery gave its own list to too few of its voters for an election. The recovery must
/// then begin again. `gone` are the servers that the operator declares lost.
pub(crate) fn list_before_unfinished(views: &[NodeView], gone: &BTreeSet<Sid>) -> Option<MemberList> {
    if gone.is_empty() || views.iter().any(NodeView::says_it_leads) {
        return None;
    }
    let lists = views.iter().filter_map(|view| Some((view, view.members()?)));
    let (new, old): (Vec<_>, Vec<_>) =
        lists.partition(|(_, list)| list.is_quorum(|sid| !gone.contains(&sid)));
    let was_missed = |sid: Sid| old.iter().any(|(view, _)| view.node.sid == sid);
    let before = old.iter().map(|(_, list)| list).max_by_key(|list| list.version)?;
    let is_stalled = |(view, list): &(&NodeView, MemberList)| {
        let is_from_recovery = !list.is_from_reconfig()
            && !keeps_a_quorum(list, before)
            && !MemberHistory::of_node(view).recoveries.is_empty();
        is_from_recovery && !list.is_quorum(|sid| !was_missed(sid))
    };
    (!new.is_empty() && new.iter().all(is_stalled)).then(|| before.clone())
}

/// Whether the voters of the `new` list include a quorum of the `old` one.
fn keeps_a_quorum(new: &MemberList, old: &MemberList) -> bool {
    old.is_quorum(|sid| new.get(sid).is_some_and(Member::votes))
}
