//! Decides when a write may be submitted while reads of its connection wait before it.
//!
//! No read may see a later write of its session. Once a write is submitted, the reads before it must therefore be answered before
//! its txn is applied, even if the client has too much to read or the turn has cost enough. These reads form the connection's
//! window. A write is held while the answers that the window is expected to produce exceed the client's share of the memory. The
//! window slides: each answer makes room for the writes behind it.
//!
//! The estimate goes by the present tree, and adds the session's own writes that are not applied yet. It is too low if an enlarged znode
//! is read many times, or if another session enlarges it. The answers beyond the client's share then stay in the tree until the client
//! reads them (`streaming`). An answer that cannot stay there counts with its maximum size.

use super::Connections;
use super::client::{Arrival, Client, PendingRequest, RequestState};
use super::keeper::is_keeper_read;
use crate::keeper;
use crate::tree::{Tree, Znode};
use std::collections::VecDeque;
use zkctl_proto::ids::ConnId;
use zkctl_proto::limits;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::request::{MultiOp, MultiOps, path_of};

/// Among this many requests of a connection, the answers to reads of one znode are not estimated, unless a write is held already or the
/// tree has large values. Most sessions have fewer requests in flight, and are spared a second look at each znode.
const UNESTIMATED_REQUESTS: usize = 64;
/// The bytes of an answer beside its data: a header and a stat, rounded up.
const ANSWER_BYTES: usize = 128;
/// What a child in a list is expected to cost, in bytes.
const CHILD_BYTES: usize = 64;

#[derive(Debug, Default)]
pub(super) struct ReadWindow {
    /// How many of the first requests in `Client::pending` are in the window. None of them is a held write.
    len: usize,
    /// The sum of their `PendingRequest::expected_bytes`.
    bytes: usize,
    /// How many writes are held behind the window.
    held_writes: usize,
}

impl ReadWindow {
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn has_held_writes(&self) -> bool {
        self.held_writes > 0
    }

    pub(super) fn on_write_held(&mut self) {
        self.held_writes += 1;
    }

    /// The first request has left `Client::pending`. Returns the bytes that the window has lost.
    pub(super) fn on_answered(&mut self, request: &PendingRequest) -> usize {
        if self.len == 0 {
            return 0;
        }
        self.len -= 1;
        self.bytes -= request.expected_bytes;
        request.expected_bytes
    }
}

fn bytes_of_znode(tree: &Tree, op: OpCode, path: &str) -> usize {
    let content: fn(Znode<'_>) -> usize = match op {
        OpCode::GetData => |node| node.data().map_or(0, <[u8]>::len),
        OpCode::GetChildren | OpCode::GetChildren2 => |node| node.child_count() * CHILD_BYTES,
        _ => return ANSWER_BYTES,
    };
    ANSWER_BYTES + tree.find(path).map_or(0, content)
}

/// The size of a read's answer, going by the present tree.
fn estimate(tree: &Tree, op: OpCode, body: &[u8]) -> usize {
    if op != OpCode::MultiRead {
        return body.len() + bytes_of_znode(tree, op, path_of(op, body).unwrap_or_default());
    }
    let mut bytes = ANSWER_BYTES;
    for part in MultiOps::new(body).map_while(Result::ok) {
        let (MultiOp::GetData(get) | MultiOp::GetChildren(get)) = &part else { break };
        bytes += bytes_of_znode(tree, part.op(), get.path);
        if bytes > limits::CLIENT_OUT_BYTES_MAX {
            break;
        }
    }
    bytes
}

/// The bytes of the submitted writes between the read at `at` and the read before it. The tree may have grown by as much when the
/// read is answered.
fn bytes_written_before(pending: &VecDeque<PendingRequest>, at: usize) -> usize {
    pending
        .range(..at)
        .rev()
        .take_while(|it| !matches!(it.state, RequestState::WaitingRead(_)))
        .map(|it| it.bytes)
        .sum()
}

