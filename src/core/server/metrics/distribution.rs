//! Latencies and sizes with a histogram, from which percentiles are estimated.

use super::stats::Latencies;
use zkctl_proto::wire::measure::{SHARES, Summary};

/// The number of buckets between two powers of two.
const STEPS: u64 = 8;
/// Values above 2^40 (as a latency: twelve days) are counted in the last bucket.
const BUCKETS: usize = 40 * STEPS as usize;
/// Percentiles are those of at least this many microseconds, and of twice as many at most. In Apache ZooKeeper they are
/// those of the last ten minutes.
const WINDOW: u64 = 5 * 60 * 1_000_000;

/// Latencies in microseconds, or other numbers in thousandths. Percentiles are at most one eighth too high.
#[derive(Clone, Copy, Debug)]
pub struct Distribution {
    pub all: Latencies,
    /// Counts by bucket, since `since` and in the window before.
    buckets: [[u32; BUCKETS]; 2],
    since: u64,
}

impl Default for Distribution {
    fn default() -> Distribution {
        Distribution { all: Latencies::default(), buckets: [[0; BUCKETS]; 2], since: 0 }
    }
}

pub(super) fn bucket(value: u64) -> usize {
    if value < STEPS {
        return value as usize;
    }
    let power = u64::from(value.ilog2());
    let step = (value >> (power - 3)) - STEPS;
    (((power - 2) * STEPS + step) as usize).min(BUCKETS - 1)
}

/// The upper bound of a bucket's values, exclusive.
fn end(bucket: usize) -> u64 {
    let bucket = bucket as u64;
    if bucket < STEPS { bucket + 1 } else { (STEPS + bucket % STEPS + 1) << (bucket / STEPS - 1) }
}

impl Distribution {
    pub(super) fn record(&mut self, now: u64, value: u64) {
        self.add(now, 1, value, value, value);
    }

    /// Adds `count` values, given by their sum, minimum and maximum. They are counted in the bucket of their mean.
    pub(super) fn add(&mut self, now: u64, count: u64, sum: u64, min: u64, max: u64) {
        let age = now.saturating_sub(self.since);
        if age >= WINDOW {
            let latest = std::mem::replace(&mut self.buckets[0], [0; BUCKETS]);
            self.buckets[1] = if age < 2 * WINDOW { latest } else { [0; BUCKETS] };
            self.since = now;
        }
        self.all.add(count, sum, min, max);
        let counted = &mut self.buckets[0][bucket(sum / count)];
        *counted = counted.saturating_add(count as u32);
    }

    /// For each of `SHARES`, the value that this share of the latest values does not exceed. NaN if there are none.
    fn quantiles(&self, now: u64) -> [f64; 5] {
        let windows = match now.saturating_sub(self.since) / WINDOW {
            0 => &self.buckets[..],
            1 => &self.buckets[..1],
            _ => &[],
        };
        let count_in = |bucket: usize| windows.iter().map(|w| u64::from(w[bucket])).sum::<u64>();
        let count: u64 = (0..BUCKETS).map(count_in).sum();
        let (mut seen, mut next) = (0, 0);
        let mut quantiles = [f64::NAN; 5];
        for bucket in (0..BUCKETS).filter(|_| count > 0) {
            seen += count_in(bucket);
            while next < SHARES.len() && seen as f64 >= (count as f64 * SHARES[next]).ceil() {
                quantiles[next] = end(bucket).min(self.all.max) as f64 / 1000.0;
                next += 1;
            }
        }
        quantiles
    }

    pub(crate) fn summary(&self, now: u64, is_detailed: bool) -> Summary {
        Summary {
            count: self.all.count,
            sum: self.all.sum as f64 / 1000.0,
            avg: self.all.avg_ms(),
            min: self.all.min_ms(),
            max: self.all.max_ms(),
            quantiles: self.quantiles(now),
            is_detailed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_at_most_an_eighth_too_high() {
        let mut all = Distribution::default();
        (0..1000).for_each(|ms| all.record(0, ms * 1000));
        for (found, exact) in
            all.summary(0, true).quantiles.into_iter().zip([500.0, 900.0, 950.0, 990.0, 999.0])
        {
            assert!((exact - 1.0..=exact * 9.0 / 8.0).contains(&found), "{exact}: {found}");
        }
        for value in [0, 7, 8, 9, 15, 16, 1000, 123_456, u64::MAX] {
            let bucket = bucket(value);
            assert!(value < end(bucket) || bucket == BUCKETS - 1, "{value}");
            assert!(bucket == 0 || value >= end(bucket - 1), "{value}");
        }
    }

    #[test]
    fn percentiles_forget_what_is_long_ago() {
        let mut all = Distribution::default();
        let median = |all: &Distribution, now| all.summary(now, false).quantiles[0].floor();
        assert!(median(&all, 0).is_nan());
        (0..10).for_each(|_| all.record(0, 1000));
        all.record(WINDOW, 5000);
        assert_eq!(median(&all, WINDOW), 1.0);
        assert_eq!(median(&all, 2 * WINDOW), 5.0);
        all.record(2 * WINDOW, 5000);
        assert_eq!(median(&all, 2 * WINDOW), 5.0);
        assert!(median(&all, 4 * WINDOW).is_nan());
        assert_eq!((all.all.count, all.summary(0, false).sum), (12, 20.0));
    }
}
