//! Executes one step of a plan. A step that starts a server is done when a write has been acknowledged through that server.

mod credentials;
mod databases;
mod files;
mod host_command;
mod members;
mod owners;
mod secret;
mod servers;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;

use self::files::{Data, NewFiles};
use self::servers::{RETIRE, STOP};
use crate::base::failure::{Failure, exit};
use crate::hosts::agent::protocol::Response;
use crate::hosts::facts::{ANSWER_TIMEOUT, NodeView};
use crate::hosts::transport::{FactsTimeout, Fleet, Program, Target};
use crate::identity::{Inquiry, MemberHistory, Project};
use crate::inventory::{Ensemble, Node};
use crate::planner::goal::Goal;
use crate::planner::step::Update;
use crate::planner::{Action, Plan, Step};
use crate::runner::event::{Event, Reporter};

/// Longest wait for the others to acknowledge writes again after a server has left.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout of a request that starts, stops or configures a server.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(100);

pub(crate) const AGAIN: &str = "run the same command again; it resumes at this step";
const FIX_AND_REPEAT: &str = "fix the cause and run the same command again; it resumes at this step";

/// The connections, files and binaries with which steps are executed.
#[derive(Clone)]
pub(crate) struct Executor {
    pub(crate) ensemble: Arc<Ensemble>,
    pub(crate) fleet: Arc<Fleet>,
    pub(crate) project: Arc<Project>,
    /// The desired state of the nodes' files; absent for commands that change none.
    pub(crate) goal: Option<Arc<Goal>>,
    /// The binary for hosts without an agent.
    pub(crate) agent: Arc<Program>,
    /// The binary for servers: `agent`, unless the operator named another.
    pub(crate) program: Arc<Program>,
    /// The archive of Apache ZooKeeper, if zkctl installs it somewhere.
    pub(crate) archive: Option<Arc<Program>>,
    pub(crate) reporter: Arc<dyn Reporter>,
    pub(crate) approver: Arc<dyn super::event::Approver>,
    /// Set when the operator wants to stop after the present step.
    pub(crate) interrupted: Arc<AtomicBool>,
}

