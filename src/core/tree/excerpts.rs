//! Answers that are copied from the tree piece by piece, as their clients read them, and still show it at one zxid.
//!
//! An excerpt is an answer with gaps. A gap stands for the data of a znode, or for a list of znodes, of which it keeps about
//! a bit each. Before a txn changes what a gap has yet to copy, the old data or name is saved. Lists have no order, so a saved
//! name can be sent at any time. A list of children is walked only as it is copied, so millions of them pause no turn.

use super::arena::{Arena, NIL};
use super::columns::{ChosenChildren, Column, UncopiedColumn};
use super::saved::{SavedNames, SavedValues, ValuePlace};
use super::slots::{ENTRY_BYTES, Slots};
use super::{Tree, Znode};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use zkctl_proto::jute;
use zkctl_proto::memory::SHARED_ALLOCATION_MAX;

/// Chosen by the caller, so that it is not used again after the tree was replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ExcerptId(pub(crate) u64);

/// The znodes of a list that are still to be copied.
enum Uncopied {
    Listed(Slots),
    /// The child `next` and the siblings that follow it. The others are `passed`: they were copied, or created later.
    Children {
        next: u32,
        passed: Slots,
    },
}

impl Uncopied {
    fn pop(&mut self, arena: &Arena) -> Option<u32> {
        match self {
            Uncopied::Listed(slots) => slots.pop(),
            Uncopied::Children { next: NIL, .. } => None,
            Uncopied::Children { next, passed } => {
                passed.insert(*next);
                Some(std::mem::replace(next, arena.next_sibling(*next)))
            }
        }
    }

    /// Takes out a znode that is about to be deleted. False if it was not to be copied.
    fn remove(&mut self, arena: &Arena, slot: u32) -> bool {
        match self {
            Uncopied::Listed(slots) => slots.remove(slot),
            Uncopied::Children { next, .. } if *next == slot => {
                *next = arena.next_sibling(slot);
                true
            }
            Uncopied::Children { next, passed } => *next != NIL && !passed.contains(slot),
        }
    }

    fn memory_bytes(&self) -> usize {
        let (Uncopied::Listed(slots) | Uncopied::Children { passed: slots, .. }) = self;
        slots.memory_bytes()
    }
}

struct List {
    uncopied: Uncopied,
    /// The encoded entries of znodes that were deleted before they were copied.
    saved: SavedNames,
}

enum OldData {
    /// All gaps for the znode share it.
    Shared(Arc<[u8]>),
    /// In `Excerpt::values`.
    Own(ValuePlace),
}

enum Source {
    /// `saved` is the data as it was, once the znode has changed.
    Data {
        copied: usize,
        saved: Option<OldData>,
    },
    List(List),
    Column(Box<UncopiedColumn>),
}

/// A part of an answer that is still in the tree.
pub(crate) struct Gap {
    /// Its position in the answer's buffer.
    pub(crate) at: usize,
    pub(crate) len: usize,
    /// The znode with the data, or the parent of the listed names. `NIL` for a list of whole paths.
    slot: u32,
    source: Source,
}

impl Gap {
    pub(crate) fn of_data(at: usize, znode: Znode<'_>) -> Gap {
        Gap {
            at,
            len: znode.node.data_len(),
            slot: znode.index,
            source: Source::Data { copied: 0, saved: None },
        }
    }

    pub(crate) fn of_children(at: usize, parent: Znode<'_>) -> Gap {
        let arena = &parent.tree.arena;
        let next = arena.children(parent.index).next().unwrap_or(NIL);
        let children = Uncopied::Children { next, passed: Slots::default() };
        Gap::of_list(at, parent.listed_bytes(), parent.index, children)
    }

