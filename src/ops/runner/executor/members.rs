//! The steps that change the leader or the members of a running ensemble.

use std::collections::BTreeMap;
use std::slice;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{AGAIN, CONTROL_TIMEOUT, ELECTION_TIMEOUT, Executor, rewrites_zoo_cfg, unexpected};
use crate::base::failure::{Failure, exit};
use crate::hosts::agent::protocol::{NodeSpec, Request, Response};
use crate::hosts::facts::{self, NodeView};
use crate::hosts::transport::Command;
use crate::identity::{MemberHistory, RecordedServer};
use crate::inventory::Node;
use crate::planner::control::leads;
use crate::planner::{Plan, Step};
use crate::runner::event::Event;
use zkctl_proto::config::{Member, MemberList};
use zkctl_proto::ids::Sid;
use zkctl_proto::wire::order::{self, Order};

impl Executor {
    /// Tells the ensemble which of these nodes are about to join. With TLS, its servers refuse unknown peers.
    pub(super) async fn announce(&self, nodes: &[NodeView], views: &[NodeView]) {
        let members = facts::live_members(views);
        let is_member = |view: &&NodeView| {
            let known = members.as_ref().and_then(|list| list.get(view.node.sid));
            known.is_some_and(|known| known.addresses.iter().any(|at| at.host == view.node.address))
        };
        let new: Vec<&Node> = nodes.iter().filter(|view| !is_member(view)).map(|view| &view.node).collect();
        if new.is_empty() {
            return;
        }
        if members.is_some() && self.goal.is_some() {
            self.record_joining(&new, views).await;
        }
        let order = Order::Expect(new.iter().map(|node| node.address.clone()).collect()).to_string();
        for view in views.iter().filter(|view| view.runs(|engine| engine.takes_admin_commands)) {
            // Servers of earlier releases reject the command, but accept unknown peers anyway.
            let _ = self.order(&view.node, order.clone(), "").await;
        }
    }

    /// Adds the new servers to the other nodes' cluster files, so that a recovery with an older inventory finds their databases.
    /// A failure is only a warning, because a full or broken disk may be the reason for the new servers.
    async fn record_joining(&self, new: &[&Node], views: &[NodeView]) {
        let joining: BTreeMap<i64, RecordedServer> =
            new.iter().map(|node| (node.sid.0, RecordedServer::of(&self.ensemble, node))).collect();
        let mut tasks = JoinSet::new();
        for view in views.iter().filter(|view| view.is_deployed() && !joining.contains_key(&view.node.sid.0))
        {
            let (executor, view, joining) = (self.clone(), view.clone(), joining.clone());
            tasks.spawn(async move {
                if let Err(why) = executor.record_joining_on(&view, joining).await {
                    let text = format!(
                        "{}: the new servers could not be recorded on its host: {why}",
                        view.node.name
                    );
                    executor.reporter.report(&Event::Warning(text));
                }
            });
        }
        tasks.join_all().await;
    }

    async fn record_joining_on(
        &self,
        view: &NodeView,
        joining: BTreeMap<i64, RecordedServer>,
    ) -> Result<(), String> {
        let ensemble = &*self.ensemble;
        let why_not = || view.cluster_file_fault().unwrap_or("the node has no zkctl-cluster.json".into());
        let file = view.cluster_file().ok_or_else(why_not)?;
        let mut history = MemberHistory::of(&ensemble.name, slice::from_ref(view));
        history.joining.extend(joining);
        let node = NodeSpec::of(ensemble, &view.node);
        let request = Request::Note { node, cluster_file: history.in_file(&file) };
        self.fleet.ask(ensemble, &view.node, &request, CONTROL_TIMEOUT).await.map(drop)
    }

    pub(super) async fn transfer_leadership(
        &self,
        nodes: &[NodeView],
        views: &[NodeView],
    ) -> Result<(), Failure> {
        self.each(nodes, |executor, view| {
            let leader = leader(views).cloned();
            async move { executor.lead(&view.node, leader.as_ref()).await }
        })
        .await
    }

    /// Asks the leader to transfer its leadership to a node. A leader with a slow disk reports a failure if it is late to follow its
    /// successor, so the facts decide.
    async fn lead(&self, node: &Node, leader: Option<&Node>) -> Result<String, Failure> {
        let failed = "leadership was not transferred to this node";
        let Some(leader) = leader else {
            return Err(self.failure_on(node, failed, "no server leads now".into()));
        };
        let order = Order::Lead(Some(node.sid)).to_string();
        let Err(failure) = self.order(leader, order, failed).await else { return Ok("leads".into()) };
        match self.await_leader().await {
            Some(name) if name == node.name => Ok("leads".into()),
            Some(name) => Err(failure.state(format!("{name} leads"))),
            None => Err(failure.state("no server leads")),
        }
    }

