//! Clients stay connected through an election (`zkctl.election.holdMs`).
//!
//! While this server has no leader, what clients send is kept unread, and nothing is sent to them. The next leader's history is
//! applied as usual, which answers the writes that it contains and fires watches. The other writes can never be committed, and
//! are resubmitted as after a leadership transfer. `failover::hold` says for how long, and which connections are closed instead.
//!
//! To send a snapshot, a newly elected leader may have to apply its history before a quorum has accepted that history. Clients
//! must not see this uncommitted state, so replies are delayed until the server resumes serving, and I/O threads lose their
//! permits.

use super::Connections;
use super::client::{Client, ClientStage, RequestState};
use crate::failover::{Continuity, Features, HeldClient, HoldLimit};
use crate::server::common::{Action, Level, SessionScope};
use crate::server::writes::{Ctx, SessionMove, WritePath};
use crate::zab::Service;
use zkctl_proto::ids::ConnId;
use zkctl_proto::limits;
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::Millis;
use zkctl_proto::wire::txn::TxnHeader;

/// When clients have sent this many bytes during a hold, they are not read any more. The rest waits in their sockets.
const HELD_BYTES_MAX: usize = 16 << 20;

pub(super) struct Hold {
    limit: HoldLimit,
    /// When the hold ends for the next connection.
    next_end: Millis,
    pub(super) bytes: usize,
}

impl Client {
    pub(super) fn is_in_session(&self) -> bool {
        matches!(self.stage, ClientStage::OpeningSession | ClientStage::Open)
    }

    fn as_held(&self) -> HeldClient {
        HeldClient {
            has_moved: self.has_moved,
            has_resumed: self.resumes,
            is_undecided: self.has_submitted_write() || self.stage == ClientStage::OpeningSession,
            has_overtaken_write: self.has_overtaken_write(),
        }
    }

    /// The connection has ended. Unless the session moves or returns, it is abandoned a tick after its timeout.
    pub(super) fn note_departure(&self, ctx: &mut Ctx<'_>) {
        let hears_of_moves = ctx.replica.zab().failover().agreed().has(Features::HOLDS);
        // A handshake that its client has given up may be decided after the next one. The client is then alive on another server.
        let was_used = !self.resumes || self.last_active > self.opened;
        if hears_of_moves
            && was_used
            && self.stage == ClientStage::Open
            && self.scope == SessionScope::Global
            && !self.has_moved
            && ctx.db.sessions().contains(self.session)
        {
            // An I/O thread may have answered the client since `last_active`, and not said so yet.
            let unnoted_ms = if self.in_io_thread.is_some() { limits::IO_THREAD_ALONE_MS } else { 0 };
            let silent_ms = unnoted_ms + self.timeout_ms as u64 + ctx.settings.tick_ms;
            ctx.sessions.departed().add(self.session, self.last_active + silent_ms);
        }
    }

    /// Whether a write is unanswered, although a later one has been decided.
    fn has_overtaken_write(&self) -> bool {
        let mut from_first = self.pending.iter().skip_while(|p| !(p.op.is_write() && p.is_submitted()));
        from_first.any(|p| matches!(p.state, RequestState::Answered(..)))
    }
}

impl Connections {
    pub(crate) fn hold_deadline(&self) -> Option<Millis> {
        self.hold.as_ref().map(|hold| hold.next_end)
    }

    pub(super) fn has_held_enough(&self, client: &Client, bytes_max: usize) -> bool {
        // A new connection may bring a four-letter word.
        let is_new = client.stage == ClientStage::AwaitingHandshake && client.inbound.len() < 4;
        let bytes_max = mutant!(HELD_BYTES_MAX.min(bytes_max), HeldBytesUnbounded => usize::MAX);
        !is_new && self.hold.as_ref().is_some_and(|hold| hold.bytes >= bytes_max)
    }

    /// Whether the output for sessions must not leave. It may show txns that are not committed: an elected server applies its
    /// history early if it has to send a snapshot.
    pub(super) fn withholds_output(&self, ctx: &Ctx<'_>) -> bool {
        self.hold.is_some() && mutant!(!ctx.replica.zab().is_in_broadcast(), HeldOutputSent => false)
    }

    /// This server has no leader. It had the role `before`.
    pub(crate) fn on_leader_lost(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath, before: Service) {
        if ctx.replica.is_stopping() {
            return self.end_hold(ctx, writes, "this server stops");
        }
        let Some(limit) = ctx.replica.zab().failover().hold_limit() else {
            return self.end_hold(
                ctx,
                writes,
                "this server cannot keep client connections open during the election",
            );
        };
        if before == Service::Down {
            // Another election has begun. A hold that has ended does not begin again.
            match &mut self.hold {
                Some(hold) => hold.limit = limit,
                None => self.close_all(ctx),
            }
            return;
        }
        assert!(self.hold.is_none(), "a hold ends when the server serves");
        self.hold = Some(Hold { limit, next_end: ctx.now.mono, bytes: 0 });
        self.hold_handshakes();
        if !mutants::on(Mutant::PermitOutlivesLeader) {
            self.clients.values_mut().for_each(|client| client.revoke_permit());
        }
        self.expire_hold(ctx, writes);
    }

