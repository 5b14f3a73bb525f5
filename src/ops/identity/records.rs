//! What the hosts record of a cluster: its id, the member lists that were deployed to it, the servers that it has given up, and those
//! that have begun to join it. Each node keeps all this in its cluster file.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::hosts::agent::protocol::ProcessFacts;
use crate::hosts::facts::content_record::ContentRecord;
use crate::hosts::facts::{ClusterFile, Contact, NodeView, live_members};
pub(crate) use crate::hosts::facts::{DeployedList, MemberHistory, RecordedServer};
use crate::inventory::{Ensemble, Node};
use zkctl_proto::config::{Member, MemberList};
use zkctl_proto::ids::Sid;

/// Number of lists that are kept. An inventory from before the oldest is not recognised as older.
const KEPT_RECORDS_MAX: usize = 100;

impl RecordedServer {
    pub(crate) fn of(ensemble: &Ensemble, node: &Node) -> RecordedServer {
        let contact = Contact::of(ensemble, node);
        RecordedServer { id: node.sid.0, address: node.address.clone(), contact, joined: node.joined }
    }

    /// A node of a cluster file, which does not record addresses.
    pub(super) fn from_contact(id: i64, contact: Contact) -> RecordedServer {
        RecordedServer { id, address: contact.host.clone(), contact, joined: None }
    }

    pub(crate) fn node(&self, ensemble: &Ensemble) -> Option<Node> {
        let node = self.contact.node(Sid(self.id), ensemble)?;
        Some(Node { address: self.address.clone(), joined: self.joined, ..node })
    }

    pub(crate) fn place(&self) -> String {
        format!("{} on {}", self.contact.spec.name, self.contact.host)
    }

    /// The one definition of "the same server" within a cluster: it has the same id, and took that id at the same time. The first
    /// holder of an id has no such time, and earlier releases recorded none, so the host then tells it from a successor.
    fn is(&self, id: i64, joined: Option<i64>, host: &str) -> bool {
        id == self.id
            && self.joined.zip(joined).map_or(host == self.contact.host, |(own, other)| own == other)
    }

    pub(super) fn is_like(&self, other: &RecordedServer) -> bool {
        self.is(other.id, other.joined, &other.contact.host)
    }

    /// Whether an inventory means this server by this node.
    fn is_node(&self, node: &Node) -> bool {
        self.is(node.sid.0, None, &node.host)
    }

    /// Whether these are the facts of this server. A node's own files say as which server it was deployed, whatever an inventory
    /// calls it now. Of an unreachable node, only its place is known.
    pub(crate) fn shows(&self, view: &NodeView) -> bool {
        let own = view
            .cluster_file()
            .and_then(|mut file| file.nodes.remove_entry(&file.id_of(&view.node_file()?.name)?.0));
        let is_deployed_as_it = |(id, contact): (i64, Contact)| {
            self.is(
                id,
                self.joined.and_then(|_| joined(std::slice::from_ref(view)).remove(&Sid(id))),
                &contact.host,
            )
        };
        let is_at_its_place =
            view.facts.is_err() && view.node.sid.0 == self.id && self.has_place_of(&view.node);
        self.is_node(&view.node) || is_at_its_place || own.is_some_and(is_deployed_as_it)
    }

    /// Whether `node` has this server's address and quorum port, which only one server can have at a time.
    fn has_place_of(&self, node: &Node) -> bool {
        let [_, quorum_port, _] = self.contact.spec.ports;
        node.address == self.address && node.quorum_port == quorum_port
    }
}

/// Whether two facts, which may have come through two names of a host, are those of one running server.
pub(super) fn is_same_process(one: &NodeView, other: &NodeView) -> bool {
    let process =
        |view: &NodeView| view.process().map(|process| ProcessFacts { up_ms: 0, ..process.clone() });
    one.is_running() && process(one) == process(other)
}

impl DeployedList {
    pub(crate) fn members(&self) -> Option<MemberList> {
        MemberList::from_dynamic_text("members", &self.members).ok()
    }

    /// Whether this list has these members, roles, peer addresses and weights.
    pub(crate) fn is(&self, list: &MemberList) -> bool {
        let text = list.to_dynamic_text();
        // Both are parsed, so that both are spelled alike.
        let parsed = || self.members().zip(MemberList::from_dynamic_text("members", &text).ok());
        self.members == text || parsed().is_some_and(|(own, other)| own.is_same_but_for_clients(&other))
    }
}

