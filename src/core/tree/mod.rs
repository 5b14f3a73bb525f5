//! The replicated tree of znodes: what is stored, and how a txn changes it.
//!
//! `Tree::apply` makes every change and updates the digest, except that a server writes its own copy of the member list
//! (`set_config`). Deliberately absent: sessions (`session`), permissions (`auth`), requests and replies (`pipeline`).

mod acl_table;
mod apply;
mod arena;
mod audit;
mod blocks;
pub mod charsets;
mod chunks;
mod columns;
mod excerpts;
mod expiry;
mod hint;
mod image;
mod index;
mod large;
mod loader;
mod owner;
pub mod path;
mod payloads;
mod pool;
mod prefetch;
mod quota;
mod saved;
pub mod shared;
mod slots;
mod sync;
pub mod watch;
mod watch_index;

pub use apply::{DigestCheck, Trigger};
pub(crate) use apply::{Events, Outcome, SubOutcome, new_stat, owner_of};
pub(crate) use columns::{ChosenChildren, Column};
pub(crate) use excerpts::{ExcerptId, Gap};
pub(crate) use expiry::ExpiryRule;
pub(crate) use hint::{Hint, Hints};
pub(crate) use image::CursorId;
pub(crate) use index::PathHasher;
pub(crate) use loader::Scanner;
pub use loader::{LoadError, Loader, Progress};
pub(crate) use owner::TTL_MAX_MS;
pub use owner::{ExtendedTypes, OwnerKind};
pub(crate) use prefetch::PREFETCHED;
pub(crate) use quota::ExceededLimit;
pub(crate) use watch::{Audience, WatcherType};
pub use watch::{WatchMode, WatchTable};

use crate::auth::SharedAcl;
use acl_table::{AclSlot, AclTable};
use arena::{Arena, NewNode, Node, ROOT};
use charsets::CharsetDigests;
use excerpts::Excerpts;
use image::Cursors;
use quota::Usages;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use zkctl_proto::format::snapshot::StoredStat;
use zkctl_proto::ids::SessionId;
use zkctl_proto::vitals::LargeKind;
use zkctl_proto::wire::acl::AclList;
use zkctl_proto::wire::reply::Stat;
use zkctl_proto::zxid::Zxid;

#[derive(Clone, Copy, Debug, Default)]
pub struct TreeOptions {
    /// Seed of the hash tables: random in a server, fixed in a simulation.
    pub seed: u64,
    /// Which values of `ephemeralOwner` hold a time to live.
    pub extended_types: ExtendedTypes,
}

pub struct Tree {
    options: TreeOptions,
    arena: Arena,
    acls: AclTable,
    /// Slots of each session's ephemerals.
    owners: BTreeMap<SessionId, BTreeSet<u32>>,
    /// Slots of containers and TTL znodes.
    expiring: BTreeSet<u32>,
    last_zxid: Zxid,
    digest: u64,
    charsets: CharsetDigests,
    data_bytes: u64,
    usages: Usages,
    cursors: Cursors,
    excerpts: Excerpts,
}

impl Tree {
    /// The tree of an empty database: `/`, `/zookeeper`, `/zookeeper/quota` and `/zookeeper/config`.
    pub fn new(options: TreeOptions) -> Tree {
        let mut tree = Tree::with_root_only(options);
        tree.complete();
        tree
    }

    /// Creates `/zookeeper`, `/zookeeper/quota` and `/zookeeper/config` where missing, as Apache ZooKeeper does. Then orders all children.
    fn complete(&mut self) {
        for path in [path::ZOOKEEPER, path::QUOTA, path::CONFIG] {
            let Some((parent_path, name)) = path::split(path) else { continue };
            let parent = self.arena.find(parent_path.as_bytes()).unwrap_or(ROOT);
            if self.find(path).is_some() {
                continue;
            }
            let config = path == path::CONFIG;
            let stat = StoredStat { aversion: if config { -1 } else { 0 }, ..StoredStat::default() };
            let acl = if config { self.acls.intern(AclList::READ_ONLY) } else { AclSlot::OPEN };
            let Hint { hash, content_crc, digest, .. } =
                Hint::of_new_znode(&self.arena.hasher, path, None, &stat);
            let (name, data, is_outside_digest) = (name.as_bytes(), Some(&[][..]), is_outside_digest(path));
            let new = NewNode { parent, name, hash, data, content_crc, stat: &stat, acl, is_outside_digest };
            self.insert(path, &new, digest);
        }
        self.arena.order_children(None);
    }

