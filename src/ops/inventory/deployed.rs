//! Records the nodes that a cluster was deployed to, so that a later deploy cannot start an empty ensemble by mistake.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::Node;
use super::ensemble::Ensemble;
use super::locate::state_dir;
use crate::base::advice::{advice, zkctl};
use crate::base::claim::Claim;
use crate::base::durable;
use crate::base::finding::Finding;
use crate::base::support::names_in;
use zkctl_proto::ids::Sid;

fn file(directory: &Path, cluster: &str) -> PathBuf {
    state_dir(directory).join(format!("nodes-of-{cluster}"))
}

fn line(node: &Node) -> String {
    format!("{} {} on {}\n", node.sid, node.name, node.host)
}

/// A line of the record.
struct DeployedNode {
    sid: Sid,
    name: String,
    host: String,
}

impl DeployedNode {
    fn parse(line: &str) -> Option<DeployedNode> {
        let (sid, rest) = line.split_once(' ')?;
        let (name, host) = rest.split_once(" on ")?;
        Some(DeployedNode { sid: Sid(sid.parse().ok()?), name: name.into(), host: host.into() })
    }

    /// The ensemble's node with the same id and host.
    fn kept_in<'a>(&self, ensemble: &'a Ensemble) -> Option<&'a Node> {
        ensemble.nodes.iter().find(|node| node.sid == self.sid && node.host == self.host)
    }
}

/// The nodes that the cluster was last deployed to; none if the project has not deployed it.
fn deployed_nodes(directory: &Path, cluster: &str) -> Vec<DeployedNode> {
    let record = fs::read_to_string(file(directory, cluster)).unwrap_or_default();
    record.lines().filter_map(DeployedNode::parse).collect()
}

/// The host to which the project last deployed a node.
pub(crate) fn deployed_host(directory: &Path, cluster: &str, node: &Node) -> Option<String> {
    let is_it = |old: &DeployedNode| old.sid == node.sid && old.name == node.name;
    deployed_nodes(directory, cluster).into_iter().find(is_it).map(|old| old.host)
}

/// The hosts to which the project last deployed the cluster.
pub(crate) fn deployed_hosts(directory: &Path, cluster: &str) -> Vec<String> {
    let mut hosts: Vec<String> = deployed_nodes(directory, cluster).into_iter().map(|old| old.host).collect();
    hosts.dedup();
    hosts
}

/// Whether the project last deployed the cluster with a node that this inventory lacks.
pub(crate) fn has_other_deployed_nodes(directory: &Path, ensemble: &Ensemble) -> bool {
    deployed_nodes(directory, &ensemble.name).iter().any(|old| old.kept_in(ensemble).is_none())
}

/// Whether the project has never deployed this cluster, but has deployed one of its nodes under another cluster's name.
pub(crate) fn may_be_renamed_copy(directory: &Path, ensemble: &Ensemble) -> bool {
    if was_deployed(directory, &ensemble.name, None) {
        return false;
    }
    let names = names_in(state_dir(directory)).unwrap_or_default();
    let clusters = names.iter().filter_map(|name| name.strip_prefix("nodes-of-"));
    let mut deployed = clusters.flat_map(|cluster| deployed_nodes(directory, cluster));
    deployed.any(|old| old.kept_in(ensemble).is_some_and(|node| node.name == old.name))
}

/// Records the nodes of a cluster, one per line: id, name and host.
pub(crate) fn remember_nodes(directory: &Path, ensemble: &Ensemble) -> io::Result<()> {
    durable::rewrite(&file(directory, &ensemble.name), ensemble.nodes.iter().map(line).collect::<String>())
}

/// Whether the project of `directory` has deployed this cluster, and with a node of this name if one is given.
pub(crate) fn was_deployed(directory: &Path, cluster: &str, node: Option<&str>) -> bool {
    deployed_nodes(directory, cluster).iter().any(|old| node.is_none_or(|name| name == old.name))
}

/// The reason to refuse a new, empty ensemble if this cluster was deployed before; `None` if it was not.
pub(crate) fn earlier_deploy(directory: &Path, ensemble: &Ensemble) -> Option<Finding> {
    let deployed = deployed_nodes(directory, &ensemble.name);
    if deployed.is_empty() {
        return None;
    }
    let (why, fix) = if deployed.iter().any(|old| old.kept_in(ensemble).is_some()) {
        let why = "no node has any data now, so an empty ensemble would be created. The \
         disks with the data may not be mounted";
        (
            Claim::NoData.worded(why),
            advice!("if the data is permanently lost, run `{}` first", zkctl!("destroy")),
        )
    } else {
        let file = file(directory, &ensemble.name).display().to_string();
        let fix = advice!(
            "`{}` moves the data to the new nodes; if the old ensemble no longer exists, remove {file}",
            zkctl!("move", "NEW.yaml", "--from", "OLD.yaml")
        );
        ("the inventory lists none of these nodes, so a second, empty ensemble would be created", fix)
    };
    let nodes: Vec<String> = deployed.iter().map(|old| format!("{} on {}", old.name, old.host)).collect();
    let what = format!("cluster `{}` was deployed to {}, and {why}", ensemble.name, nodes.join(", "));
    Some(Finding::error(what, fix))
}

/// The warning of `check` for an inventory that can be the target of a `move`: it has only new node ids for a deployed cluster.
pub(crate) fn move_target(directory: &Path, ensemble: &Ensemble) -> Option<Finding> {
    let deployed = deployed_nodes(directory, &ensemble.name);
    let is_new = |node: &Node| deployed.iter().all(|old| old.sid != node.sid);
    if deployed.is_empty() || !ensemble.nodes.iter().all(is_new) {
        return None;
    }
    Some(Finding::warning(
        format!(
            "cluster `{}` is deployed on other nodes, so `deploy` would refuse this inventory",
            ensemble.name
        ),
        advice!(
            "move the ensemble to the new nodes with `{}`",
            zkctl!("move", "NEW.yaml", "--from", "OLD.yaml")
        ),
    ))
}

/// Deletes the record after the cluster was destroyed.
pub(crate) fn forget_nodes(directory: &Path, cluster: &str) {
    let _ = fs::remove_file(file(directory, cluster));
}
