//! A learner that lacks more txns than the leader has in memory.

use crate::client::{connect, create, request};
use harness::client::set_body;
use harness::memory::cluster::MemoryCluster;
use harness::memory::earlier_release::MissingFeatures;
use zkctl_core::server::{PeerPort, Server, ServerParts};
use zkctl_core::storage::{Dir, Disk, FileRef};
use zkctl_core::zab::{Message, Service};
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::limits;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::quorum::LearnerInfo;
use zkctl_proto::zxid::{Epoch, Zxid};

const LEADER: i64 = 2;

/// A server that keeps three txns in memory, and reads its log txn by txn.
fn with_a_short_memory(mut parts: ServerParts) -> Server {
    parts.settings.slice = 1;
    parts.settings.snapshot_size_factor = Some(0.0);
    parts.settings.zab.window = (3, 1 << 20);
    Server::new(parts)
}

/// Server 3, which has two txns, connects to the leader.
fn join(stage: &mut MemoryCluster) -> LinkId {
    join_with(stage, 2)
}

fn join_with(stage: &mut MemoryCluster, txns: u32) -> LinkId {
    let link = stage.open_peer(LEADER, PeerPort::Quorum);
    let info =
        LearnerInfo { sid: Sid(3), protocol: 0x10000, config_version: 0, zkctl: true, joined: Some(0) };
    let last = Some(Zxid::new(Epoch(1), txns));
    let mut bytes = Vec::new();
    Message::Info { accepted_epoch: Epoch(1), info, observer: false }.encode(&mut bytes);
    Message::AckEpoch { last, current_epoch: Some(Epoch(1)) }.encode(&mut bytes);
    stage.peer_says(LEADER, link, &bytes);
    link
}

/// The messages that it was sent, up to the tree that follows a SNAP.
fn told(stage: &MemoryCluster, link: LinkId) -> Vec<&'static str> {
    let mut rest = stage.outside[&(LEADER, link)].bytes.as_slice();
    let mut names = Vec::new();
    while !names.contains(&"SNAP")
        && let Ok((message, len)) = Message::decode(rest, 1 << 20)
    {
        names.push(message.name());
        rest = &rest[len..];
    }
    names
}

#[test]
fn a_log_that_is_purged_while_it_is_sent_is_replaced_by_a_snapshot() {
    let mut stage = MemoryCluster::ensemble_made(&[1, LEADER], None, with_a_short_memory);
    stage.pass(3000);
    assert!(matches!(stage.server(LEADER).service(), Service::Leading(_)));
    connect(&mut stage, LEADER, 1);
    for n in 0..20 {
        stage.client_says(LEADER, 1, &create(n, &format!("/{n}"), b""));
    }
    stage.holds_bulk = true;
    let link = join(&mut stage);
    while told(&stage, link).len() < 8 {
        assert!(stage.release_bulk(), "it is sent {:?}", told(&stage, link));
    }
    assert_eq!(told(&stage, link)[..5], ["LEADERINFO", "DIFF", "PROPOSAL", "COMMIT", "PROPOSAL"]);
    let logs = stage.disk(LEADER).list(Dir::Log).unwrap();
    for log in logs.into_iter().filter(|name| name.starts_with("log.")) {
        stage.disk(LEADER).remove(&FileRef::log(log)).unwrap();
    }
    while stage.release_bulk() {}
    assert!(stage.outside[&(LEADER, link)].closed, "it is sent {:?}", told(&stage, link));
    let link = join(&mut stage);
    while stage.release_bulk() {}
    assert_eq!(told(&stage, link), ["LEADERINFO", "SNAP"]);
}

/// The client on connection 1 of server `sid` writes more than `bytes`. Returns the number of its writes.
fn write_more_than(stage: &mut MemoryCluster, sid: i64, bytes: usize) -> usize {
    // The disk in memory copies a whole file at each sync, so many writes share one.
    const AT_ONCE: usize = 32;
    let sets = request(2, OpCode::SetData, &set_body("/", &[7; 60_000])).repeat(AT_ONCE);
    let rounds = bytes / (AT_ONCE * 60_000) + 1;
    (0..rounds).for_each(|_| stage.client_says(sid, 1, &sets));
    rounds * AT_ONCE
}

