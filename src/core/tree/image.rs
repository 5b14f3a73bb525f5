//! Images of the tree, for snapshots and SNAP transfers. An image shows the tree exactly as it was between two txns,
//! though it is read in slices while later txns are applied.
//!
//! A cursor reads the slots in order, so parents come before their children. Before a txn changes or removes a znode
//! that a cursor has not read yet, the znode's record is saved for this cursor: its before-image. If a new znode takes
//! a slot that a cursor has not read yet, the slot is marked as empty for this cursor. Several cursors may be open at
//! once, each with an image of another moment.
//!
//! Deliberately absent: the layout of header, seals and checksums (`format::snapshot`), and when images are read (`server`).

use super::Tree;
use super::arena::Node;
use super::blocks::block_size;
use crate::auth::SharedAcl;
use std::collections::BTreeMap;
use zkctl_proto::format::snapshot::{self, NodeRecord};
use zkctl_proto::ids::SessionId;
use zkctl_proto::jute;
use zkctl_proto::mutant;
use zkctl_proto::zxid::Zxid;

/// The size of the pieces in which a whole snapshot is written.
const PIECE: usize = 1 << 20;

/// Id of a cursor. A tree never reuses one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CursorId(u64);

/// The moment that an image shows: the last txn that it includes, and the tree's digest after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ImagePoint {
    pub zxid: Zxid,
    pub digest: u64,
}

struct Cursor {
    border: ImagePoint,
    /// The sessions, and as much of the ACL table as is encoded.
    prologue: Vec<u8>,
    prologue_read: usize,
    /// The ACLs that are still to be encoded; the next one is the last. They can be most of a tree, so they are not copied.
    acls: Vec<(i64, SharedAcl)>,
    next: u32,
    /// Slots from here on were not in use when the cursor was opened.
    end: u32,
    /// Before-images of slots that are still to be read; `None` for a slot that was empty.
    saved: BTreeMap<u32, Option<Box<[u8]>>>,
    saved_bytes: usize,
    done: bool,
}

/// The memory of an entry in `Cursor::saved`, if the nodes of that map are half full.
const ENTRY_BYTES: usize = 40;

/// The memory of a before-image, with its entry and the allocator's rounding.
fn memory_of(record: &[u8]) -> usize {
    block_size(record.len()) + ENTRY_BYTES
}

impl Cursor {
    /// Encodes ACLs until more than `len` bytes of the prologue are unread, or no ACL is left.
    fn encode_acls(&mut self, len: usize) {
        while self.prologue.len() - self.prologue_read <= len {
            let Some((id, acl)) = self.acls.pop() else {
                return self.acls.shrink_to_fit();
            };
            self.prologue.drain(..std::mem::take(&mut self.prologue_read));
            snapshot::write_acl(&mut self.prologue, id, acl.list());
        }
    }

    fn needs_before_image(&self, index: u32) -> bool {
        index >= self.next && index < self.end && !self.saved.contains_key(&index)
    }
}

#[derive(Default)]
pub(super) struct Cursors {
    open: BTreeMap<CursorId, Cursor>,
    opened: u64,
}

impl Tree {
    /// Opens a cursor on the tree as it is now. `sessions` (ids, timeouts in milliseconds) are of the same moment.
    pub fn open_cursor(&mut self, sessions: impl ExactSizeIterator<Item = (SessionId, i32)>) -> CursorId {
        let mut prologue = Vec::with_capacity(64 + sessions.len() * 12);
        let count = mutant!(sessions.len(), SnapshotWithoutSessions => 0);
        jute::put_vec_len(&mut prologue, count);
        for (id, timeout_ms) in sessions.take(count) {
            snapshot::write_session(&mut prologue, id.0, timeout_ms);
        }
        jute::put_vec_len(&mut prologue, self.acls.len());
        let cursor = Cursor {
            border: ImagePoint { zxid: self.last_zxid, digest: self.digest },
            prologue,
            prologue_read: 0,
            acls: self.acls.by_descending_id(),
            next: 0,
            end: self.arena.end(),
            saved: BTreeMap::new(),
            saved_bytes: 0,
            done: false,
        };
        let id = CursorId(self.cursors.opened);
        self.cursors.opened += 1;
        self.cursors.open.insert(id, cursor);
        id
    }

    pub(crate) fn image_point(&self, id: CursorId) -> Option<ImagePoint> {
        self.cursors.open.get(&id).map(|c| c.border)
    }

    /// Appends about `budget` bytes of the image: the last znode may exceed it, and empty slots may yield nothing. True
    /// if the image is complete (the cursor must still be closed), or the cursor is not open.
    pub fn read_cursor(&mut self, id: CursorId, budget: usize, out: &mut Vec<u8>) -> bool {
        let Some(mut cursor) = self.cursors.open.remove(&id) else { return true };
        let from = out.len();
        cursor.encode_acls(budget.max(1));
        let sliced = (cursor.prologue.len() - cursor.prologue_read).min(budget.max(1));
        out.extend_from_slice(&cursor.prologue[cursor.prologue_read..cursor.prologue_read + sliced]);
        cursor.prologue_read += sliced;
        if cursor.prologue_read == cursor.prologue.len() {
            cursor.prologue = Vec::new();
            cursor.prologue_read = 0;
            self.read_nodes(&mut cursor, from, budget, out);
        }
        let done = cursor.done;
        self.cursors.open.insert(id, cursor);
        done
    }

