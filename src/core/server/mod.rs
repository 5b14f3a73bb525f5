//! One server, without IO: a coordinator of parts that own their state.
//!
//! [`Server`] describes the order of calls.
//!
//! | part | owns |
//! |---|---|
//! | `memory` | the memory budget, as types that only compute |
//! | `common` | no state: events, actions, settings, permits |
//! | `startup` | no state: makes the settings, and reads the disk at the start |
//! | `metrics` | counters, latencies, slow operations, debug lines |
//! | `io_thread` | reads in other threads, and the notes that they leave |
//! | `replica` | Zab, this server's role, read-only mode, stopping |
//! | `database` | tree, session table, storage, snapshots |
//! | `peers` | links to other servers, transfers to learners |
//! | `sessions` | admission, liveness and expiry of sessions |
//! | `writes` | proposing and forwarding of writes, syncs and session checks |
//! | `connections` | clients, their requests, replies and watches |
//! | `admin` | four-letter words, reports, admin commands |
//!
//! A part calls only methods of the parts above it, which it borrows for the call. None knows `Server`.

/// Borrows the parts that `Peers` works with.
macro_rules! peer_ctx {
    ($server:ident, $now:ident, $out:ident) => {
        &mut $crate::server::peers::PeerCtx {
            now: $now,
            out: $out,
            settings: &$server.settings,
            metrics: &mut $server.metrics,
            replica: &mut $server.replica,
            db: &mut $server.db,
        }
    };
}

/// Borrows the parts that `WritePath`, `Connections` and `Admin` work with.
macro_rules! ctx {
    ($server:ident, $now:ident, $out:ident) => {
        &mut $crate::server::writes::Ctx {
            now: $now,
            out: $out,
            settings: &$server.settings,
            metrics: &mut $server.metrics,
            replica: &mut $server.replica,
            db: &mut $server.db,
            peers: &mut $server.peers,
            sessions: &mut $server.sessions,
        }
    };
}

mod admin;
mod budget;
mod common;
mod connections;
mod database;
mod io_thread;
mod lock_deadlines;
mod memory;
mod metrics;
mod peers;
mod queries;
mod replica;
mod replication;
mod sessions;
mod startup;
mod top;
mod writes;

pub use admin::{Listing, Load, VERSION};
pub use common::{
    Action, AuditLine, CommandId, Event, GssAction, GssEvent, GssOutcome, Intake, KerberosRoles, Level,
    Party, PeerLogins, PeerPort, PeerPrincipals, Permit, ProcessFacts, RareWarning, Settings, SharedEvents,
    Unsent, closed_text, not_logged,
};
pub use io_thread::{IoThreadClient, IoThreadOutput, IoThreadReader};
pub use lock_deadlines::LockDeadlines;
pub use memory::{AccountId, Cause, CutOff, MemoryLimit, OutputLedger, Usage, client_share};
pub use metrics::LoadSamples;
pub(crate) use metrics::Stats;
pub use startup::{Environment, ServerParts, StartError, StoredState};

use crate::storage::Storage;
use crate::zab::{Input, Service, Zab};
use admin::Admin;
use connections::{Client, Connections};
use database::Database;
use metrics::{Meter, Metrics, Sample};
use peers::Peers;
use replica::Replica;
use sessions::Sessions;
use writes::WritePath;
use zkctl_proto::ids::{ConnId, LinkId};
use zkctl_proto::mutant;
use zkctl_proto::time::{Millis, Now};

/// If a deadline is handled this many milliseconds late, or half a tick, this server was suspended in between.
const PAUSE_MS: u64 = 500;

/// One ZooKeeper server: events in, actions out.
///
/// # Order of calls
///
/// 1. [`Settings::new`], [`StoredState::read`] and [`Server::new`] make the server, and [`Server::start`] starts it.
/// 2. The caller then works in turns. It passes what has happened to [`Server::handle`], with `Event::Tick` if the time of
///    [`Server::next_deadline`] has come, and ends the turn with `Event::TurnEnd`.
/// 3. It executes the actions in their order. Output is collected during a turn and leaves at its end: one buffer for each
///    connection and link, and one log batch. If executing the actions causes further events, another `Event::TurnEnd` follows them.
/// 4. After `Action::Exit`, the server ignores all events.
///
/// Between two events, the caller may ask the server anything, and each [`IoThreadReader`] may answer reads in its I/O thread.
///
/// # Invariants
///
/// - The same settings, stored state and events always lead to the same actions. `Now::mono` must never go back.
/// - The tree holds only txns that are committed and on this server's disk.
/// - A write is answered after it is applied. The answers of a connection have the order of its requests, and a watch event
///   precedes every answer that shows its change.
/// - No client is answered after this server's lease has ended.
pub struct Server {
    settings: Settings,
    metrics: Metrics,
    replica: Replica,
    db: Database,
    peers: Peers,
    sessions: Sessions,
    writes: WritePath,
    connections: Connections,
    admin: Admin,
    unsent: Unsent,
    exited: bool,
}

