//! `zkctl-cluster.json`: which cluster a node belongs to, and how its other nodes are reached.
//!
//! Each node has a copy beside its zoo.cfg. The id reveals a directory of another cluster. The node list lets zkctl stop a
//! member that the inventory no longer names.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::hosts::agent::protocol::NodeSpec;
use crate::inventory::{Become, Connection, Ensemble, Node, Service};
use zkctl_proto::ids::Sid;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ClusterFile {
    /// Random digits, chosen by the first deploy.
    pub id: String,
    pub name: String,
    /// By server id.
    pub nodes: BTreeMap<i64, Contact>,
    /// Keys of zoo.cfg whose values are secret, though their names do not say so.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub secrets: BTreeSet<String>,
}

/// How a node is reached, without paths on the operator's machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Contact {
    pub host: String,
    pub user: Option<String>,
    pub port: Option<u16>,
    pub jump: Vec<String>,
    pub sudo: bool,
    pub spec: NodeSpec,
}

impl ClusterFile {
    /// `leaving` are servers that the inventory does not name any more and that are not stopped yet.
    pub(crate) fn of<'a>(
        id: &str,
        ensemble: &'a Ensemble,
        leaving: impl Iterator<Item = &'a Node>,
    ) -> ClusterFile {
        let nodes = ensemble.nodes.iter().chain(leaving);
        let nodes = nodes.map(|node| (node.sid.0, Contact::of(ensemble, node))).collect();
        ClusterFile { id: id.to_owned(), name: ensemble.name.clone(), nodes, secrets: BTreeSet::new() }
    }

    pub(crate) fn read(text: &str) -> Option<ClusterFile> {
        serde_json::from_str(text).ok()
    }

    pub(crate) fn to_text(&self) -> String {
        // Serializing strings, numbers and lists cannot fail.
        serde_json::to_string_pretty(self).map(|text| text + "\n").unwrap_or_default()
    }

    /// The id of the node with this name.
    pub(crate) fn id_of(&self, name: &str) -> Option<Sid> {
        self.nodes.iter().find(|(_, contact)| contact.spec.name == name).map(|(id, _)| Sid(*id))
    }

    /// Reconstructs a node that the inventory does not name. The ssh key and configuration files are the inventory's.
    pub(crate) fn node(&self, sid: Sid, ensemble: &Ensemble) -> Option<Node> {
        self.nodes.get(&sid.0)?.node(sid, ensemble)
    }
}

impl Contact {
    pub(crate) fn of(ensemble: &Ensemble, node: &Node) -> Contact {
        Contact {
            host: node.host.clone(),
            user: node.ssh.user.clone(),
            port: node.ssh.port,
            jump: node.ssh.jump.clone(),
            sudo: node.ssh.become_root == Become::Sudo,
            spec: NodeSpec { user: node.named_user().cloned(), ..NodeSpec::of(ensemble, node) },
        }
    }

    pub(crate) fn node(&self, sid: Sid, ensemble: &Ensemble) -> Option<Node> {
        let spec = &self.spec;
        let like = ensemble.nodes.first()?.clone();
        let mut ssh = like.ssh.clone();
        (ssh.user, ssh.port, ssh.jump) = (self.user.clone(), self.port, self.jump.clone());
        ssh.become_root = if self.sudo { Become::Sudo } else { Become::No };
        let [client_port, quorum_port, election_port] = spec.ports;
        // Commands are taken from the inventory only: one host's file must not decide what runs as root on another.
        let has_commands = spec.commands().is_some();
        let apache = if has_commands { like.service.apache.clone() } else { spec.apache.clone() };
        let has_default_user = ensemble.connection == Connection::Ssh
            && spec.user.is_none()
            && spec.zoo_cfg.is_none()
            && !spec.user_unit;
        let user = like.named_user().filter(|_| !has_default_user).cloned();
        let node = Node {
            name: spec.name.clone(),
            sid,
            engine: spec.engine,
            host: self.host.clone(),
            address: self.host.clone(),
            bind: spec.bind.clone(),
            client_port,
            quorum_port,
            election_port,
            paths: spec.paths(),
            ssh,
            service: Service { apache, user, has_default_user, ..like.service },
            ..like
        };
        Some(node.with_account())
    }
}

/// A random id for a new cluster.
pub fn new_id() -> String {
    let id = getrandom::u64().unwrap_or_else(|_| {
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
        now.as_nanos() as u64 ^ u64::from(std::process::id()).rotate_left(40)
    });
    format!("{id:016x}")
}
