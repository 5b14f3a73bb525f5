//! The error of a failed command: what failed, where, the host's output, the resulting state, and what to do next.

use std::fmt;
use std::ops::{Deref, DerefMut};

use crate::base::advice::{Advice, Arguments};
pub use zkctl_reports::exit;

/// The name of a local node's host. Messages leave it out.
pub(crate) const THIS_MACHINE: &str = "this machine";

#[derive(Clone, Debug, Eq)]
pub struct Failure {
    details: Box<Details>,
    /// The commands that the message advises.
    pub(crate) commands: Vec<Arguments>,
}

/// Compares the message. The advised commands are a part of its text.
impl PartialEq for Failure {
    fn eq(&self, other: &Failure) -> bool {
        self.details == other.details
    }
}

impl Deref for Failure {
    type Target = Details;
    fn deref(&self) -> &Details {
        &self.details
    }
}

impl DerefMut for Failure {
    fn deref_mut(&mut self) -> &mut Details {
        &mut self.details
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
        let details = Box::new(Details { exit, what: what.into(), ..Details::default() });
        Failure { details, commands: Vec::new() }
    }

    pub fn state(mut self, state: impl Into<String>) -> Failure {
        self.state = Some(state.into());
        self
    }

    pub fn next(self, next: impl Into<String>) -> Failure {
        self.advise(Advice::from(next.into()))
    }

    /// Like `next`, for advice that may hold commands.
    pub fn advise(mut self, advice: Advice) -> Failure {
        self.next = Some(advice.to_string());
        self.commands = advice.commands().to_vec();
        self
    }

    /// The text of `next`, with the advised commands.
    pub(crate) fn advice(&self) -> Advice {
        Advice::new(self.next.clone().unwrap_or_default(), self.commands.clone())
    }

    /// Appends text to `next`.
    pub(crate) fn also(mut self, more: &str) -> Failure {
        self.next.get_or_insert_default().push_str(more);
        self
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((node, host)) = &self.at {
            let host = if host == THIS_MACHINE { String::new() } else { format!(" ({host})") };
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
