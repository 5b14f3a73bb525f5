//! The typed ensemble: what an inventory says, with defaults filled in and paths resolved.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::tls::Tls;
use crate::engine::{Engine, Installation};
use zkctl_proto::config::{Groups, HostPort, Member, MemberList, PeerAddress, Role};
use zkctl_proto::ids::Sid;

/// Everything an inventory says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ensemble {
    /// Its name; part of unit names and lock files.
    pub name: String,
    /// The inventory file.
    pub file: PathBuf,
    /// How its hosts are reached.
    pub connection: Connection,
    /// In the inventory's order; at least one.
    pub nodes: Vec<Node>,
    /// Nodes of the inventory that this one takes the place of (`zkctl move`).
    pub leaving: Vec<Node>,
    /// Nodes that the inventory has named until now. Without a deploy, no host knows how they are reached.
    pub removed: Vec<Node>,
    /// `USER:PASSWORD` of a client that may change the members of Apache's servers by `reconfig`.
    pub reconfig_auth: Option<String>,
    /// What `tls` says. Its lines are in each node's `config`, too.
    pub tls: Option<Tls>,
}

/// How hosts are reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Connection {
    /// This machine, without SSH.
    Local,
    /// The user's own ssh.
    Ssh,
}

/// One server of an ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// Its name, such as `zk1`.
    pub name: String,
    /// Its id.
    pub sid: Sid,
    /// What it runs.
    pub engine: Engine,
    /// How ssh reaches it.
    pub host: String,
    /// How the other servers reach it.
    pub address: String,
    /// What the client listener binds; every address when `None`.
    pub bind: Option<String>,
    /// Whether it votes.
    pub role: Role,
    /// Client port.
    pub client_port: u16,
    /// Quorum port.
    pub quorum_port: u16,
    /// Election port.
    pub election_port: u16,
    /// When it took over its id, as `add` and `replace` write it. Servers that had the id before are kept out.
    pub joined: Option<i64>,
    /// Where things are on its host.
    pub paths: Paths,
    /// How ssh gets there.
    pub ssh: Ssh,
    /// How the process is kept.
    pub service: Service,
    /// The Apache ZooKeeper that zkctl installs.
    pub apache: Apache,
    /// Further zoo.cfg lines.
    pub config: BTreeMap<String, String>,
}

/// Where a node's things are on its host; every path absolute.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Paths {
    /// The node's own directory.
    pub dir: String,
    /// Snapshots and myid (`dataDir`).
    pub data: String,
    /// Txn logs (`dataLogDir`).
    pub txlog: String,
    /// What the server says.
    pub logs: String,
    /// A zoo.cfg that somebody else wrote. It stays where it is, and only settings that change are changed in it.
    pub zoo_cfg: Option<String>,
}

impl Paths {
    /// The directory of zoo.cfg.
    pub fn conf(&self) -> String {
        format!("{}/conf", self.dir)
    }

    /// zoo.cfg.
    pub fn zoo_cfg(&self) -> String {
        self.zoo_cfg.clone().unwrap_or_else(|| format!("{}/conf/zoo.cfg", self.dir))
    }

    /// The id file.
    pub fn my_id(&self) -> String {
        format!("{}/myid", self.data)
    }

    /// The directory that nodes on a host share. zkctl keeps its programs below it.
    pub fn base(&self) -> String {
        let parent = std::path::Path::new(&self.dir).parent().unwrap_or(std::path::Path::new("/"));
        parent.display().to_string()
    }

    /// The programs on the host, from which the nodes' releases are made.
    pub fn programs(&self) -> String {
        format!("{}/.zkctl/programs", self.base())
    }

    /// The link to the release in use.
    pub fn bin(&self) -> String {
        format!("{}/bin", self.dir)
    }

    /// Everything about the running process.
    pub fn run(&self) -> String {
        format!("{}/run", self.dir)
    }

    /// What `serve` writes about itself when it starts.
    pub fn started(&self) -> String {
        format!("{}/run/server.json", self.dir)
    }

    /// The directory of one release.
    pub fn release(&self, release: &str) -> String {
        format!("{}/releases/{release}", self.dir)
    }
}

