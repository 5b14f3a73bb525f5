//! Limits the load that a long run puts on the servers.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use crate::session::Client;

/// Znodes per second, unless the operator names a rate.
pub const DEFAULT_RATE: u32 = 10_000;
/// This number of bytes in values counts as one more znode.
const BYTES_PER_ZNODE: usize = 4 << 10;
/// Under a limit, a batch holds the work of at least the first time, and of at most the second. Other clients wait behind at most one
/// batch.
const BATCH_DURATION: (Duration, Duration) = (Duration::from_millis(5), Duration::from_millis(100));
/// Only one batch is in flight, and it takes up to this many round trips. A batch with less work would not reach the rate.
const ROUND_TRIPS_PER_BATCH: u32 = 3;
/// The most znodes and the most bytes of values in a batch. One larger value goes alone.
const BATCH_MAX: (usize, usize) = (4096, 2 << 20);

/// A limit in znodes per second; 0 for none.
pub struct Pace {
    client: Client,
    rate: u32,
    /// When the next batch may be sent.
    due: Instant,
}

impl Pace {
    pub fn new(client: &Client, rate: u32) -> Pace {
        Pace { client: client.clone(), rate, due: Instant::now() }
    }

    /// The most znodes in a batch.
    pub fn znodes(&self) -> usize {
        let needed = self.client.round_trip().unwrap_or_default() * ROUND_TRIPS_PER_BATCH;
        let duration = needed.clamp(BATCH_DURATION.0, BATCH_DURATION.1);
        match self.rate {
            0 => BATCH_MAX.0,
            rate => ((duration * rate).as_secs() as usize).clamp(1, BATCH_MAX.0),
        }
    }

    /// The bytes of values with which a batch is full.
    pub fn bytes(&self) -> usize {
        (self.znodes() * BYTES_PER_ZNODE).min(BATCH_MAX.1)
    }

    /// Waits until a batch of this size may be sent. Time in which nothing was sent is not made up for.
    pub async fn admit(&mut self, znodes: usize, bytes: usize) {
        if self.rate == 0 {
            return;
        }
        let now = Instant::now();
        if self.due > now {
            sleep_until(self.due).await;
        }
        let cost = (znodes + bytes / BYTES_PER_ZNODE) as f64 / f64::from(self.rate);
        self.due = self.due.max(now) + Duration::from_secs_f64(cost);
    }
}
