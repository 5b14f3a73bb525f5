//! No step stops a server unless the plan knows how to start it again. A plan that is meant to leave a server stopped gets a
//! warning instead.

use std::sync::Arc;

use tokio::task::JoinSet;

use super::engine_change::check_engine_change;
use super::{bystanders, callbacks};
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::failure::exit;
use crate::base::finding::{Finding, Verdict};
use crate::base::support::keyed_lines;
use crate::engine::Installation;
use crate::hosts::facts::{NodeView, named_files};
use crate::hosts::transport::{Command, Output};
use crate::identity::attributes::other_id;
use crate::inventory::{Node, StartMethod};
use crate::planner::fitness::lacks_java;
use crate::planner::secret::{INCOMPLETE, has_incomplete_copy};
use crate::planner::{Plan, Step};
use crate::runner::job::Job;
use zkctl_proto::config::{Draft, DynamicFile, MyId, Problem};

pub(crate) const LAUNCHER: &str = include_str!("launcher.sh");

fn redeploy() -> Advice {
    advice!("run `{}`, which puts it back", zkctl!("deploy"))
}

/// A running server that a plan stops.
struct Stopped<'a> {
    view: &'a NodeView,
    /// The step that starts it again.
    start: Option<&'a Step>,
}

fn stopped<'a>(plan: &'a Plan, views: &'a [NodeView]) -> impl Iterator<Item = Stopped<'a>> {
    views.iter().filter(|view| view.is_running()).filter_map(|view| {
        let own = plan.steps.iter().filter(|step| step.nodes.contains(&view.node.name));
        let mut own = own.skip_while(|step| !step.stops() && !step.restarts()).peekable();
        let is_retired = own.peek()?.retires();
        Some(Stopped { view, start: own.find(|step| step.starts() && !is_retired) })
    })
}

impl Stopped<'_> {
    /// Whether the server gets its files and its release before it starts.
    fn is_redeployed(&self) -> bool {
        self.view.in_inventory
            && self.start.and_then(Step::update).is_some_and(|update| update.members.is_some())
    }

    fn keeps_release(&self) -> bool {
        !self.is_redeployed()
            && self.start.and_then(Step::update).is_none_or(|update| update.release.is_none())
    }

    /// What the facts show to be missing for a start.
    fn lacks(&self) -> Option<Finding> {
        let (node, facts) = (&self.view.node, self.view.facts.as_ref().ok()?);
        if node.is_foreign() && !node.has_apache() {
            let fix = "add `service: { unit: NAME.service }` or `service: { script: /PATH/bin/zkServer.sh }` to the inventory, or `service: { start: COMMAND }`";
            return Some(Finding::error("the inventory does not say how the server is started", fix));
        }
        if self.is_redeployed() {
            return None;
        }
        let missing = |what: String| Some(Finding::error(format!("{what} is missing"), redeploy()));
        let Some(zoo_cfg) = &facts.zoo_cfg else { return missing(node.paths.zoo_cfg()) };
        let has_peers = self.view.members().is_some_and(|list| list.members.len() > 1);
        if facts.my_id.is_none() && has_peers {
            return missing(node.paths.my_id());
        }
        // A restore writes its own text there, and then the id.
        if has_peers
            && !self.view.is_half_restored()
            && let Some(other) = other_id(self.view)
        {
            return Some(other);
        }
        if has_incomplete_copy(self.view) {
            return Some(Finding::error(INCOMPLETE, redeploy()));
        }
        if facts.lacks_user() {
            return missing("the user of its service".into());
        }
        if facts.unit.is_none() && self.view.under_systemd() && !node.is_foreign() {
            return missing("its systemd unit".into());
        }
        let is_checked = node.paths.zoo_cfg.is_none() && node.engine.profile().reads_zkctl_settings;
        if is_checked && let Some(error) = self.error_in(zoo_cfg) {
            return Some(Finding::error(error.to_string(), redeploy()));
        }
        lacks_java(self.view)
    }

    /// The first error for which the server would refuse its zoo.cfg.
    fn error_in(&self, zoo_cfg: &str) -> Option<Problem> {
        let file = self.view.node.paths.zoo_cfg();
        let draft = Draft::read(&file, zoo_cfg, &[]);
        if draft.dynamic_config_file().is_none() {
            return draft.finish(MyId::Unchecked, None).err()?.errors.into_iter().next();
        }
        // The facts lack the dynamic file. The server's members stand in for it, so only errors on lines of zoo.cfg are certain.
        let members = self.view.members()?.to_dynamic_text();
        let refused =
            draft.finish(MyId::Unchecked, Some(DynamicFile { file: "members", text: &members })).err()?;
        refused.errors.into_iter().find(|error| error.file == file && error.line.is_some())
    }

    /// The arguments of `LAUNCHER`. `None` if the plan installs what starts the server.
    fn launcher(&self) -> Option<[String; 2]> {
        let node = &self.view.node;
        let file = |name: &str| ["program".into(), format!("{}/{name}", node.paths.bin())];
        match (node.installation(), node.service.apache.clone()) {
            (Installation::Foreign, Some(StartMethod::Unit(unit))) => Some(["unit".into(), unit]),
            (Installation::Foreign, Some(StartMethod::Script(path))) => Some(["program".into(), path]),
            (Installation::Binary, _) if self.keeps_release() => Some(file("zkctl")),
            (Installation::Archive, _) if self.keeps_release() => Some(file("zkServer.sh")),
            _ => None,
        }
    }

    /// Further arguments of `LAUNCHER`: what a server opens that the plan starts with the files that it has.
    fn opened(&self) -> Vec<[String; 2]> {
        let Some(facts) =
            self.view.facts.as_ref().ok().filter(|_| self.start.is_some() && !self.is_redeployed())
        else {
            return Vec::new();
        };
        let paths = &self.view.node.paths;
        let is_named = |path: &String| facts.zoo_cfg.as_ref().is_some_and(|text| text.contains(path));
        let files = [paths.certificate(), paths.authority()].into_iter().filter(is_named);
        let logs = (!self.view.node.is_foreign()).then_some(&paths.logs);
        let directories = [&paths.data, &paths.txlog].into_iter().chain(logs);
        let directories = directories.map(|path| ["directory".into(), path.clone()]);
        files.map(|path| ["file".into(), path]).chain(directories).collect()
    }

    /// The node with those of its settings that are deployed, if it restarts with them. A deploy checks the new ones.
    fn as_deployed(&self) -> Option<Node> {
        let facts =
            self.view.facts.as_ref().ok().filter(|_| self.start.is_some() && !self.is_redeployed())?;
        let mut node = self.view.node.clone();
        let files = || facts.zoo_cfg.iter().chain(facts.apache_files.values());
        node.config.retain(|_, value| files().any(|text| text.contains(value.as_str())));
        Some(node)
    }

    fn report(&self, verdict: &mut Verdict, Finding { what: why, fix, .. }: Finding) {
        let node = &self.view.node.name;
        if self.start.is_some() {
            let what = format!("its server would be stopped, and could not be started again: {why}");
            verdict.refuse(exit::PREFLIGHT, [Finding::error(what, fix).on(node)]);
        } else {
            let what = format!("zkctl cannot start its server again once it is stopped: {why}");
            verdict.warn([Finding::warning(what, "").on(node)]);
        }
    }

    fn report_unknown(&self, verdict: &mut Verdict, why: &str) {
        let finding = Finding::unknown("whether its server could be started again", why);
        verdict.weigh(finding.on(&self.view.node.name), self.start.is_some());
    }
}

