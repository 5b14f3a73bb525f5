//! The scripts that `check` and `deploy` run on hosts, and the parsers of their output. They are plain sh and need no agent.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use crate::base::support::keyed_lines;
use crate::hosts::agent::protocol::TakenPort;
use crate::hosts::transport::{Command, host_address};
use crate::inventory::{Ensemble, Manager, Node, Scope};
use zkctl_proto::config::Role;

/// Timeout of each script, so that a hung disk cannot block the check.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(20);
/// Number of synced writes in each round of `disks.sh`.
const WRITES: f64 = 8.0;

/// One of a node's directories, or its nearest existing ancestor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedDirectory {
    pub node: String,
    pub path: String,
    pub is_dir: bool,
    pub writable: bool,
    /// The file system type, as `stat -f` names it.
    pub kind: String,
    pub free_bytes: Option<u64>,
    /// Free inodes, if the file system limits them.
    pub free_files: Option<u64>,
    pub device: String,
    /// Whether this is the txn log directory.
    pub txlog: bool,
}

/// Result of a TCP connection attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reach {
    Open,
    /// The host is reachable, but rejected the connection.
    Refused,
    Silent,
    Failed(String),
}

/// A connection attempt to a port of a node on another host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dial {
    pub node: String,
    pub port: u16,
    pub reach: Reach,
}

/// The parsed output of one host's scripts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HostReport {
    /// How far the host's clock is ahead of this machine's, in ms, beyond what the round trip can explain.
    pub clock_ms: i64,
    pub addresses: Vec<IpAddr>,
    /// Required tools that are not installed.
    pub missing: Vec<String>,
    /// The hard limit on open files; `None` if unlimited.
    pub max_files: Option<u64>,
    /// Whether lingering is enabled: systemd keeps the user's services running after logout.
    pub lingers: bool,
    /// Whether polkit is missing, so that only root can enable lingering.
    pub no_polkit: bool,
    pub listeners: Vec<TakenPort>,
    pub places: Vec<CheckedDirectory>,
    /// The latency of a synced write in each round, in ms, by device.
    pub sync_ms: BTreeMap<String, Vec<f64>>,
    /// The resolved addresses of each node, IPv4 first as the servers order them.
    pub names: BTreeMap<String, Vec<IpAddr>>,
    pub dials: Vec<Dial>,
    /// Number of scripts that ran to completion.
    pub finished: usize,
}

/// The command that prints the host's time, in ns.
pub(crate) fn clock() -> Command {
    Command::new(["date", "+%s%N"]).timeout(SCRIPT_TIMEOUT)
}

/// The command that inspects the host and the disks of its nodes. Unless it is `thorough`, it writes nothing, and so does
/// not time the disks.
pub(crate) fn inspect(here: &[Node], thorough: bool) -> Command {
    let values = here.iter().flat_map(|node| {
        let (paths, user) = (&node.paths, node.service.user.clone().unwrap_or_default());
        let scope = match (node.service.manager, node.service.scope) {
            (Manager::Process, _) | (Manager::Auto, Scope::System) => String::new(),
            (_, Scope::User) => "--user".to_owned(),
            (Manager::Systemd, Scope::System) => "--system".to_owned(),
        };
        [&node.name, &user, &scope, &paths.programs(), &paths.dir, &paths.data, &paths.txlog, &paths.logs]
            .map(Clone::clone)
    });
    let thorough = if thorough { "yes" } else { "" }.to_owned();
    Command::host_script(include_str!("disks.sh"), [thorough].into_iter().chain(values))
        .timeout(SCRIPT_TIMEOUT)
}

/// The command that resolves all nodes' addresses and connects to the peer ports of nodes on other hosts.
pub(crate) fn ways(ensemble: &Ensemble, here: &[Node]) -> Command {
    let votes = |node: &Node| node.role == Role::Participant;
    let values = ensemble.nodes.iter().flat_map(|node| {
        let other = here.iter().all(|own| own.name != node.name);
        // Every server connects to voters. Observers never lead, so only their election port is used, and only by
        // voters.
        let quorum = other && votes(node);
        let election = other && (votes(node) || here.iter().any(votes));
        let port = |wanted: bool, port: u16| if wanted { port.to_string() } else { String::new() };
        let (quorum, election) = (port(quorum, node.quorum_port), port(election, node.election_port));
        [node.name.clone(), node.address.clone(), quorum, election]
    });
    Command::host_script(include_str!("network.sh"), values).timeout(SCRIPT_TIMEOUT)
}

