//! The plans of `start`, `stop`, `restart`, `upgrade` and `rollback`. They change no configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::Serialize;

use super::membership::{Act, Change};
use super::model::{Effect, Model, Set, bit, each};
use super::preparation::{Preparation, as_if_set_aside, note_on_setting_aside};
use super::step::{Backup, Update};
use super::{Action, Observation, Plan, Step, first_on_each_host};
use crate::base::advice::{advice, zkctl};
use crate::base::claim::Claim;
use crate::base::failure::exit;
use crate::base::finding::Finding;
use crate::hosts::agent::server_release::without_control_socket;
use crate::hosts::agent::{Mode, Owner};
use crate::hosts::facts::Standing;
use crate::hosts::facts::{NodeView, Service, live_members};
use crate::identity::databases::{self, can_rejoin};
use crate::identity::{Intent, cluster_id};
use crate::inventory::{Ensemble, Node};

/// The operation on the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verb {
    Start,
    Stop,
    Restart,
    /// Give them another release, and restart those that run.
    Upgrade,
    /// Let one of them lead.
    Lead,
}

impl Verb {
    /// The command's name.
    pub(crate) fn word(self) -> &'static str {
        match self {
            Verb::Start => "start",
            Verb::Stop => "stop",
            Verb::Restart => "restart",
            Verb::Upgrade => "upgrade",
            Verb::Lead => "lead",
        }
    }
}

/// An operation and the nodes it applies to.
#[derive(Clone, Debug)]
pub(crate) struct Control {
    pub ensemble: Ensemble,
    pub verb: Verb,
    pub nodes: BTreeSet<String>,
    /// Stop nodes even if the others lose their majority.
    pub force: bool,
    /// The pids at the time the restart was agreed to. A node with another pid has been restarted since.
    pub before: Option<BTreeMap<String, i32>>,
    /// The release that each node gets with an upgrade.
    pub releases: BTreeMap<String, String>,
}

impl Control {
    pub(crate) fn new(ensemble: &Ensemble, verb: Verb, nodes: &[Node]) -> Control {
        let nodes = nodes.iter().map(|node| node.name.clone()).collect();
        Control {
            ensemble: ensemble.clone(),
            verb,
            nodes,
            force: false,
            before: None,
            releases: BTreeMap::new(),
        }
    }

    pub(crate) fn intent(&self) -> Intent {
        match self.verb {
            Verb::Start | Verb::Restart => Intent::Start,
            Verb::Stop => Intent::Stop,
            Verb::Upgrade => Intent::Upgrade,
            Verb::Lead => Intent::Lead,
        }
    }

    /// Whether the node is chosen. `start` does nothing to a member that runs, whatever recovery it has missed.
    pub(crate) fn acts_on(&self, view: &NodeView) -> bool {
        let is_left_alone = self.verb == Verb::Start
            && view.is_running()
            && view.judgement.standing == Standing::DeclaredLost;
        self.nodes.contains(&view.node.name) && !is_left_alone
    }

    /// The pids of the running servers, by node.
    pub(crate) fn pids(views: &[NodeView]) -> BTreeMap<String, i32> {
        views.iter().filter_map(|view| Some((view.node.name.clone(), view.process()?.pid))).collect()
    }

    /// Whether the node's host lacks the agent, or the release that the node gets.
    fn lacks_program(&self, view: &NodeView) -> bool {
        let lacks = |release: &String| !view.has_program(release);
        view.facts.is_ok()
            && (view.host.agent.is_none() || self.releases.get(&view.node.name).is_some_and(lacks))
    }

    /// Whether the operation is still pending for a node.
    pub(crate) fn is_due(&self, view: &NodeView) -> bool {
        let process = view.process();
        let wanted = self.nodes.contains(&view.node.name) && view.facts.is_ok();
        wanted
            && match (self.verb, &self.before) {
                (Verb::Start, _) => process.is_none(),
                (Verb::Stop, _) => {
                    process.is_some() || view.facts.as_ref().is_ok_and(|facts| facts.unit_alone)
                }
                (Verb::Restart, None) => true,
                (Verb::Lead, _) => !leads(view),
                (Verb::Upgrade, _) => {
                    let wanted = self.releases.get(&view.node.name);
                    let linked = view.facts.as_ref().ok().and_then(|facts| facts.release.as_ref());
                    let runs = process.and_then(|p| p.release.as_ref());
                    wanted.is_some() && (linked != wanted || runs != wanted)
                }
                (Verb::Restart, Some(before)) => {
                    process.map(|p| p.pid) == before.get(&view.node.name).copied()
                }
            }
    }
}

