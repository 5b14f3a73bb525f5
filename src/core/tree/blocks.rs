//! Memory for the pages of `payloads`, which does not fragment.
//!
//! Blocks of one size lie in segments without a gap: when a block is removed, the last one of its size moves into its place. So
//! each size has at most one segment that is not full, whatever was deleted, and a removal copies no more than it frees. A
//! general allocator cannot move what it has handed out, so one remaining value would keep the memory of many deleted ones.

use super::pool::Pool;
use zkctl_proto::memory::SHARED_ALLOCATION_MAX;

/// The usual bytes of a segment: the next multiple of mimalloc's unit.
const SEGMENT: usize = SHARED_ALLOCATION_MAX + (64 << 10);
/// mimalloc adds a unit to each segment. So a size that has this many segments gets further ones that are this many times as large.
const MANY_SEGMENTS: usize = 32;
const LARGER_BY: usize = 4;
/// Each block of this size, which most of a tree has, is a segment. mimalloc packs such allocations without an added unit, and
/// they leave it no gaps, since the newest is always freed first.
pub(super) const PLAIN_BLOCK: usize = 32 << 10;

/// The size of the block for `len` bytes. There are four sizes between two powers of two.
pub(super) fn block_size(len: usize) -> usize {
    len.next_multiple_of((len.next_power_of_two() / 8).max(8))
}

/// Numbers the sizes of blocks.
fn class_of(size: usize) -> usize {
    let power = size.ilog2() as usize;
    4 * power + (size >> (power - 2) & 3)
}

/// `position` is the number of earlier segments of this size.
fn blocks_per_segment(size: usize, position: usize) -> usize {
    if size == PLAIN_BLOCK {
        return 1;
    }
    let count = (SEGMENT / size).max(SHARED_ALLOCATION_MAX / size + 1);
    if position < MANY_SEGMENTS { count } else { count * LARGER_BY }
}

#[derive(Clone, Copy)]
struct Block<H> {
    segment: u32,
    offset: u32,
    len: u32,
    header: H,
}

#[derive(Default)]
struct Segment {
    /// Ends after the last byte that was ever used.
    bytes: Vec<u8>,
    /// The numbers of its blocks, in the order of their offsets.
    blocks: Vec<u32>,
}

/// Numbered blocks of bytes, each with a header `H`.
pub(super) struct Blocks<H> {
    blocks: Pool<Block<H>>,
    segments: Vec<Segment>,
    free_segments: Vec<u32>,
    /// The segments of each class. All but the last are full. The segment of a block that mimalloc serves alone is not listed.
    classes: Vec<Vec<u32>>,
}

impl<H: Copy> Blocks<H> {
    pub(super) fn new() -> Blocks<H> {
        Blocks { blocks: Pool::new(), segments: Vec::new(), free_segments: Vec::new(), classes: Vec::new() }
    }

    #[inline]
    pub(super) fn get(&self, number: u32) -> (&H, &[u8]) {
        let Block { segment, offset, len, header } = &self.blocks[number];
        (header, &self.segments[*segment as usize].bytes[*offset as usize..][..*len as usize])
    }

    #[inline]
    pub(super) fn get_mut(&mut self, number: u32) -> (&mut H, &mut [u8]) {
        let Block { segment, offset, len, header } = &mut self.blocks[number];
        (header, &mut self.segments[*segment as usize].bytes[*offset as usize..][..*len as usize])
    }

    /// Adds a block of `len` bytes, at least one, which the caller must overwrite before it reads them.
    pub(super) fn add(&mut self, header: H, len: usize) -> u32 {
        let size = block_size(len);
        let segment = self.segment_with_room(size);
        let blocks = &mut self.segments[segment as usize].blocks;
        let offset = (blocks.len() * size) as u32;
        let number = self.blocks.add(Block { segment, offset, len: len as u32, header });
        blocks.push(number);
        self.set_len(number, len);
        number
    }

