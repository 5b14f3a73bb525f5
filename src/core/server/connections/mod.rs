//! Client connections: their handshakes, requests, replies and watches, and the limits on all of them together.
//!
//! Replies are written in the order of the requests on the same connection. So a read waits for the writes before it; other
//! connections do not. Output is collected during a turn, and leaves at its end in one buffer per connection.

mod audit;
mod authentication;
mod client;
mod cut_off;
mod handshake;
mod hold;
mod identities;
mod keeper;
mod kerberos;
mod large_requests;
mod leader_transfer;
mod read_window;
mod replies;
mod requests;
mod streaming;
mod table;
mod turn_budget;
mod watches;

pub(crate) use client::Client;
pub(crate) use requests::WordRequest;

use crate::server::common::{Action, Intake, Level, Settings};
use crate::server::io_thread::InIoThread;
use crate::server::memory::Budget;
use crate::server::metrics::{Counter, Traffic};
use crate::server::writes::Ctx;
use crate::tree::WatchTable;
use crate::zab::TxnBlocks;
use audit::Audit;
use client::ClientStage;
use hold::Hold;
use kerberos::ClientKerberos;
use large_requests::Uploads;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::RangeBounds;
use streaming::Streaming;
use table::ClientTable;
use turn_budget::TurnBudget;
use watches::EventSharing;
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::keyed_map::KeyedMap;
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;
use zkctl_proto::wire::opcode::OpCode;

/// How often idle connections are looked for, in milliseconds.
const IDLE_CHECK_MS: u64 = 1000;

pub(crate) struct Connections {
    clients: ClientTable,
    /// How many of them are in I/O threads.
    io_thread_clients: usize,
    by_session: KeyedMap<SessionId, ConnId>,
    per_ip: BTreeMap<IpAddr, usize>,
    /// Connections with output that leaves at the end of the turn.
    dirty: Vec<ConnId>,
    /// Connections that are closed at the end of the turn, after everything for peers has left. When thousands of clients
    /// are closed because the leader is lost, votes must not wait for that.
    closed: Vec<ConnId>,
    /// Requests in flight: the sum of `Client::counted`.
    outstanding: usize,
    outstanding_bytes: usize,
    /// Bytes of the large requests among them.
    large_bytes: usize,
    /// The sum of all `ReadWindow::bytes`.
    window_bytes: usize,
    /// How many of the unanswered requests are syncs.
    syncs: usize,
    uploads: Uploads,
    /// Holds the bodies of unanswered writes.
    bodies: TxnBlocks,
    watches: WatchTable,
    /// False while the notes of I/O threads may hold watches that are not in `watches`.
    has_all_watches: bool,
    next_watch_check: Millis,
    budget: TurnBudget,
    audit: Audit,
    next_idle_check: Millis,
    sharing: EventSharing,
    streaming: Streaming,
    kerberos: Option<Box<ClientKerberos>>,
    /// `Some` while clients wait for the next leader.
    hold: Option<Hold>,
}

pub(crate) struct Counts {
    pub(crate) connections: usize,
    pub(crate) in_io_threads: usize,
    pub(crate) sessions: usize,
    pub(crate) addresses: usize,
    /// Requests in flight.
    pub(crate) requests: usize,
}

impl Connections {
    pub(crate) fn new(settings: &Settings) -> Connections {
        let seed = settings.seed;
        Connections {
            clients: ClientTable::new(seed),
            io_thread_clients: 0,
            by_session: KeyedMap::new(seed),
            per_ip: BTreeMap::new(),
            dirty: Vec::new(),
            closed: Vec::new(),
            outstanding: 0,
            outstanding_bytes: 0,
            large_bytes: 0,
            window_bytes: 0,
            syncs: 0,
            uploads: Uploads::default(),
            bodies: TxnBlocks::default(),
            watches: WatchTable::new(seed),
            has_all_watches: true,
            next_watch_check: Millis(0),
            budget: TurnBudget::new(settings.turn_work),
            audit: Audit::new(settings.audit_user.clone()),
            next_idle_check: Millis(0),
            sharing: EventSharing::new(settings),
            streaming: Streaming::default(),
            kerberos: settings.kerberos.clients.clone().map(ClientKerberos::new).map(Box::new),
            hold: None,
        }
    }

    pub(crate) fn get(&self, conn: ConnId) -> Option<&Client> {
        self.clients.get(&conn)
    }

