//! `zkctl snapshot`: inspects and compares snapshot files, including those of Apache ZooKeeper.
//!
//! The whole file is held in memory, without building the server's tree. The caller decompresses it
//! (`format::compressed`).

use std::collections::BTreeMap;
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

/// Number of znodes in a subtree, and the total size of their data and paths.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    pub znodes: u64,
    pub bytes: u64,
}

/// A path as snapshots store it: the root is the empty string.
fn stored(path: &str) -> &str {
    path.trim_end_matches('/')
}

/// How many levels `path` is below `top`; `None` if it is outside that subtree.
fn depth_below(top: &str, path: &str) -> Option<usize> {
    let rest = path.strip_prefix(top)?;
    (rest.is_empty() || rest.starts_with('/')).then(|| rest.matches('/').count())
}

impl<'a> Snapshot<'a> {
    /// The znodes at and below a path.
    pub fn below(&self, top: &str) -> impl Iterator<Item = &NodeRecord<'a>> {
        let top = stored(top).to_owned();
        self.znodes.values().filter(move |znode| depth_below(&top, znode.path).is_some())
    }

    /// The subtree size of each znode down to `depth` levels below `top`. Empty if `top` does not exist.
    pub fn sizes(&self, top: &str, depth: usize) -> BTreeMap<&'a str, Size> {
        let top = stored(top);
        let mut sizes: BTreeMap<&str, Size> = BTreeMap::new();
        for znode in self.below(top) {
            let mut path = znode.path;
            while let Some(level) = depth_below(top, path) {
                if level <= depth {
                    let size = sizes.entry(path).or_default();
                    size.znodes += 1;
                    size.bytes += (znode.path.len() + znode.data.map_or(0, <[u8]>::len)) as u64;
                }
                match path.rfind('/') {
                    Some(at) if level > 0 => path = &path[..at],
                    _ => break,
                }
            }
        }
        sizes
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

/// All znodes that differ between two snapshots, by path.
pub fn differences<'a>(first: &Snapshot<'a>, second: &Snapshot<'a>) -> Vec<(&'a str, Difference)> {
    let paths: std::collections::BTreeSet<&str> =
        first.znodes.keys().chain(second.znodes.keys()).copied().collect();
    let compare = |path: &&'a str| match (first.znodes.get(path), second.znodes.get(path)) {
        (Some(_), None) => Some((*path, Difference::OnlyInFirst)),
        (None, Some(_)) => Some((*path, Difference::OnlyInSecond)),
        (Some(a), Some(b)) => {
            // ACL ids differ between servers, so compare the ACLs themselves.
            let acl = first.acls.get(&a.acl_id) != second.acls.get(&b.acl_id);
            let data = a.data.unwrap_or_default() != b.data.unwrap_or_default();
            (acl || data || a.stat != b.stat).then_some((*path, Difference::Changed { data, acl }))
        }
        (None, None) => None,
    };
    paths.iter().filter_map(compare).collect()
}
