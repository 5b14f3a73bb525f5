//! A set of znodes that takes about a bit for each.

use std::collections::BTreeMap;

/// The memory of an entry of a `BTreeMap` with small keys and values.
pub(super) const ENTRY_BYTES: usize = 32;

/// A set of slots, as a bitmap without its empty words.
#[derive(Clone, Default)]
pub(super) struct Slots(BTreeMap<u32, u64>);

impl Slots {
    pub(super) fn insert(&mut self, slot: u32) {
        *self.0.entry(slot / 64).or_default() |= 1 << (slot % 64);
    }

    pub(super) fn contains(&self, slot: u32) -> bool {
        self.0.get(&(slot / 64)).is_some_and(|word| word >> (slot % 64) & 1 == 1)
    }

    /// False if the slot was not in the set.
    pub(super) fn remove(&mut self, slot: u32) -> bool {
        let Some(word) = self.0.get_mut(&(slot / 64)) else { return false };
        let was_listed = *word >> (slot % 64) & 1 == 1;
        *word &= !(1 << (slot % 64));
        if *word == 0 {
            self.0.remove(&(slot / 64));
        }
        was_listed
    }

    pub(super) fn pop(&mut self) -> Option<u32> {
        let mut word = self.0.last_entry()?;
        let bit = word.get().ilog2();
        let slot = word.key() * 64 + bit;
        *word.get_mut() ^= 1 << bit;
        if *word.get() == 0 {
            word.remove();
        }
        Some(slot)
    }

    /// The slot that `pop` would return.
    pub(super) fn last(&self) -> Option<u32> {
        self.0.last_key_value().map(|(key, word)| key * 64 + word.ilog2())
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.0.len() * ENTRY_BYTES
    }
}
