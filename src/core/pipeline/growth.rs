//! Keeps proposals from growing the tree beyond its limit.

use std::collections::VecDeque;
use zkctl_proto::mutant;
use zkctl_proto::zxid::Zxid;

/// Locks and elections go on in a full tree: their small znodes can take this part of the limit beyond it.
pub(crate) const RESERVE_PART: u64 = 32;
/// The most bytes by which a request can grow the tree and count as small.
const SMALL_BYTES: i64 = 4 << 10;

/// By how many bytes a request changes the tree's memory.
#[derive(Clone, Copy, Default)]
pub(super) struct Growth {
    pub(super) bytes: i64,
    /// Some of it is not for ACLs, ephemerals or containers.
    pub(super) is_lasting: bool,
}

impl Growth {
    pub(super) fn add(&mut self, bytes: i64, is_lasting: bool) {
        self.bytes += bytes;
        self.is_lasting |= is_lasting && bytes > 0;
    }
}

#[derive(Default)]
pub(super) struct TreeLimit {
    /// The limit, and the end of the reserve.
    bounds: Option<(u64, u64)>,
    /// The proposals that will grow the tree, and by how much all of them will.
    proposed: VecDeque<(Zxid, u64)>,
    proposed_bytes: u64,
    pub(super) has_refused: bool,
}

impl TreeLimit {
    /// A tree that is larger than a new limit gets a reserve too, up to the next multiple. The next leader finds the same end.
    pub(super) fn set(&mut self, limit: Option<u64>, tree: impl FnOnce() -> u64) {
        if limit != self.bounds.map(|(known, _)| known) {
            let excess = |limit| tree().saturating_sub(limit).max(1);
            self.bounds = limit
                .map(|limit| (limit, limit + excess(limit).next_multiple_of((limit / RESERVE_PART).max(1))));
        }
    }

    /// Whether the proposal fits beside the tree and the earlier proposals. If so, it counts from now on.
    pub(super) fn admit(&mut self, zxid: Zxid, growth: Growth, tree: impl FnOnce() -> u64) -> bool {
        let Some((limit, with_reserve)) = self.bounds.filter(|_| growth.bytes > 0) else { return true };
        let bound = if growth.is_lasting || growth.bytes > SMALL_BYTES { limit } else { with_reserve };
        let bytes = growth.bytes.unsigned_abs();
        self.has_refused = tree() + mutant!(self.proposed_bytes, ProposedGrowthIgnored => 0) + bytes > bound;
        if !self.has_refused {
            self.proposed.push_back((zxid, bytes));
            self.proposed_bytes += bytes;
        }
        !self.has_refused
    }

    pub(super) fn committed(&mut self, zxid: Zxid) {
        while let Some((_, bytes)) = self.proposed.pop_front_if(|(of, _)| *of <= zxid) {
            self.proposed_bytes -= bytes;
        }
    }
}

#[test]
fn an_election_does_not_renew_the_reserve() {
    for (mut tree, end) in [(32_000, 33_000), (50_100, 51_000)] {
        for _leader in 0..3 {
            let mut limit = TreeLimit::default();
            limit.set(Some(32_000), || tree);
            while limit.admit(Zxid(1), Growth { bytes: 100, is_lasting: false }, || tree) {
                limit.committed(Zxid(1));
                tree += 100;
            }
            assert_eq!(tree, end);
        }
    }
}