impl Server {
    pub fn new(parts: ServerParts) -> Server {
        let ServerParts { settings, stored: StoredState { database, members }, load_ms, memory } = parts;
        let mut metrics = Metrics::new(&settings);
        metrics.tally().record(Sample::DatabaseLoaded, load_ms);
        metrics.tally().record(Sample::TxnsLoaded, database.replayed.txns);
        let storage = Storage::new(settings.storage.clone(), &database);
        let mut server = Server {
            metrics,
            replica: Replica::new(&settings, Zab::new(settings.zab.clone(), members, database.zab)),
            db: Database::new(&settings, database.tree, database.sessions, storage),
            peers: Peers::new(&settings),
            sessions: Sessions::new(&settings),
            writes: WritePath::default(),
            connections: Connections::new(&settings),
            admin: Admin::default(),
            unsent: Unsent::default(),
            exited: false,
            settings,
        };
        server.limit_memory(memory);
        server
    }

    /// A new I/O thread, which can answer reads in another thread.
    pub fn add_reader(&mut self) -> IoThreadReader {
        self.db.add_reader(&self.settings, Meter::new(self.metrics.namespaces().is_some()))
    }

    /// Starts the election, or standalone service. Must be called once, before `handle`.
    pub fn start(&mut self, now: Now, out: &mut Vec<Action>) {
        self.metrics.on_start(now);
        self.review_fit(out);
        self.replica.drive(|zab, actions| zab.start(now.mono, actions));
        self.replica.save_members(&self.settings, None, out);
        self.end_turn(now, out);
    }

    /// Handles one event. What the caller has to do is appended to `out`.
    pub fn handle(&mut self, now: Now, event: Event<'_>, out: &mut Vec<Action>) {
        if self.exited {
            return;
        }
        self.metrics.set_time(now.micros);
        if mutant!(self.is_overdue(now), NoLeaseCheckBeforeEvent => false) {
            self.on_event(now, Event::Tick, out);
        }
        self.on_event(now, event, out);
        self.lend_tree();
    }

    /// Whether the lease or a hold has ended unnoticed, as during a pause. No client may be answered before that is handled.
    fn is_overdue(&self, now: Now) -> bool {
        let end = self.connections.hold_deadline().or(self.zab().failover().service_end());
        end.is_some_and(|end| now.mono >= end)
    }

    fn on_event(&mut self, now: Now, event: Event<'_>, out: &mut Vec<Action>) {
        match event {
            Event::ClientOpened { conn, ip, port, is_secure, is_exempt } => {
                let client = Client::new(ip, port, is_secure, now.mono);
                self.connections.on_opened(ctx!(self, now, out), conn, client, is_exempt);
            }
            Event::ClientRefused => {
                self.metrics.tally().auth_failed += 1;
                self.metrics.tally().failed_handshakes += 1;
            }
            Event::ClientCertificate { conn, subject, expires } => {
                self.connections.on_certificate(&self.settings, conn, subject, expires)
            }
            Event::ClientBytes { conn, bytes } => self.on_client_bytes(now, conn, bytes, out),
            Event::ClientMoved { conn, to_io_thread } => self.connections.on_moved(conn, to_io_thread),
            Event::CollectNotes => self.connections.collect_notes(ctx!(self, now, out)),
            Event::ClientAlive(conn) => self.connections.on_sign_of_life(ctx!(self, now, out), conn),
            Event::ClientCutOff { conn, why } => {
                self.connections.log_cut_off(ctx!(self, now, out), conn, why)
            }
            Event::ClientClosed(conn) => self.connections.on_closed(ctx!(self, now, out), conn),
            Event::ClientDrained(conn) => {
                if !self.admin.on_drained(now, &mut self.connections, conn) {
                    self.connections.on_drained(ctx!(self, now, out), &mut self.writes, conn);
                }
            }
            Event::PeerAccepted { link, port, from } => {
                self.peers.on_accepted(peer_ctx!(self, now, out), link, port, from)
            }
            Event::PeerDialled(link) => self.peers.on_dialled(peer_ctx!(self, now, out), link),
            Event::PeerDialFailed { link, refused } => {
                self.peers.on_dial_failed(peer_ctx!(self, now, out), link, refused)
            }
            Event::PeerBytes { link, bytes } => self.on_peer_bytes(now, link, bytes, out),
            Event::PeerDrained(link) => self.peers.on_drained(peer_ctx!(self, now, out), link),
            Event::PeerClosed(link) => self.peers.on_closed(peer_ctx!(self, now, out), link),
            Event::Disk(done) => self.on_disk(now, done, out),
            Event::Gss(event) => self.on_gss(now, event, out),
            Event::HostsExpected(hosts) => self.peers.expect(hosts),
            Event::Memory(limit) => return self.limit_memory(limit),
            Event::Unsent(unsent) => {
                self.unsent = unsent;
                return self.count_memory();
            }
            Event::DebugLogging(is_on) => self.metrics.set_logs_debug(is_on),
            Event::Tick => self.on_tick(now, out),
            Event::TurnEnd => return self.end_turn(now, out),
            Event::Oracle(approves) => {
                // The answer moves the deadlines by which the next tick would detect a pause.
                self.detect_pause(now);
                self.replica.input(now, Input::Oracle(approves));
            }
            Event::Facts(facts) => {
                self.admin.on_facts(ctx!(self, now, out), &self.writes, &mut self.connections, &facts)
            }
            Event::Command { id, order } => {
                self.admin.on_command(ctx!(self, now, out), &mut self.writes, id, order)
            }
            Event::Stop => self.transfer_and_stop(now, out),
        }
        self.drain(now, out);
        if self.settings.read_only_mode {
            self.review_read_only(now, out);
        }
        self.metrics.flush_debug(out);
    }

