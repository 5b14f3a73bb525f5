//! `exec --rolling`: runs a command on one host after the other, while that host's servers are stopped.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use tokio::task::JoinSet;

use super::control::start_again;
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::failure::Failure;
use crate::base::support::locked;
use crate::features::inspect::fan_out::EXEC_TIMEOUT;
use crate::hosts::facts::NodeView;
use crate::hosts::facts::boot::{self, Boots};
use crate::hosts::facts::search::{self, SearchReport};
use crate::hosts::transport::{Command, Output, Target};
use crate::identity::cluster_id;
use crate::planner::control::{Control, Verb};
use crate::planner::rolling_exec::{self, HostNodes, RollingExec};
use crate::planner::step::HostCommand;
use crate::planner::{Action, Plan, Step};
use crate::rules::Situation;
use crate::runner::event::Question;
use crate::runner::executor::Executor;
use crate::runner::job::{Context, Job, Outcome, in_order};
use crate::runner::{self, Facts, Operation};

#[derive(Clone, Debug, Default)]
pub struct RollingExecOptions {
    /// The command runs on the hosts of these nodes; on all hosts when empty.
    pub nodes: Vec<String>,
    /// The command with its arguments. A single word is a line for sh.
    pub words: Vec<String>,
    /// Whether the words hold a secret, so that no message may repeat them.
    pub has_secret: bool,
    /// Whether the command reboots its host.
    pub reboots: bool,
    /// Only show the plan.
    pub dry_run: bool,
}

/// Runs a command host by host. `show_output` gets each host's nodes and output. `resume` always holds the advice for a run that
/// ends at once: repeating the same command would begin with the first host again.
pub async fn rolling_exec(
    context: &Context,
    options: &RollingExecOptions,
    resume: &Mutex<Advice>,
    show_output: impl Fn(&str, &Output) + Send + Sync + 'static,
) -> Result<Outcome, Failure> {
    let (job, nodes) = Job::open(context, &options.nodes)?;
    let command = Arc::new(HostCommand {
        line: Command::typed(&options.words).timeout(EXEC_TIMEOUT),
        reboots: options.reboots,
        show_output: Box::new(show_output),
    });
    runner::run(&job, "exec --rolling", options.dry_run, |facts: &HostsFacts| {
        let named = Control::new(&job.ensemble, Verb::Restart, &nodes);
        let hosts = HostNodes::of(&named.nodes, &job.ensemble, &facts.views, &facts.boots);
        let waiting: BTreeSet<String> = hosts.iter().flat_map(HostNodes::names).collect();
        let restart = Control { nodes: waiting.clone(), ..named };
        let wanted = RollingExec { command, restart, waiting, stopped: BTreeSet::new() };
        let operation = Rolling { job: &job, options, resume, wanted, notes: Vec::new() };
        operation.update_advice();
        Ok(operation)
    })
    .await
}

struct HostsFacts {
    views: Vec<NodeView>,
    boots: Boots,
}

impl Facts for HostsFacts {
    async fn gather(executor: &Executor) -> Self {
        let views = executor.facts().await;
        let boots = boot::gather(&executor.fleet, &executor.ensemble, &views).await;
        HostsFacts { views, boots }
    }

    fn views(&self) -> &[NodeView] {
        &self.views
    }
}

struct Rolling<'a> {
    job: &'a Job<'a>,
    options: &'a RollingExecOptions,
    resume: &'a Mutex<Advice>,
    wanted: RollingExec,
    /// What the plan says about other ensembles on the hosts.
    notes: Vec<String>,
}

