//! The hash index from paths to slots.
//!
//! An entry holds the hash of a znode's whole path, and its slot. So a lookup is one probe at any depth, a hash can be
//! computed without the tree, and a table grows without reading a znode. The tables use linear probing and are sorted: an
//! entry stands at its home position or after it, with no gap between. Deliberately absent: comparing paths (`arena`).

use foldhash::quality::{FixedState, FoldHasher};
use std::hash::{BuildHasher, Hasher};

/// Number of tables that the index is divided into, so that a growing table moves only 1/256 of all entries.
const SHARDS: usize = 256;
/// A table with more home positions than this shrinks when less than two fifths of it are filled.
const HOMES_KEPT: u32 = 512;
/// Greater than any entry, since no slot is `u32::MAX`.
const EMPTY: u64 = u64::MAX;
/// Paths are hashed in blocks of this many bytes.
const BLOCK: usize = 256;

#[derive(Clone)]
pub(crate) struct PathHasher {
    state: FoldHasher<'static>,
    /// Bytes of the path that `state` covers.
    covered: usize,
}

impl PathHasher {
    pub(crate) fn new(seed: u64) -> PathHasher {
        PathHasher { state: FixedState::with_seed(seed).build_hasher(), covered: 0 }
    }

    #[inline]
    pub(super) fn hash(&self, path: &[u8]) -> u32 {
        self.clone().extend(path)
    }

    /// Like `hash`. Later calls must be for paths that begin with this one, and do not read it again.
    #[inline]
    pub(super) fn extend(&mut self, path: &[u8]) -> u32 {
        while path.len() - self.covered > BLOCK {
            self.state.write(&path[self.covered..][..BLOCK]);
            self.covered += BLOCK;
        }
        // Up to four paths that differ only in the last two bits become neighbors in one table. So most creates of
        // sequential znodes find their entry in the cache. Larger groups would make the probes long.
        let (last, rest) = path[self.covered..].split_last().unwrap_or((&0, &[]));
        let mut state = self.state.clone();
        state.write(rest);
        state.write_u8(last >> 2);
        state.finish() as u32 ^ (u32::from(last & 3) * SHARDS as u32)
    }
}

fn entry(hash: u32, slot: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(slot)
}

#[derive(Default)]
struct Shard {
    entries: Vec<u64>,
    /// Number of home positions. The positions after them take what overflows.
    homes: u32,
    len: u32,
}

impl Shard {
    #[inline]
    fn home(&self, entry: u64) -> usize {
        (((entry >> 32) * u64::from(self.homes)) >> 32) as usize
    }

    /// The position of the first entry that is not less than `entry`.
    #[inline]
    fn seek(&self, entry: u64) -> usize {
        let home = self.home(entry);
        home + self.entries[home..].iter().take_while(|&&other| other < entry).count()
    }

    /// Grows the table if `len` entries would fill more than four fifths of it.
    #[inline]
    fn reserve(&mut self, len: usize) {
        if len * 5 > self.homes as usize * 4 {
            self.resize(len + len / 4 + 1);
        }
    }

    fn resize(&mut self, homes: usize) {
        // Four sizes for each power of two, which are the allocator's too.
        let least = homes + homes / 128 + 2;
        let size = least.next_multiple_of((least.next_power_of_two() / 8).max(8));
        let old = std::mem::replace(&mut self.entries, vec![EMPTY; size]);
        self.homes = (size - size / 129 - 2) as u32;
        let mut next = 0;
        for entry in old.into_iter().filter(|&entry| entry != EMPTY) {
            next = next.max(self.home(entry));
            self.replace(next, entry);
            next += 1;
        }
    }

    #[inline]
    fn replace(&mut self, at: usize, entry: u64) -> u64 {
        if at == self.entries.len() {
            self.overflow();
        }
        std::mem::replace(&mut self.entries[at], entry)
    }

    #[cold]
    fn overflow(&mut self) {
        let more = self.entries.len() / 64 + 1;
        self.entries.reserve_exact(more);
        self.entries.resize(self.entries.len() + more, EMPTY);
    }
}

pub(super) struct PathIndex {
    shards: Box<[Shard; SHARDS]>,
}

impl PathIndex {
    pub(super) fn new() -> PathIndex {
        PathIndex { shards: Box::new(std::array::from_fn(|_| Shard::default())) }
    }

