//! Gathers the facts of an ensemble: of the inventory's nodes, wherever they are, and of the members that it does not name.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::records::{MemberHistory, cluster_id, joined};
use super::recoveries::declared_lost;
use super::{Project, judge, units};
use crate::hosts::agent::protocol::NodeFacts;
use crate::hosts::facts::settling::{self, SLOW_NOTICE_DELAY};
use crate::hosts::facts::{self, ANSWER_TIMEOUT, Lack, NodeView, own_line};
use crate::hosts::transport::{FactsTimeout, Fleet};
use crate::inventory::{Ensemble, Node};
use zkctl_proto::ids::Sid;

/// An inventory, and all sources of evidence about its ensemble.
#[derive(Clone, Copy)]
pub(crate) struct Inquiry<'a> {
    pub(crate) fleet: &'a Arc<Fleet>,
    pub(crate) ensemble: &'a Ensemble,
    pub(crate) project: &'a Project,
}

impl Inquiry<'_> {
    /// The judged facts of all nodes. With `session`, each server that serves is asked to acknowledge a write.
    pub(crate) async fn gather(self, session: bool, timeout: FactsTimeout) -> Vec<NodeView> {
        let mut views = self.survey(&self.ensemble.nodes, session, timeout).await;
        views.iter_mut().for_each(|view| view.in_inventory = true);
        raise_join_times(&mut views);
        let id = cluster_id(&self.ensemble.name, &views);
        Box::pin(self.locate(&mut views, &[], id, session, timeout)).await;
        self.add_other_members(&mut views, session, timeout).await;
        raise_join_times(&mut views);
        views.iter_mut().for_each(units::correct_facts);
        own_line::find(&mut views);
        judge(&self.ensemble.name, &self.project.evidence(self.ensemble, &views), &mut views);
        views
    }

    /// Like `gather`, but retries for some seconds while servers run and no write is acknowledged: an election or one slow response
    /// is no outage. `tell` gets the reason for a longer wait.
    pub(crate) async fn gather_settled(
        self,
        interrupted: impl Fn() -> bool,
        tell: impl Fn(String),
    ) -> Vec<NodeView> {
        let (begun, mut has_told) = (Instant::now(), false);
        loop {
            let mut gathered = Box::pin(self.gather(true, FactsTimeout::ForAnswers(ANSWER_TIMEOUT)));
            let views = match tokio::time::timeout(SLOW_NOTICE_DELAY, &mut gathered).await {
                Ok(views) => views,
                Err(_) => {
                    let awaited = self.fleet.awaited(self.ensemble);
                    if !awaited.is_empty() {
                        tell(format!("waiting for an answer from {}", awaited.join(", ")));
                    }
                    gathered.await
                }
            };
            let wait =
                settling::wait(&views).filter(|wait| begun.elapsed() <= wait.patience && !interrupted());
            let Some(wait) = wait else { return views };
            if begun.elapsed() > settling::ELECTION_TIMEOUT && !std::mem::replace(&mut has_told, true) {
                tell(wait.reason);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// The facts at the hosts and paths of these nodes, as of nodes outside the inventory.
    pub(super) async fn survey(self, nodes: &[Node], session: bool, timeout: FactsTimeout) -> Vec<NodeView> {
        // The account may own a node's files, whichever user the facts of another place have given the node.
        let nodes = &Vec::from_iter(nodes.iter().map(Node::with_account));
        let found = self.fleet.survey(self.ensemble, nodes, session, timeout).await;
        facts::views(self.ensemble, nodes, &found, false)
    }

    async fn add_other_members(self, views: &mut Vec<NodeView>, session: bool, timeout: FactsTimeout) {
        let ensemble = self.ensemble;
        let mut others = outside(ensemble, views);
        let recorded = others.len();
        let is_new = |node: &&Node| others[..recorded].iter().all(|other| other.sid != node.sid);
        let leaving: Vec<Node> =
            ensemble.leaving.iter().chain(&ensemble.removed).filter(is_new).cloned().collect();
        others.extend(leaving);
        if others.is_empty() {
            return;
        }
        let mut others = self.survey(&others, session, timeout).await;
        // The old inventory of a move may have an address that is newer than the cluster files.
        for view in others.iter_mut().filter(|view| view.facts.is_err()) {
            let has_new_host = |node: &&Node| node.sid == view.node.sid && node.host != view.node.host;
            let Some(listed) = ensemble.leaving.iter().find(has_new_host) else { continue };
            for node in [Node { paths: view.node.paths.clone(), ..listed.clone() }, listed.clone()] {
                let is_there = |found: &NodeView| found.is_deployed() || found.has_data();
                if let Some(found) = self.survey(&[node], session, timeout).await.pop().filter(is_there) {
                    *view = found;
                    break;
                }
            }
        }
        // Before a move has deployed a new node, only the old nodes know the members that neither inventory names, or
        // that the old one has on another host.
        if !ensemble.leaving.is_empty() && !views.iter().any(NodeView::is_deployed) {
            let mut unlisted = outside(ensemble, &others);
            unlisted.retain(|node| others.iter().all(|view| view.node.sid != node.sid || is_empty(view)));
            for found in self.survey(&unlisted, session, timeout).await {
                match others.iter_mut().find(|view| view.node.sid == found.node.sid) {
                    Some(at_wrong_host) if found.is_deployed() || found.facts.is_err() => {
                        *at_wrong_host = found
                    }
                    None if found.is_deployed() => others.push(found),
                    _ => {}
                }
            }
        }
        let id = cluster_id(&ensemble.name, views);
        let known = id
            .clone()
            .or_else(|| cluster_id(&ensemble.name, &others))
            .or_else(|| self.project.id_of_any_deploy(ensemble));
        // Hosts of the two groups may have swapped their addresses.
        let (missing, hosts) =
            (Vec::from_iter(views.iter_mut().filter(|view| is_empty(view))), reachable(&others));
        let mut located: Vec<NodeView> = missing.iter().map(|view| (**view).clone()).collect();
        Box::pin(self.locate(&mut located, &hosts, known.clone(), session, timeout)).await;
        let is_elsewhere = |(_, found): &(_, NodeView)| found.facts.is_err();
        missing.into_iter().zip(located).filter(is_elsewhere).for_each(|(view, found)| *view = found);
        Box::pin(self.locate(&mut others, &reachable(views), known, session, timeout)).await;
        others[..recorded].iter_mut().for_each(|view| forget_successor(view, id.as_deref()));
        let newest = facts::newest_members(views.iter().chain(&others));
        let is_member =
            |view: &NodeView| newest.as_ref().is_some_and(|list| list.get(view.node.sid).is_some());
        let has_not_left = |view: &NodeView| view.facts.is_err() || view.is_deployed() || is_member(view);
        let leaving = others.split_off(recorded).into_iter().filter(has_not_left);
        views.extend(others.into_iter().chain(leaving));
        // Once the recovered ensemble has a leader, only outdated cluster files name the nodes that it has given up. A node without a
        // database stays, so that the recovery can stop it.
        let declared_lost = declared_lost(&ensemble.name, views);
        if views
            .iter()
            .any(|view| view.in_inventory && view.says_it_leads() && !declared_lost.contains(&view.node.sid))
        {
            views.retain(|view| {
                view.in_inventory || !declared_lost.contains(&view.node.sid) || Lack::of(view).is_some()
            });
        }
    }
}

/// A leader rejects a server with an earlier `joined` time than it knows, so no node may get one from an older inventory or because
/// it is about to leave.
fn raise_join_times(views: &mut [NodeView]) {
    let joined = joined(views);
    for node in views.iter_mut().map(|view| &mut view.node) {
        node.joined = node.joined.max(joined.get(&node.sid).copied());
    }
}

/// The directory of a member that the inventory does not name may have gone to another cluster or another node. That member has no
/// files then, and no command must stop the server that runs there.
fn forget_successor(view: &mut NodeView, cluster_id: Option<&str>) {
    let marked = || view.cluster_file_fault().and(Some(view.storage()?.data.owner.clone()?.cluster_id));
    if view
        .cluster_file()
        .map(|file| file.id)
        .or_else(marked)
        .is_some_and(|id| Some(id.as_str()) != cluster_id)
    {
        view.facts = Ok(NodeFacts { name: view.node.name.clone(), ..NodeFacts::default() }.into());
    }
}

/// Servers that the cluster files list and the inventory does not.
fn outside(ensemble: &Ensemble, views: &[NodeView]) -> Vec<Node> {
    let is_outside = |id: &i64| ensemble.node_of(Sid(*id)).is_none();
    if !views.iter().filter_map(NodeView::cluster_file).any(|file| file.nodes.keys().any(is_outside)) {
        return Vec::new();
    }
    let (history, declared_lost) =
        (MemberHistory::of(&ensemble.name, views), declared_lost(&ensemble.name, views));
    let mut nodes = BTreeMap::new();
    for (view, record) in MemberHistory::of_each(&ensemble.name, views) {
        let file = view.cluster_file().filter(|file| file.name == ensemble.name);
        let Some(file) = file.filter(|_| !declared_lost.contains(&view.node.sid)) else { continue };
        for node in
            file.nodes.keys().copied().filter(is_outside).filter_map(|id| file.node(Sid(id), ensemble))
        {
            let listed = listed_address(views, node.sid);
            // A node that was away during a recovery still names the lost servers.
            if listed.is_none() && record.has_missed(&history) && history.is_lost(&node) {
                continue;
            }
            // An unfinished `replace` has given the id to a server that is not yet among the nodes of the cluster files.
            let successor =
                history.joining.get(&node.sid.0).filter(|it| Some(&it.address) == listed.as_ref());
            let node = successor.and_then(|it| it.node(ensemble)).unwrap_or(node);
            // A cluster file has only the name for ssh, which may be an alias or belong to another network.
            let address = listed.or_else(|| history.last_address(node.sid)).unwrap_or(node.address);
            nodes.entry(node.sid).or_insert(Node { address, ..node });
        }
    }
    nodes.into_values().collect()
}

/// A server's address in the newest member list that has it.
fn listed_address(views: &[NodeView], sid: Sid) -> Option<String> {
    let lists = views.iter().filter_map(NodeView::members).filter(|list| list.get(sid).is_some());
    let newest = lists.max_by_key(|list| list.version)?;
    Some(newest.get(sid)?.address().host.clone())
}

/// Whether the node's place is known to have neither its files nor a database.
fn is_empty(view: &NodeView) -> bool {
    view.facts.is_ok() && !view.is_deployed() && !view.has_data()
}

fn reachable(views: &[NodeView]) -> Vec<Node> {
    views.iter().filter(|view| view.facts.is_ok()).map(|view| view.node.clone()).collect()
}
