//! What `tls rotate` and `tls revoke` share: they replace certificate files in stages, and a stage begins only when every running
//! server uses the files of the one before.
//!
//! zkctl's server reads the files on request, and confirms it. Apache ZooKeeper cannot, so it is restarted.

use std::time::Duration;

use super::in_use;
use super::trust::Trust;
use crate::base::advice::{advice, zkctl};
use crate::base::failure::{Failure, exit};
use crate::base::finding::Finding;
use crate::base::pem::certificates_in;
use crate::hosts::agent::protocol::{NodeSpec, Request, Response};
use crate::hosts::facts::{NodeView, live_members};
use crate::inventory::Node;
use crate::planner::control::{Control, Verb};
use crate::planner::step::{AuthorityFile, CertificateFile, CertificatePurpose};
use crate::planner::{Action, Plan, Step};
use crate::rules::plans::control;
use crate::runner::executor::{Executor, unfinished};
use crate::runner::job::Job;
use crate::runner::{Facts, changed_since};
use zkctl_proto::config::Member;
use zkctl_reports::certificates::{COMMAND, Report, TlsClient};

/// Longest wait for a server's report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(30);

/// A deployed node that uses the certificate files of `tls`.
#[derive(Clone)]
pub(super) struct TlsNode {
    pub(super) node: Node,
    pub(super) trust: Trust,
    /// Its certificate chain, as PEM.
    pub(super) certificate: String,
    pid: Option<i32>,
    /// Its report, or why there is none. Absent if the server does not run.
    pub(super) report: Option<Result<Report, String>>,
}

impl TlsNode {
    /// Why the running server gives no report.
    pub(super) fn silence(&self) -> Option<&String> {
        self.report.as_ref()?.as_ref().err()
    }

    pub(super) fn clients(&self) -> impl Iterator<Item = &TlsClient> {
        self.report.iter().flatten().flat_map(|report| &report.clients)
    }

    fn needs_restart(&self) -> bool {
        self.silence().is_some() && self.trust.restart_due == self.pid
    }

    fn problem(&self) -> Option<String> {
        let why = self.report.as_ref()?.as_ref().ok()?.problem.as_ref()?;
        Some(format!("{}: its server does not use its certificate files: {why}", self.node.name))
    }
}

/// The facts of all nodes, and the reports of their servers.
pub(super) struct Survey {
    pub(super) views: Vec<NodeView>,
    pub(super) servers: Vec<TlsNode>,
}

impl Facts for Survey {
    async fn gather(executor: &Executor) -> Survey {
        let views = executor.facts().await;
        let mut servers = Vec::new();
        for view in &views {
            let Some((certificate, authority)) = in_use(view) else { continue };
            servers.push(TlsNode {
                node: view.node.clone(),
                trust: Trust::parse(authority),
                certificate: certificate.to_owned(),
                pid: view.process().map(|process| process.pid),
                report: if view.is_running() { Some(report(executor, view).await) } else { None },
            });
        }
        Survey { views, servers }
    }

    fn views(&self) -> &[NodeView] {
        &self.views
    }
}

impl Survey {
    /// The nodes whose hosts did not answer, each with the reason.
    pub(super) fn unreachable(&self) -> Vec<String> {
        self.views.iter().filter_map(NodeView::why_unknown).collect()
    }

    /// Refuses unless all members are found, and every deployed node belongs to this cluster and uses certificate files
    /// that its server can read.
    pub(super) fn check(&self, cluster: &str) -> Result<(), Failure> {
        let refuse = |what| Failure::new(exit::PREFLIGHT, what).state("nothing was changed");
        if let Some(what) = self.views.iter().find_map(|view| view.of_other_cluster(cluster)) {
            return Err(refuse(what));
        }
        // Otherwise a member would be left out, or get a certificate for another address.
        let is_seen = |member: &&Member| {
            let view = self.views.iter().find(|view| view.node.sid == member.sid);
            let is_at =
                |address: &str| member.addresses.iter().any(|at| at.host.eq_ignore_ascii_case(address));
            view.is_some_and(|view| !view.in_inventory || is_at(&view.node.address))
        };
        let members = live_members(&self.views).unwrap_or_default();
        if let Some(member) = members.members.iter().find(|member| !is_seen(member)) {
            let (sid, host) = (member.sid, &member.address().host);
            let what = format!(
                "server {sid} is a member at {host}, but the inventory does not list it at that address"
            );
            return Err(refuse(what).next("use the current inventory, or deploy this inventory first"));
        }
        if let Some(view) = self.views.iter().find(|view| view.is_deployed() && in_use(view).is_none()) {
            let what = format!(
                "{} does not use the certificates from the inventory's `tls` section yet",
                view.node.name
            );
            return Err(refuse(what).advise(advice!("run `{}` first", zkctl!("deploy"))));
        }
        if let Some(what) = self.servers.iter().find_map(TlsNode::problem) {
            return Err(
                refuse(what).advise(advice!("`{}` replaces corrupt and expired files", zkctl!("deploy")))
            );
        }
        match (self.servers.is_empty(), self.unreachable().join("\n")) {
            (false, _) => Ok(()),
            (true, why) if why.is_empty() => Err(refuse(format!("cluster {cluster} is not deployed"))
                .advise(advice!("run `{}` first", zkctl!("deploy")))),
            (true, why) => Err(Failure::new(exit::PARTIAL, why).state("nothing was changed")),
        }
    }

