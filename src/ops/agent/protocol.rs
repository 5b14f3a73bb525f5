//! What the operator's side and a node's host say to each other, as JSON.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use super::java::Java;
use crate::engine::{Installation, Layout};
use crate::inventory::{ApacheStart, Engine, Ensemble, Manager, Node, Scope, may_clash, one_address};

/// The version of these types. An agent does not answer requests of another version.
pub const SCHEMA: u32 = 3;

/// One node, as its host needs to know it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSpec {
    /// Its name.
    pub name: String,
    /// Its directory.
    pub dir: String,
    /// `dataDir`.
    pub data: String,
    /// `dataLogDir`.
    pub txlog: String,
    /// Where the server logs.
    pub logs: String,
    /// What the client listener binds; any address when absent.
    pub bind: Option<String>,
    /// The address of the quorum and the election port; any address when absent. Only requests have it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peers: Option<String>,
    /// Client, quorum and election port.
    pub ports: [u16; 3],
    /// The systemd unit.
    pub unit: String,
    /// Whether that is a user's unit.
    pub user_unit: bool,
    /// What keeps the process; `None` lets the host say.
    pub systemd: Option<bool>,
    /// The user it runs as.
    pub user: Option<String>,
    /// What it runs.
    #[serde(default, skip_serializing_if = "is_default")]
    pub engine: Engine,
    /// Its zoo.cfg, if somebody else wrote it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zoo_cfg: Option<String>,
    /// What starts Apache's server, if somebody else installed one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub apache: Option<ApacheStart>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl NodeSpec {
    /// From the inventory.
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

    /// Whether its server is an Apache ZooKeeper that somebody else installed.
    pub fn is_foreign(&self) -> bool {
        self.engine.installation(self.zoo_cfg.is_some()) == Installation::Foreign
    }

    /// The node as its engine's driver sees it.
    pub(crate) fn layout(&self) -> Layout<'_> {
        let script = match &self.apache {
            _ if !self.is_foreign() => Some(format!("{}/bin/zkServer.sh", self.dir)),
            Some(ApacheStart::Script(script)) => Some(script.clone()),
            _ => None,
        };
        let NodeSpec { dir, data, txlog, logs, user, .. } = self;
        let (zoo_cfg, state_file) = (self.zoo_cfg(), self.state_file());
        Layout { dir, data, txlog, logs, zoo_cfg, state_file, script, user: user.as_deref() }
    }

    /// As `of`, with what its host needs to know to find its ports taken.
    pub fn for_request(ensemble: &Ensemble, node: &Node) -> NodeSpec {
        let address = Some(node.address.clone()).filter(|_| !node.listens_on_all());
        NodeSpec { peers: address, ..NodeSpec::of(ensemble, node) }
    }

    /// Whether a socket with this port and address, or with any address, is in the way of this node's server.
    pub fn is_blocked_by(&self, port: u16, address: Option<IpAddr>) -> bool {
        let own = [&self.bind, &self.peers, &self.peers].map(|own| one_address(own.as_deref()));
        self.ports.iter().zip(own).any(|(own_port, own)| *own_port == port && may_clash(own, address))
    }

    /// zoo.cfg.
    pub fn zoo_cfg(&self) -> String {
        self.zoo_cfg.clone().unwrap_or_else(|| format!("{}/conf/zoo.cfg", self.dir))
    }

    /// The node's key with its certificate.
    pub fn certificate(&self) -> String {
        format!("{}/conf/tls/node.pem", self.dir)
    }

    /// The certificate of the authority that the node trusts.
    pub fn authority(&self) -> String {
        format!("{}/conf/tls/ca.pem", self.dir)
    }

    /// What `apply` leaves beside zoo.cfg: how this node's server is kept.
    pub fn node_file(&self) -> String {
        format!("{}/conf/zkctl-node.json", self.dir)
    }

    /// How all nodes of the cluster are reached.
    pub fn cluster_file(&self) -> String {
        format!("{}/conf/zkctl-cluster.json", self.dir)
    }

    /// The content of `zkctl-node.json`.
    pub fn to_node_file(&self, systemd: bool) -> String {
        let spec = NodeSpec { systemd: Some(systemd), ..self.clone() };
        // Text, numbers and their lists always are JSON.
        serde_json::to_string_pretty(&spec).map(|text| text + "\n").unwrap_or_default()
    }

    /// Reads that file's content; `None` when it is none of ours.
    pub fn from_node_file(text: &str) -> Option<NodeSpec> {
        serde_json::from_str(text).ok()
    }

    /// Whether the other's server would be kept in the same way: by whom, as whom, logging where.
    pub fn is_kept_as(&self, other: &NodeSpec) -> bool {
        let how = |n: &NodeSpec| (n.systemd, n.user.clone(), n.logs.clone());
        let unit = |n: &NodeSpec| (n.systemd == Some(true)).then(|| (n.unit.clone(), n.user_unit));
        how(self) == how(other) && unit(self) == unit(other)
    }

    /// What `serve` writes about itself.
    pub fn state_file(&self) -> String {
        format!("{}/run/server.json", self.dir)
    }
}

