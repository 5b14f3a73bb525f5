//! The leader's side of a leadership transfer: it chooses its successor, and appoints it once that has every txn on disk.

use super::Leader;
use crate::zab::action::Action;
use crate::zab::message::Message;
use crate::zab::progress::{LearnerProgress, Stage};
use crate::zab::shared::{Ctx, NextRole, Shared};
use crate::zab::votes::Appointment;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::time::Millis;

/// How long a leader holds writes back until its successor has everything, in milliseconds.
const CATCH_UP_MS: u64 = 2000;

const LOST_VOTE: &str = "a reconfig has removed this leader from the voters";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Successor {
    sid: Sid,
    until: Millis,
}

/// The learner that could lead, if it may: a zkctl voter in broadcast with enough disk space and memory.
fn candidate(shared: &Shared, learner: &LearnerProgress) -> Result<(), &'static str> {
    let has_room = learner.disk_space.is_none_or(|space| space >= shared.space_to_lead());
    if learner.stage != Stage::Active {
        Err("it has not joined the leader yet")
    } else if !learner.votes(shared.members.quorum()) {
        Err("it has no vote")
    } else if !shared.members.quorum().may_lead(learner.sid) {
        Err("its vote has no weight")
    } else if !learner.zkctl {
        Err("it does not run zkctl")
    } else if !has_room {
        Err("its disk has less space than the leader's, or it has too little memory for the tree")
    } else {
        Ok(())
    }
}

impl Leader {
    pub(crate) fn has_successor(&self) -> bool {
        self.successor.is_some()
    }

    pub(super) fn successor_deadline(&self) -> Option<Millis> {
        self.successor.map(|successor| successor.until)
    }

    /// Chooses the successor: `to`, or the voter that has acknowledged most. `leaves`: this server is about to stop.
    pub(crate) fn choose_successor(
        &mut self,
        ctx: &Ctx<'_>,
        to: Option<Sid>,
        leaves: bool,
    ) -> Result<(), String> {
        let shared = &*ctx.shared;
        let quorum = shared.members.quorum();
        let sid = match to {
            Some(to) => {
                let learner = self.learners.by_link.values().filter(|l| l.sid == to).max_by_key(|l| l.stage);
                let learner = learner.ok_or_else(|| format!("server {to} is not connected to the leader"))?;
                candidate(shared, learner).map_err(|why| format!("server {to} cannot lead: {why}"))?;
                to
            }
            None => {
                let able = self.learners.by_link.values().filter(|l| candidate(shared, l).is_ok());
                let best = able.max_by_key(|l| (l.acked, l.sid)).ok_or("no other server can lead now")?;
                best.sid
            }
        };
        let active =
            self.learners.by_link.values().filter(|l| l.zkctl && l.stage == Stage::Active && l.votes(quorum));
        if !quorum.is_quorum(active.map(|l| l.sid).chain((!leaves).then_some(shared.cfg.me))) {
            return Err("too few of the connected voters run zkctl to form a quorum".into());
        }
        self.successor = Some(Successor { sid, until: ctx.now + CATCH_UP_MS });
        Ok(())
    }

    /// Transfers leadership if the successor has everything. `round` is the next election round. A leader that has lost
    /// its vote in a reconfig chooses a successor by itself.
    pub(crate) fn check_successor(&mut self, ctx: &mut Ctx<'_>, round: i64) -> NextRole {
        if self.is_established() && !self.has_successor() && !ctx.shared.may_lead() {
            ctx.note(format!("{LOST_VOTE}, so another server has to lead"));
            if let Err(why) = self.choose_successor(ctx, None, false) {
                return NextRole::looking(format!("{LOST_VOTE}, and {why}"));
            }
        }
        let Some(Successor { sid, until }) = self.successor else { return NextRole::Same };
        let last = ctx.shared.history.last();
        let learner =
            self.learners.by_link.values().find(|l| l.sid == sid && candidate(ctx.shared, l).is_ok());
        let Some(learner) = learner else {
            return self.stay(ctx, format!("server {sid} cannot lead any more"));
        };
        if last != self.learners.committed || learner.acked.max(learner.new_leader_covers) < last {
            if ctx.now < until {
                return NextRole::Same;
            }
            return self.stay(ctx, format!("server {sid} did not write all txns to disk in time"));
        }
        let appointment = Appointment { leader: sid, round, last, epoch: self.epoch().0.into() };
        let told = self.learners.by_link.iter().filter(|(_, l)| l.zkctl && l.stage == Stage::Active);
        // The successor opens its port before the others arrive there.
        let mut told: Vec<(LinkId, Sid)> = told.map(|(link, l)| (*link, l.sid)).collect();
        told.sort_by_key(|(_, other)| *other != sid);
        for (link, _) in told {
            ctx.send(link, Message::LeadershipTransfer(appointment));
        }
        NextRole::Appointed(appointment)
    }

    fn stay(&mut self, ctx: &mut Ctx<'_>, why: String) -> NextRole {
        self.successor = None;
        if !ctx.shared.may_lead() {
            return NextRole::looking(format!("{LOST_VOTE}, and {why}"));
        }
        ctx.out.push(Action::StaysLeader(why));
        NextRole::Same
    }
}
