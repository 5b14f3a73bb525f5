//! Watches the memory that this process really uses, which the tree's limit does not count.

use crate::logging;
use crate::startup::memory::{limit, read};
use rustix::process::{Resource, getrlimit};
use std::path::Path;
use zkctl_core::server::{MemoryLimit, Server, limit_memory, tree_bytes};
use zkctl_proto::config::{ExtraSettings, ServerConfig};
use zkctl_proto::memory::{cgroup_limit, number};

/// The memory is looked at whenever the tree has changed by so many bytes.
const STEP_BYTES: u64 = 1 << 20;
/// The tree stops growing when less than this is left, but within a sixteenth and an eighth of the memory.
const MARGIN_BYTES: u64 = 32 << 20;

fn bytes_of(text: &str, key: &str) -> Option<u64> {
    number(Some(text), key).map(|kb| kb << 10)
}

/// Lowers the tree's default limit while the process is about to run out of memory. The allocator cannot use
/// all that deletes have freed for values of another size.
pub(crate) struct Backstop {
    limit: MemoryLimit,
    /// The key of a figure in `/proc/self/status`, with its limit and its last value, in bytes.
    usages: Vec<(&'static str, u64, u64)>,
    tree: u64,
    was_large: bool,
    /// The lowered limit that was last logged.
    lowered: Option<u64>,
}

impl Backstop {
    pub(crate) fn new(config: &ServerConfig) -> Option<Backstop> {
        let limit = limit(config).filter(|_| ExtraSettings::of(config).tree_limit_mb.is_none())?;
        let [data, all] = [Resource::Data, Resource::As].map(|resource| getrlimit(resource).current);
        let machine = bytes_of(&read(Path::new("/proc/meminfo")).unwrap_or_default(), "MemTotal:");
        let resident = cgroup_limit("self", read).into_iter().chain(machine).min();
        let limits = [("VmData:", data), ("VmSize:", all), ("RssAnon:", resident)];
        let usages = limits.into_iter().filter_map(|(key, max)| Some((key, max?, 0))).collect();
        Some(Backstop { limit, usages, tree: 0, was_large: false, lowered: None })
    }

    pub(crate) fn review(&mut self, server: &mut Server) {
        let tree = tree_bytes(server);
        if tree.abs_diff(self.tree) < STEP_BYTES {
            return;
        }
        let status = read(Path::new("/proc/self/status")).unwrap_or_default();
        if let Some(tree) = self.new_limit(tree, &status) {
            limit_memory(server, MemoryLimit { tree, ..self.limit });
        }
    }

    fn new_limit(&mut self, tree: u64, status: &str) -> Option<u64> {
        self.was_large |= tree > self.limit.capacity / 4;
        let has_grown = std::mem::replace(&mut self.tree, tree) < tree && self.was_large;
        let (mut is_closing_in, mut has_room) = (false, true);
        for (key, max, last) in &mut self.usages {
            let used = bytes_of(status, key).unwrap_or(0);
            let (margin, rise) =
                (MARGIN_BYTES.clamp(*max / 16, *max / 8), used.saturating_sub(std::mem::replace(last, used)));
            // A larger rise is an arena that the allocator has reserved, and has yet to fill.
            is_closing_in |= used + margin > *max && (1..=MARGIN_BYTES).contains(&rise);
            // What a process has reserved hardly shrinks, but much of it is free again after many deletes.
            has_room &= used + if self.lowered > Some(2 * tree) { margin / 2 } else { 2 * margin } <= *max;
        }
        if has_grown && is_closing_in && tree < self.limit.tree {
            if self.lowered.is_none_or(|before| tree < before / 2) {
                self.lowered = Some(tree);
                let mb = tree >> 20;
                logging::warn(&format!(
                    "memory is fragmented, so the tree is limited to {mb} MB; a restart may lift that"
                ));
            }
            return Some(tree);
        }
        (has_room && self.lowered.take().is_some()).then_some(self.limit.tree)
    }
}

#[test]
fn the_limit_is_lowered_only_while_a_growing_tree_takes_the_last_memory() {
    let limit = MemoryLimit { tree: 200 << 20, capacity: 200 << 20 };
    let usages = vec![("VmData:", 400 << 20, 0)];
    let mut backstop = Backstop { limit, usages, tree: 0, was_large: false, lowered: None };
    // An arena is reserved and filled; deletes; gaps are filled; memory runs out; it is returned.
    for (tree, used, lowered) in [
        (60, 370, None),
        (190, 370, None),
        (30, 372, None),
        (40, 372, None),
        (42, 374, Some(42)),
        (30, 374, None),
        (25, 300, Some(200)),
        (60, 300, None),
        (62, 374, None),
        (64, 376, Some(64)),
        (30, 376, Some(200)),
    ] {
        let new = backstop.new_limit(tree << 20, &format!("VmData: {} kB", used << 10));
        assert_eq!(new.map(|bytes| bytes >> 20), lowered, "a tree of {tree} MB");
    }
}
