//! Finds the nodes that a host has, wherever they are: by its units, its processes, the usual directories and its index.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::ClusterFile;
use super::own_line::OwnLine;
use crate::base::support::keyed_lines;
use crate::hosts::agent::protocol::NodeSpec;
use crate::hosts::transport::{Command, decoded, host_address};
use crate::inventory::Paths;
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;

/// A node that is deployed on a host.
#[derive(Clone, Debug)]
pub(crate) struct FoundNode {
    /// The host's name for ssh.
    pub(crate) host: String,
    pub(crate) spec: NodeSpec,
    pub(crate) cluster: String,
    pub(crate) cluster_id: String,
    pub(crate) sid: Sid,
    pub(crate) joined: Option<i64>,
}

/// What the search has found out about one of the inventory's nodes. Empty if the node is where the inventory puts it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Whereabouts {
    /// The nodes in other directories of its host.
    pub(crate) neighbours: Vec<FoundNode>,
    /// The directories outside the inventory's that claim to be this node.
    pub(crate) claims: Vec<FoundNode>,
    /// The inventory's paths, if the facts are those of the paths with which the node is deployed.
    pub(crate) listed_paths: Option<Paths>,
    /// Whether the node is deployed at the inventory's paths too, but has moved on from there.
    pub(crate) has_outdated_copy: bool,
    /// The directory in which a node that may move is still deployed.
    pub(crate) old_dir: Option<String>,
    /// The facts of `old_dir`.
    pub(crate) old_view: Option<Box<super::NodeView>>,
    /// The member list in `old_dir`, if only the node's database has moved from there.
    pub(crate) old_members: Option<MemberList>,
    /// Other paths at which the node has a database, which may be newer than that at the inventory's paths.
    pub(crate) left_behind: Option<Paths>,
    /// Which of its earlier and new addresses provably lead to its host.
    pub(crate) addresses: BTreeSet<String>,
    /// How its host resolves these addresses.
    pub(crate) lookup: Lookup,
    pub(crate) own_line: Option<OwnLine>,
}

/// Searches `dirs`, and with `whole_host` all other places. Also resolves `names`. `users` are the inventory's service users.
pub(crate) fn command(
    whole_host: bool,
    names: &BTreeSet<String>,
    users: &[&str],
    dirs: &BTreeSet<String>,
) -> Command {
    // The script splits the names at spaces, and a member list may come from any host.
    let is_plain = |name: &&String| name.chars().all(|c| c.is_ascii_alphanumeric() || ".:-_".contains(c));
    let names: Vec<&str> = names.iter().filter(is_plain).map(String::as_str).collect();
    let head = [if whole_host { "yes" } else { "" }.to_owned(), names.join(" "), users.join(" ")];
    Command::host_script(include_str!("search.sh"), head.into_iter().chain(dirs.iter().cloned()))
}

/// Adds node directories to their host's index, or removes them.
pub(crate) fn update_index<'a>(is_deployed: bool, dirs: impl IntoIterator<Item = &'a str>) -> Command {
    let verb = if is_deployed { "add" } else { "remove" };
    Command::host_script(include_str!("index.sh"), [verb].into_iter().chain(dirs))
}

/// Writes `conf/zkctl-moved` in the directory `from`, which the node leaves for these paths.
pub(crate) fn note_move(from: &str, to: &Paths) -> Command {
    let text = format!("from {from}\ndir {}\ndata {}\ntxlog {}\n", to.dir, to.data, to.txlog);
    Command::host_script(include_str!("moved.sh"), [from.to_owned(), text])
}

/// The output of `command`.
#[derive(Default)]
pub(crate) struct SearchReport {
    pub(crate) nodes: Vec<FoundNode>,
    pub(crate) lookup: Lookup,
}

/// A host's own addresses, and what it resolves some names to.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lookup {
    pub(super) addresses: Vec<IpAddr>,
    names: BTreeMap<String, Vec<IpAddr>>,
}

impl SearchReport {
    pub(crate) fn read(host: &str, text: &str) -> SearchReport {
        let mut report = SearchReport::default();
        let mut sections: Vec<Vec<(&str, &str)>> = Vec::new();
        for (key, value) in keyed_lines(text) {
            match key {
                "address" | "address6" => report.lookup.addresses.extend(host_address(value)),
                "name" => {
                    let mut words = value.split_whitespace();
                    let name = words.next().unwrap_or_default().to_owned();
                    report.lookup.names.insert(name, words.filter_map(|word| word.parse().ok()).collect());
                }
                "node" => sections.push(vec![(key, value)]),
                _ => sections.last_mut().into_iter().for_each(|lines| lines.push((key, value))),
            }
        }
        report.nodes = sections.iter().filter_map(|lines| found_node(host, lines)).collect();
        report
    }
}

impl Lookup {
    /// What an IP address or a name stands for on this host.
    pub(super) fn ips(&self, address: &str) -> Vec<IpAddr> {
        let literal = address.parse().ok().map(|ip| vec![ip]);
        literal.or_else(|| self.names.get(address).cloned()).unwrap_or_default()
    }

    /// Whether an IP address or a name leads to this host, and to no other. Many hosts resolve their own name to a loopback address,
    /// and so do their clones, so that proves something only if all nodes are on one machine.
    pub(crate) fn leads_here(&self, address: &str, is_one_machine: bool) -> bool {
        let is_own =
            |ip: &IpAddr| if ip.is_loopback() { is_one_machine } else { self.addresses.contains(ip) };
        let all = self.ips(address);
        !all.is_empty() && all.iter().all(is_own)
    }
}

/// `None` for a directory that was copied or renamed by hand: no server can start from it.
fn found_node(host: &str, lines: &[(&str, &str)]) -> Option<FoundNode> {
    let values =
        |wanted: &'static str| lines.iter().filter(move |(key, _)| *key == wanted).map(|(_, value)| *value);
    let spec = NodeSpec::from_node_file(&decoded(values("node_file").next()?)?)?;
    let file = ClusterFile::read(&decoded(values("cluster_file").next()?)?)?;
    let sid = file.id_of(&spec.name).filter(|_| values("node").eq([spec.dir.as_str()]))?;
    let joined = values("joined").find_map(|line| line.strip_prefix(&format!("{sid} "))?.parse().ok());
    Some(FoundNode { host: host.to_owned(), spec, cluster: file.name, cluster_id: file.id, sid, joined })
}
