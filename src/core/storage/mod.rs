//! Decides what is written to disk, synced, read back and purged. Returns typed disk operations; does no IO itself.
//!
//! Operations are executed in two lanes, each in order:
//! - The log lane writes txn records, epochs and everything that must be ordered with them. It takes one batch at a
//!   time, so at most one batch is not synced yet.
//! - The bulk lane writes snapshots, preallocates log segments, purges old files, and reads the log for learners.
//!
//! A failed operation is never retried: the server stops. Deliberately absent: the meaning of txns, and the decision
//! when something may be acknowledged.

mod aside;
mod awaited_log;
mod bandwidth;
mod cut;
mod disk;
mod disk_space;
mod durable_mark;
mod epochs;
mod execute;
mod file_copy;
mod identity;
mod install;
mod known_segments;
mod log_index;
mod log_part;
mod log_reader;
mod member_file;
mod names;
mod needed_files;
mod operation;
mod options;
mod purge;
mod read_ahead;
mod received;
mod recovery;
mod recovery_error;
mod repair;
mod safety_copy;
mod segment;
mod small_files;
mod snapshot_file;
mod snapshot_reader;
mod snapshots;
mod spare;
mod untrusted;

pub use disk::{ApplyPart, Dir, Disk, DiskError, FileRef, ReadPart, SafetyCopy, read_all, write_zeros};
pub use disk_space::{DiskSpaceThresholds, Space, Spaces};
pub use durable_mark::DurableMark;
pub use execute::{BatchDone, Found, execute};
pub(crate) use file_copy::accept_copy;
pub use file_copy::{is_copy, is_only_short};
pub use identity::has_log_of_another_database;
pub(crate) use log_part::LogPart;
pub use log_part::LogPosition;
pub use log_reader::{LogReader, Record};
pub use names::{SnapshotName, TEMPORARY, log_name, parse as parse_name};
pub(crate) use operation::OldFiles;
pub use operation::{Batch, DiskOp, Lane, RecoveryOptions, Rest};
pub use options::StorageOptions;
pub(crate) use recovery::LogAmount;
pub use recovery::{Recovered, initialise, is_left_by_apache, recover};
pub use recovery_error::RecoveryError;
pub use repair::recover_repairable;
pub(crate) use segment::Segment;
pub(crate) use snapshot_file::SnapshotSink;

use crate::zab::{DiskSpace, Proposal, Ticket};
use bandwidth::Bandwidth;
use disk_space::{DiskSpaceGauge, FileSizes};
use known_segments::KnownSegments;
use log_index::LogIndex;
use needed_files::Listing;
use safety_copy::AloneState;
use segment::{EXTENSION_MAX, LogEnd, Spare};
use small_files::{SmallFiles, epoch_file};
use spare::{Room, SpareWriter, ZERO_SLICE};
use std::collections::VecDeque;
use zkctl_proto::ids::LinkId;
use zkctl_proto::limits;
use zkctl_proto::mutant;
use zkctl_proto::prng::Prng;
use zkctl_proto::time::Millis;
use zkctl_proto::zxid::{Epoch, Zxid};

/// The most record bytes in one log batch. A sync of this size takes about a millisecond.
const BATCH_BYTES_MAX: usize = 4 << 20;
/// Milliseconds between updates of the durable mark (`zkctl.durable`) while the log grows.
const MARK_EVERY_MS: u64 = 1000;
/// The longest spare, unless `preAllocSize` is larger. Earlier releases take a torn tail before more zeros for corruption.
const SPARE_BYTES_MAX: u64 = 512 << 20;
/// A small tree gets no snapshot for fewer txns, unless they fill the longest segment.
const TXNS_BETWEEN_SNAPSHOTS: u64 = 8192;

/// A change for the log lane. Changes are made in the order in which they were submitted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogItem {
    Append(Proposal),
    AcceptedEpoch(Epoch),
    CurrentEpoch(Epoch),
    /// Delete all log records and snapshots after a zxid.
    Truncate {
        to: Zxid,
        /// Also read the database back from disk, because the tree already contains deleted txns.
        reload: bool,
    },
    /// Replace the database with the snapshot received from the leader.
    Install {
        zxid: Zxid,
        /// First mark the database as untrusted. The mark stays until `ClearUntrusted`.
        untrusted: bool,
    },
    /// Create an empty, trusted database in an empty directory.
    Initialise,
    ClearUntrusted,
    /// Store this text about the members (`member_file`).
    Members(String),
}

#[derive(Debug)]
pub enum StorageEvent {
    /// All changes up to and including this ticket are on disk.
    Done(Ticket),
    /// The database as read back after `LogItem::Truncate`.
    Reloaded(Box<Recovered>),
    /// A snapshot of this server's tree is on disk.
    SnapshotWritten(Zxid),
    /// Free disk space was measured. The server must pass it to `judge_disk_space`.
    Measured(Spaces),
    /// A part of the log was read for the learner on this link, or cannot be sent to it.
    LogRead { link: LinkId, part: Result<LogPart, String> },
    /// A disk operation failed. The server must stop, and the operation must not be retried.
    Failed(DiskError),
}

