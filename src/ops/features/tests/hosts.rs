//! Simulated hosts for tests. They apply the agent's requests to a model of the ensemble, and inject faults.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::base::pem::certificates_in;
use crate::features::check::other_engine::host_files::READ;
use crate::hosts::agent::protocol::{
    Answer, ApplyRequest, AwaitRequest, Awaited, HostFacts, NodeFacts, NodeSpec, ProbeRequest, ProcessFacts,
    Request, Response, SCHEMA, Started,
};
use crate::hosts::agent::{
    Java, Mode, Srvr, allows_reconfig, client, configuration, settings_sha256, sha256,
};
use crate::hosts::transport::{
    Command, Hold, Host, HostLock, Input, LockError, Output, Program, Reply, Target, Transport,
};
use crate::planner::model::{Life, Model, Registry, bit};
use crate::runner::restartable::LAUNCHER;
use zkctl_proto::config::{Draft, MemberList, MyId, names_members, without};
use zkctl_proto::ids::Sid;
use zkctl_proto::wire::order::{self, Order};
use zkctl_proto::zxid::Epoch;
use zkctl_reports::certificates::{COMMAND, Report};

/// How a call fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// It has no effect.
    Before,
    /// It takes effect, and the response is lost.
    After,
    /// Like `After`, and the host becomes unreachable.
    Cut,
    /// It succeeds, and then the host becomes unreachable.
    Gone,
}

#[derive(Clone, Debug, Default)]
struct SimNode {
    facts: NodeFacts,
    host: String,
    sid: i64,
    ports: [u16; 3],
    /// How many clients are connected to it.
    clients: u64,
}

#[derive(Default)]
struct State {
    /// By host and directory.
    nodes: BTreeMap<(String, String), SimNode>,
    programs: BTreeMap<String, Vec<String>>,
    /// The hosts whose architecture is not this machine's.
    archs: BTreeMap<String, &'static str>,
    unreachable: BTreeSet<String>,
    /// Releases whose servers exit at once.
    broken: BTreeSet<String>,
    next_pid: i32,
    calls: usize,
    fault: Option<(usize, Fault)>,
    leader: Option<i64>,
    /// The servers cannot reconfig, as in an earlier release.
    is_earlier_release: bool,
    /// What the last reconfig has decided.
    decided: Option<MemberList>,
    /// The members and roles of the lists before that one.
    replaced: BTreeSet<Vec<(Sid, bool)>>,
    /// Servers do not answer `srvr`, as when a client uses up their connections.
    silent: bool,
    /// Nodes whose admin commands hang, and reachable hosts that answer nothing.
    hung: BTreeSet<String>,
    /// Hosts that run commands but return no facts.
    mute: BTreeSet<String>,
    /// How often all connections were closed, and how often all locks were dropped.
    ended: (usize, usize),
    /// Audit logs by host.
    notes: BTreeMap<String, String>,
    shell: Option<Shell>,
    /// How many locks are held on each host.
    locks: BTreeMap<String, usize>,
    /// The host of each lock that was granted.
    granted: Vec<String>,
    /// Called once, when the next lock is requested.
    at_next_lock: Option<Box<dyn FnOnce() + Send>>,
    /// Another operator holds all locks.
    is_locked: bool,
    /// The hosts that were changed while no lock was held there.
    unlocked: BTreeSet<String>,
    /// The binaries, scripts and units that start the servers are gone.
    lacks_launchers: bool,
    /// A node, and how its host misreports it.
    distortion: Option<(String, Distortion)>,
    /// The operator's machine can connect to the servers' client ports.
    has_open_client_ports: bool,
    /// The epoch that the servers report.
    epoch: u32,
}

pub(crate) type Distortion = fn(&mut NodeFacts);

/// Answers a host's commands.
type Shell = Arc<dyn Fn(&str, &Command) -> Output + Send + Sync>;

/// All simulated hosts.
#[derive(Clone, Default)]
pub(crate) struct Hosts {
    state: Arc<Mutex<State>>,
}

impl Hosts {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    /// Makes the call with this number fail, counted from now. Calls that gather facts do not count.
    pub(crate) fn fail_at(&self, call: usize, fault: Fault) {
        let mut state = self.state();
        state.calls = 0;
        state.fault = Some((call, fault));
    }

