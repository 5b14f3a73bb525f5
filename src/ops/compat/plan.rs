//! The library's planners, which return views of their plans.

use std::sync::Arc;

use super::facts::{NodeView, judged};
use crate::hosts::facts;
use crate::identity::{self, Intent};
use crate::planner;
use crate::planner::control::Control;
use crate::planner::goal::Goal;
use crate::planner::view::Plan;

/// The plan, unless its intent is forbidden for these nodes.
fn permitted<'a>(
    intent: Intent,
    nodes: impl IntoIterator<Item = &'a facts::NodeView>,
    plan: planner::Plan,
) -> Plan {
    let refusals = identity::refusals(intent, nodes);
    if refusals.is_empty() { plan } else { planner::Plan { refusals, ..planner::Plan::default() } }.view()
}

/// Plans a deploy.
pub fn converge(goal: &Goal, views: &[NodeView]) -> Plan {
    planner::converge::converge(goal, &judged(&goal.ensemble.name, views)).view()
}

/// Plans `start`, `stop`, `restart`, `upgrade`, `rollback` or `lead`.
pub fn control(wanted: &Control, views: &[NodeView]) -> Plan {
    let views = judged(&wanted.ensemble.name, views);
    permitted(wanted.intent(), &wanted.subjects(&views), planner::control::control(wanted, &views))
}

/// The plan that stops all servers and removes what `deploy` made.
pub fn destroy(cluster: &str, data: bool, views: &[NodeView]) -> Plan {
    let (views, intent) = (judged(cluster, views), if data { Intent::DestroyData } else { Intent::Destroy });
    permitted(
        intent,
        views.iter().filter(|view| view.in_inventory),
        planner::destroy::destroy(cluster, data, None, &views),
    )
}

/// Plans the permanent stop of one server.
pub fn leave(cluster: &str, name: &str, views: &[NodeView]) -> Plan {
    planner::control::leave(name, &judged(cluster, views)).view()
}

/// Plans a restore of the nodes that `wanted` starts.
pub fn restore(wanted: &Control, views: &[NodeView]) -> Plan {
    let views = judged(&wanted.ensemble.name, views);
    let plan = planner::control::restore(wanted, &Arc::default(), &views);
    permitted(Intent::Start, views.iter().filter(|view| view.in_inventory), plan)
}
