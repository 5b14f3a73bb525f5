//! One server: Zab, tree, sessions, storage and client connections, without IO.
//!
//! The caller passes events to `handle(now, event, &mut actions)` and executes the actions; `next_deadline()` says when
//! it wants a tick. Output is collected during a turn and leaves at its end: one buffer per connection and link, one
//! log batch. This is the core; fronts answer reads beside it (`front`). Deliberately absent: sockets, files, clocks, threads.

#[path = "admin/reports.rs"]
mod admin;
#[path = "connections/audit.rs"]
mod audit;
#[path = "connections/authentication.rs"]
mod authentication;
#[path = "connections/client.rs"]
mod client;
#[path = "connections/table.rs"]
mod client_table;
#[path = "connections/requests.rs"]
mod clients;
#[path = "connections/watches.rs"]
mod deliver;
mod details;
mod disk_space;
#[path = "metrics/distribution.rs"]
mod distribution;
#[path = "common/event.rs"]
mod event;
#[path = "writes/expiry.rs"]
mod expiry;
#[path = "sessions/pending_closes.rs"]
mod farewell;
mod front;
#[path = "connections/leader_transfer.rs"]
mod hand_over;
#[path = "peers/links.rs"]
mod links;
#[path = "admin/listings.rs"]
mod listings;
mod local_sessions;
#[path = "peers/transfers.rs"]
mod log_transfer;
#[path = "metrics/series.rs"]
mod measured;
#[path = "admin/mntr.rs"]
mod metrics;
#[path = "metrics/timings.rs"]
mod moments;
#[path = "admin/commands.rs"]
mod orders;
#[path = "peers/authentication.rs"]
mod peer_login;
#[path = "common/rare_warning.rs"]
mod rare_warning;
#[path = "replica/read_only.rs"]
mod read_only;
#[path = "writes/reconfig.rs"]
mod reconfig;
#[path = "writes/forwarded.rs"]
mod relay;
#[path = "common/settings.rs"]
mod settings;
#[path = "metrics/slow_operations.rs"]
mod slow_operations;
#[path = "metrics/stats.rs"]
mod stats;
#[path = "sessions/throttle.rs"]
mod throttle;
#[path = "database/snapshots.rs"]
mod transfer;
#[path = "connections/turn_budget.rs"]
mod turn_work;
#[path = "queries.rs"]
mod views;
#[path = "writes/mod.rs"]
mod writes;

pub use admin::VERSION;
pub use audit::AuditLine;
pub use event::{Action, Event, Intake, Level, PeerPort, ProcessFacts};
pub use expiry::ExpirySettings;
pub use front::{Front, FrontClient, FrontOutput, Permit};
pub use links::closed_text;
pub use listings::Listing;
pub use orders::OrderId;
pub use peer_login::PeerLogins;
pub use rare_warning::{RareWarning, not_logged};
pub use settings::{ConfFacts, ServerParts, Settings};
pub use stats::Stats;
pub use views::Load;

use crate::pipeline::Prepare;
use crate::session::password::SessionIds;
use crate::session::{SessionTable, SessionTracker, Touches};
use crate::storage::{Batch, BatchDone, Lane, LogItem, Recovered, Spaces, Storage, StorageEvent};
use crate::tree::shared::Shared;
use crate::tree::{CursorId, Tree, WatchTable};
use crate::zab::{self, Input, Message, Reloaded, Service, Zab};
use audit::Audit;
use bytes::Bytes;
use client::Client;
use client_table::ClientTable;
use details::{Details, SLOW_SYNC};
use expiry::Expiry;
use farewell::Farewell;
use front::Notes;
use hand_over::HeldForward;
use links::{Links, PeerEvent};
use measured::{Counter, Summed};
use moments::Moments;
use orders::Orders;
use read_only::ReadOnly;
use relay::Asker;
use slow_operations::SlowOperations;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use throttle::Throttle;
use turn_work::TurnWork;
use zkctl_proto::config::Member;
use zkctl_proto::ids::{ConnId, LinkId, SessionId, Sid};
use zkctl_proto::keyed_map::KeyedMap;
use zkctl_proto::limits;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::{Millis, Now};
use zkctl_proto::wire::vote::Notification;
use zkctl_proto::wire::words::Word;
use zkctl_proto::zxid::Zxid;

/// Exit codes of the original that the core uses. The runtime uses others.
mod exit {
    /// The disk failed, or files on it are damaged.
    pub(super) const DISK: u8 = 1;
    /// A committed txn cannot be applied.
    pub(super) const UNMATCHED: u8 = 12;
}