impl Executor {
    fn inquiry(&self) -> Inquiry<'_> {
        Inquiry { fleet: &self.fleet, ensemble: &self.ensemble, project: &self.project }
    }

    pub(crate) async fn facts(&self) -> Vec<NodeView> {
        let interrupted = || self.interrupted.load(Ordering::Relaxed);
        self.inquiry().gather_settled(interrupted, |text| self.reporter.waiting(text)).await
    }

    /// The facts of this moment, which may be that of an election. With `session`, servers are asked to acknowledge a write.
    pub(super) async fn glance(&self, session: bool) -> Vec<NodeView> {
        self.inquiry().gather(session, FactsTimeout::ForAnswers(ANSWER_TIMEOUT)).await
    }

    /// Executes `step`, the first step of a plan that was made from `views`.
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
    pub(crate) async fn execute(
        &self,
        step: &Step,
        plan: &Plan,
        views: &[NodeView],
        history: &MemberHistory,
    ) -> Result<(), Failure> {
        let nodes: Vec<NodeView> =
            views.iter().filter(|view| step.nodes.contains(&view.node.name)).cloned().collect();
        let files = async |update: &Update| {
            let mut files = NewFiles::new(self.goal.as_deref(), update, plan, views, history);
            let writes_zoo_cfg = update.release.is_none() && (files.precede_start() || !step.starts());
            if let Some(rollout) = files.rollout().filter(|_| writes_zoo_cfg) {
                files.secret = self.missing_values(rollout, &nodes, views).await?;
            }
            Ok::<_, Failure>(Arc::new(files))
        };
        match &step.action {
            Action::Upload => self.upload_to_all(&nodes).await,
            Action::CreateUsers(users) => self.create_users(users).await,
            Action::Configure(update) => self.configure_all(&nodes, files(update).await?).await,
            Action::Start(update) | Action::Restart(update) => {
                self.announce(&nodes, views).await;
                self.start_all(step, &nodes, plan, files(update).await?).await
            }
            Action::Lead => self.transfer_leadership(&nodes, views).await,
            Action::Reconfigure(reconfig) => self.reconfigure(&reconfig.members, views).await,
            Action::Stop => self.stop_all(step, &nodes, views, STOP).await,
            Action::Exec { command, .. } => self.run_command(command, &nodes).await,
            Action::Retire => self.stop_all(step, &nodes, views, RETIRE).await,
            Action::RetireReplaced(old) => self.retire_replaced(step, old, views).await,
            Action::Destroy => self.destroy_all(&nodes, Data::Keep).await,
            Action::DestroyData => self.destroy_all(&nodes, Data::Delete).await,
            Action::SetAside => self.set_databases_aside(&nodes, views).await,
            Action::Adopt => self.adopt_databases(&nodes, views).await,
            Action::CopyBackup(backup) => self.copy_backup(backup, &nodes, views).await,
            Action::Restore(backup) => self.replace_databases(backup, &nodes).await,
            Action::CreateAuthority(file) => self.create_authority(file),
            Action::AddAuthority(file) | Action::RemoveAuthority(file) => {
                credentials::replace_authority(file)
            }
            Action::WriteCertificates { files, .. } => self.write_certificates(files).await,
        }
    }

    /// Runs `work` for several nodes concurrently. Reports every failure, and returns the first.
    async fn each<F, W>(&self, views: &[NodeView], work: F) -> Result<(), Failure>
    where
        F: Fn(Executor, NodeView) -> W,
        W: Future<Output = Result<String, Failure>> + Send + 'static,
    {
        let mut tasks = JoinSet::new();
        for view in views {
            let (name, task) = (view.node.name.clone(), work(self.clone(), view.clone()));
            tasks.spawn(async move { (name, task.await) });
        }
        let mut failures: Vec<(String, Failure)> = Vec::new();
        while let Some(done) = tasks.join_next().await {
            match done {
                Ok((node, Ok(text))) => self.reporter.report(&Event::Done { node, text }),
                Ok((node, Err(failure))) => {
                    self.reporter.report(&Event::Failed { node: node.clone(), text: failure.what.clone() });
                    failures.push((node, failure));
                }
                Err(error) => failures.push((String::new(), Failure::new(exit::FAILED, error.to_string()))),
            }
        }
        failures.sort_by(|a, b| a.0.cmp(&b.0));
        let count = failures.len();
        let Some((_, mut first)) = failures.into_iter().next() else { return Ok(()) };
        first.exit = if count < views.len() { exit::PARTIAL } else { exit::FAILED };
        Err(first)
    }

    fn tell(&self, node: &Node, text: impl Into<String>) {
        self.reporter.report(&Event::Working { node: node.name.clone(), text: text.into() });
    }

    fn failure_on(&self, node: &Node, what: &str, answer: String) -> Failure {
        let mut failure = Failure::new(exit::FAILED, what);
        let host = Target::of(&self.ensemble, node).name().to_owned();
        failure.at = Some((node.name.clone(), host));
        failure.answer = Some(answer);
        failure.next(FIX_AND_REPEAT)
    }
}

/// Fails if a host has released its lock, as happens when this process was suspended for a minute.
pub(crate) async fn keeps_locks(fleet: &Fleet, ensemble: &Ensemble, nodes: &[Node]) -> Result<(), Failure> {
    let lost = fleet.lost_locks(ensemble, nodes).await;
    if lost.is_empty() {
        return Ok(());
    }
    let what = format!("the lock on {} was lost: another command may be operating there", lost.join(", "));
    Err(Failure::new(exit::LOCKED, what).state("no other step was begun").next(AGAIN))
}

/// A failure between or within steps, after which the same command can go on.
pub(crate) fn unfinished(what: String) -> Failure {
    Failure::new(exit::PARTIAL, what).state("no further step was begun").next(AGAIN)
}

fn rewrites_zoo_cfg(view: &NodeView) -> bool {
    view.runs(|engine| engine.rewrites_zoo_cfg)
}

fn unexpected(response: &Response) -> String {
    format!("the agent sent an unexpected reply: {}", serde_json::to_string(response).unwrap_or_default())
}
