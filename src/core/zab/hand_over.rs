//! A planned change of the leader, without an election.
//!
//! The leader takes no new writes until its successor has everything on disk and all of it is committed. Then it names the
//! successor to all zkctl learners in broadcast, and they join that server at once. Safety does not depend on any of this: the
//! successor needs the promises of a quorum, as after an election. If it does not serve soon, an ordinary election follows.

use super::action::{Action, Service};
use super::election::next_round;
use super::leader::Leader;
use super::message::Message;
use super::progress::{LearnerProgress, Stage};
use super::shared::{Ctx, DatabaseState, NextRole, Shared};
use super::votes::Vote;
use super::{Role, Zab};
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::time::Millis;
use zkctl_proto::zxid::Zxid;

/// How long a leader holds writes back until its successor has everything, in milliseconds.
const CATCH_UP_MS: u64 = 2000;

/// How long the successor may take to lead, in milliseconds. Then an election begins, and clients are disconnected.
const TAKE_OVER_MS: u64 = 1000;

/// Why a leader may not stay one.
const LOST_VOTE: &str = "a reconfig has taken this leader's vote";

/// The server that a leader has chosen to lead after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Successor {
    sid: Sid,
    /// When the leader gives up and stays.
    until: Millis,
}

/// The word of a leader that hands over. It stands for the result of an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appointment {
    /// Who leads next.
    pub leader: Sid,
    /// The election round that this takes the place of.
    pub round: i64,
    /// The last txn. It is committed, and on the disk of the next leader.
    pub last: Zxid,
    /// The epoch of the leader that hands over.
    pub epoch: i64,
}

impl Appointment {
    /// The vote that all servers would have agreed on.
    pub(super) fn vote(&self) -> Vote {
        Vote { epoch: self.epoch, zxid: self.last.wire(), leader: self.leader }
    }
}

/// The learner that could lead, if it may: a zkctl voter in broadcast with enough space on its disk.
fn candidate(shared: &Shared, learner: &LearnerProgress) -> Result<(), &'static str> {
    let has_room = learner.disk_space.is_none_or(|space| space >= shared.disk_space);
    match () {
        () if learner.stage != Stage::Active => Err("it has not joined the leader yet"),
        () if !learner.votes(shared.members.quorum()) => Err("it has no vote"),
        () if !shared.members.quorum().may_lead(learner.sid) => Err("its vote has no weight"),
        () if !learner.zkctl => Err("it does not run zkctl"),
        () if !has_room => Err("its disk has less space than the leader's"),
        () => Ok(()),
    }
}

impl Leader {
    pub(super) fn has_successor(&self) -> bool {
        self.successor.is_some()
    }

    /// When to give up the hand-over.
    pub(super) fn successor_deadline(&self) -> Option<Millis> {
        self.successor.map(|successor| successor.until)
    }

