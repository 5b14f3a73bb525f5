//! The replicated state, which is the tree and the session table, and the storage that keeps it on disk.

mod memory;
mod snapshot_pace;
mod snapshots;

pub(crate) use snapshots::{IncomingSnapshot, SAVED_BYTES_MAX, SnapshotPiece};

use crate::server::common::{Action, CommandId, Level, RareWarning, Settings};
use crate::server::io_thread::{IoThreadReader, Notes};
use crate::server::metrics::{Meter, Metrics, Stats};
use crate::session::SessionTable;
use crate::storage::{Batch, BatchDone, Lane, LogItem, LogPosition, Space, Spaces, Storage, StorageEvent};
use crate::tree::shared::Shared;
use crate::tree::{CursorId, DigestCheck, Events, Outcome, Tree};
use crate::zab::{DatabaseState, DiskSpace, Ticket, Zab};
use memory::Memory;
use snapshot_pace::SnapshotPace;
use snapshots::Outline;
use std::collections::VecDeque;
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::LinkId;
use zkctl_proto::time::{Millis, Now};
use zkctl_proto::wire::txn::TxnRecord;
use zkctl_proto::zxid::Zxid;

/// How often differing digests are reported, in milliseconds; as in Apache ZooKeeper.
const MISMATCH_REPORT_MS: u64 = 15 * 60 * 1000;
/// `hash` shows the tree's digest after every 128th zxid, as in Apache ZooKeeper.
const DIGEST_EVERY: u64 = 128;
const DIGESTS_MAX: usize = 1024;

pub(crate) struct Database {
    /// I/O threads read it between two events.
    tree: Shared<Tree, Notes>,
    sessions: SessionTable,
    /// Whether the tree is consistent at one zxid. A snapshot from an Apache leader is fuzzy: until a digest matches
    /// or the synchronization ends, mismatches are expected and not reported.
    is_tree_exact: bool,
    digests_compared: u64,
    mismatch_warning: RareWarning,
    /// Digests of the tree after certain zxids, as `hash` shows them.
    digests: VecDeque<(Zxid, u64)>,
    memory: Memory,
    /// The tree that an empty one stands in for, until its replacement is loaded.
    dropped: Option<Outline>,
    storage: Storage,
    batches: Vec<Batch>,
    /// Disk space as measured last.
    spaces: Option<Spaces>,
    /// The cursor of the snapshot that is being written.
    snapshot_cursor: Option<CursorId>,
    snapshot_pace: SnapshotPace,
    /// An admin command that waits for a snapshot of this zxid or a later one.
    requested_snapshot: Option<(CommandId, Zxid)>,
}

impl Database {
    pub(crate) fn new(settings: &Settings, tree: Tree, sessions: SessionTable, storage: Storage) -> Database {
        Database {
            memory: Memory::new(tree.memory_bytes(), settings.output_max),
            tree: Shared::new(tree),
            sessions,
            is_tree_exact: true,
            digests_compared: 0,
            mismatch_warning: RareWarning::new(MISMATCH_REPORT_MS),
            digests: VecDeque::new(),
            dropped: None,
            storage,
            batches: Vec::new(),
            spaces: None,
            snapshot_cursor: None,
            snapshot_pace: SnapshotPace::default(),
            requested_snapshot: None,
        }
    }

    pub(crate) fn tree(&self) -> &Tree {
        &self.tree
    }

    pub(crate) fn sessions(&self) -> &SessionTable {
        &self.sessions
    }