    pub(crate) fn range(&self, conns: impl RangeBounds<ConnId>) -> impl Iterator<Item = (&ConnId, &Client)> {
        self.clients.range(conns)
    }

    pub(crate) fn watches(&self) -> &WatchTable {
        &self.watches
    }

    pub(crate) fn counts(&self) -> Counts {
        let (connections, sessions, addresses) =
            (self.clients.len(), self.by_session.len(), self.per_ip.len());
        Counts {
            connections,
            in_io_threads: self.io_thread_clients,
            sessions,
            addresses,
            requests: self.outstanding,
        }
    }

    /// Each address with the number of its connections.
    pub(crate) fn per_address(&self) -> impl Iterator<Item = (IpAddr, usize)> {
        self.per_ip.iter().map(|(ip, count)| (*ip, *count))
    }

    /// Resets the counters of all connections, for `crst`.
    pub(crate) fn reset_traffic(&mut self) {
        self.clients.values_mut().for_each(|client| client.traffic = Traffic::default());
    }

    pub(crate) fn next_idle_check(&self) -> Option<Millis> {
        (!self.clients.is_empty()).then_some(self.next_idle_check)
    }

    fn debug(&self, ctx: &mut Ctx<'_>, conn: ConnId, what: impl FnOnce(&Client) -> String) {
        if let Some(client) = self.clients.get(&conn) {
            ctx.metrics.debug(|| format!("{client}: {}", what(client)));
        }
    }

    pub(crate) fn on_certificate(&mut self, settings: &Settings, conn: ConnId, subject: &str, expires: u64) {
        if let Some(client) = self.clients.get_mut(&conn) {
            client.identities.add(|all| settings.rules.add_certificate(all, subject));
            client.certificate = Some(Box::new(client::Certificate { subject: subject.into(), expires }));
        }
    }

    pub(crate) fn on_opened(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, client: Client, is_exempt: bool) {
        let stats = ctx.metrics.tally();
        stats.connections += 1;
        if !client.is_secure {
            stats.plain[usize::from(client.ip.is_loopback())] += 1;
        }
        let count = self.per_ip.entry(client.ip).or_default();
        *count += 1;
        let (per_ip, all) = (ctx.settings.connections_per_ip, ctx.settings.connections);
        let refusal = if ctx.replica.is_stopping() {
            Some("this server is stopping".to_owned())
        } else if is_exempt {
            None
        } else if per_ip > 0 && *count > per_ip {
            Some(format!("Too many connections from /{} - max is {per_ip} (maxClientCnxns)", client.ip))
        } else if all > 0 && self.clients.len() >= all {
            Some(format!("Too many connections max allowed is {all} (maxCnxns)"))
        } else {
            None
        };
        let address = client.address();
        self.clients.insert(conn, client);
        if let Some(reason) = refusal {
            stats.connections_rejected += 1;
            ctx.log(Level::Warn, "connection", || {
                format!("refused a client connection from {address}: {reason}")
            });
            self.close(ctx, conn);
        }
    }

    pub(crate) fn on_moved(&mut self, conn: ConnId, to_io_thread: bool) {
        if let Some(client) = self.clients.get_mut(&conn) {
            self.io_thread_clients -= usize::from(client.in_io_thread.is_some());
            self.io_thread_clients += usize::from(to_io_thread);
            client.in_io_thread = to_io_thread.then(InIoThread::default);
            // For its first permit.
            self.mark_dirty(conn);
        }
    }

    /// The client, or the network, has ended the connection.
    pub(crate) fn on_closed(&mut self, ctx: &mut Ctx<'_>, conn: ConnId) {
        match self.clients.get(&conn) {
            Some(client) if client.stage == ClientStage::Open && client.undecided_close().is_none() => {
                ctx.log(Level::Info, "ended", || {
                    format!("Unable to read additional data from {client}: its connection has ended, but its session is still open")
                });
            }
            _ => self.debug(ctx, conn, |_| "its connection has ended".into()),
        }
        ctx.metrics.tally().count(Counter::ConnectionDropped, 1);
        self.forget(ctx, conn);
    }

