//! Free disk space: when to measure it, and how to judge what was measured.
//!
//! Each file system has two thresholds. Below the *soft* one log segments are preallocated in small parts, and another
//! server should lead. Below the *hard* one nothing is preallocated and no snapshot is written; the rest is the reserve
//! for writes that have begun. Deliberately absent: the ensemble's reaction (`zab`), and the measuring (`Disk::spaces`).

use crate::zab::DiskSpace;
use zkctl_proto::limits;
use zkctl_proto::time::Millis;

/// Size of a file system and its free space, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    pub total: u64,
    /// Free bytes that are available to a user without privileges.
    pub free: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spaces {
    /// File system of the data directory: snapshots and epochs.
    pub data: Space,
    pub log: Space,
    pub shared: bool,
}

/// The configured thresholds in bytes; 0 turns one off. `None`: computed from the sizes of file system and files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskSpaceThresholds {
    pub soft: Option<u64>,
    pub hard: Option<u64>,
}

/// Sizes of the server's large files, in bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct FileSizes {
    /// A preallocated log segment.
    pub(super) segment: u64,
    /// The next snapshot (an estimate).
    pub(super) snapshot: u64,
}

/// The last measurement, and what was written to the log since.
#[derive(Debug, Default)]
pub(crate) struct DiskSpaceGauge {
    thresholds: DiskSpaceThresholds,
    measuring: bool,
    next_measurement: Millis,
    /// After this many more log bytes, space is measured without waiting for `next_measurement`.
    bytes_until_due: u64,
    data: DiskSpace,
    log: DiskSpace,
    /// Free bytes for the log above its reserve; `None` before the first measurement and after a failed one.
    above_reserve: Option<u64>,
    /// The log's hard threshold at the last measurement.
    reserve: u64,
    fits_snapshot: bool,
    /// The free space for snapshots was below its hard threshold at the last measurement.
    is_data_below_reserve: bool,
    has_failed: bool,
    /// Log bytes that the last measurement does not include, and those that the one in progress will not include.
    unmeasured: (u64, u64),
    /// Preallocated bytes that the log had not used yet: at the last measurement, and when the one in progress began.
    preallocated: (u64, u64),
}

impl DiskSpaceGauge {
    pub(super) fn new(thresholds: DiskSpaceThresholds) -> DiskSpaceGauge {
        DiskSpaceGauge { thresholds, fits_snapshot: true, ..DiskSpaceGauge::default() }
    }

    /// The worse of the two directories at the last measurement.
    pub(super) fn level(&self) -> DiskSpace {
        self.data.min(self.log)
    }

    pub(super) fn count_log_bytes(&mut self, bytes: u64) {
        self.bytes_until_due = self.bytes_until_due.saturating_sub(bytes);
        self.count_unusable(bytes);
    }

    /// Counts bytes that records cannot use: a spare that is not ready, or the rest of a segment that was left.
    pub(super) fn count_unusable(&mut self, bytes: u64) {
        self.unmeasured = (self.unmeasured.0 + bytes, self.unmeasured.1 + bytes);
    }

    pub(super) fn count_ready_spare(&mut self, bytes: u64) {
        self.preallocated = (self.preallocated.0 + bytes, self.preallocated.1 + bytes);
    }

    /// Whether the records that were accepted still fit above the reserve if `bytes` become unusable.
    pub(super) fn can_do_without(&self, bytes: u64) -> bool {
        self.above_reserve.is_none_or(|above| self.unmeasured.0 + bytes <= above + self.preallocated.0)
    }

    /// Whether the log may have reached the reserve since the last measurement, which a burst of writes can outrun.
    pub(crate) fn may_have_reached_reserve(&self) -> bool {
        self.thresholds.hard != Some(0) && self.has_outgrown(0)
    }

    /// Whether the log may have used up half of the reserve since the last measurement.
    pub(crate) fn may_have_used_half_of_reserve(&self) -> bool {
        self.may_have_reached_reserve() && self.has_outgrown(self.reserve / 2)
    }

    /// Whether more was written since the last measurement than was free above the reserve, plus `reserved` bytes.
    fn has_outgrown(&self, reserved: u64) -> bool {
        self.above_reserve.is_some_and(|above| self.unmeasured.0 > above + self.preallocated.0 + reserved)
    }

    /// Whether a snapshot fits above the reserve. The soft threshold does not count: a new snapshot lets a purge free space.
    pub(super) fn fits_snapshot(&self) -> bool {
        self.fits_snapshot
    }