/// If a deadline is handled this many milliseconds late, or half a tick, this server was suspended in between.
const PAUSE_MS: u64 = 500;

/// State that only a leader or a standalone server has.
struct LeaderState {
    tracker: SessionTracker,
    prepare: Prepare,
    expiry: Expiry,
    began: Millis,
    /// Exceeded quotas are not reported before this time.
    next_quota_report: Millis,
    /// By leadership check (`Zab::barrier`): the replies that are sent once it has succeeded.
    pending_replies: BTreeMap<u64, PendingReply>,
}

/// A reply that is sent only after a quorum has confirmed that this server still leads.
enum PendingReply {
    /// To a sync of one of this server's clients.
    Sync(ConnId, i32),
    /// To a client of this server that wants to resume a session which is unknown here or closing.
    Handshake { conn: ConnId, session: SessionId, timeout_ms: i32 },
    /// To a learner that asked (REVALIDATE) for a session which is unknown here or closing.
    Revalidation { link: LinkId, sid: Sid, session: SessionId, timeout_ms: i32 },
}

/// State that only a learner has.
#[derive(Default)]
struct LearnerState {
    link: Option<LinkId>,
    touches: Touches,
    /// Syncs sent to the leader. Its answers carry no id; they come in the same order.
    syncs: VecDeque<(Asker, i32)>,
    /// Sessions about which the leader was asked (REVALIDATE), in this order.
    revalidations: VecDeque<(SessionId, Asker)>,
}

pub struct Server {
    settings: Settings,
    zab: Zab,
    zab_out: Vec<zab::Action>,
    storage: Storage,
    links: Links,
    /// Fronts read it between two events.
    tree: Shared<Tree, Notes>,
    /// Whether the tree is consistent at one zxid. A snapshot from an Apache leader is fuzzy: until the txns after it
    /// are applied, digest mismatches are expected and not reported.
    is_tree_exact: bool,
    mismatch_warning: RareWarning,
    refused_client_warning: RareWarning,
    throttle: Throttle,
    turn_work: TurnWork,
    details: Details,
    audit: Audit,
    /// About quorum links closed because of what arrived on them.
    quorum_link_warning: RareWarning,
    kept_out_warning: RareWarning,
    sessions: SessionTable,
    /// The local sessions of this server's clients.
    local_sessions: SessionTracker,
    watches: WatchTable,
    /// False while the notes of fronts may hold watches that are not in `watches`.
    has_all_watches: bool,
    service: Service,
    read_only: ReadOnly,
    leader_state: Option<LeaderState>,
    learner_state: LearnerState,
    session_ids: SessionIds,
    clients: ClientTable,
    /// How many of them are at fronts.
    front_clients: usize,
    by_session: KeyedMap<SessionId, ConnId>,
    per_ip: BTreeMap<IpAddr, usize>,
    /// Connections with output that leaves at the end of the turn.
    dirty: Vec<ConnId>,
    /// Connections that are closed at the end of the turn, after everything for peers has left. When thousands of clients are closed
    /// because the leader is lost, votes must not wait for that.
    closed: Vec<ConnId>,
    /// Requests in flight: the sum of `Client::counted`.
    outstanding: usize,
    /// Bytes of the large requests among them.
    large_bytes: usize,
    /// The size of the request that is being handled.
    frame_len: usize,
    /// Apache learners with refused writes. They cannot be sent the error, and block later writes of their clients
    /// until they join again.
    stuck_learners: BTreeSet<LinkId>,
    /// Disk space as measured last.
    spaces: Option<Spaces>,
    snapshot_cursor: Option<CursorId>,
    batches: Vec<Batch>,
    facts: ProcessFacts,
    /// Four-letter words that are answered when the `ProcessFacts` arrive.
    waiting_words: Vec<(ConnId, Word)>,
    /// Clients whose long answer to a four-letter word is continued with the next tick.
    listings_due: Vec<ConnId>,
    /// Digests of the tree after certain zxids, as `hash` shows them.
    digests: VecDeque<(Zxid, u64)>,
    /// Set by `stmk` and shown by `gtmk`; it has no effect.
    trace_mask: i64,
    stats: Stats,
    moments: Moments,
    slow_operations: SlowOperations,
    began: Millis,
    next_idle_check: Millis,
    /// No session expires, and no idle client is closed, before this time. It is set after this server was suspended,
    /// when bytes from clients are still unread.
    sessions_expire_from: Millis,
    /// The version of the member list that is recorded in files.
    saved_members: u64,
    orders: Orders,
    held_forwards: Vec<HeldForward>,
    farewells: BTreeMap<SessionId, Farewell>,
    /// This server stops as soon as it has named the next leader.
    stops_after_hand_over: bool,
    stopping: bool,
    exited: bool,
}

