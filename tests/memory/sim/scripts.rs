//! Scripts for the rules of failover and memory that random seeds seldom reach, or do not check. They kill the mutants of
//! `mutants::SCRIPTS`.

use harness::client::ephemeral_body;
use harness::memory::client::{connect, connect_to_learner, create, exists, request, take};
use harness::memory::cluster::{MemoryCluster, hello};
use harness::memory::disk::{DiskFault, Kind};
use harness::memory::earlier_release::MissingFeatures;
use harness::memory::scripted_leader::{LEARNER, Leader};
use harness::memory::settings::TICK_MS;
use zkctl_core::server::{Event, Intake, IoThreadReader, Server, ServerParts};
use zkctl_core::storage::{Dir, Disk, FileRef, SnapshotName};
use zkctl_core::zab::Failover;
use zkctl_core::zab::{Message, Proposal};
use zkctl_proto::ids::{ConnId, SessionId, Sid};
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::request::SetDataRequest;
use zkctl_proto::wire::txn::{Txn, TxnHeader, TxnRecord};
use zkctl_proto::zxid::{Epoch, Zxid};

/// Below syncLimit, with which every hold ends.
const HOLD_MS: u64 = 4 * TICK_MS;
const SILENCE_MS: u64 = 2 * TICK_MS;

fn with_silence(mut parts: ServerParts, silence_ms: Option<u64>) -> Server {
    parts.settings.zab.failover = Failover { hold_ms: HOLD_MS, silence_ms };
    Server::new(parts)
}

fn holding(parts: ServerParts) -> Server {
    with_silence(parts, Some(SILENCE_MS))
}

/// A learner with a client, whose leader has announced these features (docs/reference/formats.md).
fn learner_with(features: i32) -> (MemoryCluster, Leader) {
    let (mut stage, mut leader) = Leader::of(holding);
    let announcement = [&(i64::MIN + 16).to_be_bytes()[..], &features.to_be_bytes()].concat();
    leader.say(&mut stage, &[Message::Ping { zxid: 0, touched: Some(announcement.into()) }]);
    connect_to_learner(&mut stage, &mut leader, 1);
    (stage, leader)
}

/// A write is on its way when the leader falls silent. Returns how long its reply took, unless the client was closed.
fn write_beside_a_silent_leader(
    make: fn(ServerParts) -> Server,
    earlier: &[(i64, MissingFeatures)],
) -> Option<u64> {
    let mut stage = MemoryCluster::of_releases(&[], earlier, make);
    stage.pass(3000);
    connect(&mut stage, 1, 1);
    assert_eq!(stage.server(1).leader(), Some(Sid(3)));
    stage.take_disk(3);
    stage.client_says(1, 1, &create(2, "/a", b""));
    for ms in (0..3000).step_by(10) {
        if stage.clients[&(1, 1)].closed {
            assert!(ms + TICK_MS >= 5 * TICK_MS, "closed after {ms} ms, before syncLimit");
            return None;
        }
        if take(&mut stage, 1, 1).ends_with(b"/a") {
            return Some(ms);
        }
        stage.pass(10);
    }
    panic!("the client is neither answered nor closed");
}

#[test]
pub(crate) fn a_silent_leader_is_replaced_early_and_unnoticed_only_if_all_members_can_do_that() {
    assert!(write_beside_a_silent_leader(holding, &[]).is_some_and(|ms| ms < SILENCE_MS + 50));
    assert_eq!(write_beside_a_silent_leader(holding, &[(2, MissingFeatures::ALL)]), None);
    let patient = |parts| with_silence(parts, None);
    assert_eq!(write_beside_a_silent_leader(patient, &[]), None, "there is no hold after syncLimit");
    let patient_leader = |parts: ServerParts| {
        let silence_ms = (parts.settings.me != Sid(3)).then_some(SILENCE_MS);
        with_silence(parts, silence_ms)
    };
    assert_eq!(write_beside_a_silent_leader(patient_leader, &[]), None);
}

