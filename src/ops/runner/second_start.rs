//! The checks that keep a plan from starting a second ensemble while ssh cannot reach the first.

use std::sync::Arc;

use tokio::task::JoinSet;

use super::job::{Job, last_recovery};
use crate::base::failure::exit;
use crate::base::finding::Verdict;
use crate::hosts::agent::protocol::Answer;
use crate::hosts::facts::{ANSWER, NodeView};
use crate::planner::separate_quorums::{idle_quorum, serving_without_its_voters};
use crate::planner::{Plan, Step};

/// A recovery needs none of these checks, because it probes the servers that it declares lost.
pub(crate) async fn check(job: &Job<'_>, plan: &Plan, views: &[NodeView]) -> Verdict {
    if plan.may_lose_writes || !plan.steps.iter().any(Step::starts) {
        return Verdict::default();
    }
    let mut finding = last_recovery::finding(job, plan, views);
    if finding.is_none() && idle_quorum(views).is_some() {
        finding = serving_without_its_voters(&with_client_ports(job, views).await);
    }
    Verdict::refusing(exit::PREFLIGHT, finding)
}

/// The facts, with what the unreachable nodes answer on their client ports.
async fn with_client_ports(job: &Job<'_>, views: &[NodeView]) -> Vec<NodeView> {
    let mut tasks = JoinSet::new();
    for (at, view) in views.iter().enumerate().filter(|(_, view)| view.facts.is_err()) {
        let (transport, node) = (Arc::clone(&job.context.transport), view.node.clone());
        tasks.spawn(async move { (at, transport.ask_server(&node.address, node.client_port, ANSWER).await) });
    }
    let mut views = views.to_vec();
    for (at, answer) in tasks.join_all().await {
        if let (Err(unreachable), Answer::Serving(srvr)) = (&mut views[at].facts, answer) {
            unreachable.srvr = Some(srvr);
        }
    }
    views
}
