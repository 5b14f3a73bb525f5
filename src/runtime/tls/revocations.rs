//! Finds open connections whose certificate has been revoked. A thread does it, since it reads files and verifies signatures.

use super::keys::FILE_CHECK_INTERVAL;
use super::{Keys, Session};
use crate::threading::{WakingSender, lock, spawn, waking_channel};
use mio::Waker;
use rustls::pki_types::CertificateDer;
use std::io;
use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::sync::{Arc, Mutex, Weak};
use std::thread::{self, JoinHandle};

/// A peer's certificates; empty if it has shown none.
type Chain = [CertificateDer<'static>];

/// The connections that use one set of keys. `T` says whose connection it is.
#[derive(Debug)]
pub(crate) struct RevocationWatch<T> {
    opened: Sender<WatchedConnection<T>>,
    /// The hot loop never takes this lock.
    list: Arc<Mutex<WatchList<T>>>,
    revoked: Receiver<(T, String)>,
    thread: JoinHandle<()>,
}

#[derive(Debug)]
struct WatchList<T> {
    new: Receiver<WatchedConnection<T>>,
    all: Vec<WatchedConnection<T>>,
}

#[derive(Debug)]
struct WatchedConnection<T> {
    owner: T,
    peer: SocketAddr,
    /// Gone when the connection is closed.
    chain: Weak<Chain>,
    /// The reload whose revocations it has passed. `None` at first: they may have changed during its handshake.
    passed: Option<u64>,
}

/// Lists the connections of a [`RevocationWatch`] for another thread.
pub(crate) trait OpenConnections: Send + Sync {
    fn chains(&self) -> Vec<(SocketAddr, Arc<Chain>)>;
}

impl<T: Send> OpenConnections for Mutex<WatchList<T>> {
    fn chains(&self) -> Vec<(SocketAddr, Arc<Chain>)> {
        let mut list = lock(self);
        list.take_new();
        list.all.iter().filter_map(|watched| Some((watched.peer, watched.chain.upgrade()?))).collect()
    }
}

impl<T> WatchList<T> {
    /// False when the server has ended.
    fn take_new(&mut self) -> bool {
        loop {
            match self.new.try_recv() {
                Ok(watched) => self.all.push(watched),
                Err(error) => return error == TryRecvError::Empty,
            }
        }
    }
}

impl<T: Copy + Send + 'static> RevocationWatch<T> {
    /// Starts the thread, which wakes the main loop through `waker`.
    pub(crate) fn start(keys: Arc<Keys>, waker: &Arc<Waker>) -> io::Result<RevocationWatch<T>> {
        let ((opened, new), (found, revoked)) = (channel(), waking_channel(waker));
        let list = Arc::new(Mutex::new(WatchList { new, all: Vec::new() }));
        let shared = Arc::clone(&list);
        let thread = spawn("tls-crls", move || run(&keys, &shared, &found))?;
        Ok(RevocationWatch { opened, list, revoked, thread })
    }

    /// Watches a connection for as long as its session lives.
    pub(crate) fn add(&self, owner: T, peer: SocketAddr, session: &mut Session) {
        let _ =
            self.opened.send(WatchedConnection { owner, peer, chain: session.share_chain(), passed: None });
    }

    pub(crate) fn connections(&self) -> Arc<dyn OpenConnections> {
        Arc::clone(&self.list) as _
    }

    /// The next connection to close, and why.
    pub(crate) fn take(&self) -> Option<(T, String)> {
        self.revoked.try_recv().ok()
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.thread.is_finished()
    }
}

/// Returns when the server has ended.
fn run<T: Copy>(keys: &Keys, list: &Mutex<WatchList<T>>, found: &WakingSender<(T, String)>) {
    loop {
        thread::sleep(FILE_CHECK_INTERVAL);
        let (revocations, reloads) = keys.revocations();
        let mut list = lock(list);
        if !list.take_new() {
            return;
        }
        list.all.retain_mut(|watched| {
            let Some(chain) = watched.chain.upgrade() else { return false };
            let is_due = watched.passed.replace(reloads) != Some(reloads);
            let Some(Err(why)) = is_due.then(|| revocations.check(&chain)) else { return true };
            found.send((watched.owner, why));
            false
        });
    }
}
