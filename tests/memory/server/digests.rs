//! A learner whose tree differs from its leader's.

use crate::scripted_leader::{LEARNER, Leader};
use zkctl_core::server::Server;
use zkctl_proto::ids::SessionId;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::Txn;

/// After one difference the digest of every later txn differs too, and each once wrote a warning.
#[test]
fn a_tree_that_differs_is_reported_once_and_then_rarely() {
    let (mut stage, mut leader) = Leader::of(Server::new);
    let decide = |stage: &mut _, leader: &mut Leader, count: i64| {
        for n in 0..count {
            let session = Txn::CreateSession { timeout_ms: 8000 };
            leader.decide(stage, (SessionId(n), 0), OpCode::CreateSession, session, Some(1));
        }
    };
    decide(&mut stage, &mut leader, 50);
    assert_eq!(stage.server(LEARNER).stats().digest_mismatches, 50);
    let warnings = |stage: &harness::memory::cluster::MemoryCluster| -> Vec<String> {
        stage.log.iter().filter(|line| line.contains("digest")).cloned().collect()
    };
    assert_eq!(warnings(&stage).len(), 1, "{:?}", warnings(&stage));
    leader.live(&mut stage, 15 * 60 * 1000);
    decide(&mut stage, &mut leader, 50);
    let warnings = warnings(&stage);
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    assert!(warnings[1].contains(" 49 "), "{warnings:?}");
}
