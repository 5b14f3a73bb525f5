//! The main loop: reads the sockets, passes the bytes to the server, and executes the actions that it returns.
//!
//! One turn reads what has arrived, ends the server's turn, executes the actions and looks for finished disk batches. Only
//! then the loop sleeps. It decides nothing but the order in which sockets are read.
//!
//! `HotLoop` coordinates parts that own their state and do not know it. Each borrows `Ctx` for a call.

mod acceptor;
mod alarm;
mod clients;
mod ctx;
mod encryption;
mod load;
pub(crate) mod oracle;
mod peers;
mod requests;
pub(crate) mod threads;

pub(crate) use {encryption::Encryption, peers::Peers, requests::AdminRequests};

use crate::admin::audit_log;
use crate::connections::shared_ledger::SharedLedger;
use crate::connections::streams::{READ_BYTES, ReadResult, StreamChange, Streams};
use crate::disk::member_files::MemberFiles;
use crate::failure::exit_code;
use crate::kerberos::Kerberos;
use crate::logging;
use crate::net::listeners::Listeners;
use crate::net::relocation::Relocation;
use crate::tls::{FailureKind, ReadyConnection};
use acceptor::{Acceptor, CLIENTS, ELECTION, QUORUM, SECURE};
use clients::{Clients, STREAMS_PER_TURN};
use ctx::{Ctx, StreamOwner};
use encryption::{HandshakeOrigin, OpenConnection, WarningKind};
use mio::{Events, Poll, Token, Waker};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender};
use std::time::{Duration, Instant};
use zkctl_core::server::{Action, Event, MemoryLimit, PeerPort, Server, Unsent};
use zkctl_core::storage::{Batch, BatchDone, Lane};
use zkctl_proto::ids::{ConnId, LinkId};
use zkctl_proto::time::Now;

const WAKER: Token = Token(0);
/// Connections accepted in one turn at each kind of port.
const ACCEPTED_PER_TURN: usize = 128;
/// For this many microseconds the end of a turn may go on making output that sockets take at once, such as the slices of a SNAP.
/// The rest is made after the next poll.
const TURN_END_MICROS_MAX: u64 = 5000;

/// Makes the waker through which other threads call the loop.
pub(crate) fn poll_and_waker() -> io::Result<(Poll, Arc<Waker>)> {
    let poll = Poll::new()?;
    let waker = Arc::new(Waker::new(poll.registry(), WAKER)?);
    Ok((poll, waker))
}

pub(crate) struct HotLoop {
    ctx: Ctx,
    acceptor: Acceptor,
    clients: Clients,
    peers: Peers,
    encryption: Encryption,
    admin: AdminRequests,
    kerberos: Option<Kerberos>,
    member_files: Arc<MemberFiles>,
    /// `None` during the start: then this server listens where zoo.cfg says.
    relocation: Option<Relocation>,
    oracle: Receiver<bool>,
    /// `None` once the server has been told to stop.
    stop: Option<Arc<AtomicBool>>,
    disk: DiskChannels,
    /// The log batch to execute when the turn ends.
    log_batch: Option<Batch>,
    /// The server had more to do when the last turn was cut off.
    has_work_left: bool,
    memory: Receiver<MemoryLimit>,
    /// What the server was last told by `Event::DebugLogging`.
    logs_debug: bool,
    /// The number of the connection that was accepted last.
    last_id: u64,
    buffer: Vec<u8>,
}

/// The hot loop's ends of the channels to the disk.
#[derive(Debug)]
pub(crate) struct DiskChannels {
    /// Takes batches of the bulk lane.
    bulk: Sender<Batch>,
    /// Batches that were executed in another thread than the hot loop's.
    done: Receiver<BatchDone>,
}