#[derive(Debug)]
struct LogInFlight {
    id: u64,
    /// `None` for a batch that only replaces deleted files.
    ticket: Option<Ticket>,
    bytes: u64,
    /// How far the log is durable when the batch is done.
    mark: Option<DurableMark>,
    /// The zxid of the txn at `mark`.
    last: Zxid,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BulkWork {
    /// Preallocate a part of a log segment (a spare).
    Spare,
    Snapshot,
    /// Write the last part and give the snapshot its name.
    SnapshotEnd(Zxid),
    /// Write this many bytes of the snapshot from a leader.
    Incoming(usize),
    /// Write its last part. Holds the number of the SNAP stream.
    IncomingEnd(u64),
    Mark,
    Purge,
    Measure,
    ReadLog(LinkId),
    /// List the snapshots and log segments.
    List,
}

/// The state of a server's files, and the disk operations that are due.
///
/// Calls come in this order: [`Storage::submit`] for each change, [`Storage::flush`] at the end of a turn, and [`Storage::on_done`] for
/// each executed batch, in the order of its lane.
///
/// Invariants:
/// - At most one log batch is in flight, and `StorageEvent::Done` reports tickets in their order.
/// - The durable mark on disk never lies beyond the synced end of the log.
/// - While the log lane truncates, the bulk lane gets no batch.
#[derive(Debug)]
pub struct Storage {
    options: StorageOptions,
    queue: VecDeque<(Ticket, LogItem)>,
    log: LogEnd,
    index: LogIndex,
    log_in_flight: Option<LogInFlight>,
    /// The log lane is deleting files. Until it is done, the bulk lane gets no new batches.
    truncating: bool,
    next_log_id: u64,
    durable: Option<DurableMark>,
    /// The zxid of the txn at `durable`.
    durable_last: Zxid,
    /// The durable mark that was last queued for writing, or found at the start.
    written_mark: Option<DurableMark>,
    next_mark: Millis,
    bulk_queue: VecDeque<(BulkWork, Vec<DiskOp>)>,
    bulk_in_flight: VecDeque<(u64, BulkWork)>,
    next_bulk_id: u64,
    /// The server stops: only durable marks are written on the bulk lane.
    stopping: bool,
    spare_writer: Option<SpareWriter>,
    bandwidth: Bandwidth,
    /// No spare is begun before this time.
    spare_from: Option<Millis>,
    /// Number of spares so far. It is part of their temporary names, so that no name is used twice.
    spare_count: u64,
    pub(crate) gauge: DiskSpaceGauge,
    snapshot: Option<SnapshotSink>,
    incoming: Option<SnapshotSink>,
    /// The received snapshot is complete in its temporary file.
    incoming_ready: bool,
    old_files: OldFiles,
    /// Number of SNAP streams so far. Tells the end of an abandoned stream from the end of the current one.
    incoming_count: u64,
    /// The bytes of txns in `queue`, and of the received snapshot in `bulk_queue`.
    queued_txn_bytes: usize,
    queued_incoming_bytes: usize,
    /// The log since the newest snapshot was begun, in earlier runs of the server too.
    since_snapshot: LogAmount,
    /// The log bytes between the last two snapshots.
    last_interval: u64,
    is_snapshot_requested: bool,
    /// Needed files that have vanished, until the server has logged that.
    vanished: Vec<String>,
    /// The last txn that may have been in a vanished file.
    vanished_upto: Zxid,
    small_files: SmallFiles,
    /// The next snapshot is due at this fraction of the limits, in 1024ths.
    snapshot_share: u64,
    next_purge: Millis,
    /// A purge counts corrupt snapshots as kept and could delete the only usable one. So after a start from an older
    /// snapshot it waits for a new one.
    purge_waits: bool,
    pub(crate) alone: AloneState,
    /// The next truncation deletes nothing, and only reads the database back.
    pub(crate) only_reads_back: bool,
    prng: Prng,
}

impl Storage {
    pub fn new(options: StorageOptions, recovered: &Recovered) -> Storage {
        let Recovered { segment, mark, replayed, .. } = *recovered;
        let storage = Storage::begin(options, recovered.zab.last, segment, mark, replayed);
        let small_files = SmallFiles {
            accepted_epoch: recovered.zab.accepted_epoch,
            current_epoch: recovered.zab.current_epoch,
            members: recovered.members.clone(),
            are_due: false,
        };
        let marked = recovered.zab.alone_since.map(|first| (recovered.zab.last.epoch(), first));
        let alone = AloneState { marked, ..AloneState::default() };
        Storage { small_files, alone, purge_waits: recovered.has_corrupt_snapshots, ..storage }
    }

