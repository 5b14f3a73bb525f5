//! The typed ensemble: what an inventory says, with defaults filled in and paths resolved.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;

use super::start_method::StartMethod;
use super::tls::Tls;
use crate::engine::{Engine, Installation};
use zkctl_proto::config::{Groups, HostPort, Member, MemberList, PeerAddress, Role};
use zkctl_proto::ids::Sid;

/// The content of an inventory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ensemble {
    /// Part of unit names and lock files.
    pub name: String,
    /// The inventory file.
    pub file: PathBuf,
    pub connection: Connection,
    /// In the inventory's order; at least one.
    pub nodes: Vec<Node>,
    /// The nodes of the old inventory during `zkctl move`.
    pub leaving: Vec<Node>,
    /// Nodes that were just removed from the inventory. If they were never deployed, no host knows how to reach them.
    pub removed: Vec<Node>,
    /// `USER:PASSWORD` of a client that may run `reconfig` on Apache ZooKeeper.
    pub reconfig_auth: Option<String>,
    /// `ensemble_secret`: whether the hosts get a password between servers and a session key.
    pub has_secret: bool,
    /// The `tls` section. The lines it stands for are also in each node's `config`.
    pub tls: Option<Tls>,
    /// The zkctl binary, release archive or directory of them that hosts get instead of the running binary.
    pub binary: Option<PathBuf>,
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
    pub name: String,
    pub sid: Sid,
    pub engine: Engine,
    /// The ssh host.
    pub host: String,
    /// The address for its peers.
    pub address: String,
    /// The bind address of the client port; all addresses if `None`.
    pub bind: Option<String>,
    pub role: Role,
    pub client_port: u16,
    pub quorum_port: u16,
    pub election_port: u16,
    /// When it took over its id, as `add` and `replace` write it. Earlier holders of the id are rejected.
    pub joined: Option<i64>,
    pub paths: Paths,
    pub ssh: Ssh,
    pub service: Service,
    pub apache: Apache,
    /// Additional zoo.cfg settings.
    pub config: BTreeMap<String, String>,
}

/// A node's absolute paths on its host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Paths {
    /// The node's own directory.
    pub dir: String,
    /// Snapshots and myid (`dataDir`).
    pub data: String,
    /// Txn logs (`dataLogDir`).
    pub txlog: String,
    /// The server's log directory.
    pub logs: String,
    /// A zoo.cfg that zkctl did not write. It stays in place, and only changed settings are edited.
    pub zoo_cfg: Option<String>,
}

impl Paths {
    pub(crate) fn conf(&self) -> String {
        format!("{}/conf", self.dir)
    }

    pub(crate) fn zoo_cfg(&self) -> String {
        self.zoo_cfg.clone().unwrap_or_else(|| format!("{}/conf/zoo.cfg", self.dir))
    }

    pub(crate) fn my_id(&self) -> String {
        format!("{}/myid", self.data)
    }

    /// The directory that the nodes of a host share. zkctl uploads its releases below it.
    pub(crate) fn base(&self) -> String {
        let parent = std::path::Path::new(&self.dir).parent().unwrap_or(std::path::Path::new("/"));
        parent.display().to_string()
    }

    /// The directory of uploaded releases, from which the nodes' copies are installed.
    pub(crate) fn programs(&self) -> String {
        format!("{}/.zkctl/programs", self.base())
    }

    /// The link to the release in use.
    pub(crate) fn bin(&self) -> String {
        format!("{}/bin", self.dir)
    }

    /// The directory of one release.
    pub(crate) fn release(&self, release: &str) -> String {
        format!("{}/releases/{release}", self.dir)
    }
}

/// The IP address that a socket binds. `None` if it may be any: absent, a wildcard or a host name.
pub(crate) fn one_address(text: Option<&str>) -> Option<IpAddr> {
    text?.parse().ok().filter(|ip: &IpAddr| !ip.is_unspecified())
}

/// Whether an address stands for all addresses of a host, as `0.0.0.0` does.
pub(crate) fn is_wildcard(address: &str) -> bool {
    address.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified())
}

