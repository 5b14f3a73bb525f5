//! The state of all servers, as `zkctl status` shows it, and the last hour of each.

use std::sync::{Arc, PoisonError};
use std::time::Duration;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::errors::explain;
use super::{HttpError, Reply, Shared};
use zkctl_client::{Tls, four_letter_word};
use zkctl_ops::base::stragglers::{Requests, STRAGGLER_TIMEOUT, SUSPECT_TIMEOUT};
use zkctl_ops::features::direct::{Direct, Survey};
use zkctl_ops::features::{self, Context};
use zkctl_ops::hosts::agent::Mntr;
use zkctl_ops::hosts::agent::protocol::{NodeSpec, Request, Response};
use zkctl_ops::hosts::transport::Fleet;
use zkctl_ops::inventory::Ensemble;
use zkctl_ops::planner::status::{NodeState, Row};
use zkctl_proto::wire::order::Order;
use zkctl_proto::wire::words::{ServerReport, Word};
use zkctl_reports::changes::{CHANGES, Change};
use zkctl_reports::znode::{MODE_COMMAND, ZnodeWanted};

/// Browser tabs that ask within this time get the same answer, so more tabs put no more load on the servers.
const CACHE_TTL: Duration = Duration::from_secs(1);
/// How old the answer may be if only what seldom changes is of interest.
const SLOW_CACHE_TTL: Duration = Duration::from_secs(60);
/// How long the agent on a host may take, and a server for a four-letter word.
const AGENT_TIMEOUT: Duration = Duration::from_secs(5);
const WORD_TIMEOUT: Duration = Duration::from_secs(3);
pub(super) const NO_HOSTS: &str =
    "this feature needs access to the servers' hosts; create an inventory with `zkctl import`";

/// How the servers are asked.
pub(super) enum Channel {
    /// Through the agents of an inventory's nodes, which have these client ports.
    Hosts(Context, Arc<Ensemble>, Vec<(String, u16)>),
    Ports(Direct),
}

/// Asks the servers while the web UI is open.
pub(super) struct Observer {
    pub(super) channel: Channel,
    /// Held while the servers are asked. Views that can use the last answer do not wait for it.
    asking: Mutex<()>,
    last: std::sync::Mutex<Option<Arc<EnsembleState>>>,
}

/// The state of all servers at one time.
pub(super) struct EnsembleState {
    at: Instant,
    pub(super) survey: Survey,
    /// The connections to the hosts, which stay open.
    pub(super) hosts: Option<(Arc<Fleet>, Arc<Ensemble>)>,
}

/// One server of a `EnsembleState`.
#[derive(Clone)]
pub(super) struct ServerState {
    seen: Arc<EnsembleState>,
    at: usize,
}

impl Observer {
    pub(super) fn new(channel: Channel) -> Observer {
        Observer { channel, asking: Mutex::default(), last: std::sync::Mutex::default() }
    }

