//! The view of `zkctl top`. All browser tabs share one viewer; servers stop counting soon after the last tab stops asking.

use std::time::Duration;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use serde::Deserialize;
use serde_json::json;
use tokio::time::Instant;

use super::{HttpError, Reply, Shared};
use zkctl_ops::features::top::{Top, View, of_ports};

/// How often the web UI asks.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Browser tabs that ask within this time get the same answer.
const CACHE_TTL: Duration = Duration::from_millis(1500);

#[derive(Default)]
pub(super) struct Load {
    top: Option<Top>,
    /// The client ports that `top` asks, if there is no inventory.
    addresses: Vec<Option<(String, u16)>>,
    last: Option<(Instant, View)>,
}

#[derive(Deserialize)]
pub(super) struct TopQuery {
    /// Paths are cut after so many names; 0: not at all.
    #[serde(default)]
    depth: usize,
}

pub(super) async fn top(State(site): Shared, Query(wanted): Query<TopQuery>) -> Reply {
    let Load { top, addresses, last } = &mut *site.load.lock().await;
    if let Some((_, view)) = last.as_ref().filter(|(at, _)| at.elapsed() < CACHE_TTL) {
        return Ok(Json(json!(view)));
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
    let view = view.map_err(|failure| HttpError(StatusCode::BAD_GATEWAY, failure.to_string()))?;
    Ok(Json(json!(last.insert((Instant::now(), view)).1)))
}
