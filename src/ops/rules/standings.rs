//! The rules that follow from each node's standing, and from the databases in its directories.

use super::Situation;
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::facts::{NodeView, Service, Standing};
use crate::identity::databases::{self, has_stray_logs};
use crate::identity::{DeployRequest, Intent, permits, unreadable};
use crate::planner::preparation::{is_declared_lost, is_of_other_cluster, why_not_adoptable};

const KEEP_FOREIGN_DATA: &str = "leave out --data, or correct the inventory; before you delete those files by hand, check \
                                 whether a stopped ensemble still needs them";

fn forbidden<'s>(situation: &'s Situation<'_>) -> impl Iterator<Item = &'s NodeView> {
    situation.subjects().filter(|view| !permits(situation.intent, view))
}

/// The findings about the nodes on which a command other than a deploy may not act.
pub(super) fn against_intent(situation: &Situation<'_>) -> Vec<Finding> {
    let finding = |view: &NodeView| {
        let mut finding = view.judgement.finding.clone()?;
        if (situation.intent, view.judgement.standing) == (Intent::DestroyData, Standing::ForeignDatabase) {
            finding.fix = KEEP_FOREIGN_DATA.into();
        }
        Some(finding)
    };
    forbidden(situation).filter_map(finding).collect()
}

/// Like `against_deploy`, if the first of those nodes was given up by a recovery that no survivor confirms.
pub(super) fn unconfirmed_loss(situation: &Situation<'_>) -> Vec<Finding> {
    let is_unconfirmed = forbidden(situation).next().is_some_and(|view| {
        view.judgement.is_in_doubt
            && matches!(view.judgement.standing, Standing::DeclaredLost | Standing::Forked)
    });
    if is_unconfirmed { against_deploy(situation) } else { Vec::new() }
}

/// Like `unconfirmed_loss`, for a deploy with `--gone`. Scripts know a refused recovery by its own exit code.
pub(super) fn unconfirmed_loss_in_recovery(situation: &Situation<'_>) -> Vec<Finding> {
    if situation.request().gone.is_empty() { Vec::new() } else { unconfirmed_loss(situation) }
}

/// The findings about the nodes that a deploy may not act on, each with what a deploy can do about its node.
pub(super) fn against_deploy(situation: &Situation<'_>) -> Vec<Finding> {
    let (request, views) = (situation.request(), &*situation.views);
    let mut refused: Vec<NodeView> = forbidden(situation).cloned().collect();
    if refused.is_empty() {
        return Vec::new();
    }
    let adoption = match why_not_adoptable(views) {
        None => "; to start this cluster with that data, for example from copied disks or after a `destroy`, pass --adopt".to_owned(),
        Some(why) if request.adopt => format!("; --adopt cannot be used for these databases, because {why}"),
        Some(_) => String::new(),
    };
    let of_inventory = |is_wanted: fn(&NodeView) -> bool| {
        Vec::from_iter(views.iter().filter(|view| view.in_inventory && is_wanted(view)))
    };
    let foreign = of_inventory(|view| view.judgement.standing == Standing::ForeignDatabase);
    for view in refused.iter_mut().filter(|view| !view.judgement.is_in_doubt) {
        let is_superseded = is_of_other_cluster(view, &situation.deploy().goal.cluster_id);
        let Some(finding) = &mut view.judgement.finding else { continue };
        finding.fix = match view.judgement.standing {
            Standing::OtherCluster => format!("give the node another directory, or correct the inventory{adoption}").into(),
            Standing::Forked => {
                "two groups of nodes were recovered separately, and each may have writes that the other lacks. Decide which \
                 group's data to keep, and name only the nodes of the other group with --set-aside".into()
            }
            Standing::DeclaredLost if view.in_inventory => advice!(
                "that database may have writes that the recovered ensemble lacks. To rename it and let the node join as a \
                 new server, {}",
                again_with_set_aside(request, &of_inventory(is_declared_lost))
            ),
            Standing::DeclaredLost => format!(
                "power its host off, and add --gone {}. To use the host again, list the node in the inventory",
                view.node.sid
            ).into(),
            Standing::ForeignDatabase if is_superseded => advice!(
                "to rename its database and let the node join as a new server, {}",
                with_set_aside(request, &foreign)
            ),
            Standing::ForeignDatabase => advice!(
                "if the wrong disk is mounted, mount the right one. If the directory belongs to another ensemble that is \
                 stopped, give this node a different directory in the inventory. To rename that database and start \
                 without it, {}{adoption}",
                with_set_aside(request, &foreign)
            ),
            _ => continue,
        };
    }
    refused.into_iter().filter_map(|view| view.judgement.finding).collect()
}

/// Data that cannot be read is not absent. That matters if no other node has any, and to a recovery, which compares all databases.
pub(super) fn unreadable_databases(situation: &Situation<'_>) -> Vec<Finding> {
    let views = &*situation.views;
    let is_recovery = situation.intent == Intent::Deploy
        && !situation.request().gone.is_empty()
        && !views.iter().any(NodeView::says_it_leads);
    let is_served = situation.intent == Intent::UseData && views.iter().any(NodeView::is_running);
    if is_served || (views.iter().any(NodeView::has_data) && !is_recovery) {
        return Vec::new();
    }
    views.iter().filter_map(unreadable).collect()
}

/// The nodes whose servers would refuse to start.
pub(super) fn stray_logs(situation: &Situation<'_>) -> Vec<Finding> {
    let request = situation.request();
    let nodes: Vec<&NodeView> = situation.listed().filter(|view| has_stray_logs(view)).collect();
    nodes.iter().filter_map(|view| databases::stray_logs(view, with_set_aside(request, &nodes))).collect()
}

/// The advice to set the databases of these nodes aside.
fn again_with_set_aside(request: &DeployRequest, nodes: &[&NodeView]) -> Advice {
    let names = nodes.iter().map(|view| view.node.name.as_str()).collect::<Vec<_>>().join(",");
    let deploy = zkctl!("deploy", "--set-aside", names);
    match request.set_aside {
        Some(_) => deploy.worded(format!("run the command again with --set-aside {names}")),
        None => advice!("run `{}`", deploy),
    }
}

/// Like `again_with_set_aside`, but the servers that serve must be stopped first.
fn with_set_aside(request: &DeployRequest, nodes: &[&NodeView]) -> Advice {
    let again = again_with_set_aside(request, nodes);
    let running: Vec<&str> = nodes
        .iter()
        .filter(|view| view.service() != Service::No)
        .map(|view| view.node.name.as_str())
        .collect();
    if running.is_empty() { again } else { advice!("`{}`, then {}", zkctl!("stop").args(running), again) }
}
