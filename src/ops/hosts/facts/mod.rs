//! Facts about the hosts and servers of an ensemble.
//!
//! A fact is known, or unknown with a reason. Nothing is concluded from an unknown fact.

mod account;
pub(crate) mod boot;
mod client_ports;
mod cluster_file;
pub(crate) mod content_record;
mod decoded;
mod fact;
mod faulty_records;
pub(crate) mod host_report;
mod lack;
pub(crate) mod launcher;
mod member_history;
pub(crate) mod named_files;
pub(crate) mod other_users;
pub(crate) mod own_line;
pub(crate) mod search;
pub(crate) mod settling;
mod standing;
pub(crate) mod start_files;
pub(crate) mod surface;

use std::fmt;
use std::time::Duration;

pub(crate) use client_ports::ClientPorts;
pub use cluster_file::new_id;
pub(crate) use cluster_file::{ClusterFile, Contact};
pub(crate) use decoded::{Decoded, Facts};
pub(crate) use fact::Fact;
pub(crate) use lack::Lack;
pub(crate) use member_history::{DeployedList, MemberHistory, RecordedServer};
pub(crate) use standing::{Judgement, Standing};

use self::search::Whereabouts;
use super::agent::earlier_wording::Silence;
use super::agent::protocol::{Answer, HostFacts, NodeFacts, NodeSpec, ProcessFacts};
use super::agent::{Mode, OldUnit, Sibling, Srvr, Storage, UntrustedUser, working_directory};
use super::transport::{Found, NoFacts, Target};
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::engine::Profile;
use crate::inventory::{Engine, Ensemble, Manager, Node};
use zkctl_proto::config::{MemberList, Properties, ServerConfig};
use zkctl_proto::format::files::RESTORING;
use zkctl_proto::ids::Sid;
use zkctl_proto::zxid::Zxid;

/// Timeout of each query while facts are gathered.
pub(crate) const ANSWER_TIMEOUT: Duration = Duration::from_millis(1500);
/// Time limit for commands that only read, so that `status` ends within two seconds even with a dead host or a hung server.
pub(crate) const STATUS_TIMEOUT: Duration = Duration::from_millis(1800);
/// Why nothing is known of a node.
#[derive(Clone, Debug, PartialEq)]
pub struct Unreachable {
    pub reason: String,
    /// Whether the host is connected, and only the query failed.
    pub is_connected: bool,
    /// The server's response to `srvr` from the operator's machine. Only `status` queries it.
    pub srvr: Option<Srvr>,
    /// Whether `check` reports an error instead of a warning, as for missing permissions, which do not pass by themselves.
    pub(crate) fails_check: bool,
    pub(crate) untrusted_user: Option<Box<UntrustedUser>>,
}

impl Unreachable {
    pub(crate) fn new(reason: String) -> Unreachable {
        Unreachable { reason, is_connected: false, srvr: None, fails_check: false, untrusted_user: None }
    }

    pub(crate) fn without_answer(reason: String) -> Unreachable {
        Unreachable { is_connected: true, ..Unreachable::new(reason) }
    }

