//! Clients: their frames, and the replies to them.

use super::cluster::{self, MemoryCluster, hello};
use super::scripted_leader::{LEARNER, Leader};
use zkctl_proto::ids::SessionId;
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::request::{CreateRequest, RequestHeader, WatchedRequest};
use zkctl_proto::wire::txn::Txn;

/// Opens a session on connection `conn`.
pub fn connect(stage: &mut MemoryCluster, sid: i64, conn: u64) {
    say_hello(stage, sid, conn);
    assert!(!take(stage, sid, conn).is_empty(), "the client has a session");
}

/// Opens a session on connection `conn` of the learner; returns its id.
pub fn connect_to_learner(stage: &mut MemoryCluster, leader: &mut Leader, conn: u64) -> SessionId {
    say_hello(stage, LEARNER, conn);
    let request = leader.forwarded(stage)[0];
    leader.decide(stage, request, OpCode::CreateSession, Txn::CreateSession { timeout_ms: 8000 }, None);
    assert!(!take(stage, LEARNER, conn).is_empty(), "the client has a session");
    request.0
}

fn say_hello(stage: &mut MemoryCluster, sid: i64, conn: u64) {
    stage.open_client(sid, conn);
    let mut bytes = Vec::new();
    hello(&mut bytes);
    stage.client_says(sid, conn, &bytes);
}

/// Takes what the client was sent since the last call.
pub fn take(stage: &mut MemoryCluster, sid: i64, conn: u64) -> Vec<u8> {
    std::mem::take(&mut stage.clients.get_mut(&(sid, conn)).unwrap().bytes)
}

/// What a client sends first, to go on with its session.
pub fn hello_of(session: SessionId, password: &[u8; 16]) -> Vec<u8> {
    let mut bytes = Vec::new();
    cluster::hello_of(session, password, &mut bytes);
    bytes
}

pub fn request(xid: i32, op: OpCode, body: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let open = frame::begin(&mut bytes);
    RequestHeader { xid, op: op.wire() }.encode(&mut bytes);
    bytes.extend_from_slice(body);
    open.end(&mut bytes);
    bytes
}

pub fn create(xid: i32, path: &str, data: &[u8]) -> Vec<u8> {
    let mut body = Vec::new();
    CreateRequest { path, data: Some(data), acl: AclList::OPEN, flags: 0, ttl_ms: None }.encode(&mut body);
    request(xid, OpCode::Create, &body)
}

pub fn exists(xid: i32, path: &str, watch: bool) -> Vec<u8> {
    let mut body = Vec::new();
    WatchedRequest { path, watch }.encode(&mut body);
    request(xid, OpCode::Exists, &body)
}
