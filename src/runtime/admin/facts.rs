//! Gathers what `conf` and `mntr` report about the process and its directories. This has its own thread, because listing a
//! directory blocks while its disk hangs. The commands then get older values.

use crate::disk::fs_disk::Directories;
use crate::threading::spawn;
use crate::tls;
use mio::Waker;
use rustix::process::{Resource, getrlimit};
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;
use zkctl_core::server::ProcessFacts;

/// How long `conf` and `mntr` wait for fresh values before they are answered with the last ones.
pub(crate) const REFRESH_TIMEOUT: Duration = Duration::from_millis(50);

/// How many writes to the log took longer than `fsync.warningthresholdms`.
pub(crate) static SLOW_LOG_WRITES: AtomicU64 = AtomicU64::new(0);

#[derive(Debug)]
pub(crate) struct Facts {
    ask: SyncSender<()>,
    gathered: Receiver<ProcessFacts>,
    last: ProcessFacts,
}

/// Total size of the files in a directory; 0 if it cannot be read.
fn size(dir: &Path) -> u64 {
    let entries = fs::read_dir(dir).into_iter().flatten();
    entries.filter_map(|e| e.ok()?.metadata().ok()).map(|m| m.len()).sum()
}

pub(crate) fn open_files() -> usize {
    fs::read_dir("/proc/self/fd").map_or(0, Iterator::count)
}

/// The number of I/O threads, and the CPU milliseconds of the threads that run the main loop.
fn threads() -> (u64, u64) {
    let (mut io_threads, mut main_loop_ns) = (0, 0);
    for thread in fs::read_dir("/proc/self/task").into_iter().flatten().flatten() {
        let read = |name| fs::read_to_string(thread.path().join(name)).unwrap_or_default();
        let name = read("comm");
        io_threads += u64::from(name.starts_with("front-"));
        if name.starts_with("serve-") {
            let ran = read("schedstat");
            main_loop_ns += ran.split(' ').next().and_then(|ns| ns.parse::<u64>().ok()).unwrap_or(0);
        }
    }
    (io_threads, main_loop_ns / 1_000_000)
}

pub(crate) fn gather(dirs: &Directories) -> ProcessFacts {
    let meminfo = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let memory = |key: &str| {
        let line = meminfo.lines().find_map(|line| line.strip_prefix(key));
        let kb = line.and_then(|line| line.trim().strip_suffix(" kB")?.trim().parse::<u64>().ok());
        kb.unwrap_or(0) << 10
    };
    let (io_threads, main_loop_ms) = threads();
    ProcessFacts {
        open_files: open_files() as u64,
        max_files: getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX),
        data_bytes: size(&dirs.data),
        log_bytes: size(&dirs.log),
        resident_bytes: resident_bytes().unwrap_or(0),
        free_memory: memory("MemAvailable:"),
        memory: memory("MemTotal:"),
        io_threads,
        main_loop_ms,
        tls_handshakes: tls::pending(),
        certificate_left_s: tls::certificate_left_s(),
    }
}

pub(crate) fn resident_bytes() -> Option<u64> {
    let pages: u64 = fs::read_to_string("/proc/self/statm").ok()?.split(' ').nth(1)?.parse().ok()?;
    Some(pages * rustix::param::page_size() as u64)
}

/// Process metrics that only Prometheus gets.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Process {
    pub(crate) cpu_seconds: f64,
    /// In seconds since 1970.
    pub(crate) started: f64,
    pub(crate) virtual_bytes: u64,
}

pub(crate) fn process() -> Process {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The process name may contain blanks; fields are counted from its closing bracket (proc(5)).
    let fields: Vec<u64> = stat
        .rsplit(')')
        .next()
        .unwrap_or_default()
        .split_whitespace()
        .map(|field| field.parse().unwrap_or(0))
        .collect();
    let field = |number: usize| fields.get(number - 3).copied().unwrap_or(0);
    let seconds = |ticks: u64| ticks as f64 / rustix::param::clock_ticks_per_second() as f64;
    let all = fs::read_to_string("/proc/stat").unwrap_or_default();
    let booted = all.lines().find_map(|line| line.strip_prefix("btime ")?.trim().parse::<f64>().ok());
    Process {
        cpu_seconds: seconds(field(14) + field(15)),
        started: booted.unwrap_or(0.0) + seconds(field(22)),
        virtual_bytes: field(23),
    }
}

impl Facts {
    /// Starts the thread, which immediately gathers the first facts. `waker` is called each time that facts are ready.
    pub(crate) fn start(dirs: Directories, waker: Arc<Waker>) -> io::Result<Facts> {
        let (ask, asked) = sync_channel(1);
        let (send, gathered) = sync_channel(1);
        let last = ProcessFacts::default();
        spawn("facts", move || {
            while send.send(gather(&dirs)).is_ok() && waker.wake().is_ok() && asked.recv().is_ok() {}
        })?;
        Ok(Facts { ask, gathered, last })
    }

    /// Asks the thread for fresh facts. Does nothing if a request is already waiting.
    pub(crate) fn ask(&self) {
        let _ = self.ask.try_send(());
    }

    /// The facts gathered since the last call, if there are any.
    pub(crate) fn take(&mut self) -> Option<ProcessFacts> {
        let facts = self.gathered.try_recv().ok()?;
        self.last = facts;
        Some(facts)
    }

    pub(crate) fn last(&self) -> ProcessFacts {
        self.last
    }
}
