//! Looks for a second ensemble where the facts do not reach: on the servers that were declared lost, on the new servers of a
//! membership change that a recovery has left behind, and on hosts that ssh cannot reach.

use std::collections::BTreeSet;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use super::Inquiry;
use super::records::{MemberHistory, RecordedServer, cluster_id, is_same_process};
use super::survivors::survivors;
use crate::base::advice::{advice, zkctl};
use crate::base::claim::Claim;
use crate::base::finding::{Finding, Severity};
use crate::hosts::agent::Mode;
use crate::hosts::facts::search::{self, SearchReport};
use crate::hosts::facts::{ANSWER_TIMEOUT, ClientPorts, NodeView, Service, Standing};
use crate::hosts::transport::{Command, FactsTimeout, Output, by_host};
use crate::inventory::{Connection, Node};
use zkctl_proto::ids::Sid;

/// How many of the members' hosts try the lost servers' ports.
const WITNESSES_MAX: usize = 3;
/// How long a lost server has to answer, as in `ports.sh`. A host that stays away delays each command by this time.
const LOST_SERVER_TIMEOUT: Duration = Duration::from_secs(1);

const DECIDE: &str = "decide which ensemble to keep, because each may have writes that the other lacks";

impl Inquiry<'_> {
    /// An error if a lost server leads, and a warning if no host could try that.
    ///
    /// The members' hosts try the quorum ports, on which only a leader listens, and this machine asks the client ports. ssh tries only
    /// a host that answers there.
    pub(crate) async fn second_ensemble(self, views: &[NodeView]) -> Option<Finding> {
        if let Some(finding) = among_the_nodes(views) {
            return Some(finding);
        }
        let history = self.project.recovery_before_destroy(self.ensemble, views);
        let history = history.unwrap_or_else(|| MemberHistory::of(&self.ensemble.name, views));
        // Without a leader in sight, a new server may be this ensemble's own leader.
        let has_leader = views.iter().any(|view| is_member(view) && view.says_it_leads());
        let left_behind = if has_leader { history.joining_beyond(views) } else { Vec::new() };
        let suspects = [history.lost.as_slice(), &left_behind].concat();
        // If the members serve and none of them leads, a suspect that leads is their own leader.
        let follow_a_suspect = views.iter().all(|view| view.facts.is_ok() && !view.says_it_leads())
            && views.iter().any(|view| is_member(view) && view.acknowledges_writes());
        if suspects.is_empty() || follow_a_suspect {
            return None;
        }
        let nodes: Vec<Node> = suspects.iter().filter_map(|server| server.node(self.ensemble)).collect();
        let (reports, answers) = tokio::join!(
            self.try_quorum_ports(views, &nodes),
            ClientPorts::leaders(self.fleet, &nodes, LOST_SERVER_TIMEOUT)
        );
        for (server, node) in suspects.iter().zip(&nodes) {
            let open = format!("open {} {}", node.address, node.quorum_port);
            let is_open = reports.iter().flat_map(|report| report.lines()).any(|line| line == open);
            // A member may have taken the lost server's place with another quorum port.
            let has_its_port =
                |own: &Node| own.address == node.address && own.client_port == node.client_port;
            let leads = answers.contains(node) && !self.ensemble.nodes.iter().any(has_its_port);
            if !(is_open || leads) || self.is_a_members_address(node, views).await {
                continue;
            }
            let its_views =
                self.survey(slice::from_ref(node), false, FactsTimeout::InAll(ANSWER_TIMEOUT)).await;
            if its_views.iter().any(|view| self.is_harmless(view, views)) {
                continue;
            }
            let has_own_recovery = history.has_missed(&MemberHistory::of(&self.ensemble.name, &its_views));
            return Some(leads_a_second_ensemble(server, has_own_recovery, left_behind.contains(server)));
        }
        reports.is_empty().then(|| {
            Finding::warning(
                "no host could check whether the servers that were declared lost have come back as a second ensemble",
                "install bash, python3 or BusyBox on the members' hosts",
            )
        })
    }

    /// The output of `ports.sh` on each host that could try the ports.
    async fn try_quorum_ports(self, views: &[NodeView], suspects: &[Node]) -> Vec<String> {
        let reachable: Vec<Node> =
            views.iter().filter(|view| view.facts.is_ok()).map(|view| view.node.clone()).collect();
        let mut tasks = JoinSet::new();
        for (target, _) in by_host(self.ensemble, &reachable).into_iter().take(WITNESSES_MAX) {
            let values =
                suspects.iter().flat_map(|node| [node.address.clone(), node.quorum_port.to_string()]);
            let (fleet, command) =
                (Arc::clone(self.fleet), Command::host_script(include_str!("ports.sh"), values));
            tasks.spawn(async move { fleet.run_on(&target, command).await.and_then(Output::into_text) });
        }
        let reports = tasks.join_all().await.into_iter().flatten();
        reports.filter(|report| !report.lines().any(|line| line == "untried")).collect()
    }

    /// Whether the suspect's address and port lead to a leader among the `views`. A host may have got a new name, and release 0.4.0
    /// recorded the server at the old name as lost.
    async fn is_a_members_address(self, suspect: &Node, views: &[NodeView]) -> bool {
        let is_local = self.ensemble.connection == Connection::Local;
        let has_its_port = |view: &&NodeView| view.node.quorum_port == suspect.quorum_port;
        for view in views.iter().filter(|view| is_member(view) && view.says_it_leads()).filter(has_its_port) {
            let command =
                search::command(false, &BTreeSet::from([suspect.address.clone()]), &[], &BTreeSet::new());
            let output = self.fleet.run(self.ensemble, &view.node, command).await.and_then(Output::into_text);
            if output
                .is_ok_and(|text| SearchReport::read("", &text).lookup.leads_here(&suspect.address, is_local))
            {
                return true;
            }
        }
        false
    }

    /// Whether the suspect's host shows that a member, or something else than the cluster, answers at its address.
    fn is_harmless(self, suspect: &NodeView, views: &[NodeView]) -> bool {
        let is_own = (suspect.is_running() || suspect.server_by_hand().is_some())
            && suspect.cluster_file().map(|file| file.id) == cluster_id(&self.ensemble.name, views);
        suspect.facts.is_ok()
            && (!is_own || views.iter().any(|view| is_member(view) && is_same_process(view, suspect)))
    }

    /// The facts, with what the unreachable nodes answer on their client ports.
    pub(super) async fn with_client_ports(self, views: &[NodeView]) -> Vec<NodeView> {
        let unreachable =
            views.iter().filter(|view| view.facts.is_err()).map(|view| view.node.clone()).collect();
        let mut views = views.to_vec();
        ClientPorts::ask(self.fleet.transport(), unreachable).await.add_to(&mut views);
        views
    }

    /// The finding against starting servers, outside a recovery: the cluster has, or may have, a running ensemble beside theirs.
    pub(crate) async fn against_start(self, views: &[NodeView]) -> Option<Finding> {
        let is_all_idle = views.iter().all(|view| view.facts.is_ok() && view.service() == Service::No);
        if idle_quorum(views).is_none() && !is_all_idle {
            return among_the_nodes(views);
        }
        let (asked, second) = tokio::join!(self.with_client_ports(views), self.second_ensemble(views));
        serving_without_its_voters(&asked).or(second.filter(|finding| finding.severity == Severity::Error))
    }

    /// The finding against using the data if a node that ssh cannot reach leads beside another leader, and is not known to be lost.
    pub(crate) async fn second_leader(self, views: &[NodeView]) -> Option<Finding> {
        let (views, history) =
            (self.with_client_ports(views).await, MemberHistory::of(&self.ensemble.name, views));
        let mut without_ssh = views.iter().filter(|view| leads_without_ssh(view) && !history.has_lost(view));
        let reachable = views.iter().find(|view| view.facts.is_ok() && view.says_it_leads());
        let first = &reachable.or_else(|| without_ssh.next())?.node.name;
        let Node { name, host, .. } = &without_ssh.next()?.node;
        let what = format!(
            "{first} and {name} both act as leaders, so zkctl cannot tell which one has the current data"
        );
        let fix = advice!(
            "get the current inventory, and restore ssh access to {host}. To copy one node's data regardless, run `{}`",
            zkctl!("backup", "NODE", "--to", "DIR")
        );
        Some(Finding::error(what, fix))
    }
}

