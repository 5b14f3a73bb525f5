//! How learners join a leader, and how far the leader trusts what they claim.
//!
//! Unless peers authenticate, any host that reaches the quorum port can send a FOLLOWERINFO with the id of a member. Such a
//! claim alone never closes the link of a learner that answers, never ends the leader's epoch, and raises the next epoch by
//! at most `EPOCH_CLAIM_MAX`. An attacker that speaks the whole protocol in the name of an absent member is not held back here.

use super::Learners;
use crate::failover::Features;
use crate::zab::action::{Action, Exclusion};
use crate::zab::progress::{Kind, LearnerProgress, SidConflict, Stage};
use crate::zab::shared::Ctx;
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::limits;
use zkctl_proto::wire::quorum::LearnerInfo;
use zkctl_proto::zxid::{Epoch, Zxid};

impl Learners {
    pub(crate) fn on_accepted(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let joining = self.by_link.iter().filter(|(_, l)| l.stage < Stage::Synchronizing);
        if joining.clone().count() >= limits::LEARNERS_JOINING_MAX {
            // Closes the link whose learner has come least far, and among several of these the oldest.
            let oldest = joining.min_by_key(|(link, l)| (l.stage, **link)).map(|(link, _)| *link);
            if let Some(oldest) = oldest {
                self.drop(ctx, oldest, "too many learners are joining at the same time");
            }
        }
        self.by_link.insert(link, LearnerProgress::new(ctx.now + limits::QUORUM_HELLO_MS));
    }

    /// Records the sender of a FOLLOWERINFO or OBSERVERINFO. False if the learner is refused.
    pub(crate) fn identify(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        accepted_epoch: Epoch,
        info: &LearnerInfo,
        observer: bool,
    ) -> bool {
        let last_reconfig =
            MemberList::reconfig_of(Zxid::from_wire(info.config_version).unwrap_or_default().0);
        if last_reconfig > ctx.shared.members.newest_version() {
            self.drop(ctx, link, format!("learner {} has a newer member list", info.sid));
            return false;
        }
        if info.sid == ctx.shared.cfg.me {
            self.drop(
                ctx,
                link,
                "a learner claims to have this server's id; check the myid file on both hosts",
            );
            return false;
        }
        // The host of a server that was replaced may return, and with it the old server. If both were counted as one
        // voter, two majorities could have no common member.
        let known = ctx.shared.cfg.joined.get(&info.sid);
        if known.zip(info.joined).is_some_and(|(known, theirs)| theirs < *known) {
            self.drop(ctx, link, format!("another server has taken over id {}", info.sid));
            ctx.out.push(Action::KeptOut(info.sid, Exclusion::Replaced));
            return false;
        }
        if !ctx.shared.cfg.admits_unlisted && !ctx.shared.members.lists().names(info.sid) {
            self.drop(ctx, link, format!("server {} is not in the member list", info.sid));
            ctx.out.push(Action::KeptOut(info.sid, Exclusion::Unlisted));
            return false;
        }
        let limit = ctx.shared.cfg.init_ms() + ctx.shared.cfg.sync_ms();
        let active = self.by_link.iter_mut().find(|(_, l)| l.sid == info.sid && l.stage == Stage::Active);
        let conflict = active.map(|(older, l)| {
            // If it answers this PING, it is alive.
            l.ping(ctx, *older);
            SidConflict { link: *older, ping: l.grant.pings() }
        });
        let Some(learner) = self.by_link.get_mut(&link) else { return false };
        learner.sid = info.sid;
        // After a reconfig, our lists decide who votes: a server that missed it gets them from us.
        let members = &ctx.shared.members;
        let votes_by_our_list = info.zkctl && members.has_reconfig() && members.quorum().is_voter(info.sid);
        learner.kind = if observer && !votes_by_our_list { Kind::Observer } else { Kind::Follower };
        learner.zkctl = info.zkctl;
        learner.features = Features::of(info);
        learner.has_lease = learner.features.has(Features::LEASES);
        learner.accepted_epoch = accepted_epoch;
        learner.members_version = last_reconfig;
        learner.stage = Stage::Waiting;
        learner.deadline = ctx.now + limit;
        learner.conflict = conflict;
        if learner.features.has(Features::OUTSIDERS) {
            ctx.shared.failover.expect_outsiders(ctx.now);
        }
        true
    }

    pub(crate) fn answer_info(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(learner) = self.by_link.get(&link) else { return };
        if learner.conflict.is_some() {
            return;
        }
        // An Apache follower that has promised a later epoch would leave again on LEADERINFO, and return at once, until
        // this epoch ends. Without an answer it tries again after its initLimit only. A zkctl follower joins as an
        // observer instead.
        let is_outside =
            learner.accepted_epoch > self.epoch && !learner.zkctl && learner.kind == Kind::Follower;
        if is_outside && self.is_established {
            let (sid, promised) = (learner.sid, learner.accepted_epoch);
            ctx.note(format!(
                "server {sid} has already accepted epoch {promised} from another leader and cannot join \
                 epoch {}; it will join after the next election",
                self.epoch
            ));
            return;
        }
        self.send_leader_info(ctx, link);
    }

    /// A learner has answered a PING: closes the links on which others have claimed its id since.
    pub(crate) fn refuse_conflicting(&mut self, ctx: &mut Ctx<'_>, answered: LinkId) {
        let Some(pongs) = self.by_link.get(&answered).map(|l| l.grant.pongs()) else { return };
        let refuted = |l: &LearnerProgress| l.conflict.is_some_and(|c| c.link == answered && pongs >= c.ping);
        let refuted: Vec<LinkId> = self.by_link.iter().filter(|(_, l)| refuted(l)).map(|(l, _)| *l).collect();
        for link in refuted {
            self.drop(
                ctx,
                link,
                "a server with the same id is already connected, and still responds on its existing connection",
            );
        }
    }

    /// A link has ended: learners that claimed the id of the server there may go on.
    pub(crate) fn admit_conflicting(&mut self, ctx: &mut Ctx<'_>, gone: LinkId) {
        let waited = |l: &LearnerProgress| l.conflict.is_some_and(|c| c.link == gone);
        let waiting: Vec<LinkId> = self.by_link.iter().filter(|(_, l)| waited(l)).map(|(l, _)| *l).collect();
        for link in waiting {
            if let Some(learner) = self.by_link.get_mut(&link) {
                learner.conflict = None;
            }
            self.answer_info(ctx, link);
        }
    }

    /// A learner is about to delete txns. Closes the other links on which it was being synchronized: acknowledgements of these txns may
    /// still arrive there (`an_ack_on_an_old_link_does_not_count_after_a_trunc`).
    pub(crate) fn drop_earlier_attempts(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        let Some(sid) = self.by_link.get(&link).map(|learner| learner.sid) else { return };
        for other in self.links_at(Stage::Synchronizing) {
            if other != link && self.by_link.get(&other).is_some_and(|learner| learner.sid == sid) {
                self.drop(ctx, other, format!("learner {sid} is being synchronized on another connection"));
            }
        }
    }

    /// Closes all other links with the id of a learner that has synchronized. They are its old links, or not its own.
    pub(crate) fn drop_other_links(&mut self, ctx: &mut Ctx<'_>, link: LinkId, sid: Sid) {
        let others = self.by_link.iter().filter(|(l, p)| **l != link && p.sid == sid).map(|(l, _)| *l);
        for other in others.collect::<Vec<_>>() {
            self.drop(ctx, other, format!("learner {sid} has synchronized on another connection"));
        }
    }
}