    fn begin(
        options: StorageOptions,
        last: Zxid,
        segment: Option<Segment>,
        mark: Option<DurableMark>,
        replayed: LogAmount,
    ) -> Storage {
        let mut prng = Prng::new(options.seed);
        let snapshot_share = random_share(&mut prng);
        Storage {
            log: LogEnd::new(last, segment, options.force_sync, options.log_bytes),
            index: LogIndex::new(options.index_spacing),
            queue: VecDeque::new(),
            log_in_flight: None,
            truncating: false,
            next_log_id: 1,
            durable: segment.map(|s| s.mark()),
            durable_last: last,
            written_mark: mark,
            next_mark: Millis(0),
            bulk_queue: VecDeque::new(),
            bulk_in_flight: VecDeque::new(),
            next_bulk_id: 1,
            stopping: false,
            spare_writer: None,
            bandwidth: Bandwidth::default(),
            spare_from: (options.prealloc_bytes > ZERO_SLICE).then_some(options.preallocate_from),
            spare_count: 0,
            gauge: DiskSpaceGauge::new(options.disk_space),
            snapshot: None,
            incoming: None,
            incoming_ready: false,
            old_files: OldFiles::Delete,
            incoming_count: 0,
            queued_txn_bytes: 0,
            queued_incoming_bytes: 0,
            since_snapshot: replayed,
            last_interval: 0,
            is_snapshot_requested: false,
            vanished: Vec::new(),
            vanished_upto: Zxid::ZERO,
            small_files: SmallFiles::default(),
            snapshot_share,
            next_purge: Millis(0),
            purge_waits: false,
            alone: AloneState::default(),
            only_reads_back: false,
            prng,
            options,
        }
    }

    /// Queues a change for the log lane. Tickets must increase.
    pub fn submit(&mut self, ticket: Ticket, item: LogItem) {
        if let LogItem::Append(proposal) = &item {
            self.since_snapshot.add(proposal.bytes.len());
            self.queued_txn_bytes += proposal.bytes.len();
            self.gauge.count_log_bytes(proposal.bytes.len() as u64);
        }
        self.queue.push_back((ticket, item));
    }

    /// The bytes of txns and of a leader's snapshot that wait in memory for the disk.
    pub(crate) fn backlog(&self) -> usize {
        self.queued_txn_bytes + self.queued_incoming_bytes
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.queue.is_empty() && self.log_in_flight.is_none()
    }

    pub fn flush(&mut self, now: Millis, out: &mut Vec<Batch>) {
        if self.log_in_flight.is_none() && (!self.queue.is_empty() || self.small_files.are_due) {
            self.flush_log(out);
        }
        self.spare_from.take_if(|from| now >= *from);
        if self.spare_from.is_none() {
            self.prepare_spare();
        }
        if self.spare_writer.is_some() {
            let room = self.log_room();
            if self.spare_writer.as_mut().is_some_and(|writer| writer.resumes(now, room)) {
                self.continue_spare();
            }
        }
        self.bandwidth.on_turn(now, self.spare_writer.as_ref().is_some_and(SpareWriter::is_zeroing));
        if now >= self.next_mark && self.durable != self.written_mark {
            self.next_mark = now + MARK_EVERY_MS;
            self.queue_mark();
        }
        if self.next_purge().is_some_and(|at| now >= at) {
            self.next_purge = now + self.options.purge.1;
            self.bulk_queue
                .push_back((BulkWork::Purge, vec![DiskOp::Purge { retain: self.options.purge.0 }]));
        }
        self.measure(now);
        self.list_files(now);
        if !self.truncating {
            self.flush_bulk(out);
        }
    }

    fn flush_bulk(&mut self, out: &mut Vec<Batch>) {
        if self.stopping {
            self.bulk_queue.retain(|(work, _)| *work == BulkWork::Mark);
            self.queued_incoming_bytes = 0;
        }
        // Two batches keep the disk busy. More would only take memory.
        while self.bulk_in_flight.len() < 2 {
            let Some((work, ops)) = self.bulk_queue.pop_front() else { break };
            if let BulkWork::Incoming(bytes) = work {
                self.queued_incoming_bytes -= bytes;
            }
            let id = self.next_bulk_id;
            self.next_bulk_id += 1;
            self.bulk_in_flight.push_back((id, work));
            out.push(Batch { lane: Lane::Bulk, id, ops });
        }
    }

    /// Time at which `flush` must be called even if nothing else happens.
    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        let mark = (self.durable != self.written_mark).then_some(self.next_mark);
        let measure = self.gauge.next_deadline();
        mark.into_iter()
            .chain(self.next_purge())
            .chain(measure)
            .chain(self.spare_from)
            .chain(self.spare_writer.as_ref().and_then(|writer| writer.pause_end))
            .chain(self.next_listing())
            .min()
    }

    fn next_purge(&self) -> Option<Millis> {
        (self.options.purge.1 > 0 && !self.purge_waits).then_some(self.next_purge)
    }

    fn flush_log(&mut self, out: &mut Vec<Batch>) {
        let mut ops = Vec::new();
        let mut bytes = 0;
        let mut last = None;
        let segment_before = self.log.segment.map(|s| s.first);
        self.small_files.write_if_due(self.options.recovery.seed, &mut ops);
        self.log.is_space_low = self.disk_space() != DiskSpace::Ample || !self.has_plenty_for(EXTENSION_MAX);
        self.log.needs_rest = !self.can_do_without(self.log.segment.map_or(0, |segment| segment.rest()));
        while bytes < BATCH_BYTES_MAX {
            if self.queue.front().is_some_and(|(_, item)| self.must_wait(item)) {
                break;
            }
            let Some((ticket, item)) = self.queue.pop_front() else { break };
            last = Some(ticket);
            if let LogItem::Append(proposal) = &item {
                bytes += proposal.bytes.len();
            }
            self.push_ops(item, &mut ops);
        }
        if last.is_none() && ops.is_empty() {
            return;
        }
        self.queued_txn_bytes -= bytes;
        self.log.write_pending(&mut ops);
        if self.log.segment.map(|s| s.first) != segment_before {
            self.gauge.count_unusable(std::mem::take(&mut self.log.abandoned));
            self.gauge.measure_soon();
        }
        let id = self.next_log_id;
        self.next_log_id += 1;
        self.log_in_flight = Some(LogInFlight {
            id,
            ticket: last,
            bytes: bytes as u64,
            mark: self.log.segment.map(|s| s.mark()),
            last: self.log.last,
        });
        out.push(Batch { lane: Lane::Log, id, ops });
    }

