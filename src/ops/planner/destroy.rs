//! The plan of `destroy`: stops the inventory's servers, and removes what `deploy` made. It touches no other node.

use super::model::Effect;
use super::preparation::is_given_up;
use super::{Action, Plan, Step, first_on_each_host, refusals};
use crate::base::advice::{advice, zkctl};
use crate::base::failure::exit;
use crate::base::finding::Finding;
use crate::hosts::agent::protocol::NodeFacts;
use crate::hosts::facts::{NodeView, live_members};
use crate::identity::older::Outdated;
use crate::identity::{MemberHistory, unreadable};
use zkctl_proto::config::MemberList;

/// With `data`, the databases are removed too. `older` says why the inventory is older than the ensemble, if it is.
pub(crate) fn destroy(cluster: &str, data: bool, older: Option<&Outdated>, views: &[NodeView]) -> Plan {
    let named = || views.iter().filter(|view| view.in_inventory);
    let mut refused = refusals(named().filter(|_| data).filter_map(unreadable), exit::PREFLIGHT);
    if refused.is_empty() {
        let is_of_this_ensemble = |view: &&NodeView| view.in_inventory || !is_given_up(view);
        let own: Vec<NodeView> = views.iter().filter(is_of_this_ensemble).cloned().collect();
        refused = refusals(voters_of_another_list(cluster, older, &own), exit::PREFLIGHT);
    }
    let mut plan = Plan { refusals: refused, ..Plan::default() };
    if !plan.refusals.is_empty() {
        return plan;
    }
    for view in named().filter(|view| view.facts.is_err()) {
        let why = view.why_unknown().filter(|_| view.extra.stranger.is_some());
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
    view.is_running() || view.facts.as_ref().is_ok_and(has_files) || (data && has_database())
}

fn what_is_removed(view: &NodeView, data: bool) -> String {
    let (place, dir, database) = (view.place(), &view.node.paths.dir, view.database_dirs());
    if data {
        format!("{place}: {dir} is removed, and so is the database in {database}")
    } else {
        format!("{place}: {dir} is removed, except for the database in {database}")
    }
}

/// The finding if the inventory names voters of an ensemble that it does not describe, which would go on without them.
fn voters_of_another_list(cluster: &str, older: Option<&Outdated>, views: &[NodeView]) -> Option<Finding> {
    let list = live_members(views).or_else(|| MemberHistory::of(cluster, views).current()?.members())?;
    let votes =
        |view: &&NodeView| list.voters().any(|voter| voter.sid == view.node.sid) && view.is_deployed();
    let names = |in_inventory: bool| {
        let voters = views.iter().filter(|view| view.in_inventory == in_inventory).filter(votes);
        voters.map(|view| view.node.name.as_str()).collect::<Vec<_>>().join(", ")
    };
    let (named, others) = (names(true), names(false));
    if named.is_empty() {
        return None;
    }
    if let Some(older) = older {
        let what = format!("{}, and it names current voters: {named}", older.cause());
        return Some(Finding::error(what, older.remedy()));
    }
    if let Some(finding) = unrecorded_change(&list, &named, views) {
        return Some(finding);
    }
    let what = format!(
        "the ensemble would lose the voters {named}, and the inventory does not list \
         the ensemble's other voters: {others}"
    );
    let fix = advice!(
        "add the other voters to the inventory to destroy them too, or first let `{}` remove them",
        zkctl!("deploy")
    );
    (!others.is_empty()).then(|| Finding::error(what, fix))
}

/// The finding if the members have changed in a way that the inventory lacks. A command records its change only at its end.
fn unrecorded_change(list: &MemberList, voters: &str, views: &[NodeView]) -> Option<Finding> {
    let has_left =
        |view: &&NodeView| view.in_inventory && view.facts.as_ref().is_ok_and(|facts| facts.retired);
    let (sign, edit) = if let Some(view) = views.iter().find(has_left) {
        (format!("{} has left it", view.place()), "take that node out of")
    } else {
        let unknown = list.voters().find(|voter| views.iter().all(|view| view.node.sid != voter.sid))?;
        (format!("server {} on {} votes in it", unknown.sid, unknown.address().host), "add that node to")
    };
    Some(Finding::error(
        format!(
            "this inventory may be older than the ensemble ({sign}), and some of \
             its nodes are current voters: {voters}"
        ),
        format!("get the current inventory, or {edit} this inventory"),
    ))
}
