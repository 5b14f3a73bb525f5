//! The files of a node that exist, and whose text its host could not send. `storage.sh` says which files exist, because
//! `NodeFacts` has `None` for an absent file and for an unreadable one.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::protocol::NodeFacts;
use crate::base::support::keyed_lines;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum NodeFile {
    Cluster,
    Node,
    ZooCfg,
    MyId,
}

/// Why each of the files could not be read.
pub(crate) type UnreadableFiles = BTreeMap<NodeFile, String>;

impl NodeFile {
    pub(crate) fn text_in(self, facts: &NodeFacts) -> Option<&str> {
        match self {
            NodeFile::Cluster => facts.cluster_file.as_deref(),
            NodeFile::Node => facts.node_file.as_deref(),
            NodeFile::ZooCfg => facts.zoo_cfg.as_deref(),
            NodeFile::MyId => facts.my_id.as_deref(),
        }
    }
}

/// Compares the script's lines about one node with the texts in its facts.
pub(crate) fn unreadable_files(output: &str, facts: &NodeFacts) -> UnreadableFiles {
    let of_line = |(_, line): (&str, &str)| {
        let (name, state) = line.strip_prefix(&facts.name)?.strip_prefix(' ')?.split_once(' ')?;
        let file = match name {
            "cluster" => NodeFile::Cluster,
            "node" => NodeFile::Node,
            "zoo_cfg" => NodeFile::ZooCfg,
            "my_id" => NodeFile::MyId,
            _ => return None,
        };
        let why = match state {
            "denied" => "permission denied",
            _ if file.text_in(facts).is_none() => "it is no text file, or reading it has failed",
            _ => return None,
        };
        Some((file, why.to_owned()))
    };
    keyed_lines(output).filter(|(key, _)| *key == "node_has").filter_map(of_line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_exists_is_unreadable_without_its_text_or_the_permission() {
        let output = "node_has a cluster denied\nnode_has a node present\nnode_has a my_id present\nnode_has ab zoo_cfg denied\n";
        // Without an agent, a file that may not be read is sent as empty.
        let (cluster_file, my_id) = (Some(String::new()), Some("1".into()));
        let facts = NodeFacts { name: "a".into(), cluster_file, my_id, ..NodeFacts::default() };
        let found = unreadable_files(output, &facts);
        assert_eq!(Vec::from_iter(found.keys().copied()), [NodeFile::Cluster, NodeFile::Node]);
        assert_eq!(found[&NodeFile::Cluster], "permission denied");
    }
}
