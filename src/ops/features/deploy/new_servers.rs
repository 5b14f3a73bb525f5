//! Checks a recovery against the new servers of an unfinished `add`, `replace` or `move`. They receive every write before they
//! are members, while neither the member list nor an older inventory names them.

use std::collections::{BTreeMap, BTreeSet};

use super::histories;
use super::liveness::refuse_if_alive;
use crate::base::advice::advice;
use crate::base::failure::Failure;
use crate::base::finding::Finding;
use crate::hosts::facts::member_history::MemberHistory;
use crate::hosts::facts::{self, ANSWER, NodeView};
use crate::hosts::transport::FactsTimeout;
use crate::inventory::Node;
use crate::planner::databases::gone_flags;
use crate::planner::survivors::{describe, is_contained_in_one_of, survivors};
use crate::runner::job::unfinished_move::{self, UnfinishedMove};
use crate::runner::job::{Job, read};
use zkctl_proto::ids::Sid;

const REGARDLESS: &str = "To keep the database of an old node regardless, deploy the old inventory with --gone and --survivor NODE";

/// The finding if a new server may have writes that none of the nodes in `views` has. Fails if one is given up, but still runs.
pub(super) async fn with_other_writes(
    job: &Job<'_>,
    views: &[NodeView],
    gone: &BTreeSet<Sid>,
) -> Result<Option<Finding>, Failure> {
    let unfinished = unfinished_move::find(&job.context.directory, &job.ensemble.name);
    let new = match unseen_nodes(job, views, unfinished.as_ref()) {
        Ok(nodes) => facts_of(job, &nodes, views).await,
        Err(finding) => return Ok(Some(*finding)),
    };
    let (given_up, new): (Vec<NodeView>, Vec<NodeView>) = new.into_iter().partition(|view| {
        view.facts.is_err() && gone.contains(&view.node.sid) && has_own_id(view.node.sid, views)
    });
    for view in &given_up {
        refuse_if_alive(job, views, &view.node).await?;
    }
    let has_data = survivors(&new).next().is_some();
    let ahead = if has_data { compare(job, views, &new, gone, unfinished).await } else { None };
    Ok(ahead.or_else(|| unreachable(views, &new)))
}

/// Whether `--gone` can name this new server. The id of a replacement means its predecessor.
fn has_own_id(new: Sid, views: &[NodeView]) -> bool {
    views.iter().all(|view| view.node.sid != new)
}

/// The new servers that `views` lack. The hosts have a record of them, unless those hosts were away when the servers started.
/// So the project's record of an unfinished move counts too.
fn unseen_nodes(
    job: &Job<'_>,
    views: &[NodeView],
    unfinished: Option<&UnfinishedMove>,
) -> Result<Vec<Node>, Box<Finding>> {
    let mut nodes = Vec::new();
    if let Some(unfinished) = unfinished {
        let inventory = read(&unfinished.new_inventory).map_err(|why| {
            let what = format!(
                "a move is unfinished, and its new servers may have the newest data, but their inventory cannot be read: {}",
                why.what
            );
            Finding::error(what, format!("restore or correct {}. {REGARDLESS}", unfinished.new_inventory.display()))
        })?;
        nodes = inventory.ensemble.nodes;
    }
    for (id, contact) in MemberHistory::of(&job.ensemble.name, views).joining {
        if nodes.iter().all(|node| node.sid != Sid(id)) {
            nodes.extend(contact.node(Sid(id), &job.ensemble));
        }
    }
    nodes.retain(|node| !views.iter().any(|view| view.node.sid == node.sid && view.node.host == node.host));
    Ok(nodes)
}

/// The facts of those `nodes` that are, or may be, deployed in the cluster of `views`.
async fn facts_of(job: &Job<'_>, nodes: &[Node], views: &[NodeView]) -> Vec<NodeView> {
    let found = job.fleet.survey(&job.ensemble, nodes, false, FactsTimeout::ForAnswers(ANSWER)).await;
    let id = facts::cluster_id(&job.ensemble.name, views);
    let is_foreign =
        |view: &NodeView| view.cluster_file().zip(id.as_ref()).is_some_and(|(file, id)| file.id != *id);
    let mut new = facts::views(&job.ensemble, nodes, &found, false);
    new.retain(|view| view.facts.is_err() || (view.is_deployed() && !is_foreign(view)));
    new
}

/// The finding unless the old nodes have all txns of the `new` ones.
async fn compare(
    job: &Job<'_>,
    views: &[NodeView],
    new: &[NodeView],
    gone: &BTreeSet<Sid>,
    unfinished: Option<UnfinishedMove>,
) -> Option<Finding> {
    // A replacement has the id of its predecessor.
    let is_replaced = |view: &NodeView| new.iter().any(|it| it.node.sid == view.node.sid);
    let old: Vec<NodeView> = views.iter().filter(|view| !is_replaced(view)).cloned().collect();
    let all = [&old, new].concat();
    let histories = histories::read(job, &all).await;
    let ahead = survivors(new).filter(|view| !is_contained_in_one_of(view, &old, &histories));
    let ahead = ahead.map(NodeView::place).collect::<Vec<_>>().join(", ");
    if ahead.is_empty() {
        return None;
    }
    let lines: String = describe(&histories, &all).iter().map(|line| format!("\n  {line}")).collect();
    let what = format!(
        "a membership change is unfinished, and its new servers ({ahead}) may have writes that the old nodes lack{lines}\n"
    );
    let fix = match unfinished {
        Some(unfinished) if job.ensemble.leaving.is_empty() => {
            let command = unfinished.command.args(gone_flags(gone.iter().copied()));
            advice!("Run `{}` to continue with the newest database. {REGARDLESS}", command)
        }
        _ => format!(
            "To continue with the newest database, use the inventory that lists the new servers. If the change is a move, \
             repeat that move with --gone. {REGARDLESS}"
        )
        .into(),
    };
    Some(Finding::error(what, fix))
}

/// The finding if a new server cannot be asked.
fn unreachable(views: &[NodeView], new: &[NodeView]) -> Option<Finding> {
    let unknown: BTreeMap<Sid, String> =
        new.iter().filter_map(|view| Some((view.node.sid, view.why_unknown()?))).collect();
    if unknown.is_empty() {
        return None;
    }
    let lines: String = unknown.values().map(|line| format!("\n  {line}")).collect();
    let what =
        format!("a membership change is unfinished, and its new servers may have the newest data:{lines}\n");
    let otherwise = if unknown.keys().all(|sid| has_own_id(*sid, views)) {
        format!("If they are permanently lost, add {}", gone_flags(unknown.into_keys()).join(" "))
    } else {
        REGARDLESS.to_owned()
    };
    Some(Finding::error(what, format!("Bring these hosts back first. {otherwise}")))
}
