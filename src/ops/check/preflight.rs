//! The findings of `check` before a deploy: those that would make its plan fail refuse it, and the other errors are warnings.
//!
//! So a fault on a host that the plan leaves alone, or a closed port that no starting server needs, keeps no operator from
//! changing an ensemble.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::run::ask_all;
use super::{Blocks, Finding, Findings, Severity, of_hosts};
use crate::facts::NodeView;
use crate::inventory::{Ensemble, Node};
use crate::job::Job;
use crate::plan::converge::Goal;
use crate::plan::{Action, Obstacle, Plan};
use zkctl_proto::config::Role;

/// Asks the hosts, warns, and returns why the plan would fail. Nothing is concluded about a host that does not answer.
pub(crate) async fn preflight(
    job: &Job<'_>,
    goal: &Goal,
    views: &[NodeView],
    plan: &Plan,
    new_users: &[Node],
) -> Vec<Obstacle> {
    // The scripts are for Linux.
    if !cfg!(target_os = "linux") && job.ensemble.connection == crate::inventory::Connection::Local {
        return Vec::new();
    }
    let mut reachable = Ensemble::clone(&job.ensemble);
    reachable.nodes.retain(|node| views.iter().any(|view| view.node.name == node.name && view.facts.is_ok()));
    let (reachable, needs) = (Arc::new(reachable), Needs::of(&job.ensemble, views, plan));
    let look = async || {
        let (mut hosts, mut conditions) = ask_all(&job.fleet, &reachable, false).await;
        hosts.retain(|host| host.report.is_ok());
        conditions.new_users = new_users.to_vec();
        let mut out = Findings { goal, all: Vec::new(), blocked: Vec::new() };
        of_hosts(&mut out, views, &hosts, &conditions);
        needs.sort(out)
    };
    let (mut fatal, mut others) = look().await;
    if !fatal.is_empty() {
        // On a busy host a lookup or a connection can time out once.
        let earlier = fatal;
        (fatal, others) = look().await;
        fatal.retain(|finding| earlier.iter().any(|known| known.nodes == finding.nodes));
    }
    for Finding { nodes, what, fix, .. } in others {
        job.context.warning(format!("{}: {what}; {fix}", nodes.join(", ")));
    }
    let obstacles = |Finding { nodes, what, fix, .. }| {
        nodes.into_iter().map(move |node: String| Obstacle::new(&node, what.clone(), &fix))
    };
    fatal.into_iter().flat_map(obstacles).collect()
}

/// What a plan needs in order to succeed.
pub(super) struct Needs<'a> {
    written: BTreeSet<&'a str>,
    started: Vec<&'a Node>,
    /// The servers that a starting one may have to follow. Empty if that is unknown: after a loss of quorum, no attempt at
    /// recovery is refused.
    leaders: Vec<&'a Node>,
}

impl<'a> Needs<'a> {
    pub(super) fn of(ensemble: &'a Ensemble, views: &[NodeView], plan: &'a Plan) -> Needs<'a> {
        let nodes_of = |actions: &[Action]| -> BTreeSet<&'a str> {
            let steps = plan.steps.iter().filter(|step| actions.contains(&step.action));
            steps.flat_map(|step| step.nodes.iter().map(String::as_str)).collect()
        };
        let started = nodes_of(&[Action::Start, Action::Restart]);
        let mut leaders: Vec<&Node> = ensemble.voters().collect();
        if plan.initialize {
            // Among equal databases, the highest id of the first majority wins.
            leaders.sort_by_key(|node| node.sid);
            leaders.drain(..leaders.len() / 2);
        } else {
            leaders
                .retain(|node| views.iter().any(|view| view.node.name == node.name && view.says_it_leads()));
        }
        Needs {
            written: nodes_of(&[Action::Upload, Action::Configure, Action::Start, Action::Restart]),
            started: started.into_iter().filter_map(|name| ensemble.node(name)).collect(),
            leaders,
        }
    }

    /// Splits the errors into those that make the plan fail, and the others.
    pub(super) fn sort(&self, found: Findings<'_>) -> (Vec<Finding>, Vec<Finding>) {
        let (mut fatal, mut others) = (Vec::new(), Vec::new());
        for (at, finding) in found.all.into_iter().enumerate().filter(|(_, f)| f.severity == Severity::Error)
        {
            let is_fatal = found.blocked.iter().any(|(of, blocks)| *of == at && self.includes(blocks));
            if is_fatal { &mut fatal } else { &mut others }.push(finding);
        }
        (fatal, others)
    }

    fn includes(&self, blocks: &Blocks) -> bool {
        let (from, to, port) = match blocks {
            Blocks::Files(name) => return self.written.contains(name.as_str()),
            Blocks::Start(name) => return self.started.iter().any(|node| node.name == *name),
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
