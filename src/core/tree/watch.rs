//! Watches: which connections are notified of changes of which path.
//!
//! Data watches (set by getData and exists) and child watches (getChildren) fire once and are then removed. Persistent
//! and recursive watches stay. A connection may have all kinds of watches on one path, and is notified of each event
//! once (ZOOKEEPER-4466).
//!
//! Deliberately absent: permissions (the caller checks them against the ACL in the `Trigger`, ZOOKEEPER-4799), and
//! sessions: watches end with the connection.

use super::chunks::Chunks;
use super::index::PathIndex;
use super::watch_index::WatchIndex;
use foldhash::quality::FixedState;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher;
use zkctl_proto::ids::ConnId;
use zkctl_proto::keyed_map::KeyedMap;
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::wire::keeper::Filter;
use zkctl_proto::wire::reply::EventKind;

/// The memory of a watched path beside its text, and of each watch on it.
const PATH_BYTES: usize = size_of::<PathEntry>() + 32;
const WATCH_BYTES: usize = 24;

/// A table is compacted only if this part of its slots is free, and if it has no more paths than this: it takes one step.
const COMPACTED_FREE_PART: usize = 8;
const COMPACTED_PATHS_MAX: usize = 1_000_000;

const ONE_SHOT: u8 = 1;
const PERSISTENT: u8 = 2;
const RECURSIVE: u8 = 4;
/// Beside `ONE_SHOT` in a child watch: the client has listed the stats or data of the persistent, or of the ephemeral children.
const PERSISTENT_DETAILS: u8 = 8;
const EPHEMERAL_DETAILS: u8 = 16;
const DETAILS: [u8; 2] = [PERSISTENT_DETAILS, EPHEMERAL_DETAILS];
/// The modes that end when a watch fires.
const ONE_SHOTS: u8 = ONE_SHOT | PERSISTENT_DETAILS | EPHEMERAL_DETAILS;

fn details_modes(children: Filter) -> u8 {
    match children {
        Filter::All => PERSISTENT_DETAILS | EPHEMERAL_DETAILS,
        Filter::Persistent => PERSISTENT_DETAILS,
        Filter::Ephemeral => EPHEMERAL_DETAILS,
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchMode {
    /// Fires once: when the znode is created or deleted, or its data changes.
    Data,
    /// Fires once: when a child is created or deleted, or the znode itself is deleted.
    Child,
    /// Fires at every event at which `Data` or `Child` would fire.
    Persistent,
    /// Fires whenever the znode or any znode below it is created or deleted, or its data changes.
    Recursive,
}

/// The kinds of watches that checkWatches and removeWatches name. `Children` and `Data` are the one-shot ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WatcherType {
    Children,
    Data,
    Any,
    Persistent,
    Recursive,
}

impl WatcherType {
    pub(crate) fn from_wire(number: i32) -> Option<WatcherType> {
        match number {
            1 => Some(WatcherType::Children),
            2 => Some(WatcherType::Data),
            3 => Some(WatcherType::Any),
            4 => Some(WatcherType::Persistent),
            5 => Some(WatcherType::Recursive),
            _ => None,
        }
    }

    /// The modes that belong to this type, among data watchers and among child watchers.
    fn modes(self) -> (u8, u8) {
        match self {
            WatcherType::Children => (0, ONE_SHOTS),
            WatcherType::Data => (ONE_SHOT, 0),
            WatcherType::Any => (u8::MAX, u8::MAX),
            WatcherType::Persistent => (PERSISTENT, PERSISTENT),
            WatcherType::Recursive => (RECURSIVE, 0),
        }
    }
}

/// The connections with one kind of lasting watch on one path. It is valid until a watch is added or removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Audience {
    /// Persistent and recursive watches, for changes of the znode itself.
    Znode(u32),
    /// Persistent watches, for changes of its list of children.
    Children(u32),
    /// Recursive watches, for changes below it.
    Below(u32),
}

