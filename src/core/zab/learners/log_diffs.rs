//! What a learner can get from the log on disk instead of a SNAP. `server::peers::transfers` searches and sends the log.

use super::Learners;
use crate::failover::{Features, notice};
use crate::zab::message::Message;
use crate::zab::progress::{LearnerProgress, Stage};
use crate::zab::shared::{Ctx, Shared};
use zkctl_proto::ids::LinkId;
use zkctl_proto::wire::ping_key::PingKey;
use zkctl_proto::zxid::Zxid;

/// How a learner takes a DIFF, which decides how long the DIFF may be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum DiffReceiver {
    /// It keeps the txns in memory until UPTODATE.
    #[default]
    AppliesAtOnce,
    /// It applies the txns as they reach its disk. That needs an established leader, whose history is known to be committed.
    AppliesInSlices,
    /// It does so too, and holds clients that a SNAP would disconnect. It has missed the writes of at most `syncLimit`.
    HoldsClients,
}

/// Whether a learner whose last txn this server lacks has this server's history up to `before`, the txn that precedes its last one.
pub(super) fn shares_history_upto(shared: &Shared, learner: &LearnerProgress, before: Zxid) -> bool {
    let Some(last) = learner.last else { return false };
    // If this server has served in the epoch of the learner's last txn, and has none of its txns, that epoch began with this server's
    // history. A replaced leader whose first write was lost needs no SNAP then, which would disconnect its clients.
    before.epoch() == last.epoch()
        || learner.has_lease && shared.failover.previous_epoch() == Some(last.epoch())
}

impl Learners {
    pub(crate) fn diff_receiver(&self, link: LinkId) -> DiffReceiver {
        let features = self.by_link.get(&link).map(|learner| learner.features).unwrap_or_default();
        if !self.is_established || !features.has(Features::APPLIES_IN_SLICES) {
            DiffReceiver::AppliesAtOnce
        } else if features.has(Features::HAS_HELD_CLIENTS) {
            DiffReceiver::HoldsClients
        } else {
            DiffReceiver::AppliesInSlices
        }
    }

    /// Lets a learner that waits for its history apply it in slices. While a long log is searched, this PING also keeps the learner
    /// from giving up.
    pub(super) fn allow_slices(&self, ctx: &mut Ctx<'_>, link: LinkId) {
        let is_waiting = self.by_link.get(&link).is_some_and(|learner| learner.stage == Stage::Promised);
        if is_waiting && self.diff_receiver(link) != DiffReceiver::AppliesAtOnce {
            ctx.send(link, Message::Ping { zxid: 0, touched: Some(notice(PingKey::Established, 0)) });
        }
    }

    /// The search has not found the learner's last txn. Returns the zxid from which the log is searched again, for a TRUNC to it.
    ///
    /// A replaced leader usually has such txns. Other learners may have applied them at their start, and would have to read their
    /// database back while the log arrives, so they get a SNAP.
    pub(crate) fn trunc_point_in_log(&self, shared: &Shared, link: LinkId) -> Option<Zxid> {
        let learner = self.by_link.get(&link).filter(|learner| learner.trunc_point.is_none())?;
        let to =
            learner.last_shared.filter(|to| to.counter() > 0 && shares_history_upto(shared, learner, *to))?;
        (self.diff_receiver(link) == DiffReceiver::HoldsClients).then_some(to)
    }

    pub(crate) fn on_log_searched(&mut self, ctx: &mut Ctx<'_>, link: LinkId, is_usable: bool) {
        let trunc_point = self.trunc_point_in_log(ctx.shared, link).filter(|_| !is_usable);
        let Some(learner) = self.by_link.get_mut(&link) else { return };
        match trunc_point {
            Some(to) => learner.trunc_point = Some(to),
            None => learner.log_is_usable = Some(is_usable),
        }
        self.synchronize(ctx, link);
    }
}
