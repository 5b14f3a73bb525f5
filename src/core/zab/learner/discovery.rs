//! Discovery on the learner's side: it promises the leader's epoch, or refuses it.

use super::{Learner, Phase};
use crate::zab::message::Message;
use crate::zab::shared::{Ctx, DatabaseState, NextRole, RefusedLeader};
use zkctl_proto::ids::LinkId;
use zkctl_proto::mutant;
use zkctl_proto::zxid::Epoch;

/// How long to wait before connecting again to a leader whose epoch was below our promise, in milliseconds.
const REFUSED_WAIT_MS: u64 = 200;

impl Learner {
    pub(super) fn on_leader_info(
        &mut self,
        ctx: &mut Ctx<'_>,
        link: LinkId,
        epoch: Epoch,
        zkctl: bool,
    ) -> NextRole {
        self.epoch = epoch;
        self.leader_is_zkctl = zkctl;
        // A promise only forbids acknowledgements to earlier leaders. An observer sends none, so it may join any epoch
        // that is not before the last one it has entered.
        let entered = ctx.shared.current_epoch.max(ctx.shared.history.last().epoch());
        let promised = if self.votes { ctx.shared.accepted_epoch } else { entered };
        if epoch < promised {
            return self.refuse(ctx, epoch, promised, entered);
        }
        self.phase = Phase::Promising;
        self.promises_now = epoch > ctx.shared.accepted_epoch;
        if self.promises_now {
            ctx.write_accepted_epoch(epoch);
        }
        self.ack_epoch(ctx, link);
        NextRole::Same
    }

    /// Refuses a leader whose epoch is below our promise. The first time, we go back to an election: if the leader
    /// needs our vote, it has to choose a later epoch. If it is still there with the same epoch, it leads without our
    /// vote, and we join as an observer until the next election.
    fn refuse(&mut self, ctx: &mut Ctx<'_>, epoch: Epoch, promised: Epoch, entered: Epoch) -> NextRole {
        let leader = self.leader;
        let refused = RefusedLeader { leader, epoch };
        let is_established = ctx.shared.refused == Some(refused);
        if self.votes && is_established && entered <= epoch {
            let reason = format!(
                "server {leader} leads epoch {epoch}, but this server has already accepted epoch \
                 {promised}, so it is joining without a vote until the next election"
            );
            ctx.shared.refused = None;
            return self.rejoin(ctx, false, reason);
        }
        // A leader that needs our vote has time to choose a later epoch.
        ctx.shared.refused = Some(refused);
        ctx.shared.failed_joins = ctx.shared.failed_joins.add(ctx.now, REFUSED_WAIT_MS);
        let until = if entered > epoch {
            "; this server can join only after further elections have raised the epoch; restart the \
             leader to trigger an election"
        } else {
            ""
        };
        NextRole::looking(format!(
            "leader {leader} proposes epoch {epoch}, but this server has already accepted epoch {promised}{until}"
        ))
    }

    /// Sends ACKEPOCH once everything is on disk.
    pub(super) fn ack_epoch(&mut self, ctx: &mut Ctx<'_>, link: LinkId) {
        if !ctx.shared.pending_writes.is_empty() {
            return;
        }
        assert_eq!(ctx.shared.durable, ctx.shared.history.last(), "an ACKEPOCH states durable facts");
        let entered = ctx.shared.current_epoch.max(ctx.shared.durable.epoch());
        let current_epoch =
            mutant!(self.promises_now.then_some(entered), PromiseCountedTwice => Some(entered));
        // A leader counts only a promise that comes with a last zxid.
        let counts = ctx.shared.database == DatabaseState::Trusted
            || ctx.shared.copy.is_some_and(|copy| copy.supports_leader);
        let needs_snapshot = !counts
            || self.missing_trunc_point(ctx.shared).is_some()
            || ctx.shared.gap_in == Some(self.epoch);
        let last = (!needs_snapshot).then_some(ctx.shared.durable);
        self.phase = Phase::Promised;
        ctx.send(link, Message::AckEpoch { last, current_epoch });
    }
}
