//! Plans with the refusals that the facts alone show, for callers that ask no host.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use super::{Depth, Situation, apply};
use crate::hosts::facts::NodeView;
use crate::identity::{Inquiry, Intent};
use crate::planner::Plan;
use crate::planner::control::{self, Control};

pub(crate) fn of(situation: Situation<'_>) -> Plan {
    let ruling = pin!(apply(situation, Depth::Facts)).poll(&mut Context::from_waker(Waker::noop()));
    let Poll::Ready(Ok(ruling)) = ruling else { unreachable!("only probes wait or fail") };
    ruling.plan
}

/// Plans `start`, `stop`, `restart`, `upgrade`, `rollback` or `lead`.
pub(crate) fn control(inquiry: Inquiry<'_>, wanted: &Control, views: &[NodeView]) -> Plan {
    of(Situation::of_control(inquiry, wanted, views).planned_by(|| control::control(wanted, views)))
}

/// The situation of the permanent stop of one server.
pub(crate) fn leaving<'a>(inquiry: Inquiry<'a>, name: &'a str, views: &'a [NodeView]) -> Situation<'a> {
    Situation::new(inquiry, Intent::Replace, views)
        .acting_on(|view| view.node.name == name)
        .planned_by(move || control::leave(name, views))
}
