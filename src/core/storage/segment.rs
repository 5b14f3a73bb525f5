//! The end of the txn log: turns records into disk operations, and begins new segments.
//!
//! A new segment is first written under a temporary name: header and first record go into a preallocated file (the
//! spare), or into a new one if none is ready. The file is synced and only then renamed to `log.<hex>`. So no file with
//! that name is ever empty or lacks a part of its header (ZOOKEEPER-2332, -1621).

use super::disk::{Dir, FileRef};
use super::durable_mark::DurableMark;
use super::names;
use super::needed_files::NeededFiles;
use super::operation::DiskOp;
use crate::zab::{Inserts, Proposal, TurnCapacity};
use zkctl_proto::format::txn_log;
use zkctl_proto::limits;
use zkctl_proto::mutant;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::zxid::Zxid;

/// The most bytes by which a full segment is lengthened at once. A file system that cannot reserve blocks writes as many zeros.
pub(super) const EXTENSION_MAX: u64 = 4 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    /// Zxid of the first record, which is also in the file name.
    pub first: Zxid,
    /// Offset after the last record.
    pub offset: u64,
    /// Length of the preallocated file; `None` for a file that grows with each record.
    pub zeroed: Option<u64>,
    /// Checksum of the last record; 0 if there is none.
    pub checksum: u64,
}

impl Segment {
    fn fits(&self, bytes: u64) -> bool {
        self.zeroed.is_none_or(|len| self.offset + bytes <= len)
    }

    /// The preallocated bytes after the last record.
    pub(super) fn rest(&self) -> u64 {
        self.zeroed.map_or(0, |len| len.saturating_sub(self.offset))
    }

    pub(super) fn mark(&self) -> DurableMark {
        DurableMark { segment: self.first, offset: self.offset, checksum: self.checksum }
    }
}

/// Consecutive records that will be written with one operation.
#[derive(Debug, Default)]
pub(super) struct PendingWrite {
    bytes: Vec<u8>,
    inserts: Inserts,
    from: u64,
    is_new: bool,
}

impl PendingWrite {
    /// `execute` writes consecutive appends to a file together.
    fn push_appends(mut self, file: &FileRef, ops: &mut Vec<DiskOp>) {
        let mut offset = self.from;
        for bytes in self.inserts.take_parts(self.bytes) {
            let len = bytes.len() as u64;
            ops.push(DiskOp::Append { file: file.clone(), offset, bytes });
            offset += len;
        }
    }
}

/// A preallocated file that becomes the next segment.
#[derive(Clone, Debug)]
pub(super) struct Spare {
    /// Unique, because the bulk lane may prepare the next spare while the log lane renames this one.
    pub(super) name: String,
    pub(super) len: u64,
    pub(super) is_reserved: bool,
}

/// The end of the log, including records whose disk operations are not made yet.
#[derive(Debug, Default)]
pub(super) struct LogEnd {
    /// The segment that gets the next record; `None` if that record must begin a new one.
    pub(super) segment: Option<Segment>,
    pub(super) spare: Option<Spare>,
    /// The spare that becomes the new segment in `pending`.
    spare_in_use: Option<Spare>,
    segment_is_reserved: bool,
    /// The next record begins a new segment, once `needed` has room for one.
    pub(super) roll: bool,
    pub(super) needed: NeededFiles,
    /// The disk has little space, so a full segment gives way to a spare, or else grows only by its records.
    pub(super) is_space_low: bool,
    /// Accepted records need the rest of the segment, so it is not left before it is full.
    pub(super) needs_rest: bool,
    /// The preallocated bytes of segments that were left, until storage has counted them.
    pub(super) abandoned: u64,
    pub(super) force_sync: bool,
    /// A segment that has reached this offset gets no more records.
    bytes_max: Option<u64>,
    /// The last txn of the history.
    pub(super) last: Zxid,
    pending: PendingWrite,
    capacity: TurnCapacity,
    /// Moving average of the size of writes, in bytes.
    write_size: u64,
}

impl LogEnd {
    pub(super) fn new(
        last: Zxid,
        segment: Option<Segment>,
        force_sync: bool,
        bytes_max: Option<u64>,
    ) -> LogEnd {
        LogEnd {
            segment,
            force_sync: mutant!(force_sync, LogNotSynced => false),
            bytes_max,
            last,
            ..LogEnd::default()
        }
    }

    /// Whether the next segment's blocks should be reserved instead of filled with zeros. Syncing a small write is a
    /// quarter slower in a reserved block, because the file system has to record that the block is in use. While writes
    /// are large this costs little, and the zeros would take half of the disk's bandwidth.
    pub(super) fn has_large_writes(&self) -> bool {
        self.write_size >= limits::LOG_WRITE_LARGE
    }

