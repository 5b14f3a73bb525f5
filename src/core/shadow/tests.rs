//! The shadow against a scripted leader.

use super::*;
use zkctl_proto::ids::SessionId;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::txn::{TxnDigest, TxnHeader};

fn new_shadow() -> Shadow {
    Shadow::new(Sid(9), 0, Limits { snapshot_ms: 5000, sync_ms: 10_000 })
}

fn join(shadow: &mut Shadow) {
    join_at(shadow, Zxid::ZERO);
}

/// Joins a leader with an empty tree, whose bytes arrive one by one.
fn join_at(shadow: &mut Shadow, zxid: Zxid) {
    let (mut bytes, mut tree) = (Vec::new(), Tree::new(TreeOptions::default()));
    Message::LeaderInfo { epoch: Epoch(1), zkctl: false }.encode(&mut bytes);
    Message::Snap { zxid, lists: Bytes::new() }.encode(&mut bytes);
    let cursor = tree.open_cursor([].into_iter());
    while !tree.read_cursor(cursor, CHUNK, &mut bytes) {}
    zkctl_proto::jute::put_string(&mut bytes, SNAP_SIGNATURE);
    Message::NewLeader { zxid: Epoch(1).first_zxid(), config: Bytes::new() }.encode(&mut bytes);
    shadow.on_connected(0, &mut Vec::new());
    bytes.chunks(1).for_each(|byte| shadow.on_bytes(0, byte, &mut Vec::new()).unwrap());
    assert_eq!(shadow.state(), "following");
}

/// The leader writes once a second, and a write arrives every `interval_ms`. Returns the write that ends the link.
fn follow(shadow: &mut Shadow, interval_ms: u64) -> Option<u64> {
    (1..20_000).find(|n| {
        let (zxid, mut txn, mut bytes) = (Zxid(*n), Vec::new(), Vec::new());
        let header =
            TxnHeader { session: SessionId(1), cxid: 0, zxid, time: *n as i64 * 1000, op: OpCode::Delete };
        TxnRecord { header, txn: Txn::Delete { path: "/a" }, digest: None }.encode(&mut txn);
        Message::Inform(Proposal { zxid, bytes: txn.into() }).encode(&mut bytes);
        shadow.on_bytes(n * interval_ms, &bytes, &mut Vec::new()).is_err()
    })
}

#[test]
fn a_snapshot_gets_more_time_only_while_it_arrives_fast() {
    for (bytes_per_s, end) in [(240_000, Some(6)), (12_000_000, None)] {
        let (mut shadow, mut head) = (new_shadow(), Vec::new());
        Message::LeaderInfo { epoch: Epoch(1), zkctl: false }.encode(&mut head);
        Message::Snap { zxid: Zxid::ZERO, lists: Bytes::new() }.encode(&mut head);
        // No sessions, no ACLs, and a root with a long value.
        [0, 0, 0, 100 << 20].into_iter().for_each(|number| zkctl_proto::jute::put_i32(&mut head, number));
        shadow.on_bytes(0, &head, &mut Vec::new()).unwrap();
        let is_ended =
            |second: &u64| shadow.on_bytes(second * 1000, &vec![0; bytes_per_s], &mut Vec::new()).is_err();
        assert_eq!((1..8).find(is_ended), end);
    }
}

#[test]
fn a_slow_shadow_leaves_and_gives_up_after_three_snapshots() {
    let mut shadow = new_shadow();
    for round in 1..=3 {
        join(&mut shadow);
        assert_eq!(follow(&mut shadow, 2000), Some(8));
        assert_eq!(shadow.on_disconnected(false).is_err(), round == 3);
    }
}

#[test]
fn a_drifting_clock_is_no_lag() {
    let mut shadow = new_shadow();
    join(&mut shadow);
    assert_eq!(follow(&mut shadow, 1001), None);
}

fn deliver(shadow: &mut Shadow, now: u64, message: Message) -> Result<(), LinkEnd> {
    let mut bytes = Vec::new();
    message.encode(&mut bytes);
    shadow.on_bytes(now, &bytes, &mut Vec::new())
}

fn ping(counter: u64) -> Message {
    Message::Ping { zxid: Zxid(counter).wire(), touched: None }
}

/// Write number `counter`, which the leader has prepared at that second.
fn inform(counter: u64, op: OpCode, txn: Txn<'_>, digest: Option<u64>) -> Message {
    let (zxid, mut bytes) = (Zxid(counter), Vec::new());
    let header = TxnHeader { session: SessionId(1), cxid: 0, zxid, time: counter as i64 * 1000, op };
    TxnRecord { header, txn, digest: digest.map(TxnDigest::new) }.encode(&mut bytes);
    Message::Inform(Proposal { zxid, bytes: bytes.into() })
}

fn no_change(counter: u64, digest: Option<u64>) -> Message {
    inform(counter, OpCode::CreateSession, Txn::CreateSession { timeout_ms: 1 }, digest)
}

fn following() -> Shadow {
    let mut shadow = new_shadow();
    join(&mut shadow);
    shadow
}

