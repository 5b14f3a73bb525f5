//! What servers answer to this machine on their client ports. A server may serve on a host that ssh does not reach.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::task::JoinSet;

use super::{ANSWER, NodeView};
use crate::hosts::agent::Srvr;
use crate::hosts::agent::protocol::Answer;
use crate::hosts::transport::Transport;
use crate::inventory::Node;

/// The answers of the nodes that serve, by name.
pub(crate) struct ClientPorts(BTreeMap<String, Srvr>);

impl ClientPorts {
    pub(crate) async fn ask(transport: &Arc<dyn Transport>, nodes: Vec<Node>) -> ClientPorts {
        let mut tasks = JoinSet::new();
        for node in nodes {
            let transport = Arc::clone(transport);
            tasks.spawn(async move {
                match transport.ask_server(&node.address, node.client_port, ANSWER).await {
                    Answer::Serving(srvr) => Some((node.name, srvr)),
                    _ => None,
                }
            });
        }
        ClientPorts(tasks.join_all().await.into_iter().flatten().collect())
    }

    /// Adds the answers to the facts about the nodes that ssh has not reached.
    pub(crate) fn add_to(mut self, views: &mut [NodeView]) {
        for view in views {
            if let Err(unreachable) = &mut view.facts {
                unreachable.srvr = self.0.remove(&view.node.name);
            }
        }
    }
}
