//! The limits of what an I/O thread does without the core. The order of answers and events is the simulator's subject.

use crate::client::{connect, create, exists, request, take};
use harness::memory::cluster::MemoryCluster;
use zkctl_core::server::{Event, Front, FrontOutput};
use zkctl_proto::ids::ConnId;
use zkctl_proto::wire::acl::{AclBuf, AclEntry, perms};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{put_multi_end, put_multi_header};
use zkctl_proto::wire::request::{SetAclRequest, WatchedRequest};
use zkctl_proto::{jute, limits};

/// A server with one client, which has made `/a` and is at a front now.
fn client_at_front() -> (MemoryCluster, Front) {
    let mut stage = MemoryCluster::standalone();
    let front = stage.add_front(1);
    connect(&mut stage, 1, 1);
    stage.client_says(1, 1, &create(1, "/a", &[7; 50_000]));
    take(&mut stage, 1, 1);
    stage.give(1, Event::ClientMoved { conn: ConnId(1), to_front: true });
    stage.pass(0);
    (stage, front)
}

/// Also returns the bytes that the front forwards.
fn ask(stage: &mut MemoryCluster, front: &Front, bytes: &[u8]) -> (FrontOutput, Vec<u8>) {
    let (now, mut forward) = (stage.clock().mono, Vec::new());
    (front.on_bytes(now, &mut stage.clients.get_mut(&(1, 1)).unwrap().at_front, bytes, &mut forward), forward)
}

fn get_body() -> Vec<u8> {
    let mut body = Vec::new();
    WatchedRequest { path: "/a", watch: false }.encode(&mut body);
    body
}

/// One request that reads `/a` so many times.
fn multi_read(count: usize) -> Vec<u8> {
    let mut body = Vec::new();
    for _ in 0..count {
        put_multi_header(&mut body, OpCode::GetData.wire(), false, ErrorCode::OK);
        body.extend(get_body());
    }
    put_multi_end(&mut body);
    request(2, OpCode::MultiRead, &body)
}

fn word(stage: &mut MemoryCluster, conn: u64, word: &str) -> String {
    stage.open_client(1, conn);
    stage.client_says(1, conn, word.as_bytes());
    stage.pass(0);
    String::from_utf8(take(stage, 1, conn)).unwrap()
}

#[test]
fn four_letter_words_count_what_a_front_has_answered() {
    let (mut stage, front) = client_at_front();
    let reads = [exists(2, "/a", true), exists(3, "/b", true), request(-2, OpCode::Ping, &[])].concat();
    assert!(ask(&mut stage, &front, &reads).1.is_empty());
    assert!(word(&mut stage, 2, "wchs").contains("Total watches:2"));
    let cons = word(&mut stage, 3, "cons");
    assert!(["recved=4", "sent=5", "lop=PING", "lcxid=0x3"].iter().all(|fact| cons.contains(fact)), "{cons}");
    assert_eq!(stage.server(1).stats().front_reads, 3);
}

/// The session expires elsewhere then, and its client must not believe that it still holds its locks.
#[test]
fn a_front_answers_no_pings_for_a_core_that_hangs() {
    let (mut stage, front) = client_at_front();
    let ping = request(-2, OpCode::Ping, &[]);
    for _ in 0..10 {
        stage.pass(2900);
        assert!(ask(&mut stage, &front, &ping).1.is_empty());
    }
    stage.suspend(limits::FRONT_ALONE_MS + 1);
    assert_eq!(ask(&mut stage, &front, &ping).1, ping);
}

#[test]
fn a_front_notes_a_limited_number_of_watches() {
    let (mut stage, front) = client_at_front();
    let reads: Vec<u8> = (2..6002).flat_map(|xid| exists(xid, &format!("/{xid}"), true)).collect();
    let (output, forward) = ask(&mut stage, &front, &reads);
    assert!(output.has_many_notes && !output.answers.is_empty() && !forward.is_empty());
    stage.client_says(1, 1, &forward);
    assert!(word(&mut stage, 2, "wchs").contains("Total watches:6000"));
}

