//! `zkctl check`: queries all hosts in parallel for what would make a deploy fail or a server slow. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use tokio::task::JoinSet;

use super::{
    CheckedHost, Finding, HostReport, Severity, Trouble, clock, disks, findings, lacks_quorum, read, ways,
};
use crate::certificates;
use crate::event::Event;
use crate::facts::NodeView;
use crate::facts::named_files;
use crate::failure::Failure;
use crate::inventory::{Ensemble, Node};
use crate::job::{
    Context, Job, archive, chosen, earlier_readings, goal, in_order, older_inventory, program, renderer,
};
use crate::plan::Obstacle;
use crate::plan::converge::{AllowedChanges, Goal};
use crate::transport::{Command, Fleet, Output, by_host};

#[derive(Clone, Debug)]
pub struct Checked {
    pub cluster: String,
    /// How many hosts were asked.
    pub hosts: usize,
    /// Most severe first.
    pub findings: Vec<Finding>,
}

/// Checks the hosts of an ensemble. With `names`, only findings about these nodes are returned; all hosts are still queried,
/// since they must reach them.
pub async fn check(context: &Context, names: &[String]) -> Result<Checked, Failure> {
    let (_, inventory) = context.load()?;
    context.warn(&inventory.warnings);
    let mut ensemble = inventory.ensemble.clone();
    let nodes = chosen(&ensemble, names)?;
    let renderer = renderer(&mut ensemble, None)?;
    context.report_all(renderer.warnings(&ensemble), Event::Warning);
    let program = program(ensemble.binary.as_deref())?;
    let archive = archive(context, &ensemble)?;
    let job = Job::new(context, ensemble);
    let cluster = job.ensemble.name.clone();
    let text = "asking its hosts".to_owned();
    context.reporter.report(&Event::Working { node: cluster.clone(), text });
    let hosts = ask_all(&job).await;
    let mut views = job.facts().await;
    if lacks_quorum(&views) {
        // It may have been an election.
        views = job.settled_facts().await;
    }
    named_files::look(&job.fleet, &job.ensemble, &mut views).await;
    let reread = earlier_readings::obstacles(&job, &inventory, &views).await;
    let older = older_inventory::obstacle(&job, &views, &job.ensemble.members(), &BTreeSet::new());
    crate::migration::prove(&job, &renderer, &mut views).await;
    job.fleet.close().await;
    context.reporter.report(&Event::Done { node: cluster.clone(), text: String::new() });
    name_holders(&mut views, &hosts);
    // Name resolution is judged from the output of `ways` instead.
    views.iter_mut().for_each(|view| view.host.unknown_names.clear());
    let issued = certificates::issue(&job.ensemble, &views);
    let (certificates, refused) =
        issued.map_or_else(|why| (BTreeMap::new(), Some(why)), |(all, _)| (all, None));
    let goal = goal(&job, renderer, program, AllowedChanges::default(), &views);
    let mut findings = findings(&Goal { archive, certificates, ..goal }, &views, &hosts);
    let finding = |Obstacle { node, what, fix }| {
        let (nodes, hosts, from) = (Vec::from_iter(node), Vec::new(), Vec::new());
        Finding { severity: Severity::Error, nodes, hosts, from, what, fix }
    };
    findings.splice(..0, older.into_iter().chain(reread).map(finding));
    if let Some(why) = &refused {
        findings.insert(0, Finding::of_ensemble(why));
    }
    let is_chosen = |name: &String| nodes.iter().any(|node| node.name == *name);
    findings.retain(|f| names.is_empty() || f.nodes.iter().chain(&f.from).any(is_chosen));
    Ok(Checked { cluster, hosts: hosts.len(), findings })
}

async fn ask_all(job: &Job<'_>) -> Vec<CheckedHost> {
    let mut tasks = JoinSet::new();
    for (place, (_, here)) in by_host(&job.ensemble, &job.ensemble.nodes).into_iter().enumerate() {
        let nodes: Vec<Node> = here.into_iter().cloned().collect();
        let (fleet, ensemble) = (Arc::clone(&job.fleet), Arc::clone(&job.ensemble));
        tasks.spawn(async move {
            let report = ask(&fleet, &ensemble, &nodes).await;
            (place, CheckedHost { nodes, report })
        });
    }
    in_order(tasks).await
}

/// Asks the host of these nodes.
async fn ask(fleet: &Fleet, ensemble: &Ensemble, here: &[Node]) -> Result<HostReport, Trouble> {
    let run = async |command: Command| fleet.run(ensemble, &here[0], command).await.map_err(Trouble::Slow);
    fleet.reach(ensemble, &here[0]).await.map_err(Trouble::Unreachable)?;
    // The first command shows whether commands can run at all.
    run(clock()).await?.into_text().map_err(Trouble::NoCommands)?;
    let (disks, ways) = tokio::join!(run(disks(here)), run(ways(ensemble, here)));
    let mut report = HostReport::default();
    for output in [disks?, ways?] {
        read(&mut report, &String::from_utf8_lossy(&output.stdout));
    }
    let before = now_ns();
    let output = run(clock()).await?;
    report.clock_ms = ahead_ms(&output, before, now_ns());
    Ok(report)
}

fn now_ns() -> i128 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_nanos() as i128)
}

/// A lower bound of a host's clock offset: its clock was read between `before` and `after`.
fn ahead_ms(output: &Output, before: i128, after: i128) -> i64 {
    let text = String::from_utf8_lossy(&output.stdout);
    let Ok(there) = text.trim().parse::<i128>() else { return 0 };
    let ahead = if there < before { there - before } else { (there - after).max(0) };
    i64::try_from(ahead / 1_000_000).unwrap_or(i64::MAX)
}

/// Fills in which process holds a taken port, which facts without an agent lack.
fn name_holders(views: &mut [NodeView], hosts: &[CheckedHost]) {
    for view in views {
        let home = hosts.iter().find(|host| host.nodes.iter().any(|node| node.name == view.node.name));
        let Some(Ok(report)) = home.map(|host| &host.report) else { continue };
        for taken in view.facts.iter_mut().flat_map(|facts| &mut facts.taken_ports) {
            let listener = report.listeners.iter().find(|listener| listener.port == taken.port);
            taken.by = taken.by.take().or_else(|| listener?.by.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_way_of_an_answer_does_not_count_as_a_difference_of_clocks() {
        let said = |ms: i128| Output::example(0, &format!("{}\n", ms * 1_000_000), "");
        let ahead = |there| ahead_ms(&said(there), 10_000_000_000, 13_000_000_000);
        assert_eq!([ahead(9_000), ahead(10_000), ahead(13_000), ahead(15_500)], [-1000, 0, 0, 2500]);
    }
}
