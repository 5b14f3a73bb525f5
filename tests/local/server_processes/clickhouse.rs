//! Replicas that use ZooKeeper as ClickHouse's do, while the leader is killed again and again.
//!
//! A replica keeps sixteen requests under way, never takes a session up again after a lost connection, and proves with an
//! ephemeral znode that it is active. It accounts for everything that it is sent: each request is answered in order and in
//! time, each watch fires once and before the change is read, each acknowledged entry of the log is there once, and the
//! ephemeral znode of a dead session goes away.
//!
//! `REPLICA_KILLS` is the number of leaders that are killed.

use harness::client::{Client, ephemeral_body, get_body};
use harness::ensemble::Ensemble;
use harness::framed::Framed;
use harness::ledger;
use harness::trees::{assert_equal, data_of};
use harness::wait::{SetWhenDropped, setting, until};
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, Instant};
use zkctl::jute::Reader;
use zkctl::wire::acl::AclList;
use zkctl::wire::connect::ConnectRequest;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::frame;
use zkctl::wire::opcode::{OpCode, xid};
use zkctl::wire::reply::{ReplyHeader, Stat, WatcherEvent, put_multi_end};
use zkctl::wire::request::{CreateRequest, MultiOp, RequestHeader, SetDataRequest, WatchedRequest};

const REPLICAS: u64 = 3;
/// Requests that a replica has under way.
const PIPELINE: usize = 16;
const SESSION: Duration = Duration::from_secs(1);
/// Lets sessions be as short as that.
const SHORT_TICKS: &str = "tickTime=500\n";
/// How long the ephemeral znode of a dead session may stay, elections included.
const ORPHANED_MAX: Duration = Duration::from_secs(20);
/// How long a living connection may take for an answer, also while servers elect a leader.
const ANSWER_MAX: Duration = Duration::from_secs(20);
/// Entries that each replica writes between two kills.
const BETWEEN: u64 = 50;

/// The most kills on one ensemble. Its tree grows with each one, and its servers take longer to start.
const KILLS_MAX: u64 = 50;

/// What a replica waits for.
#[derive(Clone, Copy, Debug)]
enum Asked {
    /// Its ephemeral znode.
    Active,
    /// An entry of the log, and its own counter, in one multi.
    Entry(u64),
    /// The counter of a replica, with a watch.
    Counter(u64),
    /// The children of `/active`, with a watch.
    Members,
    Ping,
}

/// The watches of one connection: each path's znode as it was when it was last read.
#[derive(Debug, Default)]
struct Watches {
    /// Zxid of the state that was read. The watch is gone when its event has come.
    armed: HashMap<String, i64>,
    events: u64,
}

impl Watches {
    fn fired(&mut self, path: &str) {
        self.events += 1;
        assert!(self.armed.remove(path).is_some(), "an event for {path}, which has no watch");
    }

    /// The event of a change comes before the changed state is read.
    fn read(&mut self, path: &str, changed: i64) {
        let before = self.armed.insert(path.to_owned(), changed);
        let missed = before.is_some_and(|before| before < changed);
        assert!(!missed, "{path}: read as of {changed:#x}, the watch of {before:x?} has not fired");
    }
}

/// A replica and what it has been promised.
#[derive(Debug)]
struct Replica<'a> {
    id: u64,
    servers: &'a [SocketAddr],
    dials: usize,
    /// The leader's index. Replica 0 stays with it, since the clients of followers keep their sessions when it is killed.
    leader: &'a AtomicUsize,
    /// Entries that were acknowledged.
    acknowledged: Vec<u64>,
    next_entry: u64,
    sessions: u64,
    events: u64,
    progress: &'a AtomicU64,
    over: &'a AtomicBool,
}

/// One session, which lasts as long as its connection.
struct Session {
    stream: Framed,
    asked: VecDeque<(i32, Asked)>,
    watches: Watches,
    next_xid: i32,
    last_zxid: i64,
    active: bool,
}

fn counter(id: u64) -> String {
    format!("/counters/{id}")
}

fn active(id: u64) -> String {
    format!("/active/{id}")
}

fn encode(id: u64, asked: Asked, out: &mut Vec<u8>) -> i32 {
    match asked {
        Asked::Active => {
            out.extend(ephemeral_body(&active(id)));
            OpCode::Create.wire()
        }
        Asked::Entry(n) => {
            let (entry, count) = (format!("{id}:{n}"), n.to_string());
            let (path, data, acl) = ("/log/entry-", Some(entry.as_bytes()), AclList::OPEN);
            let create = CreateRequest { path, data, acl, flags: 2, ttl_ms: None };
            MultiOp::Create(OpCode::Create, create).encode(out);
            let set = SetDataRequest { path: &counter(id), data: Some(count.as_bytes()), version: -1 };
            MultiOp::SetData(set).encode(out);
            put_multi_end(out);
            OpCode::Multi.wire()
        }
        Asked::Counter(of) => {
            WatchedRequest { path: &counter(of), watch: true }.encode(out);
            OpCode::GetData.wire()
        }
        Asked::Members => {
            WatchedRequest { path: "/active", watch: true }.encode(out);
            OpCode::GetChildren2.wire()
        }
        Asked::Ping => OpCode::Ping.wire(),
    }
}