    /// Removes all faults. Returns whether the planned one was injected.
    pub(crate) fn heal(&self) -> bool {
        let mut state = self.state();
        state.unreachable.clear();
        let (calls, fault) = (state.calls, state.fault.take());
        fault.is_some_and(|(call, _)| calls > call)
    }

    /// The zoo.cfg of each node that has one.
    pub(crate) fn zoo_cfgs(&self) -> Vec<String> {
        self.state().nodes.values().filter_map(|node| node.facts.zoo_cfg.clone()).collect()
    }

    /// Servers change their members with restarts only.
    pub(crate) fn use_earlier_release(&self) {
        self.state().is_earlier_release = true;
    }

    /// Removes all agents, as if they were of an incompatible release.
    pub(crate) fn lose_agents(&self) {
        self.state().programs.clear();
    }

    pub(crate) fn open_client_ports(&self) {
        self.state().has_open_client_ports = true;
    }

    pub(crate) fn cut(&self, host: &str) {
        self.state().unreachable.insert(host.to_owned());
    }

    pub(crate) fn set_arch(&self, host: &str, arch: &'static str) {
        self.state().archs.insert(host.to_owned(), arch);
    }

    pub(crate) fn break_program(&self, release: &str) {
        self.state().broken.insert(release.to_owned());
    }

    /// A node's facts. If two hosts have the node, those of the running server.
    pub(crate) fn node(&self, name: &str) -> Option<NodeFacts> {
        let state = self.state();
        let found = state.nodes.values().filter(|node| node.facts.name == name);
        found.max_by_key(|node| node.facts.process.is_some()).map(|node| node.facts.clone())
    }

    /// Whether two servers run with one id.
    pub(crate) fn has_twins(&self) -> bool {
        let state = self.state();
        let running = state.nodes.values().filter(|node| node.facts.process.is_some()).map(|node| node.sid);
        let mut known = BTreeSet::new();
        running.into_iter().any(|sid| !known.insert(sid))
    }

    /// Changes a node, as something other than zkctl would.
    pub(crate) fn change(&self, name: &str, change: impl FnOnce(&mut NodeFacts)) {
        let mut state = self.state();
        if let Some(node) = state.nodes.values_mut().find(|node| node.facts.name == name) {
            change(&mut node.facts);
        }
        state.elect();
    }

    pub(crate) fn connect_clients(&self, name: &str, count: u64) {
        let mut state = self.state();
        state.nodes.values_mut().filter(|node| node.facts.name == name).for_each(|node| node.clients = count);
        state.elect();
    }

    /// From now on no server answers `srvr`.
    pub(crate) fn silence(&self) {
        let mut state = self.state();
        state.silent = true;
        state.elect();
    }

    /// From now on this node's admin commands hang, or this host answers nothing.
    pub(crate) fn hang(&self, name: &str) {
        self.state().hung.insert(name.to_owned());
    }

    /// From now on this host returns no facts.
    pub(crate) fn mute(&self, host: &str) {
        self.state().mute.insert(host.to_owned());
    }

    /// Ends all connections. New ones can be made.
    pub(crate) fn end_connections(&self) {
        self.state().ended.0 += 1;
    }

    /// The hosts drop all locks that they have now.
    pub(crate) fn drop_locks(&self) {
        self.state().ended.1 += 1;
    }

    /// From now on hosts run commands: `shell` gets the host and the command.
    pub(crate) fn answer_commands(&self, shell: impl Fn(&str, &Command) -> Output + Send + Sync + 'static) {
        self.state().shell = Some(Arc::new(shell));
    }

    pub(crate) fn lock_for_another(&self) {
        self.state().is_locked = true;
    }

    /// Lets something happen after a command's first facts, just before it takes its locks.
    pub(crate) fn at_next_lock(&self, event: impl FnOnce() + Send + 'static) {
        self.state().at_next_lock = Some(Box::new(event));
    }

    /// The host of each lock that was granted since the last call.
    pub(crate) fn take_granted_locks(&self) -> Vec<String> {
        std::mem::take(&mut self.state().granted)
    }

    pub(crate) fn locks_held(&self) -> usize {
        self.state().locks.values().sum()
    }

    pub(crate) fn changed_without_lock(&self) -> BTreeSet<String> {
        self.state().unlocked.clone()
    }

    pub(crate) fn lose_launchers(&self) {
        self.state().lacks_launchers = true;
    }

