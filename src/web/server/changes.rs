//! The last changes of znodes, from the txn log of one server.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use serde_json::json;

use super::ensemble::{NO_HOSTS, ServerState};
use super::tree::known;
use super::{HttpError, Reply, Shared};
use zkctl_reports::changes::Change;
use zkctl_reports::ensemble::Health;

/// How old the servers' state may be by which the log is chosen. A server that has stopped still has a log, which no longer grows.
const STATE_TTL: Duration = Duration::from_secs(5);

/// The changes in the first log of these servers that can be read, and the name of its server.
pub(super) async fn of_any(servers: &[ServerState]) -> Result<(&str, Vec<Change>), String> {
    let mut reasons = Vec::new();
    for server in servers {
        let name = &server.row().node;
        match server.changes().await {
            Ok(changes) => return Ok((name, changes)),
            Err(why) => reasons.push(format!("{name}: {why}")),
        }
    }
    Err(format!("No txn log can be read. {}", reasons.join("; ")))
}

pub(super) async fn changes(State(site): Shared) -> Reply {
    let seen = site.observer.look(STATE_TTL).await?;
    if seen.hosts.is_none() {
        return Err(HttpError(StatusCode::NOT_FOUND, format!("No txn log can be read: {NO_HOSTS}")));
    }
    if seen.survey.status.health == Health::NoQuorum {
        let why = "The ensemble has no quorum, so no server can tell which changes you may see. `zkctl txnlog dump --path /` \
                   reads the logs on the hosts.";
        return Err(HttpError(StatusCode::SERVICE_UNAVAILABLE, why.into()));
    }
    let servers = seen.by_preference();
    let (node, mut changes) =
        of_any(&servers).await.map_err(|why| HttpError(StatusCode::BAD_GATEWAY, why))?;
    let known = known(&site, changes.iter().map(|change| change.path.clone()).collect()).await?;
    let all = changes.len();
    changes.retain(|change| known.contains(&change.path));
    Ok(Json(json!({ "node": node, "hidden": all - changes.len(), "changes": changes })))
}
