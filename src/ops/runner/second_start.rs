//! The checks that keep a plan from starting a second ensemble while ssh cannot reach the first.

use std::collections::BTreeSet;

use super::job::{Job, last_recovery};
use super::returned::second_ensemble;
use crate::base::failure::exit;
use crate::base::finding::{Finding, Severity, Verdict};
use crate::hosts::facts::NodeView;
use crate::planner::separate_quorums::{
    idle_quorum, leading_without_ssh, left_a_recovered_ensemble, serving_without_its_voters,
};
use crate::planner::{Plan, Step};
use zkctl_proto::ids::Sid;

/// The checks of every plan but a recovery, which has `against_recovery` instead.
pub(crate) async fn check(job: &Job<'_>, plan: &Plan, views: &[NodeView]) -> Verdict {
    if plan.may_lose_writes || !plan.steps.iter().any(Step::starts) {
        return Verdict::default();
    }
    let mut finding = last_recovery::finding(job, plan, views, &BTreeSet::new());
    if finding.is_none() && idle_quorum(views).is_some() {
        finding = against_new_quorum(job, views).await;
    }
    Verdict::refusing(exit::PREFLIGHT, finding)
}

/// The finding if the cluster has, or may have, a running ensemble beside the quorum that is about to start.
async fn against_new_quorum(job: &Job<'_>, views: &[NodeView]) -> Option<Finding> {
    if let Some(finding) = left_a_recovered_ensemble(&job.ensemble.name, views) {
        return Some(finding);
    }
    let (asked, returned) = tokio::join!(
        job.with_client_ports(views),
        second_ensemble(job.context, &job.fleet, &job.ensemble, views),
    );
    serving_without_its_voters(&asked).or(returned.filter(|finding| finding.severity == Severity::Error))
}

/// The finding if an earlier recovery may have left an ensemble of other servers than those that this one declares `gone`.
pub(crate) async fn against_recovery(
    job: &Job<'_>,
    plan: &Plan,
    views: &[NodeView],
    gone: &BTreeSet<Sid>,
) -> Option<Finding> {
    let recorded = last_recovery::finding(job, plan, views, gone);
    match recorded.or_else(|| left_a_recovered_ensemble(&job.ensemble.name, views)) {
        None => leading_without_ssh(&job.with_client_ports(views).await),
        found => found,
    }
}
