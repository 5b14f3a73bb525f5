//! Facts about the hosts and servers of an ensemble, including members that the inventory does not name.
//!
//! A fact is known, or unknown with a reason. Nothing is concluded from an unknown fact.

mod client_ports;
mod cluster_file;
mod given_up;
mod lack;
pub(crate) mod launcher;
pub(crate) mod member_history;
pub(crate) mod missed_recovery;
pub(crate) mod named_files;
pub(crate) mod surface;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

pub(crate) use client_ports::ClientPorts;
pub use cluster_file::{ClusterFile, Contact, new_id};
pub(crate) use given_up::{given_up, recovered_separately, replaces};
pub(crate) use lack::Lack;
use member_history::MemberHistory;

use super::agent::earlier_wording::Silence;
use super::agent::protocol::{Answer, HostFacts, NodeFacts, NodeSpec, ProcessFacts};
use super::agent::{ExtraFacts, Mode, OldUnit, Srvr, Storage, configuration, static_settings};
use super::transport::{FactsTimeout, Fleet, Found, NoFacts, Target};
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::engine::Profile;
use crate::inventory::{Engine, Ensemble, Manager, Node};
use zkctl_proto::config::MemberList;
use zkctl_proto::format::files::RESTORING;
use zkctl_proto::ids::Sid;
use zkctl_proto::zxid::Zxid;

/// Timeout of each query while facts are gathered.
pub const ANSWER: Duration = Duration::from_millis(1500);
/// Time limit for commands that only read, so that `status` ends within two seconds even with a dead host or a hung server.
pub(crate) const GLANCE: Duration = Duration::from_millis(1800);
/// After this long, the operator is told which hosts have not responded.
const SLOW: Duration = Duration::from_secs(1);
/// Longest wait for running servers to elect a leader before writes count as failing.
const ELECTION: Duration = Duration::from_secs(5);
/// How long after its start a server may be unresponsive: a JVM on a busy host.
const START: Duration = Duration::from_secs(15);
/// Longest wait for followers to give up a dead leader. With a longer syncLimit the command must be repeated.
const SYNC_LIMIT_MAX: Duration = Duration::from_secs(60);

/// Why nothing is known of a node.
#[derive(Clone, Debug, PartialEq)]
pub struct Unreachable {
    pub reason: String,
    /// Whether the host is connected, and only the query failed.
    pub is_connected: bool,
    /// The server's response to `srvr` from the operator's machine. Only `status` queries it.
    pub srvr: Option<Srvr>,
}

impl Unreachable {
    pub fn new(reason: String) -> Unreachable {
        Unreachable { reason, is_connected: false, srvr: None }
    }

    fn without_answer(reason: String) -> Unreachable {
        Unreachable { is_connected: true, ..Unreachable::new(reason) }
    }
}

impl fmt::Display for Unreachable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = if self.is_connected {
            "its host did not report its state"
        } else {
            "its host cannot be reached"
        };
        write!(f, "{what}: {}", self.reason)
    }
}

/// A node with the facts from its host.
#[derive(Clone, Debug)]
pub struct NodeView {
    pub node: Node,
    /// Whether the inventory names it. Other members are known from the servers' member lists.
    pub in_inventory: bool,
    /// The host's facts, without `nodes`.
    pub host: HostFacts,
    pub facts: Result<NodeFacts, Unreachable>,
    /// Empty, and without meaning, if `facts` are unknown.
    pub(crate) extra: ExtraFacts,
}

/// Whether a server serves clients, as far as that is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// It leads, follows or observes.
    As(Mode),
    /// It does not run, or has no leader.
    No,
    /// It runs but does not respond.
    Unknown,
}

#[cfg(test)]
impl NodeView {
    /// A node of the inventory, on a host of which nothing is known.
    pub(crate) fn example(node: &Node, facts: NodeFacts) -> NodeView {
        NodeView::new(node.clone(), HostFacts::default(), Ok(facts))
    }
}

