//! Keeps sessions alive whose clients may be served by a server that does not report to this one.
//!
//! A server that is cut off answers pings until it gives up. If the session expired meanwhile, another client could get a lock
//! whose holder is still connected. So its timeout begins only when that server must have given up. This concerns the sessions
//! of a learner that has fallen silent or has left, and those that a new leader inherits while members are missing.

use crate::server::common::Settings;
use crate::session::SessionTable;
use crate::zab::{Config, Zab};
use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::ids::{LinkId, SessionId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::Millis;

/// Sessions expire at multiples of a tick, and each of these begins another review.
const REVIEWS_PER_TICK: u64 = 4;

/// What is known about the clients of one learner.
struct LearnerSessions {
    /// When it last reported its active sessions; `None` before its first report.
    reported: Option<Millis>,
    /// For how long it, and its own observers, serve without a message from this server, in milliseconds.
    patience_ms: u64,
    /// Once its link has ended: when it must have given up.
    gives_up: Option<Millis>,
    /// Each with its timeout, and when the learner last named it.
    sessions: BTreeMap<SessionId, (i32, Millis)>,
}

/// The sessions of a new leader whose clients have not been heard of in its epoch.
struct Inherited {
    sessions: BTreeMap<SessionId, i32>,
    /// The members that have neither reported to this leader, nor are known to be down.
    missing: BTreeSet<Sid>,
    /// When all of these must have given up the earlier leader.
    gives_up: Millis,
    /// When any server must have. Servers outside the member list are waited for until then, since they cannot be counted.
    last_gives_up: Millis,
    has_outsiders: bool,
    /// This server has just started, so it does not know whether a missing member has an outsider with it.
    is_fresh: bool,
}

impl Inherited {
    /// For how long the missing members can serve, in milliseconds.
    fn service_ms(&self, cfg: &Config) -> u64 {
        cfg.longest_service_ms(self.missing.len() * if self.is_fresh { 2 } else { 1 })
    }
}

pub(crate) struct Unreported {
    cfg: Config,
    learners: BTreeMap<LinkId, LearnerSessions>,
    inherited: Option<Inherited>,
    last_review: u64,
}

impl Unreported {
    pub(super) fn new(settings: &Settings) -> Unreported {
        Unreported { cfg: settings.zab.clone(), learners: BTreeMap::new(), inherited: None, last_review: 0 }
    }

    pub(super) fn clear(&mut self) {
        (self.learners, self.inherited) = (BTreeMap::new(), None);
    }

    pub(super) fn inherit(&mut self, now: Millis, table: &SessionTable, missing: BTreeSet<Sid>, zab: &Zab) {
        let mut all = Inherited {
            sessions: table.iter().collect(),
            missing,
            gives_up: now,
            last_gives_up: now + self.cfg.longest_service_ms(usize::MAX),
            has_outsiders: false,
            is_fresh: zab.previous_leader().is_none(),
        };
        all.gives_up = now + mutant!(all.service_ms(&self.cfg), InheritedSessionsExpire => 0);
        self.inherited = Some(all);
    }

    /// The members that delay the timeouts of inherited sessions.
    pub(crate) fn missing(&self) -> impl Iterator<Item = Sid> {
        self.inherited.iter().flat_map(|inherited| inherited.missing.iter().copied())
    }

    /// From now on this member serves no client without reporting it here.
    fn account_for(&mut self, now: Millis, member: Sid) {
        if let Some(all) = &mut self.inherited
            && all.missing.remove(&member)
        {
            all.gives_up = all.gives_up.min(now + all.service_ms(&self.cfg));
        }
    }

    /// A member's host has refused a connection: the server is down, or a firewall rejects packets. Behind one, only a leader
    /// that is alone closes its clients in time (`Connections::close_without_quorum`), which it considers only after a tick.
    pub(crate) fn on_refusal(&mut self, now: Millis, member: Sid, zab: &Zab) {
        let is_lone_leader = zab.previous_leader() == Some(member) && self.missing().eq([member]);
        if mutant!(is_lone_leader, RefusingMembersAreDown => true) && !zab.leads_after_silence() {
            self.account_for(now + self.cfg.tick_ms, member);
        }
    }

    fn learner(&mut self, link: LinkId) -> &mut LearnerSessions {
        let patience_ms = self.cfg.depth() * self.cfg.sync_ms();
        let new =
            || LearnerSessions { reported: None, patience_ms, gives_up: None, sessions: BTreeMap::new() };
        self.learners.entry(link).or_insert_with(new)
    }

    /// A session's client is connected to the learner on this link, or without one, to this server.
    pub(crate) fn on_heard(&mut self, now: Millis, at: Option<LinkId>, session: SessionId, timeout_ms: i32) {
        self.inherited.iter_mut().for_each(|inherited| _ = inherited.sessions.remove(&session));
        if let Some(link) = at {
            self.learner(link).sessions.insert(session, (timeout_ms, now));
        }
    }

    /// A learner has answered a PING. Its sessions follow, by `on_heard`.
    pub(crate) fn on_report(&mut self, now: Millis, link: LinkId, sid: Sid, patience_ms: Option<u64>) {
        self.account_for(now, sid);
        let longest_ms = self.cfg.depth() * self.cfg.sync_ms();
        let learner = self.learner(link);
        (learner.reported, learner.patience_ms) = (Some(now), patience_ms.unwrap_or(longest_ms));
    }

    /// On an observer master: for how long its observers may serve after it has given up, in milliseconds.
    pub(crate) fn observers_patience_ms(&self) -> u64 {
        self.learners.values().map(|learner| learner.patience_ms).max().unwrap_or(0)
    }

    /// The sessions that may be in use unreported, each with its timeout and the time from which that counts. `None` if the
    /// last review is recent enough.
    pub(super) fn review(
        &mut self,
        now: Millis,
        zab: &Zab,
        table: &SessionTable,
    ) -> Option<Vec<(SessionId, i32, Millis)>> {
        let review = now.0 * REVIEWS_PER_TICK / self.cfg.tick_ms.max(1);
        if std::mem::replace(&mut self.last_review, review) == review {
            return None;
        }
        for (link, _, may_have_held) in zab.serving_learners() {
            // It has not said yet which clients it has kept through the election.
            let learner = self.learner(link);
            if may_have_held && learner.reported.is_none() && learner.sessions.len() < table.len() {
                learner
                    .sessions
                    .extend(table.iter().map(|(session, timeout_ms)| (session, (timeout_ms, now))));
            }
        }
        let mut renewed = Vec::new();
        // Leaders ping twice a tick at least. A client pings after a third of its timeout.
        let is_overdue =
            |silent_ms, timeout_ms: i32| silent_ms > (self.cfg.tick_ms * 5 / 8).max(timeout_ms as u64 / 4);
        self.learners.retain(|link, learner| {
            if learner.gives_up.is_none() && zab.serving_learners().all(|(other, ..)| other != *link) {
                learner.gives_up = Some(now + learner.patience_ms);
            }
            let from = learner.gives_up.map_or(now, |at| at.min(now));
            learner.sessions.retain(|session, (timeout_ms, named)| {
                let reported = learner.reported.unwrap_or(*named);
                let is_alive = *named + (*timeout_ms).max(0) as u64 > reported;
                if is_alive && (learner.gives_up.is_some() || is_overdue(now - reported, *timeout_ms)) {
                    renewed.push((*session, *timeout_ms, from));
                }
                is_alive
            });
            learner.gives_up.is_none_or(|at| at > now)
        });
        if mutants::on(Mutant::SilentLearnersSessionsExpire) {
            renewed.clear();
        }
        if let Some(all) = &mut self.inherited {
            all.has_outsiders |= mutant!(zab.expects_outsiders(now), OutsidersSessionsExpire => false);
            let gives_up = if all.has_outsiders { all.last_gives_up } else { all.gives_up };
            renewed.extend(all.sessions.iter().map(|(session, ms)| (*session, *ms, now.min(gives_up))));
            self.inherited.take_if(|_| gives_up <= now);
        }
        Some(renewed)
    }
}
