//! Executes one step of a plan. A step that starts a server is done when a write has been acknowledged through that server.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use super::agent::ExtraFacts;
use super::agent::protocol::{
    Answer, ApplyRequest, AwaitRequest, Awaited, FileSpec, NodeSpec, Request, Response,
};
use super::event::{Event, Reporter};
use super::facts::member_history::MemberHistory;
use super::facts::{self, ANSWER, NodeView};
use super::failure::{Failure, exit};
use super::inventory::{Ensemble, Node};
use super::plan::control::leads;
use super::plan::converge::Goal;
use super::plan::model::Effect;
use super::plan::{Action, Plan, Step};
use super::transport::{FactsTimeout, Fleet, Program, Target, binaries};
use zkctl_proto::config::{Member, MemberList};
use zkctl_proto::ids::Sid;
use zkctl_proto::wire::order::{self, Order};

/// Longest wait for a started server to serve. After some changes Apache ZooKeeper needs initLimit ticks.
const SERVE: Duration = Duration::from_secs(60);
/// Longest wait for the others to acknowledge writes again after a server has left.
const ELECT: Duration = Duration::from_secs(20);
/// Timeout of a request that starts, stops or configures a server.
const CONTROL: Duration = Duration::from_secs(100);
/// Lines of a server's log that a failure shows.
const LOG_LINES: usize = 12;

pub(crate) const AGAIN: &str = "run the same command again; it goes on from here";
const FIX_AND_REPEAT: &str = "mend the cause and run the same command again; it goes on from here";

/// A request that starts or stops a server, its progress text and its failure.
struct Control(fn(NodeSpec) -> Request, &'static str, &'static str);

const START: Control = Control(Request::Start, "starting", "it did not start");
const RESTART: Control = Control(Request::Restart, "restarting", "it did not restart");
const STOP: Control = Control(Request::Stop, "stopping", "it did not stop");
const RETIRE: Control = Control(Request::Retire, "stopping permanently", "it did not stop");

/// What all nodes of one step share.
struct StepContext {
    /// Whether a new ensemble begins.
    initialize: bool,
    /// Whether the servers discard their stored member list.
    forget_members: bool,
    cluster_file: String,
    /// The node that leads now.
    leader: Option<Node>,
    /// The desired state of the nodes' files after this step.
    goal: Option<Goal>,
}

/// Plans the remaining steps from fresh facts.
pub type Planner = Arc<dyn Fn(&[NodeView]) -> Plan + Send + Sync>;

#[derive(Clone)]
pub struct Executor {
    pub ensemble: Arc<Ensemble>,
    pub fleet: Arc<Fleet>,
    /// Only for `run`. A command's operation plans for itself.
    pub planner: Planner,
    /// The desired state of the nodes' files; absent for commands that change none.
    pub goal: Option<Arc<Goal>>,
    /// The binary for hosts without an agent.
    pub agent: Arc<Program>,
    /// The binary for servers: `agent`, unless the operator named another.
    pub program: Arc<Program>,
    /// The archive of Apache ZooKeeper, if zkctl installs it somewhere.
    pub archive: Option<Arc<Program>>,
    pub reporter: Arc<dyn Reporter>,
    /// Set when the operator wants to stop after the present step.
    pub interrupted: Arc<AtomicBool>,
}

impl Executor {
    pub(crate) async fn facts(&self) -> Vec<NodeView> {
        let interrupted = || self.interrupted.load(Ordering::Relaxed);
        facts::gather_settled(&self.fleet, &self.ensemble, interrupted, |text| self.reporter.waiting(text))
            .await
    }

