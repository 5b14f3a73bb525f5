//! The stage before consent: makes the plan for the first facts, and collects everything that refuses it. `zkctl check` runs the
//! same stage.

use super::job::Job;
use super::other_users::{self, Extent};
use super::restartable;
use crate::base::failure::{Failure, exit};
use crate::base::finding::Verdict;
use crate::hosts::facts::NodeView;
use crate::identity::Intent;
use crate::planner::Plan;
use crate::rules::{self, Depth, Ruling, Situation};

/// The situation's plan. Its verdict has the findings of the rules, of the planner, of the command's `own_checks`, and of the checks
/// that all commands share. The first refusal in that order gives the command its exit code.
pub(crate) async fn checked_plan(
    job: &Job<'_>,
    situation: Situation<'_>,
    extent: Extent,
    own_checks: impl AsyncFnOnce(&Plan) -> Verdict,
) -> Result<Ruling, Failure> {
    let views = situation.gathered;
    let occupied = occupied_subjects(&situation);
    if occupied.refuses() && extent == Extent::Plan {
        return Ok(Ruling { plan: Plan::refused(occupied), has_cause: true, postponed: Vec::new() });
    }
    let mut ruling = rules::apply(situation, Depth::Probes).await?;
    let plan = &mut ruling.plan;
    let mut verdict = if ruling.has_cause { Verdict::default() } else { own_checks(plan).await };
    verdict.append(restartable::check(job, plan, views).await);
    verdict.append(other_users::check(job, plan, views, extent).await);
    plan.verdict.append(verdict);
    Ok(ruling)
}

/// Refuses the nodes in whose place an untrusted user has records or a server. One such host does not keep a command from the
/// others, unless the command would found the ensemble.
fn occupied_subjects(situation: &Situation<'_>) -> Verdict {
    let is_founding =
        situation.intent == Intent::Deploy && !situation.gathered.iter().any(NodeView::is_deployed);
    let is_fatal = is_founding || situation.subjects().all(|view| view.facts.is_err());
    Verdict::refusing(exit::PREFLIGHT, other_users::occupied(situation.subjects().filter(|_| is_fatal)))
}
