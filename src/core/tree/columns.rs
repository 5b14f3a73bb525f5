//! The names, stats or data of chosen children, as one of the parallel vectors of a list.

use super::arena::{Arena, Node};
use super::slots::{ENTRY_BYTES, Slots};
use super::{TreeOptions, Znode, client_stat};
use std::collections::BTreeMap;
use zkctl_proto::jute;
use zkctl_proto::wire::reply::Stat;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Column {
    Names,
    Stats,
    Data,
}

impl Column {
    /// Appends the short beginning of an entry, and returns the rest.
    fn put_head<'a>(self, node: Node<'a>, options: TreeOptions, out: &mut Vec<u8>) -> &'a [u8] {
        let bytes = match self {
            Column::Names => Some(node.name()),
            Column::Data => node.data(),
            Column::Stats => {
                client_stat(&node.stat(), node.data_len(), node.child_count(), options).write(out);
                return &[];
            }
        };
        jute::put_i32(out, bytes.map_or(-1, |bytes| bytes.len() as i32));
        bytes.unwrap_or_default()
    }
}

/// Some children of a znode. All their vectors are in the descending order of their slots.
pub(crate) struct ChosenChildren<'a> {
    pub(super) parent: Znode<'a>,
    slots: Slots,
    count: usize,
    name_bytes: usize,
    data_bytes: usize,
}

impl<'a> ChosenChildren<'a> {
    pub(crate) fn none_of(parent: Znode<'a>) -> ChosenChildren<'a> {
        ChosenChildren { parent, slots: Slots::default(), count: 0, name_bytes: 0, data_bytes: 0 }
    }

    pub(crate) fn add(&mut self, child: Znode<'_>) {
        self.slots.insert(child.index);
        self.count += 1;
        self.name_bytes += child.node.name().len();
        self.data_bytes += child.node.data_len();
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// The bytes of the entries of a vector.
    pub(crate) fn len_of(&self, column: Column) -> usize {
        match column {
            Column::Names => 4 * self.count + self.name_bytes,
            Column::Stats => Stat::LEN * self.count,
            Column::Data => 4 * self.count + self.data_bytes,
        }
    }

    /// Appends the entries of a vector.
    pub(crate) fn put(&self, column: Column, out: &mut Vec<u8>) {
        self.uncopied(column).copy(&self.parent.tree.arena, usize::MAX, out);
    }

    pub(super) fn uncopied(&self, column: Column) -> UncopiedColumn {
        let (options, slots) = (self.parent.tree.options, self.slots.clone());
        UncopiedColumn { column, options, slots, copied: 0, saved: BTreeMap::new() }
    }
}

/// The part of a vector that is still in the tree.
pub(super) struct UncopiedColumn {
    column: Column,
    options: TreeOptions,
    slots: Slots,
    /// How many bytes of the next entry are copied already.
    copied: usize,
    /// The entries of those among `slots` that have changed or were deleted.
    saved: BTreeMap<u32, Vec<u8>>,
}

impl UncopiedColumn {
    /// Without saved entries.
    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<UncopiedColumn>() + self.slots.memory_bytes()
    }

    /// A child's entry in the vectors of kind `changed` is about to change. Returns the memory that it takes to save it.
    pub(super) fn save(&mut self, arena: &Arena, slot: u32, changed: Column) -> usize {
        if changed != self.column || !self.slots.contains(slot) || self.saved.contains_key(&slot) {
            return 0;
        }
        let mut head = Vec::new();
        let rest = self.column.put_head(arena.node(slot), self.options, &mut head);
        self.saved.insert(slot, [&head[..], rest].concat());
        head.len() + rest.len() + 2 * ENTRY_BYTES
    }

    /// Appends to `out` until it has `enough` bytes, or the vector is complete. Returns the memory that this has freed.
    pub(super) fn copy(&mut self, arena: &Arena, enough: usize, out: &mut Vec<u8>) -> usize {
        let (mut head, mut freed) = (Vec::new(), 0);
        while out.len() < enough
            && let Some(slot) = self.slots.last()
        {
            head.clear();
            let rest = match self.saved.get(&slot) {
                Some(entry) => entry,
                None => self.column.put_head(arena.node(slot), self.options, &mut head),
            };
            let (before, mut skipped) = (out.len(), self.copied);
            for part in [&head[..], rest] {
                let uncopied = part.get(skipped..).unwrap_or_default();
                out.extend_from_slice(&uncopied[..uncopied.len().min(enough - out.len())]);
                skipped = skipped.saturating_sub(part.len());
            }
            self.copied += out.len() - before;
            if self.copied == head.len() + rest.len() {
                self.copied = 0;
                self.slots.remove(slot);
                freed += self.saved.remove(&slot).map_or(0, |entry| entry.len() + 2 * ENTRY_BYTES);
            }
        }
        freed
    }
}
