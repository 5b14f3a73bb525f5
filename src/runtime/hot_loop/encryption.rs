//! Which connections are encrypted, and their way through the handshake threads.

use super::acceptor::{CLIENTS, QUORUM, SECURE};
use super::ctx::{Ctx, StreamOwner};
use crate::failure::{ServeFailure, fail};
use crate::logging;
use crate::threading::usable_cores;
use crate::tls::{
    CertificateReporter, FailureKind, HandshakeFailure, HandshakeRole, Handshakes, Keys, Outcome,
    ReadyConnection, RevocationWatch,
};
use mio::net::TcpStream;
use mio::{Token, Waker};
use std::collections::{BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use zkctl_core::server::{RareWarning, closed_text, not_logged};
use zkctl_proto::config::{MemberList, ServerConfig, Tls, TlsUse};
use zkctl_proto::ids::LinkId;

/// How many handshakes one address may have begun at a port for servers. Several servers may share an address.
const PEERS_PER_IP: usize = 64;
/// How much lower the priority of clients' handshakes is than that of everything else.
const NICE: i32 = 5;
/// At most one warning of each [`WarningKind`] at each port in this time.
const WARN_EVERY_MS: u64 = 10_000;

/// Whose connection a handshake thread has.
#[derive(Clone, Copy, Debug)]
pub(super) enum HandshakeOrigin {
    /// It was accepted at this listener.
    Accepted(Token, SocketAddr),
    Dialled(LinkId),
}

/// An open connection, the address of its other side, and the listener that has accepted it unless it was dialled.
pub(super) type OpenConnection = (StreamOwner, SocketAddr, Option<Token>);

/// What a warning is about. Each has its own limit, so that a health check of the port cannot hide a refused certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum WarningKind {
    Handshake,
    Refusal,
    Revocation,
}

/// Keys and threads, if any connection is encrypted.
#[derive(Debug)]
pub(crate) struct Encryption {
    tls: Tls,
    clients: Option<Arc<Keys>>,
    servers: Option<Arc<Keys>>,
    /// For connections that this server opens.
    to_servers: Option<Arc<Keys>>,
    client_handshakes: Option<Handshakes<HandshakeOrigin>>,
    /// These have threads of their own: servers must find each other also while thousands of clients return.
    server_handshakes: Option<Handshakes<HandshakeOrigin>>,
    /// Hosts of members, and of servers that are about to join. A peer's certificate must name one of them.
    members: Arc<[String]>,
    expected: Vec<String>,
    /// Handshakes that others have begun, by where they come from.
    begun: HashMap<IpAddr, usize>,
    /// How many one address may have begun at a client port.
    clients_per_ip: usize,
    client_revocations: Option<RevocationWatch<OpenConnection>>,
    server_revocations: Option<RevocationWatch<OpenConnection>>,
    /// By listener; `None` for connections that were dialled.
    warnings: HashMap<(Option<Token>, WarningKind), RareWarning>,
}

impl Encryption {
    /// Reads the keys that the configuration names.
    pub(crate) fn start(config: &ServerConfig, waker: &Arc<Waker>) -> Result<Encryption, ServeFailure> {
        let (tls, needed) = (&config.tls, TlsUse::needed(config));
        let keys = |purpose| needed.contains(&purpose).then(|| Keys::for_use(config, purpose)).transpose();
        let (clients, servers) = (keys(TlsUse::FromClients)?, keys(TlsUse::FromServers)?);
        let to_servers = keys(TlsUse::ToServers)?.or(servers.clone());
        let (for_clients, for_servers) = (clients.is_some(), servers.is_some());
        let cores = usable_cores();
        let failure = |e| fail(format!("TLS: {e}"));
        let start =
            |name, count: usize, nice| Handshakes::start(name, count.max(1), nice, waker).map_err(failure);
        let client_handshakes = for_clients.then(|| start("tls-clients", cores / 2, NICE)).transpose()?;
        let server_handshakes = for_servers.then(|| start("tls-servers", cores / 4, 0)).transpose()?;
        // Any trust store may come to revoke a certificate by name, also without CRLs.
        let watch = |keys: &Option<Arc<Keys>>| {
            keys.clone().map(|keys| RevocationWatch::start(keys, waker)).transpose().map_err(failure)
        };
        let (client_revocations, server_revocations) = (watch(&clients)?, watch(&servers)?);
        Ok(Encryption {
            tls: tls.clone(),
            clients,
            servers,
            to_servers,
            client_handshakes,
            server_handshakes,
            members: hosts(&config.members).into(),
            expected: Vec::new(),
            begun: HashMap::new(),
            clients_per_ip: config.max_client_cnxns as usize,
            client_revocations,
            server_revocations,
            warnings: HashMap::new(),
        })
    }

