//! The JSON requests and responses between the operator's side and a host's agent.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

use serde::{Deserialize, Serialize};

pub use super::log_selection::{LogLevel, LogSearch};
use super::secret::{SecretFacts, SecretValues};
use super::{Charset, FullTree, Java, OldUnit, Sibling, Storage, UnreadableFiles, UntrustedUser};
use crate::base::finding::Finding;
use crate::engine::{Installation, Layout};
use crate::inventory::{
    Commands, Engine, Ensemble, Manager, Node, Paths, Scope, StartMethod, may_clash, one_address,
};
use zkctl_proto::vitals::Vitals;

/// The version of these types. An agent of an earlier one is still asked, but it ignores fields that it does not know, so plans
/// replace it before their first change. Raise it with each release that adds a field to a request, or carries one out in a safer way.
pub const SCHEMA: u32 = 9;

/// What a host needs to know about one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSpec {
    pub name: String,
    pub dir: String,
    /// `dataDir`.
    pub data: String,
    /// `dataLogDir`.
    pub txlog: String,
    /// The log directory.
    pub logs: String,
    /// The bind address of the client port; all addresses if absent.
    pub bind: Option<String>,
    /// The bind address of the quorum and election ports; all addresses if absent. Set in requests only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers: Option<String>,
    /// Client, quorum and election port.
    pub ports: [u16; 3],
    /// The systemd unit.
    pub unit: String,
    /// Whether `unit` is a user unit.
    pub user_unit: bool,
    /// Whether systemd supervises the server; `None` if that depends on the host.
    pub systemd: Option<bool>,
    pub user: Option<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub engine: Engine,
    /// The path of a zoo.cfg that zkctl did not write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zoo_cfg: Option<String>,
    /// How a foreign Apache ZooKeeper is started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub apache: Option<StartMethod>,
}