    pub(super) fn reserve(&mut self, more: usize) {
        for shard in self.shards.iter_mut() {
            shard.reserve(shard.len as usize + more / SHARDS);
        }
    }

    /// The slot with this hash for which `is_it` is true.
    #[inline]
    pub(super) fn find(&self, hash: u32, is_it: impl Fn(u32) -> bool) -> Option<u32> {
        let shard = &self.shards[hash as usize % SHARDS];
        let from = shard.entries[shard.seek(entry(hash, 0))..].iter();
        from.take_while(|&&other| other < entry(hash, u32::MAX))
            .map(|&it| it as u32)
            .find(|&slot| is_it(slot))
    }

    /// Reads the entries for these hashes, so that the processor waits for all their cache misses at once.
    pub(super) fn prefetch(&self, hashes: impl Iterator<Item = u32>) {
        let read = |hash: u32| {
            let shard = &self.shards[hash as usize % SHARDS];
            let at = |at: usize| shard.entries.get(at).copied().unwrap_or(0);
            let home = shard.home(entry(hash, 0));
            at(home) ^ at(home + 8)
        };
        std::hint::black_box(hashes.fold(0, |sum, hash| sum ^ read(hash)));
    }

    pub(super) fn insert(&mut self, hash: u32, slot: u32) {
        let shard = &mut self.shards[hash as usize % SHARDS];
        shard.len += 1;
        shard.reserve(shard.len as usize);
        let mut moved = entry(hash, slot);
        let mut at = shard.seek(moved);
        while moved != EMPTY {
            moved = shard.replace(at, moved);
            at += 1;
        }
    }

    pub(super) fn remove(&mut self, hash: u32, slot: u32) {
        let shard = &mut self.shards[hash as usize % SHARDS];
        let mut at = shard.seek(entry(hash, slot));
        assert!(shard.entries.get(at) == Some(&entry(hash, slot)), "slot {slot} is not in the index");
        while let Some(&next) = shard.entries.get(at + 1)
            && next != EMPTY
            && shard.home(next) <= at
        {
            shard.entries[at] = next;
            at += 1;
        }
        shard.entries[at] = EMPTY;
        shard.len -= 1;
        if shard.homes > HOMES_KEPT && shard.len < shard.homes / 5 * 2 {
            shard.resize(shard.len as usize * 3 / 2);
        }
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.shards.iter().flat_map(|shard| &shard.entries).filter(|&&entry| entry != EMPTY).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Hashes of one table: spread out, equal, and crowded at both ends.
    fn hashes() -> impl Strategy<Value = u32> {
        prop_oneof![any::<u32>(), 0..2000u32, u32::MAX - 2000..=u32::MAX].prop_map(|hash| hash | 0xff)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(48))]

        #[test]
        fn the_index_holds_what_a_list_holds(steps in prop::collection::vec((hashes(), 0..40u8), 0..400)) {
            let (mut index, mut model) = (PathIndex::new(), Vec::new());
            for (slot, (hash, step)) in (0..).zip(steps) {
                match step {
                    0 => index.reserve(hash as usize % 20_000),
                    1..12 if !model.is_empty() => {
                        let (hash, slot) = model.swap_remove((hash >> 8) as usize % model.len());
                        index.remove(hash, slot);
                        prop_assert_eq!(index.find(hash, |it| it == slot), None);
                    }
                    _ => {
                        index.insert(hash, slot);
                        model.push((hash, slot));
                    }
                }
                prop_assert_eq!(index.find(hash, |_| true).is_some(), model.iter().any(|it| it.0 == hash));
            }
            prop_assert_eq!(index.len(), model.len());
            for (hash, slot) in model {
                prop_assert_eq!(index.find(hash, |it| it == slot), Some(slot));
            }
        }
    }

    #[test]
    fn a_path_has_one_hash_however_it_was_extended() {
        let path: Vec<u8> = (0..3 * BLOCK + 2).map(|at| at as u8).collect();
        for step in [1, 7, BLOCK, 2 * BLOCK + 1] {
            let mut hasher = PathHasher::new(5);
            for len in (0..path.len()).step_by(step) {
                assert_eq!(hasher.extend(&path[..len]), PathHasher::new(5).hash(&path[..len]), "{len} bytes");
            }
        }
    }
}
