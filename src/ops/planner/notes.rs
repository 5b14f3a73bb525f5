//! What the plan of a deploy tells the operator besides its steps: the consequences, and the changes that must wait.

use std::collections::BTreeSet;

use super::connections::Progress;
use super::goal::Goal;
use super::membership::Change;
use super::model::Effect;
use super::render::{STANDALONE, needs_ensemble_mode};
use super::{Plan, Step, arithmetic, differences, listening, service_user, split};
use crate::base::advice::{advice, zkctl};
use crate::base::claim::Claim;
use crate::hosts::facts::{NodeView, Service, live_members, newest_members};
use crate::identity::{DeployedList, MemberHistory};
use crate::inventory::Node;
use crate::inventory::node_names::name_for_new_node;
use zkctl_proto::config::{Member, MemberList};
use zkctl_proto::ids::Sid;

/// Records the changes that must wait, and why. `end` is the state after the plan.
pub(super) fn add_postponed(goal: &Goal, views: &[NodeView], end: &Change, plan: &mut Plan) {
    for view in views {
        let (name, is_gone) = (&view.node.name, goal.request.gone.contains(&view.node.sid));
        match &view.facts {
            Err(why) if view.in_inventory && is_gone => plan.later.push(format!(
                "{name}: {why}; if its host is permanently lost, remove the node from the inventory, and repeat the command"
            )),
            Err(why) if view.in_inventory => plan.later.push(format!("{name}: {why}")),
            // `remove` would not help, because the old inventory names the node again in the next run.
            Err(why) if !is_gone && goal.wanted().moves_away_from(view.node.sid) => plan.later.push(format!(
                "{name}: it must be stopped permanently, but {why}; if its host is permanently lost, add --gone {} to the command and run it again",
                view.node.sid
            )),
            Err(why) if !is_gone => plan.later.push(format!(
                "{name}: it must be stopped permanently, but {why}; if its host is permanently lost, run: zkctl remove {name} --gone"
            )),
            _ => {}
        }
    }
    let progress = Progress::new(goal, views);
    plan.later.extend(progress.later().into_iter().chain(progress.secret.later(goal, views)));
    if end.model.configured() != 0 && !end.is_complete() {
        let voters: Vec<&str> = goal.ensemble.voters().map(|node| node.name.as_str()).collect();
        plan.later.push(format!(
            "the voters become {} once all of them are reachable and serving. The change is postponed \
             because an unreachable voter could return with the old member list",
            voters.join(", ")
        ));
    }
}

/// A note on membership changes that clients made by reconfig since the last deploy, with the inventory lines that would keep
/// them. The sign is a zoo.cfg that names a dynamic file; a foreign zoo.cfg proves nothing, since `deploy` leaves that line in
/// it.
pub(super) fn changed_by_clients(goal: &Goal, views: &[NodeView], live: &MemberList) -> Option<String> {
    let is_ours = |view: &&NodeView| view.in_inventory && view.node.paths.zoo_cfg.is_none();
    let is_dynamic = |view: &NodeView| {
        view.zoo_cfg().is_some_and(|text| text.lines().any(|line| line.starts_with("dynamicConfigFile=")))
    };
    let role = |member: &Member| if member.votes() { "" } else { ", role: observer" };
    let kept = |member: &Member| match goal.ensemble.node_of(member.sid) {
        Some(node) => changed_node(node, member),
        None if goal.wanted().moves_away_from(member.sid) => None,
        None => {
            let (sid, at) = (member.sid, member.address());
            let client = member.client.as_ref().map(|client| format!(", client_port: {}", client.port));
            Some(format!(
                "`- {{ name: {}, id: {sid}, host: {}{}, quorum_port: {}, election_port: {}{} }}`",
                name_for_new_node(&goal.ensemble, sid.0),
                at.host,
                client.unwrap_or_default(),
                at.quorum_port,
                at.election_port,
                role(member)
            ))
        }
    };
    let removed = views.iter().filter(|view| view.in_inventory && view.is_deployed());
    let removed = removed.filter(|view| live.get(view.node.sid).is_none());
    let removed = removed.map(|view| format!("no {}", view.node.name));
    let changes: Vec<String> = live.members.iter().filter_map(kept).chain(removed).collect();
    let is_theirs = live.is_from_reconfig() && views.iter().filter(is_ours).any(is_dynamic);
    (is_theirs && !changes.is_empty()).then(|| {
        format!(
            "clients have changed the members since the last deploy, and this plan reverts their \
             changes; to keep the clients' changes, the inventory needs {}",
            changes.join(", ")
        )
    })
}

