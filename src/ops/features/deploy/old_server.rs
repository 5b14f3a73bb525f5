//! The server that `replace` must stop before its successor starts, since no two servers may have one id. The new inventory does not
//! name its host, so its facts are gathered with the old inventory.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::base::failure::exit;
use crate::base::finding::{Finding, Verdict};
use crate::hosts::facts::NodeView;
use crate::identity::Inquiry;
use crate::inventory::{Ensemble, Node};
use crate::planner::{Action, Plan, Step};
use crate::rules::plans;
use crate::runner::job::Job;
use crate::runner::restartable;

/// Longest wait for the old host to report its facts. After that the command fails, and starts no successor.
const FACTS_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) struct OldServer {
    /// The ensemble with the node on its old host.
    ensemble: Ensemble,
    /// The latest facts of that ensemble, which begin with its nodes in their order.
    views: Vec<NodeView>,
    /// The node's position in `views`.
    position: usize,
}

impl OldServer {
    /// `None` if the ensemble has no node of this name.
    pub(crate) fn new(ensemble: Ensemble, views: Vec<NodeView>, name: &str) -> Option<OldServer> {
        let position = ensemble.nodes.iter().position(|node| node.name == name)?;
        Some(OldServer { ensemble, views, position })
    }

    pub(crate) fn node(&self) -> &Node {
        &self.view().node
    }

    fn view(&self) -> &NodeView {
        &self.views[self.position]
    }

    pub(crate) async fn observe(&mut self, job: &Job<'_>) {
        let job = job.with_ensemble(self.ensemble.clone());
        let begun = Instant::now();
        self.views = job.settled_facts().await;
        while self.view().facts.is_err() && begun.elapsed() < FACTS_TIMEOUT {
            sleep(RETRY_INTERVAL).await;
            self.views = job.settled_facts().await;
        }
    }

    /// Whether the facts show that the server neither runs nor can start.
    pub(crate) fn has_left(&self) -> bool {
        let view = self.view();
        view.facts.is_ok() && !view.is_running() && !view.is_deployed()
    }

    /// The one step that stops the server, or the reasons why its successor must not start.
    pub(crate) fn plan(&self, job: &Job<'_>) -> Plan {
        let view = self.view();
        let Node { name, host, .. } = &view.node;
        let refuse = |code, what: String, fix: &str| {
            Plan::refused(Verdict::refusing(code, [Finding::error(what, fix).on(name)]))
        };
        if let Err(why) = &view.facts {
            let what = format!("its old server on {host} may still run, and {why}");
            return refuse(exit::PARTIAL, what, "run the command again");
        }
        if !view.is_deployed() {
            let what = format!("its old server on {host} was stopped, but is running again");
            return refuse(exit::FAILED, what, "find out what restarts the old server, such as a supervisor");
        }
        let leaving = self.leaving(job);
        let step = Step::new(Action::RetireReplaced(Box::new(view.clone())), vec![name.clone()]);
        Plan { steps: vec![Step { writes: leaving.worst(), ..step }], ..leaving }
    }

    /// Finds out what else would stop with the server.
    pub(crate) async fn check(&self, job: &Job<'_>) -> Verdict {
        restartable::check(&job.with_ensemble(self.ensemble.clone()), &self.leaving(job), &self.views).await
    }

    /// The server's permanent stop, as a plan for the old inventory.
    fn leaving(&self, job: &Job<'_>) -> Plan {
        let inquiry = Inquiry { ensemble: &self.ensemble, ..job.inquiry() };
        plans::of(plans::leaving(inquiry, &self.node().name, &self.views))
    }
}
