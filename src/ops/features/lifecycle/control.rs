//! `start`, `stop`, `restart` and `lead`: of all nodes, or of some.

use std::sync::Arc;

use crate::base::advice::{advice, zkctl};
use crate::base::claim::Claim;
use crate::base::failure::{Failure, exit};
use crate::engine::Engine;
use crate::hosts::facts::{NodeView, acknowledges_writes};
use crate::planner::Plan;
use crate::planner::control::{Control, Verb, control as plan_for};
use crate::planner::model::Effect;
use crate::rules::{Situation, plans};
use crate::runner::event::{Event, Question};
use crate::runner::executor::Executor;
use crate::runner::job::{Context, Job, Outcome};
use crate::runner::{self, Operation};

#[derive(Clone, Debug, Default)]
pub struct ControlOptions {
    /// The nodes; all when empty.
    pub nodes: Vec<String>,
    /// Stop nodes even if the others lose their majority.
    pub force: bool,
    /// Only show the plan.
    pub dry_run: bool,
}

/// Starts, stops or restarts nodes, or transfers leadership.
pub async fn control(context: &Context, verb: Verb, options: &ControlOptions) -> Result<Outcome, Failure> {
    let (job, nodes) = Job::open(context, &options.nodes)?;
    let wanted = Control { force: options.force, ..Control::new(&job.ensemble, verb, &nodes) };
    runner::run(&job, verb.word(), options.dry_run, |_| {
        Ok(Controlling { job: &job, wanted, skipped: Vec::new() })
    })
    .await
}

/// Starts the servers that a failed or interrupted run has left stopped. That run still holds the locks.
pub(super) async fn start_again(job: &Job<'_>, executor: Executor, wanted: Control) -> Result<(), Failure> {
    // These steps are not among the numbered ones of the run's plan.
    let reporter = job.context.reporting_only(|event| !matches!(event, Event::Step { .. })).reporter;
    let executor = Executor { interrupted: Arc::default(), reporter, ..executor };
    let mut starting = Controlling { job, wanted, skipped: Vec::new() };
    let views = executor.facts().await;
    let plan = runner::plan(&starting, &views);
    runner::left_over(&plan).map_or(Ok(()), Err)?;
    plan.verdict.result()?;
    for step in &plan.steps {
        job.note_undo(step.title()).await;
    }
    runner::execute(&executor, &mut starting, &plan, views, plan.clone()).await.map(drop)
}

struct Controlling<'a> {
    job: &'a Job<'a>,
    wanted: Control,
    /// The nodes that were unreachable when a restart began, each with the reason. If they return, they are still not restarted.
    skipped: Vec<String>,
}

