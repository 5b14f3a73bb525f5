//! Points in time as values. Only the runtime and the simulator read a clock.

use std::ops::{Add, Sub};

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
    /// For Stat, for logs, and for the age of TTL znodes.
    pub wall: WallMillis,
}

impl Now {
    /// For clocks that count whole milliseconds only.
    pub fn at(mono: Millis, wall: WallMillis) -> Now {
        Now { mono, micros: mono.0.saturating_mul(1000), wall }
    }
}

/// Year, month and day, from the number of days since 1970.
fn date(days: u64) -> (u64, u64, u64) {
    let z = days + 719_468;
    let era = z / 146_097;
    let doe = z % 146_097;
    let yoe = (doe - doe / 1460 + doe / 36_524 - doe / 146_096) / 365;
    let doy = doe - (365 * yoe + yoe / 4 - yoe / 100);
    let mp = (5 * doy + 2) / 153;
    let day = doy - (153 * mp + 2) / 5 + 1;
    let month = if mp < 10 { mp + 3 } else { mp - 9 };
    (yoe + era * 400 + u64::from(month <= 2), month, day)
}

/// Hours, minutes and seconds of the day in UTC, from the seconds since 1970.
fn clock(seconds: u64) -> (u64, u64, u64) {
    let rest = seconds % 86_400;
    (rest / 3600, rest % 3600 / 60, rest % 60)
}

/// Formats seconds since 1970 by RFC 3339, in UTC: `2026-12-17T10:00:00Z`.
pub fn rfc3339(seconds: u64) -> String {
    let ((year, month, day), (h, m, s)) = (date(seconds / 86_400), clock(seconds));
    format!("{year:04}-{month:02}-{day:02}T{h:02}:{m:02}:{s:02}Z")
}

/// Formats seconds since 1970 like the build date of an Apache server: `12/17/2026 10:00 UTC`.
pub fn build_date(seconds: u64) -> String {
    let ((year, month, day), (h, m, _)) = (date(seconds / 86_400), clock(seconds));
    format!("{month:02}/{day:02}/{year:04} {h:02}:{m:02} UTC")
}

/// Formats seconds since 1970 like a `Date` in Java: `Thu Dec 17 10:00:00 UTC 2026`.
pub fn java_date(seconds: u64) -> String {
    const DAYS: [&str; 7] = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"];
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let ((year, month, day), (h, m, s)) = (date(seconds / 86_400), clock(seconds));
    let (weekday, month) = (DAYS[(seconds / 86_400 % 7) as usize], MONTHS[(month - 1) as usize]);
    format!("{weekday} {month} {day:02} {h:02}:{m:02}:{s:02} UTC {year}")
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
        assert_eq!(java_date(0), "Thu Jan 01 00:00:00 UTC 1970");
    }
}
