//! Changes that are proposed but not yet applied: the latest state of every znode that they touch.
//!
//! This is Apache ZooKeeper's `outstandingChanges`, keyed by path. `get` returns the state that a znode will have once all
//! proposals are applied; the digest of the whole tree is predicted in the same way. The changes of the latest proposal
//! can be rolled back, which a failed multi needs. Deliberately absent: the checks whether a change is allowed
//! (`prepare`).

use crate::auth::SharedAcl;
use crate::tree::path::watched_parent;
use crate::tree::{self, ExtendedTypes, OwnerKind, Tree};
use foldhash::quality::FixedState;
use hashbrown::HashTable;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::BuildHasher;
use zkctl_proto::format::snapshot::StoredStat;
use zkctl_proto::ids::SessionId;
use zkctl_proto::zxid::Zxid;

/// The predicted state of a znode that will exist.
#[derive(Clone, Debug)]
pub(super) struct NodeState {
    pub(super) stat: StoredStat,
    pub(super) children: usize,
    pub(super) data_len: usize,
    /// `None` stands for the open ACL.
    pub(super) acl: Option<SharedAcl>,
    pub(super) content_crc: u32,
    /// The znode's share of the tree's digest; 0 below `/zookeeper`.
    pub(super) digest: u32,
}

impl NodeState {
    pub(super) fn refresh(&mut self, hidden: bool) {
        self.digest = if hidden { 0 } else { tree::node_digest(self.content_crc, &self.stat) };
    }

    fn lose_children(&mut self, path: &str, count: usize, zxid: Zxid) {
        self.children = self.children.saturating_sub(count);
        self.stat.pzxid = self.stat.pzxid.max(zxid.wire());
        self.refresh(tree::is_outside_digest(path));
    }
}

#[derive(Debug, Default)]
struct Record {
    path: Box<str>,
    zxid: Zxid,
    /// `None` if the znode will be deleted.
    state: Option<NodeState>,
}

/// What `roll_back` restores: a record as it was before the current proposal changed it.
#[derive(Debug)]
struct Undo {
    slot: u32,
    /// `None` if the record was new.
    before: Option<(Zxid, Option<NodeState>)>,
}

/// A proposed closeSession. A record for each of its ephemerals and their parents could take more memory than the tree.
#[derive(Debug)]
struct Close {
    zxid: Zxid,
    session: SessionId,
    /// Its part of `OutstandingChanges::lost_children`.
    parents: Vec<(u32, usize)>,
}

#[derive(Default)]
pub(super) struct OutstandingChanges {
    records: Vec<Record>,
    free: Vec<u32>,
    by_path: HashTable<u32>,
    hasher: FixedState,
    /// Zxid and record of every proposed change, in order. A proposal that changes a record twice has one entry for it.
    queue: VecDeque<(Zxid, u32)>,
    /// By session: the records of znodes that will be its ephemerals.
    by_owner: BTreeMap<SessionId, BTreeSet<u32>>,
    closes: VecDeque<Close>,
    /// The sessions whose ephemerals in the tree will be deleted, and the zxid with which they will.
    closing: BTreeMap<SessionId, Zxid>,
    /// By the index of a znode that had no record then: how many children `closes` take from it, and the last one's zxid.
    lost_children: BTreeMap<u32, (usize, Zxid)>,
    /// The predicted digest of the tree; `None` if no change is outstanding.
    digest: Option<u64>,
    extended_types: ExtendedTypes,
    undo: Vec<Undo>,
    /// Length of `queue` and the predicted digest when the current proposal began.
    at_begin: (usize, Option<u64>),
}

/// One key for both names of the root: `/`, and the empty string as the parent path of its children.
fn key(path: &str) -> &str {
    if path == "/" { "" } else { path }
}

impl OutstandingChanges {
    pub(super) fn new(seed: u64, extended_types: ExtendedTypes) -> OutstandingChanges {
        OutstandingChanges {
            hasher: FixedState::with_seed(seed),
            extended_types,
            ..OutstandingChanges::default()
        }
    }

    pub(super) fn len(&self) -> usize {
        self.queue.len() + self.closes.len()
    }

    fn slot(&self, path: &str) -> Option<u32> {
        if self.by_path.is_empty() {
            return None;
        }
        let hash = self.hasher.hash_one(path);
        self.by_path.find(hash, |&i| *self.records[i as usize].path == *path).copied()
    }

