//! Storage of the znodes in memory: numbered slots, and links between parents, children and siblings.
//!
//! A znode's slot number is always greater than its parent's. So a walk through the slots in order meets parents before
//! their children, which `image` relies on. A slot has room only for a persistent leaf that is as it was created. Any other
//! znode has `Details` too. Deliberately absent: what stats mean, ACLs, the digest of the tree.

use super::acl_table::AclSlot;
use super::index::{PathHasher, PathIndex};
use super::large::{LargeZnodes, listed_len};
use super::payloads::{Payload, Payloads};
use super::pool::Pool;
use std::cmp::Ordering;
use std::collections::BTreeSet;
use zkctl_proto::format::snapshot::StoredStat;

pub(super) const NIL: u32 = u32::MAX;
pub(super) const ROOT: u32 = 0;

// Bits of `Slot::packed`.
const NULL_DATA: u64 = 1 << 62;
const HIDDEN: u64 = 1 << 61;
const HAS_DETAILS: u64 = 1 << 60;
const FLAGS: u64 = NULL_DATA | HIDDEN | HAS_DETAILS;
const ACL_BITS: u32 = 16;
/// Enough until the year 2527.
const TIME_BITS: u32 = 44;

/// The memory of a slot and its entry in the index.
pub(super) const ZNODE_BYTES: u64 = size_of::<Slot>() as u64 + 16;

/// Payloads are relocated while free cells take more than this part of the znodes' memory, plus these bytes. The bytes are
/// about one page for each cell size.
const FREE_CELLS_PART: u64 = 16;
const FREE_CELLS_BYTES: u64 = 4 << 20;
/// The relocation visits all znodes in the time in which this part of their memory is freed.
const SWEEP_PART: u64 = 32;

#[derive(Clone, Copy)]
struct Slot {
    parent: u32,
    next: u32,
    /// The previous sibling. A first child has none, and holds its parent's `Arena::deeper_count` instead.
    prev: u32,
    /// See `super::content_crc`; 0 below `/zookeeper`.
    content_crc: u32,
    payload: Payload,
    czxid: i64,
    /// Flags. Below them the number of the details, or else ctime and ACL.
    packed: u64,
}

#[derive(Clone, Copy, PartialEq)]
#[repr(align(64))]
struct Details {
    first_child: u32,
    children: u32,
    acl: AclSlot,
    version: i32,
    cversion: i32,
    aversion: i32,
    mzxid: i64,
    pzxid: i64,
    ctime: i64,
    mtime: i64,
    owner: i64,
}

const _: () = assert!(size_of::<Slot>() == 40 && size_of::<Details>() == 64);

impl Details {
    #[inline]
    fn of_leaf(stat: &StoredStat, acl: AclSlot) -> Details {
        let StoredStat { czxid: _, mzxid, ctime, mtime, version, cversion, aversion, owner, pzxid } = *stat;
        let (first_child, children) = (NIL, 0);
        Details { first_child, children, acl, version, cversion, aversion, mzxid, pzxid, ctime, mtime, owner }
    }

    /// What a slot without details stands for.
    #[inline]
    fn implied(czxid: i64, packed: u64) -> Details {
        let ctime = ((packed & !FLAGS) >> ACL_BITS) as i64;
        let stat = StoredStat { mzxid: czxid, pzxid: czxid, ctime, mtime: ctime, ..StoredStat::default() };
        Details::of_leaf(&stat, AclSlot::from_short(packed as u16))
    }

    /// The bits from which `implied` gives these details back, if there are any.
    #[inline]
    fn pack(&self, czxid: i64) -> Option<u64> {
        let packed = (self.ctime as u64 % (1 << TIME_BITS)) << ACL_BITS | u64::from(self.acl.short());
        (Details::implied(czxid, packed) == *self).then_some(packed)
    }
}

#[derive(Clone, Copy)]
pub(super) struct Node<'a> {
    arena: &'a Arena,
    slot: &'a Slot,
}

impl<'a> Node<'a> {
    /// Whether the znode is below `/zookeeper`, and so left out of the digest.
    pub(super) fn is_outside_digest(self) -> bool {
        self.slot.packed & HIDDEN != 0
    }

    #[inline(always)]
    fn details(self) -> Details {
        match self.slot.packed & HAS_DETAILS {
            0 => Details::implied(self.slot.czxid, self.slot.packed),
            _ => self.arena.details[self.slot.packed as u32],
        }
    }

