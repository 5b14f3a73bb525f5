//! Inspects and compares snapshots that are in memory, including those of Apache ZooKeeper, without building the server's tree.
//!
//! The caller decompresses them. Files of any size are read by `snapshot_scan`.

use std::collections::{BTreeMap, BTreeSet};
pub use zkctl_client::subtree::Size;
use zkctl_client::subtree::Sizes;
use zkctl_client::subtree::path::{order, relative};
use zkctl_proto::format::snapshot::{
    HEADER_LEN, NodeRecord, SnapshotError, Tail, Verifier, read_acl, read_count, read_session,
};
use zkctl_proto::jute::Reader;
use zkctl_proto::limits;
use zkctl_proto::wire::acl::AclList;

/// The contents of a snapshot. Znodes are sorted by path; the root's path is empty.
#[derive(Debug)]
pub struct Snapshot<'a> {
    /// Session ids with their timeouts in milliseconds.
    pub sessions: Vec<(i64, i32)>,
    pub acls: BTreeMap<i64, AclList<'a>>,
    pub znodes: BTreeMap<&'a str, NodeRecord<'a>>,
    pub tail: Tail,
}

/// Reads a snapshot and checks its checksums.
pub fn read(bytes: &[u8]) -> Result<Snapshot<'_>, SnapshotError> {
    let mut verifier = Verifier::begin(bytes)?;
    let mut reader = Reader::with_field_max(&bytes[HEADER_LEN..], limits::RECORD_BYTES_MAX);
    let sessions =
        (0..read_count(&mut reader)?).map(|_| read_session(&mut reader)).collect::<Result<_, _>>()?;
    let acls = (0..read_count(&mut reader)?).map(|_| read_acl(&mut reader)).collect::<Result<_, _>>()?;
    let mut znodes = BTreeMap::new();
    while let Some(znode) = NodeRecord::read(&mut reader)? {
        znodes.insert(znode.path, znode);
    }
    let end = HEADER_LEN + reader.position();
    verifier.cover(&bytes[HEADER_LEN..end]);
    Ok(Snapshot { sessions, acls, znodes, tail: verifier.tail(&bytes[end..])? })
}

impl<'a> Snapshot<'a> {
    /// The znodes at and below a path.
    pub fn below(&self, top: &str) -> impl Iterator<Item = &NodeRecord<'a>> {
        let top = top.to_owned();
        self.znodes.values().filter(move |znode| relative(&top, znode.path).is_some())
    }

    /// The same in tree order, with their paths relative to `top`.
    fn in_tree_order(&self, top: &str) -> Vec<(&'a str, &NodeRecord<'a>)> {
        let mut znodes: Vec<_> =
            self.znodes.values().filter_map(|znode| Some((relative(top, znode.path)?, znode))).collect();
        znodes.sort_by(|(a, _), (b, _)| order(a, b));
        znodes
    }

    /// The subtree size of each znode down to `depth` levels below `top`. Empty if `top` does not exist.
    pub fn sizes(&self, top: &str, depth: usize) -> BTreeMap<&'a str, Size> {
        let mut sizes = Sizes::new(top.trim_end_matches('/'), depth, limits::JUTE_MAX_BUFFER);
        for (path, znode) in self.in_tree_order(top) {
            sizes.add(path, znode.data.map_or(0, <[u8]>::len) as u64);
        }
        let stored = |(path, size): (String, Size)| Some((self.znodes.get(path.as_str())?.path, size));
        sizes.finish().subtrees.into_iter().filter_map(stored).collect()
    }
}

/// How a znode differs between two snapshots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Difference {
    OnlyInFirst,
    OnlyInSecond,
    /// If neither flag is set, only the stat differs.
    Changed {
        data: bool,
        acl: bool,
    },
}

impl Difference {
    /// Compares two znodes, each given as its data, its ACL, and what else counts. `None` if they are equal.
    pub fn between<Data: PartialEq, Acl: PartialEq, Rest: PartialEq>(
        first: Option<(Data, Acl, Rest)>,
        second: Option<(Data, Acl, Rest)>,
    ) -> Option<Difference> {
        match (first, second) {
            (Some(a), Some(b)) => (a != b).then(|| Difference::Changed { data: a.0 != b.0, acl: a.1 != b.1 }),
            (Some(_), None) => Some(Difference::OnlyInFirst),
            (None, second) => second.map(|_| Difference::OnlyInSecond),
        }
    }
}

/// All znodes that differ between two snapshots, by path.
pub fn differences<'a>(first: &Snapshot<'a>, second: &Snapshot<'a>) -> Vec<(&'a str, Difference)> {
    let paths: BTreeSet<&str> = first.znodes.keys().chain(second.znodes.keys()).copied().collect();
    // ACL ids differ between servers, so compare the ACLs themselves.
    let parts = |snapshot: &Snapshot<'a>, path: &str| {
        let znode = snapshot.znodes.get(path)?;
        Some((znode.data.unwrap_or_default(), snapshot.acls.get(&znode.acl_id).copied(), znode.stat))
    };
    let compare = |path| Some((path, Difference::between(parts(first, path), parts(second, path))?));
    paths.into_iter().filter_map(compare).collect()
}
