//! With Kerberos between servers, Apache ZooKeeper admits only the hosts that were members when it started. So its servers must
//! restart with a new host in their lists before the server there can join.

use super::membership::Change;
use super::{Observation, Step};
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::facts::NodeView;
use crate::inventory::kerberos::SERVICE_PRINCIPAL;

/// Whether a running Apache server would refuse the server that is to start on this node.
fn is_refused(new: &NodeView, views: &[NodeView]) -> bool {
    let refuses = |view: &NodeView| {
        let Some(process) = view.process().filter(|process| !process.engine.profile().takes_admin_commands)
        else {
            return false;
        };
        let is_on = view.setting("quorum.auth.enableSasl").is_some_and(|on| on.eq_ignore_ascii_case("true"));
        let members = view.members().unwrap_or_default().members;
        let is_listed =
            members.iter().flat_map(|member| &member.addresses).any(|at| at.host == new.node.address);
        // It may not have read the list in its zoo.cfg yet.
        let is_unsure = process.config_sha256.is_empty() && !new.is_deployed();
        view.in_inventory && is_on && view.setting(SERVICE_PRINCIPAL).is_some() && (!is_listed || is_unsure)
    };
    new.in_inventory && new.facts.is_ok() && !new.is_running() && views.iter().any(refuses)
}

/// The remaining moves of `change` as steps. Advances `change` to the state after these steps.
///
/// The new hosts count as unreachable at first, so that the other servers get lists in which the new servers observe.
pub(super) fn steps(seen: &Observation, views: &[NodeView], change: &mut Change) -> Vec<Step> {
    let new = seen.set_of(views.iter().filter(|view| is_refused(view, views)));
    if new == 0 || change.live {
        return seen.steps(views, change);
    }
    let unreachable = change.unreachable;
    change.unreachable |= new;
    let mut steps = seen.steps(views, change);
    change.unreachable = unreachable;
    steps.extend(seen.steps(views, change));
    steps
}

/// With `reconfigEnabled`, a host is listed only after its server has joined.
pub(super) fn obstacles(views: &[NodeView]) -> Vec<Finding> {
    let what = "Apache's servers would refuse this node: with Kerberos between servers, they admit only the hosts \
     that were members when the servers started";
    let fix = advice!(
        "disable quorum authentication while the members change, or first run `{}`",
        zkctl!("migrate", "--to", "zkctl")
    );
    let new = views.iter().filter(|view| is_refused(view, views));
    new.map(|view| Finding::error(what, fix.clone()).on(&view.node.name)).collect()
}