    pub(super) fn parent(self) -> u32 {
        self.slot.parent
    }

    #[inline]
    pub(super) fn child_count(self) -> u32 {
        self.details().children
    }

    #[inline]
    pub(super) fn acl(self) -> AclSlot {
        self.details().acl
    }

    pub(super) fn owner(self) -> i64 {
        self.details().owner
    }

    #[inline]
    pub(super) fn name(self) -> &'a [u8] {
        self.arena.payloads.get(self.slot.payload).0
    }

    #[inline]
    pub(super) fn data(self) -> Option<&'a [u8]> {
        (self.slot.packed & NULL_DATA == 0).then(|| self.arena.payloads.get(self.slot.payload).1)
    }

    #[inline]
    pub(super) fn data_len(self) -> usize {
        self.arena.payloads.get(self.slot.payload).1.len()
    }

    #[inline]
    pub(super) fn stat(self) -> StoredStat {
        let Details { version, cversion, aversion, mzxid, pzxid, ctime, mtime, owner, .. } = self.details();
        StoredStat { czxid: self.slot.czxid, mzxid, ctime, mtime, version, cversion, aversion, owner, pzxid }
    }

    pub(super) fn content_crc(self) -> u32 {
        self.slot.content_crc
    }

    /// The znode's digest; 0 below `/zookeeper`.
    #[inline]
    pub(super) fn digest(self) -> u32 {
        if self.is_outside_digest() { 0 } else { super::node_digest(self.slot.content_crc, &self.stat()) }
    }
}

/// A znode that is about to be created.
pub(super) struct NewNode<'a> {
    pub(super) parent: u32,
    pub(super) name: &'a [u8],
    /// Hash of its path.
    pub(super) hash: u32,
    pub(super) data: Option<&'a [u8]>,
    pub(super) content_crc: u32,
    pub(super) stat: &'a StoredStat,
    pub(super) acl: AclSlot,
    pub(super) is_outside_digest: bool,
}

pub(super) struct Arena {
    slots: Pool<Slot>,
    details: Pool<Details>,
    payloads: Payloads,
    /// The slot whose payload is relocated next.
    sweep: u32,
    pub(super) large: LargeZnodes,
    pub(super) index: PathIndex,
    pub(super) hasher: PathHasher,
    /// What `find_parent` found last: siblings are often created one after the other.
    last_parent: (Vec<u8>, u32),
    /// The znodes that have got a child out of order since `order_children`.
    unordered: Vec<u32>,
}

impl Arena {
    pub(super) fn new(seed: u64) -> Arena {
        let mut arena = Arena {
            slots: Pool::new(),
            details: Pool::new(),
            payloads: Payloads::new(),
            sweep: ROOT,
            large: LargeZnodes::default(),
            index: PathIndex::new(),
            hasher: PathHasher::new(seed),
            last_parent: (Vec::new(), ROOT),
            unordered: Vec::new(),
        };
        let payload = arena.payloads.add(b"", b"");
        let root = Slot { parent: NIL, next: NIL, prev: NIL, content_crc: 0, payload, czxid: 0, packed: 0 };
        arena.slots.add(root);
        arena
    }

    /// Number of znodes, the root included.
    pub(super) fn live(&self) -> usize {
        self.slots.used() as usize
    }

    /// The memory of the znodes. What deleted ones have left is used again or freed, and does not count.
    pub(super) fn memory_bytes(&self) -> u64 {
        let details = u64::from(self.details.used()) * size_of::<Details>() as u64;
        self.live() as u64 * ZNODE_BYTES + details + self.payloads.used_bytes
    }

    /// The free cells beyond those that any tree may have.
    pub(super) fn unused_bytes(&self) -> u64 {
        self.payloads.free_bytes.saturating_sub(FREE_CELLS_BYTES)
    }

    /// One more than the highest slot ever used.
    pub(super) fn end(&self) -> u32 {
        self.slots.end()
    }

    /// Whether a slot below `end` holds a znode. No other may be passed to `node`.
    pub(super) fn is_live(&self, index: u32) -> bool {
        self.slots.contains(index)
    }