/// What `zkctl probe` is asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeRequest {
    /// `SCHEMA`.
    pub schema: u32,
    /// The nodes on this host.
    pub nodes: Vec<NodeSpec>,
    /// Whether to open a session on each that serves.
    pub session: bool,
    /// How long each question may take.
    pub timeout_ms: u64,
    /// Names that hosts without an agent look up, since their servers will have to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    /// Whether Java is looked for: in this directory, or anywhere if it is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub java: Option<String>,
    /// Whether the nodes' certificates matter. Agents of earlier releases do not tell them.
    #[serde(default)]
    pub certificates: bool,
}

/// What one host is like.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct HostFacts {
    /// `SCHEMA`.
    pub schema: u32,
    /// The agent's program; absent if a plain script gathered these facts.
    #[serde(default)]
    pub agent: Option<String>,
    /// Releases whose programs are on this host.
    #[serde(default)]
    pub programs: Vec<String>,
    /// The machine's kind, as `uname -m` says it.
    pub arch: String,
    /// Version of the GNU C library, such as `2.36`, where it has one.
    #[serde(default)]
    pub glibc: Option<String>,
    /// Whether systemd is PID 1.
    pub systemd: bool,
    /// Who asked.
    pub uid: u32,
    /// Which of the names it does not know.
    #[serde(default)]
    pub unknown_names: Vec<String>,
    /// The Java for Apache's servers, if it was looked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub java: Option<Java>,
    /// In the order asked.
    pub nodes: Vec<NodeFacts>,
}

/// What one node is like.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct NodeFacts {
    /// Its name.
    pub name: String,
    /// The release that `bin` leads to.
    pub release: Option<String>,
    /// The release that was in use before.
    #[serde(default)]
    pub previous: Option<String>,
    /// Releases that are complete.
    pub releases: Vec<String>,
    /// zoo.cfg as it is there.
    pub zoo_cfg: Option<String>,
    /// What Apache's server reads beside zoo.cfg (`Apache::FILES`), by name, as it is there.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub apache_files: BTreeMap<String, String>,
    /// The certificates of the node that zkctl has brought there, as PEM.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<String>,
    /// SHA-256 of the file with its key and certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_sha256: Option<String>,
    /// Why that file cannot be used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_problem: Option<String>,
    /// Seconds until its own certificate ends. Negative after that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_left_s: Option<i64>,
    /// The certificate of the authority that it trusts, likewise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authority: Option<String>,
    /// The certificates that its server shows to the others, and those that it trusts, as PEM. Only told if the inventory has `tls`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer_identity: Option<(String, String)>,
    /// What is wrong with files that settings name, and what to do. The operator's side asks for it (`named_files`).
    #[serde(skip)]
    pub named_files: Vec<(String, String)>,
    /// myid as it is there.
    pub my_id: Option<String>,
    /// The unit file as it is there.
    pub unit: Option<String>,
    /// `zkctl-node.json` as it is there.
    #[serde(default)]
    pub node_file: Option<String>,
    /// `zkctl-cluster.json` as it is there.
    #[serde(default)]
    pub cluster_file: Option<String>,
    /// What keeps the server from running here, such as a user that does not exist.
    #[serde(default)]
    pub problem: Option<String>,
    /// What to do about that.
    #[serde(default)]
    pub problem_fix: String,
    /// Why it is not known whether a server runs, such as a file that may not be read.
    #[serde(default)]
    pub unknown: Option<String>,
    /// Whether systemd starts the server at boot; absent without systemd.
    #[serde(default)]
    pub enabled: Option<bool>,
    /// How often the server's tree differed from the leader's since it started. Only asked for together with a write.
    #[serde(default)]
    pub digest_mismatches: u64,
    /// How many servers follow or observe it, if it leads.
    #[serde(default)]
    pub learners: u64,
    /// How many clients are connected without TLS, if it accepts TLS.
    #[serde(default)]
    pub plain_clients: Option<u64>,
    /// Whether systemd runs the node's unit though no running server is known: it ends each time, or its record was deleted.
    #[serde(default)]
    pub unit_alone: bool,
    /// Whether the server was taken out of its ensemble. Its data is of that time.
    #[serde(default)]
    pub retired: bool,
    /// Whether the directories hold txns. The snapshot of an empty tree does not count.
    pub has_data: bool,
    /// Bytes free where the node's directory, data and logs are (the least of them).
    pub free_bytes: Option<u64>,
    /// The process.
    pub process: Option<ProcessFacts>,
    /// The member list that its server went by last. It matters only if none runs.
    #[serde(default)]
    pub last_members: Option<String>,
    /// Ports of this node that something else listens on.
    pub taken_ports: Vec<TakenPort>,
    /// What the client port answers to `srvr`.
    pub answer: Answer,
    /// Whether a session could be opened: how long it took, or why not.
    pub session: Option<Result<u64, String>>,
}

