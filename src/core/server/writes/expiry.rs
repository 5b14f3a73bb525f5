//! On the leader: removes unused containers, and TTL znodes whose time to live is over.
//!
//! A search through all containers and TTL znodes begins every `znode.container.checkIntervalMs`. It is done in slices,
//! one a tick. One znode is removed at a time, at most `znode.container.maxPerMinute`. As in Apache ZooKeeper, the leader's
//! wall clock decides, and a new leader waits one interval before its first search.

use super::{Ctx, Leader, WritePath};
use crate::server::database::Database;
use crate::server::replica::Replica;
use crate::tree::ExpiryRule;
use zkctl_proto::config::ContainerSettings;
use zkctl_proto::time::Millis;

/// Containers and TTL znodes searched in one slice: well below a millisecond's work.
const SEARCHED_PER_TURN: usize = 1000;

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
    pub(super) fn new(now: Millis, settings: &ContainerSettings) -> Expiry {
        Expiry { next: now + settings.check_ms, began: now, next_slot: 0 }
    }
}

impl WritePath {
    /// When the next slice is due; `None` if there are no containers or TTL znodes, or while writes are refused.
    pub(crate) fn expiry_deadline(&self, replica: &Replica, db: &Database) -> Option<Millis> {
        let leader = self.leader.as_ref().filter(|_| db.tree().expiring_count() > 0)?;
        (!db.refuses_writes(replica.zab()) && replica.may_propose()).then_some(leader.expiry.next)
    }

    /// Searches one slice if it is due, and proposes the removal of the znode found.
    pub(crate) fn expire_znodes(&mut self, ctx: &mut Ctx<'_>) {
        let (now, settings) = (ctx.now, ctx.settings.expiry);
        let is_due = self.expiry_deadline(ctx.replica, ctx.db).is_some_and(|due| due <= now.mono);
        let Some(Leader { expiry, prepare, .. }) = self.leader.as_mut().filter(|_| is_due) else {
            return;
        };
        let rule = ExpiryRule { wall: now.wall, never_used_ms: settings.never_used_ms };
        if expiry.next_slot == 0 {
            expiry.began = now.mono;
        }
        let search = ctx.db.tree().search_expired(expiry.next_slot, SEARCHED_PER_TURN, &rule);
        expiry.next_slot = search.next.unwrap_or(0);
        expiry.next = match search.next {
            None => (expiry.began + settings.check_ms).max(now.mono + 1),
            Some(_) if search.found.is_some() => {
                now.mono + 60_000 / u64::from(settings.max_per_minute.max(1))
            }
            Some(_) => now.mono,
        };
        if let Some(path) = search.found
            && let Some(zxid) = ctx.next_zxid()
            && let Some(tracker) = ctx.sessions.global_mut()
            && let Some(bytes) = prepare.prepare_removal(ctx.db.tree(), tracker, &path, zxid, now, &rule)
        {
            ctx.metrics.tally().expired_znodes += 1;
            ctx.broadcast(zxid, bytes);
        }
    }
}