    /// Whether a change must wait for the bulk lane.
    ///
    /// A received snapshot is installed when all of it is in its temporary file. Files are deleted only while the bulk
    /// lane does nothing that conflicts with it: a snapshot that gets its name after the deletion would bring deleted
    /// txns back (ZOOKEEPER-4837), the durable mark would point to deleted records, and a purge or a listing would count
    /// files that are being deleted.
    fn must_wait(&self, item: &LogItem) -> bool {
        let installs = matches!(item, LogItem::Install { .. });
        let deletes = installs || matches!(item, LogItem::Truncate { .. });
        let is_naming_snapshot = self.snapshot.as_ref().is_some_and(SnapshotSink::is_ended);
        let conflicts = self
            .bulk_in_flight
            .iter()
            .any(|(_, work)| matches!(work, BulkWork::Mark | BulkWork::Purge | BulkWork::List));
        (deletes && (is_naming_snapshot || conflicts)) || (installs && !self.incoming_ready)
    }

    fn push_ops(&mut self, item: LogItem, ops: &mut Vec<DiskOp>) {
        // All other changes come after the records that were submitted before them.
        let is_record = matches!(item, LogItem::Append(_));
        if mutant!(!is_record, EpochBeforeHistory => !is_record && !matches!(item, LogItem::CurrentEpoch(_)))
        {
            self.log.write_pending(ops);
        }
        match item {
            LogItem::Append(proposal) => {
                ops.extend(self.alone.before_append(proposal.zxid));
                self.log.append(&proposal, ops);
            }
            LogItem::AcceptedEpoch(epoch) => {
                self.small_files.accepted_epoch = epoch;
                mutant!(ops.push(epoch_file(names::ACCEPTED_EPOCH, epoch)), AcceptedEpochNotWritten => ())
            }
            LogItem::CurrentEpoch(epoch) => {
                self.small_files.current_epoch = epoch;
                ops.push(epoch_file(names::CURRENT_EPOCH, epoch));
            }
            LogItem::Truncate { to, reload } => {
                let seed = self.options.recovery.seed;
                if std::mem::take(&mut self.only_reads_back) {
                    self.begin_cut(to, ops);
                } else {
                    self.delete_after(to, if reload { Rest::ReadBack { seed } } else { Rest::History }, ops);
                }
                if reload {
                    ops.push(DiskOp::Recover(self.options.recovery.clone()));
                }
            }
            LogItem::Install { zxid, untrusted } => self.install(zxid, untrusted, ops),
            LogItem::Initialise => {
                self.small_files.current_epoch = Epoch(0);
                ops.push(DiskOp::Initialise { seed: self.options.recovery.seed });
            }
            LogItem::Members(text) => {
                ops.push(member_file::write(&text));
                self.small_files.members = Some(text);
            }
            LogItem::ClearUntrusted => {
                ops.push(DiskOp::Remove(FileRef::data(names::UNTRUSTED)));
                ops.push(DiskOp::SyncDir(Dir::Data));
            }
        }
    }

    fn install(&mut self, zxid: Zxid, untrusted: bool, ops: &mut Vec<DiskOp>) {
        if untrusted {
            ops.push(DiskOp::MarkUntrusted);
        }
        ops.extend(self.alone.before_install());
        ops.extend(self.alone.note_last_shared());
        self.begin_cut(zxid, ops);
        let sink = self.incoming.take();
        assert!(sink.is_some_and(|s| s.name().zxid == zxid), "the snapshot that arrived is installed");
        self.incoming_ready = false;
        mutant!(ops.push(DiskOp::Install { zxid, old: self.old_files }), SnapNotInstalled => ());
        ops.push(DiskOp::WriteIdentity { seed: self.options.recovery.seed });
        self.reset_snapshot_counters();
    }

    fn delete_after(&mut self, after: Zxid, rest: Rest, ops: &mut Vec<DiskOp>) {
        self.begin_cut(after, ops);
        ops.push(DiskOp::DeleteAfter { after, rest });
    }

    /// Prepares for the deletion of everything after `after`. The durable mark is deleted with it; a new one is written
    /// after the next record.
    fn begin_cut(&mut self, after: Zxid, ops: &mut Vec<DiskOp>) {
        self.log.close(after, ops);
        self.index.clear();
        self.durable = None;
        self.written_mark = None;
        self.bulk_queue
            .retain(|(work, _)| !matches!(work, BulkWork::Mark | BulkWork::Purge | BulkWork::List));
        self.truncating = true;
        self.vanished_upto = Zxid::ZERO;
    }