/// A port that is not free.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakenPort {
    /// The port.
    pub port: u16,
    /// Who listens there, where that can be seen.
    pub by: Option<String>,
}

/// A running server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessFacts {
    /// Its process id.
    pub pid: i32,
    /// How long it has run.
    pub up_ms: u64,
    /// The release it runs, from the path of its program.
    pub release: Option<String>,
    /// SHA-256 of the zoo.cfg it started with.
    pub config_sha256: String,
    /// SHA-256 of the settings in it that only a restart changes. Servers that do not say it cannot change their members while
    /// they run.
    #[serde(default)]
    pub settings_sha256: Option<String>,
    /// Where clients connect: the address, if it is not all of them, and the port.
    #[serde(default)]
    pub client: Option<(Option<String>, u16)>,
    /// Its member list.
    pub members: String,
    /// The systemd unit it belongs to.
    pub unit: Option<String>,
    #[serde(default)]
    pub engine: Engine,
    /// Settings on the command line of Apache's server.
    #[serde(default)]
    pub jvm_settings: Vec<(String, String)>,
}

#[cfg(test)]
impl ProcessFacts {
    /// A process of which nothing matters but that it runs.
    pub(crate) fn example() -> ProcessFacts {
        let (config_sha256, members) = (String::new(), String::new());
        ProcessFacts {
            pid: 1,
            up_ms: 1,
            release: None,
            config_sha256,
            settings_sha256: None,
            client: None,
            members,
            unit: None,
            engine: Engine::default(),
            jvm_settings: Vec::new(),
        }
    }
}

/// What a client port said.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub enum Answer {
    /// Nobody asked.
    #[default]
    None,
    /// Nobody listens.
    Refused,
    /// Nothing came.
    Silent(String),
    /// The server runs but does not serve: it has no leader.
    NotServing,
    /// It serves.
    Serving(super::Srvr),
    /// Something that is no answer of a ZooKeeper server.
    Strange(String),
}

/// A file to be there.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSpec {
    /// Absolute path.
    pub path: String,
    /// Its content.
    pub content: String,
    /// Its permissions.
    pub mode: u32,
}

/// What is to be true of a node's files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplyRequest {
    /// The node.
    pub node: NodeSpec,
    /// Files with their content.
    pub files: Vec<FileSpec>,
    /// The release that `bin` must lead to. If the node does not have it yet, it is made from what is in `programs`. None for
    /// servers that somebody else installed.
    pub release: Option<String>,
    /// The directory that holds this host's programs.
    pub programs: String,
    /// Whether this is the ensemble's first start ever.
    pub initialize: bool,
    /// Whether the members in zoo.cfg count, whatever the ensemble has decided on: most of its voters are gone for good.
    #[serde(default)]
    pub forget_members: bool,
    /// The systemd unit's content, where the node runs under systemd.
    pub unit: Option<String>,
}