impl std::fmt::Debug for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Server")
            .field("zab", &self.zab)
            .field("service", &self.service)
            .finish_non_exhaustive()
    }
}

impl Server {
    pub fn new(parts: ServerParts) -> Server {
        let ServerParts { settings, members, recovered } = parts;
        let storage = Storage::new(settings.storage.clone(), &recovered);
        let zab = Zab::new(settings.zab.clone(), members, recovered.zab);
        let seed = settings.seed;
        Server {
            zab,
            zab_out: Vec::new(),
            storage,
            links: Links::new(settings.me, settings.peer_logins.clone()),
            tree: Shared::new(recovered.tree),
            is_tree_exact: true,
            mismatch_warning: RareWarning::new(deliver::MISMATCH_REPORT_MS),
            refused_client_warning: RareWarning::new(limits::LINK_WARNING_MS),
            throttle: Throttle::new(settings.throttles.sessions.clone(), seed),
            turn_work: TurnWork::new(settings.turn_work),
            details: Details::new(),
            audit: Audit::new(settings.audit_user.clone()),
            quorum_link_warning: RareWarning::new(limits::LINK_WARNING_MS),
            kept_out_warning: RareWarning::new(limits::LINK_WARNING_MS),
            sessions: recovered.sessions,
            local_sessions: SessionTracker::new(settings.tick_ms, seed, &SessionTable::new(), Millis(0)),
            watches: WatchTable::new(seed),
            has_all_watches: true,
            service: Service::Down,
            read_only: ReadOnly::Off,
            leader_state: None,
            learner_state: LearnerState::default(),
            session_ids: SessionIds::new(settings.me, settings.began_wall_ms as u64),
            clients: ClientTable::new(seed),
            front_clients: 0,
            by_session: KeyedMap::new(seed),
            per_ip: BTreeMap::new(),
            dirty: Vec::new(),
            closed: Vec::new(),
            outstanding: 0,
            large_bytes: 0,
            frame_len: 0,
            stuck_learners: BTreeSet::new(),
            spaces: None,
            snapshot_cursor: None,
            batches: Vec::new(),
            facts: ProcessFacts::default(),
            waiting_words: Vec::new(),
            listings_due: Vec::new(),
            digests: VecDeque::new(),
            trace_mask: admin::TRACE_MASK,
            stats: Stats::default(),
            moments: Moments::default(),
            slow_operations: SlowOperations::new(),
            began: Millis(0),
            next_idle_check: Millis(0),
            sessions_expire_from: Millis(0),
            saved_members: 0,
            orders: Orders::default(),
            held_forwards: Vec::new(),
            farewells: BTreeMap::new(),
            stops_after_hand_over: false,
            stopping: false,
            exited: false,
            settings,
        }
    }

    /// Starts the election, or standalone service. Must be called once, before `handle`.
    pub fn start(&mut self, now: Now, out: &mut Vec<Action>) {
        self.began = now.mono;
        self.measure_service(now, Service::Down);
        self.zab.start(now.mono, &mut self.zab_out);
        self.save_members(out);
        self.drain(now, out);
        self.flush(now, out);
    }

    /// Handles one event. What the caller has to do is appended to `out`.
    pub fn handle(&mut self, now: Now, event: Event<'_>, out: &mut Vec<Action>) {
        if self.exited {
            return;
        }
        self.stats.now = now.micros;
        self.on_event(now, event, out);
        self.lend_tree();
    }