    /// Chooses who leads next: `to`, or the voter that has acknowledged most. `leaves`: the others must do without this server.
    fn choose_successor(&mut self, ctx: &Ctx<'_>, to: Option<Sid>, leaves: bool) -> Result<(), String> {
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
            return Err("too few voters that run zkctl are connected".into());
        }
        self.successor = Some(Successor { sid, until: ctx.now + CATCH_UP_MS });
        Ok(())
    }

    /// Hands over if the successor has everything. `round` is the next election round.
    fn check_successor(&mut self, ctx: &mut Ctx<'_>, round: i64) -> NextRole {
        let Some(Successor { sid, until }) = self.successor else { return NextRole::Same };
        let last = ctx.shared.history.last();
        let learner =
            self.learners.by_link.values().find(|l| l.sid == sid && candidate(ctx.shared, l).is_ok());
        let Some(learner) = learner else {
            return self.stay(ctx, format!("server {sid} cannot lead any more"));
        };
        if last != self.learners.committed || learner.acked.max(learner.new_leader_covers) < last {
            return match ctx.now >= until {
                true => self.stay(ctx, format!("server {sid} did not have all txns on disk in time")),
                false => NextRole::Same,
            };
        }
        let appointment = Appointment { leader: sid, round, last, epoch: self.epoch().0.into() };
        let told = self.learners.by_link.iter().filter(|(_, l)| l.zkctl && l.stage == Stage::Active);
        // The successor opens its port before the others arrive there.
        let mut told: Vec<(LinkId, Sid)> = told.map(|(link, l)| (*link, l.sid)).collect();
        told.sort_by_key(|(_, other)| *other != sid);
        for (link, _) in told {
            ctx.send(link, Message::HandOver(appointment));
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

impl Zab {
    /// Hands leadership over to server `to`, or to any that can lead. Until it has all txns, this server must not propose.
    /// `Action::Serve(Service::Changing)` follows, or `Action::StaysLeader`.
    ///
    /// # Errors
    /// Why there is no hand-over.
    pub fn hand_over(&mut self, now: Millis, to: Option<Sid>, out: &mut Vec<Action>) -> Result<(), String> {
        self.begin_hand_over(now, to, false, out)
    }

    /// The same to any server that can lead, since this one is about to stop.
    ///
    /// # Errors
    /// Why there is no hand-over. The others may have no majority without this server.
    pub fn hand_over_to_stop(&mut self, now: Millis, out: &mut Vec<Action>) -> Result<(), String> {
        self.begin_hand_over(now, None, true, out)
    }

    fn begin_hand_over(
        &mut self,
        now: Millis,
        to: Option<Sid>,
        leaves: bool,
        out: &mut Vec<Action>,
    ) -> Result<(), String> {
        let ctx = Ctx { now, shared: &mut self.shared, out };
        match &mut self.role {
            Role::Leading(leader) if leader.has_successor() => {
                return Err("the leader is handing over already".into());
            }
            Role::Leading(leader) if leader.is_established() => leader.choose_successor(&ctx, to, leaves)?,
            _ => return Err("this server does not lead".into()),
        }
        self.change_role(now, NextRole::Same, out);
        Ok(())
    }

    /// Whether this leader waits for its successor to have all txns.
    pub fn is_handing_over(&self) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.has_successor())
    }

    /// Goes on with a hand-over, if there is one. A leader that a reconfig has taken the vote begins one by itself.
    pub(super) fn check_successor(&mut self, now: Millis, out: &mut Vec<Action>) -> NextRole {
        let round = next_round(self.election.round());
        let Role::Leading(leader) = &mut self.role else { return NextRole::Same };
        let mut ctx = Ctx { now, shared: &mut self.shared, out };
        if leader.is_established() && !leader.has_successor() && !ctx.shared.may_lead() {
            ctx.note(format!("{LOST_VOTE}, so another server has to lead"));
            if let Err(why) = leader.choose_successor(&ctx, None, false) {
                return NextRole::looking(format!("{LOST_VOTE}, and {why}"));
            }
        }
        leader.check_successor(&mut ctx, round)
    }

    /// Another leader is appointed: gives up the present role, and takes up the next one when the disk is idle.
    pub(super) fn on_appointed(&mut self, now: Millis, appointment: Appointment, out: &mut Vec<Action>) {
        let reason = format!("server {} leads from now on", appointment.leader);
        self.leave_role(now, &reason, out);
        self.serve(Service::Changing, out);
        self.appointment = Some(appointment);
        self.take_over_until = Some(now + TAKE_OVER_MS);
        self.begin_election(now, out);
    }

    /// Whether this server can do what the appointment wants of it.
    fn can_follow(&self, appointment: &Appointment) -> bool {
        let shared = &self.shared;
        let leads = appointment.leader == shared.cfg.me;
        let knows_members = shared.may_lead() && !shared.members.is_outdated();
        !leads
            || (shared.database == DatabaseState::Trusted
                && knows_members
                && shared.durable >= appointment.last)
    }

    /// Takes the appointed leader for elected. False if there is none, or if it cannot be.
    pub(super) fn take_appointed(&mut self, now: Millis, out: &mut Vec<Action>) -> bool {
        let Some(appointment) = self.appointment.take().filter(|a| self.can_follow(a)) else { return false };
        self.role = Role::Looking;
        self.election.appoint(&self.shared.members, &appointment);
        self.on_elected(now, appointment.leader, out);
        if let Role::Learning(learner) = &mut self.role {
            learner.dial_often();
        }
        true
    }
}
