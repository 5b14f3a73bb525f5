//! `zkctl check`: queries all hosts in parallel for what would make a deploy fail or a server slow. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use tokio::task::JoinSet;

use super::conditions::Conditions;
use super::kerberos_script::{self, KerberosReport};
use super::{
    AccountMove, CheckedHost, HostReport, Preflight, Reach, Trouble, admin_port, clock, lacks_quorum,
    name_port_holders, read, readable_secrets, watchdogs, ways,
};
use crate::base::failure::{Failure, exit};
use crate::base::finding::{Finding, Severity};
use crate::features::deploy_goal::GoalInputs;
use crate::hosts::facts::host_report::inspect;
use crate::hosts::facts::start_files;
use crate::hosts::transport::{Command, Fleet, Output, by_host};
use crate::identity::DeployRequest;
use crate::inventory::{Ensemble, Node};
use crate::planner::Plan;
use crate::planner::secret::Rollout;
use crate::runner::checked_plan;
use crate::runner::event::Event;
use crate::runner::job::{Context, chosen, in_order};
use crate::runner::other_users::{self, Extent};

#[derive(Clone, Debug)]
pub struct Checked {
    pub cluster: String,
    /// How many hosts were asked.
    pub hosts: usize,
    /// Most severe first.
    pub findings: Vec<Finding>,
    /// The items of the hardening checklist that the ensemble is known to lack.
    pub lacks: Vec<&'static str>,
}

/// Checks the hosts of an ensemble. With `names`, only findings about these nodes are returned; all hosts are still queried,
/// since they must reach them.
pub async fn check(context: &Context, names: &[String]) -> Result<Checked, Failure> {
    let (_, inventory) = context.inventory()?;
    context.warn(&inventory.warnings);
    let nodes = chosen(&inventory.ensemble, names)?;
    let request = &DeployRequest::default().of_deploy();
    let inputs =
        GoalInputs::load(context, &inventory, inventory.ensemble.clone(), request, BTreeSet::new()).await?;
    let job = &inputs.job;
    let cluster = job.ensemble.name.clone();
    let text = "asking its hosts".to_owned();
    context.reporter.report(&Event::Working { node: cluster.clone(), text });
    let mut views = job.facts().await;
    if lacks_quorum(&views) {
        // It may have been an election.
        views = job.settled_facts().await;
    }
    name_port_holders(job, &mut views).await;
    context.report_all(start_files::add(&job.fleet, &job.ensemble, &mut views).await, Event::Warning);
    let goal = inputs.goal(&views);
    let account = AccountMove::examine(job, &views).await;
    account.apply(&goal.state, &mut views);
    let mut findings = Vec::from_iter(goal.certificate_failure.as_ref().map(Finding::of_ensemble));
    let situation = goal.trial(job.inquiry(), &inventory, &views).with_files(job);
    let preflight = Preflight { job, goal: &goal.state, is_check: true };
    let own_checks = async |plan: &Plan| preflight.verdict(plan, &views).await;
    let mut verdict = match checked_plan(job, situation, Extent::Everything, own_checks).await {
        Ok(ruling) => ruling.plan.verdict,
        Err(failure) => {
            findings.push(Finding::of_ensemble(&failure));
            other_users::check(job, &Plan::default(), &views, Extent::Everything).await
        }
    };
    verdict.refuse(exit::PREFLIGHT, other_users::occupied(views.iter()));
    // `deploy` does not repeat these warnings: no step depends on them.
    let (ports, secrets, jobs) = tokio::join!(
        admin_port::warnings(job, &views),
        readable_secrets::on_hosts(job, &goal.state.renderer, &views),
        watchdogs::warnings(job, &views)
    );
    verdict.warn(ports.into_iter().chain(secrets).chain(jobs));
    verdict.warn(account.warnings(&job.ensemble, &views));
    let rollout = Rollout::new(&goal.state, &views);
    verdict.warn(rollout.warnings(&goal.state, &views));
    verdict.warn(readable_secrets::on_this_machine(&inventory.ensemble));
    job.fleet.close().await;
    context.reporter.report(&Event::Done { node: cluster.clone(), text: String::new() });
    // A host that gave no facts has its own finding.
    let is_own =
        |(finding, code): &&(Finding, _)| *code != Some(exit::PARTIAL) || finding.severity != Severity::Error;
    findings.extend(verdict.findings().filter(is_own).map(|(finding, _)| finding.clone()));
    findings.extend(views.iter().filter_map(crate::hosts::facts::NodeView::hang));
    for view in &views {
        findings.extend(view.record_warnings().into_iter().map(|warning| warning.on(&view.node.name)));
    }
    let is_chosen = |name: &String| nodes.iter().any(|node| node.name == *name);
    findings.retain(|f| names.is_empty() || f.nodes.iter().chain(&f.from).any(is_chosen));
    findings.sort_by_key(|finding| finding.severity);
    for finding in &mut findings {
        finding.name_hosts(|name| Some(&job.ensemble.node(name)?.host));
    }
    let lacks = super::hardening::lacking(&goal.state.ensemble, &rollout, &views);
    Ok(Checked { cluster, hosts: by_host(&job.ensemble, &job.ensemble.nodes).len(), findings, lacks })
}

