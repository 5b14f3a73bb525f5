//! Limits the load that a long run puts on the servers.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};

/// Znodes per second, unless the operator names a rate.
pub const DEFAULT_RATE: u32 = 10_000;
/// This number of bytes in values counts as one more znode.
const BYTES_PER_ZNODE: usize = 4 << 10;
/// Under a limit, a batch holds the work of this time. Other clients wait behind at most one batch.
const BATCH_DURATION: Duration = Duration::from_millis(5);
/// The most znodes and the most bytes of values in a batch. One larger value goes alone.
const BATCH_MAX: (usize, usize) = (4096, 2 << 20);

/// A limit in znodes per second; 0 for none.
pub struct Pace {
    rate: u32,
    /// When the next batch may be sent.
    due: Instant,
}

impl Pace {
    pub fn new(rate: u32) -> Pace {
        Pace { rate, due: Instant::now() }
    }

    /// The most znodes in a batch.
    pub fn znodes(&self) -> usize {
        match self.rate {
            0 => BATCH_MAX.0,
            rate => ((BATCH_DURATION * rate).as_secs() as usize).clamp(1, BATCH_MAX.0),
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
