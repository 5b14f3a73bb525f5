//! How much of its memory a server lets clients fill, by the files of /proc and /sys that the caller reads.

use crate::config::ServerConfig;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// What a server needs beside its tree, for requests, recent txns and buffers: this part of the memory, and these bytes.
const OVERHEAD_PART: u64 = 8;
const OVERHEAD_BYTES: u64 = 48 << 20;
/// An rlimit also counts what is reserved and not used: the stacks of threads, and the allocator's arenas.
const RESERVED_BYTES: u64 = 128 << 20;
/// This part of every limit is left for the gaps in the pages of the tree and the allocator.
const ALLOCATOR_PART: u64 = 12;

/// mimalloc serves a larger allocation than this alone in any build, and can use its memory for any size once it is freed.
pub const SHARED_ALLOCATION_MAX: usize = 512 << 10;

/// A cgroup that limits a process.
struct Cgroup {
    dir: PathBuf,
    limit: u64,
}

/// Where a hierarchy may show the cgroup `path`: mount points, each with the cgroup's path below it.
fn places<'a>(mountinfo: &'a str, is_v2: bool, path: &'a str) -> BTreeSet<(&'a str, &'a Path)> {
    let place = |line: &'a str| {
        let (mount, file_system) = line.split_once(" - ")?;
        let is_v1 =
            file_system.starts_with("cgroup ") && file_system.split([' ', ',']).any(|it| it == "memory");
        let mut fields = mount.split(' ').skip(3);
        let (root, point) = (fields.next()?, fields.next()?);
        let is_it = if is_v2 { file_system.starts_with("cgroup2 ") } else { is_v1 };
        is_it.then_some((point, Path::new(path).strip_prefix(root).ok()?))
    };
    let usual = if is_v2 { "/sys/fs/cgroup" } else { "/sys/fs/cgroup/memory" };
    mountinfo.lines().filter_map(place).chain([(usual, Path::new(path.trim_start_matches('/')))]).collect()
}

/// The cgroup of a process and its parents, as far as they have limits. A container may see its own cgroup as the root.
fn cgroups(process: &str, read: impl Fn(&Path) -> Option<String>) -> Vec<Cgroup> {
    let mountinfo = read(Path::new("/proc/self/mountinfo")).unwrap_or_default();
    let lines = read(Path::new(&format!("/proc/{process}/cgroup"))).unwrap_or_default();
    let mut found = Vec::new();
    for (controllers, path) in lines.lines().filter_map(|line| line.split_once(':')?.1.split_once(':')) {
        let sources = match controllers {
            // Above `memory.high` the kernel throttles a process until it hardly runs.
            "" => [("memory.max", ""), ("memory.high", "")],
            // Version 1 also tells the limit of parents that a container cannot see.
            _ if controllers.split(',').any(|name| name == "memory") => {
                [("memory.limit_in_bytes", ""), ("memory.stat", "hierarchical_memory_limit ")]
            }
            _ => continue,
        };
        for (point, below) in places(&mountinfo, controllers.is_empty(), path) {
            for dir in below.ancestors().map(|group| Path::new(point).join(group)) {
                let limits =
                    sources.iter().filter_map(|(file, key)| number(read(&dir.join(file)).as_deref(), key));
                found.extend(limits.min().map(|limit| Cgroup { dir, limit }));
            }
        }
    }
    found
}

/// The lowest limit of the cgroup and its parents, in bytes.
pub fn cgroup_limit(process: &str, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    cgroups(process, read).iter().map(|cgroup| cgroup.limit).min()
}

/// How many more bytes all processes of the cgroup can take before the kernel kills one. The page cache counts as free.
pub fn cgroup_headroom(process: &str, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let headroom = |cgroup: &Cgroup| {
        let stat = read(&cgroup.dir.join("memory.stat"));
        let bytes = |v1: &str, v2: &str| number(stat.as_deref(), v1).or_else(|| number(stat.as_deref(), v2));
        let used = bytes("total_rss ", "anon ")? + bytes("total_shmem ", "shmem ").unwrap_or(0);
        Some(cgroup.limit.saturating_sub(used + bytes_in_sockets(stat.as_deref()).unwrap_or(0)))
    };
    cgroups(process, &read).iter().filter_map(headroom).min()
}

/// The socket buffers that count towards the lowest limit, in bytes. `None` unless that is a limit of cgroup v2.
pub fn cgroup_socket_bytes(process: &str, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let lowest = cgroups(process, &read).into_iter().min_by_key(|cgroup| cgroup.limit)?;
    bytes_in_sockets(read(&lowest.dir.join("memory.stat")).as_deref())
}

fn bytes_in_sockets(stat: Option<&str>) -> Option<u64> {
    number(stat, "sock ")
}

/// The number that follows `key` at the start of a line.
pub fn number(text: Option<&str>, key: &str) -> Option<u64> {
    text?.lines().find_map(|line| line.strip_prefix(key))?.split_whitespace().next()?.parse().ok()
}

/// What the kernel allows a process, in bytes.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The least of its cgroups and the machine.
    pub resident: Option<u64>,
    /// The least of its rlimits for data and address space.
    pub mapped: Option<u64>,
}

