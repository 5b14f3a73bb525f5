//! Checks that a server is really gone before `replace` or `--gone` takes its id or vote. If it still ran, two servers would
//! have one id.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::task::JoinSet;

use crate::base::advice::{advice, zkctl};
use crate::base::failure::{Failure, exit};
use crate::base::finding::Finding;
use crate::features::check::{Dial, HostReport, Reach, dial, read};
use crate::hosts::facts::member_history::MemberHistory;
use crate::hosts::facts::{Lack, NodeView, Service, acknowledges_writes};
use crate::hosts::transport::{Output, by_host};
use crate::inventory::Node;
use crate::runner::job::Job;
use zkctl_proto::ids::Sid;

/// The `gone` servers, without those that the last recovery has given up and that serve again. A recovery restarts the nodes that
/// have lost only their disks, and the same command must be able to resume it afterwards.
pub(super) fn still_gone(job: &Job<'_>, views: &[NodeView], gone: &BTreeSet<Sid>) -> BTreeSet<Sid> {
    let mut gone = gone.clone();
    let records = MemberHistory::oldest_first(&job.ensemble.name, views);
    let Some((_, newest)) = records.last() else { return gone };
    for (view, record) in &records {
        let was_given_up = newest.recovered_without.contains(&view.node.sid.0);
        let serves_again = view.in_inventory && !record.has_missed(newest) && view.acknowledges_writes();
        if was_given_up && serves_again && gone.remove(&view.node.sid) {
            let Node { name, sid, .. } = &view.node;
            job.context
                .note(format!("--gone {sid} is ignored, because {name} serves in the recovered ensemble"));
        }
    }
    gone
}

/// Fails if the server runs or can be started. If ssh does not reach its host, the other hosts probe its ports; if none of them
/// can, that fails too.
pub(crate) async fn refuse_if_alive(job: &Job<'_>, views: &[NodeView], gone: &Node) -> Result<(), Failure> {
    // Its files are there, but without a database it has no vote.
    if views
        .iter()
        .any(|view| view.node.sid == gone.sid && view.is_deployed() && has_lost_its_database(job, view))
    {
        return Ok(());
    }
    let here =
        views.iter().find(|view| view.node.sid == gone.sid && (view.is_running() || view.is_deployed()));
    if let Some(view) = here {
        let state = if view.is_running() { "its server runs" } else { "its server can be started" };
        let what = format!(
            "{} cannot be treated as permanently lost: {} answers, and {state}",
            gone.name, gone.host
        );
        let next =
            "run the command without --gone, which is only for a server whose host or database is lost";
        return Err(Failure::new(exit::FAILED, what).state("nothing was changed").next(next));
    }
    let others: Vec<NodeView> = views.iter().filter(|view| view.node.sid != gone.sid).cloned().collect();
    refuse_unless_silent(job, &others, gone).await
}

/// Fails if the host of one of the `witnesses` can connect to the server, or if none of them can try.
pub(super) async fn refuse_unless_silent(
    job: &Job<'_>,
    witnesses: &[NodeView],
    gone: &Node,
) -> Result<(), Failure> {
    let (dials, troubles) = dials(job, witnesses, gone).await;
    refuse_if_open(&dials, gone)?;
    let has_tried = |dial: &Dial| match &dial.reach {
        Reach::Failed(why) => why.contains("No route to host"),
        _ => true,
    };
    if dials.iter().any(|(_, dial)| has_tried(dial)) {
        return Ok(());
    }
    let what = format!(
        "{} may still be running: ssh cannot reach {}, and no other host could probe the server's ports",
        gone.name, gone.host
    );
    let mut failure = Failure::new(exit::PARTIAL, what).state("nothing was changed");
    failure.answer = (!troubles.is_empty()).then(|| troubles.join("\n"));
    Err(failure.advise(advice!(
        "`{}` shows whether the other hosts lack a program for the probe. If the server's name no longer resolves, add it \
         with its last IP address to /etc/hosts on one of them",
        zkctl!("check"))))
}