pub(super) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl NodeSpec {
    pub fn of(ensemble: &Ensemble, node: &Node) -> NodeSpec {
        NodeSpec {
            name: node.name.clone(),
            dir: node.paths.dir.clone(),
            data: node.paths.data.clone(),
            txlog: node.paths.txlog.clone(),
            logs: node.paths.logs.clone(),
            bind: node.bind.clone(),
            peers: None,
            ports: [node.client_port, node.quorum_port, node.election_port],
            unit: node.unit(&ensemble.name),
            user_unit: node.service.scope == Scope::User,
            systemd: match node.service.manager {
                _ if node.is_foreign() => Some(node.apache_unit().is_some()),
                Manager::Auto => None,
                Manager::Systemd => Some(true),
                Manager::Process => Some(false),
            },
            user: node.service.user.clone(),
            engine: node.engine,
            zoo_cfg: node.paths.zoo_cfg.clone(),
            apache: node.service.apache.clone(),
        }
    }

    /// Whether the server is an Apache ZooKeeper that zkctl did not install.
    pub(crate) fn is_foreign(&self) -> bool {
        self.engine.installation(self.zoo_cfg.is_some()) == Installation::Foreign
    }

    /// The inventory's commands for a foreign Apache ZooKeeper, whichever engine the node has now.
    pub(crate) fn commands(&self) -> Option<&Commands> {
        self.apache.as_ref()?.commands()
    }

    /// The system's units that may run the node's server: its own, and that of a foreign Apache ZooKeeper.
    pub(crate) fn system_units(&self) -> impl Iterator<Item = &str> {
        let all = [Some(self.unit.as_str()), self.apache.as_ref().and_then(StartMethod::unit)];
        all.into_iter().flatten().filter(|unit| !self.user_unit && !unit.is_empty())
    }

    /// The node as its engine's driver sees it.
    pub(crate) fn layout(&self) -> Layout<'_> {
        let script = if self.is_foreign() {
            self.apache.as_ref().and_then(StartMethod::script).map(str::to_owned)
        } else {
            Some(format!("{}/bin/zkServer.sh", self.dir))
        };
        let NodeSpec { dir, data, txlog, logs, user, .. } = self;
        let (zoo_cfg, state_file) = (self.zoo_cfg(), self.state_file());
        let (user, is_adopted) = (user.as_deref(), self.zoo_cfg.is_some());
        let foreign_unit =
            if self.user_unit { None } else { self.apache.as_ref().and_then(StartMethod::unit) };
        Layout { dir, data, txlog, logs, zoo_cfg, state_file, script, user, is_adopted, foreign_unit }
    }

    /// Like `of`, with the peer address, which the host needs to detect port conflicts.
    pub(crate) fn for_request(ensemble: &Ensemble, node: &Node) -> NodeSpec {
        let address = (!node.listens_on_all()).then(|| node.address.clone());
        NodeSpec { peers: address, ..NodeSpec::of(ensemble, node) }
    }

    /// Whether a listener on this port and address (`None` for the wildcard) conflicts with one of the node's.
    pub(crate) fn is_blocked_by(&self, port: u16, address: Option<IpAddr>) -> bool {
        let own = [&self.bind, &self.peers, &self.peers].map(|own| one_address(own.as_deref()));
        self.ports.iter().zip(own).any(|(own_port, own)| *own_port == port && may_clash(own, address))
    }

    pub(crate) fn paths(&self) -> Paths {
        let NodeSpec { dir, data, txlog, logs, zoo_cfg, .. } = self.clone();
        Paths { dir, data, txlog, logs, zoo_cfg }
    }

    pub(crate) fn zoo_cfg(&self) -> String {
        self.zoo_cfg.clone().unwrap_or_else(|| format!("{}/conf/zoo.cfg", self.dir))
    }

    /// The path of the node's key and certificate.
    pub(crate) fn certificate(&self) -> String {
        format!("{}/conf/tls/node.pem", self.dir)
    }

    /// The path of the CA certificate that the node trusts.
    pub(crate) fn authority(&self) -> String {
        format!("{}/conf/tls/ca.pem", self.dir)
    }

    /// The path of the file in which `apply` records how the server is run.
    pub(crate) fn node_file(&self) -> String {
        format!("{}/conf/zkctl-node.json", self.dir)
    }

    /// The path of the file that records how all nodes of the cluster are reached.
    pub(crate) fn cluster_file(&self) -> String {
        format!("{}/conf/zkctl-cluster.json", self.dir)
    }

    /// The content of `zkctl-node.json`.
    pub(crate) fn to_node_file(&self, systemd: bool) -> String {
        let spec = NodeSpec { systemd: Some(systemd), ..self.clone() };
        // Serializing strings, numbers and lists cannot fail.
        serde_json::to_string_pretty(&spec).map(|text| text + "\n").unwrap_or_default()
    }

    /// Parses `zkctl-node.json`.
    pub(crate) fn from_node_file(text: &str) -> Option<NodeSpec> {
        serde_json::from_str(text).ok()
    }

    /// Whether both servers have the same supervisor, unit, user and log directory.
    pub(crate) fn is_kept_as(&self, other: &NodeSpec) -> bool {
        let how = |n: &NodeSpec| (n.systemd, n.user.clone(), n.logs.clone());
        let unit = |n: &NodeSpec| (n.systemd == Some(true)).then(|| (n.unit.clone(), n.user_unit));
        how(self) == how(other) && unit(self) == unit(other)
    }

    /// The path of the state file that `serve` writes.
    pub(crate) fn state_file(&self) -> String {
        format!("{}/run/server.json", self.dir)
    }
}

/// A request for the facts of one host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(Default))]
pub struct ProbeRequest {
    pub schema: u32,
    /// The nodes on this host.
    pub nodes: Vec<NodeSpec>,
    /// Whether to open a session, as a test write, on each serving node.
    pub session: bool,
    /// The timeout of each query.
    pub timeout_ms: u64,
    /// The directory in which to look for Java: anywhere if empty, not at all if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub java: Option<String>,
    /// Whether to report `peer_identity`.
    #[serde(default)]
    pub certificates: bool,
}

impl ProbeRequest {
    /// The base directory of the first node, below which the host has its agents.
    pub(crate) fn base(&self) -> String {
        let base = self.nodes.first().and_then(|node| Path::new(&node.dir).parent());
        base.unwrap_or(Path::new("/")).display().to_string()
    }
}

