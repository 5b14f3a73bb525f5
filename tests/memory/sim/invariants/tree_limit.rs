//! TreeLimit: no leader lets the tree grow beyond the limit and its reserve.

use super::{Check, Invariant, Seen};
use std::collections::BTreeMap;
use zkctl_core::zab::Service;
use zkctl_proto::zxid::Epoch;

/// A write's growth is estimated before it is applied: payloads are rounded up, and a znode may get its details later.
const ESTIMATE_BYTES: u64 = 512;

#[derive(Default)]
pub(super) struct TreeLimit {
    /// By epoch: the tree's bytes when its leader began.
    inherited: BTreeMap<Epoch, u64>,
}

impl Invariant for TreeLimit {
    fn name(&self) -> &'static str {
        "TreeLimit"
    }

    fn check(&mut self, seen: &Seen<'_>) -> Check {
        let (Some(limit), Service::Leading(epoch)) = (seen.tree_limit, seen.server.service()) else {
            return Ok(());
        };
        let bytes = seen.server.tree_bytes();
        let bound = limit.max(*self.inherited.entry(epoch).or_insert(bytes)) + limit / 32 + ESTIMATE_BYTES;
        if bytes > bound {
            return Err(format!("the tree of {} takes {bytes} bytes, and the limit is {limit}", seen.sid));
        }
        Ok(())
    }
}
