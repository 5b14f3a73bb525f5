//! The requests of a load in the shape that RaftKeeper has published from a production ClickHouse. Of nine requests, three are multis of
//! five operations, two are lists of 1,000 children, and four read a value.
//!
//! A session depends on nothing that an earlier one has left, so a lost connection causes no later errors.

use super::BenchOptions;
use super::connection::{Connection, Kind};
use super::requests::{Templates, creates_dir, key_path, keys_dir, value};
use crate::connection::put_request;
use zkctl_proto::prng::Prng;
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::put_multi_end;
use zkctl_proto::wire::request::{CreateRequest, MultiOp, PathIntRequest, SetDataRequest, WatchedRequest};

/// The children of a table's znode. There is a table for each this many keys.
const TABLE_PARTS: u64 = 1000;
/// Znodes that a multi creates, and that the session's next multi deletes.
const BLOCKS: u64 = 2;

pub(super) struct ClickHouse {
    keys: (String, u64),
    tables: Vec<String>,
    /// The parent of each connection's blocks.
    block_dirs: Vec<String>,
    /// Whether each connection's present session has created blocks.
    has_blocks: Vec<bool>,
    data: Vec<u8>,
}

impl ClickHouse {
    pub(super) fn new(root: &str, options: &BenchOptions) -> ClickHouse {
        ClickHouse {
            keys: (keys_dir(root), options.keys),
            tables: (0..options.keys.div_ceil(TABLE_PARTS)).map(|n| format!("{root}/table-{n}")).collect(),
            block_dirs: (0..options.connections).map(|n| creates_dir(root, n)).collect(),
            has_blocks: vec![false; options.connections],
            data: value(options.value_bytes),
        }
    }

    /// The znodes that must exist before the first request, parents first.
    pub(super) fn znodes(&self) -> impl Iterator<Item = String> {
        let parts = |table| (0..TABLE_PARTS).map(move |part| format!("{table}/20240101_{part}_{part}_0"));
        self.tables.iter().chain(&self.block_dirs).cloned().chain(self.tables.iter().flat_map(parts))
    }

    /// Appends the next request of connection `n`.
    pub(super) fn issue(
        &mut self,
        n: usize,
        connection: &mut Connection,
        at: u64,
        templates: &Templates,
        prng: &mut Prng,
    ) {
        if connection.is_new() {
            self.has_blocks[n] = false;
        }
        let key = prng.below(self.keys.1);
        match prng.below(9) {
            0..3 => self.insert(n, connection, at, key),
            3..5 => {
                let (xid, path) =
                    (connection.begin(Kind::Read, at), &self.tables[(key / TABLE_PARTS) as usize]);
                put_request(&mut connection.out, xid, OpCode::GetChildren2, |out| {
                    WatchedRequest { path, watch: false }.encode(out)
                });
            }
            _ => {
                let xid = connection.begin(Kind::Read, at);
                templates.get.put(&mut connection.out, xid, key);
            }
        }
    }

    /// Creates new blocks, deletes the last ones, and changes the znode of `key`.
    fn insert(&mut self, n: usize, connection: &mut Connection, at: u64, key: u64) {
        let (xid, first, data) =
            (connection.begin(Kind::Write, at), connection.created, Some(&self.data[..]));
        let had_blocks = std::mem::replace(&mut self.has_blocks[n], true);
        let blocks = |first: u64| (first..first + BLOCKS).map(|block| key_path(&self.block_dirs[n], block));
        connection.created += BLOCKS;
        put_request(&mut connection.out, xid, OpCode::Multi, |out| {
            for path in blocks(first) {
                let request = CreateRequest { path: &path, data, acl: AclList::OPEN, flags: 0, ttl_ms: None };
                MultiOp::Create(OpCode::Create, request).encode(out);
            }
            if had_blocks {
                for path in blocks(first - BLOCKS) {
                    MultiOp::Delete(PathIntRequest { path: &path, value: -1 }).encode(out);
                }
            }
            let path = &key_path(&self.keys.0, key);
            MultiOp::SetData(SetDataRequest { path, data, version: -1 }).encode(out);
            put_multi_end(out);
        });
    }
}
