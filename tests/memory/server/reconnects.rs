//! Clients that come back, or leave, while their writes are undecided.

use crate::client::{connect_to_learner, create, hello_of, request, take};
use crate::scripted_leader::{LEARNER, Leader};
use zkctl_core::server::{Event, Server};
use zkctl_core::session::password::Passwords;
use zkctl_core::zab::Message;
use zkctl_proto::ids::{ConnId, SessionId};
use zkctl_proto::jute;
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{CreateKind, CreateTxn, Txn};

fn created(path: &str) -> Txn<'_> {
    let acl = AclList::OPEN;
    Txn::Create(CreateTxn {
        path,
        data: None,
        acl,
        kind: CreateKind::Plain { ephemeral: false },
        parent_cversion: 1,
    })
}

/// The client numbers its requests from 1 on every connection, as kazoo does. Its new request once got the answer to the old one
/// with the same number.
#[test]
fn a_write_is_not_answered_by_that_of_an_earlier_connection() {
    let (mut stage, mut leader) = Leader::of(Server::new);
    let session = connect_to_learner(&mut stage, &mut leader, 1);
    stage.client_says(LEARNER, 1, &create(1, "/a", b""));
    let old = leader.forwarded(&mut stage)[0];
    stage.give(LEARNER, Event::ClientClosed(ConnId(1)));

    stage.open_client(LEARNER, 2);
    stage.client_says(LEARNER, 2, &hello_of(session, &Passwords::default().of(session)));
    let mut valid = Vec::new();
    jute::put_i64(&mut valid, session.0);
    jute::put_bool(&mut valid, true);
    leader.say(&mut stage, &[Message::Revalidate { body: valid.into(), observer: None }]);
    assert!(!take(&mut stage, LEARNER, 2).is_empty(), "the session goes on");
    stage.client_says(LEARNER, 2, &create(1, "/b", b""));
    let new = leader.forwarded(&mut stage)[0];

    leader.decide(&mut stage, old, OpCode::Create, created("/a"), None);
    assert_eq!(take(&mut stage, LEARNER, 2), b"", "/b is not decided yet");
    leader.decide(&mut stage, new, OpCode::Create, created("/b"), None);
    let answer = take(&mut stage, LEARNER, 2);
    assert_eq!((&answer[4..8], &answer[answer.len() - 2..]), (&[0, 0, 0, 1][..], &b"/b"[..]));
}

/// The closeSession is held back behind a sync and a read of many znodes. When its client left without waiting, it was forgotten, and ephemerals stayed for
/// the session's timeout.
#[test]
fn a_session_ends_though_its_client_does_not_wait() {
    let (mut stage, mut leader) = Leader::of(Server::new);
    let session = connect_to_learner(&mut stage, &mut leader, 1);
    let mut bytes = request(1, OpCode::Sync, &[0, 0, 0, 1, b'/']);
    bytes.extend(request(2, OpCode::GetEphemerals, &[0, 0, 0, 1, b'/']));
    bytes.extend(request(3, OpCode::CloseSession, &[]));
    stage.client_says(LEARNER, 1, &bytes);
    assert_eq!(leader.forwarded(&mut stage), [(session, 1)], "the sync");
    stage.give(LEARNER, Event::ClientClosed(ConnId(1)));
    assert_eq!(leader.forwarded(&mut stage), [(session, 3)], "the end");
    leader.decide(&mut stage, (session, 3), OpCode::CloseSession, Txn::CloseSession { paths: None }, None);
    assert!(!stage.server(LEARNER).sessions().contains(SessionId(session.0)));
    assert_eq!(leader.forwarded(&mut stage), [], "once is enough");
}
