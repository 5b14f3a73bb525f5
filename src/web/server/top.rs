//! The view of `zkctl top`. All browser tabs share one viewer; servers stop counting soon after the last tab stops asking.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::write_rates::WriteRates;
use super::{HttpError, Reply, Shared, changes};
use zkctl_ops::features::top::{Top, of_ports};

/// How often the web UI asks.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Browser tabs that ask within this time get the same answer.
const CACHE_TTL: Duration = Duration::from_millis(1500);

#[derive(Default)]
pub(super) struct Load {
    top: Option<Top>,
    /// The client ports that `top` asks, if there is no inventory.
    addresses: Vec<Option<(String, u16)>>,
    writes: WriteRates,
    last: Option<(Instant, Value)>,
}

#[derive(Deserialize)]
pub(super) struct TopQuery {
    /// Paths are cut after so many names; 0: not at all.
    #[serde(default)]
    depth: usize,
}

/// Gives the total and each client of a view its `writes_per_s`. A session that writes gets a row even if it is none of the busiest.
fn add_writes(view: &mut Value, mut rates: BTreeMap<String, f64>) {
    view["total"]["writes_per_s"] = json!(rates.values().fold(0.0, |sum, rate| sum + rate));
    let Some(clients) = view["clients"].as_array_mut() else { return };
    for client in clients.iter_mut() {
        if let Some(session) = client["session"].as_str() {
            client["writes_per_s"] = json!(rates.remove(session).unwrap_or(0.0));
        }
    }
    clients
        .extend(rates.into_iter().map(|(session, rate)| json!({ "session": session, "writes_per_s": rate })));
}

pub(super) async fn top(State(site): Shared, Query(wanted): Query<TopQuery>) -> Reply {
    let Load { top, addresses, writes, last } = &mut *site.load.lock().await;
    if let Some((_, view)) = last.as_ref().filter(|(at, _)| at.elapsed() < CACHE_TTL) {
        return Ok(Json(view.clone()));
    }
    let seen = site.observer.recent().await?;
    let top = match &seen.hosts {
        Some((fleet, ensemble)) => {
            let top =
                top.get_or_insert_with(|| Top::of_nodes(fleet, ensemble, &ensemble.nodes, POLL_INTERVAL));
            top.use_fleet(fleet);
            top
        }
        None => {
            top.take_if(|_| *addresses != seen.survey.addresses);
            addresses.clone_from(&seen.survey.addresses);
            top.get_or_insert_with(|| of_ports(&seen.survey, &site.tree.login, POLL_INTERVAL))
        }
    };
    let view = top.next(wanted.depth).await;
    let mut view = json!(view.map_err(|failure| HttpError(StatusCode::BAD_GATEWAY, failure.to_string()))?);
    if seen.hosts.is_some() {
        // A server that has stopped since `seen` still has a log, which no longer grows.
        let nodes = view["nodes"].as_array().into_iter().flatten();
        let answered: Vec<&Value> =
            nodes.filter(|node| node["error"].is_null()).map(|node| &node["node"]).collect();
        let mut servers = seen.by_preference();
        servers.retain(|server| answered.iter().any(|name| **name == server.row().node));
        match changes::of_any(&servers).await.map(|(_, changes)| writes.next(&changes)) {
            Ok(Some(rates)) => add_writes(&mut view, rates),
            Ok(None) => {}
            Err(why) => view["writes_error"] = json!(why),
        }
    }
    *last = Some((Instant::now(), view.clone()));
    Ok(Json(view))
}