    /// Closes the connections whose hold is over.
    pub(crate) fn expire_hold(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath) {
        let now = ctx.now.mono;
        let Some(hold) = self.hold.as_mut().filter(|hold| hold.next_end <= now) else { return };
        if hold.limit.until <= now {
            return self.end_hold(ctx, writes, "there is no leader yet (zkctl.election.holdMs)");
        }
        let (mut over, mut next_end) = (Vec::new(), hold.limit.until);
        for (conn, client) in self.clients.range(..).filter(|(_, client)| client.is_in_session()) {
            match hold.limit.end_for(client.timeout_ms) {
                end if end <= now => over.push(*conn),
                end => next_end = next_end.min(end),
            }
        }
        assert!(next_end > now, "a hold that is over has ended");
        hold.next_end = next_end;
        for conn in over {
            self.close_because(
                ctx,
                conn,
                "the client's session timeout is too short to wait any longer for a leader",
            );
        }
    }

    /// Closes all held connections, and refuses the handshakes that have waited.
    pub(crate) fn end_hold(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath, why: &str) {
        if self.hold.is_some() && !self.by_session.is_empty() {
            let text = format!("closing the connections of {} waiting clients: {why}", self.by_session.len());
            ctx.out.push(Action::Log(Level::Info, text));
        }
        self.close_all(ctx);
        if self.hold.take().is_some() {
            self.handle_all_buffered(ctx, writes);
        }
    }

    /// This server serves again, and has applied the whole history with which its leader's epoch began.
    pub(crate) fn on_leader_found(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath, before: Service) {
        let was_held = self.hold.is_some();
        if !was_held && before != Service::Changing {
            return ctx.sessions.departed().clear();
        }
        let zab = ctx.replica.zab();
        let mut continuity =
            zab.failover().continuity(matches!(ctx.replica.service(), Service::Observing { .. }));
        // An Apache leader records no moves. A leadership transfer never goes to one.
        continuity.knows_moves &= !was_held || ctx.replica.leads() || zab.leader_is_zkctl();
        self.close_uncertain(ctx, continuity);
        if !continuity.knows_moves {
            ctx.sessions.departed().clear();
        }
        if let Some(hold) = self.hold.take() {
            let waited_ms = ctx.now.mono - hold.limit.since;
            ctx.sessions.departed().postpone(waited_ms);
            if !self.by_session.is_empty() {
                let clients = self.by_session.len();
                let text = format!(
                    "{clients} clients have stayed connected, and waited {waited_ms} ms for a leader"
                );
                ctx.out.push(Action::Log(Level::Info, text));
            }
        }
        for (_, client) in self.range(..).filter(|(_, client)| client.stage == ClientStage::Open) {
            ctx.sessions.keep_connected(ctx.now, client.session, client.scope, client.timeout_ms);
        }
        self.resubmit(ctx, writes);
        if was_held {
            self.handle_all_buffered(ctx, writes);
        }
    }

    fn close_uncertain(&mut self, ctx: &mut Ctx<'_>, continuity: Continuity) {
        let mut uncertain = Vec::new();
        for (conn, client) in self.range(..).filter(|(_, client)| client.is_in_session()) {
            if let Some(reason) = continuity.reason_to_close(client.as_held()) {
                uncertain.push((*conn, reason));
            }
        }
        for (conn, reason) in uncertain {
            self.close_because(ctx, conn, reason);
        }
    }

    /// A txn has recorded where a session was resumed. An earlier connection here stays open, and its writes fail with
    /// SESSIONMOVED, but only while this leader lasts.
    pub(super) fn on_session_move(&mut self, ctx: &mut Ctx<'_>, header: &TxnHeader, to: SessionMove) {
        let session = header.session;
        ctx.sessions.departed().remove(session);
        match to {
            SessionMove::Here => {}
            SessionMove::Elsewhere => ctx.sessions.forget_close(session),
            SessionMove::Unrecorded => {
                ctx.replica.drive(|zab, _| zab.on_unrecorded_moves(header.zxid.epoch()))
            }
        }
        if let Some(client) = self.by_session.get(&session).and_then(|conn| self.clients.get_mut(conn)) {
            client.has_moved = to == SessionMove::Elsewhere;
        }
    }

    fn close_because(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, reason: &str) {
        self.debug(ctx, conn, |_| format!("closed its connection: {reason}"));
        self.close(ctx, conn);
    }

    fn handle_all_buffered(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath) {
        for conn in self.clients.keys().copied().collect::<Vec<_>>() {
            self.handle_buffered(ctx, writes, conn);
        }
    }
}
