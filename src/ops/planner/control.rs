//! The plans of `start`, `stop`, `restart`, `upgrade` and `rollback`. They change no configuration.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::Serialize;

use super::membership::Act;
use super::model::{Effect, Set, bit, each};
use super::preparation::{as_if_set_aside, note_on_setting_aside};
use super::step::{Backup, Update};
use super::{Action, Observation, Plan, Step, first_on_each_host};
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::failure::exit;
use crate::base::finding::{Finding, Refusal};
use crate::engine::Installation;
use crate::hosts::agent::protocol::NodeSpec;
use crate::hosts::agent::server_release::without_control_socket;
use crate::hosts::agent::{Mode, Owner};
use crate::hosts::facts::Standing;
use crate::hosts::facts::{Lack, NodeView, Service};
use crate::identity::databases::{self, can_rejoin};
use crate::identity::{self, Intent, attributes, cluster_id, earlier, unreadable};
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
    pub fn word(self) -> &'static str {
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
pub struct Control {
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
        if self.verb == Verb::Stop { Intent::Stop } else { Intent::Start }
    }

    /// The facts of the chosen nodes. `start` does nothing to a member that runs, whatever recovery it has missed.
    pub(crate) fn subjects(&self, views: &[NodeView]) -> Vec<NodeView> {
        let is_left_alone = |view: &NodeView| {
            self.verb == Verb::Start && view.is_running() && view.judgement.standing == Standing::GivenUp
        };
        views
            .iter()
            .filter(|view| self.nodes.contains(&view.node.name) && !is_left_alone(view))
            .cloned()
            .collect()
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

/// Plans `start`, `stop`, `restart`, `upgrade`, `rollback` or `lead`.
pub(crate) fn control(wanted: &Control, views: &[NodeView]) -> Plan {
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
    let mut plan = of_own_nodes(wanted, &then);
    if !rejoining.is_empty() && !plan.is_empty() {
        plan.steps.insert(0, Step::new(Action::SetAside, rejoining));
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
    if wanted.verb != Verb::Stop {
        plan.refusals =
            super::refusals(chosen().filter_map(|view| half_restored(wanted, view)), exit::PREFLIGHT);
    }
    let is_retried = chosen().any(|view| wanted.is_due(view) && waits_for_its_disk(view));
    if matches!(wanted.verb, Verb::Start | Verb::Restart) && plan.refusals.is_empty() && !is_retried {
        plan.refusals = super::refusals(
            databases::shortage(&list, views, |_| false, &databases::Attempt::default()),
            exit::FAILED,
        );
    }
    if wanted.verb != Verb::Stop && plan.refusals.is_empty() {
        let obstacles =
            chosen().filter_map(|view| cannot_start(view).or_else(|| not_as_deployed(wanted, view)));
        plan.refusals = super::refusals(obstacles, exit::PREFLIGHT);
    }
    if matches!(wanted.verb, Verb::Start | Verb::Restart | Verb::Upgrade) && plan.refusals.is_empty() {
        let split = earlier::separate_quorums(views, |view| wanted.is_due(view));
        plan.refusals = super::refusals(split, exit::PREFLIGHT);
    }
    let due = seen.set_of(views.iter().filter(|view| wanted.is_due(view)));
    if due == 0 || !plan.refusals.is_empty() {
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
    // A leadership transfer is requested from the current leader.
    let concerned = |view: &&NodeView| match wanted.verb {
        Verb::Lead => leads(view),
        _ => wanted.nodes.contains(&view.node.name),
    };
    let lacks = first_on_each_host(views.iter().filter(concerned).filter(|view| wanted.lacks_program(view)));
    if !lacks.is_empty() && !plan.steps.is_empty() {
        plan.steps.insert(0, Step::new(Action::Upload, lacks));
    }
    plan
}

/// A server must not start while its restore is incomplete.
fn half_restored(wanted: &Control, view: &NodeView) -> Option<Finding> {
    (view.is_half_restored() && wanted.verb != Verb::Stop).then(|| {
        let fix = advice!("run the same `{}` again to complete the restore", zkctl!("restore"; "FILE"));
        Finding::error("a restore was interrupted there", fix).on(&view.node.name)
    })
}

/// Whether systemd would try to start this stopped server until its log disk is mounted.
fn waits_for_its_disk(view: &NodeView) -> bool {
    let has_unit = view.facts.as_ref().is_ok_and(|facts| facts.unit.is_some());
    has_unit && !view.is_running() && Lack::of(view) == Some(Lack::LogDirectory)
}

/// A problem that would keep the server from starting again, or lose its data.
fn cannot_start(view: &NodeView) -> Option<Finding> {
    let facts = view.facts.as_ref().ok()?;
    let set_aside = advice!("run `{}`", zkctl!("deploy", "--set-aside", view.node.name));
    databases::stray_logs(view, set_aside).or_else(|| Some(facts.finding()?.on(&view.node.name)))
}

/// Refuses a node that was never deployed, or deployed differently from the inventory: it could be stopped but not started.
fn not_as_deployed(wanted: &Control, view: &NodeView) -> Option<Finding> {
    let facts = view.facts.as_ref().ok()?;
    let refuse = |what: &str, fix: Advice| Some(Finding::error(what, fix).on(&view.node.name));
    if facts.retired && facts.process.is_none() {
        return refuse(
            "this node was moved, replaced or removed, so its data is out of date",
            advice!(
                "if this is the ensemble's current inventory, run `{}` to let the node rejoin",
                zkctl!("deploy")
            ),
        );
    }
    let is_there = match view.node.installation() {
        Installation::Binary => facts.release.is_some(),
        Installation::Archive | Installation::Foreign => facts.zoo_cfg.is_some(),
    };
    if !is_there && facts.process.is_none() {
        return refuse("not deployed yet", advice!("run `{}`, which starts servers too", zkctl!("deploy")));
    }
    if facts.my_id.is_none()
        && facts.node_file.is_some()
        && view.storage().is_some()
        && !view.node.is_foreign()
    {
        let what = format!("{} is gone", view.node.paths.my_id());
        return refuse(
            &what,
            advice!("mount the disk; if it is permanently lost, run `{}`", zkctl!("deploy")),
        );
    }
    if let Some(old) = attributes::lost_address(view) {
        let what = format!("its server is deployed with the address {old}, which its host no longer has");
        return refuse(&what, advice!("`{}` says how to go on", zkctl!("deploy")));
    }
    let deployed = view.node_file()?;
    let spec = NodeSpec::of(&wanted.ensemble, &view.node);
    let spec = NodeSpec { systemd: spec.systemd.or(deployed.systemd), ..spec };
    let same = deployed.is_kept_as(&spec) && deployed.ports == spec.ports && deployed.bind == spec.bind;
    if (&deployed.dir, &deployed.data, &deployed.txlog) != (&spec.dir, &spec.data, &spec.txlog)
        && !view.is_running()
    {
        let what = "its files have moved, but it is still deployed with their old paths";
        return refuse(what, advice!("`{}` says how to go on", zkctl!("deploy")));
    }
    if same {
        return None;
    }
    let fix = match view.is_half_restored() {
        true => "undo that edit of the inventory until the interrupted restore is complete".into(),
        false => advice!("run `{}`, which restarts the servers that need it", zkctl!("deploy")),
    };
    refuse("the inventory's settings for the unit, user, logs or ports differ from what was deployed", fix)
}

fn start(seen: &Observation, views: &[NodeView], due: Set) -> Step {
    let mut after = seen.change.model.clone();
    let own = |i: usize| seen.change.model.list(i).map_or_else(|| seen.change.goal.clone(), Clone::clone);
    after.restart_together(due, own);
    let serves = due & !after.serving() == 0;
    Step { serves, ..Step::new(Action::Start(Update::default()), seen.names(views, due)) }
}

/// Stops observers, then followers, then the leader. A partial stop needs `--force` if it loses the quorum.
fn stop(wanted: &Control, seen: &Observation, views: &[NodeView], due: Set, plan: &mut Plan) {
    let mut model = seen.change.model.clone();
    let names = seen.names(views, due);
    // A node whose host cannot be reached may well run.
    let others = (model.running() | seen.change.unreachable) & !due != 0;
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
            plan.refusals.push(Refusal::new(exit::QUORUM, finding));
        }
    }
    let mut left = due;
    while left != 0 {
        let rank = |i: &usize| (model.leader() == Some(*i), model.voting() & bit(*i) != 0, *i);
        let Some(next) = each(left).min_by_key(rank) else { break };
        left &= !bit(next);
        let writes = model.stop(bit(next));
        let nodes = seen.names(views, bit(next));
        plan.steps.push(Step { writes, ..Step::new(Action::Stop, nodes) });
    }
}

/// The message for a stop that leaves too few voters.
fn writes_stop(names: &[String], up: u32, needed: Option<u32>) -> String {
    let left = if up == 1 { "1 voter is".to_owned() } else { format!("{up} voters are") };
    let why = match needed {
        Some(needed) => format!("and a majority is {needed}"),
        None => "which are not a quorum under the configured groups and weights".to_owned(),
    };
    format!("writes stop without {}: {left} left, {why}", names.join(", "))
}

/// What to append to a count of serving voters, if some nodes could not be asked.
fn unasked(views: &[NodeView]) -> String {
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
        plan.notes.push("no writes are served now, so these nodes are restarted at the same time".into());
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
pub fn leads(view: &NodeView) -> bool {
    view.service() == Service::As(Mode::Leader)
}

fn lead(seen: &Observation, views: &[NodeView], due: Set, plan: &mut Plan) {
    let names = seen.names(views, due);
    let concerned = views.iter().filter(|view| leads(view) || names.contains(&view.node.name));
    if let Some(finding) = crate::planner::releases::first_release(concerned) {
        return plan.refusals.push(Refusal::new(exit::PREFLIGHT, finding));
    }
    for leader in views.iter().filter(|view| leads(view)) {
        if let Ok(facts) = &leader.facts
            && let Some(finding) = without_control_socket(facts)
        {
            let finding = finding.prefixed(&format!("{} leads, and ", leader.node.name));
            return plan.refusals.push(Refusal::new(exit::FAILED, finding));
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
    plan.refusals.push(Refusal::new(exit::QUORUM, finding));
}

/// A server that zkctl did not start may use the node's database.
fn foreign(view: &NodeView) -> Option<Finding> {
    let facts = view.facts.as_ref().ok().filter(|facts| facts.process.is_none())?;
    let port = facts.taken_ports.first()?.port;
    let what = format!(
        "port {port} is in use by a process that zkctl did not start. That \
         process may be using the node's data"
    );
    Some(Finding::error(what, "stop it first").on(&view.node.name))
}

/// Plans a restore of the nodes that `wanted` starts. An unreachable host is skipped if the others form a quorum: its server syncs
/// from them when it returns.
pub(crate) fn restore(wanted: &Control, backup: &Arc<Backup>, views: &[NodeView]) -> Plan {
    let (known, outside): (Vec<&NodeView>, Vec<&NodeView>) = views.iter().partition(|view| view.in_inventory);
    let mut plan = Plan::default();
    let stranger = |view: &&NodeView| {
        let what = "it is a member of the ensemble but is not in the inventory".to_owned();
        Finding::error(
            what,
            advice!("run `{}` first to remove the server from the ensemble", zkctl!("deploy")),
        )
        .on(&view.node.name)
    };
    let strangers = outside.iter().filter(|view| view.is_running()).map(stranger);
    let obstacles = known.iter().filter_map(|view| not_as_deployed(wanted, view).or_else(|| foreign(view)));
    let obstacles = obstacles.chain(strangers).chain(known.iter().copied().filter_map(unreadable));
    plan.refusals.extend(super::refusals(obstacles, exit::PREFLIGHT));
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
        plan.refusals.push(Refusal::new(exit::QUORUM, finding));
    }
    if !plan.refusals.is_empty() {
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
    let leaving = views.iter().filter(|view| view.node.name == name);
    let refusals = identity::refusals(Intent::Stop, leaving);
    let mut plan = Plan { refusals, ..Plan::default() };
    if !plan.refusals.is_empty() {
        return plan;
    }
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
        plan.refusals.push(Refusal::new(exit::QUORUM, finding));
    }
    let writes = model.stop(server);
    let step = |action| Step::new(action, vec![name.to_owned()]);
    if view.host.agent.is_none() {
        plan.steps.push(step(Action::Upload));
    }
    plan.steps.push(Step { writes, ..step(Action::Retire) });
    plan
}
