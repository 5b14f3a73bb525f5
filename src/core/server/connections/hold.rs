//! Clients stay connected through an election (`zkctl.election.holdMs`).
//!
//! While this server has no leader, what clients send is kept unread, and nothing is sent to them. The next leader's history is
//! applied as usual, which answers the writes that it contains and fires watches. The other writes can never be committed, and
//! are resubmitted as after a leadership transfer. A connection is closed wherever that is not certain.

use super::Connections;
use super::client::{Client, ClientStage, RequestState};
use crate::server::common::{Action, Level};
use crate::server::writes::{Ctx, SessionMove, WritePath};
use crate::zab::Service;
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::Millis;
use zkctl_proto::zxid::Epoch;

/// When clients have sent so many bytes during a hold, they are not read any more. The rest waits in their sockets.
const HELD_BYTES_MAX: usize = 16 << 20;

pub(super) struct Hold {
    since: Millis,
    /// When the hold ends for all connections.
    until: Millis,
    /// When it ends for the next one.
    next_end: Millis,
    pub(super) bytes: usize,
}

/// The leader under which this server has last served.
#[derive(Clone, Copy, Default)]
pub(super) struct LastService {
    epoch: Epoch,
    /// This server led itself, and has not kept the bodies of its clients' writes.
    led: bool,
    /// The latest epoch in which sessions may have moved without a txn.
    unrecorded_moves: Option<Epoch>,
}

impl Client {
    pub(super) fn is_in_session(&self) -> bool {
        matches!(self.stage, ClientStage::OpeningSession | ClientStage::Open)
    }

    /// A client gives up after two thirds of its timeout, and may have been silent for one third before the hold.
    fn hold_end(&self, hold: &Hold) -> Millis {
        let third = mutant!(self.timeout_ms as u64 / 3, HoldIgnoresTimeout => u64::from(u32::MAX));
        hold.until.min(hold.since + third)
    }

    /// Whether a write is unanswered, although a later one has been decided.
    fn has_overtaken_write(&self) -> bool {
        let mut from_first = self.pending.iter().skip_while(|p| !(p.op.is_write() && p.is_submitted()));
        from_first.any(|p| matches!(p.state, RequestState::Answered(..)))
    }
}