impl Operation for Rolling<'_> {
    type Facts = HostsFacts;

    fn situation<'a>(&'a self, facts: &'a HostsFacts) -> Situation<'a> {
        Situation::of_control(self.job.inquiry(), &self.wanted.restart, &facts.views).with_files(self.job)
    }

    async fn look_closer(&mut self, facts: &mut HostsFacts) {
        let hosts = HostNodes::of(&self.wanted.waiting, &self.job.ensemble, &facts.views, &facts.boots);
        self.notes = other_ensembles(self.job, &hosts, &facts.views).await;
    }

    fn plan(&self, facts: &HostsFacts) -> Plan {
        let mut plan = rolling_exec::plan(&self.wanted, &facts.views, &facts.boots);
        plan.notes.extend(self.notes.iter().cloned());
        plan
    }

    fn question(&self, plan: &Plan, _: &HostsFacts) -> Option<Question> {
        let hosts = match plan.steps.iter().filter(|step| matches!(step.action, Action::Exec { .. })).count()
        {
            1 => "1 host".to_owned(),
            count => format!("{count} hosts"),
        };
        Some(Question::plain(format!("Run the command on {hosts} of cluster {}?", self.job.ensemble.name)))
    }

    fn before_step(&mut self, step: &Step, _: &HostsFacts) -> Result<(), Failure> {
        if matches!(step.action, Action::Stop | Action::Exec { .. }) {
            self.wanted.stopped.extend(step.nodes.iter().cloned());
            self.update_advice();
        }
        Ok(())
    }

    fn after_step(&mut self, step: &Step) -> Result<(), Failure> {
        let is_other = |name: &String| !step.nodes.contains(name);
        match step.action {
            Action::Exec { .. } => self.wanted.waiting.retain(is_other),
            Action::Start(_) => {
                self.wanted.stopped.retain(is_other);
                self.wanted.restart.nodes.retain(is_other);
            }
            _ => {}
        }
        self.update_advice();
        Ok(())
    }

    /// The runner has checked that every server which the run has started still serves.
    fn verify(&self, _: &HostsFacts) -> Result<(), Failure> {
        Ok(())
    }

    /// Starts the servers that the run has stopped, and names the hosts that are left.
    async fn recover(&mut self, executor: Executor, mut failure: Failure) -> Failure {
        if !self.wanted.stopped.is_empty() {
            let names = Vec::from_iter(self.wanted.stopped.iter().map(String::as_str)).join(", ");
            let start = Control {
                verb: Verb::Start,
                nodes: self.wanted.stopped.clone(),
                ..self.wanted.restart.clone()
            };
            failure = match start_again(self.job, executor, start).await {
                Ok(()) => {
                    self.wanted.stopped.clear();
                    failure.state(format!("started again: {names}"))
                }
                Err(again) => failure.state(format!("{names} could not be started again: {}", again.what)),
            };
        }
        failure.advise(self.advice())
    }
}

impl Rolling<'_> {
    fn update_advice(&self) {
        *locked(self.resume) = self.advice();
    }

    /// How to complete the run from where it is.
    fn advice(&self) -> Advice {
        let RollingExec { waiting, stopped, .. } = &self.wanted;
        let start = self.command_line(&["start"], stopped, &[]);
        let flags: &[&str] =
            if self.options.reboots { &["exec", "--rolling", "--reboot"] } else { &["exec", "--rolling"] };
        let mut tail = vec!["--"];
        if self.options.has_secret {
            tail.push("COMMAND");
        } else {
            tail.extend(self.options.words.iter().map(String::as_str));
        }
        let rest = self.command_line(flags, waiting, &tail);
        match (stopped.is_empty(), waiting.is_empty()) {
            (true, true) => {
                advice!("the command has run on all hosts; `{}` shows each server's state", zkctl!("status"))
            }
            (true, false) => advice!("`{}` runs the command on the remaining hosts", rest),
            (false, true) => advice!("the command has run on all hosts; run `{}` when the host is up", start),
            (false, false) => {
                advice!(
                    "the command may still be running on the host, so wait until it has exited and the host is up. Then run `{}`; \
                     `{}` runs the command on the remaining hosts",
                    start,
                    rest
                )
            }
        }
    }

    /// A command for these nodes of the inventory that this run was given.
    fn command_line(&self, head: &[&str], nodes: &BTreeSet<String>, tail: &[&str]) -> Advice {
        let mut words = head.to_vec();
        words.extend(nodes.iter().map(String::as_str));
        words.extend(tail);
        Advice::pasteable(&words, self.job.context.argument.as_deref())
    }
}

/// A note for each host that has nodes of other clusters, or that could not be searched for them.
async fn other_ensembles(job: &Job<'_>, hosts: &[HostNodes<'_>], views: &[NodeView]) -> Vec<String> {
    let mut tasks = JoinSet::new();
    for (at, host) in hosts.iter().enumerate() {
        let Some(view) = host.listed().find(|view| view.facts.is_ok()) else { continue };
        let users: Vec<&str> = host.listed().filter_map(|view| view.node.service.user.as_deref()).collect();
        let dirs = host.listed().map(|view| view.node.paths.dir.clone()).collect();
        let command = search::command(true, &BTreeSet::new(), &users, &dirs);
        let (fleet, target) = (Arc::clone(&job.fleet), Target::of(&job.ensemble, &view.node));
        tasks.spawn(async move {
            let output = fleet.run_on(&target, command).await.and_then(Output::into_text);
            (at, (target, output))
        });
    }

    let own_id = cluster_id(&job.ensemble.name, views);
    let mut notes = Vec::new();
    for (target, output) in in_order(tasks).await {
        let host = target.name();
        let found = match output {
            Ok(text) => SearchReport::read(host, &text).nodes,
            Err(why) => {
                notes.push(format!("cannot tell whether {host} has nodes of other ensembles: {why}"));
                continue;
            }
        };
        let others = found.iter().filter(|node| Some(&node.cluster_id) != own_id.as_ref());
        let others: Vec<String> =
            others.map(|node| format!("{} of cluster {}", node.spec.name, node.cluster)).collect();
        if !others.is_empty() {
            notes.push(format!(
                "{host} also has {}; zkctl neither stops the servers of other ensembles nor checks their quorum",
                others.join(", ")
            ));
        }
    }
    notes
}
