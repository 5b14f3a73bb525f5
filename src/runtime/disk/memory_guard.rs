//! Stops the loading of a database before it reaches a memory limit: that of a cgroup, or an rlimit.
//!
//! In a container, a backup is read back beside the server. With cgroup v2, the kernel would kill all processes of the container.

use std::fs;
use std::path::Path;
use zkctl_core::storage::{Dir, Disk, DiskError, FileRef};
use zkctl_proto::format::contents::ReadError;
use zkctl_proto::memory::{Limits, cgroup_headroom, cgroup_limit};

/// This part of the limit stays free, and at least these bytes.
const MARGIN_PART: u64 = 8;
const MARGIN_BYTES: u64 = 16 << 20;
/// A byte of a file can take this many bytes of memory, and one of a compressed file far more.
const GROWTH: u64 = 8;
const COMPRESSED_GROWTH: u64 = 4096;

/// Without a limit, cgroup v1 shows a number above this one.
const NO_LIMIT_BYTES: u64 = 1 << 60;

fn read_text(file: &Path) -> Option<String> {
    fs::read_to_string(file).ok()
}

/// The lowest memory limit of this process, in bytes.
pub(crate) fn limit() -> Option<u64> {
    cgroup_limit("self", read_text)
        .filter(|limit| *limit < NO_LIMIT_BYTES)
        .into_iter()
        .chain(Limits::of("self", read_text).mapped)
        .min()
}

/// A disk whose reads fail when memory is short.
pub(super) struct MemoryGuard<'a> {
    disk: &'a mut dyn Disk,
    limits: Limits,
    limit: u64,
    has_refused: bool,
}

impl MemoryGuard<'_> {
    /// Calls `load` with the disk, which is guarded if this process has a memory limit.
    pub(super) fn run<T>(
        disk: &mut dyn Disk,
        load: impl FnOnce(&mut dyn Disk) -> Result<T, ReadError>,
    ) -> Result<T, ReadError> {
        let Some(limit) = limit() else { return load(disk) };
        let limits = Limits::of("self", read_text);
        let mut guard = MemoryGuard { disk, limits, limit, has_refused: false };
        let loaded = load(&mut guard);
        if guard.has_refused { Err(ReadError::TooLittleMemory) } else { loaded }
    }
}

impl Disk for MemoryGuard<'_> {
    fn read(&mut self, file: &FileRef, offset: u64, buffer: &mut [u8]) -> Result<usize, DiskError> {
        let headrooms = [cgroup_headroom("self", read_text), self.limits.mapped_headroom("self", read_text)];
        let headroom = headrooms.into_iter().flatten().min().unwrap_or(u64::MAX);
        self.has_refused |= headroom < MARGIN_BYTES.max(self.limit / MARGIN_PART);
        if self.has_refused {
            return Err(DiskError::Io { what: format!("read {}", file.name), why: "memory is short".into() });
        }
        let growth = if file.name.ends_with(".gz") { COMPRESSED_GROWTH } else { GROWTH };
        let len = (headroom / growth).min(buffer.len() as u64) as usize;
        self.disk.read(file, offset, &mut buffer[..len])
    }

    fn list(&mut self, dir: Dir) -> Result<Vec<String>, DiskError> {
        self.disk.list(dir)
    }

    fn len(&mut self, file: &FileRef) -> Result<Option<u64>, DiskError> {
        self.disk.len(file)
    }

    fn write(&mut self, file: &FileRef, offset: u64, bytes: &[u8]) -> Result<(), DiskError> {
        self.disk.write(file, offset, bytes)
    }

    fn zero(&mut self, file: &FileRef, offset: u64, len: u64) -> Result<(), DiskError> {
        self.disk.zero(file, offset, len)
    }

    fn sync(&mut self, file: &FileRef) -> Result<(), DiskError> {
        self.disk.sync(file)
    }

    fn sync_dir(&mut self, dir: Dir) -> Result<(), DiskError> {
        self.disk.sync_dir(dir)
    }

    fn rename(&mut self, dir: Dir, from: &str, to: &str) -> Result<(), DiskError> {
        self.disk.rename(dir, from, to)
    }

    fn remove(&mut self, file: &FileRef) -> Result<(), DiskError> {
        self.disk.remove(file)
    }

    fn set_len(&mut self, file: &FileRef, len: u64) -> Result<(), DiskError> {
        self.disk.set_len(file, len)
    }
}
