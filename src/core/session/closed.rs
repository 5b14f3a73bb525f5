//! Sessions that were closed a short time ago.

use std::collections::{BTreeSet, VecDeque};
use zkctl_proto::ids::SessionId;
use zkctl_proto::time::Millis;

/// Remembers closed sessions for a while. With local sessions a leader does not know every session that exists; a write that a
/// learner forwarded before it heard of the end of a session must still be refused.
#[derive(Debug)]
pub(super) struct ClosedSessions {
    keep_ms: u64,
    by_time: VecDeque<(Millis, SessionId)>,
    ids: BTreeSet<SessionId>,
}

impl ClosedSessions {
    pub(super) fn new(keep_ms: u64) -> ClosedSessions {
        ClosedSessions { keep_ms, by_time: VecDeque::new(), ids: BTreeSet::new() }
    }

    pub(super) fn add(&mut self, session: SessionId, now: Millis) {
        while let Some((at, old)) = self.by_time.front().copied()
            && at + self.keep_ms < now
        {
            self.by_time.pop_front();
            self.ids.remove(&old);
        }
        if self.ids.insert(session) {
            self.by_time.push_back((now, session));
        }
    }

    pub(super) fn contains(&self, session: SessionId) -> bool {
        self.ids.contains(&session)
    }
}