/// The data watchers or the child watchers of one path, each connection with its modes.
#[derive(Debug, Default)]
enum Watchers {
    #[default]
    None,
    /// Most paths have a single watcher.
    One(ConnId, u8),
    Many(BTreeMap<ConnId, u8>),
}

impl Watchers {
    fn is_empty(&self) -> bool {
        match self {
            Watchers::None => true,
            Watchers::One(..) => false,
            Watchers::Many(map) => map.is_empty(),
        }
    }

    fn len(&self) -> usize {
        match self {
            Watchers::None => 0,
            Watchers::One(..) => 1,
            Watchers::Many(map) => map.len(),
        }
    }

    fn modes(&self, conn: ConnId) -> u8 {
        match self {
            Watchers::One(one, modes) if *one == conn => *modes,
            Watchers::Many(map) => map.get(&conn).copied().unwrap_or(0),
            _ => 0,
        }
    }

    /// Adds a mode. Returns whether the connection was not in this set before.
    fn add(&mut self, conn: ConnId, mode: u8) -> bool {
        match self {
            Watchers::None => *self = Watchers::One(conn, mode),
            Watchers::One(one, modes) if *one == conn => {
                *modes |= mode;
                return false;
            }
            Watchers::One(one, modes) => {
                *self = Watchers::Many(BTreeMap::from([(*one, *modes), (conn, mode)]));
            }
            Watchers::Many(map) => {
                let mut new = false;
                *map.entry(conn).or_insert_with(|| {
                    new = true;
                    0
                }) |= mode;
                return new;
            }
        }
        true
    }

    /// Removes modes of a connection. Returns those that it had.
    fn remove(&mut self, conn: ConnId, modes: u8) -> u8 {
        match self {
            Watchers::One(one, held) if *one == conn => {
                let taken = *held & modes;
                *held &= !modes;
                if *held == 0 {
                    *self = Watchers::None;
                }
                taken
            }
            Watchers::Many(map) => {
                let Some(held) = map.get_mut(&conn) else { return 0 };
                let taken = *held & modes;
                *held &= !modes;
                if *held == 0 {
                    map.remove(&conn);
                }
                taken
            }
            _ => 0,
        }
    }

    /// Appends all connections to `out`, and removes their one-shot modes.
    fn fire(&mut self, out: &mut Vec<ConnId>) {
        match self {
            Watchers::None => {}
            Watchers::One(conn, modes) => {
                out.push(*conn);
                let left = mutant!(*modes & !ONE_SHOTS, OneShotFiresTwice => *modes);
                *modes = left;
                if *modes == 0 {
                    *self = Watchers::None;
                }
            }
            Watchers::Many(map) => {
                out.extend(map.keys());
                if map.values().all(|&modes| modes == ONE_SHOT) {
                    *self = Watchers::None;
                } else {
                    map.retain(|_, modes| {
                        *modes &= !ONE_SHOTS;
                        *modes != 0
                    });
                }
            }
        }
    }

    /// Removes the one-shot modes, and appends the connections that had no other to `out`.
    fn fire_one_shots(&mut self, out: &mut Vec<ConnId>) {
        let mut all = Vec::new();
        self.fire(&mut all);
        out.extend(all.into_iter().filter(|conn| self.modes(*conn) == 0));
    }

    fn connections(&self) -> Vec<ConnId> {
        match self {
            Watchers::None => Vec::new(),
            Watchers::One(conn, _) => vec![*conn],
            Watchers::Many(map) => map.keys().copied().collect(),
        }
    }

    /// Appends the connections that have one of the `wanted` modes.
    fn append_with(&self, wanted: u8, out: &mut Vec<ConnId>) {
        match self {
            Watchers::One(conn, modes) if modes & wanted != 0 => out.push(*conn),
            Watchers::Many(map) => {
                out.extend(map.iter().filter(|(_, modes)| *modes & wanted != 0).map(|(conn, _)| conn));
            }
            _ => {}
        }
    }
}