    fn with_root_only(options: TreeOptions) -> Tree {
        let mut tree = Tree {
            options,
            arena: Arena::new(options.seed),
            acls: AclTable::new(options.seed),
            owners: BTreeMap::new(),
            expiring: BTreeSet::new(),
            last_zxid: Zxid::ZERO,
            digest: 0,
            charsets: CharsetDigests::default(),
            // Apache ZooKeeper has the root under two paths, "" and "/", and counts the bytes of both.
            data_bytes: 1,
            usages: Usages::new(),
            cursors: Cursors::default(),
            excerpts: Excerpts::default(),
        };
        tree.digest = tree.arena.node(ROOT).digest().into();
        tree
    }

    pub(crate) fn options(&self) -> TreeOptions {
        self.options
    }

    pub(crate) fn acl_lists(&self) -> impl Iterator<Item = AclList<'_>> {
        self.acls.lists()
    }

    pub fn last_zxid(&self) -> Zxid {
        self.last_zxid
    }

    /// Sets the last zxid without applying a txn, as after loading a snapshot.
    pub fn set_last_zxid(&mut self, zxid: Zxid) {
        self.last_zxid = zxid;
    }

    /// Digest of the whole tree: the sum of the znodes' digests, as Apache ZooKeeper computes it (version 2).
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Number of znodes as `srvr` and `mntr` report it: they count the root twice.
    pub fn node_count(&self) -> usize {
        self.arena.live() + 1
    }

    /// Bytes of all paths and data: `zk_approximate_data_size` in `mntr`.
    pub fn data_size(&self) -> u64 {
        self.data_bytes
    }

    /// The memory of all znodes and ACLs, as the limit of the tree counts it.
    pub(crate) fn memory_bytes(&self) -> u64 {
        self.arena.memory_bytes() + self.acls.memory_bytes
    }

    /// The memory that deletes have freed, and that only znodes of the same size can use yet.
    pub(crate) fn unused_bytes(&self) -> u64 {
        self.arena.unused_bytes()
    }

    /// What it would add to `memory_bytes` if a znode got this ACL.
    pub(crate) fn memory_of_acl(&self, list: AclList<'_>) -> i64 {
        if list.is_null() || self.acls.find(list).is_some() { 0 } else { acl_table::memory_of(list) as i64 }
    }

    /// The bytes, kind and slot of each large value and long child list.
    pub(crate) fn large_znodes(&self) -> impl Iterator<Item = (u64, LargeKind, u32)> {
        self.arena.large.iter()
    }

    /// The next sequence number and the slot of each znode that has had very many children.
    pub(crate) fn high_counters(&self) -> impl Iterator<Item = (i32, u32)> {
        self.arena.large.counters().map(|index| (self.arena.node(index).stat().cversion, index))
    }

    pub(crate) fn path_of_slot(&self, index: u32) -> String {
        let mut path = Vec::new();
        self.arena.push_path(index, &mut path);
        if path.is_empty() { "/".into() } else { String::from_utf8_lossy(&path).into_owned() }
    }

    pub fn ephemeral_count(&self) -> usize {
        self.owners.values().map(BTreeSet::len).sum()
    }

    pub(crate) fn ephemeral_count_of(&self, session: SessionId) -> usize {
        self.owners.get(&session).map_or(0, BTreeSet::len)
    }

    pub(crate) fn owner_count(&self) -> usize {
        self.owners.len()
    }

    /// Lists up to `count` ephemerals with their sessions, in the order of session ids, beginning at `from`. The second
    /// result is where the next call continues; `None` after the last ephemeral.
    pub(crate) fn list_ephemerals(
        &self,
        from: EphemeralPlace,
        count: usize,
    ) -> (Vec<(SessionId, String)>, Option<EphemeralPlace>) {
        let slots = |session: SessionId| if session == from.session { from.slot.. } else { 0.. };
        let all = self.owners.range(from.session..);
        let mut all =
            all.flat_map(|(session, owned)| owned.range(slots(*session)).map(|slot| (*session, *slot)));
        let some = all.by_ref().take(count).map(|(session, slot)| (session, self.path_of(slot))).collect();
        (some, all.next().map(|(session, slot)| EphemeralPlace { session, slot }))
    }

    pub fn owning_sessions(&self) -> impl Iterator<Item = SessionId> {
        self.owners.keys().copied()
    }

    pub fn ephemerals(&self, session: SessionId) -> impl Iterator<Item = String> {
        self.ephemeral_znodes(session).map(|(path, _)| path)
    }

    /// Calls `visit` with each of a session's ephemerals whose path begins with `prefix`. A path is built only as far as it differs from
    /// the one before.
    pub(crate) fn visit_ephemerals(&self, session: SessionId, prefix: &str, mut visit: impl FnMut(&[u8])) {
        let (mut path, mut parent, mut parent_len) = (Vec::new(), ROOT, 0);
        for &index in self.owners.get(&session).into_iter().flatten() {
            let node = self.arena.node(index);
            if node.parent() != parent {
                path.clear();
                self.arena.push_path(node.parent(), &mut path);
                (parent, parent_len) = (node.parent(), path.len());
            }
            path.truncate(parent_len);
            path.push(b'/');
            path.extend_from_slice(node.name());
            if path.starts_with(prefix.as_bytes()) {
                visit(&path);
            }
        }
    }

    pub(crate) fn ephemeral_znodes(&self, session: SessionId) -> impl Iterator<Item = (String, Znode<'_>)> {
        let owned = self.owners.get(&session).into_iter().flatten();
        owned.map(|&index| (self.path_of(index), self.znode(index)))
    }

    /// Number of znodes whose ACL is unknown, because a fuzzy snapshot held only the ACL's id. They permit nothing to
    /// anyone. Replaying the log must give each of them its ACL: if the number is not 0 then, the history is corrupt.
    pub fn unresolved_acls(&self) -> usize {
        self.acls.unresolved_users()
    }

    pub fn find(&self, path: &str) -> Option<Znode<'_>> {
        self.arena.find(path.as_bytes()).map(|index| self.znode(index))
    }

    /// Whether this tree can be a later state of one with these `top_znodes`, from the same ensemble: one of those znodes is still
    /// there, or there are none to compare.
    pub(crate) fn can_follow(&self, earlier: &BTreeSet<(Vec<u8>, i64, i64)>) -> bool {
        earlier.is_empty() || !earlier.is_disjoint(&self.top_znodes())
    }

    /// Name, czxid and ctime of the persistent znodes below `/` that clients have created.
    pub(crate) fn top_znodes(&self) -> BTreeSet<(Vec<u8>, i64, i64)> {
        let all = self.arena.children(ROOT).map(|index| self.arena.node(index));
        let own = all.filter(|node| node.stat().czxid != 0);
        let persistent =
            own.filter(|n| OwnerKind::of(n.owner(), self.options.extended_types) == OwnerKind::Persistent);
        persistent.map(|n| (n.name().to_vec(), n.stat().czxid, n.stat().ctime)).collect()
    }

    fn znode(&self, index: u32) -> Znode<'_> {
        Znode { tree: self, index, node: self.arena.node(index) }
    }

    /// Number of znodes below `top`, at any depth.
    pub(crate) fn descendants(&self, top: Znode<'_>) -> usize {
        self.arena.descendants(top.index)
    }

    /// The version of the member list in `/zookeeper/config`; 0 if there is none.
    pub fn config_version(&self) -> u64 {
        let node = self.arena.find(path::CONFIG.as_bytes()).map(|index| self.arena.node(index));
        node.map_or(0, |node| node.stat().mzxid as u64)
    }

    /// Replaces the member list in `/zookeeper/config`, as a server does for itself when its role changes.
    /// `version` is the version of the member list, and becomes the znode's mzxid; `time` is the wall clock in
    /// milliseconds. This znode is not part of the digest, so servers may differ in it.
    pub fn set_config(&mut self, text: &[u8], version: i64, time: i64) {
        let Some(index) = self.arena.find(path::CONFIG.as_bytes()) else { return };
        self.save_before_image(index);
        let node = self.arena.node(index);
        let before = node.data_len() as u64;
        let stat = StoredStat { version: -1, mzxid: version, mtime: time, ..node.stat() };
        self.arena.set_data(index, Some(text), 0);
        self.arena.set_stat(index, &stat);
        self.data_bytes = self.data_bytes - before + text.len() as u64;
    }

    fn path_of(&self, index: u32) -> String {
        let mut path = Vec::new();
        self.arena.push_path(index, &mut path);
        String::from_utf8(path).unwrap_or_default()
    }

    /// Creates a znode, and adds it to the digest, the data size, the usages of quotas, and `owners` or `expiring`.
    fn insert(&mut self, path: &str, new: &NewNode<'_>, digest: u32) -> u32 {
        let index = self.arena.insert(new);
        self.excerpts.on_created(new.parent, index);
        if !new.is_outside_digest {
            self.replace_in_digest(0, digest);
            self.charsets.can_differ |= !new.name.is_ascii();
            self.add_to_charsets(index);
        }
        let (len, owner) = (new.data.map_or(0, <[u8]>::len), new.stat.owner);
        self.data_bytes += (path.len() + len) as u64;
        self.change_usage(path, 1, len as i64);
        match OwnerKind::of(owner, self.options.extended_types) {
            OwnerKind::Persistent => {}
            OwnerKind::Ephemeral(session) => {
                self.owners.entry(session).or_default().insert(index);
            }
            OwnerKind::Container | OwnerKind::Ttl(_) => {
                self.expiring.insert(index);
            }
        }
        index
    }

    /// Takes a znode that is about to be removed out of everything that `insert` added it to.
    fn remove_from_totals(&mut self, index: u32, path_len: usize) {
        self.remove_from_usages(index);
        self.remove_from_charsets(index);
        let node = self.arena.node(index);
        self.digest = self.digest.wrapping_sub(node.digest().into());
        self.data_bytes -= (path_len + node.data_len()) as u64;
        let session = match OwnerKind::of(node.owner(), self.options.extended_types) {
            OwnerKind::Persistent => return,
            OwnerKind::Ephemeral(session) => session,
            OwnerKind::Container | OwnerKind::Ttl(_) => {
                self.expiring.remove(&index);
                return;
            }
        };
        if let Some(owned) = self.owners.get_mut(&session)
            && owned.remove(&index)
            && owned.is_empty()
        {
            self.owners.remove(&session);
        }
    }

    /// Sets a znode's stat and updates the tree's digest.
    fn change_stat(&mut self, index: u32, stat: &StoredStat) {
        self.remove_from_charsets(index);
        let node = self.arena.node(index);
        let before = node.digest();
        let after = if node.is_outside_digest() { 0 } else { node_digest(node.content_crc(), stat) };
        self.arena.set_stat(index, stat);
        self.replace_in_digest(before, after);
        self.add_to_charsets(index);
    }

    fn replace_in_digest(&mut self, before: u32, after: u32) {
        self.digest = self.digest.wrapping_sub(before.into()).wrapping_add(after.into());
    }
}

