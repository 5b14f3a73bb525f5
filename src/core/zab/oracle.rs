//! Two voters with an oracle (`oraclePath`): while one of them is gone, a file on its host lets the other one decide alone.
//!
//! Whoever writes these files must never let both servers decide alone: each would accept writes, and those of one would be
//! lost. Deliberately absent: reading the file.

use super::action::Action;
use super::members::Members;
use super::{Role, Zab};
use zkctl_proto::ids::Sid;
use zkctl_proto::time::Millis;
use zkctl_proto::zxid::Epoch;

impl Zab {
    /// The oracle was asked. What it says counts for syncLimit.
    pub(super) fn on_oracle(&mut self, now: Millis, approves: bool, out: &mut Vec<Action>) {
        self.approved_until = approves.then(|| now + self.shared.cfg.sync_ms());
        self.consult_oracle(now, out);
        self.on_tick(now, out);
    }

    /// Begins to decide alone if the other voter has been missing for syncLimit, and ceases to when it is back.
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
            let how = if is_alone { "without" } else { "no longer without" };
            out.push(Action::Note(format!("the oracle lets this server decide {how} the other voter")));
        }
    }
}

impl Members {
    fn has_two_voters(&self) -> bool {
        self.proposed().is_none() && self.quorum().is_plain() && self.quorum().voters().len() == 2
    }

    /// Whether to follow the other voter when it says that it leads. Nobody else can confirm it, and the oracle lets it lead.
    pub(super) fn believes_leader(&self) -> bool {
        self.has_oracle && self.has_two_voters()
    }
}

/// The epoch that one of two voters may begin alone. The other one may do the same later without knowing of it, and must
/// not choose the same: the larger id takes the even epochs.
pub(super) fn epoch_alone(epoch: Epoch, me: Sid, voters: impl Iterator<Item = Sid>) -> Epoch {
    let takes_even = voters.max() == Some(me);
    if epoch.0.is_multiple_of(2) == takes_even { epoch } else { epoch.successor().unwrap_or(epoch) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_two_voters_begins_epochs_of_its_own() {
        let both = [Sid(1), Sid(2)];
        let begun =
            |me| (1..9).map(|from| epoch_alone(Epoch(from), me, both.into_iter()).0).collect::<Vec<_>>();
        assert_eq!(begun(Sid(1)), [1, 3, 3, 5, 5, 7, 7, 9]);
        assert_eq!(begun(Sid(2)), [2, 2, 4, 4, 6, 6, 8, 8]);
    }
}
