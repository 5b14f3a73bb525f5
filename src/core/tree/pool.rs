//! Numbered items in chunks, so that growing never takes long.
//!
//! An item keeps its number. After many removals the remaining items of a chunk are packed together, and the chunk finds them
//! by a table. So the memory of a million deleted znodes is free for other uses, even if some znodes among them stay.

use std::collections::BTreeSet;
use std::ops::{Index, IndexMut};

/// Numbers in a chunk. mimalloc would round a chunk of more than 64 KB up to a multiple of that.
const CHUNK: usize = 1 << 10;
/// No chunk is packed while the pool has fewer unused places than this. Ordinary churn fills them again soon.
const UNUSED_KEPT: usize = 32 * CHUNK;
/// A chunk is packed when it has this many unused places, plus an eighth of its items.
const UNUSED_IN_CHUNK: usize = 32;
const NO_PLACE: u16 = u16::MAX;

struct Chunk<T> {
    items: Vec<T>,
    /// Of a packed chunk: the place in `items` of each number.
    places: Option<Box<[u16; CHUNK]>>,
}

impl<T> Chunk<T> {
    #[inline]
    fn place(&self, at: usize) -> usize {
        self.places.as_ref().map_or(at, |places| places[at].into())
    }
}

/// Which numbers of a chunk are in use.
#[derive(Default)]
struct Usage {
    bits: [u64; CHUNK / 64],
    count: usize,
}

impl Usage {
    fn contains(&self, at: usize) -> bool {
        self.bits[at / 64] >> (at % 64) & 1 == 1
    }

    /// The first number from `from` on that is used, or that is not.
    fn first(&self, from: usize, is_used: bool) -> Option<usize> {
        (from / 64..CHUNK / 64).find_map(|word| {
            let bits = if is_used { self.bits[word] } else { !self.bits[word] };
            let bits = bits & u64::MAX << from.saturating_sub(word * 64);
            (bits != 0).then(|| word * 64 + bits.trailing_zeros() as usize)
        })
    }
}

pub(super) struct Pool<T> {
    chunks: Vec<Chunk<T>>,
    usages: Vec<Usage>,
    /// The chunks that have a free number.
    open: BTreeSet<usize>,
    end: u32,
    used: u32,
    /// The places in all chunks, used or not.
    places: usize,
}

impl<T: Copy> Pool<T> {
    pub(super) fn new() -> Pool<T> {
        Pool { chunks: Vec::new(), usages: Vec::new(), open: BTreeSet::new(), end: 0, used: 0, places: 0 }
    }

    pub(super) fn used(&self) -> u32 {
        self.used
    }

    /// One more than the highest number ever used.
    pub(super) fn end(&self) -> u32 {
        self.end
    }

    /// `number` must be less than `end`.
    pub(super) fn contains(&self, number: u32) -> bool {
        self.usages[number as usize / CHUNK].contains(number as usize % CHUNK)
    }

    /// The lowest number in use from `from` on.
    pub(super) fn next_used(&self, from: u32) -> Option<u32> {
        self.first_in(from as usize / CHUNK..self.chunks.len(), from, true)
    }

    fn first_in(&self, mut chunks: impl Iterator<Item = usize>, from: u32, is_used: bool) -> Option<u32> {
        chunks.find_map(|chunk| {
            let at = self.usages[chunk].first((from as usize).saturating_sub(chunk * CHUNK), is_used)?;
            Some((chunk * CHUNK + at) as u32)
        })
    }

    pub(super) fn add(&mut self, item: T) -> u32 {
        self.add_from(0, item)
    }

    /// Gives an item the lowest free number from `from` on, which is 0 or follows a number in use.
    #[inline]
    pub(super) fn add_from(&mut self, from: u32, item: T) -> u32 {
        let number = if self.used == self.end {
            self.end
        } else {
            self.first_in(self.open.range(from as usize / CHUNK..).copied(), from, false).unwrap_or(self.end)
        };
        let (index, at) = (number as usize / CHUNK, number as usize % CHUNK);
        if index == self.chunks.len() {
            self.chunks.push(Chunk { items: Vec::new(), places: None });
            self.usages.push(Usage::default());
            self.open.insert(index);
        }
        self.store(index, at, item);
        self.end = self.end.max(number + 1);
        self.used += 1;
        let usage = &mut self.usages[index];
        usage.bits[at / 64] |= 1 << (at % 64);
        usage.count += 1;
        if usage.count == CHUNK {
            self.open.remove(&index);
            if self.chunks[index].places.is_some() {
                self.pack(index);
            }
        }
        number
    }

