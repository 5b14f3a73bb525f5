//! Findings between hosts: name resolution and blocked ports.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::conditions::Conditions;
use super::{Blocks, CheckedHost, Findings, HostReport, Reach};
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::facts::NodeView;
use crate::hosts::facts::own_line::is_reachable;
use crate::inventory::Node;

const SILENT: &str = "no answer";

/// Checks that each node's address resolves to that node's host on every host.
pub(super) fn names(out: &mut Findings<'_>, hosts: &[CheckedHost], views: &[NodeView]) {
    let ensemble = &out.goal.ensemble;
    if matches!(ensemble.nodes.as_slice(), [only] if is_standalone(only)) {
        return;
    }
    let alone = is_one_machine(hosts);
    for here in hosts {
        let Ok(report) = &here.report else { continue };
        for node in &ensemble.nodes {
            let number = node.address.parse::<IpAddr>().ok().map(|ip| vec![ip]);
            let Some(found) = number.as_ref().or(report.names.get(&node.name)) else { continue };
            let Some(home) = hosts.iter().find(|host| host.has(node)) else { continue };
            let (own, is_local) = (here.has(node), found.first().is_some_and(is_local));
            // An address translation leads to the server, whatever addresses its host has.
            let is_open = |dial: &super::Dial| dial.node == node.name && dial.reach == Reach::Open;
            if !is_local && report.dials.iter().any(is_open) {
                continue;
            }
            // A server with a line of its own does not use the address.
            if own && views.iter().any(|view| view.node.name == node.name && view.kept_own_line().is_some()) {
                continue;
            }
            let Some(finding) = wrong_name(node, found, home, own, alone) else { continue };
            let at = out.merge(&here.names(), finding);
            let link =
                |from: &Node| Blocks::Link { from: from.name.clone(), to: node.name.clone(), port: None };
            let blocks: Vec<Blocks> = match (own, is_local) {
                (true, true) => ensemble.nodes.iter().filter(|other| !here.has(other)).map(link).collect(),
                (true, false) if !node.listens_on_all() => vec![Blocks::Listen(node.name.clone())],
                (false, _) if is_local || found.is_empty() => here.nodes.iter().map(link).collect(),
                _ => Vec::new(),
            };
            out.blocked.extend(blocks.into_iter().map(|blocks| (at, blocks)));
        }
    }
}

/// Whether the only server of an ensemble opens no ports for peers.
fn is_standalone(node: &Node) -> bool {
    let setting = node.config.get("standaloneEnabled");
    setting.map_or(!node.engine.profile().reads_zkctl_settings, |value| value.eq_ignore_ascii_case("true"))
}

/// Whether all hosts are one machine, which ssh may reach by several names or as several users.
fn is_one_machine(hosts: &[CheckedHost]) -> bool {
    let is_same = |pair: &[CheckedHost]| match (&pair[0].report, &pair[1].report) {
        (Ok(one), Ok(other)) => one.addresses == other.addresses,
        _ => false,
    };
    hosts.windows(2).all(is_same)
}

/// Whether a connection to this address stays on its host.
fn is_local(ip: &IpAddr) -> bool {
    ip.is_loopback() || ip.is_unspecified()
}

/// The finding if a node's address resolves wrongly (to `found`) on some host. `own`: that host is the node's
/// own; `alone`: all nodes are on one machine.
fn wrong_name(node: &Node, found: &[IpAddr], home: &CheckedHost, own: bool, alone: bool) -> Option<Finding> {
    let (name, address) = (&node.name, &node.address);
    let is_number = address.parse::<IpAddr>().is_ok();
    // An IP address needs no resolution, so it is checked only on its own host.
    if is_number && !own {
        return None;
    }
    let addresses = home.report.as_ref().map(|report| report.addresses.as_slice()).unwrap_or_default();
    let theirs: Vec<String> =
        addresses.iter().filter(|ip| is_reachable(ip)).map(ToString::to_string).collect();
    let Some(first) = found.first() else {
        let fix = format!(
            "add `{address}` to /etc/hosts there or to DNS{}, or give {name} an `address` in the inventory",
            address_hint(&theirs)
        );
        return Some(Finding::error(
            format!("`{address}`, the address of {name}, cannot be resolved there"),
            fix,
        ));
    };
    // A server that listens on all addresses does not use its own name, and behind NAT its host does not own that address.
    let any = node.listens_on_all();
    if any && own && !is_number {
        return None;
    }
    let reaches = |ip: &IpAddr| {
        if is_local(ip) { alone } else { any || addresses.is_empty() || addresses.contains(ip) }
    };
    // A server listens on the first address, but its peers try all of them.
    if if own { reaches(first) } else { found.iter().any(reaches) } {
        return None;
    }
    if is_number {
        let what = format!("{address}, the address of {name}, is not an address of its host");
        let fix = format!(
            "correct `address` of {name} in the inventory{}; behind NAT, set `quorumListenOnAllIPs: true` in `config`",
            address_hint(&theirs)
        );
        return Some(Finding::error(what, fix));
    }
    let why = match (own, is_local(first)) {
        (true, true) => {
            "the server would listen only on its own host, where the other servers cannot reach it"
        }
        (true, false) => {
            "that IP address does not belong to the node's host, so the server cannot listen on it"
        }
        (false, true) => "that is the host itself",
        (false, false) => "its host does not have that address",
    };
    let what = format!("`{address}`, the address of {name}, resolves to {first} there: {why}");
    let fix = format!(
        "in /etc/hosts there or in DNS, map `{address}` to the IP address that other hosts use{}{}",
        address_hint(&theirs),
        if own { ", or set `quorumListenOnAllIPs: true` in `config`" } else { "" }
    );
    Some(Finding::error(what, fix))
}

