//! Why a configuration has a problem, for callers that treat some kinds differently. The wording of a problem is free to change.

use std::collections::BTreeMap;

use super::error::Problem;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The value cannot be used.
    InvalidValue,
    /// The value cannot be used, because a comment follows it.
    TrailingComment,
    /// Both engines read the value as another one than it looks.
    MisreadValue,
    /// Both engines ignore the value of a switch that only one word flips.
    NotTheWord,
    /// The setting turns on a feature that zkctl lacks.
    AbsentFeature,
    /// The setting tunes or selects a part of Apache ZooKeeper that zkctl does without.
    OnlyForApache,
    /// No release of Apache ZooKeeper that zkctl knows has this key.
    UnknownKey,
}

impl Cause {
    /// Whether the spelling of the value is at fault.
    pub fn is_of_value(self) -> bool {
        !matches!(self, Cause::AbsentFeature | Cause::OnlyForApache | Cause::UnknownKey)
    }
}

/// The causes of a configuration's errors and warnings. `Problem` has only public fields, so it cannot gain one for this.
#[derive(Clone, Debug, Default)]
pub struct Causes(BTreeMap<Problem, Cause>);

impl Causes {
    /// `None` for a problem of any other kind.
    pub fn of(&self, problem: &Problem) -> Option<Cause> {
        self.0.get(problem).copied()
    }

    /// The problems that have this cause.
    pub fn problems(&self, cause: Cause) -> impl Iterator<Item = &Problem> {
        self.0.iter().filter(move |(_, own)| **own == cause).map(|(problem, _)| problem)
    }

    pub(super) fn record(&mut self, cause: Cause, problem: Problem) -> Problem {
        self.0.insert(problem.clone(), cause);
        problem
    }
}
