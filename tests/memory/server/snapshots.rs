//! Snapshots that a server writes, and what must not disturb them.

use crate::client::{connect, create, request};
use bytes::Bytes;
use harness::client::set_body;
use harness::memory::cluster::MemoryCluster;
use zkctl_core::server::{PeerPort, Server, ServerParts};
use zkctl_core::storage::{Dir, Disk};
use zkctl_core::tree::{Tree, TreeOptions};
use zkctl_core::zab::{Message, Service};
use zkctl_proto::ids::SessionId;
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{CreateKind, CreateTxn, Txn, TxnHeader};
use zkctl_proto::zxid::Zxid;

/// A server that writes a snapshot after a few txns, in many small pieces.
pub(crate) fn with_small_snapshots(mut parts: ServerParts) -> Server {
    parts.settings.slice = 1000;
    parts.settings.storage.snap_count = Some(10);
    Server::new(parts)
}

/// A client creates znodes until a snapshot of theirs is being written, and the disk is slow.
pub(crate) fn begin_snapshot(stage: &mut MemoryCluster, sid: i64) {
    stage.holds_bulk = true;
    connect(stage, sid, 1);
    for n in 0..20 {
        stage.client_says(sid, 1, &create(n, &format!("/{n}"), &[7; 1000]));
    }
    assert_eq!(stage.server(sid).stats().snapshots, 0, "the snapshot is still being written");
}

/// The share of the time, in percent, in which the disk writes a snapshot, if each part of it takes `batch_ms`.
fn share_of_disk(batch_ms: u64, has_writer: bool) -> usize {
    let mut stage = MemoryCluster::standalone_made(|mut parts| {
        parts.settings.slice = 1000;
        parts.settings.storage.snap_count = Some(400);
        Server::new(parts)
    });
    connect(&mut stage, 1, 1);
    stage.holds_bulk = true;
    for number in 0..400 {
        stage.client_says(1, 1, &create(2, &format!("/{number}"), &[7; 100]));
        if stage.has_held_batches() {
            break;
        }
    }
    let (mut steps, mut busy_steps) = (0, 0);
    while stage.server(1).stats().snapshots == 0 {
        if has_writer {
            stage.client_says(1, 1, &request(3, OpCode::SetData, &set_body("/0", b"")));
        }
        let is_busy = stage.has_held_batches();
        stage.pass(batch_ms);
        if is_busy {
            stage.release_bulk();
            busy_steps += 1;
        }
        steps += 1;
        assert!(steps < 1000, "the snapshot is never complete");
    }
    100 * busy_steps / steps
}

#[test]
fn a_snapshot_leaves_most_of_a_slow_disk_to_the_log() {
    let share = share_of_disk(30, true);
    assert!((20..=40).contains(&share), "{share}");
    assert_eq!(share_of_disk(200, false), 100, "nothing else needs the disk");
    assert_eq!(share_of_disk(0, true), 100, "the disk is fast");
}

/// A SNAP that an unauthenticated peer sent to the quorum port once ended the snapshot that the leader was writing, and made room for
/// another one on disk.
#[test]
fn a_strangers_snap_does_not_touch_the_disk() {
    let mut snap = Vec::new();
    Message::Snap { zxid: Zxid(7), lists: Bytes::new() }.encode(&mut snap);
    let [undisturbed, disturbed] = [Vec::new(), snap].map(|bytes| {
        let mut stage = MemoryCluster::ensemble_made(&[1, 2], None, with_small_snapshots);
        stage.pass(3000);
        assert!(matches!(stage.server(2).service(), Service::Leading(_)));
        begin_snapshot(&mut stage, 2);
        let link = stage.open_peer(2, PeerPort::Quorum);
        stage.peer_says(2, link, &bytes);
        assert_eq!(
            stage.outside[&(2, link)].closed,
            !bytes.is_empty(),
            "the leader closes the stranger's link"
        );
        while stage.release_bulk() {}
        (stage.server(2).stats().snapshots, stage.disk(2).list(Dir::Data).unwrap())
    });
    assert_eq!(disturbed, undisturbed);
    assert!(disturbed.0 > 0, "{disturbed:?}");
}

#[test]
fn what_a_snapshot_keeps_counts_as_memory_until_it_is_written() {
    let apply = |tree: &mut Tree, op, txn: Txn<'_>| {
        let zxid = Zxid(tree.last_zxid().0 + 1);
        tree.apply(&TxnHeader { session: SessionId(1), cxid: 1, zxid, time: 1, op }, &txn, None, &mut |_| {});
    };
    let add = |tree: &mut Tree, path| {
        let kind = CreateKind::Plain { ephemeral: false };
        let txn = CreateTxn { path, data: Some(&[7; 1000]), acl: AclList::OPEN, kind, parent_cversion: -1 };
        apply(tree, OpCode::Create, Txn::Create(txn));
    };
    let mut tree = Tree::new(TreeOptions::default());
    for path in ["/a", "/b", "/c"] {
        add(&mut tree, path);
    }
    for path in ["/a", "/b"] {
        apply(&mut tree, OpCode::Delete, Txn::Delete { path });
    }
    let cursor = tree.open_cursor(std::iter::empty());
    add(&mut tree, "/d");
    let with_the_parent = tree.saved_bytes(cursor);
    add(&mut tree, "/e");
    let with_two_slots = tree.saved_bytes(cursor);
    assert!(with_two_slots > with_the_parent, "a slot that was empty has an entry too");
    apply(&mut tree, OpCode::Delete, Txn::Delete { path: "/c" });
    // The record alone has 1,078 bytes.
    assert!(tree.saved_bytes(cursor) > with_two_slots + 1100);
    while !tree.read_cursor(cursor, 100, &mut Vec::new()) {}
    assert_eq!(tree.saved_bytes(cursor), 0);
}
