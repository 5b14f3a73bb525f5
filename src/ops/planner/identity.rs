//! Guards against accidental changes: to a node's id, address or data
//! directories, and to members whose hosts are unreachable.

use std::collections::BTreeMap;
use std::path::Path;

use super::databases::gone_flags;
use super::goal::Goal;
use super::ownership::{Obstacle, Ownership};
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::finding::Finding;
use crate::engine::base_of;
use crate::hosts::agent::{configuration, static_settings};
use crate::hosts::facts::{NodeView, live_members};
use crate::inventory::Node;
use zkctl_proto::config::{Member, ServerConfig, my_id_from_text};
use zkctl_proto::format::files::RESTORING;
use zkctl_proto::ids::Sid;

/// All such changes that the goal would make and the operator has not allowed.
pub(super) fn obstacles(goal: &Goal, views: &[NodeView]) -> Vec<Finding> {
    let mut out = Vec::new();
    let mut refuse = |obstacle: Finding| out.push(obstacle);
    for view in views.iter().filter(|view| view.in_inventory) {
        let (node, Ok(facts)) = (&view.node, &view.facts) else { continue };
        if let Some(obstacle) = other_members(goal, view, views) {
            refuse(obstacle);
            continue;
        }
        if let Some(finding) = other_id(view) {
            refuse(finding.on(&node.name));
        }
        if let Some(config) = static_settings(facts.zoo_cfg.as_deref()) {
            paths(goal, view, &config, &mut refuse);
        }
    }
    for (sid, member) in &known_members(views) {
        match goal.ensemble.node_of(*sid) {
            Some(node) => address(goal, node, member, views, &mut refuse),
            None => unlisted(goal, *sid, member, views, &mut refuse),
        }
    }
    out.extend(leavers_of_other_clusters(goal, views));
    out.extend(retired_with_data(goal, views));
    out.extend(other_weights(goal, views));
    out
}

/// The finding if the node's myid is not the inventory's.
pub(crate) fn other_id(view: &NodeView) -> Option<Finding> {
    let (node, found) = (&view.node, view.facts.as_ref().ok()?.my_id.as_deref()?.trim());
    let (file, sid) = (node.paths.my_id(), node.sid);
    if found == RESTORING {
        return Some(Finding::error(
            format!("{file} marks {RESTORING}"),
            advice!("run the same `{}` again to complete the restore", zkctl!("restore"; "FILE")),
        ));
    }
    let what =
        format!("{file} holds id {found}, but the inventory says {sid}; a node's id cannot be changed");
    (my_id_from_text(found) != Ok(sid))
        .then_some(Finding::error(what, "correct the inventory, or use another directory"))
}

/// `move` must neither take the data of another cluster's nodes nor stop them.
fn leavers_of_other_clusters(goal: &Goal, views: &[NodeView]) -> Vec<Finding> {
    let ownership = Ownership::new(&goal.ensemble.name, views);
    let is_leaving = |view: &&NodeView| goal.ensemble.leaving.iter().any(|node| node.name == view.node.name);
    let obstacle = |view: &NodeView| {
        let conflict =
            ownership.conflict(view).filter(|conflict| conflict.obstacle == Obstacle::OtherCluster)?;
        Some(conflict.finding("correct the inventory of the old nodes"))
    };
    views.iter().filter(is_leaving).filter_map(obstacle).collect()
}

/// Servers that were removed from an ensemble must not found a new one: clients would see their stale data.
pub(super) fn retired_with_data(goal: &Goal, views: &[NodeView]) -> Vec<Finding> {
    if views.iter().any(|view| view.is_running() || view.is_deployed()) {
        return Vec::new();
    }
    let has_left = |view: &&NodeView| {
        let left = view.facts.as_ref().is_ok_and(|facts| facts.retired && facts.has_data);
        view.in_inventory && left && !goal.allowed.moves.contains(&view.node.name)
    };
    let obstacle = |view: &NodeView| {
        let name = &view.node.name;
        let what = "this node was moved or removed, so its data is out of date. Its ensemble may still run elsewhere";
        let flags = views.iter().filter(has_left).flat_map(|view| ["--allow-move", &view.node.name]);
        let deploy = zkctl!("deploy").args(flags).worded("deploy with --allow-move for each of these nodes");
        let fix = advice!("use that ensemble's current inventory; if that ensemble is lost, {}", deploy);
        Finding::error(what, fix).on(name)
    };
    views.iter().filter(has_left).map(obstacle).collect()
}