impl Client {
    /// Extends the window up to the first held write, or over all requests. False if the reads up to there exceed `room`.
    fn extend_window(&mut self, tree: &Tree, room: usize) -> bool {
        let has_read_flags = self.has_read_flags();
        let window = &mut self.window;
        while window.bytes <= room {
            let Some(request) = self.pending.get(window.len) else { return true };
            let written = || bytes_written_before(&self.pending, window.len);
            let is_estimated = window.has_held_writes()
                || window.len >= UNESTIMATED_REQUESTS
                || request.op == OpCode::MultiRead
                || tree.has_large_values();
            let expected_bytes = match (&request.state, request.op) {
                (RequestState::HeldWrite(_), _) => return true,
                // The cost of this read is not known until it is answered.
                (_, OpCode::GetEphemerals) => return false,
                (_, OpCode::GetAcl) => limits::ACL_BYTES_MAX,
                (_, OpCode::WhoAmI) => limits::IDENTITIES_BYTES_MAX,
                (RequestState::WaitingRead(body), op)
                    if is_keeper_read(op, request.extension, has_read_flags) =>
                {
                    keeper::expected_bytes(tree, request.extension, body, limits::CLIENT_OUT_BYTES_MAX)
                        + written()
                }
                (RequestState::WaitingRead(body), op) if is_estimated => estimate(tree, op, body) + written(),
                (RequestState::WaitingRead(_), _) => 1 + written(),
                (RequestState::Submitted | RequestState::Answered(..), _) => 0,
            };
            self.pending[window.len].expected_bytes = expected_bytes;
            window.len += 1;
            window.bytes += expected_bytes;
        }
        false
    }
}

impl Connections {
    /// Whether the reads before a connection's next write fit into its window. That write is the first held one, or else a new one.
    pub(super) fn has_room_before_write(&mut self, tree: &Tree, conn: ConnId) -> bool {
        let Some(client) = self.clients.get_mut(&conn) else { return false };
        let of_others = self.window_bytes - client.window.bytes;
        let share = if client.paused { 0 } else { self.budget.window_max(of_others) };
        let fits = client.extend_window(tree, share.saturating_sub(client.out.len()));
        self.window_bytes = of_others + client.window.bytes;
        fits
    }

    /// Takes a connection's first held write if it may be submitted now, and marks it as submitted. Returns it with its body.
    pub(super) fn release_next_write(&mut self, tree: &Tree, conn: ConnId) -> Option<(Arrival, Vec<u8>)> {
        // A reply that is due waits for the next turn or for the socket. A write behind it would end that wait.
        self.clients.get(&conn).filter(|client| client.window.has_held_writes() && !client.is_reply_due())?;
        let fits = self.has_room_before_write(tree, conn);
        let client = self.clients.get_mut(&conn)?;
        if !fits {
            // The window slides only as fast as the client reads.
            if !client.out.is_empty() {
                self.pause(conn);
            }
            return None;
        }
        let request = &mut client.pending[client.window.len];
        let RequestState::HeldWrite(body) = std::mem::replace(&mut request.state, RequestState::Submitted)
        else {
            unreachable!("the window ends at the first held write");
        };
        client.window.held_writes -= 1;
        Some((request.arrival(), body))
    }

    /// Takes back the writes that a connection has sent to the last leader.
    pub(super) fn hold_submitted_writes(&mut self, conn: ConnId) {
        let Some(client) = self.clients.get_mut(&conn) else { return };
        let mut held_writes = client.window.held_writes;
        for request in client.pending.iter_mut().filter(|it| it.op.is_write() && it.is_submitted()) {
            request.state = RequestState::HeldWrite(request.body.to_vec());
            held_writes += 1;
        }
        self.window_bytes -= client.window.bytes;
        client.window = ReadWindow { held_writes, ..ReadWindow::default() };
    }
}
