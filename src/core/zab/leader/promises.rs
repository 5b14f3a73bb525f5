//! When a leader may begin with its own history: a quorum has promised its epoch, and cannot have committed more than it has.

use super::{Leader, Phase};
use crate::zab::members::Members;
use crate::zab::progress::{HistoryEnd, Kind, LearnerProgress, Stage};
use crate::zab::shared::{Ctx, NextRole};
use std::collections::BTreeSet;
use zkctl_proto::ids::Sid;
use zkctl_proto::mutant;
use zkctl_proto::zxid::{Epoch, Zxid};

impl Leader {
    /// Begins synchronization when a quorum has promised the epoch. Gives up if one of these followers may hold committed txns
    /// that this server lacks.
    pub(super) fn count_promises(&mut self, ctx: &mut Ctx<'_>) -> NextRole {
        let epoch = self.learners.epoch;
        let (me, members) = (ctx.shared.cfg.me, &ctx.shared.members);
        let promised = || {
            let followers = self.learners.by_link.values();
            let followers = followers.filter(|l| l.stage == Stage::Promised && l.kind == Kind::Follower);
            followers.filter_map(|l| Some((l, l.history?)))
        };
        let last = ctx.shared.durable;
        // A server with the same last txn has the same history. If it has entered a later epoch, that epoch began with our history.
        let entered = promised().filter(|(_, theirs)| theirs.1 == last).map(|(_, theirs)| theirs.0);
        let ours = (entered.fold(ctx.shared.current_epoch.max(last.epoch()), Epoch::max), last);
        let is_quorum = members.quorum().is_quorum(promised().map(|(l, _)| l.sid).chain([me]));
        if !mutant!(is_quorum, PromisesNotAwaited => true) {
            return NextRole::Same;
        }
        let is_later = |theirs: HistoryEnd| theirs > ours;
        let behind: BTreeSet<Sid> =
            promised().filter(|(_, theirs)| !is_later(*theirs)).map(|(l, _)| l.sid).chain([me]).collect();
        let mut later = promised().filter(|(_, theirs)| is_later(*theirs));
        if let Some((_, theirs)) =
            later.find(|(l, theirs)| may_be_committed(members, l, *theirs, ours, &behind))
        {
            return NextRole::looking(format!(
                "a follower has a later history (epoch {}, zxid {}) than this server (epoch {}, zxid {})",
                theirs.0, theirs.1, ours.0, ours.1
            ));
        }
        self.phase = Phase::Synchronization;
        self.phase_deadline = ctx.now + ctx.shared.cfg.init_ms();
        ctx.write_current_epoch(epoch);
        for link in self.learners.links_at(Stage::Promised) {
            self.learners.synchronize(ctx, link);
        }
        NextRole::Same
    }
}

/// Whether what a follower holds after our history may be committed: without the servers in `behind`, which lack it, there
/// are still enough voters for that.
fn may_be_committed(
    members: &Members,
    follower: &LearnerProgress,
    theirs: HistoryEnd,
    ours: HistoryEnd,
    behind: &BTreeSet<Sid>,
) -> bool {
    if members.believes_leader() {
        return true;
    }
    // During a reconfig the old voters may have committed txns without the new ones, but only before the reconfig.
    let follows_reconfig = members.proposed().is_some_and(|list| {
        // With txns of the epoch that we were in last, its log continues ours.
        let continues_ours = theirs.1.epoch() == ours.0 && Zxid(list.version) <= ours.1;
        continues_ours || follower.members_version >= list.version
    });
    members.quorum().can_decide_without(behind, follows_reconfig)
}

/// The epoch that one of two voters may begin alone (`oracle`). The other one may do the same later without knowing of it, and must
/// not choose the same: the larger id takes the even epochs.
pub(super) fn epoch_alone(epoch: Epoch, me: Sid, voters: impl Iterator<Item = Sid>) -> Epoch {
    let takes_even = voters.max() == Some(me);
    if epoch.0.is_multiple_of(2) == takes_even { epoch } else { epoch.successor().unwrap_or(epoch) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_two_voters_begins_epochs_of_its_own() {
        let both = [Sid(1), Sid(2)];
        let begun =
            |me| (1..9).map(|from| epoch_alone(Epoch(from), me, both.into_iter()).0).collect::<Vec<_>>();
        assert_eq!(begun(Sid(1)), [1, 3, 3, 5, 5, 7, 7, 9]);
        assert_eq!(begun(Sid(2)), [2, 2, 4, 4, 6, 6, 8, 8]);
    }
}
