//! What was read with one user's permissions, and is too costly to read for each request.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;

use zkctl_client::subtree::Size;
use zkctl_client::{Client, ClientError, ErrorCode, Stat};
use zkctl_reports::names::sort_naturally;

/// A long list of names is read again after this multiple of the time that it took, so that it does not delay other clients.
const PAUSE_FACTOR: u32 = 50;
/// A list of names is dropped when no request has used it for this long.
const NAMES_TTL: Duration = Duration::from_secs(30);

#[derive(Default)]
pub(super) struct UserCache {
    /// By the path of the parent.
    names: Mutex<BTreeMap<String, Names>>,
    /// What the last walk of the tree has counted.
    pub(super) sizes: Mutex<Option<Sizes>>,
}

/// The sizes of all subtrees.
pub(super) struct Sizes {
    /// When the walk began, in milliseconds since 1970.
    pub(super) at: u64,
    pub(super) unreadable: Vec<String>,
    /// The values and lists of children that are near `jute.maxbuffer`, as in the JSON of `zkctl data du`.
    pub(super) large: serde_json::Value,
    pub(super) all: BTreeMap<String, Size>,
}

/// The names of the children of one znode, in order. The web UI asks for them again and again while it is shown: part by
/// part, and with each letter of a search.
struct Names {
    /// The znode's stat when the names were read.
    stat: Stat,
    /// Until then they are not read again, although there are others now.
    rest: Instant,
    used: Instant,
    all: Arc<Vec<String>>,
}

impl Names {
    /// Whether they will do for the znode, which has this stat now.
    fn are_current(&self, now: &Stat) -> bool {
        let is_same = self.stat.pzxid == now.pzxid || Instant::now() < self.rest;
        self.stat.czxid == now.czxid && self.stat.aversion == now.aversion && is_same
    }
}

impl UserCache {
    pub(super) async fn names(&self, client: &Client, path: &str) -> Result<Arc<Vec<String>>, ClientError> {
        let now = client.exists(path).await?.ok_or(ClientError::Server(ErrorCode::NONODE))?;
        let mut known = self.names.lock().await;
        known.retain(|_, names| names.used.elapsed() < NAMES_TTL);
        if let Some(names) = known.get_mut(path).filter(|names| names.are_current(&now)) {
            names.used = Instant::now();
            return Ok(Arc::clone(&names.all));
        }
        let begun = Instant::now();
        let (mut all, stat) = client.children_watched(path, false).await?;
        sort_naturally(&mut all);
        let (all, used) = (Arc::new(all), Instant::now());
        let rest = used + begun.elapsed() * PAUSE_FACTOR;
        known.insert(path.to_owned(), Names { stat, rest, used, all: Arc::clone(&all) });
        Ok(all)
    }

    pub(super) async fn forget_names(&self) {
        self.names.lock().await.clear();
    }
}