    /// From now on the facts of this node are changed before they are reported.
    pub(crate) fn distort(&self, name: &str, change: Distortion) {
        self.state().distortion = Some((name.to_owned(), change));
    }

    /// Servers that start from now on report this epoch.
    pub(crate) fn set_epoch(&self, epoch: Epoch) {
        self.state().epoch = epoch.0;
    }

    /// All that is stored on the hosts, for comparisons.
    pub(crate) fn contents(&self) -> String {
        let state = self.state();
        format!("{:?} {:?} {:?}", state.nodes, state.programs, state.notes)
    }

    /// The ensemble as a model, servers that are down included.
    pub(crate) fn model(&self) -> Model {
        self.state().model().1
    }
}

impl SimNode {
    fn write(&mut self, path: &str, text: &str) {
        let (facts, content) = (&mut self.facts, Some(text.to_owned()));
        match path.rsplit('/').next().unwrap_or_default() {
            "zoo.cfg" => facts.zoo_cfg = content,
            "myid" => (self.sid, facts.my_id) = (text.trim().parse().unwrap(), content),
            "node.pem" => {
                facts.certificate = Some(certificates_in(text));
                facts.certificate_sha256 = Some(sha256(text.as_bytes()));
            }
            "ca.pem" => facts.authority = content,
            "zkctl-cluster.json" => facts.cluster_file = content,
            name => drop(facts.apache_files.insert(name.to_owned(), text.to_owned())),
        }
    }
}

impl State {
    fn note_change(&mut self, host: &str) {
        if self.locks.get(host).is_none_or(|count| *count == 0) {
            self.unlocked.insert(host.to_owned());
        }
    }

    fn model(&self) -> (Registry, Model) {
        let lists: Vec<(i64, MemberList, bool)> = self
            .nodes
            .values()
            .filter_map(|node| {
                let running = node.facts.process.as_ref();
                // One that has left has no zoo.cfg, and its id may have gone to another host.
                let at_start = || {
                    let configured = members_of(node.facts.zoo_cfg.as_deref()?);
                    self.decided.as_ref().map(MemberList::to_dynamic_text).or(configured)
                };
                let text = running.map(|p| p.members.clone()).or_else(at_start)?;
                Some((node.sid, MemberList::from_dynamic_text("f", &text).ok()?, running.is_some()))
            })
            .collect();
        let sids = lists.iter().map(|(sid, _, _)| Sid(*sid));
        let mut registry = Registry::new(lists.iter().map(|(_, list, _)| list), sids);
        let mut model = Model::new(registry.sids.len());
        for (sid, list, runs) in &lists {
            let list = registry.list(list);
            let Some(i) = registry.index(Sid(*sid)) else { continue };
            let serves =
                self.nodes.values().any(|n| n.sid == *sid && matches!(n.facts.answer, Answer::Serving(_)));
            let life = match (runs, serves || self.silent) {
                (false, _) => Life::Down,
                (true, _) if self.leader == Some(*sid) => Life::Leading,
                (true, true) => Life::Following,
                (true, false) => Life::Looking,
            };
            model.set(i, list, life);
        }
        (registry, model)
    }

    /// Runs an election, and updates each server's answer.
    fn elect(&mut self) {
        let (registry, mut model) = self.model();
        model.settle();
        self.leader = model.leader().map(|i| registry.sids[i].0);
        for node in self.nodes.values_mut() {
            let Some(i) = registry.index(Sid(node.sid)) else { continue };
            node.facts.answer = match model.life(i) {
                _ if node.facts.process.is_none() => Answer::Refused,
                Life::Leading
                    if self.is_earlier_release && model.list(i).is_some_and(|l| l.members() == bit(i)) =>
                {
                    serving(Mode::Standalone)
                }
                Life::Leading => serving(Mode::Leader),
                Life::Following if model.voting() & bit(i) == 0 => serving(Mode::Observer),
                Life::Following => serving(Mode::Follower),
                _ => Answer::NotServing,
            };
            if self.silent && node.facts.process.is_some() {
                node.facts.answer = Answer::Silent("the connection was closed".into());
            }
            if let Answer::Serving(srvr) = &mut node.facts.answer {
                srvr.connections = node.clients + 1;
                srvr.zxid = format!("{:#x}", u64::from(self.epoch) << 32 | 1);
            }
            node.facts.session = matches!(node.facts.answer, Answer::Serving(_)).then_some(Ok(1));
        }
    }