/// The leader pings and proposes once a second, and from second 10 on, a commit takes 8 s. From second 30 on, the link
/// needs `interval_ms` for the messages of one second. Returns when the shadow leaves.
fn leaves_slow_commits_at(interval_ms: u64) -> Option<u64> {
    let mut shadow = following();
    let arrival = |second: u64| second.min(30) * 1000 + second.saturating_sub(30) * interval_ms;
    let end = (1..100).find(|&second| {
        deliver(&mut shadow, arrival(second), ping(second)).unwrap();
        let committed = if second < 10 { Some(second) } else { second.checked_sub(8).filter(|n| *n >= 10) };
        committed.is_some_and(|n| deliver(&mut shadow, arrival(second + 1), no_change(n, None)).is_err())
    });
    end.map(|second| arrival(second + 1))
}

#[test]
fn slow_commits_are_no_lag_and_hide_none() {
    assert_eq!(leaves_slow_commits_at(1000), None);
    assert_eq!(leaves_slow_commits_at(10_000), Some(50_000));
    assert!(leaves_slow_commits_at(2000).is_some_and(|ms| ms <= 62_000));
}

#[test]
fn a_run_is_conclusive_only_with_all_that_was_proposed_before_its_end() {
    let mut shadow = following();
    assert!(!shadow.finish() && shadow.inconclusive().is_some());
    deliver(&mut shadow, 1000, ping(1)).unwrap();
    assert!(!shadow.finish() && shadow.inconclusive().is_some());
    deliver(&mut shadow, 1000, no_change(1, None)).unwrap();
    assert!(shadow.finish() && shadow.inconclusive().is_none());
}

/// The leader has proposed two writes, and pings once a second. It commits the first of them in this second, or never.
fn gives_up_waiting_at(commit_second: Option<u64>) -> Option<u64> {
    let mut shadow = following();
    assert!(!shadow.finish());
    let end = (1..100).find(|&second| {
        if commit_second == Some(second) {
            deliver(&mut shadow, second * 1000, no_change(1, None)).unwrap();
        }
        matches!(deliver(&mut shadow, second * 1000, ping(2)), Err(LinkEnd::Final(_)))
    });
    assert!(shadow.inconclusive().is_some());
    end
}

#[test]
fn the_last_wait_ends_when_the_leader_has_committed_nothing_for_the_sync_limit() {
    assert_eq!(gives_up_waiting_at(None), Some(12));
    assert_eq!(gives_up_waiting_at(Some(8)), Some(19));
}

#[test]
fn a_snapshot_must_not_take_the_place_of_most_writes() {
    for (compared, is_conclusive) in [(1, false), (60, true)] {
        let mut shadow = following();
        let digest = shadow.tree.digest();
        (1..=compared).for_each(|n| deliver(&mut shadow, n * 1000, no_change(n, Some(digest))).unwrap());
        shadow.on_disconnected(true).unwrap();
        join_at(&mut shadow, Zxid(100));
        shadow.finish();
        deliver(&mut shadow, 0, ping(100)).unwrap();
        assert_eq!((shadow.counts.skipped, shadow.inconclusive().is_none()), (100 - compared, is_conclusive));
    }
}

/// Writes `/`, deletes a missing child of it, and sends further writes. `errors` are those of the digests from the delete on.
fn after_a_change_of_the_root(errors: &[u64], is_idle_between: bool) -> (Result<(), LinkEnd>, Shadow) {
    let (mut shadow, mut twin) = (following(), following());
    let mut send = |counter: u64, error: u64| {
        let (op, txn) = match counter {
            1 => (OpCode::SetData, Txn::SetData { path: "/", data: None, version: 1 }),
            2 => (OpCode::Delete, Txn::Delete { path: "/a" }),
            _ => (OpCode::Delete, Txn::Delete { path: "/a/b" }),
        };
        deliver(&mut twin, 0, inform(counter, op, txn, None))?;
        for _ in 0..2 * usize::from(is_idle_between) {
            deliver(&mut shadow, 0, ping(counter - 1))?;
        }
        deliver(&mut shadow, 0, inform(counter, op, txn, Some(twin.tree.digest() + error)))
    };
    let result = (1..).zip([0].iter().chain(errors)).try_for_each(|(counter, error)| send(counter, *error));
    (result, shadow)
}

#[test]
fn only_apache_s_known_errors_are_excused() {
    let (result, shadow) = after_a_change_of_the_root(&[7, 7, 0], false);
    assert_eq!((result, shadow.counts.digests_excused, shadow.judge.undecided()), (Ok(()), 2, None));
    let (result, shadow) = after_a_change_of_the_root(&[7, 7], false);
    assert_eq!((result, shadow.judge.undecided()), (Ok(()), Some(Zxid(2))));
    for (errors, is_idle_between) in [(&[7, 8][..], false), (&[0, 7], false), (&[7], true)] {
        let (result, shadow) = after_a_change_of_the_root(errors, is_idle_between);
        assert!(result.is_err() && shadow.counts.digests_differing == 1, "{errors:?}");
    }
}
