//! When an existing ensemble gets the defaults that a new one has from its first start. Its inventory does not ask for these
//! changes, so they must never delay or endanger another one.

use super::goal::Goal;
use crate::hosts::facts::{NodeView, Service, acknowledges_writes};
use crate::inventory::Ensemble;

/// Whether the next step may move existing nodes to a new default: the command is a plain `deploy`, and the ensemble was settled when
/// the command began, and is now. Otherwise each node stays as far as it has got.
pub(crate) fn may_adopt_defaults(goal: &Goal, views: &[NodeView]) -> bool {
    goal.request.adopts_defaults && is_settled(&goal.ensemble, views)
}

/// Whether all hosts answer, all servers serve with the inventory's members, and a write is acknowledged.
pub(crate) fn is_settled(ensemble: &Ensemble, views: &[NodeView]) -> bool {
    let members = ensemble.members();
    let serves = |view: &NodeView| {
        view.in_inventory
            && view.is_running()
            && matches!(view.service(), Service::As(_))
            && view.members().is_some_and(|list| list.is_same_but_for_clients(&members))
    };
    views.iter().all(serves) && acknowledges_writes(views)
}