    fn node(&mut self, host: &str, spec: &NodeSpec) -> &mut SimNode {
        let node = self.nodes.entry((host.to_owned(), spec.dir.clone())).or_default();
        node.facts.name.clone_from(&spec.name);
        node.host = host.to_owned();
        node.ports = spec.ports;
        node
    }

    fn start(&mut self, host: &str, spec: &NodeSpec) -> Response {
        self.next_pid += 1;
        let pid = self.next_pid;
        let broken = self.broken.clone();
        let node = self.node(host, spec);
        node.facts.answer = Answer::NotServing;
        let Some(zoo_cfg) = node.facts.zoo_cfg.clone() else {
            return Response::Failed { message: "there is no zoo.cfg".into() };
        };
        if node.facts.release.as_ref().is_some_and(|release| broken.contains(release)) {
            return Response::Failed { message: "the server exited at once".into() };
        }
        if node.facts.process.is_none() {
            let sid = Sid(node.sid);
            let engine = spec.engine.profile();
            // Without reconfigEnabled, Apache ZooKeeper needs restarts to change its members.
            let is_dynamic = engine.rewrites_zoo_cfg && allows_reconfig(&zoo_cfg);
            let members = match is_dynamic {
                true => self.dynamic_members(host, spec, &zoo_cfg),
                false => self.members_at_start(sid, &zoo_cfg),
            };
            let Some(members) = members else {
                return Response::Failed { message: "zoo.cfg names other members than were decided".into() };
            };
            let changes_live = is_dynamic || (engine.takes_admin_commands && !self.is_earlier_release);
            let facts = &mut self.node(host, spec).facts;
            facts.has_data = true;
            facts.last_members = Some(members.clone());
            let settings = || settings_sha256(&zoo_cfg);
            let client = client(&zoo_cfg).map(|(client, _)| (client.address, client.port));
            if is_dynamic {
                write_dynamic_file(facts, &members);
            }
            facts.process = Some(ProcessFacts {
                pid,
                up_ms: 3_600_000,
                release: facts.release.clone().filter(|_| !spec.is_foreign()),
                engine: spec.engine,
                config_sha256: sha256(zoo_cfg.as_bytes()),
                settings_sha256: changes_live.then(settings),
                client,
                members,
                ..ProcessFacts::default()
            });
        }
        self.elect();
        Response::Started(Started { pid, already: false })
    }

    /// The member list of an Apache ZooKeeper with a dynamic file: that of the others. A server that its own file does not list
    /// does not start.
    fn dynamic_members(&mut self, host: &str, spec: &NodeSpec, zoo_cfg: &str) -> Option<String> {
        let node = self.node(host, spec);
        let sid = Sid(node.sid);
        let last = node.facts.last_members.clone().filter(|_| zoo_cfg.contains("dynamicConfigFile="));
        let own = last.or_else(|| members_of(zoo_cfg))?;
        MemberList::from_dynamic_text("own", &own).ok()?.get(sid)?;
        let others = self.nodes.values().filter_map(|node| node.facts.process.as_ref());
        let others = others.map(|process| process.members.clone()).next();
        Some(self.decided.as_ref().map(MemberList::to_dynamic_text).or(others).unwrap_or(own))
    }

    /// The member list that a server starts with; `None` if it refuses to start. As in `zab::Members::recovered`.
    fn members_at_start(&self, me: Sid, zoo_cfg: &str) -> Option<String> {
        let configured = configuration(Some(zoo_cfg))?.members;
        let Some(decided) = &self.decided else { return Some(configured.to_dynamic_text()) };
        let roles = roles_of(&configured);
        if roles == roles_of(decided) || self.replaced.contains(&roles) {
            return Some(decided.to_dynamic_text());
        }
        let observes = configured.get(me).is_some_and(|member| !member.votes());
        observes.then(|| configured.to_dynamic_text())
    }

