//! Runs a Job as a series of steps. Each step reads the cluster anew and keeps nothing, so a Job can be killed at any point,
//! and the next one goes on from there.

use std::thread;
use std::time::{Duration, Instant};

use zkctl_ops::base::advice::Advice;
use zkctl_ops::base::failure::{Failure, exit};
use zkctl_ops::base::finding::{Finding, Severity};

/// Writes a line into the container's log.
pub type Log = fn(&str);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// Something was changed, and more is to do.
    Changed(String),
    Finished(String),
}

/// Why a step has not moved on.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Halt {
    /// The cause may pass by itself, as does every error of the API server or of a pod, or be mended while the Job runs.
    Wait(Box<Finding>),
    /// The Job fails with this exit code.
    Fail(u8, Box<Finding>),
}

impl Halt {
    pub(super) fn wait(what: impl Into<String>, fix: impl Into<Advice>) -> Halt {
        Halt::Wait(Finding::error(what, fix).into())
    }

    pub(super) fn fail(exit: u8, what: impl Into<String>, fix: impl Into<Advice>) -> Halt {
        Halt::Fail(exit, Finding::error(what, fix).into())
    }

    /// For a process that helm does not wait for: it outlasts the cause, where a hook would fail.
    pub(super) fn patient(self) -> Halt {
        let (Halt::Wait(finding) | Halt::Fail(_, finding)) = self;
        Halt::Wait(finding)
    }
}

impl From<String> for Halt {
    fn from(reason: String) -> Halt {
        Halt::Wait(Finding::new(Severity::Unreachable, reason, "").into())
    }
}

/// Repeats `step` until it finishes or fails, or has had to wait after `timeout`.
pub(super) fn repeat(
    timeout: Duration,
    log: Log,
    mut step: impl FnMut() -> Result<Progress, Halt>,
) -> Result<(), Failure> {
    let (begun, mut logged) = (Instant::now(), String::new());
    loop {
        let mut finding = match step() {
            Ok(Progress::Changed(text)) => {
                log(&text);
                continue;
            }
            Ok(Progress::Finished(text)) => {
                log(&text);
                return Ok(());
            }
            Err(Halt::Fail(exit, finding)) => return Err(finding.into_failure(exit)),
            Err(Halt::Wait(finding)) => *finding,
        };
        if begun.elapsed() >= timeout {
            finding.what = format!("gave up after {} s: {}", timeout.as_secs(), finding.what);
            return Err(finding.into_failure(exit::FAILED));
        }
        let reason = finding.to_string();
        if reason != logged {
            log(&format!("waiting: {reason}"));
            logged = reason;
        }
        // Each look starts a process in every pod.
        thread::sleep((begun.elapsed() / 20).clamp(Duration::from_millis(500), Duration::from_secs(10)));
    }
}