/// The one address on which a socket listens. `None` if that may be any: nothing is said, or a name.
pub fn one_address(text: Option<&str>) -> Option<IpAddr> {
    text?.parse().ok().filter(|ip: &IpAddr| !ip.is_unspecified())
}

/// Whether two sockets with the same port on one host may be in each other's way.
pub fn may_clash(one: Option<IpAddr>, other: Option<IpAddr>) -> bool {
    one.is_none() || other.is_none() || one == other
}

/// How ssh reaches a host; what is `None` is left to the user's own ssh configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ssh {
    /// Login name.
    pub user: Option<String>,
    /// Port.
    pub port: Option<u16>,
    /// Private key file.
    pub key: Option<PathBuf>,
    /// An ssh configuration file to include before the user's.
    pub config: Option<PathBuf>,
    /// The known hosts file to use instead of the user's.
    pub known_hosts: Option<PathBuf>,
    /// What to do about unknown host keys.
    pub host_keys: HostKeys,
    /// Jump hosts, in order.
    pub jump: Vec<String>,
    /// How commands become root.
    pub become_root: Become,
    /// Seconds until a host counts as unreachable. `None`: five, and less where a verb must not take long.
    pub connect_timeout_s: Option<u16>,
}

/// What to do about unknown host keys. A changed key is always refused unless `Off`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum HostKeys {
    /// Refuse unknown hosts.
    Strict,
    /// Take and remember the key of a host never seen before.
    #[default]
    AcceptNew,
    /// Check nothing.
    Off,
}

/// How commands become root.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Become {
    /// They do not.
    #[default]
    No,
    /// `sudo -n`.
    Sudo,
}

/// What keeps the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Manager {
    /// systemd where it is PID 1, else a plain process.
    #[default]
    Auto,
    /// systemd.
    Systemd,
    /// A detached process with a pid file.
    Process,
}

/// Whose systemd.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scope {
    /// The machine's.
    #[default]
    System,
    /// The user's.
    User,
}

/// How the process is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Service {
    /// By what.
    pub manager: Manager,
    /// Whose.
    pub scope: Scope,
    /// The user it runs as; whoever starts it when `None`.
    pub user: Option<String>,
    /// What starts Apache's server, if somebody else installed one.
    pub apache: Option<ApacheStart>,
}

/// What starts Apache's server on a host. zkctl has not made it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ApacheStart {
    /// A systemd unit.
    Unit(String),
    /// The path of zkServer.sh.
    Script(String),
}

impl ApacheStart {
    /// The unit, if it is one.
    pub fn unit(&self) -> Option<&str> {
        match self {
            ApacheStart::Unit(unit) => Some(unit),
            ApacheStart::Script(_) => None,
        }
    }
}

/// The Apache ZooKeeper that zkctl installs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Apache {
    /// Its -bin archive: an absolute path on the operator's machine, or a URL. The same for all nodes.
    pub archive: Option<String>,
    /// SHA-512 of the archive, if the inventory says it.
    pub sha512: Option<String>,
    /// The Java on the host: the directory that holds `bin/java`. Looked for when `None`.
    pub java: Option<String>,
    /// The most memory that the server's Java heap takes, in MB.
    pub heap_mb: u32,
}

impl Apache {
    /// The files that its servers read beside zoo.cfg: Java's settings, and those of the log. Up to 3.7 they read the last one, from 3.8 on
    /// the one before.
    pub const FILES: [&str; 3] = ["java.env", "logback.xml", "log4j.properties"];
}

impl Default for Apache {
    fn default() -> Apache {
        Apache { archive: None, sha512: None, java: None, heap_mb: 1000 }
    }
}

