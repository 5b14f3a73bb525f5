//! The files without which the database cannot be read back: the newest snapshot, and the log segments with txns after it.
//!
//! Apache ZooKeeper begins one segment for each snapshot, so many operators run a job that keeps only the newest few files of
//! each kind. Storage therefore keeps the needed segments few, and replaces files that have vanished by a new snapshot.

use super::disk::{Dir, Disk, DiskError};
use super::names::{self, SnapshotName};
use std::collections::BTreeMap;
use zkctl_proto::time::Millis;
use zkctl_proto::zxid::Zxid;

/// With this many needed segments, the newest one grows until a snapshot has made the oldest unnecessary.
const SEGMENTS_MAX: usize = 3;
/// Milliseconds between two listings of the directories.
const LISTING_EVERY_MS: u64 = 5000;
/// The least time between two snapshots that a listing causes, in milliseconds.
const SNAPSHOT_EVERY_MS: u64 = 10_000;

/// The snapshots and log segments on the disk, by the zxids in their names, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Listing {
    snapshots: Vec<Zxid>,
    segments: Vec<Zxid>,
}

impl Listing {
    pub(super) fn read(disk: &mut dyn Disk) -> Result<Listing, DiskError> {
        let snapshots = SnapshotName::all(&disk.list(Dir::Data)?).iter().map(|name| name.zxid).collect();
        Ok(Listing { snapshots, segments: names::all(&disk.list(Dir::Log)?, "log") })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Presence {
    /// The file may get its name while the directory is being listed.
    Unwritten,
    Written,
    Missing,
}

#[derive(Debug)]
pub(super) struct NeededFiles {
    snapshot: Option<(Zxid, Presence)>,
    /// By their first zxids.
    segments: BTreeMap<Zxid, Presence>,
    /// No listing has shown the older files yet, after a start or a truncation.
    is_incomplete: bool,
    next_listing: Option<Millis>,
    next_snapshot: Millis,
    stop: Stop,
}

/// A server that stops looks at its files once more, and has one more snapshot to replace them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    NotBegun,
    Begun,
    HasRequestedSnapshot,
}

impl Default for NeededFiles {
    /// The first listing is due at once.
    fn default() -> NeededFiles {
        NeededFiles {
            snapshot: None,
            segments: BTreeMap::new(),
            is_incomplete: true,
            next_listing: Some(Millis(0)),
            next_snapshot: Millis(0),
            stop: Stop::NotBegun,
        }
    }
}

impl NeededFiles {
    /// Storage itself deletes files. The next listing shows what is left.
    pub(super) fn forget(&mut self) {
        *self = NeededFiles { next_snapshot: self.next_snapshot, stop: self.stop, ..NeededFiles::default() };
    }

    pub(super) fn begin_stop(&mut self) {
        if self.stop == Stop::NotBegun {
            (self.stop, self.next_listing) = (Stop::Begun, Some(Millis(0)));
        }
    }

    pub(super) fn next_listing(&self) -> Option<Millis> {
        self.next_listing
    }

    /// `durable` is the newest segment that the log lane has written.
    pub(super) fn begin_listing(&mut self, now: Millis, durable: Option<Zxid>) {
        self.next_listing = (self.stop == Stop::NotBegun).then_some(now + LISTING_EVERY_MS);
        for (first, presence) in &mut self.segments {
            if *presence == Presence::Unwritten && Some(*first) <= durable {
                *presence = Presence::Written;
            }
        }
    }

    /// Returns the names of the needed files that have vanished since the last listing.
    pub(super) fn on_listing(&mut self, listing: &Listing) -> Vec<String> {
        if self.snapshot.is_none() {
            self.snapshot = listing.snapshots.last().map(|zxid| (*zxid, Presence::Written));
        }
        if std::mem::take(&mut self.is_incomplete) {
            self.segments.extend(listing.segments.iter().map(|first| (*first, Presence::Written)));
            self.drop_covered_segments();
        }
        let mut vanished = Vec::new();
        let mut review = |presence: &mut Presence, is_listed: bool, name: String| {
            if *presence == Presence::Written && !is_listed {
                *presence = Presence::Missing;
                vanished.push(name);
            }
        };
        if let Some((zxid, presence)) = &mut self.snapshot {
            review(presence, listing.snapshots.contains(zxid), SnapshotName::plain(*zxid).to_string());
        }
        for (first, presence) in &mut self.segments {
            review(presence, listing.segments.contains(first), names::log_name(*first));
        }
        vanished
    }