    fn queue_mark(&mut self) {
        // If the log is not synced, nothing is known to be durable.
        let Some(mark) = self.durable.filter(|_| self.options.force_sync) else {
            self.written_mark = self.durable;
            return;
        };
        let mark = mutant!(mark, MarkAheadOfDisk => self.log.segment.map_or(mark, |s| s.mark()));
        self.written_mark = Some(mark);
        let bytes = KnownSegments::new(mark, Some(self.durable_last)).encode().into();
        let op = DiskOp::Replace { file: FileRef::log(names::DURABLE), bytes };
        self.bulk_queue.push_back((BulkWork::Mark, vec![op]));
    }

    /// Called when the server stops, possibly more than once. Writes the durable mark, and begins no other bulk work.
    pub fn stop(&mut self, out: &mut Vec<Batch>) {
        assert!(self.is_idle(), "the log is flushed before the end");
        self.stopping = true;
        if self.durable != self.written_mark {
            self.queue_mark();
        }
        self.flush_bulk(out);
    }

    pub(crate) fn bulk_is_idle(&self) -> bool {
        self.bulk_in_flight.is_empty()
    }

    /// Begins to preallocate the next spare, if there is none yet and the disk has space for it. A spare that was
    /// reserved while writes were large or many is filled with zeros once they no longer are.
    fn prepare_spare(&mut self) {
        let reserve = self.log.has_large_writes() || self.bandwidth.is_scarce();
        let should_zero = |spare: &Spare| spare.is_reserved && !reserve && self.can_do_without(spare.len);
        let (len, unallocated) = if self.log.spare.as_ref().is_some_and(should_zero)
            && let Some(spare) = self.log.spare.take()
        {
            (spare.len, 0)
        } else {
            if self.spare_writer.is_some() || self.log.spare.is_some() || self.options.prealloc_bytes == 0 {
                return;
            }
            let wanted = self.wanted_spare_len();
            if !self.log.needed.has_room_for_segment() && !self.has_plenty_for(wanted) {
                // The newest segment needs that space to grow.
                return;
            }
            let Some(len) = self.gauge.preallocation(wanted) else { return };
            self.spare_count = mutant!(self.spare_count + 1, SpareNameReused => 0);
            (len, len)
        };
        self.spare_writer = Some(SpareWriter::new(self.spare_count, len, reserve, unallocated));
        self.gauge.count_unusable(len);
        self.continue_spare();
    }

    /// A segment should hold the log between two snapshots, as long as the disk has plenty of space for that.
    fn wanted_spare_len(&self) -> u64 {
        let interval = self.last_interval.max(self.since_snapshot.bytes);
        let plenty = self.gauge.plenty();
        let bounds = [plenty, self.options.log_bytes, Some(SPARE_BYTES_MAX)];
        let len = bounds.into_iter().flatten().fold(interval, u64::min);
        (len - len % ZERO_SLICE).max(self.options.prealloc_bytes)
    }

    /// Queues the next part of the spare. When all are written, the log can use it.
    fn continue_spare(&mut self) {
        let (room, is_full) = (self.log_room(), self.disk_space() == DiskSpace::Full);
        if let Some(SpareWriter { spare, .. }) =
            self.spare_writer.take_if(|writer| writer.done == writer.spare.len)
        {
            self.gauge.count_ready_spare(spare.len);
            self.log.spare = Some(spare);
        } else if let Some(writer) = &mut self.spare_writer {
            let done = writer.done;
            self.bulk_queue.push_back((BulkWork::Spare, writer.next_part(room, is_full && done > 0)));
            if writer.is_zeroing() {
                self.bandwidth.on_zeros_begun(writer.done - done);
            }
        }
    }

    fn log_room(&self) -> Room {
        let segment = self.log.segment.filter(|_| !self.log.roll)?;
        let len = segment.zeroed?.min(self.options.log_bytes.unwrap_or(u64::MAX));
        // A snapshot that the settings ask for begins a new segment too.
        let LogAmount { txns, bytes } = self.since_snapshot;
        let txns_left = self.options.snap_count.map(|count| self.share_of(count).saturating_sub(txns));
        let by_count = txns_left.map_or(u64::MAX, |left| left.saturating_mul(bytes / txns.max(1)));
        let by_bytes = self.share_of(self.options.snap_bytes).saturating_sub(bytes);
        Some((len, len.saturating_sub(segment.offset).min(by_count).min(by_bytes)))
    }

    fn can_do_without(&self, bytes: u64) -> bool {
        bytes == 0 || self.gauge.can_do_without(bytes)
    }

    fn has_plenty_for(&self, bytes: u64) -> bool {
        self.gauge.plenty().is_none_or(|plenty| bytes <= plenty)
    }

