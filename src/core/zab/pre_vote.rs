//! What a server does while it misses its leader, or a leader its quorum. `failover::silence` has the rules.
//!
//! In each round it asks on fresh connections to the quorum ports which epoch is led there. A voter also sends its doubt: a
//! notification that nobody has asked for, saying that it still follows.

use super::action::{Action, LearnerPort};
use super::message::Message;
use super::votes::Appointment;
use super::{Role, Zab};
use crate::failover::{Features, notice, read_notice};
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::jute::Reader;
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;
use zkctl_proto::wire::ping_key::PingKey;
use zkctl_proto::wire::vote::{Notification, PeerState};
use zkctl_proto::zxid::{Epoch, Zxid};

/// A leader's answer on a fresh connection.
struct Leadership {
    epoch: Epoch,
    /// The election round in which it was chosen.
    round: i64,
}

impl Leadership {
    fn message(&self) -> Message {
        let body = [PingKey::Inquiry.id().0.to_be_bytes(), self.round.to_be_bytes()].concat();
        Message::Ping { zxid: self.epoch.first_zxid().wire(), touched: Some(body.into()) }
    }

    fn of(message: &Message) -> Option<Leadership> {
        let Message::Ping { zxid, touched: Some(body) } = message else { return None };
        let mut reader = Reader::new(body);
        if reader.i64().ok()? != PingKey::Inquiry.id().0 {
            return None;
        }
        Some(Leadership { epoch: Zxid::from_wire(*zxid)?.epoch(), round: reader.i64().ok()? })
    }
}

pub(super) fn is_inquiry(message: &Message) -> bool {
    matches!(message, Message::Ping { touched: Some(body), .. } if read_notice(PingKey::Inquiry, body).is_some())
}

fn close(link: LinkId, out: &mut Vec<Action>) {
    out.push(Action::CloseLink {
        link,
        reason: "the connection was opened only to ask which server is the leader".into(),
    });
}

impl Zab {
    /// From when on this server needs rounds, unless it hears more before; `None` if it needs none in its present role.
    fn rounds_from(&self) -> Option<Millis> {
        let failover = &self.shared.failover;
        let timers = failover.silence_timers()?;
        let heard_at = failover.silence.heard_at();
        match &self.role {
            Role::Learning(learner) if learner.is_active() => Some(heard_at + timers.first_round_ms()),
            // No successor can lead any sooner.
            Role::Leading(leader) if leader.is_established() => Some(heard_at + timers.silence_ms),
            // Clients wait, and the election links may be in TCP's back-off.
            Role::Looking if !self.stopped => {
                let hold = failover.hold_limit()?;
                let from = hold.since + timers.round_ms();
                (failover.silence.next_round(from) < hold.until).then_some(from)
            }
            _ => None,
        }
    }

    pub(super) fn next_round_deadline(&self) -> Option<Millis> {
        Some(self.shared.failover.silence.next_round(self.rounds_from()?))
    }

    pub(super) fn is_inquiring(&self, now: Millis) -> bool {
        self.rounds_from().is_some_and(|from| now >= from)
    }

    /// The leader that this server follows with a vote, in broadcast, unless that leader has announced that it must stay.
    fn replaceable_leader(&self) -> Option<Sid> {
        if self.shared.failover.agreed().has(Features::LEADER_STAYS) {
            return None;
        }
        match &self.role {
            Role::Learning(learner) if learner.is_active() && learner.votes() => Some(learner.leader()),
            _ => None,
        }
    }

    fn other_voters(&self) -> Vec<Sid> {
        let voters = self.shared.members.quorum().voters().iter().copied();
        voters.filter(|voter| *voter != self.shared.cfg.me).collect()
    }

    pub(super) fn run_round_if_due(&mut self, now: Millis, out: &mut Vec<Action>) {
        if !self.is_inquiring(now) {
            for link in self.shared.failover.silence.take_fresh_links() {
                close(link, out);
            }
            return;
        }
        let Some(timers) = self.shared.failover.silence_timers() else { return };
        if self.next_round_deadline().is_some_and(|due| now < due) {
            return;
        }
        self.shared.failover.silence.on_round(now, timers);
        if let Some(leader) = self.replaceable_leader() {
            self.shared.failover.silence.on_doubt(now, self.shared.cfg.me, timers);
            self.send_doubts(now, leader, out);
            if self.leave_if_agreed(now, out) {
                return;
            }
        }
        let may_have_successor = now >= self.shared.failover.silence.heard_at() + timers.silence_ms;
        let asked = match &self.role {
            Role::Learning(learner) if !may_have_successor => vec![learner.leader()],
            _ => self.other_voters(),
        };
        out.extend(asked.into_iter().map(|to| Action::Dial { to, port: LearnerPort::Quorum }));
    }

    fn send_doubts(&mut self, now: Millis, leader: Sid, out: &mut Vec<Action>) {
        let Some((state, vote)) = self.state_and_vote() else { return };
        for voter in self.other_voters().into_iter().filter(|voter| *voter != leader) {
            self.run_election(now, out, |election, ctx| election.tell(ctx, voter, state, vote));
        }
    }

