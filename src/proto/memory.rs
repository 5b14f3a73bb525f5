//! How much of its memory a server lets clients fill, by the files of /proc and /sys that the caller reads.

use crate::config::{ExtraSettings, ServerConfig};
use std::path::Path;

/// What a server needs beside its tree, for requests, recent txns and buffers: this part of the memory, and these bytes.
const OVERHEAD_PART: u64 = 8;
const OVERHEAD_BYTES: u64 = 48 << 20;
/// An rlimit also counts what is reserved and not used: the stacks of threads, and the allocator's arenas.
const RESERVED_BYTES: u64 = 128 << 20;
/// This part of every limit is left to the allocator, which uses a full page again only when an eighth of it is free.
const ALLOCATOR_PART: u64 = 12;

/// The lowest limit of the cgroup and its parents, in bytes. A container may see its own cgroup as the root, or under its path.
pub fn cgroup_limit(process: &str, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let of_line = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let (root, file) = match controllers {
            "" => ("/sys/fs/cgroup", "memory.max"),
            _ if controllers.split(',').any(|name| name == "memory") => {
                ("/sys/fs/cgroup/memory", "memory.limit_in_bytes")
            }
            _ => return None,
        };
        let limit = |group: &Path| read(&Path::new(root).join(group).join(file))?.trim().parse().ok();
        Path::new(path.trim_start_matches('/')).ancestors().filter_map(limit).min()
    };
    read(Path::new(&format!("/proc/{process}/cgroup")))?.lines().filter_map(of_line).min()
}

/// The number that follows `key` at the start of a line.
pub fn number(text: Option<&str>, key: &str) -> Option<u64> {
    text?.lines().find_map(|line| line.strip_prefix(key))?.split_whitespace().next()?.parse().ok()
}

/// The bytes that clients can fill in a process (a pid, or `self`), by the least of its cgroup, its rlimits and the machine.
pub fn capacity(process: &str, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let (limits, meminfo) =
        (read(Path::new(&format!("/proc/{process}/limits"))), read(Path::new("/proc/meminfo")));
    let usable = |all: u64, reserved: u64| all.saturating_sub(reserved + all / ALLOCATOR_PART).max(all / 4);
    let rlimit = |key| number(limits.as_deref(), key).map(|all| usable(all, RESERVED_BYTES));
    let kb = |key| number(meminfo.as_deref(), key);
    let machine = kb("MemTotal:").map(|memory| (memory + kb("SwapTotal:").unwrap_or(0)) << 10);
    let resident = cgroup_limit(process, read).into_iter().chain(machine).min().map(|all| usable(all, 0));
    let memory =
        [resident, rlimit("Max data size"), rlimit("Max address space")].into_iter().flatten().min()?;
    Some((memory - memory / OVERHEAD_PART).saturating_sub(OVERHEAD_BYTES).max(memory / 4))
}

/// `zkctl.treeLimitMb` in bytes, or else the capacity.
pub fn tree_limit(config: &ServerConfig, capacity: Option<u64>) -> Option<u64> {
    ExtraSettings::of(config).tree_limit_mb.map(|mb| mb << 20).or(capacity).filter(|bytes| *bytes > 0)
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