    fn restart(&self, job: &Job<'_>, is_due: impl Fn(&TlsNode) -> bool) -> Option<Control> {
        let due = self.servers.iter().filter(|server| is_due(server));
        let nodes: Vec<Node> = due.map(|server| server.node.clone()).collect();
        (!nodes.is_empty()).then(|| Control::new(&job.ensemble, Verb::Restart, &nodes))
    }
}

async fn report(Executor { fleet, ensemble, .. }: &Executor, view: &NodeView) -> Result<Report, String> {
    if !view.runs(|engine| engine.takes_admin_commands) {
        return Err("Apache ZooKeeper does not report which certificates are in use".into());
    }
    let request = Request::Order { node: NodeSpec::of(ensemble, &view.node), order: COMMAND.into() };
    let answer = match fleet.ask(ensemble, &view.node, &request, REPORT_TIMEOUT).await? {
        Response::Ordered(text) => serde_json::from_str(&text).ok(),
        _ => None,
    };
    answer.ok_or_else(|| "its server's report cannot be read".into())
}

/// The files that a node gets in one stage.
pub(super) struct NodeFiles {
    pub(super) node: String,
    pub(super) trust: Trust,
    /// A new key and certificate.
    pub(super) identity: Option<String>,
}

/// One step of a rollout.
pub(super) enum Stage {
    Hosts(CertificatePurpose, Vec<NodeFiles>),
    AddAuthority(AuthorityFile),
    RemoveAuthority(AuthorityFile),
}

impl Stage {
    /// The stage that gives nodes these files. `None` if there are no files.
    pub(super) fn on(purpose: CertificatePurpose, files: Vec<NodeFiles>) -> Option<Stage> {
        (!files.is_empty()).then_some(Stage::Hosts(purpose, files))
    }
}

/// The stages of one command.
pub(super) struct Rollout<'a> {
    pub(super) job: &'a Job<'a>,
    stages: Vec<Stage>,
    /// How many of them are done. `None` until the rollout begins.
    done: Option<usize>,
    /// Whether servers that give no report are restarted, so that they read their files.
    restarts: bool,
    /// The servers as they were when the stages were made.
    before: Vec<TlsNode>,
}

impl<'a> Rollout<'a> {
    pub(super) fn new(job: &'a Job<'a>, survey: &Survey, stages: Vec<Stage>, restarts: bool) -> Self {
        Rollout { job, stages, done: None, restarts, before: survey.servers.clone() }
    }

    pub(super) fn has_begun(&self) -> bool {
        self.done.is_some()
    }

    fn left(&self) -> &[Stage] {
        &self.stages[self.done.unwrap_or(0)..]
    }

    /// The steps that are left. Taking the survey has made zkctl's servers read their files.
    pub(super) fn plan(&self, survey: &Survey) -> Plan {
        let mut plan = Plan::default();
        if self.has_begun() {
            self.refuse_unsettled(&mut plan, survey);
        }
        let restart = |plan: &mut Plan, is_due: &dyn Fn(&TlsNode) -> bool| {
            if !self.restarts {
                return;
            }
            let Some(wanted) = survey.restart(self.job, is_due) else { return };
            let Plan { steps, notes, verdict, .. } = control(self.job.inquiry(), &wanted, &survey.views);
            let due = survey.servers.iter().filter(|server| is_due(server));
            let why = due.filter_map(|server| {
                Some(format!("{} restarts to read its files: {}", server.node.name, server.silence()?))
            });
            let notes: Vec<String> = why.chain(notes).filter(|note| !plan.notes.contains(note)).collect();
            plan.notes.extend(notes);
            plan.steps.extend(steps);
            if !plan.verdict.refuses() {
                plan.verdict = verdict;
            }
        };
        restart(&mut plan, &TlsNode::needs_restart);
        for stage in self.left() {
            let step = self.step(stage, survey);
            plan.steps.push(step.clone());
            restart(&mut plan, &|server| {
                server.silence().is_some() && step.nodes.contains(&server.node.name)
            });
        }
        plan
    }

