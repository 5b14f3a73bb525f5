//! `zkctl txnlog dump --path`: finds the changes of a subtree among txns, and the zxids from which it can be brought back.

use std::collections::BTreeMap;

use zkctl_client::subtree::path::relative;
use zkctl_proto::time::rfc3339;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{Txn, TxnHeader};
use zkctl_proto::zxid::Zxid;

/// A session's deletes count as one deletion while none comes later than this after the one before.
const PAUSE_MS: i64 = 60_000;

/// Deletes of one session, without another change of that session between them.
#[derive(Clone, Copy)]
struct Deletion {
    first: TxnHeader,
    last_time: i64,
    znodes: u64,
}

pub struct SubtreeChanges {
    top: String,
    first: Option<Zxid>,
    txns: u64,
    /// By session.
    open: BTreeMap<i64, Deletion>,
    largest: Option<Deletion>,
}

/// The zxid that `--to-zxid` takes for the moment before a txn.
fn before(zxid: Zxid) -> Zxid {
    Zxid(zxid.0.saturating_sub(1))
}

impl SubtreeChanges {
    pub fn new(top: &str) -> SubtreeChanges {
        SubtreeChanges { top: top.into(), first: None, txns: 0, open: BTreeMap::new(), largest: None }
    }

    /// Takes the next txn, and returns its parts that change the subtree. A closed session counts for its ephemerals.
    pub fn add<'a>(&mut self, header: &TxnHeader, txn: Txn<'a>) -> Vec<(OpCode, Txn<'a>)> {
        let mut parts: Vec<(OpCode, Txn<'a>)> = match txn {
            Txn::Multi(multi) if multi.failed() => Vec::new(),
            Txn::Multi(multi) => multi.iter().collect(),
            Txn::CloseSession { paths: Some(paths) } => {
                paths.iter().map(|path| (OpCode::Delete, Txn::Delete { path })).collect()
            }
            other => vec![(header.op, other)],
        };
        parts.retain(|(_, part)| {
            let path = match part {
                Txn::Create(create) => create.path,
                Txn::Delete { path } | Txn::SetData { path, .. } | Txn::SetAcl { path, .. } => path,
                _ => return false,
            };
            relative(&self.top, path).is_some()
        });
        if !parts.is_empty() {
            self.first.get_or_insert(header.zxid);
            self.txns += 1;
            let deletes = parts.iter().filter(|(op, _)| *op == OpCode::Delete).count();
            self.count_deletes(header, if header.op == OpCode::CloseSession { 0 } else { deletes as u64 });
        }
        parts
    }

    fn count_deletes(&mut self, header: &TxnHeader, znodes: u64) {
        let earlier =
            self.open.remove(&header.session.0).filter(|open| header.time - open.last_time <= PAUSE_MS);
        if znodes == 0 {
            return;
        }
        let (first, earlier) = earlier.map_or((*header, 0), |open| (open.first, open.znodes));
        let deletion = Deletion { first, last_time: header.time, znodes: earlier + znodes };
        self.open.insert(header.session.0, deletion);
        if self.largest.is_none_or(|largest| largest.znodes <= deletion.znodes) {
            self.largest = Some(deletion);
        }
    }

    /// The lines that follow the txns.
    pub fn summary(&self) -> String {
        let Some(first) = self.first else { return format!("no txn changes {}\n", self.top) };
        let txns = if self.txns == 1 { "1 txn changes".into() } else { format!("{} txns change", self.txns) };
        let mut text = format!("{txns} {}; the zxid before the first is {}\n", self.top, before(first));
        if let Some(Deletion { first, znodes, .. }) = self.largest {
            text += &format!(
                "largest deletion: {znodes} znode{} by session {:#x} at {}; the zxid before it is {}\n",
                if znodes == 1 { "" } else { "s" },
                first.session.0,
                rfc3339(u64::try_from(first.time / 1000).unwrap_or(0)),
                before(first.zxid)
            );
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::ids::SessionId;

    #[test]
    fn a_deletion_is_one_session_s_and_outlasts_the_changes_of_others() {
        let mut changes = SubtreeChanges::new("/a");
        let set = Txn::SetData { path: "/a", data: None, version: 1 };
        let delete = |path| Txn::Delete { path };
        let txns = [
            (1, 0, delete("/ab")),
            (1, 0, delete("/a/old")),
            (1, 70, delete("/a/1")),
            (2, 70, delete("/a/lock")),
            (2, 70, set),
            (1, 71, delete("/a/2")),
            (2, 71, delete("/a/lock")),
        ];
        for (zxid, (session, seconds, txn)) in (1..).zip(txns) {
            let op = if txn == set { OpCode::SetData } else { OpCode::Delete };
            let header = TxnHeader {
                session: SessionId(session),
                cxid: 0,
                zxid: Zxid(zxid),
                time: seconds * 1000,
                op,
            };
            changes.add(&header, txn);
        }
        let summary = "6 txns change /a; the zxid before the first is 0x1\n\
                       largest deletion: 2 znodes by session 0x1 at 1970-01-01T00:01:10Z; the zxid before it is 0x2\n";
        assert_eq!(changes.summary(), summary);
    }
}