    fn read_nodes(&mut self, cursor: &mut Cursor, from: usize, budget: usize, out: &mut Vec<u8>) {
        let mut paths = PathCache::default();
        // Empty slots take time but add no bytes, so the number of slots is limited as well.
        let mut steps = budget / 16 + 1;
        while cursor.next < cursor.end && steps > 0 {
            let index = cursor.next;
            cursor.next += 1;
            steps -= 1;
            match cursor.saved.remove(&index) {
                Some(Some(record)) => {
                    cursor.saved_bytes -= memory_of(&record);
                    out.extend_from_slice(&record);
                }
                None if self.arena.is_live(index) => {
                    let node = self.arena.node(index);
                    self.put_record(node, paths.of(self, index, node), out);
                }
                Some(None) => cursor.saved_bytes -= ENTRY_BYTES,
                None => {}
            }
            if out.len() - from >= budget {
                break;
            }
        }
        if cursor.next >= cursor.end && !cursor.done {
            jute::put_string(out, snapshot::END_PATH);
            cursor.done = true;
        }
    }

    pub fn close_cursor(&mut self, id: CursorId) {
        self.cursors.open.remove(&id);
    }

    /// Memory that a cursor's before-images take. If it grows too large, the caller reads faster or closes the cursor.
    pub fn saved_bytes(&self, id: CursorId) -> usize {
        self.cursors.open.get(&id).map_or(0, |c| c.saved_bytes)
    }

    /// Hands the tree and these sessions to `write` as a snapshot file, in pieces. For a tree that no server runs on.
    pub fn write_snapshot<E>(
        &mut self,
        sessions: impl ExactSizeIterator<Item = (SessionId, i32)>,
        mut write: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut bytes = Vec::new();
        let mut writer = snapshot::Writer::begin(&mut bytes);
        let cursor = self.open_cursor(sessions);
        let mut is_done = false;
        while !is_done {
            write(&std::mem::take(&mut bytes))?;
            is_done = self.read_cursor(cursor, PIECE, &mut bytes);
            writer.cover(&bytes);
        }
        self.close_cursor(cursor);
        writer.finish(&mut bytes, self.last_zxid(), self.digest());
        write(&bytes)
    }

    fn put_record(&self, node: Node<'_>, path: &[u8], out: &mut Vec<u8>) {
        // Cannot fail: all names were strings when the znodes were created.
        let path = std::str::from_utf8(path).unwrap_or_default();
        let record =
            NodeRecord { path, data: node.data(), acl_id: self.acls.id(node.acl()), stat: node.stat() };
        record.write(out);
    }

    /// Saves a znode's record for the cursors that have not read it, and its data for excerpts.
    /// Must precede any change or removal of the znode.
    pub(super) fn save_before_image(&mut self, index: u32) {
        self.excerpts.save_data(&self.arena, index);
        self.save_for_cursors(index);
    }

    /// Like `save_before_image`, for a change that leaves the data as it is.
    pub(super) fn save_for_cursors(&mut self, index: u32) {
        self.excerpts.save_stat(&self.arena, index);
        if self.cursors.open.is_empty() || !self.cursors.open.values().any(|c| c.needs_before_image(index)) {
            return;
        }
        let mut path = Vec::new();
        self.arena.push_path(index, &mut path);
        let mut record = Vec::new();
        self.put_record(self.arena.node(index), &path, &mut record);
        for cursor in self.cursors.open.values_mut().filter(|c| c.needs_before_image(index)) {
            cursor.saved_bytes += memory_of(&record);
            cursor.saved.insert(index, Some(record.clone().into_boxed_slice()));
        }
    }

    /// Marks a slot as empty for the cursors that have not read it yet. Must be called when a new znode has taken it.
    pub(super) fn mark_slot_empty(&mut self, index: u32) {
        for cursor in self.cursors.open.values_mut().filter(|c| c.needs_before_image(index)) {
            cursor.saved_bytes += ENTRY_BYTES;
            cursor.saved.insert(index, None);
        }
    }
}

/// The path of the last znode's parent, kept within one slice, since siblings often follow each other.
#[derive(Default)]
struct PathCache {
    parent: Option<u32>,
    parent_len: usize,
    path: Vec<u8>,
}

impl PathCache {
    fn of(&mut self, tree: &Tree, index: u32, node: Node<'_>) -> &[u8] {
        if index == super::ROOT {
            return b"";
        }
        if self.parent != Some(node.parent()) {
            self.path.clear();
            tree.arena.push_path(node.parent(), &mut self.path);
            self.parent = Some(node.parent());
            self.parent_len = self.path.len();
        }
        self.path.truncate(self.parent_len);
        self.path.push(b'/');
        self.path.extend_from_slice(node.name());
        &self.path
    }
}