    /// No further step may begin if a server does not use its files, or if that is not known.
    fn refuse_unsettled(&self, plan: &mut Plan, survey: &Survey) {
        // A server that has reported before may just be slow. It is not restarted, and nothing is concluded about it.
        let was_silent = |server: &&TlsNode| {
            self.before.iter().any(|then| then.node.sid == server.node.sid && then.silence().is_some())
        };
        let silent = survey.servers.iter().filter(|server| !was_silent(server));
        let silent = silent.filter_map(|server| Some(format!("{}: {}", server.node.name, server.silence()?)));
        let mut reasons: Vec<String> = survey.servers.iter().filter_map(TlsNode::problem).collect();
        if self.restarts {
            reasons.extend(survey.unreachable());
            reasons.extend(silent);
        }
        plan.verdict.refuse(exit::PARTIAL, reasons.into_iter().map(|what| Finding::error(what, "")));
    }

    /// Fails if the hosts' files have changed since the stages were made.
    pub(super) fn begin(&mut self, plan: &mut Plan, survey: &Survey) -> Result<(), Failure> {
        let files = |server: &TlsNode| (server.node.sid, server.trust.clone(), server.certificate.clone());
        self.done = Some(0);
        self.refuse_unsettled(plan, survey);
        if survey.servers.iter().map(files).eq(self.before.iter().map(files)) {
            Ok(())
        } else {
            Err(changed_since())
        }
    }

    /// Fails if a step would leave out a node's files, because its host does not answer.
    pub(super) fn before_step(&self, step: &Step) -> Result<(), Failure> {
        let Action::WriteCertificates { files, .. } = &step.action else { return Ok(()) };
        for name in &step.nodes {
            if !files.iter().any(|file| file.node.name == *name) {
                return Err(unfinished(format!("{name}: its host does not answer")));
            }
        }
        Ok(())
    }

    /// Counts the stage that a step has completed. The restarts between stages complete none.
    pub(super) fn after_step(&mut self, step: &Step) {
        let is_stage = matches!(
            step.action,
            Action::WriteCertificates { .. } | Action::AddAuthority(_) | Action::RemoveAuthority(_)
        );
        if is_stage && let Some(done) = &mut self.done {
            *done += 1;
        }
    }

    /// Fails unless each reachable node has the files of its last stage.
    pub(super) fn verify(&self, survey: &Survey) -> Result<(), Failure> {
        for TlsNode { node, trust, certificate, .. } in &survey.servers {
            let written = self.stages.iter().rev().flat_map(|stage| match stage {
                Stage::Hosts(_, files) => files.as_slice(),
                Stage::AddAuthority(_) | Stage::RemoveAuthority(_) => &[],
            });
            let mut written = written.filter(|files| files.node == node.name);
            let identity = written.clone().find_map(|files| files.identity.as_deref());
            let is_same =
                |files: &NodeFiles| Trust { restart_due: trust.restart_due, ..files.trust.clone() } == *trust;
            if !written.next().is_none_or(is_same)
                || identity.is_some_and(|pem| certificates_in(pem) != certificates_in(certificate))
            {
                return Err(unfinished(format!(
                    "{}: its certificate files differ from the files that zkctl wrote",
                    node.name
                )));
            }
        }
        Ok(())
    }

    fn step(&self, stage: &Stage, survey: &Survey) -> Step {
        match stage {
            Stage::AddAuthority(file) => Step::new(Action::AddAuthority(file.clone()), Vec::new()),
            Stage::RemoveAuthority(file) => Step::new(Action::RemoveAuthority(file.clone()), Vec::new()),
            Stage::Hosts(purpose, all) => {
                let nodes = all.iter().map(|wanted| wanted.node.clone()).collect();
                let files = all.iter().flat_map(|wanted| self.render(wanted, survey)).collect();
                Step::new(Action::WriteCertificates { purpose: purpose.clone(), files }, nodes)
            }
        }
    }

    /// The files of one node, in the order in which they must be written. Empty if its host does not answer.
    fn render(&self, wanted: &NodeFiles, survey: &Survey) -> Vec<CertificateFile> {
        let Some(server) = survey.servers.iter().find(|server| server.node.name == wanted.node) else {
            return Vec::new();
        };
        let node = &server.node;
        let must_restart = self.restarts && server.silence().is_some();
        let restart_due = if must_restart { server.pid } else { server.trust.restart_due };
        // The CA file comes first: after an interruption, it says that the restart is still due.
        let trust = Trust { restart_due, ..wanted.trust.clone() };
        let file = |path, text| CertificateFile { node: node.clone(), path, text };
        let mut files = vec![file(node.paths.authority(), trust.to_text())];
        files.extend(wanted.identity.clone().map(|pem| file(node.paths.certificate(), pem)));
        files
    }
}
