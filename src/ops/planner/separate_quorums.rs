//! Keeps a start from creating two ensembles. Releases up to 0.3.0 kept no record of a recovery, so the member lists may be the only
//! sign of it. They do not show which group of nodes has the current data.

use std::collections::{BTreeMap, BTreeSet};

use super::survivors::survivors;
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::facts::NodeView;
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

    /// Whether the servers would learn from `other` that a reconfig has replaced their list.
    fn follows(&self, other: &Group<'_>) -> bool {
        other.list.is_from_reconfig() && other.list.version > self.list.version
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
    let is_current = |group: &&Group<'_>| !groups.values().any(|other| group.follows(other));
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
        "decide which group has the current data, and run only that group: `{}`. After a recovery, the survivors have \
         the current data",
        zkctl!("start", "NODE")
    );
    Some(Finding::error(what, fix))
}