impl Ensemble {
    /// The node of a name.
    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|n| n.name == name)
    }

    /// The node of an id.
    pub fn node_of(&self, sid: Sid) -> Option<&Node> {
        self.nodes.iter().find(|n| n.sid == sid)
    }

    /// Where clients connect to each node.
    pub fn client_ports(&self) -> Vec<(String, u16)> {
        let place = |node: &Node| {
            let bind = node.bind.clone().filter(|bind| !["0.0.0.0", "::"].contains(&bind.as_str()));
            (bind.unwrap_or_else(|| node.address.clone()), node.client_port)
        };
        self.nodes.iter().map(place).collect()
    }

    /// The member list that all nodes are to have in the end.
    pub fn members(&self) -> MemberList {
        let mut members: Vec<Member> = self.nodes.iter().map(Node::member).collect();
        members.sort_by_key(|m| m.sid);
        // What is wrong with them is reported when an inventory is read.
        let groups = self.groups().ok().flatten();
        MemberList { members, version: 0, groups }
    }

    /// The groups and weights of the voters, from the lines `group.N` and `weight.N` in `config`.
    pub fn groups(&self) -> Result<Option<Groups>, String> {
        let voters = self.voters().map(|node| node.sid).collect();
        let of = |node: &Node| {
            Groups::of_settings(
                node.config.iter().map(|(key, value)| (key.as_str(), value.as_str())),
                &voters,
            )
        };
        let groups = self.nodes.first().map_or(Ok(None), of)?;
        match self.nodes.iter().find(|node| of(node).as_ref() != Ok(&groups)) {
            Some(node) => Err(format!("{} has other groups or weights than the first node", node.name)),
            None => Ok(groups),
        }
    }

    /// The nodes that vote.
    pub fn voters(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|n| n.role == Role::Participant)
    }
}

impl Node {
    /// Its entry in the member list.
    pub fn member(&self) -> Member {
        Member {
            sid: self.sid,
            addresses: vec![PeerAddress {
                host: self.address.clone(),
                quorum_port: self.quorum_port,
                election_port: self.election_port,
            }],
            role: self.role,
            client: None,
            secure_client: None,
        }
    }

    /// Where clients connect, as member lists say it.
    pub fn client(&self) -> HostPort {
        HostPort { host: self.bind.clone().unwrap_or_else(|| "0.0.0.0".into()), port: self.client_port }
    }

    /// Where Prometheus reads its server's metrics.
    pub fn metrics_port(&self) -> Option<u16> {
        self.config
            .get("metricsProvider.className")
            .filter(|class| class.ends_with("PrometheusMetricsProvider"))?;
        Some(self.config.get("metricsProvider.httpPort").and_then(|port| port.parse().ok()).unwrap_or(7000))
    }

    /// Where its admin server answers, if zoo.cfg says so.
    pub fn admin_port(&self) -> Option<u16> {
        let is_off = self.config.get("admin.enableServer").is_some_and(|on| on == "false");
        self.config.get("admin.serverPort").filter(|_| !is_off)?.parse().ok()
    }

    /// Whether the quorum and the election port are bound on all addresses of the host.
    pub fn listens_on_all(&self) -> bool {
        self.config.get("quorumListenOnAllIPs").is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Where the node's server software comes from.
    pub(crate) fn installation(&self) -> Installation {
        self.engine.installation(self.paths.zoo_cfg.is_some())
    }

    /// Whether the server is an Apache ZooKeeper that zkctl did not install.
    pub fn is_foreign(&self) -> bool {
        self.installation() == Installation::Foreign
    }

    /// Whether zkctl installs Apache ZooKeeper on this node, from the inventory's archive.
    pub fn gets_apache(&self) -> bool {
        self.needs_archive()
    }

    /// Whether zkctl installs the server from the inventory's archive.
    pub(crate) fn needs_archive(&self) -> bool {
        self.installation() == Installation::Archive
    }

    /// Whether zkctl must find and configure a JVM for the server.
    pub(crate) fn needs_java(&self) -> bool {
        self.engine.profile().runs_on_jvm && !self.is_foreign()
    }

    /// Whether Apache's server could run there: installed by somebody else, or by zkctl.
    pub fn has_apache(&self) -> bool {
        if self.paths.zoo_cfg.is_some() {
            self.service.apache.is_some()
        } else {
            self.apache.archive.is_some()
        }
    }

    /// The systemd unit of an Apache ZooKeeper that somebody else installed, whether that is the node's engine now or not.
    pub fn apache_unit(&self) -> Option<&str> {
        self.service.apache.as_ref().and_then(ApacheStart::unit)
    }

    /// The name of the systemd unit that starts its server. Empty if somebody else installed the server, and it has none.
    pub fn unit(&self, ensemble: &str) -> String {
        if self.is_foreign() {
            return self.apache_unit().unwrap_or_default().to_owned();
        }
        format!("zkctl-{ensemble}-{}.service", self.name)
    }
}