    /// Removes a connection that has ended, and its watches.
    fn forget(&mut self, ctx: &mut Ctx<'_>, conn: ConnId) {
        let Some(client) = self.clients.remove(&conn) else { return };
        mutant!(client.revoke_permit(), PermitOutlivesConnection => ());
        if let Some(sampler) = ctx.metrics.meter().sampler() {
            sampler.on_closed(conn, || client.name(&ctx.settings.rules));
        }
        self.io_thread_clients -= usize::from(client.in_io_thread.is_some());
        if let Some((cxid, is_submitted)) = client.undecided_close() {
            ctx.sessions.keep_close(client.session, cxid, is_submitted && ctx.replica.has_leader());
        }
        client.note_departure(ctx);
        self.outstanding -= client.counted;
        self.outstanding_bytes -= client.counted_bytes();
        client.upload.into_iter().for_each(|id| self.uploads.end(id, ctx.now.mono));
        self.large_bytes -= client.pending.iter().map(|p| p.large).sum::<usize>();
        self.window_bytes -= client.window.bytes();
        self.syncs -= client.pending.iter().filter(|p| p.op == OpCode::Sync).count();
        self.remove_watches(conn);
        self.streaming.on_closed(ctx.db, conn);
        self.kerberos.iter_mut().for_each(|kerberos| kerberos.on_closed(conn));
        if self.by_session.get(&client.session) == Some(&conn) {
            self.by_session.remove(&client.session);
        }
        if let Some(count) = self.per_ip.get_mut(&client.ip) {
            *count -= 1;
            if *count == 0 {
                self.per_ip.remove(&client.ip);
            }
        }
    }

    /// Closes a connection after everything in its buffer is sent. An answer that is being streamed breaks off.
    fn close(&mut self, ctx: &mut Ctx<'_>, conn: ConnId) {
        let withholds = self.withholds_output(ctx);
        if let Some(client) = self.clients.get_mut(&conn) {
            if withholds && client.session.0 != 0 || self.streaming.contains(conn) {
                client.out.clear();
            }
            if let Some(bytes) = client.take_output(ctx.metrics.tally()) {
                ctx.out.push(Action::ClientSend { conn, bytes, events: 0, reports_drained: false });
            }
            self.closed.push(conn);
            self.forget(ctx, conn);
        }
    }

    /// Closes the connection of a session, if it has one at this server.
    pub(crate) fn close_session(&mut self, ctx: &mut Ctx<'_>, session: SessionId) {
        if let Some(conn) = self.by_session.get(&session).copied() {
            self.close(ctx, conn);
        }
    }

