//! What a server reports of sequence counters that approach 2³¹.

use crate::client::{connect, create, request, take};
use harness::client::delete_body;
use harness::memory::cluster::MemoryCluster;
use zkctl_core::server::{Server, ServerParts};
use zkctl_proto::ids::SessionId;
use zkctl_proto::vitals::REQUEST;
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{CreateKind, CreateTxn, Txn, TxnHeader};
use zkctl_proto::zxid::Zxid;

/// The last number below 80 % of the range.
const NEARLY_HIGH: i32 = i32::MAX / 5 * 4 - 1;

fn with_an_old_queue(mut parts: ServerParts) -> Server {
    for (path, parent_cversion) in [("/queue", -1), ("/queue/a", NEARLY_HIGH)] {
        let kind = CreateKind::Plain { ephemeral: false };
        let create = CreateTxn { path, data: None, acl: AclList::OPEN, kind, parent_cversion };
        let header = TxnHeader { session: SessionId(1), cxid: 1, zxid: Zxid(0), time: 1, op: OpCode::Create };
        parts.stored.database.tree.apply(&header, &Txn::Create(create), None, &mut |_| {});
    }
    Server::new(parts)
}

fn word(stage: &mut MemoryCluster, word: &str) -> String {
    let conn = 100 + stage.clients.len() as u64;
    stage.open_client(1, conn);
    stage.client_says(1, conn, word.as_bytes());
    String::from_utf8(take(stage, 1, conn)).unwrap()
}

#[test]
fn a_high_counter_is_measured_and_named_until_its_znode_is_deleted() {
    let mut stage = MemoryCluster::standalone_made(with_an_old_queue);
    let gauge = |number: i32| format!("zk_highest_sequence_number\t{number}\n");
    assert!(word(&mut stage, "mntr").contains(&gauge(NEARLY_HIGH)));
    assert!(!word(&mut stage, REQUEST).contains("/queue"));

    connect(&mut stage, 1, 1);
    stage.client_says(1, 1, &create(1, "/queue/b", b""));
    assert!(word(&mut stage, "mntr").contains(&gauge(NEARLY_HIGH + 1)));
    assert!(word(&mut stage, REQUEST).contains("/queue"));

    for path in ["/queue/a", "/queue/b", "/queue"] {
        stage.client_says(1, 1, &request(2, OpCode::Delete, &delete_body(path)));
    }
    stage.client_says(1, 1, &create(3, "/queue", b""));
    assert!(word(&mut stage, "mntr").contains(&gauge(0)));
    assert!(!word(&mut stage, REQUEST).contains("/queue"));
}
