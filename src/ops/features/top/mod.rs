//! `zkctl top`: asks each server what its clients have done since it was last asked, and merges the answers.
//!
//! zkctl's servers count for this and answer on the control socket. Of other servers, `words` and `writes` find out what
//! four-letter words and the txn log can tell.

mod view;
mod words;
mod writes;

pub use view::View;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::base::failure::{Failure, exit};
use crate::base::stragglers::{Requests, STRAGGLER_TIMEOUT, SUSPECT_TIMEOUT};
use crate::features::direct::{Login, Survey};
use crate::features::{UPLOAD_TIMEOUT, glance, lag_of};
use crate::hosts::agent::give_in;
use crate::hosts::agent::protocol::{NodeSpec, Request, Response};
use crate::hosts::facts::STATUS_TIMEOUT;
use crate::hosts::transport::{Fleet, Target};
use crate::inventory::{Ensemble, Node};
use crate::planner::status::{NodeState, Row};
use crate::runner::job::{Context, chosen};
use view::NodeLoad;
use words::ConnectionListing;
use writes::LogPosition;
use zkctl_client::four_letter_word;
use zkctl_proto::top::{Report, TopCommand};
use zkctl_proto::wire::words::Word;

/// Timeout of a request to a server.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout of a four-letter word at a client port.
const WORD_TIMEOUT: Duration = Duration::from_secs(5);
/// How long servers go on counting after the next request was due.
const COUNTING_GRACE_PERIOD: Duration = Duration::from_secs(20);
/// Timeout of the last request. If it is lost, the server stops counting after `COUNTING_GRACE_PERIOD`.
const LAST_REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// How often hosts that could not be reached are tried again.
const RECONNECT_INTERVAL: Duration = Duration::from_secs(60);

/// A node, and the way to its agent.
#[derive(Clone)]
struct NodeAgent {
    fleet: Arc<Fleet>,
    ensemble: Arc<Ensemble>,
    node: Node,
}

impl NodeAgent {
    async fn ask(&self, request: impl FnOnce(NodeSpec) -> Request) -> Result<Response, String> {
        let request = request(NodeSpec::of(&self.ensemble, &self.node));
        self.fleet.ask(&self.ensemble, &self.node, &request, REQUEST_TIMEOUT).await
    }

    async fn text(&self, request: impl FnOnce(NodeSpec) -> Request) -> Result<String, String> {
        match self.ask(request).await? {
            Response::Ordered(text) | Response::Word(text) => Ok(text),
            _ => Err("the agent sent an unexpected reply".into()),
        }
    }
}

/// How a server is asked.
#[derive(Clone)]
enum Way {
    Agent(Box<NodeAgent>),
    /// At its client port, if that is known.
    Port(Option<(String, u16)>, Arc<Login>),
}

#[derive(Clone)]
struct WatchedServer {
    name: String,
    way: Way,
    /// How much longer than the others its next answer may take.
    lag: Duration,
    /// Its last lists, unless it counts itself.
    listed: Option<Arc<ConnectionListing>>,
}

/// A server's load, and the lists to compare its next ones with.
type Loaded = (NodeLoad, Option<Arc<ConnectionListing>>);

impl WatchedServer {
    fn agent(&self) -> Option<&NodeAgent> {
        let Way::Agent(agent) = &self.way else { return None };
        Some(agent)
    }

    /// Its agent, if it has a control socket.
    fn control(&self) -> Option<&NodeAgent> {
        self.agent().filter(|agent| agent.node.engine.profile().takes_admin_commands)
    }

    async fn word(&self, word: Word) -> Result<String, String> {
        match &self.way {
            Way::Agent(agent) => agent.text(|node| Request::Word { node, word: word.text().into() }).await,
            Way::Port(None, _) => Err("its client port is not known; add its address to --server".into()),
            Way::Port(Some((host, port)), login) => {
                four_letter_word(host, *port, login.tls.as_ref(), word.text(), WORD_TIMEOUT)
                    .await
                    .map_err(|e| e.to_string())
            }
        }
    }