    /// Like `reconfigure`, for a client that authenticates with `auth`. An Apache ZooKeeper leader does not count observers
    /// towards the new quorum.
    fn reconfigure_as_client(&mut self, auth: Option<&str>, members: Option<&str>) -> Response {
        let Some(members) = members.filter(|_| auth == Some("super:x")) else {
            return match auth {
                Some("super:x") => Response::Ordered("it may".into()),
                _ => Response::Failed { message: "NoAuth".into() },
            };
        };
        let list = MemberList::from_dynamic_text("members", members).unwrap();
        let follows = |sid: Sid| {
            let mut nodes = self.nodes.values().filter(|node| node.sid == sid.0);
            nodes.any(
                |node| matches!(&node.facts.answer, Answer::Serving(srvr) if srvr.mode != Mode::Observer),
            )
        };
        if list.is_quorum(follows) {
            self.decide(list)
        } else {
            Response::Failed { message: "no quorum".into() }
        }
    }

    fn reconfigure(&mut self, host: &str, spec: &NodeSpec, members: &str) -> Response {
        let list = MemberList::from_dynamic_text("members", members).unwrap();
        let leader = self.node(host, spec).sid;
        let serves = |sid: Sid| {
            self.nodes.values().any(|n| n.sid == sid.0 && matches!(n.facts.answer, Answer::Serving(_)))
        };
        if self.leader != Some(leader) || !list.is_quorum(serves) {
            return Response::Failed { message: "it does not lead, or too few have joined".into() };
        }
        self.decide(list)
    }

    fn decide(&mut self, list: MemberList) -> Response {
        let version = self.decided.as_ref().map_or(1 << 32, |list| list.version) + 1;
        let list = MemberList { version, ..list };
        let text = list.to_dynamic_text();
        for facts in self.nodes.values_mut().map(|node| &mut node.facts) {
            let Some(process) = &mut facts.process else { continue };
            let old = [Some(process.members.clone()), facts.zoo_cfg.as_deref().and_then(members_of)];
            let old = old.iter().flatten().filter_map(|text| MemberList::from_dynamic_text("old", text).ok());
            self.replaced.extend(old.map(|old| roles_of(&old)));
            process.members.clone_from(&text);
            facts.last_members = Some(text.clone());
            if process.engine.profile().rewrites_zoo_cfg {
                write_dynamic_file(facts, &text);
            }
        }
        // A leader that has lost its vote transfers its leadership.
        if !list.voters().any(|voter| Some(voter.sid.0) == self.leader) {
            let (registry, mut model) = self.model();
            model.elect(None);
            self.leader = model.leader().map(|i| registry.sids[i].0);
        }
        self.decided = Some(list);
        self.elect();
        Response::Ordered(order::members_changed(version))
    }

    /// Answers `check::dial`: a server that runs listens on all its ports, also where ssh does not reach its host.
    fn dial(&self, command: &Command) -> Output {
        let mut said = String::new();
        for node in command.words.get(4..).unwrap_or_default().chunks_exact(4) {
            for port in node[2..].iter().filter(|port| !port.is_empty()) {
                let listens = |known: &SimNode| {
                    let has_port = known.ports.iter().any(|own| own.to_string() == *port);
                    known.host == node[1] && has_port && known.facts.process.is_some()
                };
                let answer = if self.nodes.values().any(listens) { "0 " } else { "1 refused" };
                said.push_str(&format!("dial {} {port} {answer}\n", node[0]));
            }
        }
        Output { code: Some(0), stdout: said.into_bytes(), stderr: Vec::new() }
    }

    fn stop(&mut self, host: &str, spec: &NodeSpec) {
        self.node(host, spec).facts.process = None;
        self.elect();
    }

    fn apply(&mut self, host: &str, wanted: &ApplyRequest) -> Response {
        if wanted.forget_members {
            self.decided = None;
        }
        let node = self.node(host, &wanted.node);
        wanted.files.iter().for_each(|file| node.write(&file.path, &file.content));
        node.facts.unit.clone_from(&wanted.unit);
        node.facts.retired = false;
        node.facts.node_file = Some(wanted.node_file());
        match &wanted.release {
            Some(release) => self.switch(host, &wanted.node, release),
            None => Response::Applied(vec!["done".into()]),
        }
    }

    fn switch(&mut self, host: &str, spec: &NodeSpec, release: &str) -> Response {
        let here = self.programs.get(host).is_some_and(|programs| programs.iter().any(|p| p == release));
        let node = self.node(host, spec);
        if !here && !node.facts.releases.iter().any(|r| r == release) {
            return Response::Failed { message: format!("there is no program {release}") };
        }
        if node.facts.release.as_deref() != Some(release) {
            let back = node.facts.previous.as_deref() == Some(release);
            let left = node.facts.release.replace(release.to_owned());
            node.facts.previous = left.filter(|_| !back);
            node.facts.releases.push(release.to_owned());
        }
        Response::Applied(vec!["done".into()])
    }

