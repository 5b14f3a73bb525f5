//! Session tracking on the leader (deadlines, owners, closing sessions), and on learners the list of touched sessions.
//!
//! A new leader creates its tracker from the replicated session table and counts every timeout from that moment. Only
//! monotonic time is used (ZOOKEEPER-1366).

use super::SessionTable;
use super::closed::ClosedSessions;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use zkctl_proto::ids::{SessionId, Sid};
use zkctl_proto::keyed_map::KeyedMap;
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;
use zkctl_proto::wire::errcode::ErrorCode;

#[derive(Debug)]
struct TrackedSession {
    deadline: Millis,
    timeout_ms: i32,
    closing: bool,
    owner: Option<Sid>,
    /// The learner through which the session was resumed: its owner, or that one's observer master.
    route: Option<Sid>,
    /// The client's last address, if it was connected to this server.
    address: Option<SocketAddr>,
}

/// Deadline, owner and closing flag of every session. Exists on the leader and on a standalone server.
#[derive(Debug)]
pub struct SessionTracker {
    tick_ms: u64,
    sessions: KeyedMap<SessionId, TrackedSession>,
    buckets: BTreeMap<Millis, BTreeSet<SessionId>>,
    /// On a leader, whose learners may have local sessions: the sessions that are not local, but closed.
    closed: Option<ClosedSessions>,
}

impl SessionTracker {
    /// Tracks the sessions of `table` from `now` on. `tick_ms` is `tickTime`; `seed` is for the hash table.
    pub fn new(tick_ms: u64, seed: u64, table: &SessionTable, now: Millis) -> SessionTracker {
        let mut tracker = SessionTracker {
            tick_ms: tick_ms.max(1),
            sessions: KeyedMap::new(seed),
            buckets: BTreeMap::new(),
            closed: None,
        };
        for (session, timeout_ms) in table.iter() {
            tracker.track(session, timeout_ms, now);
        }
        tracker
    }

    /// Admits writes of sessions that are not tracked, since they can be local to another server. A session that was closed less
    /// than `closed_ms` milliseconds ago is refused.
    #[must_use]
    pub(crate) fn with_local_sessions(self, closed_ms: u64) -> SessionTracker {
        SessionTracker { closed: Some(ClosedSessions::new(closed_ms)), ..self }
    }

    /// The first multiple of `tickTime` after the timeout: a session expires up to one tick late, never early.
    fn deadline(&self, now: Millis, timeout_ms: i32) -> Millis {
        let timeout_ms = timeout_ms.max(0) as u64;
        let at = mutant!(now + timeout_ms, SessionExpiresEarly => now + timeout_ms / 2);
        Millis((at.0 / self.tick_ms).saturating_add(1).saturating_mul(self.tick_ms))
    }

    /// Begins to track a session. If it is tracked already, only its deadline is renewed.
    pub fn track(&mut self, session: SessionId, timeout_ms: i32, now: Millis) {
        let deadline = self.deadline(now, timeout_ms);
        if !self.sessions.contains(&session) {
            self.sessions.insert(
                session,
                TrackedSession {
                    deadline,
                    timeout_ms,
                    closing: false,
                    owner: None,
                    route: None,
                    address: None,
                },
            );
            self.buckets.entry(deadline).or_default().insert(session);
        } else {
            self.move_to(session, deadline);
        }
    }

    /// Renews a session's deadline. False if the session is unknown or closing.
    pub(crate) fn touch(&mut self, session: SessionId, timeout_ms: i32, now: Millis) -> bool {
        match self.sessions.get(&session) {
            Some(tracked) if !tracked.closing => {
                let deadline = self.deadline(now, timeout_ms);
                // A learner may report late, and with the timeout of an earlier connection. That must not shorten a session.
                if deadline > tracked.deadline {
                    self.move_to(session, deadline);
                }
                true
            }
            _ => false,
        }
    }

    /// Sets a session's deadline, which need not be a multiple of `tickTime`.
    pub(crate) fn move_to(&mut self, session: SessionId, deadline: Millis) {
        let Some(tracked) = self.sessions.get_mut(&session) else { return };
        let old = std::mem::replace(&mut tracked.deadline, deadline);
        self.leave_bucket(session, old);
        self.buckets.entry(deadline).or_default().insert(session);
    }

    fn leave_bucket(&mut self, session: SessionId, deadline: Millis) {
        if let Some(bucket) = self.buckets.get_mut(&deadline) {
            bucket.remove(&session);
            if bucket.is_empty() {
                self.buckets.remove(&deadline);
            }
        }
    }

    pub(crate) fn renew_all(&mut self, now: Millis) {
        let sessions: Vec<SessionId> = self.buckets.values().flatten().copied().collect();
        for session in sessions {
            let timeout_ms = self.timeout_ms(session).unwrap_or_default();
            self.touch(session, timeout_ms, now);
        }
    }

    /// All deadlines in order, each with the sessions that expire then.
    pub(crate) fn deadlines(&self) -> impl ExactSizeIterator<Item = (Millis, &BTreeSet<SessionId>)> {
        self.buckets.iter().map(|(at, sessions)| (*at, sessions))
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        self.buckets.keys().next().copied()
    }

