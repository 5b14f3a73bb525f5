//! `zkctl restore`: replaces the database of every server with a backup.
//!
//! An interrupted restore leaves old data on some servers and new data on others, and either group could form a majority. So a
//! restore prevents all servers from starting, from the moment it replaces the first database until it has replaced the last
//! (`whatever_fails_no_ensemble_can_start_that_was_restored_in_part`).

use std::sync::{Arc, Mutex, OnceLock};

use super::manifest::Manifest;
use crate::base::advice::{advice, zkctl};
use crate::base::failure::{Failure, exit};
use crate::base::finding::{Finding, Verdict};
use crate::hosts::agent::protocol::Answer;
use crate::hosts::facts::NodeView;
use crate::planner::control::{Control, Verb, control, restore as plan_for};
use crate::planner::fitness::{FIRST_LOG_BYTES, lacks_room};
use crate::planner::step::{Backup, WriteSnapshot};
use crate::planner::{Action, Plan, Step};
use crate::rules::Situation;
use crate::runner::event::Question;
use crate::runner::executor::Executor;
use crate::runner::job::{Context, Job, Outcome};
use crate::runner::{self, Operation};
use zkctl_proto::format::contents::{Contents, Digest};

/// The znode count that a server reports for an empty tree.
const BUILT_IN_ZNODES: u64 = 5;
/// A snapshot's overhead per znode, beyond path and data.
const BYTES_OF_ZNODE: u64 = 100;

/// Restores the backup that `manifest` describes to all nodes.
/// `name` is that of a snapshot or data directory, which has no manifest of its own.
pub async fn restore(
    context: &Context,
    (manifest, name): (&Manifest, Option<&str>),
    dry_run: bool,
    write: WriteSnapshot,
) -> Result<Outcome, Failure> {
    let (job, nodes) = Job::open(context, &[])?;
    let wanted = Control::new(&job.ensemble, Verb::Start, &nodes);
    let notes = notes(manifest, name);
    let backup = Arc::new(Backup {
        epoch: manifest.epoch,
        write_snapshot: Mutex::new(Some(write)),
        new_epoch: OnceLock::new(),
    });
    let restore = Restore { job: &job, wanted, manifest, notes, backup, progress: Progress::Planned };
    runner::run(&job, "restore", dry_run, |_| Ok(restore)).await
}

/// The nodes that have no room for the backup beside their present database, which stays.
fn lacking_room(views: &[NodeView], contents: &Contents) -> Vec<Finding> {
    let needed = contents.bytes + contents.znodes * BYTES_OF_ZNODE + FIRST_LOG_BYTES;
    let lacks = |view: &NodeView| {
        let free = view.facts.as_ref().ok()?.free_bytes.filter(|free| view.in_inventory && *free < needed)?;
        let fix = "free some disk space: the current database is kept in addition to the restored database";
        Some(Finding::error(lacks_room(view, free, needed), fix).on(&view.node.name))
    };
    views.iter().filter_map(lacks).collect()
}

fn notes(manifest: &Manifest, name: Option<&str>) -> Vec<String> {
    let (contents, time) = (&manifest.contents, manifest.contents.last_time.as_deref());
    let at = time.map(|time| format!(" of {time}")).unwrap_or_default();
    let source =
        name.map_or_else(|| format!("the backup is of cluster {}; it", manifest.cluster), str::to_owned);
    let mut notes = vec![format!(
        "{source} brings back {} znodes, as of zxid {}{at}",
        contents.znodes, contents.last_zxid
    )];
    if name.is_some() && time.is_none() {
        notes.push(
            "the snapshot comes without a txn log, so later writes are missing. If Apache ZooKeeper took the snapshot \
             while clients were writing, the snapshot may contain a partial transaction. Restore the data directory \
             with its logs (--log-dir) if you have them"
                .into(),
        );
    }
    if name.is_some() && contents.digest == Digest::Differs {
        notes.push("the znodes in this backup differ from the leader's; compare them with a backup of another server".into());
    }
    notes.push(
        "all sessions end, and clients open new ones. The current databases are kept on their hosts".into(),
    );
    notes
}

/// The confirmation to ask for. Replacing existing data requires typing the cluster's name.
fn question(name: &str, views: &[NodeView]) -> Question {
    let is_empty = |view: &NodeView| match &view.facts {
        Ok(facts) => match &facts.answer {
            Answer::Serving(srvr) => srvr.znodes <= BUILT_IN_ZNODES,
            _ => !facts.has_data && facts.process.is_none(),
        },
        Err(_) => true,
    };
    if views.iter().all(is_empty) {
        Question::plain(format!("Restore the backup to the empty cluster {name}?"))
    } else {
        Question::certain(format!("This replaces all data of cluster {name}."), name)
    }
}

