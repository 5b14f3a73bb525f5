//! Leaves most of the disk's time to the log while a snapshot is written.
//!
//! Each sync of the log waits for the part of the snapshot that the disk is writing. So while the log is in use, the snapshot is
//! synced in small pieces, and rests after each for three times as long as the disk took. A fast or otherwise idle disk gets no rests.

use zkctl_proto::time::Millis;

/// The log counts as in use for this number of milliseconds after a write.
const LOG_USE_MS: u64 = 100;
/// The most slices of a piece.
const PIECE_SLICES_MAX: u64 = 8;
/// After this number of pieces, it is known how long a sync takes at least. If that is long, small pieces would only make the snapshot
/// slow: a piece then has a slice for each of these milliseconds.
const PROBES: u64 = 16;
const SYNC_MS_PER_SLICE: u64 = 2;
/// A rest takes this multiple of a piece's time, without a millisecond for each slice.
const REST_FACTOR: u64 = 3;
/// The longest rest, in milliseconds. A disk that has stalled does not hold up the snapshot for as long again.
const REST_MAX_MS: u64 = 1000;

/// The pace of one snapshot.
#[derive(Debug, Default)]
pub(super) struct SnapshotPace {
    log_used_until: Millis,
    written: u64,
    /// The slices of the present piece so far, and how many it may have. A piece has at least one.
    slices: u64,
    slices_max: u64,
    /// When the piece that the disk is syncing was handed over.
    piece_began: Option<Millis>,
    pieces: u64,
    quickest_piece_ms: u64,
    rest_end: Millis,
    /// The snapshot is waiting for `rest_end`.
    is_resting: bool,
}

impl SnapshotPace {
    pub(super) fn on_log_busy(&mut self, now: Millis) {
        self.log_used_until = now + LOG_USE_MS;
    }

    pub(super) fn is_log_in_use(&self, now: Millis) -> bool {
        now < self.log_used_until
    }

    /// The bytes of the snapshot so far.
    pub(super) fn written(&self) -> u64 {
        self.written
    }

    /// Counts a slice. Returns true if it completes a piece, which the caller must then have synced.
    pub(super) fn on_slice(&mut self, now: Millis, bytes: u64, is_paced: bool) -> bool {
        self.written += bytes;
        self.slices = if is_paced { self.slices + 1 } else { 0 };
        self.piece_began = (self.slices >= self.slices_max.max(1)).then_some(now);
        self.piece_began.is_some()
    }

    /// Decides whether the snapshot waits in this turn: for the disk to finish a piece, or for the end of a rest.
    pub(super) fn waits(&mut self, now: Millis, is_paced: bool, has_unwritten: bool) -> bool {
        if let Some(began) = self.piece_began.take_if(|_| !has_unwritten) {
            self.on_piece_done(now, now - began);
        }
        self.is_resting = is_paced && now < self.rest_end;
        self.is_resting || is_paced && self.piece_began.is_some()
    }

    fn on_piece_done(&mut self, now: Millis, took_ms: u64) {
        let slices = std::mem::take(&mut self.slices);
        self.rest_end = now + (REST_FACTOR * took_ms.saturating_sub(slices)).min(REST_MAX_MS);
        self.quickest_piece_ms = if self.pieces == 0 { took_ms } else { self.quickest_piece_ms.min(took_ms) };
        self.pieces += 1;
        let least = if self.pieces < PROBES { 0 } else { self.quickest_piece_ms / SYNC_MS_PER_SLICE };
        let by_speed = if took_ms <= slices + 1 { slices + 1 } else { slices / 2 };
        self.slices_max = by_speed.max(least).min(PIECE_SLICES_MAX);
    }

    pub(super) fn next_deadline(&self) -> Option<Millis> {
        self.is_resting.then_some(self.rest_end)
    }
}
