//! Sends the same seeded requests to ClickHouse Keeper and to zkctl, and compares the answers and the watch events.
//!
//! `KEEPER_SEED` and `KEEPER_REQUESTS` choose the run. What is not compared is a row in docs/operating/clickhouse.md.

use super::SETTING;
use super::chdb::Chdb;
use super::requests::Requests;
use crate::rigs::lan::Lan;
use harness::ensemble::Ensemble;
use harness::framed::Framed;
use harness::history::acl::{CREATE, READ};
use harness::history::keeper::KeeperOp;
use harness::history::{Op, Outcome, codec};
use harness::wait::{DEADLINE, setting};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use zkctl_proto::jute::Reader;
use zkctl_proto::prng::Prng;
use zkctl_proto::wire::connect::ConnectRequest;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::xid;
use zkctl_proto::wire::reply::{ReplyHeader, Stat, WatcherEvent};

/// A session with one of the two servers.
struct Side {
    stream: Framed,
    session: i64,
    next_xid: i32,
    /// The number of the drawn request that has got each zxid.
    requests_by_zxid: BTreeMap<i64, i64>,
    /// The kinds and paths of the watch events that are not compared yet.
    events: BTreeSet<(i32, String)>,
}

impl Side {
    fn open(address: SocketAddr) -> Side {
        let mut stream = Framed::dial(address, DEADLINE, DEADLINE).unwrap();
        let hello = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: 0,
            timeout_ms: 40_000,
            session: 0,
            password: &[0; 16],
            read_only: Some(true),
        };
        let (_, session, _) = stream.shake(&hello).unwrap();
        let mut side =
            Side { stream, session, next_xid: 1, requests_by_zxid: BTreeMap::new(), events: BTreeSet::new() };
        assert_eq!(side.ask(&Op::Keeper(KeeperOp::ReadFlags)).1.error(), 0);
        side
    }

    /// The zxid of the reply, and what it says.
    fn ask(&mut self, op: &Op) -> (i64, Outcome) {
        self.next_xid += 1;
        self.stream.send(&codec::request(op, self.next_xid)).unwrap();
        loop {
            let frame = self.stream.frame().unwrap_or_else(|e| panic!("{op:?}: {e}"));
            let mut reader = Reader::new(&frame);
            let header = ReplyHeader::read(&mut reader).unwrap();
            if header.xid == xid::NOTIFICATION {
                let event = WatcherEvent::read(&mut reader).unwrap();
                self.events.insert((event.kind, event.path.to_owned()));
                continue;
            }
            assert_eq!(header.xid, self.next_xid);
            let outcome =
                codec::outcome(op, header.err.0, &mut reader).unwrap_or_else(|e| panic!("{op:?}: {e}"));
            // ClickHouse insists on the exact length. The results of a multi are followed by an end marker.
            let has_results = matches!(outcome, Outcome::Many(_));
            assert_eq!(
                reader.rest(),
                if has_results { &b"\xff\xff\xff\xff\x01\xff\xff\xff\xff"[..] } else { b"" }
            );
            return (header.zxid, outcome);
        }
    }

    fn stat_of(&mut self, path: &str) -> Result<Stat, ErrorCode> {
        match self.ask(&Op::Exists { path: path.into(), watch: false }).1 {
            Outcome::Stat(stat) => Ok(stat),
            other => Err(ErrorCode(other.error())),
        }
    }

    /// Draws and sends the request with this number. Returns it with its comparable outcome.
    fn step(&mut self, prng: &mut Prng, number: i64, closed: &BTreeSet<String>) -> (Op, Outcome) {
        let op = Requests { prng, stat_of: &mut |path| self.stat_of(path).ok(), closed }.draw();
        let (zxid, mut outcome) = self.ask(&op);
        self.requests_by_zxid.entry(zxid).or_insert(number);
        self.make_comparable(&mut outcome);
        (op, outcome)
    }

    fn make_comparable(&self, outcome: &mut Outcome) {
        let convert = |stat: &mut Stat| {
            let [czxid, mzxid] = [stat.czxid, stat.mzxid].map(|zxid| self.requests_by_zxid[&zxid]);
            let ephemeral_owner = if stat.ephemeral_owner == self.session { 1 } else { stat.ephemeral_owner };
            *stat =
                Stat { czxid, mzxid, ephemeral_owner, cversion: 0, pzxid: 0, ctime: 0, mtime: 0, ..*stat };
        };
        match outcome {
            Outcome::Stat(stat) | Outcome::Data { stat, .. } | Outcome::Children { stat: Some(stat), .. } => {
                convert(stat)
            }
            Outcome::List { children, stat } => {
                children.values_mut().filter_map(|child| child.stat.as_mut()).chain([stat]).for_each(convert);
            }
            Outcome::Many(parts) => parts.iter_mut().for_each(|part| self.make_comparable(part)),
            _ => {}
        }
    }
}

/// Keeps the paths for which the client lacks a permission, after a request has succeeded.
fn note_denied(op: &Op, permission: i32, paths: &mut BTreeSet<String>) {
    match op {
        Op::SetAcl { path, acl, .. } if !acl.allows(permission, &[]) => _ = paths.insert(path.clone()),
        Op::SetAcl { path, .. } | Op::Delete { path, .. } => _ = paths.remove(path),
        Op::Multi(parts) => parts.iter().for_each(|part| note_denied(part, permission, paths)),
        _ => {}
    }
}

#[test]
#[ignore = "needs ClickHouse: make platform-applications"]
fn zkctl_answers_as_keeper_does() {
    let _network = Lan::begin(0);
    let (seed, count) = (setting("KEEPER_SEED", 1), setting("KEEPER_REQUESTS", 100_000));
    let (_keeper, address) = Chdb::keeper();
    let ensemble = Ensemble::three("beside-keeper", SETTING);
    let (mut keeper, mut zkctl) =
        (Side::open(address), Side::open(ensemble.servers[ensemble.follower()].address()));
    let (mut prng, mut errors, mut events) = (Prng::new(seed), BTreeMap::<i32, u64>::new(), 0);
    let (mut unreadable, mut closed) = (BTreeSet::new(), BTreeSet::new());
    for number in 0..count as i64 {
        let (_, expected) = keeper.step(&mut prng.clone(), number, &closed);
        let (op, outcome) = zkctl.step(&mut prng, number, &closed);
        assert_eq!(outcome, expected, "seed {seed}, request {number}: {op:?}");
        *errors.entry(outcome.error()).or_default() += 1;
        if keeper.events != zkctl.events {
            // Keeper may send an event after the reply to the write.
            let _ = keeper.stat_of("/t");
        }
        // Only Keeper sends events for these.
        keeper.events.retain(|(_, path)| !unreadable.contains(path));
        assert_eq!(zkctl.events, keeper.events, "seed {seed}, events of request {number}: {op:?}");
        events += zkctl.events.len() as u64;
        keeper.events.clear();
        zkctl.events.clear();
        if outcome.error() == 0 {
            note_denied(&op, READ, &mut unreadable);
            note_denied(&op, CREATE, &mut closed);
        }
    }
    eprintln!("seed {seed}: {count} requests and {events} events agree; by error code: {errors:?}");
    assert!(errors.len() >= 8 && errors[&0] > count / 4 && events > count / 100, "the run is void");
}
