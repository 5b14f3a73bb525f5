//! The links to other servers: their sockets, and the dials that open them.

use super::ctx::{Change, Ctx, StreamOwner};
use super::encryption::Encryption;
use crate::connections::sockets::{self, Stream};
use crate::connections::streams::Streams;
use crate::net::peer_names::PeerNames;
use crate::threading::{WakingSender, spawn, waking_channel};
use crate::tls::{FailureKind, Outcome, Session};
use mio::Waker;
use mio::net::TcpStream;
use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};
use zkctl_core::server::Event;
use zkctl_proto::config::{HostPort, ServerConfig};
use zkctl_proto::ids::LinkId;

#[derive(Debug)]
struct Dial {
    /// The addresses to try, beginning with the present one.
    addresses: VecDeque<SocketAddr>,
    /// What the member list calls it.
    hosts: Arc<[String]>,
}

pub(crate) struct Peers {
    /// The token of each link's stream.
    links: HashMap<LinkId, usize>,
    pub(super) names: PeerNames,
    /// Dials that wait until this server can be reached itself.
    postponed: Vec<(LinkId, Vec<HostPort>)>,
    /// Dials whose names another thread has looked up.
    resolved: Receiver<(LinkId, Dial)>,
    resolver: WakingSender<(LinkId, Dial)>,
    dials: HashMap<LinkId, Dial>,
    /// How long a dial may take: while there are other addresses to try, and without one.
    timeouts: [Duration; 2],
    /// When the streams with these tokens are given up, unless they have connected.
    deadlines: BTreeSet<(Instant, usize)>,
    /// Addresses that did not answer the last time. They are dialled after the others.
    silent: HashSet<SocketAddr>,
}

impl Peers {
    /// Begins to look up the names of the members.
    pub(crate) fn start(config: &ServerConfig, waker: &Arc<Waker>) -> std::io::Result<Peers> {
        let (resolver, resolved) = waking_channel(waker);
        Ok(Peers {
            links: HashMap::new(),
            names: PeerNames::start(config.my_sid, &config.members)?,
            postponed: Vec::new(),
            resolved,
            resolver,
            dials: HashMap::new(),
            timeouts: [config.multi_address_ms, config.cnx_timeout_ms]
                .map(|ms| Duration::from_millis(ms.into())),
            deadlines: BTreeSet::new(),
            silent: HashSet::new(),
        })
    }

    /// Watches the connection of a link. False if the system refuses that.
    pub(super) fn add(&mut self, ctx: &mut Ctx, link: LinkId, tcp: TcpStream, tls: Option<Session>) -> bool {
        let token = ctx.add_stream(StreamOwner::Peer(link), tcp, tls);
        token.map(|token| self.links.insert(link, token)).is_some()
    }

    fn remove(&mut self, ctx: &mut Ctx, link: LinkId, token: usize) -> Option<Stream> {
        self.links.remove(&link);
        ctx.streams.remove(token).map(|(_, stream)| stream)
    }

    /// Lets `write` send on the stream of a link, or gives the link up if it has too much unsent output.
    pub(super) fn send(
        &self,
        ctx: &mut Ctx,
        link: LinkId,
        write: impl FnOnce(&mut Streams<StreamOwner>, usize) -> Option<Change>,
    ) -> Option<Change> {
        let token = self.links.get(&link).copied()?;
        let (_, stream) = ctx.streams.get(token)?;
        if !ctx.server.keeps_peer_output(stream.backlog()) {
            return ctx.streams.lose(token);
        }
        write(&mut ctx.streams, token)
    }

    /// The bytes that the sockets of all links have not taken.
    pub(super) fn unsent(&self, ctx: &Ctx) -> usize {
        self.links
            .values()
            .filter_map(|token| ctx.streams.get(*token))
            .map(|(_, stream)| stream.backlog())
            .sum()
    }

    pub(super) fn token(&self, link: LinkId) -> Option<usize> {
        self.links.get(&link).copied()
    }

    /// Closes a link as the server has asked, or gives its dial up.
    pub(super) fn close(&mut self, ctx: &mut Ctx, link: LinkId) {
        self.dials.remove(&link);
        if let Some(token) = self.links.remove(&link) {
            ctx.streams.close(token);
        }
    }

    /// A link has ended, which `event` tells the server.
    pub(super) fn on_ended(&mut self, ctx: &mut Ctx, link: LinkId, event: Event<'_>) {
        self.links.remove(&link);
        ctx.handle(event);
    }

    /// Dials one of these hosts; not before this server `is_reachable` itself.
    pub(super) fn connect(
        &mut self,
        ctx: &mut Ctx,
        link: LinkId,
        targets: Vec<HostPort>,
        is_reachable: bool,
    ) {
        if !is_reachable {
            return self.postponed.push((link, targets));
        }
        let hosts = targets.iter().map(|target| target.host.clone()).collect();
        let address = |target: &HostPort| Some(SocketAddr::new(target.host.parse().ok()?, target.port));
        if let Some(addresses) = targets.iter().map(address).collect() {
            return self.dial_first(ctx, link, Dial { addresses, hosts });
        }
        // DNS may be slow, so another thread resolves.
        let (addresses, resolver) = (self.names.resolver(&targets), self.resolver.clone());
        let resolve = move || resolver.send((link, Dial { addresses: addresses().into(), hosts }));
        if spawn("resolve", resolve).is_err() {
            self.dial_failed(ctx, link, false);
        }
    }

