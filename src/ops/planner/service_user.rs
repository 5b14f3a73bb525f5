//! Plans the creation of the `service.user` for an inventory that has `service.create_user`, and of the default account.

use std::collections::BTreeMap;

use super::{Action, Plan, Step};
use crate::hosts::facts::NodeView;
use crate::inventory::{ACCOUNT, Node};

/// Whether the node's user is missing, and may be created.
fn gets_user(view: &NodeView) -> bool {
    view.in_inventory
        && view.facts.as_ref().is_ok_and(|facts| facts.lacks_user() || facts.lacks_account)
        && view.node.service.user.is_some()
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
            (facts.problem, facts.lacks_account) = (None, false);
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

/// Says which servers the plan moves from root to the default account, and how to keep them from it.
pub(super) fn note(views: &[NodeView], plan: &Plan) -> Option<String> {
    let moves = |view: &&NodeView| {
        let service = &view.node.service;
        let was_root = view.node_file().is_some_and(|deployed| deployed.user.is_none());
        was_root && service.has_default_user && service.user.is_some()
    };
    let touched = plan.touched();
    let names = views.iter().filter(moves).map(|view| view.node.name.as_str());
    let names = Vec::from_iter(names.filter(|name| touched.contains(name))).join(", ");
    (!names.is_empty()).then(|| {
        format!(
            "{names} will run as the user `{ACCOUNT}`, which gets their data and logs; to keep root, set `service.user: root`"
        )
    })
}