    /// Appends a record. Its bytes stay in memory until `write_pending`, which is called here when a segment ends.
    pub(super) fn append(&mut self, proposal: &Proposal, ops: &mut Vec<DiskOp>) {
        let size = (proposal.bytes.len() + txn_log::RECORD_OVERHEAD) as u64;
        // Syncing is slower in a growing file and in reserved blocks, so such a file is left once a better one is ready.
        let grows = self.segment.is_some_and(|s| s.zeroed.is_none());
        let is_slow =
            self.spare.as_ref().is_some_and(|s| grows || self.segment_is_reserved && !s.is_reserved);
        let is_long = self.segment.is_some_and(|s| self.bytes_max.is_some_and(|max| s.offset >= max));
        let is_full = self.segment.is_some_and(|s| !s.fits(size));
        let leaves_early = (self.roll || is_slow) && !self.needs_rest;
        let should_roll = (leaves_early || is_full) && self.needed.has_room_for_segment();
        let needs_spare = self.is_space_low && self.spare.is_some() && (is_full || grows);
        if should_roll || needs_spare || is_long || self.segment.is_none() {
            self.write_pending(ops);
            self.begin(proposal.zxid);
        } else if is_full {
            self.extend(size, ops);
        }
        self.last = proposal.zxid;
        let Some(segment) = &mut self.segment else { return };
        if self.pending.bytes.is_empty() {
            self.pending.from = segment.offset;
        }
        let PendingWrite { bytes, inserts, .. } = &mut self.pending;
        segment.checksum =
            txn_log::write_record_with(bytes, &proposal.bytes, |out| inserts.put(out, &proposal.bytes))
                .into();
        segment.offset += size;
    }

    /// Makes room for a record of `size` bytes in the full segment.
    fn extend(&mut self, size: u64, ops: &mut Vec<DiskOp>) {
        let Some(segment @ Segment { zeroed: Some(end), .. }) = self.segment else { return };
        if self.is_space_low || self.pending.is_new || segment.offset > end {
            self.segment = Some(Segment { zeroed: None, ..segment });
            return;
        }
        let len = size.next_multiple_of(end.min(EXTENSION_MAX));
        ops.push(DiskOp::Reserve { file: FileRef::log(names::log_name(segment.first)), offset: end, len });
        self.segment = Some(Segment { zeroed: Some(end + len), ..segment });
        self.segment_is_reserved = true;
    }

    /// Begins a new segment, in a preallocated file if one is ready.
    fn begin(&mut self, first: Zxid) {
        self.roll = false;
        self.abandoned += self.segment.map_or(0, |segment| segment.rest());
        self.needed.on_segment_begun(first);
        self.spare_in_use = self.spare.take();
        self.segment_is_reserved = self.spare_in_use.as_ref().is_some_and(|spare| spare.is_reserved);
        let zeroed = self.spare_in_use.as_ref().map(|spare| spare.len);
        self.segment = Some(Segment { first, offset: txn_log::HEADER_LEN as u64, zeroed, checksum: 0 });
        let mut bytes = Vec::new();
        let after = if self.last == Zxid::ZERO { -1 } else { self.last.wire() };
        txn_log::write_header(&mut bytes, after);
        self.pending = PendingWrite { bytes, is_new: true, ..PendingWrite::default() };
    }

    /// Adds the operations that write all pending records and sync them.
    pub(super) fn write_pending(&mut self, ops: &mut Vec<DiskOp>) {
        let pending = std::mem::take(&mut self.pending);
        let Some(segment) = self.segment.filter(|_| !pending.bytes.is_empty()) else { return };
        self.pending.bytes = self.capacity.next_buffer(pending.bytes.len());
        self.write_size = (7 * self.write_size + segment.offset - pending.from) / 8;
        let name = names::log_name(segment.first);
        if !pending.is_new {
            let file = FileRef::log(name);
            pending.push_appends(&file, ops);
            if self.force_sync {
                ops.push(DiskOp::Sync(file));
            }
            return;
        }
        // Written before the segment gets its name. It tells recovery that zkctl wrote this segment, so that an invalid record
        // after the durable mark is a torn tail. In other segments, one in front of valid records is corruption.
        ops.push(DiskOp::Replace {
            file: FileRef::log(names::BEGUN),
            bytes: name.clone().into_bytes().into(),
        });
        let from = self.spare_in_use.take().map_or_else(|| names::temporary_name(&name), |spare| spare.name);
        let file = FileRef::log(from.clone());
        pending.push_appends(&file, ops);
        if self.force_sync {
            ops.push(DiskOp::Sync(file));
        }
        ops.push(DiskOp::Rename { dir: Dir::Log, from, to: name });
        if self.force_sync {
            mutant!(ops.push(DiskOp::SyncDir(Dir::Log)), SegmentNameNotSynced => ());
        }
    }

    /// Preallocated bytes on disk that the next records can use.
    pub(super) fn preallocated(&self) -> u64 {
        self.segment.map_or(0, |segment| segment.rest()) + self.spare.as_ref().map_or(0, |spare| spare.len)
    }

    /// Writes all pending records and ends the segment: the next record begins a new one. Called before the log is
    /// truncated; `last` is the last txn of the history after that.
    pub(super) fn close(&mut self, last: Zxid, ops: &mut Vec<DiskOp>) {
        self.write_pending(ops);
        self.last = last;
        self.needed.forget();
        if mutants::on(Mutant::AppendAtStaleOffset) {
            return;
        }
        self.segment = None;
    }
}
