//! The leader's side of a reconfig.

use super::Leader;
use crate::zab::action::Action;
use crate::zab::message::Message;
use crate::zab::progress::{Kind, Stage};
use crate::zab::quorum::Majority;
use crate::zab::shared::{Ctx, Shared};
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;
use zkctl_proto::zxid::Zxid;

impl Leader {
    /// Whether the members of this list that have joined, with this server, are a quorum of it.
    pub(crate) fn has_joined_quorum(&self, me: Sid, list: &MemberList) -> bool {
        let learners = self.learners.by_link.values();
        let joined = learners.filter(|l| l.stage >= Stage::Synchronized && l.can_follow(self.learners.epoch));
        let joined = joined.map(|l| l.sid).chain([me]);
        Majority::of([list]).is_quorum(joined)
    }

    /// Observers that the coming reconfig makes voters get proposals from now on, beginning with the uncommitted ones.
    pub(super) fn admit_new_voters(&mut self, ctx: &mut Ctx<'_>) {
        for (link, learner) in &mut self.learners.by_link {
            let is_new = learner.kind == Kind::Observer
                && ctx.shared.members.quorum().is_voter(learner.sid)
                && learner.can_follow(self.learners.epoch);
            if !is_new {
                continue;
            }
            learner.kind = Kind::Follower;
            if learner.is_forwarding() {
                let outstanding =
                    ctx.shared.history.behind(self.learners.committed).cloned().map(Message::Propose);
                ctx.out.extend(outstanding.map(|message| Action::Send { link: *link, message }));
            }
        }
    }

    /// Who leads after the commit of the txns up to `upto`, if the last of them is a reconfig: this server, or if it has no
    /// vote any more, the new voter that has acknowledged most.
    pub(super) fn leader_after(&self, shared: &Shared, upto: Zxid) -> Option<Sid> {
        let list = shared.members.proposed().filter(|list| Zxid(list.version) == upto)?;
        let votes = |sid: Sid| list.get(sid).is_some_and(|member| member.votes());
        if votes(shared.cfg.me) {
            return Some(shared.cfg.me);
        }
        let followers = self.learners.by_link.values().filter(|l| l.kind == Kind::Follower && votes(l.sid));
        followers.max_by_key(|l| (l.acked, l.sid)).map(|l| l.sid)
    }
}
