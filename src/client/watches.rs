//! The client's record of its watches. A server forgets them when the connection ends, so the client sets them again on
//! the next one. The new server then also reports changes made in between.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use zkctl_proto::jute;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::EventKind;

/// Kinds of watches, as removeWatches distinguishes them. Values are the numbers on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(i32)]
pub enum WatchKind {
    /// Set by getChildren.
    Children = 1,
    /// Set by getData and exists.
    Data = 2,
    Any = 3,
    Persistent = 4,
    /// Persistent, on the znode and everything below it.
    PersistentRecursive = 5,
}

/// How a request changes the watches on a path, once it has been answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// getData sets a watch if the znode exists.
    Data,
    /// exists sets a watch, whether the znode exists or not.
    Exists,
    /// getChildren sets a watch if the znode exists.
    Children,
    Persistent,
    Recursive,
    Remove(WatchKind),
}

/// Most bytes of paths in one setWatches request, which must stay below `jute.maxbuffer`.
const REPLAY_BYTES: usize = 128 << 10;

#[derive(Debug, Default)]
pub(super) struct Watches {
    /// One list for each kind of watch, in the order of setWatches2. Constants such as `DATA` are the indexes.
    paths: [BTreeSet<String>; 5],
}

const DATA: usize = 0;
const EXIST: usize = 1;
const CHILDREN: usize = 2;
const PERSISTENT: usize = 3;
const RECURSIVE: usize = 4;

/// The watches as the client's handles and its driver share them.
#[derive(Clone, Debug, Default)]
pub(super) struct SharedWatches(Arc<Mutex<Watches>>);

impl SharedWatches {
    pub(super) fn lock(&self) -> MutexGuard<'_, Watches> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Watches {
    /// Records what an answered request has changed. Returns the kinds of removed watches.
    pub(super) fn answered(&mut self, effect: Effect, path: &str, err: ErrorCode) -> Vec<WatchKind> {
        let list = match effect {
            Effect::Exists if err == ErrorCode::NONODE => EXIST,
            _ if !err.is_ok() => return Vec::new(),
            Effect::Data | Effect::Exists => DATA,
            Effect::Children => CHILDREN,
            Effect::Persistent => PERSISTENT,
            Effect::Recursive => RECURSIVE,
            Effect::Remove(kind) => return self.remove(kind, path),
        };
        self.paths[list].insert(path.to_owned());
        Vec::new()
    }

    /// Removes the watches that fire only once and have fired with this event.
    pub(super) fn fired(&mut self, kind: EventKind, path: &str) {
        let used: &[usize] = match kind {
            EventKind::Created | EventKind::DataChanged => &[DATA, EXIST],
            EventKind::Deleted => &[DATA, EXIST, CHILDREN],
            EventKind::ChildrenChanged => &[CHILDREN],
        };
        for list in used {
            self.paths[*list].remove(path);
        }
    }

    /// Whether a watch of this kind is set on the path.
    pub(super) fn has(&self, kind: WatchKind, path: &str) -> bool {
        lists(kind).iter().any(|(list, _)| self.paths[*list].contains(path))
    }

    /// Removes the watches of a kind from a path. Returns the removed kinds in Apache ZooKeeper's order.
    pub(super) fn remove(&mut self, kind: WatchKind, path: &str) -> Vec<WatchKind> {
        let mut removed = Vec::new();
        for (list, reported_as) in lists(kind) {
            if self.paths[*list].remove(path) && !removed.contains(reported_as) {
                removed.push(*reported_as);
            }
        }
        removed
    }

    /// Operations and bodies of the requests that set all watches again on a new connection.
    pub(super) fn replay(&self, last_zxid: i64) -> Vec<(OpCode, Vec<u8>)> {
        let mut requests = Vec::new();
        let mut part: [Vec<&str>; 5] = Default::default();
        let mut bytes = 0;
        for (list, paths) in self.paths.iter().enumerate() {
            for path in paths {
                if bytes + path.len() > REPLAY_BYTES && bytes > 0 {
                    requests.push(set_watches(&part, last_zxid));
                    part = Default::default();
                    bytes = 0;
                }
                part[list].push(path);
                bytes += path.len() + 4;
            }
        }
        if bytes > 0 {
            requests.push(set_watches(&part, last_zxid));
        }
        requests
    }
}

