//! Divides a server's memory among its users.
//!
//! The tree, watches and sessions share the capacity. What they leave of it, and a reserve, is for passing needs, in this
//! order: the disk's backlog, learners that lag, the old values that a snapshot needs, arriving requests, and answers. Each
//! may take half of what those before it leave. So all of them fit together, and none is left without.

use zkctl_proto::limits;

/// The reserve is as large as this part of the capacity. `zkctl_proto::memory` leaves that much outside of it.
const RESERVE_PART: u64 = 4;
/// Every user can have this part of the capacity, whatever the others take.
const LEAST_PART: u64 = 16;
/// Unanswered requests can take this part of the capacity, and at most these bytes. A leader holds several copies of each.
const REQUESTS_PART: u64 = 128;
const REQUEST_BYTES_MAX: u64 = 64 << 20;
/// Requests are read without asking for room if each connection could send one within this part of the capacity, plus this part
/// of what is free of it.
const INPUT_PART: u64 = 32;
const INPUT_FREE_PART: u64 = 4;
const INPUT_SHARE_MIN: usize = 4 << 10;
/// Longer requests that are still arriving can take this part of the free capacity. That is half of it, like the other passing
/// needs, if their growing buffers have twice their length.
const ARRIVING_PART: u64 = 4;
/// Their reserve holds at least three requests of the usual maximum length.
const ARRIVING_RESERVE_MIN: usize = 3 * (limits::JUTE_MAX_BUFFER + (128 << 10));
/// The process is out of memory when less than this part of the capacity, plus these bytes, is left below the kernel's limit.
const HEADROOM_PART: u64 = 16;
const HEADROOM_BYTES: u64 = 4 << 20;
/// Passing needs give way while less than this multiple of that margin is left, so that they do so before writes are refused.
const TIGHT_MARGINS: u64 = 2;
/// A client can always have this many bytes of unsent answers, unless the room for all of them is tiny.
const SHARE_MIN: usize = 16 << 10;

/// A server's memory, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MemoryLimit {
    /// What the tree, watches and sessions can fill together; `None` if no limit is known.
    pub capacity: Option<u64>,
    /// `zkctl.treeLimitMb`; 0 for no limit.
    pub tree_setting: Option<u64>,
    /// How much more the process can take before the kernel kills it, as measured.
    pub headroom: Option<u64>,
}

/// What each user takes at present, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Used {
    pub(crate) tree: u64,
    /// The tree's limit does not count this.
    pub(crate) unused_in_tree: u64,
    pub(crate) watches_and_sessions: u64,
    pub(crate) disk: u64,
    pub(crate) learners: u64,
    pub(crate) snapshot: u64,
    pub(crate) arriving: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Budget {
    limit: MemoryLimit,
    /// `zkctl.clientOutputMb`.
    output_setting: Option<usize>,
    /// The tree's size when the process ran out of memory, for as long as that lasts.
    frozen_tree: Option<u64>,
    pub(crate) used: Used,
}

fn size(bytes: Option<u64>) -> usize {
    bytes.and_then(|bytes| usize::try_from(bytes).ok()).unwrap_or(usize::MAX)
}

fn margin(capacity: u64) -> u64 {
    capacity / HEADROOM_PART + HEADROOM_BYTES
}

/// How many bytes of answers one client may have unsent, if all clients have `unsent` of their `room`. Beyond it, its
/// requests wait, and a long answer is sent in pieces. The shares add up to half of the room. The other half is for watch
/// events, which cannot wait.
pub fn client_share(room: usize, unsent: usize) -> usize {
    ((room / 2).saturating_sub(unsent) / 8).max((room / 64).clamp(1, SHARE_MIN))
}

impl Budget {
    pub(crate) fn new(output_setting: Option<usize>) -> Budget {
        Budget { output_setting, ..Budget::default() }
    }

    /// What the budget does not count, such as connections and the gaps that deletes leave, can still use up the memory. Then
    /// passing needs get the least. If that is not enough, the tree stops growing.
    pub(crate) fn set_limit(&mut self, limit: MemoryLimit) {
        self.limit = limit;
        let is_out = self.has_less_headroom_than(1);
        self.frozen_tree = self.frozen_tree.or(Some(self.used.tree)).filter(|_| is_out);
    }

    fn has_less_headroom_than(&self, margins: u64) -> bool {
        let MemoryLimit { headroom, capacity, .. } = self.limit;
        headroom.zip(capacity).is_some_and(|(left, all)| left < margins * margin(all))
    }

