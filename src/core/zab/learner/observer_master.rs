//! Observer masters (`observerMasterPort`): followers that serve observers in place of the leader.
//!
//! An observer master sends its observers what it has applied itself. So an observer is never ahead of its master, but it can be
//! ahead of the next one. Deliberately absent: the requests of clients, which the server passes on to the leader.

use super::Learner;
use crate::zab::action::{Action, LearnerPort};
use crate::zab::learners::Learners;
use crate::zab::message::Message;
use crate::zab::progress::{Kind, LearnerProgress, Stage};
use crate::zab::reconfig::reconfigured;
use crate::zab::shared::{Ctx, Shared};
use crate::zab::votes::Appointment;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;
use zkctl_proto::zxid::Zxid;

/// For this many milliseconds an observer whose clients wait does not try its last leader, which may be cut off.
const LAST_LEADER_SKIPPED_MS: u64 = 500;

/// The next observer master for this server to try; `None` if it learns from the leader itself. Observers with different ids
/// begin with different ones, so that the observers are spread evenly.
pub(super) fn next_master(shared: &mut Shared, leader: Sid, searched_ms: u64) -> Option<(Sid, LearnerPort)> {
    if shared.is_follower() {
        return None;
    }
    let port = shared.cfg.observer_master_port?;
    let voters = shared.members.quorum().voters().iter();
    let mut masters: Vec<Sid> = voters.filter(|sid| **sid != leader).copied().collect();
    if masters.len() > 1 && shared.failover.hold_limit().is_some() && searched_ms < LAST_LEADER_SKIPPED_MS {
        masters.retain(|master| Some(*master) != shared.last_leader);
    }
    shared.masters_tried += 1;
    let at = shared.cfg.me.0.unsigned_abs().wrapping_add(shared.masters_tried);
    let master = masters.get(at.checked_rem(masters.len() as u64)? as usize)?;
    Some((*master, LearnerPort::Observers(port)))
}

impl Learners {
    /// Whether a learner has txns of this epoch that this server has not applied yet. They are committed, or will be: all of them
    /// came from the leader of this epoch.
    fn is_ahead(&self, learner: &LearnerProgress) -> bool {
        let is_ahead =
            |last: Zxid| last.epoch() == self.epoch && last.counter() != 0 && last > self.committed;
        learner.stage == Stage::Promised && learner.last.is_some_and(is_ahead)
    }

    /// Lets a synchronized observer into the broadcast, if its answer to what was queued at `asked_at` shows that it has caught up.
    fn admit_observer(&mut self, ctx: &mut Ctx<'_>, link: LinkId, asked_at: Option<Millis>) {
        if self.activate_if_caught_up(ctx, link, asked_at) {
            self.look_for_outsiders(ctx);
            self.announce(ctx);
        }
    }
}

impl Learner {
    /// Begins or ceases to serve observers: only a follower in broadcast does.
    pub(super) fn review_observers(&mut self, ctx: &mut Ctx<'_>) {
        let port = if self.is_active() && self.votes() { ctx.shared.cfg.observer_master_port } else { None };
        match (port, &self.observers) {
            (Some(port), None) => {
                ctx.out.push(Action::Listen(LearnerPort::Observers(port)));
                let mut observers = Learners::new(ctx, self.epoch, ctx.shared.history.delivered());
                observers.is_established = true;
                observers.takes_keeper_writes = self.takes_keeper_writes();
                self.observers = Some(observers);
            }
            (None, Some(_)) => self.end_observers(ctx, "this server is no longer a follower"),
            _ => {}
        }
    }

    pub(super) fn end_observers(&mut self, ctx: &mut Ctx<'_>, reason: &str) {
        if let Some(observers) = self.observers.take() {
            observers.end(ctx, reason);
            ctx.out.push(Action::StopListening);
        }
    }

    pub(crate) fn on_observer_message(&mut self, ctx: &mut Ctx<'_>, link: LinkId, message: Message) {
        let leader_is_zkctl = self.leader_is_zkctl();
        let Some(observers) = &mut self.observers else { return };
        let epoch = observers.epoch;
        let Some(observer) = observers.hear(ctx, link) else { return };
        match (observer.stage, message) {
            (Stage::Silent, Message::Info { accepted_epoch, info, observer: true }) => {
                if !observers.identify(ctx, link, accepted_epoch, &info, true) {
                    return;
                }
                if let Some(observer) = observers.by_link.get_mut(&link) {
                    // A new voter learns here that it is one, and then joins the leader.
                    observer.kind = Kind::Observer;
                    // What an Apache leader does differently, such as skipping zxids, its observers have to expect here too.
                    observer.zkctl &= leader_is_zkctl;
                }
                observers.answer_info(ctx, link);
            }
            (Stage::Asked, Message::AckEpoch { last, current_epoch }) => {
                observer.promise(epoch, last, current_epoch);
                if observers.by_link.get(&link).is_some_and(|observer| !observers.is_ahead(observer)) {
                    observers.synchronize(ctx, link);
                }
            }
            (Stage::Synchronizing, Message::Ack(zxid)) if zxid == epoch.first_zxid() => {
                let asked_at = observers.on_synchronized(ctx, link);
                observers.admit_observer(ctx, link, asked_at);
            }
            (Stage::Synchronized, Message::Ping { .. }) => {
                let asked_at = observer.on_pong(ctx);
                observers.admit_observer(ctx, link, asked_at);
            }
            // An Apache observer acknowledges NEWLEADER a second time, after UPTODATE.
            (Stage::Active, Message::Ack(_)) => {}
            (_, message) => observers.on_client_message(ctx, link, message),
        }
    }

    pub(super) fn inform_observers(&mut self, ctx: &mut Ctx<'_>, upto: Zxid) {
        let leader = self.leader();
        let Some(observers) = &mut self.observers else { return };
        let upto = mutant!(upto.min(ctx.shared.durable), ObserversInformedEarly => ctx.shared.durable);
        if upto <= observers.committed {
            return;
        }
        let ahead = observers.by_link.iter().filter(|(_, observer)| observers.is_ahead(observer));
        let ahead: Vec<LinkId> = ahead.map(|(link, _)| *link).collect();
        observers.commit_to(ctx, upto, |proposal| reconfigured(proposal).map(|_| leader));
        for link in ahead {
            if observers.by_link.get(&link).is_some_and(|observer| !observers.is_ahead(observer)) {
                observers.synchronize(ctx, link);
            }
        }
    }

    /// In a leadership transfer, observers that have everything may keep their clients, as this server does.
    pub(super) fn pass_on_transfer(&self, ctx: &mut Ctx<'_>, appointment: Appointment) {
        let Some(observers) = self.observers.as_ref().filter(|all| all.committed >= appointment.last) else {
            return;
        };
        for (link, _) in observers.by_link.iter().filter(|(_, l)| l.zkctl && l.stage == Stage::Active) {
            ctx.send(*link, Message::LeadershipTransfer(appointment));
        }
    }
}
