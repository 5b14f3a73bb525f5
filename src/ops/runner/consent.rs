//! Whether the operator's consent to a plan extends to the plans that are made later, from fresh facts.

use crate::base::advice::{advice, zkctl};
use crate::base::claim::Claim;
use crate::base::failure::{Failure, exit};
use crate::planner::model::Effect;
use crate::planner::{Action, Plan, Step};
use crate::runner::event::Question;

/// Fails unless the consent to `agreed` covers the whole of `plan`, which was made under the locks.
pub(super) fn check_plan(agreed: &Plan, plan: &Plan) -> Result<(), Failure> {
    plan.verdict.result()?;
    if let Some(step) = plan.steps.iter().find(|step| !agreed.allows(step)) {
        return Err(not_agreed(agreed, step, &[]).state("nothing was changed"));
    }
    if !agreed.covers(plan) {
        return Err(changed_since());
    }
    Ok(())
}

/// Fails if the plan that was made under the locks needs a stronger confirmation than the operator has given.
pub(super) fn check_question(answered: Option<&Question>, needed: Option<&Question>) -> Result<(), Failure> {
    if Strength::of(needed) > Strength::of(answered) {
        return Err(changed_since());
    }
    Ok(())
}

/// Fails unless the consent to `agreed` covers `step`, the first step of `plan`, after the `done` steps.
pub(super) fn check_step(agreed: &Plan, plan: &Plan, step: &Step, done: &[Step]) -> Result<(), Failure> {
    let is_repeated = |earlier: &Step| earlier.nodes == step.nodes && earlier.task() == step.task();
    if step.is_final() && done.iter().any(is_repeated) {
        let what = format!("the step to {} has succeeded, but the hosts do not show its effect", step.task());
        return Err(Failure::new(exit::FAILED, what)
            .advise(advice!("`{}` shows what the hosts have", zkctl!("check"))));
    }
    let loses_writes_unasked = plan.may_lose_writes && !agreed.may_lose_writes;
    let founds_unasked = plan.initialize && !agreed.initialize;
    // An election at the wrong moment can cost an extra restart or two. Many more steps mean that a step has no effect.
    let makes_no_progress = done.len() >= agreed.steps.len() * 2 + 4;
    if !agreed.allows(step) || loses_writes_unasked || founds_unasked || makes_no_progress {
        return Err(not_agreed(agreed, step, done));
    }
    Ok(())
}

/// The kinds of confirmation, weakest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Strength {
    NotAsked,
    YesOrNo,
    /// The operator types the cluster's name, or passes `--yes`.
    Typed,
    /// The operator names the cluster, and `--yes` is not enough.
    Certain,
}

impl Strength {
    fn of(question: Option<&Question>) -> Strength {
        match question {
            None => Strength::NotAsked,
            Some(question) if question.certain => Strength::Certain,
            Some(question) if question.typed.is_some() => Strength::Typed,
            Some(_) => Strength::YesOrNo,
        }
    }
}

/// The failure when a step is not covered by the plan that the operator agreed to.
fn not_agreed(agreed: &Plan, step: &Step, done: &[Step]) -> Failure {
    let title = step.title();
    if step.writes > agreed.worst() && !matches!(step.action, Action::Stop) {
        let what = format!(
            "{title} would stop writes now, and the plan did not say so: a voter has become unavailable \
                 since the plan was made"
        );
        return Failure::new(exit::QUORUM, what).advise(advice!(
            "`{}` shows which voter is unavailable; bring that voter back, then run the command again",
            zkctl!("status")
        ));
    }
    if step.writes == Effect::Stuck {
        let what = format!(
            "the step to {} would leave a server without a leader, because the member lists differ",
            step.task()
        );
        return Failure::new(exit::FAILED, what)
            .advise(advice!("`{}` shows the servers that disagree", zkctl!("status")));
    }
    let what = match done {
        [] => Claim::HostsHaveChanged
            .worded(format!("something changed on the hosts since the plan was made: there is now a step to {title}")),
        _ => Claim::PlanIsIncomplete.worded(format!(
            "the steps so far have had another effect than was planned, or something changed on the hosts: there is now a step to {title}"
        )),
    };
    Failure::new(exit::FAILED, what).next("run the command again to see the new plan")
}

/// The failure when the facts gathered under the locks lead to another plan than was agreed to.
pub(crate) fn changed_since() -> Failure {
    let what = Claim::HostsHaveChanged
        .worded("something changed on the hosts since the plan was made; nothing was done");
    Failure::new(exit::FAILED, what).next("run the command again to see the new plan")
}