    /// When the caller must next send `Event::Tick`.
    pub fn next_deadline(&self) -> Option<Millis> {
        let has_work_left = self.admin.has_listings_due() || self.connections.has_postponed();
        let deadlines = [
            self.replica.next_deadline(),
            self.db.next_deadline(),
            self.peers.links.next_deadline(),
            self.sessions.next_deadline(&self.replica),
            self.writes.expiry_deadline(&self.replica, &self.db),
            self.connections.next_idle_check(),
            self.connections.hold_deadline(),
            has_work_left.then_some(Millis(0)),
        ];
        deadlines.into_iter().flatten().min()
    }

    fn on_client_bytes(&mut self, now: Now, conn: ConnId, bytes: &[u8], out: &mut Vec<Action>) {
        let ctx = ctx!(self, now, out);
        let Some(word) = self.connections.on_bytes(ctx, &mut self.writes, conn, bytes) else { return };
        self.connections.collect_notes(ctx);
        if self.admin.on_word(ctx, &self.writes, &mut self.connections, conn, word) {
            self.transfer_and_stop(now, out);
        }
    }

    fn on_peer_bytes(&mut self, now: Now, link: LinkId, bytes: &[u8], out: &mut Vec<Action>) {
        let Some(mut inbound) = self.peers.on_bytes(peer_ctx!(self, now, out), link, bytes) else { return };
        while self.peers.receive_next(peer_ctx!(self, now, out), &mut inbound) {
            self.drain(now, out);
        }
    }

    fn on_gss(&mut self, now: Now, event: GssEvent, out: &mut Vec<Action>) {
        match event {
            GssEvent::Stepped(Party::Client(conn), outcome) => {
                self.connections.on_gss_step(ctx!(self, now, out), conn, outcome);
            }
            GssEvent::Stepped(Party::Caller(link) | Party::Callee(link), outcome) => {
                if self.peers.on_gss_step(peer_ctx!(self, now, out), link, outcome) {
                    self.on_peer_bytes(now, link, &[], out);
                }
            }
            GssEvent::CanonicalName { host, name } => self.peers.on_canonical_name(host, name),
        }
    }

    fn on_tick(&mut self, now: Now, out: &mut Vec<Action>) {
        self.detect_pause(now);
        self.connections.collect_notes(ctx!(self, now, out));
        self.peers.links.on_tick(now.mono, out);
        if self.db.has_too_much_backlog() {
            self.replica.drive(|zab, _| zab.on_links_unread(now.mono));
        }
        let has_unclaimed_locks = self.sessions.expiry_delay().has_unclaimed_locks();
        self.replica.drive(|zab, _| zab.set_unclaimed_locks(has_unclaimed_locks));
        self.replica.input(now, Input::Tick);
        self.drain(now, out);
        self.sessions.review(now, self.replica.zab());
        let ctx = ctx!(self, now, out);
        self.connections.expire_hold(ctx, &mut self.writes);
        self.writes.expire_sessions(ctx);
        for session in ctx.sessions.expire_local(now, ctx.replica, ctx.metrics, ctx.out) {
            self.connections.close_session(ctx, session);
        }
        self.writes.expire_znodes(ctx);
        // Listings and postponed requests can take long. I/O threads may read meanwhile.
        self.lend_tree();
        let ctx = ctx!(self, now, out);
        self.admin.continue_listings(ctx, &self.writes, &mut self.connections);
        self.connections.continue_postponed(ctx, &mut self.writes);
        self.connections.close_idle(ctx);
    }

