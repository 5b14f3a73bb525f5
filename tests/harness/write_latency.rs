//! Measures how long a client waits for its writes while something happens to the servers.

use crate::client::{Client, set_body};
use crate::wait::until;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Instant;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;

/// One client that writes without a pause.
pub struct WriteLatency {
    shared: Arc<Shared>,
    thread: thread::JoinHandle<()>,
}

#[derive(Default)]
struct Shared {
    written: AtomicU64,
    /// How long it waited for an answer at most, in microseconds.
    longest: AtomicU64,
    /// The sum of all waits, in microseconds.
    waited: AtomicU64,
    is_over: AtomicBool,
}

fn write(server: SocketAddr, shared: &Shared) {
    let path = format!("/slowest-{}", server.port());
    let mut client = Client::of(server);
    client.create(&path, b"");
    while !shared.is_over.load(Ordering::SeqCst) {
        let began = Instant::now();
        let reply = client.call(OpCode::SetData, set_body(&path, b"x"));
        assert_eq!(reply.expect("it keeps its connection").err, ErrorCode::OK);
        let waited = began.elapsed().as_micros() as u64;
        shared.longest.fetch_max(waited, Ordering::SeqCst);
        shared.waited.fetch_add(waited, Ordering::SeqCst);
        shared.written.fetch_add(1, Ordering::SeqCst);
    }
    client.close();
}

impl WriteLatency {
    pub fn watch(server: SocketAddr) -> WriteLatency {
        let shared = Arc::new(Shared::default());
        let own = Arc::clone(&shared);
        WriteLatency { shared, thread: thread::spawn(move || write(server, &own)) }
    }

    /// Waits until this many more writes are acknowledged.
    #[track_caller]
    pub fn wait_for(&self, more: u64) {
        let written = || self.shared.written.load(Ordering::SeqCst);
        let target = written() + more;
        until("more writes are acknowledged", || {
            assert!(!self.thread.is_finished(), "the writer has failed");
            (written() >= target).then_some(())
        });
    }

    /// The longest wait since the last call.
    pub fn take(&self) -> u64 {
        self.shared.longest.swap(0, Ordering::SeqCst)
    }

    /// How long a write takes on average, in microseconds.
    pub fn mean(&self) -> u64 {
        self.shared.waited.load(Ordering::SeqCst) / self.shared.written.load(Ordering::SeqCst).max(1)
    }

    pub fn end(self) {
        self.shared.is_over.store(true, Ordering::SeqCst);
        self.thread.join().unwrap();
    }
}
