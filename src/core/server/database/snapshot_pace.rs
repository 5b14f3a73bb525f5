//! Leaves half of a slow disk's time to the log while a snapshot is written.
//!
//! Each sync of the log waits for the part of the snapshot that the disk is writing. Without rests, writes would be slow for as long
//! as the snapshot takes. A fast or otherwise idle disk gets no rests.

use zkctl_proto::time::Millis;

/// A bulk batch that takes fewer milliseconds has hardly delayed the log.
const SLOW_BATCH_MS: u64 = 10;
/// The longest rest, in milliseconds. A disk that has stalled does not hold up the snapshot for as long again.
const REST_MAX_MS: u64 = 1000;

#[derive(Debug, Default)]
pub(super) struct SnapshotPace {
    /// When the bulk lane began its present batch; `None` while it is idle.
    batch_began: Option<Millis>,
    /// The log has been written since then.
    has_log_competed: bool,
    rest_end: Millis,
    /// The snapshot is waiting for `rest_end`.
    is_resting: bool,
}

impl SnapshotPace {
    /// Must be called when the batches of a turn have been handed out.
    pub(super) fn on_flushed(&mut self, now: Millis, is_bulk_busy: bool, is_log_busy: bool) {
        if is_bulk_busy {
            self.batch_began.get_or_insert(now);
            self.has_log_competed |= is_log_busy;
        }
    }

    pub(super) fn on_bulk_done(&mut self, now: Millis) {
        let Some(began) = self.batch_began.take() else { return };
        let took_ms = now - began;
        if std::mem::take(&mut self.has_log_competed) && took_ms >= SLOW_BATCH_MS {
            // If this batch was queued already, it has used up the rest that the one before had earned.
            self.rest_end = (self.rest_end.max(began) + 2 * took_ms).min(now + REST_MAX_MS);
        }
    }

    /// Decides whether the snapshot rests in this turn.
    pub(super) fn rests(&mut self, now: Millis, may_rest: bool) -> bool {
        self.is_resting = now < self.rest_end && may_rest;
        self.is_resting
    }

    pub(super) fn next_deadline(&self) -> Option<Millis> {
        self.is_resting.then_some(self.rest_end)
    }
}