    pub(crate) fn of_paths<'a>(at: usize, znodes: impl Iterator<Item = (String, Znode<'a>)>) -> Gap {
        let (mut slots, mut len) = (Slots::default(), 0);
        for (path, znode) in znodes {
            slots.insert(znode.index);
            len += 4 + path.len();
        }
        Gap::of_list(at, len, NIL, Uncopied::Listed(slots))
    }

    pub(crate) fn of_column(at: usize, chosen: &ChosenChildren<'_>, column: Column) -> Gap {
        let source = Source::Column(Box::new(chosen.uncopied(column)));
        Gap { at, len: chosen.len_of(column), slot: chosen.parent.index, source }
    }

    fn of_list(at: usize, len: usize, slot: u32, uncopied: Uncopied) -> Gap {
        Gap { at, len, slot, source: Source::List(List { uncopied, saved: SavedNames::default() }) }
    }

    /// Without saved names and values.
    pub(crate) fn memory_bytes(&self) -> usize {
        let slots = match &self.source {
            Source::Data { .. } => 0,
            Source::List(list) => list.uncopied.memory_bytes(),
            Source::Column(column) => column.memory_bytes(),
        };
        size_of::<Gap>() + ENTRY_BYTES + slots
    }

    /// Appends to `out` until it has about `enough` bytes. Returns the bytes of saved entries that this has freed.
    fn copy(&mut self, arena: &Arena, values: &SavedValues, enough: usize, out: &mut Vec<u8>) -> usize {
        let (before, mut freed) = (out.len(), 0);
        match &mut self.source {
            Source::Data { copied, saved } => {
                let data = match saved {
                    Some(OldData::Shared(data)) => &data[..],
                    Some(OldData::Own(place)) => values.get(place),
                    None => arena.node(self.slot).data().unwrap_or_default(),
                };
                out.extend_from_slice(&data[*copied..][..self.len.min(enough - before)]);
                *copied += out.len() - before;
            }
            Source::Column(column) => freed = column.copy(arena, enough, out),
            Source::List(list) => {
                while out.len() < enough.min(before + self.len) {
                    if let Some(saved) = list.saved.pop() {
                        freed += saved.len();
                        out.extend_from_slice(&saved);
                    } else {
                        let slot = list.uncopied.pop(arena).expect("a list has its measured length");
                        put_entry(arena, self.slot, slot, out);
                    }
                }
            }
        }
        self.len -= out.len() - before;
        freed
    }
}

/// Encodes a znode for the list of this `parent`.
fn put_entry(arena: &Arena, parent: u32, slot: u32, out: &mut Vec<u8>) {
    if parent != NIL {
        return jute::put_buffer(out, arena.node(slot).name());
    }
    let mut path = Vec::new();
    arena.push_path(slot, &mut path);
    jute::put_buffer(out, &path);
}

struct Excerpt {
    bytes: Vec<u8>,
    copied: usize,
    /// The next one is the last.
    gaps: Vec<Gap>,
    values: SavedValues,
    /// The memory that only this excerpt holds, and that of the saved data which it shares.
    own_bytes: usize,
    shared_bytes: usize,
}

#[derive(Default)]
pub(super) struct Excerpts {
    open: BTreeMap<ExcerptId, Excerpt>,
    /// `Gap::slot` of every gap, with its excerpt and its position there.
    users: BTreeSet<(u32, ExcerptId, usize)>,
    bytes: usize,
    /// Above this, the largest excerpts are closed.
    bytes_max: usize,
}

impl Excerpts {
    fn users_of(&self, slot: u32) -> Vec<(ExcerptId, usize)> {
        let users = self.users.range((slot, ExcerptId(0), 0)..).take_while(|(of, ..)| *of == slot);
        users.map(|(_, id, at)| (*id, *at)).collect()
    }

    fn drop_next_gap(&mut self, id: ExcerptId, excerpt: &mut Excerpt) {
        let Some(gap) = excerpt.gaps.pop() else { return };
        self.users.remove(&(gap.slot, id, excerpt.gaps.len()));
        if let Source::Data { saved: Some(OldData::Shared(data)), .. } = gap.source {
            excerpt.shared_bytes -= data.len();
            self.bytes -= if Arc::strong_count(&data) == 1 { data.len() } else { 0 };
        }
    }

    fn close(&mut self, id: ExcerptId) {
        let Some(mut excerpt) = self.open.remove(&id) else { return };
        while !excerpt.gaps.is_empty() {
            self.drop_next_gap(id, &mut excerpt);
        }
        self.bytes -= excerpt.own_bytes;
    }

    /// This cannot wait for the end of the txn: closing one session can delete gigabytes of paths.
    fn enforce_limit(&mut self) {
        while self.bytes > self.bytes_max
            && let Some((&largest, _)) = self.open.iter().max_by_key(|(_, e)| e.own_bytes + e.shared_bytes)
        {
            self.close(largest);
        }
    }

