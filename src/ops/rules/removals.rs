//! The rules for commands that stop, replace or destroy servers.

use super::Situation;
use crate::base::advice::{advice, zkctl};
use crate::base::failure::Failure;
use crate::base::finding::Finding;
use crate::hosts::facts::{NodeView, acknowledges_writes, live_members};
use crate::identity::older::Outdated;
use crate::identity::{Intent, MemberHistory};
use crate::planner::preparation::is_declared_lost;
use zkctl_proto::config::MemberList;

pub(super) async fn running_elsewhere(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    // Other commands fail at a node that cannot be reached, after they have stopped the others.
    let is_taken_for_stopped = |view: &&NodeView| view.facts.is_ok() || situation.intent == Intent::Replace;
    let nodes: Vec<NodeView> = situation.subjects().filter(is_taken_for_stopped).cloned().collect();
    Ok(situation.inquiry.running_elsewhere(&situation.views, &nodes).await)
}

pub(super) async fn unseen_on_former_hosts(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    let nodes: Vec<&NodeView> = situation.subjects().collect();
    Ok(situation.inquiry.unseen_on_former_hosts(&situation.views, &nodes).await)
}

/// Fails if a server that `replace` cannot reach is alive. Without a quorum, `replace` fails for that reason.
pub(super) async fn replaced_server_lives(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    if acknowledges_writes(&situation.views) && !situation.plan().verdict.refuses() {
        for view in situation.subjects().filter(|view| view.facts.is_err()) {
            situation.inquiry.refuse_if_alive(&situation.views, view).await?;
        }
    }
    Ok(Vec::new())
}

pub(super) fn destroys_voters_of_another_list(situation: &Situation<'_>) -> Vec<Finding> {
    let older = situation.inquiry.refused_as_older(&situation.views).filter(|older| older.has_other_members);
    let is_of_this_ensemble = |view: &&NodeView| view.in_inventory || !is_declared_lost(view);
    let own: Vec<NodeView> = situation.views.iter().filter(is_of_this_ensemble).cloned().collect();
    Vec::from_iter(voters_of_another_list(situation.cluster, older.as_ref(), &own))
}

/// The finding if the inventory names voters of an ensemble that it does not describe, which would go on without them. `older` says
/// why the inventory is older than the ensemble, if it is.
fn voters_of_another_list(cluster: &str, older: Option<&Outdated>, views: &[NodeView]) -> Option<Finding> {
    let list = live_members(views).or_else(|| MemberHistory::of(cluster, views).current()?.members())?;
    let votes =
        |view: &&NodeView| list.voters().any(|voter| voter.sid == view.node.sid) && view.is_deployed();
    let names = |in_inventory: bool| {
        let voters = views.iter().filter(|view| view.in_inventory == in_inventory).filter(votes);
        voters.map(|view| view.node.name.as_str()).collect::<Vec<_>>().join(", ")
    };
    let (named, others) = (names(true), names(false));
    if named.is_empty() {
        return None;
    }
    if let Some(older) = older {
        let what = format!("{}, and it names current voters: {named}", older.cause());
        return Some(Finding::error(what, older.remedy()));
    }
    if let Some(finding) = unrecorded_change(&list, &named, views) {
        return Some(finding);
    }
    let what = format!(
        "the ensemble would lose the voters {named}, and the inventory does not list \
         the ensemble's other voters: {others}"
    );
    let fix = advice!(
        "add the other voters to the inventory to destroy them too, or first let `{}` remove them",
        zkctl!("deploy")
    );
    (!others.is_empty()).then(|| Finding::error(what, fix))
}

/// The finding if the members have changed in a way that the inventory lacks. A command records its change only at its end.
fn unrecorded_change(list: &MemberList, voters: &str, views: &[NodeView]) -> Option<Finding> {
    let has_left =
        |view: &&NodeView| view.in_inventory && view.facts.as_ref().is_ok_and(|facts| facts.retired);
    let (sign, edit) = if let Some(view) = views.iter().find(has_left) {
        (format!("{} has left it", view.place()), "take that node out of")
    } else {
        let unknown = list.voters().find(|voter| views.iter().all(|view| view.node.sid != voter.sid))?;
        (format!("server {} on {} votes in it", unknown.sid, unknown.address().host), "add that node to")
    };
    Some(Finding::error(
        format!(
            "this inventory may be older than the ensemble ({sign}), and some of \
             its nodes are current voters: {voters}"
        ),
        format!("get the current inventory, or {edit} this inventory"),
    ))
}
