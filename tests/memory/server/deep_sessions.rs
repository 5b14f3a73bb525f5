//! One session with hundreds of requests in flight: how many round trips it needs, and what its reads see.

use crate::client::{connect, connect_to_learner, create, exists, request, take};
use crate::scripted_leader::{LEARNER, Leader};
use harness::client::{get_body, set_body};
use harness::memory::cluster::MemoryCluster;
use zkctl_core::server::{Event, Server, ServerParts};
use zkctl_core::zab::Message;
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::jute::{self, Reader};
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{ReplyHeader, Stat};
use zkctl_proto::wire::txn::Txn;
use zkctl_proto::zxid::Zxid;

const FOLLOWER: i64 = 1;
const LEADER: i64 = 3;
const CONN: u64 = 1;

fn sync(xid: i32) -> Vec<u8> {
    let mut body = Vec::new();
    jute::put_string(&mut body, "/");
    request(xid, OpCode::Sync, &body)
}

/// The replies since the last call: their xids and bodies.
fn replies(stage: &mut MemoryCluster, sid: i64) -> Vec<(i32, Vec<u8>)> {
    let bytes = take(stage, sid, CONN);
    let (mut rest, mut replies) = (&bytes[..], Vec::new());
    while let Ok((payload, len)) = frame::next(rest, 1 << 20) {
        let mut reader = Reader::new(payload);
        let header = ReplyHeader::read(&mut reader).unwrap();
        assert!(header.err.is_ok(), "{header:?}");
        replies.push((header.xid, payload[reader.position()..].to_vec()));
        rest = &rest[len..];
    }
    replies
}

/// The version in a reply that ends with a stat.
fn version(body: &[u8]) -> i32 {
    Stat::read(&mut Reader::new(&body[body.len() - Stat::LEN..])).unwrap().version
}

/// The requests of a session, all about `/a`. Each `period` of them begins with a write, which a sync may follow.
#[derive(Clone, Copy, Debug)]
struct Load {
    period: i32,
    has_syncs: bool,
    value_bytes: usize,
}

impl Load {
    const FIRST_XID: i32 = 100;

    fn op(self, number: i32) -> OpCode {
        match number % self.period {
            0 => OpCode::SetData,
            1 if self.has_syncs => OpCode::Sync,
            _ => OpCode::GetData,
        }
    }

    fn requests(self, numbers: std::ops::Range<i32>) -> Vec<u8> {
        let one = |number: i32| {
            let xid = Load::FIRST_XID + number;
            match self.op(number) {
                OpCode::SetData => request(xid, OpCode::SetData, &set_body("/a", &vec![7; self.value_bytes])),
                OpCode::Sync => sync(xid),
                _ => request(xid, OpCode::GetData, &get_body("/a")),
            }
        };
        numbers.flat_map(one).collect()
    }

    /// Takes the replies that follow the first `answered`, and returns their number. Each read must show all writes before it, and
    /// none after it.
    fn check_replies(self, stage: &mut MemoryCluster, sid: i64, answered: i32) -> i32 {
        let replies = replies(stage, sid);
        for (number, (xid, body)) in (answered..).zip(&replies) {
            assert_eq!(*xid, Load::FIRST_XID + number);
            if self.op(number) != OpCode::Sync {
                assert_eq!(version(body), number / self.period + 1, "request {number} of {self:?}");
            }
        }
        replies.len() as i32
    }
}

#[test]
fn a_session_gets_all_its_requests_answered_in_each_round_trip() {
    const ROUND_TRIPS: i32 = 5;
    for depth in [64, 256, 1024] {
        for (period, has_syncs) in [(2, false), (10, false), (3, true), (10, true)] {
            let load = Load { period, has_syncs, value_bytes: 100 };
            let mut stage = MemoryCluster::ensemble(&[FOLLOWER, 2, LEADER], None);
            stage.pass(3000);
            connect(&mut stage, FOLLOWER, CONN);
            stage.client_says(FOLLOWER, CONN, &create(2, "/a", b""));
            take(&mut stage, FOLLOWER, CONN);
            stage.stall(LEADER, FOLLOWER);
            let (mut sent, mut answered) = (0, 0);
            for _ in 0..ROUND_TRIPS {
                stage.client_says(FOLLOWER, CONN, &load.requests(sent..answered + depth));
                sent = answered + depth;
                stage.deliver_backlogs(FOLLOWER);
                answered += load.check_replies(&mut stage, FOLLOWER, answered);
            }
            assert_eq!(answered, ROUND_TRIPS * depth, "{depth} in flight, {load:?}");
        }
    }
}

/// A leader commits a write as soon as a quorum has it, and answers a sync only when a quorum has answered a PING.
#[test]
fn a_write_that_overtakes_a_sync_is_not_seen_by_the_read_between_them() {
    let (mut stage, mut leader) = Leader::of(Server::new);
    let session = connect_to_learner(&mut stage, &mut leader, CONN);
    let set = request(4, OpCode::SetData, &set_body("/", b""));
    stage.client_says(LEARNER, CONN, &[sync(2), exists(3, "/", false), set, sync(5)].concat());
    assert_eq!(leader.forwarded(&mut stage), [(session, 2), (session, 4), (session, 5)]);
    let set_to = |version| Txn::SetData { path: "/", data: None, version };

    leader.decide(&mut stage, (SessionId(77), 4), OpCode::SetData, set_to(1), None);
    assert_eq!(replies(&mut stage, LEARNER), [], "the write of another session completes no sync");
    leader.decide(&mut stage, (session, 4), OpCode::SetData, set_to(2), None);
    let [(2, _), (3, read), (4, written)] = &replies(&mut stage, LEARNER)[..] else {
        panic!("the requests up to the write are answered");
    };
    assert_eq!((version(read), version(written)), (1, 2));

    leader.say(&mut stage, &[Message::Sync(Zxid::ZERO)]);
    assert_eq!(replies(&mut stage, LEARNER), [], "that was the answer to the first sync");
    leader.say(&mut stage, &[Message::Sync(Zxid::ZERO)]);
    assert!(matches!(replies(&mut stage, LEARNER)[..], [(5, _)]));
}

fn with_little_memory(mut parts: ServerParts) -> Server {
    parts.memory.capacity = Some(32 << 20);
    Server::new(parts)
}

/// The client asks for 54 MB. With a short first value, the server expects short answers until the first write is applied.
#[test]
fn the_answers_of_a_deep_session_that_does_not_read_stay_within_the_budget() {
    const DEPTH: i32 = 1000;
    let load = Load { period: 10, has_syncs: false, value_bytes: 60_000 };
    for first_value_bytes in [load.value_bytes, 0] {
        let mut stage = MemoryCluster::standalone_made(with_little_memory);
        connect(&mut stage, 1, CONN);
        stage.client_says(1, CONN, &create(2, "/a", &vec![7; first_value_bytes]));
        take(&mut stage, 1, CONN);
        stage.not_reading.insert((1, CONN));
        stage.client_says(1, CONN, &load.requests(0..DEPTH));
        stage.pass(0);
        let unread = stage.clients[&(1, CONN)].bytes.len();
        assert!(unread < 8 << 20, "{unread}");

        stage.not_reading.clear();
        stage.give(1, Event::ClientDrained(ConnId(CONN)));
        stage.pass(0);
        assert_eq!(load.check_replies(&mut stage, 1, 0), DEPTH, "{first_value_bytes}: {:#?}", stage.log);
    }
}