/// Sets the databases of half restored nodes aside, if they can take the database of a leader instead.
pub(crate) fn prepare(wanted: &Control, views: &[NodeView]) -> Preparation {
    let (mut then, mut rejoining, mut notes) = (views.to_vec(), Vec::new(), Vec::new());
    let starts = |view: &&mut NodeView| wanted.verb != Verb::Stop && wanted.is_due(view);
    for view in
        then.iter_mut().filter(starts).filter(|view| can_rejoin(view, &wanted.ensemble.members(), views))
    {
        rejoining.push(view.node.name.clone());
        notes.push(note_on_setting_aside(view));
        as_if_set_aside(
            view,
            Owner::new(
                &wanted.ensemble.name,
                &cluster_id(&wanted.ensemble.name, views).unwrap_or_default(),
                &view.node,
            ),
        );
    }
    let steps = Vec::from_iter((!rejoining.is_empty()).then(|| Step::new(Action::SetAside, rejoining)));
    Preparation { steps, notes, views: then }
}

/// Plans `start`, `stop`, `restart`, `upgrade`, `rollback` or `lead`.
pub(crate) fn control(wanted: &Control, views: &[NodeView]) -> Plan {
    prepared(wanted, views, |views| of_own_nodes(wanted, views))
}

/// The steps of `prepare`, followed by the plan that `planner` makes for the facts after these steps.
pub(super) fn prepared(
    wanted: &Control,
    views: &[NodeView],
    planner: impl FnOnce(&[NodeView]) -> Plan,
) -> Plan {
    let Preparation { steps, notes, views } = prepare(wanted, views);
    let mut plan = planner(&views);
    if !plan.is_empty() {
        plan.steps.splice(0..0, steps);
        plan.notes.extend(notes);
    }
    plan
}

fn of_own_nodes(wanted: &Control, views: &[NodeView]) -> Plan {
    let chosen = || views.iter().filter(|view| wanted.nodes.contains(&view.node.name));
    let mut plan = Plan { later: chosen().filter_map(NodeView::why_unknown).collect(), ..Plan::default() };
    let seen = Observation::of(views);
    plan.leaderless = seen.change.model.leader().is_none();
    let list = seen.list_in_force();
    let due = seen.set_of(views.iter().filter(|view| wanted.is_due(view)));
    if due == 0 {
        return plan;
    }
    match wanted.verb {
        Verb::Start => plan.steps.push(start(&seen, views, due)),
        Verb::Stop => stop(wanted, &seen, views, due, &mut plan),
        Verb::Restart | Verb::Upgrade => restart(wanted, &seen, views, due, &mut plan),
        Verb::Lead => lead(&seen, views, due, &mut plan),
    }
    let will_run =
        |sid| views.iter().any(|view| view.node.sid == sid && (view.is_running() || wanted.is_due(view)));
    if plan.leaderless
        && views.iter().any(NodeView::has_data)
        && !databases::can_elect(&list, views, will_run)
    {
        // The model does not know that some servers have no database.
        plan.steps.iter_mut().for_each(|step| step.serves = false);
    }
    add_upload(wanted, views, &mut plan);
    plan
}

/// Begins the plan with an upload to the hosts that lack the agent, or the release that their nodes get.
pub(super) fn add_upload(wanted: &Control, views: &[NodeView], plan: &mut Plan) {
    // A leadership transfer is requested from the current leader.
    let concerned = |view: &&NodeView| match wanted.verb {
        Verb::Lead => leads(view),
        _ => wanted.nodes.contains(&view.node.name),
    };
    let lacks = first_on_each_host(views.iter().filter(concerned).filter(|view| wanted.lacks_program(view)));
    if !lacks.is_empty() && !plan.steps.is_empty() {
        plan.steps.insert(0, Step::new(Action::Upload, lacks));
    }
}

fn start(seen: &Observation, views: &[NodeView], due: Set) -> Step {
    let mut after = seen.change.model.clone();
    let own = |i: usize| seen.change.model.list(i).map_or_else(|| seen.change.goal.clone(), Clone::clone);
    after.restart_together(due, own);
    let serves = due & !after.serving() == 0;
    Step { serves, ..Step::new(Action::Start(Update::default()), seen.names(views, due)) }
}

