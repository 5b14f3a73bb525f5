//! Finds out which release of Apache ZooKeeper a node runs, or would run, and which classes that installation lacks.

use std::collections::BTreeSet;

use crate::base::support::keyed_lines;
use crate::engine::{release_in_name, release_numbers};
use crate::hosts::facts::NodeView;
use crate::hosts::transport::Command;
use crate::inventory::StartMethod;
use crate::runner::job::Job;

/// Major, minor and patch number; `None` if they are not known.
pub(crate) type Release = Option<[u32; 3]>;

pub(crate) fn is_from_3_10(release: Release) -> bool {
    release.is_some_and(|release| release >= [3, 10, 0])
}

/// The releases of `has_late_2026_fixes`, for messages.
pub(super) const LATE_2026: &str = "3.9.7 and 3.8.8";

/// Whether the release limits multiReads (CVE-2026-100302), and starts with any znode named like a quota (CVE-2026-100300).
pub(super) fn has_late_2026_fixes(release: Release) -> bool {
    release.is_some_and(|release| release >= [3, 9, 7] || ([3, 8, 8]..[3, 9, 0]).contains(&release))
}

/// What a node's Apache ZooKeeper has.
#[derive(Default)]
pub(crate) struct Contents {
    pub(crate) release: Release,
    /// The wanted entries that are in no jar of the installation. Empty if its jars were not found.
    pub(super) lacking: BTreeSet<String>,
    /// Whether the search has found no jar with the server. The jars are missing, or the launcher names them in an unknown way.
    pub(super) shows_no_server: bool,
}

/// Asks the host at most once, and only for what the facts and the inventory do not say. Fails if the host does not answer.
pub(crate) async fn of_apache(
    job: &Job<'_>,
    view: &NodeView,
    entries: &[String],
) -> Result<Contents, String> {
    let running = view.srvr().filter(|_| view.runs_apache());
    let said = match search(view, entries).filter(|_| running.is_none() || !entries.is_empty()) {
        Some(script) => job.fleet.run(&job.ensemble, &view.node, script).await?.into_text()?,
        None => String::new(),
    };
    let values =
        |kind: &'static str| keyed_lines(&said).filter(move |(key, _)| *key == kind).map(|(_, value)| value);
    let release = if let Some(srvr) = running {
        release_numbers(&srvr.version)
    } else if view.node.service.apache.is_none() {
        view.node.apache.archive.as_deref().and_then(release_in_name)
    } else {
        let of_kind = |kind| BTreeSet::from_iter(values(kind).filter_map(release_in_name));
        let releases =
            Some(of_kind("jar")).filter(|near| !near.is_empty()).unwrap_or_else(|| of_kind("named"));
        releases.first().copied().filter(|_| releases.len() == 1)
    };
    let shows_no_server = said.lines().any(|line| line == "no_server");
    Ok(Contents { release, lacking: values("lack").map(str::to_owned).collect(), shows_no_server })
}

/// `release.sh` for an installation that zkctl did not make.
fn search(view: &NodeView, entries: &[String]) -> Option<Command> {
    let node = &view.node;
    let (unit, command) = match node.service.apache.clone()? {
        StartMethod::Unit(unit) => (unit, String::new()),
        StartMethod::Script(script) => (String::new(), script),
        StartMethod::Commands(commands) => (String::new(), commands.start?),
    };
    // The directory of zoo.cfg may hold a java.env.
    let zoo_cfg = node.paths.zoo_cfg();
    let directory = zoo_cfg.rsplit_once('/').map_or("", |(directory, _)| directory);
    let pid = view.process().filter(|_| view.runs_apache()).map(|process| process.pid.to_string());
    let values = [unit, command, pid.unwrap_or_default(), directory.to_owned()];
    let values = values.into_iter().chain(entries.iter().cloned());
    Some(Command::host_script(include_str!("release.sh"), values))
}
