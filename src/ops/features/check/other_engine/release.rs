//! Finds out which release of Apache ZooKeeper a node runs, or would run.

use std::collections::BTreeSet;

use crate::base::support::keyed_lines;
use crate::engine::{release_in_name, release_numbers};
use crate::hosts::facts::NodeView;
use crate::hosts::transport::{Command, Target};
use crate::inventory::StartMethod;
use crate::runner::job::Job;

/// Major, minor and patch number; `None` if they are not known.
pub(crate) type Release = Option<[u32; 3]>;

pub(crate) fn is_from_3_10(release: Release) -> bool {
    release.is_some_and(|release| release >= [3, 10, 0])
}

pub(crate) async fn of_apache(job: &Job<'_>, view: &NodeView) -> Release {
    if let Some(srvr) = view.srvr().filter(|_| view.runs_apache()) {
        return release_numbers(&srvr.version);
    }
    let node = &view.node;
    let (unit, command) = match node.service.start_method() {
        Some(StartMethod::Unit(unit)) => (unit, String::new()),
        Some(StartMethod::Script(script)) => (String::new(), script),
        Some(StartMethod::Commands(commands)) => (String::new(), commands.start?),
        None => return release_in_name(node.apache.archive.as_deref()?),
    };
    let script = Command::host_script(include_str!("release.sh"), [unit, command]);
    let said = job.fleet.run_on(&Target::of(&job.ensemble, node), script).await.ok()?.into_text().ok()?;
    let releases: BTreeSet<_> = keyed_lines(&said).filter_map(|(_, jar)| release_in_name(jar)).collect();
    releases.first().copied().filter(|_| releases.len() == 1)
}
