//! Compares what the inventory says of each member with what is deployed: its id, its address and its paths. These may change only as
//! far as the operator has allowed it, or as it is provably harmless.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

use super::records::{MemberHistory, joined};
use super::survivors::has_database;
use super::{DeployRequest, gone_flags};
use crate::base::advice::{Advice, advice, zkctl};
use crate::base::finding::Finding;
use crate::engine::base_of;
use crate::hosts::facts::{NodeView, Service, Standing, leader_members, live_members, newest_members};
use crate::inventory::{Ensemble, LISTEN_ON_ALL, Node, is_wildcard};
use zkctl_proto::config::{Member, my_id_from_text};
use zkctl_proto::format::files::RESTORING;
use zkctl_proto::ids::Sid;

/// An inventory, and the changes that the operator has allowed with it.
#[derive(Clone, Copy)]
pub(crate) struct Wanted<'a> {
    pub(crate) ensemble: &'a Ensemble,
    pub(crate) request: &'a DeployRequest,
}

impl Wanted<'_> {
    /// Whether this is a `move` that takes the ensemble away from this server.
    pub(crate) fn moves_away_from(self, sid: Sid) -> bool {
        self.ensemble.leaving.iter().any(|node| node.sid == sid)
    }
}

/// The findings about nodes that are deployed with another id, or as members of another list.
pub(crate) fn other_identities(goal: Wanted<'_>, views: &[NodeView]) -> Vec<Finding> {
    let finding = |view: &NodeView| {
        other_members(goal, view, views).or_else(|| Some(other_id(view)?.on(&view.node.name)))
    };
    views.iter().filter(|view| view.in_inventory).filter_map(finding).collect()
}

/// The findings about members that the inventory does not name, and that cannot be stopped.
pub(crate) fn unstoppable_members(goal: Wanted<'_>, views: &[NodeView]) -> Vec<Finding> {
    let is_listed = |sid: Sid| views.iter().any(|view| view.in_inventory && view.node.sid == sid);
    let members = known_members(views).into_iter().filter(|(sid, _)| !is_listed(*sid));
    members.filter_map(|(sid, member)| unlisted(goal, sid, &member, views)).collect()
}

/// The findings about nodes that would get another address or directory, although the operator has not allowed that.
pub(crate) fn unallowed_moves(goal: Wanted<'_>, views: &[NodeView]) -> Vec<Finding> {
    let (mut out, mut moves) = (Vec::new(), Vec::new());
    for view in views.iter().filter(|view| view.in_inventory) {
        moves.extend(new_paths(view).into_iter().map(|what| (&view.node, what, "")));
    }
    let members = known_members(views);
    let has_empty_new_host = |view: &&NodeView| {
        let is_new = members.get(&view.node.sid).is_some_and(|it| it.address().host != view.node.address);
        view.in_inventory && is_new && !view.is_deployed() && !view.has_data()
    };
    // `replace` changes the host of one node, and refuses while another one would move too.
    let can_replace = views.iter().filter(has_empty_new_host).count() == 1 && goal.request.moves.is_empty();
    for (sid, member) in &members {
        let Some(view) = views.iter().find(|view| view.in_inventory && view.node.sid == *sid) else {
            continue;
        };
        let (old, Node { name, host, address: new, .. }) = (&member.address().host, &view.node);
        if is_wildcard(new) && !is_wildcard(old) {
            let what = format!("its `address` is {new}, at which the other servers cannot reach it");
            let fix = format!(
                "give the node `address: {old}` and `config: {{ {LISTEN_ON_ALL}: true }}` in the inventory"
            );
            out.push(Finding::error(what, fix).on(name));
            continue;
        }
        let what = format!("it would move from {old} to {new}");
        if old == new || goal.request.moves.contains(name) || has_kept_its_host(goal, view, old, views) {
            continue;
        }
        if view.is_deployed() || view.has_data() {
            let what = format!(
                "its address would change from {old} to {new}. Its data is on this host, so only the address changes, and no data moves"
            );
            moves.push((&view.node, what, ""));
        } else if view.facts.is_err() {
            moves.push((
                &view.node,
                format!("{what}, but {host} cannot be asked"),
                "check the new address. ",
            ));
        } else if can_replace && goal.request.gone.is_empty() && views.iter().any(NodeView::has_data) {
            let fix = advice!(
                "if the host {old} is permanently lost, run: {}",
                zkctl!("replace", name, "--host", host)
            );
            out.push(Finding::error(what, fix).on(name));
        } else {
            // `replace` needs a leader, and would advise this recovery again.
            moves.push((&view.node, what, OLD_HOST));
        }
    }
    moves.retain(|(node, ..)| !goal.request.moves.contains(&node.name));
    let names: BTreeSet<&str> =
        moves.iter().map(|(node, ..)| &node.name).chain(&goal.request.moves).map(String::as_str).collect();
    let names = Vec::from_iter(names).join(",");
    let again = zkctl!("deploy", "--allow-move", names)
        .worded(format!("run the command again with --allow-move {names}"));
    for (node, what, caution) in moves {
        let fix = match caution {
            "" => advice!("if that is intended, {}", again.clone()),
            _ => advice!("{caution}If the move is intended, {}", again.clone()),
        };
        out.push(Finding::error(what, fix).on(&node.name));
    }
    out
}

