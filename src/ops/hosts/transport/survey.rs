//! Gathers one host's facts with a single command. A compatible agent answers if there is one. Otherwise a plain sh script
//! reports what must be known before the first change.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use super::command::{Command, TIMED_OUT, without_comments};
use super::prelude::decoded;
use super::ssh::Remote;
use super::upload::Program;
use crate::base::support::keyed_lines;
use crate::hosts::agent::earlier_wording::{is_closed_connection, missing_user};
use crate::hosts::agent::protocol::{
    Answer, HostFacts, NO_ANSWER, NodeFacts, NodeSpec, ProbeRequest, ProcessFacts, SCHEMA, TakenPort,
};
use crate::hosts::agent::{ExtraFacts, OldUnit, Sibling, Storage, Stranger, unreadable_files};
use crate::hosts::agent::{
    JAVA_FUNCTIONS, Java, State, UNIT_FUNCTIONS, apache_process_facts, client_of_member, members_in,
    process_facts, socket_address, srvr_answer,
};
use crate::inventory::{ApacheStart, jvm_settings};

/// Time for the script itself, beside its queries. It starts dozens of processes, which takes seconds on a busy host.
const SCRIPT_TIME: Duration = Duration::from_secs(12);

/// Asks one host about its nodes.
pub(super) async fn gather(remote: &Remote, base: &str, request: &ProbeRequest) -> Result<HostFacts, String> {
    // The script looks for Java itself.
    let json =
        serde_json::to_string(&ProbeRequest { java: None, ..request.clone() }).map_err(|e| e.to_string())?;
    let own = Program::own().map_err(|e| e.to_string())?;
    let sessions = if request.session { "yes" } else { "no" };
    let java = request.java.clone().unwrap_or_else(|| "no".into());
    let mut values =
        vec![base.to_owned(), json, own.release.clone(), request.names.join(" "), sessions.to_owned(), java];
    let old_unit = |node: &NodeSpec| (!node.is_foreign()).then_some(node.apache.as_ref()?.unit()?.to_owned());
    values.push(request.nodes.iter().filter_map(old_unit).collect::<Vec<_>>().join(" "));
    for node in &request.nodes {
        let user = node.user.clone().unwrap_or_default();
        values.extend([
            node.name.clone(),
            node.dir.clone(),
            node.data.clone(),
            node.txlog.clone(),
            user,
            node.unit.clone(),
            node.zoo_cfg.clone().unwrap_or_default(),
            node.bind.clone().unwrap_or_else(|| "127.0.0.1".into()),
            node.ports[0].to_string(),
        ]);
    }
    let within = Duration::from_millis(request.timeout_ms);
    let limit = within * 3 + SCRIPT_TIME;
    let scripts = [
        JAVA_FUNCTIONS,
        UNIT_FUNCTIONS,
        include_str!("storage.sh"),
        include_str!("siblings.sh"),
        include_str!("survey.sh"),
    ];
    let command = Command::host_scripts(&[&without_comments(&scripts)], values).timeout(limit);
    let output = remote.run(command).await.map_err(|e| e.to_string())?;
    if output.code == Some(TIMED_OUT) {
        let seconds = limit.as_secs();
        return Err(format!(
            "the host can be reached, but did not report its state within {seconds} s: it may be overloaded"
        ));
    }
    if !output.is_ok() {
        return Err(format!("asking for facts failed: {}", output.complaint()));
    }
    let text = String::from_utf8(output.stdout).map_err(|_| "the facts are not text")?;
    let mut host = read(&text, &request.nodes)?;
    for facts in &mut host.nodes {
        let unit = request.nodes.iter().find(|node| node.name == facts.name).and_then(old_unit);
        let old_unit = unit.and_then(|unit| state_of_old_unit(&text, &unit));
        let storage = Storage::read(&text, &facts.name);
        let stranger = Stranger::read(&text, &facts.name);
        let siblings = Sibling::read(&text, &facts.name);
        let unreadable_files = unreadable_files(&text, facts);
        if stranger.is_some() {
            *facts = NodeFacts { name: facts.name.clone(), ..NodeFacts::default() };
        }
        match ExtraFacts::take_from(facts) {
            Ok(extra) => ExtraFacts { old_unit, storage, stranger, siblings, unreadable_files, ..extra }
                .encode_into(facts),
            Err(why) => facts.unknown = Some(why),
        }
    }
    if host.schema < SCHEMA {
        read_jvm_settings(remote, &mut host, &request.nodes).await?;
    }
    Ok(host)
}

fn state_of_old_unit(text: &str, unit: &str) -> Option<OldUnit> {
    let mut lines = keyed_lines(text).filter(|(key, _)| *key == "old_unit");
    let state = lines.find_map(|(_, rest)| rest.strip_prefix(unit)?.strip_prefix(' '))?;
    Some(if state == "enabled" { OldUnit::Enabled } else { OldUnit::Required })
}