/// The setting that binds the quorum and the election port on all addresses of the host.
pub(crate) const LISTEN_ON_ALL: &str = "quorumListenOnAllIPs";

/// Whether two bind addresses on one host may conflict on the same port.
pub(crate) fn may_clash(one: Option<IpAddr>, other: Option<IpAddr>) -> bool {
    one.is_none() || other.is_none() || one == other
}

/// How ssh reaches a host. `None` leaves a value to the user's ssh configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ssh {
    pub user: Option<String>,
    pub port: Option<u16>,
    /// Private key file.
    pub key: Option<PathBuf>,
    /// An ssh configuration file to include before the user's.
    pub config: Option<PathBuf>,
    /// The known hosts file to use instead of the user's.
    pub known_hosts: Option<PathBuf>,
    /// What to do about unknown host keys.
    pub host_keys: HostKeys,
    /// Whether the inventory sets `host_keys`. If not, a user's ssh that refuses an unknown host, or asks about it, does so for zkctl too.
    pub host_keys_set: bool,
    /// Jump hosts, in order.
    pub jump: Vec<String>,
    pub become_root: Become,
    /// Where sudo's password is: `env:NAME`, `file:ABSOLUTE_PATH` or `cmd:COMMAND`.
    pub become_password: Option<String>,
    /// Seconds for a host to accept the connection. `None`: five, or less for commands that must be quick.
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
    /// Commands run as the ssh user.
    #[default]
    No,
    /// Commands run under sudo.
    Sudo,
}

/// What supervises the server's process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Manager {
    /// systemd where it is PID 1, else a plain process.
    #[default]
    Auto,
    Systemd,
    /// A detached process with a pid file.
    Process,
}

/// Which systemd instance has the unit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Scope {
    #[default]
    System,
    User,
}

/// How the server's process is run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Service {
    pub manager: Manager,
    pub scope: Scope,
    /// The user it runs as; `None` for the user that starts it.
    pub user: Option<String>,
    /// Whether the inventory leaves `user` to the default. The node of a `NodeView` then has the user that the facts call for.
    pub has_default_user: bool,
    /// `service.create_user`: whether `deploy` may create `user`.
    pub creates_user: bool,
    /// How a foreign Apache ZooKeeper is started.
    pub apache: Option<StartMethod>,
}

/// The Apache ZooKeeper that zkctl installs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Apache {
    /// Apache ZooKeeper's -bin archive: an absolute path on the operator's machine, or a URL. The same for all nodes.
    pub archive: Option<String>,
    /// SHA-512 of the archive, if the inventory has it.
    pub sha512: Option<String>,
    /// The directory on the host that holds `bin/java`; searched for if `None`.
    pub java: Option<String>,
    /// The maximum Java heap, in MB.
    pub heap_mb: u32,
}

impl Apache {
    /// The files beside zoo.cfg: JVM settings, and logging for 3.8 and later (logback) and up to 3.7 (log4j).
    pub(crate) const FILES: [&str; 3] = ["java.env", "logback.xml", "log4j.properties"];
}

impl Default for Apache {
    fn default() -> Apache {
        Apache { archive: None, sha512: None, java: None, heap_mb: 1000 }
    }
}

impl Ensemble {
    pub fn node(&self, name: &str) -> Option<&Node> {
        self.nodes.iter().find(|n| n.name == name)
    }

    pub(crate) fn node_of(&self, sid: Sid) -> Option<&Node> {
        self.nodes.iter().find(|n| n.sid == sid)
    }

    /// Where clients connect to each node.
    pub(crate) fn client_ports(&self) -> Vec<(String, u16)> {
        let place = |node: &Node| {
            let bind = node.bind.clone().filter(|bind| !["0.0.0.0", "::"].contains(&bind.as_str()));
            (bind.unwrap_or_else(|| node.address.clone()), node.client_port)
        };
        self.nodes.iter().map(place).collect()
    }

