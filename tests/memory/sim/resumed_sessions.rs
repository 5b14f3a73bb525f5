//! A session is in use on one connection at a time, and only while it cannot have expired.

use harness::memory::client::{connect, connect_to_learner, hello_of, request, take};
use harness::memory::cluster::MemoryCluster;
use harness::memory::scripted_leader::{LEARNER, Leader};
use harness::memory::settings::TICK_MS;
use zkctl_core::server::{Event, PeerPort, Server, ServerParts};
use zkctl_core::session::password::Passwords;
use zkctl_core::zab::Failover;
use zkctl_core::zab::{Message, Service};
use zkctl_proto::ids::{ConnId, SessionId, Sid};
use zkctl_proto::jute;
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::quorum::LearnerInfo;
use zkctl_proto::wire::request::CreateRequest;
use zkctl_proto::wire::txn::Txn;
use zkctl_proto::zxid::{Epoch, Zxid};

/// A server whose sessions last `TIMEOUT` milliseconds.
fn holding<const TIMEOUT: i32>(mut parts: ServerParts) -> Server {
    parts.settings.session_ms = (TIMEOUT, TIMEOUT);
    parts.settings.zab.failover = Failover { hold_ms: 1000, silence_ms: None };
    Server::new(parts)
}

/// Servers 1 and 2 of three, of which 2 leads.
fn two_servers(make: fn(ServerParts) -> Server) -> MemoryCluster {
    let mut stage = MemoryCluster::ensemble_made(&[1, 2], None, make);
    stage.pass(3000);
    assert!(matches!(stage.server(2).service(), Service::Leading(_)));
    stage
}

fn only_session(stage: &MemoryCluster) -> SessionId {
    stage.server(2).sessions().iter().next().unwrap().0
}

fn resumption(session: SessionId) -> Vec<u8> {
    hello_of(session, &Passwords::default().of(session))
}

fn creation(path: &str, flags: i32) -> Vec<u8> {
    let mut body = Vec::new();
    CreateRequest { path, data: None, acl: AclList::OPEN, flags, ttl_ms: None }.encode(&mut body);
    body
}

fn notice(key: i64, value: i32) -> Message {
    let body = [&key.to_be_bytes()[..], &value.to_be_bytes()].concat();
    Message::Ping { zxid: 0, touched: Some(body.into()) }
}

fn says_expired(response: &[u8]) -> bool {
    response[8..20] == [0; 12]
}

#[test]
pub(crate) fn a_late_create_session_does_not_answer_a_resumption() {
    let (mut stage, mut leader) = Leader::of(Server::new);
    stage.open_client(LEARNER, 1);
    stage.client_says(LEARNER, 1, &hello_of(SessionId(0), &[0; 16]));
    let (session, cxid) = leader.forwarded(&mut stage)[0];
    stage.open_client(LEARNER, 2);
    stage.client_says(LEARNER, 2, &resumption(session));
    let created = Txn::CreateSession { timeout_ms: 8000 };
    leader.decide(&mut stage, (session, cxid), OpCode::CreateSession, created, None);
    assert_eq!(take(&mut stage, LEARNER, 2), b"");
    let mut invalid = Vec::new();
    jute::put_i64(&mut invalid, session.0);
    jute::put_bool(&mut invalid, false);
    leader.say(&mut stage, &[Message::Revalidate { body: invalid.into(), observer: None }]);
    assert!(says_expired(&take(&mut stage, LEARNER, 2)));
}

#[test]
pub(crate) fn a_session_that_expires_during_its_resumption_is_not_confirmed() {
    let mut stage = two_servers(holding::<400>);
    connect(&mut stage, 2, 1);
    let session = only_session(&stage);
    stage.open_client(2, 2);
    // The follower gets nothing until the session has expired.
    stage.hand(2, Event::ClientBytes { conn: ConnId(2), bytes: &resumption(session) });
    for _ in 0..14 {
        stage.suspend(TICK_MS / 4);
        stage.hand(2, Event::Tick);
    }
    stage.give(2, Event::Tick);
    assert!(stage.server(2).sessions().is_empty());
    assert!(stage.clients[&(2, 2)].closed);
    assert!(says_expired(&take(&mut stage, 2, 2)));
}

/// The test is server 3. It passes on a write in the name of server 1, as that one's former observer master would.
#[test]
pub(crate) fn a_write_that_was_left_at_an_observer_master_fails_after_a_resumption() {
    let mut stage = two_servers(holding::<8000>);
    let link = stage.open_peer(2, PeerPort::Quorum);
    let say = |stage: &mut MemoryCluster, message: Message| {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        stage.peer_says(2, link, &bytes);
    };
    let info = LearnerInfo { sid: Sid(3), protocol: 0x10000, config_version: 0, zkctl: true, joined: None };
    say(&mut stage, Message::Info { accepted_epoch: Epoch(0), info, observer: false });
    say(&mut stage, Message::AckEpoch { last: Some(Zxid::ZERO), current_epoch: Some(Epoch(0)) });
    say(&mut stage, Message::Ack(Epoch(1).first_zxid()));
    connect(&mut stage, 1, 1);
    let session = only_session(&stage);
    let is_applied = |stage: &mut MemoryCluster, path: &str| {
        let (opcode, body) = (OpCode::Create.wire(), creation(path, 0).into());
        let (auth, observer) = (vec![0; 4].into(), Some(Sid(1)));
        say(stage, Message::Request { session, cxid: 1, opcode, body, auth, observer });
        stage.server(2).tree().find(path).is_some()
    };
    assert!(is_applied(&mut stage, "/before"));
    stage.open_client(1, 2);
    stage.client_says(1, 2, &resumption(session));
    assert!(!says_expired(&take(&mut stage, 1, 2)));
    assert!(!is_applied(&mut stage, "/after"));
    stage.client_says(1, 2, &request(1, OpCode::Create, &creation("/new", 0)));
    assert!(stage.server(2).tree().find("/new").is_some());
}

#[test]
pub(crate) fn clients_of_a_leader_that_announced_unrecorded_moves_are_not_kept() {
    let (announcement, holds, misses_moves) = (i64::MIN + 16, 3, 32);
    for (features, is_closed) in [(holds, false), (holds | misses_moves, true)] {
        let (mut stage, mut leader) = Leader::of(holding::<8000>);
        connect_to_learner(&mut stage, &mut leader, 1);
        leader.say(&mut stage, &[notice(announcement, features)]);
        stage.give(LEARNER, Event::PeerClosed(leader.link));
        Leader::admit(&mut stage, Epoch(2), true);
        assert_eq!(stage.clients[&(LEARNER, 1)].closed, is_closed, "{features}");
    }
}

#[test]
pub(crate) fn a_client_is_closed_if_the_leader_refuses_to_make_its_session_global() {
    let (mut stage, leader) = Leader::of(|mut parts| {
        (parts.settings.local_sessions, parts.settings.upgrade_local_sessions) = (true, true);
        Server::new(parts)
    });
    connect(&mut stage, LEARNER, 1);
    stage.client_says(LEARNER, 1, &request(1, OpCode::Create, &creation("/ephemeral", 1)));
    let (session, cxid) = leader.forwarded(&mut stage)[0];
    leader.say(&mut stage, &[notice(session.0, cxid)]);
    assert!(stage.clients[&(LEARNER, 1)].closed);
}
