//! What `Zab` does and reports for a database that is a copy. `election::copies` has the rules by which a copy votes.

use super::Zab;
use super::action::Action;
use super::shared::{Ctx, DiskWrite};
use zkctl_proto::ids::Sid;
use zkctl_proto::time::Millis;
use zkctl_proto::zxid::Epoch;

/// A copy enters no epoch that is further beyond its promise, so that a forged notification cannot use up the epochs.
const EPOCH_LEAP_MAX: u32 = 1000;

impl Zab {
    /// The voters without which this server's copy does not vote. `None` if the database is no copy, or if this server is no voter.
    pub(crate) fn awaited_by_copy(&self) -> Option<Vec<Sid>> {
        let is_voting_copy = self.shared.copy.is_some() && self.shared.is_voter();
        is_voting_copy.then(|| self.election.awaited_by_copy(&self.shared.members))
    }

    /// Makes the copy a trusted database. It first enters `epoch`, or a voter with fewer txns would outrank it. The election asks again
    /// after each write.
    pub(super) fn trust_copy(&mut self, now: Millis, epoch: Epoch, out: &mut Vec<Action>) {
        let mut ctx = Ctx { now, shared: &mut self.shared, out };
        let accepted = ctx.shared.accepted_epoch;
        if !ctx.shared.pending_writes.is_empty() || epoch.0.saturating_sub(accepted.0) > EPOCH_LEAP_MAX {
            return;
        }
        if epoch > accepted {
            return ctx.write_accepted_epoch(epoch);
        }
        if epoch > ctx.shared.current_epoch {
            ctx.write_current_epoch(epoch);
        }
        ctx.note("no voter has later writes than this server's copy, so the server votes with it".into());
        let ticket = ctx.shared.begin_write(now, DiskWrite::Trust);
        ctx.out.push(Action::MarkTrusted { ticket });
    }
}
