//! How servers agree on `features`, and the limits that follow from the agreement.

use super::features::{Failover, Features};
use super::leader_transfer::TAKE_OVER_MS;
use super::learners::Learners;
use super::progress::Stage;
use super::shared::{Ctx, Shared};
use super::{Role, Zab};
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;

/// How long a candidate lets others go first after no follower could reach it, in milliseconds; at least one tick.
const YIELD_MS: u64 = 1000;
/// How often that time doubles when the candidate fails again. Another candidate may yield too, after one failure of its own.
const YIELD_DOUBLINGS: u8 = 3;

impl Shared {
    /// The default limit for a leader's silence, if it is in effect.
    pub(super) fn agreed_silence_ms(&self) -> Option<u64> {
        let is_agreed =
            mutant!(self.failover.agreed.has(Features::GIVES_UP_EARLY), SilenceWithoutAgreement => true);
        self.failover.settings?.silence_ms.filter(|ms| is_agreed && *ms < self.cfg.sync_ms())
    }

    pub(super) fn ping_ms(&self) -> u64 {
        let silence_ms = self.failover.settings.and_then(|settings| settings.silence_ms);
        silence_ms.map_or(u64::MAX, |ms| (ms / 4).max(1)).min(self.cfg.ping_ms())
    }

    pub(super) fn unreachable_yield_ms(&self) -> u64 {
        let repeats = self.failover.times_unreachable.checked_sub(1);
        repeats.map_or(0, |repeats| YIELD_MS.max(self.cfg.tick_ms) << repeats.min(YIELD_DOUBLINGS))
    }

    /// On a learner. Should it lead next, it knows this much about the voters, also about those that are down.
    pub(super) fn on_announcement(&mut self, agreed: Features) {
        self.failover.agreed = agreed;
        self.failover.members = self.members.quorum().voters().iter().map(|sid| (*sid, agreed)).collect();
    }
}

impl Ctx<'_> {
    /// A server outside the member list is connected, or was until now. It may go on serving with a leader that is cut off.
    pub(super) fn expect_outsiders(&mut self) {
        self.shared.failover.outsiders_until = self.now + self.shared.cfg.longest_service_ms(usize::MAX);
    }
}

impl Learners {
    pub(super) fn look_for_outsiders(&self, ctx: &mut Ctx<'_>) {
        let list = ctx.shared.members.list();
        if self.by_link.values().any(|l| l.stage == Stage::Active && list.get(l.sid).is_none()) {
            ctx.expect_outsiders();
        }
    }

    /// On a leader: finds the features that all voters and all connected learners have, and announces them.
    pub(super) fn agree(&mut self, ctx: &mut Ctx<'_>) {
        self.look_for_outsiders(ctx);
        let Shared { failover, members, cfg, .. } = &mut *ctx.shared;
        let mut agreed = failover.own().0 & !Features::HOLDS.only_if(failover.misses_moves).0;
        for learner in self.by_link.values().filter(|l| l.stage == Stage::Active) {
            agreed &= learner.features.0;
            failover.after_silence |= learner.features.has(Features::AFTER_SILENCE);
            if members.find(learner.sid).is_some() {
                failover.members.insert(learner.sid, learner.features);
            }
        }
        for voter in members.quorum().voters().iter().filter(|sid| **sid != cfg.me) {
            agreed &= failover.members.get(voter).map_or(0, |features| features.0);
        }
        let misses_moves = Features::MISSES_MOVES.only_if(failover.misses_moves);
        failover.agreed = Features(agreed | failover.outsiders(ctx.now).0 | misses_moves.0);
        self.announce(ctx);
    }

    /// Tells the agreed features to the learners that read announcements and have not got this one.
    pub(super) fn announce(&mut self, ctx: &mut Ctx<'_>) {
        let agreed = ctx.shared.failover.agreed;
        let mut due = Vec::new();
        for (link, learner) in self.by_link.iter_mut().filter(|(_, l)| l.stage == Stage::Active) {
            if learner.features.has(Features::ANNOUNCES) && learner.announced.replace(agreed) != Some(agreed)
            {
                due.push(*link);
            }
        }
        for link in due {
            self.ping_with(ctx, link, agreed.announcement());
        }
    }
}