    /// Detects that this server was suspended (SIGSTOP, swapping, a paused machine). What clients have sent meanwhile is still
    /// unread, and learners report their active sessions with the next PING. Until each of them has, and for one tick at
    /// least, no session expires.
    fn detect_pause(&mut self, now: Now) {
        let due = self.zab().next_deadline().into_iter().chain(self.connections.next_idle_check()).min();
        let is_late_by = |ms: u64| due.is_some_and(|due| now.mono > due + ms);
        if is_late_by(PAUSE_MS.min(self.settings.tick_ms / 2)) {
            self.sessions.postpone_expiry(now, due.unwrap_or(now.mono), now.mono + self.settings.tick_ms);
            self.replica.drive(|zab, _| zab.on_pause(now.mono));
        }
    }

    fn review_read_only(&mut self, now: Now, out: &mut Vec<Action>) {
        match self.replica.review_read_only(now, self.settings.tick_ms, out) {
            Some(true) => {
                self.sessions.renew_local(now);
                self.connections.end_hold(ctx!(self, now, out), &mut self.writes, "there is no quorum");
            }
            Some(false) => {
                self.connections.close_all(ctx!(self, now, out));
                self.sessions.on_read_only_ended(&self.settings);
            }
            None => {}
        }
    }

    /// Ends a turn: everything that was queued for clients, peers and the disk is handed out.
    fn end_turn(&mut self, now: Now, out: &mut Vec<Action>) {
        self.drain(now, out);
        self.replica.disconnect_stuck_learners(now, |zab| self.db.refuses_writes(zab));
        if self.db.storage().gauge.may_have_used_half_of_reserve() {
            self.replica.drive(|zab, actions| zab.on_reserve_shrinking(now.mono, actions));
        }
        self.writes.submit_pending_closes(ctx!(self, now, out));
        self.drain(now, out);
        if matches!(self.service(), Service::Leading(_)) {
            self.metrics.on_commits(now, self.replica.zab());
        }
        let is_learner = self.replica.leader_link().is_some();
        self.metrics.log_slowest(now, self.replica.zab().history(), is_learner, out);
        self.replica.drive(|zab, _| zab.on_turn_end());
        self.count_memory();
        for link in self.peers.continue_transfers(peer_ctx!(self, now, out)) {
            self.peers.abort_transfer(peer_ctx!(self, now, out), link, "it receives too slowly");
            self.drain(now, out);
        }
        self.db.review_needed_files(now.mono, self.replica.zab(), self.replica.is_stopping(), out);
        self.db.continue_snapshot(
            now.mono,
            self.replica.is_stopping(),
            self.settings.slice,
            &mut self.metrics,
            out,
        );
        self.peers.links.flush(out);
        self.connections.limit_watches(ctx!(self, now, out));
        self.connections.flush(ctx!(self, now, out));
        self.peers.flush_gss(self.settings.me, self.replica.zab().members(), out);
        self.connections.flush_gss(out);
        self.admin.forget_closed(&self.connections);
        self.review_fit(out);
        if self.db.flush(now, self.replica.is_stopping(), &mut self.metrics, out) {
            self.exit(0, String::new(), out);
        }
    }

    fn lend_tree(&mut self) {
        if !self.exited {
            self.connections.lend_tree(&mut self.db);
        }
    }

    /// Lets another server lead if this one does, so that writes hardly wait, and then stops.
    fn transfer_and_stop(&mut self, now: Now, out: &mut Vec<Action>) {
        if !self.replica.transfer_to_stop(now) {
            self.stop(now, out);
        }
    }

    /// Stops in order: closes all clients, and exits once everything is on disk.
    fn stop(&mut self, now: Now, out: &mut Vec<Action>) {
        if !self.db.storage().lacks_file() {
            self.db.abandon_snapshot();
        }
        self.replica.stop(now);
        self.connections.close_all(ctx!(self, now, out));
    }

    fn exit(&mut self, code: u8, reason: String, out: &mut Vec<Action>) {
        self.exited = true;
        out.push(Action::Exit { code, reason });
    }
}
