//! How servers agree on the features of `failover`, and what the rest of the server asks about them.

use super::learners::Learners;
use super::progress::Stage;
use super::shared::Ctx;
use super::{Role, Zab};
use crate::failover::{FailoverState, Features};
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::time::Millis;
use zkctl_proto::zxid::Epoch;

impl Learners {
    pub(super) fn look_for_outsiders(&self, ctx: &mut Ctx<'_>) {
        let list = ctx.shared.members.list();
        if self.active().any(|learner| list.get(learner.sid).is_none()) {
            ctx.shared.failover.expect_outsiders(ctx.now);
        }
    }

    /// On a leader: finds the features that all voters and all connected learners have, and announces them.
    pub(super) fn agree(&mut self, ctx: &mut Ctx<'_>) {
        self.look_for_outsiders(ctx);
        self.review_older_voters(ctx);
        let shared = &mut *ctx.shared;
        for learner in self.active().filter(|learner| shared.members.find(learner.sid).is_some()) {
            shared.failover.on_member_joined(learner.sid, learner.features);
        }
        let voters = shared.members.quorum().voters().iter().copied();
        let other_voters: Vec<Sid> = voters.filter(|voter| *voter != shared.cfg.me).collect();
        shared.failover.agree(ctx.now, self.active().map(|learner| learner.features), &other_voters);
        self.announce(ctx);
    }

    /// Tells the agreed features to the learners that read announcements and have not got this one.
    pub(super) fn announce(&mut self, ctx: &mut Ctx<'_>) {
        let agreed = ctx.shared.failover.agreed();
        for (link, learner) in &mut self.by_link {
            let reads_it = learner.stage == Stage::Active && learner.features.has(Features::ANNOUNCES);
            if reads_it && learner.announced != Some(agreed) {
                learner.announced = Some(agreed);
                learner.ping_with(ctx, *link, agreed.announcement());
            }
        }
        self.announce_older_voters(ctx);
    }
}

/// The last report of a learner in broadcast.
pub(crate) struct LastReport {
    /// When the PING was sent that it has answered.
    pub(crate) asked_at: Millis,
    pub(crate) has_lease: bool,
}

impl Zab {
    pub(crate) fn failover(&self) -> &FailoverState {
        &self.shared.failover
    }

    /// For the rest of this epoch, sessions may move without a txn.
    pub(crate) fn on_unrecorded_moves(&mut self, epoch: Epoch) {
        self.shared.failover.on_unrecorded_moves(epoch);
    }

    /// See `FailoverState::set_unclaimed_locks`. A leader announces the consequence with its next tick.
    pub(crate) fn set_unclaimed_locks(&mut self, has_any: bool) {
        self.shared.failover.set_unclaimed_locks(has_any);
    }

    pub(super) fn own_learners(&self) -> Option<&Learners> {
        match &self.role {
            Role::Leading(leader) => Some(&leader.learners),
            Role::Learning(learner) => learner.observers.as_ref(),
            Role::WaitingForDisk | Role::Looking | Role::Standalone => None,
        }
    }

    /// Whether a learner of this leader or observer master is on this link.
    pub(crate) fn has_learner(&self, link: LinkId) -> bool {
        self.own_learners().is_some_and(|learners| learners.has(link))
    }

    /// When this leader or observer master next drops a learner in broadcast, unless that learner answers a PING.
    pub(crate) fn next_learner_deadline(&self) -> Option<Millis> {
        self.own_learners()?.active().map(|learner| learner.deadline).min()
    }

    /// On a leader: whether this voter is connected to it.
    pub(crate) fn has_follower(&self, sid: Sid) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.followers().any(|follower| follower == sid))
    }

    /// `None` until the learner on this link has answered a PING that followed its UPTODATE.
    pub(crate) fn last_report(&self, link: LinkId) -> Option<LastReport> {
        let learner = self.own_learners()?.by_link.get(&link)?;
        Some(LastReport { asked_at: learner.grant.reported()?, has_lease: learner.has_lease })
    }
}