    /// The desired member list.
    pub(crate) fn members(&self) -> MemberList {
        let mut members: Vec<Member> = self.nodes.iter().map(Node::member).collect();
        members.sort_by_key(|m| m.sid);
        // Invalid groups were reported when the inventory was parsed.
        let groups = self.groups().ok().flatten();
        MemberList { members, version: 0, groups }
    }

    /// The groups and weights of the voters, from the lines `group.N` and `weight.N` in `config`.
    pub(crate) fn groups(&self) -> Result<Option<Groups>, String> {
        let voters = self.voters().map(|node| node.sid).collect();
        let of = |node: &Node| {
            Groups::of_settings(
                node.config.iter().map(|(key, value)| (key.as_str(), value.as_str())),
                &voters,
            )
        };
        let groups = self.nodes.first().map_or(Ok(None), of)?;
        match self.nodes.iter().find(|node| of(node).as_ref() != Ok(&groups)) {
            Some(node) => {
                Err(format!("{} has groups or weights that differ from the first node's", node.name))
            }
            None => Ok(groups),
        }
    }

    /// The nodes that vote.
    pub(crate) fn voters(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|n| n.role == Role::Participant)
    }
}

impl Node {
    /// Whether the inventory gives a setting this value, in upper or lower case.
    pub(crate) fn has_setting(&self, key: &str, value: &str) -> bool {
        self.config.get(key).is_some_and(|found| found.trim().eq_ignore_ascii_case(value))
    }

    /// The node's entry in the member list.
    pub(crate) fn member(&self) -> Member {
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

    /// The client address as it appears in a member list.
    pub(crate) fn client(&self) -> HostPort {
        HostPort { host: self.bind.clone().unwrap_or_else(|| "0.0.0.0".into()), port: self.client_port }
    }

    /// The Prometheus port, if that provider is configured.
    pub(crate) fn metrics_port(&self) -> Option<u16> {
        self.config
            .get("metricsProvider.className")
            .filter(|class| class.ends_with("PrometheusMetricsProvider"))?;
        Some(self.config.get("metricsProvider.httpPort").and_then(|port| port.parse().ok()).unwrap_or(7000))
    }

    /// The admin server's port, if it is configured and enabled.
    pub(crate) fn admin_port(&self) -> Option<u16> {
        let is_off = self.config.get("admin.enableServer").is_some_and(|on| on == "false");
        self.config.get("admin.serverPort").filter(|_| !is_off)?.parse().ok()
    }

    /// Whether the quorum and the election port are bound on all addresses of the host.
    pub(crate) fn listens_on_all(&self) -> bool {
        self.config.get(LISTEN_ON_ALL).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Where the node's server software comes from.
    pub(crate) fn installation(&self) -> Installation {
        self.engine.installation(self.paths.zoo_cfg.is_some())
    }

    /// Whether the server is an Apache ZooKeeper that zkctl did not install.
    pub(crate) fn is_foreign(&self) -> bool {
        self.installation() == Installation::Foreign
    }

    /// Whether zkctl installs the server from the inventory's archive.
    pub(crate) fn needs_archive(&self) -> bool {
        self.installation() == Installation::Archive
    }

    /// Whether zkctl must find and configure a JVM for the server.
    pub(crate) fn needs_java(&self) -> bool {
        self.engine.profile().runs_on_jvm && !self.is_foreign()
    }

    /// Whether the inventory says how to run Apache ZooKeeper on this node: a foreign installation, or an archive.
    pub(crate) fn has_apache(&self) -> bool {
        if self.paths.zoo_cfg.is_some() {
            self.service.apache.is_some()
        } else {
            self.apache.archive.is_some()
        }
    }

    /// The systemd unit of a foreign Apache ZooKeeper, whichever engine the node has now.
    pub(crate) fn apache_unit(&self) -> Option<&str> {
        self.service.apache.as_ref().and_then(StartMethod::unit)
    }

    /// The name of the server's systemd unit. Empty for a foreign server without one.
    pub(crate) fn unit(&self, ensemble: &str) -> String {
        if self.is_foreign() {
            return self.apache_unit().unwrap_or_default().to_owned();
        }
        format!("zkctl-{ensemble}-{}.service", self.name)
    }
}
