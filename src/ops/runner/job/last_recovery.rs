//! Remembers a cluster's last recovery in the project. On the hosts only the survivors have that record, so while they are
//! unreachable, the lost nodes would look like an ordinary majority that is stopped.

use std::fs;
use std::path::{Path, PathBuf};

use super::Job;
use crate::base::durable;
use crate::base::finding::Finding;
use crate::hosts::facts::member_history::MemberHistory;
use crate::hosts::facts::{ClusterFile, NodeView, cluster_id};
use crate::inventory::{Ensemble, Node, create_state_dir, state_dir};
use crate::planner::Plan;
use crate::runner::event::{Event, Reporter};
use zkctl_proto::ids::Sid;

/// The path of the record, which is a copy of a survivor's cluster file.
fn path(directory: &Path, cluster: &str) -> PathBuf {
    state_dir(directory).join(format!("recovery-of-{cluster}"))
}

struct LastRecovery {
    /// The nodes with which the ensemble went on.
    survivors: Vec<Node>,
    history: MemberHistory,
}

impl LastRecovery {
    /// The project's record, if it is about the cluster of these facts and tells more than they do.
    fn unconfirmed(job: &Job<'_>, views: &[NodeView]) -> Option<LastRecovery> {
        let Job { context, ensemble, .. } = job;
        let text = fs::read_to_string(path(&context.directory, &ensemble.name)).ok()?;
        let recovery = LastRecovery::parse(&text, ensemble, &cluster_id(&ensemble.name, views)?)?;
        let records = MemberHistory::of_each(&ensemble.name, views);
        let is_known = records.iter().any(|(_, record)| !record.has_missed(&recovery.history));
        let has_answered = |node: &Node| {
            records.iter().any(|(view, _)| view.node.sid == node.sid && view.node.host == node.host)
        };
        (!is_known && !recovery.survivors.iter().all(has_answered)).then_some(recovery)
    }

    fn parse(text: &str, ensemble: &Ensemble, cluster_id: &str) -> Option<LastRecovery> {
        let file = ClusterFile::read(text).filter(|file| file.id == cluster_id)?;
        let history: MemberHistory = serde_json::from_str(text).ok()?;
        let nodes = file.nodes.keys().filter_map(|id| file.node(Sid(*id), ensemble));
        Some(LastRecovery { survivors: nodes.filter(|node| !history.is_lost(node)).collect(), history })
    }
}

/// The finding if the plan starts a node that the last recovery has given up, and no survivor could be asked.
pub(crate) fn finding(job: &Job<'_>, plan: &Plan, views: &[NodeView]) -> Option<Finding> {
    let recovery = LastRecovery::unconfirmed(job, views)?;
    let is_started =
        |node: &Node| plan.steps.iter().any(|step| step.starts() && step.nodes.contains(&node.name));
    let nodes = views.iter().map(|view| &view.node);
    let given_up = nodes.filter(|node| is_started(node) && recovery.history.is_lost(node));
    let given_up = given_up.map(|node| node.name.as_str()).collect::<Vec<_>>().join(", ");
    if given_up.is_empty() {
        return None;
    }
    let survivors = recovery.survivors.iter().map(|node| format!("{} on {}", node.name, node.host));
    let what = format!(
        "the ensemble was recovered without {given_up}, which could form a second ensemble. The recovered ensemble ({}) \
         could not be asked",
        survivors.collect::<Vec<_>>().join(", ")
    );
    let fix = format!(
        "use the current inventory, and restore ssh access to its hosts. To give up the recovered ensemble and its writes \
         instead, power its hosts off and remove {}",
        path(&job.context.directory, &job.ensemble.name).display()
    );
    Some(Finding::error(what, fix))
}

/// Updates the record from the facts with which a command has ended. A command that has seen only lost nodes leaves it as it is.
pub(crate) fn remember(job: &Job<'_>, views: &[NodeView]) {
    if LastRecovery::unconfirmed(job, views).is_some() {
        return;
    }
    let (directory, cluster) = (&job.context.directory, &job.ensemble.name);
    let Some((view, newest)) = MemberHistory::oldest_first(cluster, views).pop() else { return };
    match view.facts.as_ref().ok().and_then(|facts| facts.cluster_file.as_deref()) {
        Some(text) if !newest.recoveries.is_empty() => {
            write(directory, cluster, text, &*job.context.reporter)
        }
        // The recovery was interrupted before it changed anything.
        _ => forget(directory, cluster),
    }
}

/// Makes this text of a cluster file the record. A failure is only a warning.
pub(crate) fn write(directory: &Path, cluster: &str, text: &str, reporter: &dyn Reporter) {
    let written = create_state_dir(directory).and_then(|_| durable::rewrite(&path(directory, cluster), text));
    if let Err(error) = written {
        reporter.report(&Event::Warning(format!(
            ".zkctl could not be written ({error}), so only the surviving nodes have a record of the last recovery"
        )));
    }
}

pub(crate) fn forget(directory: &Path, cluster: &str) {
    let _ = fs::remove_file(path(directory, cluster));
}