    /// The state that a znode will have once all proposals are applied; `None` if it will not exist.
    pub(super) fn get(&self, tree: &Tree, path: &str) -> Option<NodeState> {
        let path = key(path);
        if let Some(slot) = self.slot(path) {
            return self.records[slot as usize].state.clone();
        }
        let node = tree.find(path)?;
        let mut state = NodeState {
            stat: node.stored(),
            children: node.child_count(),
            data_len: node.data().map_or(0, <[u8]>::len),
            acl: node.shared_acl().filter(|acl| !acl.is_open()).cloned(),
            content_crc: node.content_crc(),
            digest: node.digest(),
        };
        if self.closes.is_empty() {
            return Some(state);
        }
        if let Some(&(count, zxid)) = self.lost_children.get(&node.index()) {
            state.lose_children(path, count, zxid);
        }
        match OwnerKind::of(state.stat.owner, self.extended_types) {
            OwnerKind::Ephemeral(session) if self.closing.contains_key(&session) => None,
            _ => Some(state),
        }
    }

    /// The digest that the tree will have once all proposals are applied.
    pub(super) fn tree_digest(&self, tree: &Tree) -> u64 {
        self.digest.unwrap_or_else(|| tree.digest())
    }

    /// Deletes all ephemerals that the session will have, and shows their paths to `list`. It cannot be rolled back.
    pub(super) fn close_session(
        &mut self,
        tree: &Tree,
        session: SessionId,
        zxid: Zxid,
        mut list: impl FnMut(&str),
    ) {
        let changed = self.by_owner.get(&session).into_iter().flatten().filter_map(|&slot| {
            let record = &self.records[slot as usize];
            Some((record.path.to_string(), record.state.as_ref()?.digest, true))
        });
        let changed = Vec::from_iter(changed);
        let is_first = !self.closing.contains_key(&session);
        let in_tree = tree.ephemeral_znodes(session).take_while(|_| is_first);
        let in_tree = in_tree.map(|(path, znode)| (path, znode.digest(), false));
        self.closing.entry(session).or_insert(zxid);
        self.closes.push_back(Close { zxid, session, parents: Vec::new() });
        // Most have the same parent as the one before. Its state and digest are computed once for all of them.
        let (mut parent, mut siblings) = (String::new(), 0);
        for (path, digest, has_record) in in_tree.chain(changed) {
            if has_record {
                self.put(tree, &path, zxid, None, digest);
            } else if self.slot(&path).is_none() {
                self.change_digest(tree, digest, 0);
            } else {
                continue;
            }
            list(&path);
            if watched_parent(&path) != parent {
                self.lose_children(tree, &parent, std::mem::take(&mut siblings), zxid);
                watched_parent(&path).clone_into(&mut parent);
            }
            siblings += 1;
        }
        self.lose_children(tree, &parent, siblings, zxid);
    }

    /// The last of `closes` deletes this many children of a znode.
    fn lose_children(&mut self, tree: &Tree, path: &str, count: usize, zxid: Zxid) {
        let Some(mut state) = self.get(tree, path).filter(|_| count > 0) else { return };
        let before = state.digest;
        state.lose_children(path, count, zxid);
        let Some(node) = tree.find(key(path)).filter(|_| self.slot(key(path)).is_none()) else {
            return self.put(tree, path, zxid, Some(state), before);
        };
        self.change_digest(tree, before, state.digest);
        let lost = self.lost_children.entry(node.index()).or_default();
        *lost = (lost.0 + count, zxid);
        self.closes.back_mut().into_iter().for_each(|close| close.parents.push((node.index(), count)));
    }

    fn change_digest(&mut self, tree: &Tree, before: u32, after: u32) {
        self.digest = Some(self.tree_digest(tree).wrapping_sub(before.into()).wrapping_add(after.into()));
    }

    /// Begins a proposal: `roll_back` undoes the changes made from here on.
    pub(super) fn begin(&mut self) {
        self.undo.clear();
        self.at_begin = (self.queue.len(), self.digest);
    }

