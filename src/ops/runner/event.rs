//! Progress events and confirmation prompts of operations. `cli` displays the events and answers the prompts.

use crate::planner::Plan;

#[derive(Clone, Debug)]
pub enum Event<'a> {
    /// The inventory that was selected, and why.
    Inventory {
        file: String,
        why: &'static str,
    },
    /// The plan that is about to be executed.
    Plan(&'a Plan),
    /// A step of the plan begins.
    Step {
        /// Counted from 1.
        number: usize,
        /// Total number of steps.
        of: usize,
        text: String,
    },
    /// Work on a node is in progress.
    Working {
        node: String,
        text: String,
    },
    /// Work on a node is done.
    Done {
        node: String,
        text: String,
    },
    /// Work on a node failed. The command returns the `Failure` with the details.
    Failed {
        node: String,
        text: String,
    },
    Note(String),
    Warning(String),
}

pub trait Reporter: Send + Sync {
    fn report(&self, event: &Event<'_>);

    /// Says what the command is waiting for. That is of no interest once the wait is over.
    fn waiting(&self, text: String) {
        self.report(&Event::Note(text));
    }
}

/// A confirmation prompt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    pub text: String,
    /// The text that the operator must type to confirm; `None` for a yes/no prompt.
    pub typed: Option<String>,
    /// Whether `--yes` is insufficient to confirm.
    pub certain: bool,
}

impl Question {
    /// A yes/no prompt.
    pub fn plain(text: impl Into<String>) -> Question {
        Question { text: text.into(), typed: None, certain: false }
    }

    /// A prompt that is confirmed by typing `name`.
    pub(crate) fn typed(text: impl Into<String>, name: &str) -> Question {
        Question { text: text.into(), typed: Some(name.to_owned()), certain: false }
    }

    /// Like `typed`, for irreversible actions: `--yes` does not confirm it.
    pub(crate) fn certain(text: impl Into<String>, name: &str) -> Question {
        Question { certain: true, ..Question::typed(text, name) }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Approval {
    Yes,
    No,
    /// There is no terminal to prompt on.
    CannotAsk,
    /// The operator pressed Ctrl-C.
    Interrupted,
}

pub trait Approver: Send + Sync {
    fn approve(&self, question: &Question) -> Approval;

    /// Whether a change of engine may lose the effect of this setting (`--accept-setting`).
    fn accepts_setting(&self, _key: &str) -> bool {
        false
    }
}
