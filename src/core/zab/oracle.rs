//! Two voters with an oracle (`oraclePath`): while one of them is gone, a file on its host lets the other one decide alone.
//!
//! The tool that writes these files must never let both servers decide alone: each would accept writes, and those of one
//! would be lost. Deliberately absent: reading the file.

use super::action::Action;
use super::members::Members;
use super::{Role, Zab};
use zkctl_proto::time::Millis;

impl Zab {
    /// The oracle's answer counts for syncLimit.
    pub(super) fn on_oracle(&mut self, now: Millis, approves: bool, out: &mut Vec<Action>) {
        self.approved_until = approves.then(|| now + self.shared.cfg.sync_ms());
        self.consult_oracle(now, out);
        self.on_tick(now, out);
    }

    /// Begins to decide alone if the other voter has been missing for syncLimit, and ceases to when it is back.
    /// The wait is needed because the oracle may approve when the other voter is merely slow.
    pub(super) fn consult_oracle(&mut self, now: Millis, out: &mut Vec<Action>) {
        let approves = self.approved_until.is_some_and(|until| now < until);
        let members = &mut self.shared.members;
        let was_alone = members.quorum().decides_alone();
        if !approves && !was_alone {
            return;
        }
        let is_other_gone = match &self.role {
            Role::Looking => {
                now >= self.looking_since + self.shared.cfg.sync_ms()
                    && (was_alone || !self.election.missing_voters(members).is_empty())
            }
            Role::Leading(leader) => was_alone && leader.counts(|_| true).0 == 0,
            Role::WaitingForDisk | Role::Learning(_) | Role::Standalone => false,
        };
        let is_alone = approves && is_other_gone && members.has_two_voters();
        if is_alone != was_alone {
            members.decide_alone(is_alone.then_some(self.shared.cfg.me));
            let how = if is_alone { "without" } else { "only together with" };
            out.push(Action::Note(format!(
                "the oracle lets this server form a quorum {how} the other voter"
            )));
        }
    }
}

impl Members {
    fn has_two_voters(&self) -> bool {
        self.proposed().is_none() && self.quorum().is_plain() && self.quorum().voters().len() == 2
    }

    /// Whether to follow the other voter when it says that it leads. No third server can confirm it, and the oracle
    /// allows it.
    pub(super) fn believes_leader(&self) -> bool {
        self.has_oracle && self.has_two_voters()
    }
}