    fn last(&self) -> Option<Arc<EnsembleState>> {
        self.last.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The state of all servers. It may be `within` old.
    pub(super) async fn look(&self, within: Duration) -> Result<Arc<EnsembleState>, HttpError> {
        let known = || self.last().filter(|seen| seen.at.elapsed() < within);
        if let Some(seen) = known() {
            return Ok(seen);
        }
        let _turn = self.asking.lock().await;
        if let Some(seen) = known() {
            return Ok(seen);
        }
        let (survey, hosts) = match &self.channel {
            Channel::Ports(direct) => (direct.survey(true).await, None),
            Channel::Hosts(context, ensemble, ports) => {
                let fleet = self
                    .whole_fleet()
                    .unwrap_or_else(|| Arc::new(Fleet::new(Arc::clone(&context.transport))));
                let status = features::show_through(context, &fleet, &[])
                    .await
                    .map_err(|failure| HttpError(StatusCode::INTERNAL_SERVER_ERROR, failure.to_string()))?;
                let port = |row: &Row| {
                    ports.get(ensemble.nodes.iter().position(|node| node.name == row.node)?).cloned()
                };
                let addresses = status.nodes.iter().map(port).collect();
                (Survey { status, addresses }, Some((fleet, Arc::clone(ensemble))))
            }
        };
        let seen = Arc::new(EnsembleState { at: Instant::now(), survey, hosts });
        // A fleet that is replaced closes its connections when its last request has ended.
        *self.last.lock().unwrap_or_else(PoisonError::into_inner) = Some(Arc::clone(&seen));
        Ok(seen)
    }

    /// The last fleet, unless it has lost a host: it would not try that again.
    fn whole_fleet(&self) -> Option<Arc<Fleet>> {
        let is_lost = |row: &Row| match row.state {
            NodeState::Unreachable | NodeState::Unknown => true,
            NodeState::Serving => row.uptime_ms.is_none(),
            _ => false,
        };
        let seen = self.last().filter(|seen| !seen.survey.status.nodes.iter().any(is_lost))?;
        seen.hosts.as_ref().map(|(fleet, _)| Arc::clone(fleet))
    }

    /// For views that need only the way to the servers, which does not change while they run.
    pub(super) async fn recent(&self) -> Result<Arc<EnsembleState>, HttpError> {
        self.look(SLOW_CACHE_TTL).await
    }
}

impl EnsembleState {
    fn servers(self: &Arc<EnsembleState>) -> impl Iterator<Item = ServerState> {
        (0..self.survey.status.nodes.len()).map(|at| ServerState { seen: Arc::clone(self), at })
    }

    /// Asks all servers at once, and returns each result with the server's name. One that hangs does not hold up the others.
    pub(super) async fn ask_all<T: Send + 'static, F: Future<Output = Result<T, String>> + Send + 'static>(
        self: &Arc<EnsembleState>,
        ask: impl Fn(ServerState) -> F,
    ) -> Vec<(String, Result<T, String>)> {
        let mut requests = Requests::default();
        for server in self.servers() {
            requests.send(
                server.at,
                if server.row().state == NodeState::Serving { STRAGGLER_TIMEOUT } else { SUSPECT_TIMEOUT },
                ask(server),
            );
        }
        let name = |(at, result): (usize, _)| (self.survey.status.nodes[at].node.clone(), result);
        requests.answers().await.into_iter().map(name).collect()
    }

    /// The servers in the order in which to ask for what each of them has. The leader has it first.
    pub(super) fn by_preference(self: &Arc<EnsembleState>) -> Vec<ServerState> {
        let mut servers: Vec<ServerState> = self.servers().collect();
        servers.sort_by_key(|server| {
            (server.row().state != NodeState::Serving, server.row().mode.as_deref() != Some("leader"))
        });
        servers
    }
}

impl ServerState {
    pub(super) fn row(&self) -> &Row {
        &self.seen.survey.status.nodes[self.at]
    }

    async fn ask(&self, request: impl FnOnce(NodeSpec) -> Request) -> Result<Response, String> {
        let (fleet, ensemble) = self.seen.hosts.as_ref().ok_or(NO_HOSTS)?;
        let node = ensemble
            .nodes
            .iter()
            .find(|node| node.name == self.row().node)
            .ok_or("the server is not in the inventory")?;
        fleet.ask(ensemble, node, &request(NodeSpec::of(ensemble, node)), AGENT_TIMEOUT).await
    }

    /// Sends an admin command to a running server, and parses its JSON answer.
    pub(super) async fn tell<T: DeserializeOwned>(&self, order: String) -> Result<T, String> {
        match self.ask(|node| Request::Order { node, order }).await? {
            Response::Ordered(text) => serde_json::from_str(&text).map_err(|e| e.to_string()),
            _ => Err("the agent sent an unexpected reply".into()),
        }
    }

