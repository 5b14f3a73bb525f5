//! Remembers a cluster's last recovery in the project. On the hosts only the survivors have that record, so while they are
//! unreachable, the lost nodes would look like an ordinary majority that is stopped.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::Job;
use crate::base::durable;
use crate::base::finding::Finding;
use crate::hosts::facts::member_history::MemberHistory;
use crate::hosts::facts::{ClusterFile, NodeView, Service, cluster_id};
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
    /// The records of the cluster with this id: in the project of `directory`, and in that of the inventory if that is another one.
    /// Their names have the id, because two inventories may use the same name for different clusters.
    pub(crate) fn all(directory: &Path, ensemble: &Ensemble, id: &str) -> Vec<Record> {
        // The id was read from a host, so it must not be able to name another directory.
        let id: String = id.chars().filter(char::is_ascii_alphanumeric).collect();
        let record = |project: &Path| Record {
            project: project.to_owned(),
            path: state_dir(project).join(format!("recovery-of-{}-{id}", ensemble.name)),
        };
        let existing_state = |project: &Path| state_dir(project).canonicalize().ok();
        let inventory = ensemble.file.canonicalize().unwrap_or_default();
        let other = inventory.parent().filter(|project| {
            existing_state(project).is_some_and(|state| Some(state) != existing_state(directory))
        });
        std::iter::once(directory).chain(other).map(record).collect()
    }

    /// The records of the cluster that these facts show, if they show one.
    pub(crate) fn of(job: &Job<'_>, views: &[NodeView]) -> Vec<Record> {
        let id = cluster_id(&job.ensemble.name, views);
        id.map(|id| Record::all(&job.context.directory, &job.ensemble, &id)).unwrap_or_default()
    }

    /// Whether the record may be about an ensemble of other nodes than those of the facts.
    pub(crate) fn tells_more_than(&self, ensemble: &Ensemble, views: &[NodeView]) -> bool {
        match self.read(ensemble) {
            Ok(recovery) => recovery.is_some_and(|recovery| recovery.is_unconfirmed(&ensemble.name, views)),
            Err(_) => true,
        }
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

    fn second_ensemble(&self, unconfirmed: &LastRecovery, views: &[NodeView]) -> Option<Finding> {
        let serving = unconfirmed.lost_names(views, |view| matches!(view.service(), Service::As(_)))?;
        // A leader that ssh cannot reach may be that of the recovered ensemble.
        let has_leader = views.iter().any(|view| view.facts.is_ok() && view.says_it_leads());
        has_leader.then(|| self.against(unconfirmed, &serving, "came back and formed"))
    }

    /// The finding against a second ensemble of the `lost` nodes. `verb` says whether it exists yet.
    fn against(&self, recovery: &LastRecovery, lost: &str, verb: &str) -> Finding {
        let danger = format!("the ensemble was recovered without {lost}, which {verb} a second ensemble");
        self.no_survivor(recovery, &danger)
    }

    /// The finding against using the data of the reachable nodes.
    fn outdated_data(&self, ensemble: &Ensemble, views: &[NodeView]) -> Option<Finding> {
        let recovery = match self.read(ensemble) {
            Ok(recovery) => recovery.filter(|it| it.is_unconfirmed(&ensemble.name, views))?,
            Err(why) => {
                let all_answered = MemberHistory::of_each(&ensemble.name, views).len() == views.len();
                // A directory that this user may not enter is no sign of a recovery.
                return (self.path.exists() && !all_answered).then(|| self.unreadable(&why));
            }
        };
        let danger = "the reachable nodes have missed the last recovery, so their data may be outdated";
        self.second_ensemble(&recovery, views).or_else(|| Some(self.no_survivor(&recovery, danger)))
    }

    fn no_survivor(&self, recovery: &LastRecovery, danger: &str) -> Finding {
        let survivors = recovery.survivors.iter().map(|node| format!("{} on {}", node.name, node.host));
        let what = format!(
            "{danger}. The recovered ensemble ({}) is unreachable, or is not the one that the inventory describes",
            survivors.collect::<Vec<_>>().join(", ")
        );
        let fix = format!(
            "use the current inventory, and check that ssh reaches its hosts. If the recovered ensemble no longer exists, or if you \
             have stopped it and no longer need its data, remove {}",
            self.path.display()
        );
        Finding::error(what, fix)
    }

    fn unreadable(&self, why: &str) -> Finding {
        let what = format!(
            "{} cannot be read ({why}), so zkctl cannot tell which nodes were declared lost in the last recovery",
            self.path.display()
        );
        let fix = "make sure that the inventory is current and that ssh reaches its hosts, and then remove the file. \
             After that, the next command that changes the ensemble writes a new one";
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

    /// Whether this node may be a lost server, and is not known to have replaced one.
    fn may_have_lost(&self, view: &NodeView) -> bool {
        self.history.may_be_lost(&view.node) && !self.survivors.iter().any(|node| shows(view, node))
    }

    /// The names of the lost nodes for which `matters` holds, if there are any.
    fn lost_names(&self, views: &[NodeView], matters: impl Fn(&NodeView) -> bool) -> Option<String> {
        let lost = views.iter().filter(|view| matters(view) && self.may_have_lost(view));
        let names: Vec<&str> = lost.map(|view| view.node.name.as_str()).collect();
        (!names.is_empty()).then(|| names.join(", "))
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

/// The finding if no survivor of the last recovery could be asked, and the plan starts a node that was given up, or a server in an
/// ensemble of such nodes. `gone` are the servers that a new recovery declares lost.
pub(crate) fn finding(
    job: &Job<'_>,
    plan: &Plan,
    views: &[NodeView],
    gone: &BTreeSet<Sid>,
) -> Option<Finding> {
    Record::of(job, views).iter().find_map(|record| finding_of(record, job, plan, views, gone))
}

fn finding_of(
    record: &Record,
    job: &Job<'_>,
    plan: &Plan,
    views: &[NodeView],
    gone: &BTreeSet<Sid>,
) -> Option<Finding> {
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
    let Some(started) = recovery.lost_names(views, |view| is_started(&view.node)) else {
        return record.second_ensemble(&recovery, views);
    };
    Some(record.against(&recovery, &started, "could form"))
}

/// The finding if nodes that the last recovery has given up serve under a leader that knows nothing of that recovery, and no survivor
/// could be asked.
pub(crate) fn second_ensemble(directory: &Path, ensemble: &Ensemble, views: &[NodeView]) -> Option<Finding> {
    let id = cluster_id(&ensemble.name, views)?;
    Record::all(directory, ensemble, &id).iter().find_map(|record| {
        let recovery = record.read(ensemble).ok().flatten();
        record.second_ensemble(&recovery.filter(|it| it.is_unconfirmed(&ensemble.name, views))?, views)
    })
}

/// The finding against using the nodes' data if no survivor of the last recovery could be asked. It does not matter whether the
/// reachable nodes serve, or who leads them.
pub(crate) fn outdated_data(job: &Job<'_>, views: &[NodeView]) -> Option<Finding> {
    Record::of(job, views).iter().find_map(|record| record.outdated_data(&job.ensemble, views))
}

/// Like `remember`, but only if the inventory still lists a lost node. A scheduled backup runs in a project that sees no other command.
pub(crate) fn remember_for_old_inventory(job: &Job<'_>, views: &[NodeView]) {
    let history = MemberHistory::of(&job.ensemble.name, views);
    if !history.recoveries.is_empty() && job.ensemble.nodes.iter().any(|node| history.may_be_lost(node)) {
        remember(job, views);
    }
}

/// Updates the records from the facts with which a command has ended. A command that may have seen only lost nodes changes none.
pub(crate) fn remember(job: &Job<'_>, views: &[NodeView]) {
    let Some((view, newest)) = MemberHistory::oldest_first(&job.ensemble.name, views).pop() else { return };
    let text = view.facts.as_ref().ok().and_then(|facts| facts.cluster_file.as_deref());
    for record in Record::of(job, views) {
        if let Err(why) = record.read(&job.ensemble) {
            job.context.warning(record.unreadable(&why).to_string());
        }
        match text {
            _ if record.tells_more_than(&job.ensemble, views) => {}
            Some(text) if !newest.recoveries.is_empty() => record.write(text, &*job.context.reporter),
            // The recovery was interrupted before it changed anything.
            _ => record.remove(),
        }
    }
}