impl MemberHistory {
    /// The newest record that a reachable node of this cluster has. A host that missed a change has an older one.
    /// The joining servers are those of all records, because each host may have missed others.
    pub(crate) fn of(cluster: &str, views: &[NodeView]) -> MemberHistory {
        let mut records = MemberHistory::oldest_first(cluster, views);
        let joining = records.iter().flat_map(|(_, record)| record.joining.clone()).collect();
        let password = records.iter().map(|(_, record)| record.password).max().unwrap_or(0);
        MemberHistory { joining, password, ..records.pop().map(|(_, record)| record).unwrap_or_default() }
    }

    /// Like `of_each`, in the order of the records' age.
    pub(crate) fn oldest_first<'a>(
        cluster: &str,
        views: &'a [NodeView],
    ) -> Vec<(&'a NodeView, MemberHistory)> {
        let mut records = MemberHistory::of_each(cluster, views);
        records.sort_by_key(|(_, record)| {
            (record.recoveries.len(), record.current().map(|list| (list.number, list.at.clone())))
        });
        records
    }

    /// The reachable nodes of this cluster, each with its own record. An earlier release's record is empty.
    pub(crate) fn of_each<'a>(cluster: &str, views: &'a [NodeView]) -> Vec<(&'a NodeView, MemberHistory)> {
        let id = cluster_id(cluster, views);
        let own = views.iter().filter(|view| view.cluster_file().is_some_and(|file| Some(file.id) == id));
        own.map(|view| (view, MemberHistory::of_node(view))).collect()
    }

    /// The record in one node's cluster file. Empty if there is none.
    pub(super) fn of_node(view: &NodeView) -> MemberHistory {
        view.history().cloned().unwrap_or_default()
    }

    /// A server's address in the last deployed list that has it.
    pub(super) fn last_address(&self, sid: Sid) -> Option<String> {
        self.deployed.iter().rev().find_map(|list| Some(list.members()?.get(sid)?.address().host.clone()))
    }

    /// Whether `other` ends with a recovery of which this record knows nothing.
    pub(crate) fn has_missed(&self, other: &MemberHistory) -> bool {
        other.recoveries.last().is_some_and(|id| !self.recoveries.contains(id))
    }

    /// Whether an inventory or a cluster file means a lost server by this node.
    pub(super) fn is_lost(&self, node: &Node) -> bool {
        self.lost.iter().any(|server| server.is_node(node))
    }

    pub(crate) fn has_lost(&self, view: &NodeView) -> bool {
        self.lost.iter().any(|server| server.shows(view))
    }

    /// Changes whenever the ensemble goes on without writes that it may have acknowledged. `None` if it never has.
    pub(crate) fn lineage(&self) -> Option<String> {
        let parts: Vec<&str> =
            self.founding.iter().chain(self.recoveries.last()).map(String::as_str).collect();
        (!parts.is_empty()).then(|| parts.join("-"))
    }

    /// The ids of the joining servers that `--gone` gives up.
    pub(crate) fn joining_among(&self, gone: &BTreeSet<Sid>, ensemble: &Ensemble) -> Vec<i64> {
        let has_left = |sid: Sid| gone.contains(&sid) && ensemble.node_of(sid).is_none();
        self.joining.keys().copied().filter(|id| has_left(Sid(*id))).collect()
    }

    /// Records the joining servers that `--gone` gives up as lost.
    pub(crate) fn give_up_joining(&mut self, gone: &BTreeSet<Sid>, ensemble: &Ensemble) {
        for id in self.joining_among(gone, ensemble) {
            let server = self.joining.remove(&id).filter(|server| !self.lost.contains(server));
            self.lost.extend(server);
        }
    }

    pub(crate) fn current(&self) -> Option<&DeployedList> {
        self.deployed.last()
    }

    pub(crate) fn is_joining(&self, node: &Node) -> bool {
        self.joining.values().any(|server| server.is_node(node))
    }

    /// The joining servers that `views` lack.
    pub(crate) fn joining_beyond(&self, views: &[NodeView]) -> Vec<RecordedServer> {
        let is_seen = |server: &RecordedServer| {
            views.iter().any(|view| server.shows(view) || server.has_place_of(&view.node))
        };
        self.joining.values().filter(|server| !is_seen(server)).cloned().collect()
    }

    /// Oldest first.
    pub(super) fn lists(&self) -> &[DeployedList] {
        &self.deployed
    }

    /// Whether these members were deployed before the current list too.
    pub(crate) fn has_had(&self, list: &MemberList) -> bool {
        self.deployed.iter().rev().skip(1).any(|known| known.is(list))
    }

    /// The record after the operator `by` has deployed this ensemble at the time `at`.
    pub(crate) fn after(ensemble: &Ensemble, views: &[NodeView], by: String, at: String) -> MemberHistory {
        let mut history = MemberHistory::of(&ensemble.name, views);
        let name = |sid: Sid| {
            let view = views.iter().find(|view| view.node.sid == sid);
            view.map_or_else(|| format!("server {sid}"), |view| view.node.name.clone())
        };
        if let Some(live) = live_members(views).filter(|_| history.deployed.is_empty()) {
            history.push(&live, &name, String::new(), String::new());
        }
        history.push(&ensemble.members(), &name, by, at);
        history.forget_joining(ensemble, views);
        history
    }

    /// Records the content of the inventory whose member list `after` has recorded.
    pub(crate) fn note_content(&mut self, ensemble: &Ensemble, views: &[NodeView], by: String, at: String) {
        self.content = self.current().map(|list| ContentRecord::after(ensemble, views, list.number, by, at));
    }

    /// Forgets the joining servers that the file's list of nodes has from now on, and those whose id goes to another new server.
    /// A replacement stays while the ensemble names its predecessor.
    fn forget_joining(&mut self, ensemble: &Ensemble, views: &[NodeView]) {
        let files = cluster_files(ensemble, views);
        for node in ensemble.nodes.iter().chain(&ensemble.leaving).chain(&ensemble.removed) {
            let is_its_host = |contact: &Contact| contact.host == node.host;
            let is_new = !files.iter().any(|file| file.nodes.get(&node.sid.0).is_some_and(is_its_host));
            if is_new || self.is_joining(node) {
                self.joining.remove(&node.sid.0);
            }
        }
    }

    /// Records the servers that `is_lost` names by their ids and their former hosts. Forgets those whose place a node has taken.
    /// A node that stays in the inventory is lost for as long as it is unreachable and has no vote. Returns whether a loss is new.
    pub(crate) fn note_losses(
        &mut self,
        ensemble: &Ensemble,
        views: &[NodeView],
        is_recovery: bool,
        is_lost: impl Fn(Sid, &Contact) -> bool,
    ) -> bool {
        let known = self.lost.len();
        let members: Vec<Member> =
            views.iter().filter_map(NodeView::members).flat_map(|list| list.members).collect();
        let contacts = cluster_files(ensemble, views).into_iter().flat_map(|file| file.nodes);
        for (id, contact) in contacts.filter(|(id, contact)| is_lost(Sid(*id), contact)) {
            let member = members.iter().find(|member| member.sid == Sid(id));
            let address =
                member.map(|member| member.address().host.clone()).or_else(|| self.last_address(Sid(id)));
            let address = address.unwrap_or_else(|| contact.host.clone());
            let server = RecordedServer { address, ..RecordedServer::from_contact(id, contact) };
            if !self.lost.iter().any(|known| known.is_like(&server)) {
                self.lost.push(server);
            }
        }
        let has_new_loss = self.lost.len() > known;
        let is_still_lost = |node: &Node| {
            let is_away = views.iter().any(|view| view.node.sid == node.sid && view.facts.is_err());
            is_away && (is_recovery || !members.iter().any(|member| member.sid == node.sid && member.votes()))
        };
        let has_place = |lost: &RecordedServer, node: &Node| {
            let view = views.iter().find(|view| view.node.sid == node.sid);
            let is_its_host = view.is_some_and(|view| view.whereabouts.addresses.contains(&lost.address));
            lost.has_place_of(node) || (is_its_host && lost.contact.spec.ports[1] == node.quorum_port)
        };
        self.lost
            .retain(|lost| ensemble.nodes.iter().filter(|node| has_place(lost, node)).all(is_still_lost));
        self.lost.drain(..self.lost.len().saturating_sub(KEPT_RECORDS_MAX));
        has_new_loss
    }

    fn push(&mut self, list: &MemberList, name: &dyn Fn(Sid) -> String, by: String, at: String) {
        let current = self.current();
        if current.is_some_and(|current| current.is(list)) {
            return;
        }
        let number = current.map_or(1, |current| current.number.saturating_add(1));
        let change = difference(&current.and_then(DeployedList::members).unwrap_or_default(), list, name);
        self.deployed.push(DeployedList { number, members: list.to_dynamic_text(), change, by, at });
        self.deployed.drain(..self.deployed.len().saturating_sub(KEPT_RECORDS_MAX));
    }

    /// The text of a cluster file with this record. Earlier releases ignore the additional keys.
    pub(crate) fn in_file(&self, file: &ClusterFile) -> String {
        #[derive(Serialize)]
        struct Both<'a> {
            #[serde(flatten)]
            file: &'a ClusterFile,
            #[serde(flatten)]
            history: &'a MemberHistory,
        }
        // Serializing strings, numbers and lists cannot fail.
        let text = serde_json::to_string_pretty(&Both { file, history: self });
        text.map(|text| text + "\n").unwrap_or_default()
    }
}

