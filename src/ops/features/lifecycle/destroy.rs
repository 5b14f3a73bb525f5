//! `destroy`: stops an ensemble and removes what `deploy` made.

use crate::base::failure::Failure;
use crate::hosts::facts::NodeView;
use crate::inventory::{forget_nodes, was_deployed};
use crate::planner::Plan;
use crate::planner::destroy::{destroy as plan_for, remaining};
use crate::runner::event::Question;
use crate::runner::job::{Context, Job, Outcome, confirm, last_recovery, older_inventory, unfinished_move};
use crate::runner::{self, Operation};

/// Removes binaries, configuration, units and logs of all nodes; with `data` also snapshots and txn logs.
pub async fn destroy(context: &Context, data: bool, dry_run: bool) -> Result<Outcome, Failure> {
    let (job, _) = Job::open(context, &[])?;
    let cluster = &job.ensemble.name;
    // The lock files are removed with their directories; another operator then finds nothing to do.
    let mut is_whole_cluster = false;
    let mut recovery_records = Vec::new();
    let outcome = runner::run(&job, "destroy", dry_run, |views: &Vec<NodeView>| {
        recovery_records = last_recovery::Record::of(&job, views);
        // If the nodes are those that a recovery has given up, the cluster goes on elsewhere.
        is_whole_cluster = !remaining(views).any(NodeView::is_deployed)
            && !recovery_records.iter().any(|record| record.tells_more_than(&job.ensemble, views));
        Ok(Destroy { job: &job, data })
    });
    let outcome = outcome.await?;
    // Also without a step: an earlier run may have been interrupted after it removed everything.
    let ends_cluster = is_whole_cluster && outcome.refused.is_none() && outcome.plan.later.is_empty();
    if ends_cluster && outcome.plan.is_empty() && was_deployed(&context.directory, cluster, None) {
        context.warning(format!(
            "if this command removes the project's record of cluster {cluster}, the next deploy creates a new, \
             empty ensemble. If the old data is on disks that are not mounted, mount them before you deploy"
        ));
        if !dry_run {
            confirm(context, &Question::certain("This removes only that record.", cluster))?;
            context.note(format!("this project no longer records cluster {cluster} as deployed"));
        }
    }
    if ends_cluster && !dry_run {
        forget_nodes(&context.directory, cluster);
        recovery_records.iter().for_each(last_recovery::Record::remove);
        unfinished_move::end(&context.directory, cluster);
    }
    Ok(Outcome { status: None, ..outcome })
}

struct Destroy<'a> {
    job: &'a Job<'a>,
    data: bool,
}

impl Operation for Destroy<'_> {
    type Facts = Vec<NodeView>;

    fn plan(&self, views: &Vec<NodeView>) -> Plan {
        let Job { context, ensemble, .. } = self.job;
        let older = older_inventory::cause(&context.directory, ensemble, views);
        plan_for(&ensemble.name, self.data, older.as_deref(), views)
    }

    fn question(&self, plan: &Plan, views: &Vec<NodeView>) -> Option<Question> {
        let cluster = &self.job.ensemble.name;
        let (subject, its) = match remaining(views).next() {
            None => (format!("cluster {cluster}"), "its"),
            Some(_) => {
                (format!("{} of cluster {cluster}", Vec::from_iter(plan.touched()).join(", ")), "their")
            }
        };
        let kept =
            if self.data { format!(" and all {its} data") } else { format!("; the hosts keep {its} data") };
        (!plan.is_empty()).then(|| Question::certain(format!("This removes {subject}{kept}."), cluster))
    }

    fn announce(&self, context: &Context, plan: &Plan) {
        if plan.has_nothing_to_do() {
            let nor_data = if self.data { ", and none has a database" } else { "" };
            context
                .note(format!("nothing to remove from the hosts: none of these nodes is deployed{nor_data}"));
        }
    }

    /// The plan has steps for as long as a server runs or one of its files is there.
    fn verify(&self, _: &Vec<NodeView>) -> Result<(), Failure> {
        Ok(())
    }
}
