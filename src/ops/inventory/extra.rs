//! Inventory settings that are kept beside the `Ensemble`.

use super::limits::NODES_MAX;
use super::walk::At;

/// A node's settings that `Node` has no field for. Each is inherited from the top level, unless the node has its own.
#[derive(Clone, Debug, Default)]
pub(crate) struct ExtraSettings {
    /// `service.create_user`: whether `deploy` may create `service.user`.
    pub(crate) creates_user: bool,
}

impl ExtraSettings {
    /// The settings of each node, in the inventory's order.
    pub(super) fn of_nodes(top: &At<'_>) -> Vec<ExtraSettings> {
        let shared = ExtraSettings::default().read(top);
        let nodes = top.get("nodes").map(|list| list.items()).unwrap_or_default();
        nodes.iter().take(NODES_MAX).map(|node| shared.read(node)).collect()
    }

    /// The settings of the top level or of a node, which inherits these.
    fn read(&self, at: &At<'_>) -> ExtraSettings {
        let switch = |section, key| at.get(section)?.word_of(key, &[("true", true), ("false", false)]);
        ExtraSettings { creates_user: switch("service", "create_user").unwrap_or(self.creates_user) }
    }
}