    fn order(&mut self, order: &str) -> Response {
        let to = match Order::parse(order) {
            Ok(Order::Lead(Some(to))) => to,
            Ok(Order::Joined(_) | Order::Expect(_) | Order::LogLevel(_)) => {
                return Response::Ordered("noted".into());
            }
            _ => return Response::Failed { message: format!("the simulation does not have {order}") },
        };
        for node in self.nodes.values_mut() {
            if let Answer::Serving(srvr) = &mut node.facts.answer
                && srvr.mode != Mode::Observer
            {
                srvr.mode = if node.sid == to.0 { Mode::Leader } else { Mode::Follower };
            }
        }
        self.leader = Some(to.0);
        Response::Ordered("done".into())
    }

    fn answer(&mut self, host: &str, request: &Request) -> Response {
        if self.programs.get(host).is_none_or(Vec::is_empty) {
            return Response::Failed { message: "there is no agent".into() };
        }
        match request {
            Request::Order { order, .. } if order == COMMAND => {
                return Response::Ordered(serde_json::to_string(&Report::default()).unwrap());
            }
            Request::Await(_) | Request::Log { .. } => {}
            _ => self.note_change(host),
        }
        match request {
            Request::Apply(wanted) => self.apply(host, wanted),
            Request::Note { node, cluster_file } => {
                self.node(host, node).facts.cluster_file = Some(cluster_file.clone());
                Response::Applied(Vec::new())
            }
            Request::Switch { node, release, .. } => self.switch(host, node, release),
            Request::Start(node) => self.start(host, node),
            Request::Stop(node) => {
                self.stop(host, node);
                Response::Stopped { was_running: true }
            }
            Request::Restart(node) => {
                self.stop(host, node);
                self.start(host, node)
            }
            Request::Retire(node) => {
                self.stop(host, node);
                let facts = &mut self.node(host, node).facts;
                (facts.zoo_cfg, facts.node_file, facts.cluster_file) = (None, None, None);
                facts.retired = true;
                Response::Applied(Vec::new())
            }
            Request::Destroy { node, .. } => {
                assert!(self.node(host, node).facts.process.is_none(), "{} runs", node.name);
                self.nodes.remove(&(host.to_owned(), node.dir.clone()));
                Response::Applied(Vec::new())
            }
            Request::Await(AwaitRequest { node, .. }) => {
                let facts = &self.node(host, node).facts;
                let serves = matches!(facts.answer, Answer::Serving(_));
                Response::Awaited(Box::new(Awaited {
                    answer: facts.answer.clone(),
                    session_ms: serves.then_some(1),
                    reason: (!serves).then(|| "it has no leader".into()),
                    alive: facts.process.is_some(),
                }))
            }
            Request::Order { order, .. } => self.order(order),
            Request::Reconfigure { node, members } => self.reconfigure(host, node, members),
            Request::ReconfigureAsClient { auth, members, .. } => {
                self.reconfigure_as_client(auth.as_deref(), members.as_deref())
            }
            Request::Log { .. } => Response::Log(Vec::new()),
            _ => Response::Failed { message: "the simulation does not have this".into() },
        }
    }
}

/// The one file that every host has, for authentication between servers.
const JAAS_PATH: &str = "/jaas";
const JAAS: &str = r#"QuorumServer { org.apache.zookeeper.server.auth.DigestLoginModule required user_zk="a"; };
QuorumLearner { org.apache.zookeeper.server.auth.DigestLoginModule required username="zk" password="a"; };"#;

/// Who is a member, and who votes.
fn roles_of(list: &MemberList) -> Vec<(Sid, bool)> {
    list.members.iter().map(|member| (member.sid, member.votes())).collect()
}

/// What an Apache server does to its zoo.cfg when its members change.
fn write_dynamic_file(facts: &mut NodeFacts, members: &str) {
    let version = MemberList::from_dynamic_text("members", members).unwrap().version;
    let rest = without(facts.zoo_cfg.as_deref().unwrap_or_default(), names_members);
    facts.zoo_cfg = Some(format!("{rest}dynamicConfigFile=/zoo.cfg.dynamic.{version:x}\n"));
}