/// Reads the settings of the host's JVMs without the agent. One of an earlier release reports only some of them, and takes any
/// user's process for the server.
async fn read_jvm_settings(remote: &Remote, host: &mut HostFacts, nodes: &[NodeSpec]) -> Result<(), String> {
    for (facts, node) in host.nodes.iter_mut().zip(nodes) {
        let Some(process) = facts.process.as_mut().filter(|process| process.engine.profile().runs_on_jvm)
        else {
            continue;
        };
        let units =
            format!("{} {}", node.unit, node.apache.as_ref().and_then(ApacheStart::unit).unwrap_or_default());
        let values =
            [process.pid.to_string(), node.user.clone().unwrap_or_default(), units, node.dir.clone()];
        let output = remote.run(Command::host_script(include_str!("jvm_settings.sh"), values)).await;
        let said = output.map_err(|e| e.to_string())?.into_text()?;
        let words = said.rsplit_once("command ").and_then(|(_, words)| decoded(words));
        process.jvm_settings = jvm_settings::of_command(words.unwrap_or_default().split('\0'));
        if said.contains("stranger\n") {
            facts.process = None;
        }
    }
    Ok(())
}

fn read(text: &str, nodes: &[NodeSpec]) -> Result<HostFacts, String> {
    // Skip the output of login scripts.
    let agent = text.strip_prefix("agent ").or_else(|| Some(text.split_once("\nagent ")?.1));
    if let Some(rest) = agent
        && let Some((agent, facts)) = rest.split_once("\nfacts ")
    {
        let mut facts: HostFacts = serde_json::from_str(facts)
            .map_err(|e| format!("the host's status report cannot be parsed: {e}"))?;
        for node in &mut facts.nodes {
            if matches!(&node.answer, Answer::Silent(why) if is_closed_connection(why)) {
                node.answer = Answer::Silent(NO_ANSWER.into());
            }
        }
        let java = keyed_lines(text).find(|(key, _)| *key == "java").and_then(|(_, java)| Java::parse(java));
        return Ok(HostFacts { agent: Some(agent.to_owned()), java, ..facts });
    }
    Ok(read_plain(text, nodes))
}

/// Reads what the script prints where no agent answers.
fn read_plain(text: &str, nodes: &[NodeSpec]) -> HostFacts {
    let mut host = HostFacts { schema: SCHEMA, ..HostFacts::default() };
    let mut listening: Vec<(u16, Option<IpAddr>)> = Vec::new();
    let mut files = NodeReader::default();
    for (key, value) in keyed_lines(text) {
        match key {
            "arch" => host.arch = value.into(),
            "glibc" => host.glibc = value.strip_prefix("glibc ").map(str::to_owned),
            "uid" => host.uid = value.parse().unwrap_or(0),
            "systemd" => host.systemd = true,
            "java" => host.java = Java::parse(value),
            "unknown_name" => host.unknown_names.push(value.into()),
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

    /// Until the next deploy, an agent answers that does not know the newest facts.
    #[test]
    fn facts_of_an_earlier_agent_are_read() {
        let host = HostFacts { nodes: vec![NodeFacts::default()], ..HostFacts::default() };
        let mut facts = serde_json::to_value(&host).unwrap();
        for new in ["digest_mismatches", "learners", "plain_clients"] {
            assert!(facts["nodes"][0].as_object_mut().unwrap().remove(new).is_some(), "{new}");
        }
        assert_eq!(read(&format!("agent /a\nfacts {facts}"), &[]).unwrap().nodes, host.nodes);
    }

    #[test]
    fn a_reset_connection_is_no_sign_of_a_hung_server() {
        let timed_out = "no answer within 1500 ms";
        for (said, meant) in [("Connection reset by peer (os error 104)", NO_ANSWER), (timed_out, timed_out)]
        {
            let node = NodeFacts { answer: Answer::Silent(said.into()), ..NodeFacts::default() };
            let facts =
                serde_json::to_value(HostFacts { nodes: vec![node], ..HostFacts::default() }).unwrap();
            let host = read(&format!("agent /a\nfacts {facts}"), &[]).unwrap();
            assert_eq!(host.nodes[0].answer, Answer::Silent(meant.into()));
        }
    }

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
        let host = read(text, &[spec]).unwrap();
        assert_eq!((host.arch.as_str(), host.systemd, host.glibc.as_deref()), ("x86_64", true, Some("2.36")));
        let node = &host.nodes[0];
        assert_eq!((node.my_id.as_deref(), node.zoo_cfg.as_deref()), (Some("3\n\n"), Some("a=1")));
        assert_eq!((node.has_data, node.free_bytes), (true, Some(7 << 10)));
        // Port 2182 is taken on the loopback address only, where this node does not listen.
        assert_eq!(node.taken_ports, [TakenPort { port: 2181, by: None }]);
    }
}
