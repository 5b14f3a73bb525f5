//! The one runner of every command that changes an ensemble. A command cannot skip a stage, since only the runner takes locks
//! and makes an executor.
//!
//! ```text
//! facts ─► checks ─► plan ─► consent ─► lock ─► facts ─► plan ─► step ─┬─► final check ─► audit
//!                                                 ▲────────────────────┘
//! ```

pub mod audit;
mod bystanders;
mod callbacks;
mod checks;
mod consent;
mod engine_change;
pub mod event;
pub(crate) mod executor;
mod final_check;
pub(crate) mod job;
mod lock;
mod operation;
pub(crate) mod other_users;
pub(crate) mod restartable;
mod steps;

pub(crate) use checks::checked_plan;
pub(crate) use consent::changed_since;
pub(crate) use final_check::{runs, serves};
pub(crate) use operation::{Facts, Operation, reachable_nodes};
pub(crate) use steps::{execute, plan};

use std::sync::Arc;

use self::other_users::Extent;
use self::steps::Completion;
use crate::base::failure::{Failure, exit};
use crate::identity::Intent;
use crate::planner::Plan;
use crate::planner::causes::add_danger;
use crate::planner::status::status;
use crate::rules::Ruling;
use crate::runner::event::{Event, Question};
use crate::runner::executor::Executor;
use crate::runner::job::{Job, Outcome, confirm, program};

/// Runs the operation that `goal` makes from the first facts, and ends the job. `command` names it to other operators.
pub(crate) async fn run<O: Operation>(
    job: &Job<'_>,
    command: &str,
    dry_run: bool,
    goal: impl FnOnce(&O::Facts) -> Result<O, Failure>,
) -> Result<Outcome, Failure> {
    let outcome = stages(job, command, dry_run, goal).await;
    let failure = match &outcome {
        Ok(outcome) => left_over(&outcome.plan),
        Err(failure) => Some(failure.clone()),
    };
    let _ = job.end(failure.map_or(Ok(()), Err)).await;
    outcome
}

async fn stages<O: Operation>(
    job: &Job<'_>,
    command: &str,
    dry_run: bool,
    goal: impl FnOnce(&O::Facts) -> Result<O, Failure>,
) -> Result<Outcome, Failure> {
    let executor = executor(job)?;
    let mut facts = O::Facts::gather(&executor).await;
    let mut operation = goal(&facts)?;
    operation.look_closer(&mut facts).await;
    let situation = steps::situation(&operation, &facts);
    let intent = situation.intent;
    let own_checks = async |plan: &Plan| operation.check(plan, &facts).await;
    let Ruling { mut plan, postponed: unseen, .. } =
        checked_plan(job, situation, Extent::Plan, own_checks).await?;
    job.context.report_all(plan.verdict.warnings(), Event::Warning);
    plan.later.extend(unseen.iter().cloned());

    let is_refused = plan.verdict.refuses();
    let question = if is_refused { None } else { operation.question(&plan, &facts) };
    if question.is_some() {
        job.context.reporter.report(&Event::Plan(&plan));
    } else if !dry_run {
        operation.announce(job.context, &plan);
    }
    if dry_run || is_refused {
        return Ok(Outcome::not_run(&plan));
    }

    if let Some(question) = &question {
        confirm(job.context, question)?;
    }
    let mut completion = if plan.is_empty() && question.is_none() {
        // An earlier run may have failed at the final check.
        let goal_is_reached = final_check::goal_is_reached(&operation, &facts, &[]);
        Completion {
            postponed: final_check::postponed(&plan, goal_is_reached)?,
            views: facts.views().to_vec(),
        }
    } else {
        let _locks = lock::take(job, operation.nodes_to_lock(&facts), command, &plan).await?;
        // The steps may rewrite the files which show that a recorded recovery never took effect.
        if !plan.may_lose_writes {
            job.project.update_recovery(&job.ensemble, facts.views());
        }
        run_locked(executor, &mut operation, &plan, question.as_ref()).await?
    };
    completion.postponed.retain(|reason| !unseen.contains(reason));
    completion.postponed.extend(unseen);
    job.remember_recovery(&completion.views);
    if intent == Intent::Deploy {
        job.inquiry().note_content(&completion.views);
    }
    let mut status = status(&job.ensemble, &completion.views);
    add_danger(&mut status, job.inquiry().second_ensemble(&completion.views).await);
    Ok(Outcome {
        done: !plan.is_empty(),
        plan: Plan { later: completion.postponed, ..plan },
        status: Some(status),
        refused: None,
    })
}

/// The stages that run under the locks. `answered` is the question by which the operator agreed to the plan.
async fn run_locked<O: Operation>(
    executor: Executor,
    operation: &mut O,
    agreed: &Plan,
    answered: Option<&Question>,
) -> Result<Completion, Failure> {
    // The facts from before the question and the locks may be minutes old.
    let facts = operation.observe(&executor).await;
    let mut plan = plan(operation, &facts);
    consent::check_plan(agreed, &plan)?;
    consent::check_question(answered, operation.question(&plan, &facts).as_ref())?;

    operation.begin(&mut plan, &facts)?;
    if !plan.is_empty() {
        let executor = operation.equip(executor.clone());
        tokio::join!(executor.mark_directories(facts.views()), executor.index_directories(facts.views()));
    }
    match execute(&executor, operation, agreed, facts, plan).await {
        Ok(completion) => Ok(completion),
        Err(failure) => Err(operation.recover(operation.equip(executor), failure).await),
    }
}

fn executor(job: &Job<'_>) -> Result<Executor, Failure> {
    let agent = program(None)?;
    Ok(Executor {
        ensemble: Arc::clone(&job.ensemble),
        fleet: Arc::clone(&job.fleet),
        project: Arc::clone(&job.project),
        goal: None,
        program: Arc::clone(&agent),
        archive: None,
        agent,
        reporter: Arc::clone(&job.context.reporter),
        approver: Arc::clone(&job.context.approver),
        interrupted: Arc::clone(&job.context.interrupted),
    })
}

/// A failure for the changes that the plan had to postpone, such as those on unreachable hosts.
pub fn left_over(plan: &Plan) -> Option<Failure> {
    let failure = Failure::new(exit::PARTIAL, plan.later.join("\n"));
    (!plan.later.is_empty()).then(|| failure.next("run the same command again when these nodes answer"))
}
