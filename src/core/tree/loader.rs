//! Builds a tree from an image: the body of a snapshot or of a SNAP transfer, in chunks of any size.
//!
//! The image may be ours or Apache's, and may be fuzzy. Znodes may come in any order in which parents come before their
//! children. An ACL id without a list in the image permits nothing until the log is replayed
//! (`Tree::unresolved_acls`). Deliberately absent: header, seals and checksums (`format::snapshot`).

use super::arena::ROOT;
use super::{Tree, TreeOptions, content_crc, path};
use thiserror::Error as ThisError;
use zkctl_proto::format::snapshot::{self, NodeRecord};
use zkctl_proto::ids::SessionId;
use zkctl_proto::jute::{Error, Reader};
use zkctl_proto::limits;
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

pub struct Loader {
    tree: Tree,
    sessions: Vec<(SessionId, i32)>,
    section: Section,
    root_seen: bool,
    /// Path of the last znode's parent, and its slot: siblings often follow each other.
    parent_path: String,
    parent: u32,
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
            parent_path: String::new(),
            parent: ROOT,
        }
    }

    /// Reads all complete records of a chunk. If there is none, nothing is consumed, and the caller must come back with
    /// a longer chunk. A znode's data takes at most `limits::RECORD_BYTES_MAX` bytes.
    pub fn push(&mut self, bytes: &[u8]) -> Result<Progress, LoadError> {
        let mut reader = Reader::with_field_max(bytes, limits::RECORD_BYTES_MAX);
        let mut consumed = 0;
        loop {
            if matches!(self.section, Section::Done) {
                return Ok(Progress { consumed, done: true });
            }
            match self.step(&mut reader) {
                Ok(()) => consumed = reader.position(),
                Err(LoadError::Jute(Error::Short(_))) => return Ok(Progress { consumed, done: false }),
                Err(error) => return Err(error),
            }
        }
    }

    fn step(&mut self, reader: &mut Reader<'_>) -> Result<(), LoadError> {
        match &mut self.section {
            Section::SessionCount => self.section = Section::Sessions(snapshot::read_count(reader)?),
            Section::Sessions(0) => self.section = Section::AclCount,
            Section::Sessions(left) => {
                let (id, timeout_ms) = snapshot::read_session(reader)?;
                self.sessions.push((SessionId(id), timeout_ms));
                *left -= 1;
            }
            Section::AclCount => self.section = Section::Acls(snapshot::read_count(reader)?),
            Section::Acls(0) => self.section = Section::Nodes,
            Section::Acls(left) => {
                let (id, list) = snapshot::read_acl(reader)?;
                self.tree.acls.load(id, list);
                *left -= 1;
            }
            Section::Nodes => {
                let from = reader.position();
                match NodeRecord::read(reader)? {
                    Some(record) => self.add(&record)?,
                    None => self.section = Section::Done,
                }
                self.node_bytes += (reader.position() - from) as u64;
                if self.tree.arena.live() == SAMPLE {
                    let rest = self.size_hint.saturating_sub(self.node_bytes);
                    let more = (rest / (self.node_bytes / SAMPLE as u64).max(1)) as usize;
                    self.tree.arena.reserve(more.min(limits::LOAD_RESERVE_ZNODES));
                }
            }
            Section::Done => {}
        }
        Ok(())
    }

    fn add(&mut self, record: &NodeRecord<'_>) -> Result<(), LoadError> {
        let tree = &mut self.tree;
        if record.path.is_empty() {
            if std::mem::replace(&mut self.root_seen, true) {
                return Err(LoadError::Twice("/".into()));
            }
            let acl = tree.acls.use_id(record.acl_id);
            let root = tree.arena.node_mut(ROOT);
            root.set_data(record.data);
            root.set_stat(&record.stat);
            root.acl = acl;
            root.content_crc = content_crc(b"", record.data);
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
        if parent_path != self.parent_path {
            self.parent = tree.arena.find(parent_path.as_bytes()).ok_or_else(orphan)?;
            self.parent_path.clear();
            self.parent_path.push_str(parent_path);
        }
        if tree.arena.child(self.parent, name.as_bytes()).is_some() {
            return Err(LoadError::Twice(record.path.into()));
        }
        let hidden = super::is_outside_digest(record.path);
        let acl = tree.acls.use_id(record.acl_id);
        let index = tree.arena.insert(self.parent, name.as_bytes(), record.data, &record.stat, hidden);
        tree.arena.node_mut(index).acl = acl;
        tree.add_to_totals(index, record.path);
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
        self.tree.add_system_znodes();
        self.tree.begin_all_usages();
        self.tree.set_last_zxid(zxid);
        Ok((self.tree, self.sessions))
    }
}