#[derive(Debug, Default)]
struct PathEntry {
    path: Box<str>,
    data: Watchers,
    child: Watchers,
}

/// Slots of the paths that a connection watches. A watch that fires leaves its slot in this list, so that firing does
/// not have to search the list. Such stale slots are removed by the time that the list has doubled in length.
#[derive(Debug, Default)]
struct ConnPaths {
    paths: Vec<u32>,
    sweep_at: usize,
}

pub struct WatchTable {
    entries: Chunks<PathEntry>,
    free: Vec<u32>,
    by_path: PathIndex,
    hasher: FixedState,
    conns: KeyedMap<ConnId, ConnPaths>,
    watches: usize,
    path_bytes: usize,
    /// The number of recursive watches by the length of their path. Only ancestors of these lengths are looked up.
    recursive: BTreeMap<usize, usize>,
    recursive_watchers: WatchIndex,
    /// For each of `DETAILS`.
    detail_watchers: [WatchIndex; 2],
}

impl WatchTable {
    pub fn new(seed: u64) -> WatchTable {
        WatchTable {
            entries: Chunks::default(),
            free: Vec::new(),
            by_path: PathIndex::new(),
            hasher: FixedState::with_seed(seed),
            conns: KeyedMap::new(seed),
            watches: 0,
            path_bytes: 0,
            recursive: BTreeMap::new(),
            recursive_watchers: WatchIndex::default(),
            detail_watchers: Default::default(),
        }
    }

    pub(crate) fn path_count(&self) -> usize {
        self.entries.len() - self.free.len()
    }

    /// A connection counts once per path for its data watches, and once per path for its child watches.
    pub(crate) fn watch_count(&self) -> usize {
        self.watches
    }

    /// An estimate of the table's memory.
    pub(crate) fn memory_bytes(&self) -> u64 {
        (self.path_bytes + self.path_count() * PATH_BYTES + self.watches * WATCH_BYTES) as u64
    }

    /// Likewise, if the table had only the watches of this connection.
    pub(crate) fn memory_bytes_of(&self, conn: ConnId) -> u64 {
        let slots = self.conns.get(&conn).into_iter().flat_map(|paths| &paths.paths);
        let paths = slots.filter_map(|slot| self.path_in(conn, *slot, true));
        paths.map(|path| (path.len() + PATH_BYTES + WATCH_BYTES) as u64).sum()
    }

    /// An estimate of the memory that `compact` would free, or `None` if that is not worth its time.
    pub(crate) fn reclaimable_bytes(&self) -> Option<u64> {
        let is_sparse = self.free.len() > self.entries.len() / COMPACTED_FREE_PART;
        let each = PATH_BYTES + self.path_bytes / self.path_count().max(1);
        (is_sparse && self.path_count() <= COMPACTED_PATHS_MAX).then_some((self.free.len() * each) as u64)
    }

    /// Builds the table again without its free slots. All slots change.
    pub(crate) fn compact(&mut self, seed: u64) {
        let WatchTable { entries, watches, recursive, .. } = std::mem::replace(self, WatchTable::new(seed));
        (self.watches, self.recursive) = (watches, recursive);
        for PathEntry { path, data, child } in entries.into_items() {
            let conns = BTreeSet::from_iter(data.connections().into_iter().chain(child.connections()));
            if conns.is_empty() {
                continue;
            }
            let index = self.find_or_add(&path);
            let entry = &mut self.entries[index as usize];
            (entry.data, entry.child) = (data, child);
            for conn in conns {
                self.add_path(conn, index);
                self.update_indexes(index, conn);
            }
        }
    }