    /// Why nothing may be concluded from the facts that a host has sent.
    fn despite(sent: &NodeFacts) -> Option<Unreachable> {
        if let Some(untrusted_user) = &sent.untrusted_user {
            let unknown = Unreachable::without_answer(untrusted_user.finding().to_string());
            return Some(Unreachable { untrusted_user: Some(Box::new(untrusted_user.clone())), ..unknown });
        }
        let mut unknown = Unreachable::without_answer(sent.unknown.clone()?);
        if sent.storage.as_ref().is_some_and(|storage| storage.unreadable.is_some()) {
            unknown.reason += "; set `ssh.become: sudo`, or give the ssh user access";
            unknown.fails_check = true;
        }
        Some(unknown)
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
    pub facts: Result<Facts, Unreachable>,
    pub(crate) whereabouts: Whereabouts,
    pub(crate) judgement: Judgement,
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
    /// A node of the inventory, with the facts that its host has sent.
    pub(crate) fn new(node: Node, host: HostFacts, facts: Result<NodeFacts, Unreachable>) -> NodeView {
        let facts = match facts.as_ref().ok().and_then(Unreachable::despite) {
            Some(unknown) => Err(unknown),
            None => facts.map(Facts::from),
        };
        let (whereabouts, judgement) = Default::default();
        let mut view = NodeView { node, in_inventory: true, host, facts, whereabouts, judgement };
        view.settle_user();
        view
    }

    /// Makes the facts unknown, because the search for the node's directory has had no result.
    pub(crate) fn discard_facts(&mut self, reason: String) {
        let unknown = Unreachable::without_answer(reason);
        self.facts = Err(match &self.facts {
            Ok(_) => Unreachable { fails_check: true, ..unknown },
            Err(before) => Unreachable {
                fails_check: before.fails_check,
                untrusted_user: before.untrusted_user.clone(),
                ..unknown
            },
        });
    }

    /// The other user who has records or a server in the node's place.
    pub(crate) fn untrusted_user(&self) -> Option<&UntrustedUser> {
        self.facts.as_ref().err()?.untrusted_user.as_deref()
    }

    pub(crate) fn siblings(&self) -> &[Sibling] {
        self.facts.as_ref().map_or(&[], |facts| &facts.siblings)
    }

    pub(crate) fn process(&self) -> Option<&ProcessFacts> {
        self.facts.as_ref().ok()?.process.as_ref()
    }

    pub(crate) fn zoo_cfg(&self) -> Option<&str> {
        self.facts.as_ref().ok()?.zoo_cfg.as_deref()
    }

    /// The state of each of the node's files. The accessors below return only those that are known.
    pub(crate) fn decoded(&self) -> Option<&Decoded> {
        Some(self.facts.as_ref().ok()?.decoded())
    }

    /// The lines of zoo.cfg.
    pub(crate) fn properties(&self) -> Option<&Properties> {
        self.decoded()?.zoo_cfg.known()
    }

    /// The value of a key in zoo.cfg.
    pub(crate) fn setting(&self, key: &str) -> Option<&str> {
        Some(&self.properties()?.get(key)?.value)
    }

    /// `None` also if zoo.cfg has its members in a dynamic file.
    pub(crate) fn configuration(&self) -> Option<&ServerConfig> {
        self.decoded()?.configuration.as_ref()
    }

    /// Like `configuration`, but without members if these are in a dynamic file.
    pub(crate) fn static_settings(&self) -> Option<&ServerConfig> {
        self.decoded()?.static_settings.as_ref()
    }

    pub(crate) fn my_id(&self) -> Option<Sid> {
        self.decoded()?.my_id.known().copied()
    }

    pub(crate) fn cluster_file(&self) -> Option<ClusterFile> {
        self.decoded()?.cluster_file.known().cloned()
    }

    /// The record in the node's cluster file.
    pub(crate) fn history(&self) -> Option<&MemberHistory> {
        self.decoded()?.history.known()
    }

    /// How the node is deployed.
    pub(crate) fn node_file(&self) -> Option<&NodeSpec> {
        self.decoded()?.node_file.known()
    }

    /// `None` if it is unknown what the node's directories hold.
    pub(crate) fn storage(&self) -> Option<&Storage> {
        self.facts.as_ref().ok()?.storage.as_ref().filter(|storage| storage.unreadable.is_none())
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

    pub(crate) fn is_running(&self) -> bool {
        self.process().is_some()
    }

    /// Whether systemd keeps starting a server in the node's directory, which does not stay up.
    pub(crate) fn is_crash_looping(&self) -> bool {
        let is_retried = self.facts.as_ref().is_ok_and(|facts| facts.unit_alone);
        is_retried && self.unit_elsewhere().is_none() && self.service() == Service::No
    }

    /// Whether a server runs whose engine has a capability. That engine may differ from the inventory's.
    pub(crate) fn runs(&self, capability: impl Fn(&Profile) -> bool) -> bool {
        self.process().is_some_and(|process| capability(process.engine.profile()))
    }

    /// Whether Apache ZooKeeper runs on the node, whichever engine the inventory names.
    pub(crate) fn runs_apache(&self) -> bool {
        self.process().is_some_and(|process| process.engine == Engine::Apache)
    }

    /// The engine of the server that runs, or ran last.
    pub(crate) fn last_engine(&self) -> Option<Engine> {
        let facts = self.facts.as_ref().ok()?;
        let deployed = || Some(self.node_file()?.engine);
        let adopted = || (self.node.paths.zoo_cfg.is_some() && facts.has_data).then_some(Engine::Apache);
        facts.process.as_ref().map(|process| process.engine).or_else(deployed).or_else(adopted)
    }

    /// Whether that server is an Apache ZooKeeper that zkctl did not install.
    pub(crate) fn was_foreign(&self) -> bool {
        self.node.paths.zoo_cfg.is_some()
            && self.last_engine().is_some_and(|engine| engine.profile().may_be_foreign)
    }

    /// Whether the node's disk is not mounted, or its directory was moved: its unit, which is on the root disk, exists without its files.
    pub(crate) fn has_vanished_files(&self) -> bool {
        self.facts
            .as_ref()
            .is_ok_and(|facts| facts.unit.is_some() && facts.zoo_cfg.is_none() && !facts.retired)
    }

    /// How the unit of the Apache ZooKeeper that zkctl's server has replaced is still in use.
    pub(crate) fn old_unit_problem(&self) -> Option<Finding> {
        let how = match self.facts.as_ref().ok()?.old_unit? {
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
    pub(crate) fn is_half_restored(&self) -> bool {
        self.facts.as_ref().is_ok_and(|facts| facts.my_id.as_deref().map(str::trim) == Some(RESTORING))
    }

    pub(crate) fn service(&self) -> Service {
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
    pub(crate) fn says_it_leads(&self) -> bool {
        let srvr = self.srvr().or_else(|| self.facts.as_ref().err()?.srvr.as_ref());
        srvr.is_some_and(|srvr| matches!(srvr.mode, Mode::Leader | Mode::Standalone))
    }

    /// The last zxid of a server that serves.
    pub(crate) fn zxid(&self) -> Option<Zxid> {
        Zxid::parse(&self.srvr()?.zxid)
    }

    /// The number of client connections, if the server reports it.
    pub(crate) fn clients(&self) -> Option<u64> {
        // The connection on which `srvr` was asked is one of them.
        Some(self.srvr()?.connections.saturating_sub(1))
    }

    /// The number of client connections with or without TLS, if the server reports it.
    pub(crate) fn clients_by_tls(&self, has_tls: bool) -> Option<u64> {
        let plain = self.facts.as_ref().ok()?.plain_clients?;
        if has_tls { self.clients().map(|all| all.saturating_sub(plain)) } else { Some(plain) }
    }

    /// Whether the server runs and lets queries time out. Closing the connection does not count: `maxClientCnxns` causes that.
    pub(crate) fn is_silent(&self) -> bool {
        self.is_running()
            && self.facts.as_ref().is_ok_and(|facts| facts.answer.silence() == Some(Silence::Unanswered))
    }

    /// Whether the server's zoo.cfg names the certificate that zkctl deployed.
    pub(crate) fn uses_certificate(&self) -> bool {
        self.zoo_cfg().is_some_and(|text| text.contains(&self.node.paths.certificate()))
    }

    /// Whether the node is known to have a zoo.cfg.
    pub(crate) fn is_deployed(&self) -> bool {
        self.zoo_cfg().is_some()
    }

    /// An error message if the node's directory belongs to a cluster other than `name`.
    pub(crate) fn of_other_cluster(&self, name: &str) -> Option<String> {
        let file = self.cluster_file()?;
        let dir = &self.node.paths.dir;
        (file.name != name).then(|| format!("{dir} belongs to cluster `{}`, not to `{name}`", file.name))
    }

    /// The working directory of the node's unit, if it is not the node's directory.
    pub(crate) fn unit_elsewhere(&self) -> Option<String> {
        let unit = self.facts.as_ref().ok()?.unit.as_deref()?;
        let dir = working_directory(unit)?;
        (dir != self.node.paths.dir).then_some(dir)
    }

    /// Whether a release has been uploaded to the node's host.
    pub(crate) fn has_program(&self, release: &str) -> bool {
        let of_node = self.facts.iter().flat_map(|facts| &facts.releases);
        self.host.programs.iter().chain(of_node).any(|known| known == release)
    }

    /// The member list that the server uses, or would start with. A list from a reconfig overrides zoo.cfg. The server's own entry
    /// has the address that the others use for it (`own_line`).
    pub(crate) fn members(&self) -> Option<MemberList> {
        let facts = self.facts.as_ref().ok()?;
        let (running, last) = (facts.decoded().running_members.known(), facts.decoded().last_members.known());
        let decided = last.filter(|list| list.is_from_reconfig());
        let configured = self.configuration().map(|config| &config.members);
        // A node without zoo.cfg has left. A zoo.cfg that names a dynamic file lists no members itself.
        let at_start = decided.or(configured).or(last).filter(|_| facts.zoo_cfg.is_some());
        let list = running.or(at_start).or(self.whereabouts.old_members.as_ref())?;
        // A standalone server need not list itself.
        if list.members.is_empty() {
            return Some(MemberList { members: vec![self.node.member()], version: 0, groups: None });
        }
        Some(match &self.whereabouts.own_line {
            Some(line) => own_line::with_host(list, self.node.sid, &line.called),
            None => list.clone(),
        })
    }

    /// Whether systemd supervises the node's server.
    pub(crate) fn under_systemd(&self) -> bool {
        match self.node.service.manager {
            _ if self.node.is_foreign() => self.node.apache_unit().is_some(),
            Manager::Systemd => true,
            Manager::Process => false,
            Manager::Auto => self.host.systemd,
        }
    }

    /// Whether the server leads and accepts no sessions (`leaderServes=no`). Only the others can show that writes succeed.
    pub(crate) fn takes_no_clients(&self) -> bool {
        self.srvr().is_some() && self.facts.as_ref().is_ok_and(|facts| facts.session.is_none())
    }

    /// Whether the server stays out of the ensemble until its disk has room.
    pub(crate) fn waits_for_room(&self) -> bool {
        self.is_running()
            && self.service() == Service::No
            && self.facts.as_ref().is_ok_and(|facts| facts.vitals.is_disk_full)
    }

    /// Whether a write was acknowledged through this server just now.
    pub(crate) fn acknowledges_writes(&self) -> bool {
        self.facts.as_ref().is_ok_and(|facts| matches!(facts.session, Some(Ok(_))))
    }
}

/// The newest member list among these nodes, whether their servers run or not.
pub(crate) fn newest_members<'v>(views: impl IntoIterator<Item = &'v NodeView>) -> Option<MemberList> {
    views.into_iter().filter_map(NodeView::members).max_by_key(|list| list.version)
}

/// The member list of the server that says that it leads.
pub(crate) fn leader_members(views: &[NodeView]) -> Option<MemberList> {
    views.iter().find(|view| view.says_it_leads()).and_then(NodeView::members)
}

/// The ensemble's current member list: the leader's, else the newest of a running server.
pub(crate) fn live_members(views: &[NodeView]) -> Option<MemberList> {
    leader_members(views).or_else(|| newest_members(views.iter().filter(|view| view.is_running())))
}

/// Whether a write was acknowledged just now.
pub(crate) fn acknowledges_writes(views: &[NodeView]) -> bool {
    views.iter().any(NodeView::acknowledges_writes)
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
                (
                    HostFacts { nodes: Vec::new(), ..host.clone() },
                    facts.cloned().map_err(Unreachable::without_answer),
                )
            }
            Some(Err(NoFacts::Unanswered(reason))) => unknown(Unreachable::without_answer(reason.clone())),
            Some(Err(NoFacts::Unreachable(reason))) => unknown(Unreachable::new(reason.clone())),
            None => unknown(Unreachable::new(format!("{}: not connected", target.name()))),
        };
        NodeView { in_inventory, ..NodeView::new(node.clone(), host, facts) }
    };
    nodes.iter().map(view).collect()
}
