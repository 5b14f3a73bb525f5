//! What servers answer to this machine on their client ports. A server may serve on a host that ssh does not reach.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use super::{ANSWER_TIMEOUT, NodeView};
use crate::hosts::agent::protocol::Answer;
use crate::hosts::agent::{Mode, Srvr};
use crate::hosts::transport::{Fleet, Transport};
use crate::inventory::Node;

/// The answers of the nodes that serve, by name.
pub(crate) struct ClientPorts(BTreeMap<String, Srvr>);

/// The nodes whose client ports say that they serve, with their answers.
async fn serving(transport: &Arc<dyn Transport>, nodes: &[Node], within: Duration) -> Vec<(Node, Srvr)> {
    let mut tasks = JoinSet::new();
    for node in nodes.iter().cloned() {
        let transport = Arc::clone(transport);
        tasks.spawn(async move {
            match transport.ask_server(&node.address, node.client_port, within).await {
                Answer::Serving(srvr) => Some((node, srvr)),
                _ => None,
            }
        });
    }
    tasks.join_all().await.into_iter().flatten().collect()
}

impl ClientPorts {
    pub(crate) async fn ask(transport: &Arc<dyn Transport>, nodes: Vec<Node>) -> ClientPorts {
        let serving = serving(transport, &nodes, ANSWER_TIMEOUT).await;
        ClientPorts(serving.into_iter().map(|(node, srvr)| (node.name, srvr)).collect())
    }

    /// The nodes whose client ports say that they lead.
    pub(crate) async fn leaders(fleet: &Fleet, nodes: &[Node], within: Duration) -> Vec<Node> {
        let serving = serving(fleet.transport(), nodes, within).await.into_iter();
        let leading = serving.filter(|(_, srvr)| matches!(srvr.mode, Mode::Leader | Mode::Standalone));
        leading.map(|(node, _)| node).collect()
    }

    /// Adds the answers to the facts about the nodes that ssh has not reached.
    pub(crate) fn add_to(mut self, views: &mut [NodeView]) {
        for view in views {
            // Another server may answer in the place of a node that was found elsewhere.
            if let Err(unreachable) = &mut view.facts
                && view.whereabouts.claims.is_empty()
            {
                unreachable.srvr = self.0.remove(&view.node.name);
            }
        }
    }
}
