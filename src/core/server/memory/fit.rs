//! Whether a server was started with enough memory for the ensemble's tree.
//!
//! A server whose limit was already below the tree is *undersized*. If its limit bound the others, one wrong restart would make
//! every create fail. So the tree may outgrow such a server, which then exits before the kernel kills it.

use crate::pipeline::RESERVE_PART;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Fit {
    /// The server has not been synchronized since its start, and its own tree fits.
    #[default]
    Unknown,
    Undersized,
    /// The server has held the ensemble's tree within its limit. That lasts until it exits.
    Fits,
}

/// Whether a tree is larger than a leader would have let it grow under this limit.
fn exceeds(tree: u64, limit: u64) -> bool {
    tree > limit + limit / RESERVE_PART
}

impl Fit {
    /// The number that follows a voter's limit in its PING. Earlier releases send none, so their limits always bind.
    pub(crate) fn wire(self) -> Option<i32> {
        match self {
            Fit::Unknown => Some(0),
            Fit::Undersized => Some(1),
            Fit::Fits => None,
        }
    }

    pub(crate) fn from_wire(number: Option<i32>) -> Fit {
        [Fit::Unknown, Fit::Undersized].into_iter().find(|fit| fit.wire() == number).unwrap_or(Fit::Fits)
    }

    /// The fit of a server with this `limit`, by a tree of this many bytes. `is_current`: that is the ensemble's present tree.
    #[must_use]
    pub(crate) fn judged(self, tree: u64, limit: Option<u64>, is_current: bool) -> Fit {
        match self {
            Fit::Unknown if limit.is_some_and(|limit| exceeds(tree, limit)) => Fit::Undersized,
            Fit::Unknown if is_current => Fit::Fits,
            // A limit that bound again as soon as the tree fell below it would fail the next creates without a warning.
            Fit::Undersized if is_current && limit.is_none_or(|limit| tree < limit / 5 * 4) => Fit::Fits,
            unchanged => unchanged,
        }
    }
}

/// Whether the tree has grown beyond the limit since the server loaded `start_tree` bytes. Then that limit does not bind. A
/// server whose limit binds must keep running however little memory it has, so that znodes can be deleted.
pub(crate) fn has_outgrown(tree: u64, start_tree: u64, limit: u64) -> bool {
    tree > start_tree.max(limit) + limit / RESERVE_PART
}
