//! The checks of a deploy's hosts, for `check`, `--dry-run` and the run itself. The findings that would make its plan fail refuse it, and
//! the others are warnings.
//!
//! So a fault on a host that the plan leaves alone, or a closed port that no starting server needs, keeps no operator from
//! changing an ensemble.

use std::collections::BTreeSet;
use std::slice;
use std::sync::Arc;

use super::run::ask_all;
use super::{Blocks, CheckedHost, Findings, Trouble, of_hosts};
use crate::base::failure::exit;
use crate::base::finding::{Finding, Verdict};
use crate::features::check::other_engine;
use crate::hosts::facts::host_report::{HostReport, inspect, read};
use crate::hosts::facts::{NodeView, live_members, named_files};
use crate::inventory::{Connection, Ensemble, Node};
use crate::planner::converge::obstacles;
use crate::planner::goal::Goal;
use crate::planner::preparation::prepare;
use crate::planner::{Plan, Step, service_user};
use crate::runner::job::Job;
use zkctl_proto::config::Role;

/// A deploy that is to be checked.
pub(crate) struct Preflight<'a> {
    pub(crate) job: &'a Job<'a>,
    pub(crate) goal: &'a Goal,
    /// For `zkctl check`: says why hosts cannot be asked, and times each disk by writing a file, which nothing else may do before
    /// consent.
    pub(crate) is_check: bool,
}

impl Preflight<'_> {
    pub(crate) async fn verdict(&self, plan: &Plan, views: &[NodeView]) -> Verdict {
        let Preflight { job, goal, .. } = *self;
        let new_users = service_user::to_create(views);
        let views = &service_user::as_if_created(views);
        let (mut hosts, mut conditions, mut unknown) = self.ask(views).await;
        conditions.new_users.clone_from(&new_users);
        let mut verdict = Verdict::default();
        verdict.warn(obstacles(goal, &prepare(goal, views).views));

        let touched = plan.touched();
        let is_touched = |finding: &Finding| finding.nodes.iter().any(|node| touched.contains(node.as_str()));
        for finding in self.of_files(views).await {
            let is_needed = is_touched(&finding);
            verdict.weigh(finding, is_needed);
        }

        let needs = Needs::of(&job.ensemble, views, plan);
        let sort = |hosts: &[CheckedHost], conditions: &_| {
            let mut out = Findings::new(goal);
            of_hosts(&mut out, views, hosts, conditions);
            needs.sort(out)
        };
        let (mut fatal, mut others) = sort(&hosts, &conditions);
        if !(fatal.is_empty() && unknown.is_empty()) && !self.is_check {
            // On a busy host a lookup or a connection can time out once.
            let earlier = fatal;
            (hosts, conditions, unknown) = self.ask(views).await;
            conditions.new_users = new_users;
            (fatal, others) = sort(&hosts, &conditions);
            fatal.retain(|finding| earlier.iter().any(|known| known.nodes == finding.nodes));
        }
        verdict.refuse(exit::PREFLIGHT, fatal);
        verdict.warn(others);
        for finding in unknown {
            let is_needed = finding.nodes.iter().any(|node| needs.restarts(node, views));
            verdict.weigh(finding, is_needed);
        }
        verdict
    }

    /// The problems with files that the settings name, and with a change of engine.
    async fn of_files(&self, views: &[NodeView]) -> Vec<Finding> {
        let Preflight { job, goal, .. } = *self;
        let mut found =
            named_files::look(&job.fleet, &job.ensemble, &reachable(&job.ensemble, views).nodes).await;
        found.extend(other_engine::prove(job, &goal.renderer, views, &found).await);
        found
    }

    /// Runs the scripts of the checks. For a deploy, a host that has given its facts and fails to run them gets a finding in place
    /// of a report. The plan names the hosts without facts.
    async fn ask(&self, views: &[NodeView]) -> (Vec<CheckedHost>, super::Conditions, Vec<Finding>) {
        let Job { fleet, ensemble, .. } = self.job;
        if self.is_check {
            let (hosts, conditions) = ask_all(fleet, &Arc::new(with_users(ensemble, views)), true).await;
            return (hosts, conditions, Vec::new());
        }
        // The scripts are for Linux.
        if !cfg!(target_os = "linux") && ensemble.connection == Connection::Local {
            return Default::default();
        }
        let (mut hosts, conditions) = ask_all(fleet, &Arc::new(reachable(ensemble, views)), false).await;
        let unknown = |host: &CheckedHost| {
            let (Trouble::Unreachable(why) | Trouble::Slow(why) | Trouble::NoCommands(why)) =
                host.report.as_ref().err()?;
            let finding =
                Finding::unknown("whether its disks, ports and addresses let its server start", why);
            Some(Finding { nodes: host.names(), ..finding })
        };
        let unknown = hosts.iter().filter_map(unknown).collect();
        hosts.retain(|host| host.report.is_ok());
        (hosts, conditions, unknown)
    }
}

/// The ensemble with the users that its servers have or get.
fn with_users(ensemble: &Ensemble, views: &[NodeView]) -> Ensemble {
    let mut ensemble = ensemble.clone();
    for node in &mut ensemble.nodes {
        if let Some(view) = views.iter().find(|view| view.in_inventory && view.node.name == node.name) {
            node.service.user.clone_from(&view.node.service.user);
        }
    }
    ensemble
}