    /// The name of the node that leads, as soon as one does. `None` if none does within `ELECTION_TIMEOUT`.
    async fn await_leader(&self) -> Option<String> {
        let begun = Instant::now();
        loop {
            let found = leader(&self.glance(false).await).map(|node| node.name.clone());
            if found.is_some() || begun.elapsed() > ELECTION_TIMEOUT {
                return found;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Has the leader run a reconfig. First all servers learn which ids were taken over, because a replaced server may return.
    pub(super) async fn reconfigure(&self, members: &MemberList, views: &[NodeView]) -> Result<(), Failure> {
        let failed = "the members were not changed";
        if members.members.is_empty() {
            return Err(Failure::new(exit::QUORUM, format!("{failed}: the step names no members")));
        }
        let Some(leader) = leader(views) else {
            return Err(Failure::new(exit::QUORUM, format!("{failed}: no server leads now")).next(AGAIN));
        };
        self.tell(leader, "changing the members");
        let known = self.goal.as_ref().map_or(&*self.ensemble, |goal| &goal.ensemble);
        let joined: BTreeMap<Sid, i64> =
            known.nodes.iter().filter_map(|node| Some((node.sid, node.joined?))).collect();
        if !joined.is_empty() {
            let order = Order::Joined(joined.clone()).to_string();
            for view in views.iter().filter(|view| view.runs(|engine| engine.takes_admin_commands)) {
                self.note_joined(view, &joined).await;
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
        let version = order::members_version(&text);
        if views.iter().any(rewrites_zoo_cfg) {
            self.wait_for_files(members, version).await;
        }
        let text =
            version.map_or(text, |version| format!("committed the new member list, version {version:x}"));
        self.reporter.report(&Event::Done { node: leader.name.clone(), text });
        self.await_quorum("the members had changed").await
    }

    /// Records what a server is told in `run/joined`, for an operator who finds this command unfinished. The command goes on
    /// without that file, which only makes a refusal earlier.
    async fn note_joined(&self, view: &NodeView, joined: &BTreeMap<Sid, i64>) {
        let Some(process) = view.process() else { return };
        let lines: String =
            joined.iter().map(|(sid, time)| format!("{} {sid} {time}\n", process.pid)).collect();
        let script = r#"printf %s "$2" | replace_file "$1/run/joined" "${#2}" 644"#;
        let command = Command::host_script(script, [&view.node.paths.dir, &lines]);
        let _ = self.fleet.run(&self.ensemble, &view.node, command).await;
    }

    /// Checks that Apache ZooKeeper permits the plan's reconfigs, before anything is changed for them.
    pub(crate) async fn check_reconfig_permission(
        &self,
        plan: &Plan,
        views: &[NodeView],
    ) -> Result<(), Failure> {
        let reconfigures = plan.steps.iter().any(Step::reconfigures);
        if !reconfigures || !needs_client_reconfig(views) {
            return Ok(());
        }
        let failed = "Apache's servers do not allow membership changes";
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
            let views = self.glance(false).await;
            let is_old = |view: &&NodeView| view.members().map(|list| list.version) < version;
            let stay = views.iter().filter(|view| members.get(view.node.sid).is_some());
            if !stay.filter(|view| rewrites_zoo_cfg(view)).any(|view| is_old(&view))
                || begun.elapsed() > ELECTION_TIMEOUT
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
        match self.fleet.ask(&self.ensemble, node, request, CONTROL_TIMEOUT).await {
            Ok(Response::Ordered(text)) => Ok(text),
            Ok(other) => Err(self.failure_on(node, failed, unexpected(&other))),
            Err(answer) => Err(self.failure_on(node, failed, answer)),
        }
    }
}

fn leader(views: &[NodeView]) -> Option<&Node> {
    views.iter().find(|view| leads(view)).map(|view| &view.node)
}

/// Whether the leader has no control socket, so that a reconfig must be requested as a client.
fn needs_client_reconfig(views: &[NodeView]) -> bool {
    views.iter().any(|view| leads(view) && view.runs(|engine| !engine.takes_admin_commands))
}
