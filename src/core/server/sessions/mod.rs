//! The lifetime of sessions: admission, ids, liveness and expiry. Which sessions exist is replicated, in `database`.
//!
//! The leader tracks the deadlines of global sessions; a learner tells it which ones were active, with each answer to a PING.
//!
//! Local sessions (`localSessionsEnabled`) are known to this server only, and are created and closed without a txn. They write
//! as others do, but own no ephemerals. Unlike Apache ZooKeeper's, they outlive elections.

mod log;
mod pending_closes;
mod reports;
mod throttle;

use crate::failover::{DepartedClients, ExpiryDelay};
use crate::server::common::{Action, Level, SessionScope, Settings};
use crate::server::database::Database;
use crate::server::metrics::{Metrics, Sample, Stats};
use crate::server::replica::Replica;
use crate::session::password::SessionIds;
use crate::session::{SessionTable, SessionTracker, Touches};
use crate::tree::Tree;
use crate::zab::Service;
use log::ClientLog;
pub(crate) use log::SESSION_BEGINS;
use pending_closes::PendingClose;
pub(crate) use reports::ABANDONED;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use throttle::Throttle;
use zkctl_proto::ids::{SessionId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::time::{Millis, Now};
use zkctl_proto::wire::txn::{Txn, TxnRecord};

/// Expired global sessions that are closed in one tick, so that many at once do not block the server (ZOOKEEPER-1049).
const EXPIRIES_PER_TURN: usize = 200;
/// No further session expires in a tick when those before it have this many ephemerals.
const EPHEMERALS_PER_TURN: usize = 5000;
/// How many sessions whose timeouts are over are looked at in one tick. The expiry of most may be delayed.
const DUE_PER_TURN: usize = 5000;
/// Like `EXPIRIES_PER_TURN` for local sessions, which need no txn.
const LOCAL_EXPIRIES_PER_TURN: usize = 1000;

pub(crate) struct Sessions {
    ids: SessionIds,
    throttle: Throttle,
    local: SessionTracker,
    /// `Some` while this server leads or is standalone.
    global: Option<SessionTracker>,
    /// On a learner: the sessions that were active since the last PING.
    touches: Touches,
    expiry_delay: ExpiryDelay,
    departed: DepartedClients,
    /// How often a session whose expiry is delayed is looked at again, in milliseconds.
    recheck_ms: u64,
    pending_closes: BTreeMap<SessionId, PendingClose>,
    /// No session expires, and no idle client is closed, before this time. It is set after this server was suspended,
    /// when bytes from clients are still unread.
    expire_from: Millis,
    /// When the last three suspensions ended, the oldest first. A global session that was due at the end of the oldest has been
    /// silent while this server ran twice, so it is not postponed again. Otherwise frequent pauses would keep it for ever.
    pause_ends: [Millis; 3],
    log: ClientLog,
}

fn empty_tracker(settings: &Settings) -> SessionTracker {
    SessionTracker::new(settings.tick_ms, settings.seed, &SessionTable::new(), Millis(0))
}

impl Sessions {
    pub(crate) fn new(settings: &Settings) -> Sessions {
        Sessions {
            ids: SessionIds::new(settings.me, settings.began_wall_ms as u64),
            throttle: Throttle::new(settings.throttles.sessions.clone(), settings.seed),
            local: empty_tracker(settings),
            global: None,
            touches: Touches::default(),
            expiry_delay: ExpiryDelay::new(settings.zab.limits()),
            departed: DepartedClients::default(),
            recheck_ms: (settings.tick_ms / 8).max(1),
            pending_closes: BTreeMap::new(),
            expire_from: Millis(0),
            pause_ends: [Millis(0); 3],
            log: ClientLog::default(),
        }
    }

    pub(crate) fn log(&mut self) -> &mut ClientLog {
        &mut self.log
    }

    /// Remembers a client's address for the line that is logged if its session expires.
    pub(crate) fn set_address(&mut self, session: SessionId, address: SocketAddr) {
        self.global
            .iter_mut()
            .chain([&mut self.local])
            .for_each(|tracker| tracker.set_address(session, address));
    }

    pub(crate) fn local(&self) -> &SessionTracker {
        &self.local
    }

    pub(crate) fn global(&self) -> Option<&SessionTracker> {
        self.global.as_ref()
    }

    /// For `Prepare`, which checks the session of each write and marks closing ones.
    pub(crate) fn global_mut(&mut self) -> Option<&mut SessionTracker> {
        self.global.as_mut()
    }

    /// Whether new sessions are local. While only reads are served there is no other kind.
    pub(crate) fn are_new_ones_local(settings: &Settings, replica: &Replica) -> bool {
        replica.is_read_only() || (settings.local_sessions && replica.service() != Service::Standalone)
    }

    /// Whether the throttle lets a session begin, or be resumed.
    pub(crate) fn admit(&mut self, now: Now, scope: SessionScope, resumes: bool, stats: &mut Stats) -> bool {
        let is_admitted = self.throttle.admits(now.mono, scope, resumes);
        stats.record(Sample::TokenDeficit, self.throttle.missing_tokens());
        stats.connections_rejected += u64::from(!is_admitted);
        is_admitted
    }

    /// The share of sessions that the throttle refuses at random, from 0 to 1.
    pub(crate) fn drop_probability(&self) -> f64 {
        self.throttle.share_dropped()
    }

    pub(crate) fn allocate_id(&mut self) -> SessionId {
        self.ids.allocate()
    }

    pub(crate) fn open_local(&mut self, now: Now, session: SessionId, timeout_ms: i32) {
        self.local.track(session, timeout_ms, now.mono);
    }

    pub(crate) fn remove_local(&mut self, now: Now, session: SessionId) {
        self.local.remove(session, now.mono);
    }

    /// Gives all local sessions a whole timeout, because clients are served again.
    pub(crate) fn renew_local(&mut self, now: Now) {
        self.local.renew_all(now.mono);
    }

    /// Read-only mode has ended. Without `localSessionsEnabled` its sessions end too: no server accepts their writes.
    pub(crate) fn on_read_only_ended(&mut self, settings: &Settings) {
        if !settings.local_sessions {
            self.local = empty_tracker(settings);
        }
    }

    /// Renews a session's deadline: on a leader at once, on a learner with the next answer to a PING.
    pub(crate) fn touch(&mut self, session: SessionId, scope: SessionScope, timeout_ms: i32, at: Millis) {
        let tracker = if scope == SessionScope::Local { Some(&mut self.local) } else { self.global.as_mut() };
        match tracker {
            Some(tracker) => _ = tracker.touch(session, timeout_ms, at),
            None => self.touches.touch_at_least(session, timeout_ms),
        }
    }

    pub(crate) fn forget_touch(&mut self, session: SessionId) {
        self.touches.forget(session);
    }

    /// Renews a session and makes `owner` the server that it belongs to. False if the session is unknown or closing.
    ///
    /// A client may be refused only after a leadership check. A leader that was cut off does not know the sessions that
    /// its successor has created, nor whether a closeSession that it has proposed will be committed. (Apache ZooKeeper
    /// answers at once, from the leader's memory.)
    pub(crate) fn claim(&mut self, now: Now, session: SessionId, timeout_ms: i32, owner: Sid) -> bool {
        let Some(global) = &mut self.global else { return false };
        let alive = global.touch(session, timeout_ms, now.mono);
        mutant!(alive && global.set_owner(session, owner).is_ok(), ExpiredSessionTakenUp => true)
    }

    pub(crate) fn on_leader_changed(&mut self) {
        (self.global, self.touches) = (None, Touches::default());
        self.expiry_delay.clear();
        self.pending_closes.values_mut().for_each(|close| close.is_submitted = false);
    }

    /// Begins to track all sessions of the database, each with a whole timeout.
    pub(crate) fn lead(&mut self, now: Now, settings: &Settings, db: &Database, replica: &Replica) {
        assert!(self.global.is_none(), "the last leader's deadlines are dropped before this server leads");
        if !settings.zab.standalone {
            self.inherit(now, settings.me, db, replica.zab());
        }
        let tracker = SessionTracker::new(settings.tick_ms, settings.seed, db.sessions(), now.mono);
        // Other servers may have local sessions although this one has none: the setting is changed server by server. A closed
        // session is remembered for longer than a learner may lag behind.
        self.global = Some(match replica.service() {
            Service::Standalone => tracker,
            _ => tracker.with_local_sessions(2 * settings.tick_ms * settings.zab.sync_limit),
        });
    }

    pub(crate) fn on_applied(&mut self, now: Now, record: &TxnRecord<'_>) {
        let session = record.header.session;
        match (&mut self.global, &record.txn) {
            (Some(global), Txn::CreateSession { timeout_ms }) => global.track(session, *timeout_ms, now.mono),
            (Some(global), Txn::CloseSession { .. }) => global.remove(session, now.mono),
            _ => {}
        }
        if let Txn::CloseSession { .. } = record.txn {
            self.expiry_delay.forget(session);
            self.departed.remove(session);
        }
        self.forget_decided_close(&record.header);
    }

    /// This server was suspended, and has missed the deadline `missed`: sessions do not expire before `until`.
    pub(crate) fn postpone_expiry(&mut self, now: Now, missed: Millis, until: Millis) {
        self.expire_from = until;
        // Each event reports the pause, until the deadline has been handled.
        let [_, second, last] = self.pause_ends;
        if missed >= last {
            self.pause_ends = [second, last, now.mono];
        }
    }

    pub(crate) fn is_expiry_postponed(&self, now: Now) -> bool {
        now.mono < self.expire_from
    }

    /// On a leader: gives all global sessions a whole timeout.
    pub(crate) fn renew_global(&mut self, now: Now) {
        self.global.iter_mut().for_each(|global| global.renew_all(now.mono));
    }

    /// When the next session expires, of those that this server may expire now.
    pub(crate) fn next_deadline(&self, replica: &Replica) -> Option<Millis> {
        let global = self.global.as_ref().filter(|_| replica.may_expire_sessions());
        let global = global.and_then(SessionTracker::next_deadline);
        let local = self.local.next_deadline().filter(|_| replica.serves());
        let postponed = global.into_iter().chain(local).min().map(|at| at.max(self.expire_from));
        global.filter(|at| *at <= self.pause_ends[0]).or(postponed)
    }

    /// The global sessions that have expired. The caller must propose their closeSession.
    pub(crate) fn expire_global(
        &mut self,
        now: Now,
        tree: &Tree,
        replica: &Replica,
        metrics: &mut Metrics,
        out: &mut Vec<Action>,
    ) -> Vec<SessionId> {
        if !replica.may_expire_sessions() {
            return Vec::new();
        }
        let due_by = if self.is_expiry_postponed(now) { self.pause_ends[0] } else { now.mono };
        let Some(global) = &mut self.global else { return Vec::new() };
        let mut expired = Vec::new();
        let mut ephemerals = 0;
        for _ in 0..DUE_PER_TURN {
            let Some(due) = global.next_due(due_by) else { break };
            let protected_until = self.expiry_delay.protects_until(due, global.timeout_ms(due).unwrap_or(0));
            if !global.is_alive(due) {
                global.unschedule(due);
            } else if let Some(until) = protected_until.filter(|until| *until > now.mono) {
                global.move_to(due, until.min(now.mono + self.recheck_ms));
            } else {
                global.unschedule(due);
                global.set_closing(due);
                ephemerals += tree.ephemeral_count_of(due);
                expired.push(due);
            }
            if expired.len() >= EXPIRIES_PER_TURN || ephemerals >= EPHEMERALS_PER_TURN {
                break;
            }
        }
        report_expired(now, &expired, global, &mut self.log, metrics, out);
        expired
    }

    /// Removes the local sessions that have expired, and returns them.
    pub(crate) fn expire_local(
        &mut self,
        now: Now,
        replica: &Replica,
        metrics: &mut Metrics,
        out: &mut Vec<Action>,
    ) -> Vec<SessionId> {
        if !replica.serves() || self.is_expiry_postponed(now) {
            return Vec::new();
        }
        let expired = self.local.expired(now.mono, LOCAL_EXPIRIES_PER_TURN);
        report_expired(now, &expired, &self.local, &mut self.log, metrics, out);
        expired.iter().for_each(|session| self.local.remove(*session, now.mono));
        expired
    }
}

fn report_expired(
    now: Now,
    sessions: &[SessionId],
    tracker: &SessionTracker,
    log: &mut ClientLog,
    metrics: &mut Metrics,
    out: &mut Vec<Action>,
) {
    for &session in sessions {
        metrics.tally().expired += 1;
        let text = || {
            let client = match tracker.whereabouts(session) {
                (Some(address), _) => format!("client {address}"),
                (None, Some(server)) => format!("its client at server {server}"),
                (None, None) => "its client".to_owned(),
            };
            let timeout_ms = tracker.timeout_ms(session).unwrap_or_default();
            format!(
                "Expiring session {session}, timeout of {timeout_ms}ms exceeded: nothing was heard from {client}"
            )
        };
        match log.line(now.mono, Level::Info, "expired", text) {
            Some(line) => out.push(line),
            None => metrics.debug(text),
        }
    }
}
