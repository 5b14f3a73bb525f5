//! Lets other threads look at the server, which the hot loop owns.
//!
//! A look is a function that the hot loop calls between two events. It must take less than a millisecond. All looks together
//! get at most a tenth of the hot loop's time.

use crate::threading::lock;
use mio::Waker;
use std::io;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};
use zkctl_core::server::{Listing, Server};
use zkctl_proto::time::Now;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// How long no other look is taken, as a multiple of the time that the last one took.
const REST: u32 = 9;

/// A function that looks at the server, and keeps what it has seen.
pub(crate) type Inspection = Box<dyn FnOnce(&mut Server, Now) + Send>;

/// The other threads' end.
#[derive(Clone, Debug)]
pub(crate) struct Inspector {
    looks: Arc<Mutex<SyncSender<Inspection>>>,
    waker: Arc<Waker>,
}

impl Inspector {
    /// Also returns the hot loop's end. `waker` is called for each look.
    pub(crate) fn new(waker: &Arc<Waker>) -> (Inspector, Receiver<Inspection>) {
        let (send, looks) = sync_channel(1);
        (Inspector { looks: Arc::new(Mutex::new(send)), waker: Arc::clone(waker) }, looks)
    }

    /// Lets the hot loop call `look`, and returns the result. Fails if the hot loop does not get to it in time.
    pub(crate) fn look<T: Send + 'static>(
        &self,
        look: impl FnOnce(&Server, Now) -> T + Send + 'static,
    ) -> io::Result<T> {
        self.look_mut(move |server, now| look(server, now))
    }

    /// Like `look`, for what changes how the server measures itself.
    pub(crate) fn look_mut<T: Send + 'static>(
        &self,
        look: impl FnOnce(&mut Server, Now) -> T + Send + 'static,
    ) -> io::Result<T> {
        let looks = lock(&self.looks);
        let (send, seen) = sync_channel(1);
        let is_busy = |_| io::Error::from(io::ErrorKind::TimedOut);
        let timed = move |server: &mut Server, now| {
            let from = Instant::now();
            let result = look(server, now);
            // Fails if the asking thread no longer waits.
            let _ = send.send((result, from.elapsed()));
        };
        // The previous look may still be queued, if its caller timed out.
        looks.try_send(Box::new(timed)).map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?;
        self.waker.wake()?;
        let (result, took) = seen.recv_timeout(ANSWER_TIMEOUT).map_err(is_busy)?;
        thread::sleep(took * REST);
        Ok(result)
    }

    /// The whole of a list, slice by slice.
    pub(crate) fn list(&self, first: Listing) -> io::Result<String> {
        let (mut next, mut all) = (Some(first), String::new());
        while let Some(listing) = next.take() {
            let text;
            (text, next) = self.look(move |server, now| server.list(now, listing))?;
            all += &text;
        }
        Ok(all)
    }
}