/// The facts of one host.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostFacts {
    pub schema: u32,
    /// The path of the agent; absent if the shell script, or an agent of an earlier `SCHEMA`, gathered these facts.
    pub agent: Option<String>,
    /// The releases that were uploaded to this host.
    pub programs: Vec<String>,
    /// The architecture, as `uname -m` prints it.
    pub arch: String,
    /// Version of the GNU C library, such as `2.36`, where it has one.
    pub glibc: Option<String>,
    /// Whether systemd is PID 1.
    pub systemd: bool,
    /// The user that ran the probe.
    pub uid: u32,
    /// The Java for Apache ZooKeeper, if it was requested and found.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub java: Option<Java>,
    /// In the order of the request.
    pub nodes: Vec<NodeFacts>,
}

/// The facts of one node. Fields named after a file hold its content. A field that an agent does not know has its default.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeFacts {
    pub name: String,
    /// The release that `bin` points at.
    pub release: Option<String>,
    /// The release that was in use before.
    pub previous: Option<String>,
    /// The completely installed releases.
    pub releases: Vec<String>,
    pub zoo_cfg: Option<String>,
    /// The contents of `Apache::FILES`, of the JVM options of a foreign server and of zkctl's JAAS file, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub apache_files: BTreeMap<String, String>,
    /// The certificate chain that zkctl deployed, as PEM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// SHA-256 of the file with the node's key and certificate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_sha256: Option<String>,
    /// Why that file cannot be used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_problem: Option<String>,
    /// Seconds until the node's certificate expires; negative afterwards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_left_s: Option<i64>,
    /// The CA certificate that the node trusts, as PEM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authority: Option<String>,
    /// The certificates that the server presents to its peers, and those it trusts, as PEM. Reported only if the inventory has
    /// `tls`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peer_identity: Option<(String, String)>,
    pub my_id: Option<String>,
    /// The content of the unit file.
    pub unit: Option<String>,
    /// `zkctl-node.json`.
    pub node_file: Option<String>,
    /// `zkctl-cluster.json`.
    pub cluster_file: Option<String>,
    /// What keeps the server from running here, such as a user that does not exist.
    pub problem: Option<String>,
    /// The fix for `problem`.
    pub problem_fix: String,
    /// Why it is unknown whether a server runs, such as an unreadable state file.
    pub unknown: Option<String>,
    /// Whether systemd starts the server at boot; absent without systemd.
    pub enabled: Option<bool>,
    /// How often the server's tree has differed from the leader's since it started. Queried only with `session`.
    pub digest_mismatches: u64,
    /// How many servers follow or observe it, if it leads.
    pub learners: u64,
    /// How many clients are connected without TLS, if it accepts TLS.
    pub plain_clients: Option<u64>,
    /// Whether the unit is active though no server was found: the server keeps crashing, or its state file was deleted.
    pub unit_alone: bool,
    /// Whether the server was removed from its ensemble, which makes its data stale.
    pub retired: bool,
    /// Whether the directories hold txns. The snapshot of an empty tree does not count.
    pub has_data: bool,
    /// The least free space among the node's directory, dataDir and dataLogDir.
    pub free_bytes: Option<u64>,
    pub process: Option<ProcessFacts>,
    /// The last member list of a stopped server.
    pub last_members: Option<String>,
    /// The node's ports on which another process listens.
    pub taken_ports: Vec<TakenPort>,
    /// What the client port answers to `srvr`.
    pub answer: Answer,
    /// The milliseconds that opening a session took, or the error.
    pub session: Option<Result<u64, String>>,
    /// The directories with writes that the server has discarded, because a leader lacked them.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) truncated: Vec<String>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) full_tree: Option<FullTree>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) vitals: Vitals,
    /// No server runs, and the last one has left a file or a unit's state that a stop would have removed.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) has_exited_unasked: bool,
    /// Known only if the server is Apache's, and reports digests or mismatches.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) charset: Option<Charset>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) old_unit: Option<OldUnit>,
    /// `None` if it is unknown what the node's directories hold.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) storage: Option<Storage>,
    /// With an untrusted user in the node's place, the node has no other facts.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) untrusted_user: Option<UntrustedUser>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) unreadable_files: UnreadableFiles,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) siblings: Vec<Sibling>,
    /// `None` if it is unknown which values of the ensemble's secret the node has.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) secret: Option<SecretFacts>,
    /// The host lacks the default account, which is no `problem` for this node.
    #[serde(skip)]
    pub(crate) lacks_account: bool,
    /// The files that the server reads only at its start, and that have changed since. Only a deploy asks for them.
    #[serde(skip)]
    pub(crate) changed_files: BTreeSet<String>,
}

