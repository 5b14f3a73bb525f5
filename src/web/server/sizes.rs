//! The sizes of subtrees, as `zkctl data du` counts them: one walk of the tree as the authenticated user, kept until the next.

use std::time::{SystemTime, UNIX_EPOCH};

use axum::Json;
use axum::extract::State;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::cache::Sizes;
use super::errors::explain;
use super::{Reply, Shared};
use zkctl_client::subtree::path::relative;
use zkctl_client::subtree::{DEFAULT_RATE, Usage, measure};

/// `Count::Small` walks no tree with more znodes.
const SMALL_ZNODES_MAX: i32 = 5000;
/// Deeper znodes count for their ancestors, and have no size of their own.
const DEPTH_MAX: usize = 64;

/// Whether the tree is walked again.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Count {
    Never,
    Small,
    Always,
}

#[derive(Deserialize)]
pub(super) struct SizesQuery {
    paths: Vec<String>,
    count: Count,
}

pub(super) async fn sizes(State(site): Shared, Json(wanted): Json<SizesQuery>) -> Reply {
    let (client, cache) = site.tree.client_and_cache().await?;
    let mut kept = cache.sizes.lock().await;
    let failed = |error| explain(&error, "/");
    let znodes = match (wanted.count, &*kept) {
        (Count::Always, _) | (Count::Never, Some(_)) => 0,
        _ => client.all_children_number("/").await.map_err(failed)?,
    };
    if wanted.count != Count::Never && znodes <= SMALL_ZNODES_MAX {
        let at = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_millis() as u64);
        let usage = measure(&client, "/", DEPTH_MAX, DEFAULT_RATE).await.map_err(failed)?;
        let large = Usage { large: usage.large, ..Usage::default() }.json()["large"].take();
        *kept = Some(Sizes {
            at,
            unreadable: usage.unreadable,
            large,
            all: usage.subtrees.into_iter().collect(),
        });
    }
    let Some(Sizes { at, unreadable, large, all }) = &*kept else {
        return Ok(Json(json!({ "too_many": znodes })));
    };
    let size = |path: String| {
        let size = all.get(&path).filter(|_| !unreadable.contains(&path))?;
        let is_partial = unreadable.iter().any(|hidden| relative(&path, hidden).is_some());
        Some((path, json!({ "znodes": size.znodes, "bytes": size.bytes, "is_partial": is_partial })))
    };
    let sizes: Map<String, Value> = wanted.paths.into_iter().filter_map(size).collect();
    Ok(Json(json!({ "at": at, "unreadable": unreadable.len(), "large": large, "sizes": sizes })))
}