    pub(crate) fn client_keys(&self) -> Option<Arc<Keys>> {
        self.clients.clone()
    }

    pub(crate) fn reporter(&self) -> CertificateReporter {
        let keys = self.clients.iter().chain(&self.servers).cloned().collect();
        CertificateReporter {
            keys,
            clients: self.client_revocations.as_ref().map(RevocationWatch::connections),
        }
    }

    pub(super) fn follow(&mut self, list: &MemberList) {
        let mut hosts = hosts(list);
        // A host that has become a member is no longer expected, so it is refused after it leaves.
        self.expected.retain(|host| !hosts.contains(host));
        hosts.extend(self.expected.iter().cloned());
        self.members = hosts.into();
    }

    pub(super) fn expect(&mut self, hosts: Vec<String>) {
        self.members = [&self.members[..], &hosts].concat().into();
        self.expected.extend(hosts);
    }

    /// Counts a handshake that others begin. An error says why it may not begin.
    fn may_begin(&mut self, listener: Token, from: IpAddr) -> Result<(), String> {
        let (most, setting) = match listener {
            CLIENTS | SECURE => (self.clients_per_ip, " (maxClientCnxns)"),
            _ => (PEERS_PER_IP, ""),
        };
        let begun = self.begun.entry(from).or_default();
        if most > 0 && *begun >= most {
            return Err(format!("this address has begun {most} handshakes already{setting}"));
        }
        *begun += 1;
        Ok(())
    }

    /// The handshakes of connections that this listener accepts.
    fn handshakes(&mut self, listener: Token) -> Option<&mut Handshakes<HandshakeOrigin>> {
        match listener {
            CLIENTS | SECURE => self.client_handshakes.as_mut(),
            _ => self.server_handshakes.as_mut(),
        }
    }

    /// The next connection whose handshake has ended.
    pub(super) fn take(&mut self) -> Option<(HandshakeOrigin, Outcome)> {
        let all = self.server_handshakes.iter_mut().chain(&mut self.client_handshakes);
        let (origin, outcome) = all.into_iter().find_map(Handshakes::take)?;
        if let HandshakeOrigin::Accepted(_, from) = origin {
            self.ended(from.ip());
        }
        Some((origin, outcome))
    }

    pub(super) fn has_failed(&self) -> bool {
        self.server_handshakes.iter().chain(&self.client_handshakes).any(Handshakes::has_failed)
            || self.revocations().any(RevocationWatch::has_failed)
    }

    fn revocations(&self) -> impl Iterator<Item = &RevocationWatch<OpenConnection>> {
        self.server_revocations.iter().chain(&self.client_revocations)
    }

    /// The next connection whose certificate has been revoked, and the message.
    pub(super) fn take_revoked(&self) -> Option<(OpenConnection, String)> {
        self.revocations().find_map(RevocationWatch::take)
    }

    pub(super) fn watch(&self, open: OpenConnection, secured: &mut ReadyConnection) {
        let watch = if let StreamOwner::Client(_) = open.0 {
            &self.client_revocations
        } else {
            &self.server_revocations
        };
        if let (Some(watch), Some(session)) = (watch, &mut secured.session) {
            watch.add(open, open.1, session);
        }
    }

    fn ended(&mut self, from: IpAddr) {
        if let Some(begun) = self.begun.get_mut(&from) {
            *begun -= 1;
            if *begun == 0 {
                self.begun.remove(&from);
            }
        }
    }

