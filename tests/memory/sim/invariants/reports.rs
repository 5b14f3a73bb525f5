//! Reports: `mntr` tells the role that the server has, and no learner is counted twice.

use super::{Check, Invariant, Seen};
use std::collections::BTreeSet;
use zkctl_core::server::ProcessFacts;
use zkctl_core::zab::Service;
use zkctl_proto::time::{Millis, Now, WallMillis};
use zkctl_proto::wire::measure::Value;

/// One step in so many is looked at: a server has hundreds of metrics.
const SAMPLE: u64 = 500;

#[derive(Default)]
pub(super) struct Reports {
    steps: u64,
}

impl Invariant for Reports {
    fn name(&self) -> &'static str {
        "Reports"
    }

    fn check(&mut self, seen: &Seen<'_>) -> Check {
        self.steps += 1;
        if !self.steps.is_multiple_of(SAMPLE) {
            return Ok(());
        }
        let now = Now::at(Millis(seen.now.0 * seen.now.1 / 1000), WallMillis(0));
        let measures = seen.server.measures(now, &ProcessFacts::default());
        let value = |name: &str| measures.iter().find(|m| m.name == name).map(|m| &m.value);
        let Some(Value::Text(state)) = value("server_state") else { return Err("no server_state".into()) };
        let expected: &[&str] = match seen.server.service() {
            Service::Leading(_) => &["leader"],
            Service::Following { .. } => &["follower"],
            Service::Observing { .. } => &["observer"],
            Service::Standalone => &["standalone"],
            Service::Changing => return Ok(()),
            Service::Down => &["not serving", "read-only"],
        };
        if !expected.contains(&state.as_str()) {
            return Err(format!("{} says {state}, and is {:?}", seen.sid, seen.server.service()));
        }
        let zab = seen.server.zab();
        let lists = [Some(zab.members().list()), zab.members().proposed()].into_iter().flatten();
        let mut others: BTreeSet<_> = lists.flat_map(|list| list.voters()).map(|m| m.sid).collect();
        others.remove(&seen.server.sid());
        let observers = zab.observer_sids();
        match value("synced_followers") {
            Some(Value::Gauge(synced)) if *synced > others.len() as i64 => {
                Err(format!("{} counts {synced} followers among {others:?}", seen.sid))
            }
            _ if BTreeSet::from_iter(&observers).len() < observers.len() => {
                Err(format!("{} counts an observer twice", seen.sid))
            }
            _ => Ok(()),
        }
    }
}