impl Limits {
    /// `process` is a pid, or `self`.
    pub fn of(process: &str, read: impl Fn(&Path) -> Option<String>) -> Limits {
        let (limits, meminfo) =
            (read(Path::new(&format!("/proc/{process}/limits"))), read(Path::new("/proc/meminfo")));
        let kb = |key| number(meminfo.as_deref(), key);
        let machine = kb("MemTotal:").map(|memory| (memory + kb("SwapTotal:").unwrap_or(0)) << 10);
        let rlimits = ["Max data size", "Max address space"].map(|key| number(limits.as_deref(), key));
        Limits {
            resident: cgroup_limit(process, read).into_iter().chain(machine).min(),
            mapped: rlimits.into_iter().flatten().min(),
        }
    }

    /// How many more bytes the process can take before its rlimits refuse them.
    pub fn mapped_headroom(self, process: &str, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
        let limit = self.mapped?;
        let used = number(read(Path::new(&format!("/proc/{process}/status"))).as_deref(), "RssAnon:")? << 10;
        Some(limit.saturating_sub(used + RESERVED_BYTES.min(limit / 2)))
    }

    /// The bytes that clients can fill.
    pub fn capacity(self) -> Option<u64> {
        let usable =
            |all: u64, reserved: u64| all.saturating_sub(reserved + all / ALLOCATOR_PART).max(all / 4);
        let limits =
            [self.resident.map(|all| usable(all, 0)), self.mapped.map(|all| usable(all, RESERVED_BYTES))];
        let memory = limits.into_iter().flatten().min()?;
        Some((memory - memory / OVERHEAD_PART).saturating_sub(OVERHEAD_BYTES).max(memory / 4))
    }
}

/// The bytes that clients can fill in a process.
pub fn capacity(process: &str, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    Limits::of(process, read).capacity()
}

/// `zkctl.treeLimitMb` in bytes, or else the capacity.
pub fn tree_limit(config: &ServerConfig, capacity: Option<u64>) -> Option<u64> {
    config.zkctl.tree_limit_mb.map(|mb| mb << 20).or(capacity).filter(|bytes| *bytes > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lowest_limit_of_either_version_counts() {
        let files = [
            ("/sys/fs/cgroup/memory.max", "900\n"),
            ("/sys/fs/cgroup/pod/memory.max", "500\n"),
            ("/sys/fs/cgroup/pod/zk/memory.max", "max\n"),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "700\n"),
        ];
        let read = |file: &Path| Some(files.iter().find(|(name, _)| Path::new(name) == file)?.1.to_owned());
        for (cgroups, limit) in [
            ("0::/\n", Some(900)),
            ("0::/pod/zk\n", Some(500)),
            ("5:cpu:/pod\n4:memory:/docker/abc\n", Some(700)),
            ("5:cpu:/pod\n", None),
        ] {
            let read =
                |file: &Path| if file.starts_with("/proc") { Some(cgroups.to_owned()) } else { read(file) };
            assert_eq!(cgroup_limit("self", read), limit, "{cgroups}");
        }
    }

    #[test]
    fn hidden_parents_other_mounts_and_throttling_count() {
        let files = [
            (
                "/proc/self/mountinfo",
                "40 36 0:36 /ecs/task /cgroup/memory rw shared:5 - cgroup cgroup rw,memory\n",
            ),
            ("/proc/1/cgroup", "4:memory:/ecs/task/zk\n"),
            ("/cgroup/memory/zk/memory.limit_in_bytes", "9223372036854771712\n"),
            (
                "/cgroup/memory/zk/memory.stat",
                "shmem 1\nhierarchical_memory_limit 700\ntotal_rss 90\ntotal_shmem 10\n",
            ),
            ("/proc/2/cgroup", "0::/\n"),
            ("/sys/fs/cgroup/memory.max", "900\n"),
            ("/sys/fs/cgroup/memory.high", "800\n"),
            ("/sys/fs/cgroup/memory.stat", "anon 300\nfile 400\nsock 20\nshmem 50\nanon_thp 7\n"),
        ];
        let read = |file: &Path| Some(files.iter().find(|(name, _)| Path::new(name) == file)?.1.to_owned());
        assert_eq!(["1", "2"].map(|pid| cgroup_limit(pid, read)), [Some(700), Some(800)]);
        assert_eq!(["1", "2"].map(|pid| cgroup_headroom(pid, read)), [Some(600), Some(430)]);
        assert_eq!(["1", "2"].map(|pid| cgroup_socket_bytes(pid, read)), [None, Some(20)]);
    }

    #[test]
    fn the_least_memory_decides() {
        let mb = |data: &str, cgroup: &str| {
            let read = |file: &Path| match file.to_str()? {
                "/proc/7/limits" => Some(format!("Max data size   {data}   unlimited   bytes\n")),
                "/proc/7/cgroup" => Some("0::/\n".into()),
                "/sys/fs/cgroup/memory.max" => Some(cgroup.into()),
                _ => Some("MemTotal:  1048576 kB\nSwapTotal:  1048576 kB\n".into()),
            };
            capacity("7", read).map(|bytes| bytes >> 20)
        };
        assert_eq!(mb("unlimited", "max"), Some(1594));
        assert_eq!(mb("unlimited", "536870912"), Some(362));
        assert_eq!(mb("402653184", "536870912"), Some(148));
        assert_eq!(mb("unlimited", "33554432"), Some(7));
    }
}
