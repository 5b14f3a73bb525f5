//! The connections that have one mode of watch, by the slot of their path. A change below a path fires only such watches, so it must
//! not look at the path's other watchers, of which there may be thousands.

use std::collections::BTreeSet;

use zkctl_proto::ids::ConnId;

#[derive(Debug, Default)]
pub(super) struct WatchIndex(BTreeSet<(u32, ConnId)>);

impl WatchIndex {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn insert(&mut self, slot: u32, conn: ConnId) {
        self.0.insert((slot, conn));
    }

    pub(super) fn remove(&mut self, slot: u32, conn: ConnId) {
        self.0.remove(&(slot, conn));
    }

    /// In the order of their ids.
    pub(super) fn at(&self, slot: u32) -> impl Iterator<Item = ConnId> {
        self.0.range((slot, ConnId(0))..=(slot, ConnId(u64::MAX))).map(|(_, conn)| *conn)
    }

    pub(super) fn clear_at(&mut self, slot: u32) {
        self.0.extract_if((slot, ConnId(0))..=(slot, ConnId(u64::MAX)), |_| true).for_each(drop);
    }
}
