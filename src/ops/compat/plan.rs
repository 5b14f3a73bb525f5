//! The library's planners, which return views of their plans.

use std::sync::Arc;

use super::facts::{NodeView, judged};
use crate::identity::Intent;
use crate::planner;
use crate::planner::control::Control;
use crate::planner::goal::Goal;
use crate::planner::view::Plan;
use crate::rules::{Situation, plans};

/// Plans a deploy.
pub fn converge(goal: &Goal, views: &[NodeView]) -> Plan {
    plans::converge(goal, &judged(&goal.ensemble.name, views)).view()
}

/// Plans `start`, `stop`, `restart`, `upgrade`, `rollback` or `lead`.
pub fn control(wanted: &Control, views: &[NodeView]) -> Plan {
    plans::control(wanted, &judged(&wanted.ensemble.name, views)).view()
}

/// The plan that stops all servers and removes what `deploy` made.
pub fn destroy(cluster: &str, data: bool, views: &[NodeView]) -> Plan {
    let (views, intent) = (judged(cluster, views), if data { Intent::DestroyData } else { Intent::Destroy });
    plans::of(Situation::new(cluster, intent, &views).planned_by(|| planner::destroy::destroy(data, &views)))
        .view()
}

/// Plans the permanent stop of one server.
pub fn leave(cluster: &str, name: &str, views: &[NodeView]) -> Plan {
    plans::of(plans::leaving(cluster, name, &judged(cluster, views))).view()
}

/// Plans a restore of the nodes that `wanted` starts.
pub fn restore(wanted: &Control, views: &[NodeView]) -> Plan {
    let views = judged(&wanted.ensemble.name, views);
    let planner = || planner::control::restore(wanted, &Arc::default(), &views);
    plans::of(Situation::of_restore(wanted, &views).planned_by(planner)).view()
}
