//! Clients that ask for more than is done in one turn.

use crate::client::{connect, create, exists, request, take};
use harness::client::ephemeral_body;
use harness::memory::cluster::MemoryCluster;
use zkctl_core::server::{Intake, Server, ServerParts, Settings};
use zkctl_proto::ids::ConnId;
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::ReplyHeader;

/// Visits all ephemerals of the session, and finds none.
fn search_below(xid: i32, path: &str) -> Vec<u8> {
    let mut body = Vec::new();
    jute::put_string(&mut body, &format!("{path}/none"));
    request(xid, OpCode::GetEphemerals, &body)
}

/// The xids of the answers since the last call.
fn answered(stage: &mut MemoryCluster) -> Vec<i32> {
    let (bytes, mut used, mut xids) = (take(stage, 1, 1), 0, Vec::new());
    while let Ok((payload, len)) = frame::next(&bytes[used..], 1 << 20) {
        xids.push(ReplyHeader::read(&mut Reader::new(payload)).unwrap().xid);
        used += len;
    }
    xids
}

/// Some bytes of requests can keep a server busy for seconds: each visits a million znodes, or there are thousands.
#[test]
fn what_a_turn_leaves_over_is_done_in_the_next_ones() {
    let mut stage = MemoryCluster::standalone_made(|parts| {
        let settings = Settings { turn_work: 10 << 10, ..parts.settings };
        Server::new(ServerParts { settings, ..parts })
    });
    connect(&mut stage, 1, 1);
    stage.client_says(1, 1, &create(0, "/a", b""));
    for n in 1..=400 {
        stage.client_says(1, 1, &request(n, OpCode::Create, &ephemeral_body(&format!("/a/{n}"))));
    }
    answered(&mut stage);
    let count = 50;
    for request in [search_below, |xid, path: &str| exists(xid, path, false)] {
        // The write in the middle is applied while reads before and after it wait.
        let one =
            |xid| if xid == count / 2 { create(xid, &format!("/{xid}"), b"") } else { request(xid, "/a") };
        stage.client_says(1, 1, &(1..=count).flat_map(one).collect::<Vec<_>>());
        let first = answered(&mut stage);
        assert!(!first.is_empty() && first.len() < 12, "{first:?}");
        assert_eq!(stage.server(1).intake(ConnId(1)), Intake::Throttled);
        stage.pass(0);
        assert_eq!([first, answered(&mut stage)].concat(), (1..=count).collect::<Vec<_>>());
        assert_eq!(stage.server(1).intake(ConnId(1)), Intake::Open);
    }
}
