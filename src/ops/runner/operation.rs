//! What a command gives the runner: its goal as a planner, its checks, its question and its final check.

use std::time::Duration;

use crate::base::failure::Failure;
use crate::base::finding::Verdict;
use crate::hosts::facts::NodeView;
use crate::inventory::Node;
use crate::planner::{Plan, Step};
use crate::rules::Situation;
use crate::runner::event::{Event, Question};
use crate::runner::executor::Executor;
use crate::runner::job::Context;

/// What an operation plans from.
pub(crate) trait Facts: Sized + Sync {
    async fn gather(executor: &Executor) -> Self;

    fn views(&self) -> &[NodeView];
}

impl Facts for Vec<NodeView> {
    async fn gather(executor: &Executor) -> Self {
        executor.facts().await
    }

    fn views(&self) -> &[NodeView] {
        self
    }
}

/// A change of an ensemble. The executor executes its steps. Of its own methods, only `begin`, `before_step` and `recover` may
/// change anything; they run after consent, under the locks.
pub(crate) trait Operation: Sync {
    type Facts: Facts;

    /// Longest wait after the last step for the final check to pass.
    const FINAL_CHECK_TIMEOUT: Duration = Duration::from_secs(10);

    /// What the command wants, and on which nodes it acts. The rules say by this what it may not do.
    fn situation<'a>(&'a self, facts: &'a Self::Facts) -> Situation<'a>;

    /// The steps that are left.
    fn plan(&self, facts: &Self::Facts) -> Plan;

    /// The confirmation that a plan needs. With one, a plan without steps is executed too.
    fn question(&self, plan: &Plan, facts: &Self::Facts) -> Option<Question>;

    /// The final check: fails unless the facts show the goal. The runner has checked that no step is left, and that the servers
    /// which it started or stopped are still so.
    fn verify(&self, facts: &Self::Facts) -> Result<(), Failure>;

    /// The checks of the hosts that need more than the planner's facts. A rule of identity or recovery belongs into `rules`.
    async fn check(&self, _plan: &Plan, _facts: &Self::Facts) -> Verdict {
        Verdict::default()
    }

    /// Shows a plan about which no question is asked.
    fn announce(&self, context: &Context, plan: &Plan) {
        let mut shown = plan.clone();
        if plan.verdict.refuses() {
            // A refusal leads with its cause. `--dry-run` shows the differences too.
            shown.nodes.clear();
        }
        context.reporter.report(&Event::Plan(&shown));
    }

    /// Finds out what the plan needs only in the situation that the first facts show.
    async fn look_closer(&mut self, _facts: &mut Self::Facts) {}

    /// Gathers fresh facts.
    async fn observe(&mut self, executor: &Executor) -> Self::Facts {
        Self::Facts::gather(executor).await
    }

    /// The nodes that must be locked. All reachable nodes are, since a change to one affects the others.
    fn nodes_to_lock(&self, facts: &Self::Facts) -> Vec<Node> {
        reachable_nodes(facts.views())
    }

    /// Gives the executor the files and binaries that the next step needs.
    fn equip(&self, executor: Executor) -> Executor {
        executor
    }

    /// Runs before the first step, with the facts that were gathered under the locks. It may refuse their plan, whose steps it must not
    /// outdate.
    fn begin(&mut self, _plan: &mut Plan, _facts: &Self::Facts) -> Result<(), Failure> {
        Ok(())
    }

    /// Runs directly before a step. If it fails, the step does not begin.
    fn before_step(&mut self, _step: &Step, _facts: &Self::Facts) -> Result<(), Failure> {
        Ok(())
    }

    /// Notes that a step has succeeded, where the facts will not show that.
    fn after_step(&mut self, _step: &Step) -> Result<(), Failure> {
        Ok(())
    }

    /// Undoes what a failed run must not leave behind, and completes the failure's advice.
    async fn recover(&mut self, _executor: Executor, failure: Failure) -> Failure {
        failure
    }
}

/// The nodes whose facts are known.
pub(crate) fn reachable_nodes(views: &[NodeView]) -> Vec<Node> {
    views.iter().filter(|view| view.facts.is_ok()).map(|view| view.node.clone()).collect()
}