/// Describes a change of members, such as `added zk4 on 10.0.0.4, removed zk1`.
fn difference(old: &MemberList, new: &MemberList, name: &dyn Fn(Sid) -> String) -> String {
    let mut out = Vec::new();
    for member in &new.members {
        let (node, host) = (name(member.sid), &member.address().host);
        let Some(before) = old.get(member.sid) else {
            out.push(format!("added {node} on {host}"));
            continue;
        };
        if before.address().host != *host {
            out.push(format!("moved {node} from {} to {host}", before.address().host));
        } else if before.addresses != member.addresses {
            out.push(format!("changed the peer addresses of {node}"));
        }
        if before.role != member.role {
            out.push(format!("made {node} {}", if member.votes() { "a voter" } else { "an observer" }));
        }
    }
    let has_left = |member: &&Member| new.get(member.sid).is_none();
    out.extend(old.members.iter().filter(has_left).map(|member| format!("removed {}", name(member.sid))));
    if out.is_empty() { "changed the groups or weights".into() } else { out.join(", ") }
}

/// The id of the cluster with this name: the one in most cluster files, else in most marks, as after a `destroy` that has kept the
/// data. In a move, the old nodes decide.
pub(crate) fn cluster_id(name: &str, views: &[NodeView]) -> Option<String> {
    let most_common = |ids: Vec<String>| {
        ids.iter().max_by_key(|id| ids.iter().filter(|other| other == id).count()).cloned()
    };
    let in_files = |is_wanted: fn(&&NodeView) -> bool| {
        let files = views.iter().filter(is_wanted).filter_map(NodeView::cluster_file);
        most_common(files.filter(|file| file.name == name).map(|file| file.id).collect())
    };
    let in_marks = || {
        let directories =
            views.iter().filter_map(NodeView::storage).flat_map(|storage| [&storage.data, &storage.txlog]);
        // A directory that another node still uses is not what a `destroy` has left.
        let owners = directories.filter(|it| !it.is_used_by_owner).filter_map(|it| it.owner.as_ref());
        most_common(
            owners.filter(|owner| owner.cluster == name).map(|owner| owner.cluster_id.clone()).collect(),
        )
    };
    in_files(|view| !view.in_inventory).or_else(|| in_files(|_| true)).or_else(in_marks)
}

