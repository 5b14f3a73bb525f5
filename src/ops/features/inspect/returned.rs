//! Looks for servers that were declared lost, and have come back as an ensemble of their own.

use std::sync::Arc;

use crate::base::finding::Finding;
use crate::base::support::keyed_lines;
use crate::hosts::facts::member_history::{LostServer, MemberHistory};
use crate::hosts::facts::{self, ANSWER, NodeView};
use crate::hosts::transport::{Command, FactsTimeout, Fleet, Output};
use crate::inventory::Ensemble;
use zkctl_proto::ids::Sid;

/// A member's host tries the quorum ports of the lost servers, which only a leader listens on. ssh tries only a host that answers
/// there, so a host that stays away costs a fraction of a second.
pub(crate) async fn second_ensemble(
    fleet: &Arc<Fleet>,
    ensemble: &Ensemble,
    views: &[NodeView],
) -> Option<Finding> {
    let lost = MemberHistory::of(&ensemble.name, views).lost;
    let witness = views.iter().find(|view| view.facts.is_ok() && !lost.is_empty())?;
    let values = lost.iter().flat_map(|server| [server.address.clone(), quorum_port(server)]);
    let command = Command::host_script(include_str!("returned.sh"), values);
    let output = fleet.run(ensemble, &witness.node, command).await.and_then(Output::into_text).ok()?;
    let id = facts::cluster_id(&ensemble.name, views);
    for server in &lost {
        let place = format!("{} {}", server.address, quorum_port(server));
        if keyed_lines(&output).any(|line| line == ("open", &place))
            && !is_another_service(fleet, ensemble, server, &id).await
        {
            let (name, host) = (&server.contact.spec.name, &server.contact.host);
            let what = format!(
                "{name} on {host} was declared lost, and has come back: it leads a second ensemble, which takes the writes of \
                 clients that know its address"
            );
            let fix = format!(
                "stop the servers on the hosts that were lost, and keep them from starting again ({} on {host})",
                server.contact.spec.unit
            );
            return Some(Finding::error(what, fix));
        }
    }
    None
}

fn quorum_port(server: &LostServer) -> String {
    let [_, port, _] = server.contact.spec.ports;
    port.to_string()
}

/// Whether the server's host shows that something else has its address now.
async fn is_another_service(
    fleet: &Arc<Fleet>,
    ensemble: &Ensemble,
    server: &LostServer,
    id: &Option<String>,
) -> bool {
    let nodes = Vec::from_iter(server.contact.node(Sid(server.id), ensemble));
    let found = fleet.survey(ensemble, &nodes, false, FactsTimeout::InAll(ANSWER)).await;
    facts::views(ensemble, &nodes, &found, false).iter().any(|view| {
        let is_own = view.is_running() && view.cluster_file().map(|file| file.id) == *id;
        view.facts.is_ok() && !is_own
    })
}