    pub(crate) async fn carry_out(
        &self,
        step: &Step,
        plan: &Plan,
        views: &[NodeView],
        history: &MemberHistory,
    ) -> Result<(), Failure> {
        let nodes: Vec<NodeView> =
            views.iter().filter(|view| step.nodes.contains(&view.node.name)).cloned().collect();
        let cluster_file = self.goal.as_ref().map(|goal| history.in_file(&goal.cluster_file(views)));
        let common = Arc::new(StepContext {
            initialize: plan.initialize,
            forget_members: plan.may_lose_writes,
            cluster_file: cluster_file.unwrap_or_default(),
            leader: views.iter().find(|view| leads(view)).map(|view| view.node.clone()),
            goal: self.goal.as_ref().map(|goal| goal.at(views)),
        });
        let action = step.action;
        if action == Action::Reconfigure {
            return self.reconfigure(step, views, common.leader.as_ref()).await;
        }
        if action == Action::Start {
            self.announce(&nodes, views).await;
        }
        let step_ = step.clone();
        self.each(&nodes, move |executor, view| {
            let (step, common) = (step_.clone(), Arc::clone(&common));
            async move {
                match action {
                    Action::Upload => executor.upload(&view).await,
                    Action::Configure => executor.configure(&view, &step, &common).await,
                    Action::Start | Action::Restart => {
                        if step.members.is_some() || step.release.is_some() {
                            executor.configure(&view, &step, &common).await?;
                        }
                        executor.start(&view, action).await
                    }
                    Action::Lead => executor.lead(&view.node, common.leader.as_ref()).await,
                    Action::Reconfigure | Action::CopyBackup | Action::Restore => Ok(String::new()),
                    Action::Stop => executor.control(&view.node, STOP).await.map(|_| "stopped".into()),
                    Action::Destroy | Action::DestroyData => executor.destroy(&view.node, action).await,
                    Action::Retire => {
                        executor.control(&view.node, RETIRE).await.map(|_| "stopped permanently".into())
                    }
                }
            }
        })
        .await?;
        match action {
            Action::Start | Action::Restart if step.serves => {
                self.each(&nodes, |executor, view| async move { executor.await_write(&view.node).await })
                    .await
            }
            // Where no writes were served before, none are to be expected.
            Action::Stop | Action::Retire
                if step.writes <= Effect::Election && facts::acknowledges_writes(views) =>
            {
                self.await_quorum(&format!("{} had stopped", step.nodes.join(", "))).await
            }
            _ => Ok(()),
        }
    }