    /// The server's own report if it makes one, else what its lists tell.
    async fn load(self, command: TopCommand) -> Result<Loaded, String> {
        let mut refusal = None;
        if let Some(agent) = self.control() {
            let begun = Instant::now();
            match report(agent.text(|node| Request::Order { node, order: command.to_string() }).await) {
                Ok(report) => return Ok((NodeLoad::counted(&self.name, report), None)),
                Err(_) if begun.elapsed() >= REQUEST_TIMEOUT => {
                    return Err(format!("no answer within {} s", REQUEST_TIMEOUT.as_secs()));
                }
                Err(why) => refusal = Some(why),
            }
        }
        let (mut load, listed) = words::load(&self).await.map_err(|why| refusal.clone().unwrap_or(why))?;
        load.notes.extend(refusal);
        Ok((load, Some(Arc::new(listed))))
    }
}

fn report(answer: Result<String, String>) -> Result<Report, String> {
    serde_json::from_str(&answer?)
        .map_err(|_| "the server's report cannot be read; the server may run a later release".into())
}

enum Servers {
    /// The directory with the control socket of one server on this machine.
    Here(PathBuf),
    /// The cluster's name, and its servers.
    Nodes(String, Vec<WatchedServer>),
}

/// One viewer of the load of some servers.
pub struct Top {
    servers: Servers,
    requests: Requests<Loaded>,
    viewer: u64,
    lease: Duration,
    asked: Instant,
    log: Option<LogPosition>,
    /// What connects again, and when the hosts were last connected; `None` if the caller keeps the connections.
    own_fleet: Option<(Context, Instant)>,
    /// Whether some server could not be asked last time.
    has_failures: bool,
}

impl Top {
    /// `every` is the time between two calls of `next`.
    fn new(servers: Servers, every: Duration) -> Top {
        let viewer = getrandom::u64().unwrap_or(std::process::id().into());
        Top {
            servers,
            requests: Requests::default(),
            viewer,
            lease: every + COUNTING_GRACE_PERIOD,
            asked: Instant::now(),
            log: None,
            own_fleet: None,
            has_failures: false,
        }
    }

    /// Of the server whose control socket is in this directory.
    pub fn of_socket(dir: PathBuf, every: Duration) -> Top {
        Top::new(Servers::Here(dir), every)
    }

    /// Of the inventory's nodes with these names, or of all.
    pub async fn of_inventory(context: &Context, names: &[String], every: Duration) -> Result<Top, Failure> {
        let ensemble = Arc::new(context.inventory()?.1.ensemble);
        let nodes = chosen(&ensemble, names)?;
        let fleet = Arc::new(Fleet::new(Arc::clone(&context.transport)));
        let views = glance(&fleet, &ensemble).await;
        let mut top = Top::of_nodes(&fleet, &ensemble, &nodes, every);
        if let Servers::Nodes(_, servers) = &mut top.servers {
            servers
                .iter_mut()
                .zip(&nodes)
                .for_each(|(server, node)| server.lag = lag_of(&views, node, UPLOAD_TIMEOUT));
        }
        Ok(Top { own_fleet: Some((context.clone(), Instant::now())), ..top })
    }

    /// Of these nodes, through a fleet that knows their agents.
    pub fn of_nodes(fleet: &Arc<Fleet>, ensemble: &Arc<Ensemble>, nodes: &[Node], every: Duration) -> Top {
        let server = |node: &Node| {
            let agent =
                NodeAgent { fleet: Arc::clone(fleet), ensemble: Arc::clone(ensemble), node: node.clone() };
            WatchedServer {
                name: node.name.clone(),
                way: Way::Agent(Box::new(agent)),
                lag: STRAGGLER_TIMEOUT,
                listed: None,
            }
        };
        Top::new(Servers::Nodes(ensemble.name.clone(), nodes.iter().map(server).collect()), every)
    }

    /// Goes on with other connections to the same hosts.
    pub fn use_fleet(&mut self, fleet: &Arc<Fleet>) {
        let Servers::Nodes(_, servers) = &mut self.servers else { return };
        for server in servers {
            if let Way::Agent(agent) = &mut server.way {
                agent.fleet = Arc::clone(fleet);
            }
        }
    }

