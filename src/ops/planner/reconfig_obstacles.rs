//! Conditions that block a membership change while Apache ZooKeeper servers are members, each with its fix.
//!
//! With static member lists these servers get a rolling restart, like those of earlier zkctl releases. With
//! `reconfigEnabled=true` they keep their members in dynamic files, which only a reconfig may change.

use super::goal::Goal;
use crate::base::advice::{advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::agent::allows_reconfig;
use crate::hosts::facts::{NodeView, Service, live_members};
use crate::inventory::Node;
use zkctl_proto::config::{Member, MemberList};

/// All obstacles. `loses_writes`: the quorum is permanently lost, and the remaining voters are to continue alone.
pub(super) fn obstacles(goal: &Goal, views: &[NodeView], loses_writes: bool) -> Vec<Finding> {
    let wanted = goal.ensemble.members();
    let Some(now) = live_members(views).filter(|_| views.iter().any(uses_dynamic_files)) else {
        return Vec::new();
    };
    if !views.iter().any(|view| has_dynamic_file(view) || allows(&view.node)) {
        let changes = !now.is_same_but_for_clients(&wanted);
        return if changes { static_beside_reconfigured(views).collect() } else { Vec::new() };
    }
    let mut out: Vec<Finding> = moved_ports(&now, views).collect();
    if now.is_same_but_for_clients(&wanted) && !loses_writes {
        return out;
    }
    if loses_writes {
        let what = "a majority of the voters is permanently lost, and Apache's servers need a majority to change their members";
        let fix = "stop the servers that are left. In each zoo.cfg, replace `dynamicConfigFile` with a `server.N` line for \
                   each of those servers. Then start them";
        return vec![Finding::error(what, fix)];
    }
    out.extend(super::admission::obstacles(views));
    out.extend(views.iter().filter(|view| view.facts.is_ok()).filter_map(ignores_reconfigs));
    if goal.ensemble.reconfig_auth.is_none() && !views.iter().all(skips_acl) {
        let what = "Apache's servers let only authorized clients change their members, and the inventory has no \
             credentials for that";
        let fix = "write `reconfig_auth: \"file:PATH\"` into the inventory. The file holds `super:PASSWORD`, and \
             `DigestAuthenticationProvider.superDigest` in `config:` holds the digest of those credentials";
        out.push(Finding::error(what, fix));
    }
    let is_alone = |node: &Node| node.has_setting("standaloneEnabled", "false");
    if wanted.voters().count() < 2 && !goal.ensemble.nodes.iter().all(is_alone) {
        let what = "Apache's servers cannot be reduced to one voter while they run";
        let fix =
            advice!("keep two voters, or migrate to zkctl first: `{}`", zkctl!("migrate", "--to", "zkctl"));
        out.push(Finding::error(what, fix));
    }
    out
}

/// Whether the server needs the full member list in zoo.cfg to join again, because its dynamic file does not list it, or
/// has other hosts than `wanted`.
pub(super) fn must_rejoin(view: &NodeView, wanted: &MemberList) -> bool {
    let has_its_host =
        |member: &Member| wanted.get(member.sid).is_none_or(|it| it.address().host == member.address().host);
    let is_named = || {
        view.members()
            .is_some_and(|list| list.get(view.node.sid).is_some() && list.members.iter().all(has_its_host))
    };
    let serves = matches!(view.service(), Service::As(_));
    let is_outdated = match view.node.engine.profile().rewrites_zoo_cfg {
        true => !is_named(),
        // zkctl's server finds its last line in its database, which may be set aside before the start.
        false => view.members().is_some_and(|list| list.get(view.node.sid).is_none()),
    };
    has_dynamic_file(view) && !serves && is_outdated
}

/// Whether the engine that runs on the node, or would be started there, keeps its members in dynamic files.
fn uses_dynamic_files(view: &NodeView) -> bool {
    let would_start = !view.is_running() && (view.is_deployed() || (view.in_inventory && view.facts.is_ok()));
    view.runs(|engine| engine.rewrites_zoo_cfg)
        || (would_start && view.node.engine.profile().rewrites_zoo_cfg)
}

/// Whether a server that is not known to run would count votes by its zoo.cfg alone. A leader that has met it refuses a reconfig.
pub(super) fn would_ignore_reconfigs(view: &NodeView) -> bool {
    !view.is_running() && has_static_members(&view.node)
}

/// Whether the server that the inventory describes takes its members only from zoo.cfg.
pub(super) fn has_static_members(node: &Node) -> bool {
    node.engine.profile().rewrites_zoo_cfg && !allows(node)
}

pub(super) fn has_dynamic_file(view: &NodeView) -> bool {
    view.setting("dynamicConfigFile").is_some()
}

/// Whether the inventory lets a node take part in reconfigs.
fn allows(node: &Node) -> bool {
    node.has_setting("reconfigEnabled", "true")
}

/// Whether a server skips ACL checks. A server that is not known to run does not count against it.
fn skips_acl(view: &NodeView) -> bool {
    !view.is_running() || view.setting("skipACL").is_some_and(|value| value.trim() == "yes")
}

/// A server that would ignore a reconfig, and keep counting votes by the old list.
fn ignores_reconfigs(view: &NodeView) -> Option<Finding> {
    let (what, fix) = if !allows(&view.node) {
        ("the inventory does not set `reconfigEnabled: true` for this node", "write that into `config:`")
    } else if view.is_deployed() && !allows_reconfig(view.zoo_cfg().unwrap_or_default()) {
        ("its zoo.cfg does not have reconfigEnabled=true yet", "leave the members as they are")
    } else {
        return None;
    };
    let what = format!("{what}, so the server would count votes using the old member list");
    Some(
        Finding::error(what, advice!("{fix} and run `{}`; then change the members", zkctl!("deploy")))
            .on(&view.node.name),
    )
}

/// Apache ZooKeeper servers with static lists, beside servers that have a list from a reconfig and refuse to start with
/// another.
fn static_beside_reconfigured(views: &[NodeView]) -> impl Iterator<Item = Finding> {
    let decided = |view: &NodeView| view.members().is_some_and(|list| list.is_from_reconfig());
    let any = views.iter().any(decided);
    views.iter().filter(move |view| any && uses_dynamic_files(view)).map(|view| {
        let what = "it reads the member list only from zoo.cfg, but zkctl's servers use a list that was changed by reconfig";
        let migrate = zkctl!("migrate", "--to", "zkctl");
        let fix = match view.is_deployed() {
            true => advice!("run the same engine on all nodes before you change the members: `{}`", migrate),
            false => "give the node `engine: zkctl` in the inventory".into(),
        };
        Finding::error(what, fix).on(&view.node.name)
    })
}

/// Nodes whose client port in the member list differs from the inventory's.
fn moved_ports(now: &MemberList, views: &[NodeView]) -> impl Iterator<Item = Finding> {
    let rewrites = |view: &&NodeView| view.in_inventory && view.runs(|engine| engine.rewrites_zoo_cfg);
    views.iter().filter(rewrites).filter_map(|view| {
        let port = now.get(view.node.sid)?.client.as_ref()?.port;
        let wanted = view.node.client_port;
        let what = format!("its client port is {port} in the member list, and {wanted} in the inventory");
        let fix =
            advice!("correct the inventory, or change the port with `reconfig` in `{}`", zkctl!("shell"));
        (port != wanted).then(|| Finding::error(what, fix).on(&view.node.name))
    })
}

/// Refuses to change groups or weights by a rolling restart. Servers of earlier releases read them from zoo.cfg at
/// startup, so restarted servers would count votes differently from the rest.
pub(super) fn other_weights(goal: &Goal, views: &[NodeView]) -> Option<Finding> {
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