    /// Whether a snapshot that is being written must be given up. It may go on while only the log has no space.
    pub(super) fn is_data_below_reserve(&self) -> bool {
        self.is_data_below_reserve
    }

    /// The measurement failed. Until one succeeds, space counts as ample.
    pub(super) fn on_failed(&mut self) {
        self.measuring = false;
        self.above_reserve = None;
        self.has_failed = true;
        (self.unmeasured, self.bytes_until_due, self.fits_snapshot) = ((0, 0), u64::MAX, true);
        self.is_data_below_reserve = false;
        (self.data, self.log) = (DiskSpace::Ample, DiskSpace::Ample);
    }

    /// Makes the next measurement due at once, because another segment is about to be preallocated.
    pub(super) fn measure_soon(&mut self) {
        self.bytes_until_due = 0;
    }

    pub(super) fn is_due(&self, now: Millis) -> bool {
        !self.measuring && (now >= self.next_measurement || self.bytes_until_due == 0)
    }

    /// A measurement begins; `on_measured` or `on_failed` ends it. `unwritten` is the number of log bytes that are not
    /// on disk yet, `preallocated` the number of bytes that are taken on disk but not yet used by the log.
    pub(super) fn begin_measuring(&mut self, now: Millis, unwritten: u64, preallocated: u64) {
        self.unmeasured.1 = unwritten;
        self.preallocated.1 = preallocated;
        self.measuring = true;
        self.next_measurement = now + limits::DISK_SPACE_EVERY_MS;
        self.bytes_until_due = u64::MAX;
    }

    pub(super) fn next_deadline(&self) -> Option<Millis> {
        (!self.measuring).then_some(self.next_measurement)
    }

    /// How many bytes of a segment of `len` bytes to preallocate: less than `len` when space is low, `None` when there
    /// is no space or before the first measurement. A reduced length is in whole blocks, which the runtime can write
    /// without the page cache.
    pub(super) fn preallocation(&self, len: u64) -> Option<u64> {
        let wanted = match self.level() {
            DiskSpace::Ample => len,
            DiskSpace::Low => len / limits::DISK_SPACE_SEGMENT_PART,
            DiskSpace::Full => 0,
        };
        if self.has_failed {
            return Some(len);
        }
        // Any record since the measurement may have gone into a growing file.
        let max = self.above_reserve?.saturating_sub(self.unmeasured.0) / 2;
        let block = limits::DISK_SPACE_SEGMENT_BLOCK;
        let len = if wanted <= max { wanted } else { max / block * block };
        (len > 0).then_some(len)
    }

    /// The bytes that a segment can take without bringing the disk near a threshold; `None` if that is unknown.
    pub(super) fn plenty(&self) -> Option<u64> {
        self.above_reserve.map(|free| free / 16)
    }

    pub(super) fn on_measured(&mut self, spaces: &Spaces, sizes: FileSizes) {
        self.measuring = false;
        self.has_failed = false;
        (self.unmeasured.0, self.preallocated.0) = (self.unmeasured.1, self.preallocated.1);
        let segments = 2 * sizes.segment;
        let (for_data, for_log) = match spaces.shared {
            true => (segments + sizes.snapshot, segments + sizes.snapshot),
            false => (sizes.snapshot, segments),
        };
        let data = self.thresholds_for(spaces.data, for_data);
        let log = self.thresholds_for(spaces.log, for_log);
        self.data = judge(spaces.data.free, data, self.data);
        self.log = judge(spaces.log.free, log, self.log);
        let above_reserve = spaces.log.free.saturating_sub(log.hard);
        let for_next_segment = if spaces.shared { sizes.segment } else { 0 };
        self.fits_snapshot = spaces.data.free.saturating_sub(data.hard) >= sizes.snapshot + for_next_segment;
        self.is_data_below_reserve = spaces.data.free < data.hard;
        self.reserve = log.hard;
        self.above_reserve = Some(above_reserve);
        self.bytes_until_due = (above_reserve / 2).max(limits::DISK_SPACE_BYTES_MIN);
    }

    /// The thresholds of a file system that must hold `large_files` more bytes. Configured ones take precedence.
    fn thresholds_for(&self, space: Space, large_files: u64) -> Thresholds {
        let hard = limits::DISK_SPACE_HARD_BYTES.min(space.total / limits::DISK_SPACE_HARD_SHARE);
        let hard = self.thresholds.hard.unwrap_or(hard);
        let soft = (large_files + hard).min(space.total / limits::DISK_SPACE_SOFT_SHARE);
        Thresholds { soft: self.thresholds.soft.unwrap_or(soft).max(hard), hard }
    }
}