    #[inline]
    fn store(&mut self, index: usize, at: usize, item: T) {
        let chunk = &mut self.chunks[index];
        let (place, len) = (chunk.place(at), chunk.items.len());
        if place < len {
            chunk.items[place] = item;
            return;
        }
        let mut more = CHUNK - len;
        match &mut chunk.places {
            Some(places) => {
                places[at] = len as u16;
                more = more.min(UNUSED_IN_CHUNK + len / 8);
            }
            None => assert_eq!(at, len, "a chunk that is not packed has no gap"),
        }
        if len == chunk.items.capacity() {
            chunk.items.reserve_exact(more);
        }
        chunk.items.push(item);
        self.places += 1;
    }

    /// Frees a number. Its item must not be read any more.
    pub(super) fn release(&mut self, number: u32) {
        assert!(self.contains(number), "number {number} is free already");
        let (index, at) = (number as usize / CHUNK, number as usize % CHUNK);
        let (usage, chunk) = (&mut self.usages[index], &self.chunks[index]);
        if usage.count == CHUNK {
            self.open.insert(index);
        }
        usage.bits[at / 64] &= !(1 << (at % 64));
        usage.count -= 1;
        self.used -= 1;
        let is_sparse = chunk.items.len() - usage.count > UNUSED_IN_CHUNK + usage.count / 8;
        let has_needless_table = usage.count == 0 && chunk.places.is_some();
        if has_needless_table || is_sparse && self.places - self.used as usize > UNUSED_KEPT {
            self.pack(index);
        }
    }

    /// Leaves a chunk only its items in use, in the order of their numbers. An empty or full chunk then needs no table.
    #[cold]
    fn pack(&mut self, index: usize) {
        let (usage, chunk) = (&self.usages[index], &mut self.chunks[index]);
        let (mut items, mut places) = (Vec::with_capacity(usage.count), Box::new([NO_PLACE; CHUNK]));
        for at in (0..CHUNK).filter(|at| usage.contains(*at)) {
            places[at] = items.len() as u16;
            items.push(chunk.items[chunk.place(at)]);
        }
        self.places -= chunk.items.len() - items.len();
        *chunk = Chunk { items, places: (1..CHUNK).contains(&usage.count).then_some(places) };
    }
}

impl<T> Index<u32> for Pool<T> {
    type Output = T;

    #[inline]
    fn index(&self, number: u32) -> &T {
        let chunk = &self.chunks[number as usize / CHUNK];
        &chunk.items[chunk.place(number as usize % CHUNK)]
    }
}

impl<T> IndexMut<u32> for Pool<T> {
    #[inline]
    fn index_mut(&mut self, number: u32) -> &mut T {
        let chunk = &mut self.chunks[number as usize / CHUNK];
        let place = chunk.place(number as usize % CHUNK);
        &mut chunk.items[place]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::prng::Prng;

    #[test]
    fn items_keep_their_numbers_and_removed_ones_give_their_memory_back() {
        let (mut prng, mut pool) = (Prng::new(1), Pool::new());
        let (mut held, mut free) = (Vec::<(u32, u64)>::new(), BTreeSet::new());
        for goal in [150_000, 20_000, 70_000, 100, 160_000, 0, 5000] {
            while held.len() != goal {
                let pick = prng.below(held.len().max(1) as u64) as usize;
                if held.is_empty() || (held.len() < goal) != prng.chance(1, 8) {
                    let from =
                        held.get(pick).filter(|_| prng.chance(1, 4)).map_or(0, |(number, _)| number + 1);
                    let (lowest, item) =
                        (free.range(from..).next().copied().unwrap_or(pool.end()), prng.next_u64());
                    assert_eq!(pool.add_from(from, item), lowest);
                    free.remove(&lowest);
                    held.push((lowest, item));
                } else {
                    let (number, item) = held.swap_remove(pick);
                    assert_eq!(pool[number], item);
                    pool.release(number);
                    free.insert(number);
                }
            }
            held.sort_unstable();
            let numbers = std::iter::successors(pool.next_used(0), |number| pool.next_used(number + 1));
            assert!(numbers.map(|number| (number, pool[number])).eq(held.iter().copied()));
            let capacity: usize = pool.chunks.iter().map(|chunk| chunk.items.capacity()).sum();
            assert!(capacity <= goal + goal / 4 + UNUSED_KEPT + 8 * CHUNK, "{capacity} places for {goal}");
        }
    }
}
