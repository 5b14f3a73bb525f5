//! The wall clock.

/// Seconds since 1970.
pub fn unix_seconds() -> u64 {
    #[cfg(test)]
    if let Some(seconds) = SIMULATED.get() {
        return seconds;
    }
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    now.map_or(0, |since| since.as_secs())
}

/// The current time (RFC 3339).
pub fn utc_now() -> String {
    zkctl_proto::time::rfc3339(unix_seconds())
}

#[cfg(test)]
thread_local! {
    static SIMULATED: std::cell::Cell<Option<u64>> = const { std::cell::Cell::new(None) };
}

/// Stops this thread's clock at a time.
#[cfg(test)]
pub(crate) fn simulate(seconds: u64) {
    SIMULATED.set(Some(seconds));
}