    pub(crate) fn storage(&self) -> &Storage {
        &self.storage
    }

    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        let rest_end = self.snapshot_cursor.and(self.snapshot_pace.next_deadline());
        self.storage.next_deadline().into_iter().chain(rest_end).min()
    }

    pub(crate) fn digests(&self) -> impl Iterator<Item = (Zxid, u64)> {
        self.digests.iter().copied()
    }

    pub(crate) fn spaces(&self) -> Option<&Spaces> {
        self.spaces.as_ref()
    }

    pub(crate) fn add_reader(&mut self, settings: &Settings, meter: Meter) -> IoThreadReader {
        IoThreadReader::new(self.tree.add_reader(Notes::new(meter)), settings)
    }

    /// Lets the I/O threads read the tree until its next change.
    pub(crate) fn lend_tree(&mut self) {
        self.tree.lend();
    }

    /// Takes the tree back from the I/O threads, and shows the notes of each.
    pub(crate) fn visit_notes(&mut self, visit: impl FnMut(&mut Notes)) {
        self.tree.visit_notes(visit);
    }

    /// Applies a committed txn. `events` gets each change that can trigger watches.
    pub(crate) fn apply(&mut self, record: &TxnRecord<'_>, events: Events<'_>) -> Outcome {
        if self.tree.excerpt_bytes() > 0 {
            self.limit_excerpts();
        }
        let outcome = self.tree.change().apply_with_acls(&record.header, &record.txn, record.digest, events);
        self.sessions.apply(&record.header, &record.txn);
        self.is_tree_exact |= outcome.digest == DigestCheck::Match;
        self.digests_compared += u64::from(self.is_tree_exact && outcome.digest != DigestCheck::Absent);
        let zxid = record.header.zxid;
        if zxid.0.is_multiple_of(DIGEST_EVERY) {
            self.digests.push_back((zxid, self.tree.digest()));
            if self.digests.len() > DIGESTS_MAX {
                self.digests.pop_front();
            }
        }
        outcome
    }

    pub(crate) fn digests_compared(&self) -> u64 {
        self.digests_compared
    }

    /// The server has applied all txns that its leader had committed while it sent the snapshot.
    pub(crate) fn on_synchronized(&mut self) {
        self.is_tree_exact = true;
    }

    /// Warns if the digest of the tree after `zxid` is not the leader's. It covers the whole tree, so the digest after
    /// every later txn differs too: these are counted, and reported rarely.
    pub(crate) fn report_mismatch(&mut self, now: Now, zxid: Zxid, stats: &mut Stats, out: &mut Vec<Action>) {
        if !self.is_tree_exact {
            return;
        }
        stats.digest_mismatches += 1;
        let others = match self.mismatch_warning.admit(now.mono) {
            None => return,
            Some(0) => String::new(),
            Some(count) => format!("; they also differed after {count} other txns since the last report"),
        };
        let text = format!(
            "this server's tree differs from the leader's: the digests after txn {zxid} differ{others}"
        );
        out.push(Action::Log(Level::Warn, text));
    }

    pub(crate) fn replace(&mut self, tree: Tree, sessions: SessionTable) {
        (*self.tree.change(), self.sessions, self.dropped) = (tree, sessions, None);
    }

    /// Writes the member list to `/zookeeper/config`.
    pub(crate) fn set_config(&mut self, now: Now, members: &MemberList) {
        let text = members.to_dynamic_text();
        self.tree.change().set_config(text.as_bytes(), members.version as i64, now.wall.0);
    }

    /// Must be called when this server's role or the member list changes.
    pub(crate) fn review_voters(&mut self, zab: &Zab, settings: &Settings) {
        let voters = zab.members().quorum().voters();
        self.storage.alone.is_alone = settings.zab.standalone || voters.iter().eq([&settings.me]);
        self.change_voter_limits(|limits| limits.retain(voters));
    }

    pub(crate) fn submit(&mut self, ticket: Ticket, item: LogItem) {
        if matches!(item, LogItem::Truncate { reload: true, .. }) {
            self.abandon_snapshot();
            // Without a tree: the snapshot for which it was dropped has broken off.
            self.storage.only_reads_back = self.dropped.is_some();
        }
        self.storage.submit(ticket, item);
    }

    /// Has up to `bytes` of the log read for the learner on this link.
    pub(crate) fn read_log(&mut self, link: LinkId, from: LogPosition, upto: Zxid, bytes: usize) {
        self.storage.read_log(link, from, upto, bytes);
    }

    pub(crate) fn logged_between(&self, after: Zxid, upto: Zxid) -> u64 {
        self.storage.logged_between(after, upto)
    }

    pub(crate) fn on_disk_done(&mut self, done: BatchDone) -> Vec<StorageEvent> {
        let mut events = Vec::new();
        self.storage.on_done(done, &mut events);
        events
    }

    /// Ends a turn: hands out the batches for the disk. Returns true if the server is stopping and everything is on disk.
    pub(crate) fn flush(
        &mut self,
        now: Now,
        stopping: bool,
        metrics: &mut Metrics,
        out: &mut Vec<Action>,
    ) -> bool {
        self.warn_of_memory(now.mono, false, out);
        self.storage.flush(now.mono, &mut self.batches);
        if !self.storage.is_idle() {
            self.snapshot_pace.on_log_busy(now.mono);
        }
        if stopping && self.storage.is_idle() && !self.storage.is_checking_files() {
            self.storage.stop(&mut self.batches);
            if self.batches.is_empty() {
                return self.storage.bulk_is_idle();
            }
        }
        if self.batches.iter().any(|batch| batch.lane == Lane::Log) {
            metrics.on_log_write_begun(now);
        }
        out.extend(self.batches.drain(..).map(Action::Disk));
        false
    }

    /// Reports needed files that something else has deleted. Storage replaces them by a snapshot.
    pub(crate) fn review_needed_files(
        &mut self,
        now: Millis,
        zab: &Zab,
        stopping: bool,
        out: &mut Vec<Action>,
    ) {
        if stopping {
            self.storage.check_files_before_stop();
        }
        // The mark of an incomplete database may be gone too. With new files, that database would look complete.
        if zab.trust() != DatabaseState::Trusted {
            return;
        }
        let vanished = self.storage.review_needed_files(now, self.tree.last_zxid());
        if vanished.is_empty() {
            return;
        }
        let text = format!(
            "files that this server needs for its next start were deleted: {}. The server now starts a \
             new log file and writes a snapshot. A cleanup job must keep the three newest snapshots and \
             the three newest log files; `zkctl purge` is a safe alternative",
            vanished.join(", ")
        );
        out.push(Action::Log(Level::Warn, text));
    }

    /// Whether writes must be refused because disks are full: those of a quorum, or this server's.
    pub(crate) fn refuses_writes(&self, zab: &Zab) -> bool {
        zab.refuses_writes() || self.storage.gauge.may_have_reached_reserve()
    }

    /// Handles a measurement of the free disk space. Returns the new state if it differs from `before`.
    pub(crate) fn on_spaces(
        &mut self,
        spaces: Spaces,
        before: DiskSpace,
        out: &mut Vec<Action>,
    ) -> Option<DiskSpace> {
        self.spaces = Some(spaces);
        let room = self.storage.judge_disk_space(&spaces, self.snapshot_bytes());
        if !self.storage.is_writing_snapshot() {
            // Storage may have given up the snapshot, because its disk is full.
            self.abandon_snapshot();
        }
        if room == before {
            return None;
        }
        let mb = |space: Space| format!("{} of {} MB", space.free >> 20, space.total >> 20);
        let log = if spaces.shared { String::new() } else { format!(", dataLogDir {}", mb(spaces.log)) };
        let text = format!("disk space is {}: free in dataDir {}{log}", room.text(), mb(spaces.data));
        out.push(Action::Log(if room < before { Level::Warn } else { Level::Info }, text));
        Some(room)
    }
}