impl Zab {
    pub(crate) fn set_failover(&mut self, settings: Failover) {
        self.shared.failover.settings = (!self.shared.cfg.standalone).then_some(settings);
    }

    pub(crate) fn failover(&self) -> Option<Failover> {
        self.shared.failover.settings
    }

    /// How long clients may be held after the loss of the last leader, in milliseconds; `None` if they may not.
    pub(crate) fn hold_ms(&self) -> Option<u64> {
        let is_agreed =
            mutant!(self.shared.failover.agreed.has(Features::HOLDS), HeldWithoutAgreement => true);
        self.failover().map(|settings| settings.hold_ms).filter(|ms| is_agreed && *ms > 0)
    }

    /// Whether this leader records every move of a session.
    pub(crate) fn records_moves(&self) -> bool {
        self.shared.failover.own().has(Features::HOLDS) && !self.shared.failover.misses_moves
    }

    /// From now until the end of its epoch, this leader records no moves, and its learners hold no clients.
    pub(crate) fn stop_recording_moves(&mut self) {
        self.shared.failover.misses_moves = true;
    }

    /// Whether sessions may have moved without a txn under the leader before the present one.
    pub(crate) fn last_leader_missed_moves(&self) -> bool {
        self.shared.failover.last_leader_missed_moves
    }

    /// Whether the leader before this one may still run, even if its host refuses connections, as a firewall does.
    pub(crate) fn leads_after_silence(&self) -> bool {
        self.shared.failover.after_silence
    }

    /// The leader under which this server has served before the present one. `None` after its start.
    pub(crate) fn previous_leader(&self) -> Option<Sid> {
        self.shared.failover.leaders[1]
    }

    /// Whether a server that is not in the member list may serve clients.
    pub(crate) fn expects_outsiders(&self, now: Millis) -> bool {
        self.shared.failover.outsiders(now) != Features::NONE
    }

    /// On a leader, or while the next one takes over: for how long this server has not heard from a quorum, in milliseconds.
    pub(crate) fn quorum_silence_ms(&self, now: Millis) -> Option<u64> {
        self.failover()?;
        if let Some(until) = self.take_over_until.filter(|_| !self.is_in_broadcast()) {
            return Some((now + TAKE_OVER_MS).0.saturating_sub(until.0));
        }
        let Role::Leading(leader) = &self.role else { return None };
        let active = leader.learners.by_link.values().filter(|l| l.stage == Stage::Active);
        let silences =
            active.map(|l| (l.sid, (now + self.shared.cfg.sync_ms()).0.saturating_sub(l.deadline.0)));
        let silences: Vec<_> = silences.chain([(self.shared.cfg.me, 0)]).collect();
        let heard_within =
            |limit: u64| silences.iter().filter(move |(_, ms)| *ms <= limit).map(|(sid, _)| *sid);
        silences
            .iter()
            .map(|(_, ms)| *ms)
            .filter(|ms| self.shared.members.quorum().is_quorum(heard_within(*ms)))
            .min()
    }

    /// On a learner whose leader has announced itself: for how long it serves without a message, in milliseconds.
    pub(crate) fn patience_ms(&self) -> Option<u64> {
        let is_announced = self.shared.failover.agreed.has(Features::ANNOUNCES);
        is_announced.then(|| self.shared.agreed_silence_ms().unwrap_or(self.shared.cfg.leader_silence().1))
    }

    /// The learners in broadcast of this leader or observer master: link, id, and whether it can have held clients.
    pub(crate) fn serving_learners(&self) -> impl Iterator<Item = (LinkId, Sid, bool)> {
        let learners = match &self.role {
            Role::Leading(leader) => Some(&leader.learners),
            Role::Learning(learner) => learner.observers.as_ref(),
            Role::WaitingForDisk | Role::Looking | Role::Standalone => None,
        };
        let active =
            learners.into_iter().flat_map(|all| &all.by_link).filter(|(_, l)| l.stage == Stage::Active);
        active.map(|(link, l)| (*link, l.sid, l.features.has(Features::HOLDS)))
    }
}
