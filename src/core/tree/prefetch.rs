//! Reads the znodes that the next txns will change, or the next parts of a request will read, so that the processor waits for their cache misses together.
//!
//! A lookup misses the cache at the index, at the slot, and at the details and data, each after the other. A few lookups
//! side by side take hardly longer than one.

use super::Tree;
use super::arena::ROOT;
use std::hint::black_box;
use zkctl_proto::jute::Reader;
use zkctl_proto::wire::txn::TxnHeader;

/// How many txns are prefetched at once: about as many cache misses as a processor can have pending.
pub(crate) const PREFETCHED: usize = 16;
/// The processor's own prefetcher reads longer data in time.
const DATA_BYTES: usize = 1 << 10;
const CACHE_LINE: usize = 64;

fn touch(bytes: &[u8]) -> u8 {
    bytes.iter().take(DATA_BYTES).step_by(CACHE_LINE).fold(0, |sum, byte| sum ^ byte)
}

impl Tree {
    /// Has no effect but on the cache. Most txns begin with a path; what others begin with is only a useless guess.
    pub(crate) fn prefetch<'a>(&self, txns: impl Iterator<Item = &'a [u8]>) {
        self.prefetch_paths(txns.filter_map(|txn| Reader::new(txn.get(TxnHeader::LEN..)?).buffer().ok()?));
    }

    /// Takes the next `PREFETCHED` paths.
    #[inline]
    pub(crate) fn prefetch_paths<'a>(&self, paths: impl Iterator<Item = &'a [u8]>) {
        let (arena, mut hashes, mut count) = (&self.arena, [0; PREFETCHED], 0);
        for (hash, path) in hashes.iter_mut().zip(paths) {
            (*hash, count) = (arena.hasher.hash(path), count + 1);
        }
        arena.index.prefetch(hashes[..count].iter().copied());
        let mut slots = [ROOT; PREFETCHED];
        for (slot, hash) in slots.iter_mut().zip(&hashes[..count]) {
            *slot = arena.index.find(*hash, |_| true).unwrap_or(ROOT);
        }
        let nodes = || slots[..count].iter().map(|slot| arena.node(*slot));
        black_box(nodes().fold(0, |sum, node| sum ^ node.parent()));
        black_box(nodes().fold(0, |sum, node| sum ^ node.child_count() ^ u32::from(touch(node.name()))));
        black_box(nodes().fold(0, |sum, node| sum ^ touch(node.data().unwrap_or_default())));
    }
}
