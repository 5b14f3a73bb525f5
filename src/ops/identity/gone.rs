//! Checks that a server is really gone before `replace`, `--gone` or `--allow-move` takes its id or its vote. If it still ran, two
//! servers would have one id, or two ensembles would serve.
//!
//! An interrupted `replace` has already written the new host into the inventory. A repeated `replace` therefore finds the old
//! server through the other hosts, and stops it.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::task::JoinSet;

use super::ensembles::leads_without_ssh;
use super::records::{MemberHistory, cluster_files, cluster_id, is_same_process, known_elsewhere};
use super::survivors::{DatabaseFiles, has_database};
use super::{DeployRequest, Inquiry};
use crate::base::advice::{advice, zkctl};
use crate::base::failure::{Failure, exit};
use crate::base::finding::Finding;
use crate::hosts::facts::host_report::{HostReport, Reach, dial, read};
use crate::hosts::facts::{Lack, NodeView, Service, acknowledges_writes, live_members};
use crate::hosts::transport::{Output, by_host};
use crate::inventory::Node;
use zkctl_proto::config::Member;
use zkctl_proto::ids::Sid;

/// The nodes of `gone` that the last recovery has given up, and that serve again. A recovery restarts the nodes that have lost only
/// their disks, and the same command must be able to resume it afterwards.
pub(crate) fn rejoined<'v>(cluster: &str, views: &'v [NodeView], gone: &BTreeSet<Sid>) -> Vec<&'v Node> {
    let records = MemberHistory::oldest_first(cluster, views);
    let Some((_, newest)) = records.last() else { return Vec::new() };
    let has_rejoined = |(view, record): &&(&NodeView, MemberHistory)| {
        let was_declared_lost =
            gone.contains(&view.node.sid) && newest.recovered_without.contains(&view.node.sid.0);
        was_declared_lost && view.in_inventory && !record.has_missed(newest) && view.acknowledges_writes()
    };
    records.iter().filter(has_rejoined).map(|(view, _)| &view.node).collect()
}

/// What the hosts that could be asked have found at a server's ports.
#[derive(Default)]
struct Probe {
    /// A node whose host has connected, and the port.
    open: Option<(String, u16)>,
    was_tried: bool,
    /// Why hosts could not try.
    troubles: Vec<String>,
}