fn is_member(view: &NodeView) -> bool {
    matches!(view.judgement.standing, Standing::Current | Standing::Joining | Standing::Misplaced)
}

/// The finding if nodes that a recovery has given up serve under a leader of their own, and no survivor could be asked.
fn among_the_nodes(views: &[NodeView]) -> Option<Finding> {
    let serves_though_lost = |view: &&NodeView| {
        view.judgement.standing == Standing::DeclaredLost
            && view.judgement.is_in_doubt
            && matches!(view.service(), Service::As(_))
    };
    // A leader that ssh cannot reach may be that of the recovered ensemble.
    let has_leader = views.iter().any(|view| view.facts.is_ok() && view.says_it_leads());
    views.iter().find(serves_though_lost).filter(|_| has_leader)?.judgement.finding.clone()
}

fn leads_a_second_ensemble(server: &RecordedServer, has_own_recovery: bool, is_new: bool) -> Finding {
    let place = server.place();
    let hint = format!("on {}, the server is in {}", server.contact.host, server.contact.spec.dir);
    let (what, fix) = if has_own_recovery {
        (
            format!(
                "{place} was declared lost, but leads a second ensemble, which another recovery has created. That ensemble may be the \
                 current one"
            ),
            format!("{DECIDE}. Use the inventory of that ensemble, and keep the other one's servers stopped"),
        )
    } else if is_new {
        (
            format!(
                "{place}, a new server of an earlier membership change, leads a second ensemble. Clients that use the new servers' \
                 addresses write to that second ensemble"
            ),
            format!("{DECIDE}. Stop the other one's servers, and keep them from starting again ({hint})"),
        )
    } else {
        (
            format!(
                "{place} was declared lost, but has come back and leads a second ensemble. Clients that still use this server's address \
                 write to that second ensemble"
            ),
            format!(
                "stop the servers on all hosts that were lost, and keep them from starting again ({hint}); see \
                 docs/operating/disaster-recovery.md"
            ),
        )
    };
    Finding::error(Claim::SecondEnsemble.worded(what), fix)
}

