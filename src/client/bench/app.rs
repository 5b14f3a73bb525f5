//! The requests of a load in the shape of an application: workers that register, fill and empty a queue, watch each other's
//! queues and some settings, and leave.
//!
//! A session depends on nothing that an earlier one has left, so a lost connection causes no later errors.

use super::connection::{Connection, Kind};
use super::requests::{Templates, close, creates_dir, key_path, value};
use crate::connection::put_request;
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::put_multi_end;
use zkctl_proto::wire::request::{CreateRequest, MultiOp, PathIntRequest, WatchedRequest};

/// Rounds in the life of a session. Each has a multi, a child list and three requests for settings.
const ROUNDS: u64 = 50;
const ROUND_STEPS: u64 = 5;
/// A session's requests before its first round: it registers, and lists the members.
const FIRST_STEPS: u64 = 2;
/// The step at which a session closes.
const LAST_STEP: u64 = FIRST_STEPS + ROUNDS * ROUND_STEPS;
/// Tasks that one multi creates, and that a later one deletes.
const TASKS: u64 = 3;
/// Rounds between the two.
const TASK_ROUNDS: u64 = 10;
const TASK_BYTES: usize = 64;
const EPHEMERAL_SEQUENTIAL: i32 = 3;

pub(super) struct App {
    members: String,
    /// The parent of each connection's tasks.
    queues: Vec<String>,
    /// The number of requests that each connection's present session has sent.
    steps: Vec<u64>,
    data: Vec<u8>,
}

impl App {
    pub(super) fn new(root: &str, connections: usize) -> App {
        App {
            members: format!("{root}/members"),
            queues: (0..connections).map(|n| creates_dir(root, n)).collect(),
            steps: vec![0; connections],
            data: value(TASK_BYTES),
        }
    }

    /// The znodes that must exist before the first request.
    pub(super) fn parents(&self) -> impl Iterator<Item = String> {
        self.queues.iter().chain([&self.members]).cloned()
    }

    /// Whether the session of connection `n` has sent its last request.
    pub(super) fn is_leaving(&self, n: usize, connection: &Connection) -> bool {
        !connection.is_new() && self.steps[n] > LAST_STEP
    }

    /// Appends the next request of connection `n`. `key` is the setting that it concerns, if any.
    pub(super) fn issue(
        &mut self,
        n: usize,
        connection: &mut Connection,
        at: u64,
        templates: &Templates,
        key: u64,
    ) {
        if connection.is_new() {
            self.steps[n] = 0;
            connection.created += ROUNDS * TASKS;
        }
        let step = self.steps[n];
        self.steps[n] += 1;
        let in_rounds = step.saturating_sub(FIRST_STEPS);
        let round = in_rounds / ROUND_STEPS;
        let (kind, template) = match (step, in_rounds % ROUND_STEPS) {
            (0, _) => return self.register(connection, at),
            (1, _) => return list(connection, at, &self.members),
            (LAST_STEP, _) => {
                let xid = connection.begin(Kind::Write, at);
                return close(&mut connection.out, xid);
            }
            (_, 0) => return self.exchange_tasks(&self.queues[n], round, connection, at),
            (_, 1) => return list(connection, at, &self.queues[(n + 1) % self.queues.len()]),
            (_, 2) => (Kind::Read, &templates.watch),
            (_, 3) if round.is_multiple_of(5) => (Kind::Write, &templates.set),
            _ => (Kind::Read, &templates.get),
        };
        let xid = connection.begin(kind, at);
        template.put(&mut connection.out, xid, key);
    }

    fn create<'a>(&'a self, path: &'a str, flags: i32) -> CreateRequest<'a> {
        CreateRequest { path, data: Some(&self.data), acl: AclList::OPEN, flags, ttl_ms: None }
    }

    fn register(&self, connection: &mut Connection, at: u64) {
        let (xid, path) = (connection.begin(Kind::Write, at), format!("{}/worker-", self.members));
        let request = self.create(&path, EPHEMERAL_SEQUENTIAL);
        put_request(&mut connection.out, xid, OpCode::Create, |out| request.encode(out));
    }

    /// Creates this round's tasks and deletes an earlier round's. The last rounds only delete, and leave the queue empty.
    fn exchange_tasks(&self, queue: &str, round: u64, connection: &mut Connection, at: u64) {
        let (xid, first) = (connection.begin(Kind::Write, at), connection.created);
        let tasks = |round: u64| (0..TASKS).map(move |task| key_path(queue, first + round * TASKS + task));
        put_request(&mut connection.out, xid, OpCode::Multi, |out| {
            for path in tasks(round).filter(|_| round + TASK_ROUNDS < ROUNDS) {
                MultiOp::Create(OpCode::Create, self.create(&path, 0)).encode(out);
            }
            for path in round.checked_sub(TASK_ROUNDS).into_iter().flat_map(tasks) {
                MultiOp::Delete(PathIntRequest { path: &path, value: -1 }).encode(out);
            }
            put_multi_end(out);
        });
    }
}

/// Asks for a znode's children, and watches them.
fn list(connection: &mut Connection, at: u64, path: &str) {
    let xid = connection.begin(Kind::Read, at);
    put_request(&mut connection.out, xid, OpCode::GetChildren, |out| {
        WatchedRequest { path, watch: true }.encode(out)
    });
}
