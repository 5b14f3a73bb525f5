//! The server's side of `zkctl top`: while there are viewers, it takes the core's samples and adds them up for each of them.
//!
//! All of this runs in the threads of the control socket, and in one that lives as long as there are viewers.

mod holders;
mod tally;

use crate::admin::inspector::Inspector;
use crate::threading::{lock, spawn};
use holders::Holders;
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};
use tally::Tally;
use zkctl_proto::top::{Report, TopCommand};
use zkctl_proto::wire::order::Outcome;

/// How often samples are taken, and leases checked.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);
/// Further viewers are refused: each has a tally of its own.
const VIEWERS_MAX: usize = 16;
/// Longer leases are cut.
const LEASE_MAX_S: u32 = 2 * 3600;

struct Viewer {
    tally: Tally,
    since: Instant,
    /// When it is dropped, unless it asks again.
    until: Instant,
}

#[derive(Default)]
struct State {
    viewers: BTreeMap<u64, Viewer>,
    /// Whether the thread runs that takes the samples.
    is_running: bool,
    holders: Holders,
}

impl State {
    /// Adds the core's samples to all tallies. Returns when they were taken.
    fn collect(&mut self, inspector: &Inspector, goes_on: bool) -> io::Result<Instant> {
        let (all, at) = inspector
            .look_mut(move |server, now| (server.take_load_samples(now, goes_on), Instant::now()))?;
        self.viewers.values_mut().for_each(|viewer| viewer.tally.add(&all));
        Ok(at)
    }
}

#[derive(Clone)]
pub(crate) struct Top {
    inspector: Inspector,
    state: Arc<Mutex<State>>,
}

impl Top {
    pub(crate) fn new(inspector: &Inspector) -> Top {
        Top { inspector: inspector.clone(), state: Arc::default() }
    }

    pub(crate) fn answer(&self, command: TopCommand) -> Outcome {
        let mut state = lock(&self.state);
        match command {
            TopCommand::End { viewer } => {
                state.viewers.remove(&viewer);
                Ok("ended".into())
            }
            TopCommand::Report { viewer, .. }
                if state.viewers.len() >= VIEWERS_MAX && !state.viewers.contains_key(&viewer) =>
            {
                Err(format!("the server has {VIEWERS_MAX} viewers already; close another `zkctl top`"))
            }
            TopCommand::Report { viewer, lease_s, depth } => {
                let lease = Duration::from_secs(lease_s.min(LEASE_MAX_S).into());
                let report = self.report(&mut state, viewer, lease, depth);
                let report = report.map_err(|_| "the server is busy".to_owned())?;
                serde_json::to_string(&report).map_err(|e| e.to_string())
            }
        }
    }

    fn report(&self, state: &mut State, viewer: u64, lease: Duration, depth: usize) -> io::Result<Report> {
        if !state.is_running {
            let top = self.clone();
            spawn("top", move || top.collect_while_viewed())?;
            state.is_running = true;
            tracing::info!("counting requests for `zkctl top`");
        }
        let now = state.collect(&self.inspector, true)?;
        let next = Viewer { tally: Tally::default(), since: now, until: now + lease };
        let mut report = match state.viewers.insert(viewer, next) {
            Some(Viewer { tally, since, .. }) => {
                let ms = (now.duration_since(since).as_millis() as u64).max(1);
                Report { ms, ..tally.into_report(&self.inspector, depth)? }
            }
            None => Report::default(),
        };
        report.sessions = state.holders.largest(&self.inspector)?;
        Ok(report)
    }

    fn collect_while_viewed(&self) {
        loop {
            thread::sleep(SAMPLE_INTERVAL);
            let (mut state, now) = (lock(&self.state), Instant::now());
            state.viewers.retain(|_, viewer| viewer.until > now);
            let goes_on = !state.viewers.is_empty();
            // A busy server is asked again.
            if state.collect(&self.inspector, goes_on).is_ok() && !goes_on {
                *state = State::default();
                return tracing::info!("stopped counting requests: no `zkctl top` is open");
            }
        }
    }
}