/// How far a restore has come. The facts do not show it, so a repeated command begins anew.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Planned,
    /// The nodes are chosen: those that were reachable under the locks.
    Begun,
    /// The backup is beside the databases.
    Copied,
    /// No server can start.
    Replacing,
    Replaced,
}

struct Restore<'a> {
    job: &'a Job<'a>,
    wanted: Control,
    manifest: &'a Manifest,
    notes: Vec<String>,
    backup: Arc<Backup>,
    progress: Progress,
}

const AGAIN: &str = "run the same command again";

impl Operation for Restore<'_> {
    type Facts = Vec<NodeView>;

    fn situation<'a>(&'a self, views: &'a Vec<NodeView>) -> Situation<'a> {
        match self.progress {
            Progress::Replaced => Situation::of_control(self.job.inquiry(), &self.wanted, views),
            _ => Situation::of_restore(self.job.inquiry(), &self.wanted, views),
        }
    }

    fn plan(&self, views: &Vec<NodeView>) -> Plan {
        let is_silent = |view: &NodeView| view.facts.is_err() && self.wanted.nodes.contains(&view.node.name);
        let mut plan = plan_for(&self.wanted, &self.backup, views);
        match self.progress {
            Progress::Planned => drop(plan.notes.splice(0..0, self.notes.clone())),
            Progress::Replaced => return control(&self.wanted, views),
            // Its server may run, and must not be left with the old database.
            _ if views.iter().any(is_silent) => return Plan::default(),
            Progress::Begun => {}
            Progress::Copied | Progress::Replacing => {
                plan.steps.retain(|step| !matches!(step.action, Action::CopyBackup(_)))
            }
        }
        plan
    }

    async fn check(&self, _: &Plan, views: &Vec<NodeView>) -> Verdict {
        Verdict::refusing(exit::PREFLIGHT, lacking_room(views, &self.manifest.contents))
    }

    fn question(&self, _: &Plan, views: &Vec<NodeView>) -> Option<Question> {
        Some(question(&self.job.ensemble.name, views))
    }

    fn begin(&mut self, _: &mut Plan, views: &Vec<NodeView>) -> Result<(), Failure> {
        self.wanted
            .nodes
            .retain(|name| views.iter().any(|view| view.node.name == *name && view.facts.is_ok()));
        self.progress = Progress::Begun;
        Ok(())
    }

    fn before_step(&mut self, step: &Step, _: &Vec<NodeView>) -> Result<(), Failure> {
        if matches!(step.action, Action::Restore(_)) {
            self.progress = Progress::Replacing;
        }
        Ok(())
    }

    fn after_step(&mut self, step: &Step) -> Result<(), Failure> {
        match step.action {
            Action::CopyBackup(_) => self.progress = Progress::Copied,
            Action::Restore(_) => self.progress = Progress::Replaced,
            _ => {}
        }
        Ok(())
    }

    /// Only the restored database has an epoch that high.
    fn verify(&self, views: &Vec<NodeView>) -> Result<(), Failure> {
        let (Progress::Replaced, Some(&epoch)) = (self.progress, self.backup.new_epoch.get()) else {
            return Err(Failure::new(exit::FAILED, "the databases were not replaced"));
        };
        for view in
            views.iter().filter(|view| view.facts.is_ok() && self.wanted.nodes.contains(&view.node.name))
        {
            runner::serves(view, views)?;
            if view.zxid().is_none_or(|zxid| zxid.epoch() < epoch) {
                let what = format!("{}: its server does not serve the restored database", view.node.name);
                let next =
                    format!("check that its zoo.cfg has `dataDir={}`; then {AGAIN}", view.node.paths.data);
                return Err(Failure::new(exit::FAILED, what).next(next));
            }
        }
        Ok(())
    }

    async fn recover(&mut self, executor: Executor, failure: Failure) -> Failure {
        match self.progress {
            Progress::Planned | Progress::Begun => {
                failure.state("the databases are as they were").next(AGAIN)
            }
            Progress::Copied => failure.next(AGAIN),
            Progress::Replacing => failure
                .state("the servers are stopped, and cannot start until the restore is complete")
                .next(AGAIN),
            Progress::Replaced
                if control(&self.wanted, &executor.facts().await).is_empty() && failure.at.is_none() =>
            {
                failure
            }
            Progress::Replaced => {
                failure.advise(advice!("`{}` starts the servers with the restored data", zkctl!("start")))
            }
        }
    }
}
