//! The sockets of clients: in the main loop, or with an I/O thread when the main loop has too much to do.

use super::ctx::{Change, Ctx, StreamOwner};
use super::load::Load;
use crate::connections::shared_ledger::SharedLedger;
use crate::connections::streams::READ_BYTES;
use crate::failure::exit_code;
use crate::io_threads::{Arrival, ClientEvent, Instruction, IoThreads, MovedClient, Report};
use crate::startup::memory::socket_unsent_max;
use crate::tls::ReadyConnection;
use foldhash::fast::FixedState;
use mio::Waker;
use std::collections::{HashMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;
use zkctl_core::server::{Event, Intake, Permit, Server, SharedEvents};
use zkctl_proto::ids::ConnId;

/// Streams read in one turn, and as many by I/O threads, before the disk is looked at again.
pub(super) const STREAMS_PER_TURN: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Socket {
    /// In the main loop, with this token.
    Here(usize),
    InIoThread(usize),
}

/// What an I/O thread has read from a client, and the server cannot take yet.
#[derive(Debug, Default)]
struct HeldRequests {
    bytes: Vec<u8>,
    /// How many of these bytes the server has.
    taken: usize,
    /// The client has closed its side.
    is_all: bool,
}

pub(super) struct Clients {
    sockets: HashMap<ConnId, Socket, FixedState>,
    /// Clients paused while too many requests are in flight, or peers while the disk lags, and whether each was read in its last turn.
    waiting: Vec<(usize, bool)>,
    pub(super) load: Load,
    /// See `socket_unsent_max`.
    unsent_max: Option<u32>,
    io_threads: IoThreads,
    /// What the I/O threads have reported.
    reports: VecDeque<Report>,
    /// Clients of I/O threads whose requests the server could not take at once.
    held: HashMap<ConnId, HeldRequests, FixedState>,
    /// The clients in `held` in the order of their turns, and some that are gone.
    held_turns: VecDeque<ConnId>,
}

/// Whether a client that had to wait may go on, or is gone.
fn is_admitted(ctx: &Ctx, token: usize) -> bool {
    match ctx.streams.get(token) {
        Some((StreamOwner::Client(conn), _)) => ctx.server.intake(*conn) != Intake::Throttled,
        Some((StreamOwner::Peer(link), _)) => ctx.server.takes_peer_bytes(*link),
        _ => true,
    }
}

impl Clients {
    /// Starts the I/O threads: `count` of them, or as many as suit the number of cores.
    pub(super) fn start(
        server: &mut Server,
        count: Option<usize>,
        began: Instant,
        waker: &Arc<Waker>,
        ledger: &Arc<SharedLedger>,
    ) -> io::Result<Clients> {
        let load = Load::new(count);
        tracing::info!("{load}");
        let io_threads = (0..load.threads()).map(|_| server.add_reader()).collect();
        Ok(Clients {
            sockets: HashMap::default(),
            waiting: Vec::new(),
            load,
            unsent_max: socket_unsent_max(),
            io_threads: IoThreads::start(io_threads, began, waker, ledger)?,
            reports: VecDeque::new(),
            held: HashMap::default(),
            held_turns: VecDeque::new(),
        })
    }

    /// Watches a new connection, and tells the server of it.
    pub(super) fn add(
        &mut self,
        ctx: &mut Ctx,
        conn: ConnId,
        ready: ReadyConnection,
        from: SocketAddr,
        is_exempt: bool,
    ) {
        let is_secure = ready.session.is_some();
        let Some(token) = ctx.add_stream(StreamOwner::Client(conn), ready.tcp, ready.session) else { return };
        if let Some((bytes, (_, stream))) = self.unsent_max.zip(ctx.streams.get_mut(token)) {
            stream.limit_unsent(bytes);
        }
        self.sockets.insert(conn, Socket::Here(token));
        ctx.handle(Event::ClientOpened { conn, ip: from.ip(), port: from.port(), is_secure, is_exempt });
        if let Some((subject, expires)) = ready.certificate {
            ctx.handle(Event::ClientCertificate { conn, subject: &subject, expires });
        }
    }

    /// A connection has ended in the main loop.
    pub(super) fn on_ended(&mut self, ctx: &mut Ctx, conn: ConnId) {
        self.sockets.remove(&conn);
        ctx.handle(Event::ClientClosed(conn));
    }

    /// Whether no client can go on. If so, the I/O threads wake the main loop from now on.
    pub(super) fn may_sleep(&self, ctx: &Ctx) -> bool {
        self.reports.is_empty()
            && !self.waiting.iter().any(|(token, _)| is_admitted(ctx, *token))
            && !self.held.keys().any(|conn| ctx.server.intake(*conn) == Intake::Open)
            && self.io_threads.may_sleep()
    }

    /// Queues clients that had to wait and may go on. They come before clients with new requests, which could else use up every turn.
    pub(super) fn readmit(&mut self, ctx: &mut Ctx) {
        if self.waiting.is_empty() {
            return;
        }
        let waiting = std::mem::take(&mut self.waiting);
        let (admitted, rest): (Vec<_>, Vec<_>) =
            waiting.into_iter().partition(|(token, _)| is_admitted(ctx, *token));
        self.waiting = rest;
        // Clients from which nothing was read in their last turn come first.
        let (served, unserved): (Vec<_>, Vec<_>) = admitted.into_iter().partition(|(_, served)| *served);
        ctx.streams.mark_readable_again(unserved.into_iter().chain(served).map(|(token, _)| token));
    }

    /// Whether a stream may be read now. `has_read`: something was read from it in this turn.
    pub(super) fn may_read(&mut self, ctx: &mut Ctx, token: usize, has_read: bool) -> bool {
        let Some((owner, stream)) = ctx.streams.get_mut(token) else { return false };
        let intake = match *owner {
            _ if stream.closing => return true,
            StreamOwner::Client(conn) => ctx.server.intake(conn),
            StreamOwner::Peer(link) if !ctx.server.takes_peer_bytes(link) => Intake::Throttled,
            StreamOwner::Peer(_) | StreamOwner::Dialling(_) => return true,
        };
        match intake {
            Intake::Open if !stream.has_too_much_unread() => return true,
            // It stays queued, though not among those that are ready.
            Intake::Throttled => {
                stream.queued = true;
                self.waiting.push((token, has_read));
            }
            // The client does not read its answers. It is read again when they are sent.
            Intake::Open | Intake::Paused => (stream.queued, stream.held) = (false, true),
        }
        false
    }

    /// Gives a client that has sent something to an I/O thread, if I/O threads are needed. False if it stays.
    pub(super) fn moves_to_io_thread(&mut self, ctx: &mut Ctx, token: usize) -> bool {
        if !self.load.wants_io_threads() {
            return false;
        }
        let Some((StreamOwner::Client(conn), stream)) = ctx.streams.get(token) else { return false };
        let conn = *conn;
        if !stream.is_quiet() {
            return false;
        }
        let Some((_, stream)) = ctx.streams.remove(token) else { return false };
        let io_thread = self.io_threads.take(conn, stream);
        self.sockets.insert(conn, Socket::InIoThread(io_thread));
        ctx.handle(Event::ClientMoved { conn, to_io_thread: true });
        true
    }

    /// An I/O thread has answered the instruction to give a connection back.
    fn on_returned(&mut self, ctx: &mut Ctx, from: usize, conn: ConnId, moved: Option<Box<MovedClient>>) {
        let may_move = moved.is_some() && self.sockets.contains_key(&conn) && !self.held.contains_key(&conn);
        match self.io_threads.end_move(from, conn, moved, may_move) {
            Arrival::InIoThread(io_thread) if may_move => {
                self.sockets.insert(conn, Socket::InIoThread(io_thread));
            }
            Arrival::InIoThread(_) => {}
            Arrival::Here(stream) => {
                let Some(token) = ctx.streams.add(StreamOwner::Client(conn), *stream) else {
                    return self.on_ended(ctx, conn);
                };
                self.sockets.insert(conn, Socket::Here(token));
                // TLS may hold bytes that bring no event.
                ctx.streams.mark_readable(token, false);
                ctx.handle(Event::ClientMoved { conn, to_io_thread: false });
            }
        }
    }

    /// Passes to the server what the I/O threads have read, and what else happened there.
    pub(super) fn take_reports(&mut self, ctx: &mut Ctx) {
        if self.io_threads.is_empty() {
            return;
        }
        if let Err(reason) = self.io_threads.check(Instant::now()) {
            ctx.exit(exit_code::ERROR, reason);
        }
        // Before new requests, which could else use up every turn. This also ends clients that send nothing more, at the earliest one
        // turn after their last request: the answer has left by then.
        self.serve_held(ctx);
        self.io_threads.reports(&mut self.reports);
        let mut taken = 0;
        while taken < STREAMS_PER_TURN
            && let Some(report) = self.reports.pop_front()
        {
            self.take_report(ctx, &report);
            self.io_threads.handled(&report);
            taken += report.events.len();
            for (conn, moved) in report.returned {
                self.on_returned(ctx, report.io_thread, conn, moved);
            }
            if let Some(mut workload) = report.workload {
                let is_there =
                    |conn: &ConnId| self.sockets.get(conn) == Some(&Socket::InIoThread(report.io_thread));
                workload.busiest.retain(|(conn, _)| is_there(conn));
                self.io_threads.balance(report.io_thread, &workload, !self.load.wants_io_threads());
            }
        }
    }

    fn take_report(&mut self, ctx: &mut Ctx, report: &Report) {
        if let Some(reason) = &report.failure {
            ctx.exit(exit_code::ERROR, reason);
        }
        if report.has_many_notes {
            ctx.handle(Event::CollectNotes);
        }
        let mut rest = &report.bytes[..];
        for (conn, event) in &report.events {
            match event {
                ClientEvent::Read(len) => {
                    let (bytes, others) = rest.split_at(*len);
                    rest = others;
                    self.on_read(ctx, *conn, bytes);
                }
                ClientEvent::Drained => ctx.handle_drained(Event::ClientDrained(*conn)),
                ClientEvent::SignOfLife => ctx.handle(Event::ClientAlive(*conn)),
                // What it has asked before is answered first.
                ClientEvent::Finished if self.sockets.contains_key(conn) => {
                    self.hold(*conn).is_all = true;
                }
                ClientEvent::Waits if self.sockets.contains_key(conn) => {
                    self.hold(*conn);
                }
                ClientEvent::Finished | ClientEvent::Waits => {}
                ClientEvent::CutOff(why) => ctx.handle(Event::ClientCutOff { conn: *conn, why }),
                ClientEvent::Lost => {
                    self.held.remove(conn);
                    self.on_lost(ctx, *conn);
                }
            }
        }
    }

    fn on_read(&mut self, ctx: &mut Ctx, conn: ConnId, bytes: &[u8]) {
        // The server may have closed the connection meanwhile.
        let Some(Socket::InIoThread(io_thread)) = self.sockets.get(&conn).copied() else { return };
        if let Some(held) = self.held.get_mut(&conn) {
            held.bytes.extend_from_slice(bytes);
        } else if ctx.server.intake(conn) == Intake::Open {
            ctx.handle(Event::ClientBytes { conn, bytes });
        } else {
            self.hold(conn).bytes.extend_from_slice(bytes);
            self.io_threads.instruct(io_thread, conn, Instruction::Wait);
        }
    }

    fn on_lost(&mut self, ctx: &mut Ctx, conn: ConnId) {
        if let Some(Socket::InIoThread(io_thread)) = self.sockets.remove(&conn) {
            self.io_threads.close(io_thread, conn);
            ctx.handle(Event::ClientClosed(conn));
        }
    }

    fn hold(&mut self, conn: ConnId) -> &mut HeldRequests {
        let turns = &mut self.held_turns;
        self.held.entry(conn).or_insert_with(|| {
            turns.push_back(conn);
            HeldRequests::default()
        })
    }

    /// Goes on with clients whose requests had to wait.
    fn serve_held(&mut self, ctx: &mut Ctx) {
        let mut served = Vec::new();
        for _ in 0..self.held_turns.len() {
            let Some(conn) = self.held_turns.pop_front() else { break };
            if !self.held.contains_key(&conn) {
                continue;
            }
            if ctx.server.intake(conn) != Intake::Open {
                self.held_turns.push_back(conn);
            } else if self.pass_held(ctx, conn) {
                served.push(conn);
            }
        }
        // They come last in the next turn.
        self.held_turns.extend(served);
    }

    /// Passes some of a client's requests to the server. False if that was all.
    fn pass_held(&mut self, ctx: &mut Ctx, conn: ConnId) -> bool {
        let now = ctx.now();
        let Some(held) = self.held.get_mut(&conn) else { return false };
        let from = held.taken;
        held.taken = held.bytes.len().min(from + READ_BYTES);
        let bytes = &held.bytes[from..held.taken];
        if !bytes.is_empty() {
            ctx.handle_at(now, Event::ClientBytes { conn, bytes });
            if held.is_all || held.taken < held.bytes.len() {
                return true;
            }
        }
        if self.held.remove(&conn).is_some_and(|held| held.is_all) {
            self.on_lost(ctx, conn);
        } else if let Some(Socket::InIoThread(io_thread)) = self.sockets.get(&conn).copied() {
            self.io_threads.instruct(io_thread, conn, Instruction::GoOn);
        }
        false
    }

    pub(super) fn send(
        &mut self,
        ctx: &mut Ctx,
        conn: ConnId,
        bytes: Vec<u8>,
        events: usize,
        reports_drained: bool,
    ) -> Option<Change> {
        match self.sockets.get(&conn).copied()? {
            Socket::Here(token) => return ctx.streams.send(token, bytes, events, reports_drained),
            Socket::InIoThread(io_thread) => self.io_threads.instruct(
                io_thread,
                conn,
                Instruction::Send { bytes, events, reports_drained },
            ),
        }
        None
    }

    pub(super) fn send_events(
        &mut self,
        ctx: &mut Ctx,
        conn: ConnId,
        events: Box<SharedEvents>,
        reports_drained: bool,
    ) -> Option<Change> {
        match self.sockets.get(&conn).copied()? {
            Socket::Here(token) => return ctx.streams.send_shared(token, *events, reports_drained),
            Socket::InIoThread(io_thread) => {
                self.io_threads.instruct(io_thread, conn, Instruction::Share { events, reports_drained })
            }
        }
        None
    }

    pub(super) fn pass_permit(&mut self, conn: ConnId, permit: Permit) {
        if let Some(Socket::InIoThread(io_thread)) = self.sockets.get(&conn).copied() {
            self.io_threads.instruct(io_thread, conn, Instruction::Permit(permit));
        }
    }

    /// Closes a connection after its output is sent. False if it has ended already.
    pub(super) fn close(&mut self, ctx: &mut Ctx, conn: ConnId) -> bool {
        match self.sockets.remove(&conn) {
            Some(Socket::Here(token)) => ctx.streams.close(token),
            Some(Socket::InIoThread(io_thread)) => {
                self.held.remove(&conn);
                self.io_threads.close(io_thread, conn);
            }
            None => return false,
        }
        true
    }

    /// Passes the instructions of this turn to the I/O threads.
    pub(super) fn flush(&mut self) {
        self.io_threads.flush();
    }

    /// Lets the I/O threads send what is left, and ends them.
    pub(super) fn end(&mut self) {
        self.io_threads.end(std::mem::take(&mut self.reports));
    }
}