/// The voters that are known not to serve, if they are a quorum by the member list of one of them.
fn idle_quorum(views: &[NodeView]) -> Option<Vec<&NodeView>> {
    let idle = || survivors(views).filter(|view| view.service() == Service::No);
    let is_idle = |sid: Sid| idle().any(|view| view.node.sid == sid);
    let list = idle().filter_map(NodeView::members).find(|list| list.is_quorum(is_idle))?;
    Some(idle().filter(|view| list.voters().any(|voter| voter.sid == view.node.sid)).collect())
}

/// The finding if a node that ssh cannot reach serves clients, although a quorum of the voters does not. It has other voters then.
pub(crate) fn serving_without_its_voters(views: &[NodeView]) -> Option<Finding> {
    let serves = |view: &&NodeView| mode_without_ssh(view).is_some_and(|mode| mode != Mode::ReadOnly);
    let Node { name, host, address, client_port, .. } = &views.iter().find(serves)?.node;
    let idle = idle_quorum(views)?.iter().map(|view| view.node.name.as_str()).collect::<Vec<_>>().join(", ");
    let what = format!(
        "{name} serves clients without {idle}, so the ensemble may have been recovered without them. Starting {idle} would then \
         create a second ensemble"
    );
    let fix = format!(
        "get the current inventory, and restore ssh access to {host}. If the server at {address}:{client_port} belongs to an unrelated \
         ensemble, start {idle} by hand"
    );
    Some(Finding::error(what, fix))
}

pub(super) fn leads_without_ssh(view: &NodeView) -> bool {
    matches!(mode_without_ssh(view), Some(Mode::Leader | Mode::Standalone))
}

/// The mode that a node has reported on its client port, if ssh cannot reach the node.
fn mode_without_ssh(view: &NodeView) -> Option<Mode> {
    Some(view.facts.as_ref().err()?.srvr.as_ref()?.mode)
}