    /// How many bytes the process could take, when it was measured, before it would be out of memory.
    pub(crate) fn spare_bytes(&self) -> Option<u64> {
        Some(self.limit.headroom?.saturating_sub(margin(self.limit.capacity?)))
    }

    pub(crate) fn is_limited(&self) -> bool {
        self.limit.capacity.is_some()
    }

    pub(crate) fn has_tree_setting(&self) -> bool {
        self.limit.tree_setting.is_some()
    }

    pub(crate) fn is_out_of_memory(&self) -> bool {
        self.frozen_tree.is_some()
    }

    pub(crate) fn tree_max(&self) -> Option<u64> {
        match self.limit.tree_setting {
            Some(bytes) => (bytes > 0).then_some(bytes),
            None => self.limit.capacity.into_iter().chain(self.frozen_tree).min(),
        }
    }

    /// An operator who sets a higher limit for the tree, or none, vouches for the memory.
    fn capacity(&self) -> Option<u64> {
        match self.limit.tree_setting {
            Some(0) => None,
            setting => Some(self.limit.capacity?.max(setting.unwrap_or(0))),
        }
    }

    fn free(&self, capacity: u64) -> u64 {
        let used =
            if self.is_out_of_memory() { capacity } else { self.used.tree + self.used.watches_and_sessions };
        capacity.saturating_sub(used)
    }

    /// The room for a passing need, if those before it take `earlier` bytes.
    fn room(&self, capacity: u64, earlier: u64) -> u64 {
        if self.has_less_headroom_than(TIGHT_MARGINS) {
            return capacity / LEAST_PART;
        }
        ((self.free(capacity) + capacity / RESERVE_PART).saturating_sub(self.used.unused_in_tree + earlier)
            / 2)
        .max(capacity / LEAST_PART)
    }

    /// Whether watches, or sessions, that take this many bytes leave no room for more.
    pub(crate) fn is_exhausted_by(&self, bytes: u64) -> bool {
        self.capacity().is_some_and(|all| bytes > all / LEAST_PART && bytes + self.used.tree > all)
    }

    /// Whether a tree of this size may stay while another one is loaded.
    pub(crate) fn has_room_for_old_tree(&self, bytes: u64) -> bool {
        self.capacity().is_none_or(|all| bytes <= all / LEAST_PART)
    }

    /// Above this many bytes of unanswered requests, connections that have some are not read.
    pub(crate) fn requests_max(&self) -> usize {
        size(self.capacity().map(|all| (all / REQUESTS_PART).min(REQUEST_BYTES_MAX)))
    }

    /// How many bytes are read at once from each of this many connections. A longer request waits for room.
    pub(crate) fn input_share(&self, connections: usize) -> usize {
        let room = size(self.capacity().map(|all| all / INPUT_PART + self.free(all) / INPUT_FREE_PART));
        (room / connections.max(1)).max(INPUT_SHARE_MIN)
    }

    /// Above this many bytes of unanswered requests, the longer ones are not read.
    pub(crate) fn long_requests_max(&self) -> usize {
        self.requests_max().saturating_mul(4)
    }

    /// The room for longer requests that are still arriving.
    pub(crate) fn arriving_max(&self) -> usize {
        size(self.capacity().map(|all| self.free(all) / ARRIVING_PART)).max(self.long_requests_max())
    }

    /// The room beyond that for those which arrive quickly.
    pub(crate) fn arriving_reserve(&self) -> usize {
        self.long_requests_max().max(ARRIVING_RESERVE_MIN)
    }

    /// The most bytes of txns that wait for the disk, or arrive as a DIFF. They may be about to fill the tree, so only the
    /// reserve counts.
    pub(crate) fn txns_max(&self) -> usize {
        size(self.capacity().map(|all| all / RESERVE_PART / 2))
    }

    /// The most bytes of applied txns that are kept for DIFFs. Older ones are sent from the log.
    pub(crate) fn window_max(&self) -> usize {
        size(self.capacity().map(|all| all / LEAST_PART)).min(limits::COMMITTED_WINDOW_BYTES)
    }

    /// The most bytes that are kept for a learner which now takes `own`. Beyond them it has to join again.
    pub(crate) fn learner_max(&self, own: usize) -> usize {
        let earlier = self.used.disk + self.used.learners.saturating_sub(own as u64);
        self.capacity().map_or(limits::PEER_OUT_BYTES_MAX, |all| size(Some(self.room(all, earlier))))
    }

