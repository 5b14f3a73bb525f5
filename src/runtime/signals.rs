//! Signals that stop the server, and those that must not.

use mio::Waker;
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use signal_hook::iterator::Signals;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Makes SIGTERM, SIGINT and SIGHUP stop the server: sets `stop` and wakes the main loop. As with Apache ZooKeeper, a SIGHUP
/// that is ignored at the start, as by `nohup`, stays ignored. So does SIGINT: a shell starts background jobs like that.
/// SIGQUIT makes Java print its threads, so it does not end this server either.
pub(super) fn stop_on_signals(stop: &Arc<AtomicBool>, waker: &Arc<Waker>) -> io::Result<()> {
    let mut signals = Signals::new([SIGTERM, SIGQUIT])?;
    for signal in [SIGINT, SIGHUP].into_iter().filter(|signal| !is_ignored(*signal)) {
        signals.add_signal(signal)?;
    }
    let (stop, waker) = (Arc::clone(stop), Arc::clone(waker));
    std::thread::Builder::new().name("signals".into()).spawn(move || {
        for signal in signals.forever() {
            if signal == SIGQUIT {
                tracing::info!("received SIGQUIT, which has no effect");
                continue;
            }
            let name = signal_hook::low_level::signal_name(signal).unwrap_or("a signal");
            tracing::info!("stopping: received {name}");
            stop.store(true, Ordering::Relaxed);
            let _ = waker.wake();
        }
    })?;
    Ok(())
}

/// Whether this process ignores a signal, by the mask of ignored signals in `/proc/self/status`.
fn is_ignored(signal: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0);
    mask >> (signal - 1) & 1 == 1
}