/// If the rest went to the core, the client's unread answers could reach their limit twice.
#[test]
fn a_front_makes_long_answers_a_few_at_a_time() {
    let (mut stage, front) = client_at_front();
    let (mut reads, mut answers) = (request(2, OpCode::GetData, &get_body()).repeat(100), 0);
    while !reads.is_empty() || stage.clients[&(1, 1)].at_front.has_more() {
        let (output, forward) = ask(&mut stage, &front, &std::mem::take(&mut reads));
        assert!(output.answers.len() < 2 * limits::FRONT_ANSWERS_MAX && forward.is_empty());
        answers += output.answers.len() / 50_000;
    }
    assert_eq!(answers, 100);
}

#[test]
fn a_read_that_comes_in_pieces_stays_at_the_front() {
    let (mut stage, front) = client_at_front();
    let read = exists(2, "/a", false);
    let whole = ask(&mut stage, &front, &read).0.answers;
    for at in 1..read.len() {
        assert!(ask(&mut stage, &front, &read[..at]).1.is_empty());
        assert!(ask(&mut stage, &front, &read[at..]).0.answers == whole && !whole.is_empty());
    }
}

/// Each once copied 64 MB before it failed with a short answer. They kept a front busy until other clients' sessions expired.
#[test]
fn multi_reads_that_are_too_long_go_to_the_core_and_fail_early() {
    let (mut stage, front) = client_at_front();
    let reads = multi_read(1400).repeat(20);
    let (output, forward) = ask(&mut stage, &front, &reads);
    assert!(output.answers.is_empty() && forward == reads);
    stage.client_says(1, 1, &forward);
    stage.pass(0);
    assert!(take(&mut stage, 1, 1).is_empty() && stage.clients[&(1, 1)].closed);
}

/// Each of these reads searches 1,000 identities among 2,000 entries, while the core may be waiting for the tree.
#[test]
fn reads_with_costly_acls_go_to_the_core_and_have_a_limit() {
    let (mut stage, front) = client_at_front();
    for user in 0..1000 {
        let mut body = vec![0; 4];
        ["digest", &format!("{user}:x")].iter().for_each(|text| jute::put_string(&mut body, text));
        let (_, forward) = ask(&mut stage, &front, &request(-4, OpCode::Auth, &body));
        stage.client_says(1, 1, &forward);
    }
    let mut acl = AclBuf::new();
    for n in 0..2000 {
        acl.push(AclEntry { perms: perms::READ, scheme: b"digest", id: format!("{n}:x").as_bytes() });
    }
    let mut body = Vec::new();
    SetAclRequest { path: "/a", acl: acl.list(), version: -1 }.encode(&mut body);
    let (_, change) = ask(&mut stage, &front, &request(2, OpCode::SetAcl, &body));
    stage.client_says(1, 1, &change);
    stage.pass(0);
    take(&mut stage, 1, 1);

    // Each is refused, with 20 bytes.
    let reads = request(3, OpCode::GetData, &get_body()).repeat(100);
    let (output, forward) = ask(&mut stage, &front, &reads);
    assert_eq!(output.answers.len() / 20, 21);
    stage.client_says(1, 1, &forward);
    assert_eq!(take(&mut stage, 1, 1).len() / 20, 60, "answers in the first turn");
    stage.pass(0);
    assert_eq!(take(&mut stage, 1, 1).len() / 20, 19);
}

/// Only the core knows whether there is memory for it.
#[test]
fn a_long_list_of_children_is_left_to_the_core() {
    let (mut stage, front) = client_at_front();
    let list = request(2, OpCode::GetChildren, &get_body());
    assert!(ask(&mut stage, &front, &list).1.is_empty());
    connect(&mut stage, 1, 2);
    (0..100).for_each(|n| stage.client_says(1, 2, &create(1, &format!("/a/{n:050000}"), b"")));
    let (output, forward) = ask(&mut stage, &front, &list);
    assert_eq!((output.answers.capacity(), &forward), (0, &list));
    stage.client_says(1, 1, &forward);
    assert_eq!(take(&mut stage, 1, 1).len(), 24 + 100 * 50_004);
}
