//! Limits what clients may cost in one turn, so that other clients and peers do not wait long. The remaining requests wait
//! for the next turn.
//!
//! Work is counted and not timed, so that the same events always lead to the same actions.

use super::Connections;
use crate::pipeline::Reading;
use crate::server::common::COMPARISON_WORK;
use crate::server::memory::{Budget, client_share};
use crate::server::writes::{Ctx, WritePath};
use std::collections::VecDeque;
use zkctl_proto::ids::ConnId;
use zkctl_proto::limits;

/// The cost of a request, besides its own bytes and those of the answer, in bytes of answers.
const REQUEST: usize = 1 << 10;
/// Likewise, the cost of a znode that is visited for an answer and is not in it.
const ZNODE: usize = 64;
/// Closing a session with up to this many ephemerals is an ordinary request. Each further one costs as much as a request.
const FEW_EPHEMERALS: usize = 64;
/// The watches of closed connections are removed from this many paths in one turn.
const UNWATCHED_PATHS: usize = 20_000;

#[derive(Debug, Default)]
pub(super) struct TurnBudget {
    /// The bytes of answers in this turn, and what costs as much.
    done: usize,
    /// When `done` reaches this, no further request is handled.
    most: usize,
    /// Clients with requests that are left over, in the order of their turns.
    postponed: VecDeque<ConnId>,
    /// A long read has used up the last turn. The next one is for the requests that arrived meanwhile.
    rests: bool,
    /// The bytes of answers to reads and of watch events that this turn has made, and how many it may make.
    output: usize,
    output_max: usize,
    /// The output of earlier turns that is still in memory.
    unsent: usize,
    /// See `Budget::input_share`.
    pub(super) input_share: usize,
    /// From how many paths this turn has removed the watches of closed connections, and the connections that have more.
    unwatched: usize,
    still_watching: Vec<ConnId>,
}

impl TurnBudget {
    pub(super) fn new(most: usize) -> TurnBudget {
        TurnBudget { most, ..TurnBudget::default() }
    }

    /// Output that is withheld still counts in the next turn.
    pub(super) fn end_turn(&mut self, withholds_output: bool) {
        (self.done, self.unwatched) = (0, 0);
        if !withholds_output {
            self.output = 0;
        }
    }

    /// A longer answer is sent in pieces.
    pub(super) fn client_share(&self) -> usize {
        client_share(self.output_max, self.unsent + self.output)
    }

    /// The requests of a client with more output wait until its socket has taken it.
    pub(super) fn buffered_max(&self) -> usize {
        self.client_share().min(limits::CLIENT_OUT_BYTES_MAX)
    }

    /// The most bytes of answers that a client's `ReadWindow` may expect, if the windows of the other clients expect `of_others`.
    pub(super) fn window_max(&self, of_others: usize) -> usize {
        client_share(self.output_max, self.unsent + self.output + of_others).min(limits::CLIENT_OUT_BYTES_MAX)
    }

    pub(super) fn add_output(&mut self, bytes: usize) {
        self.output += bytes;
    }

    /// Whether the turn has made too much output, and a client with `bytes` of it has more than its share among `clients`.
    /// Watch events cannot wait for the next turn. Such a client is cut off instead.
    pub(super) fn is_above_share(&self, bytes: usize, clients: usize) -> bool {
        self.output > self.output_max && bytes > self.output_max / clients
    }

    /// Adds the work for a client's identities, of this many bytes: requests search, encode and forward them.
    pub(super) fn add_identities(&mut self, bytes: usize) {
        self.done += bytes.saturating_sub(REQUEST);
    }

    pub(super) fn add_close(&mut self, ephemerals: usize) {
        self.done += ephemerals.saturating_sub(FEW_EPHEMERALS) * REQUEST;
    }

    pub(super) fn add_acl_cost(&mut self, comparisons: usize) {
        self.done += comparisons * COMPARISON_WORK;
    }

    pub(super) fn add_request(&mut self, bytes: usize) {
        self.done += REQUEST + bytes;
    }

    /// Adds an answer of this many bytes, and what else `reads` has done for it.
    pub(super) fn add_answer<W>(&mut self, bytes: usize, reads: &Reading<'_, W>) {
        self.done += bytes + reads.discarded + reads.visited * ZNODE;
        self.add_acl_cost(reads.acl_cost.get());
        self.add_output(bytes);
    }

    /// Whether the next request has to wait for the next turn.
    pub(super) fn is_spent(&self) -> bool {
        self.done >= self.most
    }
}

impl Connections {
    pub(crate) fn set_room(&mut self, budget: &Budget, unsent: usize) {
        self.budget.input_share = budget.input_share(self.clients.len());
        self.budget.output_max = budget.output_max();
        self.budget.unsent = unsent;
    }

    pub(crate) fn has_postponed(&self) -> bool {
        !self.budget.postponed.is_empty()
            || !self.budget.still_watching.is_empty()
            || self.streaming.has_drained()
    }

    /// Removes the watches of a closed connection, or leaves some of them for the next turns. They fire for no client.
    pub(super) fn remove_watches(&mut self, conn: ConnId) {
        let most = UNWATCHED_PATHS - self.budget.unwatched;
        let removed = self.watches.remove_some(conn, most);
        self.budget.unwatched += removed;
        if removed == most {
            self.budget.still_watching.push(conn);
        }
    }

    pub(super) fn postpone(&mut self, conn: ConnId) {
        if let Some(client) = self.clients.get_mut(&conn)
            && !std::mem::replace(&mut client.postponed, true)
        {
            self.budget.postponed.push_back(conn);
        }
    }

    /// Lets a read with a long answer wait among the postponed requests, which have their own budget. Other clients then
    /// wait for one such read, and not for all that came before their request.
    pub(super) fn postpone_long_read(&mut self, conn: ConnId) {
        if let Some(client) = self.clients.get_mut(&conn) {
            client.has_long_read = true;
        }
        self.postpone(conn);
    }

    /// Goes on with requests that were left over. They may cost as much as those that have come since.
    pub(crate) fn continue_postponed(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath) {
        for conn in std::mem::take(&mut self.budget.still_watching) {
            self.remove_watches(conn);
        }
        self.continue_streams(ctx, writes);
        if std::mem::take(&mut self.budget.rests) {
            return;
        }
        self.budget.done = 0;
        for _ in 0..self.budget.postponed.len() {
            if self.budget.is_spent() {
                return;
            }
            let Some(conn) = self.budget.postponed.pop_front() else { return };
            let Some(client) = self.clients.get_mut(&conn) else { continue };
            client.postponed = false;
            let is_long = std::mem::take(&mut client.has_long_read);
            self.write_due_replies(ctx, writes, conn);
            self.budget.rests = is_long && self.budget.is_spent();
            self.handle_buffered(ctx, writes, conn);
        }
    }
}
