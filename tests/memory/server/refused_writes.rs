//! Writes that the leader refuses because disks are full.

use crate::client::{connect_to_learner, create, request, take};
use crate::scripted_leader::{LEARNER, Leader};
use zkctl_core::server::Server;
use zkctl_core::zab::Message;
use zkctl_proto::jute;
use zkctl_proto::wire::opcode::OpCode;

/// A read of many znodes waits for a write, so the next write is held back. The leader refuses the first write: the read
/// is answered, and the second write once went to the leader only with the next event.
#[test]
fn a_write_held_behind_a_refused_one_is_forwarded_at_once() {
    let (mut stage, mut leader) = Leader::of(Server::new);
    let session = connect_to_learner(&mut stage, &mut leader, 1);
    let mut bytes = create(1, "/a", b"");
    bytes.extend(request(2, OpCode::GetEphemerals, &[0, 0, 0, 1, b'/']));
    bytes.extend(create(3, "/b", b""));
    stage.client_says(LEARNER, 1, &bytes);
    assert_eq!(leader.forwarded(&mut stage), [(session, 1)]);
    let mut refused = Vec::new();
    jute::put_i64(&mut refused, session.0);
    jute::put_i32(&mut refused, 1);
    leader.say(&mut stage, &[Message::Ping { zxid: 0, touched: Some(refused.into()) }]);
    assert!(!take(&mut stage, LEARNER, 1).is_empty(), "the refusal and the read are answered");
    assert_eq!(leader.forwarded(&mut stage), [(session, 3)]);
}
