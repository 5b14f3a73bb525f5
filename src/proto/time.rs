//! Points in time as values. Only the runtime and the simulator read a clock.

use std::ops::{Add, Sub};

use jiff::Timestamp;

/// Monotonic time, in milliseconds since the process or the simulation began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Millis(pub u64);

impl Add<u64> for Millis {
    type Output = Millis;
    fn add(self, ms: u64) -> Millis {
        Millis(self.0.saturating_add(ms))
    }
}

impl Sub<Millis> for Millis {
    type Output = u64;
    fn sub(self, earlier: Millis) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// Wall-clock time, in milliseconds since 1970. Used for Stat, for logs, and for the age of TTL znodes. Nothing else
/// depends on it, since it may jump (ZOOKEEPER-1366).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WallMillis(pub i64);

/// The current time, which the runtime passes along with each event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Now {
    /// For all decisions.
    pub mono: Millis,
    /// The same as `mono` in microseconds, to measure latencies.
    pub micros: u64,
    pub wall: WallMillis,
}

impl Now {
    /// For clocks that count whole milliseconds only.
    pub fn at(mono: Millis, wall: WallMillis) -> Now {
        Now { mono, micros: mono.0.saturating_mul(1000), wall }
    }
}

/// Formats seconds since 1970 in UTC. Times after the year 9999 are shown as its end.
fn utc(seconds: u64, pattern: &str) -> String {
    let time = i64::try_from(seconds).ok().and_then(|seconds| Timestamp::from_second(seconds).ok());
    time.unwrap_or(Timestamp::MAX).strftime(pattern).to_string()
}

/// Formats seconds since 1970 by RFC 3339, in UTC: `2026-12-17T10:00:00Z`.
pub fn rfc3339(seconds: u64) -> String {
    utc(seconds, "%Y-%m-%dT%H:%M:%SZ")
}

/// Formats seconds since 1970 like the build date of an Apache server: `12/17/2026 10:00 UTC`.
pub fn build_date(seconds: u64) -> String {
    utc(seconds, "%m/%d/%Y %H:%M UTC")
}

/// Formats seconds since 1970 like a `Date` in Java: `Thu Dec 17 10:00:00 UTC 2026`.
pub fn java_date(seconds: u64) -> String {
    utc(seconds, "%a %b %d %H:%M:%S UTC %Y")
}

/// Like [`rfc3339`], for milliseconds since 1970.
pub fn time_text(ms: i64) -> String {
    rfc3339(u64::try_from(ms / 1000).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates() {
        assert_eq!(rfc3339(0), "1970-01-01T00:00:00Z");
        assert_eq!(rfc3339(951_782_400), "2000-02-29T00:00:00Z");
        assert_eq!(rfc3339(1_795_366_861), "2026-11-22T17:01:01Z");
        assert_eq!(build_date(1_795_366_861), "11/22/2026 17:01 UTC");
        assert_eq!(java_date(1_795_366_861), "Sun Nov 22 17:01:01 UTC 2026");
        assert!(rfc3339(u64::MAX).starts_with("9999-12-"));
        assert_eq!(java_date(0), "Thu Jan 01 00:00:00 UTC 1970");
    }
}
