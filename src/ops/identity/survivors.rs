//! Chooses the database with which an ensemble goes on after the permanent loss of its quorum.

use std::collections::{BTreeMap, BTreeSet};

use super::records::{MemberHistory, cluster_files};
use super::{DeployRequest, gone_flags};
use crate::base::advice::advice;
use crate::base::finding::Finding;
use crate::hosts::facts::{Lack, NodeView};
use crate::hosts::transport::Reply;
use crate::inventory::{Ensemble, Node};
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::Sid;
use zkctl_proto::zxid::Zxid;

/// What a survivor's files show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LastTxn {
    pub(crate) zxid: Zxid,
    /// The survivors whose last txn its logs prove to be missing from its history. Logs that do not reach back prove nothing.
    pub(crate) lacks_that_of: BTreeSet<Sid>,
}

/// By survivor: its last txn, or why that is unknown. Empty if the files were not read.
pub(crate) type Histories = BTreeMap<Sid, Result<LastTxn, String>>;

/// Reads the databases of nodes, running or not.
pub(crate) trait DatabaseFiles: Sync {
    /// Where the histories of the survivors end. Empty while there is a leader.
    fn histories<'a>(&'a self, views: &'a [NodeView]) -> Reply<'a, Histories>;

    fn last_zxid<'a>(&'a self, node: &'a Node) -> Reply<'a, Result<Zxid, String>>;
}

/// Whether the node has a complete database.
pub(super) fn has_database(view: &NodeView) -> bool {
    view.has_data() && Lack::of(view).is_none()
}

pub(crate) fn survivors(views: &[NodeView]) -> impl Iterator<Item = &NodeView> {
    views.iter().filter(|view| has_database(view))
}

/// Whether one of the `others` is at least as new as this survivor, and its logs do not show that they have diverged.
pub(crate) fn is_contained_in_one_of(view: &NodeView, others: &[NodeView], histories: &Histories) -> bool {
    let last = |view: &NodeView| histories.get(&view.node.sid)?.as_ref().ok();
    let Some(own) = last(view) else { return false };
    others
        .iter()
        .filter_map(last)
        .any(|other| other.zxid >= own.zxid && !other.lacks_that_of.contains(&view.node.sid))
}

/// The finding against a recovery if a server that may have newer writes than the survivors is neither reachable nor declared lost.
pub(crate) fn unasked(ensemble: &Ensemble, views: &[NodeView], gone: &BTreeSet<Sid>) -> Option<Finding> {
    let history = MemberHistory::of(&ensemble.name, views);
    let lists: Vec<MemberList> = survivors(views).filter_map(NodeView::members).collect();
    let files = cluster_files(ensemble, views);
    let may_have_writes = |view: &&NodeView| {
        let node = &view.node;
        let is_member = lists.iter().any(|list| list.get(node.sid).is_some());
        // The old servers of `move --keep-old` receive every write, but may be in no member list.
        let is_recorded = files.iter().any(|file| file.nodes.contains_key(&node.sid.0));
        (is_member || is_recorded || history.is_joining(node)) && !history.has_lost(view)
    };
    let unreachable = views.iter().filter(|view| view.facts.is_err() && !gone.contains(&view.node.sid));
    let nodes: Vec<&Node> = unreachable.filter(may_have_writes).map(|view| &view.node).collect();
    if nodes.is_empty() {
        return None;
    }
    let names = nodes.iter().map(|node| node.name.as_str()).collect::<Vec<_>>().join(", ");
    let what =
        format!("{names} cannot be reached, and may have acknowledged writes that the other survivors lack");
    let is_listed = nodes.iter().any(|node| ensemble.node_of(node.sid).is_some());
    let removal = if is_listed { format!(", remove {names} from the inventory,") } else { String::new() };
    let fix = format!(
        "restore ssh access to {names}, and run the command again. To accept the loss of those writes instead, power off {names}{removal} \
         and run the command again with {}",
        gone_flags(gone.iter().copied().chain(nodes.iter().map(|node| node.sid))).join(" ")
    );
    Some(Finding::error(what, fix))
}

