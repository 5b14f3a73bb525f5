//! The limit of the tree's size, and of what else clients can make a server keep.

use super::Database;
use crate::server::common::{Action, Level, RareWarning};
use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::ids::Sid;
use zkctl_proto::time::Millis;

/// The memory of a session, in the table and in the leader's tracker.
const SESSION_BYTES: u64 = 192;
/// Watches, and likewise sessions, can take this part of the capacity even beside a full tree.
const SPARE_PART: u64 = 16;
/// Unanswered requests can take this part of the capacity, and at most these bytes. A leader holds several copies of each.
const REQUESTS_PART: u64 = 128;
const REQUEST_BYTES_MAX: u64 = 64 << 20;
/// Copies of znodes or txns for one snapshot or learner can take this part of the capacity even beside a full tree.
const COPIES_PART: u64 = 8;
/// How often a tree near its limit is reported, in milliseconds.
const WARNING_MS: u64 = 10 * 60 * 1000;

/// How much of a server's memory its clients can fill, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryLimit {
    /// With the tree.
    pub tree: u64,
    /// With the tree, watches and sessions together.
    pub capacity: u64,
}

pub(super) struct Memory {
    own: Option<MemoryLimit>,
    /// The limits of the tree that followers have reported.
    followers: BTreeMap<Sid, u64>,
    /// The lowest among this server and the voters.
    lowest: Option<u64>,
    /// At 80 % of the limit, and at the limit.
    warnings: [RareWarning; 2],
    refused: u64,
}

impl Memory {
    pub(super) fn new() -> Memory {
        let warnings = [RareWarning::new(WARNING_MS), RareWarning::new(WARNING_MS)];
        Memory { own: None, followers: BTreeMap::new(), lowest: None, warnings, refused: 0 }
    }
}

impl Database {
    pub(crate) fn limit_memory(&mut self, limit: MemoryLimit) {
        self.memory.own = Some(limit);
        self.memory.lowest = self.memory.followers.values().copied().chain([limit.tree]).min();
    }

    pub(crate) fn own_tree_limit(&self) -> Option<u64> {
        Some(self.memory.own?.tree)
    }

    /// The lowest limit among this server and the voters that have followed it.
    pub(crate) fn tree_limit(&self) -> Option<u64> {
        self.memory.lowest
    }

    pub(crate) fn refused_growth(&self) -> u64 {
        self.memory.refused
    }

    /// A follower has reported its limit, or that it has none.
    pub(crate) fn on_follower_limit(&mut self, sid: Sid, limit: Option<u64>, voters: &BTreeSet<Sid>) {
        let Memory { own, followers, lowest, .. } = &mut self.memory;
        followers.retain(|known, _| *known != sid && voters.contains(known));
        followers.extend(limit.filter(|_| voters.contains(&sid)).map(|limit| (sid, limit)));
        *lowest = followers.values().copied().chain(own.map(|own| own.tree)).min();
    }

    /// Forgets the followers' limits, which may change while another server leads.
    pub(crate) fn forget_follower_limits(&mut self) {
        self.memory.followers.clear();
        self.memory.lowest = self.own_tree_limit();
    }

    /// Whether watches, or sessions, that take so many bytes leave no room for more.
    pub(crate) fn is_exhausted_by(&self, bytes: u64) -> bool {
        self.memory.own.is_some_and(|MemoryLimit { capacity, .. }| {
            bytes > capacity / SPARE_PART && bytes + self.tree.memory_bytes() > capacity
        })
    }

    /// Above so many bytes of unanswered requests, connections that have some are not read.
    pub(crate) fn request_bytes_max(&self) -> usize {
        self.memory
            .own
            .map_or(usize::MAX, |own| (own.capacity / REQUESTS_PART).min(REQUEST_BYTES_MAX) as usize)
    }

    /// The most bytes that are kept for one snapshot or learner that falls behind the writes. Then it is given up.
    pub(crate) fn copy_bytes_max(&self) -> usize {
        let Some(own) = self.memory.own else { return usize::MAX };
        let half_of_the_rest = own.tree.saturating_sub(self.tree.memory_bytes()) / 2;
        usize::try_from(half_of_the_rest.max(own.capacity / COPIES_PART)).unwrap_or(usize::MAX)
    }

    /// Whether more waits for the disk than fits beside a full tree.
    pub(crate) fn has_too_much_backlog(&self) -> bool {
        self.memory.own.is_some_and(|own| self.storage.backlog() as u64 > own.capacity / COPIES_PART)
    }

    pub(crate) fn lacks_room_for_two_trees(&self) -> bool {
        let is_large = |limit: MemoryLimit| self.tree.memory_bytes() > limit.capacity / SPARE_PART;
        self.memory.own.is_some_and(is_large) && self.tree.last_zxid().0 > 0
    }

    pub(crate) fn has_room_for_session(&self, local_sessions: usize) -> bool {
        !self.is_exhausted_by((self.sessions.len() + local_sessions) as u64 * SESSION_BYTES)
    }

    /// Warns from time to time of a tree near its limit. `has_refused` counts a write that would have exceeded it.
    pub(crate) fn warn_of_memory(&mut self, now: Millis, has_refused: bool, out: &mut Vec<Action>) {
        self.memory.refused += u64::from(has_refused);
        let Some(limit) = self.memory.lowest else { return };
        let bytes = self.tree.memory_bytes();
        if !has_refused && bytes < limit / 5 * 4
            || self.memory.warnings[usize::from(has_refused)].admit(now).is_none()
        {
            return;
        }
        let is_own = Some(limit) == self.own_tree_limit();
        let smallest = self.memory.followers.iter().find(|(_, theirs)| **theirs == limit && !is_own);
        let of = smallest.map(|(sid, _)| format!(" of server {sid}")).unwrap_or_default();
        let effect = if has_refused || bytes >= limit {
            "Writes that grow it fail"
        } else {
            "At the limit, writes that grow it will fail"
        };
        let text = format!(
            "the tree takes {} MB of memory, and the limit{of} is {} MB (zkctl.treeLimitMb). {effect} with BADARGUMENTS. \
             `zkctl data du` shows the largest subtrees: delete znodes, or give the servers more memory",
            bytes >> 20,
            limit >> 20
        );
        out.push(Action::Log(Level::Warn, text));
    }
}
