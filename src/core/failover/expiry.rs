//! Delays the expiry of sessions that a server may still serve unheard.
//!
//! A server that is cut off answers its clients until its lease ends. If a session expired meanwhile, another client could get a lock
//! whose holder is still connected. So a session whose timeout is over expires only when each server that may have it has reported
//! since, or must have stopped serving.

use super::limits::{Limits, reliance_ms};
use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::ids::{LinkId, SessionId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;

/// A learner's answer to a PING.
pub(crate) struct Report {
    pub(crate) learner: Sid,
    /// When the PING was sent. The report names every session that was active before.
    pub(crate) asked_at: Millis,
    pub(crate) has_lease: bool,
    /// How long the learner and its observers serve unheard, in milliseconds, if it says so.
    pub(crate) service_ms: Option<u64>,
    /// By when it had last renewed a lease of an earlier leader, or of that leader's learners.
    pub(crate) earlier_renewal: Millis,
}

/// What a new leader knows when it begins to serve.
pub(crate) struct Inheritance {
    pub(crate) me: Sid,
    pub(crate) sessions: BTreeSet<SessionId>,
    /// Those of them that own ephemeral znodes.
    pub(crate) lock_holders: BTreeSet<SessionId>,
    pub(crate) other_members: BTreeSet<Sid>,
    /// As in `Report`.
    pub(crate) earlier_renewal: Millis,
    /// This server has just started, so it does not know whether a missing member has a server outside the member list with it.
    pub(crate) is_fresh: bool,
}

#[derive(Clone, Copy)]
struct NamedSession {
    timeout_ms: i32,
    /// When its timeout is over, counted from when the learner last named it.
    deadline: Millis,
}

/// What is known about the clients of the learner on one link. It is kept after the link has ended.
struct LearnerSessions {
    sessions: BTreeMap<SessionId, NamedSession>,
    /// `Report::asked_at` of its last report.
    reported: Millis,
    /// Its service counts from then at the latest: the arrival of its last report if it has a lease, else the end of its link.
    renewed: Millis,
    service_ms: u64,
    has_lease: bool,
    is_linked: bool,
}

impl LearnerSessions {
    fn service_end(&self) -> Millis {
        self.renewed + mutant!(self.service_ms, NoLearnerLease => 0)
    }

    /// Until when this learner keeps a session from expiring; `None` if it has reported that the client was silent.
    fn protects_until(&self, session: NamedSession, limits: Limits) -> Option<Millis> {
        if mutant!(self.reported >= session.deadline, NoReleaseByReport => false) {
            return None;
        }
        // The client may not notice that its connection is closed, and rely on the last answer.
        let relies_ms = mutant!(reliance_ms(session.timeout_ms), NoRelianceOnLearner => 0);
        let client_gives_up = self.service_end() + relies_ms;
        // A client that pings has given up by this time too. One that had fallen silent before its server is not awaited longer.
        let after_timeout = session.deadline + mutant!(self.service_ms, NoLeaseAfterTimeout => 0);
        // Needed for a client that is silent for almost its whole timeout, and speaks again after a last report that arrives late.
        let after_service = self.service_end() + mutant!(limits.tick_ms / 2, NoHalfTickAfterService => 0);
        let longest = after_timeout.max(after_service);
        // The limit is needed for a client that dies shortly before its server fails: its lock stays one more lease at most.
        Some(mutant!(client_gives_up.min(longest), NoLimitForSilentClient => client_gives_up))
    }
}

/// The sessions of a new leader that members of earlier epochs may still serve.
struct Inherited {
    /// The sessions whose clients have not been heard of in this epoch.
    unclaimed: BTreeSet<SessionId>,
    /// Those of them that own ephemeral znodes.
    unclaimed_lock_holders: BTreeSet<SessionId>,
    /// The members that have not reported to this leader.
    missing: BTreeSet<Sid>,
    /// This server and the members that have reported, and the latest of their `Report::earlier_renewal`.
    present: BTreeSet<Sid>,
    earlier_renewal: Millis,
    /// When the missing members must have stopped serving.
    members_end: Millis,
    /// When any server must have. Servers outside the member list are awaited until then, since they cannot be counted.
    outsiders_end: Millis,
    has_outsiders: bool,
    is_fresh: bool,
}

impl Inherited {
    fn missing_service_ms(&self, limits: Limits) -> u64 {
        // Needed when a cut-off leader has a learner outside the member list, and its successor has restarted since it heard of that.
        let may_have_outsiders = mutant!(self.is_fresh, NoOutsidersAfterStart => false);
        let servers = if may_have_outsiders { 2 * self.missing.len() } else { self.missing.len() };
        mutant!(limits.longest_service_ms(servers), InheritedSessionsExpire => 0)
    }

    fn service_end(&self) -> Millis {
        if self.has_outsiders { self.outsiders_end } else { self.members_end }
    }
}

/// Exists on a leader, and on an observer master for its observers.
pub(crate) struct ExpiryDelay {
    limits: Limits,
    learners: BTreeMap<LinkId, LearnerSessions>,
    inherited: Option<Inherited>,
    next_cleanup: Millis,
}

impl ExpiryDelay {
    pub(crate) fn new(limits: Limits) -> ExpiryDelay {
        ExpiryDelay { limits, learners: BTreeMap::new(), inherited: None, next_cleanup: Millis(0) }
    }

    pub(crate) fn clear(&mut self) {
        self.learners.clear();
        self.inherited = None;
    }

    pub(crate) fn inherit(&mut self, now: Millis, inheritance: Inheritance) {
        assert!(self.learners.is_empty(), "a leader inherits its sessions before it hears a learner");
        let mut inherited = Inherited {
            unclaimed: inheritance.sessions,
            unclaimed_lock_holders: inheritance.lock_holders,
            missing: inheritance.other_members,
            present: BTreeSet::from([inheritance.me]),
            earlier_renewal: inheritance.earlier_renewal,
            members_end: now,
            outsiders_end: now + self.limits.longest_service_ms(usize::MAX),
            has_outsiders: false,
            is_fresh: inheritance.is_fresh,
        };
        inherited.members_end = now + inherited.missing_service_ms(self.limits);
        self.inherited = Some(inherited);
    }

    fn learner(&mut self, now: Millis, link: LinkId) -> &mut LearnerSessions {
        self.learners.entry(link).or_insert_with(|| LearnerSessions {
            sessions: BTreeMap::new(),
            reported: Millis(0),
            renewed: now,
            service_ms: self.limits.learner_service_ms(),
            has_lease: false,
            is_linked: true,
        })
    }

    /// A session's client is connected to this server.
    pub(crate) fn on_own_session(&mut self, session: SessionId) {
        if let Some(inherited) = &mut self.inherited {
            inherited.unclaimed.remove(&session);
            inherited.unclaimed_lock_holders.remove(&session);
        }
    }

    /// Whether this leader has inherited ephemeral znodes whose clients have not been heard of since.
    pub(crate) fn has_unclaimed_locks(&self) -> bool {
        self.inherited.as_ref().is_some_and(|inherited| !inherited.unclaimed_lock_holders.is_empty())
    }

    /// The learner on this link has named a session as active. A name with a shorter timeout does not shorten the session.
    pub(crate) fn on_named(&mut self, now: Millis, link: LinkId, session: SessionId, timeout_ms: i32) {
        self.on_own_session(session);
        let deadline = now + timeout_ms.max(0) as u64;
        let sessions = &mut self.learner(now, link).sessions;
        let known = sessions.entry(session).or_insert(NamedSession { timeout_ms, deadline });
        known.timeout_ms = known.timeout_ms.max(timeout_ms);
        known.deadline = known.deadline.max(deadline);
    }

    /// The learner on this link has passed on a request of an observer, which its last report may not have counted.
    pub(crate) fn on_observer_request(&mut self, now: Millis, link: LinkId) {
        let longest_ms = self.limits.learner_service_ms();
        let learner = self.learner(now, link);
        learner.service_ms = learner.service_ms.max(longest_ms);
    }

    /// `is_majority` says whether every earlier leader has needed one of these members for its lease.
    pub(crate) fn on_report(
        &mut self,
        now: Millis,
        link: LinkId,
        report: &Report,
        is_majority: impl Fn(&BTreeSet<Sid>) -> bool,
    ) {
        let limits = self.limits;
        let learner = self.learner(now, link);
        // On a slow link a report arrives late, and says nothing about the time since (`a_late_report_expires_no_session`).
        learner.reported = mutant!(report.asked_at, LateReportCountsAsNew => now);
        learner.renewed = now;
        learner.has_lease = report.has_lease;
        learner.service_ms = report.service_ms.unwrap_or(limits.learner_service_ms());

        let Some(inherited) = &mut self.inherited else { return };
        if inherited.missing.remove(&report.learner) {
            inherited.present.insert(report.learner);
            // Needed when this server lost the old leader long before the learner did, and the election began at once, as it does
            // when a firewall resets the connections of a leader that still runs.
            let renewal = mutant!(report.earlier_renewal, NoReportedRenewal => Millis(0));
            inherited.earlier_renewal = inherited.earlier_renewal.max(renewal);
            // Needed with five voters: the first learner to report may have lost the old leader as early as this server did.
            let knows_last_renewal = mutant!(is_majority(&inherited.present), NoMajorityOfRenewals => true);
            let cut_off = if knows_last_renewal { inherited.earlier_renewal } else { now };
            inherited.members_end = inherited.members_end.min(cut_off + inherited.missing_service_ms(limits));
        }
    }

    /// The session has ended, or its last server has said that its client is gone.
    pub(crate) fn forget(&mut self, session: SessionId) {
        self.on_own_session(session);
        for learner in self.learners.values_mut() {
            learner.sessions.remove(&session);
        }
    }

    /// Must be called at least with every PING, and before sessions expire or are reported.
    pub(crate) fn review(&mut self, now: Millis, is_linked: impl Fn(LinkId) -> bool, has_outsiders: bool) {
        for (link, learner) in self.learners.iter_mut().filter(|(_, learner)| learner.is_linked) {
            learner.is_linked = is_linked(*link);
            // Needed for an Apache learner, which serves for as long as it hears this server, even if its own reports are lost.
            if mutant!(!learner.has_lease, NoRenewalWithoutLease => false) {
                learner.renewed = now;
            }
        }
        if let Some(inherited) = &mut self.inherited {
            // Needed when the holder is on a server that is about to be added or was removed, and so is never among the missing.
            inherited.has_outsiders |= mutant!(has_outsiders, OutsidersSessionsExpire => false);
        }
        if now >= self.next_cleanup {
            self.next_cleanup = now + self.limits.tick_ms;
            self.clean_up(now);
        }
    }

    fn clean_up(&mut self, now: Millis) {
        let limits = self.limits;
        self.learners.retain(|_, learner| {
            let mut sessions = std::mem::take(&mut learner.sessions);
            sessions.retain(|_, session| learner.protects_until(*session, limits).is_some_and(|at| at > now));
            learner.sessions = sessions;
            learner.is_linked || !learner.sessions.is_empty() || learner.service_end() > now
        });
        self.inherited.take_if(|inherited| inherited.unclaimed.is_empty());
    }

    /// On a leader, for a session whose timeout is over: the time until which it must not expire, unless reports arrive.
    pub(crate) fn protects_until(&self, session: SessionId, timeout_ms: i32) -> Option<Millis> {
        let by_learner = |learner: &LearnerSessions| {
            let until = learner.protects_until(*learner.sessions.get(&session)?, self.limits);
            mutant!(until, SilentLearnersSessionsExpire => None)
        };
        let inherited = self.inherited.as_ref().filter(|inherited| inherited.unclaimed.contains(&session));
        let relies_ms = mutant!(reliance_ms(timeout_ms), NoRelianceOnMissing => 0);
        let by_missing = inherited.map(|inherited| inherited.service_end() + relies_ms);
        self.learners.values().filter_map(by_learner).chain(by_missing).max()
    }

    /// On an observer master: the sessions whose timeouts are over, but which must not expire yet.
    pub(crate) fn protected_sessions(&self, now: Millis) -> Vec<SessionId> {
        let mut protected = Vec::new();
        for learner in self.learners.values() {
            for (id, session) in learner.sessions.iter().filter(|(_, session)| session.deadline <= now) {
                if learner.protects_until(*session, self.limits).is_some_and(|until| until > now) {
                    protected.push(*id);
                }
            }
        }
        protected
    }

    /// On an observer master: how long its observers may serve after its own lease has ended, in milliseconds. The leader needs
    /// that when the master is cut off from it, and renews an observer's lease at the last moment.
    pub(crate) fn observers_service_ms(&self) -> u64 {
        let longest_ms = self.learners.values().map(|learner| learner.service_ms).max();
        mutant!(longest_ms.unwrap_or(0), NoObserversInReport => 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits { tick_ms: 2000, sync_ms: 10_000, depth: 1 };
    const LINK: LinkId = LinkId(2);
    const SESSION: SessionId = SessionId(7);

    fn report(delay: &mut ExpiryDelay, asked_at: u64, arrival: u64, earlier_renewal: u64) {
        let report = Report {
            learner: Sid(2),
            asked_at: Millis(asked_at),
            has_lease: true,
            service_ms: Some(LIMITS.sync_ms),
            earlier_renewal: Millis(earlier_renewal),
        };
        delay.on_report(Millis(arrival), LINK, &report, |present| present.len() >= 2);
    }

    fn named_at_zero(timeout_ms: i32) -> ExpiryDelay {
        let mut delay = ExpiryDelay::new(LIMITS);
        report(&mut delay, 0, 0, 0);
        delay.on_named(Millis(0), LINK, SESSION, timeout_ms);
        delay
    }

    #[test]
    fn only_a_report_that_was_asked_for_after_the_timeout_frees_a_session() {
        let mut delay = named_at_zero(6000);
        report(&mut delay, 5999, 9000, 0);
        assert_eq!(delay.protects_until(SESSION, 6000), Some(Millis(20_000)));
        report(&mut delay, 6000, 9001, 0);
        assert_eq!(delay.protects_until(SESSION, 6000), None);
    }

    #[test]
    fn a_silent_learner_delays_only_its_own_sessions_and_by_at_most_its_lease() {
        let mut delay = named_at_zero(30_000);
        assert_eq!(delay.protects_until(SESSION, 30_000), Some(Millis(30_000)));
        assert_eq!(delay.protects_until(SessionId(8), 30_000), None);
        report(&mut delay, 25_000, 25_000, 0);
        assert_eq!(delay.protects_until(SESSION, 30_000), Some(Millis(40_000)));
    }

    #[test]
    fn a_missing_member_counts_from_when_a_majority_last_renewed_a_lease() {
        let mut delay = ExpiryDelay::new(LIMITS);
        let inheritance = Inheritance {
            me: Sid(1),
            sessions: BTreeSet::from([SESSION]),
            lock_holders: BTreeSet::new(),
            other_members: BTreeSet::from([Sid(2), Sid(3)]),
            earlier_renewal: Millis(100),
            is_fresh: false,
        };
        delay.inherit(Millis(10_000), inheritance);
        assert_eq!(delay.protects_until(SESSION, 6000), Some(Millis(36_000)));
        report(&mut delay, 10_000, 10_001, 200);
        assert_eq!(delay.protects_until(SESSION, 6000), Some(Millis(16_200)));
        delay.on_own_session(SESSION);
        assert_eq!(delay.protects_until(SESSION, 6000), None);
    }
}
