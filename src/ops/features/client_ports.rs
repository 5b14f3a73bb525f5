//! How `shell`, `ui` and `bench` reach the client ports of an inventory: directly or through ssh, with TLS or without.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;

use super::own_servers::check_for;
use crate::base::advice::{advice, zkctl};
use crate::base::failure::{Failure, exit};
use crate::features::certificates::{accept, anonymous_tls, own_tls, take_only_tls};
use crate::hosts::transport::Tunnel;
use crate::inventory::kerberos::CLIENTS;
use crate::inventory::{Connection, Ensemble, Node, is_wildcard};
use crate::runner::job::{Context, in_order};
use zkctl_client::shell::HardQuotas;
use zkctl_client::{EnsembleCheck, Route, Tls, dial_directly, mismatch};

/// How long a client port has to accept a direct connection before ssh is tried.
const DIRECT_CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// The client ports of an ensemble. Clients in this process can connect to `servers` until this is dropped.
pub struct ClientPorts {
    /// The ensemble as it is seen from this machine.
    seen: Ensemble,
    /// Empty if the ports are reached directly.
    tunnels: Vec<(Arc<Tunnel>, Route)>,
}

/// What a client must know to authenticate to an ensemble whose inventory has `kerberos`.
#[derive(Clone, Debug)]
pub struct ServerPrincipals {
    /// The principal of each of `ClientPorts::servers`.
    pub of_server: Vec<((String, u16), String)>,
    /// Whether the servers reject clients that do not authenticate.
    pub are_required: bool,
}

/// The name of the cluster.
pub fn cluster_of(ports: &ClientPorts) -> &str {
    &ports.seen.name
}

/// The check with which clients of `ClientPorts::servers` refuse a server of another ensemble.
pub fn ensemble_check(ports: &ClientPorts) -> EnsembleCheck {
    check_for(&ports.seen, ports.servers())
}

/// The leader enforces quotas, and any voter may become the leader.
pub fn hard_quotas(ports: &ClientPorts) -> HardQuotas {
    let enforces =
        |node: &Node| node.config.get("enforceQuota").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    match ports.seen.voters().all(enforces) {
        true => HardQuotas::Enforced,
        false => HardQuotas::Ignored { cluster: ports.seen.name.clone() },
    }
}

impl ClientPorts {
    /// Uses ssh if no client port accepts a direct connection.
    pub async fn reach(context: &Context, ensemble: &Ensemble) -> ClientPorts {
        let mut ports = ClientPorts { seen: ensemble.clone(), tunnels: Vec::new() };
        let client = context.transport.ssh_client().filter(|_| ensemble.connection == Connection::Ssh);
        let Some(client) = client else { return ports };
        // A host's loopback address would mean this machine here.
        let is_loopback =
            |bind: &String| bind == "localhost" || bind.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        ports.seen.nodes.iter_mut().for_each(|node| _ = node.bind.take_if(|bind| is_loopback(bind)));
        let is_remote = |node: &Node| !is_loopback(&node.host);
        let is_local = |(host, _): &(String, u16)| is_loopback(host) || is_wildcard(host);
        let needs_ssh = ensemble.nodes.iter().any(is_remote) && ports.servers().iter().any(is_local);
        if !needs_ssh && any_accepts(ports.servers()).await {
            return ports;
        }
        let tunnel = |node: &Node| Tunnel::new(client.clone(), &node.host, &node.ssh, on_its_host(node));
        let tunnels: Vec<Arc<Tunnel>> = ensemble.nodes.iter().map(tunnel).collect();
        let mut tasks = JoinSet::new();
        for (place, tunnel) in tunnels.iter().cloned().enumerate() {
            tasks.spawn(async move { (place, tunnel.connect().await.err()) });
        }
        let errors = in_order(tasks).await;
        for (node, error) in ensemble.nodes.iter().zip(&errors) {
            let Some(why) = error else { continue };
            context.warning(format!(
                "{}: its client port cannot be reached directly or through ssh: {why}",
                node.name
            ));
        }
        if errors.iter().any(Option::is_none) {
            context.note("no client port accepts a direct connection; going through ssh");
            let route = |(tunnel, server): (Arc<Tunnel>, _)| {
                (Arc::clone(&tunnel), Route::add(server, move || Arc::clone(&tunnel).connect()))
            };
            ports.tunnels = tunnels.into_iter().zip(ports.servers()).map(route).collect();
        }
        ports
    }