/// A line for each survivor, with its last zxid.
pub(crate) fn describe(histories: &Histories, views: &[NodeView]) -> Vec<String> {
    let line = |view: &NodeView| {
        let last = match histories.get(&view.node.sid)? {
            Ok(last) => format!("ends with zxid {}", last.zxid),
            Err(why) => format!("could not be read: {why}"),
        };
        Some(format!("{}: the database in {} {last}", view.place(), view.database_dirs()))
    };
    survivors(views).filter_map(line).collect()
}

/// The survivor that the operator has named, or else the one whose history contains those of all others. Among equal ones, it is
/// one that `is_preferred`.
pub(crate) fn choose<'a>(
    histories: &Histories,
    views: &'a [NodeView],
    request: &DeployRequest,
    is_preferred: impl Fn(Sid) -> bool,
) -> Result<&'a NodeView, Box<Finding>> {
    let (named, gone) = (request.survivor.as_deref(), gone_flags(request.gone.iter().copied()));
    let refuse_with = |cause: String, choice: &str| {
        let lines: String = describe(histories, views).iter().map(|line| format!("\n  {line}")).collect();
        let deploy = request.command().args(&gone).args(["--survivor", "NODE"]);
        let fix =
            advice!("{choice}: `{}`. Any writes that are missing from that database will be lost", deploy);
        Box::new(Finding::error(format!("{cause}:{lines}\n"), fix))
    };
    let refuse = |cause: String| refuse_with(cause, "Choose the database to keep");
    let outside_the_inventory = |view: &NodeView, cause: String| {
        let Node { name, sid, host, .. } = &view.node;
        let choice = format!(
            "To keep the database of {name}, add that node to the inventory (id {sid}, host {host}, with its present ports and \
             paths), and repeat the command. Otherwise choose one of the inventory's nodes"
        );
        refuse_with(cause, &choice)
    };
    let of_old_node = |view: &NodeView| {
        let deploy = request.deploy_of_old_nodes().filter(|_| view.is_deployed())?;
        let deploy = deploy.args(&gone).args(named.into_iter().flat_map(|name| ["--survivor", name]));
        let what = format!(
            "the database to keep is on the old node {}, so the old ensemble must recover first",
            view.node.name
        );
        Some(Box::new(Finding::error(what, advice!("run `{}`, and then the move without --gone", deploy))))
    };
    if let Some(name) = named {
        return match survivors(views).find(|view| view.node.name == name) {
            Some(chosen) if chosen.in_inventory => Ok(chosen),
            Some(other) => Err(of_old_node(other).unwrap_or_else(|| {
                outside_the_inventory(other, format!("--survivor {name} is not in the inventory"))
            })),
            None => Err(refuse(format!("--survivor {name} is not a surviving node in the inventory"))),
        };
    }
    let last = |view: &NodeView| histories.get(&view.node.sid)?.as_ref().ok();
    let rank =
        |view: &&NodeView| (last(view).map(|last| last.zxid), view.in_inventory, is_preferred(view.node.sid));
    let newest =
        survivors(views).max_by_key(rank).ok_or_else(|| refuse("no database has survived".into()))?;
    if survivors(views).count() > 1 && survivors(views).any(|view| last(view).is_none()) {
        return Err(refuse("cannot tell which survivor has the newest data".into()));
    }
    if last(newest).is_some_and(|last| !last.lacks_that_of.is_empty()) {
        return Err(refuse("the survivors have diverged, so no single database contains all writes".into()));
    }
    if !newest.in_inventory {
        let name = &newest.node.name;
        return Err(of_old_node(newest).unwrap_or_else(|| {
            outside_the_inventory(newest, format!("{name} has the newest data, but is not in the inventory"))
        }));
    }
    Ok(newest)
}
