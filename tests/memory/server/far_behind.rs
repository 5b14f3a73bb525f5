//! A learner that lacks more txns than the leader has in memory.

use crate::client::{connect, create};
use harness::memory::cluster::MemoryCluster;
use zkctl_core::server::{PeerPort, Server, ServerParts};
use zkctl_core::storage::{Dir, Disk, FileRef};
use zkctl_core::zab::{Message, Service};
use zkctl_proto::ids::{LinkId, Sid};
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
    let link = stage.open_peer(LEADER, PeerPort::Quorum);
    let info =
        LearnerInfo { sid: Sid(3), protocol: 0x10000, config_version: 0, zkctl: true, joined: Some(0) };
    let last = Some(Zxid::new(Epoch(1), 2));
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
