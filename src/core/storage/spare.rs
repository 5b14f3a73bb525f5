//! Writes the next log segment in advance: the spare.
//!
//! Zeros that are written at full speed delay the log's syncs as much as a snapshot does. So while the log has room, they are written
//! only as fast as the log needs them, and otherwise in a trickle.

use super::disk::FileRef;
use super::names;
use super::operation::DiskOp;
use super::segment::Spare;
use zkctl_proto::time::Millis;

/// The most zeros of a bulk batch, so that other bulk work need not wait long.
pub(super) const ZERO_SLICE: u64 = 4 << 20;
/// The trickle: this number of zeros, and then a pause of this number of milliseconds.
const ZERO_PIECE: u64 = 512 << 10;
const TRICKLE_MS: u64 = 50;
/// The spare is complete when this part of the present segment is used.
const COMPLETE_AT_PART: u64 = 2;

/// The length of the present segment, and how many more bytes it gets. `None` if the log needs a spare now.
pub(super) type Room = Option<(u64, u64)>;

/// A spare that is being written.
#[derive(Debug)]
pub(super) struct SpareWriter {
    pub(super) spare: Spare,
    /// The bytes that are written or queued.
    pub(super) done: u64,
    /// The bytes that it will still take from the disk, beyond those of the queued operations.
    pub(super) unallocated: u64,
    /// It is further than the log needs it.
    is_paused: bool,
    pub(super) pause_end: Option<Millis>,
}

impl SpareWriter {
    /// `number` is part of its temporary name.
    pub(super) fn new(number: u64, len: u64, is_reserved: bool, unallocated: u64) -> SpareWriter {
        let spare = Spare { name: names::spare_name(number), len, is_reserved };
        SpareWriter { spare, done: 0, unallocated, is_paused: false, pause_end: None }
    }

    /// Whether zeros are on their way to the disk. Those of a short spare do not count: their time says nothing of its bandwidth.
    pub(super) fn is_zeroing(&self) -> bool {
        !self.is_paused && !self.spare.is_reserved && self.spare.len > ZERO_SLICE
    }

    /// How much must be written by now.
    fn due(&self, room: Room) -> u64 {
        match room.filter(|_| self.spare.len > ZERO_SLICE && !self.spare.is_reserved) {
            Some((len, left)) => (COMPLETE_AT_PART * self.spare.len).saturating_mul(len - left) / len.max(1),
            None => u64::MAX,
        }
    }

    /// A part is written. Decides whether the next one waits.
    pub(super) fn pauses(&mut self, room: Room) -> bool {
        self.is_paused = self.done < self.spare.len && self.done > self.due(room);
        self.is_paused
    }

    /// Decides whether a pause ends now.
    pub(super) fn resumes(&mut self, now: Millis, room: Room) -> bool {
        let resumes =
            self.is_paused && (now >= *self.pause_end.get_or_insert(now + TRICKLE_MS) || !self.pauses(room));
        if resumes {
            (self.is_paused, self.pause_end) = (false, None);
        }
        resumes
    }

    /// The operations for the next part. With `is_last`, the spare only keeps the length that it has.
    pub(super) fn next_part(&mut self, room: Room, is_last: bool) -> Vec<DiskOp> {
        let (file, offset) = (FileRef::log(&self.spare.name), self.done);
        if is_last {
            (self.spare.len, self.unallocated) = (offset, 0);
            return vec![DiskOp::Sync(file)];
        }
        let len = self.due(room).saturating_sub(offset).clamp(ZERO_PIECE, ZERO_SLICE);
        let len = len.next_multiple_of(ZERO_PIECE).min(self.spare.len - offset);
        (self.done, self.unallocated) = (offset + len, self.unallocated.saturating_sub(len));
        let mut ops = vec![match self.spare.is_reserved {
            true => DiskOp::Reserve { file: file.clone(), offset, len },
            false => DiskOp::Zero { file: file.clone(), offset, len },
        }];
        if self.done == self.spare.len {
            ops.push(DiskOp::Sync(file));
        }
        ops
    }
}
