//! On the leader: removes unused containers, and TTL znodes whose time to live is over.
//!
//! A search through all containers and TTL znodes begins every `znode.container.checkIntervalMs`. It is done in slices,
//! one a tick. One znode is removed at a time, at most `znode.container.maxPerMinute`. As in the original, the leader's
//! wall clock decides, and a new leader waits one interval before its first search.

use super::Server;
use crate::tree::ExpiryRule;
use zkctl_proto::time::{Millis, Now};

/// Containers and TTL znodes searched in one slice: well below a millisecond's work.
const SEARCHED_PER_TURN: usize = 1000;

/// The settings `znode.container.*`.
#[derive(Clone, Copy, Debug)]
pub struct ExpirySettings {
    /// `checkIntervalMs`: time from the start of one search to the start of the next.
    pub check_ms: u64,
    /// `maxPerMinute`.
    pub max_per_minute: u32,
    /// `maxNeverUsedIntervalMs`: how long a container that never had a child is kept; 0: for ever.
    pub never_used_ms: i64,
}

/// Progress of the search through containers and TTL znodes.
#[derive(Debug)]
pub(super) struct Expiry {
    /// When the next slice of this search, or the next search, begins.
    next: Millis,
    /// When the current search began.
    began: Millis,
    /// Where the next slice begins (a slot of the tree); 0 between two searches.
    next_slot: u32,
}

impl Expiry {
    pub(super) fn new(now: Millis, settings: &ExpirySettings) -> Expiry {
        Expiry { next: now + settings.check_ms, began: now, next_slot: 0 }
    }
}

impl Server {
    /// When the next slice is due; `None` if there are no containers or TTL znodes, or while writes are refused.
    pub(super) fn expiry_deadline(&self) -> Option<Millis> {
        let leader_state = self.leader_state.as_ref().filter(|_| self.tree.expiring_count() > 0)?;
        (!self.refuses_writes() && self.may_propose()).then_some(leader_state.expiry.next)
    }

    /// Searches one slice if it is due, and proposes the removal of the znode found.
    pub(super) fn expire_znodes(&mut self, now: Now) {
        if self.expiry_deadline().is_none_or(|due| due > now.mono) {
            return;
        }
        let settings = self.settings.expiry;
        let rule = ExpiryRule { wall: now.wall, never_used_ms: settings.never_used_ms };
        let Some(leader_state) = &mut self.leader_state else { return };
        if leader_state.expiry.next_slot == 0 {
            leader_state.expiry.began = now.mono;
        }
        let search = self.tree.search_expired(leader_state.expiry.next_slot, SEARCHED_PER_TURN, &rule);
        leader_state.expiry.next_slot = search.next.unwrap_or(0);
        leader_state.expiry.next = match search.next {
            None => (leader_state.expiry.began + settings.check_ms).max(now.mono + 1),
            Some(_) if search.found.is_some() => {
                now.mono + 60_000 / u64::from(settings.max_per_minute.max(1))
            }
            Some(_) => now.mono,
        };
        if let Some(path) = search.found {
            self.remove_expired(now, &path, &rule);
        }
    }

    fn remove_expired(&mut self, now: Now, path: &str, rule: &ExpiryRule) {
        let Some(zxid) = self.zab.next_zxid(now.mono) else {
            return self.zab.end_epoch(now.mono, &mut self.zab_out);
        };
        let Some(leader_state) = &mut self.leader_state else { return };
        let removal = leader_state.prepare.prepare_removal(
            &self.tree,
            &mut leader_state.tracker,
            path,
            zxid,
            now,
            rule,
        );
        let Some(bytes) = removal else { return };
        self.stats.expired_znodes += 1;
        self.broadcast(now, zxid, bytes);
    }
}
