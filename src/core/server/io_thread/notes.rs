//! What the core must learn of the reads that an I/O thread has answered: their watches, the sessions in use, and counters.
//!
//! An I/O thread writes notes while it holds the tree, and the core collects them when it needs them. So a read does not wake the
//! core.

use super::NextRead;
use crate::pipeline::AddWatch;
use crate::server::common::{Holder, Permit};
use crate::server::metrics::{Failures, LastAnswer, Meter, Sizes, Stats, Traffic};
use crate::tree::WatchMode;
use std::sync::Arc;
use zkctl_proto::ids::ConnId;
use zkctl_proto::limits;
use zkctl_proto::time::Millis;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::zxid::Zxid;

#[derive(Default)]
pub(crate) struct Notes {
    watches: NewWatches,
    activities: Vec<Activity>,
    /// When the core last collected them.
    collected: Millis,
    pub(crate) meter: Meter,
}

/// Watches that are not in the core's table yet.
#[derive(Default)]
pub(super) struct NewWatches {
    /// Each with the length of its path.
    watches: Vec<(ConnId, WatchMode, usize)>,
    /// Their paths, one after the other.
    paths: String,
}

/// The reads of one connection.
pub(crate) struct Activity {
    holder: Arc<Holder>,
    /// `Permit::received` at the last read.
    pub(super) received: u64,
    reads: u64,
    failed: u64,
    failures: Failures,
    bytes_received: u64,
    bytes_sent: u64,
    replies: Sizes,
    last: Option<LastAnswer>,
}

impl Notes {
    pub(crate) fn new(meter: Meter) -> Notes {
        Notes { meter, ..Notes::default() }
    }

    pub(super) fn are_many(&self) -> bool {
        self.watches.bytes() > limits::IO_THREAD_WATCH_BYTES_MAX / 4
    }

    /// Whether the I/O thread may answer more reads: the core keeps up with the notes.
    pub(super) fn have_room(&self, now: Millis, holder: &Holder) -> bool {
        let alone_ms = limits::IO_THREAD_ALONE_MS.min(holder.timeout_ms as u64 / 3);
        self.watches.bytes() <= limits::IO_THREAD_WATCH_BYTES_MAX && now <= self.collected + alone_ms
    }

    /// Where the reads under this permit are noted. `index` remembers the connection's place.
    pub(super) fn of(
        &mut self,
        permit: &Permit,
        index: &mut usize,
    ) -> (&mut NewWatches, &mut Activity, Option<&mut Meter>) {
        if !self.activities.get(*index).is_some_and(|known| Arc::ptr_eq(&known.holder, &permit.holder)) {
            *index = self.activities.len();
            self.activities.push(Activity::new(Arc::clone(&permit.holder)));
        }
        let activity = &mut self.activities[*index];
        activity.received = permit.received;
        (&mut self.watches, activity, self.meter.if_on())
    }

    /// Removes the noted watches, and passes each to `add`.
    pub(crate) fn take_watches(&mut self, mut add: impl FnMut(ConnId, &str, WatchMode)) {
        let NewWatches { watches, paths } = &mut self.watches;
        let mut from = 0;
        for (conn, mode, len) in watches.drain(..) {
            add(conn, &paths[from..from + len], mode);
            from += len;
        }
        paths.clear();
    }

    pub(crate) fn take_activities(&mut self, now: Millis, into: &mut Vec<Activity>) {
        into.append(&mut self.activities);
        self.collected = now;
    }
}

impl AddWatch for NewWatches {
    fn add(&mut self, conn: ConnId, path: &str, mode: WatchMode) {
        self.watches.push((conn, mode, path.len()));
        self.paths.push_str(path);
    }
}

impl NewWatches {
    fn bytes(&self) -> usize {
        size_of_val(&self.watches[..]) + self.paths.len()
    }
}

impl Activity {
    fn new(holder: Arc<Holder>) -> Activity {
        let replies = Sizes::default();
        Activity {
            holder,
            received: 0,
            reads: 0,
            failed: 0,
            failures: Failures::default(),
            bytes_received: 0,
            bytes_sent: 0,
            replies,
            last: None,
        }
    }

    pub(super) fn count(&mut self, now: Millis, read: &NextRead<'_>, zxid: Zxid, answer_len: usize) {
        self.reads += 1;
        self.bytes_received += read.len as u64;
        self.bytes_sent += answer_len as u64;
        self.replies.record_frame(answer_len);
        let xid = (read.xid >= 0).then_some(read.xid);
        self.last =
            Some(LastAnswer { op: read.op, xid, zxid: zxid.wire(), at: now, micros: 0 }.after(self.last));
    }

    /// Returns whether the read has failed.
    pub(super) fn count_result(&mut self, op: OpCode, err: ErrorCode) -> bool {
        let has_failed = self.failures.on_answer(op, err);
        self.failed += u64::from(has_failed);
        has_failed
    }

    /// The connection and the last answer to it; `None` if no read was answered.
    pub(crate) fn last(&self) -> Option<(&Holder, LastAnswer)> {
        Some((&self.holder, self.last?))
    }

    /// Adds the reads to the server's counters, and to those of the connection if it is still open.
    pub(crate) fn add_to(&self, stats: &mut Stats, mut traffic: Option<&mut Traffic>) {
        if let Some(traffic) = &mut traffic {
            traffic.failures.extend(self.failures);
        }
        stats.failed += self.failed;
        stats.on_io_thread_reads(self.reads, traffic);
        stats.bytes_received += self.bytes_received;
        stats.bytes_sent += self.bytes_sent;
        stats.reply.add(self.replies);
    }
}