    #[inline]
    pub(super) fn node(&self, index: u32) -> Node<'_> {
        Node { arena: self, slot: &self.slots[index] }
    }

    /// Gives the znode details if it has none. It keeps them until it is removed.
    #[inline]
    fn details_mut(&mut self, index: u32) -> &mut Details {
        let slot = &mut self.slots[index];
        if slot.packed & HAS_DETAILS == 0 {
            let number = self.details.add(Details::implied(slot.czxid, slot.packed));
            slot.packed = slot.packed & FLAGS | HAS_DETAILS | u64::from(number);
        }
        &mut self.details[slot.packed as u32]
    }

    #[inline]
    pub(super) fn set_stat(&mut self, index: u32, stat: &StoredStat) {
        let details = self.details_mut(index);
        let Details { first_child, children, acl, cversion, .. } = *details;
        *details = Details { first_child, children, ..Details::of_leaf(stat, acl) };
        self.large.on_counter(index, cversion, stat.cversion);
        self.slots[index].czxid = stat.czxid;
    }

    /// Returns the ACL that the znode had.
    pub(super) fn replace_acl(&mut self, index: u32, acl: AclSlot) -> AclSlot {
        std::mem::replace(&mut self.details_mut(index).acl, acl)
    }

    /// `content_crc` is ignored below `/zookeeper`.
    pub(super) fn set_data(&mut self, index: u32, data: Option<&[u8]>, content_crc: u32) {
        let slot = &mut self.slots[index];
        let old = slot.payload;
        self.large.on_value(index, self.payloads.get(old).1.len(), data.unwrap_or_default().len());
        slot.payload = self.payloads.set_data(slot.payload, data.unwrap_or_default());
        slot.packed = slot.packed & !NULL_DATA | if data.is_none() { NULL_DATA } else { 0 };
        slot.content_crc = if slot.packed & HIDDEN == 0 { content_crc } else { 0 };
        if slot.payload != old {
            self.compact(old);
        }
    }

    /// Relocates some payloads if too many cells are free, like the active defragmentation of Redis. The work is in proportion
    /// to the cell that was just `freed`, so the free cells stay bounded and no txn takes long.
    fn compact(&mut self, freed: Payload) {
        let bytes = self.memory_bytes();
        if self.unused_bytes() <= bytes / FREE_CELLS_PART {
            return;
        }
        let share = SWEEP_PART * (ZNODE_BYTES + freed.len_in_cell() as u64);
        let mut buffer = Vec::new();
        for _ in 0..(share * self.live() as u64).div_ceil(bytes) {
            let index = self.slots.next_used(self.sweep).unwrap_or(ROOT);
            self.sweep = index + 1;
            let slot = &mut self.slots[index];
            slot.payload = self.payloads.relocate(slot.payload, &mut buffer);
        }
    }

    /// `hash` is that of the child's path.
    #[inline]
    pub(super) fn child(&self, parent: u32, name: &[u8], hash: u32) -> Option<u32> {
        self.index.find(hash, |index| {
            let node = self.node(index);
            node.parent() == parent && node.name() == name
        })
    }

    /// Finds a znode by its path; both `/` and the empty path mean the root.
    pub(super) fn find(&self, path: &[u8]) -> Option<u32> {
        self.find_hashed(path, self.hasher.hash(path))
    }

    pub(super) fn find_hashed(&self, path: &[u8], hash: u32) -> Option<u32> {
        if path.is_empty() || path == b"/" {
            return Some(ROOT);
        }
        self.index.find(hash, |index| self.has_path(index, path))
    }

    /// Like `find_hashed`, and faster if the path is the same as last time. Only the empty path means the root:
    /// otherwise `//a` in a corrupt file would become `/a`, with the digest of `//a`.
    #[inline]
    pub(super) fn find_parent(&mut self, path: &[u8], hash: u32) -> Option<u32> {
        if self.last_parent.0 != path {
            self.last_parent.1 = self.find_hashed(path, hash).filter(|_| path != b"/")?;
            path.clone_into(&mut self.last_parent.0);
        }
        Some(self.last_parent.1)
    }

    fn has_path(&self, mut index: u32, mut path: &[u8]) -> bool {
        while index != ROOT {
            let node = self.node(index);
            let Some([above @ .., b'/']) = path.strip_suffix(node.name()) else { return false };
            (index, path) = (node.parent(), above);
        }
        path.is_empty()
    }

    /// Creates a znode and returns its slot: the lowest free one above the parent's, or a new one. The caller has
    /// checked that the parent has no child of this name.
    #[inline]
    pub(super) fn insert(&mut self, new: &NewNode<'_>) -> u32 {
        let NewNode { parent, stat, .. } = *new;
        let details = Details::of_leaf(stat, new.acl);
        let rest =
            details.pack(stat.czxid).unwrap_or_else(|| HAS_DETAILS | u64::from(self.details.add(details)));
        let (hidden, content_crc) = if new.is_outside_digest { (HIDDEN, 0) } else { (0, new.content_crc) };
        let packed = hidden | if new.data.is_none() { NULL_DATA } else { 0 } | rest;
        let payload = self.payloads.add(new.name, new.data.unwrap_or_default());
        let slot = Slot { parent, next: NIL, prev: 0, content_crc, payload, czxid: stat.czxid, packed };
        let index = self.slots.add_from(parent + 1, slot);
        assert!(index > parent && index < NIL, "slot {index} below slot {parent}");
        let above = self.details_mut(parent);
        above.children += 1;
        let children = above.children;
        let next = std::mem::replace(&mut above.first_child, index);
        if next != NIL {
            self.slots[index].next = next;
            self.slots[index].prev = std::mem::replace(&mut self.slots[next].prev, index);
            if self.unordered.last() != Some(&parent) && self.compare_siblings(index, next).is_gt() {
                self.unordered.push(parent);
            }
        }
        self.change_deeper_counts(parent, 1);
        self.index.insert(new.hash, index);
        self.large.on_counter(index, 0, stat.cversion);
        self.large.on_value(index, 0, new.data.unwrap_or_default().len());
        if self.large.on_child_added(parent, children, new.name) {
            self.large.add_list(parent, self.listed_bytes(parent) as u64);
        }
        index
    }

    /// Children are listed by descending czxid, and then by descending name. That follows from the tree alone, so all servers agree,
    /// and a new child is nearly always the first.
    #[inline]
    fn compare_siblings(&self, a: u32, b: u32) -> Ordering {
        let by_name = || self.node(b).name().cmp(self.node(a).name());
        self.slots[b].czxid.cmp(&self.slots[a].czxid).then_with(by_name)
    }

    /// Puts the children that were inserted out of order in their places: all of them, or only the first ones, which have this czxid.
    #[inline]
    pub(super) fn order_children(&mut self, czxid: Option<i64>) {
        if self.unordered.is_empty() {
            return;
        }
        for parent in BTreeSet::from_iter(std::mem::take(&mut self.unordered)) {
            if self.is_live(parent) {
                self.order_children_of(parent, czxid);
            }
        }
    }

    fn order_children_of(&mut self, parent: u32, only_czxid: Option<i64>) {
        let all = self.children(parent).map(|child| (self.slots[child].czxid, child));
        let mut children =
            Vec::from_iter(all.take_while(|(czxid, _)| only_czxid.is_none_or(|only| only == *czxid)));
        let (Some(&(_, first)), Some(&(_, last))) = (children.first(), children.last()) else { return };
        let (deeper_count, mut next) = (self.slots[first].prev, self.slots[last].next);
        // The last one first. Unequal czxids are compared without a look at the slots.
        children.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| self.compare_siblings(b.1, a.1)));
        for (_, child) in children {
            (self.slots[child].prev, self.slots[child].next) = (deeper_count, next);
            if next != NIL {
                self.slots[next].prev = child;
            }
            next = child;
        }
        self.details_mut(parent).first_child = next;
    }

    /// `hash` is that of the znode's path.
    pub(super) fn remove(&mut self, index: u32, hash: u32) {
        let node = self.node(index);
        assert!(
            self.is_live(index) && node.child_count() == 0 && index != ROOT,
            "slot {index} cannot be removed"
        );
        let Slot { parent, next, prev, payload, packed, .. } = *node.slot;
        self.index.remove(hash, index);
        if self.last_parent.1 == index {
            self.last_parent = (Vec::new(), ROOT);
        }
        let above = self.details_mut(parent);
        above.children -= 1;
        let children = above.children;
        if above.first_child == index {
            above.first_child = next;
        } else {
            self.slots[prev].next = next;
        }
        if next != NIL {
            self.slots[next].prev = prev;
        }
        self.change_deeper_counts(parent, -1);
        if packed & HAS_DETAILS != 0 {
            self.large.on_counter(index, self.details[packed as u32].cversion, 0);
            self.details.release(packed as u32);
        }
        let (name, data) = self.payloads.get(payload);
        self.large.on_value(index, data.len(), 0);
        self.large.on_child_removed(parent, children, name);
        self.payloads.remove(payload);
        self.slots.release(index);
        self.compact(payload);
    }

    /// The number of znodes below a znode, at any depth.
    pub(super) fn descendants(&self, index: u32) -> usize {
        if index == ROOT {
            return self.live() - 1;
        }
        self.node(index).details().children as usize + self.deeper_count(index) as usize
    }

    /// The number of znodes below the children of a znode. It is not kept for the root.
    fn deeper_count(&self, index: u32) -> u32 {
        match self.node(index).details().first_child {
            NIL => 0,
            first => self.slots[first].prev,
        }
    }

    /// Counts a child that `parent` has gained or lost in all its ancestors.
    #[inline]
    fn change_deeper_counts(&mut self, parent: u32, change: i32) {
        let mut ancestor = self.slots[parent].parent;
        while ancestor != ROOT && ancestor != NIL {
            let Slot { parent: above, packed, .. } = self.slots[ancestor];
            let count = &mut self.slots[self.details[packed as u32].first_child].prev;
            *count = count.wrapping_add_signed(change);
            ancestor = above;
        }
    }

    /// The bytes that the names of a znode's children take in an answer.
    pub(super) fn listed_bytes(&self, index: u32) -> usize {
        let measure = || self.children(index).map(|child| listed_len(self.node(child).name())).sum();
        self.large.list_bytes(index).unwrap_or_else(measure) as usize
    }

    pub(super) fn next_sibling(&self, index: u32) -> u32 {
        self.slots[index].next
    }

    /// Appends a znode's path to `out`; appends nothing for the root.
    pub(super) fn push_path(&self, index: u32, out: &mut Vec<u8>) {
        let upwards = std::iter::successors(Some(index), |&at| Some(self.slots[at].parent));
        let names = upwards.take_while(|&at| at != ROOT).map(|at| self.node(at).name());
        let mut end = out.len() + names.clone().map(|name| name.len() + 1).sum::<usize>();
        out.resize(end, b'/');
        for name in names {
            out[end - name.len()..end].copy_from_slice(name);
            end -= name.len() + 1;
        }
    }

    /// Slots of a znode's children, in the order of `compare_siblings`.
    pub(super) fn children(&self, index: u32) -> impl Iterator<Item = u32> {
        let first = self.node(index).details().first_child;
        std::iter::successors((first != NIL).then_some(first), |&at| {
            Some(self.slots[at].next).filter(|&next| next != NIL)
        })
    }

    /// Panics if the index or the details hold anything of removed znodes.
    #[cfg(test)]
    pub(super) fn audit(&self) {
        assert_eq!(self.index.len(), self.live() - 1, "entries in the index");
        let with_details = (0..self.end())
            .filter(|&index| self.is_live(index) && self.slots[index].packed & HAS_DETAILS != 0);
        assert_eq!(with_details.count(), self.details.used() as usize, "znodes with details");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Stats that fit into a slot, and those that differ from them in one field or in all.
    fn stats() -> impl Strategy<Value = StoredStat> {
        let edges =
            vec![0, 1, -1, (1 << TIME_BITS) - 1, 1 << TIME_BITS, i64::MIN, i64::MAX, 0x7fff_ffff, 1 << 31];
        let number = || prop_oneof![prop::sample::select(edges.clone()), any::<i64>(), 0..1i64 << TIME_BITS];
        (number(), number(), number(), 0..14u8).prop_map(|(zxid, time, other, field)| {
            let or = |this: u8, usual: i64| {
                if field == this || field == 8 { other ^ i64::from(this / 4) } else { usual }
            };
            StoredStat {
                czxid: zxid,
                mzxid: or(0, zxid),
                ctime: time,
                mtime: or(1, time),
                version: or(2, 0) as i32,
                cversion: or(4, 0) as i32,
                aversion: or(3, 0) as i32,
                owner: or(5, 0),
                pzxid: or(6, zxid),
            }
        })
    }

    fn acls() -> impl Strategy<Value = AclSlot> {
        prop::sample::select(vec![0, 1, 0xfffe, 0xffff, 0x1_0000, u32::MAX - 1, u32::MAX])
            .prop_map(AclSlot::at)
    }

    #[derive(Debug, PartialEq)]
    struct Expected {
        path: Vec<u8>,
        data: Option<Vec<u8>>,
        stat: StoredStat,
        acl: AclSlot,
        children: Vec<u32>,
    }

    fn read(arena: &Arena, index: u32) -> Expected {
        let (node, mut path) = (arena.node(index), Vec::new());
        arena.push_path(index, &mut path);
        let (data, children) = (node.data().map(<[u8]>::to_vec), arena.children(index).collect());
        Expected { path, data, stat: node.stat(), acl: node.acl(), children }
    }

    #[test]
    fn scattered_deletes_leave_few_free_cells() {
        let (mut arena, mut prng, mut held) = (Arena::new(1), zkctl_proto::prng::Prng::new(1), Vec::new());
        let data_of = |name: &[u8], len: usize| name.repeat(len / name.len());
        for len in [200, 1900, 700, 100] {
            for number in 0..(24 << 20) / (len + 64) {
                let name = format!("{len}-{number}").into_bytes();
                let hash = prng.next_u64() as u32;
                let index = arena.insert(&NewNode {
                    parent: ROOT,
                    name: &name,
                    hash,
                    data: Some(&data_of(&name, len)),
                    content_crc: 0,
                    stat: &StoredStat::default(),
                    acl: AclSlot::OPEN,
                    is_outside_digest: false,
                });
                held.push((index, hash, name, len));
            }
            for _ in 0..held.len() * 7 / 8 {
                let (index, hash, ..) = held.swap_remove(prng.below(held.len() as u64) as usize);
                arena.remove(index, hash);
                assert!(arena.payloads.free_bytes < arena.memory_bytes() / 10 + FREE_CELLS_BYTES);
            }
            for (index, hash, name, len) in &held {
                assert_eq!(arena.child(ROOT, name, *hash), Some(*index));
                assert_eq!(arena.node(*index).data(), Some(&data_of(name, *len)[..]));
            }
            arena.audit();
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn every_field_comes_back_as_it_was_stored(
            steps in prop::collection::vec((0..8u8, any::<usize>(), stats(), acls(), prop::option::of(0..40usize)), 0..150),
        ) {
            let mut arena = Arena::new(1);
            let mut model = std::collections::BTreeMap::from([(ROOT, read(&arena, ROOT))]);
            for (number, (step, pick, stat, acl, len)) in steps.into_iter().enumerate() {
                let data = len.map(|len| vec![number as u8; len]);
                let (&index, it) = { let len = model.len(); model.iter_mut().nth(pick % len).unwrap() };
                match step {
                    0 => { arena.set_stat(index, &stat); it.stat = stat; }
                    1 => { arena.set_data(index, data.as_deref(), 0); it.data = data; }
                    2 => prop_assert_eq!(arena.replace_acl(index, acl), std::mem::replace(&mut it.acl, acl)),
                    3 | 4 if index != ROOT && it.children.is_empty() => {
                        let hash = arena.hasher.hash(&it.path);
                        prop_assert_eq!(arena.find_parent(&it.path, hash), Some(index));
                        arena.remove(index, hash);
                        prop_assert_eq!(arena.find_parent(&it.path, hash), None);
                        model.remove(&index);
                        model.values_mut().for_each(|other| other.children.retain(|&child| child != index));
                    }
                    _ => {
                        let name = number.to_string().into_bytes();
                        let path = [&it.path[..], b"/", &name].concat();
                        let child = arena.insert(&NewNode {
                            parent: index, name: &name, hash: arena.hasher.hash(&path), data: data.as_deref(),
                            content_crc: 0, stat: &stat, acl, is_outside_digest: pick % 2 == 0,
                        });
                        it.children.insert(0, child);
                        prop_assert_eq!(model.insert(child, Expected { path, data, stat, acl, children: vec![] }), None);
                    }
                }
            }
            arena.audit();
            for (&index, expected) in &model {
                prop_assert_eq!(&read(&arena, index), expected);
                prop_assert_eq!(arena.find(&expected.path), Some(index));
                let below = [&expected.path[..], b"/"].concat();
                prop_assert_eq!(arena.descendants(index), model.values().filter(|it| it.path.starts_with(&below)).count());
                // Paths with the same hash are told apart.
                let hash = arena.hasher.hash(&expected.path);
                for other in [[b"/", &expected.path[..], b"1"].concat(), [b"/x", &expected.path[..]].concat()] {
                    prop_assert_eq!(arena.find_hashed(&other, hash), None);
                }
            }
        }
    }
}
