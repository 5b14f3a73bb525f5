//! `audit`: shows the audit log.

use tokio::task::JoinSet;

use crate::base::failure::Failure;
use crate::hosts::facts::STATUS_TIMEOUT;
use crate::hosts::transport::by_host;
use crate::runner::audit::{Entry, merged, read_here};
use crate::runner::job::{Context, Job, NodeReply};

/// The cluster's audit log, oldest first, from the hosts of these nodes, or else from all hosts and the local project. Also
/// returns the hosts that failed.
pub async fn audit(context: &Context, names: &[String]) -> Result<(Vec<Entry>, Vec<NodeReply<()>>), Failure> {
    let (job, nodes) = Job::open(context, names)?;
    let mut tasks = JoinSet::new();
    for (target, here) in by_host(&job.ensemble, &nodes) {
        let names: Vec<&str> = here.iter().map(|node| node.name.as_str()).collect();
        let (fleet, node, base) = (job.fleet.clone(), names.join(","), here[0].paths.base());
        tasks.spawn(async move {
            let read = async {
                fleet.reach_within(&target, STATUS_TIMEOUT).await?;
                fleet.notes(&target, &base).await
            };
            NodeReply { node, result: read.await }
        });
    }
    let mut logs = Vec::new();
    if names.is_empty() {
        logs.push(read_here(&context.directory));
    }
    let mut silent = Vec::new();
    for said in tasks.join_all().await {
        match said.result {
            Ok(log) => logs.push(log),
            Err(why) => silent.push(NodeReply { node: said.node, result: Err(why) }),
        }
    }
    job.fleet.close().await;
    silent.sort_by(|a, b| a.node.cmp(&b.node));
    Ok((merged(logs.iter().map(String::as_str), &job.ensemble.name), silent))
}
