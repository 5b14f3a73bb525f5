//! Sends requests to the hosts' agents, whichever release they are.
//!
//! The agent that a host has is asked first. If there is none, or it does not understand the request, this release's is copied
//! there. That changes no node: servers run from their own directories.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::sync::OnceCell;

use super::binaries;
use super::client::Table;
use super::fleet::{Fleet, NoFacts};
use super::ssh::Target;
use super::upload::Program;
use crate::base::support::locked;
use crate::hosts::agent::earlier_wording::is_unknown_request;
use crate::hosts::agent::protocol::{HostFacts, NodeFacts, Request, Response};
use crate::hosts::agent::server_release::{not_known, without_control_socket};
use crate::inventory::{Ensemble, Node};

/// What is known of the hosts' agents.
#[derive(Default)]
pub(super) struct Agents {
    /// Each host's last facts, or why it has never given any.
    hosts: Mutex<BTreeMap<Target, Result<HostFacts, String>>>,
    /// The path of the agent that was copied for a request. The nodes of one host share the upload.
    copied: Table<Target, OnceCell<Result<String, String>>>,
}

impl Agents {
    /// Records the result of a survey, which may be about some of a host's nodes only.
    pub(super) fn note(&self, target: &Target, found: &Result<HostFacts, NoFacts>) {
        let mut hosts = locked(&self.hosts);
        let known = match (found, hosts.remove(target).and_then(Result::ok)) {
            (Ok(found), before) => {
                let is_other = |node: &NodeFacts| found.nodes.iter().all(|new| new.name != node.name);
                let mut host = found.clone();
                // The agent may lie below the base directory of a node that this survey was not about.
                if let Some(before) = before.filter(|before| before.nodes.iter().any(is_other)) {
                    host.agent = host.agent.or(before.agent);
                    host.nodes.extend(before.nodes.into_iter().filter(is_other));
                }
                Ok(host)
            }
            (Err(_), Some(before)) => Ok(before),
            (Err(why), None) => Err(why.clone().into_reason()),
        };
        hosts.insert(target.clone(), known);
    }

    /// Records an agent that was uploaded.
    pub(super) fn set(&self, target: Target, path: String) {
        let mut hosts = locked(&self.hosts);
        let host = hosts.remove(&target).and_then(Result::ok).unwrap_or_default();
        hosts.insert(target, Ok(HostFacts { agent: Some(path), ..host }));
    }

    fn host(&self, target: &Target) -> Result<HostFacts, String> {
        let hosts = locked(&self.hosts);
        hosts.get(target).cloned().unwrap_or_else(|| Err("its host has not reported what runs there".into()))
    }
}

impl Fleet {
    /// Sends a request to the agent on a node's host. If the node's server is too old for it, the error names the release that
    /// it needs.
    pub async fn ask(
        &self,
        ensemble: &Ensemble,
        node: &Node,
        request: &Request,
        within: Duration,
    ) -> Result<Response, String> {
        let target = Target::of(ensemble, node);
        let connected = self.host(&target).await?;
        let host = self.agents.host(&target)?;
        let facts = host.nodes.iter().find(|facts| facts.name == node.name).cloned().unwrap_or_default();
        if matches!(request, Request::Order { .. })
            && let Some(why) = without_control_socket(&facts)
        {
            return Err(why.to_string());
        }
        let first = match &host.agent {
            Some(agent) => Some(connected.ask(agent, request, within).await),
            None if facts.zoo_cfg.is_none() && facts.process.is_none() => {
                return Err("it is not deployed yet; run `zkctl deploy`".into());
            }
            None => None,
        };
        let response = match first {
            Some(answer) if !answer.as_ref().is_err_and(|why| is_unknown_request(why)) => answer?,
            _ => connected.ask(&self.bring_agent(ensemble, node).await?, request, within).await?,
        };
        match response {
            Response::Failed { message } => Err(not_known(&facts, &message).unwrap_or(message)),
            Response::Word(text) => not_known(&facts, &text).map_or(Ok(Response::Word(text)), Err),
            response => Ok(response),
        }
    }

    /// Copies this release's agent to a node's host, once. Returns its path there.
    pub(crate) async fn bring_agent(&self, ensemble: &Ensemble, node: &Node) -> Result<String, String> {
        let target = Target::of(ensemble, node);
        let copy = async {
            let own = Program::own().map_err(|e| e.to_string())?;
            let host = self.agents.host(&target).unwrap_or_default();
            let program = binaries::agent_for(ensemble, &own, &host).map_err(|unfit| unfit.to_string())?;
            if let Some(client) = self.transport.ssh_client() {
                client
                    .terminal
                    .note(&format!("copying zkctl to {}, to run the request there", target.name()));
            }
            let copied = self.upload(ensemble, node, &program).await;
            copied.map_err(|why| format!("zkctl could not be copied to its host: {why}"))?;
            Ok(program.path_below(&node.paths.base()))
        };
        self.agents.copied.get(target.clone()).get_or_init(|| copy).await.clone()
    }
}