/// The leader reads its log in parts of 64 KB. It first checks that no txn is missing, and then sends the txns.
#[test]
fn no_part_of_the_log_is_read_again_for_the_next_slice() {
    let mut stage = MemoryCluster::ensemble_made(&[1, LEADER], None, |mut parts| {
        parts.settings.slice = 8 << 10;
        parts.settings.snapshot_size_factor = Some(0.0);
        parts.settings.zab.window = (3, 1 << 20);
        Server::new(parts)
    });
    stage.pass(3000);
    connect(&mut stage, LEADER, 1);
    write_more_than(&mut stage, LEADER, 3 << 20);
    stage.disk(LEADER).bytes_read = 0;
    let link = join(&mut stage);
    assert!(told(&stage, link).contains(&"NEWLEADER"));
    let (sent, read) = (stage.outside[&(LEADER, link)].bytes.len(), stage.disk(LEADER).bytes_read);
    assert!(sent > 3 << 20 && read <= 2 * sent, "{read} bytes were read to send {sent}");
}

/// The learner's last txn stands in the middle of a long segment, and the tree is small. Each read waits for a busy disk.
#[test]
fn a_snapshot_is_chosen_without_reading_the_log_around_the_learners_txn() {
    let mut stage = MemoryCluster::ensemble_made(&[1, LEADER], None, |mut parts| {
        (parts.settings.slice, parts.settings.storage.index_spacing) = (8 << 10, 64 << 10);
        parts.settings.snapshot_size_factor = Some(25.0);
        parts.settings.zab.window = (3, 1 << 20);
        Server::new(parts)
    });
    stage.pass(3000);
    connect(&mut stage, LEADER, 1);
    let set = request(2, OpCode::SetData, &set_body("/", &[7; 60_000]));
    (0..60).for_each(|_| stage.client_says(LEADER, 1, &set));
    stage.disk(LEADER).bytes_read = 0;
    let link = join_with(&mut stage, 25);
    assert_eq!(told(&stage, link), ["LEADERINFO", "SNAP"]);
    let read = stage.disk(LEADER).bytes_read;
    assert!(read < 600_000, "{read} bytes were read of a log of 3.6 MB");
}

fn writes_follow_the_transfer_in_order(bytes: usize) {
    let mut stage = MemoryCluster::ensemble_made(&[1, LEADER], None, |mut parts| {
        parts.memory.capacity = Some(8 << 30);
        with_a_short_memory(parts)
    });
    stage.pass(3000);
    connect(&mut stage, LEADER, 1);
    (0..20).for_each(|n| stage.client_says(LEADER, 1, &create(n, &format!("/{n}"), b"")));
    stage.holds_bulk = true;
    let link = join(&mut stage);
    while !told(&stage, link).contains(&"DIFF") {
        assert!(stage.release_bulk());
    }
    let writes = write_more_than(&mut stage, LEADER, bytes) as u32;
    while stage.release_bulk() {}

    let received = &stage.outside[&(LEADER, link)];
    assert!(!received.closed, "{:#?}", stage.log);
    let (mut rest, mut counters) = (&received.bytes[..], Vec::new());
    while !rest.is_empty() {
        let (message, len) = Message::decode(rest, 1 << 20).unwrap();
        if let Message::Propose(proposal) = message {
            counters.push(proposal.zxid.counter());
        }
        rest = &rest[len..];
    }
    assert_eq!(counters, (3..=21 + writes).collect::<Vec<_>>());
}

#[test]
fn megabytes_of_writes_follow_a_transfer_in_order() {
    writes_follow_the_transfer_in_order(3 << 20);
}

#[test]
#[ignore = "needs a gigabyte of memory: make gate-slow"]
fn the_memory_budget_decides_how_many_writes_may_wait_behind_a_transfer() {
    writes_follow_the_transfer_in_order(limits::PEER_OUT_BYTES_MAX + (1 << 20));
}

#[test]
#[ignore = "needs a gigabyte of memory: make gate-slow"]
fn only_a_learner_that_applies_in_slices_gets_a_very_long_diff() {
    fn make(mut parts: ServerParts) -> Server {
        parts.settings.snapshot_size_factor = Some(0.0);
        Server::new(parts)
    }
    let at_once = [1, 2, 3].map(|sid| (sid, MissingFeatures::ALL));
    for (earlier, plan) in [(&at_once[..], "is sent a SNAP"), (&[], "is sent a DIFF")] {
        let mut stage = MemoryCluster::of_releases(&[], earlier, make);
        stage.pass(3000);
        connect(&mut stage, 3, 1);
        stage.pause(1);
        stage.pass(3000);
        write_more_than(&mut stage, 3, limits::LOG_DIFF_BYTES_MAX as usize);
        stage.log.clear();
        stage.resume(1);
        stage.pass(1000);
        assert!(stage.log.iter().any(|line| line.contains(plan)), "{:#?}", stage.log);
        assert!(matches!(stage.server(1).service(), Service::Following { .. }));
        assert_eq!(stage.server(1).tree().digest(), stage.server(3).tree().digest());
    }
}
