//! The signals that stop a long command, which then cleans up and reports.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use zkctl_ops::base::failure::exit;
use zkctl_runtime::is_ignored;

/// `timeout` sends two signals at once, which count as one.
const SAME_SIGNAL_PERIOD: Duration = Duration::from_millis(500);

/// The first SIGINT, SIGTERM or SIGHUP sets `stop`, and a later SIGINT or SIGTERM terminates the process. Under `nohup`,
/// SIGHUP stays ignored. Returns a flag that SIGHUP sets.
pub(super) fn stop_on_interrupt(stop: &Arc<AtomicBool>) -> std::io::Result<Arc<AtomicBool>> {
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    if !is_ignored(SIGHUP) {
        signals.add_signal(SIGHUP)?;
    }
    let has_hung_up = Arc::new(AtomicBool::new(false));
    let (stop, hang_up) = (Arc::clone(stop), Arc::clone(&has_hung_up));
    thread::Builder::new().name("signals".into()).spawn(move || {
        let mut first = None;
        for signal in signals.forever() {
            let is_later = first.get_or_insert_with(Instant::now).elapsed() > SAME_SIGNAL_PERIOD;
            if signal == SIGHUP {
                hang_up.store(true, Ordering::Relaxed);
            } else if is_later {
                std::process::exit(exit::INTERRUPTED.into());
            }
            stop.store(true, Ordering::Relaxed);
        }
    })?;
    Ok(has_hung_up)
}
