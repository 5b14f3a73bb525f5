//! The loop of the pipeline. Before each step the facts are gathered and the plan is made again. Its first step runs only if the
//! operator agreed to it. So a step's preconditions hold when it begins, and a step without effect is noticed.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::Instant;

use super::engine_change::EngineChange;
use super::operation::{Facts, Operation};
use super::{consent, final_check, restartable};
use crate::base::clock::utc_now;
use crate::base::failure::{Failure, exit};
use crate::base::operator::operator_here;
use crate::hosts::facts::{self, Contact, NodeView};
use crate::identity::{self, MemberHistory};
use crate::inventory::Node;
use crate::planner::goal::Goal;
use crate::planner::preparation::is_declared_lost;
use crate::planner::status::{Health, status};
use crate::planner::{Action, Plan, Step, secret};
use crate::rules::{Situation, plans};
use crate::runner::event::Event;
use crate::runner::executor::{AGAIN, Executor, keeps_locks};
use zkctl_proto::ids::Sid;
use zkctl_proto::zxid::Epoch;

/// The pause before a failed final check is repeated.
const FINAL_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The result of a run that has no steps left.
pub(crate) struct Completion {
    /// The changes that must wait for a later run, each with the reason.
    pub(super) postponed: Vec<String>,
    /// The facts of the final check.
    pub(super) views: Vec<NodeView>,
}

pub(super) fn situation<'a, O: Operation>(operation: &'a O, facts: &'a O::Facts) -> Situation<'a> {
    operation.situation(facts).planned_by(|| operation.plan(facts))
}

/// The operation's plan, refused if the facts break a rule, or if it would stop a server that it cannot start again.
pub(crate) fn plan<O: Operation>(operation: &O, facts: &O::Facts) -> Plan {
    let mut plan = plans::of(situation(operation, facts));
    plan.verdict.append(restartable::by_facts(&plan, facts.views()));
    plan
}

/// Executes a plan that the operator agreed to, and makes the final check. `facts` must have been gathered under the locks,
/// and `plan` is the plan for these facts.
pub(crate) async fn execute<O: Operation>(
    executor: &Executor,
    operation: &mut O,
    agreed: &Plan,
    mut facts: O::Facts,
    mut plan: Plan,
) -> Result<Completion, Failure> {
    let mut run = Run::new(operation.equip(executor.clone()), agreed, facts.views());
    loop {
        if let Err(failure) = plan.verdict.result() {
            return Err(failure.state(run.describe_state(&plan).await).next(AGAIN));
        }

        if let Some(step) = plan.steps.first() {
            run.admit(step, &plan, facts.views(), &operation.nodes_to_lock(&facts)).await?;
            if agreed.may_lose_writes && run.done.is_empty() {
                run.begin_recovery(facts.views()).await.map_err(|failure| failure.next(AGAIN))?;
            }
            run.announce(step, &plan);
            if let Err(failure) = run.take_step(operation, step, &plan, &facts).await {
                return Err(run.explain(failure, step, &plan).await);
            }
        } else if let Some(postponed) = run.try_to_finish(operation, &plan, &facts)? {
            return Ok(Completion { postponed, views: facts.views().to_vec() });
        } else {
            tokio::time::sleep(FINAL_CHECK_INTERVAL).await;
        }

        facts = operation.observe(&run.executor).await;
        plan = self::plan(operation, &facts);
    }
}

/// Whether a plan goes on without a server that it cannot stop: one that is declared gone, or replaced while its host is away. A node
/// that has its own database on the new host is no replacement, but has only a new address.
fn goes_on_without(goal: &Goal, plan: &Plan, views: &[NodeView], sid: Sid, contact: &Contact) -> bool {
    let is_replacement = |view: &NodeView| {
        let own_time = identity::joined(std::slice::from_ref(view)).remove(&sid);
        let is_same_member = view.is_deployed() && view.has_data() && own_time == view.node.joined;
        let is_moved = goal.request.moves.contains(&view.node.name) && view.node.host != contact.host;
        view.in_inventory && view.facts.is_ok() && view.node.sid == sid && is_moved && !is_same_member
    };
    let stops_old_server = plan.steps.iter().any(|step| matches!(step.action, Action::RetireReplaced(_)));
    goal.request.gone.contains(&sid) || (views.iter().any(is_replacement) && !stops_old_server)
}

