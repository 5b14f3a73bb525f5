//! Finds the inventory's nodes that are not where it puts them. Absence at the inventory's path is not absence.
//!
//! A node that is deployed with other paths on its host gets the facts of those paths, so that no command takes it for empty. A
//! node that is on another host, or that several directories claim, has unknown facts: none of them is chosen by a guess.
//!
//! Files at the inventory's paths are the weakest evidence. `copies` weighs them against the node's process and its unit.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use tokio::task::JoinSet;

use super::Inquiry;
use super::records::{cluster_files, cluster_id};
use super::survivors::has_database;
use crate::hosts::agent::Directory;
use crate::hosts::agent::protocol::NodeSpec;
use crate::hosts::facts::NodeView;
use crate::hosts::facts::search::{self, FoundNode, SearchReport};
use crate::hosts::transport::{FactsTimeout, Output, Target, by_host};
use crate::inventory::{Connection, Node, is_wildcard};
use zkctl_proto::config::MemberList;

impl Inquiry<'_> {
    /// `id` is the cluster's, if the hosts have shown it. The hosts of the `other` nodes are searched too, if any is.
    pub(super) async fn locate(
        self,
        views: &mut [NodeView],
        other: &[Node],
        id: Option<String>,
        session: bool,
        timeout: FactsTimeout,
    ) {
        // Without a project, the caller takes the paths of each view for those of the inventory.
        if self.project.directory.is_none() {
            return;
        }
        let found = self.search_hosts(views, other).await;
        let is_found = |pin: &String| found.iter().any(|other| other.cluster_id == *pin);
        let id = self.project.pin.clone().filter(is_found).or(id);
        // Projects on one machine often have clusters of the same name.
        let is_local = self.ensemble.connection == Connection::Local;
        let id = id.or_else(|| self.project.id_of_any_deploy(self.ensemble).filter(|_| is_local));
        // A host that has returned from a snapshot may show the id of an earlier cluster.
        let deployed_id = (!found.is_empty()).then(|| self.project.deployed_id(self.ensemble)).flatten();
        for view in views.iter_mut().filter(|view| !found.is_empty() && !is_at_home(view)) {
            let claims_it = |other: &&FoundNode| {
                let has_its_port = other.spec.ports[0] == view.node.client_port
                    && !self.project.contains(&view.node.paths.dir);
                let has_id = id.as_ref().map_or(!is_local || has_its_port, |id| *id == other.cluster_id);
                let has_id = has_id || deployed_id.as_ref() == Some(&other.cluster_id);
                let is_member = other.cluster == self.ensemble.name && has_id;
                // A later join time in the inventory does not hide the node on its own host.
                let is_no_predecessor = other.joined >= view.node.joined
                    || (!view.is_deployed() && is_beside(other, view, self.ensemble.connection) && !is_local);
                is_member && other.sid == view.node.sid && is_no_predecessor
            };
            let mut claims: Vec<&FoundNode> = view.whereabouts.neighbours.iter().filter(claims_it).collect();
            if claims.is_empty() && !view.is_deployed() {
                claims = found.iter().filter(claims_it).collect();
            }
            view.whereabouts.claims = claims.into_iter().cloned().collect();
            self.drop_outdated_claims(view, timeout).await;
        }
        for view in views.iter_mut().filter(|view| !found.is_empty() && is_at_home(view)) {
            self.weigh_copies(view, timeout).await;
        }
        if id.is_some() {
            self.follow_other_members(views, session, timeout).await;
        }
        self.survey_deployed_paths(views, session, timeout).await;
    }

    /// No line of the inventory says where a member outside it is, so such a member is wherever the cluster's id is found with its own.
    async fn follow_other_members(self, views: &mut [NodeView], session: bool, timeout: FactsTimeout) {
        for view in views.iter_mut().filter(|view| !view.in_inventory) {
            let [only] = &view.whereabouts.claims[..] else { continue };
            // The old inventory of a move may already have the address of that host.
            let is_there = |node: &&Node| node.sid == view.node.sid && node.host == only.host;
            let address = &self.ensemble.leaving.iter().find(is_there).unwrap_or(&view.node).address;
            let has_new_address = *address != view.node.address;
            let node = Node {
                name: only.spec.name.clone(),
                host: only.host.clone(),
                address: address.clone(),
                paths: only.spec.paths(),
                ..view.node.clone()
            };
            // A node that the command takes out of a copy of the inventory is still the original's.
            let is_removed = self.ensemble.removed.iter().any(|removed| removed.sid == node.sid);
            if is_removed
                && self.project.other_inventories(self.ensemble).iter().any(|other| other.describes(&node))
            {
                continue;
            }
            if let Some(found) = self.survey(&[node], session, timeout).await.pop() {
                *view = found;
            }
            if has_new_address {
                self.search_hosts(std::slice::from_mut(view), &[]).await;
            }
        }
    }

    /// Searches each host on which a node is missing, has a new address, or has other directories. Returns all nodes that are deployed there.
    pub(super) async fn search_hosts(self, views: &mut [NodeView], other: &[Node]) -> Vec<FoundNode> {
        let lists: Vec<MemberList> = views.iter().filter_map(NodeView::members).collect();
        let addresses = |node: &Node| {
            let listed = lists.iter().filter_map(|list| Some(list.get(node.sid)?.address().host.clone()));
            let listed = listed.filter(|host| !is_wildcard(host));
            Some(listed.chain([node.address.clone()]).collect::<BTreeSet<_>>()).filter(|all| all.len() > 1)
        };
        let is_searched = |view: &&NodeView| {
            let has_others = !self.other_directories(view).is_empty();
            view.facts.is_ok() && (!is_at_home(view) || addresses(&view.node).is_some() || has_others)
        };
        let mut nodes: Vec<Node> = views.iter().filter(is_searched).map(|view| view.node.clone()).collect();
        if nodes.is_empty() {
            return Vec::new();
        }
        nodes.extend_from_slice(other);
        let recorded =
            cluster_files(self.ensemble, views).into_iter().flat_map(|file| file.nodes.into_values());
        let mut dirs: BTreeSet<String> = recorded.map(|contact| contact.spec.dir).collect();
        dirs.extend(
            nodes.iter().map(|node| node.paths.dir.clone()).chain(self.project.deployed_dirs(self.ensemble)),
        );
        dirs.extend(views.iter().flat_map(|view| self.other_directories(view)));
        let (is_local, mut tasks) = (self.ensemble.connection == Connection::Local, JoinSet::new());
        let is_shared = !is_local || nodes.iter().any(|node| !self.project.contains(&node.paths.dir));
        for (target, here) in by_host(self.ensemble, &nodes) {
            let users = Vec::from_iter(here.iter().filter_map(|node| node.service.user.as_deref()));
            let names: BTreeSet<String> = here.into_iter().filter_map(addresses).flatten().collect();
            let (fleet, command) =
                (Arc::clone(self.fleet), search::command(is_shared, &names, &users, &dirs));
            tasks.spawn(async move {
                (fleet.run_on(&target, command).await.and_then(Output::into_text), target, names)
            });
        }
        let mut found = Vec::new();
        for (output, target, names) in tasks.join_all().await {
            let report = output.map(|text| SearchReport::read(target.name(), &text));
            for view in views.iter_mut().filter(|view| Target::of(self.ensemble, &view.node) == target) {
                match &report {
                    Ok(report) => {
                        let others =
                            report.nodes.iter().filter(|other| other.spec.dir != view.node.paths.dir);
                        view.whereabouts.neighbours = others.cloned().collect();
                        let own = names.iter().filter(|name| report.lookup.leads_here(name, is_local));
                        view.whereabouts.addresses = own.cloned().collect();
                        view.whereabouts.lookup = report.lookup.clone();
                    }
                    Err(_) if view.is_deployed() && self.other_directories(view).is_empty() => {}
                    Err(why) => view.discard_facts(format!("searching for nodes: {why}")),
                }
            }
            found.extend(report.into_iter().flat_map(|report| report.nodes));
        }
        found.sort_by(|a, b| (&a.host, &a.spec.dir).cmp(&(&b.host, &b.spec.dir)));
        found
    }

    /// Gives the nodes whose files are at other paths the facts of those paths, unless the operator has allowed them to move.
    async fn survey_deployed_paths(self, views: &mut [NodeView], session: bool, timeout: FactsTimeout) {
        let mut nodes = Vec::new();
        for view in views.iter_mut() {
            match &view.whereabouts.claims[..] {
                [] => nodes.extend(as_configured(view)),
                [only] if view.in_inventory && is_beside(only, view, self.ensemble.connection) => {
                    nodes.push(Node { paths: only.spec.paths(), ..view.node.clone() });
                }
                claims => view.discard_facts(places(claims)),
            }
        }
        if nodes.is_empty() {
            return;
        }
        let as_deployed = self.survey(&nodes, session, timeout).await;
        let has_leader = views.iter().chain(&as_deployed).any(NodeView::says_it_leads);
        let can_fetch_database = has_leader && views.iter().any(NodeView::has_data);
        // Otherwise only the directory that is left behind would show to which cluster the database belongs.
        let is_id_known = cluster_id(&self.ensemble.name, views).is_some();
        for mut deployed in as_deployed {
            let Some(listed) = views.iter_mut().find(|view| view.node.name == deployed.node.name) else {
                continue;
            };
            let request = &self.project.request;
            let is_set_aside =
                request.set_aside.as_ref().is_some_and(|nodes| nodes.contains(&listed.node.name));
            let keeps_database = has_database(listed) && !is_set_aside;
            let is_allowed = request.moves.contains(&listed.node.name)
                && is_id_known
                && may_move(&deployed, listed, keeps_database, can_fetch_database);
            let is_in_use = is_in_use(&deployed, listed);
            if !is_allowed && (is_in_use || is_untouched(&deployed, listed)) {
                (deployed.in_inventory, deployed.whereabouts) =
                    (listed.in_inventory, listed.whereabouts.clone());
                deployed.whereabouts.listed_paths = Some(listed.node.paths.clone());
                *listed = deployed;
            } else {
                let (old, new) = (&deployed.node.paths, &listed.node.paths);
                let has_two =
                    is_in_use && has_database(&deployed) && (old.data != new.data || old.txlog != new.txlog);
                listed.whereabouts.left_behind = has_two.then(|| old.clone());
                listed.whereabouts.old_dir = (old.dir != new.dir).then(|| old.dir.clone());
                listed.whereabouts.old_members = deployed.members().filter(|_| has_database(listed));
                listed.whereabouts.claims.clear();
                listed.whereabouts.old_view =
                    listed.whereabouts.old_dir.is_some().then(|| Box::new(deployed));
            }
        }
    }
}

