//! Replies that wait: for a txn, for the leader, for earlier requests, or for a client that has too much to read.
//!
//! A write that is refused because disks are full is not proposed. Its client gets OPERATIONTIMEOUT in the order of its
//! requests, and stays connected.

use super::Connections;
use super::client::{Client, ClientStage, PendingRequest, RequestState};
use super::handshake::error_for_client;
use crate::keeper;
use crate::pipeline::{After, AnsweredRequest, answer};
use crate::server::common::{AfterFrame, SessionScope};
use crate::server::metrics::{Counter, error_of};
use crate::server::writes::{Answer, Ctx, SessionMove, WritePath};
use crate::tree::Outcome;
use crate::zab::session_pairs;
use bytes::Bytes;
use zkctl_proto::ids::ConnId;
use zkctl_proto::mutant;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{ReplyHeader, put_header_only};
use zkctl_proto::wire::txn::{Txn, TxnHeader, TxnRecord};

/// The number of a createSession. A client may have a write with this number, too.
const CREATE_SESSION_CXID: i32 = 0;

impl Connections {
    /// A txn is about to be applied. If it is the write of a client here, completes that client's earlier syncs, so that the reads
    /// between them are answered before the tree shows the write.
    ///
    /// The write was submitted after those syncs had arrived, so its txn follows every txn that was committed by then. The tree is
    /// therefore as fresh as the syncs demand. The leader's answers to them find no request later.
    pub(crate) fn before_apply(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath, header: &TxnHeader) {
        if self.syncs == 0 {
            return;
        }
        let Some(conn) = self.by_session.get(&header.session).copied() else { return };
        let Some(client) = self.clients.get_mut(&conn) else { return };
        let Some(write_at) = client.submitted_position(client.xid_of(header.cxid)) else { return };
        let op = client.pending[write_at].op;
        if write_at == 0 || !op.is_write() || !is_txn_of(op, header.op) {
            return;
        }
        for at in 0..write_at {
            if client.pending[at].op == OpCode::Sync && client.pending[at].is_submitted() {
                client.complete_sync(ctx, at);
            }
        }
        self.write_due_replies(ctx, writes, conn);
    }

    /// A txn is applied: answers the client that asked for it, if that is connected to this server.
    pub(crate) fn on_applied(
        &mut self,
        ctx: &mut Ctx<'_>,
        writes: &mut WritePath,
        record: &TxnRecord<'_>,
        outcome: &mut Outcome,
    ) {
        let session = record.header.session;
        if let Some(to) = SessionMove::of(record, ctx.settings.me) {
            return self.on_session_move(ctx, &record.header, to);
        }
        let Some(conn) = self.by_session.get(&session).copied() else { return };
        match record.txn {
            Txn::CreateSession { .. } => {
                let Some(client) = self.clients.get_mut(&conn) else { return };
                client.scope = SessionScope::Global;
                // It may also be a local session that becomes global. A client that resumes its session waits for the
                // leader's answer: this txn is older than its request, and the session may have moved or expired since.
                let resumes = mutant!(client.resumes, LateCreationAnswersResume => false);
                if client.stage == ClientStage::OpeningSession && !resumes {
                    let (zxid, since) = (Some(record.header.zxid), client.handshake_at);
                    client.on_completed(ctx, OpCode::CreateSession, zxid, since);
                    self.finish_handshake(ctx, conn, true);
                }
                self.handle_buffered(ctx, writes, conn);
            }
            Txn::CloseSession { .. } => {
                self.debug(ctx, conn, |_| "its session is closed".into());
                self.answer_write(ctx, writes, conn, record, outcome);
                // A client that is about to resume this session learns that it has expired.
                self.finish_handshake(ctx, conn, false);
                ctx.sessions.forget_touch(session);
                self.close_session(ctx, session);
            }
            _ => self.answer_write(ctx, writes, conn, record, outcome),
        }
    }