/// The command that connects to a node's client, quorum and election ports.
pub(crate) fn dial(node: &Node) -> Command {
    let [name, address] = [&node.name, &node.address].map(Clone::clone);
    let [client, quorum, election] =
        [node.client_port, node.quorum_port, node.election_port].map(|port| port.to_string());
    let values = [name.clone(), address.clone(), quorum, election, name, address, client, String::new()];
    Command::host_script(include_str!("network.sh"), values).timeout(SCRIPT_TIMEOUT)
}

/// Parses the output of `disks`, `ways` or `dial` into `report`.
pub fn read(report: &mut HostReport, text: &str) {
    let mut sockets: Vec<(u16, &str)> = Vec::new();
    let mut holders: BTreeMap<&str, String> = BTreeMap::new();
    for (key, value) in keyed_lines(text) {
        let (first, rest) = value.split_once(' ').unwrap_or((value, ""));
        match key {
            "missing" => report.missing.push(value.into()),
            "files" => report.max_files = value.parse().ok(),
            "lingers" => report.lingers = true,
            "no_polkit" => report.no_polkit = true,
            "address" | "address6" => report.addresses.extend(host_address(value)),
            "listen" => sockets.extend(u16::from_str_radix(first, 16).map(|port| (port, rest))),
            "holder" => {
                let (pid, name) = rest.split_once(' ').unwrap_or((rest, "?"));
                holders.entry(first).or_insert_with(|| format!("process {pid} ({name})"));
            }
            "place" => report.places.extend(place(value)),
            "sync" => {
                if let Some(ms) = sync_ms(rest) {
                    report.sync_ms.entry(first.to_owned()).or_default().push(ms);
                }
            }
            "name" => {
                let plain = |word: &str| word.split('%').next().and_then(|ip| ip.parse::<IpAddr>().ok());
                let mut found: Vec<IpAddr> = rest.split_whitespace().filter_map(plain).collect();
                found.sort_by_key(IpAddr::is_ipv6);
                report.names.insert(first.to_owned(), found);
            }
            // Neither bash, python3 nor BusyBox is installed.
            "dial" if rest.split(' ').nth(1) == Some("127") => report.missing.push("bash".into()),
            "dial" => report.dials.extend(dialled(value)),
            "end" => report.finished += 1,
            _ => {}
        }
    }
    let mut known = std::collections::BTreeSet::new();
    report.addresses.retain(|ip| known.insert(*ip));
    for (port, inode) in sockets {
        if report.listeners.iter().all(|known| known.port != port) {
            report.listeners.push(TakenPort { port, by: holders.get(inode).cloned() });
        }
    }
}

fn place(value: &str) -> Option<CheckedDirectory> {
    let mut words = value.splitn(8, ' ');
    let mut next = || words.next();
    let (node, access, kind) = (next()?, next()?, next()?);
    let (free_kb, free_files) = (next()?.parse::<u64>().ok(), next()?.parse().ok());
    let (device, what, path) = (next()?, next()?, next()?);
    Some(CheckedDirectory {
        node: node.into(),
        path: path.into(),
        is_dir: access != "file",
        writable: access == "yes",
        kind: kind.into(),
        free_bytes: free_kb.map(|kb| kb << 10),
        free_files,
        device: device.into(),
        txlog: what == "txlog",
    })
}

/// Time per write, from dd's last line: `32768 bytes (33 kB, 32 KiB) copied, 0.0021 s, 16 MB/s`.
fn sync_ms(line: &str) -> Option<f64> {
    let seconds = line.split(", ").find_map(|part| part.strip_suffix(" s"))?;
    let seconds = seconds.rsplit(' ').next()?;
    Some(seconds.parse::<f64>().ok()? * 1000.0 / WRITES)
}

fn dialled(value: &str) -> Option<Dial> {
    let mut words = value.splitn(4, ' ');
    let (node, port, code) = (words.next()?, words.next()?.parse().ok()?, words.next()?);
    let said = words.next().unwrap_or("");
    let reach = match code {
        "0" => Reach::Open,
        "124" => Reach::Silent,
        // Some builds of BusyBox's nc do not say why they fail, and its timeout has no code of its own.
        _ if said.is_empty() || said == "Terminated" => return None,
        _ if said.contains("refused") => Reach::Refused,
        _ if said.contains("timed out") => Reach::Silent,
        _ => Reach::Failed(said.rsplit(": ").next().unwrap_or(said).to_owned()),
    };
    Some(Dial { node: node.into(), port, reach })
}