fn members_of(zoo_cfg: &str) -> Option<String> {
    let (config, _) = Draft::read("zoo.cfg", zoo_cfg, &[]).finish(MyId::Unchecked, None).ok()?;
    Some(config.members.to_dynamic_text())
}

pub(super) fn serving(mode: Mode) -> Answer {
    Answer::Serving(Srvr::example(mode))
}

impl Transport for Hosts {
    fn connect<'a>(
        &'a self,
        target: &'a Target,
        _: Option<Duration>,
    ) -> Reply<'a, Result<Arc<dyn Host>, String>> {
        Box::pin(async move {
            let since = self.state().ended.0;
            let host = SimHost { name: target.name().to_owned(), hosts: self.clone(), since };
            host.is_reachable().map(|()| Arc::new(host) as Arc<dyn Host>)
        })
    }

    fn ask_server<'a>(&'a self, address: &'a str, port: u16, _: Duration) -> Reply<'a, Answer> {
        let state = self.state();
        let node = state.nodes.values().find(|node| node.host == address && node.ports[0] == port);
        let answer = node.filter(|_| state.has_open_client_ports).map(|node| node.facts.answer.clone());
        Box::pin(std::future::ready(answer.unwrap_or(Answer::None)))
    }
}

struct SimHost {
    name: String,
    hosts: Hosts,
    /// How many connections had ended before this one began.
    since: usize,
}

/// A lock, with the number of times that all locks had been dropped before, and its host.
struct SimLock(Hosts, usize, String);

impl Drop for SimLock {
    fn drop(&mut self) {
        self.0.state().locks.entry(self.2.clone()).and_modify(|count| *count -= 1);
    }
}

impl Hold for SimLock {
    fn is_held(&self) -> Reply<'_, bool> {
        Box::pin(std::future::ready(self.0.state().ended.1 == self.1))
    }
}

impl SimHost {
    fn is_reachable(&self) -> Result<(), String> {
        let state = self.hosts.state();
        let gone = state.unreachable.contains(&self.name) || state.ended.0 != self.since;
        if gone { Err("no answer".into()) } else { Ok(()) }
    }

    fn answers(&self) -> Result<(), String> {
        let hangs = self.hosts.state().hung.contains(&self.name);
        if hangs { Err("nothing came back".into()) } else { Ok(()) }
    }

    /// Makes a call that may be the one to fail.
    fn call<T>(&self, work: impl FnOnce(&mut State) -> T) -> Result<T, String> {
        self.is_reachable()?;
        let mut state = self.hosts.state();
        let fault = state.fault.filter(|(call, _)| *call == state.calls).map(|(_, fault)| fault);
        state.calls += 1;
        if fault == Some(Fault::Before) {
            return Err("the connection was lost".into());
        }
        let done = work(&mut state);
        if matches!(fault, Some(Fault::Cut | Fault::Gone)) {
            state.unreachable.insert(self.name.clone());
        }
        if matches!(fault, None | Some(Fault::Gone)) {
            Ok(done)
        } else {
            Err("the connection was lost".into())
        }
    }
}