    /// Tells the running servers which addresses are about to join. With TLS they refuse unknown peers.
    async fn announce(&self, nodes: &[NodeView], views: &[NodeView]) {
        let members = facts::live_members(views);
        let is_member = |view: &&NodeView| {
            let known = members.as_ref().and_then(|list| list.get(view.node.sid));
            known.is_some_and(|known| known.addresses.iter().any(|at| at.host == view.node.address))
        };
        let new: Vec<String> =
            nodes.iter().filter(|view| !is_member(view)).map(|view| view.node.address.clone()).collect();
        if new.is_empty() {
            return;
        }
        let order = Order::Expect(new).to_string();
        for view in views.iter().filter(|view| view.runs(|engine| engine.takes_admin_commands)) {
            // Servers of earlier releases reject the command, but accept unknown peers anyway.
            let _ = self.order(&view.node, order.clone(), "").await;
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

    /// Uploads what a host lacks: the agent, and the binary or archive of its nodes' release.
    async fn upload(&self, view: &NodeView) -> Result<String, Failure> {
        let installed =
            |program: &&Arc<Program>| view.host.agent.is_some() && view.has_program(&program.release);
        let agent =
            view.host.agent.is_none().then(|| binaries::agent_for(&self.ensemble, &self.agent, &view.host));
        let unfit =
            |why: binaries::Unfit| self.failure_on(&view.node, "no binary fits its host", why.to_string());
        let agent = agent.transpose().map_err(unfit)?;
        // A plan in which a node needs a binary that does not fit is refused.
        let own = binaries::server_for(&self.ensemble, &self.program, &view.host).ok();
        let own =
            own.filter(|own| !installed(own) && agent.as_ref().is_none_or(|it| it.release != own.release));
        // One node of a host stands for all of them.
        let host = Target::of(&self.ensemble, &view.node);
        let needs_archive = |node: &Node| node.needs_archive() && Target::of(&self.ensemble, node) == host;
        let archive = self
            .archive
            .as_ref()
            .filter(|archive| !installed(archive))
            .filter(|_| self.ensemble.nodes.iter().any(needs_archive));
        let mut sent: Vec<&str> = Vec::new();
        for program in agent.iter().chain(own).chain(archive) {
            self.tell(&view.node, format!("copying {} ({} MB)", program.release, program.bytes >> 20));
            let copied = self.fleet.upload(&self.ensemble, &view.node, program).await;
            copied.map_err(|answer| self.failure_on(&view.node, "the binary could not be copied", answer))?;
            sent.push(&program.release);
        }
        Ok(format!("has {}", sent.join(" and ")))
    }

    async fn configure(&self, view: &NodeView, step: &Step, to: &StepContext) -> Result<String, Failure> {
        let node = &view.node;
        if let Some(release) = &step.release {
            return self.switch(node, release).await;
        }
        if !view.in_inventory {
            // A node outside the inventory keeps its configuration.
            let (node, cluster_file) = (NodeSpec::of(&self.ensemble, node), to.cluster_file.clone());
            return self
                .apply(&view.node, &Request::Note { node, cluster_file }, "its files could not be written")
                .await;
        }
        let goal =
            to.goal.as_ref().ok_or_else(|| Failure::new(exit::FAILED, "there are no files to write"))?;
        let members =
            step.members.clone().or_else(|| view.members()).unwrap_or_else(|| goal.ensemble.members());
        let files = goal.files(view, &members).map_err(|e| Failure::new(exit::INVALID, e.to_string()))?;
        let secret = goal.renderer.is_secret(&files.zoo_cfg);
        let spec = NodeSpec::of(&self.ensemble, node);
        let file = |path: String, content: String, mode| FileSpec { path, content, mode };
        let for_apache = files.apache.into_iter();
        let for_apache =
            for_apache.map(|(name, text)| file(format!("{}/{name}", node.paths.conf()), text, 0o644));
        // Apache ZooKeeper may rewrite its zoo.cfg at any time, so an unchanged one is not sent.
        let is_new = !rewrites_zoo_cfg(view) || view.zoo_cfg() != Some(&files.zoo_cfg);
        let zoo_cfg = file(node.paths.zoo_cfg(), files.zoo_cfg, if secret { 0o640 } else { 0o644 });
        let (certificates, _) = goal.certificate_files(view);
        let certificates = certificates.into_iter().map(|(path, pem, mode)| file(path, pem.to_owned(), mode));
        let others = [
            file(node.paths.my_id(), files.my_id, 0o644),
            file(spec.cluster_file(), to.cluster_file.clone(), 0o644),
        ];
        let request = Request::Apply(ApplyRequest {
            files: certificates.chain(is_new.then_some(zoo_cfg)).chain(others).chain(for_apache).collect(),
            node: spec,
            release: goal.release_of(view).map(str::to_owned),
            programs: node.paths.programs(),
            initialize: to.initialize && (node.engine.profile().needs_initialize_file || node.is_foreign()),
            forget_members: to.forget_members,
            unit: (view.under_systemd() && !node.is_foreign()).then_some(files.unit),
        });
        self.apply(node, &request, "its files could not be written").await
    }

    /// Stops a server that has not come up, and starts the one of the other engine again, with the files that it had in `before`.
    /// The agent refuses those if that engine must not start on the database; the node then stays stopped.
    pub(crate) async fn put_back(&self, before: &NodeView, serves: bool) -> Result<(), Failure> {
        let (Some(goal), Ok(facts), Some(process)) = (&self.goal, &before.facts, before.process()) else {
            return Err(Failure::new(exit::FAILED, "its previous files are not known"));
        };
        self.control(&before.node, STOP).await?;
        let view =
            NodeView { node: Node { engine: process.engine, ..before.node.clone() }, ..before.clone() };
        let node = &view.node;
        let rendered = || goal.files(&view, &goal.ensemble.members()).ok().map(|files| files.unit);
        let file = |path: String, text: &String| FileSpec {
            path,
            content: text.clone(),
            mode: if goal.renderer.is_secret(text) { 0o640 } else { 0o644 },
        };
        let others =
            ExtraFacts::files(facts).map(|(name, text)| file(format!("{}/{name}", node.paths.conf()), text));
        let request = Request::Apply(ApplyRequest {
            files: facts.zoo_cfg.iter().map(|text| file(node.paths.zoo_cfg(), text)).chain(others).collect(),
            node: NodeSpec::of(&self.ensemble, node),
            release: process.release.clone().filter(|_| !node.is_foreign()),
            programs: node.paths.programs(),
            initialize: false,
            forget_members: false,
            unit: facts.unit.clone().or_else(rendered).filter(|_| view.under_systemd() && !node.is_foreign()),
        });
        self.apply(node, &request, "the node stays stopped").await?;
        self.control(node, START).await?;
        let text = if serves { self.await_write(node).await? } else { "runs".into() };
        let text = format!("back on {}: {text}", node.engine.profile().title);
        self.reporter.report(&Event::Done { node: node.name.clone(), text });
        Ok(())
    }

    /// Gives a node another release. Its configuration stays.
    async fn switch(&self, node: &Node, release: &str) -> Result<String, Failure> {
        let spec = NodeSpec::of(&self.ensemble, node);
        let request =
            Request::Switch { node: spec, release: release.to_owned(), programs: node.paths.programs() };
        self.apply(node, &request, "its release could not be changed").await
    }

    /// Sends a request that changes a node's files, and returns the changes. `failed` is the error message.
    async fn apply(&self, node: &Node, request: &Request, failed: &str) -> Result<String, Failure> {
        match self.fleet.ask(&self.ensemble, node, request, CONTROL).await {
            Ok(Response::Applied(changed)) => Ok(changed.join(", ")),
            Ok(other) => Err(self.failure_on(node, failed, unexpected(&other))),
            Err(answer) => Err(self.failure_on(node, failed, answer)),
        }
    }

    async fn start(&self, view: &NodeView, action: Action) -> Result<String, Failure> {
        let restart = action == Action::Restart && view.is_running();
        match self.control(&view.node, if restart { RESTART } else { START }).await? {
            Response::Started(started) => Ok(format!("runs as process {}", started.pid)),
            other => Err(self.failure_on(&view.node, "it did not start", unexpected(&other))),
        }
    }

    async fn control(
        &self,
        node: &Node,
        Control(request, doing, failed): Control,
    ) -> Result<Response, Failure> {
        self.tell(node, doing);
        let spec = NodeSpec::for_request(&self.ensemble, node);
        let answer = self.fleet.ask(&self.ensemble, node, &request(spec), CONTROL).await;
        answer.map_err(|answer| self.failure_on(node, failed, answer))
    }

    /// Transfers leadership to a node.
    async fn lead(&self, node: &Node, leader: Option<&Node>) -> Result<String, Failure> {
        let failed = "leadership was not transferred";
        let Some(leader) = leader else {
            return Err(self.failure_on(node, failed, "no server leads now".into()));
        };
        let order = Order::Lead(Some(node.sid)).to_string();
        self.order(leader, order, failed).await.map(|_| "leads".into())
    }

    /// Has the leader run a reconfig. First all servers learn which ids were taken over, because a replaced server may return.
    async fn reconfigure(
        &self,
        step: &Step,
        views: &[NodeView],
        leader: Option<&Node>,
    ) -> Result<(), Failure> {
        let failed = "the members were not changed";
        let (Some(leader), Some(members)) = (leader, &step.members) else {
            return Err(Failure::new(exit::QUORUM, format!("{failed}: no server leads now")).next(AGAIN));
        };
        self.tell(leader, "changing the members");
        let known = self.goal.as_ref().map_or(&*self.ensemble, |goal| &goal.ensemble);
        let joined: BTreeMap<Sid, i64> =
            known.nodes.iter().filter_map(|node| Some((node.sid, node.joined?))).collect();
        if !joined.is_empty() {
            let order = Order::Joined(joined).to_string();
            for view in views.iter().filter(|view| view.runs(|engine| engine.takes_admin_commands)) {
                self.order(&view.node, order.clone(), failed).await?;
            }
        }
        let text = if needs_client_reconfig(views) {
            self.reconfigure_as_client(views, Some(members), failed).await?
        } else {
            let node = NodeSpec::of(&self.ensemble, leader);
            let request = Request::Reconfigure { node, members: members.to_dynamic_text() };
            self.ordered(leader, &request, failed).await?
        };
        if views.iter().any(rewrites_zoo_cfg) {
            self.wait_for_files(members, order::members_version(&text)).await;
        }
        self.reporter.report(&Event::Done { node: leader.name.clone(), text });
        self.await_quorum("the members had changed").await
    }

    /// Checks that Apache ZooKeeper permits the plan's reconfigs, before anything is changed for them.
    pub(crate) async fn may_reconfigure(&self, plan: &Plan, views: &[NodeView]) -> Result<(), Failure> {
        let reconfigures = plan.steps.iter().any(|step| step.action == Action::Reconfigure);
        if !reconfigures || !needs_client_reconfig(views) {
            return Ok(());
        }
        let failed = "Apache's servers do not let their members be changed";
        self.reconfigure_as_client(views, None, failed).await.map(drop)
    }

    /// Requests a reconfig as a client. Prefers a follower that stays a voter: other servers close the connection before they
    /// reply.
    async fn reconfigure_as_client(
        &self,
        views: &[NodeView],
        members: Option<&MemberList>,
        failed: &str,
    ) -> Result<String, Failure> {
        let votes = |view: &NodeView, list: &MemberList| list.get(view.node.sid).is_some_and(Member::votes);
        let changes = |view: &NodeView| {
            let now = view.members().is_some_and(|now| votes(view, &now));
            !now || members.is_some_and(|members| !votes(view, members))
        };
        let serving = views.iter().filter(|view| view.acknowledges_writes());
        let Some(view) = serving.min_by_key(|view| (changes(view), leads(view))) else {
            let what = format!("{failed}: no write is acknowledged now");
            return Err(Failure::new(exit::QUORUM, what).next(AGAIN));
        };
        let node = NodeSpec::for_request(&self.ensemble, &view.node);
        let auth = self.ensemble.reconfig_auth.clone();
        let members = members.map(MemberList::to_dynamic_text);
        self.ordered(&view.node, &Request::ReconfigureAsClient { node, auth, members }, failed).await
    }

    /// Waits until Apache ZooKeeper's servers have written the new members to their files. They would overwrite anything
    /// written earlier.
    async fn wait_for_files(&self, members: &MemberList, version: Option<u64>) {
        let begun = Instant::now();
        loop {
            let views =
                facts::gather(&self.fleet, &self.ensemble, false, FactsTimeout::ForAnswers(ANSWER)).await;
            let is_old = |view: &&NodeView| view.members().map(|list| list.version) < version;
            let stay = views.iter().filter(|view| members.get(view.node.sid).is_some());
            if !stay.filter(|view| rewrites_zoo_cfg(view)).any(|view| is_old(&view))
                || begun.elapsed() > ELECT
            {
                return;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Sends an admin command to a server, and returns its reply.
    async fn order(&self, node: &Node, order: String, failed: &str) -> Result<String, Failure> {
        let request = Request::Order { node: NodeSpec::of(&self.ensemble, node), order };
        self.ordered(node, &request, failed).await
    }

    async fn ordered(&self, node: &Node, request: &Request, failed: &str) -> Result<String, Failure> {
        match self.fleet.ask(&self.ensemble, node, request, CONTROL).await {
            Ok(Response::Ordered(text)) => Ok(text),
            Ok(other) => Err(self.failure_on(node, failed, unexpected(&other))),
            Err(answer) => Err(self.failure_on(node, failed, answer)),
        }
    }

    async fn destroy(&self, node: &Node, action: Action) -> Result<String, Failure> {
        self.tell(node, "removing");
        let data = action == Action::DestroyData;
        let request = Request::Destroy { node: NodeSpec::of(&self.ensemble, node), data };
        self.apply(node, &request, "it could not be removed").await.map(|_| "removed".into())
    }

    /// Waits until the node serves and has acknowledged a write. Opening a session is one.
    async fn await_write(&self, node: &Node) -> Result<String, Failure> {
        self.tell(node, "waiting until a write is acknowledged");
        let spec = NodeSpec::of(&self.ensemble, node);
        let request = Request::Await(AwaitRequest { node: spec, timeout_ms: SERVE.as_millis() as u64 });
        let what = format!("it did not acknowledge a write within {} s", SERVE.as_secs());
        match self.fleet.ask(&self.ensemble, node, &request, SERVE + Duration::from_secs(15)).await {
            Ok(Response::Awaited(awaited)) => match *awaited {
                Awaited { session_ms: Some(_), reason: Some(late), .. } => {
                    let what = "its server serves, but a unit that was restarted with it is not active";
                    Err(self.failure_on(node, what, late))
                }
                Awaited { session_ms: Some(ms), answer: Answer::Serving(srvr), .. } => {
                    Ok(format!("{}; a write was acknowledged in {ms} ms", srvr.mode.text()))
                }
                Awaited { session_ms: Some(ms), .. } => Ok(format!("a write was acknowledged in {ms} ms")),
                Awaited { reason: None, answer: Answer::Serving(srvr), .. } => {
                    Ok(format!("{}; it leaves clients to the others", srvr.mode.text()))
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
    async fn await_quorum(&self, after: &str) -> Result<(), Failure> {
        let begun = Instant::now();
        loop {
            let views =
                facts::gather(&self.fleet, &self.ensemble, true, FactsTimeout::ForAnswers(ANSWER)).await;
            let runs = views.iter().any(NodeView::is_running);
            if !runs || facts::acknowledges_writes(&views) {
                return Ok(());
            }
            if begun.elapsed() > ELECT {
                let what =
                    format!("after {after}, the others acknowledged no write for {} s", ELECT.as_secs());
                return Err(Failure::new(exit::FAILED, what).next("`zkctl status` shows how they are"));
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    fn failure_on(&self, node: &Node, what: &str, answer: String) -> Failure {
        let mut failure = Failure::new(exit::FAILED, what);
        let host = Target::of(&self.ensemble, node).name().to_owned();
        failure.at = Some((node.name.clone(), host));
        failure.answer = Some(answer);
        failure.next(FIX_AND_REPEAT)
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

/// Fails if a host has released its lock, as happens when this process was suspended for a minute.
pub async fn keeps_locks(fleet: &Fleet, ensemble: &Ensemble, nodes: &[Node]) -> Result<(), Failure> {
    let lost = fleet.lost_locks(ensemble, nodes).await;
    if lost.is_empty() {
        return Ok(());
    }
    let what = format!("the lock on {} was lost: another command may be operating there", lost.join(", "));
    Err(Failure::new(exit::LOCKED, what).state("no other step was begun").next(AGAIN))
}

/// Whether the leader has no control socket, so that a reconfig must be requested as a client.
pub(crate) fn needs_client_reconfig(views: &[NodeView]) -> bool {
    views.iter().any(|view| leads(view) && view.runs(|engine| !engine.takes_admin_commands))
}

fn rewrites_zoo_cfg(view: &NodeView) -> bool {
    view.runs(|engine| engine.rewrites_zoo_cfg)
}

fn unexpected(response: &Response) -> String {
    format!("the agent answered something else: {}", serde_json::to_string(response).unwrap_or_default())
}
