//! Builds a tree from an image: the body of a snapshot or of a SNAP transfer, in chunks of any size.
//!
//! The image may be ours or Apache's, and may be fuzzy. Znodes may come in any order in which parents come before their
//! children. An ACL id without a list in the image permits nothing until the log is replayed
//! (`Tree::unresolved_acls`). Deliberately absent: header, seals and checksums (`format::snapshot`).

use super::arena::{NewNode, ROOT};
use super::{Hint, Hints, PathHasher, Tree, TreeOptions, path};
use thiserror::Error as ThisError;
use zkctl_proto::format::snapshot::{self, NodeRecord};
use zkctl_proto::ids::SessionId;
use zkctl_proto::jute::{Error, Reader};
use zkctl_proto::limits;
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::zxid::Zxid;

#[derive(Clone, Debug, PartialEq, Eq, ThisError)]
pub enum LoadError {
    #[error("{0}")]
    Jute(#[from] Error),
    #[error("znode {0} has no parent")]
    Orphan(String),
    #[error("znode {0} occurs twice")]
    Twice(String),
    #[error("`{0}` is not a valid path")]
    Path(String),
    #[error("the image ends too early")]
    Unfinished,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// Number of bytes read. The caller puts the rest at the beginning of the next chunk.
    pub consumed: usize,
    /// Whether the image is complete. Bytes after the first `consumed` ones are then not part of it.
    pub done: bool,
}

/// The part of the image that is read next. `Sessions` and `Acls` hold how many records are left.
enum Section {
    SessionCount,
    Sessions(usize),
    AclCount,
    Acls(usize),
    Nodes,
    Done,
}

enum Item<'a> {
    Session(SessionId, i32),
    Acl(i64, AclList<'a>),
    Node(NodeRecord<'a>),
}

impl Section {
    /// Reads the next record; `None` at the end of the image. After an error, `reader` is where the record begins.
    #[inline]
    fn next<'a>(&mut self, reader: &mut Reader<'a>) -> Result<Option<Item<'a>>, Error> {
        loop {
            let mut ahead = reader.clone();
            let (section, item) = match *self {
                Section::SessionCount => (Section::Sessions(snapshot::read_count(&mut ahead)?), None),
                Section::Sessions(0) => (Section::AclCount, None),
                Section::Sessions(left) => {
                    let (id, timeout_ms) = snapshot::read_session(&mut ahead)?;
                    (Section::Sessions(left - 1), Some(Item::Session(SessionId(id), timeout_ms)))
                }
                Section::AclCount => (Section::Acls(snapshot::read_count(&mut ahead)?), None),
                Section::Acls(0) => (Section::Nodes, None),
                Section::Acls(left) => {
                    let (id, list) = snapshot::read_acl(&mut ahead)?;
                    (Section::Acls(left - 1), Some(Item::Acl(id, list)))
                }
                Section::Nodes => match NodeRecord::read(&mut ahead)? {
                    Some(record) => (Section::Nodes, Some(Item::Node(record))),
                    None => (Section::Done, None),
                },
                Section::Done => return Ok(None),
            };
            (*self, *reader) = (section, ahead);
            if item.is_some() {
                return Ok(item);
            }
        }
    }
}

/// Reads an image ahead of its `Loader`: finds where records end, and computes the hints for the znodes.
pub(crate) struct Scanner {
    section: Section,
    hasher: PathHasher,
}

impl Scanner {
    pub(crate) fn new(options: TreeOptions) -> Scanner {
        Scanner { section: Section::SessionCount, hasher: PathHasher::new(options.seed) }
    }

    /// Like `Loader::push`. A malformed record is an error only if it is the first: those before it are loaded first.
    pub(crate) fn push(&mut self, bytes: &[u8], hints: &mut Vec<Hint>) -> Result<Progress, LoadError> {
        let mut reader = Reader::with_field_max(bytes, limits::RECORD_BYTES_MAX);
        let done = loop {
            match self.section.next(&mut reader) {
                Ok(Some(Item::Node(node))) => {
                    hints.push(Hint::of_new_znode(&self.hasher, node.path, node.data, &node.stat))
                }
                Ok(Some(_)) => {}
                Ok(None) => break true,
                Err(Error::Short(_)) => break false,
                Err(_) if reader.position() > 0 => break false,
                Err(error) => return Err(error.into()),
            }
        };
        Ok(Progress { consumed: reader.position(), done })
    }
}