impl Operation for Controlling<'_> {
    type Facts = Vec<NodeView>;

    fn situation<'a>(&'a self, views: &'a Vec<NodeView>) -> Situation<'a> {
        Situation::of_control(self.job.inquiry(), &self.wanted, views).with_files(self.job)
    }

    fn plan(&self, views: &Vec<NodeView>) -> Plan {
        let mut plan = plan_for(&self.wanted, views);
        plan.later.extend(self.skipped.iter().cloned());
        plan.later.sort();
        plan.later.dedup();
        plan
    }

    /// A start needs none, nor does a restart that does not interrupt writes.
    fn question(&self, plan: &Plan, views: &Vec<NodeView>) -> Option<Question> {
        let (wanted, cluster) = (&self.wanted, &self.wanted.ensemble.name);
        let running = || views.iter().filter(|view| view.in_inventory && view.is_running());
        let names = running().map(|view| view.node.name.as_str()).filter(|name| wanted.nodes.contains(*name));
        let names = names.collect::<Vec<_>>().join(", ");
        match wanted.verb {
            _ if plan.is_empty() => None,
            Verb::Start | Verb::Lead => None,
            Verb::Stop if running().all(|view| wanted.nodes.contains(&view.node.name)) => {
                Some(Question::typed(format!("This stops the whole cluster {cluster}."), cluster))
            }
            Verb::Stop => {
                let stopped =
                    views.iter().filter(|view| wanted.is_due(view)).map(|view| view.node.name.as_str());
                Some(Question::plain(format!(
                    "Stop {} of cluster {cluster}?",
                    Vec::from_iter(stopped).join(", ")
                )))
            }
            Verb::Restart | Verb::Upgrade => {
                let together =
                    plan.steps.iter().any(|step| step.starts() && step.nodes.len() > 1) && !names.is_empty();
                let asks = plan.worst() >= Effect::Gap || together;
                asks.then(|| Question::plain(format!("Restart {names} of cluster {cluster}?")))
            }
        }
    }

    /// Each step is reported when it begins.
    fn announce(&self, context: &Context, plan: &Plan) {
        let why = match self.wanted.verb {
            Verb::Stop => Claim::NotRunning.worded("none of these nodes runs"),
            Verb::Lead => "this node leads already",
            _ => "all these nodes run",
        };
        if plan.has_nothing_to_do() {
            context.note(format!("nothing to do: {why}"));
        } else if !plan.verdict.refuses() {
            context.report_all(plan.notes.iter().cloned(), Event::Warning);
        }
    }

    fn begin(&mut self, plan: &mut Plan, views: &Vec<NodeView>) -> Result<(), Failure> {
        if self.wanted.verb == Verb::Restart {
            self.skipped.clone_from(&plan.later);
            self.wanted.before = Some(Control::pids(views));
        }
        Ok(())
    }

    fn verify(&self, views: &Vec<NodeView>) -> Result<(), Failure> {
        let subjects = || views.iter().filter(|view| self.wanted.acts_on(view));
        match self.wanted.verb {
            Verb::Lead => Ok(()),
            Verb::Stop => subjects().find_map(started_by_hand).map_or(Ok(()), Err),
            _ => {
                subjects().find_map(taken_by_apache).map_or(Ok(()), Err)?;
                are_up(views, |name| self.wanted.nodes.contains(name))
            }
        }
    }

    /// Names the nodes that are left, since repeating a restart would restart all again.
    async fn recover(&mut self, executor: Executor, failure: Failure) -> Failure {
        if self.wanted.verb != Verb::Restart {
            return failure;
        }
        let views = executor.facts().await;
        let plan = plans::control(self.job.inquiry(), &self.wanted, &views);
        let silent =
            views.iter().filter(|view| view.facts.is_err() && self.wanted.nodes.contains(&view.node.name));
        let mut left = plan.touched();
        left.extend(silent.map(|view| view.node.name.as_str()));
        failure.advise(if left.is_empty() {
            advice!("`{}` shows each server's state", zkctl!("status"))
        } else {
            advice!("`{}` restarts those that are left", zkctl!("restart").args(left))
        })
    }
}

/// Fails unless the servers of these nodes run, and serve if the ensemble has a quorum. Scripts start nodes one by one, so the
/// lack of a quorum is left to the outcome's status.
pub(super) fn are_up(views: &[NodeView], is_wanted: impl Fn(&str) -> bool) -> Result<(), Failure> {
    let is_up =
        |view| if acknowledges_writes(views) { runner::serves(view, views) } else { runner::runs(view) };
    views.iter().filter(|view| is_wanted(&view.node.name)).try_for_each(is_up)
}

/// The failure if a process that zkctl has not started runs on the node's files.
fn started_by_hand(view: &NodeView) -> Option<Failure> {
    let (name, host, pid) = (&view.node.name, &view.node.host, view.server_by_hand()?);
    let what = format!("{name} still runs as process {pid}, which zkctl has not started");
    Some(Failure::new(exit::FAILED, what).next(format!("stop that process on {host}")))
}

/// The failure if Apache ZooKeeper runs on a node that is deployed with zkctl's server. A node that a migration has not reached, or
/// has switched back, is still deployed with Apache ZooKeeper.
fn taken_by_apache(view: &NodeView) -> Option<Failure> {
    let (name, host, pid) = (&view.node.name, &view.node.host, view.process()?.pid);
    let is_migrated = view.node.engine == Engine::Zkctl && view.node_file()?.engine == Engine::Zkctl;
    (is_migrated && view.runs_apache()).then(|| {
        let what = format!("{name}: zkctl's server cannot start, because Apache ZooKeeper runs on its data as process {pid}");
        Failure::new(exit::FAILED, what).advise(advice!(
            "disable whatever has started that process on {host}, such as a cron job; then `{}` replaces it with zkctl's server",
            zkctl!("deploy")
        ))
    })
}