impl NodeView {
    /// A node of the inventory, from facts as its host has sent them. If a part cannot be decoded, the node's facts are unknown.
    pub(crate) fn new(node: Node, host: HostFacts, mut facts: Result<NodeFacts, Unreachable>) -> NodeView {
        let mut extra = ExtraFacts::default();
        if let Ok(sent) = &mut facts {
            match ExtraFacts::take_from(sent) {
                Ok(decoded) => extra = decoded,
                Err(why) => facts = Err(Unreachable::without_answer(why)),
            }
        }
        NodeView { node, in_inventory: true, host, facts, extra }
    }

    pub(crate) fn process(&self) -> Option<&ProcessFacts> {
        self.facts.as_ref().ok()?.process.as_ref()
    }

    pub(crate) fn zoo_cfg(&self) -> Option<&str> {
        self.facts.as_ref().ok()?.zoo_cfg.as_deref()
    }

    pub(crate) fn cluster_file(&self) -> Option<ClusterFile> {
        ClusterFile::read(self.facts.as_ref().ok()?.cluster_file.as_deref()?)
    }

    /// `None` if it is unknown what the node's directories hold.
    pub(crate) fn storage(&self) -> Option<&Storage> {
        self.extra.storage.as_ref().filter(|storage| storage.unreadable.is_none())
    }

    pub(crate) fn has_data(&self) -> bool {
        self.facts.as_ref().is_ok_and(|facts| facts.has_data)
    }

    /// The node and its host, for a plan that says where something is deleted or replaced.
    pub(crate) fn place(&self) -> String {
        format!("{} on {}", self.node.name, self.node.host)
    }

    /// The data directory, and the log directory if that is another one.
    pub(crate) fn database_dirs(&self) -> String {
        let paths = &self.node.paths;
        if paths.data == paths.txlog {
            paths.data.clone()
        } else {
            format!("{} and {}", paths.data, paths.txlog)
        }
    }

    /// What the server answered to `srvr`, if it serves.
    pub(crate) fn srvr(&self) -> Option<&Srvr> {
        let Answer::Serving(srvr) = &self.facts.as_ref().ok()?.answer else { return None };
        Some(srvr)
    }

    /// The node's name and the reason, if its facts are unknown.
    pub(crate) fn why_unknown(&self) -> Option<String> {
        Some(format!("{}: {}", self.node.name, self.facts.as_ref().err()?))
    }

    /// Names a server that runs and does not answer.
    pub(crate) fn hang(&self) -> Option<Finding> {
        let hangs = self.is_running() && matches!(self.facts.as_ref().ok()?.answer, Answer::Silent(_));
        let what = "its server is running but does not answer";
        let fix = advice!("`{}` and `{}` show more", zkctl!("status"), zkctl!("logs"));
        hangs.then(|| Finding::warning(what, fix).on(&self.node.name))
    }

    pub fn is_running(&self) -> bool {
        self.process().is_some()
    }

    /// Whether a server runs whose engine has a capability. That engine may differ from the inventory's.
    pub(crate) fn runs(&self, capability: impl Fn(&Profile) -> bool) -> bool {
        self.process().is_some_and(|process| capability(process.engine.profile()))
    }

    /// Whether Apache ZooKeeper runs on the node, whichever engine the inventory names.
    pub fn runs_apache(&self) -> bool {
        self.process().is_some_and(|process| process.engine == Engine::Apache)
    }

    /// The engine of the server that runs, or ran last.
    pub(crate) fn last_engine(&self) -> Option<Engine> {
        let facts = self.facts.as_ref().ok()?;
        let deployed = || Some(NodeSpec::from_node_file(facts.node_file.as_deref()?)?.engine);
        let adopted = || (self.node.paths.zoo_cfg.is_some() && facts.has_data).then_some(Engine::Apache);
        facts.process.as_ref().map(|process| process.engine).or_else(deployed).or_else(adopted)
    }