/// Whether the node is deployed in the inventory's directory. The zoo.cfg of an imported server lies elsewhere, and does not show that.
fn is_at_home(view: &NodeView) -> bool {
    let paths = &view.node.paths;
    // After `migrate --finish`, zkctl's server gets a zoo.cfg of its own in place of the imported one, and keeps its database.
    let gets_own_zoo_cfg = |spec: &NodeSpec| {
        let has_database = spec.data == paths.data && spec.txlog == paths.txlog;
        spec.zoo_cfg.is_some() && paths.zoo_cfg.is_none() && !spec.is_foreign() && has_database
    };
    view.node_file()
        .is_some_and(|spec| spec.dir == paths.dir && (view.is_deployed() || gets_own_zoo_cfg(spec)))
}

/// Whether the found node has the name and the host that the inventory gives it.
fn is_beside(found: &FoundNode, view: &NodeView, connection: Connection) -> bool {
    found.spec.name == view.node.name && (found.host == view.node.host || connection == Connection::Local)
}

/// The node with the data and log directories of its zoo.cfg, if these are not the inventory's.
fn as_configured(view: &NodeView) -> Option<Node> {
    let (config, mut node) = (view.static_settings()?, view.node.clone());
    for (configured, listed) in
        [(&config.data_dir, &mut node.paths.data), (&config.data_log_dir, &mut node.paths.txlog)]
    {
        if configured.starts_with('/') && Path::new(configured) != Path::new(listed) {
            listed.clone_from(configured);
        }
    }
    (node.paths != view.node.paths).then_some(node)
}