    /// The session with the earliest deadline, if that has passed.
    pub(crate) fn next_due(&self, now: Millis) -> Option<SessionId> {
        self.buckets.range(..=now).next().and_then(|(_, sessions)| sessions.first().copied())
    }

    /// `next_due` and `expired` do not return this session again.
    pub(crate) fn unschedule(&mut self, session: SessionId) {
        if let Some(tracked) = self.sessions.get(&session) {
            self.leave_bucket(session, tracked.deadline);
        }
    }

    /// Returns at most `limit` sessions whose deadline has passed, and marks them as closing. The caller proposes a
    /// closeSession for each; they are not returned again.
    pub(crate) fn expired(&mut self, now: Millis, limit: usize) -> Vec<SessionId> {
        let mut expired = Vec::new();
        while expired.len() < limit
            && let Some(session) = self.next_due(now)
        {
            self.unschedule(session);
            if self.is_alive(session) {
                self.set_closing(session);
                expired.push(session);
            }
        }
        expired
    }

    /// Whether a client of server `owner` may write in this session. Fails with `SESSIONEXPIRED` if the session does
    /// not exist or is closing, and with `SESSIONMOVED` if another server owns it. A session without an owner gets this
    /// one.
    pub(crate) fn check(&mut self, session: SessionId, owner: Sid) -> Result<(), ErrorCode> {
        let Some(tracked) = self.sessions.get_mut(&session) else {
            return if self.may_be_local(session) { Ok(()) } else { Err(ErrorCode::SESSIONEXPIRED) };
        };
        if mutant!(tracked.closing, ClosingSessionMayWrite => false) {
            return Err(ErrorCode::SESSIONEXPIRED);
        }
        let current = *tracked.owner.get_or_insert(owner);
        if current == owner { Ok(()) } else { Err(ErrorCode::SESSIONMOVED) }
    }

    /// Like `check`, for a write that a local session cannot make: it fails with `EPHEMERALONLOCALSESSION`.
    pub(crate) fn check_global(&mut self, session: SessionId, owner: Sid) -> Result<(), ErrorCode> {
        self.check(session, owner)?;
        if self.sessions.contains(&session) { Ok(()) } else { Err(ErrorCode::EPHEMERALONLOCALSESSION) }
    }

    fn may_be_local(&self, session: SessionId) -> bool {
        self.closed.as_ref().is_some_and(|closed| !closed.contains(session))
    }

    /// Gives the session to the server that its client has reconnected to. `SESSIONEXPIRED` if it is unknown or closing.
    pub fn set_owner(&mut self, session: SessionId, owner: Sid) -> Result<(), ErrorCode> {
        match self.sessions.get_mut(&session) {
            Some(tracked) if !tracked.closing => {
                (tracked.owner, tracked.route, tracked.address) = (Some(owner), None, None);
                Ok(())
            }
            _ => Err(ErrorCode::SESSIONEXPIRED),
        }
    }

    pub(crate) fn set_route(&mut self, session: SessionId, learner: Sid) {
        if let Some(tracked) = self.sessions.get_mut(&session) {
            tracked.route = Some(learner);
        }
    }

    /// Whether the session was resumed through another learner than this one.
    pub(crate) fn has_other_route(&self, session: SessionId, learner: Sid) -> bool {
        self.sessions.get(&session).and_then(|tracked| tracked.route).is_some_and(|route| route != learner)
    }

    pub(crate) fn set_address(&mut self, session: SessionId, address: SocketAddr) {
        if let Some(tracked) = self.sessions.get_mut(&session) {
            tracked.address = Some(address);
        }
    }

    /// The client's last address and server, as far as they are known here.
    pub(crate) fn whereabouts(&self, session: SessionId) -> (Option<SocketAddr>, Option<Sid>) {
        self.sessions.get(&session).map_or((None, None), |tracked| (tracked.address, tracked.owner))
    }

    /// Marks a session as closing once its closeSession is proposed: nothing more may be proposed for it.
    pub(crate) fn set_closing(&mut self, session: SessionId) {
        if let Some(tracked) = self.sessions.get_mut(&session) {
            tracked.closing = true;
        }
    }

    /// True for a closing session too.
    pub(crate) fn is_tracked(&self, session: SessionId) -> bool {
        self.sessions.contains(&session)
    }

    pub(crate) fn is_alive(&self, session: SessionId) -> bool {
        self.sessions.get(&session).is_some_and(|t| !t.closing)
    }

    /// The timeout with which the session was first tracked, in milliseconds.
    pub(crate) fn timeout_ms(&self, session: SessionId) -> Option<i32> {
        self.sessions.get(&session).map(|t| t.timeout_ms)
    }

