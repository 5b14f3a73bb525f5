//! A server's memory budget, and what the caller asks about it.

use super::memory::{Fit, MemoryLimit};
use super::{Action, Server};
use zkctl_proto::ids::{ConnId, LinkId};
use zkctl_proto::mutant;

/// Apache ZooKeeper's exit code for an unexpected error.
const EXIT_MEMORY: u8 = 1;

impl Server {
    /// Limits what clients can make this server keep in memory.
    pub(super) fn limit_memory(&mut self, limit: MemoryLimit) {
        self.db.limit_memory(limit);
        let (budget, (txns, bytes)) = (self.db.budget(), self.settings.zab.window);
        self.replica
            .drive(|zab, _| zab.limit_diffs(budget.txns_max(), (txns, bytes.min(budget.window_max()))));
        self.count_memory();
    }

    /// The room for the output of clients in bytes, for the caller's `OutputLedger`.
    pub fn output_room(&self) -> usize {
        let budget = self.db.budget();
        budget.output_max() - self.db.tree().excerpt_bytes().min(budget.excerpts_max())
    }

    /// How many bytes the caller should read from a client before it asks `Server::intake` again. `None` stands for any client.
    pub fn read_max(&self, conn: Option<ConnId>) -> usize {
        self.connections.read_max(self.db.budget(), conn)
    }

    /// The memory of the server's tree in bytes, as its limit counts it.
    pub fn tree_bytes(&self) -> u64 {
        self.db.tree().memory_bytes()
    }

    /// Whether a link to another server may stay open with this many unsent bytes.
    pub fn keeps_peer_output(&self, bytes: usize) -> bool {
        bytes <= self.db.budget().link_max(bytes)
    }

    /// Whether the runtime should read from a link to another server now. The others can send faster than this one's disk writes.
    pub fn takes_peer_bytes(&self, link: LinkId) -> bool {
        mutant!(!self.db.has_too_much_backlog(), PeersReadAheadOfDisk => true)
            || !self.peers.is_quorum_link(link)
    }

    /// Finds out whether this member is undersized, and exits if the tree is about to use up its memory.
    pub(super) fn review_fit(&mut self, out: &mut Vec<Action>) {
        if self.db.fit() == Fit::Fits || self.settings.zab.standalone {
            return;
        }
        self.db.judge_fit(self.replica.has_leader(), out);
        self.replica.drive(|zab, _| zab.set_undersized(self.db.is_undersized()));
        if let Some(reason) = self.db.outgrown().filter(|_| self.db.fit() != Fit::Fits) {
            self.exit(EXIT_MEMORY, reason, out);
        }
    }

    /// Brings the budget up to date with what the parts use.
    pub(super) fn count_memory(&mut self) {
        let learners = self.unsent.peers + self.peers.transfer_bytes(self.db.tree());
        self.db.count_memory(
            self.connections.watches().memory_bytes(),
            self.sessions.local().len(),
            learners,
            self.connections.arriving_bytes(),
        );
        self.connections.set_room(self.db.budget(), self.unsent.clients + self.db.tree().excerpt_bytes());
    }
}