    /// Lists data watches by path, for `wchp`. Looks at `count` slots, beginning at `from`. The second result is where
    /// the next call continues; `None` after the last slot.
    pub(crate) fn data_watches(
        &self,
        from: usize,
        count: usize,
    ) -> (Vec<(&str, Vec<ConnId>)>, Option<usize>) {
        let to = (from + count).min(self.entries.len());
        let some = (from..to).map(|slot| &self.entries[slot]).filter(|entry| !entry.data.is_empty());
        let some = some.map(|entry| (&*entry.path, entry.data.connections())).collect();
        (some, (to < self.entries.len()).then_some(to))
    }

    /// The connection of each watch in the slots from `from` on, until there are `enough`; and the next slot, if there is one.
    pub(crate) fn holders(&self, from: usize, enough: usize) -> (Vec<ConnId>, Option<usize>) {
        let mut conns = Vec::new();
        for slot in from..self.entries.len() {
            let entry = &self.entries[slot];
            if conns.len().max(slot - from) >= enough {
                return (conns, Some(slot));
            }
            // A persistent watch is in both sets.
            entry.data.append_with(u8::MAX, &mut conns);
            entry.child.append_with(ONE_SHOT, &mut conns);
        }
        (conns, None)
    }

    /// The slots of the paths on which a connection has data watches; with `or_child`, also of those with child watches.
    pub(crate) fn slots(&self, conn: ConnId, or_child: bool) -> Vec<u32> {
        let mut slots = self.conns.get(&conn).map(|paths| paths.paths.clone()).unwrap_or_default();
        slots.sort_unstable();
        slots.dedup();
        slots.retain(|slot| self.path_in(conn, *slot, or_child).is_some());
        slots
    }

    /// The path in a slot; `None` if the connection has no such watch there any more.
    pub(crate) fn path_in(&self, conn: ConnId, slot: u32, or_child: bool) -> Option<&str> {
        let entry = self.entries.get(slot as usize)?;
        let is_watched = entry.data.modes(conn) != 0 || (or_child && entry.child.modes(conn) != 0);
        is_watched.then_some(&*entry.path)
    }

    fn find(&self, path: &str) -> Option<u32> {
        self.by_path.find(self.hash(path), |index| *self.entries[index as usize].path == *path)
    }

    fn hash(&self, path: &str) -> u32 {
        self.hasher.hash_one(path) as u32
    }

    fn find_or_add(&mut self, path: &str) -> u32 {
        if let Some(index) = self.find(path) {
            return index;
        }
        self.path_bytes += path.len();
        let entry = PathEntry { path: path.into(), ..PathEntry::default() };
        let index = match self.free.pop() {
            Some(index) => {
                self.entries[index as usize] = entry;
                index
            }
            None => {
                self.entries.push(entry);
                (self.entries.len() - 1) as u32
            }
        };
        self.by_path.insert(self.hash(path), index);
        index
    }

    fn drop_if_unwatched(&mut self, index: u32) {
        let entry = &mut self.entries[index as usize];
        if !entry.data.is_empty() || !entry.child.is_empty() {
            return;
        }
        let path = std::mem::take(&mut entry.path);
        self.path_bytes -= path.len();
        // The stale slot of a connection may be free already.
        let hash = self.hash(&path);
        if self.by_path.find(hash, |other| other == index).is_some() {
            self.by_path.remove(hash, index);
            self.free.push(index);
        }
    }

    pub fn add(&mut self, conn: ConnId, path: &str, mode: WatchMode) {
        let (data, child) = match mode {
            WatchMode::Data => (ONE_SHOT, 0),
            WatchMode::Child => (0, ONE_SHOT),
            WatchMode::Persistent => (PERSISTENT, PERSISTENT),
            WatchMode::Recursive => (RECURSIVE, 0),
        };
        let index = self.find_or_add(path);
        let entry = &mut self.entries[index as usize];
        if mode == WatchMode::Recursive && entry.data.modes(conn) & RECURSIVE == 0 {
            *self.recursive.entry(path.len()).or_default() += 1;
        }
        let known = entry.data.modes(conn) | entry.child.modes(conn) != 0;
        for (set, modes) in [(&mut entry.data, data), (&mut entry.child, child)] {
            if modes != 0 && set.add(conn, modes) {
                self.watches += 1;
            }
        }
        if !known {
            self.add_path(conn, index);
        }
        if mode == WatchMode::Recursive {
            self.update_indexes(index, conn);
        }
    }

