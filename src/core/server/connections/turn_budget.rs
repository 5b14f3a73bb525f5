//! Limits what clients may cost in one turn, so that other clients and peers do not wait long. The remaining requests wait
//! for the next turn.
//!
//! Work is counted and not timed, so that the same events always lead to the same actions.

use super::Connections;
use crate::pipeline::Reads;
use crate::server::writes::{Ctx, WritePath};
use std::collections::VecDeque;
use zkctl_proto::ids::ConnId;

/// The cost of a request, besides its own bytes and those of the answer, in bytes of answers.
const REQUEST: usize = 1 << 10;
/// Likewise, the cost of a znode that is visited for an answer and is not in it.
const ZNODE: usize = 64;
/// Likewise, the cost of one unit of `auth::check_cost`.
const ACL_COMPARISON: usize = 4;

#[derive(Debug)]
pub(super) struct TurnBudget {
    /// The bytes of answers in this turn, and what costs as much.
    done: usize,
    /// When `done` reaches this, no further request is handled.
    most: usize,
    /// Clients with requests that are left over, in the order of their turns.
    postponed: VecDeque<ConnId>,
}

impl TurnBudget {
    pub(super) fn new(most: usize) -> TurnBudget {
        TurnBudget { done: 0, most, postponed: VecDeque::new() }
    }

    pub(super) fn reset(&mut self) {
        self.done = 0;
    }

    pub(super) fn add_request(&mut self, bytes: usize) {
        self.done += REQUEST + bytes;
    }

    /// Adds an answer of so many bytes, and what else `reads` has done for it.
    pub(super) fn add_answer<W>(&mut self, bytes: usize, reads: &Reads<'_, W>) {
        self.done += bytes + reads.discarded + reads.visited * ZNODE + reads.acl_cost.get() * ACL_COMPARISON;
    }

    /// Whether the next request has to wait for the next turn.
    pub(super) fn is_spent(&self) -> bool {
        self.done >= self.most
    }
}

impl Connections {
    pub(crate) fn has_postponed(&self) -> bool {
        !self.budget.postponed.is_empty()
    }

    pub(super) fn postpone(&mut self, conn: ConnId) {
        if let Some(client) = self.clients.get_mut(&conn)
            && !std::mem::replace(&mut client.postponed, true)
        {
            self.budget.postponed.push_back(conn);
        }
    }

    /// Goes on with requests that were left over. They may cost as much as those that have come since.
    pub(crate) fn continue_postponed(&mut self, ctx: &mut Ctx<'_>, writes: &mut WritePath) {
        self.budget.reset();
        for _ in 0..self.budget.postponed.len() {
            if self.budget.is_spent() {
                return;
            }
            let Some(conn) = self.budget.postponed.pop_front() else { return };
            let Some(client) = self.clients.get_mut(&conn) else { continue };
            client.postponed = false;
            self.write_due_replies(ctx, writes, conn);
            self.handle_buffered(ctx, writes, conn);
        }
    }
}
