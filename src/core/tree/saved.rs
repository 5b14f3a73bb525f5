//! The names and values that were deleted or changed before an excerpt had copied them.
//!
//! Txns save for all excerpts in turn, so small allocations of different excerpts would share the allocator's pages, and closing
//! some excerpts would free no page. These types use allocations that are too large to share a page.

use std::ops::Range;
use zkctl_proto::memory::SHARED_ALLOCATION_MAX;

/// The bytes of a buffer, unless it holds a single longer entry.
const BUFFER: usize = 8 << 10;
/// The bytes of an allocation for values.
const SEGMENT: usize = 2 * SHARED_ALLOCATION_MAX;

/// A stack of buffers, each with whole entries.
#[derive(Default)]
pub(super) struct SavedNames {
    packs: Vec<Pack>,
    /// The top of the stack.
    buffers: Vec<Vec<u8>>,
}

/// Several buffers in one allocation.
struct Pack {
    bytes: Vec<u8>,
    lengths: Vec<usize>,
}

impl SavedNames {
    pub(super) fn push(&mut self, entry: &[u8]) {
        if let Some(last) = self.buffers.last_mut().filter(|last| last.len() + entry.len() <= BUFFER) {
            return last.extend_from_slice(entry);
        }
        let lengths = self.buffers.iter().map(Vec::len);
        if lengths.clone().sum::<usize>() > SHARED_ALLOCATION_MAX {
            self.packs.push(Pack { bytes: self.buffers.concat(), lengths: lengths.collect() });
            self.buffers.clear();
        }
        self.buffers.push(entry.to_vec());
    }

    /// Removes the last buffer.
    pub(super) fn pop(&mut self) -> Option<Vec<u8>> {
        if self.buffers.is_empty() {
            let pack = self.packs.pop()?;
            let mut start = 0;
            for len in pack.lengths {
                self.buffers.push(pack.bytes[start..start + len].to_vec());
                start += len;
            }
        }
        self.buffers.pop()
    }
}

/// Values that only one excerpt needs. They are freed together.
#[derive(Default)]
pub(super) struct SavedValues {
    segments: Vec<Vec<u8>>,
}

/// Where `SavedValues` has a value.
pub(super) struct ValuePlace {
    segment: u32,
    bytes: Range<u32>,
}

impl SavedValues {
    /// `value` has at most `SHARED_ALLOCATION_MAX` bytes.
    pub(super) fn push(&mut self, value: &[u8]) -> ValuePlace {
        if self.segments.last().is_none_or(|last| last.len() + value.len() > SEGMENT) {
            self.segments.push(Vec::with_capacity(SEGMENT));
        }
        let segment = self.segments.len() - 1;
        let start = self.segments[segment].len() as u32;
        self.segments[segment].extend_from_slice(value);
        ValuePlace { segment: segment as u32, bytes: start..start + value.len() as u32 }
    }

    pub(super) fn get(&self, place: &ValuePlace) -> &[u8] {
        &self.segments[place.segment as usize][place.bytes.start as usize..place.bytes.end as usize]
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.segments.len() * SEGMENT
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::prng::Prng;

    #[test]
    fn every_entry_returns_once_and_whole() {
        let (mut names, mut prng, mut buffers) = (SavedNames::default(), Prng::new(1), Vec::new());
        for number in 0..20_000 {
            let width = if prng.chance(1, 500) { 2 * BUFFER } else { prng.below(400) as usize };
            names.push(format!("{number:0width$}\n").as_bytes());
            if prng.chance(1, 100) {
                buffers.extend(names.pop());
            }
        }
        assert!(names.packs.len() > 1);
        buffers.extend(std::iter::from_fn(|| names.pop()));

        let entries = buffers.iter().flat_map(|buffer| std::str::from_utf8(buffer).unwrap().lines());
        let mut numbers = Vec::from_iter(entries.map(|entry| entry.parse::<u32>().unwrap()));
        numbers.sort_unstable();
        assert!(numbers.into_iter().eq(0..20_000));
    }
}
