//! Snapshots, in slices: writing this server's own to disk, reading the tree for a learner, and loading the leader's.

use super::Database;
use super::snapshot_pace::SnapshotPace;
use crate::server::common::{Action, CommandId, ConfFacts, Level};
use crate::server::metrics::Metrics;
use crate::session::SessionTable;
use crate::tree::{CursorId, Loader, Tree, TreeOptions};
use crate::zab::Zab;
use std::collections::BTreeSet;
use zkctl_proto::jute::{Error, Reader};
use zkctl_proto::mutant;
use zkctl_proto::time::Millis;
use zkctl_proto::wire::quorum::SNAP_SIGNATURE;
use zkctl_proto::zxid::Zxid;

/// If more than `saved_bytes_max` of before-images are held, one turn reads up to this many slices of this server's own
/// snapshot without waiting for the disk.
const HURRY_SLICES: usize = 4;
/// Bytes of before-images held for a cursor, above which the cursor is read faster.
pub(crate) const SAVED_BYTES_MAX: usize = 64 << 20;
/// A snapshot rests only while its before-images take less than this part of their room, so that rests do not get it postponed.
const RESTING_SAVED_PART: usize = 8;
/// It rests only while the log has grown by less than this part of what the snapshot has written.
const RESTING_LOG_PART: u64 = 2;
/// Estimated bytes of a znode in a snapshot, beside path and data.
const ZNODE_BYTES: u64 = 96;

pub(crate) struct IncomingSnapshot {
    zxid: Zxid,
    /// `None` when all znodes have arrived.
    loader: Option<Box<Loader>>,
    /// The loaded tree and sessions. They replace the server's own when the signature at the end of the stream has
    /// arrived.
    loaded: Option<Box<(Tree, SessionTable)>>,
}

/// What is compared of this server's tree when a snapshot replaces it.
pub(super) struct Outline {
    last_zxid: Zxid,
    digest: u64,
    top_znodes: BTreeSet<(Vec<u8>, i64, i64)>,
}

impl Outline {
    fn of(tree: &Tree) -> Outline {
        Outline { last_zxid: tree.last_zxid(), digest: tree.digest(), top_znodes: tree.top_znodes() }
    }
}

/// What some bytes of a SNAP stream were. The numbers are the bytes used.
pub(crate) enum SnapshotPiece {
    /// Too few to be used.
    Nothing,
    Znodes(usize),
    /// The rest of the znodes. Only the signature follows.
    LastZnodes(usize),
    Signature(usize),
}

impl IncomingSnapshot {
    /// Loads the next bytes, and has `database` write them to a file. An error says why the stream is invalid.
    pub(crate) fn push(&mut self, database: &mut Database, bytes: &[u8]) -> Result<SnapshotPiece, String> {
        let Some(loader) = &mut self.loader else {
            let mut reader = Reader::new(bytes);
            return match reader.string() {
                Ok(SNAP_SIGNATURE) => Ok(SnapshotPiece::Signature(reader.position())),
                Ok(other) => Err(format!("the stream ends with `{other}` instead of its signature")),
                Err(Error::Short(_)) => Ok(SnapshotPiece::Nothing),
                Err(e) => Err(e.to_string()),
            };
        };
        let progress = loader.push(bytes).map_err(|e| e.to_string())?;
        database.memory.incoming_tree = if progress.done { 0 } else { loader.memory_bytes() };
        let used = progress.consumed;
        match self.loader.take_if(|_| progress.done) {
            None if used == 0 => Ok(SnapshotPiece::Nothing),
            None => {
                database.storage.incoming_bytes(bytes[..used].to_vec(), None);
                Ok(SnapshotPiece::Znodes(used))
            }
            Some(loader) => {
                let (tree, sessions) = loader.finish(self.zxid).map_err(|e| e.to_string())?;
                database.storage.incoming_bytes(bytes[..used].to_vec(), Some(tree.digest()));
                self.loaded = Some(Box::new((tree, SessionTable::from_loaded(sessions))));
                Ok(SnapshotPiece::LastZnodes(used))
            }
        }
    }
}