    fn on_event(&mut self, now: Now, event: Event<'_>, out: &mut Vec<Action>) {
        match event {
            Event::ClientOpened { conn, ip, port, is_secure } => {
                self.on_client_opened(now, conn, Client::new(ip, port, is_secure, now.mono), out);
            }
            Event::ClientRefused => {
                self.stats.auth_failed += 1;
                self.stats.failed_handshakes += 1;
            }
            Event::ClientCertificate { conn, subject } => self.on_client_certificate(conn, subject),
            Event::ClientBytes { conn, bytes } => self.on_client_bytes(now, conn, bytes, out),
            Event::ClientMoved { conn, to_front } => self.on_client_moved(conn, to_front),
            Event::CollectNotes => self.collect_notes(now),
            Event::ClientClosed(conn) => {
                self.tell_of_client(conn, |_| "its connection has ended".into());
                self.stats.count(Counter::ConnectionDropped, 1);
                self.forget_client(conn);
            }
            Event::PeerAccepted { link, port, from } => {
                let from = self.links.on_accepted(now.mono, link, port, from, out);
                self.on_peer(now, from);
            }
            Event::PeerDialled(link) => {
                self.log_link(link, "was established", out);
                let from = self.links.on_dialled(self.zab.members(), link, out);
                self.on_peer(now, from);
            }
            Event::PeerDialFailed { link, refused } => {
                self.log_link(link, if refused { "was refused" } else { "failed" }, out);
                let from = self.links.on_dial_failed(link, refused);
                self.on_peer(now, from);
            }
            Event::PeerBytes { link, bytes } => self.on_peer_bytes(now, link, bytes, out),
            Event::PeerDrained(link) => self.on_drained(now, link),
            Event::PeerClosed(link) => {
                self.log_link(link, "ended", out);
                let (from, cursor) = self.links.on_closed(link);
                if let Some(cursor) = cursor {
                    self.tree.change().close_cursor(cursor);
                }
                self.on_peer(now, from);
            }
            Event::ClientDrained(conn) => self.on_client_drained(now, conn, out),
            Event::Disk(done) => self.on_disk(now, done, out),
            Event::Tick => self.on_tick(now, out),
            Event::TurnEnd => {
                self.drain(now, out);
                self.flush(now, out);
                return;
            }
            Event::Oracle(approves) => self.zab_input(now, Input::Oracle(approves)),
            Event::Facts(facts) => self.on_facts(now, facts, out),
            Event::Ordered { id, order } => self.on_order(now, id, order, out),
            Event::Stop => self.hand_over_and_stop(now, out),
        }
        self.drain(now, out);
        if self.settings.read_only_mode {
            self.review_read_only(now, out);
        }
        self.details.flush(out);
    }

    /// When the caller must next send `Event::Tick`.
    pub fn next_deadline(&self) -> Option<Millis> {
        let leader_state = self.leader_state.as_ref().filter(|_| self.may_expire_sessions());
        let leader_state =
            leader_state.and_then(|r| r.tracker.next_deadline()).map(|at| at.max(self.sessions_expire_from));
        let idle_check = self.next_idle_check();
        let below = [self.zab.next_deadline(), self.storage.next_deadline(), self.links.next_deadline()];
        let left_over = !self.listings_due.is_empty() || self.turn_work.has_postponed();
        let at_once = left_over.then_some(Millis(0));
        let own = [leader_state, idle_check, self.expiry_deadline(), at_once];
        let local = [self.local_session_deadline(), self.read_only_deadline()];
        below.into_iter().chain(own).chain(local).flatten().min()
    }

    fn next_idle_check(&self) -> Option<Millis> {
        (!self.clients.is_empty()).then_some(self.next_idle_check)
    }

    /// Detects that this server was suspended (SIGSTOP, swapping, a paused machine). What clients have sent meanwhile is still
    /// unread, and learners report their active sessions with the next PING. Until each of them has, and for one tick at
    /// least, no session expires.
    fn detect_pause(&mut self, now: Now) {
        let due = self.zab.next_deadline().into_iter().chain(self.next_idle_check()).min();
        let is_late_by = |ms: u64| due.is_some_and(|due| now.mono > due + ms);
        if is_late_by(PAUSE_MS.min(self.settings.tick_ms / 2)) {
            self.sessions_expire_from = now.mono + self.settings.tick_ms;
            self.zab.on_pause(now.mono);
        }
        // Learners may have left and closed their clients. These get a whole timeout to return, as from a new leader
        // (`clients_of_a_learner_that_left_a_paused_leader_get_a_whole_timeout`).
        if self.settings.zab.leader_silence_ms.is_some_and(|ms| is_late_by(ms / 2))
            && let Some(leader_state) = &mut self.leader_state
        {
            leader_state.tracker.renew_all(now.mono);
        }
    }

    /// Lets another server lead if this one does, so that writes hardly wait, and then stops.
    pub(super) fn hand_over_and_stop(&mut self, now: Now, out: &mut Vec<Action>) {
        self.stops_after_hand_over = self.zab.hand_over_to_stop(now.mono, &mut self.zab_out).is_ok();
        if !self.stops_after_hand_over {
            self.stop(now, out);
        }
    }

    /// Stops in order: closes all clients, and ends the process once everything is on disk.
    fn stop(&mut self, now: Now, out: &mut Vec<Action>) {
        self.stopping = true;
        self.abandon_snapshot();
        self.zab.stop(now.mono, &mut self.zab_out);
        self.close_clients(out);
    }

