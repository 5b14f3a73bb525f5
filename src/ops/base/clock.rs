//! The wall clock.

/// Seconds since 1970.
pub(crate) fn unix_seconds() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    now.map_or(0, |since| since.as_secs())
}

/// The current time (RFC 3339).
pub(crate) fn utc_now() -> String {
    zkctl_proto::time::rfc3339(unix_seconds())
}