    /// What a connection needs that was accepted at this listener; `None` if it stays as it is.
    fn of_accepted(&self, listener: Token, from: SocketAddr) -> Option<(Arc<Keys>, HandshakeRole)> {
        let from = from.ip().to_canonical();
        let (keys, or_plain, hosts) = match listener {
            SECURE | CLIENTS => {
                let checks = self.tls.clients.checks_client_names == Some(true);
                let is_wanted = listener == SECURE || self.tls.client_port_accepts;
                let keys = self.clients.as_ref().filter(|_| is_wanted)?;
                (keys, listener == CLIENTS, checks.then(|| Arc::from([])))
            }
            _ => {
                let servers = &self.tls.servers;
                let checks = servers.checks_names && servers.checks_client_names != Some(false);
                let hosts = checks.then(|| Arc::clone(&self.members));
                (self.servers.as_ref()?, self.tls.servers_may_choose, hosts)
            }
        };
        Some((Arc::clone(keys), HandshakeRole::Accept { from, or_plain, hosts }))
    }

    /// Hands an accepted connection to the handshake threads. Returns it if it is not to be encrypted.
    pub(super) fn begin_accepted(
        &mut self,
        ctx: &Ctx,
        listener: Token,
        tcp: TcpStream,
        from: SocketAddr,
    ) -> Option<ReadyConnection> {
        let Some((keys, role)) = self.of_accepted(listener, from) else {
            return Some(ReadyConnection { tcp, session: None, certificate: None });
        };
        match self.may_begin(listener, from.ip()) {
            Ok(()) => {
                self.handshakes(listener)?.begin(HandshakeOrigin::Accepted(listener, from), tcp, keys, role)
            }
            Err(why) => self.warn(ctx, Some(listener), from, WarningKind::Handshake, &why),
        }
        None
    }

    /// Whether the connections that this server dials are encrypted.
    pub(super) fn is_used_with_servers(&self) -> bool {
        self.tls.with_servers && self.servers.is_some()
    }

    /// Hands a connection that was dialled to the handshake threads. The peer's certificate must name one of `hosts`.
    pub(super) fn begin_dialled(&mut self, link: LinkId, tcp: TcpStream, hosts: Arc<[String]>) {
        if let (Some(handshakes), Some(keys)) = (&mut self.server_handshakes, self.to_servers.clone()) {
            handshakes.begin(HandshakeOrigin::Dialled(link), tcp, keys, HandshakeRole::Dial { hosts });
        }
    }

    pub(super) fn warn_of_failure(
        &mut self,
        ctx: &Ctx,
        listener: Option<Token>,
        other: SocketAddr,
        failure: &HandshakeFailure,
    ) {
        let kind =
            if failure.kind == FailureKind::Refusal { WarningKind::Refusal } else { WarningKind::Handshake };
        self.warn(ctx, listener, other, kind, &failure.why);
    }

    /// Logs the end of a connection that `listener` has accepted, or without one, that was dialled.
    pub(super) fn warn(
        &mut self,
        ctx: &Ctx,
        listener: Option<Token>,
        other: SocketAddr,
        kind: WarningKind,
        why: &str,
    ) {
        let now = ctx.now().mono;
        let warning = self.warnings.entry((listener, kind));
        let Some(more) = warning.or_insert_with(|| RareWarning::new(WARN_EVERY_MS)).admit(now) else {
            return;
        };
        // Operators search for Apache ZooKeeper's words.
        let keyword = if kind == WarningKind::Refusal { " (Unsuccessful handshake)" } else { "" };
        let port = match listener {
            Some(CLIENTS | SECURE) => "client",
            Some(QUORUM) => "quorum",
            Some(_) => "election",
            None => {
                let more = not_logged(more);
                return logging::warn(&format!(
                    "no TLS connection to the server at {other}: {why}{keyword}{more}"
                ));
            }
        };
        logging::warn(&closed_text(
            Some(other.ip().to_canonical()),
            port,
            &format!("TLS: {why}{keyword}"),
            more,
        ));
    }
}

fn hosts(list: &MemberList) -> Vec<String> {
    let addresses = list.members.iter().flat_map(|member| &member.addresses);
    let hosts: BTreeSet<&String> = addresses.map(|address| &address.host).collect();
    hosts.into_iter().cloned().collect()
}
