//! The steps that start and stop servers, and the waits that complete them.

use std::slice;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use super::files::NewFiles;
use super::{CONTROL_TIMEOUT, ELECTION_TIMEOUT, Executor, unexpected};
use crate::base::advice::{advice, zkctl};
use crate::base::failure::{Failure, exit};
use crate::hosts::agent::protocol::{Answer, AwaitRequest, Awaited, NodeSpec, Request, Response};
use crate::hosts::agent::{FULL_DISK, FULL_DISKS, NO_SESSIONS};
use crate::hosts::facts::{self, NodeView};
use crate::inventory::Node;
use crate::planner::model::Effect;
use crate::planner::{Plan, Step, shortage_of_databases, waiting_copies};

/// Longest wait for a started server to serve. After some changes Apache ZooKeeper needs initLimit ticks.
const SERVE_TIMEOUT: Duration = Duration::from_secs(60);

/// How often the facts are gathered while started servers elect a leader.
const SHORTAGE_INTERVAL: Duration = Duration::from_millis(1500);

/// Lines of a server's log that a failure shows.
const LOG_LINES: usize = 12;

/// A request that starts or stops a server, and what the operator is told about it.
#[derive(Clone, Copy)]
pub(super) struct Control {
    request: fn(NodeSpec) -> Request,
    doing: &'static str,
    done: &'static str,
    failed: &'static str,
}

pub(super) const START: Control =
    Control { request: Request::Start, doing: "starting", done: "runs", failed: "it did not start" };
const RESTART: Control =
    Control { request: Request::Restart, doing: "restarting", done: "runs", failed: "it did not restart" };
pub(super) const STOP: Control =
    Control { request: Request::Stop, doing: "stopping", done: "stopped", failed: "it did not stop" };
pub(super) const RETIRE: Control = Control {
    request: Request::Retire,
    doing: "stopping permanently",
    done: "stopped permanently",
    failed: "it did not stop",
};

impl Executor {
    /// Starts or restarts servers, and waits for a write through each if the step expects them to serve.
    pub(super) async fn start_all(
        &self,
        step: &Step,
        nodes: &[NodeView],
        plan: &Plan,
        files: Arc<NewFiles>,
    ) -> Result<(), Failure> {
        if files.is_for_recovery() {
            self.stop_before_recovery(nodes).await;
        }
        self.each(nodes, |executor, view| {
            let control = if step.restarts() && view.is_running() { RESTART } else { START };
            let files = Arc::clone(&files);
            let is_awaited = step.serves;
            async move {
                let started = executor.start(&view, control, &files).await?;
                // The node's line for this step follows when its server has acknowledged a write.
                Ok(if is_awaited { String::new() } else { started })
            }
        })
        .await?;
        if !step.serves {
            return Ok(());
        }
        let served = self.each(nodes, |executor, view| async move { executor.await_write(&view.node).await });
        tokio::select! {
            result = served => result,
            failure = self.await_shortage(), if plan.leaderless => Err(failure),
        }
    }

    /// Completes when the facts rule out a quorum: servers find out only as they start that their databases are corrupt.
    async fn await_shortage(&self) -> Failure {
        let mut earlier = None;
        loop {
            tokio::time::sleep(SHORTAGE_INTERVAL).await;
            let views = self.glance(false).await;
            let found = shortage_of_databases(&views).or_else(|| waiting_copies(&views));
            // The hosts are not asked at one instant, so one look may catch servers that are taking a database.
            if let Some(finding) = found.as_ref().filter(|_| found == earlier) {
                return Failure::listing(exit::FAILED, [finding]);
            }
            earlier = found;
        }
    }

    /// A server that still ran would pass its old member list, which may have a higher version, to those that start without it. A host
    /// that fails here fails again when its server is started, and does not hold up the others.
    async fn stop_before_recovery(&self, nodes: &[NodeView]) {
        let mut tasks = JoinSet::new();
        for view in nodes.iter().filter(|view| view.is_running() || view.is_crash_looping()) {
            let (executor, node) = (self.clone(), view.node.clone());
            tasks.spawn(async move { executor.control(&node, STOP).await });
        }
        tasks.join_all().await;
    }

    async fn start(
        &self,
        view: &NodeView,
        mut control: Control,
        files: &NewFiles,
    ) -> Result<String, Failure> {
        // A running server would overwrite its epoch. An attempt of a crash loop may have read the old files.
        if (files.raised_epoch(view).is_some() && view.is_running())
            || (files.precede_start() && view.is_crash_looping())
        {
            self.control(&view.node, STOP).await?;
            control = START;
        }
        if files.precede_start() {
            self.configure(view, files, files.raised_epoch(view)).await?;
        }
        match self.control(&view.node, control).await? {
            Response::Started(started) => Ok(format!("{} as process {}", control.done, started.pid)),
            other => Err(self.failure_on(&view.node, START.failed, unexpected(&other))),
        }
    }

