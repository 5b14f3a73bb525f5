//! The threads that run the hot loop and execute disk batches.
//!
//! Two threads take turns at the hot loop. The one that runs it also executes the log's batches, since handing each
//! batch to another thread costs more than a quick disk needs for its sync. During a batch the hot loop is left in
//! `Shared`. If the batch takes longer than `TAKEOVER_DELAY`, an alarm wakes the standby, which serves on, so that a slow or
//! hanging disk holds up no client and no peer. The first thread becomes the standby when its batch is done. While
//! syncs are slow in general, the standby takes over at once.
//!
//! Snapshots, new segments and purges (the bulk lane) have a third thread.

use super::alarm::Alarm;
use super::ctx::Exit;
use super::{DiskChannels, HotLoop};
use crate::admin::facts::SLOW_LOG_WRITES;
use crate::disk::fs_disk::FsDisk;
use crate::logging;
use crate::threading::{WakingSender, lock, spawn, waking_channel};
use mio::{Events, Waker};
use std::io;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};
use zkctl_core::storage::{Batch, BatchDone, execute};

/// How long clients and peers may wait for a log batch before the standby serves them.
const TAKEOVER_DELAY: Duration = Duration::from_millis(2);
/// When even the quickest of the last log batches took longer than this, the standby takes over at once.
const SLOW_BATCH_TIME: Duration = Duration::from_micros(700);
/// How many batches are compared for that.
const COMPARED: u32 = 16;
/// How often free memory is returned to the system.
const RELEASE_INTERVAL: Duration = Duration::from_secs(2);

struct Shared {
    state: Mutex<State>,
    alarm: Alarm,
    log: Mutex<FsDisk>,
    /// A log batch that takes longer is worth a warning.
    warning_after: Duration,
    done: WakingSender<BatchDone>,
}

#[derive(Default)]
struct State {
    /// The hot loop, while the thread that ran it executes a log batch.
    parked_loop: Option<Box<HotLoop>>,
    recent: RecentSyncs,
}

/// Tells a slow disk from busy cores: on busy cores some batches wait for a core, but never all of them.
#[derive(Debug, Default)]
struct RecentSyncs {
    count: u32,
    quickest: Duration,
    /// The quickest batch of the group before.
    before: Duration,
}

impl RecentSyncs {
    fn add(&mut self, took: Duration) {
        if self.count == COMPARED {
            (self.count, self.before) = (0, self.quickest);
        }
        self.quickest = if self.count == 0 { took } else { self.quickest.min(took) };
        self.count += 1;
    }

    fn are_slow(&self) -> bool {
        self.quickest.min(self.before) > SLOW_BATCH_TIME
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        // A thread that panics ends the server.
        lock(&self.state)
    }

    /// Waits until the other thread is held up by the disk, and returns the hot loop.
    fn stand_by(&self) -> io::Result<Box<HotLoop>> {
        loop {
            self.alarm.wait()?;
            if let Some(hot_loop) = self.state().parked_loop.take() {
                return Ok(hot_loop);
            }
        }
    }

    /// Executes a log batch. `None`: the standby has taken the hot loop, and receives the result through `done`.
    fn execute(&self, hot_loop: Box<HotLoop>, batch: Batch) -> io::Result<Option<(Box<HotLoop>, BatchDone)>> {
        let mut state = self.state();
        state.parked_loop = Some(hot_loop);
        let delay = if state.recent.are_slow() { Duration::ZERO } else { TAKEOVER_DELAY };
        drop(state);
        self.alarm.set(Some(delay))?;
        let mut log = lock(&self.log);
        let from = Instant::now();
        let done = execute(&mut *log, batch);
        let took = from.elapsed();
        drop(log);
        if took > self.warning_after {
            SLOW_LOG_WRITES.fetch_add(1, Ordering::Relaxed);
            logging::warn(&format!(
                "the disk took {} ms for a write to the log (fsync.warningthresholdms={})",
                took.as_millis(),
                self.warning_after.as_millis()
            ));
        }
        let mut state = self.state();
        state.recent.add(took);
        if let Some(hot_loop) = state.parked_loop.take() {
            self.alarm.set(None)?;
            return Ok(Some((hot_loop, done)));
        }
        drop(state);
        self.done.send(done);
        Ok(None)
    }