    /// Makes the indexes follow the modes that a connection has on a path.
    fn update_indexes(&mut self, index: u32, conn: ConnId) {
        let entry = &self.entries[index as usize];
        let (data, child) = (entry.data.modes(conn), entry.child.modes(conn));
        let of_details = self.detail_watchers.iter_mut().zip(DETAILS.map(|mode| child & mode));
        for (watchers, mode) in of_details.chain([(&mut self.recursive_watchers, data & RECURSIVE)]) {
            if mode == 0 { watchers.remove(index, conn) } else { watchers.insert(index, conn) }
        }
    }

    /// The child watches on a path have fired.
    fn forget_detail_watchers(&mut self, index: u32) {
        if self.may_watch_details() {
            self.detail_watchers.iter_mut().for_each(|watchers| watchers.clear_at(index));
        }
    }

    /// Adds the child watch of one of ClickHouse Keeper's detailed lists. `fire_for_details` fires it too.
    pub(crate) fn add_for_details(&mut self, conn: ConnId, path: &str, children: Filter) {
        self.add(conn, path, WatchMode::Child);
        let index = self.find_or_add(path);
        self.entries[index as usize].child.add(conn, details_modes(children));
        self.update_indexes(index, conn);
    }

    pub(crate) fn may_watch_details(&self) -> bool {
        !self.detail_watchers.iter().all(WatchIndex::is_empty)
    }

    /// One of these children of `parent` has changed. Removes the watches on their details, and returns their connections.
    pub(crate) fn fire_for_details(&mut self, parent: &str, children: Filter) -> Vec<ConnId> {
        let mut conns = Vec::new();
        if let Some(index) = self.find(parent) {
            let indexes = self.detail_watchers.iter().zip(DETAILS);
            let fired = indexes.filter(|(_, mode)| details_modes(children) & mode != 0);
            conns.extend(BTreeSet::from_iter(fired.flat_map(|(watchers, _)| watchers.at(index))));
            for conn in &conns {
                self.remove_modes(index, *conn, 0, ONE_SHOTS);
            }
        }
        conns
    }

    fn add_path(&mut self, conn: ConnId, index: u32) {
        let paths = self.conns.get_or_insert_with(conn, ConnPaths::default);
        paths.paths.push(index);
        if paths.paths.len() > paths.sweep_at {
            let entries = &self.entries;
            paths.paths.sort_unstable();
            paths.paths.dedup();
            paths.paths.retain(|&i| {
                let entry = &entries[i as usize];
                entry.data.modes(conn) | entry.child.modes(conn) != 0
            });
            // The lists of similar clients grow side by side, and must not all be swept in one turn.
            let len = paths.paths.len();
            let earlier = self.hasher.hash_one((conn.0, len)) as usize % (len / 2 + 1);
            paths.sweep_at = len * 2 + 16 - earlier;
        }
    }

    pub fn remove_conn(&mut self, conn: ConnId) {
        self.remove_some(conn, usize::MAX);
    }

    /// Removes a connection's watches on up to `most` paths, and returns the number of paths.
    pub(crate) fn remove_some(&mut self, conn: ConnId, most: usize) -> usize {
        let Some(mut paths) = self.conns.remove(&conn) else { return 0 };
        let count = paths.paths.len().min(most);
        for index in paths.paths.drain(paths.paths.len() - count..) {
            self.remove_modes(index, conn, u8::MAX, u8::MAX);
        }
        if !paths.paths.is_empty() {
            self.conns.insert(conn, paths);
        }
        count
    }