    /// Gives a block another length with the same `block_size`.
    pub(super) fn set_len(&mut self, number: u32, len: usize) {
        let block = &mut self.blocks[number];
        assert_eq!(block_size(len), block_size(block.len as usize), "a block keeps its size");
        block.len = len as u32;
        let bytes = &mut self.segments[block.segment as usize].bytes;
        bytes.resize(bytes.len().max(block.offset as usize + len), 0);
    }

    fn segment_with_room(&mut self, size: usize) -> u32 {
        let class = class_of(size);
        self.classes.resize(self.classes.len().max(class + 1), Vec::new());
        let listed = self.classes[class].len();
        if let Some(&last) = self.classes[class].last()
            && self.segments[last as usize].blocks.len() < blocks_per_segment(size, listed - 1)
        {
            return last;
        }
        let count = blocks_per_segment(size, listed);
        let number = self.free_segments.pop().unwrap_or_else(|| {
            self.segments.push(Segment::default());
            self.segments.len() as u32 - 1
        });
        // The first segment grows as it is filled, so that a small tree stays small.
        let bytes = Vec::with_capacity(if number == 0 { 0 } else { count * size });
        self.segments[number as usize] = Segment { bytes, blocks: Vec::with_capacity(count) };
        if size <= SHARED_ALLOCATION_MAX {
            self.classes[class].push(number);
        }
        number
    }

    pub(super) fn remove(&mut self, number: u32) {
        let gap = self.blocks[number];
        self.blocks.release(number);
        let class = class_of(block_size(gap.len as usize));
        let last = self.classes[class].last().copied().unwrap_or(gap.segment);
        if let Some(moved) = self.segments[last as usize].blocks.pop().filter(|moved| *moved != number) {
            self.move_into(moved, gap);
        }
        if self.segments[last as usize].blocks.is_empty() {
            self.segments[last as usize] = Segment::default();
            self.classes[class].pop();
            self.free_segments.push(last);
        }
    }

    fn move_into(&mut self, number: u32, gap: Block<H>) {
        let old = self.blocks[number];
        let (from, to, len) = (old.offset as usize, gap.offset as usize, old.len as usize);
        self.blocks[number] = Block { segment: gap.segment, offset: gap.offset, ..old };
        self.segments[gap.segment as usize].blocks[to / block_size(len)] = number;
        self.set_len(number, len);
        match self.segments.get_disjoint_mut([old.segment as usize, gap.segment as usize]) {
            Ok([source, target]) => target.bytes[to..][..len].copy_from_slice(&source.bytes[from..][..len]),
            Err(_) => self.segments[gap.segment as usize].bytes.copy_within(from..from + len, to),
        }
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.blocks.used() as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::prng::Prng;

    #[test]
    fn blocks_keep_their_bytes_and_leave_no_gaps() {
        let (mut prng, mut blocks, mut held) = (Prng::new(1), Blocks::new(), Vec::new());
        let noise: Vec<u8> = (0..2 << 20).map(|_| prng.next_u64() as u8).collect();
        for (shortest, longest) in
            [(19_000, 20_000), (2000, 5000), (20_000, 50_000), (250, 600), (80_000, 1 << 20)]
        {
            for _ in 0..(24 << 20) / longest {
                let (from, len) = (prng.below(1 << 20) as usize, prng.between(shortest, longest) as usize);
                let number = blocks.add(from, len);
                blocks.get_mut(number).1.copy_from_slice(&noise[from..][..len]);
                held.push((number, len));
            }
            for _ in 0..held.len() * 7 / 8 {
                blocks.remove(held.swap_remove(prng.below(held.len() as u64) as usize).0);
            }
            for (number, len) in &held {
                let (from, bytes) = blocks.get(*number);
                assert!(bytes == &noise[*from..][..*len]);
            }
            let used: usize = held.iter().map(|(_, len)| block_size(*len)).sum();
            let sizes = blocks.classes.iter().filter(|segments| !segments.is_empty()).count();
            let capacity: usize = blocks.segments.iter().map(|segment| segment.bytes.capacity()).sum();
            assert!(capacity <= used + sizes * SEGMENT, "{capacity} bytes for {used}");
        }
        held.into_iter().for_each(|(number, _)| blocks.remove(number));
        assert_eq!(blocks.free_segments.len(), blocks.segments.len());
    }
}