impl Session {
    fn open(address: SocketAddr) -> io::Result<Session> {
        let mut stream = Framed::dial(address, Duration::from_secs(1), ANSWER_MAX)?;
        let timeout_ms = SESSION.as_millis() as i32;
        let password = &[0; 16];
        let hello = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: 0,
            timeout_ms,
            session: 0,
            password,
            read_only: Some(false),
        };
        let (granted, _, _) = stream.shake(&hello)?;
        assert!(granted > 0, "a new session is refused");
        let (asked, watches) = (VecDeque::new(), Watches::default());
        Ok(Session { stream, asked, watches, next_xid: 1, last_zxid: 0, active: false })
    }

    fn ask(&mut self, id: u64, asked: Asked) -> io::Result<()> {
        let mut out = Vec::new();
        let open = frame::begin(&mut out);
        let xid = if matches!(asked, Asked::Ping) { xid::PING } else { self.next_xid };
        let mut body = Vec::new();
        let op = encode(id, asked, &mut body);
        RequestHeader { xid, op }.encode(&mut out);
        out.extend_from_slice(&body);
        open.end(&mut out);
        self.next_xid += i32::from(xid > 0);
        self.asked.push_back((xid, asked));
        self.stream.send(&out)
    }

    /// Reads frames up to the next answer, and returns what it answers.
    fn answer(&mut self) -> io::Result<(Asked, ErrorCode, Vec<u8>)> {
        loop {
            let payload = self.stream.frame().inspect_err(|e| {
                let hangs = matches!(e.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut);
                assert!(!hangs, "no answer in {ANSWER_MAX:?} to {:?}", self.asked.front());
            })?;
            let mut reader = Reader::new(&payload);
            let header = ReplyHeader::read(&mut reader).map_err(io::Error::other)?;
            if header.xid == xid::NOTIFICATION {
                let event = WatcherEvent::read(&mut reader).map_err(io::Error::other)?;
                self.watches.fired(event.path);
                continue;
            }
            let (xid, asked) = self.asked.pop_front().expect("an answer that nothing was asked for");
            assert_eq!(header.xid, xid, "answers come in the order of the requests");
            assert!(header.zxid >= self.last_zxid, "{:#x} after {:#x}", header.zxid, self.last_zxid);
            self.last_zxid = header.zxid;
            return Ok((asked, header.err, reader.rest().to_vec()));
        }
    }
}

impl Replica<'_> {
    /// What to ask for next, in a fixed mix.
    fn next(&mut self, turn: u64, active: bool) -> Asked {
        match turn % 8 {
            _ if !active => Asked::Active,
            0 | 2 | 5 => {
                self.next_entry += 1;
                Asked::Entry(self.next_entry)
            }
            1 | 6 => Asked::Counter((self.id + turn) % REPLICAS),
            3 => Asked::Members,
            4 => Asked::Ping,
            _ => Asked::Counter(self.id),
        }
    }

    fn take(&mut self, session: &mut Session, asked: Asked, err: ErrorCode, body: &[u8]) {
        match asked {
            Asked::Active => {
                // The znode of the last session may live on for that session's timeout.
                let mine = err.is_ok() || (session.active && err == ErrorCode::NODEEXISTS);
                assert!(mine || err == ErrorCode::NODEEXISTS, "{}: {err}", active(self.id));
                session.active |= mine;
                if !mine {
                    thread::sleep(Duration::from_millis(20));
                }
            }
            Asked::Entry(n) => {
                assert!(err.is_ok(), "entry {n}: {err}");
                self.acknowledged.push(n);
                self.progress.fetch_add(1, Ordering::SeqCst);
            }
            Asked::Counter(of) => {
                assert!(err.is_ok(), "{}: {err}", counter(of));
                let mut reader = Reader::new(body);
                reader.buffer().unwrap();
                session.watches.read(&counter(of), Stat::read(&mut reader).unwrap().mzxid);
            }
            Asked::Members => {
                assert!(err.is_ok(), "/active: {err}");
                let mut reader = Reader::new(body);
                reader.strings().unwrap();
                session.watches.read("/active", Stat::read(&mut reader).unwrap().pzxid);
            }
            Asked::Ping => {}
        }
    }

    fn live(&mut self, mut session: Session) -> io::Result<()> {
        let began = Instant::now();
        let mut turn = 0;
        while !self.over.load(Ordering::SeqCst) || !session.asked.is_empty() {
            let width = if session.active { PIPELINE } else { 1 };
            while session.asked.len() < width && !self.over.load(Ordering::SeqCst) {
                turn += 1;
                let asked = self.next(turn, session.active);
                session.ask(self.id, asked)?;
            }
            let (asked, err, body) = session.answer()?;
            self.take(&mut session, asked, err, &body);
            assert!(
                session.active || began.elapsed() < ORPHANED_MAX,
                "{} of a dead session is still there",
                active(self.id)
            );
            self.events += std::mem::take(&mut session.watches.events);
        }
        Ok(())
    }

    fn run(mut self) -> Self {
        while !self.over.load(Ordering::SeqCst) {
            self.dials += 1;
            let next = (self.id as usize + self.dials) % self.servers.len();
            let address = self.servers[if self.id == 0 { self.leader.load(Ordering::SeqCst) } else { next }];
            match Session::open(address) {
                Ok(session) => {
                    self.sessions += 1;
                    let _ = self.live(session);
                }
                Err(_) => thread::sleep(Duration::from_millis(5)),
            }
        }
        self
    }
}

