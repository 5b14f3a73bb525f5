//! Finds the znodes that the leader may remove: unused containers and expired TTL znodes.
//!
//! Deliberately absent: the timer (`server`), and the removal, which is a txn like any other (`pipeline`).

use super::{ExtendedTypes, OwnerKind, Tree};
use zkctl_proto::format::snapshot::StoredStat;
use zkctl_proto::mutant;
use zkctl_proto::time::WallMillis;

#[derive(Clone, Copy, Debug)]
pub(crate) struct ExpiryRule {
    /// The leader's wall clock.
    pub wall: WallMillis,
    /// Milliseconds after which a container that has never had a child may be removed; 0 means never.
    pub never_used_ms: i64,
}

impl ExpiryRule {
    /// Whether a znode with this stat and without children may be removed.
    pub(crate) fn allows(&self, stat: &StoredStat, types: ExtendedTypes) -> bool {
        let since = mutant!(stat.mtime, TtlFromCreation => stat.ctime);
        let age = self.wall.0.saturating_sub(since);
        match OwnerKind::of(stat.owner, types) {
            OwnerKind::Container => {
                let had_child = mutant!(stat.cversion != 0, NewContainerRemoved => true);
                // A container that never had a child is kept longer: its client may be about to create the first one.
                had_child || (self.never_used_ms > 0 && age > self.never_used_ms)
            }
            OwnerKind::Ttl(ms) => ms > 0 && age > ms,
            OwnerKind::Persistent | OwnerKind::Ephemeral(_) => false,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Search {
    pub found: Option<String>,
    /// Slot at which the next slice begins; `None` after the last one.
    pub next: Option<u32>,
}

impl Tree {
    pub fn expiring_count(&self) -> usize {
        self.expiring.len()
    }

    /// Checks up to `count` containers and TTL znodes, and stops at the first that may be removed. A search begins with
    /// `from` 0 and continues at `Search::next`.
    pub(crate) fn search_expired(&self, from: u32, count: usize, rule: &ExpiryRule) -> Search {
        let mut next = from;
        for &index in self.expiring.range(from..).take(count) {
            next = index + 1;
            let node = self.arena.node(index);
            if node.child_count() == 0 && rule.allows(&node.stat(), self.options.extended_types) {
                return Search { found: Some(self.path_of(index)), next: Some(next) };
            }
        }
        let more = self.expiring.range(next..).next().is_some();
        Search { found: None, next: more.then_some(next) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zkctl_proto::ids::SessionId;

    #[test]
    fn unused_containers_and_expired_ttl_znodes_may_be_removed() {
        let stat = |owner: OwnerKind, cversion: i32| StoredStat {
            owner: owner.stored(),
            cversion,
            mtime: 1000,
            ..StoredStat::default()
        };
        let rule = |wall: i64, never_used_ms: i64| ExpiryRule { wall: WallMillis(wall), never_used_ms };
        for (owner, cversion, rule, goes) in [
            (OwnerKind::Container, 1, rule(1000, 0), true),
            (OwnerKind::Container, 0, rule(1 << 40, 0), false),
            (OwnerKind::Container, 0, rule(1050, 50), false),
            (OwnerKind::Container, 0, rule(1051, 50), true),
            (OwnerKind::Ttl(10), 0, rule(1010, 0), false),
            (OwnerKind::Ttl(10), 0, rule(1011, 0), true),
            (OwnerKind::Ttl(10), 3, rule(500, 0), false),
            (OwnerKind::Persistent, 1, rule(1 << 40, 1), false),
            (OwnerKind::Ephemeral(SessionId(5)), 1, rule(1 << 40, 1), false),
        ] {
            assert_eq!(rule.allows(&stat(owner, cversion), ExtendedTypes::On), goes, "{owner:?} {rule:?}");
        }
    }
}