    fn answer_write(
        &mut self,
        ctx: &mut Ctx<'_>,
        writes: &mut WritePath,
        conn: ConnId,
        record: &TxnRecord<'_>,
        outcome: &mut Outcome,
    ) {
        let last = ctx.last_zxid();
        let Some(client) = self.clients.get_mut(&conn) else { return };
        let xid = client.xid_of(record.header.cxid);
        let Some(at) = client.submitted_position(xid) else { return };
        if at == 0 {
            client.make_room();
        }
        let PendingRequest { op, extension, since, identities, ref body, .. } = client.pending[at];
        if !is_txn_of(op, record.header.op) {
            return;
        }
        client.on_completed(ctx, op, Some(record.header.zxid), since);
        let request = AnsweredRequest { xid, op, body };
        outcome.err = error_for_client(outcome.err, client.scope, op, body);
        if self.audit.is_on() {
            self.audit.write(
                (client, client.identities.at(identities)),
                &ctx.settings.rules,
                &request,
                record,
                outcome,
            );
        }
        let write_answer = |out: &mut Vec<u8>| match extension {
            None => answer(out, &request, last, record, outcome),
            Some(extension) => keeper::answer_write(out, &request, extension, last, record, outcome),
        };
        if at > 0 {
            let mut bytes = Vec::new();
            let after = write_answer(&mut bytes);
            client.pending[at].state = RequestState::Answered(bytes, after);
            return;
        }
        let before = client.out.len();
        let after = write_answer(&mut client.out);
        ctx.metrics.tally().reply.record_frame(client.out.len() - before);
        client.traffic.answered(op, xid, last, since);
        client.count_result(ctx.metrics, conn, op, outcome.err);
        self.pop_request(conn);
        if after == After::Close {
            return self.close(ctx, conn);
        }
        self.write_due_replies(ctx, writes, conn);
    }

    /// Passes on to a client what the write path has found out.
    pub(crate) fn on_answer(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath, answer: Answer) {
        match answer {
            Answer::Sync(conn, xid) => {
                let Some(client) = self.clients.get_mut(&conn) else { return };
                let is_it = |p: &PendingRequest| p.xid == xid && p.op == OpCode::Sync && p.is_submitted();
                let Some(at) = client.pending.iter().position(is_it) else { return };
                client.complete_sync(ctx, at);
                self.write_due_replies(ctx, writes, conn);
            }
            Answer::Session(conn, valid) => {
                if let AfterFrame::Close(_) = self.finish_handshake(ctx, conn, valid) {
                    self.close(ctx, conn);
                }
                self.handle_buffered(ctx, writes, conn);
            }
            Answer::Refused(refused) => self.on_writes_refused(ctx, writes, &refused),
        }
    }

    fn on_writes_refused(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath, refused: &Bytes) {
        for (session, cxid) in session_pairs(refused) {
            let Some(conn) = self.by_session.get(&session).copied() else {
                ctx.replica.relay_refusal(ctx.now, refused);
                continue;
            };
            let Some(client) = self.clients.get_mut(&conn).filter(|c| c.stage != ClientStage::OpeningSession)
            else {
                self.close(ctx, conn);
                continue;
            };
            let is_upgrade = cxid == CREATE_SESSION_CXID && client.scope == SessionScope::Upgrading;
            if mutant!(is_upgrade, RefusedUpgradeStays => false) {
                // The leader may have room again for the ephemeral that follows, and would refuse it as a local session's.
                client.cancel_upgrade(ctx);
                self.close(ctx, conn);
                continue;
            }
            client.refuse_write(ctx, client.xid_of(cxid), ErrorCode::OPERATIONTIMEOUT);
            self.write_due_replies(ctx, writes, conn);
        }
    }

    /// Everything sent to this client is written to the socket: goes on with its requests.
    pub(crate) fn on_drained(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath, conn: ConnId) {
        if self.streaming.on_drained(conn) {
            return self.on_sign_of_life(ctx, conn);
        }
        let Some(client) = self.clients.get_mut(&conn) else { return };
        if std::mem::take(&mut client.paused) {
            client.counted = client.pending.len();
            self.outstanding += client.counted;
            self.outstanding_bytes += client.counted_bytes();
            self.write_due_replies(ctx, writes, conn);
            self.handle_buffered(ctx, writes, conn);
        }
    }

    /// Answers nothing more until the buffered output is written to the socket. Until then the client's requests do not
    /// count as in flight, so that a client that does not read cannot use up the server's limit.
    pub(super) fn pause(&mut self, conn: ConnId) {
        if let Some(client) = self.clients.get_mut(&conn) {
            client.paused = true;
            self.outstanding_bytes -= client.counted_bytes();
            self.outstanding -= std::mem::take(&mut client.counted);
        }
    }

    /// Removes the first unanswered request.
    fn pop_request(&mut self, conn: ConnId) -> Option<PendingRequest> {
        let client = self.clients.get_mut(&conn)?;
        let pending = client.pending.pop_front()?;
        self.large_bytes -= pending.large;
        self.window_bytes -= client.window.on_answered(&pending);
        self.syncs -= usize::from(pending.op == OpCode::Sync);
        if client.counted > 0 {
            client.counted -= 1;
            self.outstanding -= 1;
            self.outstanding_bytes -= pending.bytes;
        }
        Some(pending)
    }

