//! Turns facts and a goal into steps. Pure: nothing here reaches a host.
//!
//! Planning again after a step yields the rest of the plan, unless something else has changed.

mod admission;
pub(crate) mod causes;
pub mod connections;
pub mod control;
pub(crate) mod converge;
pub(crate) mod destroy;
mod differences;
pub(crate) mod divergence;
pub(crate) mod fitness;
pub(crate) mod goal;
pub(crate) mod jaas_file;
pub(crate) mod listening;
pub mod membership;
pub mod model;
pub(crate) mod new_defaults;
mod notes;
mod observation;
pub(crate) mod preparation;
pub mod protections;
mod reconfig_obstacles;
pub(crate) mod releases;
pub mod render;
pub(crate) mod rolling_exec;
pub(crate) mod secret;
pub(crate) mod secret_stage;
pub(crate) mod secret_values;
pub(crate) mod service_user;
pub mod status;
pub(crate) mod step;
mod zoo_cfg_edit;

#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeSet;

use serde::Serialize;

pub use differences::{FileChange, Need, NodePlan};
use model::{Effect, bit};
use observation::Observation;
use step::voters;
pub(crate) use step::{Action, Step};

use crate::base::finding::{Finding, Verdict};
use crate::hosts::facts::NodeView;
use crate::identity::{DeployRequest, databases};
use zkctl_proto::config::MemberList;

/// What will be done, why, and what it does to the ensemble.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Plan {
    /// What differs, by node; empty for commands that change no files.
    pub nodes: Vec<NodePlan>,
    pub steps: Vec<Step>,
    /// What the operator should know before agreeing.
    pub notes: Vec<String>,
    /// Changes that cannot be made now, each with the reason.
    pub later: Vec<String>,
    /// What refuses the plan, and the warnings about it.
    #[serde(rename = "refusals")]
    pub verdict: Verdict,
    /// Why there are no steps: with the databases that are left, no leader can be elected.
    #[serde(skip)]
    pub(crate) dead_end: Option<Finding>,
    /// Whether this is the first start of a new ensemble.
    pub(crate) initialize: bool,
    /// Whether acknowledged writes may be lost, because the quorum is permanently lost.
    pub(crate) may_lose_writes: bool,
    /// Client connections to the old servers that a move stops. These clients may know no other addresses.
    #[serde(skip)]
    pub(crate) stranded_clients: u64,
    /// Whether the servers start with new addresses in their member lists, which no reconfig has committed.
    #[serde(skip)]
    pub(crate) readdresses: bool,
    /// Whether no server leads before the first step.
    #[serde(skip)]
    pub(crate) leaderless: bool,
}