    /// Whether that server is an Apache ZooKeeper that zkctl did not install.
    pub(crate) fn was_foreign(&self) -> bool {
        self.node.paths.zoo_cfg.is_some()
            && self.last_engine().is_some_and(|engine| engine.profile().may_be_foreign)
    }

    /// How the unit of the Apache ZooKeeper that zkctl's server has replaced is still in use.
    pub(crate) fn old_unit_problem(&self) -> Option<Finding> {
        let how = match self.extra.old_unit? {
            OldUnit::Enabled => "is enabled again",
            OldUnit::Required => "would be started by a unit that depends on it",
        };
        if self.was_foreign() {
            return None;
        }
        let what = format!("{}, the unit of Apache ZooKeeper, {how}", self.node.apache_unit()?);
        let fix =
            advice!("remove the unit from any configuration management, then run `{}`", zkctl!("deploy"));
        Some(Finding::warning(what, fix))
    }

    /// Whether `zkctl restore` was interrupted there.
    pub fn is_half_restored(&self) -> bool {
        self.facts.as_ref().is_ok_and(|facts| facts.my_id.as_deref().map(str::trim) == Some(RESTORING))
    }

    pub fn service(&self) -> Service {
        let Ok(facts) = &self.facts else { return Service::Unknown };
        match &facts.answer {
            Answer::Serving(srvr) if srvr.mode != Mode::ReadOnly => Service::As(srvr.mode),
            Answer::Serving(_) | Answer::NotServing => Service::No,
            _ if facts.process.is_none() => Service::No,
            // A server begins to listen after it has read its database.
            Answer::Refused => Service::No,
            Answer::None | Answer::Silent(_) | Answer::Strange(_) => Service::Unknown,
        }
    }

    /// Whether the server reports that it leads. Its client port may be reachable when ssh is not.
    pub fn says_it_leads(&self) -> bool {
        let srvr = self.srvr().or_else(|| self.facts.as_ref().err()?.srvr.as_ref());
        srvr.is_some_and(|srvr| matches!(srvr.mode, Mode::Leader | Mode::Standalone))
    }

    /// The last zxid of a server that serves.
    pub fn zxid(&self) -> Option<Zxid> {
        Zxid::parse(&self.srvr()?.zxid)
    }

    /// The number of client connections, if the server reports it.
    pub fn clients(&self) -> Option<u64> {
        // The connection on which `srvr` was asked is one of them.
        Some(self.srvr()?.connections.saturating_sub(1))
    }

    /// The number of client connections with or without TLS, if the server reports it.
    pub fn clients_by_tls(&self, has_tls: bool) -> Option<u64> {
        let plain = self.facts.as_ref().ok()?.plain_clients?;
        if has_tls { self.clients().map(|all| all.saturating_sub(plain)) } else { Some(plain) }
    }

    /// Whether the server runs and lets queries time out. Closing the connection does not count: `maxClientCnxns` causes that.
    pub fn is_silent(&self) -> bool {
        self.is_running()
            && self.facts.as_ref().is_ok_and(|facts| facts.answer.silence() == Some(Silence::Unanswered))
    }

    /// Whether the server's zoo.cfg names the certificate that zkctl deployed.
    pub fn uses_certificate(&self) -> bool {
        self.zoo_cfg().is_some_and(|text| text.contains(&self.node.paths.certificate()))
    }

    /// Whether the node is known to have a zoo.cfg.
    pub fn is_deployed(&self) -> bool {
        self.zoo_cfg().is_some()
    }

    /// An error message if the node's directory belongs to a cluster other than `name`.
    pub fn of_other_cluster(&self, name: &str) -> Option<String> {
        let file = self.cluster_file()?;
        let dir = &self.node.paths.dir;
        (file.name != name).then(|| format!("{dir} belongs to cluster `{}`, not to `{name}`", file.name))
    }

    /// The working directory of the node's unit, if it is not the node's directory.
    pub fn unit_elsewhere(&self) -> Option<String> {
        let unit = self.facts.as_ref().ok()?.unit.as_deref()?;
        let dir = unit.lines().find_map(|line| line.strip_prefix("WorkingDirectory="))?.replace("%%", "%");
        (dir != self.node.paths.dir).then_some(dir)
    }

