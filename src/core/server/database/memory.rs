//! Keeps the memory budget up to date, and finds the limit of the tree that applies.

use super::Database;
use crate::server::common::{Action, Level, RareWarning};
use crate::server::memory::{Budget, Fit, MemoryLimit, Used, VoterLimits, has_outgrown};
use crate::tree::{ExcerptId, Gap};
use crate::zab::Majority;
use zkctl_proto::ids::Sid;
use zkctl_proto::time::Millis;
use zkctl_proto::vitals::Undersized;

/// The memory of a session, in the table and in the leader's tracker.
const SESSION_BYTES: u64 = 192;
/// How often a tree near its limit is reported, in milliseconds.
const WARNING_MS: u64 = 10 * 60 * 1000;
const ADVICE: &str =
    "Give this server as much memory as the others, and raise zkctl.treeLimitMb if it is set";

pub(super) struct Memory {
    budget: Budget,
    voters: VoterLimits,
    fit: Fit,
    /// The bytes of the tree that this server has loaded at its start, and of the one that is arriving in a SNAP.
    start_tree: u64,
    pub(super) incoming_tree: u64,
    /// With larger trees the process is out of memory, by the last measurement.
    trees_max: Option<u64>,
    /// This server's id and the beginning of its leadership, while it leads.
    leader: Option<(Sid, Millis)>,
    /// On a leader: the voters that are not undersized form a quorum, so the limits of the others do not bind.
    skips_undersized: bool,
    /// On a leader: the lowest limit of another voter, if it is below this server's own.
    lower: Option<(u64, Sid)>,
    /// At 80 % of the limit, and at the limit.
    warnings: [RareWarning; 2],
    refused: u64,
}

impl Memory {
    pub(super) fn new(start_tree: u64, output_max: Option<usize>) -> Memory {
        Memory {
            budget: Budget::new(output_max),
            voters: VoterLimits::default(),
            fit: Fit::Unknown,
            start_tree,
            incoming_tree: 0,
            trees_max: None,
            leader: None,
            skips_undersized: false,
            lower: None,
            warnings: [RareWarning::new(WARNING_MS), RareWarning::new(WARNING_MS)],
            refused: 0,
        }
    }

    /// This server's limit, unless it leads and that limit does not bind.
    fn own_limit(&self) -> Option<u64> {
        self.budget.tree_max().filter(|_| !(self.skips_undersized && self.fit == Fit::Undersized))
    }

    fn find_lower_limit(&mut self) {
        let counts = |(limit, sid): &(u64, Sid)| {
            let is_overridden = self.budget.has_tree_setting() && self.voters.is_remembered(*sid);
            let is_skipped = self.skips_undersized && self.voters.is_undersized(*sid);
            let is_lower = self.own_limit().is_none_or(|own| limit >> 10 < own >> 10);
            self.leader.is_some_and(|(me, _)| me != *sid) && is_lower && !is_overridden && !is_skipped
        };
        self.lower = self.voters.limits().filter(counts).min();
    }
}

impl Database {
    pub(crate) fn budget(&self) -> &Budget {
        &self.memory.budget
    }

    pub(crate) fn limit_memory(&mut self, limit: MemoryLimit) {
        let (tree, before) = (self.tree.memory_bytes(), self.budget().tree_max());
        self.memory.budget.used.tree = tree;
        self.memory.budget.set_limit(limit);
        self.memory.trees_max =
            self.budget().spare_bytes().map(|spare| tree + self.memory.incoming_tree + spare);
        // The container has got more memory.
        if self.is_undersized() && self.budget().tree_max() > before {
            self.memory.fit = Fit::Unknown.judged(tree, self.budget().tree_max(), false);
        }
        self.memory.find_lower_limit();
        if self.tree.excerpt_bytes() > self.budget().excerpts_max() {
            self.limit_excerpts();
        }
    }

    /// Tells the budget what is used. `watches`, `learners` and `arriving` are bytes.
    pub(crate) fn count_memory(
        &mut self,
        watches: u64,
        local_sessions: usize,
        learners: usize,
        arriving: usize,
    ) {
        self.memory.budget.used = Used {
            tree: self.tree.memory_bytes(),
            unused_in_tree: self.tree.unused_bytes(),
            watches_and_sessions: watches + self.session_bytes(local_sessions),
            disk: self.storage.backlog() as u64,
            learners: learners as u64,
            arriving: arriving as u64,
            snapshot: self.snapshot_cursor.map_or(0, |cursor| self.tree.saved_bytes(cursor) as u64),
        };
    }

