//! Quotas: how many znodes and bytes of data there are at a path and below it, which
//! `/zookeeper/quota/PATH/zookeeper_stats` shows, and the limits in `zookeeper_limits` beside it.
//!
//! Each server writes the usage into its own tree, without a txn, as in Apache ZooKeeper. The usage follows from the other
//! znodes alone, so all servers show the same, also after a restart. `/` and `/zookeeper` have no usage, because servers
//! may differ in `/zookeeper/config`.

use super::{Tree, is_outside_digest, path};
use std::collections::BTreeMap;
use std::fmt;
use zkctl_proto::mutants::{self, Mutant};
use zkctl_proto::wire::quota::{LIMITS, Limit, Quota, USAGE};

/// The usage of at least this many znodes stays counted after its quota is deleted. Otherwise each of thousands of creates in
/// a multi could have them counted again.
const KEPT_FROM_ZNODES: i64 = 256;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Usage {
    /// The path itself counts too.
    znodes: i64,
    bytes: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PublishedUsage {
    usage: Usage,
    /// The znode that shows it; `None` if that was deleted.
    slot: Option<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExceededLimit {
    pub path: String,
    pub limit: Limit,
    pub max: i64,
    /// What the write would make of the usage.
    pub usage: i64,
}

impl fmt::Display for ExceededLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unit = if self.limit.counts_znodes() { "znodes" } else { "bytes" };
        let result = if self.limit.is_hard() { "refused" } else { "allowed" };
        let ExceededLimit { path, limit, max, usage } = self;
        write!(
            f,
            "quota of {path}: a write was {result}. Including that write, the subtree has {usage} {unit}; {}={max}",
            limit.key()
        )
    }
}

/// The usages that are kept up to date, by the path that is counted.
pub(super) type Usages = BTreeMap<String, PublishedUsage>;

/// The path whose usage the znode `path` shows; `None` if it shows none.
fn counted_path(path: &str) -> Option<&str> {
    let counted = path.strip_prefix(path::QUOTA)?.strip_suffix(USAGE)?.strip_suffix('/')?;
    let has_usage = counted.starts_with('/') && counted != path::ZOOKEEPER && !is_outside_digest(counted);
    has_usage.then_some(counted)
}

/// A path and those above it, without the root.
fn upwards(path: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(path), |&path| path::split(path).map(|(parent, _)| parent))
        .take_while(|path| !path.is_empty())
}

impl Tree {
    pub(super) fn begin_usage(&mut self, slot: u32, path: &str) {
        let Some(counted) = counted_path(path) else { return };
        let usage = self.usages.get(counted).map_or_else(|| self.count_usage(counted), |kept| kept.usage);
        let shown = PublishedUsage { usage, slot: Some(slot) };
        self.usages.insert(counted.to_owned(), shown);
        self.show(shown);
    }

    pub(super) fn begin_all_usages(&mut self) {
        if mutants::on(Mutant::UsageNotCountedAfterLoad) {
            return;
        }
        let mut todo: Vec<u32> = self.arena.find(path::QUOTA.as_bytes()).into_iter().collect();
        while let Some(slot) = todo.pop() {
            todo.extend(self.arena.children(slot));
            let path = self.path_of(slot);
            self.begin_usage(slot, &path);
        }
    }

    fn count_usage(&self, path: &str) -> Usage {
        let mut usage = Usage::default();
        let mut todo: Vec<u32> = self.arena.find(path.as_bytes()).into_iter().collect();
        while let Some(slot) = todo.pop() {
            todo.extend(self.arena.children(slot));
            usage.znodes += 1;
            usage.bytes += self.arena.node(slot).data_len() as i64;
        }
        usage
    }

    /// Adds a change at `path` to the usage of this path and of those above it.
    pub(super) fn change_usage(&mut self, path: &str, znodes: i64, bytes: i64) {
        if self.usages.is_empty() || (znodes, bytes) == (0, 0) {
            return;
        }
        for above in upwards(path) {
            let Some(shown) = self.usages.get_mut(above) else { continue };
            shown.usage.znodes += znodes;
            shown.usage.bytes += bytes;
            let shown = *shown;
            self.show(shown);
            if shown.slot.is_none() && shown.usage.znodes < KEPT_FROM_ZNODES {
                self.usages.remove(above);
            }
        }
    }

