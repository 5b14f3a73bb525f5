//! A node's cluster file and node file, if they exist and cannot be used.

use super::NodeView;
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;

impl NodeView {
    /// Says which file on which host is unreadable or corrupt, and why.
    fn fault_of(&self, name: &str, fault: Option<String>) -> Option<String> {
        Some(format!("{}/{name} on {} {}", self.node.paths.conf(), self.node.host, fault?))
    }

    /// Why the cluster file does not show whose node this is, unless it is absent.
    pub(crate) fn cluster_file_fault(&self) -> Option<String> {
        self.fault_of("zkctl-cluster.json", self.decoded()?.cluster_file.fault())
    }

    /// What is wrong with the node's records. A deploy writes them anew.
    pub(crate) fn record_faults(&self) -> Vec<String> {
        let Some(decoded) = self.decoded() else { return Vec::new() };
        let of_history = || self.fault_of("zkctl-cluster.json", decoded.history.fault());
        let of_node_file = self.fault_of("zkctl-node.json", decoded.node_file.fault());
        self.cluster_file_fault().or_else(of_history).into_iter().chain(of_node_file).collect()
    }

    /// A warning for each fault, unless the node's judgement has a finding that must be resolved first.
    pub(crate) fn record_warnings(&self) -> Vec<Finding> {
        if !self.in_inventory || self.judgement.finding.is_some() {
            return Vec::new();
        }
        let fix = match self.facts.iter().all(|facts| facts.unreadable_files.is_empty()) {
            true => advice!("`{}` writes it anew", zkctl!("deploy")),
            false => advice!("let the ssh user read it, or run `{}` to write it anew", zkctl!("deploy")),
        };
        let warning = |what| Finding::warning(what, fix.clone());
        self.record_faults().into_iter().map(warning).collect()
    }
}
