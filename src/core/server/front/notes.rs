//! What the core must learn of the reads that a front has answered: their watches, the sessions in use, and counters.
//!
//! A front writes notes while it holds the tree, and the core collects them when it needs them. So a read does not wake the core.

use super::NextRead;
use super::permit::{Holder, Permit};
use crate::pipeline::AddWatch;
use crate::server::Server;
use crate::server::client_table::ClientTable;
use crate::server::stats::{LastAnswer, Sizes};
use crate::tree::{WatchMode, WatchTable};
use std::sync::Arc;
use zkctl_proto::ids::ConnId;
use zkctl_proto::limits;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::time::{Millis, Now};
use zkctl_proto::zxid::Zxid;

/// The notes of one front.
#[derive(Default)]
pub(in crate::server) struct Notes {
    watches: NewWatches,
    activities: Vec<Activity>,
    /// When the core last collected them.
    collected: Millis,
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
pub(super) struct Activity {
    holder: Arc<Holder>,
    /// `Permit::received` at the last read.
    received: u64,
    reads: u64,
    bytes_received: u64,
    bytes_sent: u64,
    replies: Sizes,
    last: Option<LastAnswer>,
}

impl Notes {
    pub(super) fn are_many(&self) -> bool {
        self.watches.bytes() > limits::FRONT_WATCH_BYTES_MAX / 4
    }

    /// Whether the front may answer more reads: the core keeps up with the notes.
    pub(super) fn have_room(&self, now: Millis, holder: &Holder) -> bool {
        let alone_ms = limits::FRONT_ALONE_MS.min(holder.timeout_ms as u64 / 3);
        self.watches.bytes() <= limits::FRONT_WATCH_BYTES_MAX && now <= self.collected + alone_ms
    }

    /// Where the reads under this permit are noted. `index` remembers the connection's place.
    pub(super) fn of(&mut self, permit: &Permit, index: &mut usize) -> (&mut NewWatches, &mut Activity) {
        if !self.activities.get(*index).is_some_and(|known| Arc::ptr_eq(&known.holder, &permit.holder)) {
            *index = self.activities.len();
            self.activities.push(Activity::new(Arc::clone(&permit.holder)));
        }
        let activity = &mut self.activities[*index];
        activity.received = permit.received;
        (&mut self.watches, activity)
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

    fn move_to(&mut self, table: &mut WatchTable, clients: &ClientTable) {
        let mut from = 0;
        for (conn, mode, len) in self.watches.drain(..) {
            if clients.get(&conn).is_some() || mutants::on(Mutant::WatchOfClosedClientKept) {
                table.add(conn, &self.paths[from..from + len], mode);
            }
            from += len;
        }
        self.paths.clear();
    }
}

impl Activity {
    fn new(holder: Arc<Holder>) -> Activity {
        let replies = Sizes::default();
        Activity { holder, received: 0, reads: 0, bytes_received: 0, bytes_sent: 0, replies, last: None }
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
}

impl Server {
    /// Lets the fronts read the tree. Permits must have been revoked for all its changes.
    pub(in crate::server) fn lend_tree(&mut self) {
        if self.front_clients > 0 && !self.exited {
            self.tree.lend();
            self.has_all_watches = false;
        }
    }

    /// Takes the tree back and completes the table of watches. Must be called before watches fire, or are checked or removed.
    pub(in crate::server) fn collect_watches(&mut self) {
        if !std::mem::replace(&mut self.has_all_watches, true) {
            self.tree.visit_notes(|notes| notes.watches.move_to(&mut self.watches, &self.clients));
        }
    }

    /// Collects all notes. Must be called before sessions expire or are reported to the leader, and before counters are shown.
    pub(in crate::server) fn collect_notes(&mut self, now: Now) {
        self.collect_watches();
        let mut activities = Vec::new();
        self.tree.visit_notes(|notes| {
            activities.append(&mut notes.activities);
            notes.collected = now.mono;
        });
        for activity in activities {
            self.add_activity(now, &activity);
        }
    }

    fn add_activity(&mut self, now: Now, activity: &Activity) {
        let Activity { ref holder, reads, last: Some(last), .. } = *activity else { return };
        // Also if the connection has ended since.
        if !mutants::on(Mutant::FrontTouchesLost) {
            self.touch_session(holder.session, holder.scope, holder.timeout_ms, last.at);
        }
        let stats = &mut self.stats;
        stats.front_reads += reads;
        stats.received += reads;
        stats.sent += reads;
        stats.bytes_received += activity.bytes_received;
        stats.bytes_sent += activity.bytes_sent;
        stats.reply.add(activity.replies);
        // A front hands out each answer at once.
        stats.latencies.add(reads, 0, 0, 0);
        stats.reads.add(now.micros, reads, 0, 0, 0);
        let Some(client) = self.clients.get_mut(&holder.conn) else { return };
        client.last_active = client.last_active.max(last.at);
        client.traffic.received += reads;
        client.traffic.sent += reads;
        client.traffic.latencies.add(reads, 0, 0, 0);
        if client.at_front.as_ref().is_some_and(|at_front| at_front.received == activity.received) {
            client.traffic.last = Some(last.after(client.traffic.last));
        }
    }
}