    /// This server's limit; on a leader the lowest among the voters.
    pub(crate) fn tree_limit(&self) -> Option<u64> {
        self.memory.lower.map(|(limit, _)| limit).or_else(|| self.memory.own_limit())
    }

    pub(crate) fn fit(&self) -> Fit {
        self.memory.fit
    }

    pub(crate) fn is_undersized(&self) -> bool {
        self.memory.fit == Fit::Undersized
    }

    /// This server's tree and its own limit, if it is undersized.
    pub(crate) fn undersized(&self) -> Option<Undersized> {
        let limit_bytes = self.budget().tree_max().filter(|_| self.is_undersized())?;
        Some(Undersized { tree_bytes: self.tree.memory_bytes(), limit_bytes })
    }

    /// Compares the tree with this server's limit, and logs a change. `is_current`: the server is synchronized.
    pub(crate) fn judge_fit(&mut self, is_current: bool, out: &mut Vec<Action>) {
        let was_undersized = self.is_undersized();
        self.memory.fit =
            self.memory.fit.judged(self.tree.memory_bytes(), self.budget().tree_max(), is_current);
        if let Some(undersized) = self.undersized().filter(|_| !was_undersized) {
            // If this server leads, it has counted itself for the quorum of the voters with enough memory.
            self.memory.skips_undersized = false;
            self.memory.find_lower_limit();
            let text = format!(
                "this server has too little memory: {undersized}. If the other voters form a quorum, the tree can \
                 grow further, and this server exits before its memory runs out. {ADVICE}"
            );
            out.push(Action::Log(Level::Warn, text));
        }
    }

    /// Why this server must exit, if the tree has outgrown it and its memory is nearly used up.
    pub(crate) fn outgrown(&self) -> Option<String> {
        let Memory { start_tree, incoming_tree, trees_max, .. } = self.memory;
        let (own_tree, limit_bytes) = (self.tree.memory_bytes(), self.budget().tree_max()?);
        let tree_bytes = own_tree.max(incoming_tree);
        (has_outgrown(tree_bytes, start_tree, limit_bytes) && own_tree + incoming_tree > trees_max?).then(
            || {
                let undersized = Undersized { tree_bytes, limit_bytes };
                let rest = if incoming_tree > own_tree {
                    ", and the rest of the leader's tree has not arrived yet"
                } else {
                    ""
                };
                format!(
                    "this server exits because its memory is nearly used up: {undersized}{rest}. {ADVICE}"
                )
            },
        )
    }

    /// On a leader: decides whether the limits of undersized voters bind. The tree can outgrow them within seconds, so another
    /// voter counts for the quorum only if it is connected, and has not been silent towards this leader for `silence_ms`.
    pub(crate) fn review_undersized(
        &mut self,
        now: Millis,
        quorum: &Majority,
        is_connected: impl Fn(Sid) -> bool,
        silence_ms: u64,
    ) {
        let Some((_, since)) = self.memory.leader else { return };
        let present = self
            .memory
            .voters
            .well_sized()
            .filter(|(sid, heard)| is_connected(*sid) && now <= heard.unwrap_or(since) + silence_ms);
        self.memory.skips_undersized = quorum.is_quorum(present.map(|(sid, _)| sid));
        self.memory.find_lower_limit();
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
    pub(crate) fn on_leader_changed(&mut self, now: Millis, leader: Option<Sid>) {
        self.memory.leader = leader.map(|me| (me, now));
        (self.memory.skips_undersized, self.memory.incoming_tree) = (false, 0);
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
            Some((_, sid)) if self.memory.voters.is_undersized(sid) => (
                format!(" of server {sid}"),
                "that server was started with too little memory, and the voters with enough memory form no \
                 quorum; start those voters, or give that server more memory",
            ),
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
        // An undersized learner has said so already, and its limit need not make writes fail.
        let is_relevant = !self.is_undersized() || self.memory.leader.is_some();
        let Some(limit) = self.tree_limit().filter(|_| is_relevant) else { return };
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