impl Inquiry<'_> {
    /// Fails if a server of `gone` is alive, or if a node of `moved` still runs on its old host.
    pub(crate) async fn refuse_living(
        self,
        views: &[NodeView],
        gone: &BTreeSet<Sid>,
        moved: &BTreeSet<String>,
    ) -> Result<(), Failure> {
        for view in views {
            let is_gone = gone.contains(&view.node.sid);
            if is_gone {
                self.refuse_if_alive(views, view).await?;
            }
            if moved.contains(&view.node.name) {
                self.refuse_twin(views, view, is_gone).await?;
            }
        }
        for node in self.only_in_the_member_list(views).iter().filter(|node| gone.contains(&node.sid)) {
            refuse_if_open(&self.probe(views, node).await, node)?;
        }
        Ok(())
    }

    /// The members of which nothing is known but an address, unless a known node has that address now.
    fn only_in_the_member_list(self, views: &[NodeView]) -> Vec<Node> {
        let node = |member: &Member| {
            let at = member.address();
            let is_known = |view: &NodeView| view.node.sid == member.sid || view.node.address == at.host;
            let model = self.ensemble.nodes.first().filter(|_| !views.iter().any(is_known))?;
            Some(Node {
                name: format!("server-{}", member.sid),
                sid: member.sid,
                host: at.host.clone(),
                address: at.host.clone(),
                client_port: at.election_port,
                quorum_port: at.quorum_port,
                election_port: at.election_port,
                ..model.clone()
            })
        };
        live_members(views).unwrap_or_default().members.iter().filter_map(node).collect()
    }

    /// The finding against a plan that gives up a quorum, if that quorum or its successor lives. An operator who names a survivor
    /// gives up the writes of new servers.
    pub(crate) async fn against_recovery(
        self,
        views: &[NodeView],
        request: &DeployRequest,
        files: &dyn DatabaseFiles,
    ) -> Result<Option<Finding>, Failure> {
        let of_new_servers = self.against_leaving_new_servers(views, request, files).await?;
        Ok(match of_new_servers.or_else(|| working_quorum(views).filter(|_| !request.gone.is_empty())) {
            None => leading_without_ssh(&self.with_client_ports(views).await),
            found => found,
        })
    }

    /// Fails if the server runs or can be started. If ssh does not reach its host, the other hosts probe its ports; if none of them
    /// can, that fails too.
    pub(crate) async fn refuse_if_alive(self, views: &[NodeView], gone: &NodeView) -> Result<(), Failure> {
        let Node { name, host, sid, .. } = &gone.node;
        let is_named = gone.in_inventory || self.ensemble.leaving.iter().any(|node| node.sid == *sid);
        // Its files are there, but without a database it has no vote.
        if gone.is_deployed()
            && is_named
            && !matches!(gone.service(), Service::As(_))
            && Lack::of(gone).is_some()
        {
            return Ok(());
        }
        if gone.is_running() || gone.is_deployed() {
            let state = if gone.is_running() { "its server runs" } else { "its server can be started" };
            let what = format!("{name} cannot be treated as permanently lost: {host} answers, and {state}");
            let next =
                "run the command without --gone, which is only for a server whose host or database is lost";
            return Err(Failure::new(exit::FAILED, what).state("nothing was changed").next(next));
        }
        self.refuse_unless_silent(views, &gone.node).await
    }

    /// The node on the host where the other members know it, if the inventory names another host.
    fn on_known_host(self, views: &[NodeView], moved: &NodeView) -> Option<Node> {
        known_elsewhere(self.ensemble, views, &moved.node.name)
            .filter(|old| !moved.whereabouts.addresses.contains(&old.address))
    }

    /// The facts of the `moved` node on its `old` host. `None` if that host shows that it does not have this member of the cluster.
    /// Without the cluster's `id`, only the file of a cluster with another name shows that.
    async fn twin(self, moved: &NodeView, old: Node, id: Option<String>) -> Option<NodeView> {
        let twin = self.survey_former_host(old, id.as_deref()).await?;
        let is_member = match id {
            Some(id) => twin.cluster_file().is_some_and(|file| file.id == id),
            None => twin.cluster_file().is_none_or(|file| file.name == self.ensemble.name),
        };
        (twin.facts.is_err() || (is_member && !is_same_process(&twin, moved))).then_some(twin)
    }

    /// The node on its former host, if the command allows it to move, and that host still has a database of it.
    pub(crate) async fn original_of(self, views: &[NodeView], moved: &NodeView) -> Option<Node> {
        let name = Some(&moved.node.name).filter(|name| self.project.request.moves.contains(*name))?;
        let (old, id) = (self.on_known_host(views, moved)?, cluster_id(&self.ensemble.name, views)?);
        let original = self.survey_former_host(old, Some(&id)).await?;
        let owner = original.storage()?.data.owner.as_ref()?;
        let is_own = owner.node == *name && owner.cluster_id == id;
        (is_own && has_database(&original)).then_some(original.node)
    }

    /// The node on its former host, as the other nodes know it. If none of them belongs to an ensemble, as the project knows it.
    async fn former(self, views: &[NodeView], view: &NodeView) -> Option<NodeView> {
        let Inquiry { ensemble, project, .. } = self;
        if let Some(old) = self.on_known_host(views, view)
            && let Some(twin) = self.twin(view, old, cluster_id(&ensemble.name, views)).await
        {
            return Some(twin);
        }
        let old = project
            .deployed_elsewhere(ensemble, &view.node)
            .filter(|_| cluster_files(ensemble, views).is_empty())?;
        // A project that an earlier release has deployed knows its hosts, but not the cluster's id.
        let id = match project.id_of_any_deploy(ensemble) {
            Some(_) => Some(project.deployed_id(ensemble)?),
            None => None,
        };
        self.twin(view, old, id).await
    }

    /// The findings about those `nodes` that are not on the inventory's host, while their former host cannot be asked.
    pub(crate) async fn unseen_on_former_hosts(
        self,
        views: &[NodeView],
        nodes: &[&NodeView],
    ) -> Vec<Finding> {
        let mut findings = Vec::new();
        for view in
            nodes.iter().filter(|view| view.facts.is_ok() && !view.is_deployed() && !view.is_running())
        {
            let Some(NodeView { node: old, facts: Err(why), .. }) = self.former(views, view).await else {
                continue;
            };
            let Node { name, host, .. } = &view.node;
            let what = format!(
                "it is not on {host}, and may still run on {}, where it was deployed: {}",
                old.host, why.reason
            );
            findings.push(
                Finding::error(
                    what,
                    "correct the node's `host` in the inventory, or restore ssh access to that host",
                )
                .on(name),
            );
        }
        findings
    }

    /// The findings about those `nodes` whose servers run on other hosts than the inventory's. Stopping the nodes would miss them.
    pub(crate) async fn running_elsewhere(self, views: &[NodeView], nodes: &[NodeView]) -> Vec<Finding> {
        let mut findings = Vec::new();
        for view in nodes.iter().filter(|view| !view.is_running()) {
            if let Some(twin) = self.former(views, view).await.filter(NodeView::is_running) {
                let (old, Node { name, host, .. }) = (&twin.node.host, &view.node);
                let what = format!("its server runs on {old}, but the inventory puts it on {host}");
                findings.push(Finding::error(what, "correct the node's `host` in the inventory").on(name));
            }
        }
        findings
    }

    /// Fails if the node's old host still answers as that node.
    async fn refuse_twin(self, views: &[NodeView], moved: &NodeView, is_gone: bool) -> Result<(), Failure> {
        let Node { name, host, .. } = &moved.node;
        let Some(old) = self.on_known_host(views, moved) else { return Ok(()) };
        let Some(twin) = self.twin(moved, old, cluster_id(&self.ensemble.name, views)).await else {
            return Ok(());
        };
        let old = &twin.node;
        if twin.facts.is_err() {
            // Hosts may have swapped their addresses.
            let is_reused = self.ensemble.nodes.iter().any(|node| node.address == old.address);
            return if is_reused { Ok(()) } else { refuse_if_open(&self.probe(views, old).await, old) };
        }
        if !(twin.is_running() || (is_gone && has_database(&twin))) {
            return Ok(());
        }
        let state = if twin.is_running() { "its server still runs" } else { "its database is still" };
        let what = format!("{name} cannot move to {host}: {state} on {}", old.host);
        let next = match is_gone {
            true => format!(
                "keep {} as the host of {name} in the inventory until the ensemble serves again",
                old.host
            )
            .into(),
            false => advice!(
                "`{}` stops the old server, and then starts the new one. If no move is intended, correct the node's `host` in the inventory",
                zkctl!("replace", name, "--host", host)
            ),
        };
        Err(Failure::new(exit::FAILED, what).state("nothing was changed").advise(next))
    }

    /// Fails if the host of one of the `witnesses` can connect to the server, or if none of them can try.
    pub(super) async fn refuse_unless_silent(
        self,
        witnesses: &[NodeView],
        gone: &Node,
    ) -> Result<(), Failure> {
        let probe = self.probe(witnesses, gone).await;
        refuse_if_open(&probe, gone)?;
        if probe.was_tried {
            return Ok(());
        }
        let Node { name, host, .. } = gone;
        let what = format!(
            "{name} may still be running: ssh cannot reach {host}, and no other host could probe the server's ports"
        );
        let mut failure = Failure::new(exit::PARTIAL, what).state("nothing was changed");
        failure.answer = (!probe.troubles.is_empty()).then(|| probe.troubles.join("\n"));
        Err(failure.advise(advice!(
            "`{}` shows whether the other hosts lack a program for the probe. If the server's name no longer resolves, add it \
             with its last IP address to /etc/hosts on one of them",
            zkctl!("check")
        )))
    }

    /// Tries the ports of `to` from the hosts of the other nodes among the `witnesses`.
    async fn probe(self, witnesses: &[NodeView], to: &Node) -> Probe {
        let others = witnesses
            .iter()
            .filter(|view| view.facts.is_ok() && (view.node.sid, &view.node.host) != (to.sid, &to.host));
        let others: Vec<Node> = others.map(|view| view.node.clone()).collect();
        let mut tasks = JoinSet::new();
        for (target, here) in by_host(self.ensemble, &others) {
            let (fleet, name, command) = (Arc::clone(self.fleet), here[0].name.clone(), dial(to));
            tasks.spawn(
                async move { (fleet.run_on(&target, command).await.and_then(Output::into_text), name) },
            );
        }
        let mut probe = Probe::default();
        for (output, name) in tasks.join_all().await {
            let mut report = HostReport::default();
            let mut trouble = output.map(|text| read(&mut report, &text)).err();
            for dial in report.dials {
                match dial.reach {
                    Reach::Open => drop(probe.open.get_or_insert((name.clone(), dial.port))),
                    Reach::Failed(_) if report.names.get(&to.name).is_some_and(Vec::is_empty) => {
                        trouble = Some(format!("cannot resolve {}", to.address));
                    }
                    Reach::Failed(why) if !why.contains("No route to host") => trouble = Some(why),
                    _ => probe.was_tried = true,
                }
            }
            let missing = report.missing.iter().map(|program| format!("there is no `{program}`"));
            probe.troubles.extend(trouble.into_iter().chain(missing).map(|why| format!("{name}: {why}")));
        }
        probe
    }
}

