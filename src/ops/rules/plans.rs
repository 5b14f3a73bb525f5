//! Plans with the refusals that the facts alone show, for callers that ask no host.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use super::{Deploy, Depth, Ruling, Situation, apply};
use crate::hosts::facts::NodeView;
use crate::identity::Intent;
use crate::planner::Plan;
use crate::planner::control::{self, Control};
use crate::planner::converge::{OtherSteps, Recovery, judged};
use crate::planner::goal::Goal;

/// The situation's plan, with the refusals of the rules before those of the planner.
pub(crate) fn of(situation: Situation<'_>) -> Plan {
    let ruling = pin!(apply(situation, Depth::Facts)).poll(&mut Context::from_waker(Waker::noop()));
    let Poll::Ready(Ok(Ruling { mut plan, verdict, .. })) = ruling else {
        unreachable!("only probes wait or fail")
    };
    plan.refusals.splice(0..0, verdict.refusals());
    plan
}

/// Plans a deploy.
pub(crate) fn converge(goal: &Goal, views: &[NodeView]) -> Plan {
    let recovery = &Recovery::default();
    let situation = Situation::of_deploy(Deploy { goal, recovery, invocation: None }, views);
    of(situation.planned_by(|| judged(goal, OtherSteps::default(), recovery, views).into_plan()))
}

/// Plans `start`, `stop`, `restart`, `upgrade`, `rollback` or `lead`.
pub(crate) fn control(wanted: &Control, views: &[NodeView]) -> Plan {
    of(Situation::of_control(wanted, views).planned_by(|| control::control(wanted, views)))
}

/// The situation of the permanent stop of one server.
pub(crate) fn leaving<'a>(cluster: &'a str, name: &'a str, views: &'a [NodeView]) -> Situation<'a> {
    Situation::new(cluster, Intent::Replace, views)
        .acting_on(|view| view.node.name == name)
        .planned_by(move || control::leave(name, views))
}
