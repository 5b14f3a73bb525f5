//! `zkctl restore`: replaces the database of every server with a backup.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::task::JoinSet;

use super::manifest::Manifest;
use super::replace;
use super::source::zxid_of;
use crate::agent::protocol::Answer;
use crate::clock::utc_now;
use crate::event::{Event, Question, Reporter, StepCounter};
use crate::execute::{Executor, Planner, keeps_locks};
use crate::facts::NodeView;
use crate::failure::{Failure, exit};
use crate::inventory::Node;
use crate::job::{Context, Job, Outcome};
use crate::plan::control::{Control, Verb, control, restore as plan_for};
use crate::plan::converge::{FIRST_LOG_BYTES, lacks_room};
use crate::plan::model::Effect;
use crate::plan::{Action, Obstacle, Plan, Step, refusals};
use crate::transport::{Command, Output};
use zkctl_proto::format::contents::Contents;
use zkctl_proto::zxid::Epoch;

/// Writes the snapshot from which the ensemble starts in an epoch, and returns its path.
pub type Write = Box<dyn FnOnce(Epoch) -> Result<PathBuf, String> + Send>;

/// The znode count that a server reports for an empty tree.
const BUILT_IN_ZNODES: u64 = 5;
/// A snapshot's overhead per znode, beyond path and data.
const BYTES_OF_ZNODE: u64 = 100;

/// Restores the backup that `manifest` describes to all nodes.
pub async fn restore(
    context: &Context,
    manifest: &Manifest,
    dry_run: bool,
    write: Write,
) -> Result<Outcome, Failure> {
    let (job, nodes) = Job::open(context, &[])?;
    let wanted = Control::new(&job.ensemble, Verb::Start, &nodes);
    let outcome = carry_out(&job, &wanted, manifest, dry_run, write).await;
    job.end(outcome).await
}

async fn carry_out(
    job: &Job<'_>,
    wanted: &Control,
    manifest: &Manifest,
    dry_run: bool,
    write: Write,
) -> Result<Outcome, Failure> {
    let views = job.settled_facts().await;
    let mut plan = plan_for(wanted, &views);
    plan.notes.splice(0..0, notes(manifest));
    plan.refusals.extend(refusals(lacking_room(&views, &manifest.contents), exit::PREFLIGHT));
    if dry_run || !plan.refusals.is_empty() {
        return Ok(Outcome::not_run(plan));
    }
    job.context.reporter.report(&Event::Plan(&plan));
    job.context.agree_to(&question(&job.ensemble.name, &views))?;
    let locks = job.lock(&views, "restore", &plan).await?;
    let views = job.settled_facts().await;
    if let Some(failure) = Failure::refused(&plan_for(wanted, &views).refusals) {
        return Err(failure);
    }
    let nodes: Vec<Node> =
        views.iter().filter(|v| v.in_inventory && v.facts.is_ok()).map(|v| v.node.clone()).collect();
    let reporter = Arc::clone(&job.context.reporter);
    let steps = Arc::new(StepCounter::new(reporter, plan.steps.len()));
    let work = Restore { job, wanted, nodes, steps };
    work.replace(&views, manifest.epoch, write).await?;
    drop(locks);
    let views = job.settled_facts().await;
    Ok(job.outcome(plan, true, &views))
}

/// The nodes that have no room for the backup beside their present database, which stays.
fn lacking_room(views: &[NodeView], contents: &Contents) -> Vec<Obstacle> {
    let needed = contents.bytes + contents.znodes * BYTES_OF_ZNODE + FIRST_LOG_BYTES;
    let lacks = |view: &NodeView| {
        let free = view.facts.as_ref().ok()?.free_bytes.filter(|free| view.in_inventory && *free < needed)?;
        let fix = "make room: the present database stays beside the new one";
        Some(Obstacle::new(&view.node.name, lacks_room(view, free, needed), fix))
    };
    views.iter().filter_map(lacks).collect()
}

fn notes(manifest: &Manifest) -> [String; 2] {
    let (contents, time) = (&manifest.contents, manifest.contents.last_time.as_deref());
    let at = time.map(|time| format!(" of {time}")).unwrap_or_default();
    [
        format!(
            "the backup is of cluster {}; it brings back {} znodes, as of zxid {}{at}",
            manifest.cluster, contents.znodes, contents.last_zxid
        ),
        "all sessions end, and clients open new ones. The present databases stay on their hosts".into(),
    ]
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
    match views.iter().all(is_empty) {
        true => Question::plain(format!("Restore the backup to the empty cluster {name}?")),
        false => Question::certain(format!("This replaces all data of cluster {name}."), name),
    }
}

/// A restore that the operator has agreed to.
struct Restore<'a> {
    job: &'a Job<'a>,
    wanted: &'a Control,
    /// The nodes whose hosts are reachable.
    nodes: Vec<Node>,
    steps: Arc<StepCounter>,
}

const STOPPED: &str = "the servers are stopped, and cannot start until the restore is complete";
const AGAIN: &str = "run the same command again";

