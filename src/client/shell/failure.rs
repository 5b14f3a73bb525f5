//! Why a command of the shell failed.

/// Exit codes, with the meanings that they have for every command of zkctl.
pub(super) mod exit {
    pub(crate) const FAILED: u8 = 1;
    pub(crate) const USAGE: u8 = 2;
    /// No server could be reached, or the connection was lost.
    pub(crate) const PARTIAL: u8 = 4;
}

/// A failed command: its exit code, what failed, the state that it leaves, and what to do next.
#[derive(Debug, PartialEq, Eq)]
pub struct Failure {
    pub exit: u8,
    pub what: String,
    pub state: Option<String>,
    pub next: Option<String>,
}

impl Failure {
    pub(super) fn new(exit: u8, what: impl Into<String>) -> Failure {
        Failure { exit, what: what.into(), state: None, next: None }
    }

    pub(super) fn state(self, state: &str) -> Failure {
        Failure { state: Some(state.into()), ..self }
    }

    pub(super) fn next(self, next: impl Into<String>) -> Failure {
        Failure { next: Some(next.into()), ..self }
    }
}
