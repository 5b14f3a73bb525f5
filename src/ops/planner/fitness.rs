//! Whether a node's host can run its server, as far as the facts show: user, ports, binary, Java and free space.

use std::path::Path;

use super::goal::Goal;
use crate::base::advice::{Advice, advice};
use crate::base::finding::Finding;
use crate::engine::Installation;
use crate::hosts::agent::Java;
use crate::hosts::agent::protocol::{Answer, NodeFacts, NodeSpec};
use crate::hosts::facts::NodeView;
use crate::hosts::transport::binaries;
use crate::inventory::Scope;
use crate::inventory::jvm_settings;

/// Whether a host lacks the agent, or the release that its node gets.
pub(super) fn needs_program(goal: &Goal, view: &NodeView) -> bool {
    let lacks = |release| !view.has_program(release);
    let lacks_release = view.in_inventory && goal.release_for(view).is_some_and(lacks);
    view.facts.is_ok() && (view.host.agent.is_none() || lacks_release)
}

/// Preflight checks of one node. `uploads`: whether a binary will be uploaded to its host.
pub(super) fn obstacles(goal: &Goal, view: &NodeView, uploads: bool) -> Vec<Finding> {
    let Ok(facts) = &view.facts else { return Vec::new() };
    let (name, host) = (&view.node.name, &view.node.host);
    let mut out = Vec::from_iter(crate::planner::releases::unknown_settings(view));
    out.extend(needs_root(view));
    if let Some(mut finding) = facts.finding() {
        if facts.lacks_user() {
            finding.fix = "create the user, set service.create_user: true, or change service.user".into();
        }
        out.push(finding);
    }
    if let Some(dir) = view.unit_elsewhere()
        && !goal.request.moves.contains(name)
    {
        let unit = NodeSpec::of(&goal.ensemble, &view.node).unit;
        let what = format!("{unit} on {host} runs a server in {dir}, not in {}", view.node.paths.dir);
        let fix = advice!(
            "if that is a different server, give the cluster or the node another name; if you have moved the node's directory, {}",
            Advice::allow_move(name)
        );
        out.push(Finding::error(what, fix));
    }
    let engine = view.node.engine.profile();
    let apache = if engine.may_be_foreign { None } else { apache_server(facts) };
    if let Some(version) = apache {
        let what = format!(
            "Apache's server {version} runs on {host} instead of zkctl's server. It might miss a \
             membership change, and would then count votes using the old member list"
        );
        out.push(Finding::error(
            what,
            "stop that server and prevent it from starting again; zkctl will \
             use the data in its directories",
        ));
    }
    if !engine.runs_on_jvm
        && let Some(process) = &facts.process
    {
        let zoo_cfg = facts.zoo_cfg.as_deref().unwrap_or_default();
        out.extend(jvm_settings::missed(&process.jvm_settings, zoo_cfg, &view.node.config));
    }
    // The running server's own ports are not listed, but a port that it is to move to may be.
    if apache.is_none() {
        for taken in &facts.taken_ports {
            let by = taken.by.as_ref().map(|by| format!(" by {by}")).unwrap_or_default();
            let what = format!("port {} on {host} is taken{by}", taken.port);
            out.push(Finding::error(what, "free the port, or give the node another port"));
        }
    }
    if uploads {
        out.extend(runs_no_program(goal, view));
    }
    out.extend(lacks_java(view));
    let needed = bytes_needed(goal, view, uploads);
    if let Some(free) = facts.free_bytes.filter(|free| *free < needed) {
        out.push(Finding::error(
            lacks_room(view, free, needed),
            "free some disk space, or change the node's `paths`",
        ));
    }
    out.into_iter().map(|finding| finding.on(name)).collect()
}

/// The message for a node with less free space than it needs (both in bytes).
pub(crate) fn lacks_room(view: &NodeView, free: u64, needed: u64) -> String {
    let paths = &view.node.paths;
    let mut dirs = vec![paths.dir.as_str()];
    for dir in [&paths.data, &paths.txlog] {
        if !dirs.iter().any(|known| Path::new(dir).starts_with(known)) {
            dirs.push(dir);
        }
    }
    let (host, dirs) = (&view.node.host, dirs.join(" or "));
    format!("only {} MB are free on {host} for {dirs}, but {} MB are needed", free >> 20, (needed >> 20) + 1)
}

