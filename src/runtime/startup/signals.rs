//! Stops the server on a signal, in every phase, and survives the signals that must not stop it.
//!
//! The server runs in a thread of its own while the caller's thread waits for signals. The handlers exist before the first
//! file is opened, because the kernel drops every signal that PID 1 of a container does not handle.

use crate::logging;
use mio::Waker;
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use signal_hook::iterator::Signals;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::channel;
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::Duration;

/// Longest wait for an orderly stop, which a hanging disk never lets end. Every acknowledged write is durable without it.
/// Container runtimes send SIGKILL after 10 s.
const STOP_TIMEOUT: Duration = Duration::from_secs(8);
/// The stack of the thread that starts the server, in bytes: that of a main thread.
const STACK: usize = 8 << 20;

/// How the server learns that it must stop.
#[derive(Debug, Default)]
pub(crate) struct Stop {
    is_requested: Arc<AtomicBool>,
    main_loop: OnceLock<Arc<Waker>>,
}

impl Stop {
    /// Ends the start-up phase. From now on a signal sets the returned flag and wakes the main loop, which stops in order.
    pub(crate) fn in_order(&self, waker: &Arc<Waker>) -> Arc<AtomicBool> {
        self.main_loop.get_or_init(|| Arc::clone(waker));
        Arc::clone(&self.is_requested)
    }
}

/// Runs `server` until it returns. `None`: a signal came while it was starting, or it did not stop in time. Its thread
/// still runs then, and the process must exit; for the files that is like a crash, which they survive at any point.
///
/// SIGTERM, SIGINT and SIGHUP stop it. As with Apache ZooKeeper, a SIGHUP that is ignored at the start, as by `nohup`,
/// stays ignored. So does SIGINT: a shell starts background jobs like that. SIGQUIT makes Java print its threads, so it
/// does not end this server either.
pub(crate) fn supervise<T: Send + 'static>(
    server: impl FnOnce(&Stop) -> T + Send + 'static,
) -> io::Result<Option<T>> {
    let mut signals = Signals::new([SIGTERM, SIGQUIT])?;
    for signal in [SIGINT, SIGHUP].into_iter().filter(|signal| !is_ignored(*signal)) {
        signals.add_signal(signal)?;
    }
    let (stop, (send, result)) = (Arc::new(Stop::default()), channel());
    let (its_stop, handle) = (Arc::clone(&stop), signals.handle());
    thread::Builder::new().name("server".into()).stack_size(STACK).spawn(move || {
        let _ = send.send(catch_unwind(AssertUnwindSafe(|| server(&its_stop))));
        handle.close();
    })?;
    for signal in signals.forever() {
        if signal == SIGQUIT {
            tracing::info!("received SIGQUIT, which has no effect");
            continue;
        }
        let name = signal_hook::low_level::signal_name(signal).unwrap_or("a signal");
        tracing::info!("stopping: received {name}");
        stop.is_requested.store(true, Ordering::Relaxed);
        let Some(main_loop) = stop.main_loop.get() else { return Ok(None) };
        main_loop.wake()?;
        break;
    }
    match result.recv_timeout(STOP_TIMEOUT) {
        Ok(result) => Ok(Some(result.unwrap_or_else(|panic| resume_unwind(panic)))),
        Err(_) => {
            logging::warn(&format!(
                "the server has not stopped within {} s, and exits without waiting for its disk or the other servers",
                STOP_TIMEOUT.as_secs()
            ));
            Ok(None)
        }
    }
}

/// Whether this process ignores a signal, by the mask of ignored signals in `/proc/self/status`.
pub fn is_ignored(signal: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0);
    mask >> (signal - 1) & 1 == 1
}
