//! The ACLs of all znodes, each distinct list stored and parsed once.
//!
//! A list has the id by which snapshots refer to it, and a count of the znodes that use it. Ids are not reused until they wrap.
//! Deliberately absent: what a list permits (`auth`).

use crate::auth::SharedAcl;
use foldhash::quality::FixedState;
use hashbrown::HashTable;
use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::ops::Bound::{Excluded, Unbounded};
use zkctl_proto::format::snapshot::OPEN_ACL_ID;
use zkctl_proto::wire::acl::AclList;

/// Lists are moved once the table is smaller by this part, and by these bytes, than it has been.
const SHRUNK_PART: u64 = 16;
const SHRUNK_BYTES: u64 = 1 << 20;
/// For each byte that is removed then, so many are moved.
const MOVED_PER_REMOVED: i64 = 8;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct AclSlot(u32);

impl AclSlot {
    /// `world:anyone` with all permissions, for znodes whose list is null. It is not in the table; its id is -1.
    pub(super) const OPEN: AclSlot = AclSlot(u32::MAX);

    /// The slot in 16 bits. `from_short` gives `OPEN` and the first 65,535 slots back.
    pub(super) fn short(self) -> u16 {
        self.0.wrapping_add(1) as u16
    }

    pub(super) fn from_short(short: u16) -> AclSlot {
        AclSlot(u32::from(short).wrapping_sub(1))
    }

    #[cfg(test)]
    pub(super) fn at(slot: u32) -> AclSlot {
        AclSlot(slot)
    }
}

#[derive(Debug)]
struct Entry {
    id: i64,
    users: u32,
    /// The list is not known: a fuzzy snapshot held a znode with this id, but no list of this id.
    unresolved: bool,
    acl: SharedAcl,
}

#[derive(Default)]
pub(super) struct AclTable {
    slots: Vec<Option<Entry>>,
    free: Vec<u32>,
    by_list: HashTable<u32>,
    by_id: BTreeMap<i64, u32>,
    hasher: FixedState,
    last_id: i64,
    /// What `intern` returned last. The slot may hold another list since, or none.
    last_interned: AclSlot,
    unresolved_users: usize,
    pub(super) memory_bytes: u64,
    peak_bytes: u64,
    /// The id of the list that was moved last, and the bytes that are to be moved; negative after a long list.
    moved_id: i64,
    bytes_to_move: i64,
}

/// An estimate of the memory of a list, with its index.
pub(super) fn memory_of(list: AclList<'_>) -> u64 {
    (list.raw().len() + list.len() * 24 + 256) as u64
}

