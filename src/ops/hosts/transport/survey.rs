//! Gathers one host's facts. If the host has an agent of the current schema, a short script checks that file and runs it. Otherwise a
//! second command sends the long `survey.sh`, which asks another agent or finds out what must be known before the first change.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::plain_facts;
use super::ssh::Remote;
use super::upload::Program;
use crate::hosts::agent::protocol::{HostFacts, NodeSpec, ProbeRequest, Request, Response, SCHEMA};
use crate::hosts::agent::{read_probe, script_facts};
use crate::hosts::command::{Command, Input, PROTECTED_PATHS, TIMED_OUT, without_comments};
use crate::hosts::prelude::decoded;
use crate::inventory::jvm_settings;

/// Time for the script itself, beside its queries. It starts dozens of processes, which takes seconds on a busy host.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(12);

const FIND_AGENTS: &str = include_str!("agents.sh");

/// Asks one host about its nodes.
pub(super) async fn gather(remote: &Remote, request: &ProbeRequest) -> Result<HostFacts, String> {
    let own = Program::own().map_err(|e| e.to_string())?;
    let dirs = Vec::from_iter(request.nodes.iter().map(|node| node.dir.as_str())).join("\n");
    let agents = [request.base(), own.release.clone(), dirs];
    if !remote.lacks_current_agent.load(Ordering::Relaxed)
        && let Some(host) = by_current_agent(remote, request, agents.clone()).await?
    {
        return Ok(host);
    }
    let host = by_script(remote, request, agents).await?;
    remote.lacks_current_agent.store(host.agent.is_none() || host.schema != SCHEMA, Ordering::Relaxed);
    Ok(host)
}

/// `None` if the host has no agent of the current schema. `agents` are the values of `for_each_agent`.
async fn by_current_agent(
    remote: &Remote,
    request: &ProbeRequest,
    agents: [String; 3],
) -> Result<Option<HostFacts>, String> {
    let script = without_comments(&[PROTECTED_PATHS, FIND_AGENTS, include_str!("survey_by_agent.sh")]);
    let json = serde_json::to_vec(&Request::Survey(request.clone())).map_err(|e| e.to_string())?;
    let output = run(remote, Command::script(&script, agents).input(Input::Bytes(json)), request).await?;
    let Some((agent, response)) = output.split_once('\n') else { return Ok(None) };
    let Ok(Response::Facts(host)) = serde_json::from_str(response) else { return Ok(None) };
    Ok(Some(HostFacts { agent: Some(agent.to_owned()), ..*host }))
}

async fn by_script(
    remote: &Remote,
    request: &ProbeRequest,
    agents: [String; 3],
) -> Result<HostFacts, String> {
    // The script looks for Java itself: the agent of an earlier release would run a Java that another user has named.
    let json =
        serde_json::to_vec(&ProbeRequest { java: None, ..request.clone() }).map_err(|e| e.to_string())?;
    let sessions = if request.session { "yes" } else { "no" };
    let values = [&agents[..], &[sessions.into()], &script_facts::values(request)].concat();
    let script = [&script_facts::FUNCTIONS[..], &[FIND_AGENTS, include_str!("survey.sh")]].concat();
    let command = Command::host_scripts(&[&without_comments(&script)], values).input(Input::Bytes(json));
    let output = run(remote, command, request).await?;
    let of_agent = output.strip_prefix("agent ").or_else(|| Some(output.split_once("\nagent ")?.1));
    let mut host = match of_agent.and_then(|rest| rest.split_once("\nfacts ")) {
        Some((agent, facts)) => HostFacts { agent: Some(agent.to_owned()), ..read_probe(facts)? },
        None => plain_facts::read(&output, &request.nodes),
    };
    script_facts::add(&mut host, &output, request);
    if host.schema < SCHEMA {
        read_jvm_settings(remote, &mut host, &request.nodes).await?;
    }
    Ok(host)
}

/// Runs a script that answers `request`, and returns its output.
async fn run(remote: &Remote, command: Command, request: &ProbeRequest) -> Result<String, String> {
    let limit = Duration::from_millis(request.timeout_ms) * 3 + SCRIPT_TIMEOUT;
    let output = remote.run(command.timeout(limit)).await?;
    if output.code == Some(TIMED_OUT) {
        let seconds = limit.as_secs();
        return Err(format!(
            "the host can be reached, but did not report its state within {seconds} s: it may be overloaded"
        ));
    }
    if !output.is_ok() {
        return Err(format!("asking for facts failed: {}", output.complaint()));
    }
    String::from_utf8(output.stdout).map_err(|_| "the facts are not text".into())
}

/// Reads the settings of the host's JVMs without the agent. The agent of an earlier release reports only some of them, and takes any
/// user's process for the server.
async fn read_jvm_settings(remote: &Remote, host: &mut HostFacts, nodes: &[NodeSpec]) -> Result<(), String> {
    for (facts, node) in host.nodes.iter_mut().zip(nodes) {
        let Some(process) = facts.process.as_mut().filter(|process| process.engine.profile().runs_on_jvm)
        else {
            continue;
        };
        let units = Vec::from_iter(node.system_units()).join(" ");
        let values =
            [process.pid.to_string(), node.user.clone().unwrap_or_default(), units, node.dir.clone()];
        let output = remote.run(Command::host_script(include_str!("jvm_settings.sh"), values)).await;
        let said = output.map_err(|e| e.to_string())?.into_text()?;
        let words = said.rsplit_once("command ").and_then(|(_, words)| decoded(words));
        process.jvm_settings = jvm_settings::of_command(words.unwrap_or_default().split('\0'));
        if said.contains("untrusted_user\n") {
            facts.process = None;
        }
    }
    Ok(())
}