impl NodeFacts {
    /// The process of a crash loop is no server. Without it, the facts are the same during an attempt and between two.
    pub(crate) fn take_process_for_an_attempt(&mut self) {
        if let Some(process) = self.process.take() {
            (self.last_members, self.unit_alone) = (Some(process.members), true);
            (self.answer, self.session) = (Answer::Refused, None);
        }
    }

    /// What keeps the server from running here.
    pub(crate) fn finding(&self) -> Option<Finding> {
        Some(Finding::error(self.problem.as_ref()?, self.problem_fix.as_str()))
    }

    /// The warnings about discarded writes and a full tree, which `status` shows.
    pub(crate) fn database_warnings(&self) -> Vec<Finding> {
        let discarded = |dir| {
            let what = format!(
                "{dir} contains writes that this server discarded because the leader did not have them"
            );
            Finding::warning(what, "see docs/operating/disaster-recovery.md")
        };
        // The limit of an undersized server need not stop the tree, and has a finding of its own.
        let tree = self.full_tree.filter(|tree| tree.is_enforced && self.vitals.undersized.is_none());
        self.truncated.iter().map(discarded).chain(tree.map(FullTree::finding)).collect()
    }

    pub(crate) fn set_finding(&mut self, finding: Finding) {
        self.problem = Some(finding.what);
        self.problem_fix = finding.fix.to_string();
    }
}

/// A port on which another process listens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakenPort {
    pub port: u16,
    /// That process, if this user can see it.
    pub by: Option<String>,
}

/// A running server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(Default))]
pub struct ProcessFacts {
    pub pid: i32,
    pub up_ms: u64,
    /// From the path of its binary or jars.
    pub release: Option<String>,
    /// SHA-256 of the zoo.cfg it started with.
    pub config_sha256: String,
    /// SHA-256 of the settings that need a restart. Absent for servers that cannot reconfig.
    #[serde(default)]
    pub settings_sha256: Option<String>,
    /// The client address (`None` for the wildcard) and port.
    #[serde(default)]
    pub client: Option<(Option<String>, u16)>,
    /// The member list, as dynamic configuration.
    pub members: String,
    /// The systemd unit that it runs in.
    pub unit: Option<String>,
    #[serde(default)]
    pub engine: Engine,
    /// ZooKeeper settings on the JVM's command line and in its environment.
    #[serde(default)]
    pub jvm_settings: Vec<(String, String)>,
}

#[cfg(test)]
impl ProcessFacts {
    /// A running process with arbitrary values.
    pub(crate) fn example() -> ProcessFacts {
        ProcessFacts { pid: 1, up_ms: 1, ..ProcessFacts::default() }
    }
}

/// The result of sending `srvr` to a client port.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Answer {
    /// The port was not queried.
    #[default]
    None,
    /// The connection was refused.
    Refused,
    /// No response arrived, with the reason.
    Silent(String),
    /// The server runs but does not serve: it has no leader.
    NotServing,
    Serving(super::Srvr),
    /// The response is not a ZooKeeper server's.
    Strange(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSpec {
    /// Absolute path.
    pub path: String,
    pub content: String,
    pub mode: u32,
}

/// The desired state of a node's files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(Default))]
pub struct ApplyRequest {
    pub node: NodeSpec,
    pub files: Vec<FileSpec>,
    /// The release that `bin` must point at, installed from `programs` if the node lacks it. `None` for a foreign server.
    pub release: Option<String>,
    /// The directory of the releases that were uploaded to this host.
    pub programs: String,
    /// Whether this is the ensemble's first start ever.
    pub initialize: bool,
    /// Whether the members in zoo.cfg override the stored list, after a permanent loss of quorum.
    #[serde(default)]
    pub forget_members: bool,
    /// The systemd unit's content, where the node runs under systemd.
    pub unit: Option<String>,
    /// The values of the ensemble's secret that the node lacks.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secret: SecretValues,
}

impl ApplyRequest {
    /// The content of `zkctl-node.json`.
    pub(crate) fn node_file(&self) -> String {
        let has_foreign_unit = self.node.engine.profile().may_be_foreign && self.node.systemd == Some(true);
        self.node.to_node_file(self.unit.is_some() || has_foreign_unit)
    }
}

/// A request to wait until a node serves.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AwaitRequest {
    pub node: NodeSpec,
    pub timeout_ms: u64,
}