/// About what a znode adds to `Tree::memory_bytes`, without its ACL.
pub(crate) fn memory_of_znode(path: &str, data_len: usize) -> i64 {
    let name = path::split(path).map_or(0, |(_, name)| name.len());
    (arena::ZNODE_BYTES + payloads::allocated(name + data_len)) as i64
}

/// Cloning it is faster than a new hasher, which looks up the processor's features.
static CRC: LazyLock<crc32fast::Hasher> = LazyLock::new(crc32fast::Hasher::new);

/// CRC-32 of a znode's path and data, from which `node_digest` continues. `path` is empty for the root.
pub(crate) fn content_crc(path: &[u8], data: Option<&[u8]>) -> u32 {
    let mut crc = CRC.clone();
    crc.update(path);
    crc.update(data.unwrap_or_default());
    crc.finalize()
}

/// A znode's digest: CRC-32 of path, data and stat. Znodes below `/zookeeper` have none (`is_outside_digest`).
pub(crate) fn node_digest(content_crc: u32, stat: &StoredStat) -> u32 {
    // Four whole blocks are faster than 60 bytes. The first four bytes clear the CRC's register, and the next four set it
    // to where `content_crc` left it.
    let mut bytes = [0xff; 4 + StoredStat::LEN];
    let czxid = stat.czxid ^ i64::from((!content_crc).swap_bytes()) << 32;
    bytes[4..].copy_from_slice(&StoredStat { czxid, ..*stat }.digest_bytes());
    let mut crc = CRC.clone();
    crc.update(&bytes);
    crc.finalize()
}

