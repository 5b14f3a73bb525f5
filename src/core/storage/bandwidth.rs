//! Judges whether the disk has the bandwidth to write each part of the log twice: first as zeros, and then with its records.
//!
//! Zeros make small syncs faster. But on a disk that limits the bytes a second, as those of clouds do, they halve the rate of writes.

use zkctl_proto::time::Millis;

/// The log's rate is that of the last period of at least this many milliseconds.
const PERIOD_MS: u64 = 1000;
/// Bandwidth is scarce if zeros are written less than this many times as fast as the log.
const HEADROOM: u64 = 4;
/// With this many zeros, the earlier ones count only half.
const ZEROS_REMEMBERED: u64 = 64 << 20;

#[derive(Clone, Copy, Debug, Default)]
struct Throughput {
    bytes: u64,
    ms: u64,
}

#[derive(Debug, Default)]
pub(super) struct Bandwidth {
    last_turn: Millis,
    is_zeroing: bool,
    /// Its time is that in which zeros were on their way to the disk.
    zeros: Throughput,
    log: Throughput,
    /// The log in the period that has not ended yet.
    period: Throughput,
}

impl Bandwidth {
    pub(super) fn on_log_written(&mut self, bytes: u64) {
        self.period.bytes += bytes;
    }

    pub(super) fn on_zeros_begun(&mut self, bytes: u64) {
        if self.zeros.bytes >= ZEROS_REMEMBERED {
            self.zeros = Throughput { bytes: self.zeros.bytes / 2, ms: self.zeros.ms / 2 };
        }
        self.zeros.bytes += bytes;
    }

    /// A turn ends. `is_zeroing` says whether the disk has zeros to write from now on.
    pub(super) fn on_turn(&mut self, now: Millis, is_zeroing: bool) {
        let ms = now - std::mem::replace(&mut self.last_turn, now);
        if std::mem::replace(&mut self.is_zeroing, is_zeroing) {
            self.zeros.ms += ms;
        }
        self.period.ms += ms;
        if self.period.ms >= PERIOD_MS {
            self.log = std::mem::take(&mut self.period);
        }
    }

    pub(super) fn is_scarce(&self) -> bool {
        (HEADROOM * self.log.bytes).saturating_mul(self.zeros.ms)
            > self.zeros.bytes.saturating_mul(self.log.ms)
    }
}
