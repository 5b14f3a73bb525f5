//! The part of a change that can be computed without the tree: the hashes of its path, and the checksums of the znode.
//!
//! Recovery computes hints while it reads, which the runtime does in another thread than the one that builds the tree.

use super::index::PathHasher;
use super::{PREFETCHED, Tree, content_crc, new_stat, node_digest, owner_of, path};
use zkctl_proto::format::snapshot::StoredStat;
use zkctl_proto::wire::txn::{Txn, TxnHeader, TxnRecord};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Hint {
    pub(super) hash: u32,
    pub(super) parent_hash: u32,
    pub(super) content_crc: u32,
    /// Of a new znode only.
    pub(super) digest: u32,
}

impl Hint {
    pub(super) fn of_path(hasher: &PathHasher, path: &str) -> Hint {
        let parent = path::split(path).map_or("", |(parent, _)| parent);
        Hint {
            hash: hasher.hash(path.as_bytes()),
            parent_hash: hasher.hash(parent.as_bytes()),
            ..Hint::default()
        }
    }

    pub(super) fn of_new_znode(
        hasher: &PathHasher,
        path: &str,
        data: Option<&[u8]>,
        stat: &StoredStat,
    ) -> Hint {
        let content_crc = content_crc(path.as_bytes(), data);
        Hint { content_crc, digest: node_digest(content_crc, stat), ..Hint::of_path(hasher, path) }
    }

    /// The hint for a txn that is no multi.
    #[inline]
    pub(super) fn of(hasher: &PathHasher, header: &TxnHeader, txn: &Txn<'_>) -> Hint {
        match *txn {
            Txn::Create(create) => {
                let stat = new_stat(header.zxid, header.time, owner_of(create.kind, header.session));
                Hint::of_new_znode(hasher, create.path, create.data, &stat)
            }
            Txn::Delete { path } => Hint::of_path(hasher, path),
            Txn::SetData { path, data, .. } => {
                let content_crc = content_crc(if path == "/" { b"" } else { path.as_bytes() }, data);
                Hint { hash: hasher.hash(path.as_bytes()), content_crc, ..Hint::default() }
            }
            _ => Hint::default(),
        }
    }

    /// Appends one hint for each operation of a txn.
    pub(crate) fn push_all(hasher: &PathHasher, record: &TxnRecord<'_>, hints: &mut Vec<Hint>) {
        let TxnRecord { header, txn, .. } = record;
        match txn {
            Txn::Multi(multi) => hints.extend(multi.iter().map(|(_, txn)| Hint::of(hasher, header, &txn))),
            single => hints.push(Hint::of(hasher, header, single)),
        }
    }
}

/// Hints that are taken in order, for the changes of one tree.
#[derive(Default)]
pub(crate) struct Hints<'a> {
    rest: &'a [Hint],
    /// How many of `rest` are prefetched.
    prefetched: usize,
}

impl<'a> Hints<'a> {
    pub(crate) fn new(hints: &'a [Hint]) -> Hints<'a> {
        Hints { rest: hints, prefetched: 0 }
    }

    /// Drops hints until `count` are left: those of txns that were not applied.
    pub(crate) fn keep_last(&mut self, count: usize) {
        self.rest = &self.rest[self.rest.len() - count..];
    }

    #[inline]
    pub(super) fn next(&mut self, tree: &Tree) -> Option<Hint> {
        let (first, rest) = self.rest.split_first()?;
        if self.prefetched == 0 {
            tree.arena.index.prefetch(self.rest.iter().take(PREFETCHED).map(|hint| hint.hash));
            self.prefetched = PREFETCHED;
        }
        (self.rest, self.prefetched) = (rest, self.prefetched - 1);
        Some(*first)
    }
}
