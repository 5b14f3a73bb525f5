//! Leadership transfer: a planned change of the leader, without an election.
//!
//! The leader takes no new writes until its successor has everything on disk and all of it is committed. Then it names
//! the successor to all zkctl learners in broadcast, which join it at once. Safety does not depend on this: the
//! successor needs the promises of a quorum, as after an election. If it does not serve soon, an ordinary election
//! follows.
//!
//! A server that gets a snapshot from the next leader disconnects its clients, which would otherwise miss watch events. A leader
//! that is shutting down exits right after the transfer, instead of following its successor. Otherwise the successor's majority
//! could depend on a server that is about to exit.

use super::action::{Action, Service};
use super::election::next_round;
use super::shared::{Ctx, DatabaseState, NextRole};
use super::votes::Appointment;
use super::{Role, Zab};
use zkctl_proto::ids::Sid;
use zkctl_proto::time::Millis;

/// How long the successor may take to lead, in milliseconds. Then an election begins.
const TAKE_OVER_MS: u64 = 1000;

impl Zab {
    /// Transfers leadership to `to`, or to any server that can lead. Until that has all txns, this server must not
    /// propose. `Action::Serve(Service::Changing)` follows, or `Action::StaysLeader`.
    ///
    /// # Errors
    /// Why the transfer cannot begin.
    pub fn transfer_leadership(
        &mut self,
        now: Millis,
        to: Option<Sid>,
        out: &mut Vec<Action>,
    ) -> Result<(), String> {
        self.begin_transfer(now, to, false, out)
    }

    /// Transfers leadership to any server that can lead, since this one is about to stop.
    ///
    /// # Errors
    /// Why the transfer cannot begin. The others may have no majority without this server.
    pub(crate) fn transfer_to_stop(&mut self, now: Millis, out: &mut Vec<Action>) -> Result<(), String> {
        self.begin_transfer(now, None, true, out)
    }

    fn begin_transfer(
        &mut self,
        now: Millis,
        to: Option<Sid>,
        leaves: bool,
        out: &mut Vec<Action>,
    ) -> Result<(), String> {
        let ctx = Ctx { now, shared: &mut self.shared, out };
        match &mut self.role {
            Role::Leading(leader) if leader.has_successor() => {
                return Err("a leadership transfer is already under way".into());
            }
            Role::Leading(leader) if leader.is_established() => leader.choose_successor(&ctx, to, leaves)?,
            _ => return Err("this server does not lead".into()),
        }
        self.change_role(now, NextRole::Same, out);
        Ok(())
    }

    pub fn is_transferring_leadership(&self) -> bool {
        matches!(&self.role, Role::Leading(leader) if leader.has_successor())
    }

    pub(super) fn check_successor(&mut self, now: Millis, out: &mut Vec<Action>) -> NextRole {
        let round = next_round(self.election.round());
        let Role::Leading(leader) = &mut self.role else { return NextRole::Same };
        leader.check_successor(&mut Ctx { now, shared: &mut self.shared, out }, round)
    }

    /// Another leader is appointed: gives up the present role, and takes up the next one when the disk is idle.
    pub(super) fn on_appointed(&mut self, now: Millis, appointment: Appointment, out: &mut Vec<Action>) {
        let reason = format!("server {} leads from now on", appointment.leader);
        self.leave_role(now, &reason, out);
        if let Some(loss) = &mut self.last_loss {
            loss.reason = format!("the leadership was transferred to server {}", appointment.leader);
        }
        self.serve(Service::Changing, out);
        self.appointment = Some(appointment);
        self.take_over_until = Some(now + TAKE_OVER_MS);
        self.begin_election(now, out);
    }

    /// Whether this server can take the role that the appointment gives it.
    fn can_follow(&self, appointment: &Appointment) -> bool {
        let shared = &self.shared;
        let leads = appointment.leader == shared.cfg.me;
        let knows_members = shared.may_lead() && !shared.members.is_outdated();
        !leads
            || (shared.database == DatabaseState::Trusted
                && knows_members
                && shared.durable >= appointment.last)
    }

    /// Treats the appointed leader as elected. False if there is none, or if this server cannot follow it.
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