    /// Whether these voters are a quorum, and this server is one of them.
    fn is_own_quorum(&self, voters: &[Sid]) -> bool {
        let is_quorum = self.shared.members.quorum().is_quorum(voters.iter().copied());
        voters.contains(&self.shared.cfg.me) && mutant!(is_quorum, LoneFollowerLeaves => true)
    }

    /// Leaves the leader if a quorum has doubted it for long enough, and returns whether that was so.
    fn leave_if_agreed(&mut self, now: Millis, out: &mut Vec<Action>) -> bool {
        let failover = &self.shared.failover;
        let (Some(timers), Some(leader)) = (failover.silence_timers(), self.replaceable_leader()) else {
            return false;
        };
        let is_agreed = self.is_own_quorum(&failover.silence.steady_doubters(now, timers));
        if is_agreed {
            self.replace_leader(now, leader, out);
        }
        is_agreed
    }

    fn replace_leader(&mut self, now: Millis, leader: Sid, out: &mut Vec<Action>) {
        self.shared.failover.on_leader_replaced(now);
        self.silent_leader = Some(leader);
        let reason = format!(
            "server {leader} did not answer in time, according to a majority of the voters (zkctl.leader.silenceMs)"
        );
        self.look(now, &reason, out);
    }

    /// Takes note of what a notification says about this server's leader.
    pub(super) fn on_opinion(&mut self, now: Millis, from: Sid, n: &Notification, out: &mut Vec<Action>) {
        let failover = &self.shared.failover;
        let (Some(timers), Some(leader)) = (failover.silence_timers(), self.replaceable_leader()) else {
            return;
        };
        if from == leader || !self.shared.members.quorum().is_voter(from) {
            return;
        }
        if n.state == PeerState::Following && n.leader == leader {
            self.shared.failover.silence.on_doubt(now, from, timers);
            self.leave_if_agreed(now, out);
        } else if n.state == PeerState::Looking {
            // That voter has left, relying on this server's doubts. If the leader stayed now, the voter would rejoin it in the
            // same epoch, and could not submit its clients' writes again.
            let doubters = failover.silence.recent_doubters(now, timers);
            if doubters.contains(&from) && self.is_own_quorum(&doubters) {
                self.replace_leader(now, leader, out);
            }
        }
    }

    /// A fresh connection to this server is open.
    pub(super) fn inquire(&mut self, server: Sid, link: LinkId, out: &mut Vec<Action>) {
        let message = Message::Ping { zxid: 0, touched: Some(notice(PingKey::Inquiry, 0)) };
        out.push(Action::Send { link, message });
        if let Some(oldest) = self.shared.failover.silence.add_fresh_link(link, server) {
            close(oldest, out);
        }
    }

    /// The answer to an inquiry; `None` unless this server is an established leader.
    pub(super) fn leadership_message(&self) -> Option<Message> {
        Some(Leadership { epoch: self.leading_epoch()?, round: self.election.round() }.message())
    }

    /// `server` has sent a message on a fresh connection.
    pub(super) fn on_inquiry_answered(
        &mut self,
        now: Millis,
        server: Sid,
        link: LinkId,
        message: &Message,
        out: &mut Vec<Action>,
    ) {
        close(link, out);
        let Some(answer) = Leadership::of(message) else { return };
        if !self.is_inquiring(now) {
            return;
        }
        if answer.epoch > self.shared.current_epoch {
            self.join_successor(now, server, &answer, out);
        } else if matches!(&self.role, Role::Learning(learner) if learner.leader() == server) {
            mutant!(self.shared.failover.silence.on_heard(now), FreshAnswerIgnored => ());
        }
    }

    /// Follows the leader of a later epoch without an election. That is safe: it has been established by a quorum.
    fn join_successor(&mut self, now: Millis, leader: Sid, answer: &Leadership, out: &mut Vec<Action>) {
        if self.is_in_broadcast() {
            self.shared.failover.on_leader_replaced(now);
            let reason = format!("server {leader} leads epoch {} (zkctl.leader.silenceMs)", answer.epoch);
            self.look(now, &reason, out);
        }
        if matches!(self.role, Role::Looking | Role::WaitingForDisk) {
            self.election.end();
            self.role = Role::WaitingForDisk;
            let (round, epoch) = (answer.round, answer.epoch);
            self.appointment = Some(Appointment { leader, round, last: Zxid::ZERO, epoch: epoch.0.into() });
            self.begin_election(now, out);
        }
    }

    /// Bytes have arrived on a quorum link. A leader that is sending a long message is not silent.
    pub(crate) fn on_bytes(&mut self, now: Millis, link: LinkId) {
        if matches!(&self.role, Role::Learning(learner) if learner.has(link)) {
            mutant!(self.shared.failover.silence.on_heard(now), SlowMessageIsSilence => ());
        }
    }

    /// This server does not read its quorum links until its disk has caught up, so it cannot tell whether its leader is silent.
    pub(crate) fn on_links_unread(&mut self, now: Millis) {
        self.shared.failover.silence.on_heard(now);
    }
}
