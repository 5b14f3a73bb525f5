//! Sessions that are resumed, and the txns that record when one moves to another server.
//!
//! Which server owns a session is lost with the leader. A server that holds a client through an election may not know that the
//! client has left for another server, and must not resubmit its writes then. So a leader confirms a move only after a txn has
//! recorded it: every later leader's history has that txn. It is an error txn, which changes nothing on any server.

use super::{Ctx, PendingReply, Requester, WritePath};
use crate::server::common::AfterFrame;
use zkctl_proto::ids::{SessionId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{Txn, TxnHeader, TxnRecord};

/// The cxid of a move is this plus the low 16 bits of the new server's id. Clients give no write a negative number.
const MOVE_CXID: i32 = -0x2_0000;
/// The cxid of the last move that a leader records.
const LAST_MOVE_CXID: i32 = MOVE_CXID - 1;

fn cxid_of_move(to: Sid) -> i32 {
    MOVE_CXID + i32::from(to.0 as u16)
}

/// What a txn says about the server of its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SessionMove {
    Here,
    Elsewhere,
    /// Disks are full. For the rest of this epoch, any session may move without a txn.
    Unrecorded,
}

impl SessionMove {
    pub(crate) fn of(record: &TxnRecord<'_>, me: Sid) -> Option<SessionMove> {
        let Txn::Error { err: ErrorCode::SESSIONMOVED } = record.txn else { return None };
        match record.header.cxid {
            LAST_MOVE_CXID => Some(SessionMove::Unrecorded),
            cxid if cxid == cxid_of_move(me) => Some(SessionMove::Here),
            cxid => (MOVE_CXID..=MOVE_CXID + 0xffff).contains(&cxid).then_some(SessionMove::Elsewhere),
        }
    }
}

impl WritePath {
    /// On a leader: gives a session to server `owner`. The answer waits for a quorum, since a leader that has been replaced
    /// does not know whether the session has expired.
    pub(super) fn resume(
        &mut self,
        ctx: &mut Ctx<'_>,
        requester: Requester,
        owner: Sid,
        (session, timeout_ms): (SessionId, i32),
    ) -> AfterFrame {
        let before = ctx.sessions.global().and_then(|tracker| tracker.whereabouts(session).1);
        if !ctx.sessions.claim(ctx.now, session, timeout_ms, owner) {
            return self
                .check_leadership(ctx, PendingReply::Session { requester, owner, session, timeout_ms });
        }
        let records_moves = mutant!(ctx.replica.zab().failover().records_moves(), MovesNotRecorded => false);
        if before != Some(owner) && records_moves {
            let Some(zxid) = ctx.next_zxid() else { return AfterFrame::Close("this server no longer leads") };
            let mut cxid = cxid_of_move(owner);
            if ctx.refuses_writes() {
                ctx.replica.drive(|zab, _| zab.on_unrecorded_moves(zxid.epoch()));
                cxid = LAST_MOVE_CXID;
            }
            let mut bytes = Vec::new();
            TxnHeader { session, cxid, zxid, time: ctx.now.wall.0, op: OpCode::Error }.write(&mut bytes);
            Txn::Error { err: ErrorCode::SESSIONMOVED }.write(&mut bytes);
            ctx.broadcast(zxid, bytes);
        }
        self.check_leadership(ctx, PendingReply::Resumed { requester, session })
    }
}