pub struct Loader {
    tree: Tree,
    sessions: Vec<(SessionId, i32)>,
    section: Section,
    root_seen: bool,
    size_hint: u64,
    node_bytes: u64,
}

/// After this many znodes, the index is sized by their average size and `size_hint`.
const SAMPLE: usize = 1 << 14;

impl Loader {
    /// `size_hint` is the image's approximate size in bytes, or 0 if unknown. It only saves time.
    pub fn new(options: TreeOptions, size_hint: u64) -> Loader {
        Loader {
            size_hint,
            node_bytes: 0,
            tree: Tree::with_root_only(options),
            sessions: Vec::new(),
            section: Section::SessionCount,
            root_seen: false,
        }
    }

    /// The memory of the znodes that have been read.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.tree.memory_bytes()
    }

    /// Reads all complete records of a chunk. If there is none, nothing is consumed, and the caller must come back with
    /// a longer chunk. A znode's data takes at most `limits::RECORD_BYTES_MAX` bytes.
    pub fn push(&mut self, bytes: &[u8]) -> Result<Progress, LoadError> {
        self.push_hinted(bytes, &[])
    }

    /// `hints` are what a `Scanner` has computed for the same bytes, or there are none.
    pub(crate) fn push_hinted(&mut self, bytes: &[u8], hints: &[Hint]) -> Result<Progress, LoadError> {
        let mut reader = Reader::with_field_max(bytes, limits::RECORD_BYTES_MAX);
        let mut hints = Hints::new(hints);
        let done = loop {
            let from = reader.position();
            match self.section.next(&mut reader) {
                Ok(Some(Item::Session(id, timeout_ms))) => self.sessions.push((id, timeout_ms)),
                Ok(Some(Item::Acl(id, list))) => self.tree.acls.load(id, list),
                Ok(Some(Item::Node(node))) => {
                    let compute =
                        || Hint::of_new_znode(&self.tree.arena.hasher, node.path, node.data, &node.stat);
                    let hint = hints.next(&self.tree).unwrap_or_else(compute);
                    self.add(&node, hint)?;
                    self.size_index(reader.position() - from);
                }
                Ok(None) => break true,
                Err(Error::Short(_)) => break false,
                Err(error) => return Err(error.into()),
            }
        };
        Ok(Progress { consumed: reader.position(), done })
    }

    /// Counts a znode's record of `bytes` towards the `SAMPLE`.
    fn size_index(&mut self, bytes: usize) {
        self.node_bytes += bytes as u64;
        if self.tree.arena.live() == SAMPLE {
            let rest = self.size_hint.saturating_sub(self.node_bytes);
            let more = (rest / (self.node_bytes / SAMPLE as u64).max(1)) as usize;
            self.tree.arena.index.reserve(more.min(limits::LOAD_RESERVE_ZNODES));
        }
    }

    fn add(&mut self, record: &NodeRecord<'_>, hint: Hint) -> Result<(), LoadError> {
        let tree = &mut self.tree;
        if record.path.is_empty() {
            if std::mem::replace(&mut self.root_seen, true) {
                return Err(LoadError::Twice("/".into()));
            }
            let acl = tree.acls.use_id(record.acl_id);
            tree.arena.set_data(ROOT, record.data, hint.content_crc);
            tree.arena.set_stat(ROOT, &record.stat);
            tree.arena.replace_acl(ROOT, acl);
            let root = tree.arena.node(ROOT);
            tree.data_bytes += root.data_len() as u64;
            tree.digest = root.digest().into();
            return Ok(());
        }
        let (parent_path, name) = match path::split(record.path) {
            Some((parent_path, name)) if !name.is_empty() => (parent_path, name),
            _ => return Err(LoadError::Path(record.path.into())),
        };
        let orphan = || LoadError::Orphan(record.path.into());
        if !self.root_seen {
            return Err(orphan());
        }
        let parent = tree.arena.find_parent(parent_path.as_bytes(), hint.parent_hash).ok_or_else(orphan)?;
        if tree.arena.child(parent, name.as_bytes(), hint.hash).is_some() {
            return Err(LoadError::Twice(record.path.into()));
        }
        let new = NewNode {
            parent,
            name: name.as_bytes(),
            hash: hint.hash,
            data: record.data,
            content_crc: hint.content_crc,
            stat: &record.stat,
            acl: tree.acls.use_id(record.acl_id),
            is_outside_digest: super::is_outside_digest(record.path),
        };
        tree.insert(record.path, &new, hint.digest);
        Ok(())
    }

    /// Returns the tree and the sessions, which are ids with timeouts in milliseconds. `zxid` comes from the snapshot's
    /// name or from the SNAP packet. Creates `/zookeeper`, `/zookeeper/quota` and `/zookeeper/config` if an old image
    /// lacks them.
    pub fn finish(mut self, zxid: Zxid) -> Result<(Tree, Vec<(SessionId, i32)>), LoadError> {
        if !matches!(self.section, Section::Done) || !self.root_seen {
            return Err(LoadError::Unfinished);
        }
        self.tree.acls.purge();
        self.tree.complete();
        self.tree.begin_all_usages();
        self.tree.set_last_zxid(zxid);
        Ok((self.tree, self.sessions))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;
    use zkctl_proto::jute;
    use zkctl_proto::wire::opcode::OpCode;
    use zkctl_proto::wire::txn::{CreateKind, CreateTxn, Txn, TxnHeader, TxnRecord};

    /// A multi that deletes those of the paths that exist, and creates the others.
    fn multi(zxid: u64, paths: &[String], existing: &mut BTreeSet<String>) -> Vec<u8> {
        let mut out = Vec::new();
        TxnHeader { session: SessionId(1), cxid: 1, zxid: Zxid(zxid), time: 1, op: OpCode::Multi }
            .write(&mut out);
        jute::put_vec_len(&mut out, paths.len());
        for path in paths {
            let (kind, mut body) = (CreateKind::Plain { ephemeral: false }, Vec::new());
            if existing.remove(path) {
                jute::put_i32(&mut out, OpCode::Delete.wire());
                Txn::Delete { path }.write(&mut body);
            } else {
                existing.insert(path.clone());
                jute::put_i32(&mut out, OpCode::Create.wire());
                Txn::Create(CreateTxn { path, data: None, acl: AclList::OPEN, kind, parent_cversion: -1 })
                    .write(&mut body);
            }
            jute::put_buffer(&mut out, &body);
        }
        out
    }

    fn reloaded(tree: &mut Tree) -> Tree {
        let (cursor, mut image) = (tree.open_cursor(std::iter::empty()), Vec::new());
        while !tree.read_cursor(cursor, 1 << 20, &mut image) {}
        let mut loader = Loader::new(tree.options(), 0);
        loader.push(&image).unwrap();
        loader.finish(tree.last_zxid()).unwrap().0
    }

    proptest! {
        #[test]
        fn a_restart_keeps_the_order_of_children(
            txns in prop::collection::vec((prop::collection::vec("/a(/[xy])?/[0-5]", 1..6), any::<bool>()), 1..30),
        ) {
            let (mut trees, mut existing) = ([(); 2].map(|()| Tree::new(TreeOptions::default())), BTreeSet::new());
            let parents = ["/a", "/a/y", "/a/x"].map(String::from);
            for (zxid, (paths, restarts)) in (1..).zip([(parents.to_vec(), false)].into_iter().chain(txns)) {
                let bytes = multi(zxid, &paths, &mut existing);
                let record = TxnRecord::decode(&bytes).unwrap();
                for tree in &mut trees {
                    let outcome = tree.apply(&record.header, &record.txn, None, &mut |_| {});
                    prop_assert!(outcome.err.is_ok());
                }
                if restarts {
                    trees[1] = reloaded(&mut trees[1]);
                }
                for parent in parents.iter().map(String::as_str).chain(["/", "/zookeeper"]) {
                    let [running, restarted] = trees.each_ref().map(|tree| Vec::from_iter(tree.find(parent).unwrap().children()));
                    prop_assert_eq!(running, restarted, "{}", parent);
                }
                for tree in &trees {
                    tree.audit();
                    prop_assert_eq!(tree.descendants(tree.find("/a").unwrap()), existing.len() - 1);
                }
            }
        }
    }
}