/// The findings that follow from the facts alone. They are checked again before every step.
pub(super) fn by_facts(plan: &Plan, views: &[NodeView]) -> Verdict {
    let mut verdict = Verdict::default();
    for server in stopped(plan, views) {
        if let Some(finding) = server.lacks() {
            server.report(&mut verdict, finding);
        }
    }
    verdict
}

/// Like `by_facts`, and asks the hosts for each server's binary, script or unit, and for the files that its settings name. It also
/// finds out what else the plan would stop, and what others would see differently.
pub(crate) async fn check(job: &Job<'_>, plan: &Plan, views: &[NodeView]) -> Verdict {
    let mut verdict = by_facts(plan, views);
    let servers: Vec<Stopped<'_>> = stopped(plan, views).filter(|server| server.lacks().is_none()).collect();
    let mut tasks = JoinSet::new();
    for (at, server) in servers.iter().enumerate() {
        let values: Vec<String> = server.launcher().into_iter().chain(server.opened()).flatten().collect();
        if values.is_empty() {
            continue;
        }
        let (fleet, ensemble, node) =
            (Arc::clone(&job.fleet), Arc::clone(&job.ensemble), server.view.node.clone());
        tasks.spawn(async move {
            let output = fleet.run(&ensemble, &node, Command::host_script(LAUNCHER, values)).await;
            (at, (at, output.and_then(Output::into_text)))
        });
    }
    for (at, answer) in crate::runner::job::in_order(tasks).await {
        let server = &servers[at];
        match answer.as_deref().map(|said| keyed_lines(said.trim()).next()) {
            Ok(None) => {}
            Ok(Some((kind, why))) => {
                let fix = match kind {
                    "directory" => "move that file away, and restore the directory".into(),
                    "file" => redeploy(),
                    _ if server.view.node.is_foreign() => {
                        "restore what is missing, or correct `service` in the inventory".into()
                    }
                    _ => redeploy(),
                };
                server.report(&mut verdict, Finding::error(why, fix));
            }
            Err(why) => server.report_unknown(&mut verdict, why),
        }
    }
    for server in servers.iter().filter(|server| !server.is_redeployed()) {
        match callbacks::unreachable(job, server.view, views).await {
            Ok(None) => {}
            Ok(Some(finding)) => server.report(&mut verdict, finding),
            Err(why) => server.report_unknown(&mut verdict, &why),
        }
    }
    let restarted: Vec<Node> = servers.iter().filter_map(Stopped::as_deployed).collect();
    for finding in named_files::look(&job.fleet, &job.ensemble, &restarted).await {
        verdict.weigh(finding, true);
    }
    verdict.append(bystanders::check(job, plan, views).await);
    verdict.append(check_engine_change(job, plan, views).await);
    verdict
}