#[test]
fn requests_and_handshakes_wait_out_the_hold_and_words_do_not() {
    let (mut stage, leader) = learner_with(7);
    stage.give(LEARNER, Event::PeerClosed(leader.link));
    stage.client_says(LEARNER, 1, &exists(2, "/", false));
    let mut handshake = Vec::new();
    hello(&mut handshake);
    for (conn, bytes) in [(2, &handshake[..]), (3, b"ruok")] {
        stage.open_client(LEARNER, conn);
        stage.client_says(LEARNER, conn, bytes);
    }
    assert_eq!(take(&mut stage, LEARNER, 3), b"imok");
    for (ms, is_closed) in [(HOLD_MS - 1, false), (1, true)] {
        stage.pass(ms);
        for conn in [1, 2] {
            let heard = &stage.clients[&(LEARNER, conn)];
            assert_eq!((heard.closed, heard.bytes.len()), (is_closed, 0), "connection {conn}");
        }
    }
}

/// Of two forwarded writes only `decided` is in the history of the next leader. Returns the xids that this one is sent, or `None`
/// if the client is closed.
fn resubmitted(decided: i32, epoch: Epoch, zkctl: bool) -> Option<Vec<i32>> {
    let (mut stage, mut leader) = learner_with(7);
    stage.client_says(LEARNER, 1, &[create(2, "/a", b""), create(3, "/a", b"")].concat());
    let session = leader.forwarded(&mut stage)[0].0;
    leader.decide(&mut stage, (session, decided), OpCode::Error, Txn::Error { err: ErrorCode::NOAUTH }, None);
    stage.give(LEARNER, Event::PeerClosed(leader.link));
    let forwarded = Leader::admit(&mut stage, epoch, zkctl).forwarded(&mut stage);
    let is_closed = stage.clients[&(LEARNER, 1)].closed;
    assert!(!is_closed || forwarded.is_empty());
    (!is_closed).then(|| forwarded.into_iter().map(|(_, xid)| xid).collect())
}

#[test]
fn a_write_is_resubmitted_only_to_a_zkctl_leader_of_a_later_epoch() {
    assert_eq!(resubmitted(2, Epoch(2), true), Some(vec![3]));
    assert_eq!(resubmitted(2, Epoch(1), true), None);
    assert_eq!(resubmitted(2, Epoch(2), false), None);
}

/// A leader with full disks may have refused the first one, and that refusal may be lost.
#[test]
pub(crate) fn a_write_is_not_resubmitted_behind_a_later_one() {
    assert_eq!(resubmitted(3, Epoch(2), true), None);
}

#[test]
pub(crate) fn held_requests_are_bounded_in_bytes() {
    let (mut stage, leader) = learner_with(7);
    stage.give(LEARNER, Event::PeerClosed(leader.link));
    let (write, mut sent) = (create(2, "/a", &[0; 60_000]), 0);
    while stage.server(LEARNER).intake(ConnId(1)) == Intake::Open {
        stage.client_says(LEARNER, 1, &write);
        sent += write.len();
        assert!(sent < 17 << 20);
    }
    assert!(!stage.clients[&(LEARNER, 1)].closed);
    stage.open_client(LEARNER, 2);
    assert_eq!(stage.server(LEARNER).intake(ConnId(2)), Intake::Open, "it may be a health check");
}

#[test]
pub(crate) fn no_client_is_held_unless_the_leader_has_announced_it() {
    let (mut stage, leader) = learner_with(5);
    stage.give(LEARNER, Event::PeerClosed(leader.link));
    assert!(stage.clients[&(LEARNER, 1)].closed);
}