/// A partial stop needs `--force` if it loses the quorum.
fn stop(wanted: &Control, seen: &Observation, views: &[NodeView], due: Set, plan: &mut Plan) {
    let names = seen.names(views, due);
    // A node whose host cannot be reached may well run, and so may one that the members know at another address.
    let live = live_members(views).unwrap_or_default();
    let is_elsewhere = |view: &&NodeView| {
        let has_other_address =
            live.get(view.node.sid).is_some_and(|it| it.address().host != view.node.address);
        has_other_address && !view.is_deployed() && !wanted.nodes.contains(&view.node.name)
    };
    let unseen = seen.change.unreachable | seen.set_of(views.iter().filter(is_elsewhere));
    let mut model = Change { unreachable: unseen, ..seen.change.clone() }.infer_leader().model;
    let others = (model.running() | unseen) & !due != 0;
    if others
        && model.leader().is_some()
        && let Some((up, needed)) = model.missing_without(due)
    {
        let what = writes_stop(&names, up, needed) + &unasked(views);
        if wanted.force {
            plan.notes.push(what);
        } else {
            let force = zkctl!("stop", "--force").args(&wanted.nodes).worded("pass --force");
            let finding = Finding::error(
                what,
                advice!("start other voters first, or {} to stop these nodes anyway", force),
            );
            plan.verdict.refuse(exit::QUORUM, [finding]);
        }
    }
    plan.steps.extend(stop_steps(seen, views, &mut model, due));
}

/// Stops observers, then followers, then the leader. Advances `model` to the state after these steps.
pub(super) fn stop_steps(
    seen: &Observation,
    views: &[NodeView],
    model: &mut Model,
    mut left: Set,
) -> Vec<Step> {
    let mut steps = Vec::new();
    while left != 0 {
        let rank = |i: &usize| (model.leader() == Some(*i), model.voting() & bit(*i) != 0, *i);
        let Some(next) = each(left).min_by_key(rank) else { break };
        left &= !bit(next);
        let writes = model.stop(bit(next));
        let nodes = seen.names(views, bit(next));
        steps.push(Step { writes, ..Step::new(Action::Stop, nodes) });
    }
    steps
}

/// The message for a stop that leaves too few voters.
pub(super) fn writes_stop(names: &[String], up: u32, needed: Option<u32>) -> String {
    let left = if up == 1 { "1 voter is".to_owned() } else { format!("{up} voters are") };
    let why = match needed {
        Some(needed) => format!("and a majority is {needed}"),
        None => "which are not a quorum under the configured groups and weights".to_owned(),
    };
    format!("writes stop without {}: {left} left, {why}", names.join(", "))
}

/// What to append to a count of serving voters, if some nodes could not be asked.
pub(super) fn unasked(views: &[NodeView]) -> String {
    let unknown = views.iter().filter(|view| view.facts.is_err());
    match unknown.map(|view| view.node.name.as_str()).collect::<Vec<_>>().join(", ") {
        names if names.is_empty() => names,
        names => format!(" ({names} could not be asked, so more voters may be serving)"),
    }
}

/// A rolling restart with the leader last. If no writes are served, all nodes restart at once. Nodes that are down are started.
fn restart(wanted: &Control, seen: &Observation, views: &[NodeView], mut due: Set, plan: &mut Plan) {
    let mut change = seen.change.clone();
    if change.model.leader().is_none() && change.model.running() & due != 0 {
        plan.notes.push(
            Claim::NoQuorum
                .worded("no writes are served now, so these nodes are restarted at the same time")
                .into(),
        );
    }
    while let Some(next) = change.restart(due) {
        due &= !next.servers;
        if next.servers.count_ones() == 1 {
            change.apply(&next);
        } else {
            let before = change.model.clone();
            change.model.restart_together(next.servers, |i| {
                before.list(i).map_or_else(|| next.list.clone(), Clone::clone)
            });
        }
        let mut update = Update::default();
        if wanted.verb == Verb::Upgrade {
            let nodes = seen.names(views, next.servers);
            update.release = nodes.first().and_then(|node| wanted.releases.get(node)).cloned();
        }
        let action = if next.act == Act::Start { Action::Start(update) } else { Action::Restart(update) };
        plan.steps.push(seen.step_with(action, views, &next, &change.model));
    }
    if plan.worst() >= Effect::Gap {
        let note = "with so few voters up, writes stop for a moment while each voter restarts";
        plan.notes.push(format!("{note}{}", unasked(views)));
    }
}

/// Whether a node's server leads an ensemble.
pub(crate) fn leads(view: &NodeView) -> bool {
    view.service() == Service::As(Mode::Leader)
}