    pub fn on_done(&mut self, done: BatchDone, events: &mut Vec<StorageEvent>) {
        let found = match done.result {
            Ok(found) => found,
            Err(error) => return events.push(StorageEvent::Failed(error)),
        };
        match done.lane {
            Lane::Log => {
                let Some(batch) = self.log_in_flight.take() else { return };
                self.truncating = false;
                assert_eq!(batch.id, done.id, "log batches complete in order");
                (self.durable, self.durable_last) = (batch.mark, batch.last);
                if let Some(Found::Database(recovered)) = found {
                    self.log.segment = recovered.segment;
                    self.log.last = recovered.zab.last;
                    self.durable = recovered.segment.map(|s| s.mark());
                    self.durable_last = recovered.zab.last;
                    self.written_mark = recovered.mark;
                    self.since_snapshot = recovered.replayed;
                    self.purge_waits = recovered.has_corrupt_snapshots;
                    events.push(StorageEvent::Reloaded(recovered));
                }
                self.bandwidth.on_log_written(batch.bytes);
                self.index.add(batch.bytes, self.durable_last, self.durable);
                events.extend(batch.ticket.map(StorageEvent::Done));
            }
            Lane::Bulk => {
                let Some((id, work)) = self.bulk_in_flight.pop_front() else { return };
                assert_eq!(id, done.id, "bulk batches complete in order");
                self.on_bulk_done(work, found, events);
            }
        }
    }

    fn on_bulk_done(&mut self, work: BulkWork, found: Option<Found>, events: &mut Vec<StorageEvent>) {
        match work {
            BulkWork::Spare => {
                let room = self.log_room();
                if self.spare_writer.as_mut().is_some_and(|writer| !writer.pauses(room)) {
                    self.continue_spare();
                }
            }
            BulkWork::SnapshotEnd(zxid) => {
                self.snapshot = None;
                self.purge_waits = false;
                self.replace_needed_files(zxid);
                events.push(StorageEvent::SnapshotWritten(zxid));
            }
            BulkWork::IncomingEnd(stream) => {
                let is_current = mutant!(stream == self.incoming_count, StaleIncomingEnd => true);
                self.incoming_ready = self.incoming.is_some() && is_current;
            }
            BulkWork::Measure => match found {
                Some(Found::Spaces(spaces)) => events.push(StorageEvent::Measured(spaces)),
                _ => self.gauge.on_failed(),
            },
            BulkWork::ReadLog(link) => {
                if let Some(Found::Log(part)) = found {
                    events.push(StorageEvent::LogRead { link, part });
                }
            }
            BulkWork::List => {
                if let Some(Found::Log(Ok(part))) = found
                    && let Some(listing) = part.next.listing
                {
                    self.on_listing(&listing);
                }
            }
            BulkWork::Snapshot | BulkWork::Incoming(_) | BulkWork::Mark | BulkWork::Purge => {}
        }
    }

    // --- needed files ---

    fn is_listing(&self) -> bool {
        let queued = self.bulk_queue.iter().map(|(work, _)| work);
        queued.chain(self.bulk_in_flight.iter().map(|(_, work)| work)).any(|work| *work == BulkWork::List)
    }

    fn next_listing(&self) -> Option<Millis> {
        self.log.needed.next_listing().filter(|_| !self.is_listing())
    }

    /// The server is stopping. Its tree may be the last copy of what deleted files held.
    pub(crate) fn check_files_before_stop(&mut self) {
        self.log.needed.begin_stop();
    }

    /// Whether that check, or the snapshot that follows from it, is under way.
    pub(crate) fn is_checking_files(&self) -> bool {
        self.log.needed.next_listing().is_some()
            || self.is_listing()
            || (self.lacks_file() && self.snapshot.is_some())
    }

    pub(crate) fn lacks_file(&self) -> bool {
        self.log.needed.lacks_file()
    }

    fn list_files(&mut self, now: Millis) {
        if self.next_listing().is_some_and(|at| now >= at) {
            self.log.needed.begin_listing(now, self.durable.map(|mark| mark.segment));
            let list = DiskOp::ReadLog { from: LogPosition::for_listing(), upto: Zxid::ZERO, bytes: 0 };
            self.bulk_queue.push_back((BulkWork::List, vec![list]));
        }
    }

    fn on_listing(&mut self, listing: &Listing) {
        let vanished = self.log.needed.on_listing(listing);
        if !vanished.is_empty() {
            // The next record begins a new segment, since this one may have no name any more.
            self.log.segment = None;
            self.vanished_upto = self.log.last;
            self.vanished.extend(vanished);
        } else if self.log.segment.is_none() && !self.log.needed.lacks_file() {
            self.log.needed.on_log_closed(self.log.last);
        }
    }

    /// Has a snapshot written if needed files are missing or too many. `applied` is the tree's last txn. Returns the names of the
    /// files that have vanished since the last call.
    pub(crate) fn review_needed_files(&mut self, now: Millis, applied: Zxid) -> Vec<String> {
        let needed = &mut self.log.needed;
        let can_replace = needed.lacks_file() && applied >= self.vanished_upto;
        // With `txnLogSizeLimitInKb` the operator has asked for many segments.
        let are_many = self.options.log_bytes.is_none()
            && needed.has_too_many_segments(self.log.segment.is_none().into());
        if (can_replace || are_many) && self.snapshot.is_none() && needed.admit_snapshot(now) {
            self.is_snapshot_requested = true;
        }
        std::mem::take(&mut self.vanished)
    }