    /// Writes all replies that are due, in the order of the requests, and submits held writes that may be proposed now.
    pub(super) fn write_due_replies(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath, conn: ConnId) {
        loop {
            while let Some(request) = self.take_due_request(conn) {
                if self.write_reply(ctx, conn, request) == After::Close {
                    return self.close(ctx, conn);
                }
            }
            if ctx.replica.holds_writes() {
                break;
            }
            let Some((arrival, body)) = self.release_next_write(ctx.db.tree(), conn) else { break };
            let Some(client) = self.clients.get_mut(&conn) else { break };
            // If the write is refused, its reply is due at once.
            if client.has_waited_too_long(ctx, arrival.xid) {
                ctx.metrics.tally().count(Counter::Throttled, 1);
                client.refuse_write(ctx, arrival.xid, ErrorCode::THROTTLEDOP);
            } else if let AfterFrame::Close(_) = self.submit(ctx, writes, conn, arrival, &body, &Bytes::new())
            {
                return self.close(ctx, conn);
            }
        }
        self.mark_dirty(conn);
    }

    /// Removes the first unanswered request if its reply is due, unless the client has too much to read already or this turn
    /// has cost enough.
    fn take_due_request(&mut self, conn: ConnId) -> Option<PendingRequest> {
        let client = self.clients.get(&conn).filter(|client| client.is_reply_due())?;
        let is_full = client.paused || client.out.len() > self.budget.buffered_max();
        let waits = is_full || client.has_long_read || self.budget.is_spent() && client.is_read_next();
        if waits && !client.has_submitted_write() {
            if is_full {
                self.pause(conn)
            } else {
                self.postpone(conn)
            }
            return None;
        }
        self.pop_request(conn)
    }

    fn write_reply(&mut self, ctx: &mut Ctx<'_>, conn: ConnId, request: PendingRequest) -> After {
        let arrival = request.arrival();
        match request.state {
            RequestState::Submitted | RequestState::HeldWrite(_) => After::Keep,
            RequestState::WaitingRead(body) => {
                self.answer_read(ctx, conn, arrival, &body, false).unwrap_or(After::Keep)
            }
            RequestState::Answered(mut bytes, after) => {
                // Replies before this one may have a later zxid. A client must never see the zxid decrease.
                let zxid = ctx.last_zxid();
                if let Some(field) = bytes.get_mut(8..16) {
                    field.copy_from_slice(&zxid.to_be_bytes());
                }
                ctx.metrics.tally().reply.record_frame(bytes.len());
                if let Some(client) = self.clients.get_mut(&conn) {
                    client.traffic.answered(request.op, request.xid, zxid, request.since);
                    client.count_result(ctx.metrics, conn, request.op, error_of(&bytes));
                    client.out.extend_from_slice(&bytes);
                }
                after
            }
        }
    }
}

impl Client {
    /// The sync at this position is answered like a read, when the requests before it are answered.
    fn complete_sync(&mut self, ctx: &mut Ctx<'_>, at: usize) {
        self.on_completed(ctx, OpCode::Sync, None, self.pending[at].since);
        let body = std::mem::take(&mut self.pending[at].body);
        self.pending[at].state = RequestState::WaitingRead(body.to_vec());
    }

    /// Whether a write was held for longer than `throttled_op_wait_time`. The end of a session never is.
    fn has_waited_too_long(&self, ctx: &Ctx<'_>, xid: i32) -> bool {
        let limit_ms = ctx.settings.throttles.write_wait_ms;
        limit_ms > 0
            && self.submitted_position(xid).map(|at| &self.pending[at]).is_some_and(|r| {
                r.op != OpCode::CloseSession && ctx.now.micros.saturating_sub(r.since) > limit_ms * 1000
            })
    }

    /// Refuses a submitted write: `write_due_replies` sends the error when the requests before it are answered. The connection
    /// stays open, except after a closeSession: the session then expires once writes are accepted again.
    pub(super) fn refuse_write(&mut self, ctx: &mut Ctx<'_>, xid: i32, err: ErrorCode) {
        let Some(at) = self.submitted_position(xid) else { return };
        let mut bytes = Vec::new();
        put_header_only(&mut bytes, ReplyHeader { xid, zxid: ctx.last_zxid(), err });
        let ends = self.pending[at].op == OpCode::CloseSession;
        let after = if ends { After::Close } else { After::Keep };
        self.pending[at].state = RequestState::Answered(bytes, after);
        ctx.metrics.tally().refused += 1;
    }
}

/// Whether a txn of type `txn` can result from a request of type `op`.
fn is_txn_of(op: OpCode, txn: OpCode) -> bool {
    txn == op || txn == OpCode::Error || (op == OpCode::Reconfig && txn == OpCode::SetData)
}
