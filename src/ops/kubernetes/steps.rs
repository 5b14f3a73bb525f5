//! Runs a Job as a series of steps. Each step reads the cluster anew and keeps nothing, so a Job can be killed at any point,
//! and the next one goes on from there.

use std::thread;
use std::time::{Duration, Instant};

use crate::failure::{Failure, exit};

/// Writes a line into the container's log.
pub type Log = fn(&str);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// Something was changed, and more is to do.
    Changed(String),
    Finished(String),
}

/// Why a step has not moved on.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Halt {
    /// It may pass by itself, as does every error of the API server or of a pod.
    Wait(String),
    Fail(Failure),
}

impl From<String> for Halt {
    fn from(reason: String) -> Halt {
        Halt::Wait(reason)
    }
}

/// Repeats `step` until it finishes or fails, or has had to wait after `timeout`.
pub(super) fn repeat(
    timeout: Duration,
    log: Log,
    mut step: impl FnMut() -> Result<Step, Halt>,
) -> Result<(), Failure> {
    let (begun, mut logged) = (Instant::now(), String::new());
    loop {
        let reason = match step() {
            Ok(Step::Changed(text)) => {
                log(&text);
                continue;
            }
            Ok(Step::Finished(text)) => {
                log(&text);
                return Ok(());
            }
            Err(Halt::Fail(failure)) => return Err(failure),
            Err(Halt::Wait(reason)) => reason,
        };
        if begun.elapsed() >= timeout {
            return Err(Failure::new(
                exit::FAILED,
                format!("gave up after {} s: {reason}", timeout.as_secs()),
            ));
        }
        if reason != logged {
            log(&format!("waiting: {reason}"));
            logged = reason;
        }
        // Each look starts a process in every pod.
        thread::sleep((begun.elapsed() / 20).clamp(Duration::from_millis(500), Duration::from_secs(10)));
    }
}
