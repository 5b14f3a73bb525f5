//! The error of a failed command: what failed, where, the host's output, the resulting state, and what to do next.

use std::fmt;
use std::ops::{Deref, DerefMut};

/// Exit codes of the operator commands.
pub mod exit {
    pub const FAILED: u8 = 1;
    /// Wrong usage, or no inventory.
    pub const USAGE: u8 = 2;
    /// The inventory or a rendered file is invalid.
    pub const INVALID: u8 = 3;
    /// Some hosts failed or were unreachable, but not all.
    pub const PARTIAL: u8 = 4;
    /// Refused because the ensemble would lose its quorum.
    pub const QUORUM: u8 = 5;
    /// Another operator holds the ensemble's lock.
    pub const LOCKED: u8 = 6;
    /// Changes are pending (`--dry-run --exit-code`).
    pub const PENDING: u8 = 7;
    /// A preflight check of a host failed.
    pub const PREFLIGHT: u8 = 8;
    /// Declined, or `--yes` is needed.
    pub const DECLINED: u8 = 9;
    /// `status`: the ensemble serves, but is degraded.
    pub const DEGRADED: u8 = zkctl_web_assets::ensemble::EXIT_DEGRADED;
    /// `status`: no writes are acknowledged.
    pub const NO_QUORUM: u8 = zkctl_web_assets::ensemble::EXIT_NO_QUORUM;
    /// Interrupted by the operator.
    pub const INTERRUPTED: u8 = 130;
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure(Box<Details>);

impl Deref for Failure {
    type Target = Details;
    fn deref(&self) -> &Details {
        &self.0
    }
}

impl DerefMut for Failure {
    fn deref_mut(&mut self) -> &mut Details {
        &mut self.0
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Details {
    pub exit: u8,
    pub what: String,
    /// The node and its host.
    pub at: Option<(String, String)>,
    /// The plan step that failed.
    pub step: Option<String>,
    /// Output of the remote command.
    pub answer: Option<String>,
    /// The last lines of that server's log.
    pub log: Vec<String>,
    /// The state in which the ensemble was left.
    pub state: Option<String>,
    /// What the operator should do next.
    pub next: Option<String>,
}

impl Failure {
    pub fn new(exit: u8, what: impl Into<String>) -> Failure {
        Failure(Box::new(Details { exit, what: what.into(), ..Details::default() }))
    }

    pub fn state(mut self, state: impl Into<String>) -> Failure {
        self.state = Some(state.into());
        self
    }

    pub fn next(mut self, next: impl Into<String>) -> Failure {
        self.next = Some(next.into());
        self
    }

    /// Appends text to `next`.
    pub fn also(mut self, more: &str) -> Failure {
        self.next.get_or_insert_default().push_str(more);
        self
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((node, host)) = &self.at {
            let host = if host == "this machine" { String::new() } else { format!(" ({host})") };
            write!(f, "{node}{host}: ")?;
        }
        write!(f, "{}", self.what)?;
        if let Some(step) = &self.step {
            write!(f, "\n  step: {step}")?;
        }
        if let Some(answer) = &self.answer {
            write!(f, "\n  answer: {}", answer.trim().replace('\n', "\n          "))?;
        }
        if !self.log.is_empty() {
            write!(f, "\n  its last log lines:")?;
            for line in &self.log {
                write!(f, "\n    {line}")?;
            }
        }
        if let Some(state) = &self.state {
            write!(f, "\n  state: {state}")?;
        }
        if let Some(next) = &self.next {
            write!(f, "\n  next: {next}")?;
        }
        Ok(())
    }
}

impl std::error::Error for Failure {}
