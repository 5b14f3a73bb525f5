//! What a server does while its disk is full.
//!
//! A leader or a standalone server refuses writes. A learner leaves its leader, or the leader closes its link. It then
//! backs off: it does not take part in elections until there is free space, until the other voters need it for a
//! quorum, or until a wait is over that doubles each time. It does not join a leader that is established without it.

use super::action::Action;
use super::disk_space::DiskSpace;
use super::shared::Ctx;
use super::{Role, Zab};
use bytes::Bytes;
use zkctl_proto::ids::LinkId;
use zkctl_proto::time::Millis;

/// The longest back-off.
const WAIT_TICKS_MAX: u64 = 64;

#[derive(Debug, Default)]
pub(super) struct DiskFullBackoff {
    /// When to take part in an election again; `None` when not backing off.
    until: Option<Millis>,
    /// How often this server has backed off since its disk last had free space.
    count: u32,
}

impl DiskFullBackoff {
    pub(super) fn is_running(&self) -> bool {
        self.until.is_some()
    }
}

impl Zab {
    pub(super) fn on_disk_space(&mut self, now: Millis, disk_space: DiskSpace, out: &mut Vec<Action>) {
        let before = std::mem::replace(&mut self.shared.disk_space, disk_space);
        if disk_space > DiskSpace::Full {
            self.backoff = DiskFullBackoff::default();
        }
        let next = match &mut self.role {
            Role::Leading(leader) => leader.check_disk_space(&mut Ctx { now, shared: &mut self.shared, out }),
            Role::Learning(learner) => learner.leave_if_disk_full(&self.shared),
            Role::Standalone => {
                if (before == DiskSpace::Full) != (disk_space == DiskSpace::Full) {
                    let what = if disk_space == DiskSpace::Full {
                        "refused: the disk is full"
                    } else {
                        "accepted again"
                    };
                    out.push(Action::Note(format!("writes are {what}")));
                }
                return;
            }
            Role::WaitingForDisk => return self.begin_election(now, out),
            Role::Looking => return,
        };
        self.change_role(now, next, out);
    }

    /// Backs off if our disk is full, unless the other voters need this server for a quorum.
    pub(super) fn back_off(&mut self, now: Millis, out: &mut Vec<Action>) {
        if self.shared.disk_space > DiskSpace::Full || self.is_needed() {
            return;
        }
        let ticks = WAIT_TICKS_MAX.min(1 << self.backoff.count.min(6));
        self.backoff.count += 1;
        self.backoff.until = Some(now + ticks * self.shared.cfg.tick_ms);
        out.push(Action::Note(
            "this server's disk is full: the server will rejoin when space is available, or when the \
             other servers need it for a quorum"
                .into(),
        ));
    }

    /// Whether the other voters that are not looking for a leader are too few for a quorum.
    fn is_needed(&self) -> bool {
        let (me, quorum) = (self.shared.cfg.me, self.shared.members.quorum());
        let others = quorum.voters().iter().filter(|v| **v != me && !self.election.has_sent_looking(**v));
        self.shared.is_voter() && !quorum.is_quorum(others.copied())
    }

    pub(super) fn end_back_off_if_due(&mut self, now: Millis, out: &mut Vec<Action>) {
        let Some(until) = self.backoff.until.filter(|_| matches!(self.role, Role::WaitingForDisk)) else {
            return;
        };
        if !self.shared.is_voter() || (now < until && !self.is_needed()) {
            return;
        }
        self.backoff.until = None;
        out.push(Action::Note(
            "looking for a leader although the disk is full: the others may need this server for a quorum"
                .into(),
        ));
        self.begin_election(now, out);
    }

    /// When to call `end_back_off_if_due`; `None` for an observer, which no quorum needs.
    pub(super) fn back_off_deadline(&self) -> Option<Millis> {
        self.backoff.until.filter(|_| self.shared.is_voter() && !self.stopped)
    }

    /// Whether our disk is full and the leader just found was established without us.
    pub(super) fn stays_out(&self) -> bool {
        self.shared.disk_space == DiskSpace::Full
            && self.backoff.count > 0
            && self.election.elected_already_leads()
    }

    /// The log is using up the disk's reserve faster than it is measured: a learner leaves at once.
    pub(crate) fn on_reserve_shrinking(&mut self, now: Millis, out: &mut Vec<Action>) {
        if matches!(&self.role, Role::Learning(learner) if learner.is_active()) {
            self.shared.disk_space = DiskSpace::Full;
            self.look(now, "the log is using up the last space on this server's disk", out);
        }
    }

    /// Closes the link of a learner that waits for a reply it will never get, so that it joins again.
    pub(crate) fn disconnect_learner(&mut self, now: Millis, link: LinkId, why: &str, out: &mut Vec<Action>) {
        if let Some(learners) = self.role.learners().filter(|learners| learners.has(link)) {
            learners.drop(&mut Ctx { now, shared: &mut self.shared, out }, link, why);
        }
    }

    /// Whether writes must be refused: there is no space for them, or leadership is being transferred.
    pub fn refuses_writes(&self) -> bool {
        match &self.role {
            Role::Leading(leader) => leader.refuses_writes(),
            Role::Standalone => self.shared.disk_space == DiskSpace::Full,
            Role::WaitingForDisk | Role::Looking | Role::Learning(_) => false,
        }
    }

    pub fn disk_space(&self) -> DiskSpace {
        self.shared.disk_space
    }

    /// See `Shared::space_to_lead`.
    pub(crate) fn space_to_lead(&self) -> DiskSpace {
        self.shared.space_to_lead()
    }

    pub(crate) fn set_undersized(&mut self, is_undersized: bool) {
        self.shared.is_undersized = is_undersized;
    }

    pub(crate) fn leader_is_zkctl(&self) -> bool {
        matches!(&self.role, Role::Learning(learner) if learner.leader_is_zkctl())
    }

    /// Sends a PING with a body. False, and sends nothing, unless the learner is a zkctl server in broadcast.
    pub(crate) fn ping_with(
        &mut self,
        now: Millis,
        link: LinkId,
        body: Bytes,
        out: &mut Vec<Action>,
    ) -> bool {
        let mut ctx = Ctx { now, shared: &mut self.shared, out };
        self.role.learners().is_some_and(|learners| learners.ping_with(&mut ctx, link, body))
    }
}