/// Refuses to change groups or weights by a rolling restart. Servers of earlier releases read them from zoo.cfg at
/// startup, so restarted servers would count votes differently from the rest.
fn other_weights(goal: &Goal, views: &[NodeView]) -> Option<Finding> {
    let wanted = goal.ensemble.members().groups;
    let mut running = views.iter().filter(|view| view.is_running()).filter_map(NodeView::members);
    let has_other = running.any(|now| now.groups != wanted) && !super::change_live(views);
    has_other.then(|| {
        let what =
            "the groups or weights of the voters would change while servers run, and two servers could lead at once"
                .to_owned();
        let fix = advice!(
            "stop all servers (`{}`), then {}; or run `{}` first: servers of this release can \
                   change groups and weights while running",
            zkctl!("stop"),
            zkctl!("deploy").worded("deploy"),
            zkctl!("upgrade")
        );
        Finding::error(what, fix)
    })
}

/// A directory that was deployed before clusters had ids is taken for the cluster's only if its members match.
fn other_members(goal: &Goal, view: &NodeView, views: &[NodeView]) -> Option<Finding> {
    let facts = view.facts.as_ref().ok()?;
    let (node, dir) = (&view.node.name, &view.node.paths.dir);
    if goal.allowed.moves.contains(node) || view.cluster_file().is_some() {
        return None;
    }
    let config = configuration(facts.zoo_cfg.as_deref())?;
    let unknown = config.members.members.iter().find(|member| {
        let known =
            goal.ensemble.node_of(member.sid).is_some_and(|node| node.address == member.address().host);
        let runs = views.iter().any(|view| !view.in_inventory && view.node.sid == member.sid);
        !known && !runs && !goal.allowed.gone.contains(&member.sid)
    })?;
    let moved = goal.ensemble.node_of(unknown.sid).is_some();
    (!moved).then(|| {
        let (sid, host) = (unknown.sid, &unknown.address().host);
        let what = format!(
            "{dir} belongs to an ensemble that includes server {sid} on {host}, but \
             that server is not in the inventory"
        );
        let fix = advice!("add that node, or {} if its host is permanently lost", deploy_without(goal, sid));
        Finding::error(what, fix).on(node)
    })
}

fn paths(goal: &Goal, view: &NodeView, config: &ServerConfig, refuse: &mut impl FnMut(Finding)) {
    let node = &view.node;
    let is_empty = view.srvr().is_some_and(|srvr| srvr.zxid == "0x0");
    let is_there = is_empty || view.facts.as_ref().is_ok_and(|facts| facts.has_data);
    // A relative path is the inventory's if it ends like that one, and the data is there.
    let is_relative_form = |old: &str, new: &str| {
        is_there && !old.starts_with('/') && base_of(new, old.trim_start_matches("../")).is_some()
    };
    for (what, old, new) in
        [("data", &config.data_dir, &node.paths.data), ("txn log", &config.data_log_dir, &node.paths.txlog)]
    {
        // `Path` comparison ignores a trailing slash.
        if Path::new(old) != Path::new(new)
            && !is_relative_form(old, new)
            && !goal.allowed.moves.contains(&node.name)
        {
            let what = format!(
                "its {what} directory would change from {old} to {new}, but the \
                 files in {old} would not be moved"
            );
            let fix = advice!(
                "if {new} has these files, {}. Otherwise move them there first, or correct the inventory",
                Advice::allow_move(&node.name)
            );
            refuse(Finding::error(what, fix).on(&node.name));
        }
    }
}

/// The advice to declare one more server lost.
fn deploy_without(goal: &Goal, lost: Sid) -> Advice {
    let mut gone = &goal.allowed.gone - &goal.allowed.forget;
    gone.insert(lost);
    let flags = gone_flags(gone);
    zkctl!("deploy").args(&flags).worded(format!("deploy with {}", flags.join(" ")))
}

/// Every member that any server lists.
fn known_members(views: &[NodeView]) -> BTreeMap<Sid, Member> {
    let mut out = BTreeMap::new();
    // A running server's list takes precedence over a stopped one's.
    let (running, stopped): (Vec<_>, Vec<_>) = views.iter().partition(|view| view.is_running());
    for member in
        running.into_iter().chain(stopped).filter_map(NodeView::members).flat_map(|list| list.members)
    {
        out.entry(member.sid).or_insert(member);
    }
    out
}

/// The finding if the votes have gone to servers of which the inventory's nodes know nothing but their addresses.
pub(super) fn unknown_voters(goal: &Goal, views: &[NodeView]) -> Option<Finding> {
    let live = live_members(views)?;
    let is_known =
        |sid: Sid| goal.allowed.gone.contains(&sid) || views.iter().any(|view| view.node.sid == sid);
    if !live.is_quorum(|sid| !is_known(sid)) {
        return None;
    }
    let unknown = live.voters().filter(|voter| !is_known(voter.sid));
    let unknown: Vec<String> =
        unknown.map(|voter| format!("server {} ({})", voter.sid, voter.address().host)).collect();
    let what = format!(
        "the ensemble's voters are {}, but the inventory does not list them: either a move is \
         unfinished, or the inventory is out of date",
        unknown.join(", ")
    );
    let fix = advice!(
        "run the same `{}` again to complete the move, or get the current inventory",
        zkctl!("move"; "NEW.yaml", "--from", "OLD.yaml")
    );
    Some(Finding::error(what, fix))
}

