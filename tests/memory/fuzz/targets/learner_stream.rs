//! A leader's bytes into a learner: it may leave that leader and nothing worse, and its disk stays readable.

use super::Target;
use super::client_stream::in_pieces;
use super::peer_messages::message;
use bytes::Bytes;
use harness::generate;
use harness::memory::cluster::{MemoryCluster, recovery_options};
use zkctl::zxid::{Epoch, Zxid};
use zkctl_core::storage;
use zkctl_core::zab::Message;
use zkctl_proto::prng::Prng;

pub(crate) const TARGET: Target =
    Target { name: "learner_stream", run, sample, memory: (8192, 96 << 20), runs: 100 };

const LEADER: i64 = 3;

pub(crate) fn run(data: &[u8]) {
    let Some((how, bytes)) = data.split_first() else { return };
    let mut stage = MemoryCluster::ensemble(&[1], Some(LEADER));
    let link = stage.follows_played(1);
    in_pieces(bytes, *how, |piece| {
        stage.peer_says(1, link, piece);
        if how & 0x80 != 0 {
            stage.pass(10);
        }
    });
    stage.pass(500);
    assert!(stage.exits.is_empty(), "{:?}", stage.exits);
    storage::recover(&mut stage.take_disk(1), &recovery_options()).unwrap();
}

fn sample(prng: &mut Prng) -> Vec<u8> {
    let mut out = vec![prng.next_u64() as u8];
    Message::LeaderInfo { epoch: Epoch(1), zkctl: prng.chance(1, 2) }.encode(&mut out);
    let zero = Zxid(0);
    match prng.below(4) {
        0 => Message::Snap { zxid: zero, lists: Bytes::new() }.encode(&mut out),
        1 => Message::Trunc(zero).encode(&mut out),
        _ => Message::Diff(zero).encode(&mut out),
    }
    if prng.chance(7, 8) {
        let config = b"version=0".to_vec().into();
        Message::NewLeader { zxid: Epoch(1).first_zxid(), config }.encode(&mut out);
        Message::UpToDate.encode(&mut out);
    }
    let mut zxid = Zxid(0x1_0000_0001);
    for _ in 0..prng.below(8) {
        if prng.chance(1, 2) {
            let mut bytes = Vec::new();
            // A session first: what follows may belong to it.
            super::txns::record(prng, zxid, &mut bytes);
            let proposal = zkctl_core::zab::Proposal { zxid, bytes: bytes.into() };
            Message::Propose(proposal).encode(&mut out);
            Message::Commit(generate::of(prng, &[zxid, zxid, zxid, Zxid(zxid.0 + 1)])).encode(&mut out);
            zxid = Zxid(zxid.0 + 1);
        } else {
            message(prng, zxid).encode(&mut out);
        }
    }
    out
}