/// The inventory keys that a node needs to match its entry in the member list.
fn changed_node(node: &Node, member: &Member) -> Option<String> {
    let at = member.address();
    let client = member.client.as_ref().map_or(node.client_port, |client| client.port);
    let fields = [
        ("role", node.role.to_string(), member.role.to_string()),
        ("address", node.address.clone(), at.host.clone()),
        ("client_port", node.client_port.to_string(), client.to_string()),
        ("quorum_port", node.quorum_port.to_string(), at.quorum_port.to_string()),
        ("election_port", node.election_port.to_string(), at.election_port.to_string()),
    ];
    let changed = fields.into_iter().filter(|(_, inventory, live)| inventory != live);
    let changed: Vec<String> = changed.map(|(key, _, live)| format!("{key}: {live}")).collect();
    (!changed.is_empty()).then(|| format!("`{}` for {}", changed.join(", "), node.name))
}

/// Counts and reports the clients that are still connected to servers which a move stops.
fn stranded_clients(goal: &Goal, views: &[NodeView], plan: &mut Plan) {
    let live = live_members(views).unwrap_or_default();
    let deployed = MemberHistory::of(&goal.ensemble.name, views).current().and_then(DeployedList::members);
    let is_old = |view: &&NodeView| {
        let sid = view.node.sid;
        // An observer that `--keep-old` has kept is a member, but was not in the last inventory that was deployed.
        let was_kept = deployed.as_ref().is_some_and(|list| list.get(sid).is_none());
        live.get(sid).is_none_or(|member| !member.votes() && was_kept) || goal.wanted().moves_away_from(sid)
    };
    let stops = |view: &&NodeView| {
        let retires = |step: &Step| step.retires() && step.nodes.contains(&view.node.name);
        view.is_running() && plan.steps.iter().any(retires)
    };
    let old: Vec<&NodeView> = views.iter().filter(is_old).filter(stops).collect();
    let clients = old.iter().filter_map(|view| Some((view.node.name.as_str(), view.clients()?)));
    let connected: Vec<(&str, u64)> = clients.filter(|(_, count)| *count > 0).collect();
    plan.stranded_clients = connected.iter().map(|(_, count)| count).sum();
    if !connected.is_empty() {
        let counts: Vec<String> =
            connected.iter().map(|(name, count)| format!("{name} has {count}")).collect();
        plan.notes.push(format!(
            "clients are still connected to servers that will be stopped: {}. Clients that know no \
             other server address will lose their sessions",
            counts.join(", ")
        ));
    }
    if !goal.ensemble.leaving.is_empty() && !old.is_empty() {
        plan.notes.push(
            "clients must know the new addresses before the old servers stop; with --keep-old the old \
             servers keep serving"
                .into(),
        );
    }
}

/// A note on the clients that can no longer connect once TLS becomes required, or is disabled.
fn shut_out(views: &[NodeView]) -> Option<String> {
    let is_on = |value: Option<&str>| value.is_some_and(|value| !matches!(value, "false" | "0" | ""));
    let takes_tls = |value: &dyn Fn(&str) -> Option<String>| {
        ["secureClientPort", "client.portUnification"].iter().any(|key| is_on(value(key).as_deref()))
    };
    let running = || views.iter().filter(|view| view.in_inventory && view.is_running());
    let use_tls = running().find_map(|view| {
        let zoo_cfg = view.properties()?;
        let now = |key: &str| zoo_cfg.get(key).map(|entry| entry.value.clone());
        let node = &view.node;
        match (node.takes_only_tls(), takes_tls(&|key| node.config.get(key).cloned())) {
            (true, _) if now("clientPort").is_some() => Some(false),
            (_, false) if takes_tls(&now) => Some(true),
            _ => None,
        }
    })?;
    let which = if use_tls { "use" } else { "do not use" };
    let count: Option<u64> = running().filter_map(|view| view.clients_by_tls(use_tls)).reduce(|a, b| a + b);
    let now = match count {
        None => String::new(),
        Some(0) => "; none is connected now".to_owned(),
        Some(count) if use_tls => format!("; {count} are connected now"),
        Some(count) => format!("; {count} are connected now, and `zkctl tls check` names them"),
    };
    Some(format!("clients that {which} TLS lose their connection and cannot reconnect{now}"))
}