impl Database {
    /// Estimated size in bytes of a snapshot of the tree.
    pub(crate) fn snapshot_bytes(&self) -> u64 {
        self.tree.data_size() + ZNODE_BYTES * self.tree.node_count() as u64
    }

    /// Begins to read a snapshot of the present state. The tree may change meanwhile.
    pub(crate) fn open_cursor(&mut self) -> CursorId {
        self.tree.change().open_cursor(self.sessions.iter())
    }

    /// Appends the next slice to `out`. Returns true after the last one.
    pub(crate) fn read_cursor(&mut self, cursor: CursorId, slice: usize, out: &mut Vec<u8>) -> bool {
        self.tree.change().read_cursor(cursor, slice, out)
    }

    pub(crate) fn close_cursor(&mut self, cursor: CursorId) {
        self.tree.change().close_cursor(cursor);
    }

    pub(crate) fn begin_incoming(&mut self, zxid: Zxid, seed: u64) -> IncomingSnapshot {
        let loader = Box::new(Loader::new(TreeOptions { seed, ..self.tree.options() }, 0));
        self.abandon_snapshot();
        self.storage.begin_incoming(zxid);
        IncomingSnapshot { zxid, loader: Some(loader), loaded: None }
    }

    /// Frees the tree's memory for the one that is about to replace it.
    pub(crate) fn drop_tree(&mut self) {
        self.dropped = Some(Outline::of(&self.tree));
        *self.tree.change() = Tree::new(self.tree.options());
    }

    /// Replaces tree and sessions by a snapshot that has arrived completely. `is_exact` is false if it may be fuzzy.
    pub(crate) fn install(
        &mut self,
        snapshot: IncomingSnapshot,
        zab: &Zab,
        conf: &ConfFacts,
        out: &mut Vec<Action>,
    ) {
        self.abandon_snapshot();
        let Some((tree, sessions)) = snapshot.loaded.map(|loaded| *loaded) else { return };
        let own = self.dropped.take().unwrap_or_else(|| Outline::of(&self.tree));
        if !tree.can_follow(&own.top_znodes) {
            self.keep_other_database(own.last_zxid, conf, out);
        }
        self.storage.alone.incoming_is_same = own.last_zxid >= zab.durable() && own.digest == tree.digest();
        self.storage.alone.has_diverged = zab.has_diverged();
        self.storage.alone.last_shared = zab.last_shared();
        self.replace(tree, sessions);
        self.is_tree_exact = zab.leader_is_zkctl();
    }

    /// This server has data of its own, and nothing of it is in the leader's database. The server has joined another
    /// ensemble, so no other server may have the data: its files are not deleted.
    fn keep_other_database(&mut self, last: Zxid, conf: &ConfFacts, out: &mut Vec<Action>) {
        self.storage.set_database_aside();
        let mut dirs = vec![conf.data_dir.as_str(), &conf.data_log_dir];
        dirs.dedup();
        let text = format!(
            "this server's database has nothing in common with the leader's, and is being replaced. The \
             old log and snapshots (last zxid {last}) are kept as zkctl.replaced.* in {}. If this server \
             was meant to bring its data into the ensemble, stop all servers and see \"Grow a standalone \
             server by hand\" in docs/operating/membership.md; otherwise delete the files",
            dirs.join(" and ")
        );
        out.push(Action::Log(Level::Warn, text));
    }

    /// Has a snapshot written for an admin command. `take_snapshot_request` returns `id` when it is on disk.
    pub(crate) fn request_snapshot(&mut self, id: CommandId) -> Result<(), String> {
        let last = self.tree.last_zxid();
        let refusal = match () {
            () if self.requested_snapshot.is_some() => "a snapshot was already requested",
            () if last == Zxid::ZERO => "the database is empty",
            () if !self.storage.request_snapshot() => "the disk has no space for a snapshot",
            () => {
                self.requested_snapshot = Some((id, last));
                return Ok(());
            }
        };
        Err(refusal.into())
    }