    /// Removes a session after its closeSession has been applied.
    pub fn remove(&mut self, session: SessionId, now: Millis) {
        if let Some(closed) = &mut self.closed {
            closed.add(session, now);
        }
        if let Some(tracked) = self.sessions.remove(&session) {
            self.leave_bucket(session, tracked.deadline);
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.sessions.len()
    }
}

/// On a learner: sessions whose clients have sent something since the last answer to a PING.
#[derive(Debug, Default)]
pub(crate) struct Touches {
    sessions: BTreeMap<SessionId, i32>,
}

impl Touches {
    /// Notes a session with its timeout. A longer timeout that is noted already stays.
    pub(crate) fn touch_at_least(&mut self, session: SessionId, timeout_ms: i32) {
        let noted = self.sessions.entry(session).or_insert(timeout_ms);
        *noted = timeout_ms.max(*noted);
    }

    pub(crate) fn forget(&mut self, session: SessionId) {
        self.sessions.remove(&session);
    }

    /// Takes all touched sessions with their timeouts in milliseconds, for the answer to a PING.
    pub(crate) fn take(&mut self) -> BTreeMap<SessionId, i32> {
        std::mem::take(&mut self.sessions)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: SessionId = SessionId(1);
    const B: SessionId = SessionId(2);

    fn tracker(now: u64) -> SessionTracker {
        SessionTracker::new(2000, 1, &SessionTable::from_loaded([(A, 4000)]), Millis(now))
    }

    #[test]
    fn deadlines_are_rounded_up_to_the_next_tick() {
        let mut tracker = tracker(1);
        assert_eq!(tracker.next_deadline(), Some(Millis(6000)));
        assert!(tracker.expired(Millis(5999), 10).is_empty());
        assert!(tracker.touch(A, 4000, Millis(2000)));
        assert_eq!(tracker.next_deadline(), Some(Millis(8000)));
        assert_eq!(tracker.expired(Millis(8000), 10), [A]);
        assert!(tracker.expired(Millis(80_000), 10).is_empty());
        assert!(!tracker.touch(A, 4000, Millis(8001)));
        assert_eq!(tracker.check(A, Sid(1)), Err(ErrorCode::SESSIONEXPIRED));
        tracker.remove(A, Millis(8001));
        assert_eq!(tracker.len(), 0);
    }

    #[test]
    fn a_touch_with_a_shorter_timeout_ends_no_session_earlier() {
        let mut tracker = tracker(1);
        assert!(tracker.touch(A, 8000, Millis(1000)));
        assert!(tracker.touch(A, 2000, Millis(1001)));
        assert_eq!(tracker.next_deadline(), Some(Millis(10_000)));
    }

    #[test]
    fn a_storm_of_expiries_comes_in_slices() {
        let mut tracker = tracker(0);
        for id in 2..100 {
            tracker.track(SessionId(id), 1000, Millis(0));
        }
        let first = tracker.expired(Millis(2000), 60);
        let second = tracker.expired(Millis(2000), 60);
        assert_eq!((first.len(), second.len()), (60, 38));
        assert_eq!(tracker.next_deadline(), Some(Millis(6000)));
    }

    #[test]
    fn owners_move_by_revalidation_only() {
        let mut tracker = tracker(0);
        assert_eq!(tracker.check(A, Sid(1)), Ok(()));
        assert_eq!(tracker.check(A, Sid(2)), Err(ErrorCode::SESSIONMOVED));
        assert_eq!(tracker.set_owner(A, Sid(2)), Ok(()));
        assert_eq!(tracker.check(A, Sid(2)), Ok(()));
        assert_eq!(tracker.check(B, Sid(2)), Err(ErrorCode::SESSIONEXPIRED));
        tracker.set_closing(A);
        assert_eq!(tracker.set_owner(A, Sid(2)), Err(ErrorCode::SESSIONEXPIRED));
    }

    #[test]
    fn sessions_of_other_servers_write_but_own_no_ephemerals() {
        let mut tracker = tracker(0).with_local_sessions(1000);
        assert_eq!(tracker.check(B, Sid(2)), Ok(()));
        assert_eq!(tracker.check_global(B, Sid(2)), Err(ErrorCode::EPHEMERALONLOCALSESSION));
        assert_eq!(tracker.check_global(A, Sid(1)), Ok(()));
        tracker.remove(A, Millis(10));
        assert_eq!(tracker.check(A, Sid(1)), Err(ErrorCode::SESSIONEXPIRED));
        assert_eq!(tracker.check_global(A, Sid(1)), Err(ErrorCode::SESSIONEXPIRED));
        tracker.remove(B, Millis(1010));
        assert_eq!(tracker.check(A, Sid(1)), Err(ErrorCode::SESSIONEXPIRED));
        tracker.remove(B, Millis(1011));
        assert_eq!(tracker.check(A, Sid(1)), Ok(()));
    }

    #[test]
    fn all_timeouts_begin_anew_after_a_time_without_service() {
        let mut tracker = tracker(1);
        tracker.renew_all(Millis(20_000));
        assert!(tracker.expired(Millis(23_999), 10).is_empty());
        assert_eq!(tracker.next_deadline(), Some(Millis(26_000)));
    }

    #[test]
    fn touches_are_taken_once() {
        let mut touches = Touches::default();
        touches.touch_at_least(A, 10);
        touches.touch_at_least(A, 10);
        touches.touch_at_least(B, 20);
        touches.forget(B);
        assert_eq!(touches.take(), BTreeMap::from([(A, 10)]));
        assert!(touches.take().is_empty());
    }
}