    pub(super) fn connect_postponed(&mut self, ctx: &mut Ctx, is_reachable: bool) {
        for (link, targets) in std::mem::take(&mut self.postponed) {
            self.connect(ctx, link, targets, is_reachable);
        }
    }

    pub(super) fn dial_resolved(&mut self, ctx: &mut Ctx) {
        while let Ok((link, dial)) = self.resolved.try_recv() {
            self.dial_first(ctx, link, dial);
        }
    }

    /// Dials these addresses one after the other, beginning with those that answered the last time.
    fn dial_first(&mut self, ctx: &mut Ctx, link: LinkId, mut dial: Dial) {
        dial.addresses.make_contiguous().sort_by_key(|address| self.silent.contains(address));
        self.dials.insert(link, dial);
        self.dial(ctx, link);
    }

    /// The address that is being dialled. `None` if there is none left, or the server has given the link up.
    fn dialled(&self, link: LinkId) -> Option<SocketAddr> {
        self.dials.get(&link)?.addresses.front().copied()
    }

    fn dial(&mut self, ctx: &mut Ctx, link: LinkId) {
        let Some(address) = self.dialled(link) else { return self.dial_failed(ctx, link, false) };
        match TcpStream::connect(address).map(|tcp| ctx.add_stream(StreamOwner::Dialling(link), tcp, None)) {
            Ok(Some(token)) => {
                let timeout = self.timeouts[usize::from(self.dials[&link].addresses.len() == 1)];
                self.links.insert(link, token);
                self.deadlines.insert((Instant::now() + timeout, token));
            }
            Ok(None) => self.dial_failed(ctx, link, false),
            Err(e) => self.dial_next(ctx, link, e.kind() == ErrorKind::ConnectionRefused),
        }
    }

    /// The socket of a dial has become writable: it has connected, or failed.
    pub(super) fn on_answer(
        &mut self,
        ctx: &mut Ctx,
        link: LinkId,
        token: usize,
        encryption: &mut Encryption,
    ) {
        let Some((owner, stream)) = ctx.streams.get_mut(token) else { return };
        let error = stream.tcp.take_error().ok().flatten().map(|e| e.kind());
        if error.is_some() || stream.tcp.peer_addr().is_err() {
            self.remove(ctx, link, token);
            let refused = matches!(error, Some(ErrorKind::ConnectionRefused | ErrorKind::ConnectionReset));
            return self.dial_next(ctx, link, refused);
        }
        sockets::prepare(&stream.tcp);
        *owner = StreamOwner::Peer(link);
        self.deadlines.retain(|(_, t)| *t != token);
        if encryption.is_used_with_servers()
            && let Some(hosts) = self.dials.get(&link).map(|dial| Arc::clone(&dial.hosts))
            && let Some(stream) = self.remove(ctx, link, token)
        {
            return encryption.begin_dialled(link, stream.tcp, hosts);
        }
        self.on_dialled(ctx, link);
    }

    pub(super) fn on_handshake(
        &mut self,
        ctx: &mut Ctx,
        link: LinkId,
        outcome: Outcome,
        encryption: &mut Encryption,
    ) {
        let Some(address) = self.dialled(link) else { return };
        match outcome {
            Ok(mut ready) => {
                encryption.watch((StreamOwner::Peer(link), address, None), &mut ready);
                if self.add(ctx, link, ready.tcp, ready.session) {
                    self.on_dialled(ctx, link);
                }
            }
            Err(failure) => {
                encryption.warn_of_failure(ctx, None, address, &failure);
                self.dial_next(ctx, link, failure.kind == FailureKind::Reset);
            }
        }
    }

    fn on_dialled(&mut self, ctx: &mut Ctx, link: LinkId) {
        if let Some(reached) = self.dialled(link) {
            self.silent.remove(&reached);
        }
        self.dials.remove(&link);
        ctx.handle(Event::PeerDialled(link));
    }

    /// An address could not be reached: dials the next one. After the last one the server hears how that one failed.
    fn dial_next(&mut self, ctx: &mut Ctx, link: LinkId, refused: bool) {
        let Some(Dial { addresses, .. }) = self.dials.get_mut(&link) else { return };
        let failed = addresses.pop_front();
        if let Some(silent) = failed.filter(|_| !refused && !addresses.is_empty()) {
            self.silent.insert(silent);
        }
        if addresses.is_empty() { self.dial_failed(ctx, link, refused) } else { self.dial(ctx, link) }
    }

    fn dial_failed(&mut self, ctx: &mut Ctx, link: LinkId, refused: bool) {
        self.dials.remove(&link);
        ctx.handle(Event::PeerDialFailed { link, refused });
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    pub(super) fn expire(&mut self, ctx: &mut Ctx, now: Instant) {
        while self.next_deadline().is_some_and(|at| at <= now)
            && let Some((_, token)) = self.deadlines.pop_first()
        {
            if let Some(&(StreamOwner::Dialling(link), _)) = ctx.streams.get(token) {
                self.remove(ctx, link, token);
                self.dial_next(ctx, link, false);
            }
        }
    }
}