fn kill_leaders(
    ensemble: &mut Ensemble,
    kills: u64,
    leads: &AtomicUsize,
    progress: &[AtomicU64],
    over: &AtomicBool,
) {
    let wait_for = |more: u64| {
        let from: Vec<_> = progress.iter().map(|p| p.load(Ordering::SeqCst)).collect();
        until("every replica writes", || {
            let written = progress.iter().zip(&from).all(|(p, from)| p.load(Ordering::SeqCst) >= from + more);
            (written || over.load(Ordering::SeqCst)).then_some(())
        });
    };
    for _ in 0..kills {
        wait_for(BETWEEN);
        let leader = ensemble.leader();
        ensemble.servers[leader].kill();
        leads.store(ensemble.leader(), Ordering::SeqCst);
        wait_for(BETWEEN);
        ensemble.servers[leader].start();
        ensemble.wait_serving();
    }
}

/// Each acknowledged entry is in the log once, and no other entry is there twice.
fn check(replicas: &[Replica<'_>], tree: &harness::trees::Dump) -> u64 {
    let mut found = BTreeMap::new();
    for path in tree.keys().filter(|path| path.starts_with("/log/")) {
        *found.entry(data_of(tree, path).unwrap().to_vec()).or_insert(0) += 1;
    }
    assert!(found.values().all(|times| *times == 1), "an entry was written twice");
    for replica in replicas {
        for n in &replica.acknowledged {
            let entry = format!("{}:{n}", replica.id);
            assert!(found.contains_key(entry.as_bytes()), "{entry} was acknowledged");
        }
    }
    replicas.iter().map(|r| r.acknowledged.len() as u64).sum()
}

#[test]
fn replicas_account_for_everything_while_leaders_die() {
    let mut left = setting("REPLICA_KILLS", 3);
    while left > 0 {
        let kills = left.min(KILLS_MAX);
        on_one_ensemble(kills);
        left -= kills;
    }
}

fn on_one_ensemble(kills: u64) {
    let mut ensemble = Ensemble::three("replicas", SHORT_TICKS);
    let addresses = ensemble.addresses();
    let mut maker = Client::connect(&addresses, 0);
    ["/log", "/active", "/counters"].iter().for_each(|path| maker.create(path, b""));
    (0..REPLICAS).for_each(|id| maker.create(&counter(id), b""));
    maker.close();
    let (progress, over) = ([const { AtomicU64::new(0) }; REPLICAS as usize], AtomicBool::new(false));
    let leader = AtomicUsize::new(ensemble.leader());
    let replicas: Vec<_> = thread::scope(|scope| {
        let begin = |id: u64| Replica {
            id,
            servers: &addresses,
            dials: 0,
            leader: &leader,
            acknowledged: Vec::new(),
            next_entry: 0,
            sessions: 0,
            events: 0,
            progress: &progress[id as usize],
            over: &over,
        };
        let running: Vec<_> = (0..REPLICAS)
            .map(|id| {
                let (replica, over) = (begin(id), &over);
                scope.spawn(move || {
                    let _ends_all = SetWhenDropped(over);
                    replica.run()
                })
            })
            .collect();
        // A failed thread ends the others.
        let _ends_all = SetWhenDropped(&over);
        kill_leaders(&mut ensemble, kills, &leader, &progress, &over);
        over.store(true, Ordering::SeqCst);
        running.into_iter().map(|replica| replica.join().unwrap()).collect()
    });
    // Their ephemerals would vanish while one tree is read after the other.
    let mut client = Client::connect(&addresses, 0);
    until("the last sessions are over", || {
        let reply = client.call(OpCode::GetChildren, get_body("/active")).ok()?;
        Reader::new(&reply.body).strings().unwrap().iter().next().is_none().then_some(())
    });
    let tree = assert_equal(&ensemble);
    let entries = check(&replicas, &tree);
    let (sessions, events): (u64, u64) =
        replicas.iter().fold((0, 0), |(s, e), r| (s + r.sessions, e + r.events));
    assert!(sessions > kills && events > kills, "void: {sessions} sessions, {events} events");
    ledger::record("replicas", "", [("kills", kills), ("fault: kill -9", kills), ("writes", entries)]);
    eprintln!(
        "{kills} leaders killed, {entries} entries, {sessions} sessions, {events} events: all accounted for"
    );
}
