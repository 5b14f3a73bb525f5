//! When an existing ensemble gets the defaults that a new one has from its first start. Its inventory does not ask for these
//! changes, so they must never delay or endanger another one.

use super::goal::Goal;
use crate::hosts::facts::{NodeView, Service, acknowledges_writes};
use crate::identity::MemberHistory;
use crate::inventory::Ensemble;

/// Whether the next step may move existing nodes to a new default: the command is a plain `deploy`, and the ensemble was settled when
/// the command began, and is now. Otherwise each node stays as far as it has got.
pub(crate) fn may_adopt_defaults(goal: &Goal, views: &[NodeView]) -> bool {
    goal.request.adopts_defaults && is_settled(&goal.ensemble, views)
}

/// Whether all hosts answer, all servers serve with the inventory's members, a write is acknowledged, and no change is under way.
pub(crate) fn is_settled(ensemble: &Ensemble, views: &[NodeView]) -> bool {
    let members = ensemble.members();
    let serves = |view: &NodeView| {
        view.in_inventory
            && view.is_running()
            && matches!(view.service(), Service::As(_))
            && view.members().is_some_and(|list| list.is_same_but_for_clients(&members))
    };
    views.iter().all(serves) && acknowledges_writes(views) && !has_joining_servers(ensemble, views)
}

/// Whether new servers of an unfinished membership change follow the leader. They would not get the defaults.
fn has_joining_servers(ensemble: &Ensemble, views: &[NodeView]) -> bool {
    let has_further_learners =
        |view: &NodeView| view.facts.as_ref().is_ok_and(|facts| facts.learners >= views.len() as u64);
    views.iter().any(has_further_learners)
        && !MemberHistory::of(&ensemble.name, views).joining_beyond(views).is_empty()
}
