//! The server's load in the last hour, sampled from its counters once a second by a thread of its own.

use crate::admin::inspector::Inspector;
use crate::clock;
use crate::disk::fs_disk::Directories;
use crate::threading::lock;
use serde_json::json;
use std::collections::VecDeque;
use std::io;
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;
use zkctl_core::server::{Load, Server};

/// An hour takes 202 KB.
const SAMPLES_MAX: usize = 3600;
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
const STACK: usize = 128 << 10;

#[derive(Clone, Copy, Debug)]
struct Sample {
    /// Seconds since 1970. Some are missing if the server had no time to answer.
    at: u32,
    answered: u32,
    /// Mean latency in microseconds.
    latency: u32,
    highest_latency: u32,
    clients: u32,
    outstanding: u32,
    znodes: u32,
    /// Mean time of a sync of the log, in microseconds; `None` if there was none.
    sync: Option<NonZeroU32>,
    epoch: u32,
    data_bytes: u64,
    /// On the fuller of the two disks; `u64::MAX` if that is not known.
    free_bytes: u64,
}

/// The server's counters and sizes at one moment.
#[derive(Clone, Copy, Debug)]
struct Reading {
    load: Load,
    /// In microseconds, since the reading before.
    highest_latency: u64,
    /// The number of syncs, and their time in microseconds.
    syncs: (u64, u64),
    znodes: usize,
    data_bytes: u64,
    epoch: u32,
}

impl Reading {
    fn of(server: &mut Server) -> Reading {
        let highest_latency = server.take_highest_latency();
        let tree = server.tree();
        Reading {
            load: server.load(),
            highest_latency,
            syncs: server.log_syncs(),
            znodes: tree.node_count(),
            data_bytes: tree.data_size(),
            epoch: server.zab().epochs().0.0,
        }
    }
}

fn free_bytes(dirs: &Directories) -> Option<u64> {
    let free = |dir| rustix::fs::statvfs(dir).ok().map(|disk| disk.f_bavail.saturating_mul(disk.f_frsize));
    Some(free(&dirs.data)?.min(free(&dirs.log)?))
}

impl Sample {
    fn new(at: u64, before: Reading, now: Reading, free_bytes: Option<u64>) -> Sample {
        let (last, load) = (before.load, now.load);
        let syncs = now.syncs.0.saturating_sub(before.syncs.0);
        let sync = now.syncs.1.saturating_sub(before.syncs.1).checked_div(syncs);
        let small = |n: u64| u32::try_from(n).unwrap_or(u32::MAX);
        // `srst` sets the counters to zero.
        let answered = load.answered.saturating_sub(last.answered);
        let latency = load.latency_sum.saturating_sub(last.latency_sum).checked_div(answered);
        Sample {
            at: small(at),
            answered: small(answered),
            latency: small(latency.unwrap_or(0)),
            highest_latency: small(now.highest_latency),
            clients: small(load.clients as u64),
            outstanding: small(load.outstanding),
            znodes: small(now.znodes as u64),
            sync: sync.and_then(|micros| NonZeroU32::new(small(micros.max(1)))),
            epoch: now.epoch,
            data_bytes: now.data_bytes,
            free_bytes: free_bytes.unwrap_or(u64::MAX),
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct History(Arc<Mutex<VecDeque<Sample>>>);

impl History {
    /// Starts the thread, unless there is no way to query the history.
    pub(crate) fn start(inspector: &Inspector, dirs: &Directories, is_asked: bool) -> io::Result<History> {
        let history = History::default();
        if !is_asked {
            return Ok(history);
        }
        let (kept, inspector, dirs) = (history.clone(), inspector.clone(), dirs.clone());
        let watch = move || {
            let mut last = None;
            loop {
                thread::sleep(SAMPLE_INTERVAL);
                let Ok(reading) = inspector.look_mut(|server, _| Reading::of(server)) else { continue };
                let now = clock::since_1970().as_secs();
                if let Some(last) = last.replace(reading) {
                    kept.add(Sample::new(now, last, reading, free_bytes(&dirs)));
                }
            }
        };
        thread::Builder::new().name("history".into()).stack_size(STACK).spawn(watch)?;
        Ok(history)
    }

    fn add(&self, sample: Sample) {
        let mut samples = lock(&self.0);
        if samples.len() == SAMPLES_MAX {
            samples.pop_front();
        }
        samples.push_back(sample);
    }

    /// What was measured after a second, as a JSON list of lists: second, requests answered, their mean latency in
    /// microseconds, clients, outstanding requests, znodes, bytes of data, mean sync time in microseconds, free bytes on
    /// disk, epoch, highest latency in microseconds. What is not known is null.
    pub(crate) fn after(&self, second: u64) -> String {
        let samples = lock(&self.0);
        let new = samples.iter().filter(|sample| u64::from(sample.at) > second);
        let rows = new.map(|s| {
            let free = Some(s.free_bytes).filter(|free| *free < u64::MAX);
            json!([
                s.at,
                s.answered,
                s.latency,
                s.clients,
                s.outstanding,
                s.znodes,
                s.data_bytes,
                s.sync,
                free,
                s.epoch,
                s.highest_latency
            ])
            .to_string()
        });
        format!("[{}]", rows.collect::<Vec<_>>().join(","))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_hour_is_kept() {
        let history = History::default();
        let load = |answered, latency_sum| Reading {
            load: Load { answered, latency_sum, clients: 3, outstanding: 1 },
            syncs: (answered / 2, latency_sum),
            highest_latency: 170,
            znodes: 5,
            data_bytes: 44,
            epoch: 2,
        };
        for second in 1..=SAMPLES_MAX as u64 + 5 {
            history.add(Sample::new(second, load(10, 500), load(14, 700), Some(9)));
        }
        assert_eq!(history.after(3604), "[[3605,4,50,3,1,5,44,100,9,2,170]]");
        assert!(history.after(0).starts_with("[[6,"));
        let after_reset = Sample::new(1, load(10, 500), load(2, 100), None);
        assert_eq!((after_reset.answered, after_reset.latency, after_reset.sync), (0, 0, None));
    }
}