    /// The admin command that a snapshot of `written` completes.
    pub(crate) fn take_snapshot_request(&mut self, written: Zxid) -> Option<CommandId> {
        self.requested_snapshot.take_if(|(_, from)| written >= *from).map(|(id, _)| id)
    }

    /// Writes the next slice of this server's own snapshot. Begins one if it is due, unless the server is `stopping` and has
    /// all its files.
    pub(crate) fn continue_snapshot(
        &mut self,
        now: Millis,
        stopping: bool,
        slice_bytes: usize,
        metrics: &mut Metrics,
        out: &mut Vec<Action>,
    ) {
        if self.snapshot_cursor.is_none()
            && (!stopping || self.storage.lacks_file())
            && self.tree.last_zxid().0 > 0
            && self.storage.wants_snapshot(self.snapshot_bytes())
        {
            // The snapshot is named after the last applied zxid: recovery replays the log from there.
            self.storage.begin_snapshot(self.tree.last_zxid());
            metrics.on_snapshot_begun(self.tree.last_zxid());
            self.snapshot_cursor = Some(self.open_cursor());
            self.snapshot_pace = SnapshotPace::default();
        }
        let Some(cursor) = self.snapshot_cursor else { return };
        if mutant!(self.tree.saved_bytes(cursor) > self.budget().snapshot_max(), BeforeImagesUnbounded => false)
        {
            let text = "a snapshot is postponed: znodes changed while the snapshot was being written, and there is \
                not enough memory to keep their old values";
            out.push(Action::Log(Level::Warn, text.into()));
            return self.abandon_snapshot();
        }
        let is_paced = !stopping && self.snapshot_pace.is_log_in_use(now) && !self.is_snapshot_urgent(cursor);
        if self.snapshot_pace.waits(now, is_paced, self.storage.has_unwritten_snapshot_bytes()) {
            return;
        }
        for slice in 0.. {
            let hurry = slice < HURRY_SLICES && self.tree.saved_bytes(cursor) > self.saved_bytes_max();
            if !hurry && !self.storage.can_take_snapshot_bytes() {
                return;
            }
            let mut body = Vec::with_capacity(slice_bytes + 4096);
            let border = self.tree.image_point(cursor);
            let done = self.read_cursor(cursor, slice_bytes, &mut body);
            let end = if done { border.map(|b| b.digest) } else { None };
            let completes_piece = self.snapshot_pace.on_slice(now, body.len() as u64, is_paced);
            self.storage.snapshot_bytes(body, end);
            if done {
                self.close_cursor(cursor);
                self.snapshot_cursor = None;
                return;
            }
            if completes_piece {
                return self.storage.sync_snapshot();
            }
        }
    }

    /// The bytes of before-images above which this server's own snapshot hurries. A larger tree takes longer, so it needs more.
    fn saved_bytes_max(&self) -> usize {
        let room = self.budget().snapshot_max() / RESTING_SAVED_PART;
        SAVED_BYTES_MAX.max((self.snapshot_bytes() as usize / RESTING_SAVED_PART).min(room))
    }

    /// Whether the snapshot that is being written must not rest: its old values take much memory, the log grows too fast beside it, or it
    /// replaces a deleted file.
    fn is_snapshot_urgent(&self, cursor: CursorId) -> bool {
        let saved_max = self.saved_bytes_max().min(self.budget().snapshot_max() / RESTING_SAVED_PART);
        self.tree.saved_bytes(cursor) > saved_max
            || self.storage.logged_since_snapshot() > self.snapshot_pace.written() / RESTING_LOG_PART
            || self.storage.lacks_file()
    }

    /// Stops writing this server's own snapshot: the tree is about to be replaced, the disk is full, or the server stops.
    pub(crate) fn abandon_snapshot(&mut self) {
        if let Some(cursor) = self.snapshot_cursor.take() {
            self.close_cursor(cursor);
            self.storage.abandon_snapshot();
            // A snapshot that an admin command waits for begins again.
            if self.requested_snapshot.is_some() {
                self.storage.request_snapshot();
            }
        }
    }
}
