//! The final check: a command succeeds only if fresh facts show its goal.

use super::operation::{Facts, Operation};
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::failure::{Failure, exit};
use crate::hosts::facts::{NodeView, Service};
use crate::planner::{Plan, Step};
use crate::runner::executor::AGAIN;

fn look_and_retry() -> Advice {
    advice!("`{}` and `{}` show why; then run the command again", zkctl!("status"), zkctl!("logs"))
}

/// Fails unless the servers are as the `done` steps left them, and the facts show the operation's goal.
pub(super) fn goal_is_reached<O: Operation>(
    operation: &O,
    facts: &O::Facts,
    done: &[Step],
) -> Result<(), Failure> {
    steps_still_hold(facts.views(), done)?;
    operation.verify(facts)
}

fn steps_still_hold(views: &[NodeView], done: &[Step]) -> Result<(), Failure> {
    for view in views {
        let controls = |step: &&Step| (step.starts() || step.stops()) && step.nodes.contains(&view.node.name);
        let Some(last_step) = done.iter().rfind(controls) else { continue };
        if last_step.serves {
            serves(view, views)?;
        } else if last_step.starts() {
            runs(view)?;
        } else {
            stays_stopped(view)?;
        }
    }
    Ok(())
}

/// Fails if a server runs that a step has stopped.
fn stays_stopped(view: &NodeView) -> Result<(), Failure> {
    if view.is_running() {
        let what = format!("{}: its server was stopped, but is running again", view.node.name);
        return Err(
            Failure::new(exit::FAILED, what).next("find out what restarts the server, such as a supervisor")
        );
    }
    Ok(())
}

/// The changes that `rest`, a plan without steps, postpones. These may be the cause of a missed goal, which is then listed with
/// them. If nothing is postponed, a missed goal fails the command.
pub(super) fn postponed(rest: &Plan, goal_is_reached: Result<(), Failure>) -> Result<Vec<String>, Failure> {
    let mut postponed = rest.later.clone();
    if let Err(failure) = goal_is_reached {
        if postponed.is_empty() {
            return Err(failure);
        }
        postponed.push(failure.what.clone());
    }
    Ok(postponed)
}

/// Fails if a node's server is known not to run.
pub(crate) fn runs(view: &NodeView) -> Result<(), Failure> {
    let what = format!("{}: its server does not run", view.node.name);
    if view.facts.is_err() || view.is_running() {
        Ok(())
    } else {
        Err(Failure::new(exit::FAILED, what).advise(look_and_retry()))
    }
}

/// Fails unless the server of a reachable node serves.
pub(crate) fn serves(view: &NodeView, views: &[NodeView]) -> Result<(), Failure> {
    runs(view)?;
    let (code, what) = match view.service() {
        _ if view.facts.is_err() => return Ok(()),
        Service::As(_) => return Ok(()),
        Service::Unknown => (exit::PARTIAL, "does not report whether it is serving"),
        Service::No if views.iter().all(|other| other.service() == Service::No) => {
            (exit::NO_QUORUM, "does not serve: there is no quorum")
        }
        Service::No => (exit::FAILED, "does not serve"),
    };
    Err(Failure::new(code, format!("{}: its server runs, but {what}", view.node.name))
        .advise(look_and_retry()))
}

/// Fails if the host of a planned node does not respond now. A new plan has no steps for such a node, whether it is done or not.
pub(super) fn hosts_answer(agreed: &Plan, views: &[NodeView]) -> Result<(), Failure> {
    // A reconfig is confirmed by the leader, not by the servers that it concerns.
    let has_step = |view: &&NodeView| {
        agreed.steps.iter().any(|step| !step.reconfigures() && step.nodes.contains(&view.node.name))
    };
    let silent: Vec<String> = views.iter().filter(has_step).filter_map(NodeView::why_unknown).collect();
    if silent.is_empty() {
        return Ok(());
    }
    let failure = Failure::new(exit::PARTIAL, silent.join("\n"));
    Err(failure.state("the steps on those nodes may be incomplete").next(AGAIN))
}
