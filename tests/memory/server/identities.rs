//! A request has the identities that its connection had when the request arrived, however long it waits.

use crate::client::{connect, take};
use harness::history::acl::Acl;
use harness::history::{Op, Outcome, codec};
use harness::memory::cluster::MemoryCluster;
use zkctl_core::auth::digest_id;
use zkctl_proto::jute::Reader;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::xid;
use zkctl_proto::wire::reply::ReplyHeader;

const FOLLOWER: i64 = 1;
const LEADER: i64 = 3;
const CONN: u64 = 1;
const FIRST_XID: i32 = 2;

fn session_at(sid: i64) -> MemoryCluster {
    let mut stage = MemoryCluster::ensemble(&[FOLLOWER, 2, LEADER], None);
    stage.pass(3000);
    connect(&mut stage, sid, CONN);
    stage
}

fn send(stage: &mut MemoryCluster, sid: i64, ops: &[Op]) {
    let requests = Vec::from_iter((FIRST_XID..).zip(ops).map(|(xid, op)| codec::request(op, xid)));
    stage.client_says(sid, CONN, &requests.concat());
}

/// The outcomes of the `ops` that were sent, except those of addauth.
fn outcomes(stage: &mut MemoryCluster, sid: i64, ops: &[Op]) -> Vec<Outcome> {
    let bytes = take(stage, sid, CONN);
    let (mut rest, mut outcomes) = (&bytes[..], Vec::new());
    while let Ok((payload, len)) = frame::next(rest, rest.len()) {
        let mut reader = Reader::new(payload);
        let header = ReplyHeader::read(&mut reader).unwrap();
        if header.xid != xid::AUTH {
            let op = &ops[(header.xid - FIRST_XID) as usize];
            outcomes.push(codec::outcome(op, header.err.0, &mut reader).unwrap());
        }
        rest = &rest[len..];
    }
    outcomes
}

fn add_auth(proof: &str) -> Op {
    Op::AddAuth { scheme: "digest".into(), proof: proof.into() }
}

fn create(acl: Acl) -> Op {
    Op::Create { path: "/a".into(), data: Vec::new(), flags: 0, ttl_ms: None, acl, with_stat: false }
}

fn only_for(proof: &str) -> Acl {
    Acl::of(31, "digest", &digest_id(proof))
}

fn assert_only_alice_owns_the_znode(stage: &mut MemoryCluster, sid: i64) {
    take(stage, sid, CONN);
    let ops = [Op::GetAcl { path: "/a".into() }];
    send(stage, sid, &ops);
    let found = outcomes(stage, sid, &ops);
    assert!(matches!(&found[..], [Outcome::Acl { acl, .. }] if *acl == only_for("alice:a")), "{found:?}");
}

#[test]
fn a_held_write_lacks_the_identities_that_were_added_after_it() {
    let ops = [
        add_auth("alice:a"),
        Op::SetData { path: "/".into(), data: Vec::new(), version: -1 },
        Op::GetEphemerals { prefix: "/".into() },
        create(Acl::of(31, "auth", "")),
        add_auth("bob:b"),
    ];
    for sid in [LEADER, FOLLOWER] {
        let mut stage = session_at(sid);
        send(&mut stage, sid, &ops);
        assert_only_alice_owns_the_znode(&mut stage, sid);
    }
}

#[test]
fn a_write_that_is_submitted_to_the_next_leader_keeps_its_identities() {
    let mut stage = session_at(FOLLOWER);
    stage.stall(FOLLOWER, LEADER);
    send(&mut stage, FOLLOWER, &[add_auth("alice:a"), create(Acl::of(31, "auth", "")), add_auth("bob:b")]);
    stage.kill(LEADER);
    stage.pass(1000);
    assert_only_alice_owns_the_znode(&mut stage, FOLLOWER);
}

#[test]
fn a_waiting_read_is_not_allowed_by_a_later_identity() {
    let read = Op::GetData { path: "/a".into(), watch: false };
    let ops = [create(only_for("bob:b")), read.clone(), add_auth("bob:b"), read];
    let mut stage = session_at(FOLLOWER);
    send(&mut stage, FOLLOWER, &ops);
    let found = outcomes(&mut stage, FOLLOWER, &ops);
    assert_eq!(found[1], Outcome::Failed(ErrorCode::NOAUTH.0));
    assert!(matches!(found[2], Outcome::Data { .. }), "{found:?}");
}