    /// Whether a release has been uploaded to the node's host.
    pub fn has_program(&self, release: &str) -> bool {
        let of_node = self.facts.iter().flat_map(|facts| &facts.releases);
        self.host.programs.iter().chain(of_node).any(|known| known == release)
    }

    /// The member list that the server uses, or would start with. A list from a reconfig overrides zoo.cfg.
    pub fn members(&self) -> Option<MemberList> {
        let facts = self.facts.as_ref().ok()?;
        let parse = |text: &String| MemberList::from_dynamic_text("members", text).ok();
        let running = facts.process.as_ref().and_then(|p| parse(&p.members));
        let last = || facts.last_members.as_ref().and_then(parse);
        let decided = || last().filter(MemberList::is_from_reconfig);
        let configured = || Some(configuration(facts.zoo_cfg.as_deref())?.members);
        // A node without zoo.cfg has left. A zoo.cfg that names a dynamic file lists no members itself.
        let at_start = || facts.zoo_cfg.as_ref().and_then(|_| decided().or_else(configured).or_else(last));
        let list = running.or_else(at_start)?;
        // A standalone server need not list itself.
        Some(if list.members.is_empty() {
            MemberList { members: vec![self.node.member()], version: 0, groups: None }
        } else {
            list
        })
    }

    /// Whether systemd supervises the node's server.
    pub fn under_systemd(&self) -> bool {
        match self.node.service.manager {
            _ if self.node.is_foreign() => self.node.apache_unit().is_some(),
            Manager::Systemd => true,
            Manager::Process => false,
            Manager::Auto => self.host.systemd,
        }
    }

    /// Whether the server leads and accepts no sessions (`leaderServes=no`). Only the others can show that writes succeed.
    pub fn takes_no_clients(&self) -> bool {
        self.srvr().is_some() && self.facts.as_ref().is_ok_and(|facts| facts.session.is_none())
    }

    /// Whether the server stays out of the ensemble until its disk has room.
    pub(crate) fn waits_for_room(&self) -> bool {
        self.is_running() && self.service() == Service::No && self.extra.vitals.is_disk_full
    }

    fn has_just_started(&self) -> bool {
        self.process().is_some_and(|process| Duration::from_millis(process.up_ms) < START)
    }

    /// Whether a write was acknowledged through this server just now.
    pub fn acknowledges_writes(&self) -> bool {
        self.facts.as_ref().is_ok_and(|facts| matches!(facts.session, Some(Ok(_))))
    }
}

/// The ensemble's current member list: the leader's, else the newest of a running server.
pub fn live_members(views: &[NodeView]) -> Option<MemberList> {
    let running = || views.iter().filter(|view| view.is_running()).filter_map(NodeView::members);
    let of_leader = views.iter().find(|view| view.says_it_leads()).and_then(NodeView::members);
    of_leader.or_else(|| running().max_by_key(|list| list.version))
}

/// Whether a write was acknowledged just now.
pub fn acknowledges_writes(views: &[NodeView]) -> bool {
    views.iter().any(NodeView::acknowledges_writes)
}

