//! Writes the reply to a write request once its txn has been applied.
//!
//! Deliberately absent: the answer to createSession, which is a ConnectResponse (`server`).

use crate::tree::{Outcome, SubOutcome};
use zkctl_proto::jute;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{self, ReplyFrame};
use zkctl_proto::wire::request::MultiOps;
use zkctl_proto::wire::txn::{Txn, TxnRecord};

/// Whether the connection stays open, or is closed once everything written so far is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum After {
    Keep,
    Close,
}

#[derive(Clone, Copy, Debug)]
pub struct AnsweredRequest<'a> {
    pub xid: i32,
    pub op: OpCode,
    /// Needed for a multi only: its txn does not tell create2 from create.
    pub body: &'a [u8],
}

/// Appends the reply for the txn `record` as one frame. `last_zxid` is that of the tree. Writes nothing for
/// createSession, nor for SESSIONMOVED: then the connection is closed, so that the client reconnects.
pub fn answer(
    out: &mut Vec<u8>,
    request: &AnsweredRequest<'_>,
    last_zxid: i64,
    record: &TxnRecord<'_>,
    outcome: &Outcome,
) -> After {
    let op = request.op;
    let moved = |err: ErrorCode| err == ErrorCode::SESSIONMOVED;
    if op == OpCode::CreateSession {
        return After::Keep;
    }
    if moved(outcome.err) || outcome.subs.iter().any(|s| moved(s.err)) {
        return After::Close;
    }
    let frame = ReplyFrame::begin(out, request.xid);
    // Errors of a failed multi are in its results; the error in the header stays 0.
    let is_multi = matches!(record.txn, Txn::Multi(_));
    let err = if is_multi { ErrorCode::OK } else { outcome.err };
    if err.is_ok() {
        put_body(out, request, record, outcome);
    }
    frame.end(out, last_zxid, err);
    if op == OpCode::CloseSession { After::Close } else { After::Keep }
}

fn put_body(out: &mut Vec<u8>, request: &AnsweredRequest<'_>, record: &TxnRecord<'_>, outcome: &Outcome) {
    match (&record.txn, request.op) {
        (Txn::Create(create), OpCode::Create) => jute::put_string(out, create.path),
        (Txn::Create(create), _) => {
            jute::put_string(out, create.path);
            outcome.stat.write(out);
        }
        (Txn::SetData { data, .. }, OpCode::Reconfig) => {
            jute::put_buffer_or_null(out, *data);
            outcome.stat.write(out);
        }
        (Txn::SetData { .. } | Txn::SetAcl { .. }, _) => outcome.stat.write(out),
        (Txn::Multi(multi), _) => {
            let mut requested = MultiOps::new(request.body);
            for ((_, txn), sub) in multi.iter().zip(&outcome.subs) {
                let requested = requested.next().and_then(Result::ok).map(|op| op.op());
                put_result(out, requested, &txn, sub);
            }
            reply::put_multi_end(out);
        }
        _ => {}
    }
}

/// Writes one result of a multi: type, error and body. `requested` is the operation that the client asked for.
pub(crate) fn put_result(out: &mut Vec<u8>, requested: Option<OpCode>, txn: &Txn<'_>, sub: &SubOutcome) {
    let kind = match (sub.op, requested) {
        (OpCode::CreateContainer | OpCode::CreateTtl, _) | (OpCode::Create, Some(OpCode::Create2)) => {
            OpCode::Create2
        }
        (OpCode::DeleteContainer, _) => OpCode::Delete,
        (op, _) => op,
    };
    let err = if kind == OpCode::Error { sub.err } else { ErrorCode::OK };
    reply::put_multi_header(out, kind.wire(), false, err);
    match (kind, txn) {
        (OpCode::Create, Txn::Create(create)) => jute::put_string(out, create.path),
        (OpCode::Create2, Txn::Create(create)) => {
            jute::put_string(out, create.path);
            sub.stat.write(out);
        }
        (OpCode::SetData, _) => sub.stat.write(out),
        (OpCode::Error, _) => jute::put_i32(out, sub.err.0),
        _ => {}
    }
}
