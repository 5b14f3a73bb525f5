//! Reads the facts that `survey.sh` prints on a host where no agent answers.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use crate::base::support::keyed_lines;
use crate::hosts::agent::earlier_wording::missing_user;
use crate::hosts::agent::protocol::{
    Answer, HostFacts, NodeFacts, NodeSpec, ProcessFacts, SCHEMA, TakenPort,
};
use crate::hosts::agent::{
    State, apache_process_facts, client_of_member, members_in, process_facts, socket_address, srvr_answer,
};
use crate::hosts::prelude::decoded;
use crate::inventory::jvm_settings;

pub(super) fn read(text: &str, nodes: &[NodeSpec]) -> HostFacts {
    let mut host = HostFacts { schema: SCHEMA, ..HostFacts::default() };
    let mut listening: Vec<(u16, Option<IpAddr>)> = Vec::new();
    let mut files = NodeReader::default();
    for (key, value) in keyed_lines(text) {
        match key {
            "arch" => host.arch = value.into(),
            "glibc" => host.glibc = value.strip_prefix("glibc ").map(str::to_owned),
            "uid" => host.uid = value.parse().unwrap_or(0),
            "systemd" => host.systemd = true,
            "listen" => listening.extend(socket_address(value)),
            "node" => {
                host.nodes.push(NodeFacts { name: value.into(), ..NodeFacts::default() });
                files = NodeReader::default();
            }
            _ => host.nodes.last_mut().into_iter().for_each(|node| files.read(node, key, value)),
        }
    }
    without_agent(&mut host.nodes, nodes, &listening);
    host
}

/// State for parsing the script's lines about one node.
#[derive(Default)]
struct NodeReader {
    /// The server's state file.
    state: Option<State>,
    /// The path and the text of its dynamic file.
    dynamic: Option<(String, String)>,
}

impl NodeReader {
    /// Reads one line about a node.
    fn read(&mut self, node: &mut NodeFacts, key: &str, value: &str) {
        match key {
            "zoo_cfg" => node.zoo_cfg = decoded(value),
            "unit" => node.unit = decoded(value),
            "node_file" => node.node_file = decoded(value),
            "cluster_file" => node.cluster_file = decoded(value),
            "my_id" => node.my_id = decoded(value),
            "release" => node.release = Some(value.into()),
            "previous" => node.previous = Some(value.into()),
            "installed" => node.releases.push(value.into()),
            "data" => node.has_data = true,
            "retired" => node.retired = true,
            "free" => {
                let free = value.parse::<u64>().ok().map(|kb| kb << 10);
                node.free_bytes = node.free_bytes.into_iter().chain(free).min();
            }
            "no_user" => node.set_finding(missing_user(value)),
            "unknown" => node.unknown = Some(format!("cannot tell whether a server runs: reading {value}")),
            "state" => {
                self.state = decoded(value).and_then(|text| serde_json::from_str::<State>(&text).ok());
                node.last_members = self.state.as_ref().map(|state| state.members.clone());
            }
            "stat" => {
                let stat = decoded(value).unwrap_or_default();
                node.process = self.state.as_ref().and_then(|state| process_facts(state, &stat));
            }
            "up" => node.process.iter_mut().for_each(|p| p.up_ms = value.parse().unwrap_or(0) * 1000),
            "dynamic" => {
                let (text, file) = value.split_once(' ').unwrap_or_default();
                self.dynamic = decoded(text).map(|text| (file.to_owned(), text));
                node.last_members = self.dynamic.as_ref().map(|(file, text)| members_in(file, text));
            }
            "apache" => {
                let found = self.dynamic.as_ref().map(|(file, text)| (file.as_str(), text.as_str()));
                let zoo_cfg = node.zoo_cfg.as_deref().unwrap_or_default();
                node.process = apache(value, zoo_cfg, found);
                if let Some(process) = &mut node.process {
                    let client = client_of_member(zoo_cfg, &process.members, node.my_id.as_deref());
                    process.client = client.map(|(client, _)| (client.address, client.port));
                }
            }
            "command" => {
                let line = decoded(value).unwrap_or_default();
                if let Some(process) = &mut node.process {
                    process.jvm_settings = jvm_settings::of_command(line.split('\0'));
                }
            }
            "session" if matches!(node.answer, Answer::Serving(_)) => node.session = Some(session(value)),
            "srvr" => node.answer = decoded(value).map_or(Answer::None, |text| srvr_answer(&text)),
            _ => {}
        }
    }
}

/// Adds the ports that other processes have taken, and drops the units of foreign servers.
fn without_agent(all: &mut [NodeFacts], nodes: &[NodeSpec], listening: &[(u16, Option<IpAddr>)]) {
    for facts in all {
        let Some(spec) = nodes.iter().find(|n| n.name == facts.name) else { continue };
        facts.unit = facts.unit.take().filter(|_| !spec.is_foreign());
        if facts.process.is_some() {
            continue;
        }
        let taken = listening.iter().filter(|(port, address)| spec.is_blocked_by(*port, *address));
        let taken: BTreeSet<u16> = taken.map(|(port, _)| *port).collect();
        facts.taken_ports = taken.into_iter().map(|port| TakenPort { port, by: None }).collect();
    }
}

/// Parses the script's `apache` line: pid, uptime, age of zoo.cfg, and unit.
fn apache(text: &str, zoo_cfg: &str, dynamic: Option<(&str, &str)>) -> Option<ProcessFacts> {
    let mut words = text.split(' ');
    let pid = words.next()?.parse().ok()?;
    let mut seconds = || Some(Duration::from_secs(words.next()?.parse().ok()?));
    let times = (pid, seconds()?, seconds()?);
    let unit = words.next().filter(|unit| !unit.is_empty()).map(str::to_owned);
    Some(apache_process_facts(times, unit, zoo_cfg, dynamic))
}

/// Parses the script's `session` line: the first 12 bytes of the response, then the milliseconds taken. A session timeout of 0
/// means that the session was refused.
fn session(text: &str) -> Result<u64, String> {
    let numbers: Vec<u64> = text.split_ascii_whitespace().filter_map(|word| word.parse().ok()).collect();
    match numbers[..] {
        [.., a, b, c, d, ms] if numbers.len() == 13 && a + b + c + d > 0 => Ok(ms),
        _ => Err("no session opened".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_facts_are_read() {
        let spec = NodeSpec {
            name: "a".into(),
            dir: "/d".into(),
            data: "/d/data".into(),
            txlog: "/d/txlog".into(),
            logs: "/d/logs".into(),
            peers: Some("10.0.0.1".into()),
            ports: [2181, 2182, 2183],
            ..NodeSpec::default()
        };
        let text = "arch x86_64\nglibc glibc 2.36\nuid 0\nsystemd yes\nnode a\nmy_id MwoK\nzoo_cfg YT0x\ndata yes\nfree 100\n\
            free 7\nlisten 00000000:0885\nlisten 0100007F:0886\nlisten 00000000:0016\n";
        let host = read(text, &[spec]);
        assert_eq!((host.arch.as_str(), host.systemd, host.glibc.as_deref()), ("x86_64", true, Some("2.36")));
        let node = &host.nodes[0];
        assert_eq!((node.my_id.as_deref(), node.zoo_cfg.as_deref()), (Some("3\n\n"), Some("a=1")));
        assert_eq!((node.has_data, node.free_bytes), (true, Some(7 << 10)));
        // Port 2182 is taken on the loopback address only, where this node does not listen.
        assert_eq!(node.taken_ports, [TakenPort { port: 2181, by: None }]);
    }
}