    pub(super) fn on_segment_begun(&mut self, first: Zxid) {
        self.segments.insert(first, Presence::Unwritten);
        self.drop_covered_segments();
    }

    pub(super) fn on_snapshot_written(&mut self, zxid: Zxid) {
        self.snapshot = Some((zxid, Presence::Written));
        self.drop_covered_segments();
    }

    /// The log ends with `last`, and its newest segment takes no more records. No segment is needed if the snapshot holds that txn.
    pub(super) fn on_log_closed(&mut self, last: Zxid) {
        if self.snapshot.is_some_and(|(zxid, _)| zxid >= last) {
            self.segments.clear();
        }
    }

    fn drop_covered_segments(&mut self) {
        let Some((snapshot, _)) = self.snapshot else { return };
        while self.segments.keys().nth(1).is_some_and(|second| second.0 <= snapshot.0 + 1) {
            self.segments.pop_first();
        }
    }

    pub(super) fn has_room_for_segment(&self) -> bool {
        !self.is_incomplete && self.segments.len() < SEGMENTS_MAX
    }

    /// Whether too many segments are needed, with `more` that must still begin.
    pub(super) fn has_too_many_segments(&self, more: usize) -> bool {
        self.segments.len() + more > SEGMENTS_MAX
    }

    pub(super) fn lacks_file(&self) -> bool {
        let mut all = self.snapshot.iter().map(|(_, presence)| presence).chain(self.segments.values());
        all.any(|presence| *presence == Presence::Missing)
    }

    /// Whether the rate limit allows a snapshot that replaces files. It counts that snapshot.
    pub(super) fn admit_snapshot(&mut self, now: Millis) -> bool {
        if self.stop != Stop::NotBegun {
            return self.lacks_file()
                && std::mem::replace(&mut self.stop, Stop::HasRequestedSnapshot) == Stop::Begun;
        }
        let is_allowed = now >= self.next_snapshot;
        if is_allowed {
            self.next_snapshot = now + SNAPSHOT_EVERY_MS;
        }
        is_allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listing(snapshots: &[u64], segments: &[u64]) -> Listing {
        let zxids = |numbers: &[u64]| numbers.iter().copied().map(Zxid).collect();
        Listing { snapshots: zxids(snapshots), segments: zxids(segments) }
    }

    #[test]
    fn only_needed_files_are_missed_and_each_once() {
        let mut files = NeededFiles::default();
        assert!(files.on_listing(&listing(&[0, 5], &[1, 4, 7])).is_empty());
        files.on_segment_begun(Zxid(9));
        files.begin_listing(Millis(0), Some(Zxid(7)));
        assert!(files.on_listing(&listing(&[5], &[4, 7])).is_empty(), "log.9 is still being written");
        files.begin_listing(Millis(0), Some(Zxid(9)));
        assert_eq!(files.on_listing(&listing(&[], &[7])), ["snapshot.5", "log.4", "log.9"]);
        assert!(files.on_listing(&listing(&[], &[7])).is_empty());

        files.on_segment_begun(Zxid(12));
        files.on_snapshot_written(Zxid(10));
        assert!(files.lacks_file(), "txn 11 was in log.9");
        files.on_snapshot_written(Zxid(11));
        assert!(!files.lacks_file());
    }

    #[test]
    fn snapshots_for_missing_files_are_ten_seconds_apart() {
        let mut files = NeededFiles::default();
        assert_eq!([0, 9999, 10_000].map(|now| files.admit_snapshot(Millis(now))), [true, false, true]);
    }
}