/// Asks all hosts of an ensemble. If `thorough`, it also times their disks.
pub(super) async fn ask_all(
    fleet: &Arc<Fleet>,
    ensemble: &Arc<Ensemble>,
    thorough: bool,
) -> (Vec<CheckedHost>, Conditions) {
    let mut tasks = JoinSet::new();
    for (place, (_, here)) in by_host(ensemble, &ensemble.nodes).into_iter().enumerate() {
        let nodes: Vec<Node> = here.into_iter().cloned().collect();
        let (fleet, ensemble) = (Arc::clone(fleet), Arc::clone(ensemble));
        tasks.spawn(async move { (place, (ask(&fleet, &ensemble, &nodes, thorough).await, nodes)) });
    }
    let (mut hosts, mut conditions) = (Vec::new(), Conditions::default());
    for (answer, nodes) in in_order(tasks).await {
        let report = answer.map(|(report, text, kerberos)| {
            conditions.kerberos.extend(kerberos);
            conditions.read(&nodes, &text);
            report
        });
        hosts.push(CheckedHost { nodes, report });
    }
    (hosts, conditions)
}

/// Asks the host of these nodes. Returns its report, the output that was read into it, and the reports about Kerberos.
async fn ask(
    fleet: &Fleet,
    ensemble: &Ensemble,
    here: &[Node],
    thorough: bool,
) -> Result<(HostReport, String, BTreeMap<String, KerberosReport>), Trouble> {
    let run = async |command: Command| fleet.run(ensemble, &here[0], command).await.map_err(Trouble::Slow);
    fleet.reach(ensemble, &here[0]).await.map_err(Trouble::Unreachable)?;
    if thorough {
        // The first command shows whether commands can run at all.
        run(clock()).await?.into_text().map_err(Trouble::NoCommands)?;
    }
    let text =
        async |command| Ok::<_, Trouble>(String::from_utf8_lossy(&run(command).await?.stdout).into_owned());
    let network = async {
        let first = text(ways(ensemble, here)).await?;
        let mut seen = HostReport::default();
        read(&mut seen, &first);
        // On a busy host a connection can time out once. `preflight` asks again by itself.
        for dial in seen.dials.iter().filter(|dial| thorough && dial.reach == Reach::Silent) {
            if let Some(node) = ensemble.node(&dial.node)
                && fleet.reach(ensemble, node).await.is_ok()
            {
                return text(ways(ensemble, here)).await;
            }
        }
        Ok(first)
    };
    let (disks, network) = tokio::join!(text(inspect(here, thorough)), network);
    let text = format!("{}\n{}", disks?, network?);
    let mut report = HostReport::default();
    read(&mut report, &text);
    let kerberos = kerberos_script::ask(fleet, ensemble, here).await;
    let before = now_ns();
    let output = run(clock()).await?;
    report.clock_ms = ahead_ms(&output, before, now_ns());
    Ok((report, text, kerberos))
}

fn now_ns() -> i128 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_nanos() as i128)
}

/// A lower bound of a host's clock offset: its clock was read between `before` and `after`.
fn ahead_ms(output: &Output, before: i128, after: i128) -> i64 {
    let text = String::from_utf8_lossy(&output.stdout);
    let digits = text.trim().trim_end_matches(['%', 'N']);
    let Ok(number) = digits.parse::<i64>().map(i128::from) else { return 0 };
    // BusyBox prints whole seconds.
    let unit = if digits.len() == 10 { 1_000_000_000 } else { 1 };
    let (earliest, latest) = (number * unit, (number + 1) * unit - 1);
    let ahead = if latest < before { latest - before } else { (earliest - after).max(0) };
    i64::try_from(ahead / 1_000_000).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_way_of_an_answer_does_not_count_as_a_difference_of_clocks() {
        const NOW: i128 = 1_800_000_000_000_000_000;
        let of =
            |said: &str| ahead_ms(&Output::example(0, said, ""), NOW + 10_000_000_000, NOW + 13_000_000_000);
        let ahead = |ms: i128| of(&format!("{}\n", NOW + ms * 1_000_000));
        assert_eq!([of("1800000010%N\n"), of("1800000020\n"), of("1800000004\n")], [0, 7000, -5000]);
        assert_eq!([ahead(9_000), ahead(10_000), ahead(13_000), ahead(15_500)], [-1000, 0, 0, 2500]);
    }
}
