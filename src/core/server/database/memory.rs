//! Keeps the memory budget up to date, and finds the limit of the tree that applies.

use super::Database;
use crate::server::common::{Action, Level, RareWarning};
use crate::server::memory::{Budget, MemoryLimit, Used, VoterLimits};
use crate::tree::{ExcerptId, Gap};
use zkctl_proto::ids::Sid;
use zkctl_proto::time::Millis;

/// The memory of a session, in the table and in the leader's tracker.
const SESSION_BYTES: u64 = 192;
/// How often a tree near its limit is reported, in milliseconds.
const WARNING_MS: u64 = 10 * 60 * 1000;

pub(super) struct Memory {
    budget: Budget,
    voters: VoterLimits,
    /// This server's id, while it leads.
    leader: Option<Sid>,
    /// On a leader: the lowest limit of another voter, if it is below this server's own.
    lower: Option<(u64, Sid)>,
    /// At 80 % of the limit, and at the limit.
    warnings: [RareWarning; 2],
    refused: u64,
}

impl Memory {
    pub(super) fn new() -> Memory {
        let warnings = [RareWarning::new(WARNING_MS), RareWarning::new(WARNING_MS)];
        let (budget, voters) = (Budget::default(), VoterLimits::default());
        Memory { budget, voters, leader: None, lower: None, warnings, refused: 0 }
    }

    fn find_lower_limit(&mut self) {
        let counts = |(limit, sid): &(u64, Sid)| {
            let is_overridden = self.budget.has_tree_setting() && self.voters.is_remembered(*sid);
            let is_lower = self.budget.tree_max().is_none_or(|own| limit >> 10 < own >> 10);
            self.leader.is_some_and(|me| me != *sid) && is_lower && !is_overridden
        };
        self.lower = self.voters.limits().filter(counts).min();
    }
}

impl Database {
    pub(crate) fn budget(&self) -> &Budget {
        &self.memory.budget
    }

    pub(crate) fn limit_memory(&mut self, limit: MemoryLimit) {
        self.memory.budget.used.tree = self.tree.memory_bytes();
        self.memory.budget.set_limit(limit);
        self.memory.find_lower_limit();
        if self.tree.excerpt_bytes() > self.budget().excerpts_max() {
            self.limit_excerpts();
        }
    }

    pub(crate) fn limit_output(&mut self, bytes: usize) {
        self.memory.budget.set_output(bytes);
    }

    /// Tells the budget what is used. `watches` and `learners` are bytes.
    pub(crate) fn count_memory(&mut self, watches: u64, local_sessions: usize, learners: usize) {
        self.memory.budget.used = Used {
            tree: self.tree.memory_bytes(),
            unused_in_tree: self.tree.unused_bytes(),
            watches_and_sessions: watches + self.session_bytes(local_sessions),
            disk: self.storage.backlog() as u64,
            learners: learners as u64,
            snapshot: self.snapshot_cursor.map_or(0, |cursor| self.tree.saved_bytes(cursor) as u64),
        };
    }

    /// This server's limit; on a leader the lowest among the voters.
    pub(crate) fn tree_limit(&self) -> Option<u64> {
        self.memory.lower.map(|(limit, _)| limit).or_else(|| self.budget().tree_max())
    }

    pub(crate) fn refused_growth(&self) -> u64 {
        self.memory.refused
    }

    pub(crate) fn voter_limits(&self) -> &VoterLimits {
        &self.memory.voters
    }

    pub(crate) fn change_voter_limits<R>(&mut self, change: impl FnOnce(&mut VoterLimits) -> R) -> R {
        let result = change(&mut self.memory.voters);
        self.memory.find_lower_limit();
        result
    }

    /// `leader` is this server's id if it leads from now on.
    pub(crate) fn on_leader_changed(&mut self, leader: Option<Sid>) {
        self.memory.leader = leader;
        self.change_voter_limits(VoterLimits::on_leader_changed);
    }

    /// Whether more waits for the disk than fits beside a full tree.
    pub(crate) fn has_too_much_backlog(&self) -> bool {
        self.storage.backlog() > self.budget().txns_max()
    }

    pub(crate) fn lacks_room_for_two_trees(&self) -> bool {
        !self.budget().has_room_for_old_tree(self.tree.memory_bytes()) && self.tree.last_zxid().0 > 0
    }

    fn session_bytes(&self, local_sessions: usize) -> u64 {
        (self.sessions.len() + local_sessions) as u64 * SESSION_BYTES
    }

    pub(crate) fn has_room_for_session(&self, local_sessions: usize) -> bool {
        !self.budget().is_exhausted_by(self.session_bytes(local_sessions))
    }

    /// Must be called before excerpts can grow, and when their room may shrink.
    pub(super) fn limit_excerpts(&mut self) {
        let bytes_max = self.budget().excerpts_max();
        self.tree.change().limit_excerpts(bytes_max);
    }

    pub(crate) fn open_excerpt(&mut self, id: ExcerptId, bytes: Vec<u8>, gaps: Vec<Gap>) {
        self.limit_excerpts();
        self.tree.change().open_excerpt(id, bytes, gaps);
    }

    /// See `Tree::read_excerpt`.
    pub(crate) fn read_excerpt(&mut self, id: ExcerptId, enough: usize, out: &mut Vec<u8>) -> Option<bool> {
        self.tree.change().read_excerpt(id, enough, out)
    }

    pub(crate) fn close_excerpt(&mut self, id: ExcerptId) {
        self.tree.change().close_excerpt(id);
    }

    /// The tree's size, its limit and the reason for that limit, for the log.
    pub(crate) fn describe_tree_limit(&self) -> String {
        let (of, reason) = match self.memory.lower {
            Some((_, sid)) if self.memory.voters.is_remembered(sid) => (
                format!(" of server {sid}"),
                "that server has not joined this leader; start that server, remove it from the ensemble, \
                 or set zkctl.treeLimitMb on the leader",
            ),
            Some((_, sid)) => (format!(" of server {sid}"), "zkctl.treeLimitMb"),
            None if self.budget().is_out_of_memory() && !self.budget().has_tree_setting() => {
                (String::new(), "this process is nearly out of memory")
            }
            None => (String::new(), "zkctl.treeLimitMb"),
        };
        let (tree, limit) = (self.tree.memory_bytes() >> 20, self.tree_limit().unwrap_or(0) >> 20);
        format!("the tree takes {tree} MB of memory, and the limit{of} is {limit} MB ({reason})")
    }

    /// Warns from time to time of a tree near its limit. `has_refused` counts a write that would have exceeded it.
    pub(crate) fn warn_of_memory(&mut self, now: Millis, has_refused: bool, out: &mut Vec<Action>) {
        self.memory.refused += u64::from(has_refused);
        let Some(limit) = self.tree_limit() else { return };
        let bytes = self.tree.memory_bytes();
        if !has_refused && bytes < limit / 5 * 4
            || self.memory.warnings[usize::from(has_refused)].admit(now).is_none()
        {
            return;
        }
        let effect = if has_refused || bytes >= limit {
            "Writes that grow the tree fail"
        } else {
            "Once the limit is reached, writes that grow the tree will fail"
        };
        let text = format!(
            "{}. {effect} with BADARGUMENTS. `zkctl data du` shows the largest subtrees: delete znodes, or give the servers \
             more memory",
            self.describe_tree_limit()
        );
        out.push(Action::Log(Level::Warn, text));
    }
}