fn address_hint(addresses: &[String]) -> String {
    if addresses.is_empty() { String::new() } else { format!(" (it has {})", addresses.join(", ")) }
}

/// Checks that every host can reach the quorum and election ports of the other hosts' nodes.
pub(super) fn ports(
    out: &mut Findings<'_>,
    hosts: &[CheckedHost],
    views: &[NodeView],
    conditions: &Conditions,
) {
    for home in hosts {
        // A host that could not be checked already has a finding.
        let Ok(there) = &home.report else { continue };
        for node in &home.nodes {
            let server = views.iter().find(|view| view.node.name == node.name && view.is_running());
            // Maps blocked ports and the reason to the nodes whose hosts observed it.
            let mut blocked: BTreeMap<(BTreeSet<u16>, String), Vec<String>> = BTreeMap::new();
            let mut has_old_address = false;
            for source in hosts.iter().filter(|host| !host.has(node)) {
                let Ok(report) = &source.report else { continue };
                let is_elsewhere = |port: u16| listens_elsewhere(node, port, report, conditions);
                let listens = |port: u16| {
                    server.is_some()
                        && there.listeners.iter().any(|it| it.port == port)
                        && !is_elsewhere(port)
                };
                for (why, ports) in unreachable(node, report, listens) {
                    blocked.entry((ports, why)).or_default().extend(source.names());
                }
                let mut refused =
                    report.dials.iter().filter(|it| it.node == node.name && it.reach == Reach::Refused);
                has_old_address |= refused.any(|dial| is_elsewhere(dial.port));
            }
            // If the inventory has changed the address, the plan already moves the server there.
            if has_old_address && server.is_some_and(has_inventory_address) {
                out.merge(std::slice::from_ref(&node.name), old_address(node));
            }
            for ((ports, why), from) in blocked {
                add(out, node, &ports, &why, &from, conditions.has(node, "firewalld"));
            }
        }
    }
}

/// Whether a port of the node is open only on other addresses than those to which the host of `report` has connected.
fn listens_elsewhere(node: &Node, port: u16, report: &HostReport, conditions: &Conditions) -> bool {
    let number = node.address.parse::<IpAddr>().ok().map(|ip| vec![ip]);
    let Some(dialled) = number.as_ref().or(report.names.get(&node.name)) else { return false };
    let bound = conditions.bound_addresses(node, port);
    !bound.is_empty() && bound.iter().all(|address| address.is_some_and(|ip| !dialled.contains(&ip)))
}

/// Whether the server's own member list has the address that the inventory gives its node.
fn has_inventory_address(view: &NodeView) -> bool {
    let list = view.members().unwrap_or_default();
    list.get(view.node.sid).is_some_and(|own| own.address().host == view.node.address)
}

/// The finding for a server that opened its ports when its name resolved to another IP address.
fn old_address(node: &Node) -> Finding {
    let what =
        format!("its server does not listen on the IP address that other hosts find for `{}`", node.address);
    let fix =
        advice!("when that name resolves correctly on its host, run `{}`", zkctl!("restart", node.name));
    Finding::warning(what, fix)
}

/// The node's ports that a host cannot reach, by reason. `listens` says whether the node's server would accept the connection.
fn unreachable(
    node: &Node,
    report: &HostReport,
    listens: impl Fn(u16) -> bool,
) -> BTreeMap<String, BTreeSet<u16>> {
    let mut out: BTreeMap<String, BTreeSet<u16>> = BTreeMap::new();
    // `names` already reports an address that does not resolve.
    if report.names.get(&node.name).is_some_and(Vec::is_empty) {
        return out;
    }
    for dial in report.dials.iter().filter(|dial| dial.node == node.name) {
        let why = match &dial.reach {
            Reach::Open => continue,
            Reach::Refused if listens(dial.port) => "refused, although its server listens",
            Reach::Refused => continue,
            Reach::Silent => SILENT,
            Reach::Failed(why) => why,
        };
        out.entry(why.to_owned()).or_default().insert(dial.port);
    }
    // A host limits the rate of its ICMP messages, so one firewall may reject a port and be silent on the next.
    if out.len() > 1
        && let Some(silent) = out.remove(SILENT)
        && let Some(ports) = out.values_mut().next()
    {
        ports.extend(silent);
    }
    out
}

fn add(
    out: &mut Findings<'_>,
    node: &Node,
    ports: &BTreeSet<u16>,
    why: &str,
    from: &[String],
    has_firewalld: bool,
) {
    let numbers: Vec<String> = ports.iter().map(u16::to_string).collect();
    let word = if ports.len() == 1 { "port" } else { "ports" };
    let (numbers, sources) = (numbers.join(" and "), from.join(", "));
    let what = format!("{word} {numbers} cannot be reached from {sources}: {why}");
    let hosts: Vec<&str> =
        from.iter().filter_map(|name| out.goal.ensemble.node(name)).map(|node| node.host.as_str()).collect();
    let mut fix = format!(
        "allow TCP connections from {} to {word} {numbers} in this host's firewall, and in any firewall between the hosts",
        hosts.join(", ")
    );
    if has_firewalld {
        let flags: String = ports.iter().map(|port| format!(" --add-port={port}/tcp")).collect();
        let client = node.client_port;
        fix += &format!(
            ". It runs firewalld: `firewall-cmd --permanent{flags} && firewall-cmd --reload` opens the default zone; clients \
             need port {client} too"
        );
    }
    let finding = Finding { from: from.to_vec(), ..Finding::error(what, fix) };
    let at = out.merge(std::slice::from_ref(&node.name), finding);
    for (from, port) in from.iter().flat_map(|from| ports.iter().map(move |port| (from, *port))) {
        out.blocked.push((at, Blocks::Link { from: from.clone(), to: node.name.clone(), port: Some(port) }));
    }
}
