//! The limits of what an I/O thread does without the core. The order of answers and events is the simulator's subject.

use crate::client::{connect, create, exists, request, take};
use harness::memory::cluster::MemoryCluster;
use zkctl_core::server::{Event, IoThreadOutput, IoThreadReader};
use zkctl_proto::ids::ConnId;
use zkctl_proto::wire::acl::{AclBuf, AclEntry, perms};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::{put_multi_end, put_multi_header};
use zkctl_proto::wire::request::{SetAclRequest, WatchedRequest};
use zkctl_proto::{jute, limits};

/// A server with one client, which has made `/a` and is in an I/O thread now.
fn client_in_io_thread() -> (MemoryCluster, IoThreadReader) {
    let mut stage = MemoryCluster::standalone();
    let io_thread = stage.add_reader(1);
    connect(&mut stage, 1, 1);
    stage.client_says(1, 1, &create(1, "/a", &[7; 50_000]));
    take(&mut stage, 1, 1);
    stage.give(1, Event::ClientMoved { conn: ConnId(1), to_io_thread: true });
    stage.pass(0);
    (stage, io_thread)
}

/// Also returns the bytes that the I/O thread forwards.
fn ask(stage: &mut MemoryCluster, io_thread: &IoThreadReader, bytes: &[u8]) -> (IoThreadOutput, Vec<u8>) {
    let (now, mut forward) = (stage.clock().mono, Vec::new());
    (
        io_thread.on_bytes(
            now,
            &mut stage.clients.get_mut(&(1, 1)).unwrap().in_io_thread,
            bytes,
            &mut forward,
        ),
        forward,
    )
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
fn four_letter_words_count_what_an_io_thread_has_answered() {
    let (mut stage, io_thread) = client_in_io_thread();
    let reads = [exists(2, "/a", true), exists(3, "/b", true), request(-2, OpCode::Ping, &[])].concat();
    assert!(ask(&mut stage, &io_thread, &reads).1.is_empty());
    assert!(word(&mut stage, 2, "wchs").contains("Total watches:2"));
    let cons = word(&mut stage, 3, "cons");
    assert!(["recved=4", "sent=5", "lop=PING", "lcxid=0x3"].iter().all(|fact| cons.contains(fact)), "{cons}");
    assert_eq!(stage.server(1).stats().io_thread_reads, 3);
}

/// The session expires elsewhere then, and its client must not believe that it still holds its locks.
#[test]
fn an_io_thread_answers_no_pings_for_a_core_that_hangs() {
    let (mut stage, io_thread) = client_in_io_thread();
    let ping = request(-2, OpCode::Ping, &[]);
    for _ in 0..10 {
        stage.pass(2900);
        assert!(ask(&mut stage, &io_thread, &ping).1.is_empty());
    }
    stage.suspend(limits::IO_THREAD_ALONE_MS + 1);
    assert_eq!(ask(&mut stage, &io_thread, &ping).1, ping);
}

#[test]
fn an_io_thread_notes_a_limited_number_of_watches() {
    let (mut stage, io_thread) = client_in_io_thread();
    let reads: Vec<u8> = (2..6002).flat_map(|xid| exists(xid, &format!("/{xid}"), true)).collect();
    let (output, forward) = ask(&mut stage, &io_thread, &reads);
    assert!(output.has_many_notes && !output.answers.is_empty() && !forward.is_empty());
    stage.client_says(1, 1, &forward);
    assert!(word(&mut stage, 2, "wchs").contains("Total watches:6000"));
}

/// If the rest went to the core, the client's unread answers could reach their limit twice.
#[test]
fn an_io_thread_makes_long_answers_a_few_at_a_time() {
    let (mut stage, io_thread) = client_in_io_thread();
    let (mut reads, mut answers) = (request(2, OpCode::GetData, &get_body()).repeat(100), 0);
    while !reads.is_empty() || stage.clients[&(1, 1)].in_io_thread.has_more() {
        let (output, forward) = ask(&mut stage, &io_thread, &std::mem::take(&mut reads));
        assert!(output.answers.len() < 2 * limits::IO_THREAD_ANSWERS_MAX && forward.is_empty());
        answers += output.answers.len() / 50_000;
    }
    assert_eq!(answers, 100);
}

#[test]
fn a_read_that_comes_in_pieces_stays_at_the_io_thread() {
    let (mut stage, io_thread) = client_in_io_thread();
    let read = exists(2, "/a", false);
    let whole = ask(&mut stage, &io_thread, &read).0.answers;
    for at in 1..read.len() {
        assert!(ask(&mut stage, &io_thread, &read[..at]).1.is_empty());
        assert!(ask(&mut stage, &io_thread, &read[at..]).0.answers == whole && !whole.is_empty());
    }
}

/// Each once copied 64 MB before it failed with a short answer. They kept an I/O thread busy until other clients' sessions expired.
#[test]
fn multi_reads_that_are_too_long_go_to_the_core_and_fail_early() {
    let (mut stage, io_thread) = client_in_io_thread();
    let reads = multi_read(1400).repeat(20);
    let (output, forward) = ask(&mut stage, &io_thread, &reads);
    assert!(output.answers.is_empty() && forward == reads);
    stage.client_says(1, 1, &forward);
    stage.pass(0);
    assert!(take(&mut stage, 1, 1).is_empty() && stage.clients[&(1, 1)].closed);
}

/// Each of these reads searches 1,000 identities among 2,000 entries, while the core may be waiting for the tree.
#[test]
fn reads_with_costly_acls_go_to_the_core_and_have_a_limit() {
    let (mut stage, io_thread) = client_in_io_thread();
    for user in 0..1000 {
        let mut body = vec![0; 4];
        ["digest", &format!("{user}:x")].iter().for_each(|text| jute::put_string(&mut body, text));
        let (_, forward) = ask(&mut stage, &io_thread, &request(-4, OpCode::Auth, &body));
        stage.client_says(1, 1, &forward);
    }
    let mut acl = AclBuf::new();
    for n in 0..2000 {
        acl.push(AclEntry { perms: perms::READ, scheme: b"digest", id: format!("{n}:x").as_bytes() });
    }
    let mut body = Vec::new();
    SetAclRequest { path: "/a", acl: acl.list(), version: -1 }.encode(&mut body);
    let (_, change) = ask(&mut stage, &io_thread, &request(2, OpCode::SetAcl, &body));
    stage.client_says(1, 1, &change);
    stage.pass(0);
    take(&mut stage, 1, 1);

    // Each is refused, with 20 bytes.
    let reads = request(3, OpCode::GetData, &get_body()).repeat(100);
    let (output, forward) = ask(&mut stage, &io_thread, &reads);
    assert_eq!(output.answers.len() / 20, 21);
    stage.client_says(1, 1, &forward);
    assert_eq!(take(&mut stage, 1, 1).len() / 20, 60, "answers in the first turn");
    stage.pass(0);
    assert_eq!(take(&mut stage, 1, 1).len() / 20, 19);
}

/// Only the core knows whether there is memory for it.
#[test]
fn a_long_list_of_children_is_left_to_the_core() {
    let (mut stage, io_thread) = client_in_io_thread();
    let list = request(2, OpCode::GetChildren, &get_body());
    assert!(ask(&mut stage, &io_thread, &list).1.is_empty());
    connect(&mut stage, 1, 2);
    (0..100).for_each(|n| stage.client_says(1, 2, &create(1, &format!("/a/{n:050000}"), b"")));
    let (output, forward) = ask(&mut stage, &io_thread, &list);
    assert_eq!((output.answers.capacity(), &forward), (0, &list));
    stage.client_says(1, 1, &forward);
    assert_eq!(take(&mut stage, 1, 1).len(), 24 + 100 * 50_004);
}
