//! The plan of `destroy`: stops the inventory's servers, and removes what `deploy` made. It touches no other node.

use super::model::Effect;
use super::{Action, Plan, Step, first_on_each_host};
use crate::hosts::agent::protocol::NodeFacts;
use crate::hosts::facts::{NodeView, live_members};

/// With `data`, the databases are removed too.
pub(crate) fn destroy(data: bool, views: &[NodeView]) -> Plan {
    let named = || views.iter().filter(|view| view.in_inventory);
    let mut plan = Plan::default();
    for view in named().filter(|view| view.facts.is_err()) {
        let why = view.why_unknown().filter(|_| view.untrusted_user().is_some());
        plan.later.push(why.unwrap_or_else(|| format!("{}: its host cannot be reached", view.node.name)));
    }
    let there: Vec<&NodeView> = named().filter(|view| has_something_left(view, data)).collect();
    if there.is_empty() {
        return plan;
    }
    plan.notes.extend(there.iter().map(|view| what_is_removed(view, data)));
    let stays = |view: &NodeView| format!("{} is not in the inventory, and stays as it is", view.place());
    plan.notes.extend(remaining(views).map(stays));

    let name = |view: &&NodeView| view.node.name.clone();
    let no_agent = first_on_each_host(there.iter().copied().filter(|view| view.host.agent.is_none()));
    let running = there.iter().filter(|view| view.is_running()).map(name).collect();
    let is_voter = |view: &&NodeView| {
        live_members(views).is_none_or(|list| list.voters().any(|it| it.sid == view.node.sid))
    };
    let writes = if there.iter().any(is_voter) { Effect::Gap } else { Effect::None };
    let remove = if data { Action::DestroyData } else { Action::Destroy };
    let steps = [
        Step::new(Action::Upload, no_agent),
        Step { writes, ..Step::new(Action::Stop, running) },
        Step::new(remove, there.iter().map(name).collect()),
    ];
    plan.steps.extend(steps.into_iter().filter(|step| !step.nodes.is_empty()));
    plan
}

/// The cluster's nodes that the inventory does not name, and that are or may be deployed.
pub(crate) fn remaining(views: &[NodeView]) -> impl Iterator<Item = &NodeView> {
    views.iter().filter(|view| !view.in_inventory && (view.is_deployed() || view.facts.is_err()))
}

fn has_something_left(view: &NodeView, data: bool) -> bool {
    let has_files = |facts: &NodeFacts| {
        // The zoo.cfg of an imported server stays, and so does its unit, disabled.
        let has_settings = match view.node.paths.zoo_cfg {
            None => facts.zoo_cfg.is_some(),
            Some(_) => facts.node_file.is_some() || facts.enabled == Some(true),
        };
        has_settings || facts.release.is_some() || facts.unit.is_some()
    };
    let has_database = || view.has_data() || view.storage().is_some_and(|storage| storage.data.has_epoch());
    view.is_running() || view.facts.as_deref().is_ok_and(has_files) || (data && has_database())
}

fn what_is_removed(view: &NodeView, data: bool) -> String {
    let (place, dir, database) = (view.place(), &view.node.paths.dir, view.database_dirs());
    if data {
        format!("{place}: {dir} is removed, and so is the database in {database}")
    } else {
        format!("{place}: {dir} is removed, except for the database in {database}")
    }
}
