//! The steps that install, write and remove a node's binaries and files.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::owners::first_marks;
use super::servers::{START, STOP};
use super::{CONTROL_TIMEOUT, Executor, rewrites_zoo_cfg, unexpected};
use crate::base::failure::{Failure, exit};
use crate::hosts::agent::Owner;
use crate::hosts::agent::protocol::{ApplyRequest, FileSpec, NodeSpec, Request, Response};
use crate::hosts::agent::secret::SecretValues;
use crate::hosts::facts::NodeView;
use crate::hosts::transport::{Program, Target, binaries};
use crate::identity::{MemberHistory, behind};
use crate::inventory::Node;
use crate::planner::Plan;
use crate::planner::goal::Goal;
use crate::planner::secret::Rollout;
use crate::planner::step::Update;
use crate::runner::event::Event;
use zkctl_proto::ids::Sid;

/// What the files are made from that the nodes of one step get.
pub(super) struct NewFiles {
    update: Update,
    /// Whether a new ensemble begins.
    initialize: bool,
    /// The servers that discard their stored member list.
    forget_members: BTreeSet<Sid>,
    /// The epoch of a recovery.
    epoch: Option<u32>,
    cluster_file: String,
    /// The same file, with which earlier releases refuse to deploy.
    barred_cluster_file: String,
    /// The values of the ensemble's secret that each node lacks.
    pub(super) secret: BTreeMap<Sid, SecretValues>,
    /// The desired state of the nodes' files after this step.
    goal: Option<Goal>,
}

impl NewFiles {
    pub(super) fn new(
        goal: Option<&Goal>,
        update: &Update,
        plan: &Plan,
        views: &[NodeView],
        history: &MemberHistory,
    ) -> NewFiles {
        // A server takes a zoo.cfg with a list that it has had before for an outdated one.
        let returns_to_addresses =
            plan.readdresses && update.members.as_ref().is_some_and(|list| history.has_had(list));
        let forget_members = if plan.may_lose_writes || returns_to_addresses {
            views.iter().map(|view| view.node.sid).collect()
        } else {
            &behind::waiting_for_lost_voters(views) | &behind::with_superseded_list(views)
        };
        let cluster_file = goal.map(|goal| goal.cluster_file_for(views));
        let text = |history: &MemberHistory| cluster_file.as_ref().map(|file| history.in_file(file));
        NewFiles {
            update: update.clone(),
            initialize: plan.initialize,
            forget_members,
            epoch: history.recovery_epoch.filter(|_| plan.may_lose_writes && plan.leaderless),
            cluster_file: text(history).unwrap_or_default(),
            barred_cluster_file: text(&history.with_barrier()).unwrap_or_default(),
            secret: BTreeMap::new(),
            goal: goal.map(|goal| goal.next_stage(views)),
        }
    }

    /// The `acceptedEpoch` of a voter in a recovery. The recovered ensemble's zxids are then above all that the lost servers can reach,
    /// so those refuse every client that has seen the recovered ensemble.
    pub(super) fn raised_epoch(&self, view: &NodeView) -> Option<u32> {
        let votes = self.update.members.as_ref()?.get(view.node.sid)?.votes();
        self.epoch.filter(|_| votes && view.in_inventory && view.has_data())
    }

    pub(super) fn rollout(&self) -> Option<&Rollout> {
        self.goal.as_ref()?.secret.as_deref()
    }

    pub(super) fn is_for_recovery(&self) -> bool {
        self.epoch.is_some()
    }

    /// Whether a server gets files or a release before it starts.
    pub(super) fn precede_start(&self) -> bool {
        self.update.members.is_some() || self.update.release.is_some()
    }
}

/// What happens to snapshots and txn logs when a node is removed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Data {
    Keep,
    Delete,
}

impl Executor {
    pub(super) async fn upload_to_all(&self, nodes: &[NodeView]) -> Result<(), Failure> {
        self.each(nodes, |executor, view| async move { executor.upload(&view).await }).await
    }

    pub(super) async fn configure_all(
        &self,
        nodes: &[NodeView],
        files: Arc<NewFiles>,
    ) -> Result<(), Failure> {
        self.each(nodes, |executor, view| {
            let files = Arc::clone(&files);
            async move { executor.configure(&view, &files, None).await }
        })
        .await
    }

    pub(super) async fn destroy_all(&self, nodes: &[NodeView], data: Data) -> Result<(), Failure> {
        self.each(nodes, move |executor, view| async move {
            executor.tell(&view.node, "removing");
            let node = NodeSpec::of(&executor.ensemble, &view.node);
            let request = Request::Destroy { node, data: data == Data::Delete };
            executor.apply(&view.node, &request, "it could not be removed").await?;
            executor.update_index(std::slice::from_ref(&view.node), false).await;
            Ok("removed".into())
        })
        .await
    }

