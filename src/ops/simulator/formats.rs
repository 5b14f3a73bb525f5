//! Modelled txns as real txn logs and snapshots, for the commands that read those files.

use std::fs;
use std::path::Path;

use super::machine::Txn;
use crate::features::files::{snapshot_file, txn_log_file};
use zkctl_proto::format::snapshot::{NodeRecord, OPEN_ACL_ID, StoredStat, Writer};
use zkctl_proto::format::txn_log;
use zkctl_proto::ids::SessionId;
use zkctl_proto::jute;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{self, TxnHeader, TxnRecord};
use zkctl_proto::zxid::Zxid;

pub(super) fn encode_log(txns: &[Txn]) -> Vec<u8> {
    let mut out = Vec::new();
    txn_log::write_header(&mut out, 0);
    for Txn { zxid, number, is_write } in txns {
        let (session, time) = (SessionId(1), i64::from(*number));
        let header = TxnHeader { session, cxid: i32::from(*is_write), zxid: *zxid, time, op: OpCode::Delete };
        let mut body = Vec::new();
        TxnRecord { header, txn: txn::Txn::Delete { path: "/a" }, digest: None }.encode(&mut body);
        txn_log::write_record(&mut out, &body);
    }
    out
}

/// A snapshot whose only znode, the root, has the log of these txns as its data.
pub(super) fn encode_snapshot(txns: &[Txn]) -> Vec<u8> {
    let (log, mut body) = (encode_log(txns), Vec::new());
    // There are no sessions and no ACLs.
    jute::put_i32(&mut body, 0);
    jute::put_i32(&mut body, 0);
    NodeRecord { path: "", data: Some(&log), acl_id: OPEN_ACL_ID, stat: StoredStat::default() }
        .write(&mut body);
    jute::put_string(&mut body, "/");

    let mut out = Vec::new();
    let mut writer = Writer::begin(&mut out);
    writer.cover(&body);
    out.extend(body);
    writer.finish(&mut out, txns.last().map_or(Zxid::ZERO, |txn| txn.zxid), 0);
    out
}

/// The txns in a log or a snapshot.
pub(super) fn decode(file: &Path) -> Vec<Txn> {
    let bytes = fs::read(file).unwrap();
    let in_snapshot = snapshot_file::read(&bytes).ok().and_then(|snapshot| snapshot.znodes[""].data);
    let mut txns = Vec::new();
    let add = |TxnRecord { header, .. }: TxnRecord<'_>| {
        txns.push(Txn { zxid: header.zxid, number: header.time as u32, is_write: header.cxid == 1 });
    };
    txn_log_file::read(in_snapshot.unwrap_or(&bytes), add).unwrap();
    txns
}
