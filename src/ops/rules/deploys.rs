//! The rules for a deploy that compare the inventory with the ensemble, and those for founding an ensemble.

use super::{Deploy, Situation};
use crate::base::advice::{advice, zkctl};
use crate::base::claim::Claim;
use crate::base::failure::{Failure, exit};
use crate::base::finding::Finding;
use crate::hosts::facts::{Lack, NodeView};
use crate::identity::{attributes, databases, unfinished_move, unreadable};
use crate::planner::{Action, several_leaders};
use zkctl_proto::config::{Member, MemberList};

/// Fails unless the host of the command's new node has answered.
pub(super) async fn new_host_is_silent(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    let is_new = |view: &&NodeView| Some(view.node.name.as_str()) == situation.deploy().new_node;
    match situation.gathered.iter().find(is_new).and_then(NodeView::why_unknown) {
        Some(why) => Err(Failure::new(exit::PARTIAL, why).state("nothing was changed")),
        None => Ok(Vec::new()),
    }
}

pub(super) async fn unfinished_move(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    let (goal, views) = (situation.deploy().goal, situation.gathered);
    // A move cannot be completed after its hosts or its data are lost.
    let is_lost = !goal.request.gone.is_empty()
        || (views.iter().any(|view| view.facts.is_ok()) && !views.iter().any(NodeView::has_data));
    if goal.request.allow_older || is_lost || !goal.ensemble.leaving.is_empty() {
        return Ok(Vec::new());
    }
    let inquiry = situation.inquiry;
    Ok(Vec::from_iter(unfinished_move::finding(inquiry.project, inquiry.ensemble)))
}

pub(super) async fn older_inventory(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    let Deploy { goal, origin, .. } = situation.deploy();
    if goal.request.allow_older {
        return Ok(Vec::new());
    }
    let outdated = situation.inquiry.outdated(situation.gathered, origin, &goal.request.gone);
    Ok(Vec::from_iter(outdated.map(|outdated| outdated.finding())))
}

/// With another id in the inventory, the facts have one server twice.
pub(super) fn leader_with_other_id(situation: &Situation<'_>) -> Vec<Finding> {
    let finding = |view: &NodeView| Some(attributes::other_id(view)?.on(&view.node.name));
    Vec::from_iter(situation.listed().filter(|view| view.says_it_leads()).find_map(finding))
}

/// Servers of two ensembles cannot become one: they may hold different data.
pub(super) fn two_leaders(views: &[NodeView]) -> Option<Finding> {
    let what =
        format!("{}. If this persists, these servers are in different ensembles", several_leaders(views)?);
    let fix = advice!(
        "stop the servers whose data you want to discard (`{}`), then {}",
        zkctl!("stop", "NODE", "--force"),
        zkctl!("deploy").worded("deploy")
    );
    Some(Finding::error(what, fix))
}

/// If no node has data: the nodes that had some. An empty ensemble must not take the place of theirs.
pub(super) fn vanished_databases(situation: &Situation<'_>) -> Vec<Finding> {
    let views = &*situation.views;
    if views.iter().any(|view| view.has_data() || view.is_half_restored()) {
        return Vec::new();
    }
    let node = if views.iter().all(|view| view.facts.is_ok()) { "node" } else { "reachable node" };
    let fix = Claim::NoData.worded(advice!(
        "no {node} has data, so an empty ensemble would be created. If disks are not \
         mounted, mount them and run `{}`. {}",
        zkctl!("restart"),
        databases::without_survivors(views, situation.request())
    ));
    let finding = |view: &NodeView| {
        let lack = Lack::of(view).filter(|lack| lack.is_loss())?;
        let what = [lack.describe(view)]
            .into_iter()
            .chain(attributes::new_paths(view))
            .collect::<Vec<_>>()
            .join("; ");
        Some(Finding::error(what, fix.clone()).on(&view.node.name))
    };
    views.iter().filter(|view| view.in_inventory).filter_map(finding).collect()
}

/// A node of the inventory that could not be asked may hold the only copy of the data.
pub(super) fn unasked_before_founding(situation: &Situation<'_>) -> Vec<Finding> {
    if situation.views.iter().any(|view| view.has_data() || view.is_half_restored() || view.is_running()) {
        return Vec::new();
    }
    let finding = |view: &NodeView| {
        let why = view.facts.as_ref().err()?;
        let fix = "a new ensemble is created only when zkctl can verify that none of its nodes has data";
        Some(Finding::error(why.to_string(), fix).on(&view.node.name))
    };
    situation.listed().filter_map(finding).collect()
}