    /// Takes a znode that is about to be removed out of all usages.
    pub(super) fn remove_from_usages(&mut self, slot: u32) {
        if self.usages.is_empty() {
            return;
        }
        let path = self.path_of(slot);
        if let Some(counted) = counted_path(&path)
            && let Some(PublishedUsage { usage, .. }) = self.usages.remove(counted)
            && usage.znodes >= KEPT_FROM_ZNODES
        {
            self.usages.insert(counted.to_owned(), PublishedUsage { usage, slot: None });
        }
        let bytes = self.arena.node(slot).data_len() as i64;
        self.change_usage(&path, -1, -bytes);
    }

    /// Shows a usage again, after a client has written something else into the znode that shows it.
    pub(super) fn restore_usage(&mut self, path: &str) {
        if let Some(shown) = counted_path(path).and_then(|counted| self.usages.get(counted)) {
            self.show(*shown);
        }
    }

    fn show(&mut self, PublishedUsage { usage, slot }: PublishedUsage) {
        let Some(slot) = slot else { return };
        self.save_before_image(slot);
        let text = format!("count={},bytes={}", usage.znodes, usage.bytes);
        let len_before = self.arena.node(slot).data_len() as u64;
        self.arena.set_data(slot, Some(text.as_bytes()), 0);
        self.data_bytes = self.data_bytes - len_before + text.len() as u64;
    }

    /// The limit that a change at `path` would exceed; a hard one before a soft one. As in Apache ZooKeeper, only the nearest quota
    /// counts, and changes that are proposed and not yet applied do not. Hard limits count only if the server `enforces` them.
    pub(crate) fn exceeded_limit(
        &self,
        path: &str,
        znodes: i64,
        bytes: i64,
        enforces: bool,
    ) -> Option<ExceededLimit> {
        if self.usages.is_empty() {
            return None;
        }
        let (above, limits) = self.nearest_limits(path)?;
        let usage = self.usages.get(above).filter(|shown| shown.slot.is_some())?.usage;
        let kinds = [Limit::ZnodesHard, Limit::BytesHard, Limit::Znodes, Limit::Bytes];
        kinds.into_iter().filter(|limit| enforces || !limit.is_hard()).find_map(|limit| {
            let (change, before) =
                if limit.counts_znodes() { (znodes, usage.znodes) } else { (bytes, usage.bytes) };
            let (max, usage) = (limits.get(limit), before + change);
            let exceeds = change != 0 && max > -1 && usage > max;
            exceeds.then(|| ExceededLimit { path: above.to_owned(), limit, max, usage })
        })
    }

    /// The lowest path at or above `path` that has limits. It is searched downwards, so that a deep path is walked once.
    fn nearest_limits<'p>(&self, path: &'p str) -> Option<(&'p str, Quota)> {
        let (mut slot, mut len, mut nearest) = (self.arena.find(path::QUOTA.as_bytes())?, 0, None);
        let mut hasher = self.arena.hasher.clone();
        let mut below = Vec::with_capacity(path::QUOTA.len() + path.len() + 1 + LIMITS.len());
        below.extend_from_slice(path::QUOTA.as_bytes());
        for name in path.split('/').skip(1) {
            below.push(b'/');
            below.extend_from_slice(name.as_bytes());
            let Some(child) = self.arena.child(slot, name.as_bytes(), hasher.extend(&below)) else { break };
            (slot, len) = (child, len + 1 + name.len());
            below.push(b'/');
            below.extend_from_slice(LIMITS.as_bytes());
            let limits = self.arena.child(slot, LIMITS.as_bytes(), hasher.hash(&below));
            below.truncate(path::QUOTA.len() + len);
            let limits = limits.and_then(|at| self.arena.node(at).data());
            nearest = limits.map(|limits| (&path[..len], limits)).or(nearest);
        }
        nearest.map(|(above, limits)| (above, Quota::parse(limits)))
    }

    /// Panics if a usage is not that of the znodes, or is not shown.
    #[cfg(test)]
    pub(super) fn audit_usages(&self) {
        for (path, shown) in &self.usages {
            assert_eq!(shown.usage, self.count_usage(path), "usage of {path}");
            let Some(slot) = shown.slot else { continue };
            assert_eq!(self.path_of(slot), format!("{}{path}/{USAGE}", path::QUOTA));
            let text = format!("count={},bytes={}", shown.usage.znodes, shown.usage.bytes);
            assert_eq!(self.arena.node(slot).data(), Some(text.as_bytes()), "usage shown of {path}");
        }
    }
}
