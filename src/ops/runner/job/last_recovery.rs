//! Remembers a cluster's last recovery in the project. On the hosts only the survivors have that record, so while they are
//! unreachable, the lost nodes would look like an ordinary majority that is stopped.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::Job;
use crate::base::durable;
use crate::base::finding::Finding;
use crate::hosts::facts::member_history::MemberHistory;
use crate::hosts::facts::{ClusterFile, NodeView, cluster_id};
use crate::inventory::{Ensemble, Node, create_state_dir, state_dir};
use crate::planner::Plan;
use crate::planner::separate_quorums::idle_quorum;
use crate::runner::event::{Event, Reporter};
use zkctl_proto::ids::Sid;

/// The file in the project, which is a copy of a survivor's cluster file.
pub(crate) struct Record {
    project: PathBuf,
    path: PathBuf,
}

impl Record {
    /// The file's name has the cluster's id, because two inventories of a project may use the same name for different clusters.
    pub(crate) fn new(project: &Path, cluster: &str, id: &str) -> Record {
        // The id was read from a host, so it must not be able to name another directory.
        let id: String = id.chars().filter(char::is_ascii_alphanumeric).collect();
        let path = state_dir(project).join(format!("recovery-of-{cluster}-{id}"));
        Record { project: project.to_owned(), path }
    }

    /// The record for the cluster of these facts, if they show one.
    pub(crate) fn of(job: &Job<'_>, views: &[NodeView]) -> Option<Record> {
        let cluster = &job.ensemble.name;
        Some(Record::new(&job.context.directory, cluster, &cluster_id(cluster, views)?))
    }

    /// The recorded recovery, if there is one, or why the file cannot be read.
    fn read(&self, ensemble: &Ensemble) -> Result<Option<LastRecovery>, String> {
        let text = match fs::read_to_string(&self.path) {
            Ok(text) => text,
            Err(error) if is_absent(&error) => return Ok(None),
            Err(error) => return Err(error.to_string()),
        };
        let file: ClusterFile = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        let history: MemberHistory = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        let nodes = file.nodes.keys().filter_map(|id| file.node(Sid(*id), ensemble));
        Ok(Some(LastRecovery { survivors: nodes.filter(|node| !history.is_lost(node)).collect(), history }))
    }

    fn unreadable(&self, why: &str) -> Finding {
        let what = format!(
            "{} cannot be read ({why}), so zkctl cannot tell which nodes the last recovery has given up",
            self.path.display()
        );
        let fix = "repair the file, or remove it once you are sure that the inventory is current and that ssh reaches its \
             hosts. The next command that changes the ensemble writes the file again";
        Finding::error(what, fix)
    }

    /// Makes this text of a cluster file the record. A failure is only a warning.
    pub(crate) fn write(&self, text: &str, reporter: &dyn Reporter) {
        if fs::read_to_string(&self.path).is_ok_and(|old| old == text) {
            return;
        }
        if let Err(error) = create_state_dir(&self.project).and_then(|_| durable::rewrite(&self.path, text)) {
            reporter.report(&Event::Warning(format!(
                ".zkctl could not be written ({error}), so only the surviving nodes have a record of the last recovery"
            )));
        }
    }

    pub(crate) fn remove(&self) {
        let _ = fs::remove_file(&self.path);
    }
}

fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

struct LastRecovery {
    /// The nodes with which the ensemble went on.
    survivors: Vec<Node>,
    history: MemberHistory,
}

impl LastRecovery {
    /// Whether the record tells more than the facts do.
    fn is_unconfirmed(&self, cluster: &str, views: &[NodeView]) -> bool {
        let records = MemberHistory::of_each(cluster, views);
        let is_known = records.iter().any(|(_, record)| !record.has_missed(&self.history));
        let has_answered = |node: &Node| records.iter().any(|(view, _)| shows(view, node));
        !is_known && !self.survivors.iter().all(has_answered)
    }

    /// Whether `--gone` names every survivor. Its id must mean the same host in the facts, because that host is the one that is probed.
    fn is_given_up(&self, gone: &BTreeSet<Sid>, views: &[NodeView]) -> bool {
        let is_gone = |node: &Node| gone.contains(&node.sid) && views.iter().any(|view| shows(view, node));
        self.survivors.iter().all(is_gone)
    }
}

fn shows(view: &NodeView, node: &Node) -> bool {
    view.node.sid == node.sid && view.node.host == node.host
}

/// The finding if the plan starts a node that the last recovery has given up, and no survivor could be asked. `gone` are the
/// servers that a new recovery declares lost.
pub(crate) fn finding(
    job: &Job<'_>,
    plan: &Plan,
    views: &[NodeView],
    gone: &BTreeSet<Sid>,
) -> Option<Finding> {
    let record = Record::of(job, views)?;
    let recovery = match record.read(&job.ensemble) {
        Ok(recovery) => recovery?,
        Err(why) => {
            let may_form_a_quorum = plan.may_lose_writes || idle_quorum(views).is_some();
            return may_form_a_quorum.then(|| record.unreadable(&why));
        }
    };
    if !recovery.is_unconfirmed(&job.ensemble.name, views) || recovery.is_given_up(gone, views) {
        return None;
    }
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
        record.path.display()
    );
    Some(Finding::error(what, fix))
}

/// Updates the record from the facts with which a command has ended. A command that may have seen only lost nodes leaves it as it is.
pub(crate) fn remember(job: &Job<'_>, views: &[NodeView]) {
    let cluster = &job.ensemble.name;
    let Some(record) = Record::of(job, views) else { return };
    match record.read(&job.ensemble) {
        Err(why) => return job.context.warning(record.unreadable(&why).to_string()),
        Ok(Some(recovery)) if recovery.is_unconfirmed(cluster, views) => return,
        Ok(_) => {}
    }
    let Some((view, newest)) = MemberHistory::oldest_first(cluster, views).pop() else { return };
    match view.facts.as_ref().ok().and_then(|facts| facts.cluster_file.as_deref()) {
        Some(text) if !newest.recoveries.is_empty() => record.write(text, &*job.context.reporter),
        // The recovery was interrupted before it changed anything.
        _ => record.remove(),
    }
}
