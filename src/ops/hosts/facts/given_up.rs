//! Recognises the nodes that a recovery has given up, when their hosts return. Such a node still has the old member list, and its
//! database may have gone on in a second ensemble, so no plan may build on either.

use std::collections::BTreeSet;

use super::NodeView;
use super::member_history::MemberHistory;
use zkctl_proto::config::Member;
use zkctl_proto::ids::Sid;

/// The ids of the nodes whose files are from before a recovery that went on without them.
pub(crate) fn given_up(cluster: &str, views: &[NodeView]) -> BTreeSet<Sid> {
    let records = MemberHistory::of_each(cluster, views);
    let latest = records.iter().map(|(_, record)| record.recoveries).max();
    let (recovered, earlier): (Vec<_>, Vec<_>) =
        records.into_iter().partition(|(_, record)| Some(record.recoveries) == latest);
    let is_given_up =
        |view: &&NodeView| recovered.iter().all(|(survivor, record)| goes_on_without(survivor, record, view));
    earlier.into_iter().map(|(view, _)| view).filter(is_given_up).map(|view| view.node.sid).collect()
}

fn goes_on_without(survivor: &NodeView, record: &MemberHistory, other: &NodeView) -> bool {
    let node = &other.node;
    let entry_in = |view: &NodeView| view.members()?.get(node.sid).cloned();
    if entry_in(survivor).is_some_and(|member| member.address().host == node.address) {
        return false;
    }
    if record.is_lost(node) {
        return true;
    }
    // The new servers of a membership change were never declared lost. Without a vote they just follow the new leader.
    let contact = survivor.cluster_file().and_then(|mut file| file.nodes.remove(&node.sid.0));
    let is_expected = contact.is_some_and(|contact| contact.host == node.host);
    !is_expected && entry_in(other).as_ref().is_some_and(Member::votes)
}