    /// Whether the limit of requests in flight is reached.
    fn is_full(&self) -> bool {
        self.outstanding >= self.settings.outstanding_max.max(1)
    }

    fn zab_input(&mut self, now: Now, input: Input) {
        self.zab.handle(now.mono, input, &mut self.zab_out);
    }

    /// Logs what happened to a peer's link, which helps to explain a slow election.
    fn log_link(&mut self, link: LinkId, what: &str, out: &mut Vec<Action>) {
        if let Some(entry) = self.links.get_mut(link) {
            self.details.log(out, || format!("{} {what}", entry.kind));
        }
    }

    fn on_peer(&mut self, now: Now, from: Option<PeerEvent>) {
        let Some(from) = from else { return };
        let input = match from {
            PeerEvent::ElectionUp(peer) => Input::ElectionUp(peer),
            PeerEvent::ElectionUnreachable(peer) => Input::ElectionUnreachable(peer),
            PeerEvent::ElectionUnanswered(peer) => Input::ElectionUnanswered(peer),
            PeerEvent::Notified(from, notification) => Input::Notified { from, notification },
            PeerEvent::Dialled(leader, link) => Input::Dialled { leader, link },
            PeerEvent::DialFailed(leader) => Input::DialFailed(leader),
            PeerEvent::Accepted(link) => Input::Accepted(link),
            PeerEvent::QuorumDown(link) => Input::LinkDown(link),
        };
        self.zab_input(now, input);
    }

    fn on_peer_bytes(&mut self, now: Now, link: LinkId, bytes: &[u8], out: &mut Vec<Action>) {
        let Some(entry) = self.links.get_mut(link) else { return };
        entry.inbound.extend_from_slice(bytes);
        let kind = entry.kind;
        match self.links.log_in(link, out) {
            Ok(true) => {}
            Ok(false) => return,
            Err(reason) if kind == links::LinkKind::Quorum => {
                return self.refuse_quorum_link(now, link, reason, out);
            }
            Err(reason) => return self.links.refuse(now.mono, link, reason, out),
        }
        match kind {
            links::LinkKind::Quorum => self.on_quorum_bytes(now, link, out),
            links::LinkKind::QuorumDialling(_) => {}
            _ => {
                let mut from = Vec::new();
                self.links.on_election_bytes(now.mono, self.zab.members(), link, out, &mut from);
                for from in from {
                    if let PeerEvent::Notified(sid, n) = &from {
                        self.details.log(out, || self.vote_text(*sid, n));
                    }
                    self.on_peer(now, Some(from));
                }
            }
        }
    }

    /// What a server has said in a notification, and why that does not count if so.
    fn vote_text(&self, sid: Sid, n: &Notification) -> String {
        let ignored = self.zab.why_ignored(sid, n).map(|why| format!("; that does not count: {why}"));
        format!(
            "server {sid} is {} and votes for server {} with zxid {:#x} in round {}{}",
            n.state.text(),
            n.leader,
            n.zxid,
            n.round,
            ignored.unwrap_or_default()
        )
    }

    /// Executes Zab's actions until there are none left; executing one may cause others.
    pub(super) fn drain(&mut self, now: Now, out: &mut Vec<Action>) {
        while !self.zab_out.is_empty() {
            for action in std::mem::take(&mut self.zab_out) {
                self.carry_out(now, action, out);
            }
        }
    }

