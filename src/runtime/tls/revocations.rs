//! Finds open connections whose certificate has been revoked. A thread does it, since it reads files and verifies signatures.

use super::keys::LOOK_EVERY;
use super::{Keys, Session};
use mio::Waker;
use rustls::pki_types::CertificateDer;
use std::io;
use std::sync::mpsc::{Receiver, Sender, TryRecvError, channel};
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};

/// The connections that use one set of keys. `T` says whose connection it is.
#[derive(Debug)]
pub(crate) struct RevocationWatch<T> {
    opened: Sender<Watched<T>>,
    revoked: Receiver<(T, String)>,
    thread: JoinHandle<()>,
}

struct Watched<T> {
    whose: T,
    /// Gone when the connection is closed.
    chain: Weak<[CertificateDer<'static>]>,
    /// The reload whose CRLs it has passed. `None` at first: they may have changed during its handshake.
    passed: Option<u64>,
}

impl<T: Copy + Send + 'static> RevocationWatch<T> {
    /// Starts the thread, which wakes the main loop through `waker`.
    pub(crate) fn start(keys: Arc<Keys>, waker: Arc<Waker>) -> io::Result<RevocationWatch<T>> {
        let ((opened, new), (found, revoked)) = (channel(), channel());
        let thread =
            thread::Builder::new().name("tls-crls".into()).spawn(move || run(&keys, &new, &found, &waker))?;
        Ok(RevocationWatch { opened, revoked, thread })
    }

    /// Watches a connection for as long as its session lives.
    pub(crate) fn add(&self, whose: T, session: &mut Session) {
        if let Some(chain) = session.share_chain() {
            let _ = self.opened.send(Watched { whose, chain, passed: None });
        }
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
fn run<T: Copy>(keys: &Keys, new: &Receiver<Watched<T>>, found: &Sender<(T, String)>, waker: &Waker) {
    let mut all = Vec::new();
    loop {
        thread::sleep(LOOK_EVERY);
        loop {
            match new.try_recv() {
                Ok(watched) => all.push(watched),
                Err(TryRecvError::Empty) => break,
                Err(TryRecvError::Disconnected) => return,
            }
        }
        let (revocations, reloads) = keys.revocations();
        all.retain_mut(|watched| {
            let Some(chain) = watched.chain.upgrade() else { return false };
            let is_due = watched.passed.replace(reloads) != Some(reloads);
            let Some(Err(why)) = is_due.then(|| revocations.check(&chain)) else { return true };
            let _ = found.send((watched.whose, why));
            let _ = waker.wake();
            false
        });
    }
}