/// On a leader that has not heard a quorum for a tick: sessions with a shorter timeout than this are not served any more. The
/// rest of the timeout is for clients to notice, and for a connection whose timeout is longer than that of its session.
pub(super) fn endangered_timeout_ms(ctx: &Ctx<'_>) -> Option<u64> {
    let silence_ms =
        ctx.replica.zab().quorum_silence_ms(ctx.now.mono).filter(|ms| *ms > ctx.settings.tick_ms);
    mutant!(silence_ms.map(|ms| ms * 3), CutOffLeaderKeepsClients => None)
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
        let now = ctx.now.mono;
        if ctx.replica.is_stopping() {
            return self.end_hold(ctx, writes, "this server stops");
        }
        if before == Service::Down && self.hold.is_some() && !mutants::on(Mutant::HoldRestarts) {
            return;
        }
        let may_begin = before != Service::Down || self.hold.is_some();
        let Some(hold_ms) = ctx.replica.zab().hold_ms().filter(|_| may_begin) else {
            return self.close_all(ctx);
        };
        self.hold = Some(Hold { since: now, until: now + hold_ms, next_end: now, bytes: 0 });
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
        if hold.until <= now {
            return self.end_hold(ctx, writes, "there is no leader yet (zkctl.election.holdMs)");
        }
        let (mut over, mut next_end) = (Vec::new(), hold.until);
        for (conn, client) in self.clients.range(..).filter(|(_, client)| client.is_in_session()) {
            match client.hold_end(hold) {
                end if end <= now => over.push(*conn),
                end => next_end = next_end.min(end),
            }
        }
        hold.next_end = next_end;
        self.close_each(ctx, over, "there was no leader for a third of its timeout");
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
        let (last, leads) = (self.last_service, ctx.replica.leads());
        let epoch = ctx.replica.zab().epochs().0;
        self.last_service = LastService { epoch, led: leads, ..last };
        let was_held = self.hold.is_some();
        if !was_held && before != Service::Changing {
            return;
        }
        // A server that joined by a snapshot has not seen the txn that says so, but the leader's announcement.
        let announced = mutant!(ctx.replica.zab().last_leader_missed_moves(), AnnouncedMovesIgnored => false);
        let knows_moves = last.unrecorded_moves < Some(last.epoch) && !announced;
        let knows_moves = mutant!(knows_moves, UnrecordedMovesIgnored => true);
        let is_certain = knows_moves && (!was_held || leads || ctx.replica.zab().leader_is_zkctl());
        // The same leader may still propose or commit what it was sent.
        let may_resubmit = mutant!(epoch > last.epoch, ResubmittedToSameLeader => true);
        // It takes the writes of a resumed session only through the observer master that passed on the resumption.
        let has_other_route =
            epoch == last.epoch && matches!(ctx.replica.service(), Service::Observing { .. });
        let is_in_doubt = |client: &Client| {
            let is_undecided = client.has_submitted_write() || client.stage == ClientStage::OpeningSession;
            !is_certain
                || client.has_moved
                || (client.resumes && has_other_route)
                || (is_undecided && !may_resubmit)
                || (was_held && last.led && client.has_submitted_write())
                || mutant!(client.has_overtaken_write(), OvertakenWriteResubmitted => false)
        };
        let in_doubt = self.range(..).filter(|(_, client)| client.is_in_session() && is_in_doubt(client));
        let in_doubt = in_doubt.map(|(conn, _)| *conn).collect();
        self.close_each(ctx, in_doubt, "its session may have moved, or the outcome of its write is unknown");
        if let Some(hold) = self.hold.take().filter(|_| !self.by_session.is_empty()) {
            let (clients, ms) = (self.by_session.len(), ctx.now.mono - hold.since);
            let text = format!("{clients} clients have stayed connected, and waited {ms} ms for a leader");
            ctx.out.push(Action::Log(Level::Info, text));
        }
        if ctx.replica.zab().failover().is_some() {
            for (_, client) in self.range(..).filter(|(_, client)| client.stage == ClientStage::Open) {
                ctx.sessions.keep_connected(ctx.now, client.session, client.scope, client.timeout_ms);
            }
        }
        self.resubmit(ctx, writes);
        if was_held {
            self.handle_all_buffered(ctx, writes);
        }
    }

    /// A txn has recorded where a session was resumed. An earlier connection here stays open, and its writes fail with
    /// SESSIONMOVED, but only while this leader lasts.
    pub(super) fn on_session_move(
        &mut self,
        ctx: &mut Ctx<'_>,
        (session, epoch): (SessionId, Epoch),
        to: SessionMove,
    ) {
        if to == SessionMove::Unrecorded {
            self.last_service.unrecorded_moves = Some(epoch);
        } else if to == SessionMove::Elsewhere {
            ctx.sessions.forget_close(session);
        }
        if let Some(client) = self.by_session.get(&session).and_then(|conn| self.clients.get_mut(conn)) {
            client.has_moved = to == SessionMove::Elsewhere;
        }
    }

    /// A leader that hears no quorum closes each client before its session can expire under a successor. That one does not wait
    /// for a leader whose connections were reset and whose ports refuse, as behind a firewall that rejects packets.
    pub(super) fn close_without_quorum(&mut self, ctx: &mut Ctx<'_>) {
        let Some(endangered_ms) = endangered_timeout_ms(ctx) else { return };
        let is_over =
            |client: &Client| client.stage == ClientStage::Open && (client.timeout_ms as u64) < endangered_ms;
        let mut over = Vec::new();
        for (conn, client) in self.range(..).filter(|(_, client)| is_over(client)) {
            // This server may only have been paused, and go on leading. The client needs time to return.
            mutant!(
                ctx.sessions.touch(client.session, client.scope, client.timeout_ms, ctx.now.mono),
                CutOffSessionNotRenewed => ()
            );
            over.push(*conn);
        }
        self.close_each(ctx, over, "no quorum has answered for a third of its timeout");
    }

    fn close_each(&mut self, ctx: &mut Ctx<'_>, conns: Vec<ConnId>, why: &str) {
        for conn in conns {
            self.debug(ctx, conn, |_| format!("closed its connection: {why}"));
            self.close(ctx, conn);
        }
    }

    fn handle_all_buffered(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath) {
        for conn in self.clients.keys().copied().collect::<Vec<_>>() {
            self.handle_buffered(ctx, writes, conn);
        }
    }
}