    /// The snapshot of `zxid` is on disk.
    fn replace_needed_files(&mut self, zxid: Zxid) {
        let had_lost_files = self.log.needed.lacks_file();
        self.log.needed.on_snapshot_written(zxid);
        self.small_files.are_due |= had_lost_files;
        if self.log.segment.is_some() {
            return;
        }
        self.log.needed.on_log_closed(self.log.last);
        if had_lost_files && !self.log.needed.lacks_file() {
            // No record has come since. At the next start, the mark would report its segment as lost.
            (self.durable, self.written_mark) = (None, None);
            let ops = vec![DiskOp::Remove(FileRef::log(names::DURABLE)), DiskOp::SyncDir(Dir::Log)];
            self.bulk_queue.push_back((BulkWork::Mark, ops));
        }
    }

    // --- free disk space ---

    /// Free disk space at the last measurement.
    pub(crate) fn disk_space(&self) -> DiskSpace {
        self.gauge.level()
    }

    fn measure(&mut self, now: Millis) {
        let unwritten =
            self.queued_txn_bytes as u64 + self.log_in_flight.as_ref().map_or(0, |batch| batch.bytes);
        if self.gauge.is_due(now) {
            let of_spare = self.spare_writer.as_ref().map_or(0, |writer| writer.unallocated);
            self.gauge.begin_measuring(now, unwritten + of_spare, self.log.preallocated());
            self.bulk_queue.push_back((BulkWork::Measure, vec![DiskOp::Measure]));
        }
    }

    /// Judges measured disk space. `snapshot` is the estimated size of the next snapshot, in bytes.
    pub(crate) fn judge_disk_space(&mut self, spaces: &Spaces, snapshot: u64) -> DiskSpace {
        let sizes = FileSizes { segment: self.options.prealloc_bytes, snapshot };
        self.gauge.on_measured(spaces, sizes);
        if self.gauge.is_data_below_reserve() {
            self.abandon_snapshot_for_space();
        }
        self.disk_space()
    }

    /// Deletes an unfinished snapshot to free its space. The next one is due as soon as there is space for it.
    fn abandon_snapshot_for_space(&mut self) {
        if self.is_writing_snapshot() {
            self.snapshot = None;
            self.bulk_queue.retain(|(work, _)| *work != BulkWork::Snapshot);
            let removal = DiskOp::Remove(FileRef::data(snapshot_file::OUTGOING));
            self.bulk_queue.push_back((BulkWork::Snapshot, vec![removal]));
            self.is_snapshot_requested = true;
        }
    }

    // --- snapshots ---

    fn reset_snapshot_counters(&mut self) {
        self.since_snapshot = LogAmount::default();
        self.snapshot_share = random_share(&mut self.prng);
    }

    /// Whether a snapshot should begin now: one is due, none is being written, and the disk has space for it. `tree` is
    /// the estimated size of the snapshot, in bytes.
    pub fn wants_snapshot(&self, tree: u64) -> bool {
        let can_begin = self.snapshot.is_none() && self.gauge.fits_snapshot();
        // Unless the settings ask for more, snapshots take no more of the disk's bandwidth than the log does.
        let log_max = (2 * tree).max(self.log_between_snapshots_min());
        can_begin && (self.is_snapshot_demanded() || self.since_snapshot.bytes >= self.share_of(log_max))
    }

    /// Large txns are replayed about as fast as a snapshot is loaded, so a log of them may be longer while the disk has plenty of space.
    fn log_between_snapshots_min(&self) -> u64 {
        let LogAmount { txns, bytes } = self.since_snapshot;
        let plenty = self.gauge.plenty().unwrap_or(u64::MAX);
        let of_usual_count = (bytes / txns.max(1)).saturating_mul(TXNS_BETWEEN_SNAPSHOTS);
        of_usual_count.min(plenty).clamp(limits::SNAPSHOT_LOG_MIN, SPARE_BYTES_MAX)
    }

    /// Whether the operator or the settings ask for a snapshot now.
    fn is_snapshot_demanded(&self) -> bool {
        self.is_snapshot_requested
            || self.options.snap_count.is_some_and(|count| self.since_snapshot.txns >= self.share_of(count))
            || self.since_snapshot.bytes >= self.share_of(self.options.snap_bytes)
    }

    fn share_of(&self, limit: u64) -> u64 {
        (limit / 1024 * self.snapshot_share + limit % 1024 * self.snapshot_share / 1024).max(1)
    }

    /// The next snapshot is due at once. False if the disk has no space for it.
    pub(crate) fn request_snapshot(&mut self) -> bool {
        self.is_snapshot_requested = self.gauge.fits_snapshot();
        self.is_snapshot_requested
    }

    /// Begins a snapshot of the tree at `zxid`. The next record begins a new log segment, as in Apache ZooKeeper. But
    /// if only the log's size made it due, a preallocated segment is used up first, or a quarter of each would be wasted.
    pub fn begin_snapshot(&mut self, zxid: Zxid) {
        assert!(self.snapshot.is_none(), "one snapshot at a time");
        let is_preallocated = self.log.segment.is_some_and(|segment| segment.zeroed.is_some());
        let is_due_by_size = self.since_snapshot.bytes >= self.share_of(limits::SNAPSHOT_LOG_MIN);
        self.log.roll |= self.is_snapshot_demanded() || !is_due_by_size || !is_preallocated;
        self.last_interval = self.since_snapshot.bytes;
        self.reset_snapshot_counters();
        self.is_snapshot_requested = false;
        let name = SnapshotName { zxid, compression: self.options.compression };
        let (sink, ops) = SnapshotSink::begin(name, snapshot_file::OUTGOING);
        self.snapshot = Some(sink);
        self.bulk_queue.push_back((BulkWork::Snapshot, ops));
    }