    /// Removes modes from a connection's data watches and child watches on a path. Returns whether it had any of them.
    fn remove_modes(&mut self, index: u32, conn: ConnId, data: u8, child: u8) -> bool {
        let entry = &mut self.entries[index as usize];
        let before = entry.data.len() + entry.child.len();
        let taken = entry.data.remove(conn, data);
        let taken_child = entry.child.remove(conn, child);
        self.watches -= before - entry.data.len() - entry.child.len();
        if taken & RECURSIVE != 0
            && let Some(count) = self.recursive.get_mut(&entry.path.len())
        {
            *count -= 1;
            if *count == 0 {
                self.recursive.remove(&entry.path.len());
            }
        }
        if (taken | taken_child) & (RECURSIVE | PERSISTENT_DETAILS | EPHEMERAL_DETAILS) != 0 {
            self.update_indexes(index, conn);
        }
        self.drop_if_unwatched(index);
        taken | taken_child != 0
    }

    pub(crate) fn contains(&self, conn: ConnId, path: &str, kind: WatcherType) -> bool {
        let Some(index) = self.find(path) else { return false };
        let entry = &self.entries[index as usize];
        // Persistent watches are in both sets. Apache ZooKeeper looks at data watchers only, with the same result.
        let (data, child) = kind.modes();
        entry.data.modes(conn) & data != 0 || entry.child.modes(conn) & child != 0
    }

    /// Removes a connection's watches of this type from a path. Returns whether there was any.
    pub(crate) fn remove(&mut self, conn: ConnId, path: &str, kind: WatcherType) -> bool {
        let Some(index) = self.find(path) else { return false };
        if mutants::on(Mutant::RemovedWatchStays) {
            return self.contains(conn, path, kind);
        }
        let (data, child) = kind.modes();
        self.remove_modes(index, conn, data, child)
    }

    /// Appends each connection to notify to `out`, once, and removes the one-shot watches.
    pub fn fire(&mut self, kind: EventKind, path: &str, out: &mut Vec<ConnId>) {
        let from = out.len();
        if let Some(index) = self.find(path) {
            let entry = &mut self.entries[index as usize];
            let before = entry.data.len() + entry.child.len();
            if kind != EventKind::ChildrenChanged {
                entry.data.fire(out);
            }
            let of_children = matches!(kind, EventKind::ChildrenChanged | EventKind::Deleted);
            if of_children {
                entry.child.fire(out);
            }
            self.watches -= before - entry.data.len() - entry.child.len();
            if of_children {
                self.forget_detail_watchers(index);
            }
            self.drop_if_unwatched(index);
        }
        self.visit_ancestors(kind, path, |index| out.extend(self.recursive_watchers.at(index)));
        if out.len() - from > 1 {
            out[from..].sort_unstable();
            let mut kept = from + 1;
            for at in from + 1..out.len() {
                if out[at] != out[kept - 1] {
                    out[kept] = out[at];
                    kept += 1;
                }
            }
            out.truncate(kept);
        }
    }

    /// Visits the entries above `path` whose recursive watches, if any, get this event.
    fn visit_ancestors(&self, kind: EventKind, path: &str, visit: impl FnMut(u32)) {
        if !self.recursive.is_empty() && kind != EventKind::ChildrenChanged {
            let lens = self.recursive.range(1..path.len().max(1)).map(|(len, _)| *len);
            let lens = lens.filter(|len| *len == 1 || path.as_bytes()[*len] == b'/');
            lens.filter_map(|len| self.find(path.get(..len)?)).for_each(visit);
        }
    }