    /// Uploads what a host lacks: the agent, and the binary or archive of its nodes' release.
    async fn upload(&self, view: &NodeView) -> Result<String, Failure> {
        let installed =
            |program: &&Arc<Program>| view.host.agent.is_some() && view.has_program(&program.release);
        let agent =
            view.host.agent.is_none().then(|| binaries::agent_for(&self.ensemble, &self.agent, &view.host));
        let unfit = |why: binaries::Unfit| {
            self.failure_on(&view.node, "no binary fits its host", format!("the host {why}"))
        };
        let agent = agent.transpose().map_err(unfit)?;
        // A plan in which a node needs a binary that does not fit is refused.
        let own = binaries::server_for(&self.ensemble, &self.program, &view.host).ok();
        let own =
            own.filter(|own| !installed(own) && agent.as_ref().is_none_or(|it| it.release != own.release));
        // One node of a host stands for all of them.
        let host = Target::of(&self.ensemble, &view.node);
        let needs_archive = |node: &Node| node.needs_archive() && Target::of(&self.ensemble, node) == host;
        let host_needs_archive = self.ensemble.nodes.iter().any(needs_archive);
        let archive = self.archive.as_ref().filter(|archive| host_needs_archive && !installed(archive));
        let mut sent: Vec<&str> = Vec::new();
        for program in agent.iter().chain(own).chain(archive) {
            self.tell(&view.node, format!("copying {} ({} MB)", program.release, program.bytes >> 20));
            let copied = self.fleet.upload(&self.ensemble, &view.node, program).await;
            copied.map_err(|answer| self.failure_on(&view.node, "the binary could not be copied", answer))?;
            sent.push(&program.release);
        }
        Ok(format!("has release {}", sent.join(" and ")))
    }

    /// `epoch` is the `acceptedEpoch` for a server that is stopped.
    pub(super) async fn configure(
        &self,
        view: &NodeView,
        to: &NewFiles,
        epoch: Option<u32>,
    ) -> Result<String, Failure> {
        let node = &view.node;
        if let Some(release) = &to.update.release {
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
            to.update.members.clone().or_else(|| view.members()).unwrap_or_else(|| goal.ensemble.members());
        let files = goal.render(view, &members).map_err(|e| Failure::new(exit::INVALID, e.to_string()))?;
        let secret = goal.renderer.is_secret(&files.zoo_cfg);
        let spec = NodeSpec::of(&self.ensemble, node);
        let file = |path: String, content: String, mode| FileSpec { path, content, mode };
        let for_apache = files.apache.into_iter();
        let for_apache =
            for_apache.map(|(name, text)| file(format!("{}/{name}", node.paths.conf()), text, 0o644));
        // Apache ZooKeeper may rewrite its zoo.cfg at any time, so an unchanged one is not sent.
        let is_new = !rewrites_zoo_cfg(view) || view.zoo_cfg() != Some(&files.zoo_cfg);
        let zoo_cfg = file(node.paths.zoo_cfg(), files.zoo_cfg, if secret { 0o640 } else { 0o644 });
        let (certificates, _) = goal.missing_certificates(view);
        let certificates = certificates.into_iter().map(|(path, pem, mode)| file(path, pem.to_owned(), mode));
        let is_barred = to.rollout().is_some_and(|rollout| rollout.bars_earlier_releases(node));
        let cluster_file = if is_barred { &to.barred_cluster_file } else { &to.cluster_file };
        let others = [
            file(node.paths.my_id(), files.my_id, 0o644),
            file(spec.cluster_file(), cluster_file.clone(), 0o644),
        ];
        let epoch = epoch.map(|epoch| {
            file(format!("{}/version-2/acceptedEpoch", node.paths.data), epoch.to_string(), 0o644)
        });
        let marks = first_marks(view, &Owner::new(&goal.ensemble.name, &goal.cluster_id, node));
        let request = Request::Apply(ApplyRequest {
            files: marks
                .into_iter()
                .chain(certificates)
                .chain(is_new.then_some(zoo_cfg))
                .chain(others)
                .chain(for_apache)
                .chain(epoch)
                .collect(),
            node: spec,
            release: goal.release_for(view).map(str::to_owned),
            programs: node.paths.programs(),
            initialize: to.initialize && (node.engine.profile().needs_initialize_file || node.is_foreign()),
            forget_members: to.forget_members.contains(&node.sid),
            unit: (view.under_systemd() && !node.is_foreign()).then_some(files.unit),
            secret: to.secret.get(&node.sid).cloned().unwrap_or_default(),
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
        let has_own_unit = view.under_systemd() && !node.is_foreign();
        let rendered = || goal.render(&view, &goal.ensemble.members()).ok().map(|files| files.unit);
        let file = |path: String, text: &String| FileSpec {
            path,
            content: text.clone(),
            mode: if goal.renderer.is_secret(text) { 0o640 } else { 0o644 },
        };
        let zoo_cfg = goal.zoo_cfg_to_restore(&view).map(|text| file(node.paths.zoo_cfg(), &text));
        let others =
            facts.apache_files.iter().map(|(name, text)| file(format!("{}/{name}", node.paths.conf()), text));
        let request = Request::Apply(ApplyRequest {
            files: zoo_cfg.into_iter().chain(others).collect(),
            node: NodeSpec::of(&self.ensemble, node),
            release: if node.is_foreign() { None } else { process.release.clone() },
            programs: node.paths.programs(),
            initialize: false,
            forget_members: false,
            unit: if has_own_unit { facts.unit.clone().or_else(rendered) } else { None },
            secret: SecretValues::new(),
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
        match self.fleet.ask(&self.ensemble, node, request, CONTROL_TIMEOUT).await {
            Ok(Response::Applied(changed)) => Ok(changed.join(", ")),
            Ok(other) => Err(self.failure_on(node, failed, unexpected(&other))),
            Err(answer) => Err(self.failure_on(node, failed, answer)),
        }
    }
}
