//! The library's planners, which return views of their plans.

use std::sync::Arc;

use super::facts::{NodeView, decode};
use crate::planner;
use crate::planner::control::Control;
use crate::planner::goal::Goal;
use crate::planner::view::Plan;

/// Plans a deploy.
pub fn converge(goal: &Goal, views: &[NodeView]) -> Plan {
    planner::converge::converge(goal, &decode(views)).view()
}

/// Plans `start`, `stop`, `restart`, `upgrade`, `rollback` or `lead`.
pub fn control(wanted: &Control, views: &[NodeView]) -> Plan {
    planner::control::control(wanted, &decode(views)).view()
}

/// The plan that stops all servers and removes what `deploy` made.
pub fn destroy(cluster: &str, data: bool, views: &[NodeView]) -> Plan {
    planner::destroy::destroy(cluster, data, None, &decode(views)).view()
}

/// Plans the permanent stop of one server.
pub fn leave(cluster: &str, name: &str, views: &[NodeView]) -> Plan {
    planner::control::leave(cluster, name, &decode(views)).view()
}

/// Plans a restore of the nodes that `wanted` starts.
pub fn restore(wanted: &Control, views: &[NodeView]) -> Plan {
    planner::control::restore(wanted, &Arc::default(), &decode(views)).view()
}
