//! The listening sockets of the main loop, and the connections that wait at them.

use super::ctx::Ctx;
use crate::admin::facts;
use crate::connections::sockets;
use crate::failure::exit_code;
use crate::net::listeners::{self, ListenAddress, Listeners};
use crate::{logging, tls};
use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Token};
use rustix::process::{Resource, getrlimit};
use std::collections::{BTreeSet, VecDeque};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::{Duration, Instant};
use zkctl_core::zab::LearnerPort;
use zkctl_proto::limits;

pub(super) const CLIENTS: Token = Token(1);
pub(super) const ELECTION: Token = Token(2);
pub(super) const QUORUM: Token = Token(3);
/// Clients with TLS.
pub(super) const SECURE: Token = Token(4);
/// File descriptors that clients leave to peers, the log and snapshots, besides those that are open when the loop begins.
const FILES_RESERVED: usize = 48;
/// File descriptors that peers leave to the log and to snapshots.
const FILES_RESERVED_FOR_DISK: usize = 24;
/// How long to wait before accepting again after it has failed.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(250);

#[derive(Default)]
pub(super) struct Acceptor {
    /// Each with its token and address. Those for learners have no address.
    listeners: Vec<(Token, Option<ListenAddress>, TcpListener)>,
    /// The ports at which connections may still wait. mio reports each connection once.
    connecting: BTreeSet<Token>,
    /// When ports that have failed are tried again, the earliest first.
    retries: VecDeque<(Instant, Token)>,
    quorum_addresses: Vec<SocketAddr>,
    /// Where learners connect; `None` unless the server leads, or is about to, or is an observer master.
    learner_port: Option<LearnerPort>,
    /// Files that were open when the loop began.
    files: usize,
}

impl Acceptor {
    pub(super) fn new(ctx: &mut Ctx, listeners: Listeners) -> Acceptor {
        let mut acceptor = Acceptor { files: facts::open_files(), ..Acceptor::default() };
        acceptor.relocate(ctx, listeners);
        acceptor
    }

    /// Whether this server has its own address among the members. Before that it could be elected, but not reached.
    pub(super) fn is_reachable(&self) -> bool {
        !self.quorum_addresses.is_empty()
    }

    /// Listens at these sockets, and no longer at addresses that are given up.
    pub(super) fn relocate(&mut self, ctx: &mut Ctx, new: Listeners) {
        for (token, wanted, sockets) in [
            (CLIENTS, &new.places.client, new.client),
            (SECURE, &new.places.secure, new.secure),
            (ELECTION, &new.places.election, new.election),
        ] {
            for (address, socket) in sockets {
                self.add(ctx, token, Some(address), socket);
            }
            self.listeners
                .retain(|(t, old, _)| *t != token || old.as_ref().is_none_or(|old| wanted.contains(old)));
        }
        if self.quorum_addresses != new.quorum {
            self.quorum_addresses = new.quorum;
            if let Some(port) = self.learner_port {
                self.close_learner_port();
                self.open_learner_port(ctx, port);
            }
        }
    }

    fn add(
        &mut self,
        ctx: &Ctx,
        token: Token,
        address: Option<ListenAddress>,
        socket: std::net::TcpListener,
    ) {
        let mut listener = TcpListener::from_std(socket);
        match ctx.streams.registry().register(&mut listener, token, Interest::READABLE) {
            Ok(()) => self.listeners.push((token, address, listener)),
            Err(e) => logging::warn(&format!("a port stays closed: its socket cannot be polled: {e}")),
        }
    }

    pub(super) fn open_learner_port(&mut self, ctx: &mut Ctx, port: LearnerPort) {
        self.learner_port = Some(port);
        let mut addresses = self.quorum_addresses.clone();
        if let LearnerPort::Observers(port) = port {
            addresses.iter_mut().for_each(|address| address.set_port(port));
            addresses.dedup();
        }
        let several = addresses.len() > 1;
        for address in addresses {
            match listeners::listen(address, limits::LISTEN_BACKLOG, several) {
                Ok(listener) => self.add(ctx, QUORUM, None, listener),
                Err(e) if listeners::is_out_of_files(&e) => {
                    self.accept_later(QUORUM, &format!("the quorum port {address} is not open: {e}"));
                }
                Err(e) if matches!(port, LearnerPort::Observers(_)) => logging::warn(&format!(
                    "cannot bind observerMasterPort {address}: {e}. Observers have to use other followers; free the port and restart \
                     this server"
                )),
                Err(e) => {
                    ctx.exit(exit_code::PEER_PORT, format!("cannot bind the quorum port {address}: {e}"))
                }
            }
        }
    }

    pub(super) fn close_learner_port(&mut self) {
        self.learner_port = None;
        self.listeners.retain(|(token, _, _)| *token != QUORUM);
    }

    /// Connections may wait at this port.
    pub(super) fn mark(&mut self, port: Token) {
        self.connecting.insert(port);
    }

    pub(super) fn has_marked(&self) -> bool {
        !self.connecting.is_empty()
    }

    pub(super) fn take_marked(&mut self) -> BTreeSet<Token> {
        std::mem::take(&mut self.connecting)
    }

    /// The next connection that waits at a port. `None` if there is none, or it has to wait for a later turn.
    pub(super) fn accept(&mut self, port: Token) -> Option<(TcpStream, SocketAddr)> {
        if self.is_out_of_files(port) {
            self.accept_later(port, "the open file limit is nearly reached");
            return None;
        }
        let listeners = self.listeners.iter().filter(|(token, _, _)| *token == port);
        let mut results = listeners.map(|(_, _, listener)| listener.accept());
        match results.find(|result| !result.as_ref().is_err_and(|e| e.kind() == ErrorKind::WouldBlock))? {
            Ok((tcp, from)) => {
                sockets::prepare(&tcp);
                return Some((tcp, from));
            }
            Err(e) if matches!(e.kind(), ErrorKind::Interrupted | ErrorKind::ConnectionAborted) => {
                self.mark(port)
            }
            Err(e) => self.accept_later(port, &e.to_string()),
        }
        None
    }

    /// Whether the file descriptors that are left are reserved, so that this port must not accept.
    fn is_out_of_files(&self, port: Token) -> bool {
        let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        let reserved =
            if matches!(port, CLIENTS | SECURE) { FILES_RESERVED } else { FILES_RESERVED_FOR_DISK };
        (self.files + sockets::open() + reserved) as u64 + tls::pending() >= limit
    }

    /// Accepts again after a while. mio reports no new event for connections that wait already.
    fn accept_later(&mut self, port: Token, why: &str) {
        if !self.retries.iter().any(|(_, waiting)| *waiting == port) {
            logging::warn(&format!("cannot accept a connection: {why}; trying again"));
            self.retries.push_back((Instant::now() + ACCEPT_RETRY_DELAY, port));
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.retries.front().map(|(at, _)| *at)
    }

    pub(super) fn expire(&mut self, ctx: &mut Ctx, now: Instant) {
        while let Some((_, port)) = self.retries.pop_front_if(|(at, _)| *at <= now) {
            let is_open = self.listeners.iter().any(|(token, _, _)| *token == port);
            match self.learner_port {
                Some(learner_port) if port == QUORUM && !is_open => self.open_learner_port(ctx, learner_port),
                _ => self.mark(port),
            }
        }
    }
}
