//! The rules for commands that start servers as they are deployed, or with the database of a backup.

use super::Situation;
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::failure::Failure;
use crate::base::finding::Finding;
use crate::engine::Installation;
use crate::hosts::agent::protocol::NodeSpec;
use crate::hosts::facts::{Lack, NodeView};
use crate::identity::{attributes, databases, earlier, unreadable};
use crate::planner::control::Control;
use crate::planner::{Step, shortage_of_databases};

fn chosen<'s>(situation: &'s Situation<'_>) -> impl Iterator<Item = &'s NodeView> {
    situation.views.iter().filter(|view| situation.control().nodes.contains(&view.node.name))
}

/// A server must not start while its restore is incomplete.
pub(super) fn half_restored(situation: &Situation<'_>) -> Vec<Finding> {
    let finding = |view: &NodeView| {
        let fix = advice!("run the same `{}` again to complete the restore", zkctl!("restore"; "FILE"));
        Finding::error("a restore was interrupted there", fix).on(&view.node.name)
    };
    chosen(situation).filter(|view| view.is_half_restored()).map(finding).collect()
}

pub(super) fn too_few_databases(situation: &Situation<'_>) -> Vec<Finding> {
    let is_retried = |view: &NodeView| situation.control().is_due(view) && waits_for_its_disk(view);
    if chosen(situation).any(is_retried) {
        return Vec::new();
    }
    Vec::from_iter(shortage_of_databases(&situation.views))
}

/// Whether systemd would try to start this stopped server until its log disk is mounted.
fn waits_for_its_disk(view: &NodeView) -> bool {
    let has_unit = view.facts.as_ref().is_ok_and(|facts| facts.unit.is_some());
    has_unit && !view.is_running() && Lack::of(view) == Some(Lack::LogDirectory)
}

pub(super) fn unstartable(situation: &Situation<'_>) -> Vec<Finding> {
    let obstacle = |view| cannot_start(view).or_else(|| not_as_deployed(situation.control(), view));
    chosen(situation).filter_map(obstacle).collect()
}

/// A problem that would keep the server from starting again, or lose its data.
fn cannot_start(view: &NodeView) -> Option<Finding> {
    let facts = view.facts.as_ref().ok()?;
    let set_aside = advice!("run `{}`", zkctl!("deploy", "--set-aside", view.node.name));
    databases::stray_logs(view, set_aside).or_else(|| Some(facts.finding()?.on(&view.node.name)))
}

/// Refuses a node that was never deployed, or deployed differently from the inventory: it could be stopped but not started.
fn not_as_deployed(wanted: &Control, view: &NodeView) -> Option<Finding> {
    let facts = view.facts.as_ref().ok()?;
    let refuse = |what: &str, fix: Advice| Some(Finding::error(what, fix).on(&view.node.name));
    if facts.retired && facts.process.is_none() {
        return refuse(
            "this node was moved, replaced or removed, so its data is out of date",
            advice!(
                "if this is the ensemble's current inventory, run `{}` to let the node rejoin",
                zkctl!("deploy")
            ),
        );
    }
    let is_there = match view.node.installation() {
        Installation::Binary => facts.release.is_some(),
        Installation::Archive | Installation::Foreign => facts.zoo_cfg.is_some(),
    };
    if !is_there && facts.process.is_none() {
        return refuse("not deployed yet", advice!("run `{}`, which starts servers too", zkctl!("deploy")));
    }
    if facts.my_id.is_none()
        && facts.node_file.is_some()
        && view.storage().is_some()
        && !view.node.is_foreign()
    {
        let what = format!("{} is gone", view.node.paths.my_id());
        return refuse(
            &what,
            advice!("mount the disk; if it is permanently lost, run `{}`", zkctl!("deploy")),
        );
    }
    if let Some(old) = attributes::lost_address(view) {
        let what = format!("its server is deployed with the address {old}, which its host no longer has");
        return refuse(&what, advice!("`{}` says how to go on", zkctl!("deploy")));
    }
    let deployed = view.node_file()?;
    let spec = NodeSpec::of(&wanted.ensemble, &view.node);
    let spec = NodeSpec { systemd: spec.systemd.or(deployed.systemd), ..spec };
    let same = deployed.is_kept_as(&spec) && deployed.ports == spec.ports && deployed.bind == spec.bind;
    if (&deployed.dir, &deployed.data, &deployed.txlog) != (&spec.dir, &spec.data, &spec.txlog)
        && !view.is_running()
    {
        let what = "its files have moved, but it is still deployed with their old paths";
        return refuse(what, advice!("`{}` says how to go on", zkctl!("deploy")));
    }
    if same {
        return None;
    }
    let fix = match view.is_half_restored() {
        true => "undo that edit of the inventory until the interrupted restore is complete".into(),
        false => advice!("run `{}`, which restarts the servers that need it", zkctl!("deploy")),
    };
    refuse("the inventory's settings for the unit, user, logs or ports differ from what was deployed", fix)
}

pub(super) fn separate_quorums(situation: &Situation<'_>) -> Vec<Finding> {
    Vec::from_iter(earlier::separate_quorums(&situation.views, |view| situation.control().is_due(view)))
}

/// It also binds a recovery, which would otherwise go on from the outdated databases.
pub(super) fn unrecovered_data(situation: &Situation<'_>) -> Option<Finding> {
    let inquiry = situation.inquiry;
    let finding = inquiry.project.against_unrecovered_data(inquiry.ensemble, situation.gathered)?;
    situation.plan().steps.iter().any(Step::starts).then_some(finding)
}

/// Keeps a plan from starting a second ensemble while ssh cannot reach the first. A recovery has rules of its own.
pub(super) async fn beside_an_ensemble(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    let plan = situation.plan();
    if plan.may_lose_writes || !plan.steps.iter().any(Step::starts) {
        return Ok(Vec::new());
    }
    Ok(Vec::from_iter(situation.inquiry.against_start(situation.gathered).await))
}

/// The findings about nodes whose databases a restore could not replace, or that would keep their old data.
pub(super) fn unrestorable(situation: &Situation<'_>) -> Vec<Finding> {
    let unlisted = |view: &NodeView| {
        let what = "it is a member of the ensemble but is not in the inventory";
        let fix = advice!("run `{}` first to remove the server from the ensemble", zkctl!("deploy"));
        Finding::error(what, fix).on(&view.node.name)
    };
    let obstacle = |view| not_as_deployed(situation.control(), view).or_else(|| foreign(view));
    let running = situation.views.iter().filter(|view| !view.in_inventory && view.is_running());
    let obstacles = situation.listed().filter_map(obstacle).chain(running.map(unlisted));
    obstacles.chain(situation.listed().filter_map(unreadable)).collect()
}

/// A server that zkctl did not start may use the node's database.
fn foreign(view: &NodeView) -> Option<Finding> {
    let facts = view.facts.as_ref().ok().filter(|facts| facts.process.is_none())?;
    let port = facts.taken_ports.first()?.port;
    let what = format!(
        "port {port} is in use by a process that zkctl did not start. That \
         process may be using the node's data"
    );
    Some(Finding::error(what, "stop it first").on(&view.node.name))
}
