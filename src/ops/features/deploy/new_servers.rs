//! Checks a recovery against the new servers of an unfinished `add`, `replace` or `move`. They receive every write before they
//! are members, while neither the member list nor an older inventory names them.

use std::collections::{BTreeMap, BTreeSet};

use super::histories;
use super::liveness::refuse_unless_silent;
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
    let new = match nodes_of_move(unfinished.as_ref()) {
        Ok(nodes) => facts_of(job, &unseen_nodes(job, views, nodes), views).await,
        Err(finding) => return Ok(Some(*finding)),
    };
    if let Some(finding) = own_quorum(&new) {
        return Ok(Some(finding));
    }
    let (given_up, new): (Vec<NodeView>, Vec<NodeView>) = new.into_iter().partition(|view| {
        view.facts.is_err() && gone.contains(&view.node.sid) && has_own_id(view.node.sid, views)
    });
    for view in &given_up {
        refuse_unless_silent(job, views, &view.node).await?;
    }
    let has_data = survivors(&new).next().is_some();
    let ahead = if has_data { compare(job, views, &new, gone, unfinished).await } else { None };
    Ok(ahead.or_else(|| unreachable(views, &new)))
}

/// The check for `--survivor`, which gives up the writes of all new servers: they must not continue as a second ensemble.
/// Fails if one that ssh cannot reach may still run.
pub(super) async fn with_own_quorum(job: &Job<'_>, views: &[NodeView]) -> Result<Option<Finding>, Failure> {
    let unfinished = unfinished_move::find(&job.context.directory, &job.ensemble.name);
    // Without a readable inventory of the move, the hosts' record remains.
    let of_move = nodes_of_move(unfinished.as_ref()).unwrap_or_default();
    let new = facts_of(job, &unseen_nodes(job, views, of_move), views).await;
    if let Some(finding) = own_quorum(&new) {
        return Ok(Some(finding));
    }
    for view in new.iter().filter(|view| view.facts.is_err()) {
        refuse_unless_silent(job, views, &view.node).await?;
    }
    Ok(None)
}

/// The finding if the `new` servers can elect a leader among themselves, whether or not they run now.
fn own_quorum(new: &[NodeView]) -> Option<Finding> {
    let can_vote = |sid: Sid| survivors(new).any(|view| view.node.sid == sid);
    survivors(new).filter_map(NodeView::members).find(|list| list.is_quorum(can_vote))?;
    let places = survivors(new).map(NodeView::place).collect::<Vec<_>>().join(", ");
    let what = format!(
        "the new servers of a membership change ({places}) already have a quorum of their own, so this recovery would \
         create a second ensemble"
    );
    let fix =
        "use the inventory that lists the new servers. If a move is unfinished, repeat that move with --gone";
    Some(Finding::error(what, fix))
}

/// Whether `--gone` can name this new server. The id of a replacement means its predecessor.
fn has_own_id(new: Sid, views: &[NodeView]) -> bool {
    views.iter().all(|view| view.node.sid != new)
}

/// The nodes in the new inventory of the project's unfinished move.
fn nodes_of_move(unfinished: Option<&UnfinishedMove>) -> Result<Vec<Node>, Box<Finding>> {
    let Some(unfinished) = unfinished else { return Ok(Vec::new()) };
    let inventory = read(&unfinished.new_inventory).map_err(|why| {
        let what = format!(
            "a move is unfinished, and its new servers may have the newest data, but their inventory cannot be read: {}",
            why.what
        );
        Finding::error(what, format!("restore or correct {}. {REGARDLESS}", unfinished.new_inventory.display()))
    })?;
    Ok(inventory.ensemble.nodes)
}

/// The new servers that `views` lack. The hosts have a record of them, unless those hosts were away when the servers started.
/// So the nodes of an unfinished move count too.
fn unseen_nodes(job: &Job<'_>, views: &[NodeView], of_move: Vec<Node>) -> Vec<Node> {
    let mut nodes = of_move;
    for (id, server) in MemberHistory::of(&job.ensemble.name, views).joining {
        if nodes.iter().all(|node| node.sid != Sid(id)) {
            nodes.extend(server.node(&job.ensemble));
        }
    }
    nodes.retain(|node| !views.iter().any(|view| shows(view, node)));
    nodes
}

/// Whether these are the facts of the `new` server. If the inventory has another ssh name for its host, the server's own cluster file
/// tells it apart from a predecessor with the same id and address.
fn shows(view: &NodeView, new: &Node) -> bool {
    let own_contact = view.cluster_file().and_then(|mut file| file.nodes.remove(&new.sid.0));
    let is_renamed = view.node.address == new.address && own_contact.is_some_and(|own| own.host == new.host);
    view.node.sid == new.sid && (view.node.host == new.host || is_renamed)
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