    pub(crate) fn is_writing_snapshot(&self) -> bool {
        self.snapshot.as_ref().is_some_and(|s| !s.is_ended())
    }

    /// Whether a snapshot is being written and storage can take more of it now.
    pub(crate) fn can_take_snapshot_bytes(&self) -> bool {
        let others = self.bulk_queue.iter().filter(|(work, _)| !matches!(work, BulkWork::ReadLog(_)));
        self.is_writing_snapshot() && others.count() < 2
    }

    /// Whether bytes of the snapshot wait for the disk.
    pub(crate) fn has_unwritten_snapshot_bytes(&self) -> bool {
        let queued = self.bulk_queue.iter().map(|(work, _)| work);
        queued.chain(self.bulk_in_flight.iter().map(|(_, work)| work)).any(|work| *work == BulkWork::Snapshot)
    }

    /// Makes the disk sync the snapshot after the bytes that were just added.
    pub(crate) fn sync_snapshot(&mut self) {
        if let Some((BulkWork::Snapshot, ops)) = self.bulk_queue.back_mut() {
            ops.push(DiskOp::Sync(FileRef::data(snapshot_file::OUTGOING)));
        }
    }

    /// The bytes of txns since the last snapshot began.
    pub(crate) fn logged_since_snapshot(&self) -> u64 {
        self.since_snapshot.bytes
    }

    /// Reads up to `bytes` of the txns that a learner lacks, for `StorageEvent::LogRead`.
    pub(crate) fn read_log(&mut self, link: LinkId, from: LogPosition, upto: Zxid, bytes: usize) {
        let from = from.with_start_from(&self.index);
        self.bulk_queue.push_back((BulkWork::ReadLog(link), vec![DiskOp::ReadLog { from, upto, bytes }]));
    }

    /// The txns in the log after `after` up to `upto` have at least this many bytes.
    pub(crate) fn logged_between(&self, after: Zxid, upto: Zxid) -> u64 {
        self.index.bytes_between(after, upto)
    }

    /// Writes more of the snapshot's body. `end` is the tree's digest and marks the last part.
    pub fn snapshot_bytes(&mut self, body: Vec<u8>, end: Option<u64>) {
        let Some(sink) = &mut self.snapshot else { return };
        let mut ops = sink.body(body);
        let Some(digest) = end else {
            self.bulk_queue.push_back((BulkWork::Snapshot, ops));
            return;
        };
        let name = sink.name();
        ops.extend(sink.end(digest));
        ops.push(DiskOp::Rename {
            dir: Dir::Data,
            from: snapshot_file::OUTGOING.into(),
            to: name.to_string(),
        });
        mutant!(ops.push(DiskOp::SyncDir(Dir::Data)), SnapshotNameNotSynced => ());
        self.bulk_queue.push_back((BulkWork::SnapshotEnd(name.zxid), ops));
    }

    /// Stops writing the current snapshot, unless all of it was handed over. Called when the tree is replaced.
    pub(crate) fn abandon_snapshot(&mut self) {
        if self.is_writing_snapshot() {
            self.snapshot = None;
        }
    }

    /// Begins to receive a snapshot from the leader. Replaces one that was not received completely.
    pub fn begin_incoming(&mut self, zxid: Zxid) {
        let name = SnapshotName::plain(zxid);
        let (sink, ops) = SnapshotSink::begin(name, snapshot_file::INCOMING);
        self.incoming = Some(sink);
        self.incoming_ready = false;
        self.old_files = OldFiles::Delete;
        self.incoming_count += 1;
        self.bulk_queue.retain(|(work, _)| !matches!(work, BulkWork::Incoming(_) | BulkWork::IncomingEnd(_)));
        self.queued_incoming_bytes = 0;
        self.bulk_queue.push_back((BulkWork::Incoming(0), ops));
    }

    /// The database that the received snapshot will replace belongs to another ensemble: its files are set aside.
    pub fn set_database_aside(&mut self) {
        self.old_files = OldFiles::SetAside;
    }

    /// Writes more of the received snapshot's body. `end` is the tree's digest and marks the last part.
    pub fn incoming_bytes(&mut self, body: Vec<u8>, end: Option<u64>) {
        let Some(sink) = &mut self.incoming else { return };
        let bytes = body.len();
        let mut ops = sink.body(body);
        let work = match end {
            None => {
                self.queued_incoming_bytes += bytes;
                BulkWork::Incoming(bytes)
            }
            Some(digest) => {
                ops.extend(sink.end(digest));
                BulkWork::IncomingEnd(self.incoming_count)
            }
        };
        self.bulk_queue.push_back((work, ops));
    }
}

/// A random `snapshot_share` from 512 to 1023, so that an ensemble's servers do not write snapshots at the same time.
fn random_share(prng: &mut Prng) -> u64 {
    512 + prng.below(512)
}

#[cfg(test)]
mod tests;