/// Leaves out the nodes that the plan takes from a second ensemble. Their records may look newer than this ensemble's.
fn without_discarded(plan: &Plan, views: &[NodeView]) -> Vec<NodeView> {
    let sets_aside = |view: &NodeView| {
        plan.steps
            .iter()
            .any(|step| matches!(step.action, Action::SetAside) && step.nodes.contains(&view.node.name))
    };
    views.iter().filter(|view| !(is_declared_lost(view) && sets_aside(view))).cloned().collect()
}

/// What the loop remembers from one step to the next.
struct Run<'a> {
    executor: Executor,
    /// The plan that the operator agreed to.
    agreed: &'a Plan,
    /// The record of member lists that the nodes' cluster files get.
    history: MemberHistory,
    /// The steps that have succeeded, in their order.
    done: Vec<Step>,
    has_checked_reconfig_permission: bool,
    /// When the final check first failed after the latest step.
    failing_since: Option<Instant>,
}

impl<'a> Run<'a> {
    fn new(executor: Executor, agreed: &'a Plan, views: &[NodeView]) -> Run<'a> {
        let views = &without_discarded(agreed, views);
        let mut history = MemberHistory::after(&executor.ensemble, views, operator_here(), utc_now());
        if let Some(goal) = &executor.goal {
            if let Some(earlier) = executor.project.recovery_before_destroy(&executor.ensemble, views) {
                let MemberHistory { lost, recoveries, recovery_epoch, .. } = earlier;
                history = MemberHistory { lost, recoveries, recovery_epoch, ..history };
            }
            history.note_content(&executor.ensemble, views, operator_here(), utc_now());
            if agreed.may_lose_writes {
                history.recoveries.push(facts::new_id());
                history.recovered_without = goal.request.gone.iter().map(|sid| sid.0).collect();
            }
            if agreed.initialize {
                history.founding = Some(facts::new_id());
            }
            let loses_joining = !history.joining_among(&goal.request.gone, &executor.ensemble).is_empty();
            history.give_up_joining(&goal.request.gone, &executor.ensemble);
            let is_lost = |sid, contact: &Contact| goes_on_without(goal, agreed, views, sid, contact);
            if history.note_losses(&executor.ensemble, views, agreed.may_lose_writes, is_lost)
                || loses_joining
            {
                history.password = history.password.max(secret::newest_password(views)).saturating_add(1);
            }
        }
        Run {
            executor,
            agreed,
            history,
            done: Vec::new(),
            has_checked_reconfig_permission: false,
            failing_since: None,
        }
    }

    /// Fails unless the step may begin: the operator has agreed to it and has not interrupted, and the locks are still held.
    async fn admit(
        &mut self,
        step: &Step,
        plan: &Plan,
        views: &[NodeView],
        locked: &[Node],
    ) -> Result<(), Failure> {
        if self.is_interrupted() {
            let failure = Failure::new(exit::INTERRUPTED, "interrupted between two steps").next(AGAIN);
            return Err(failure.state(self.describe_state(plan).await));
        }
        if let Err(failure) = consent::check_step(self.agreed, plan, step, &self.done) {
            return Err(failure.state(self.describe_state(plan).await));
        }
        keeps_locks(&self.executor.fleet, &self.executor.ensemble, locked).await?;
        // This check needs an agent, so it comes after the uploads.
        if !step.uploads() && !self.has_checked_reconfig_permission {
            self.executor.check_reconfig_permission(plan, views).await?;
            self.has_checked_reconfig_permission = true;
        }
        Ok(())
    }

    fn announce(&self, step: &Step, plan: &Plan) {
        let number = self.done.len() + 1;
        let total = (self.done.len() + plan.steps.len()).max(self.agreed.steps.len());
        self.executor.reporter.report(&Event::Step { number, of: total, text: step.title() });
    }

    async fn take_step<O: Operation>(
        &mut self,
        operation: &mut O,
        step: &Step,
        plan: &Plan,
        facts: &O::Facts,
    ) -> Result<(), Failure> {
        operation.before_step(step, facts)?;

        let engine_change = EngineChange::begin(&self.executor, step, facts.views()).await?;
        let result = self.executor.execute(step, plan, facts.views(), &self.history).await;
        engine_change.end(&self.executor, result).await?;

        operation.after_step(step)?;
        // A step may change the goal of the following steps.
        self.executor = operation.equip(self.executor.clone());
        self.done.push(step.clone());
        self.failing_since = None;
        Ok(())
    }

    /// Chooses the recovered ensemble's epoch. The project gets its record before the recovery can take effect, because the command may
    /// be killed at any time.
    async fn begin_recovery(&mut self, views: &[NodeView]) -> Result<(), Failure> {
        let Executor { project, goal: Some(goal), ensemble, reporter, .. } = &self.executor else {
            return Ok(());
        };
        let recorded =
            project.recovery_epoch(ensemble, views).max(Epoch(self.history.recovery_epoch.unwrap_or(0)));
        let with_data: Vec<NodeView> = views.iter().filter(|view| view.has_data()).cloned().collect();
        self.history.recovery_epoch = Some(self.executor.unused_epoch(recorded, &with_data, views).await?.0);
        let file = goal.cluster_file_for(views);
        if let Some(warning) = project.note_recovery(ensemble, &file.id, &self.history.in_file(&file)) {
            reporter.report(&Event::Warning(warning));
        }
        Ok(())
    }

    /// Makes the final check for `rest`, a plan without steps, and returns the postponed changes. Returns `None` if the check has
    /// failed, but may still pass in time.
    fn try_to_finish<O: Operation>(
        &mut self,
        operation: &O,
        rest: &Plan,
        facts: &O::Facts,
    ) -> Result<Option<Vec<String>>, Failure> {
        let hosts_answer = final_check::hosts_answer(self.agreed, facts.views());
        let goal_is_reached = final_check::goal_is_reached(operation, facts, &self.done);
        if hosts_answer.is_err() || goal_is_reached.is_err() {
            let waited = self.failing_since.get_or_insert_with(Instant::now).elapsed();
            if waited <= O::FINAL_CHECK_TIMEOUT && !self.is_interrupted() {
                return Ok(None);
            }
        }
        hosts_answer?;
        final_check::postponed(rest, goal_is_reached).map(Some)
    }

    /// Adds the step and the ensemble's state to a step's failure, unless the failure names them.
    async fn explain(&self, mut failure: Failure, step: &Step, plan: &Plan) -> Failure {
        if failure.step.is_none() {
            failure.step = Some(step.title());
        }
        if failure.state.is_none() {
            failure.state = Some(self.describe_state(plan).await);
        }
        failure
    }

    /// Says whether writes are acknowledged now, and which nodes still have steps.
    async fn describe_state(&self, plan: &Plan) -> String {
        let views = self.executor.glance(true).await;
        let writes = match status(&self.executor.ensemble, &views).health {
            Health::Healthy | Health::Degraded => "the ensemble still acknowledges writes",
            Health::Unknown => "cannot tell whether the ensemble acknowledges writes",
            Health::NoQuorum => "the ensemble does not acknowledge writes now",
        };
        let unfinished = Vec::from_iter(plan.touched());
        if unfinished.is_empty() {
            return writes.to_owned();
        }
        format!("{writes}; not yet done: {}", unfinished.join(", "))
    }

    fn is_interrupted(&self) -> bool {
        self.executor.interrupted.load(Ordering::Relaxed)
    }
}
