//! The rules for a deploy that goes on without some servers or databases.

use super::{Deploy, Situation};
use crate::base::advice::{advice, zkctl};
use crate::base::failure::{Failure, exit};
use crate::base::finding::Finding;
use crate::hosts::facts::{NodeView, Standing};
use crate::identity::survivors::{self, survivors};
use crate::identity::{MemberHistory, attributes};
use crate::inventory::{Node, Paths};
use zkctl_proto::ids::Sid;

/// Fails if a server is alive whose id or vote the command gives to another.
pub(super) async fn living_servers(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    if !situation.subjects().any(|view| view.judgement.standing == Standing::Misplaced) {
        let (gone, new_node) = (&situation.request().gone, situation.deploy().new_node);
        // `replace` stops the old server itself.
        let moved = situation.request().moves.iter().filter(|name| Some(name.as_str()) != new_node);
        situation.inquiry.refuse_living(&situation.views, gone, &moved.cloned().collect()).await?;
    }
    Ok(Vec::new())
}

/// Whether all nodes are known to have no data.
fn is_empty(views: &[NodeView]) -> bool {
    views.iter().all(|view| view.facts.is_ok() && !view.has_data() && !view.acknowledges_writes())
}

/// Fails if the new server of a `replace` would find no database to copy.
pub(super) async fn replacement_without_source(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    let Deploy { verb, new_node, stops_old_server, .. } = *situation.deploy();
    let has_data = situation.views.iter().any(NodeView::has_data);
    let has_no_source = is_empty(&situation.views) || (!has_data && stops_old_server);
    let Some(name) = new_node.filter(|_| has_no_source && verb == "replace") else { return Ok(Vec::new()) };
    let what = format!(
        "{name} cannot be replaced: no other node that answers has a database that its new server could copy"
    );
    let next = advice!("`{}` says how to bring the other nodes back first", zkctl!("deploy"));
    Err(Failure::new(exit::FAILED, what).state("nothing was changed").advise(next))
}

/// If the data is on other servers, the advice for an ensemble without any would mislead.
pub(super) async fn data_on_other_servers(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    if is_empty(&situation.views) { against_recovery(situation).await } else { Ok(Vec::new()) }
}

pub(super) async fn recovery_beside_an_ensemble(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    let (plan, views) = (situation.plan(), &situation.views);
    let has_losses = !situation.request().gone.is_empty() || !views.iter().any(NodeView::has_data);
    let gives_up_writes = has_losses && (plan.may_lose_writes || plan.initialize) && !is_empty(views);
    // Only the databases of nodes that have left an ensemble would serve.
    let revives =
        !views.iter().any(NodeView::is_deployed) && views.iter().any(attributes::is_retired_with_data);
    if gives_up_writes || revives { against_recovery(situation).await } else { Ok(Vec::new()) }
}

async fn against_recovery(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    let files = situation.files.expect("a deploy can read databases");
    let finding = situation.inquiry.against_recovery(&situation.views, situation.request(), files).await?;
    Ok(Vec::from_iter(finding))
}

/// Whether the command is a recovery, or declares a server lost that an earlier recovery has given up.
fn is_recovery(situation: &Situation<'_>) -> bool {
    let gone = &situation.request().gone;
    let is_repeated = || {
        let history = MemberHistory::of(situation.cluster, &situation.views);
        history.lost.iter().any(|it| gone.contains(&Sid(it.id)))
    };
    !gone.is_empty() && (situation.plan().may_lose_writes || is_repeated())
}

/// A recovery must not succeed while the servers that an earlier one has given up are running.
pub(super) async fn recovery_beside_lost_servers(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    if !is_recovery(situation) {
        return Ok(Vec::new());
    }
    Ok(Vec::from_iter(situation.inquiry.second_ensemble(&situation.views).await))
}

pub(super) async fn returned_lost_servers(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    if is_recovery(situation) {
        return Ok(Vec::new());
    }
    Ok(Vec::from_iter(situation.inquiry.second_ensemble(&situation.views).await))
}

/// The ensemble may be healthy elsewhere, so the database of a removed node is no reason for a recovery.
pub(super) fn dead_end_of_removed_nodes(situation: &Situation<'_>) -> Vec<Finding> {
    if situation.plan().dead_end.is_none() {
        return Vec::new();
    }
    attributes::retired_with_data(situation.wanted(), &situation.views)
}

/// Scripts know an interrupted restore by the exit code that a node with another id has.
pub(super) fn dead_end_of_a_restore(situation: &Situation<'_>) -> Vec<Finding> {
    let is_interrupted = situation.views.iter().any(NodeView::is_half_restored);
    Vec::from_iter(situation.plan().dead_end.clone().filter(|_| is_interrupted))
}

pub(super) fn unasked_survivors(situation: &Situation<'_>) -> Vec<Finding> {
    if !situation.plan().may_lose_writes {
        return Vec::new();
    }
    let Deploy { goal, .. } = situation.deploy();
    Vec::from_iter(survivors::unasked(&goal.ensemble, &situation.views, &goal.request.gone))
}

/// The findings about nodes that would start from an outdated copy of their database, while no leader can bring it up to date.
pub(super) async fn stale_copies(situation: &Situation<'_>) -> Result<Vec<Finding>, Failure> {
    let (mut findings, views) = (Vec::new(), &*situation.views);
    let Some(files) = situation.files.filter(|_| !views.iter().any(NodeView::acknowledges_writes)) else {
        return Ok(findings);
    };
    for view in survivors(views) {
        let original = match view.whereabouts.left_behind.clone() {
            Some(paths) => Some(Node { paths, ..view.node.clone() }),
            None => situation.inquiry.original_of(situation.gathered, view).await,
        };
        let Some(original) = original else { continue };
        let (new, Paths { data, txlog, .. }) = (view.database_dirs(), &original.paths);
        let (key, on_host) = match original.host == view.node.host {
            true => ("paths", String::new()),
            false => ("node's `host`", format!(" on {}", original.host)),
        };
        let its_database = format!("its database in {data} and {txlog}{on_host}");
        let what = match (files.last_zxid(&original).await, files.last_zxid(&view.node).await) {
            (Ok(old), Ok(copy)) if old <= copy => continue,
            (Ok(old), Ok(copy)) => {
                format!("{its_database} ends with zxid {old}, but the copy in {new} ends with {copy}")
            }
            (Err(why), _) | (_, Err(why)) => {
                format!("{its_database} cannot be compared with the copy in {new}: {why}")
            }
        };
        let fix = format!(
            "correct the {key} in the inventory, or copy the files again while the server is stopped. To go on with the present copy instead, rename {data}/version-2{on_host}"
        );
        findings.push(Finding::error(what, fix).on(&view.node.name));
    }
    Ok(findings)
}
