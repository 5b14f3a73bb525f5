//! `destroy`: stops an ensemble and removes what `deploy` made.

use crate::base::failure::Failure;
use crate::hosts::facts::NodeView;
use crate::inventory::forget_nodes;
use crate::planner::Plan;
use crate::planner::control::destroy as plan_for;
use crate::runner::event::Question;
use crate::runner::job::{Context, Job, Outcome};
use crate::runner::{self, Operation};

/// Removes binaries, configuration, units and logs of all nodes; with `data` also snapshots and txn logs.
pub async fn destroy(context: &Context, data: bool, dry_run: bool) -> Result<Outcome, Failure> {
    let (job, _) = Job::open(context, &[])?;
    let cluster = &job.ensemble.name;
    // The lock files are removed with their directories; another operator then finds nothing to do.
    let outcome = runner::run(&job, "destroy", dry_run, |_| Ok(Destroy { cluster, data })).await?;
    // Also without a step: an earlier run may have been interrupted after it removed everything.
    if !dry_run && outcome.refused.is_none() && outcome.plan.later.is_empty() {
        forget_nodes(&context.directory, cluster);
    }
    Ok(Outcome { status: None, ..outcome })
}

struct Destroy<'a> {
    cluster: &'a str,
    data: bool,
}

impl Operation for Destroy<'_> {
    type Facts = Vec<NodeView>;

    fn plan(&self, views: &Vec<NodeView>) -> Plan {
        plan_for(self.cluster, self.data, views)
    }

    fn question(&self, plan: &Plan, _: &Vec<NodeView>) -> Option<Question> {
        let kept = if self.data { " and all its data" } else { "; the hosts keep its data" };
        let text = format!("This removes cluster {}{kept}.", self.cluster);
        (!plan.is_empty()).then(|| Question::certain(text, self.cluster))
    }

    fn announce(&self, _: &Context, _: &Plan) {}

    /// The plan has steps for as long as a server runs or one of its files is there.
    fn verify(&self, _: &Vec<NodeView>) -> Result<(), Failure> {
        Ok(())
    }
}
