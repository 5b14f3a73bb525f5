//! Chooses the database with which an ensemble goes on after the permanent loss of its quorum.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::advice::{Advice, advice};
use crate::base::finding::Finding;
use crate::hosts::facts::{Lack, NodeView};
use crate::inventory::Ensemble;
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

/// The nodes that have a complete database.
pub(crate) fn survivors(views: &[NodeView]) -> impl Iterator<Item = &NodeView> {
    views.iter().filter(|view| view.has_data() && Lack::of(view).is_none())
}

/// A line for each survivor, with its last zxid.
pub(super) fn describe(histories: &Histories, views: &[NodeView]) -> Vec<String> {
    let line = |view: &NodeView| {
        let last = match histories.get(&view.node.sid)? {
            Ok(last) => format!("ends with zxid {}", last.zxid),
            Err(why) => format!("could not be read: {why}"),
        };
        Some(format!("{}: the database in {} {last}", view.place(), view.database_dirs()))
    };
    survivors(views).filter_map(line).collect()
}

/// Whether the ensemble may go on with this node's database: the node is in the inventory, or is an old node of a `move` that has
/// not left yet.
fn is_eligible(ensemble: &Ensemble, view: &NodeView) -> bool {
    let is_leaving = ensemble.leaving.iter().any(|node| node.sid == view.node.sid);
    view.in_inventory || (is_leaving && view.facts.as_ref().is_ok_and(|facts| !facts.retired))
}

/// The survivor that the operator has `named`, or else the one whose history contains those of all others. Among equal ones, it is
/// one that `is_preferred`. `command` is the one that the operator has run.
pub(super) fn choose<'a>(
    ensemble: &Ensemble,
    histories: &Histories,
    views: &'a [NodeView],
    named: Option<&str>,
    command: &Advice,
    is_preferred: impl Fn(Sid) -> bool,
) -> Result<&'a NodeView, Box<Finding>> {
    let refuse = |cause: String| {
        let lines: String = describe(histories, views).iter().map(|line| format!("\n  {line}")).collect();
        let fix = advice!(
            "Choose the database to keep: `{}`. Any writes that are missing from that database will be lost",
            command.clone().args(["--survivor", "NODE"])
        );
        Box::new(Finding::error(format!("{cause}:{lines}\n"), fix))
    };
    if let Some(name) = named {
        let chosen = survivors(views).find(|view| is_eligible(ensemble, view) && view.node.name == name);
        return chosen
            .ok_or_else(|| refuse(format!("--survivor {name} is not a surviving node in the inventory")));
    }
    let last = |view: &NodeView| histories.get(&view.node.sid)?.as_ref().ok();
    let rank = |view: &&NodeView| {
        (
            last(view).map(|last| last.zxid),
            view.in_inventory,
            is_eligible(ensemble, view),
            is_preferred(view.node.sid),
        )
    };
    let newest =
        survivors(views).max_by_key(rank).ok_or_else(|| refuse("no database has survived".into()))?;
    if survivors(views).count() > 1 && survivors(views).any(|view| last(view).is_none()) {
        return Err(refuse("cannot tell which survivor has the newest data".into()));
    }
    if last(newest).is_some_and(|last| !last.lacks_that_of.is_empty()) {
        return Err(refuse("the survivors have diverged, so no single database contains all writes".into()));
    }
    if !is_eligible(ensemble, newest) {
        let name = &newest.node.name;
        return Err(refuse(format!(
            "{name} has the newest data, but its database can be used only if \
             the node is added to the inventory"
        )));
    }
    Ok(newest)
}
