//! Messages for a thread that sleeps in its poller. It is woken only if it sleeps: that costs more than most messages.
//!
//! A thread that passes on more than the other one handles has to wait, too. `tests/memory/interleavings.rs` checks that neither sleeps forever.

use super::sync::{Arc, AtomicBool, AtomicUsize, Mutex, MutexGuard, Ordering, PoisonError, Waker};

#[derive(Debug)]
pub(super) struct Mailbox<T> {
    messages: Mutex<Vec<T>>,
    /// The thread sleeps, or is about to, and has not been woken yet.
    sleeps: AtomicBool,
    /// The thread has called `take` since the last `is_neglected`.
    was_emptied: AtomicBool,
    waker: Arc<Waker>,
}

impl<T> Mailbox<T> {
    pub(super) fn new(waker: Arc<Waker>) -> Mailbox<T> {
        Mailbox {
            messages: Mutex::new(Vec::new()),
            sleeps: AtomicBool::new(false),
            was_emptied: AtomicBool::new(false),
            waker,
        }
    }

    fn messages(&self) -> MutexGuard<'_, Vec<T>> {
        self.messages.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn put(&self, new: &mut Vec<T>) {
        let mut messages = self.messages();
        if messages.is_empty() {
            std::mem::swap(&mut *messages, new);
        } else {
            messages.append(new);
        }
        drop(messages);
        self.wake();
    }

    pub(super) fn wake(&self) {
        if self.sleeps.swap(false, Ordering::SeqCst) {
            // Fails only when the thread has ended.
            let _ = self.waker.wake();
        }
    }

    /// Takes all messages. `into` must be empty.
    pub(super) fn take(&self, into: &mut Vec<T>) {
        self.sleeps.store(false, Ordering::SeqCst);
        self.was_emptied.store(true, Ordering::Relaxed);
        std::mem::swap(&mut *self.messages(), into);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.messages().is_empty()
    }

    /// Whether messages wait, and the thread has not looked for any since the last call.
    pub(super) fn is_neglected(&self) -> bool {
        !self.was_emptied.swap(false, Ordering::Relaxed) && !self.is_empty()
    }

    /// Whether the thread may sleep. Messages that arrive from now on wake it.
    pub(super) fn may_sleep(&self) -> bool {
        self.sleeps.store(true, Ordering::SeqCst);
        self.is_empty()
    }
}

/// The backlog between two threads: bytes that the producer has passed on, and the consumer has not handled yet.
#[derive(Debug)]
pub(super) struct Unhandled {
    bytes: AtomicUsize,
    most: usize,
    /// Whether the producer waits for the backlog to shrink.
    waits: AtomicBool,
}

impl Unhandled {
    pub(super) fn new(most: usize) -> Unhandled {
        Unhandled { bytes: AtomicUsize::new(0), most, waits: AtomicBool::new(false) }
    }

    /// Adds `bytes` to the backlog, before the producer passes them on.
    pub(super) fn add(&self, bytes: usize) {
        self.bytes.fetch_add(bytes, Ordering::SeqCst);
    }

    /// Whether the producer has to wait. `handled` wakes it then.
    pub(super) fn is_full(&self) -> bool {
        let is_full = || self.bytes.load(Ordering::SeqCst) > self.most;
        if !is_full() {
            return false;
        }
        self.waits.store(true, Ordering::SeqCst);
        // The consumer may have handled the backlog in between, before it could see `waits`.
        is_full()
    }

    /// Subtracts `bytes` from the backlog, and wakes the producer if it waits. `inbox` is the producer's.
    pub(super) fn handled<T>(&self, bytes: usize, inbox: &Mailbox<T>) {
        self.bytes.fetch_sub(bytes, Ordering::SeqCst);
        if self.waits.swap(false, Ordering::SeqCst) {
            inbox.wake();
        }
    }

    /// Whether the producer may sleep. `has_more`: it could pass on more.
    pub(super) fn may_sleep<T>(&self, inbox: &Mailbox<T>, has_more: bool) -> bool {
        // In this order: `handled` wakes only a thread that is about to sleep.
        inbox.may_sleep() && (!has_more || self.is_full())
    }
}
