//! When a learner gives up its leader on its own: while it joins, and when its lease ends.

use super::{Learner, Phase};
use crate::zab::shared::{Ctx, NextRole, Shared};
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;

/// How long the leader may take to answer, and the setting that says so.
struct Timeout {
    setting: &'static str,
    ms: u64,
}

impl Learner {
    fn timeout(&self, shared: &Shared) -> Timeout {
        let cfg = &shared.cfg;
        let (setting, ms) = match self.phase {
            Phase::Dialling => ("connectToLearnerMasterLimit", cfg.connect_ms()),
            Phase::Active => ("syncLimit", cfg.sync_ms()),
            _ => ("initLimit", cfg.init_ms()),
        };
        Timeout { setting, ms }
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
        let deadline = ctx.now + self.timeout(ctx.shared).ms;
        let lease = &mut ctx.shared.failover.lease;
        if !self.is_active() {
            self.join_deadline = deadline;
        } else if mutant!(!lease.has_receipts(), OldBytesRenewLease => true) {
            lease.set_end(deadline);
        }
    }

    pub(crate) fn on_tick(&mut self, ctx: &mut Ctx<'_>) -> NextRole {
        if ctx.now >= self.deadline(ctx.shared) {
            return NextRole::looking(format!(
                "server {} did not answer in time while this server was {} ({})",
                self.source,
                self.phase.text(),
                self.timeout(ctx.shared).setting,
            ));
        }
        if self.retry_at.is_some_and(|at| ctx.now >= at) {
            self.retry_at = None;
            self.dial(ctx);
        }
        NextRole::Same
    }
}
