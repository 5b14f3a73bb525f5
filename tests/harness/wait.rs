//! Waiting for a state, and settings from the environment.

use std::io;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// How long anything may take: generous, for a machine that does other things too.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// The pause between two polls. It grows with the wait, since polls take CPU from the tests that run concurrently.
const REST: RangeInclusive<Duration> = Duration::from_millis(5)..=Duration::from_millis(50);

/// The result of one poll: `true` or `Some` ends the waiting.
pub trait Polled {
    type Found;
    fn found(self) -> Option<Self::Found>;
}

impl Polled for bool {
    type Found = ();
    fn found(self) -> Option<()> {
        self.then_some(())
    }
}

impl<T> Polled for Option<T> {
    type Found = T;
    fn found(self) -> Option<T> {
        self
    }
}

/// Polls until a state is reached; fails, naming `what`, after `DEADLINE`.
#[track_caller]
pub fn until<P: Polled>(what: &str, mut look: impl FnMut() -> P) -> P::Found {
    match within(DEADLINE, || look().found()) {
        Some(found) => found,
        None => panic!("not within {DEADLINE:?}: {what}"),
    }
}

/// Looks until there is something or the time is up.
pub fn within<T>(time: Duration, mut look: impl FnMut() -> Option<T>) -> Option<T> {
    let begun = Instant::now();
    loop {
        if let Some(found) = look() {
            return Some(found);
        }
        if begun.elapsed() >= time {
            return None;
        }
        std::thread::sleep((begun.elapsed() / 10).clamp(*REST.start(), *REST.end()));
    }
}

/// Repeats a call that a signal has interrupted. The kernel restarts no call on a socket that has a timeout, and the SIGCHLD
/// of any test's child can reach any thread.
pub fn uninterrupted<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match call() {
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}

/// A number from the environment, for longer runs than the default one.
pub fn setting(name: &str, default: u64) -> u64 {
    match std::env::var(name) {
        Ok(text) => text.parse().unwrap_or_else(|_| panic!("{name}={text} is not a number")),
        Err(_) => default,
    }
}

/// Sets a flag when it is dropped: a test that fails must end the threads that it waits for.
pub struct SetWhenDropped<'a>(pub &'a AtomicBool);

impl Drop for SetWhenDropped<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
    }
}

/// Runs a future on the calling thread.
pub fn block_on<F: Future>(future: F) -> F::Output {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}
