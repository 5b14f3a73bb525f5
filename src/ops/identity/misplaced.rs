//! Judges a node that `locate` has found elsewhere than the inventory puts it.

use super::judgement::Evidence;
use super::locate::places;
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::facts::search::FoundNode;
use crate::hosts::facts::{Judgement, NodeView, Standing};

/// The judgement of a node that is not where the inventory puts it.
pub(super) fn judge(
    cluster: &str,
    evidence: &Evidence,
    view: &NodeView,
    views: &[NodeView],
) -> Option<Judgement> {
    let (claims, node) = (&view.whereabouts.claims, &view.node);
    let misplaced = |is_in_doubt, what: String, fix: Advice| {
        let finding = Some(Finding::error(what, fix).on(&node.name));
        Some(Judgement { standing: Standing::Misplaced, is_in_doubt, finding })
    };
    let Some(listed) = &view.whereabouts.listed_paths else {
        let what =
            format!("{}, but the inventory puts it on {} in {}", places(claims), node.host, node.paths.dir);
        let fix = match &claims[..] {
            [] => return None,
            [only] if only.spec.name != node.name => {
                "give the node its deployed name in the inventory; a node cannot be renamed"
            }
            [_] => {
                "correct the node's `host` in the inventory. If that directory is only a copy, remove its `conf`"
            }
            _ => "remove `conf` from the directories that are only copies, and correct the inventory",
        };
        return misplaced(true, what, fix.into());
    };
    let paths = &node.paths;
    let (zoo_cfg, listed_zoo_cfg) = (paths.zoo_cfg(), listed.zoo_cfg());
    let changes = [
        ("directory", &paths.dir, &listed.dir),
        ("zoo.cfg", &zoo_cfg, &listed_zoo_cfg),
        ("data directory", &paths.data, &listed.data),
        ("txn log directory", &paths.txlog, &listed.txlog),
    ];
    let is_new = |old: &String, new: &String| old != new && old.replacen(&paths.dir, &listed.dir, 1) != *new;
    let changes = changes
        .into_iter()
        .filter(|(what, old, new)| is_new(old, new) || (*what == "directory" && old != new));
    let changes: Vec<String> = changes
        .map(|(what, old, new)| format!("its {what} is {old}, but the inventory names {new}"))
        .collect();
    let mut what = changes.join(", and ");
    if view.whereabouts.has_outdated_copy {
        what += ", where the node's files are an outdated copy";
    }
    if let Some(other) = evidence.other_inventories.iter().find(|other| other.describes(node)) {
        let file = other.file.display();
        let what = format!("{what}. The node is deployed as {file} describes it");
        let fix = format!(
            "to operate that ensemble, use {file}. If this inventory is for another ensemble, the name `{cluster}` is taken on these \
             hosts: choose another `cluster`, and remove any `cluster_id`"
        );
        return misplaced(true, what, fix.into());
    }
    let is_proven =
        |found: &FoundNode| [&evidence.pin, &evidence.deployed_id].contains(&&Some(found.cluster_id.clone()));
    let is_in_doubt = !view.whereabouts.has_outdated_copy && !claims.iter().all(is_proven);
    let moved = || views.iter().filter(|it| it.in_inventory && it.whereabouts.listed_paths.is_some());
    let names: Vec<&str> = moved().map(|it| it.node.name.as_str()).collect();
    let running: Vec<&str> = moved()
        .filter(|it| it.is_running() || it.is_crash_looping())
        .map(|it| it.node.name.as_str())
        .collect();
    let stop = match is_in_doubt {
        true => format!(
            "if this inventory is for another ensemble, the name `{cluster}` is taken on these hosts: choose another `cluster`. \
             To move the files, stop the servers with an inventory that has their present paths"
        )
        .into(),
        false if running.is_empty() => "to keep the new paths, leave the servers stopped".into(),
        false => advice!("to move the files, run `{}`", zkctl!("stop", "--force").args(&running)),
    };
    let fix = advice!(
        "{}, move the files on each host, so that `version-2` lies directly in each new data and txn log \
         directory, and {}. Otherwise correct the inventory",
        stop,
        Advice::allow_move(&names.join(","))
    );
    misplaced(is_in_doubt, what, fix)
}
