//! Finds out which release of Apache ZooKeeper a node runs, or would run, and which classes that installation lacks.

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
    if view.node.service.start_method().is_none() {
        return release_in_name(view.node.apache.archive.as_deref()?);
    }
    let said = describe(job, view, &[]).await?;
    let of_kind = |kind: &str| -> BTreeSet<_> {
        keyed_lines(&said)
            .filter(|(key, _)| *key == kind)
            .filter_map(|(_, jar)| release_in_name(jar))
            .collect()
    };
    let releases = Some(of_kind("jar")).filter(|near| !near.is_empty()).unwrap_or_else(|| of_kind("named"));
    releases.first().copied().filter(|_| releases.len() == 1)
}

/// Those of `entries` that are in no jar of the node's installation. None, if its jars were not found.
pub(super) async fn lacking(job: &Job<'_>, view: &NodeView, entries: &[&str]) -> BTreeSet<String> {
    let said = if entries.is_empty() { None } else { describe(job, view, entries).await };
    let said = said.unwrap_or_default();
    keyed_lines(&said).filter(|(key, _)| *key == "lack").map(|(_, entry)| entry.to_owned()).collect()
}

/// The output of `release.sh`, for an installation that zkctl did not make.
async fn describe(job: &Job<'_>, view: &NodeView, entries: &[&str]) -> Option<String> {
    let node = &view.node;
    let (unit, command) = match node.service.start_method()? {
        StartMethod::Unit(unit) => (unit, String::new()),
        StartMethod::Script(script) => (String::new(), script),
        StartMethod::Commands(commands) => (String::new(), commands.start?),
    };
    // The directory of zoo.cfg may hold a java.env.
    let zoo_cfg = node.paths.zoo_cfg();
    let directory = zoo_cfg.rsplit_once('/').map_or("", |(directory, _)| directory);
    let pid = view.process().filter(|_| view.runs_apache()).map(|process| process.pid.to_string());
    let values = [unit, command, pid.unwrap_or_default(), directory.to_owned()];
    let values = values.into_iter().chain(entries.iter().map(|entry| (*entry).to_owned()));
    let script = Command::host_script(include_str!("release.sh"), values);
    job.fleet.run_on(&Target::of(&job.ensemble, node), script).await.ok()?.into_text().ok()
}
