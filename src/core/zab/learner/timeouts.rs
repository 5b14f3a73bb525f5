//! When a learner gives up its leader on its own: while it joins, and when its lease ends.

use super::{Learner, Phase};
use crate::zab::shared::{Ctx, NextRole, Shared};
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;

impl Learner {
    /// The setting that says how long the leader may take to answer, and its milliseconds.
    fn timeout(&self, shared: &Shared) -> (&'static str, u64) {
        let cfg = &shared.cfg;
        match self.phase {
            Phase::Dialling => ("connectToLearnerMasterLimit", cfg.connect_ms()),
            Phase::Active => ("syncLimit", cfg.sync_ms()),
            _ => ("initLimit", cfg.init_ms()),
        }
    }

    fn deadline(&self, shared: &Shared) -> Millis {
        if self.is_active() { shared.failover.lease.end() } else { self.join_deadline }
    }

    pub(crate) fn next_deadline(&self, shared: &Shared) -> Millis {
        let deadline = self.deadline(shared);
        self.retry_at.map_or(deadline, |at| at.min(deadline))
    }

    /// The leader has sent a message, or a part of a snapshot. If it sends receipts, only those renew the lease.
    pub(crate) fn extend_deadline(&mut self, ctx: &mut Ctx<'_>) {
        let (_, timeout_ms) = self.timeout(ctx.shared);
        let deadline = ctx.now + timeout_ms;
        let lease = &mut ctx.shared.failover.lease;
        if !self.is_active() {
            self.join_deadline = deadline;
        } else if mutant!(!lease.has_receipts(), OldBytesRenewLease => true) {
            lease.set_end(deadline);
        }
    }

    pub(crate) fn on_tick(&mut self, ctx: &mut Ctx<'_>) -> NextRole {
        if ctx.now >= self.deadline(ctx.shared) {
            let (setting, _) = self.timeout(ctx.shared);
            return NextRole::looking(format!(
                "server {} did not answer in time while this server was {} ({setting})",
                self.source,
                self.phase.text(),
            ));
        }
        if self.retry_at.is_some_and(|at| ctx.now >= at) {
            self.retry_at = None;
            self.dial(ctx);
        }
        NextRole::Same
    }
}