/// A member that is not in the inventory must be stopped, so its host must be reachable or declared gone.
fn unlisted(goal: &Goal, sid: Sid, member: &Member, views: &[NodeView], refuse: &mut impl FnMut(Finding)) {
    if goal.allowed.gone.contains(&sid) {
        return;
    }
    let view = views.iter().find(|view| view.node.sid == sid);
    let by_hand = "stop the server by hand on its host and prevent it from starting again";
    let (why, fix) = match view.map(|view| (&view.facts, &view.node.name)) {
        Some((Ok(_), _)) => return,
        Some((Err(why), name)) if goal.moves_away_from(sid) => {
            let what = format!("it must leave the ensemble, but {why}");
            let fix = format!(
                "bring the host back; if it is permanently lost, add --gone {sid} to the command and run it again"
            );
            return refuse(Finding::error(what, fix).on(name));
        }
        // `remove` needs a node that is still in the inventory's file.
        Some((Err(gone), _)) if goal.ensemble.removed.iter().all(|node| node.sid != sid) => {
            (gone.reason.clone(), format!("make sure that its host stays off, or {by_hand}").into())
        }
        Some((Err(gone), name)) => (
            gone.reason.clone(),
            advice!(
                "if its host is permanently lost, run `{}`. Otherwise, {by_hand}",
                zkctl!("remove", name, "--gone")
            ),
        ),
        None => ("no host has a record of how to reach this server".into(), by_hand.into()),
    };
    let what = format!(
        "server {sid} ({}) is a member of the ensemble but is not in the inventory. \
         It cannot be stopped from here: {why}",
        member.address().host
    );
    let fix = advice!(
        "{}, then {}. To keep the server as a member instead, add the server to the inventory",
        fix,
        deploy_without(goal, sid)
    );
    refuse(Finding::error(what, fix));
}

fn address(goal: &Goal, node: &Node, member: &Member, views: &[NodeView], refuse: &mut impl FnMut(Finding)) {
    if goal.allowed.moves.contains(&node.name) {
        return;
    }
    let view = views.iter().find(|view| view.node.name == node.name);
    let Some(facts) = view.and_then(|view| view.facts.as_ref().ok()) else { return };
    let here = facts.zoo_cfg.is_some() || facts.has_data;
    let (old, new) = (&member.address().host, &node.address);
    let name = &node.name;
    if old != new && here {
        let what = format!(
            "its address would change from {old} to {new}. Its data is on this host, so only the \
             address changes, and no data moves"
        );
        refuse(Finding::error(what, advice!("if that is intended, {}", Advice::allow_move(name))).on(name));
    } else if old != new && (!goal.allowed.gone.is_empty() || !views.iter().any(NodeView::has_data)) {
        // `replace` needs a leader, and would advise this recovery again.
        let again = zkctl!("deploy", "--allow-move", name)
            .worded(format!("run the command again with --allow-move {name}"));
        let fix = advice!(
            "{old} may still have the node's database, so keep that host in the inventory until the \
             ensemble serves again. If that host has no database, power it off, and {}",
            again
        );
        refuse(Finding::error(format!("it would move from {old} to {new}"), fix).on(name));
    } else if old != new {
        let fix = advice!(
            "if the host {old} is permanently lost, run: {}",
            zkctl!("replace", name, "--host", node.host)
        );
        refuse(Finding::error(format!("it would move from {old} to {new}"), fix).on(name));
    }
}

/// The finding if a node would start with an id that the running servers keep for its successor. No file shows that while a
/// `replace` or `add` is unfinished.
pub(super) fn id_of_a_successor(goal: &Goal, views: &[NodeView]) -> Option<Finding> {
    let told = || views.iter().filter_map(NodeView::storage).flat_map(|storage| &storage.told_joined);
    let mut stopped =
        views.iter().filter(|view| view.in_inventory && view.facts.is_ok() && !view.is_running());
    stopped.find_map(|view| {
        let (name, id) = (&view.node.name, view.node.sid.0);
        let time = told().filter(|(sid, _)| *sid == id).map(|(_, time)| *time).max()?;
        let joined = view.node.joined.max(goal.ensemble.node(name)?.joined);
        let what = format!(
            "an earlier `add` or `replace` gave id {id} to another server, so the leader would reject this node"
        );
        let fix = format!(
            "check that your inventory is current. To give the id to this host, stop the other server by hand and keep it \
             from starting again; then set `joined: {}` for the node",
            time + 1
        );
        (joined < Some(time)).then(|| Finding::error(what, fix).on(name))
    })
}
