//! Names the jobs that mistake zkctl's server for a dead Apache ZooKeeper, before and after a migration. `runner::bystanders` names
//! them for a plan that migrates or stops a node.

use std::sync::Arc;

use tokio::task::JoinSet;

use crate::base::finding::Finding;
use crate::hosts::facts::NodeView;
use crate::hosts::facts::launcher::{Launcher, Query, ask};
use crate::hosts::transport::Target;
use crate::runner::job::{Job, in_order};

pub(super) async fn warnings(job: &Job<'_>, views: &[NodeView]) -> Vec<Finding> {
    let mut tasks = JoinSet::new();
    let is_imported = |view: &&NodeView| {
        let is_migrating = !view.node.is_foreign() && view.was_foreign();
        view.in_inventory && view.facts.is_ok() && view.node.paths.zoo_cfg.is_some() && !is_migrating
    };
    for (place, view) in views.iter().filter(is_imported).enumerate() {
        let (node, fleet) = (&view.node, Arc::clone(&job.fleet));
        let (name, target) = (node.name.clone(), Target::of(&job.ensemble, node));
        let query = Query {
            unit: node.apache_unit().map(str::to_owned),
            pid: view.process().map(|process| process.pid),
            jobs: true,
            dir: node.paths.dir.clone(),
            user: node.service.user.clone(),
            ..Query::default()
        };
        let prefix = if node.is_foreign() { "before `zkctl migrate --to zkctl`: " } else { "" };
        tasks.spawn(async move {
            let found = ask(&fleet, &target, query).await.unwrap_or_else(Launcher::unknown);
            let warning = |finding: Finding| finding.prefixed(prefix).on(&name);
            (place, Vec::from_iter(found.job_warnings().map(warning)))
        });
    }
    in_order(tasks).await.into_iter().flatten().collect()
}