/// `move` must neither take the data of another cluster's nodes nor stop them.
pub(crate) fn foreign_old_nodes(goal: Wanted<'_>, views: &[NodeView]) -> Vec<Finding> {
    let is_foreign = |view: &&NodeView| {
        goal.moves_away_from(view.node.sid) && view.judgement.standing == Standing::OtherCluster
    };
    let foreign = views.iter().filter(is_foreign).filter_map(|view| view.judgement.finding.clone());
    foreign
        .map(|finding| Finding { fix: "correct the inventory of the old nodes".into(), ..finding })
        .collect()
}

const OLD_HOST: &str = "the old host may still have the node's database, so keep that host in the inventory until the ensemble serves \
                        again. If that host has no database, power it off. ";

/// Whether a node's new address needs no consent: it provably leads to the host of the `old` one, or an earlier deploy has begun to
/// give it to the node.
fn has_kept_its_host(goal: Wanted<'_>, view: &NodeView, old: &str, views: &[NodeView]) -> bool {
    let (addresses, node) = (&view.whereabouts.addresses, &view.node);
    let was_allowed = || {
        MemberHistory::of(&goal.ensemble.name, views).last_address(node.sid).as_ref() == Some(&node.address)
    };
    (addresses.contains(old) && addresses.contains(&node.address))
        || ((view.is_deployed() || view.facts.is_err()) && was_allowed())
}

/// The finding if the node is deployed with another id than the inventory's. Its myid may be lost with its disk.
pub(crate) fn other_id(view: &NodeView) -> Option<Finding> {
    let (node, sid) = (&view.node, view.node.sid);
    let (file, found) = match &view.facts.as_ref().ok()?.my_id {
        Some(text) => (node.paths.my_id(), text.trim().to_owned()),
        None => (node.paths.dir.clone(), view.cluster_file()?.id_of(&view.node_file()?.name)?.to_string()),
    };
    if found == RESTORING {
        let mut fix = advice!("run the same `{}` again to complete the restore", zkctl!("restore"; "FILE"));
        if !view.is_deployed() {
            let deploy = zkctl!("deploy", "--set-aside", node.name);
            fix = advice!("{}. It needs a deployed node, so first run `{}`", fix, deploy);
        }
        return Some(Finding::error(format!("{file} marks {RESTORING}"), fix));
    }
    let other = match my_id_from_text(&found) {
        Ok(id) if id == sid => return None,
        Ok(id) => id,
        // Debian's package installs a myid that holds a request to replace its text.
        Err(text) => {
            let what = format!("{file} holds no id, but the text `{text}`");
            return Some(Finding::error(
                what,
                format!("if this is the directory of node {sid}, write {sid} into that file"),
            ));
        }
    };
    let what =
        format!("{file} holds id {other}, but the inventory says {sid}; a node's id cannot be changed");
    let fix = match view.facts.as_ref().is_ok_and(|facts| facts.retired) {
        true => {
            "the directory has the data of a removed server. Use another directory, or empty this one if you no longer need that data"
        }
        false => "correct the inventory, or use another directory",
    };
    Some(Finding::error(what, fix))
}