/// A learner with one txn that its next leader lacks, before that leader's TRUNC. Also returns the last txn that stays.
fn before_a_trunc() -> (MemoryCluster, Leader, Zxid) {
    let (mut stage, mut leader) = learner_with(7);
    let kept = stage.server(LEARNER).zab().durable();
    leader.propose(&mut stage, (SessionId(7), 1), OpCode::Error, Txn::Error { err: ErrorCode::NOAUTH }, None);
    stage.give(LEARNER, Event::PeerClosed(leader.link));
    leader.link = stage.follows_played(LEARNER);
    leader.say(&mut stage, &[Message::LeaderInfo { epoch: Epoch(2), zkctl: true }]);
    (stage, leader, kept)
}

#[test]
pub(crate) fn a_tail_is_copied_before_it_is_truncated() {
    let (mut stage, leader, kept) = before_a_trunc();
    leader.say(&mut stage, &[Message::Trunc(kept)]);
    assert_eq!(stage.disk(LEARNER).copies, [(kept, Zxid(kept.0 + 1))]);
}

#[test]
pub(crate) fn a_trunc_deletes_the_snapshots_after_it() {
    let (mut stage, leader, kept) = before_a_trunc();
    let name = SnapshotName::plain(Zxid(kept.0 + 1)).to_string();
    stage.disk(LEARNER).write(&FileRef::data(&name), 0, b"with the truncated txn").unwrap();
    leader.say(&mut stage, &[Message::Trunc(kept)]);
    assert!(!stage.disk(LEARNER).list(Dir::Data).unwrap().contains(&name));
}

#[test]
pub(crate) fn a_server_exits_if_its_log_cannot_be_truncated() {
    let (mut stage, leader, kept) = before_a_trunc();
    stage.disk(LEARNER).fault = Some((0, DiskFault::Error(Some(Kind::SetLen))));
    leader.say(&mut stage, &[Message::Trunc(kept)]);
    assert!(stage.exits[&LEARNER].1.contains("SetLen"), "{:?}", stage.exits);
}

fn with_a_megabyte(mut parts: ServerParts) -> Server {
    (parts.settings.slice, parts.settings.storage.snap_count) = (1000, Some(200));
    parts.memory.capacity = Some(1 << 20);
    Server::new(parts)
}

#[test]
pub(crate) fn unanswered_writes_are_bounded_in_bytes() {
    let (mut stage, mut leader) = Leader::of(with_a_megabyte);
    connect_to_learner(&mut stage, &mut leader, 1);
    connect_to_learner(&mut stage, &mut leader, 2);
    let intake = |stage: &MemoryCluster| [1, 2].map(|conn| stage.server(LEARNER).intake(ConnId(conn)));
    for xid in 1..=4 {
        assert_eq!(intake(&stage), [Intake::Open; 2]);
        stage.client_says(LEARNER, 1, &create(xid, "/a", &[0; 2500]));
    }
    assert_eq!(intake(&stage), [Intake::Throttled, Intake::Open], "the other client's pings are read");
    let first = leader.forwarded(&mut stage)[0];
    leader.decide(&mut stage, first, OpCode::Error, Txn::Error { err: ErrorCode::NOAUTH }, None);
    assert_eq!(intake(&stage), [Intake::Open; 2]);
}

#[test]
pub(crate) fn a_snapshot_gives_way_when_old_values_exhaust_the_memory() {
    let mut stage = MemoryCluster::standalone_made(with_a_megabyte);
    connect(&mut stage, 1, 1);
    (0..90).for_each(|n| stage.client_says(1, 1, &create(n, &format!("/{n}"), &[0; 10_000])));
    let overwrite = |stage: &mut MemoryCluster| {
        for n in (0..270).rev() {
            let mut body = Vec::new();
            SetDataRequest { path: &format!("/{}", n % 90), data: Some(&[1; 10_000]), version: -1 }
                .encode(&mut body);
            stage.client_says(1, 1, &request(1, OpCode::SetData, &body));
        }
    };
    stage.holds_bulk = true;
    overwrite(&mut stage);
    assert!(stage.log.iter().any(|line| line.contains("a snapshot is postponed")), "{:?}", stage.log);
    while stage.release_bulk() {}
    stage.holds_bulk = false;
    overwrite(&mut stage);
    assert!(stage.server(1).stats().snapshots > 0, "a disk that keeps up gets its snapshot");
}