/// The thresholds of a file system, in bytes.
#[derive(Clone, Copy, Debug)]
struct Thresholds {
    soft: u64,
    hard: u64,
}

/// Judges `free` bytes; `before` is the result of the last measurement. `Low` ends at 1.25 times the soft threshold and
/// `Full` at twice the hard threshold, so that a single file does not change the state back and forth.
fn judge(free: u64, thresholds: Thresholds, before: DiskSpace) -> DiskSpace {
    let soft =
        if before < DiskSpace::Ample { thresholds.soft + thresholds.soft / 4 } else { thresholds.soft };
    let hard = if before == DiskSpace::Full { 2 * thresholds.hard } else { thresholds.hard };
    if free < hard {
        DiskSpace::Full
    } else if free < soft {
        DiskSpace::Low
    } else {
        DiskSpace::Ample
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1 << 20;
    const SIZES: FileSizes = FileSizes { segment: 64 * MB, snapshot: 100 * MB };

    fn one_disk(total: u64, free: u64) -> Spaces {
        let space = Space { total, free };
        Spaces { data: space, log: space, shared: true }
    }

    /// Measures a disk of `total` MB once for each value in `free` (MB); returns the resulting states.
    fn levels(thresholds: DiskSpaceThresholds, total: u64, free: &[u64]) -> Vec<DiskSpace> {
        let mut gauge = DiskSpaceGauge::new(thresholds);
        let mut measured = |free: &u64| {
            gauge.on_measured(&one_disk(total * MB, free * MB), SIZES);
            gauge.level()
        };
        free.iter().map(&mut measured).collect()
    }

    #[test]
    fn free_space_is_judged_by_both_marks() {
        use DiskSpace::{Ample, Full, Low};
        let own = DiskSpaceThresholds::default();
        let set = |soft, hard| DiskSpaceThresholds { soft: Some(soft * MB), hard: Some(hard * MB) };
        let table: &[(DiskSpaceThresholds, u64, &[u64], &[DiskSpace])] = &[
            // A large disk. The soft threshold is two segments, a snapshot and the reserve: 244 MB. The hard threshold
            // is 16 MB.
            (own, 100_000, &[244, 243, 300, 305], &[Ample, Low, Low, Ample]),
            (own, 100_000, &[16, 15, 31, 32, 15, 400], &[Low, Full, Full, Low, Full, Ample]),
            // A small disk: the thresholds are a part of its size.
            (own, 40, &[4, 3, 1, 0, 1, 2, 5], &[Ample, Low, Low, Full, Full, Low, Ample]),
            (set(20, 10), 40, &[20, 19, 9, 19, 20, 25], &[Ample, Low, Full, Full, Low, Ample]),
            (set(0, 10), 40, &[10, 9, 20], &[Ample, Full, Ample]),
            (set(20, 0), 40, &[20, 0, 25], &[Ample, Low, Ample]),
            (set(0, 0), 40, &[0], &[Ample]),
        ];
        for (thresholds, total, free, expected) in table {
            assert_eq!(
                levels(*thresholds, *total, free),
                *expected,
                "{thresholds:?} on {total} MB: {free:?}"
            );
        }
    }

    #[test]
    fn the_worse_of_two_disks_counts() {
        let mut gauge = DiskSpaceGauge::new(DiskSpaceThresholds::default());
        let big = |free| Space { total: 100_000 * MB, free: free * MB };
        let mut measured = |data, log| {
            gauge.on_measured(&Spaces { data: big(data), log: big(log), shared: false }, SIZES);
            gauge.level()
        };
        assert_eq!(measured(116, 144), DiskSpace::Ample);
        assert_eq!(measured(115, 144), DiskSpace::Low);
        assert_eq!(measured(1000, 143), DiskSpace::Low);
        assert_eq!(measured(15, 1000), DiskSpace::Full);
        assert_eq!(measured(1000, 1000), DiskSpace::Ample);
    }

    #[test]
    fn preallocation_leaves_the_reserve() {
        let mut gauge = DiskSpaceGauge::new(DiskSpaceThresholds::default());
        assert_eq!(gauge.preallocation(64 * MB), None, "not measured yet");
        let mut segment = |total, free| {
            gauge.on_measured(&one_disk(total * MB, free * MB), SIZES);
            gauge.preallocation(64 * MB)
        };
        assert_eq!(segment(100_000, 300), Some(64 * MB));
        assert_eq!(segment(100_000, 243), Some(8 * MB), "low");
        assert_eq!(segment(100_000, 24), Some(4 * MB), "low, and next to the reserve");
        assert_eq!(segment(100_000, 15), None);
        assert_eq!(segment(40, 21), Some(10 * MB), "a small disk");
    }

    #[test]
    fn space_is_measured_each_second_and_after_many_writes() {
        let mut gauge = DiskSpaceGauge::new(DiskSpaceThresholds::default());
        let measure = |gauge: &mut DiskSpaceGauge, at: u64| {
            gauge.begin_measuring(Millis(at), 0, 0);
            assert!(!gauge.is_due(Millis(at + 5000)), "one at a time");
            gauge.on_measured(&one_disk(100_000 * MB, 36 * MB), SIZES);
        };
        assert!(gauge.is_due(Millis(0)), "at the start");
        measure(&mut gauge, 0);
        assert!(!gauge.is_due(Millis(999)));
        assert_eq!(gauge.next_deadline(), Some(Millis(1000)));
        gauge.count_log_bytes(9 * MB);
        assert!(!gauge.is_due(Millis(999)));
        gauge.count_log_bytes(MB);
        assert!(gauge.is_due(Millis(999)), "half of what was left above the reserve");
        measure(&mut gauge, 999);
        assert!(gauge.is_due(Millis(1999)));
        measure(&mut gauge, 1999);
        gauge.measure_soon();
        assert!(gauge.is_due(Millis(2000)), "a segment was begun");
    }

    #[test]
    fn a_disk_that_cannot_be_measured_counts_as_ample() {
        let mut gauge = DiskSpaceGauge::new(DiskSpaceThresholds::default());
        gauge.begin_measuring(Millis(0), 0, 0);
        gauge.on_measured(&one_disk(100_000 * MB, 10 * MB), SIZES);
        assert_eq!(gauge.level(), DiskSpace::Full);
        gauge.count_log_bytes(1);
        assert!(gauge.may_have_reached_reserve() && !gauge.fits_snapshot());
        gauge.begin_measuring(Millis(1000), 0, 0);
        gauge.on_failed();
        gauge.count_log_bytes(1000 * MB);
        assert!(
            gauge.level() == DiskSpace::Ample && !gauge.may_have_reached_reserve() && gauge.fits_snapshot()
        );
        assert_eq!(gauge.preallocation(64 * MB), Some(64 * MB));
        assert!(gauge.is_due(Millis(2000)), "it is asked again");
    }

    #[test]
    fn a_snapshot_may_go_below_the_soft_mark_but_not_into_the_reserve() {
        let mut gauge = DiskSpaceGauge::new(DiskSpaceThresholds::default());
        for (total, free, fits) in
            [(100_000, 180, true), (100_000, 179, false), (1000, 200, true), (1000, 150, false)]
        {
            gauge.on_measured(&one_disk(total * MB, free * MB), SIZES);
            assert_eq!(gauge.fits_snapshot(), fits, "{free} of {total}");
        }
    }

    #[test]
    fn a_burst_that_uses_half_of_the_reserve_is_noticed() {
        let mut gauge = DiskSpaceGauge::new(DiskSpaceThresholds::default());
        gauge.on_measured(&one_disk(100_000 * MB, 36 * MB), SIZES);
        gauge.count_log_bytes(28 * MB);
        assert!(gauge.may_have_reached_reserve() && !gauge.may_have_used_half_of_reserve());
        gauge.count_log_bytes(1);
        assert!(gauge.may_have_used_half_of_reserve());
    }

    #[test]
    fn a_burst_that_reaches_the_reserve_is_noticed_before_the_next_measurement() {
        let mut gauge = DiskSpaceGauge::new(DiskSpaceThresholds::default());
        gauge.count_log_bytes(1000 * MB);
        assert!(!gauge.may_have_reached_reserve(), "nothing is known yet");
        // The log may use 20 MB above the reserve and 5 MB that are preallocated; 3 MB are not written yet.
        gauge.begin_measuring(Millis(0), 3 * MB, 5 * MB);
        gauge.count_log_bytes(2 * MB);
        gauge.on_measured(&one_disk(100_000 * MB, 36 * MB), SIZES);
        gauge.count_log_bytes(20 * MB);
        assert!(!gauge.may_have_reached_reserve());
        gauge.count_log_bytes(1);
        assert!(gauge.may_have_reached_reserve());
        gauge.begin_measuring(Millis(0), 0, 0);
        assert!(gauge.may_have_reached_reserve(), "until it is measured");
        gauge.on_measured(&one_disk(100_000 * MB, 36 * MB), SIZES);
        assert!(!gauge.may_have_reached_reserve());
    }
}