/// When each server took over its id, by the servers' zoo.cfg files.
pub(crate) fn joined(views: &[NodeView]) -> BTreeMap<Sid, i64> {
    let mut out = BTreeMap::new();
    let configs = views.iter().filter_map(NodeView::static_settings);
    for (sid, at) in configs.flat_map(|config| config.zkctl.joined.clone()) {
        let known = out.entry(sid).or_insert(at);
        *known = at.max(*known);
    }
    out
}

/// The nodes' cluster files that belong to this cluster.
pub(super) fn cluster_files(ensemble: &Ensemble, views: &[NodeView]) -> Vec<ClusterFile> {
    views.iter().filter_map(NodeView::cluster_file).filter(|file| file.name == ensemble.name).collect()
}

/// The node as the others know it, if that is on another host than the inventory says. Its server may still run there.
pub(crate) fn known_elsewhere(ensemble: &Ensemble, views: &[NodeView], name: &str) -> Option<Node> {
    let node = ensemble.node(name)?;
    let files = cluster_files(ensemble, views);
    let noted: Vec<Node> = files.iter().filter_map(|file| file.node(node.sid, ensemble)).collect();
    // A host that was unreachable during an earlier change has an outdated file.
    let count = |host: &str| noted.iter().filter(|known| known.host == host).count();
    let noted = noted.iter().max_by_key(|known| (count(&known.host), known.host != node.host));
    let listed = live_members(views).and_then(|list| Some(list.get(node.sid)?.address().host.clone()));
    let former = listed.clone().filter(|address| *address != node.address);
    // Hosts of a foreign installation may have no cluster file.
    let from_list = || Some(Node { host: former.clone()?, ..node.clone() });
    let known = noted.cloned().or_else(from_list).filter(|known| known.host != node.host)?;
    let joined = joined(views).get(&node.sid).copied();
    // A node may keep its address on the new host. Until a server runs there, only the old server can answer at that address.
    let has_successor = views.iter().any(|view| view.node.sid == node.sid && view.is_running());
    let address = if has_successor { former } else { listed };
    Some(Node { address: address.unwrap_or(known.address), joined, ..known })
}