    /// Host and port of each node, in the inventory's order.
    pub fn servers(&self) -> Vec<(String, u16)> {
        self.seen.client_ports()
    }

    /// `None` unless the inventory lets clients use Kerberos.
    pub fn kerberos(&self) -> Option<ServerPrincipals> {
        let nodes = &self.seen.nodes;
        let are_required = nodes.first()?.config.get(CLIENTS)? == "required";
        let principals: Vec<String> = nodes.iter().map(Node::principal).collect::<Option<_>>()?;
        Some(ServerPrincipals {
            of_server: self.servers().into_iter().zip(principals).collect(),
            are_required,
        })
    }

    /// Loopback ports that lead to the servers, each with the server's host, for a client with sockets of its own. Empty if the servers
    /// are reached directly.
    pub async fn forwarded(&self) -> Vec<(SocketAddr, String)> {
        let mut out = Vec::new();
        for ((tunnel, _), (host, _)) in self.tunnels.iter().zip(self.servers()) {
            out.extend(tunnel.listen().await.map(|address| (address, host)));
        }
        out
    }

    /// The TLS settings for a client, whenever the inventory has `tls` or the servers require it. Under `tls`, only a client
    /// without `--auth` falls back to plaintext, while a server lacks TLS: anybody on the network can make a server look so.
    pub async fn tls(&self, context: &Context, has_auth: bool) -> Result<Option<Tls>, Failure> {
        let own = own_tls(&self.seen);
        if self.seen.tls.is_none() {
            // Without a certificate, the servers' answers could change nothing.
            let is_needed = !matches!(own, Ok(None)) && take_only_tls(&self.seen).await;
            return if is_needed { own } else { Ok(None) };
        }
        let usable = match own {
            Err(lack) => self.without_certificate(context, lack).await.map(Some),
            own => own,
        };
        if let Ok(Some(tls)) = &usable
            && accept(&self.seen, tls).await
        {
            return usable;
        }
        if !take_only_tls(&self.seen).await && self.any_lacks_tls().await {
            const WHY: &str = "the inventory has `tls`, but not all servers offer TLS";
            if has_auth {
                let next = advice!(
                    "`{}` enables TLS; to send the credentials in plaintext, name the servers with --server",
                    zkctl!("deploy")
                );
                return Err(Failure::new(exit::FAILED, format!("{WHY}, so --auth is not sent")).advise(next));
            }
            context.warning(format!("connecting without TLS: {WHY}; `zkctl deploy` enables it"));
            return Ok(None);
        }
        usable
    }

    /// The TLS settings for a client that has no certificate, for the reason in `lack`.
    async fn without_certificate(&self, context: &Context, lack: Failure) -> Result<Tls, Failure> {
        let is_demanded =
            self.seen.nodes.iter().any(Node::demands_certificates) && take_only_tls(&self.seen).await;
        let why = match is_demanded {
            true => "the servers require a client certificate".to_owned(),
            false => match anonymous_tls(context, &self.seen).await {
                Ok(tls) => return Ok(tls),
                Err(why) => why,
            },
        };
        let next = "pass the CA's certificate with --ca, and your own with --cert";
        let next = match self.seen.makes_certificates() {
            true => advice!(
                "{next}. Once the cluster is deployed, an operator who has the CA's key makes both files with `{}`",
                zkctl!("tls", "client", "NAME")
            ),
            false => next.to_owned().into(),
        };
        Err(Failure::new(lack.exit, format!("{}, and {why}", lack.what)).advise(next))
    }

    async fn any_lacks_tls(&self) -> bool {
        let mut tasks = JoinSet::new();
        for server in self.servers() {
            tasks.spawn(async move { mismatch(&server, true).await.is_some() });
        }
        tasks.join_all().await.contains(&true)
    }
}

/// Where a node's client port is, seen from its host.
fn on_its_host(node: &Node) -> (String, u16) {
    let bind = node.bind.clone().filter(|bind| !is_wildcard(bind));
    (bind.unwrap_or_else(|| "127.0.0.1".into()), node.client_port)
}

async fn any_accepts(servers: Vec<(String, u16)>) -> bool {
    let mut tasks = JoinSet::new();
    for (host, port) in servers {
        tasks.spawn(async move {
            matches!(timeout(DIRECT_CONNECT_TIMEOUT, dial_directly(&host, port, 0)).await, Ok(Ok(_)))
        });
    }
    while let Some(accepts) = tasks.join_next().await {
        if matches!(accepts, Ok(true)) {
            return true;
        }
    }
    false
}