/// A note if a step overrides the inventory's `standaloneEnabled: true`.
fn standalone_mode_off(goal: &Goal, plan: &Plan) -> Option<String> {
    let is_enabled = goal.ensemble.nodes.iter().any(|node| node.has_setting(STANDALONE, "true"));
    let mut lists = plan.steps.iter().filter_map(|step| step.update()?.members.as_ref());
    (is_enabled && lists.any(needs_ensemble_mode)).then(|| {
        "zoo.cfg gets standaloneEnabled=false while there is one voter beside observers, because a server cannot start \
         with such a member list otherwise. A new voter is an observer until it has the data"
            .to_owned()
    })
}

/// A note if Prometheus needs other targets for the new `members`.
fn scrape_targets(goal: &Goal, views: &[NodeView], members: &MemberList) -> Option<String> {
    let hosts = |list: &MemberList| {
        list.members.iter().map(|member| (member.sid, member.address().host.clone())).collect::<BTreeSet<_>>()
    };
    let is_monitored = goal.ensemble.nodes.iter().any(|node| node.metrics_port().is_some());
    (is_monitored && hosts(&newest_members(views)?) != hosts(members)).then(|| {
        let note = advice!(
            "the targets for Prometheus change: afterwards, write them again with `{}`, and reload Prometheus",
            zkctl!("render", "--monitoring", "--to", "DIR")
        );
        note.to_string()
    })
}

/// Adds what the operator should know before agreeing.
pub(super) fn add_consequences(goal: &Goal, views: &[NodeView], members: &MemberList, plan: &mut Plan) {
    if let Some((a, b)) = split(views) {
        plan.notes.push(format!(
            "{a} and {b} use different member lists, so each could form a separate majority. Make this \
             change now, and do not start other servers until it is complete"
        ));
    }
    if plan.may_lose_writes {
        plan.notes.push(
            "a majority of the voters is permanently lost, so writes that reached only those voters are lost"
                .into(),
        );
    }
    let is_away = |sid: &&Sid| !views.iter().any(|view| view.node.sid == **sid && view.facts.is_ok());
    if plan.may_lose_writes && goal.request.gone.iter().any(|sid| is_away(&sid)) {
        plan.notes.push(
            "if the lost hosts come back, their servers form a second ensemble that accepts writes: keep \
             those hosts powered off until they are reinstalled"
                .into(),
        );
    }
    let now = views.iter().filter(|view| view.is_running()).find_map(NodeView::members);
    if let Some(old) = now.filter(|old| arithmetic(old) != arithmetic(members)) {
        plan.notes.push(format!("before: {}", arithmetic(&old)));
        plan.notes.push(format!("after:  {}", arithmetic(members)));
        if members.tolerated_failures() == 0 && old.tolerated_failures() > 0 {
            plan.notes.push(
                "after this change, writes stop if any voter stops; an ensemble needs three voters to survive a failure"
                    .into(),
            );
        }
    }
    // On a repeated run of a move the new nodes are deployed already, and the differences were shown.
    if views.iter().any(|view| view.in_inventory && !view.is_deployed()) {
        plan.notes.extend(differences::of_move(goal));
    }
    stranded_clients(goal, views, plan);
    plan.notes.extend(shut_out(views));
    plan.notes.extend(scrape_targets(goal, views, members));
    plan.notes.extend(listening::notes(goal, views, plan));
    plan.notes.extend(service_user::note(views, plan));
    plan.notes.extend(standalone_mode_off(goal, plan));
    let runs = views.iter().any(NodeView::is_running);
    let together = |step: &Step| step.nodes.len() > 1 && step.starts();
    let may_serve = views.iter().any(|view| view.facts.is_err() || matches!(view.service(), Service::As(_)));
    if runs && !may_serve && plan.steps.iter().any(|step| together(step) && step.writes == Effect::None) {
        plan.notes.push(
            Claim::NoQuorum
                .worded("no writes are served now, so these nodes are started at the same time")
                .into(),
        );
    } else if plan.steps.iter().any(|step| together(step) && step.writes != Effect::None) {
        plan.notes.push(
            "these nodes are restarted at the same time, because a rolling restart could not keep a \
             majority that agrees on the members and their addresses"
                .into(),
        );
    }
    let old = views.iter().filter(|view| view.in_inventory).find_map(|view| {
        let (release, newest) = (goal.release_for(view)?, goal.newest_for(view)?);
        let binary = if goal.program.is_own { "this zkctl" } else { "the named binary" };
        let newest_is = if view.node.needs_archive() { "the inventory's archive" } else { binary };
        (release != newest).then_some((release, newest_is, newest))
    });
    if let Some((release, newest_is, newest)) = old {
        plan.notes.push(format!(
            "the nodes run release {release}, but {newest_is} is {newest}: \
             `zkctl upgrade` changes the release"
        ));
    }
}