    fn carry_out(&mut self, now: Now, action: zab::Action, out: &mut Vec<Action>) {
        use zab::Action as Z;
        self.measure_action(now, &action);
        match action {
            Z::Notify { to, notification } => self.links.notify(to, &notification),
            Z::Connect(peer) => self.links.connect(self.zab.members(), peer, out),
            Z::Reconnect(peer) => self.links.reconnect(now.mono, self.zab.members(), peer, out),
            Z::Listen(port) => out.push(Action::Listen(port)),
            Z::StopListening => out.push(Action::StopListening),
            Z::Dial { to, port } => {
                if !self.links.dial_source(self.zab.members(), to, port, out) {
                    self.zab_input(now, Input::DialFailed(to));
                }
            }
            Z::Send { link, message } => self.links.send(link, &message),
            Z::SendSnapshot(link) => self.begin_snapshot_transfer(link),
            Z::SearchLog { link, after, upto, in_memory } => {
                self.search_log(now, link, after, upto, in_memory);
            }
            Z::SendLog { link, after, upto } => self.begin_log_transfer(link, after, upto),
            Z::ReceiveSnapshot { link, zxid } => self.begin_receiving(link, zxid),
            Z::Pong { link, zxid } => {
                self.collect_notes(now);
                let touched = self.take_touched();
                self.links.send(link, &Message::Ping { zxid, touched: Some(touched) });
            }
            Z::CloseLink { link, reason } => {
                self.details.log(out, || format!("closed a connection between leader and learner: {reason}"));
                if let Some(cursor) = self.links.close(link, out) {
                    self.tree.change().close_cursor(cursor);
                }
            }
            Z::Append { ticket, proposal } => self.storage.submit(ticket, LogItem::Append(proposal)),
            Z::WriteAcceptedEpoch { ticket, epoch } => {
                self.storage.submit(ticket, LogItem::AcceptedEpoch(epoch));
            }
            Z::WriteCurrentEpoch { ticket, epoch } => {
                self.storage.submit(ticket, LogItem::CurrentEpoch(epoch));
            }
            Z::Truncate { ticket, to, reload } => {
                if reload {
                    self.abandon_snapshot();
                }
                self.storage.submit(ticket, LogItem::Truncate { to, reload });
            }
            Z::InstallSnapshot { ticket, zxid, untrusted } => {
                self.storage.submit(ticket, LogItem::Install { zxid, untrusted });
            }
            Z::Initialise { ticket } => self.storage.submit(ticket, LogItem::Initialise),
            Z::MarkTrusted { ticket } => self.storage.submit(ticket, LogItem::ClearUntrusted),
            Z::WriteMembers { ticket, stored } => {
                self.storage.submit(ticket, LogItem::Members(stored));
                self.save_members(out);
                self.review_members_order(out);
            }
            Z::Deliver(proposal) => self.deliver(now, &proposal, out),
            Z::Serve(service) => self.on_service(now, service, out),
            Z::LeadershipConfirmed(id) => self.on_leadership_confirmed(now, id, out),
            Z::ForClients { link, learner, message } => self.on_forwarded(now, link, learner, message, out),
            Z::WaitingForVoters { missing, is_new } => {
                out.push(Action::Log(Level::Warn, self.missing_text(&missing, is_new)))
            }
            Z::KeptOut(sid) => self.warn_kept_out(now, sid, out),
            Z::StaysLeader(why) => self.on_stays_leader(now, why, out),
            Z::Note(text) => out.push(Action::Log(Level::Info, text)),
        }
    }

    fn warn_kept_out(&mut self, now: Now, sid: Sid, out: &mut Vec<Action>) {
        if let Some(more) = self.kept_out_warning.admit(now.mono) {
            let text = format!(
                "a server with id {sid} is kept out: another server has taken over its id since; stop the old one on its host, \
                 and keep it from starting again{}",
                not_logged(more)
            );
            out.push(Action::Log(Level::Warn, text));
        }
    }

    /// The warning that no leader can be elected, with the reason for each missing voter.
    fn missing_text(&self, missing: &[(Sid, bool)], is_new: bool) -> String {
        let name = |(sid, reachable): &(Sid, bool)| {
            let address = self.zab.members().find(*sid).map(Member::address);
            let at = address.map(|a| format!(" ({}:{})", a.host, a.election_port));
            let why = match (reachable, is_new) {
                (false, _) => "does not answer",
                (true, true) => "is up but has not reported an empty disk",
                (true, false) => "is up without a vote: its database is incomplete, or its disk is full",
            };
            format!("server {sid}{} {why}", at.unwrap_or_default())
        };
        let names = missing.iter().map(name).collect::<Vec<_>>().join("; ");
        if !is_new && self.zab.members().proposed().is_some() {
            return format!(
                "no leader can be elected: the members are being changed, and that needs a majority of the old voters and one of \
                 the new. {names}"
            );
        }
        if !is_new && !self.zab.members().quorum().is_plain() {
            return format!(
                "no leader can be elected: voters with the majority of the weight in a majority of the groups are needed. {names}"
            );
        }
        if !is_new {
            let voters = self.zab.members().quorum().voters().len();
            return format!(
                "no leader can be elected: {} of {voters} voters are needed, {} are there. {names}",
                voters / 2 + 1,
                voters - missing.len()
            );
        }
        format!(
            "this server's data directory is empty. A new ensemble begins when all its voters are up with empty \
             directories: {names}. If a missing server holds data, start that server, or its data can be lost. If none \
             does, create the empty file `initialize` in dataDir ({}) on each new server that is up, and restart it",
            self.settings.conf.data_dir.trim_end_matches("/version-2")
        )
    }

