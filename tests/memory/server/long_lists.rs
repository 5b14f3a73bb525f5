//! The memory and the work that long lists of children take in the answer to a multiRead.

use zkctl_core::auth::AuthRules;
use zkctl_core::pipeline::{ReadRequest, Reading};
use zkctl_core::tree::{Tree, TreeOptions, WatchTable};
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::put_multi_end;
use zkctl_proto::wire::request::{MultiOp, WatchedRequest};
use zkctl_proto::wire::txn::{CreateKind, CreateTxn, Txn, TxnHeader};
use zkctl_proto::zxid::Zxid;

const SESSION: SessionId = SessionId(1);

/// Lists the root, whose children's names take 2 MB, `times` times. Returns the answer's buffer and the znodes visited.
fn list(times: usize) -> (Vec<u8>, usize) {
    let mut tree = Tree::new(TreeOptions::default());
    for n in 1..=200 {
        let (path, kind) = (&format!("/{n:010000}"), CreateKind::Plain { ephemeral: false });
        let create = CreateTxn { path, data: None, acl: AclList::OPEN, kind, parent_cversion: -1 };
        let header = TxnHeader { session: SESSION, cxid: 1, zxid: Zxid(n), time: 1, op: OpCode::Create };
        tree.apply(&header, &Txn::Create(create), None, &mut |_| {});
    }
    let mut body = Vec::new();
    for _ in 0..times {
        MultiOp::GetChildren(WatchedRequest { path: "/", watch: false }).encode(&mut body);
    }
    put_multi_end(&mut body);
    let (mut watches, rules, mut out) = (WatchTable::new(1), AuthRules::default(), Vec::new());
    let mut reads = Reading::new(&tree, &mut watches, &rules);
    let (op, conn) = (OpCode::MultiRead, ConnId(1));
    reads.answer(&ReadRequest { xid: 1, op, body: &body, session: SESSION, conn, identities: &[] }, &mut out);
    (out, reads.visited)
}

#[test]
fn the_buffer_for_many_lists_is_as_long_as_the_answer() {
    for times in [3, 5, 11, 21] {
        let (answer, _) = list(times);
        assert!(answer.len() > times * 2_000_000);
        assert!(answer.capacity() < answer.len() + 1000, "{times} lists: {} bytes", answer.capacity());
    }
}

#[test]
fn too_many_lists_are_refused_without_being_copied_and_the_turn_is_charged() {
    let (answer, visited) = list(40);
    assert_eq!(answer.len(), 20);
    assert!(answer.capacity() < 5_000_000 && visited > 30 * 200);
}