pub(super) fn missing_disks(situation: &Situation<'_>) -> Vec<Finding> {
    let founds = situation.plan().initialize && situation.deploy().goal.ensemble.leaving.is_empty();
    situation.listed().filter(|_| founds).filter_map(missing_disk).collect()
}

fn missing_disk(view: &NodeView) -> Option<Finding> {
    let dir = &view.node.paths.dir;
    view.has_vanished_files().then(|| {
        let what = format!(
            "it was deployed before, but its files in {dir} are missing: the disk may not be mounted"
        );
        let fix = advice!(
            "mount the disk; if the data is permanently lost, run `{}` so \
             that a new ensemble can be deployed",
            zkctl!("destroy")
        );
        Finding::error(what, fix).on(&view.node.name)
    })
}

pub(super) fn nothing_to_move(situation: &Situation<'_>) -> Vec<Finding> {
    let goal = situation.deploy().goal;
    if !situation.plan().initialize || goal.ensemble.leaving.is_empty() {
        return Vec::new();
    }
    let what = "none of the old nodes has data, so there is nothing to move";
    let deploy = goal.request.deploy_of_old_nodes().unwrap_or_else(|| zkctl!("deploy"));
    vec![Finding::error(what, advice!("`{}` says how to begin a new ensemble", deploy))]
}

/// The findings about new nodes with a step, whose directories cannot be read.
pub(super) fn unreadable_new_nodes(situation: &Situation<'_>) -> Vec<Finding> {
    let (plan, touched) = (situation.plan(), situation.plan().touched());
    let is_new = |view: &&NodeView| {
        touched.contains(view.node.name.as_str())
            && !view.is_running()
            && (!view.is_deployed() || plan.initialize)
    };
    situation.listed().filter(is_new).filter_map(unreadable).collect()
}

pub(super) async fn founding_beside_a_cluster(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    let (plan, views) = (situation.plan(), situation.gathered);
    if !plan.initialize {
        return Ok(Vec::new());
    }
    // To set the database of another owner aside says nothing about the cluster's own data.
    let is_deployed = |name: &String| views.iter().any(|view| view.node.name == *name && view.is_deployed());
    let is_asked_for =
        plan.steps.iter().any(|step| step.changes_databases() && step.nodes.iter().any(is_deployed));
    let is_check = situation.deploy().verb == "check";
    let warning = situation.inquiry.move_target().filter(|_| is_check);
    Ok(Vec::from_iter(warning.or_else(|| situation.inquiry.against_founding(views, is_asked_for))))
}

pub(super) async fn adoption_against_the_pin(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    let adoptions = || situation.plan().steps.iter().filter(|step| matches!(step.action, Action::Adopt));
    let is_adopted = |view: &&NodeView| adoptions().any(|step| step.nodes.contains(&view.node.name));
    Ok(Vec::from_iter(situation.inquiry.against_adoption(situation.gathered.iter().filter(is_adopted))))
}

/// A new server joins before an old one leaves, so their ports must differ. No server starts with a list in which they do not.
pub(super) fn shared_ports(situation: &Situation<'_>) -> Vec<Finding> {
    let ensemble = &situation.deploy().goal.ensemble;
    let ports = |member: &Member| [member.address().quorum_port, member.address().election_port];
    let finding = |list: &MemberList, new: &Member| {
        let node = ensemble.node_of(new.sid)?;
        let takes_its_port = |old: &&Member| {
            old.address().host == new.address().host
                && ports(old).iter().any(|port| ports(new).contains(port))
        };
        let old =
            list.members.iter().filter(|old| ensemble.node_of(old.sid).is_none()).find(takes_its_port)?.sid;
        let what = format!(
            "it would join as server {} while server {old} is still a member with the same ports on {}",
            new.sid,
            new.address().host
        );
        let fix = format!(
            "a rebuilt host can keep the id {old}, and then gets the database from the leader. To change the id, deploy the \
             inventory without {name} first, or give {name} another `quorum_port` and `election_port`",
            name = node.name
        );
        Some(Finding::error(what, fix).on(&node.name))
    };
    let lists = situation.plan().steps.iter().filter_map(|step| step.update()?.members.as_ref());
    let of_list =
        |list: &MemberList| Vec::from_iter(list.members.iter().filter_map(|new| finding(list, new)));
    lists.map(of_list).find(|findings| !findings.is_empty()).unwrap_or_default()
}