    fn take_touched(&mut self) -> Bytes {
        let mut body = Vec::new();
        if self.storage.watches_disk_space() && self.zab.leader_is_zkctl() {
            self.put_disk_space(&mut body);
        }
        let mut touched = self.learner_state.touches.take();
        mutants::replace(Mutant::TouchesNotRelayed, &mut touched, BTreeMap::new());
        for (session, timeout_ms) in touched {
            zkctl_proto::jute::put_i64(&mut body, session.0);
            zkctl_proto::jute::put_i32(&mut body, timeout_ms);
        }
        body.into()
    }

    fn on_service(&mut self, now: Now, service: Service, out: &mut Vec<Action>) {
        out.push(Action::Log(Level::Info, service.to_string()));
        self.measure_service(now, service);
        let before = std::mem::replace(&mut self.service, service);
        if before.link().is_some() && before.link() == service.link() {
            // A reconfig has given or taken this server's vote. Its clients notice nothing.
            return;
        }
        self.leader_state = None;
        self.learner_state = LearnerState::default();
        self.held_forwards.clear();
        self.take_back_farewells();
        self.review_hand_over(out);
        self.review_members_order(out);
        if before == Service::Down {
            self.local_sessions.renew_all(now.mono);
        }
        // It must not follow the next leader first: that one could count on it for a majority.
        if std::mem::take(&mut self.stops_after_hand_over) {
            return self.stop(now, out);
        }
        match service {
            Service::Down => {
                self.stats.looking += 1;
                self.close_clients(out);
                return;
            }
            Service::Changing => return self.hold_handshakes(),
            Service::Leading(_) | Service::Standalone => {
                if matches!(service, Service::Leading(_)) && !self.settings.leader_serves {
                    // Clients are still connected only after a hand-over.
                    self.close_clients(out);
                }
                let seed = self.settings.seed;
                let mut tracker = SessionTracker::new(self.settings.tick_ms, seed, &self.sessions, now.mono);
                // Other servers may have local sessions although this one has none: the setting is changed server by server.
                if service != Service::Standalone {
                    tracker = tracker.with_local_sessions(self.settings.closed_session_ms());
                }
                self.leader_state = Some(LeaderState {
                    tracker,
                    prepare: Prepare::new(self.settings.rules.clone(), seed, &self.tree)
                        .with_txn_max(self.settings.txn_max)
                        .with_quotas(self.settings.enforce_quota),
                    expiry: Expiry::new(now.mono, &self.settings.expiry),
                    began: now.mono,
                    next_quota_report: now.mono,
                    pending_replies: BTreeMap::new(),
                });
            }
            Service::Following { link, .. } | Service::Observing { link, .. } => {
                self.learner_state.link = Some(link);
            }
        }
        if service != Service::Standalone && !self.zab.members().is_outdated() {
            let members = self.zab.members().list();
            let (text, version) = (members.to_dynamic_text(), members.version as i64);
            self.tree.change().set_config(text.as_bytes(), version, now.wall.0);
        }
        if before == Service::Changing {
            self.resubmit(now, out);
        }
    }

    fn on_disk(&mut self, now: Now, done: BatchDone, out: &mut Vec<Action>) {
        if done.lane == Lane::Log {
            let took = now.micros.saturating_sub(self.stats.sync_since);
            self.stats.syncs.record(now.micros, took);
            if took > SLOW_SYNC {
                self.details.log(out, || format!("the disk took {} ms for a write to the log", took / 1000));
            }
        }
        let (is_log, mut events) = (done.lane == Lane::Log, Vec::new());
        self.storage.on_done(done, &mut events);
        for event in events {
            match event {
                StorageEvent::Done(ticket) => self.zab_input(now, Input::DiskDone(ticket)),
                StorageEvent::Reloaded(recovered) => self.on_reloaded(now, *recovered),
                StorageEvent::SnapshotWritten(zxid) => {
                    self.stats.snapshots += 1;
                    self.stats.sum_up_since(Summed::SnapshotWritten, self.moments.snapshot);
                    out.push(Action::Log(Level::Info, format!("snapshot {zxid} is on disk")));
                    self.on_snapshot_written(zxid, out);
                }
                StorageEvent::LogRead { link, part } => self.on_log_read(now, link, part, out),
                StorageEvent::Measured(spaces) => self.on_disk_space_measured(now, spaces, out),
                StorageEvent::Failed(error) => {
                    if mutants::on(Mutant::DiskFailureIgnored) {
                        continue;
                    }
                    let reason = format!(
                        "the disk failed: {error}. This server ends, because a failed write may have reached the disk in \
                         part"
                    );
                    self.exit(exit::DISK, reason, out);
                }
            }
        }
        if is_log {
            self.slow_operations.on_logged(self.zab.durable(), self.stats.sync_since, now.micros);
        }
    }

