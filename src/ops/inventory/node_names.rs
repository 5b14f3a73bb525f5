//! Makes up the names of nodes. No node gets the name of another node's host: `zkctl stop zk2` must not stop the machine zk1 while
//! there is a machine zk2.

use std::net::IpAddr;

use super::destination::Destination;
use super::ensemble::Ensemble;
use super::parse::is_name;

/// A node that needs a name.
pub(crate) struct UnnamedNode {
    pub(crate) id: String,
    /// What its host is called, the best name first. Each may have a domain, and the user and port for ssh.
    pub(crate) hosts: Vec<String>,
}

impl UnnamedNode {
    fn host_names(&self) -> impl Iterator<Item = String> {
        self.hosts.iter().filter_map(|host| short_name(host))
    }
}

/// The first label of a host's name. `None` for an IP address.
fn short_name(host: &str) -> Option<String> {
    let host = Destination::of(host).host;
    let label = host.split('.').next().filter(|label| is_name(label) && host.parse::<IpAddr>().is_err());
    label.map(str::to_owned)
}

fn is_host_of_another(nodes: &[UnnamedNode], at: usize, name: &str) -> bool {
    let others = nodes.iter().enumerate().filter(|(other, _)| *other != at);
    others.flat_map(|(_, node)| node.host_names()).any(|host| host.eq_ignore_ascii_case(name))
}

/// The first of `zk`, `node`, `node-node` and so on that `is_free` accepts in front of ids.
fn free_prefix(is_free: impl Fn(&str) -> bool) -> String {
    let mut prefix = "zk".to_owned();
    while !is_free(&prefix) {
        prefix = if prefix == "zk" { "node".to_owned() } else { format!("{prefix}-node") };
    }
    prefix
}

/// Names each node like its host, or by its id if the host has no name of its own.
pub(crate) fn named_by_host(nodes: &[UnnamedNode]) -> Vec<String> {
    let of_host = |at: usize| {
        let name = short_name(nodes[at].hosts.first()?)?;
        (!is_host_of_another(nodes, at, &name)).then_some(name)
    };
    let by_id = |at: usize, prefix: &str| format!("{prefix}{}", nodes[at].id);
    let prefix = free_prefix(|prefix| {
        (0..nodes.len()).all(|at| of_host(at).is_some() || !is_host_of_another(nodes, at, &by_id(at, prefix)))
    });
    (0..nodes.len()).map(|at| of_host(at).unwrap_or_else(|| by_id(at, &prefix))).collect()
}

/// Names the nodes `zkID`, or like their hosts if one of these names is that of another node's host.
pub(super) fn named_by_id(nodes: &[UnnamedNode]) -> Vec<String> {
    let names: Vec<String> = nodes.iter().map(|node| format!("zk{}", node.id)).collect();
    let is_crossed = names.iter().enumerate().any(|(at, name)| is_host_of_another(nodes, at, name));
    if is_crossed { named_by_host(nodes) } else { names }
}

/// A name to propose for a further node of an ensemble.
pub(crate) fn name_for_new_node(ensemble: &Ensemble, id: i64) -> String {
    let hosts = ensemble.nodes.iter().flat_map(|node| [&node.host, &node.address]);
    let names = ensemble.nodes.iter().map(|node| node.name.clone());
    let taken: Vec<String> = hosts.filter_map(|host| short_name(host)).chain(names).collect();
    let is_free =
        |prefix: &str| taken.iter().all(|name| !name.eq_ignore_ascii_case(&format!("{prefix}{id}")));
    format!("{}{id}", free_prefix(is_free))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// Nodes with the ids from 1. A slash separates the names of one host.
    fn nodes(hosts: &str) -> Vec<UnnamedNode> {
        let node = |(host, id): (&str, u8)| UnnamedNode {
            id: id.to_string(),
            hosts: host.split('/').map(str::to_owned).collect(),
        };
        hosts.split(' ').zip(1..).map(node).collect()
    }

    #[test]
    fn no_node_is_named_like_the_host_of_another() {
        for (hosts, by_host, by_id) in [
            ("a b c", "a b c", "zk1 zk2 zk3"),
            ("zk1 zk2 zk3", "zk1 zk2 zk3", "zk1 zk2 zk3"),
            ("zk0 zk1 zk2", "zk0 zk1 zk2", "zk0 zk1 zk2"),
            ("me@ZK2.example:22 10.0.0.2 10.0.0.3", "ZK2 node2 node3", "ZK2 node2 node3"),
            (
                "same/zk0 same/zk1 same/node1",
                "node-node1 node-node2 node-node3",
                "node-node1 node-node2 node-node3",
            ),
            ("zk2/zk1 b/zk2 c/zk3", "zk1 b c", "zk1 b c"),
        ] {
            assert_eq!(named_by_host(&nodes(hosts)).join(" "), by_host, "{hosts}");
            assert_eq!(named_by_id(&nodes(hosts)).join(" "), by_id, "{hosts}");
        }
    }

    #[test]
    fn the_name_for_a_new_node_is_neither_a_node_s_nor_a_host_s() {
        let text = "cluster: c\nnodes: [{ name: zk2, id: 1, host: zk3.example }]\n";
        let ensemble = super::super::parse("f", text, Path::new("/")).unwrap().0;
        assert_eq!([2, 3, 4].map(|id| name_for_new_node(&ensemble, id)), ["node2", "node3", "zk4"]);
    }
}