/// The lists that belong to a kind, each with the kind as which Apache ZooKeeper reports a removed watch.
fn lists(kind: WatchKind) -> &'static [(usize, WatchKind)] {
    use WatchKind::{Any, Children, Data, Persistent, PersistentRecursive};
    match kind {
        Data => &[(DATA, Data), (EXIST, Data)],
        Children => &[(CHILDREN, Children)],
        Persistent => &[(PERSISTENT, Persistent)],
        PersistentRecursive => &[(RECURSIVE, Persistent)],
        Any => &[
            (DATA, Data),
            (EXIST, Data),
            (PERSISTENT, Persistent),
            (RECURSIVE, Persistent),
            (CHILDREN, Children),
        ],
    }
}

/// Makes one request. Without persistent watches it is setWatches, which servers before 3.6 know too; else setWatches2.
fn set_watches(part: &[Vec<&str>; 5], last_zxid: i64) -> (OpCode, Vec<u8>) {
    let old = part[PERSISTENT].is_empty() && part[RECURSIVE].is_empty();
    let (op, count) = if old { (OpCode::SetWatches, 3) } else { (OpCode::SetWatches2, 5) };
    let mut out = Vec::new();
    jute::put_i64(&mut out, last_zxid);
    for paths in &part[..count] {
        jute::put_strings(&mut out, paths.iter().copied());
    }
    (op, out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::wire::request::SetWatches;

    fn set(watches: &Watches) -> Vec<(OpCode, [Vec<String>; 5])> {
        let owned = |s: jute::Strings<'_>| s.iter().map(str::to_owned).collect::<Vec<_>>();
        watches
            .replay(7)
            .iter()
            .map(|(op, body)| {
                let w = SetWatches::decode(*op, body).unwrap();
                assert_eq!(w.relative_zxid, 7);
                (*op, [w.data, w.exist, w.child, w.persistent, w.recursive].map(owned))
            })
            .collect()
    }

    #[test]
    fn one_shot_watches_go_with_their_event_and_persistent_ones_stay() {
        let mut watches = Watches::default();
        assert_eq!(set(&watches), []);
        watches.answered(Effect::Data, "/a", ErrorCode::OK);
        watches.answered(Effect::Data, "/gone", ErrorCode::NONODE);
        watches.answered(Effect::Exists, "/b", ErrorCode::NONODE);
        watches.answered(Effect::Children, "/a", ErrorCode::OK);
        let list = |names: &[&str]| names.iter().map(|n| (*n).to_owned()).collect::<Vec<_>>();
        let some = [list(&["/a"]), list(&["/b"]), list(&["/a"]), vec![], vec![]];
        assert_eq!(set(&watches), [(OpCode::SetWatches, some)]);
        watches.answered(Effect::Recursive, "/a", ErrorCode::OK);
        watches.fired(EventKind::Created, "/b");
        watches.fired(EventKind::Deleted, "/a");
        let left = [vec![], vec![], vec![], vec![], list(&["/a"])];
        assert_eq!(set(&watches), [(OpCode::SetWatches2, left)]);
    }

    #[test]
    fn removed_watches_are_told_by_kind() {
        let mut watches = Watches::default();
        for effect in [Effect::Data, Effect::Children, Effect::Persistent, Effect::Recursive] {
            watches.answered(effect, "/a", ErrorCode::OK);
        }
        assert!(watches.has(WatchKind::Children, "/a") && !watches.has(WatchKind::Any, "/b"));
        assert_eq!(watches.remove(WatchKind::Children, "/a"), [WatchKind::Children]);
        let rest = watches.answered(Effect::Remove(WatchKind::Any), "/a", ErrorCode::OK);
        assert_eq!(rest, [WatchKind::Data, WatchKind::Persistent]);
        assert!(!watches.has(WatchKind::Any, "/a"));
    }

    #[test]
    fn many_watches_are_set_in_several_requests() {
        let mut watches = Watches::default();
        let long = "x".repeat(1000);
        for i in 0..300 {
            watches.answered(Effect::Data, &format!("/{i}{long}"), ErrorCode::OK);
        }
        let requests = set(&watches);
        assert_eq!(requests.len(), 3);
        assert_eq!(requests.iter().map(|(_, lists)| lists[0].len()).sum::<usize>(), 300);
    }
}