/// The version of an Apache ZooKeeper that answers on the node's port but is not the node's server.
fn apache_server(facts: &NodeFacts) -> Option<&str> {
    match &facts.answer {
        Answer::Serving(srvr) if facts.process.is_none() && !srvr.version.contains("zkctl") => {
            Some(srvr.version.split('-').next().unwrap_or_default())
        }
        _ => None,
    }
}

/// The free space that a deploy of this node requires now.
pub(crate) fn bytes_for_deploy(goal: &Goal, view: &NodeView) -> u64 {
    bytes_needed(goal, view, needs_program(goal, view))
}

fn bytes_needed(goal: &Goal, view: &NodeView, uploads: bool) -> u64 {
    // A server that leaves the ensemble when its disk is full needs room for a txn log before it replaces one that does not.
    let goes_on =
        view.node.engine.profile().runs_on_full_disk || !view.runs(|engine| engine.runs_on_full_disk);
    let has_data = view.facts.as_ref().is_ok_and(|facts| facts.has_data && goes_on);
    let archive = match &goal.archive {
        Some(archive) if view.node.needs_archive() => archive.bytes,
        _ => 0,
    };
    // An archive needs room to be unpacked too.
    let program = if uploads { goal.program.bytes + archive * 3 } else { 0 };
    program + if has_data { 0 } else { FIRST_LOG_BYTES }
}

/// The first log segment, which is preallocated, and a little for everything else.
pub(crate) const FIRST_LOG_BYTES: u64 = 80 << 20;

/// Why a host can run no agent, or no binary for a node that lacks one.
fn runs_no_program(goal: &Goal, view: &NodeView) -> Option<Finding> {
    let lacks = view.node.installation() == Installation::Binary
        && goal.release_for(view).is_some_and(|release| !view.has_program(release));
    let unfit = binaries::obstacle(&goal.ensemble, &goal.program, &view.host, lacks)?;
    Some(unfit.prefixed(&format!("{} ", view.node.host)))
}

/// Why the host's Java cannot run Apache ZooKeeper.
pub(crate) fn lacks_java(view: &NodeView) -> Option<Finding> {
    let host = &view.node.host;
    if !view.node.needs_java() {
        return None;
    }
    let oldest = Java::needed_by(view.node.apache.archive.as_deref().unwrap_or_default());
    let what = match (&view.host.java, &view.node.apache.java) {
        (Some(java), _) if java.version >= oldest => return None,
        (Some(Java { home, version }), _) => {
            format!("the Java in {home} on {host} is version {version}, but Apache ZooKeeper needs {oldest}")
        }
        (None, Some(home)) => format!("there is no {home}/bin/java on {host}"),
        (None, None) => format!("there is no Java on {host}, and Apache ZooKeeper needs it"),
    };
    let fix = "install Java there, such as Debian's default-jre-headless; if it is in an unusual place, write `apache: { java: /PATH }`";
    Some(Finding::error(what, fix))
}

/// What needs root on a host where commands do not run as root.
pub(crate) fn needs_root(view: &NodeView) -> Option<Finding> {
    let (node, service) = (&view.node, &view.node.service);
    if view.host.uid == 0 {
        return None;
    }
    let (for_what, otherwise) = match &service.user {
        Some(user) if node.ssh.user.as_ref() != Some(user) => {
            (format!("to run its server as `{user}`"), "leave service.user out")
        }
        _ if view.under_systemd() && service.scope == Scope::System => {
            ("to write a system unit".to_owned(), "use service.scope: user, or service.manager: process")
        }
        _ => return None,
    };
    let what = format!("commands there run as user {}, but root is needed {for_what}", view.host.uid);
    Some(Finding::error(what, format!("set ssh.become: sudo, or {otherwise}")))
}
