//! How servers tell each other who knows ClickHouse Keeper's writes (`keeper::voters`).
//!
//! A learner names that feature in its FOLLOWERINFO. Only such a learner gets notices: the first before its history, so that it knows
//! whether to resubmit the writes that it has held, and another after each change.

use super::learners::Learners;
use super::message::Message;
use super::progress::Stage;
use super::shared::Ctx;
use super::{Role, Zab};
use crate::failover::Features;
use crate::keeper::VotersNotice;
use zkctl_proto::ids::{LinkId, Sid};

impl Learners {
    fn voters_notice(&self, ctx: &Ctx<'_>) -> VotersNotice {
        ctx.shared.older_voters.notice(self.takes_keeper_writes)
    }

    /// On a leader: notes what its learners run. Observers count too, since a reconfig can give them a vote.
    pub(super) fn review_older_voters(&self, ctx: &mut Ctx<'_>) {
        let older = &mut ctx.shared.older_voters;
        for learner in self.active() {
            older.on_seen(learner.sid, learner.features.has(Features::KNOWS_KEEPER_WRITES));
        }
        older.retain(|sid| ctx.shared.members.find(sid).is_some());
    }

    /// Sends the first notice to a learner that waits for its history. It does not answer this PING.
    pub(super) fn introduce_older_voters(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let notice = self.voters_notice(ctx);
        if let Some(learner) = self.by_link.get_mut(&link)
            && learner.features.has(Features::KNOWS_KEEPER_WRITES)
        {
            ctx.send(link, Message::Ping { zxid: 0, touched: Some(notice.encode()) });
            learner.told_older_voters = Some(notice);
        }
    }

    /// Sends the notice to the learners in broadcast whose last one is outdated.
    pub(super) fn announce_older_voters(&mut self, ctx: &mut Ctx<'_>) {
        let notice = self.voters_notice(ctx);
        for (link, learner) in self.by_link.iter_mut().filter(|(_, learner)| learner.stage == Stage::Active) {
            if learner.told_older_voters.as_ref().is_some_and(|told| *told != notice) {
                learner.ping_with(ctx, *link, notice.encode());
                learner.told_older_voters = Some(notice.clone());
            }
        }
    }
}

impl Zab {
    /// A voter that is known to run Apache ZooKeeper or an earlier release.
    pub(crate) fn older_voter(&self) -> Option<Sid> {
        self.shared.older_voters.first_of(self.shared.members.quorum().voters())
    }

    /// Whether this server evaluates Keeper's writes itself, or may forward them.
    pub(crate) fn takes_keeper_writes(&self) -> bool {
        match &self.role {
            Role::Leading(_) | Role::Standalone => true,
            Role::Learning(learner) => learner.takes_keeper_writes(),
            Role::WaitingForDisk | Role::Looking => false,
        }
    }
}
