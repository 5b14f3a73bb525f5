//! Plans the creation of the `service.user` for an inventory that has `service.create_user`.

use std::collections::BTreeMap;

use super::{Action, Step};
use crate::hosts::agent::protocol::NodeFacts;
use crate::hosts::facts::NodeView;
use crate::inventory::Node;

/// Whether the node's user is missing, and may be created.
fn gets_user(view: &NodeView) -> bool {
    view.in_inventory
        && view.facts.as_deref().is_ok_and(NodeFacts::lacks_user)
        && view.node.service.creates_user
}

/// The nodes whose user is missing, and may be created.
pub(crate) fn to_create(views: &[NodeView]) -> Vec<Node> {
    views.iter().filter(|view| gets_user(view)).map(|view| view.node.clone()).collect()
}

/// The facts as they will be once the users are created.
pub(crate) fn as_if_created(views: &[NodeView]) -> Vec<NodeView> {
    let mut views = views.to_vec();
    for view in &mut views {
        if gets_user(view)
            && let Ok(facts) = &mut view.facts
        {
            facts.problem = None;
        }
    }
    views
}

/// The step that creates the users of these nodes. `None` if there are no nodes.
pub(crate) fn step(nodes: &[Node]) -> Option<Step> {
    let mut users: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for node in nodes {
        if let Some(user) = &node.service.user {
            users.entry(user.clone()).or_default().push(node.name.clone());
        }
    }
    if users.is_empty() {
        return None;
    }
    let names = nodes.iter().map(|node| node.name.clone()).collect();
    Some(Step::new(Action::CreateUsers(users), names))
}
