//! The limits that follow from the memory that this process can have. The limit of CPU time needs no code here:
//! `std::thread::available_parallelism` applies it.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

use rustix::process::{Resource, getrlimit};

use zkctl_core::server::MemoryLimit;
use zkctl_proto::config::ServerConfig;
use zkctl_proto::limits::{CLIENT_OUTPUT_BYTES, SNAPSHOT_SLICE};
use zkctl_proto::memory::{capacity, tree_limit};

/// The part of the capacity that unsent output may take. It fits beside a full tree.
const OUTPUT_PART: u64 = 8;

pub(crate) fn read(file: &Path) -> Option<String> {
    fs::read_to_string(file).ok()
}

pub(crate) fn limit(config: &ServerConfig) -> Option<MemoryLimit> {
    let capacity = capacity("self", read);
    let tree = tree_limit(config, capacity)?;
    Some(MemoryLimit { tree, capacity: capacity.unwrap_or(u64::MAX).max(tree) })
}

/// Where transparent huge pages are set to `always`, an idle server occupies whole huge pages that it hardly uses.
pub(crate) fn refuse_huge_pages() {
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
}

/// The default of `zkctl.clientOutputMb`, if the memory lowers it.
pub(crate) fn client_output_mb() -> Option<u64> {
    // An rlimit counts the capacity of buffers, which is up to twice their length.
    let has_rlimit =
        [Resource::Data, Resource::As].into_iter().any(|limit| getrlimit(limit).current.is_some());
    let bytes = capacity("self", read)? / OUTPUT_PART / if has_rlimit { 2 } else { 1 };
    let mb = (bytes < CLIENT_OUTPUT_BYTES as u64).then_some((bytes >> 20).max(1))?;
    tracing::info!("this process has little memory, so zkctl.clientOutputMb is {mb}");
    Some(mb)
}

/// The bytes of a snapshot that one turn reads. The allocator frees whole slices late, which takes 50 MB.
pub(crate) fn snapshot_slice() -> usize {
    let is_small = capacity("self", read).is_some_and(|bytes| bytes < 1 << 30);
    if is_small { SNAPSHOT_SLICE / 8 } else { SNAPSHOT_SLICE }
}

/// Under a small limit of data, executes this program again with one arena of the allocator for nearly all of it. mimalloc
/// reserves arenas in steps of 128 MB, and takes the rest from the system in pages whose gaps it does not fill again.
pub fn fit_allocator_to_rlimit() {
    const SETTING: &str = "MIMALLOC_ARENA_RESERVE";
    let mb = getrlimit(Resource::Data).current.map(|bytes| bytes >> 20).filter(|mb| *mb <= 1024);
    let Some(mb) = mb.filter(|_| env::var_os(SETTING).is_none()) else { return };
    // The stacks of threads are outside the arena.
    let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
    let arena_mb = mb.saturating_sub(56 + 4 * cores) / 32 * 32;
    let mut args = env::args_os();
    if let (128.., Ok(program), Some(name)) = (arena_mb, env::current_exe(), args.next()) {
        let _ = Command::new(program).arg0(name).args(args).env(SETTING, format!("{arena_mb}MiB")).exec();
    }
}