/// The finding against a recovery if a server has just acknowledged a write. A firewall may hide its quorum from every probe.
pub(super) fn working_quorum(views: &[NodeView]) -> Option<Finding> {
    let name = &views.iter().find(|view| view.acknowledges_writes())?.node.name;
    let what = format!(
        "{name} has just acknowledged a write, so a quorum is still running, and this recovery would create a second ensemble"
    );
    let fix = "restore ssh access to the other hosts. To continue without those hosts instead, power them off and run this again";
    Some(Finding::error(what, fix))
}

/// The finding if a leader has yet to notice that its quorum is `gone`. A plan would count on that leader, and so skip the checks of
/// a recovery.
pub(super) fn leader_without_quorum(views: &[NodeView], gone: &BTreeSet<Sid>) -> Option<Finding> {
    let leader = views.iter().find(|view| view.says_it_leads())?;
    if acknowledges_writes(views) || leader.members()?.is_quorum(|sid| !gone.contains(&sid)) {
        return None;
    }
    let name = &leader.node.name;
    let what = format!(
        "{name} still acts as the leader although it has lost its quorum, so the recovery cannot begin yet"
    );
    let fix = advice!(
        "run the command again once {name} has stepped down, which takes up to `syncLimit` ticks, or first run `{}`",
        zkctl!("stop", "--force", name)
    );
    Some(Finding::error(what, fix))
}

fn refuse_if_open(dials: &[(String, Dial)], gone: &Node) -> Result<(), Failure> {
    if let Some((witness, port)) =
        dials.iter().find(|(_, dial)| dial.reach == Reach::Open).map(|(w, d)| (w, d.port))
    {
        let (name, host, address) = (&gone.name, &gone.host, &gone.address);
        let what = format!(
            "{name} cannot be treated as permanently lost: {witness} can connect to port {port} of {address}, though \
             ssh cannot reach {host}"
        );
        let next =
            format!("power {host} off, or stop the server there and disable its unit; then run this again");
        return Err(Failure::new(exit::PARTIAL, what).state("nothing was changed").next(next));
    }
    Ok(())
}

fn has_lost_its_database(job: &Job<'_>, view: &NodeView) -> bool {
    let is_named = view.in_inventory || job.ensemble.leaving.iter().any(|node| node.sid == view.node.sid);
    is_named && !matches!(view.service(), Service::As(_)) && Lack::of(view).is_some()
}

/// Probes the ports of `to` from the hosts of the `witnesses`. Returns the results by source node, and why other hosts could not
/// probe.
async fn dials(job: &Job<'_>, witnesses: &[NodeView], to: &Node) -> (Vec<(String, Dial)>, Vec<String>) {
    let others = witnesses.iter().filter(|view| view.facts.is_ok());
    let others: Vec<Node> = others.map(|view| view.node.clone()).collect();
    let mut tasks = JoinSet::new();
    for (_, here) in by_host(&job.ensemble, &others) {
        let (fleet, ensemble, node) = (Arc::clone(&job.fleet), Arc::clone(&job.ensemble), here[0].clone());
        let command = dial(to);
        tasks.spawn(async move { (fleet.run(&ensemble, &node, command).await, node.name) });
    }
    let (mut dials, mut troubles) = (Vec::new(), Vec::new());
    for (output, name) in tasks.join_all().await {
        let mut report = HostReport::default();
        match output.and_then(Output::into_text) {
            Ok(text) => read(&mut report, &text),
            Err(why) => troubles.push(format!("{name}: {why}")),
        }
        let is_unresolved = report.names.get(&to.name).is_some_and(Vec::is_empty);
        let failed = report.dials.iter().filter_map(|dial| match &dial.reach {
            Reach::Failed(_) if is_unresolved => Some(format!("{name}: cannot resolve {}", to.address)),
            Reach::Failed(why) => Some(format!("{name}: {why}")),
            _ => None,
        });
        troubles.extend(failed.take(1));
        troubles.extend(report.missing.iter().map(|program| format!("{name}: there is no `{program}`")));
        dials.extend(report.dials.into_iter().map(|dial| (name.clone(), dial)));
    }
    (dials, troubles)
}