    /// Runs the hot loop until the server exits, or until the standby has taken it (`None`).
    fn serve(&self, mut hot_loop: Box<HotLoop>, events: &mut Events) -> io::Result<Option<Exit>> {
        loop {
            let mut batch = hot_loop.turn(events)?;
            loop {
                if let Some(exit) = hot_loop.ctx.exit.take() {
                    return Ok(Some(exit));
                }
                let Some(log_batch) = batch else { break };
                let Some((back, done)) = self.execute(hot_loop, log_batch)? else { return Ok(None) };
                hot_loop = back;
                batch = hot_loop.log_done(done);
            }
        }
    }

    fn take_turns(&self, first: Option<Box<HotLoop>>) -> io::Result<Exit> {
        let mut events = Events::with_capacity(1024);
        let mut hot_loop = first.map_or_else(|| self.stand_by(), Ok)?;
        loop {
            if let Some(exit) = self.serve(hot_loop, &mut events)? {
                return Ok(exit);
            }
            hot_loop = self.stand_by()?;
        }
    }
}

/// Reports a panic of its thread: a server must not live on without one of these threads (ZOOKEEPER-2247).
struct PanicReport(Sender<io::Result<Exit>>);

impl Drop for PanicReport {
    fn drop(&mut self) {
        if thread::panicking() {
            let name = thread::current().name().unwrap_or_default().to_owned();
            let _ = self.0.send(Err(io::Error::other(format!("thread {name} terminated unexpectedly"))));
        }
    }
}

/// Runs a server, made by `make`, until it exits. Other threads may still wait for a hanging disk then.
pub(crate) fn run(
    log: FsDisk,
    mut bulk: FsDisk,
    warning_after: Duration,
    waker: &Arc<Waker>,
    make: impl FnOnce(DiskChannels) -> io::Result<HotLoop>,
) -> io::Result<Exit> {
    let (exits, exit) = channel();
    let (done, executed) = waking_channel(waker);
    let (submit, batches) = channel::<Batch>();
    // Before the hot loop counts the open files.
    let alarm = Alarm::new()?;
    let hot_loop = make(DiskChannels { bulk: submit, done: executed })?;

    let report = PanicReport(exits.clone());
    let bulk_done = done.clone();
    spawn("disk-bulk", move || {
        let _report = report;
        batches.iter().for_each(|batch| bulk_done.send(execute(&mut bulk, batch)));
    })?;

    let log = Mutex::new(log);
    let shared = Arc::new(Shared { state: Mutex::default(), alarm, log, warning_after, done });
    for (name, first) in [("serve-1", Some(Box::new(hot_loop))), ("serve-2", None)] {
        let (shared, report) = (Arc::clone(&shared), PanicReport(exits.clone()));
        spawn(name, move || {
            let _ = report.0.send(shared.take_turns(first));
        })?;
    }
    loop {
        match exit.recv_timeout(RELEASE_INTERVAL) {
            Ok(exit) => return exit,
            Err(RecvTimeoutError::Timeout) => release_free_memory(),
            Err(RecvTimeoutError::Disconnected) => {
                return Err(io::Error::other("both serving threads terminated unexpectedly"));
            }
        }
    }
}

/// Makes mimalloc return what has been free for a second, which it does only when a whole page is freed. An idle server would
/// keep the buffers of its recovery, or of its last burst of writes. This allocation has a page of its own, and is not touched.
fn release_free_memory() {
    drop(std::hint::black_box(Vec::<u8>::with_capacity(1 << 20)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_is_slow_when_no_batch_was_quick() {
        let mut recent = RecentSyncs::default();
        let slow = SLOW_BATCH_TIME * 2;
        assert!(!recent.are_slow(), "nothing is known yet");
        (0..=COMPARED).for_each(|_| recent.add(slow));
        assert!(recent.are_slow());
        recent.add(SLOW_BATCH_TIME / 2);
        assert!(!recent.are_slow());
        // One quick batch in each group, as on busy cores.
        for _ in 0..10 {
            (1..COMPARED).for_each(|_| recent.add(slow));
            recent.add(SLOW_BATCH_TIME / 2);
            assert!(!recent.are_slow());
        }
        (0..2 * COMPARED).for_each(|_| recent.add(slow));
        assert!(recent.are_slow());
    }
}