    pub(super) fn roll_back(&mut self) {
        while let Some(undo) = self.undo.pop() {
            match undo.before {
                Some((zxid, state)) => {
                    self.records[undo.slot as usize].zxid = zxid;
                    self.set_state(undo.slot, state);
                }
                None => self.forget(undo.slot),
            }
        }
        let (queued, digest) = self.at_begin;
        self.queue.truncate(queued);
        self.digest = digest;
    }

    /// Sets a znode's proposed state; `None` deletes it. `digest_before` is its share of the tree's digest until now.
    pub(super) fn put(
        &mut self,
        tree: &Tree,
        path: &str,
        zxid: Zxid,
        state: Option<NodeState>,
        digest_before: u32,
    ) {
        self.change_digest(tree, digest_before, state.as_ref().map_or(0, |s| s.digest));
        let path = key(path);
        let (slot, is_new) = match self.slot(path) {
            Some(slot) => (slot, false),
            None => (self.add(path), true),
        };
        let record = &mut self.records[slot as usize];
        let zxid_before = std::mem::replace(&mut record.zxid, zxid);
        if is_new || zxid_before != zxid {
            self.queue.push_back((zxid, slot));
        }
        let state_before = self.set_state(slot, state);
        let before = (!is_new).then_some((zxid_before, state_before));
        self.undo.push(Undo { slot, before });
    }

    fn add(&mut self, path: &str) -> u32 {
        let record = Record { path: path.into(), ..Record::default() };
        let slot = match self.free.pop() {
            Some(slot) => {
                self.records[slot as usize] = record;
                slot
            }
            None => {
                self.records.push(record);
                (self.records.len() - 1) as u32
            }
        };
        let (hasher, records) = (&self.hasher, &self.records);
        let rehash = |&i: &u32| hasher.hash_one(&*records[i as usize].path);
        self.by_path.insert_unique(hasher.hash_one(path), slot, rehash);
        slot
    }

    /// Replaces the state of a record and updates `by_owner`. Returns the old state.
    fn set_state(&mut self, slot: u32, state: Option<NodeState>) -> Option<NodeState> {
        let extended_types = self.extended_types;
        let owner =
            |state: &Option<NodeState>| match OwnerKind::of(state.as_ref()?.stat.owner, extended_types) {
                OwnerKind::Ephemeral(session) => Some(session),
                _ => None,
            };
        let record = &mut self.records[slot as usize];
        let after = owner(&state);
        let old = std::mem::replace(&mut record.state, state);
        let before = owner(&old);
        if before != after {
            if let Some(session) = before
                && let Some(slots) = self.by_owner.get_mut(&session)
            {
                slots.remove(&slot);
                if slots.is_empty() {
                    self.by_owner.remove(&session);
                }
            }
            if let Some(session) = after {
                self.by_owner.entry(session).or_default().insert(slot);
            }
        }
        old
    }

    fn forget(&mut self, slot: u32) {
        self.set_state(slot, None);
        let path = std::mem::take(&mut self.records[slot as usize].path);
        let hash = self.hasher.hash_one(&*path);
        if let Ok(entry) = self.by_path.find_entry(hash, |&i| i == slot) {
            entry.remove();
        }
        self.free.push(slot);
    }

    /// Drops the changes of all proposals up to `zxid`, which have been applied to the tree.
    pub(super) fn committed(&mut self, zxid: Zxid) {
        while let Some((changed, slot)) = self.queue.pop_front_if(|(changed, _)| *changed <= zxid) {
            // If a later proposal has changed the znode again, the record stays until that one is applied.
            if self.records[slot as usize].zxid == changed {
                self.forget(slot);
            }
        }
        while let Some(close) = self.closes.pop_front_if(|close| close.zxid <= zxid) {
            if self.closing.get(&close.session) == Some(&close.zxid) {
                self.closing.remove(&close.session);
            }
            for (index, count) in close.parents {
                if let Entry::Occupied(mut lost) = self.lost_children.entry(index) {
                    lost.get_mut().0 -= count;
                    if lost.get().0 == 0 {
                        lost.remove();
                    }
                }
            }
        }
        if self.len() == 0 {
            self.digest = None;
        }
    }

    pub(super) fn clear(&mut self) {
        self.records.clear();
        self.free.clear();
        self.by_path.clear();
        self.queue.clear();
        self.by_owner.clear();
        self.closes.clear();
        self.closing.clear();
        self.lost_children.clear();
        self.undo.clear();
        self.digest = None;
    }
}
