//! Reads CPU times: those of other processes from /proc, and our own from the system's clocks.

use rustix::time::{ClockId, clock_gettime};
use std::collections::BTreeMap;
use std::fs;
use std::io;

/// CPU seconds that a process has used with all its threads. The precision is one clock tick, usually 10 ms.
pub(super) fn process_seconds(pid: u32) -> io::Result<f64> {
    let text = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The second field is the command's name in brackets, and may contain blanks and brackets itself. Fields are counted
    // after it: utime is the 12th, stime the 13th.
    let fields: Vec<&str> = text.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
    let ticks = |at: usize| {
        let bad = || {
            io::Error::new(
                io::ErrorKind::InvalidData,
                "the process's stat file in /proc contains no CPU times",
            )
        };
        fields.get(at).and_then(|f| f.parse::<u64>().ok()).ok_or_else(bad)
    };
    Ok((ticks(11)? + ticks(12)?) as f64 / rustix::param::clock_ticks_per_second() as f64)
}

pub(super) fn resident_kib(pid: u32) -> io::Result<u64> {
    let bad = || io::Error::new(io::ErrorKind::InvalidData, "its status has no VmRSS");
    let text = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:")).ok_or_else(bad)?;
    line.split_whitespace().next().and_then(|kib| kib.parse().ok()).ok_or_else(bad)
}

/// CPU seconds of a process's threads so far. Those with the same name are added up.
pub fn thread_seconds(pid: u32) -> io::Result<BTreeMap<String, f64>> {
    let mut threads = BTreeMap::new();
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        let dir = thread?.path();
        // The thread may exit meanwhile.
        let read = |name| fs::read_to_string(dir.join(name)).unwrap_or_default();
        let ran = read("schedstat").split_whitespace().next().and_then(|ns| ns.parse::<u64>().ok());
        *threads.entry(read("comm").trim().to_owned()).or_default() += ran.unwrap_or(0) as f64 / 1e9;
    }
    Ok(threads)
}

fn clock(id: ClockId) -> f64 {
    let time = clock_gettime(id);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

pub(super) fn this_thread_seconds() -> f64 {
    clock(ClockId::ThreadCPUTime)
}

pub(super) fn this_process_seconds() -> f64 {
    clock(ClockId::ProcessCPUTime)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn our_own_use_is_read() {
        let before = this_thread_seconds();
        let mut sum = 0u64;
        while this_thread_seconds() < before + 0.02 {
            sum = (0..100_000).fold(sum, |a, n| a.wrapping_mul(31).wrapping_add(n));
        }
        assert!(this_process_seconds() >= 0.02, "{sum}");
        let pid = std::process::id();
        assert!(process_seconds(pid).unwrap() >= 0.0 && resident_kib(pid).unwrap() > 500);
        let threads = thread_seconds(pid).unwrap();
        assert!(threads.values().sum::<f64>() >= 0.02, "{threads:?}");
        assert!(process_seconds(u32::MAX).is_err());
    }
}
