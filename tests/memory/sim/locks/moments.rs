//! Watches the servers' own timers, and says when it is just before or just after one that runs out.

use super::schedule::{Deadline, Moment};
use crate::world::World;
use zkctl_core::server::LockDeadlines;
use zkctl_proto::ids::SessionId;

/// How long before and after a deadline its moments are. In this time a txn is committed. Deadlines that are closer count as one.
const MARGIN_MS: u64 = 5;

/// The deadlines of all servers that have not passed, each with the world's time.
pub(super) fn running_deadlines(world: &World, session: SessionId) -> Vec<(Deadline, u64)> {
    let mut running = Vec::new();
    for (&sid, node) in &world.nodes {
        let Some(server) = &node.server else { continue };
        let LockDeadlines { lease, grant, silence, hold, expiry } = LockDeadlines::of(server, session);
        let timers = [
            (Deadline::Lease(sid), lease),
            (Deadline::Grant(sid), grant),
            (Deadline::Silence(sid), silence),
            (Deadline::Hold(sid), hold),
            (Deadline::Expiry(sid), expiry),
        ];
        for (deadline, by_its_clock) in timers {
            let at = by_its_clock.map(|at| node.began + (at.0 * 1000).div_ceil(node.rate));
            running.extend(at.filter(|at| *at > world.now).map(|at| (deadline, at)));
        }
    }
    running
}

#[derive(Default)]
pub(super) struct MomentFinder {
    /// The time of the last deadline whose moment `Before` has come.
    last_deadline_at: u64,
    /// The moments `After` that are still to come, with their times.
    awaited: Vec<(Moment, u64)>,
}

impl MomentFinder {
    pub(super) fn last_deadline_at(&self) -> u64 {
        self.last_deadline_at
    }

    fn is_new(&self, at: u64) -> bool {
        at > self.last_deadline_at + MARGIN_MS
    }

    /// When the next moment comes, unless its timer is renewed.
    pub(super) fn next_at(&self, running: &[(Deadline, u64)]) -> Option<u64> {
        let before = running.iter().filter(|(_, at)| self.is_new(*at)).map(|(_, at)| at - MARGIN_MS);
        before.chain(self.awaited.iter().map(|(_, at)| *at)).min()
    }

    pub(super) fn take_due(&mut self, now: u64, running: &[(Deadline, u64)]) -> Vec<Moment> {
        let mut due: Vec<Moment> =
            self.awaited.extract_if(.., |(_, at)| *at <= now).map(|(moment, _)| moment).collect();
        let next = running.iter().filter(|(_, at)| self.is_new(*at)).min_by_key(|(_, at)| *at);
        if let Some(&(deadline, at)) = next.filter(|(_, at)| *at <= now + MARGIN_MS) {
            self.last_deadline_at = at;
            self.awaited.push((Moment::After(deadline), at + MARGIN_MS));
            due.push(Moment::Before(deadline));
        }
        due
    }
}
