//! Leadership checks: a sync, or the resumption of a session, is answered only when a quorum has confirmed that this server leads.

use super::Leader;
use crate::zab::action::Action;
use crate::zab::progress::{Kind, Stage};
use crate::zab::shared::Ctx;
use std::collections::{BTreeMap, BTreeSet};
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::zxid::Zxid;

#[derive(Debug)]
pub(super) struct LeadershipCheck {
    id: u64,
    /// The last zxid proposed before the check. It must be delivered before the check succeeds.
    after: Zxid,
    /// For each learner's link, the number of the PING whose answer counts.
    pings: BTreeMap<LinkId, u64>,
    /// The learner that gets a SYNC when the check succeeds; `None` for a check on behalf of this server's clients.
    learner: Option<LinkId>,
}

impl Leader {
    /// Begins a check that a quorum still follows, and returns its id. `learner` gets a SYNC when it succeeds.
    pub(crate) fn check_leadership(&mut self, ctx: &mut Ctx<'_>, learner: Option<LinkId>) -> u64 {
        let id = self.next_check_id;
        self.next_check_id += 1;
        if !self.pinged_this_turn {
            self.learners.ping(ctx);
            self.pinged_this_turn = true;
        }
        let active = self.learners.by_link.iter().filter(|(_, l)| l.stage == Stage::Active);
        let pings = active.map(|(link, l)| (*link, l.grant.pings())).collect();
        let after = ctx.shared.history.last();
        if let Some(learner) = learner.and_then(|link| self.learners.by_link.get_mut(&link)) {
            learner.syncs.push_back(after);
        }
        self.checks.push_back(LeadershipCheck { id, after, pings, learner });
        self.confirm_checks(ctx);
        id
    }

    /// The next check will send its own PINGs.
    pub(crate) fn on_turn_end(&mut self) {
        self.pinged_this_turn = false;
    }

    pub(super) fn confirm_checks(&mut self, ctx: &mut Ctx<'_>) {
        while let Some(check) = self.checks.front() {
            // A follower that joined after the check began was first pinged after that, so its first answer counts.
            // Otherwise a check could wait for ever after followers reconnect, and block all later ones.
            let asked = |link| check.pings.get(link).copied().unwrap_or(1);
            let followers = self.learners.by_link.iter().filter(|(_, l)| l.kind == Kind::Follower);
            let confirmed = followers.filter(|(link, l)| l.grant.pongs() >= asked(*link)).map(|(_, l)| l.sid);
            let confirmed: BTreeSet<Sid> = confirmed.chain([ctx.shared.cfg.me]).collect();
            let is_quorum = ctx.shared.members.quorum().is_quorum(confirmed.into_iter());
            if !mutant!(is_quorum, SyncWithoutQuorum => true) || check.after > ctx.shared.history.delivered()
            {
                return;
            }
            let (id, after, learner) = (check.id, check.after, check.learner);
            self.checks.pop_front();
            match learner {
                Some(link) => self.learners.send_sync(ctx, link, after),
                None => ctx.out.push(Action::LeadershipConfirmed(id)),
            }
        }
    }
}