fn refuse_if_open(probe: &Probe, Node { name, host, address, .. }: &Node) -> Result<(), Failure> {
    let Some((witness, port)) = &probe.open else { return Ok(()) };
    let what = format!(
        "{name} cannot be treated as permanently lost: {witness} can connect to port {port} of {address}, though ssh cannot reach {host}"
    );
    let next =
        format!("power {host} off, or stop the server there and disable its unit; then run this again");
    Err(Failure::new(exit::PARTIAL, what).state("nothing was changed").next(next))
}

/// The finding against a recovery if a server has just acknowledged a write. A firewall may hide its quorum from every probe.
fn working_quorum(views: &[NodeView]) -> Option<Finding> {
    let name = &views.iter().find(|view| view.acknowledges_writes())?.node.name;
    let what = format!(
        "{name} has just acknowledged a write, so a quorum is still running, and this recovery would create a second ensemble"
    );
    let fix = "restore ssh access to the other hosts. To continue without those hosts instead, power them off and run this again";
    Some(Finding::error(what, fix))
}

/// The finding against a recovery if a node that ssh cannot reach leads an ensemble.
fn leading_without_ssh(views: &[NodeView]) -> Option<Finding> {
    let Node { name, host, address, client_port, .. } =
        &views.iter().find(|view| leads_without_ssh(view))?.node;
    let what = format!(
        "{name} leads an ensemble at {address}:{client_port}, so this recovery would create a second ensemble"
    );
    let fix = format!(
        "get the current inventory, and restore ssh access to {host}. To accept the loss of that ensemble and its writes instead, power its hosts \
         off and run this again"
    );
    Some(Finding::error(what, fix))
}

/// The finding if a leader has yet to notice that its quorum is `gone`. A plan would count on that leader, and so skip the checks of
/// a recovery.
pub(crate) fn leader_without_quorum(views: &[NodeView], gone: &BTreeSet<Sid>) -> Option<Finding> {
    let leader = views.iter().find(|view| view.says_it_leads())?;
    if acknowledges_writes(views) || leader.members()?.is_quorum(|sid| !gone.contains(&sid)) {
        return None;
    }
    let name = &leader.node.name;
    let what = format!(
        "{name} still acts as the leader although it has lost its quorum, so the recovery cannot begin yet"
    );
    let fix = advice!(
        "run the command again once {name} has stepped down, which takes up to `syncLimit` ticks, or first run `{}`",
        zkctl!("stop", "--force", name)
    );
    Some(Finding::error(what, fix))
}