    /// The load since the last call. The first one only makes the servers count. Paths are cut after `depth` names, unless
    /// that is 0. Fails only if the one server on this machine cannot be asked.
    pub async fn next(&mut self, depth: usize) -> Result<View, Failure> {
        self.reconnect().await;
        let command = TopCommand::Report { viewer: self.viewer, lease_s: self.lease.as_secs() as u32, depth };
        let is_stale =
            std::mem::replace(&mut self.asked, Instant::now()).elapsed() > self.lease + REQUEST_TIMEOUT;
        let (cluster, servers) = match &mut self.servers {
            Servers::Nodes(cluster, servers) => (cluster.clone(), servers),
            Servers::Here(dir) => {
                let report = report(give_in(dir, &command.to_string()).await).map_err(|why| {
                    Failure::new(exit::FAILED, format!("the server in {} cannot be asked: {why}", dir.display()))
                        .next("run this command on the server's host, as the server's user or as root; or name an inventory with -i")
                })?;
                return Ok(View::of(None, vec![NodeLoad::counted("local", report)], None));
            }
        };
        let mut was_late = Vec::new();
        for (at, server) in servers.iter_mut().enumerate() {
            was_late.push(self.requests.is_open(at));
            let listed = server.listed.take().filter(|_| !is_stale);
            self.requests.send(at, server.lag, WatchedServer { listed, ..server.clone() }.load(command));
        }
        let mut loads = Vec::new();
        for (at, answer) in self.requests.answers().await {
            let server = &mut servers[at];
            server.lag = if answer.is_ok() { STRAGGLER_TIMEOUT } else { SUSPECT_TIMEOUT };
            let (load, listed) = answer.unwrap_or_else(|why| (NodeLoad::failed(&server.name, why), None));
            server.listed = listed;
            loads.push(match was_late[at] && load.source.is_ok() && load.report.ms == 0 {
                true => NodeLoad::failed(
                    &server.name,
                    "the server answered late, so its requests are counted only from now on".into(),
                ),
                false => load,
            });
        }
        self.has_failures = loads.iter().any(|load| load.source.is_err());
        self.log.take_if(|_| is_stale);
        let written = writes::load(servers, &mut loads, &mut self.log, depth).await;
        Ok(View::of(Some(cluster), loads, written))
    }

    /// Looks again for hosts and agents that have failed. A fleet does not try a host again that it could not reach.
    async fn reconnect(&mut self) {
        let (Servers::Nodes(_, servers), Some((context, connected))) = (&self.servers, &mut self.own_fleet)
        else {
            return;
        };
        let is_due = self.has_failures && connected.elapsed() >= RECONNECT_INTERVAL;
        let agents: Vec<&NodeAgent> = servers.iter().filter_map(WatchedServer::agent).collect();
        let Some(NodeAgent { fleet, ensemble, .. }) = agents.first().filter(|_| is_due) else { return };
        let mut fleet = Arc::clone(fleet);
        for agent in &agents {
            if fleet.reach_within(&Target::of(ensemble, &agent.node), STATUS_TIMEOUT).await.is_err() {
                fleet.close().await;
                fleet = Arc::new(Fleet::new(Arc::clone(&context.transport)));
                break;
            }
        }
        glance(&fleet, ensemble).await;
        *connected = Instant::now();
        self.use_fleet(&fleet);
    }

    /// Tells the servers to stop counting, and closes the connections.
    pub async fn end(self) {
        let order = TopCommand::End { viewer: self.viewer }.to_string();
        let servers = match self.servers {
            Servers::Here(dir) => {
                return drop(tokio::time::timeout(LAST_REQUEST_TIMEOUT, give_in(&dir, &order)).await);
            }
            Servers::Nodes(_, servers) => servers,
        };
        let mut tasks = JoinSet::new();
        let answering = servers.iter().enumerate().filter(|(at, _)| !self.requests.is_open(*at));
        for agent in answering.filter_map(|(_, server)| server.control()) {
            let (agent, order) = (agent.clone(), order.clone());
            tasks.spawn(async move { agent.text(|node| Request::Order { node, order }).await });
        }
        drop(self.requests);
        let _ = tokio::time::timeout(LAST_REQUEST_TIMEOUT, tasks.join_all()).await;
        if let Some(agent) = servers.iter().find_map(WatchedServer::agent) {
            agent.fleet.close().await;
        }
    }
}

/// A viewer of the servers that a survey has found at their client ports.
pub fn of_ports(survey: &Survey, login: &Arc<Login>, every: Duration) -> Top {
    let server = |(row, address): (&Row, &Option<(String, u16)>)| WatchedServer {
        name: row.node.clone(),
        way: Way::Port(address.clone(), Arc::clone(login)),
        lag: if row.state == NodeState::Silent { SUSPECT_TIMEOUT } else { STRAGGLER_TIMEOUT },
        listed: None,
    };
    let servers = survey.status.nodes.iter().zip(&survey.addresses).map(server).collect();
    Top::new(Servers::Nodes(survey.status.cluster.clone(), servers), every)
}