/// True for all znodes below `/zookeeper`, but not for `/zookeeper` itself.
pub(crate) fn is_outside_digest(path: &str) -> bool {
    path.strip_prefix(path::ZOOKEEPER).is_some_and(|rest| rest.starts_with('/'))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EphemeralPlace {
    session: SessionId,
    slot: u32,
}

impl EphemeralPlace {
    pub(crate) const FIRST: EphemeralPlace = EphemeralPlace { session: SessionId(i64::MIN), slot: 0 };
}

#[derive(Clone, Copy)]
pub struct Znode<'a> {
    tree: &'a Tree,
    index: u32,
    node: Node<'a>,
}

impl<'a> Znode<'a> {
    /// Identifies it for as long as it exists.
    pub(crate) fn index(self) -> u32 {
        self.index
    }

    /// The data; `None` if it was set to null.
    /// `None` for the root.
    pub fn parent(self) -> Option<Znode<'a>> {
        (self.index != ROOT).then(|| self.tree.znode(self.node.parent()))
    }

    pub fn data(self) -> Option<&'a [u8]> {
        self.node.data()
    }

    pub fn acl(self) -> AclList<'a> {
        self.tree.acls.list(self.node.acl())
    }

    /// The parsed form of `acl`; `None` stands for the open one.
    pub(crate) fn shared_acl(self) -> Option<&'a SharedAcl> {
        self.tree.acls.shared(self.node.acl())
    }

    pub fn stored(self) -> StoredStat {
        self.node.stat()
    }

    pub fn stat(self) -> Stat {
        client_stat(&self.node.stat(), self.node.data_len(), self.node.child_count(), self.tree.options)
    }

    pub fn child_count(self) -> usize {
        self.node.child_count() as usize
    }

    /// Names of the children, in no particular order.
    pub fn children(self) -> impl Iterator<Item = &'a [u8]> {
        self.tree.arena.children(self.index).map(|i| self.tree.arena.node(i).name())
    }

    /// The children, in the order of `children`.
    pub(crate) fn child_znodes(self) -> impl Iterator<Item = Znode<'a>> {
        self.tree.arena.children(self.index).map(|index| self.tree.znode(index))
    }

    /// The bytes that the names of the children take in an answer. A long list is not walked for that.
    pub(crate) fn listed_bytes(self) -> usize {
        self.tree.arena.listed_bytes(self.index)
    }

    pub fn owner(self) -> OwnerKind {
        OwnerKind::of(self.node.owner(), self.tree.options.extended_types)
    }

    pub(crate) fn digest(self) -> u32 {
        self.node.digest()
    }

    pub(crate) fn content_crc(self) -> u32 {
        self.node.content_crc()
    }
}

/// Converts a stored stat to what clients see. The stored cversion is the number of children created so far; clients
/// see the number of children created plus deleted. `ephemeralOwner` becomes 0 unless it is a session.
pub(crate) fn client_stat(stored: &StoredStat, data_len: usize, children: u32, options: TreeOptions) -> Stat {
    let owner = match OwnerKind::of(stored.owner, options.extended_types) {
        OwnerKind::Ephemeral(session) => session.0,
        _ => 0,
    };
    Stat {
        czxid: stored.czxid,
        mzxid: stored.mzxid,
        ctime: stored.ctime,
        mtime: stored.mtime,
        version: stored.version,
        cversion: stored.cversion.wrapping_mul(2).wrapping_sub(children as i32),
        aversion: stored.aversion,
        ephemeral_owner: owner,
        data_length: data_len as i32,
        num_children: children as i32,
        pzxid: stored.pzxid,
    }
}