/// Whether the node has left an ensemble, and still has its database.
pub(crate) fn is_retired_with_data(view: &NodeView) -> bool {
    view.facts.as_ref().is_ok_and(|facts| facts.retired && facts.has_data)
}

/// Servers that were removed from an ensemble must not found a new one: clients would see their stale data.
pub(crate) fn retired_with_data(goal: Wanted<'_>, views: &[NodeView]) -> Vec<Finding> {
    if views.iter().any(|view| view.is_running() || view.is_deployed()) {
        return Vec::new();
    }
    let has_left = |view: &&NodeView| {
        view.in_inventory && is_retired_with_data(view) && !goal.request.moves.contains(&view.node.name)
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

/// A directory that was deployed before clusters had ids is taken for the cluster's only if its members match.
fn other_members(goal: Wanted<'_>, view: &NodeView, views: &[NodeView]) -> Option<Finding> {
    let (node, dir) = (&view.node.name, &view.node.paths.dir);
    if goal.request.moves.contains(node) || view.cluster_file().is_some() {
        return None;
    }
    let config = view.configuration()?;
    let unknown = config.members.members.iter().find(|member| {
        let known =
            goal.ensemble.node_of(member.sid).is_some_and(|node| node.address == member.address().host);
        let runs = views.iter().any(|view| !view.in_inventory && view.node.sid == member.sid);
        !known && !runs && !goal.request.gone.contains(&member.sid)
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

/// How the node's data and log directories would change. Its old ones are known to hold no database, unless their paths are relative.
pub(crate) fn new_paths(view: &NodeView) -> Vec<String> {
    let Some(config) = view.static_settings() else { return Vec::new() };
    let is_there = view.has_data() || view.srvr().is_some_and(|srvr| srvr.zxid == "0x0");
    // A relative path is the inventory's if it ends like that one, and the data is there.
    let is_relative_form = |old: &str, new: &str| {
        is_there && !old.starts_with('/') && base_of(new, old.trim_start_matches("../")).is_some()
    };
    let paths = &view.node.paths;
    let pairs = [("data", &config.data_dir, &paths.data), ("txn log", &config.data_log_dir, &paths.txlog)]
        .into_iter();
    // `Path` comparison ignores a trailing slash.
    let changed =
        pairs.filter(|(_, old, new)| Path::new(old) != Path::new(new) && !is_relative_form(old, new));
    changed
        .map(|(what, old, new)| {
            format!("its {what} directory would change from {old} to {new}, and zkctl moves no files")
        })
        .collect()
}

/// The advice to declare one more server lost.
fn deploy_without(goal: Wanted<'_>, lost: Sid) -> Advice {
    let mut gone = goal.request.gone.clone();
    gone.insert(lost);
    let flags = gone_flags(gone);
    zkctl!("deploy").args(&flags).worded(format!("deploy with {}", flags.join(" ")))
}

/// Every member that any server lists.
fn known_members(views: &[NodeView]) -> BTreeMap<Sid, Member> {
    let mut out = BTreeMap::new();
    // The new server of a change that is given up lists the other new servers, which never were members.
    let of_leader = leader_members(views);
    let is_abandoned = |view: &NodeView| {
        !view.in_inventory && of_leader.as_ref().is_some_and(|list| list.get(view.node.sid).is_none())
    };
    // A running server's list takes precedence over a stopped one's, and the list of a later deploy over that of an earlier one.
    let mut views = Vec::from_iter(views.iter().filter(|view| !is_abandoned(view)));
    let deployed = |view: &NodeView| view.history()?.current().map(|list| (list.number, list.at.clone()));
    views.sort_by_key(|view| Reverse((view.is_running(), deployed(view))));
    for member in views.into_iter().filter_map(NodeView::members).flat_map(|list| list.members) {
        out.entry(member.sid).or_insert(member);
    }
    out
}

pub(crate) fn has_unknown_voters(cluster: &str, views: &[NodeView]) -> bool {
    unknown_voters(&BTreeSet::new(), cluster, views).is_some()
}

/// The finding if the votes have gone to servers of which the inventory's nodes know nothing but their addresses.
pub(crate) fn unknown_voters(gone: &BTreeSet<Sid>, cluster: &str, views: &[NodeView]) -> Option<Finding> {
    let joining = MemberHistory::of(cluster, views).joining;
    let stored = || newest_members(views);
    let handed_over = || stored().filter(|list| list.is_quorum(|sid| joining.contains_key(&sid.0)));
    // A server that runs without serving may have an outdated list.
    let serves = views.iter().any(|view| matches!(view.service(), Service::As(_)));
    let live = if serves {
        live_members(views).or_else(handed_over)
    } else {
        handed_over().or_else(|| live_members(views))
    }?;
    let is_known = |sid: Sid| gone.contains(&sid) || views.iter().any(|view| view.node.sid == sid);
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
        "run the same `{}` again to complete the move, or get the current inventory. Only if those servers are \
         permanently lost, name them all with --gone",
        zkctl!("move"; "NEW.yaml", "--from", "OLD.yaml")
    );
    Some(Finding::error(what, fix))
}

/// A member that is not in the inventory must be stopped, so its host must be reachable or declared gone.
fn unlisted(goal: Wanted<'_>, sid: Sid, member: &Member, views: &[NodeView]) -> Option<Finding> {
    if goal.request.gone.contains(&sid) {
        return None;
    }
    let view = views.iter().find(|view| view.node.sid == sid);
    let by_hand = "stop the server by hand on its host and prevent it from starting again";
    let (why, fix) = match view.map(|view| (&view.facts, &view.node.name)) {
        Some((Ok(_), _)) => return None,
        Some((Err(why), name)) if goal.moves_away_from(sid) => {
            let what = format!("it must leave the ensemble, but {why}");
            let fix = format!(
                "bring the host back; if it is permanently lost, add --gone {sid} to the command and run it again"
            );
            return Some(Finding::error(what, fix).on(name));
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
        None if has_left_by_reconfig(sid, views) => return None,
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
    Some(Finding::error(what, fix))
}

/// Whether a reconfig has removed the server. Only outdated lists still have it then.
fn has_left_by_reconfig(sid: Sid, views: &[NodeView]) -> bool {
    leader_members(views).is_some_and(|list| list.is_from_reconfig() && list.get(sid).is_none())
}

/// The finding if a node would start with an id that the running servers keep for its successor. No file shows that while a
/// `replace` or `add` is unfinished.
pub(crate) fn id_of_a_successor(goal: Wanted<'_>, views: &[NodeView]) -> Option<Finding> {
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

/// Whether the node gets a later `joined` time than it is deployed with. It then distrusts its database, as that of a predecessor.
pub(crate) fn is_successor(view: &NodeView) -> bool {
    // Apache's zoo.cfg has no such time.
    let records_it = view.node_file().is_some_and(|spec| spec.engine.profile().reads_zkctl_settings);
    records_it && view.node.joined > joined(std::slice::from_ref(view)).remove(&view.node.sid)
}

/// The finding if every node with data gets a later `joined` time.
pub(crate) fn only_successors(views: &[NodeView]) -> Option<Finding> {
    let with_data = || views.iter().filter(|view| view.has_data());
    let first = with_data().next().filter(|_| with_data().all(is_successor))?;
    let what = "a later `joined` time makes a server discard its database, and no other node has one";
    Some(
        Finding::error(what, "remove `joined` from the inventory, or put the deployed value back")
            .on(&first.node.name),
    )
}

/// The finding if a member gets the address that the member list still has for one that leaves. Without a leader, both would be in
/// the list with which the servers start.
pub(crate) fn taken_address(goal: Wanted<'_>, views: &[NodeView]) -> Option<Finding> {
    if views.iter().any(NodeView::says_it_leads) {
        return None;
    }
    let members = known_members(views);
    let is_leaving = |view: &&NodeView| !view.in_inventory && !goal.request.gone.contains(&view.node.sid);
    views.iter().filter(is_leaving).find_map(|view| {
        let (name, listed) = (&view.node.name, &members.get(&view.node.sid)?.address().host);
        let takes_it = |node: &&Node| {
            members.contains_key(&node.sid)
                && node.address == *listed
                && node.quorum_port == view.node.quorum_port
        };
        let node = goal.ensemble.nodes.iter().find(takes_it)?;
        let what = format!("the member list still has its new address {listed} for {name}");
        Some(Finding::error(what, addresses_first(name)).on(&node.name))
    })
}

/// The advice for a node that would leave while no leader can commit new addresses.
pub(crate) fn addresses_first(name: &str) -> String {
    format!("keep {name} in the inventory until the new addresses are deployed, and remove it afterwards")
}

/// The node's address in its own member list, if its host has got another one, so that its server cannot open its ports.
pub(crate) fn lost_address(view: &NodeView) -> Option<String> {
    let here = &view.whereabouts.addresses;
    if !here.contains(&view.node.address) || view.static_settings()?.quorum_listen_on_all_ips {
        return None;
    }
    let own = view.members()?.get(view.node.sid)?.address().host.clone();
    (own.parse::<IpAddr>().is_ok() && !here.contains(&own)).then_some(own)
}

/// The finding if stopped old nodes of a move have new addresses or directories. A move does not rewrite their files, so they could
/// not start.
pub(crate) fn displaced_old_nodes(goal: Wanted<'_>, views: &[NodeView]) -> Option<Finding> {
    // Once the new nodes have the votes, the move starts no old node.
    let newest = newest_members(views);
    if newest.is_some_and(|list| {
        list.voters().all(|voter| goal.ensemble.node_of(voter.sid).is_some()) && list.is_from_reconfig()
    }) {
        return None;
    }
    let stopped = views.iter().filter(|view| goal.moves_away_from(view.node.sid) && !view.is_running());
    let names: Vec<&str> =
        stopped.filter(|view| is_displaced(goal, view)).map(|view| view.node.name.as_str()).collect();
    if names.is_empty() || views.iter().any(NodeView::says_it_leads) {
        return None;
    }
    let deploy =
        goal.request.deploy_of_old_nodes()?.args(["--allow-older", "--allow-move", &names.join(",")]);
    let what = format!(
        "the old nodes {} have new addresses or directories, which were never deployed",
        names.join(", ")
    );
    Some(Finding::error(what, advice!("run `{}`, and then the move again", deploy)))
}

/// Whether an old node of a move is no longer at the address or the paths with which it was deployed.
fn is_displaced(goal: Wanted<'_>, view: &NodeView) -> bool {
    let Some(listed) = goal.ensemble.leaving.iter().find(|node| node.sid == view.node.sid) else {
        return false;
    };
    let Some(spec) = view.node_file().filter(|_| view.is_deployed()) else {
        let has_left = view.facts.as_ref().is_ok_and(|facts| facts.retired);
        return view.has_data() && !has_left && listed.paths.dir != view.node.paths.dir;
    };
    let has_other_database = listed.paths.data != spec.data || listed.paths.txlog != spec.txlog;
    lost_address(view).is_some()
        || spec.dir != view.node.paths.dir
        || !new_paths(view).is_empty()
        || (has_other_database && !has_database(view))
}