    /// Stops servers, and waits for a write through the others if the step leaves them a quorum.
    pub(super) async fn stop_all(
        &self,
        step: &Step,
        nodes: &[NodeView],
        views: &[NodeView],
        control: Control,
    ) -> Result<(), Failure> {
        self.each(nodes, move |executor, view| async move {
            executor.control(&view.node, control).await?;
            Ok(control.done.into())
        })
        .await?;
        // An ensemble that acknowledged no writes before the step will not do so after it.
        if step.writes <= Effect::Election && facts::acknowledges_writes(views) {
            self.await_quorum(&format!("{} had stopped", step.nodes.join(", "))).await?;
        }
        Ok(())
    }

    /// Permanently stops a replaced server. Its host gets an agent if it has none, and no other binary.
    pub(super) async fn retire_replaced(
        &self,
        step: &Step,
        old: &NodeView,
        views: &[NodeView],
    ) -> Result<(), Failure> {
        if old.host.agent.is_none() {
            let agent_only = Executor { program: Arc::clone(&self.agent), archive: None, ..self.clone() };
            agent_only.upload_to_all(slice::from_ref(old)).await?;
        }
        self.stop_all(step, slice::from_ref(old), views, RETIRE).await
    }

    pub(super) async fn control(&self, node: &Node, control: Control) -> Result<Response, Failure> {
        self.tell(node, control.doing);
        let request = (control.request)(NodeSpec::for_request(&self.ensemble, node));
        let answer = self.fleet.ask(&self.ensemble, node, &request, CONTROL_TIMEOUT).await;
        answer.map_err(|answer| self.failure_on(node, control.failed, answer))
    }

    /// Waits until the node serves and has acknowledged a write. Opening a session is one.
    pub(super) async fn await_write(&self, node: &Node) -> Result<String, Failure> {
        self.tell(node, "waiting until a write is acknowledged");
        let spec = NodeSpec::of(&self.ensemble, node);
        let request =
            Request::Await(AwaitRequest { node: spec, timeout_ms: SERVE_TIMEOUT.as_millis() as u64 });
        let what = format!("it did not acknowledge a write within {} s", SERVE_TIMEOUT.as_secs());
        match self.fleet.ask(&self.ensemble, node, &request, SERVE_TIMEOUT + Duration::from_secs(15)).await {
            Ok(Response::Awaited(awaited)) => match *awaited {
                Awaited { session_ms: Some(_), reason: Some(late), .. } => {
                    let what = "its server is serving, but a unit that was restarted with it is not active";
                    Err(self.failure_on(node, what, late))
                }
                Awaited { session_ms: Some(ms), answer: Answer::Serving(srvr), .. } => {
                    Ok(format!("{}; a write was acknowledged in {ms} ms", srvr.mode.text()))
                }
                Awaited { session_ms: Some(ms), .. } => Ok(format!("a write was acknowledged in {ms} ms")),
                Awaited { reason: None, answer: Answer::Serving(srvr), .. } => {
                    Ok(format!("{}; only the other servers serve clients", srvr.mode.text()))
                }
                Awaited { reason: Some(reason), .. } if reason == FULL_DISKS || reason == NO_SESSIONS => {
                    Err(self.failure_on(node, "it refuses writes", reason))
                }
                Awaited { reason: Some(reason), .. } if reason == FULL_DISK => {
                    Err(self.failure_on(node, "it does not join the ensemble", reason))
                }
                Awaited { alive, reason, .. } => {
                    let what = if alive { &what } else { "it started, and then exited" };
                    let answer = reason.unwrap_or_else(|| "no reason was given".into());
                    Err(self.failure_with_log(node, what, answer).await)
                }
            },
            Ok(other) => Err(self.failure_on(node, &what, unexpected(&other))),
            Err(answer) => Err(self.failure_with_log(node, &what, answer).await),
        }
    }

    /// Waits until the ensemble acknowledges writes again. `after` names the event for the error message.
    pub(super) async fn await_quorum(&self, after: &str) -> Result<(), Failure> {
        let begun = Instant::now();
        loop {
            let views = self.glance(true).await;
            let runs = views.iter().any(NodeView::is_running);
            if !runs || facts::acknowledges_writes(&views) {
                return Ok(());
            }
            if begun.elapsed() > ELECTION_TIMEOUT {
                let what = format!(
                    "after {after}, the other servers acknowledged no write for {} s",
                    ELECTION_TIMEOUT.as_secs()
                );
                return Err(Failure::new(exit::FAILED, what)
                    .advise(advice!("`{}` shows each server's state", zkctl!("status"))));
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// As `failure_on`, with the end of the server's log unless the answer has it.
    async fn failure_with_log(&self, node: &Node, what: &str, answer: String) -> Failure {
        let request = Request::Log { node: NodeSpec::of(&self.ensemble, node), lines: LOG_LINES };
        let log = match self.fleet.ask(&self.ensemble, node, &request, Duration::from_secs(5)).await {
            Ok(Response::Log(lines))
                if !lines.iter().any(|line| !line.is_empty() && answer.contains(line)) =>
            {
                lines
            }
            _ => Vec::new(),
        };
        let mut failure = self.failure_on(node, what, answer);
        failure.log = log;
        failure
    }
}