    /// Like `fire`, without a step for each lasting watch: these are appended to `audiences`, and only connections with
    /// one-shot watches to `once`. A connection may be named several times. `has_fired` tells whether an earlier call has
    /// returned an audience, so that its one-shot watches are gone.
    pub(crate) fn fire_by_audience(
        &mut self,
        kind: EventKind,
        path: &str,
        once: &mut Vec<ConnId>,
        audiences: &mut Vec<Audience>,
        has_fired: impl Fn(&Audience) -> bool,
    ) {
        if let Some(index) = self.find(path) {
            let entry = &mut self.entries[index as usize];
            let before = entry.data.len() + entry.child.len();
            let of_children = matches!(kind, EventKind::ChildrenChanged | EventKind::Deleted);
            for (fires, watchers, audience) in [
                (kind != EventKind::ChildrenChanged, &mut entry.data, Audience::Znode(index)),
                (of_children, &mut entry.child, Audience::Children(index)),
            ] {
                if fires && !has_fired(&audience) {
                    watchers.fire_one_shots(once);
                }
                if fires && !watchers.is_empty() {
                    audiences.push(audience);
                }
            }
            self.watches -= before - entry.data.len() - entry.child.len();
            if of_children && !has_fired(&Audience::Children(index)) {
                self.forget_detail_watchers(index);
            }
            self.drop_if_unwatched(index);
        }
        self.visit_ancestors(kind, path, |index| audiences.push(Audience::Below(index)));
    }

