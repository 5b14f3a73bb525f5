//! What the threads beside the main loop have in common.

use mio::Waker;
use rustix::process::{Resource, getrlimit};
use std::io;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};

/// Further cores get no threads: these would only wait for the main loop.
const CORES_MAX: usize = 32;
/// An rlimit counts each thread's whole stack. So a core counts only if the limit has this many bytes for it.
const MAPPED_BYTES_PER_CORE: u64 = 64 << 20;

/// The number of cores by which all pools of threads are sized.
pub(crate) fn usable_cores() -> usize {
    let cores = thread::available_parallelism().map_or(1, usize::from).min(CORES_MAX);
    let mapped = [Resource::Data, Resource::As].into_iter().filter_map(|kind| getrlimit(kind).current).min();
    mapped.map_or(cores, |bytes| (bytes / MAPPED_BYTES_PER_CORE).clamp(1, cores as u64) as usize)
}

pub(crate) fn spawn(name: &str, run: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle<()>> {
    thread::Builder::new().name(name.into()).spawn(run)
}

/// Also after a panic of another thread that held the lock.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A channel to the main loop, which is woken for each message.
#[derive(Debug)]
pub(crate) struct WakingSender<T>(Sender<T>, Arc<Waker>);

pub(crate) fn waking_channel<T>(waker: &Arc<Waker>) -> (WakingSender<T>, Receiver<T>) {
    let (sender, receiver) = channel();
    (WakingSender(sender, Arc::clone(waker)), receiver)
}

impl<T> WakingSender<T> {
    /// The message is lost only when the server is ending.
    pub(crate) fn send(&self, message: T) {
        self.try_send(message);
    }

    /// False if the main loop has ended.
    pub(crate) fn try_send(&self, message: T) -> bool {
        let is_sent = self.0.send(message).is_ok();
        let _ = self.1.wake();
        is_sent
    }
}

impl<T> Clone for WakingSender<T> {
    fn clone(&self) -> Self {
        WakingSender(self.0.clone(), Arc::clone(&self.1))
    }
}