/// A request to `zkctl host`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Gather all facts of the host. Only an agent of the request's `schema` does that.
    Survey(ProbeRequest),
    /// Write the node's files and links.
    Apply(ApplyRequest),
    /// Start the server unless it runs.
    Start(NodeSpec),
    /// Stop the server if it runs.
    Stop(NodeSpec),
    /// Stop and start the server under one lock.
    Restart(NodeSpec),
    /// Switch to a release, which is copied from `programs` if the node does not have it yet. Nothing is restarted.
    Switch { node: NodeSpec, release: String, programs: String },
    /// Write `zkctl-cluster.json` only.
    Note { node: NodeSpec, cluster_file: String },
    /// Stop the server permanently, as it leaves the ensemble. Its data stays.
    Retire(NodeSpec),
    /// Remove what `deploy` created, with `data` also snapshots and txn logs. The server must be stopped.
    Destroy { node: NodeSpec, data: bool },
    /// Send the running server an admin command, in the format of `wire::order`.
    Order { node: NodeSpec, order: String },
    /// Ask the node's server, which leads, to adopt this member list (dynamic configuration).
    Reconfigure { node: NodeSpec, members: String },
    /// Request a reconfig as a client that authenticates with `auth` (`USER:PASSWORD`). Without `members`, only check the
    /// permission.
    ReconfigureAsClient { node: NodeSpec, auth: Option<String>, members: Option<String> },
    /// Read the values of the ensemble's secret, for another node.
    ReadSecret(NodeSpec),
    /// Ask the server for a four-letter word.
    Word { node: NodeSpec, word: String },
    /// Read the log from a position, or else its last lines, or the last that `search` finds. Earlier releases ignore `search`.
    ReadLog { node: NodeSpec, from: Option<LogPlace>, lines: usize, search: Option<LogSearch> },
    /// The last changes of znodes in its txn log.
    Changes { node: NodeSpec, count: usize },
    /// Wait until the server serves and a session opens on it.
    Await(AwaitRequest),
    /// Read the last lines of the log.
    Log { node: NodeSpec, lines: usize },
}

/// The reason in `Answer::Silent` when the server closed the connection.
pub(crate) const NO_ANSWER: &str = "the connection was closed without an answer";

/// A response of `zkctl host`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Response {
    Facts(Box<HostFacts>),
    /// A description of each change.
    Applied(Vec<String>),
    Started(Started),
    Stopped {
        was_running: bool,
    },
    Awaited(Box<Awaited>),
    Log(Vec<String>),
    LogPart(LogPart),
    /// Oldest first.
    Changes(Vec<super::Change>),
    /// The server's reply to an admin command that succeeded.
    Ordered(String),
    /// The server's reply to a four-letter word.
    Word(String),
    Secret(SecretValues),
    Failed {
        message: String,
    },
}

/// How far a log has been read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPlace {
    pub inode: u64,
    pub offset: u64,
}

/// Lines of a log, and the position from which to continue.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPart {
    pub lines: Vec<String>,
    pub place: LogPlace,
    /// Whether earlier lines were dropped because of the size limit.
    #[serde(default)]
    pub cut: bool,
    /// The rotated files that a search could not read, each with the reason. Absent if the agent has not searched.
    #[serde(default)]
    pub skipped_files: Option<Vec<String>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Started {
    pub pid: i32,
    /// Whether it was running before the request.
    pub already: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Awaited {
    /// The last response to `srvr`.
    pub answer: Answer,
    /// How long opening a session, the test write, took; `None` if none opened.
    pub session_ms: Option<u64>,
    /// Why the wait failed. If a session opened, it names the units that were restarted with the server and are not active.
    pub reason: Option<String>,
    /// Whether the process still runs.
    pub alive: bool,
}
