//! The plan of `exec --rolling`: a rolling restart that goes host by host, and runs a command while the host's servers are stopped.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::control::{self, Control};
use super::model::{Model, Set, bit, each};
use super::step::{HostCommand, Update};
use super::{Action, Observation, Plan, Step};
use crate::base::advice::{advice, zkctl};
use crate::base::failure::exit;
use crate::base::finding::{Finding, Verdict};
use crate::hosts::facts::boot::{Boots, Phase};
use crate::hosts::facts::{NodeView, acknowledges_writes};
use crate::hosts::transport::Target;
use crate::inventory::Ensemble;

/// For the messages about a host that has gone down, or is about to, under a command without `--reboot`.
pub(crate) const REBOOT_HINT: &str = "a command that reboots its host needs --reboot";

/// A command for some hosts, and how far it has got. The facts do not show where it has run.
pub(crate) struct RollingExec {
    pub(crate) command: Arc<HostCommand>,
    /// The restart of the nodes that are not done: those of `waiting` and of `stopped`.
    pub(crate) restart: Control,
    /// The nodes on whose hosts the command has not succeeded yet.
    pub(crate) waiting: BTreeSet<String>,
    /// The nodes that this run may have stopped, and has not started again. They are on one host.
    pub(crate) stopped: BTreeSet<String>,
}

/// The nodes of one host. The inventory may name a host in several ways.
pub(crate) struct HostNodes<'a> {
    /// Not empty. It includes members that the inventory lacks, since they go down with the host.
    views: Vec<&'a NodeView>,
}

impl<'a> HostNodes<'a> {
    /// The hosts that have one of the `chosen` nodes.
    pub(crate) fn of(
        chosen: &BTreeSet<String>,
        ensemble: &Ensemble,
        views: &'a [NodeView],
        boots: &Boots,
    ) -> Vec<HostNodes<'a>> {
        let boot = |view: &NodeView| boots.get(&view.node.name)?.as_ref().ok();
        let share_host = |a: &NodeView, b: &NodeView| {
            Target::of(ensemble, &a.node) == Target::of(ensemble, &b.node)
                || boot(a).zip(boot(b)).is_some_and(|(a, b)| a.is_same_host(b))
        };
        let mut hosts: Vec<HostNodes<'a>> = Vec::new();
        for view in views {
            match hosts.iter_mut().find(|host| share_host(host.views[0], view)) {
                Some(host) => host.views.push(view),
                None => hosts.push(HostNodes { views: vec![view] }),
            }
        }
        hosts.retain(|host| host.has_any(chosen));
        hosts
    }

    /// The nodes that zkctl stops and starts.
    pub(crate) fn listed(&self) -> impl Iterator<Item = &'a NodeView> {
        self.views.iter().copied().filter(|view| view.in_inventory)
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.listed().map(|view| view.node.name.clone()).collect()
    }

    fn has_any(&self, nodes: &BTreeSet<String>) -> bool {
        self.listed().any(|view| nodes.contains(&view.node.name))
    }

    fn servers(&self, seen: &Observation) -> Set {
        seen.set_of(self.views.iter().copied())
    }
}

/// The steps that are left, or a refusal unless every host can be taken down while writes go on.
pub(crate) fn plan(wanted: &RollingExec, views: &[NodeView], boots: &Boots) -> Plan {
    let mut plan = control::prepared(&wanted.restart, views, |views| host_by_host(wanted, views, boots));
    // A host that is unreachable or going down explains a missing quorum, so only that host is named.
    let unready = unready_hosts(wanted, views, boots);
    if unready.refuses() {
        plan.verdict = unready;
    }
    plan
}

