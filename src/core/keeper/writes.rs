//! Keeper's writes, which always reach the leader in a multi. Its txn holds only Apache's operations: checkStat is logged as a check,
//! and createIfNotExists as a create, or as a check if the znode exists.

use super::extension::Extension;
use crate::pipeline::prepare::{Checked, Job};
use crate::pipeline::reply::put_result;
use crate::pipeline::{After, AnsweredRequest, answer};
use crate::tree::Outcome;
use zkctl_proto::jute;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::keeper::{Operation, Operations};
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{ReplyFrame, put_multi_end, put_multi_header};
use zkctl_proto::wire::request::{MultiOp, PathIntRequest};
use zkctl_proto::wire::txn::{Txn, TxnRecord};

/// Appends the change of a multi's txn.
pub(crate) fn prepare_multi(job: &mut Job<'_>, body: &[u8], out: &mut Vec<u8>) -> Checked {
    let mut count = 0;
    for operation in Operations::new(body) {
        if !operation.is_ok_and(|operation| !operation.as_plain().is_read()) {
            return Err(ErrorCode::MARSHALLINGERROR);
        }
        count += 1;
    }
    job.parts(out, count, Operations::new(body).flatten(), prepare_part)
}

fn prepare_part(job: &mut Job<'_>, out: &mut Vec<u8>, operation: Operation<'_>) -> Result<OpCode, ErrorCode> {
    match operation {
        // As for Keeper, a sequential znode is an invalid argument, but a fault of its parent is reported first.
        Operation::CreateIfNotExists(create) if matches!(create.flags, 2 | 3) => {
            job.part(out, operation.as_plain()).and(Err(ErrorCode::BADARGUMENTS))
        }
        Operation::CreateIfNotExists(create) => match job.part(out, operation.as_plain()) {
            Err(ErrorCode::NODEEXISTS) => {
                let version = job.stat(create.path)?.version.wrapping_add(1);
                Txn::Check { path: create.path, version }.write(out);
                Ok(OpCode::Check)
            }
            // Unlike Keeper, which insists on CREATE for the parent. ClickHouse sends this for every ancestor, also below a read-only
            // root. A check tells the client no more than it may read.
            Err(ErrorCode::NOAUTH) => {
                let check = MultiOp::Check(PathIntRequest { path: create.path, value: -1 });
                job.part(out, check).or(Err(ErrorCode::NOAUTH))
            }
            result => result,
        },
        Operation::CheckStat(request) => {
            let logged = job.part(out, operation.as_plain())?;
            if request.matches(&job.stat(request.check.path)?) {
                Ok(logged)
            } else {
                Err(ErrorCode::BADVERSION)
            }
        }
        _ => job.part(out, operation.as_plain()),
    }
}

/// Like `pipeline::answer`, for a write with an extension.
pub(crate) fn answer_write(
    out: &mut Vec<u8>,
    request: &AnsweredRequest<'_>,
    extension: Extension,
    last_zxid: i64,
    record: &TxnRecord<'_>,
    outcome: &Outcome,
) -> After {
    let is_lone = extension == Extension::LoneCreate;
    // A multi that has failed is answered as by Apache ZooKeeper.
    let is_usual = outcome.err == ErrorCode::SESSIONMOVED || !is_lone && !outcome.err.is_ok();
    let (Txn::Multi(multi), false) = (&record.txn, is_usual) else {
        return answer(out, request, last_zxid, record, outcome);
    };
    let frame = ReplyFrame::begin(out, request.xid);
    let results = multi.iter().zip(&outcome.subs);
    for (operation, ((_, txn), sub)) in Operations::new(request.body).flatten().zip(results) {
        if let Operation::Plain(plain) = operation {
            put_result(out, Some(plain.op()), &txn, sub);
        } else if !is_lone {
            put_multi_header(out, operation.result_type(), false, ErrorCode::OK);
        }
        if let Operation::CreateIfNotExists(create) = operation {
            jute::put_string(out, create.path);
        }
    }
    if !is_lone {
        put_multi_end(out);
    }
    frame.end(out, last_zxid, outcome.err);
    After::Keep
}