    /// Closes all connections with a session. Others may wait for the answer to a four-letter word, or be about to ask;
    /// they are closed only when the server stops.
    pub(crate) fn close_all(&mut self, ctx: &mut Ctx<'_>) {
        let ended = self.range(..).filter(|(_, c)| c.is_in_session() || ctx.replica.is_stopping());
        for conn in ended.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            self.close(ctx, conn);
        }
    }

    /// Closes connections that have not begun a session in time or do not read a long answer, and those that were idle for
    /// a whole session timeout: the client has died or has moved to another server, and the end of the connection was
    /// lost.
    pub(crate) fn close_idle(&mut self, ctx: &mut Ctx<'_>) {
        let (now, limit) = (ctx.now, ctx.settings.sessionless_ms);
        if now.mono < self.next_idle_check {
            return;
        }
        self.next_idle_check = now.mono + IDLE_CHECK_MS;
        // After a pause much of what clients have sent is still unread, so they only seem idle.
        if ctx.sessions.is_expiry_postponed(now) || self.hold.is_some() {
            return;
        }
        self.review_uploads(ctx);
        let silent = self.range(..).filter(|(_, c)| match c.stage {
            ClientStage::AwaitingHandshake => now.mono - c.opened > limit,
            // The client may have sent something that is not read at the moment.
            ClientStage::Open if c.paused || !c.pending.is_empty() => false,
            ClientStage::Open => now.mono - c.last_active > c.timeout_ms as u64,
            // The session cannot be created, because the disk hangs or there is no quorum. The client has given up by
            // now.
            ClientStage::OpeningSession => now.mono - c.opened > c.timeout_ms as u64,
            ClientStage::Closing => now.mono - c.last_active > limit,
        });
        for (conn, stage) in silent.map(|(conn, client)| (*conn, client.stage)).collect::<Vec<_>>() {
            ctx.metrics.tally().sessionless_expired += u64::from(stage == ClientStage::AwaitingHandshake);
            match self.clients.get(&conn).filter(|_| stage == ClientStage::Open) {
                Some(client) => ctx.log(Level::Info, "idle", || {
                    format!(
                        "Closing the connection of {client}: nothing was received within its timeout of {}ms",
                        client.timeout_ms
                    )
                }),
                None => self
                    .debug(ctx, conn, |_| "closed its connection: nothing was received for too long".into()),
            }
            self.close(ctx, conn);
        }
    }

    fn mark_dirty(&mut self, conn: ConnId) {
        if let Some(client) = self.clients.get_mut(&conn)
            && !client.dirty
        {
            client.dirty = true;
            self.dirty.push(conn);
        }
    }

    /// Ends a turn: hands out replies, events, permits and audit lines.
    pub(crate) fn flush(&mut self, ctx: &mut Ctx<'_>) {
        assert!(self.by_session.len() <= self.clients.len(), "each session here has a connection");
        assert!(self.io_thread_clients <= self.clients.len(), "only open connections are at fronts");
        if self.clients.is_empty() {
            assert_eq!(self.outstanding, 0, "requests in flight belong to connections");
            assert_eq!(self.outstanding_bytes, 0, "so do their bytes");
            assert_eq!((self.window_bytes, self.syncs), (0, 0), "so do windows and syncs");
        }
        self.flush_streams(ctx);
        let withholds = self.withholds_output(ctx);
        for conn in self.dirty.drain(..) {
            let Some(client) = self.clients.get_mut(&conn) else { continue };
            client.dirty = false;
            if withholds && client.session.0 != 0 || self.streaming.contains(conn) {
                continue;
            }
            if let Some(bytes) = client.take_output(ctx.metrics.tally()) {
                client.last_out = bytes.len() as u32;
                let events = std::mem::take(&mut client.events);
                ctx.out.push(Action::ClientSend { conn, bytes, events, reports_drained: client.paused });
            }
            if let Some(permit) = client.next_permit(conn, &ctx.settings.rules) {
                ctx.out.push(Action::ClientPermit { conn, permit });
            }
        }
        ctx.out.extend(self.closed.drain(..).map(Action::ClientClose));
        self.budget.end_turn(withholds);
        self.sharing.work = 0;
        self.audit.flush(ctx.out);
    }

    /// Whether the runtime should read from a client connection now.
    pub(crate) fn intake(&self, settings: &Settings, budget: &Budget, conn: ConnId) -> Intake {
        let bytes_max = budget.requests_max();
        // The server has closed the connection, and the runtime still has to write the last answer. To read the
        // client's end (`nc -N`) before that would drop the answer.
        let Some(client) = self.clients.get(&conn) else { return Intake::Paused };
        let held_back =
            client.stage == ClientStage::OpeningSession && client.inbound.len() > settings.frame_max;
        let is_full = self.outstanding >= settings.outstanding_max.max(1)
            || mutant!(self.outstanding_bytes >= bytes_max, RequestBytesUnbounded => false);
        if client.paused || held_back {
            Intake::Paused
        } else if client.postponed || self.budget.is_spent() || self.has_held_enough(client, bytes_max) {
            Intake::Throttled
        } else if (is_full && !client.pending.is_empty()) || self.lacks_room_for_frame(client, budget) {
            // Other connections are still read: their pings keep sessions alive (`shouldThrottle` in Apache ZooKeeper).
            Intake::Throttled
        } else {
            Intake::Open
        }
    }

    /// How many bytes may be read at once from a connection, or with `None` from any.
    pub(crate) fn read_max(&self, budget: &Budget, conn: Option<ConnId>) -> usize {
        let missing = conn.and_then(|conn| self.admitted_bytes(self.get(conn)?, budget));
        self.budget.input_share.saturating_add(missing.unwrap_or(0))
    }

    /// Appends a piece of the answer to a four-letter word. After the last one the connection is closed.
    pub(crate) fn answer_word(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, text: &str, is_last: bool) {
        let Some(client) = self.clients.get_mut(&conn) else { return };
        client.out.extend_from_slice(text.as_bytes());
        if is_last {
            ctx.metrics.tally().sent += 1;
            self.close(ctx, conn);
        } else {
            self.mark_dirty(conn);
        }
    }

    /// Stops reading from a client until its answer is made in a later turn. If the client has already shut down its
    /// side, reading that now would end the connection before the answer.
    pub(crate) fn pause_until_answered(&mut self, conn: ConnId) {
        if let Some(client) = self.clients.get_mut(&conn) {
            client.paused = true;
        }
    }

    /// The client has read a piece of a long answer, so it is not idle.
    pub(crate) fn mark_active(&mut self, now: Millis, conn: ConnId) {
        if let Some(client) = self.clients.get_mut(&conn) {
            client.last_active = now;
        }
    }
}