impl Restore<'_> {
    async fn replace(&self, views: &[NodeView], epoch: Epoch, write: Write) -> Result<(), Failure> {
        let unchanged = |failure: Failure| failure.state("the databases are as they were").next(AGAIN);
        // Upload agents first, while the servers still run: it takes time.
        self.run(views.to_vec(), Action::Upload).await.map_err(unchanged)?;
        self.begin(Action::CopyBackup).await.map_err(unchanged)?;
        let (snapshot, epoch) = self.snapshot(views, epoch, write).await.map_err(unchanged)?;
        let failed = |e: std::io::Error| Failure::new(exit::FAILED, format!("{}: {e}", snapshot.display()));
        let sum = replace::sha256(&snapshot).map_err(failed)?;
        let copy = |node: &Node| replace::copy(node, &snapshot, &sum, epoch);
        self.each("copying the backup", copy).await.map_err(unchanged)?;

        let views = self.job.settled_facts().await;
        self.run(views, Action::Stop).await.map_err(|failure| failure.next(AGAIN))?;
        let stopped = |failure: Failure| failure.state(STOPPED).next(AGAIN);
        self.begin(Action::Restore).await.map_err(|failure| failure.next(AGAIN))?;
        let aside = format!("version-2.before-restore-{}", utc_now().replace([':', '-'], ""));
        self.each("writing myid", replace::bar).await.map_err(stopped)?;
        self.each("replacing the database", |node| replace::swap(node, &aside)).await.map_err(stopped)?;
        self.each("writing myid", replace::admit).await.map_err(stopped)?;
        let text = format!("the old databases are beside the new ones, as {aside}");
        self.steps.report(&Event::Note(text));

        let views = self.job.settled_facts().await;
        let wanted = self.wanted.clone();
        let planner: Planner = Arc::new(move |views: &[NodeView]| control(&wanted, views));
        let started = self.executor(Arc::clone(&planner))?.run(&planner(&views), views).await;
        started.map_err(|failure| failure.next("`zkctl start` starts the servers with what was restored"))
    }

    /// Reports that a step begins, unless the operator wants to stop or a lock was lost.
    async fn begin(&self, action: Action) -> Result<(), Failure> {
        if self.job.context.interrupted.load(Ordering::Relaxed) {
            return Err(Failure::new(exit::INTERRUPTED, "interrupted between two steps"));
        }
        keeps_locks(&self.job.fleet, &self.job.ensemble, &self.nodes).await?;
        let text = Step::new(action, self.names()).title();
        self.steps.report(&Event::Step { number: 0, of: 0, text });
        Ok(())
    }

    fn executor(&self, planner: Planner) -> Result<Executor, Failure> {
        let reporter: Arc<dyn Reporter> = Arc::clone(&self.steps) as Arc<dyn Reporter>;
        Ok(Executor { reporter, ..self.job.executor(planner, None, None)? })
    }

    /// Runs the plan's steps with this action through an `Executor`. Every host whose database will be replaced must confirm
    /// them.
    async fn run(&self, views: Vec<NodeView>, action: Action) -> Result<(), Failure> {
        let wanted = self.wanted.clone();
        let planner: Planner = Arc::new(move |views: &[NodeView]| {
            let mut plan = plan_for(&wanted, views);
            plan.steps.retain(|step| step.action == action);
            plan
        });
        let step = Step { writes: Effect::Gap, ..Step::new(action, self.names()) };
        let agreed = Plan { steps: vec![step], ..Plan::default() };
        self.executor(planner)?.run(&agreed, views).await
    }

    fn names(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.name.clone()).collect()
    }

    /// Writes the snapshot for an epoch above all that clients can have seen.
    async fn snapshot(
        &self,
        views: &[NodeView],
        in_backup: Epoch,
        write: Write,
    ) -> Result<(PathBuf, Epoch), Failure> {
        let answers = self.each("reading epochs", replace::ask_epochs).await?;
        let on_disk = answers.iter().map(|answer| replace::epoch_in(answer));
        let seen = views.iter().filter_map(zxid_of).map(|zxid| zxid.epoch());
        let known = on_disk.chain(seen).chain([in_backup]).max().unwrap_or_default();
        let epoch = replace::epoch_after(known).ok_or_else(|| {
            let what = format!("no epoch is left after {known}: zxids are used up");
            Failure::new(exit::FAILED, what)
        })?;
        let written = tokio::task::spawn_blocking(move || write(epoch)).await;
        let written = written.map_err(|e| e.to_string()).and_then(|written| written);
        let failed = |why| Failure::new(exit::FAILED, format!("the snapshot could not be written: {why}"));
        Ok((written.map_err(failed)?, epoch))
    }

    /// Runs a command for every node at once, and returns the outputs when all have finished.
    async fn each(&self, what: &str, command: impl Fn(&Node) -> Command) -> Result<Vec<String>, Failure> {
        let mut tasks = JoinSet::new();
        for node in self.nodes.clone() {
            let (fleet, ensemble) = (Arc::clone(&self.job.fleet), Arc::clone(&self.job.ensemble));
            let command = command(&node);
            tasks.spawn(async move {
                let said = fleet.run(&ensemble, &node, command).await.and_then(Output::into_text);
                said.map_err(|why| (node, why))
            });
        }
        let mut out = Vec::new();
        let mut failure = None;
        for said in tasks.join_all().await {
            match said {
                Ok(said) => out.push(said),
                Err((node, why)) => {
                    self.steps.report(&Event::Failed { node: node.name.clone(), text: why.clone() });
                    let mut failed = Failure::new(exit::FAILED, format!("{what} failed"));
                    (failed.at, failed.answer) = (Some((node.name, node.host)), Some(why));
                    failure.get_or_insert(failed);
                }
            }
        }
        failure.map_or(Ok(out), Err)
    }
}