impl AclTable {
    pub(super) fn lists(&self) -> impl Iterator<Item = AclList<'_>> {
        self.slots.iter().flatten().map(|entry| entry.acl.list())
    }

    pub(super) fn new(seed: u64) -> AclTable {
        AclTable { hasher: FixedState::with_seed(seed), last_interned: AclSlot::OPEN, ..AclTable::default() }
    }

    fn entry(&self, slot: AclSlot) -> Option<&Entry> {
        self.slots.get(slot.0 as usize)?.as_ref()
    }

    pub(super) fn find(&self, list: AclList<'_>) -> Option<AclSlot> {
        let holds = |slot: AclSlot| self.entry(slot).is_some_and(|e| !e.unresolved && e.acl.list() == list);
        if holds(self.last_interned) {
            return Some(self.last_interned);
        }
        self.by_list.find(self.hasher.hash_one(list.raw()), |&i| holds(AclSlot(i))).map(|&i| AclSlot(i))
    }

    /// Returns the slot of a list and counts one more user. A null list permits everything, as in Apache ZooKeeper.
    pub(super) fn intern(&mut self, list: AclList<'_>) -> AclSlot {
        if list.is_null() {
            return AclSlot::OPEN;
        }
        self.last_interned = self.find(list).unwrap_or_else(|| self.add_with_new_id(list));
        self.add_user(self.last_interned);
        self.last_interned
    }

    /// A corrupt snapshot may hold the highest id. The ids then begin again at 1, without those in use.
    fn add_with_new_id(&mut self, list: AclList<'_>) -> AclSlot {
        loop {
            self.last_id = self.last_id.checked_add(1).unwrap_or(1);
            if !self.by_id.contains_key(&self.last_id) {
                return self.add(self.last_id, list, false);
            }
        }
    }

    /// Adds a list with the id that a snapshot gives it. It has no users yet.
    pub(super) fn load(&mut self, id: i64, list: AclList<'_>) {
        if id != OPEN_ACL_ID && !self.by_id.contains_key(&id) {
            self.add(id, list, false);
        }
    }

    /// Returns the slot of an id and counts one more user. An id without a list gets one that permits nothing, until
    /// replaying the log gives the znode its real ACL.
    pub(super) fn use_id(&mut self, id: i64) -> AclSlot {
        if id == OPEN_ACL_ID {
            return AclSlot::OPEN;
        }
        let slot = match self.by_id.get(&id) {
            Some(&slot) => AclSlot(slot),
            None => self.add(id, AclList::CLOSED, true),
        };
        self.add_user(slot);
        slot
    }

    fn add_user(&mut self, slot: AclSlot) {
        if let Some(Some(entry)) = self.slots.get_mut(slot.0 as usize) {
            entry.users += 1;
            self.unresolved_users += usize::from(entry.unresolved);
        }
    }

    fn add(&mut self, id: i64, list: AclList<'_>, unresolved: bool) -> AclSlot {
        self.memory_bytes += memory_of(list);
        self.peak_bytes = self.peak_bytes.max(self.memory_bytes);
        let entry = Entry { id, users: 0, unresolved, acl: SharedAcl::new(list) };
        let slot = match self.free.pop() {
            Some(slot) => {
                self.slots[slot as usize] = Some(entry);
                slot
            }
            None => {
                self.slots.push(Some(entry));
                (self.slots.len() - 1) as u32
            }
        };
        self.last_id = self.last_id.max(id);
        self.by_id.insert(id, slot);
        if !unresolved {
            let (hasher, slots) = (&self.hasher, &self.slots);
            self.by_list.insert_unique(hasher.hash_one(list.raw()), slot, |&i| {
                hasher.hash_one(slots[i as usize].as_ref().map_or(&[][..], |e| e.acl.list().raw()))
            });
        }
        AclSlot(slot)
    }

    /// Counts one user less. Removes the list if it was the last one.
    pub(super) fn release(&mut self, slot: AclSlot) {
        let Some(Some(entry)) = self.slots.get_mut(slot.0 as usize) else { return };
        entry.users -= 1;
        self.unresolved_users -= usize::from(entry.unresolved);
        if entry.users == 0 {
            self.remove(slot.0);
        }
    }

    fn remove(&mut self, slot: u32) {
        let Some(entry) = self.slots[slot as usize].take() else { return };
        self.by_id.remove(&entry.id);
        self.memory_bytes -= memory_of(entry.acl.list());
        let hash = self.hasher.hash_one(entry.acl.list().raw());
        if let Ok(found) = self.by_list.find_entry(hash, |&i| i == slot) {
            found.remove();
        }
        self.free.push(slot);
        if self.peak_bytes - self.memory_bytes > SHRUNK_BYTES.max(self.peak_bytes / SHRUNK_PART) {
            self.compact(memory_of(entry.acl.list()));
        }
    }

    /// Allocates some lists again. They fill the gaps of removed ones, so that the allocator gets whole pages back.
    fn compact(&mut self, removed_bytes: u64) {
        self.bytes_to_move += MOVED_PER_REMOVED * removed_bytes as i64;
        while self.bytes_to_move > 0 {
            let Some((&id, &slot)) = self.by_id.range((Excluded(self.moved_id), Unbounded)).next() else {
                (self.moved_id, self.bytes_to_move) = (i64::MIN, 0);
                return;
            };
            self.moved_id = id;
            if let Some(entry) = &mut self.slots[slot as usize] {
                self.bytes_to_move -= memory_of(entry.acl.list()) as i64;
                entry.acl.reallocate();
            }
        }
    }

    /// Removes lists without users, which a fuzzy snapshot holds if their znodes were deleted while it was written.
    pub(super) fn purge(&mut self) {
        let unused = |e: &Option<Entry>| e.as_ref().is_some_and(|e| e.users == 0);
        let slots: Vec<u32> =
            (0..self.slots.len()).filter(|&i| unused(&self.slots[i])).map(|i| i as u32).collect();
        for slot in slots {
            self.remove(slot);
        }
    }

    pub(super) fn list(&self, slot: AclSlot) -> AclList<'_> {
        self.shared(slot).map_or(AclList::OPEN, SharedAcl::list)
    }

    /// `None` for `AclSlot::OPEN`.
    pub(super) fn shared(&self, slot: AclSlot) -> Option<&SharedAcl> {
        self.entry(slot).map(|entry| &entry.acl)
    }

    pub(super) fn id(&self, slot: AclSlot) -> i64 {
        self.entry(slot).map_or(OPEN_ACL_ID, |e| e.id)
    }

    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// All lists with their ids.
    pub(super) fn by_descending_id(&self) -> Vec<(i64, SharedAcl)> {
        let mut all = Vec::with_capacity(self.len());
        let entries = self.by_id.values().rev().filter_map(|slot| self.entry(AclSlot(*slot)));
        all.extend(entries.map(|entry| (entry.id, entry.acl.clone())));
        all
    }

    #[cfg(test)]
    pub(super) fn users(&self) -> BTreeMap<i64, u32> {
        self.slots.iter().flatten().map(|e| (e.id, e.users)).collect()
    }

    pub(super) fn unresolved_users(&self) -> usize {
        self.unresolved_users
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_interned_counted_and_their_ids_never_used_again() {
        let mut table = AclTable::new(1);
        let open = table.intern(AclList::OPEN);
        assert_eq!(table.intern(AclList::OPEN), open);
        assert_eq!((table.id(open), table.len()), (1, 1));
        table.release(open);
        assert_eq!(table.len(), 1);
        table.release(open);
        assert_eq!(table.len(), 0);
        let again = table.intern(AclList::READ_ONLY);
        assert_eq!(table.id(again), 2);
        assert_eq!(table.list(AclSlot::OPEN), AclList::OPEN);
        assert_eq!(table.intern(AclList::NULL), AclSlot::OPEN);
    }

    #[test]
    fn lists_after_the_highest_id_get_ids_of_their_own() {
        let mut table = AclTable::new(1);
        table.load(1, AclList::OPEN);
        table.use_id(i64::MAX);
        let slots = [AclList::READ_ONLY, AclList::CLOSED].map(|list| table.intern(list));
        assert_eq!(slots.map(|slot| table.id(slot)), [2, 3]);
    }

    #[test]
    fn an_unknown_id_allows_nothing_and_is_counted() {
        let mut table = AclTable::new(1);
        table.load(3, AclList::OPEN);
        table.load(4, AclList::READ_ONLY);
        let unknown = table.use_id(9);
        assert_eq!(table.list(unknown), AclList::CLOSED);
        assert_eq!(table.unresolved_users(), 1);
        let known = table.use_id(3);
        table.purge();
        assert_eq!(table.len(), 2);
        table.release(unknown);
        assert_eq!(table.unresolved_users(), 0);
        let fresh = table.intern(AclList::CLOSED);
        assert_eq!(table.id(fresh), 10);
        assert_eq!(table.intern(AclList::OPEN), known);
    }
}