pub(crate) struct Parts {
    pub(crate) poll: Poll,
    pub(crate) waker: Arc<Waker>,
    pub(crate) server: Server,
    pub(crate) disk: DiskChannels,
    pub(crate) listeners: Listeners,
    pub(crate) began: Instant,
    pub(crate) stop: Arc<AtomicBool>,
    pub(crate) peers: Peers,
    pub(crate) admin: AdminRequests,
    pub(crate) member_files: Arc<MemberFiles>,
    pub(crate) relocation: Relocation,
    pub(crate) oracle: Receiver<bool>,
    pub(crate) encryption: Encryption,
    pub(crate) kerberos: Option<Kerberos>,
    /// Number of I/O threads. `None`: chosen by the number of cores, and used under load.
    pub(crate) io_threads: Option<usize>,
    /// The memory of this process, as it is measured from time to time.
    pub(crate) memory: Receiver<MemoryLimit>,
}

impl HotLoop {
    pub(crate) fn new(mut parts: Parts) -> io::Result<HotLoop> {
        let ledger = SharedLedger::new(parts.server.output_room());
        let clients =
            Clients::start(&mut parts.server, parts.io_threads, parts.began, &parts.waker, &ledger)?;
        let mut ctx = Ctx::start(parts.server, Streams::new(parts.poll, ledger), parts.began);
        let mut hot_loop = HotLoop {
            acceptor: Acceptor::new(&mut ctx, parts.listeners),
            ctx,
            clients,
            peers: parts.peers,
            encryption: parts.encryption,
            admin: parts.admin,
            kerberos: parts.kerberos,
            member_files: parts.member_files,
            relocation: None,
            oracle: parts.oracle,
            stop: Some(parts.stop),
            disk: parts.disk,
            log_batch: None,
            has_work_left: false,
            memory: parts.memory,
            logs_debug: true,
            last_id: 1,
            buffer: vec![0; READ_BYTES],
        };
        hot_loop.carry_out();
        hot_loop.relocation = Some(parts.relocation);
        Ok(hot_loop)
    }

    /// Waits for something to do and does it. Returns the log batch to execute before the next turn.
    fn turn(&mut self, events: &mut Events) -> io::Result<Option<Batch>> {
        let timeout = self.sleep();
        self.clients.load.sleeps();
        self.ctx.streams.poll(events, timeout)?;
        self.clients.load.wakes();
        let logs_debug = tracing::enabled!(tracing::Level::DEBUG);
        if std::mem::replace(&mut self.logs_debug, logs_debug) != logs_debug {
            self.ctx.handle(Event::DebugLogging(logs_debug));
        }
        self.report_unsent();
        self.clients.readmit(&mut self.ctx);
        self.collect(events);
        while let Ok(done) = self.disk.done.try_recv() {
            self.ctx.handle(Event::Disk(done));
        }
        self.serve();
        Ok(self.end_turn())
    }

    /// Goes on with the turn whose log batch has been executed. Returns the next one.
    fn log_done(&mut self, done: BatchDone) -> Option<Batch> {
        self.clients.load.wakes();
        self.report_unsent();
        self.ctx.handle(Event::Disk(done));
        self.end_turn()
    }

    fn report_unsent(&mut self) {
        let unsent =
            Unsent { clients: self.ctx.streams.ledger().total(), peers: self.peers.unsent(&self.ctx) };
        self.ctx.handle(Event::Unsent(unsent));
        let ledger = self.ctx.streams.ledger();
        ledger.set_room(self.ctx.server.output_room());
        ledger.set_read_max(self.ctx.server.read_max(None));
    }

    fn sleep(&self) -> Option<Duration> {
        if self.ctx.streams.ready() > 0
            || self.acceptor.has_marked()
            || self.log_batch.is_some()
            || self.has_work_left
            || !self.clients.may_sleep(&self.ctx)
        {
            return Some(Duration::ZERO);
        }
        let deadlines = [
            self.acceptor.next_deadline(),
            self.peers.next_deadline(),
            self.admin.next_deadline(),
            self.ctx.streams.next_end(),
        ];
        let next =
            deadlines.into_iter().flatten().min().map(|at| at.saturating_duration_since(Instant::now()));
        self.ctx.until_tick().into_iter().chain(next).min()
    }