impl Host for SimHost {
    fn survey<'a>(&'a self, _: &'a str, request: &'a ProbeRequest) -> Reply<'a, Result<HostFacts, String>> {
        Box::pin(async move {
            self.is_reachable()?;
            self.answers()?;
            let state = self.hosts.state();
            if state.mute.contains(&self.name) {
                return Err("nothing came back".into());
            }
            let facts = |spec: &NodeSpec| {
                let node = state.nodes.get(&(self.name.clone(), spec.dir.clone()));
                let mut facts = node.map(|node| node.facts.clone()).unwrap_or_default();
                facts.release = facts.release.filter(|_| !spec.is_foreign());
                state
                    .distortion
                    .iter()
                    .filter(|(name, _)| *name == spec.name)
                    .for_each(|(_, change)| change(&mut facts));
                NodeFacts { name: spec.name.clone(), free_bytes: Some(1 << 40), ..facts }
            };
            let programs = state.programs.get(&self.name).cloned().unwrap_or_default();
            Ok(HostFacts {
                schema: SCHEMA,
                agent: (!programs.is_empty()).then(|| "agent".into()),
                programs,
                arch: state.archs.get(&self.name).copied().unwrap_or(std::env::consts::ARCH).into(),
                java: request.java.is_some().then(|| Java { home: "/usr".into(), version: 17 }),
                nodes: request.nodes.iter().map(facts).collect(),
                ..HostFacts::default()
            })
        })
    }

    fn ask<'a>(
        &'a self,
        _: &'a str,
        request: &'a Request,
        within: Duration,
    ) -> Reply<'a, Result<Response, String>> {
        Box::pin(async move {
            if let Request::Order { node, .. } = request
                && self.hosts.state().hung.contains(&node.name)
            {
                tokio::time::sleep(within).await;
                return Err("the command timed out".into());
            }
            self.call(|state| state.answer(&self.name, request))
        })
    }

    fn upload<'a>(&'a self, _: &'a str, program: &'a Program) -> Reply<'a, Result<(), String>> {
        Box::pin(async move {
            self.call(|state| {
                state.note_change(&self.name);
                state.programs.entry(self.name.clone()).or_default().push(program.release.clone());
            })
        })
    }

    fn lock<'a>(&'a self, _: &'a [&'a str], _: &'a str) -> Reply<'a, Result<HostLock, (usize, LockError)>> {
        Box::pin(async move {
            let event = self.hosts.state().at_next_lock.take();
            if let Some(event) = event {
                event();
            }
            if self.hosts.state().is_locked {
                return Err((0, LockError::Taken("held by another".into())));
            }
            let dropped = self.call(|state| state.ended.1).map_err(|why| (0, LockError::Failed(why)))?;
            *self.hosts.state().locks.entry(self.name.clone()).or_default() += 1;
            self.hosts.state().granted.push(self.name.clone());
            Ok(HostLock::held_by(SimLock(self.hosts.clone(), dropped, self.name.clone())))
        })
    }

    fn note<'a>(&'a self, _: &'a str, line: &'a str) -> Reply<'a, Result<(), String>> {
        Box::pin(async move {
            self.is_reachable()?;
            let mut state = self.hosts.state();
            state.notes.entry(self.name.clone()).or_default().push_str(&format!("{line}\n"));
            Ok(())
        })
    }

    fn notes<'a>(&'a self, _: &'a str) -> Reply<'a, Result<String, String>> {
        Box::pin(async move {
            self.is_reachable()?;
            Ok(self.hosts.state().notes.get(&self.name).cloned().unwrap_or_default())
        })
    }

    fn run(&self, command: Command) -> Reply<'_, Result<Output, String>> {
        Box::pin(async move {
            self.is_reachable()?;
            self.answers()?;
            if matches!(&command.words[..], [_, _, script, _, path, _] if script.ends_with(READ) && path == JAAS_PATH)
            {
                return Ok(Output::example(0, &format!("zkctl-file ={}\n", STANDARD.encode(JAAS)), ""));
            }
            if command
                .words
                .iter()
                .any(|word| word.ends_with(include_str!("../../hosts/facts/other_users.sh")))
            {
                return Ok(Output::example(0, "", ""));
            }
            if command.words.iter().any(|word| word.contains(LAUNCHER)) {
                let has_launcher = command.words.iter().any(|word| word == "program" || word == "unit");
                let said = if has_launcher && self.hosts.state().lacks_launchers {
                    "program there is no launcher"
                } else {
                    ""
                };
                return Ok(Output::example(0, said, ""));
            }
            if let (Input::Bytes(text), Some(path)) =
                (&command.input, command.words.iter().find(|word| word.ends_with(".pem")))
            {
                return self.call(|state| {
                    state.note_change(&self.name);
                    let node = state
                        .nodes
                        .iter_mut()
                        .find(|((host, dir), _)| *host == self.name && path.starts_with(dir));
                    node.unwrap().1.write(path, std::str::from_utf8(text).unwrap());
                    Output::example(0, "", "")
                });
            }
            let shell = self.hosts.state().shell.clone();
            Ok(shell.map_or_else(|| self.hosts.state().dial(&command), |shell| shell(&self.name, &command)))
        })
    }

    fn is_connected(&self) -> Reply<'_, bool> {
        Box::pin(std::future::ready(self.hosts.state().ended.0 == self.since))
    }

    fn close(self: Arc<Self>) -> Reply<'static, ()> {
        Box::pin(async {})
    }
}
