//! Lets all threads use the core's `OutputLedger`. Only connections with unsent output take its lock.

use super::streams::READ_BYTES;
use crate::threading::{lock, spawn};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread;
use std::time::Duration;
use zkctl_core::server::{AccountId, Cause, OutputLedger, Usage, client_share};

/// After this many bytes are freed, they are returned to the system.
const RETURN_BYTES: usize = 4 << 20;
/// mimalloc returns only memory that has been free for a second.
const MEMORY_RETURN_DELAY: Duration = Duration::from_millis(1200);

#[derive(Debug, Default)]
pub(crate) struct SharedLedger {
    state: Mutex<State>,
    /// The room that the core has named last.
    room: AtomicUsize,
    /// How many bytes the core lets an I/O thread read from a client at once.
    read_max: AtomicUsize,
    /// Copies of the ledger's figures, which are read without the lock.
    total: AtomicUsize,
    markings: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    ledger: OutputLedger,
    /// Bytes that were freed since the last thread began that returns them, and whether it still runs.
    freed: usize,
    is_returning: bool,
}

/// A connection's account, until it is dropped.
#[derive(Debug)]
pub(crate) struct Account {
    shared: Arc<SharedLedger>,
    id: AccountId,
}

impl SharedLedger {
    pub(crate) fn new(room: usize) -> Arc<SharedLedger> {
        Arc::new(SharedLedger { room: room.into(), read_max: READ_BYTES.into(), ..SharedLedger::default() })
    }

    fn room(&self) -> usize {
        self.room.load(Ordering::Relaxed)
    }

    pub(crate) fn set_room(&self, room: usize) {
        // A store would take the cache line from the I/O threads.
        if room != self.room() {
            self.room.store(room, Ordering::Relaxed);
        }
    }

    pub(crate) fn read_max(&self) -> usize {
        self.read_max.load(Ordering::Relaxed)
    }

    pub(crate) fn set_read_max(&self, bytes: usize) {
        let bytes = bytes.min(READ_BYTES);
        if bytes != self.read_max() {
            self.read_max.store(bytes, Ordering::Relaxed);
        }
    }

    pub(crate) fn total(&self) -> usize {
        self.total.load(Ordering::Relaxed)
    }

    pub(crate) fn client_share(&self) -> usize {
        client_share(self.room(), self.total())
    }

    pub(crate) fn markings(&self) -> u64 {
        self.markings.load(Ordering::Relaxed)
    }

    pub(crate) fn open(self: &Arc<Self>) -> Account {
        Account { shared: Arc::clone(self), id: lock(&self.state).ledger.open() }
    }

    /// Must follow each change of the ledger.
    fn publish(&self, state: &mut State) {
        let total = state.ledger.total();
        state.freed += self.total.swap(total, Ordering::Relaxed).saturating_sub(total);
        self.markings.store(state.ledger.markings(), Ordering::Relaxed);
    }

    /// mimalloc returns free memory only while it is used, which an idle server does not do, and when a thread ends. So a
    /// thread is started that just ends. The system calls then do not delay clients either.
    fn return_memory(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        if state.freed < RETURN_BYTES || state.is_returning {
            return;
        }
        (state.freed, state.is_returning) = (0, true);
        drop(state);
        let shared = Arc::clone(self);
        let spawned = spawn("free-memory", move || {
            // The allocator attends only to threads that have used it.
            drop(std::hint::black_box(Box::new(0)));
            thread::sleep(MEMORY_RETURN_DELAY);
            let mut state = lock(&shared.state);
            state.is_returning = false;
            shared.return_memory(state);
        });
        if spawned.is_err() {
            lock(&self.state).is_returning = false;
        }
    }
}

impl Account {
    /// See `OutputLedger::update`.
    pub(crate) fn update(&self, usage: Usage) -> Option<Cause> {
        let mut state = lock(&self.shared.state);
        let cause = state.ledger.update(self.id, usage, self.shared.room());
        self.shared.publish(&mut state);
        cause
    }
}

impl Drop for Account {
    fn drop(&mut self) {
        let mut state = lock(&self.shared.state);
        state.ledger.close(self.id);
        self.shared.publish(&mut state);
        self.shared.return_memory(state);
    }
}
