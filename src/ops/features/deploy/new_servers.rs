//! Checks a recovery against the new servers of an unfinished move. They receive every write before they are members, while neither
//! the old inventory nor the old hosts know of them.

use std::collections::BTreeSet;

use super::histories;
use crate::base::advice::advice;
use crate::base::finding::Finding;
use crate::hosts::facts::NodeView;
use crate::inventory::Ensemble;
use crate::planner::databases::gone_flags;
use crate::planner::survivors::{describe, is_contained_in_one_of, survivors};
use crate::runner::job::{Job, read, unfinished_move};
use zkctl_proto::ids::Sid;

/// The finding if a reachable new server may have writes that none of the nodes in `views` has.
pub(super) async fn with_other_writes(
    job: &Job<'_>,
    views: &[NodeView],
    gone: &BTreeSet<Sid>,
) -> Option<Finding> {
    let unfinished = unfinished_move::find(&job.context.directory, &job.ensemble.name)?;
    let instead = "To keep the database of an old node regardless, deploy the old inventory with --gone and --survivor NODE";
    let Ok(inventory) = read(&unfinished.new_inventory) else {
        let what = "a move is unfinished, and its new servers may have the newest data, but their inventory cannot be read";
        let fix = format!("restore or correct {}. {instead}", unfinished.new_inventory.display());
        return Some(Finding::error(what, fix));
    };
    let is_unseen = |sid: Sid| views.iter().all(|view| view.node.sid != sid);
    let nodes = inventory.ensemble.nodes.iter().filter(|node| is_unseen(node.sid)).cloned().collect();
    let job = job.with_ensemble(Ensemble { nodes, ..inventory.ensemble });
    let mut new = job.facts().await;
    new.retain(|view| is_unseen(view.node.sid) && view.is_deployed());
    survivors(&new).next()?;

    let all = [views, &new].concat();
    let histories = histories::read(&job, &all).await;
    if survivors(&new).all(|view| is_contained_in_one_of(view, views, &histories)) {
        return None;
    }
    let lines: String = describe(&histories, &all).iter().map(|line| format!("\n  {line}")).collect();
    let what = format!(
        "a move is unfinished, and its new servers may have writes that the old nodes lack:{lines}\n"
    );
    let command = unfinished.command.args(gone_flags(gone.iter().copied()));
    Some(Finding::error(what, advice!("Run `{}` to continue with the newest database. {instead}", command)))
}