    /// The last changes in its txn log, oldest first.
    pub(super) async fn changes(&self) -> Result<Vec<Change>, String> {
        match self.ask(|node| Request::Changes { node, count: CHANGES }).await? {
            Response::Changes(changes) => Ok(changes),
            _ => Err("the agent sent an unexpected reply".into()),
        }
    }

    /// Sends a four-letter word to its client port.
    pub(super) async fn word(&self, tls: Option<&Tls>, word: Word) -> Result<String, String> {
        let (host, port) =
            self.seen.survey.addresses[self.at].as_ref().ok_or("the server's client port is not known")?;
        four_letter_word(host, *port, tls, word.text(), WORD_TIMEOUT).await.map_err(|error| error.to_string())
    }
}

pub(super) async fn ensemble(State(site): Shared) -> impl IntoResponse {
    site.observer.look(CACHE_TTL).await.map(|seen| Json(seen.survey.status.clone()))
}

#[derive(Deserialize)]
pub(super) struct HistoryQuery {
    /// The second up to which the web UI knows it.
    after: u64,
}

fn by_name(told: Vec<(String, Result<Value, String>)>) -> Json<Value> {
    Json(told.into_iter().filter_map(|(name, value)| Some((name, value.ok()?))).collect())
}

/// How busy each server was, second by second. Servers that do not keep it are left out.
pub(super) async fn history(State(site): Shared, Query(wanted): Query<HistoryQuery>) -> Reply {
    let ask =
        |server: ServerState| async move { server.tell(Order::History(wanted.after).to_string()).await };
    Ok(by_name(site.observer.recent().await?.ask_all(ask).await))
}

#[derive(Deserialize)]
pub(super) struct GaugesQuery {
    /// Names, separated by commas.
    nodes: String,
    /// Whether `mntr` is tried. A server logs each word that it refuses.
    mntr: bool,
}

/// What the charts need of servers that keep no history. Without `mntr`, that is only the number of znodes.
pub(super) async fn gauges(State(site): Shared, Query(wanted): Query<GaugesQuery>) -> Reply {
    let ask = |server: ServerState| {
        let (login, is_wanted) =
            (Arc::clone(&site.tree.login), wanted.nodes.split(',').any(|name| name == server.row().node));
        async move {
            if !is_wanted {
                return Err(String::new());
            }
            let mntr =
                if wanted.mntr { server.word(login.tls.as_ref(), Word::Mntr).await? } else { String::new() };
            let value = |name: &str| Mntr(&mntr).number(name).map(|number| number as f64);
            let Some(znodes) = value("znode_count") else {
                let srvr = ServerReport::parse(&server.word(login.tls.as_ref(), Word::Srvr).await?);
                return Ok(json!({ "znodes": srvr.map_err(|why| why.to_string())?.node_count }));
            };
            let free = ["data_dir_free_bytes", "data_log_dir_free_bytes"]
                .into_iter()
                .filter_map(value)
                .reduce(f64::min);
            Ok(json!({ "znodes": znodes, "data": value("approximate_data_size"), "free": free,
                       "syncs": value("cnt_fsynctime"), "sync_ms": value("sum_fsynctime") }))
        }
    };
    Ok(by_name(site.observer.recent().await?.ask_all(ask).await))
}

/// Whether a znode is a container or has a TTL. Only the control sockets of zkctl's servers tell; else the mode is null.
pub(super) async fn mode(State(site): Shared, Query(ZnodeWanted { path }): Query<ZnodeWanted>) -> Reply {
    site.tree.client().await?.acl(&path).await.map_err(|error| explain(&error, &path))?;
    for server in site.observer.recent().await?.by_preference() {
        if let Ok(Ok(mode)) =
            timeout(WORD_TIMEOUT, server.tell(format!("{MODE_COMMAND}{}", json!(path)))).await
        {
            return Ok(Json(mode));
        }
    }
    Ok(Json(json!({ "mode": null })))
}