    /// Must precede any change or removal of a znode's data.
    pub(super) fn save_data(&mut self, arena: &Arena, slot: u32) {
        if self.open.is_empty() {
            return;
        }
        self.save_entry(arena, slot, Column::Data);
        let mut copy = None;
        let users = self.users_of(slot);
        for &(id, at) in &users {
            if let Some(excerpt) = self.open.get_mut(&id)
                && let Source::Data { saved: saved @ None, .. } = &mut excerpt.gaps[at].source
            {
                let data = arena.node(slot).data().unwrap_or_default();
                let has_saved_much = excerpt.shared_bytes > SHARED_ALLOCATION_MAX;
                if has_saved_much && users.len() == 1 && data.len() <= SHARED_ALLOCATION_MAX {
                    let before = excerpt.values.memory_bytes();
                    *saved = Some(OldData::Own(excerpt.values.push(data)));
                    let grown = excerpt.values.memory_bytes() - before;
                    excerpt.own_bytes += grown;
                    self.bytes += grown;
                } else {
                    *saved = Some(OldData::Shared(Arc::clone(copy.get_or_insert_with(|| Arc::from(data)))));
                    excerpt.shared_bytes += data.len();
                }
                self.users.remove(&(slot, id, at));
            }
        }
        self.bytes += copy.map_or(0, |copy| copy.len());
        self.enforce_limit();
    }

    /// Must precede any change of a znode's stat, and its removal.
    #[inline]
    pub(super) fn save_stat(&mut self, arena: &Arena, slot: u32) {
        if !self.open.is_empty() {
            self.save_entry(arena, slot, Column::Stats);
        }
    }

    fn save_entry(&mut self, arena: &Arena, slot: u32, changed: Column) {
        for (id, at) in self.users_of(arena.node(slot).parent()) {
            if let Some(excerpt) = self.open.get_mut(&id)
                && let Source::Column(column) = &mut excerpt.gaps[at].source
            {
                let grown = column.save(arena, slot, changed);
                excerpt.own_bytes += grown;
                self.bytes += grown;
                self.enforce_limit();
            }
        }
    }

    /// Must follow the creation of a znode.
    #[inline]
    pub(super) fn on_created(&mut self, parent: u32, slot: u32) {
        if self.open.is_empty() {
            return;
        }
        for (id, at) in self.users_of(parent) {
            if let Some(excerpt) = self.open.get_mut(&id)
                && let Source::List(List { uncopied, .. }) = &mut excerpt.gaps[at].source
            {
                let before = uncopied.memory_bytes();
                if let Uncopied::Children { passed, .. } = uncopied {
                    passed.insert(slot);
                }
                let grown = uncopied.memory_bytes() - before;
                excerpt.own_bytes += grown;
                self.bytes += grown;
            }
        }
        self.enforce_limit();
    }

    /// Must precede the removal of a znode.
    pub(super) fn save_name(&mut self, arena: &Arena, slot: u32) {
        if self.open.is_empty() {
            return;
        }
        self.save_entry(arena, slot, Column::Names);
        for parent in [arena.node(slot).parent(), NIL] {
            for (id, at) in self.users_of(parent) {
                if let Some(excerpt) = self.open.get_mut(&id)
                    && let Source::List(list) = &mut excerpt.gaps[at].source
                    && list.uncopied.remove(arena, slot)
                {
                    let mut entry = Vec::new();
                    put_entry(arena, parent, slot, &mut entry);
                    list.saved.push(&entry);
                    excerpt.own_bytes += entry.len();
                    self.bytes += entry.len();
                    self.enforce_limit();
                }
            }
        }
    }
}

impl Tree {
    /// Keeps `bytes` with their gaps. No txn may have been applied since the gaps were made.
    pub(crate) fn open_excerpt(&mut self, id: ExcerptId, bytes: Vec<u8>, mut gaps: Vec<Gap>) {
        let all = &mut self.excerpts;
        gaps.reverse();
        all.users.extend(gaps.iter().enumerate().map(|(at, gap)| (gap.slot, id, at)));
        let own_bytes = bytes.len() + gaps.iter().map(Gap::memory_bytes).sum::<usize>();
        all.bytes += own_bytes;
        all.open.insert(
            id,
            Excerpt { bytes, copied: 0, gaps, values: SavedValues::default(), own_bytes, shared_bytes: 0 },
        );
        all.enforce_limit();
    }

    /// Appends to `out` until it has about `enough` bytes. True if that was all, and the excerpt is closed. `None` if it was
    /// closed earlier, for lack of memory.
    pub(crate) fn read_excerpt(&mut self, id: ExcerptId, enough: usize, out: &mut Vec<u8>) -> Option<bool> {
        let all = &mut self.excerpts;
        let mut excerpt = all.open.remove(&id)?;
        let is_complete =
            |excerpt: &Excerpt| excerpt.gaps.is_empty() && excerpt.copied == excerpt.bytes.len();
        while out.len() < enough && !is_complete(&excerpt) {
            match excerpt.gaps.last_mut() {
                Some(gap) if gap.at == excerpt.copied => {
                    let before = gap.memory_bytes();
                    let freed = gap.copy(&self.arena, &excerpt.values, enough, out);
                    let grown = gap.memory_bytes().saturating_sub(before);
                    excerpt.own_bytes = excerpt.own_bytes + grown - freed;
                    all.bytes = all.bytes + grown - freed;
                    if gap.len == 0 {
                        all.drop_next_gap(id, &mut excerpt);
                    }
                }
                next => {
                    let end = next.map_or(excerpt.bytes.len(), |gap| gap.at);
                    let len = (end - excerpt.copied).min(enough - out.len());
                    out.extend_from_slice(&excerpt.bytes[excerpt.copied..][..len]);
                    excerpt.copied += len;
                }
            }
        }
        if is_complete(&excerpt) {
            all.bytes -= excerpt.own_bytes;
            return Some(true);
        }
        all.open.insert(id, excerpt);
        Some(false)
    }