fn lead(seen: &Observation, views: &[NodeView], due: Set, plan: &mut Plan) {
    let names = seen.names(views, due);
    let concerned = views.iter().filter(|view| leads(view) || names.contains(&view.node.name));
    if let Some(finding) = crate::planner::releases::first_release(concerned) {
        return plan.verdict.refuse(exit::PREFLIGHT, [finding]);
    }
    for leader in views.iter().filter(|view| leads(view)) {
        if let Ok(facts) = &leader.facts
            && let Some(finding) = without_control_socket(facts)
        {
            let finding = finding.prefixed(&format!("{} leads, and ", leader.node.name));
            return plan.verdict.refuse(exit::FAILED, [finding]);
        }
    }
    let name = names.join(", ");
    let look = advice!("`{}` shows each server's state", zkctl!("status"));
    let mode = |view: &&NodeView| (names.contains(&view.node.name)).then(|| view.service());
    let problem = match views.iter().find_map(|view| mode(&view)) {
        Some(Service::As(Mode::Follower)) if views.iter().any(leads) => {
            return plan.steps.push(Step::new(Action::Lead, names));
        }
        Some(Service::As(Mode::Standalone)) => Finding::error("it is the only server", ""),
        Some(Service::As(Mode::Observer)) => {
            Finding::error("it is an observer", advice!("`{}` gives it a vote", zkctl!("promote", name)))
        }
        Some(Service::As(_)) => Finding::error("no server is known to lead now", look),
        _ => Finding::error("it does not serve", look),
    };
    let finding = problem.prefixed(&format!("{name} cannot lead: "));
    plan.verdict.refuse(exit::QUORUM, [finding]);
}

/// Plans a restore of the nodes that `wanted` starts. An unreachable host is skipped if the others form a quorum: its server syncs
/// from them when it returns.
pub(crate) fn restore(wanted: &Control, backup: &Arc<Backup>, views: &[NodeView]) -> Plan {
    let known: Vec<&NodeView> = views.iter().filter(|view| view.in_inventory).collect();
    let mut plan = Plan::default();
    for view in &known {
        if let Err(gone) = &view.facts {
            let text = format!(
                "{}: {gone}. When the node is back, it receives the database from the leader",
                view.node.name
            );
            plan.notes.push(text);
        }
    }
    let here = |view: &&&NodeView| view.facts.is_ok() && wanted.nodes.contains(&view.node.name);
    let reached = |sid| known.iter().filter(here).any(|view| view.node.sid == sid);
    if !wanted.ensemble.members().is_quorum(reached) {
        let finding = Finding::error(
            "too few voters can be reached: the unreachable voters could keep serving with their old data",
            "",
        );
        plan.verdict.refuse(exit::QUORUM, [finding]);
        return plan;
    }
    let names = |which: &dyn Fn(&NodeView) -> bool| -> Vec<String> {
        known.iter().filter(here).filter(|view| which(view)).map(|view| view.node.name.clone()).collect()
    };
    let replaces =
        |view: &&NodeView| format!("{}: the database in {} is replaced", view.place(), view.database_dirs());
    plan.notes.extend(known.iter().filter(here).map(replaces));
    let all = names(&|_| true);
    let running = names(&|view| view.is_running() || view.facts.as_ref().is_ok_and(|facts| facts.unit_alone));
    let no_agent =
        first_on_each_host(known.iter().filter(here).copied().filter(|view| wanted.lacks_program(view)));
    let steps = [
        Step::new(Action::Upload, no_agent),
        Step::new(Action::CopyBackup(Arc::clone(backup)), all.clone()),
        Step { writes: Effect::Gap, ..Step::new(Action::Stop, running) },
        Step::new(Action::Restore(Arc::clone(backup)), all.clone()),
        Step { serves: true, ..Step::new(Action::Start(Update::default()), all) },
    ];
    plan.steps.extend(steps.into_iter().filter(|step| !step.nodes.is_empty()));
    plan
}

/// Plans the permanent stop of one server, if its host is reachable and the others keep their quorum.
pub(crate) fn leave(name: &str, views: &[NodeView]) -> Plan {
    let mut plan = Plan::default();
    let Some(view) = views.iter().find(|view| view.node.name == name && view.is_deployed()) else {
        return plan;
    };
    let seen = Observation::of(views);
    let server = seen.set_of([view]);
    let mut model = seen.change.model.clone();
    if model.leader().is_some()
        && let Some((up, needed)) = model.missing_without(server)
    {
        let finding = Finding::error(writes_stop(&[name.to_owned()], up, needed), "start other voters first");
        plan.verdict.refuse(exit::QUORUM, [finding]);
    }
    let writes = model.stop(server);
    let step = |action| Step::new(action, vec![name.to_owned()]);
    if view.host.agent.is_none() {
        plan.steps.push(step(Action::Upload));
    }
    plan.steps.push(Step { writes, ..step(Action::Retire) });
    plan
}