    fn collect(&mut self, events: &Events) {
        for event in events {
            match event.token() {
                WAKER => self.on_wake(),
                CLIENTS | SECURE | ELECTION | QUORUM => self.acceptor.mark(event.token()),
                Token(token) => {
                    if event.is_writable() {
                        self.on_writable(token);
                    }
                    self.ctx.streams.on_readable(event);
                }
            }
        }
    }

    fn on_writable(&mut self, token: usize) {
        if let Some(&(StreamOwner::Dialling(link), _)) = self.ctx.streams.get(token) {
            return self.peers.on_answer(&mut self.ctx, link, token, &mut self.encryption);
        }
        let change = self.ctx.streams.on_writable(token);
        self.report(change);
    }

    /// Takes what other threads have sent.
    fn on_wake(&mut self) {
        self.peers.dial_resolved(&mut self.ctx);
        self.on_handshakes();
        let ctx = &mut self.ctx;
        while let Some(event) = self.kerberos.as_ref().and_then(Kerberos::take_event) {
            ctx.handle(Event::Gss(event));
        }
        while let Some(opened) = self.relocation.as_mut().and_then(Relocation::take) {
            match opened {
                Ok(listeners) => self.acceptor.relocate(ctx, listeners),
                Err(failure) => ctx.exit(failure.code, failure.message),
            }
            self.peers.connect_postponed(ctx, self.acceptor.is_reachable());
        }
        while let Ok(approves) = self.oracle.try_recv() {
            ctx.handle(Event::Oracle(approves));
        }
        while let Ok(limit) = self.memory.try_recv() {
            ctx.handle(Event::Memory(limit));
        }
        self.admin.on_wake(ctx, &mut self.encryption);
    }

    fn serve(&mut self) {
        let now = self.ctx.now();
        if self.stop.take_if(|stop| stop.load(Ordering::Relaxed)).is_some() {
            self.ctx.handle_at(now, Event::Stop);
        }
        self.expire();
        for change in self.ctx.streams.write_events() {
            self.report(Some(change));
        }
        for _ in 0..self.ctx.streams.ready().min(STREAMS_PER_TURN) {
            let Some(token) = self.ctx.streams.next_ready() else { break };
            self.read(token, now);
        }
        for _ in 0..self.ctx.streams.long_per_turn() {
            let Some(token) = self.ctx.streams.next_for_long() else { break };
            self.read(token, now);
        }
        self.clients.take_reports(&mut self.ctx);
        for owner in self.ctx.streams.take_signs_of_life() {
            if let StreamOwner::Client(conn) = owner {
                self.ctx.handle_at(now, Event::ClientAlive(conn));
            }
        }
        for port in self.acceptor.take_marked() {
            self.accept(port);
        }
        if self.ctx.server.next_deadline().is_some_and(|at| at <= now.mono) {
            self.ctx.handle_at(now, Event::Tick);
        }
    }

    fn expire(&mut self) {
        self.ctx.streams.give_up_closing();
        let now = Instant::now();
        self.acceptor.expire(&mut self.ctx, now);
        self.peers.expire(&mut self.ctx, now);
        self.admin.expire(&mut self.ctx, now);
    }

    fn read_len(&self, token: usize) -> usize {
        if self.ctx.streams.ledger().read_max() < READ_BYTES
            && let Some((StreamOwner::Client(conn), _)) = self.ctx.streams.get(token)
        {
            return self.ctx.server.read_max(Some(*conn)).min(READ_BYTES);
        }
        READ_BYTES
    }

    fn read(&mut self, token: usize, now: Now) {
        if self.clients.moves_to_io_thread(&mut self.ctx, token) {
            return;
        }
        let mut taken = 0;
        while self.clients.may_read(&mut self.ctx, token, taken > 0) {
            let len = self.read_len(token);
            match self.ctx.streams.read(token, &mut taken, &mut self.buffer[..len]) {
                ReadResult::Bytes { owner, len, is_last } => {
                    let bytes = &self.buffer[..len];
                    let event = match owner {
                        StreamOwner::Client(conn) => Event::ClientBytes { conn, bytes },
                        StreamOwner::Peer(link) | StreamOwner::Dialling(link) => {
                            Event::PeerBytes { link, bytes }
                        }
                    };
                    self.ctx.handle_at(now, event);
                    if is_last {
                        return;
                    }
                }
                ReadResult::Leftovers => {}
                ReadResult::Nothing => return,
                ReadResult::End(owner) => {
                    self.ctx.streams.on_end(token);
                    return self.report(Some(StreamChange::Ended(owner)));
                }
            }
        }
    }

