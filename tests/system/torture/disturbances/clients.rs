//! The clients of a trial: stock Java clients on every server, and what an onlooker sees of their locks.

use crate::torture::failover::{Dialogue, java_program};
use harness::client::{Client, get_body};
use harness::wait::within;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;

/// The timeout of all clients but the hasty ones.
pub(super) const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Work {
    /// It holds a lock, and only pings.
    Idle,
    /// It holds a lock, and writes 1 KB twenty times a second.
    Writing,
    /// It holds a lock, and writes twice a second without waiting for answers. So it never pings.
    Pipelining,
    /// It is idle with a timeout of 4 s, which makes two holders likelier.
    Hasty,
}

const WORKS: [(Work, &str); 4] = [
    (Work::Idle, "idle"),
    (Work::Writing, "writing"),
    (Work::Pipelining, "pipelining"),
    (Work::Hasty, "hasty"),
];

pub(super) fn wall_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
}

/// What one Java client has noticed.
#[derive(Debug)]
pub(super) struct Noticed {
    pub(super) server: usize,
    pub(super) work: Work,
    pub(super) lock: String,
    pub(super) failed_requests: u64,
    pub(super) longest_wait_ms: u64,
    /// When it was disconnected, connected again, disconnected again, and so on.
    changes_ms: Vec<u64>,
}

impl Noticed {
    pub(super) fn disconnects(&self) -> usize {
        self.changes_ms.len().div_ceil(2)
    }

    pub(super) fn was_connected_at(&self, wall_ms: u64) -> bool {
        self.changes_ms.iter().filter(|at| **at <= wall_ms).count() % 2 == 0
    }
}

/// `tests/processes/clients/DisturbedClients.java`, which says what it prints.
pub(super) struct JavaClients(Dialogue);

impl JavaClients {
    pub(super) fn start(servers: &[SocketAddr]) -> JavaClients {
        let mut program =
            Dialogue::start(java_program("DisturbedClients").args(servers.iter().map(SocketAddr::to_string)));
        assert_eq!(program.ask(), "ready");
        JavaClients(program)
    }

    pub(super) fn locks(servers: usize) -> Vec<String> {
        (0..servers).flat_map(|server| WORKS.map(|(_, name)| format!("/{name}-{server}"))).collect()
    }

    /// What each client has noticed since the start.
    pub(super) fn noticed(&mut self) -> Vec<Noticed> {
        let parse = |text: &str| {
            let words: Vec<&str> = text.split(' ').collect();
            let (name, server) = words[0][1..].split_once('-').unwrap();
            let numbers: Vec<u64> = words[1..].iter().map(|word| word.parse().unwrap()).collect();
            Noticed {
                server: server.parse().unwrap(),
                work: WORKS.iter().find(|(_, known)| *known == name).unwrap().0,
                lock: words[0].to_owned(),
                failed_requests: numbers[0],
                longest_wait_ms: numbers[1],
                changes_ms: numbers[2..].to_vec(),
            }
        };
        self.0.ask().split(';').map(parse).collect()
    }
}

/// When any server first showed each lock as free.
#[derive(Default)]
pub(super) struct FreedLocks(Mutex<BTreeMap<String, u64>>);

impl FreedLocks {
    /// Asks one server for the locks again and again, until `is_over`.
    pub(super) fn watch(&self, mut onlooker: Client, locks: &[String], is_over: &AtomicBool) {
        let requests: Vec<_> = locks.iter().map(|lock| (OpCode::Exists, get_body(lock))).collect();
        within(Duration::MAX, || {
            for (lock, reply) in locks.iter().zip(onlooker.pipeline(&requests).unwrap_or_default()) {
                if reply.err == ErrorCode::NONODE {
                    self.0.lock().unwrap().entry(lock.clone()).or_insert_with(wall_ms);
                }
            }
            is_over.load(Ordering::Relaxed).then_some(())
        });
    }

    pub(super) fn at(&self, lock: &str) -> Option<u64> {
        self.0.lock().unwrap().get(lock).copied()
    }
}