/// Refuses a host that cannot run the command. A pending shutdown refuses on any host: it could take a second voter away.
fn unready_hosts(wanted: &RollingExec, views: &[NodeView], boots: &Boots) -> Verdict {
    let mut verdict = Verdict::default();
    for view in views {
        let name = &view.node.name;
        let is_chosen = wanted.restart.nodes.contains(name);
        let may_have_rebooted = wanted.stopped.contains(name) && !wanted.command.reboots;
        let hint = if may_have_rebooted { format!(" ({REBOOT_HINT})") } else { String::new() };
        let mut refuse = |code: u8, what: String, fix: &str| {
            verdict.refuse(code, [Finding::error(what + &hint, fix).on(name)]);
        };
        match (&view.facts, boots.get(name)) {
            (Err(why), _) if is_chosen => {
                refuse(exit::PARTIAL, why.to_string(), "bring that host back, or name only the other nodes");
            }
            (_, Some(Err(why))) => {
                let what = format!("cannot tell whether a shutdown of its host is pending: {why}");
                refuse(exit::PARTIAL, what, "");
            }
            (_, Some(Ok(boot))) if boot.phase == Phase::ShutdownPending => {
                let fix = "wait until the host has rebooted, or cancel a scheduled shutdown there with `shutdown -c`";
                refuse(exit::PREFLIGHT, "a shutdown of its host is pending".into(), fix);
            }
            (_, Some(Ok(boot))) if boot.id.is_none() && is_chosen && wanted.command.reboots => {
                let what = "its host has no boot id, so zkctl could not tell when it has rebooted";
                refuse(exit::PREFLIGHT, what.into(), "");
            }
            _ => {}
        }
    }
    verdict
}

fn host_by_host(wanted: &RollingExec, views: &[NodeView], boots: &Boots) -> Plan {
    let mut plan = Plan::default();
    let mut hosts = HostNodes::of(&wanted.restart.nodes, &wanted.restart.ensemble, views, boots);
    if !hosts.is_empty() && !acknowledges_writes(views) {
        let what = "no write is acknowledged, so no host can be taken down safely";
        let finding = Finding::error(what, advice!("`{}` shows each server's state", zkctl!("status")));
        return Plan::refused(Verdict::refusing(exit::QUORUM, [finding]));
    }

    let seen = Observation::of(views);
    let mut model = seen.change.model.clone();
    while let Some(host) = take_next(&mut hosts, wanted, &seen, &model) {
        let servers = host.servers(&seen);
        if let Some((up, needed)) = model.missing_without(servers) {
            let what =
                control::writes_stop(&seen.names(views, servers), up, needed) + &control::unasked(views);
            return Plan::refused(Verdict::refusing(exit::QUORUM, [without_quorum(what, &model, servers)]));
        }
        if host.has_any(&wanted.waiting) {
            let running = seen.set_of(host.listed().filter(|view| view.is_running()));
            plan.steps.extend(control::stop_steps(&seen, views, &mut model, running));
            let name = Target::of(&wanted.restart.ensemble, &host.views[0].node).name().to_owned();
            let action = Action::Exec { command: Arc::clone(&wanted.command), host: name };
            plan.steps.push(Step::new(action, host.names()));
        }
        for server in each(seen.set_of(host.listed()) & !model.serving()) {
            if let Some(list) = model.list(server).cloned() {
                model.restart(server, list);
            }
        }
        // A server that its unit has started at boot needs this step too, which waits for a write through it.
        plan.steps.push(Step { serves: true, ..Step::new(Action::Start(Update::default()), host.names()) });
    }
    control::add_upload(&wanted.restart, views, &mut plan);
    plan
}

/// The host whose servers are stopped comes first, then those with a voter that is down, and the leader's host last.
fn take_next<'a>(
    hosts: &mut Vec<HostNodes<'a>>,
    wanted: &RollingExec,
    seen: &Observation,
    model: &Model,
) -> Option<HostNodes<'a>> {
    let rank = |at: &usize| {
        let (host, servers) = (&hosts[*at], hosts[*at].servers(seen));
        let has_leader = servers & model.leader().map_or(0, bit) != 0;
        let all_voters_serve = servers & model.voting() & !model.serving() == 0;
        (!host.has_any(&wanted.stopped), has_leader, all_voters_serve)
    };
    let next = (0..hosts.len()).min_by_key(rank)?;
    Some(hosts.remove(next))
}

/// The refusal of a host without whose `servers` writes would stop.
fn without_quorum(what: String, model: &Model, servers: Set) -> Finding {
    let mut lists = each(servers).filter_map(|server| model.list(server));
    if lists.any(|list| list.is_quorum(!servers)) {
        return Finding::error(
            what,
            advice!("bring the other voters back first; `{}` shows them", zkctl!("status")),
        );
    }
    let fix = advice!(
        "the ensemble has no quorum without this host. To accept an outage, run `{}`, then the command without --rolling, and then `{}`",
        zkctl!("stop"),
        zkctl!("start")
    );
    Finding::error(what, fix)
}