    /// Tells the server what happened to a connection.
    fn report(&mut self, change: Option<StreamChange<StreamOwner>>) {
        use {StreamChange::*, StreamOwner::*};
        let (Some(change), ctx) = (change, &mut self.ctx) else { return };
        match change {
            Drained(Client(conn)) => ctx.handle_drained(Event::ClientDrained(conn)),
            Drained(Peer(link)) => ctx.handle_drained(Event::PeerDrained(link)),
            Drained(Dialling(_)) => {}
            CutOff(owner, why) => {
                if let Client(conn) = owner {
                    ctx.handle(Event::ClientCutOff { conn, why: &why });
                }
                self.report(Some(Ended(owner)));
            }
            Ended(Client(conn)) => self.clients.on_ended(ctx, conn),
            Ended(Peer(link)) => self.peers.on_ended(ctx, link, Event::PeerClosed(link)),
            Ended(Dialling(link)) => {
                self.peers.on_ended(ctx, link, Event::PeerDialFailed { link, refused: false })
            }
        }
    }

    /// Accepts connections. The server hears of one when it is encrypted, if it is to be.
    fn accept(&mut self, port: Token) {
        for _ in 0..ACCEPTED_PER_TURN {
            let Some((tcp, from)) = self.acceptor.accept(port) else { return };
            if port == ELECTION {
                self.peers.names.refresh();
            }
            if let Some(plain) = self.encryption.begin_accepted(&self.ctx, port, tcp, from) {
                self.admit(port, plain, from);
            }
        }
        self.acceptor.mark(port);
    }

    /// Tells the server of a connection that others have opened.
    fn admit(&mut self, port: Token, mut ready: ReadyConnection, from: SocketAddr) {
        let ctx = &mut self.ctx;
        self.last_id += 1;
        if matches!(port, CLIENTS | SECURE) {
            let conn = ConnId(self.last_id);
            let is_exempt = self.admin.commands.exemptions.take(from);
            self.encryption.watch((StreamOwner::Client(conn), from, Some(port)), &mut ready);
            return self.clients.add(ctx, conn, ready, from, is_exempt);
        }
        let link = LinkId(self.last_id << 1);
        self.encryption.watch((StreamOwner::Peer(link), from, Some(port)), &mut ready);
        if self.peers.add(ctx, link, ready.tcp, ready.session) {
            let port = if port == ELECTION { PeerPort::Election } else { PeerPort::Quorum };
            ctx.handle(Event::PeerAccepted { link, port, from: from.ip() });
        }
    }

    /// Takes connections back whose handshake has ended, and closes those whose certificate has been revoked.
    fn on_handshakes(&mut self) {
        if self.encryption.has_failed() {
            self.ctx.exit(exit_code::ERROR, "a TLS thread terminated unexpectedly");
        }
        while let Some(ended) = self.encryption.take() {
            match ended {
                (HandshakeOrigin::Accepted(port, from), Ok(ready)) => self.admit(port, ready, from),
                (HandshakeOrigin::Accepted(..), Err(failure)) if failure.kind == FailureKind::Unused => {}
                (HandshakeOrigin::Accepted(port, from), Err(failure)) => {
                    if matches!(port, CLIENTS | SECURE) {
                        self.ctx.handle(Event::ClientRefused);
                    }
                    self.encryption.warn_of_failure(&self.ctx, Some(port), from, &failure);
                }
                (HandshakeOrigin::Dialled(link), outcome) => {
                    self.peers.on_handshake(&mut self.ctx, link, outcome, &mut self.encryption);
                }
            }
        }
        while let Some((open, why)) = self.encryption.take_revoked() {
            self.close_revoked(open, &why);
        }
    }

