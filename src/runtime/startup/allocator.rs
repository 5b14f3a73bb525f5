//! Fits mimalloc to a process with little memory. It reads its options from the environment, before `main`.

use std::env;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use rustix::process::{Resource, getrlimit};

use zkctl_proto::memory::Limits;

/// With more memory than this, what the allocator keeps by default does not matter.
const SMALL_BYTES: u64 = 1 << 30;

/// By default, free pages stay resident for a second, and a thread rarely looks for what other threads have freed. Under
/// writes of many sizes that takes 50 MB.
const FREE_SOON: [(&str, &str); 2] = [("MIMALLOC_PURGE_DELAY", "10"), ("MIMALLOC_GENERIC_COLLECT", "1")];

/// An rlimit counts a whole arena, although its gaps may fit no allocation. So each page is mapped alone, as far as it is
/// used. Such a page is filled again only if the thread that frees a part of it takes it over.
const NO_ARENAS: [(&str, &str); 4] = [
    ("MIMALLOC_ARENA_RESERVE", "0"),
    ("MIMALLOC_PAGE_COMMIT_ON_DEMAND", "1"),
    ("MIMALLOC_PAGE_RECLAIM_ON_FREE", "1"),
    ("MIMALLOC_PAGE_CROSS_THREAD_MAX_RECLAIM", "-1"),
];

/// Whether the process maps only the memory that it uses.
pub(super) fn has_no_arenas() -> bool {
    let (name, value) = NO_ARENAS[0];
    env::var_os(name).is_some_and(|set| set == value)
}

/// If this process has little memory, executes it again with options for the allocator. Options that are set already stay.
pub fn fit_allocator() {
    let is_small = |limit: Option<u64>| limit.is_some_and(|bytes| bytes <= SMALL_BYTES);
    let mut options = Vec::new();
    if is_small(getrlimit(Resource::Data).current) {
        options.extend(FREE_SOON.into_iter().chain(NO_ARENAS));
    } else if is_small(Limits::of("self", |file: &Path| std::fs::read_to_string(file).ok()).resident) {
        options.extend(FREE_SOON);
    }
    options.retain(|(name, _)| env::var_os(name).is_none());
    let mut args = env::args_os();
    if !options.is_empty()
        && let (Ok(program), Some(name)) = (env::current_exe(), args.next())
    {
        let _ = Command::new(program).arg0(name).args(args).envs(options).exec();
    }
}