/// Whether the paths with which a node is deployed still have a part of it that the inventory's paths do not name.
fn is_in_use(deployed: &NodeView, listed: &NodeView) -> bool {
    let (old, new) = (&deployed.node.paths, &listed.node.paths);
    let is_used = |directory: &Directory| directory.has_txns || directory.has_epoch();
    let has_files = deployed.storage().is_none_or(|storage| {
        (old.data != new.data && is_used(&storage.data))
            || (old.txlog != new.txlog && is_used(&storage.txlog))
    });
    old.dir != new.dir || old.zoo_cfg != new.zoo_cfg || deployed.is_running() || has_files
}

/// Whether the deployed database is complete without txn logs, as after a restore, and none were moved to the inventory's path.
fn is_untouched(deployed: &NodeView, listed: &NodeView) -> bool {
    has_database(deployed) && listed.storage().is_some_and(|storage| !storage.txlog.has_files)
}

/// Whether a server could take the place of the deployed one at the inventory's paths.
fn may_move(deployed: &NodeView, listed: &NodeView, keeps_database: bool, can_fetch_database: bool) -> bool {
    let pid = |view: &NodeView| view.process().map(|process| process.pid);
    let can_start = listed.storage().is_none_or(|storage| storage.belongs_together());
    (!deployed.is_running() || pid(deployed) == pid(listed))
        && (!deployed.is_crash_looping() || deployed.node.paths.dir == listed.node.paths.dir)
        && (keeps_database || (can_fetch_database && can_start))
}

pub(super) fn places(claims: &[FoundNode]) -> String {
    let place = |found: &FoundNode| format!("as {} on {} in {}", found.spec.name, found.host, found.spec.dir);
    format!("it is deployed {}", claims.iter().map(place).collect::<Vec<_>>().join(", and "))
}
