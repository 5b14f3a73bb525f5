//! `destroy`: stops an ensemble and removes what `deploy` made.

use crate::base::claim::Claim;
use crate::base::failure::{Failure, exit};
use crate::hosts::facts::NodeView;
use crate::identity::Intent;
use crate::identity::attributes::has_unknown_voters;
use crate::inventory::was_deployed;
use crate::planner::destroy::{destroy as plan_for, remaining};
use crate::planner::{Action, Plan, Step};
use crate::rules::Situation;
use crate::runner::event::Question;
use crate::runner::job::{Context, Job, Outcome, confirm};
use crate::runner::{self, Operation};

/// Removes binaries, configuration, units and logs of all nodes; with `data` also snapshots and txn logs.
pub async fn destroy(context: &Context, data: bool, dry_run: bool) -> Result<Outcome, Failure> {
    let (job, _) = Job::open(context, &[])?;
    let cluster = &job.ensemble.name;
    // The lock files are removed with their directories; another operator then finds nothing to do.
    let mut is_whole_cluster = false;
    let mut first_facts = Vec::new();
    let outcome = runner::run(&job, "destroy", dry_run, |views: &Vec<NodeView>| {
        first_facts.clone_from(views);
        is_whole_cluster = !remaining(views).any(NodeView::is_deployed) && !goes_on_elsewhere(&job, views);
        Ok(Destroy { job: &job, data, pending: Vec::new() })
    });
    let outcome = outcome.await?;
    // Also without a step: an earlier run may have been interrupted after it removed everything.
    let mut ends_cluster = is_whole_cluster && outcome.refused.is_none() && outcome.plan.later.is_empty();
    if ends_cluster {
        ends_cluster = !job.inquiry().has_begun_to_move(&first_facts).await;
        job.fleet.close().await;
    }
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
        job.project.forget(&job.ensemble, &first_facts, !data);
    }
    Ok(Outcome { status: None, ..outcome })
}

/// Whether a recovery has given these nodes up, a move has given their votes to other servers, or the project has
/// deployed other nodes since.
fn goes_on_elsewhere(job: &Job<'_>, views: &[NodeView]) -> bool {
    job.project.knows_other_nodes(&job.ensemble, views)
        || job.project.records_other_nodes(&job.ensemble, views)
        || has_unknown_voters(&job.ensemble.name, views)
}

struct Destroy<'a> {
    job: &'a Job<'a>,
    data: bool,
    /// The nodes whose files were found under the locks, and have not been removed yet.
    pending: Vec<String>,
}

impl Operation for Destroy<'_> {
    type Facts = Vec<NodeView>;

    fn situation<'a>(&'a self, views: &'a Vec<NodeView>) -> Situation<'a> {
        let intent = if self.data { Intent::DestroyData } else { Intent::Destroy };
        Situation::new(self.job.inquiry(), intent, views)
    }

    fn plan(&self, views: &Vec<NodeView>) -> Plan {
        plan_for(self.data, views)
    }

    fn question(&self, plan: &Plan, views: &Vec<NodeView>) -> Option<Question> {
        let cluster = &self.job.ensemble.name;
        let (subject, its) = if remaining(views).next().is_some() || goes_on_elsewhere(self.job, views) {
            (format!("{} of cluster {cluster}", Vec::from_iter(plan.touched()).join(", ")), "their")
        } else {
            (format!("cluster {cluster}"), "its")
        };
        let kept =
            if self.data { format!(" and all {its} data") } else { format!("; the hosts keep {its} data") };
        (!plan.is_empty()).then(|| Question::certain(format!("This removes {subject}{kept}."), cluster))
    }

    fn announce(&self, context: &Context, plan: &Plan) {
        if plan.has_nothing_to_do() {
            let nor_data = if self.data { ", and none has a database" } else { "" };
            let why = Claim::NotDeployed.worded("none of these nodes is deployed");
            context.note(format!("nothing to remove from the hosts: {why}{nor_data}"));
        }
    }

    fn begin(&mut self, plan: &mut Plan, _: &Vec<NodeView>) -> Result<(), Failure> {
        self.pending = plan.steps.last().map(|removal| removal.nodes.clone()).unwrap_or_default();
        Ok(())
    }

    fn after_step(&mut self, step: &Step) -> Result<(), Failure> {
        if matches!(step.action, Action::Destroy | Action::DestroyData) {
            self.pending.retain(|name| !step.nodes.contains(name));
        }
        Ok(())
    }

    /// The plan has steps for as long as a server runs or one of its files is found. A node outside the inventory's paths may have been
    /// found only by its process.
    fn verify(&self, views: &Vec<NodeView>) -> Result<(), Failure> {
        let is_lost_from_sight =
            |view: &&NodeView| view.facts.is_ok() && self.pending.contains(&view.node.name);
        let Some(view) = views.iter().find(is_lost_from_sight) else { return Ok(()) };
        let what = format!(
            "{} has stopped, but its files were not removed, because they are no longer found",
            view.node.name
        );
        Err(Failure::new(exit::FAILED, what)
            .next("correct the node's paths in the inventory, and run the command again"))
    }
}