    fn on_reloaded(&mut self, now: Now, recovered: Recovered) {
        self.abandon_snapshot();
        let zab::Recovered { last, window, .. } = recovered.zab;
        self.zab_input(now, Input::Reloaded(Reloaded { last, window }));
        if mutants::on(Mutant::TruncKeepsTree) {
            return;
        }
        *self.tree.change() = recovered.tree;
        self.sessions = recovered.sessions;
    }

    fn exit(&mut self, code: u8, reason: String, out: &mut Vec<Action>) {
        self.exited = true;
        out.push(Action::Exit { code, reason });
    }

    fn on_tick(&mut self, now: Now, out: &mut Vec<Action>) {
        self.detect_pause(now);
        self.collect_notes(now);
        self.links.on_tick(now.mono, out);
        self.zab_input(now, Input::Tick);
        self.drain(now, out);
        self.expire_sessions(now);
        self.expire_local_sessions(now, out);
        self.expire_znodes(now);
        // Listings and postponed requests can take long. Fronts may read meanwhile.
        self.lend_tree();
        self.continue_listings(now, out);
        self.continue_postponed(now, out);
        if now.mono >= self.next_idle_check {
            self.next_idle_check = now.mono + 1000;
            // After a pause much of what clients have sent is still unread, so they only seem idle.
            if now.mono >= self.sessions_expire_from {
                self.close_idle_clients(now, out);
            }
        }
    }

    /// Ends a turn: everything that was queued for clients, peers and the disk is handed out.
    fn flush(&mut self, now: Now, out: &mut Vec<Action>) {
        self.act_on_disk_space(now);
        self.submit_farewells(now);
        self.drain(now, out);
        self.measure_commits(now);
        self.review_slow_operations(now, out);
        self.zab.on_turn_end();
        self.pump_transfers(now, out);
        self.links.flush(out);
        self.flush_clients(out);
        self.turn_work.reset();
        if !self.audit.lines.is_empty() {
            out.push(Action::Audit(std::mem::take(&mut self.audit.lines)));
        }
        self.storage.flush(now.mono, &mut self.batches);
        if self.stopping && self.storage.is_idle() {
            self.storage.stop(&mut self.batches);
            if self.batches.is_empty() && self.storage.bulk_is_idle() {
                self.exit(0, String::new(), out);
            }
        }
        if self.batches.iter().any(|batch| batch.lane == Lane::Log) {
            self.stats.sync_since = now.micros;
            if let txns @ 1.. = std::mem::take(&mut self.moments.appended) {
                self.stats.sum_up(Summed::LogBatch, txns);
            }
        }
        out.extend(self.batches.drain(..).map(Action::Disk));
    }

    pub fn zab(&self) -> &Zab {
        &self.zab
    }

    /// For tests.
    pub fn tree(&self) -> &Tree {
        &self.tree
    }

    /// Counters since the start, or since `srst`.
    pub fn stats(&self) -> &Stats {
        &self.stats
    }

    /// Sizes of everything that grows with clients, by name. Tests check that all of it is freed when connections and
    /// sessions end.
    pub fn client_resource_counts(&self) -> [(&'static str, usize); 15] {
        let leader_state = self.leader_state.as_ref();
        [
            ("sessions", self.sessions.len()),
            ("local sessions", self.local_sessions.len()),
            ("tracked sessions", leader_state.map_or(0, |r| r.tracker.len())),
            ("ephemerals", self.tree.ephemeral_count()),
            ("sessions to be closed", self.farewells.len()),
            ("connections", self.clients.len()),
            ("connections at fronts", self.front_clients),
            ("connections by session", self.by_session.len()),
            ("addresses", self.per_ip.len()),
            ("watches", self.watches.watch_count()),
            ("watched paths", self.watches.path_count()),
            ("requests", self.outstanding),
            ("barriers", leader_state.map_or(0, |r| r.pending_replies.len())),
            ("syncs of a learner", self.learner_state.syncs.len()),
            ("sessions asked about", self.learner_state.revalidations.len()),
        ]
    }

    /// The replicated sessions, for tests.
    pub fn sessions(&self) -> &SessionTable {
        &self.sessions
    }

    /// Whether and how clients are served: as leader, follower, observer, standalone, or not at all.
    pub fn service(&self) -> Service {
        self.service
    }
}