    /// Likewise for the unsent bytes of a link, which must hold a DIFF or the slices of a SNAP.
    pub(crate) fn link_max(&self, own: usize) -> usize {
        self.learner_max(own).max(self.window_max() + limits::SNAP_AHEAD_BYTES)
    }

    /// The most bytes of old values that are kept for this server's snapshot. Beyond them it is postponed.
    pub(crate) fn snapshot_max(&self) -> usize {
        size(self.capacity().map(|all| self.room(all, self.used.disk + self.used.learners)))
    }

    /// The room for the unsent answers and watch events of all clients.
    pub(crate) fn output_max(&self) -> usize {
        let earlier = self.used.disk + self.used.learners + self.used.snapshot + self.used.arriving;
        let room = size(self.limit.capacity.map(|all| self.room(all, earlier)));
        self.output_setting.unwrap_or(room.min(limits::CLIENT_OUTPUT_BYTES))
    }

    /// The part of that room which streamed answers may keep in the tree. The rest is for their pieces.
    pub(crate) fn excerpts_max(&self) -> usize {
        self.output_max() / 4 * 3
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CAPACITY: u64 = 160 << 20;
    const LIMIT: MemoryLimit = MemoryLimit { capacity: Some(CAPACITY), tree_setting: None, headroom: None };

    fn budget(limit: MemoryLimit, tree_mb: u64) -> Budget {
        let mut budget =
            Budget { used: Used { tree: tree_mb << 20, ..Used::default() }, ..Budget::default() };
        budget.set_limit(limit);
        budget
    }

    /// Seed 120283201 of the mixes: a snapshot and watchers took their room, although the gaps of deletes had used it up.
    #[test]
    fn passing_needs_give_way_before_the_tree_stops_growing() {
        for (headroom_mb, room_mb, tree_mb) in [(28, 40, 160), (27, 10, 160), (14, 10, 160), (13, 10, 120)] {
            let budget = budget(MemoryLimit { headroom: Some(headroom_mb << 20), ..LIMIT }, 120);
            let rooms = [budget.learner_max(0), budget.snapshot_max(), budget.output_max()];
            assert_eq!(
                (rooms, budget.tree_max()),
                ([room_mb << 20; 3], Some(tree_mb << 20)),
                "{headroom_mb}"
            );
        }
    }

    #[test]
    fn answers_get_what_the_others_leave() {
        assert_eq!([0, 80, 160, 300].map(|tree| budget(LIMIT, tree).output_max() >> 20), [100, 60, 20, 20]);
        let mut budget = budget(LIMIT, 0);
        budget.used.learners = budget.learner_max(0) as u64;
        budget.used.snapshot = budget.snapshot_max() as u64;
        assert_eq!(budget.output_max() >> 20, 25);
        assert_eq!([100 << 20, 0].map(|own| budget.learner_max(own) >> 20), [100, 50]);
        budget.output_setting = Some(7);
        assert_eq!(budget.output_max(), 7);
    }

    #[test]
    fn only_a_server_without_a_budget_has_a_fixed_limit_for_learners() {
        let large = MemoryLimit { capacity: Some(8 << 30), ..LIMIT };
        assert_eq!(budget(large, 1024).learner_max(0) >> 20, 4608);
        assert_eq!(budget(MemoryLimit::default(), 1024).learner_max(0), limits::PEER_OUT_BYTES_MAX);
    }

    #[test]
    fn the_shares_of_hundreds_of_clients_fit() {
        let room = 20 << 20;
        assert!((0..500).fold(0, |unsent, _| unsent + client_share(room, unsent)) < room);
    }

    #[test]
    fn the_tree_stops_growing_only_while_the_process_is_out_of_memory() {
        let tight = MemoryLimit { headroom: Some(1 << 20), ..LIMIT };
        assert_eq!(budget(MemoryLimit { tree_setting: Some(0), ..tight }, 50).tree_max(), None);
        let mut budget = budget(tight, 50);
        budget.used.tree = 10 << 20;
        budget.set_limit(tight);
        assert_eq!(budget.tree_max(), Some(50 << 20), "what was deleted can be created again");
        budget.set_limit(MemoryLimit { headroom: Some(20 << 20), ..LIMIT });
        assert_eq!(budget.tree_max(), Some(CAPACITY));
    }
}
