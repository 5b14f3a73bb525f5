//! What servers tell their leader about sessions, and what it concludes from a missing report. `failover::expiry` and
//! `failover::departed` have the rules.

use super::Sessions;
use crate::failover::{DepartedClients, ExpiryDelay, Features, Inheritance};
use crate::server::common::SessionScope;
use crate::server::database::Database;
use crate::zab::Zab;
use std::collections::BTreeMap;
use zkctl_proto::ids::{SessionId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::time::{Millis, Now};

/// In a report, in place of a timeout: the session's client has left its server for longer than the timeout.
pub(crate) const ABANDONED: i32 = -1;

impl Sessions {
    pub(crate) fn expiry_delay(&mut self) -> &mut ExpiryDelay {
        &mut self.expiry_delay
    }

    pub(crate) fn departed(&mut self) -> &mut DepartedClients {
        &mut self.departed
    }

    /// On a leader: when a session expires, unless its client or a report shows up before.
    pub(crate) fn expiry_of(&self, session: SessionId) -> Option<Millis> {
        let global = self.global.as_ref()?;
        let (deadline, _) = global.deadlines().find(|(_, sessions)| sessions.contains(&session))?;
        let protected_until = self.expiry_delay.protects_until(session, global.timeout_ms(session)?);
        Some(protected_until.map_or(deadline, |until| until.max(deadline)))
    }

    /// On a new leader: any of the other members may still serve any session.
    pub(super) fn inherit(&mut self, now: Now, me: Sid, db: &Database, zab: &Zab) {
        let failover = zab.failover();
        let lists = [zab.members().list()].into_iter().chain(zab.members().proposed());
        let members = lists.flat_map(|list| &list.members).map(|member| member.sid);
        let sessions = || db.sessions().iter().map(|(session, _)| session);
        let inheritance = Inheritance {
            me,
            sessions: sessions().collect(),
            lock_holders: sessions().filter(|session| db.tree().ephemeral_count_of(*session) > 0).collect(),
            other_members: members.filter(|member| *member != me).collect(),
            earlier_renewal: failover.earlier_renewal(),
            is_fresh: failover.previous_epoch().is_none(),
        };
        self.expiry_delay.inherit(now.mono, inheritance);
    }

    /// A client has stayed connected to this server through a change of the leader.
    pub(crate) fn keep_connected(
        &mut self,
        now: Now,
        session: SessionId,
        scope: SessionScope,
        timeout_ms: i32,
    ) {
        self.expiry_delay.on_own_session(session);
        self.touch(session, scope, timeout_ms, now.mono);
    }

    /// Must be called before sessions expire or are reported.
    pub(crate) fn review(&mut self, now: Now, zab: &Zab) {
        let failover = zab.failover();
        self.expiry_delay.review(
            now.mono,
            |link| zab.has_learner(link),
            failover.expects_outsiders(now.mono),
        );
        // Until this server serves, it may not have applied the txns that say where sessions have moved.
        if zab.is_in_broadcast() && failover.agreed().has(Features::LEASES) {
            for session in self.departed.abandoned(now.mono) {
                self.on_abandoned(now, session);
            }
        }
    }

    /// A learner lets its leader know. A leader expires the session, unless its client has shown up in this epoch.
    pub(crate) fn on_abandoned(&mut self, now: Now, session: SessionId) {
        let Some(global) = &mut self.global else {
            return self.touches.touch_at_least(session, ABANDONED);
        };
        let (_, owner) = global.whereabouts(session);
        if global.is_alive(session) && owner.is_none() {
            global.move_to(session, now.mono);
            self.expiry_delay.forget(session);
        }
    }

    /// The sessions to report to the leader, with their timeouts.
    pub(crate) fn take_report(&mut self, now: Now, zab: &Zab, tick_ms: u64) -> BTreeMap<SessionId, i32> {
        self.review(now, zab);
        // An observer master asks for another tick for each session that an observer may serve unheard. An Apache leader would
        // shorten a session that has moved on.
        if zab.leader_is_zkctl() {
            for session in self.expiry_delay.protected_sessions(now.mono) {
                self.touches.touch_at_least(session, i32::try_from(tick_ms).unwrap_or(i32::MAX));
            }
        }
        let touched = self.touches.take();
        mutant!(touched, TouchesNotRelayed => BTreeMap::new())
    }
}
