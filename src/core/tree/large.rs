//! The large values, long child lists and high sequence counters, kept with each change, so that finding the largest needs no
//! walk of the tree.

use super::Tree;
use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::vitals::LargeKind;

/// Shorter values are not recorded.
const VALUE_FROM: usize = 16 << 10;
/// A list is measured when it reaches this many children, and forgotten below half as many.
const LIST_FROM: u32 = 128;
/// Lower sequence counters are not recorded.
const COUNTER_FROM: i32 = 1_000_000;

/// The bytes that a name takes in an answer.
pub(super) fn listed_len(name: &[u8]) -> u64 {
    4 + name.len() as u64
}

#[derive(Default)]
pub(super) struct LargeZnodes {
    /// Bytes by slot.
    values: BTreeMap<u32, u64>,
    lists: BTreeMap<u32, u64>,
    /// The slots of the znodes with high sequence counters.
    counters: BTreeSet<u32>,
}

impl LargeZnodes {
    /// A znode that does not exist has the length 0.
    #[inline]
    pub(super) fn on_value(&mut self, index: u32, old_len: usize, len: usize) {
        if len >= VALUE_FROM {
            self.values.insert(index, len as u64);
        } else if old_len >= VALUE_FROM {
            self.values.remove(&index);
        }
    }

    /// A znode that does not exist has the counter 0.
    #[inline]
    pub(super) fn on_counter(&mut self, index: u32, old: i32, new: i32) {
        match (old >= COUNTER_FROM, new >= COUNTER_FROM) {
            (false, true) => drop(self.counters.insert(index)),
            (true, false) => drop(self.counters.remove(&index)),
            _ => {}
        }
    }

    pub(super) fn counters(&self) -> impl Iterator<Item = u32> {
        self.counters.iter().copied()
    }

    /// `children` includes the new child. Returns whether the caller must measure the list for `add_list`.
    #[inline]
    pub(super) fn on_child_added(&mut self, parent: u32, children: u32, name: &[u8]) -> bool {
        if children > LIST_FROM / 2
            && let Some(bytes) = self.lists.get_mut(&parent)
        {
            *bytes += listed_len(name);
            return false;
        }
        children == LIST_FROM
    }

    pub(super) fn list_bytes(&self, parent: u32) -> Option<u64> {
        self.lists.get(&parent).copied()
    }

    pub(super) fn add_list(&mut self, parent: u32, bytes: u64) {
        self.lists.insert(parent, bytes);
    }

    /// `children` are those that remain.
    #[inline]
    pub(super) fn on_child_removed(&mut self, parent: u32, children: u32, name: &[u8]) {
        if children == LIST_FROM / 2 {
            self.lists.remove(&parent);
        } else if children > LIST_FROM / 2
            && let Some(bytes) = self.lists.get_mut(&parent)
        {
            *bytes -= listed_len(name);
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, LargeKind, u32)> {
        let values = self.values.iter().map(|(index, bytes)| (*bytes, LargeKind::Value, *index));
        values.chain(self.lists.iter().map(|(index, bytes)| (*bytes, LargeKind::ChildList, *index)))
    }
}

impl Tree {
    pub(crate) fn has_large_values(&self) -> bool {
        !self.arena.large.values.is_empty()
    }
}