impl ApplyRequest {
    /// The content of `zkctl-node.json`.
    pub fn node_file(&self) -> String {
        let has_foreign_unit = self.node.engine.profile().may_be_foreign && self.node.systemd == Some(true);
        self.node.to_node_file(self.unit.is_some() || has_foreign_unit)
    }
}

/// What to wait for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AwaitRequest {
    /// The node.
    pub node: NodeSpec,
    /// How long.
    pub timeout_ms: u64,
}

/// What `zkctl host` is asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Make the node's files so.
    Apply(ApplyRequest),
    /// Start it, if it does not run.
    Start(NodeSpec),
    /// Stop it, if it runs.
    Stop(NodeSpec),
    /// Stop and start with nothing in between.
    Restart(NodeSpec),
    /// Switch to a release, which is copied from `programs` if the node does not have it yet. Nothing is restarted.
    Switch { node: NodeSpec, release: String, programs: String },
    /// Note who the cluster's nodes are. Nothing else changes.
    Note { node: NodeSpec, cluster_file: String },
    /// Stop it for good: it leaves the ensemble. Its data stay.
    Retire(NodeSpec),
    /// Remove what deploy made. The server must not run.
    Destroy {
        node: NodeSpec,
        /// Whether snapshots and txn logs go too.
        data: bool,
    },
    /// Give the running server an order, written as in `wire::order`.
    Order { node: NodeSpec, order: String },
    /// Give the ensemble this member list, written as dynamic configuration. The node's server leads.
    Reconfigure { node: NodeSpec, members: String },
    /// As a client of the node's server, which says `auth` (`USER:PASSWORD`), give the ensemble this member list. Without a list, only
    /// see whether that is allowed.
    ReconfigureAsClient { node: NodeSpec, auth: Option<String>, members: Option<String> },
    /// Ask the server for a four-letter word.
    Word { node: NodeSpec, word: String },
    /// Read its log from a place on; from the last lines without one.
    ReadLog { node: NodeSpec, from: Option<LogPlace>, lines: usize },
    /// The last changes of znodes in its txn log.
    Changes { node: NodeSpec, count: usize },
    /// Wait until it serves and a session opens on it.
    Await(AwaitRequest),
    /// The last lines it logged.
    Log {
        /// The node.
        node: NodeSpec,
        /// How many.
        lines: usize,
    },
}

/// Why there is no answer if the server has closed the connection.
pub const NO_ANSWER: &str = "the connection was closed without an answer";

/// What `zkctl host` answers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Response {
    /// What was changed, in words.
    Applied(Vec<String>),
    /// The process.
    Started(Started),
    /// It does not run any more.
    Stopped {
        /// Whether it did.
        was_running: bool,
    },
    /// It serves, or not.
    Awaited(Box<Awaited>),
    /// Lines of its log.
    Log(Vec<String>),
    LogPart(LogPart),
    /// Oldest first.
    Changes(Vec<super::Change>),
    /// The order is carried out; what the server says to it.
    Ordered(String),
    /// What it says to a four-letter word.
    Word(String),
    /// It did not work.
    Failed {
        /// Why.
        message: String,
    },
}

/// How far a log has been read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPlace {
    pub inode: u64,
    pub offset: u64,
}

/// Lines of a log, and where to go on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogPart {
    pub lines: Vec<String>,
    pub place: LogPlace,
    /// Whether lines before these were left out because there were too many bytes.
    #[serde(default)]
    pub cut: bool,
}

/// A started process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Started {
    /// Its process id.
    pub pid: i32,
    /// Whether it ran before.
    pub already: bool,
}

/// How waiting ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Awaited {
    /// What was seen last.
    pub answer: Answer,
    /// How long the session took that proved a write; `None` when none opened.
    pub session_ms: Option<u64>,
    /// Why not, where it did not come about.
    pub reason: Option<String>,
    /// Whether the process lives.
    pub alive: bool,
}