    fn close_revoked(&mut self, (owner, address, port): OpenConnection, why: &str) {
        match owner {
            StreamOwner::Client(conn) => {
                if !self.clients.close(&mut self.ctx, conn) {
                    return;
                }
                self.ctx.handle(Event::ClientClosed(conn));
            }
            StreamOwner::Peer(link) | StreamOwner::Dialling(link) => {
                let Some(token) = self.peers.token(link) else { return };
                let change = self.ctx.streams.lose(token);
                self.report(change);
            }
        }
        self.encryption.warn(&self.ctx, port, address, WarningKind::Revocation, why);
    }

    /// Returns the log batch to execute now. The loop rests meanwhile.
    fn end_turn(&mut self) -> Option<Batch> {
        let now = self.ctx.now();
        loop {
            self.ctx.handle_at(now, Event::TurnEnd);
            self.has_work_left = self.carry_out() && self.ctx.exit.is_none();
            if !self.has_work_left || self.ctx.now().micros - now.micros > TURN_END_MICROS_MAX {
                break;
            }
            self.report_unsent();
        }
        self.clients.flush();
        self.log_batch.take().inspect(|_| self.clients.load.sleeps())
    }

    /// Executes the server's actions. True if the turn must continue.
    fn carry_out(&mut self) -> bool {
        let mut actions = self.ctx.take_actions();
        for action in actions.drain(..) {
            let ctx = &mut self.ctx;
            match action {
                Action::ClientSend { conn, bytes, events, reports_drained } => {
                    let change = self.clients.send(ctx, conn, bytes, events, reports_drained);
                    self.report(change);
                }
                Action::ClientSendEvents { conn, events, reports_drained } => {
                    let change = self.clients.send_events(ctx, conn, events, reports_drained);
                    self.report(change);
                }
                Action::PeerSend { link, bytes, reports_drained } => {
                    let change = self
                        .peers
                        .send(ctx, link, |streams, token| streams.send(token, bytes, 0, reports_drained));
                    self.report(change);
                }
                Action::PeerSendParts { link, parts, reports_drained } => {
                    let change = self
                        .peers
                        .send(ctx, link, |streams, token| streams.send_parts(token, parts, reports_drained));
                    self.report(change);
                }
                Action::ClientPermit { conn, permit } => self.clients.pass_permit(conn, permit),
                Action::ClientClose(conn) => _ = self.clients.close(ctx, conn),
                Action::PeerClose(link) => self.peers.close(ctx, link),
                Action::PeerDial { link, places } => {
                    self.peers.connect(ctx, link, places, self.acceptor.is_reachable())
                }
                Action::Listen(port) => self.acceptor.open_learner_port(ctx, port),
                Action::StopListening => self.acceptor.close_learner_port(),
                // After all sends, so that the peers' disks work while ours does.
                Action::Disk(batch) if batch.lane == Lane::Log => self.log_batch = Some(batch),
                // Fails only when the server is ending.
                Action::Disk(batch) => _ = self.disk.bulk.send(batch),
                Action::Gss(action) => {
                    if self.kerberos.as_ref().is_some_and(|kerberos| !kerberos.execute(action)) {
                        ctx.exit(exit_code::ERROR, "a Kerberos thread terminated unexpectedly");
                    }
                }
                Action::GatherFacts => self.admin.gather_facts(),
                Action::Answer { id, outcome } => self.admin.commands.answer(id, outcome),
                Action::SaveMembers { list, to_config } => {
                    if let Some(relocation) = &mut self.relocation {
                        relocation.follow(&list);
                    }
                    self.encryption.follow(&list);
                    self.peers.names.follow(&list);
                    self.member_files.save(list, to_config);
                }
                Action::Audit(lines) => audit_log::write(&lines),
                Action::Log(level, text) => logging::log(level, &text),
                Action::Exit { code, reason } => {
                    self.clients.end();
                    ctx.exit(code, reason);
                }
            }
        }
        self.ctx.actions_done(actions)
    }
}