impl Plan {
    /// A plan without steps.
    pub(crate) fn refused(verdict: Verdict) -> Plan {
        Plan { verdict, ..Plan::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Whether the goal is reached: the plan has no steps, no refusals, and nothing postponed.
    pub fn has_nothing_to_do(&self) -> bool {
        self.is_empty() && !self.verdict.refuses() && self.later.is_empty()
    }

    /// The worst effect of any step on writes.
    pub(crate) fn worst(&self) -> Effect {
        self.steps.iter().map(|step| step.writes).max().unwrap_or_default()
    }

    /// The nodes that have a step.
    pub(crate) fn touched(&self) -> BTreeSet<&str> {
        self.steps.iter().flat_map(|step| step.nodes.iter().map(String::as_str)).collect()
    }

    /// Whether a later plan contains nothing that this one lacks. Nodes may have converged meanwhile, since hosts complete the
    /// step of an interrupted run.
    pub(crate) fn covers(&self, later: &Plan) -> bool {
        let is_known = |(then, now): (&NodePlan, &NodePlan)| {
            // An earlier release's agent takes each attempt of a crash loop for a running server.
            let starts = |plan: &NodePlan| matches!(plan.need, Need::Start | Need::Restart);
            let starts_alike =
                starts(now) && starts(then) && (&now.files, &now.release) == (&then.files, &then.release);
            now == then || (now.node == then.node && (now.need == Need::Nothing || starts_alike))
        };
        later.nodes.len() == self.nodes.len() && self.nodes.iter().zip(&later.nodes).all(is_known)
    }

    /// Whether consent to this plan covers a step of a later one. The leader may have changed, and with it the order of
    /// restarts.
    pub(crate) fn allows(&self, step: &Step) -> bool {
        let touched = self.touched();
        let known = step.nodes.iter().all(|node| touched.contains(node.as_str()));
        let names_all = |planned: &Step| step.nodes.iter().all(|node| planned.nodes.contains(node));
        let covers = |planned: &Step| {
            planned.action.covers(&step.action) && (!step.changes_databases() || names_all(planned))
        };
        let is_planned = self.steps.iter().any(covers);
        // Any restart can cause an election, if the server has become leader meanwhile. Consent to a gap covers any length.
        let agreed = if self.worst() >= Effect::Gap { Effect::LongGap } else { Effect::Election };
        known && is_planned && step.writes <= agreed
    }
}

/// Whether these servers can reconfig.
fn change_live(views: &[NodeView]) -> bool {
    Observation::of(views).change.live
}

/// The first of these nodes on each host: a host needs one upload only.
fn first_on_each_host<'a>(views: impl IntoIterator<Item = &'a NodeView>) -> Vec<String> {
    let mut hosts = Vec::new();
    let mut out = Vec::new();
    for view in views {
        let host = (&view.node.host, &view.node.ssh, view.node.paths.base());
        if !hosts.contains(&host) {
            hosts.push(host);
            out.push(view.node.name.clone());
        }
    }
    out
}

/// How many voters there are, what a quorum is, and how many may fail.
pub fn arithmetic(list: &MemberList) -> String {
    let observers = list.observers().count();
    let failures = match list.tolerated_failures() {
        0 => "no failure is tolerated".to_owned(),
        1 => "1 failure is tolerated".to_owned(),
        n => format!("{n} failures are tolerated"),
    };
    let observing = match observers {
        0 => String::new(),
        1 => " and 1 observer".to_owned(),
        n => format!(" and {n} observers"),
    };
    let quorum = match &list.groups {
        None => format!("a majority is {}", list.majority()),
        Some(groups) => {
            let line = groups.to_string().trim_end().replace('\n', ", ");
            format!("a quorum needs a majority of the weight in a majority of the groups ({line})")
        }
    };
    format!("{}{observing}: {quorum}, {failures}", voters(list.voters().count()))
}

/// The finding if the voters can elect no leader, because too few of them have a database.
pub(crate) fn shortage_of_databases(views: &[NodeView]) -> Option<Finding> {
    databases::shortage(&Observation::of(views).list_in_force(), views, &DeployRequest::default())
}

/// The finding if the running servers can elect no leader, because their databases are copies that wait for stopped voters.
pub(crate) fn waiting_copies(views: &[NodeView]) -> Option<Finding> {
    databases::waiting_copies(&Observation::of(views).list_in_force(), views)
}

/// A message if more than one server reports that it leads.
pub(crate) fn several_leaders(views: &[NodeView]) -> Option<String> {
    // A node without a server may have the client port of another node's.
    let is_echo = |view: &NodeView| {
        let has_its_port = |other: &NodeView| {
            (&other.node.host, other.node.client_port) == (&view.node.host, view.node.client_port)
        };
        !view.is_running() && views.iter().any(|other| other.is_running() && has_its_port(other))
    };
    let leaders = views.iter().filter(|view| view.says_it_leads() && !is_echo(view));
    let leaders: Vec<&str> = leaders.map(|view| view.node.name.as_str()).collect();
    (leaders.len() > 1).then(|| format!("{} each say that they lead", leaders.join(" and ")))
}

/// Two servers that could each have a majority by their own lists.
pub(crate) fn split(views: &[NodeView]) -> Option<(String, String)> {
    let seen = Observation::of(views);
    let (a, b) = seen.change.model.split()?;
    let name = |i: usize| seen.names(views, bit(i)).remove(0);
    Some((name(a), name(b)))
}