/// As `with_users`, without the nodes whose facts are unknown.
fn reachable(ensemble: &Ensemble, views: &[NodeView]) -> Ensemble {
    let mut reachable = with_users(ensemble, views);
    reachable.nodes.retain(|node| views.iter().any(|view| view.node.name == node.name && view.facts.is_ok()));
    reachable
}

/// Names the process on each taken port, which the facts of a host without an agent do not.
pub(crate) async fn name_port_holders(job: &Job<'_>, views: &mut [NodeView]) {
    for NodeView { node, facts, .. } in views.iter_mut().filter(|view| view.in_inventory) {
        let Ok(facts) = facts else { continue };
        if facts.taken_ports.iter().all(|taken| taken.by.is_some()) {
            continue;
        }
        let output = job.fleet.run(&job.ensemble, node, inspect(slice::from_ref(node), false)).await;
        let mut report = HostReport::default();
        read(&mut report, &String::from_utf8_lossy(&output.map(|output| output.stdout).unwrap_or_default()));
        for taken in &mut facts.taken_ports {
            let listener = report.listeners.iter().find(|listener| listener.port == taken.port);
            taken.by = taken.by.take().or_else(|| listener?.by.clone());
        }
    }
}

/// What a plan needs in order to succeed.
pub(super) struct Needs<'a> {
    written: BTreeSet<&'a str>,
    started: Vec<&'a Node>,
    /// The members that get a new address while they run.
    readdressed: Vec<&'a Node>,
    /// The servers that a starting one may have to follow. Empty if that is unknown: after a loss of quorum, no attempt at
    /// recovery is refused.
    leaders: Vec<&'a Node>,
}

impl<'a> Needs<'a> {
    pub(super) fn of(ensemble: &'a Ensemble, views: &[NodeView], plan: &'a Plan) -> Needs<'a> {
        let nodes_of = |is_wanted: fn(&Step) -> bool| -> BTreeSet<&'a str> {
            let steps = plan.steps.iter().filter(|step| is_wanted(step));
            steps.flat_map(|step| step.nodes.iter().map(String::as_str)).collect()
        };
        let started = nodes_of(Step::starts);
        let mut leaders: Vec<&Node> = ensemble.voters().collect();
        if plan.initialize {
            // Among equal databases, the highest id of the first majority wins.
            leaders.sort_by_key(|node| node.sid);
            leaders.drain(..leaders.len() / 2);
        } else {
            leaders
                .retain(|node| views.iter().any(|view| view.node.name == node.name && view.says_it_leads()));
        }
        let live =
            live_members(views).filter(|_| plan.steps.iter().any(Step::reconfigures)).unwrap_or_default();
        let has_new_address =
            |node: &&Node| live.get(node.sid).is_some_and(|member| member.address().host != node.address);
        Needs {
            readdressed: ensemble.nodes.iter().filter(has_new_address).collect(),
            written: nodes_of(|step| step.uploads() || step.update().is_some()),
            started: started.into_iter().filter_map(|name| ensemble.node(name)).collect(),
            leaders,
        }
    }

    /// Whether the plan stops this node's server, and counts on starting it again.
    fn restarts(&self, name: &str, views: &[NodeView]) -> bool {
        self.started.iter().any(|node| node.name == name)
            && views.iter().any(|view| view.node.name == name && view.is_running())
    }

    /// Splits the findings into those that make the plan fail, and the others.
    pub(super) fn sort(&self, found: Findings<'_>) -> (Vec<Finding>, Vec<Finding>) {
        let (mut fatal, mut others) = (Vec::new(), Vec::new());
        for (at, finding) in found.all.into_findings().enumerate() {
            let is_fatal = found.blocked.iter().any(|(of, blocks)| *of == at && self.includes(blocks));
            if is_fatal { &mut fatal } else { &mut others }.push(finding);
        }
        (fatal, others)
    }

    fn includes(&self, blocks: &Blocks) -> bool {
        let (from, to, port) = match blocks {
            Blocks::Files(name) => return self.written.contains(name.as_str()),
            Blocks::Start(name) => return self.started.iter().any(|node| node.name == *name),
            Blocks::Listen(name) => {
                return self.started.iter().chain(&self.readdressed).any(|node| node.name == *name);
            }
            Blocks::Link { from, to, port } => (from, to, port),
        };
        let is = |source: &Node, target: &Node, wanted: u16| {
            source.name == *from && target.name == *to && port.is_none_or(|port| port == wanted)
        };
        let joins_by_it = |node: &Node, leader: &Node| {
            // Of two election connections, only the one from the higher id is kept.
            let (low, high) = if node.sid < leader.sid { (node, leader) } else { (leader, node) };
            is(node, leader, leader.quorum_port) || is(high, low, low.election_port)
        };
        let needs_leader =
            |node: &&&Node| node.role != Role::Observer || !node.config.contains_key("observerMasterPort");
        self.started
            .iter()
            .filter(needs_leader)
            .any(|node| self.leaders.iter().any(|leader| joins_by_it(node, leader)))
    }
}
