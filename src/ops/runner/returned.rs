//! Looks for servers that were given up, and have come back as an ensemble of their own: those that were declared lost, and the new
//! servers of a membership change that a recovery has left behind.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use crate::base::finding::{Finding, Severity};
use crate::hosts::agent::Mode;
use crate::hosts::agent::protocol::Answer;
use crate::hosts::facts::member_history::{MemberHistory, RecordedServer};
use crate::hosts::facts::{self, ANSWER, NodeView, Service};
use crate::hosts::transport::{Command, FactsTimeout, Fleet, Output, by_host};
use crate::inventory::{Ensemble, Node};
use crate::planner::causes::degrade;
use crate::planner::status::Status;
use crate::runner::job::{Context, last_recovery};

/// How many of the members' hosts try the lost servers' ports.
const WITNESSES_MAX: usize = 3;
/// How long a lost server has to answer, as in `returned.sh`. A host that stays away delays each command by this time.
const PATIENCE: Duration = Duration::from_secs(1);

/// An error if a lost server leads, and a warning if no host could try that.
///
/// The members' hosts try the quorum ports, on which only a leader listens, and this machine asks the client ports. ssh tries only
/// a host that answers there.
pub(crate) async fn second_ensemble(
    context: &Context,
    fleet: &Arc<Fleet>,
    ensemble: &Ensemble,
    views: &[NodeView],
) -> Option<Finding> {
    if let Some(finding) = last_recovery::second_ensemble(&context.directory, ensemble, views) {
        return Some(finding);
    }
    let history = MemberHistory::of(&ensemble.name, views);
    // Without a leader in sight, a new server may be this ensemble's own leader.
    let has_leader =
        views.iter().any(|view| matches!(view.service(), Service::As(Mode::Leader | Mode::Standalone)));
    let left_behind = if has_leader { history.joining_beyond(views) } else { Vec::new() };
    let lost = [history.lost.as_slice(), &left_behind].concat();
    if lost.is_empty() {
        return None;
    }
    let (reports, leaders) =
        tokio::join!(try_quorum_ports(fleet, ensemble, views, &lost), leaders_seen_from_here(context, &lost));
    let id = facts::cluster_id(&ensemble.name, views);
    for server in &lost {
        let open = format!("open {} {}", server.address, quorum_port(server));
        let is_open = reports.iter().flat_map(|report| report.lines()).any(|line| line == open);
        let leads = leaders.contains(server) && !is_members_client_port(server, ensemble);
        if !is_open && !leads {
            continue;
        }
        let its_views = facts_about(fleet, ensemble, server).await;
        if its_views.iter().any(|view| is_another_service(view, &id)) {
            continue;
        }
        return Some(if history.has_missed(&MemberHistory::of(&ensemble.name, &its_views)) {
            leads_after_its_own_recovery(server)
        } else if left_behind.contains(server) {
            leads_new_servers(server)
        } else {
            has_returned(server)
        });
    }
    reports.is_empty().then(|| {
        Finding::warning(
            "no host could check whether the servers that were declared lost have come back as a second ensemble",
            "install bash, python3 or BusyBox on the members' hosts",
        )
    })
}

/// Adds the finding of `second_ensemble` to the summary.
pub(crate) async fn add_to_status(
    status: &mut Status,
    context: &Context,
    fleet: &Arc<Fleet>,
    ensemble: &Ensemble,
    views: &[NodeView],
) {
    let Some(finding) = second_ensemble(context, fleet, ensemble, views).await else { return };
    if finding.severity == Severity::Error {
        degrade(status);
        status.summary += &format!("\nDANGER: {finding}");
    } else {
        status.summary += &format!("\n{finding}");
    }
}

/// A member may have taken the lost server's place with another quorum port.
fn is_members_client_port(server: &RecordedServer, ensemble: &Ensemble) -> bool {
    let [client_port, ..] = server.contact.spec.ports;
    ensemble.nodes.iter().any(|node| node.address == server.address && node.client_port == client_port)
}