/// Gathers the facts of all nodes, and of live members that the inventory does not name. With `session`, each server
/// that serves is asked to acknowledge a write.
pub async fn gather(
    fleet: &Arc<Fleet>,
    ensemble: &Ensemble,
    session: bool,
    timeout: FactsTimeout,
) -> Vec<NodeView> {
    let found = fleet.survey(ensemble, &ensemble.nodes, session, timeout).await;
    let mut views = views(ensemble, &ensemble.nodes, &found, true);
    let mut others = outside(ensemble, &views);
    let known = others.len();
    let is_new = |node: &&Node| others[..known].iter().all(|other| other.sid != node.sid);
    let leaving = ensemble.leaving.iter().chain(&ensemble.removed);
    let leaving: Vec<Node> = leaving.filter(is_new).cloned().collect();
    others.extend(leaving);
    if !others.is_empty() {
        let found = fleet.survey(ensemble, &others, session, timeout).await;
        let mut others = self::views(ensemble, &others, &found, false);
        let id = cluster_id(&ensemble.name, &views);
        for view in &mut others[..known] {
            forget_successor(view, id.as_deref());
        }
        // Drop those that have already left.
        let left =
            others.split_off(known).into_iter().filter(|view| view.facts.is_err() || view.is_deployed());
        views.extend(others.into_iter().chain(left));
        given_up::drop_former_members(ensemble, &mut views);
    }
    let joined = joined(&views);
    for node in views.iter_mut().map(|view| &mut view.node) {
        node.joined = node.joined.max(joined.get(&node.sid).copied());
    }
    views
}