    pub(crate) fn close_excerpt(&mut self, id: ExcerptId) {
        self.excerpts.close(id);
    }

    /// Closes the largest excerpts until the rest fits.
    pub(crate) fn limit_excerpts(&mut self, bytes_max: usize) {
        self.excerpts.bytes_max = bytes_max;
        self.excerpts.enforce_limit();
    }

    /// The memory of all excerpts.
    pub(crate) fn excerpt_bytes(&self) -> usize {
        self.excerpts.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::TreeOptions;
    use zkctl_proto::ids::SessionId;
    use zkctl_proto::wire::acl::AclList;
    use zkctl_proto::wire::opcode::OpCode;
    use zkctl_proto::wire::txn::{CreateKind, CreateTxn, Txn, TxnHeader};
    use zkctl_proto::zxid::Zxid;

    #[test]
    fn data_is_saved_only_when_it_changes() {
        let mut tree = Tree::new(TreeOptions::default());
        let apply = |tree: &mut Tree, op, txn: Txn<'_>| {
            let zxid = Zxid(tree.last_zxid().0 + 1);
            tree.apply(
                &TxnHeader { session: SessionId(1), cxid: 1, zxid, time: 1, op },
                &txn,
                None,
                &mut |_| {},
            );
        };
        apply(&mut tree, OpCode::SetData, Txn::SetData { path: "/", data: Some(&[7; 100_000]), version: 1 });
        let (id, gap, mut out) = (ExcerptId(1), Gap::of_data(0, tree.find("/").unwrap()), Vec::new());
        tree.limit_excerpts(usize::MAX);
        tree.open_excerpt(id, Vec::new(), vec![gap]);
        let kind = CreateKind::Plain { ephemeral: false };
        let child = CreateTxn { path: "/a", data: None, acl: AclList::OPEN, kind, parent_cversion: -1 };
        apply(&mut tree, OpCode::Create, Txn::Create(child));
        apply(&mut tree, OpCode::Delete, Txn::Delete { path: "/a" });
        apply(&mut tree, OpCode::SetAcl, Txn::SetAcl { path: "/", acl: AclList::OPEN, version: 1 });
        assert!(tree.excerpt_bytes() < 1000);
        apply(&mut tree, OpCode::SetData, Txn::SetData { path: "/", data: None, version: 2 });
        assert_eq!(tree.read_excerpt(id, usize::MAX, &mut out), Some(true));
        assert_eq!(out, [7; 100_000]);
    }

    #[test]
    fn children_are_visited_only_as_they_are_copied() {
        let mut tree = Tree::new(TreeOptions::default());
        for number in 1..=64_000 {
            let (path, kind) = (&format!("/{number:06}"), CreateKind::Plain { ephemeral: false });
            let create = CreateTxn { path, data: None, acl: AclList::OPEN, kind, parent_cversion: -1 };
            let header =
                TxnHeader { session: SessionId(1), cxid: 1, zxid: Zxid(number), time: 1, op: OpCode::Create };
            tree.apply(&header, &Txn::Create(create), None, &mut |_| {});
        }
        let (id, gap, mut out) = (ExcerptId(1), Gap::of_children(0, tree.find("/").unwrap()), Vec::new());
        let len = gap.len;
        tree.limit_excerpts(usize::MAX);
        tree.open_excerpt(id, Vec::new(), vec![gap]);
        assert!(tree.excerpt_bytes() < 1000);
        assert_eq!(tree.read_excerpt(id, len / 2, &mut out), Some(false));
        assert_eq!(tree.excerpt_bytes() / (100 * ENTRY_BYTES), 5);
        assert_eq!(tree.read_excerpt(id, usize::MAX, &mut out), Some(true));
        assert_eq!((out.len(), tree.excerpt_bytes()), (64_000 * 10 + 4 + "zookeeper".len(), 0));
    }
}
