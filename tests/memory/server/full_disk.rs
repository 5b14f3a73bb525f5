//! A learner whose disk fills up.

use crate::scripted_leader::{LEARNER, Leader};
use harness::memory::cluster::MemoryCluster;
use zkctl_core::server::{Server, ServerParts};
use zkctl_core::storage::DiskSpaceThresholds;
use zkctl_core::zab::Service;
use zkctl_proto::ids::SessionId;
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{CreateKind, CreateTxn, Txn};

/// Bytes that must stay free.
const RESERVE: u64 = 100_000;

fn with_a_reserve(mut parts: ServerParts) -> Server {
    parts.settings.storage.disk_space = DiskSpaceThresholds { soft: Some(0), hard: Some(RESERVE) };
    crate::snapshots::with_small_snapshots(parts)
}

/// A burst of writes takes half of the reserve before the disk is measured, and a snapshot is being written. If it is on
/// the same disk, storage gives it up with the next measurement. The server once did not notice, and never began another
/// one.
#[test]
fn a_snapshot_goes_on_or_is_written_later_when_the_log_s_disk_fills_up() {
    for one_disk in [false, true] {
        let (mut stage, leader) = Leader::of(with_a_reserve);
        stage.disk(LEARNER).share(one_disk);
        let free = RESERVE + 50_000;
        stage.disk(LEARNER).fill([one_disk.then_some(free), Some(free)], false);
        fill_up_during_snapshot(&mut stage, leader);
        while stage.release_bulk() {}
        assert_eq!(stage.server(LEARNER).stats().snapshots > 0, !one_disk, "one disk: {one_disk}");
        stage.holds_bulk = false;
        stage.disk(LEARNER).fill([None, None], false);
        stage.pass(3000);
        assert!(stage.server(LEARNER).stats().snapshots > 0, "one disk: {one_disk}");
    }
}

/// The leader proposes until the learner leaves it for want of space. The learner has begun a snapshot meanwhile.
fn fill_up_during_snapshot(stage: &mut MemoryCluster, mut leader: Leader) {
    leader.live(stage, 1500);
    stage.holds_bulk = true;
    let mut n = 0;
    while matches!(stage.server(LEARNER).service(), Service::Following { .. }) {
        n += 1;
        assert!(n < 200, "the learner leaves when its reserve is being used up");
        let path = format!("/{n}");
        let kind = CreateKind::Plain { ephemeral: false };
        let txn =
            CreateTxn { path: &path, data: Some(&[7; 1000]), acl: AclList::OPEN, kind, parent_cversion: n };
        leader.decide(stage, (SessionId(1), n), OpCode::Create, Txn::Create(txn), None);
    }
}