/// The directory of a member that the inventory does not name may have gone to another cluster. That member has no files then,
/// and no command must stop the server that runs there.
fn forget_successor(view: &mut NodeView, cluster_id: Option<&str>) {
    if view.cluster_file().is_some_and(|file| Some(file.id.as_str()) != cluster_id) {
        view.facts = Ok(NodeFacts { name: view.node.name.clone(), ..NodeFacts::default() });
        view.extra = ExtraFacts::default();
    }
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

/// When each server took over its id, by the servers' zoo.cfg files. A leader rejects a server with an earlier time, so no node
/// may get one from an older inventory or because it is about to leave.
fn joined(views: &[NodeView]) -> BTreeMap<Sid, i64> {
    let mut out = BTreeMap::new();
    let configs = views.iter().filter_map(|view| static_settings(view.zoo_cfg()));
    for (sid, at) in configs.flat_map(|config| config.zkctl.joined) {
        let known = out.entry(sid).or_insert(at);
        *known = at.max(*known);
    }
    out
}

/// Like `gather`, but retries for some seconds while servers run and no write is acknowledged: an election or one slow response
/// is no outage. `tell` gets the reason for a longer wait.
pub async fn gather_settled(
    fleet: &Arc<Fleet>,
    ensemble: &Ensemble,
    interrupted: impl Fn() -> bool,
    tell: impl Fn(String),
) -> Vec<NodeView> {
    let begun = Instant::now();
    let mut told = false;
    loop {
        let gathered = gather(fleet, ensemble, true, FactsTimeout::ForAnswers(ANSWER));
        tokio::pin!(gathered);
        let views = match tokio::time::timeout(SLOW, &mut gathered).await {
            Ok(views) => views,
            Err(_) => {
                let awaited = fleet.awaited(ensemble);
                if !awaited.is_empty() {
                    tell(format!("waiting for an answer from {}", awaited.join(", ")));
                }
                gathered.await
            }
        };
        let running = || views.iter().filter(|view| view.is_running());
        let is_silent = |view: &&NodeView| !view.acknowledges_writes() && !view.takes_no_clients();
        let settled = !running().any(|view| is_silent(&view));
        let settled = settled && (acknowledges_writes(&views) || !views.iter().any(NodeView::is_running));
        let silence = leader_timeout(&views);
        let starting =
            running().filter(|view| is_silent(view) && view.has_just_started() && !view.waits_for_room());
        let starting: Vec<&str> = starting.map(|view| view.node.name.as_str()).collect();
        let patience = (ELECTION + silence).max(if starting.is_empty() { ELECTION } else { START });
        if settled || begun.elapsed() > patience || interrupted() || !can_settle(&views) {
            return views;
        }
        if begun.elapsed() > ELECTION && !told {
            told = true;
            tell(match silence.as_secs() {
                0 => format!("waiting for {}: started a moment ago", starting.join(", ")),
                seconds => {
                    format!("no write is acknowledged; waiting for another leader, up to {seconds} s more")
                }
            });
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// How long the running servers may keep following a leader whose host is unreachable: their `syncLimit`.
fn leader_timeout(views: &[NodeView]) -> Duration {
    if acknowledges_writes(views) || views.iter().all(|view| view.facts.is_ok()) {
        return Duration::ZERO;
    }
    let configs =
        views.iter().filter(|view| view.is_running()).filter_map(|view| static_settings(view.zoo_cfg()));
    let silences = configs.map(|c| u64::from(c.tick_ms) * u64::from(c.sync_limit));
    Duration::from_millis(silences.max().unwrap_or(0)).min(SYNC_LIMIT_MAX)
}

/// Whether the running servers form a quorum by the member list of any of them. Only a new ensemble needs no databases for that.
fn can_settle(views: &[NodeView]) -> bool {
    let is_new = !views.iter().any(|view| view.has_data() || Lack::of(view).is_some_and(Lack::is_loss));
    let votes = |view: &NodeView| view.is_running() && (is_new || Lack::of(view).is_none());
    let runs = |sid: Sid| views.iter().any(|view| view.node.sid == sid && votes(view));
    let mut lists = views.iter().filter(|view| view.is_running()).filter_map(NodeView::members);
    lists.any(|list| list.is_quorum(runs))
}

/// The nodes' cluster files that belong to this cluster.
pub(crate) fn cluster_files(ensemble: &Ensemble, views: &[NodeView]) -> Vec<ClusterFile> {
    views.iter().filter_map(NodeView::cluster_file).filter(|file| file.name == ensemble.name).collect()
}

/// The node as the others know it, if that is on another host than the inventory says. Its server may still run there.
pub fn known_elsewhere(ensemble: &Ensemble, views: &[NodeView], name: &str) -> Option<Node> {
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

/// Servers that the cluster files list and the inventory does not.
fn outside(ensemble: &Ensemble, views: &[NodeView]) -> Vec<Node> {
    let history = MemberHistory::of(&ensemble.name, views);
    let given_up = given_up(&ensemble.name, views);
    let mut nodes = BTreeMap::new();
    for (view, record) in MemberHistory::of_each(&ensemble.name, views) {
        let Some(file) = view.cluster_file().filter(|file| file.name == ensemble.name) else { continue };
        if given_up.contains(&view.node.sid) {
            continue;
        }
        let sids = file.nodes.keys().map(|id| Sid(*id)).filter(|sid| ensemble.node_of(*sid).is_none());
        for node in sids.filter_map(|sid| file.node(sid, ensemble)) {
            let listed = listed_address(views, node.sid);
            // A node that was away during a recovery still names the lost servers.
            if listed.is_none() && record.has_missed(&history) && history.is_lost(&node) {
                continue;
            }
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

/// Pairs each node with its host's facts.
pub(crate) fn views(ensemble: &Ensemble, nodes: &[Node], found: &Found, in_inventory: bool) -> Vec<NodeView> {
    let view = |node: &Node| {
        let target = Target::of(ensemble, node);
        let unknown = |why: Unreachable| (HostFacts::default(), Err(why));
        let (host, facts) = match found.get(&target) {
            Some(Ok(host)) => {
                let missing = || format!("{}: no facts about {}", node.host, node.name);
                let facts = host.nodes.iter().find(|facts| facts.name == node.name).ok_or_else(missing);
                let facts = facts.and_then(|facts| match &facts.unknown {
                    Some(why) => Err(why.clone()),
                    None => Ok(facts.clone()),
                });
                (HostFacts { nodes: Vec::new(), ..host.clone() }, facts.map_err(Unreachable::without_answer))
            }
            Some(Err(NoFacts::Unanswered(reason))) => unknown(Unreachable::without_answer(reason.clone())),
            Some(Err(NoFacts::Unreachable(reason))) => unknown(Unreachable::new(reason.clone())),
            None => unknown(Unreachable::new(format!("{}: not connected", target.name()))),
        };
        NodeView { in_inventory, ..NodeView::new(node.clone(), host, facts) }
    };
    nodes.iter().map(view).collect()
}