#[test]
pub(crate) fn a_leader_is_not_read_while_its_txns_wait_for_the_disk() {
    let (mut stage, leader) = Leader::of(with_a_megabyte);
    let takes = |stage: &MemoryCluster| stage.server(LEARNER).takes_peer_bytes(leader.link);
    // The disk is still busy with the first one.
    for n in 1..=4 {
        assert!(takes(&stage));
        let zxid = Zxid::new(Epoch(1), n);
        let header = TxnHeader { session: SessionId(7), cxid: 1, zxid, time: 1, op: OpCode::Error };
        let (mut txn, mut bytes) = (Vec::new(), Vec::new());
        TxnRecord { header, txn: Txn::Error { err: ErrorCode::NOAUTH }, digest: None }.encode(&mut txn);
        txn.resize(50_000, 0);
        Message::Propose(Proposal { zxid, bytes: txn.into() }).encode(&mut bytes);
        stage.hand(LEARNER, Event::PeerBytes { link: leader.link, bytes: &bytes });
    }
    assert!(!takes(&stage), "more than an eighth of the memory waits");
    stage.give(LEARNER, Event::Tick);
    assert!(takes(&stage));
}

#[test]
fn a_list_of_ephemerals_may_be_longer_than_a_multi_read() {
    let mut stage = MemoryCluster::standalone();
    connect(&mut stage, 1, 1);
    let parent = format!("/{}", "p".repeat(60_000));
    stage.client_says(1, 1, &create(1, &parent, b""));
    for n in 0..1200 {
        stage.client_says(1, 1, &request(1, OpCode::Create, &ephemeral_body(&format!("{parent}/{n:04}"))));
        take(&mut stage, 1, 1);
    }
    stage.client_says(1, 1, &request(2, OpCode::GetEphemerals, &[0; 4]));
    // The answer is sent in pieces.
    stage.pass(0);
    assert_eq!(take(&mut stage, 1, 1).len(), 24 + 1200 * 60_010);
}

/// A server whose one client is in an I/O thread, and has a permit.
fn client_in_io_thread() -> (MemoryCluster, IoThreadReader) {
    let mut stage = MemoryCluster::standalone();
    let reader = stage.add_reader(1);
    connect(&mut stage, 1, 1);
    stage.give(1, Event::ClientMoved { conn: ConnId(1), to_io_thread: true });
    (stage, reader)
}

/// Whether the I/O thread itself answers a read that sets a watch.
fn is_answered_in_io_thread(stage: &mut MemoryCluster, reader: &IoThreadReader) -> bool {
    let now = stage.clock().mono;
    let client = &mut stage.clients.get_mut(&(1, 1)).unwrap().in_io_thread;
    !reader.on_bytes(now, client, &exists(2, "/a", true), &mut Vec::new()).answers.is_empty()
}

/// Its watches no longer fire, so it could see a change without its event.
#[test]
pub(crate) fn an_io_thread_does_not_answer_a_closed_connection() {
    let (mut stage, reader) = client_in_io_thread();
    connect(&mut stage, 1, 2);
    stage.give(1, Event::ClientMoved { conn: ConnId(2), to_io_thread: true });
    assert!(is_answered_in_io_thread(&mut stage, &reader));
    stage.give(1, Event::ClientClosed(ConnId(1)));
    assert!(!is_answered_in_io_thread(&mut stage, &reader));
}

#[test]
pub(crate) fn the_noted_watch_of_a_closed_connection_is_dropped() {
    let (mut stage, reader) = client_in_io_thread();
    assert!(is_answered_in_io_thread(&mut stage, &reader));
    stage.give(1, Event::ClientClosed(ConnId(1)));
    stage.give(1, Event::CollectNotes);
    assert!(stage.server(1).client_resource_counts().contains(&("watches", 0)));
}
