//! Measures the memory that this process can have. The limit of CPU time needs no code here:
//! `std::thread::available_parallelism` applies it.

use std::cell::Cell;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Duration;
use std::{fs, io, thread};

use mio::Waker;

use super::allocator::has_no_arenas;
use crate::threading::{spawn, waking_channel};
use zkctl_core::server::MemoryLimit;
use zkctl_proto::config::ServerConfig;
use zkctl_proto::memory::{Limits, capacity, cgroup_socket_bytes, number};

/// How often the limits are read again. Nothing announces a change.
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);
/// They are read ten times as often while fewer bytes than this are left, which writes can use up in less than a second.
const LITTLE_HEADROOM: u64 = 96 << 20;
/// A client's socket keeps this part of the capacity unsent, and at least these bytes.
const SOCKET_PART: u64 = 8192;
const SOCKET_BYTES_MIN: u64 = 16 << 10;

fn read(file: &Path) -> Option<String> {
    fs::read_to_string(file).ok()
}

fn measure(tree_setting: Option<u64>, read: impl Fn(&Path) -> Option<String>) -> MemoryLimit {
    let limits = Limits::of("self", &read);
    let status = read(Path::new("/proc/self/status"));
    let left = |limit: Option<u64>, key| Some(limit?.saturating_sub(number(status.as_deref(), key)? << 10));
    let mapped = left(limits.mapped.filter(|_| has_no_arenas()), "VmData:");
    let sockets = cgroup_socket_bytes("self", &read).unwrap_or(0);
    let resident = left(limits.resident, "RssAnon:").map(|bytes| bytes.saturating_sub(sockets));
    let headroom = resident.into_iter().chain(mapped).min();
    MemoryLimit { capacity: limits.capacity(), tree_setting, headroom }
}

pub(crate) fn limit(config: &ServerConfig) -> MemoryLimit {
    measure(config.zkctl.tree_limit_mb.map(|mb| mb << 20), read)
}

/// `None` if a file could not be read, as when no descriptor is free. That does not mean that its limit is gone.
fn measure_again(last: MemoryLimit) -> Option<MemoryLimit> {
    let has_failed = Cell::new(false);
    let note = |error: &io::Error| {
        if !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::PermissionDenied) {
            has_failed.set(true);
        }
    };
    let limit = measure(last.tree_setting, |file| fs::read_to_string(file).inspect_err(note).ok());
    (!has_failed.get()).then_some(limit)
}

/// Starts a thread that measures again and again, until the main loop has ended.
pub(crate) fn watch(config: &ServerConfig, waker: &Arc<Waker>) -> io::Result<Receiver<MemoryLimit>> {
    let (changes, receiver) = waking_channel(waker);
    let mut last = limit(config);
    spawn("memory", move || {
        while changes.try_send(last) {
            let is_tight = last.headroom.is_some_and(|bytes| bytes < LITTLE_HEADROOM);
            thread::sleep(if is_tight { MEASURE_INTERVAL / 10 } else { MEASURE_INTERVAL });
            let Some(limit) = measure_again(last) else { continue };
            if let Some((old, new)) = last.capacity.zip(limit.capacity).filter(|(old, new)| old != new) {
                let (old, new) = (old >> 20, new >> 20);
                tracing::info!(
                    "the memory limit has changed: the tree's default limit is {new} MB instead of {old} MB"
                );
            }
            last = limit;
        }
    })?;
    Ok(receiver)
}

/// How many unsent bytes the kernel may keep for each client. `None` unless socket buffers count towards this process's limit:
/// by default they grow to megabytes, which saves system calls.
pub(crate) fn socket_unsent_max() -> Option<u32> {
    cgroup_socket_bytes("self", read)?;
    u32::try_from((capacity("self", read)? / SOCKET_PART).max(SOCKET_BYTES_MIN)).ok()
}

/// Where transparent huge pages are set to `always`, an idle server occupies whole huge pages that it hardly uses.
pub(crate) fn refuse_huge_pages() {
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}

/// See `Environment::has_little_memory`.
pub(super) fn is_little() -> bool {
    capacity("self", read).is_some_and(|bytes| bytes < 1 << 30)
}