    pub(crate) fn members(&self, audience: Audience) -> Vec<ConnId> {
        match audience {
            Audience::Znode(index) => self.entries[index as usize].data.connections(),
            Audience::Children(index) => self.entries[index as usize].child.connections(),
            Audience::Below(index) => self.recursive_watchers.at(index).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::prng::Prng;

    const A: ConnId = ConnId(1);
    const B: ConnId = ConnId(2);

    fn fire(table: &mut WatchTable, kind: EventKind, path: &str) -> Vec<u64> {
        let mut out = Vec::new();
        table.fire(kind, path, &mut out);
        out.iter().map(|c| c.0).collect()
    }

    #[test]
    fn one_shot_watches_fire_once_and_on_their_events_only() {
        let mut table = WatchTable::new(1);
        table.add(A, "/a", WatchMode::Data);
        table.add(B, "/a", WatchMode::Child);
        assert_eq!(table.watch_count(), 2);
        assert!(fire(&mut table, EventKind::DataChanged, "/b").is_empty());
        assert_eq!(fire(&mut table, EventKind::DataChanged, "/a"), [1]);
        assert!(fire(&mut table, EventKind::DataChanged, "/a").is_empty());
        assert_eq!(fire(&mut table, EventKind::ChildrenChanged, "/a"), [2]);
        assert_eq!((table.watch_count(), table.path_count()), (0, 0));
    }

    #[test]
    fn a_compacted_table_has_the_same_watches() {
        let mut table = WatchTable::new(1);
        for n in 0..6000 {
            table.add(ConnId(n % 2 + 1), &format!("/a/{n}"), WatchMode::Data);
        }
        table.add(ConnId(3), "/a", WatchMode::Recursive);
        table.add(B, "/a", WatchMode::Child);
        table.remove_conn(A);
        let before = table.memory_bytes();
        assert!(table.reclaimable_bytes().is_some());
        table.compact(1);
        assert_eq!(
            (table.entries.len(), table.memory_bytes(), table.reclaimable_bytes()),
            (3001, before, None)
        );
        assert_eq!(fire(&mut table, EventKind::DataChanged, "/a/5998"), [3]);
        assert_eq!(fire(&mut table, EventKind::DataChanged, "/a/5999"), [2, 3]);
        table.remove_conn(B);
        assert_eq!((table.watch_count(), table.path_count()), (1, 1));
    }

    #[test]
    fn watches_on_details_leave_nothing_behind_however_they_end() {
        let ends: [fn(&mut WatchTable); 5] = [
            |table| assert_eq!(table.fire_for_details("/a", Filter::Ephemeral), [A]),
            |table| assert_eq!(fire(table, EventKind::ChildrenChanged, "/a"), [1, 2]),
            |table| {
                table.fire_by_audience(EventKind::Deleted, "/a", &mut Vec::new(), &mut Vec::new(), |_| false)
            },
            |table| assert!(table.remove(A, "/a", WatcherType::Children)),
            |table| table.remove_conn(A),
        ];
        for end in ends {
            let mut table = WatchTable::new(1);
            table.add(A, "/first", WatchMode::Data);
            table.add(B, "/a", WatchMode::Persistent);
            table.add_for_details(A, "/a", Filter::All);
            fire(&mut table, EventKind::Deleted, "/first");
            table.compact(1);
            assert!(table.may_watch_details());
            end(&mut table);
            assert!(!table.may_watch_details());
        }
    }

    #[test]
    fn a_delete_tells_each_watcher_once() {
        let mut table = WatchTable::new(1);
        table.add(A, "/a", WatchMode::Data);
        table.add(A, "/a", WatchMode::Child);
        table.add(B, "/a", WatchMode::Persistent);
        assert_eq!(fire(&mut table, EventKind::Deleted, "/a"), [1, 2]);
        assert_eq!(fire(&mut table, EventKind::Created, "/a"), [2]);
        assert_eq!(fire(&mut table, EventKind::ChildrenChanged, "/a"), [2]);
    }

    #[test]
    fn recursive_watches_hear_from_below_but_not_of_children() {
        let mut table = WatchTable::new(1);
        table.add(A, "/a", WatchMode::Recursive);
        table.add(A, "/a/b/c", WatchMode::Data);
        table.add(B, "/", WatchMode::Recursive);
        assert_eq!(fire(&mut table, EventKind::Created, "/a/b/c"), [1, 2]);
        assert!(fire(&mut table, EventKind::ChildrenChanged, "/a").is_empty());
        assert_eq!(fire(&mut table, EventKind::DataChanged, "/ab"), [2]);
        assert!(table.remove(B, "/", WatcherType::Recursive));
        assert_eq!(fire(&mut table, EventKind::Deleted, "/a"), [1]);
        table.remove_conn(A);
        assert_eq!((table.watch_count(), table.recursive.len()), (0, 0));
    }

    #[test]
    fn modes_coexist_and_are_taken_back_one_by_one() {
        let mut table = WatchTable::new(1);
        for mode in [WatchMode::Data, WatchMode::Child, WatchMode::Persistent, WatchMode::Recursive] {
            table.add(A, "/a", mode);
        }
        assert!(table.contains(A, "/a", WatcherType::Data));
        assert!(table.remove(A, "/a", WatcherType::Data));
        assert!(!table.remove(A, "/a", WatcherType::Data));
        assert!(table.contains(A, "/a", WatcherType::Children));
        assert!(table.remove(A, "/a", WatcherType::Persistent));
        assert!(!table.contains(A, "/a", WatcherType::Persistent));
        assert!(table.contains(A, "/a", WatcherType::Any));
        assert!(table.remove(A, "/a", WatcherType::Any));
        assert!(!table.contains(A, "/a", WatcherType::Any));
        assert_eq!(table.path_count(), 0);
    }

    #[test]
    fn connections_leave_nothing_behind() {
        let mut table = WatchTable::new(1);
        let mut prng = Prng::new(7);
        let mut out = Vec::new();
        for _ in 0..20_000 {
            let conn = ConnId(prng.below(20));
            let path = format!("/{}", prng.below(50));
            match prng.below(10) {
                0 => table.remove_conn(conn),
                1..4 => table.fire(EventKind::Deleted, &path, &mut out),
                4..7 => table.add(conn, &path, WatchMode::Child),
                _ => table.add(conn, &path, WatchMode::Data),
            }
        }
        for conn in 0..20 {
            table.remove_conn(ConnId(conn));
        }
        assert_eq!((table.watch_count(), table.path_count(), table.conns.len()), (0, 0, 0));
    }
}