fn has_returned(server: &RecordedServer) -> Finding {
    let (spec, host) = (&server.contact.spec, &server.contact.host);
    let what = format!(
        "{} on {host} was declared lost, but has come back and leads a second ensemble. Clients that still use this \
         server's address write to that second ensemble",
        spec.name
    );
    let fix = format!(
        "stop the servers on all hosts that were lost, and keep them from starting again (on {host}, the server is in {}); \
         see docs/operating/disaster-recovery.md",
        spec.dir
    );
    Finding::error(what, fix)
}

fn leads_after_its_own_recovery(server: &RecordedServer) -> Finding {
    let (spec, host) = (&server.contact.spec, &server.contact.host);
    let what = format!(
        "{} on {host} was declared lost, but leads a second ensemble, which another recovery has created. That ensemble \
         may be the current one",
        spec.name
    );
    let fix = "decide which ensemble to keep, because each may have writes that the other lacks. Use the inventory of that \
         ensemble, and keep the other one's servers stopped";
    Finding::error(what, fix)
}

fn leads_new_servers(server: &RecordedServer) -> Finding {
    let (spec, host) = (&server.contact.spec, &server.contact.host);
    let what = format!(
        "{} on {host}, a new server of an earlier membership change, leads a second ensemble. Clients that use the new \
         servers' addresses write to that second ensemble",
        spec.name
    );
    let fix = format!(
        "decide which ensemble to keep, because each may have writes that the other lacks. Stop the other one's servers, \
         and keep them from starting again (on {host}, the server is in {})",
        spec.dir
    );
    Finding::error(what, fix)
}

/// The output of `returned.sh` on each host that could try the ports.
async fn try_quorum_ports(
    fleet: &Arc<Fleet>,
    ensemble: &Ensemble,
    views: &[NodeView],
    lost: &[RecordedServer],
) -> Vec<String> {
    let reachable: Vec<Node> =
        views.iter().filter(|view| view.facts.is_ok()).map(|view| view.node.clone()).collect();
    let mut tasks = JoinSet::new();
    for (_, nodes) in by_host(ensemble, &reachable).into_iter().take(WITNESSES_MAX) {
        let values = lost.iter().flat_map(|server| [server.address.clone(), quorum_port(server)]);
        let command = Command::host_script(include_str!("returned.sh"), values);
        let (fleet, ensemble, node) = (Arc::clone(fleet), ensemble.clone(), nodes[0].clone());
        tasks.spawn(async move { fleet.run(&ensemble, &node, command).await.and_then(Output::into_text) });
    }
    let reports = tasks.join_all().await.into_iter().flatten();
    reports.filter(|report| !report.lines().any(|line| line == "untried")).collect()
}

/// The lost servers whose client ports say that they lead. The network may still be cut between them and the members.
async fn leaders_seen_from_here(context: &Context, lost: &[RecordedServer]) -> Vec<RecordedServer> {
    let mut tasks = JoinSet::new();
    for server in lost {
        let (transport, server) = (Arc::clone(&context.transport), server.clone());
        tasks.spawn(async move {
            let [client_port, ..] = server.contact.spec.ports;
            let answer = transport.ask_server(&server.address, client_port, PATIENCE).await;
            let Answer::Serving(srvr) = answer else { return None };
            matches!(srvr.mode, Mode::Leader | Mode::Standalone).then_some(server)
        });
    }
    tasks.join_all().await.into_iter().flatten().collect()
}

fn quorum_port(server: &RecordedServer) -> String {
    let [_, port, _] = server.contact.spec.ports;
    port.to_string()
}

async fn facts_about(fleet: &Arc<Fleet>, ensemble: &Ensemble, server: &RecordedServer) -> Vec<NodeView> {
    let nodes = Vec::from_iter(server.node(ensemble));
    let found = fleet.survey(ensemble, &nodes, false, FactsTimeout::InAll(ANSWER)).await;
    facts::views(ensemble, &nodes, &found, false)
}

/// Whether the server's host shows that something else has its address now.
fn is_another_service(view: &NodeView, cluster_id: &Option<String>) -> bool {
    let is_own = view.is_running() && view.cluster_file().map(|file| file.id) == *cluster_id;
    view.facts.is_ok() && !is_own
}
