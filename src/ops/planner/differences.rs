//! What differs between a node and the goal.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use similar::TextDiff;

use super::goal::Goal;
use super::listening;
use crate::hosts::agent::protocol::{NodeFacts, NodeSpec};
use crate::hosts::agent::{settings_sha256, sha256};
use crate::hosts::facts::{ClusterFile, NodeView};
use crate::identity::MemberHistory;
use crate::identity::attributes;
use crate::inventory::{Manager, Node, Scope};
use crate::planner::render::{Rendered, settings};
use zkctl_proto::config::MemberList;

/// What a node needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Need {
    Nothing,
    /// New files, but no restart.
    Files,
    Start,
    Restart,
}

/// A file that differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FileChange {
    pub path: String,
    /// Whether it is not there yet.
    pub new: bool,
    /// A unified diff. Secret values are not in it.
    pub diff: String,
}

/// What differs on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodePlan {
    pub node: String,
    pub need: Need,
    pub why: Vec<String>,
    /// The release it gets, if it has another one.
    pub release: Option<String>,
    pub files: Vec<FileChange>,
}

/// What differs on a node from its final state with this member list. `None` if its facts are unknown. `live`: members change
/// by reconfig.
pub(super) fn of(
    goal: &Goal,
    view: &NodeView,
    members: &MemberList,
    cluster_file: &str,
    live: bool,
) -> Option<NodePlan> {
    let facts = view.facts.as_ref().ok()?;
    let files = goal.render(view, members).ok()?;
    let mut changes = file_changes(goal, view, facts, &files, cluster_file);
    let (certificates, why_new) = goal.missing_certificates(view);
    changes.extend(certificates.into_iter().map(|(path, ..)| FileChange {
        new: facts.authority.is_none(),
        path,
        // Keys are secret, and the text of a certificate tells the operator nothing.
        diff: String::new(),
    }));
    let release = goal.release_for(view);
    let other_release = release.is_some() && facts.release.as_deref() != release;
    let mut why = Vec::new();
    let need = if facts.process.is_none() {
        why.push(if facts.zoo_cfg.is_none() { "not deployed yet" } else { "it does not run" }.to_owned());
        Need::Start
    } else {
        why = reasons_to_restart(goal, view, facts);
        let lists_differ = view.members().is_some_and(|now| !now.is_same_but_for_clients(members));
        let restarts = !why.is_empty() || (lists_differ && !live);
        if lists_differ {
            why.push("the member list changes".into());
        }
        if restarts {
            Need::Restart
        } else if changes.is_empty()
            && !other_release
            && facts.enabled != Some(false)
            && view.old_unit_problem().is_none()
        {
            Need::Nothing
        } else {
            Need::Files
        }
    };
    if facts.enabled == Some(false) && need != Need::Start {
        why.push("systemd would not start the server after a reboot".into());
    }
    why.extend(view.old_unit_problem().map(|finding| finding.what));
    why.extend(view.record_faults());
    why.extend(why_new.filter(|_| facts.certificate.is_some()).map(str::to_owned));
    if need == Need::Files && other_release {
        why.push("bin points to another release".into());
    }
    let release = release.filter(|_| other_release).map(str::to_owned);
    Some(NodePlan { node: view.node.name.clone(), need, why, release, files: changes })
}

/// The plan for a server that `--keep-old` leaves running. It gets the new cluster file, so that the new nodes can be found
/// from its host if the move is reverted.
pub(super) fn of_kept(view: &NodeView, cluster_file: &str) -> Option<NodePlan> {
    let is_old = view.is_deployed() && !has_cluster_file(view, cluster_file);
    let why = vec!["the cluster's list of nodes changes".to_owned()];
    is_old.then(|| NodePlan {
        node: view.node.name.clone(),
        need: Need::Files,
        why,
        release: None,
        files: Vec::new(),
    })
}

/// Why a running server has to be restarted, whatever its member list.
pub(super) fn reasons_to_restart(goal: &Goal, view: &NodeView, facts: &NodeFacts) -> Vec<String> {
    let (Some(process), Some(list)) = (&facts.process, view.members()) else { return Vec::new() };
    // A new server uses the ensemble's list, which does not name it yet.
    let list = if list.get(view.node.sid).is_some() { list } else { goal.ensemble.members() };
    let mut why = Vec::new();
    let same_but_for_members = |files: &Rendered| match &process.settings_sha256 {
        Some(settings) => settings_sha256(&files.zoo_cfg) == *settings,
        // Rendered with the server's own member list, the file must equal the one that it started with.
        None => sha256(files.zoo_cfg.as_bytes()) == process.config_sha256,
    };
    if process.config_sha256.is_empty() {
        why.push("zoo.cfg has changed since the server was started".into());
    } else if !goal.render(view, &list).is_ok_and(|files| same_but_for_members(&files)) {
        why.push("settings in zoo.cfg change".into());
    }
    let is_there = |(name, text): &(&str, String)| facts.apache_files.get(*name) == Some(text);
    if process.engine == view.node.engine
        && !goal.render(view, &list).is_ok_and(|files| files.apache.iter().all(is_there))
    {
        let of = if process.engine.profile().runs_on_jvm { "for Java or logging" } else { "for JAAS" };
        why.push(format!("its settings {of} change"));
    }
    let lacking = crate::hosts::agent::lacking_flags(facts, &view.node.config);
    if view.node.is_foreign() && process.engine == view.node.engine && !lacking.is_empty() {
        why.push(format!("its JVM was started without the inventory's {}", lacking.join(", ")));
    }
    let (bind, port) = (listening::client_address(goal, view), view.node.client_port);
    let has_address = bind.is_some() || view.node.bind.is_some();
    if process.client.as_ref().is_some_and(|(old, now)| *now != port || (has_address && bind != *old)) {
        why.push("its client port changes".into());
    }
    if process.engine != view.node.engine {
        let (new, old) = (view.node.engine.profile().title, process.engine.profile().title);
        why.push(format!("{new} takes the place of {old}"));
    } else if let Some(release) = goal.release_for(view)
        && process.release.as_deref() != Some(release)
    {
        why.push(format!("it gets release {release}"));
    }
    if attributes::is_successor(view) && view.acknowledges_writes() {
        why.push("it gets a later `joined` time, so it must copy the database again".into());
    }
    why.extend(goal.secret.as_ref().and_then(|secret| secret.reason_to_restart(view)).map(str::to_owned));
    let kept = spec(goal, view);
    let before = view.node_file();
    if before.is_some_and(|before| !before.is_kept_as(&kept)) {
        why.push("its user, log or unit settings change".into());
    } else if view.under_systemd()
        && let Ok(files) = goal.render(view, &list)
        && facts.unit.as_ref().is_some_and(|unit| *unit != files.unit)
    {
        why.push("its unit changes".into());
    }
    why.extend(
        facts.changed_files.iter().map(|file| format!("{file} has changed since the server was started")),
    );
    why
}

/// The settings that differ between the old and the new nodes of a move, one line each.
pub(super) fn of_move(goal: &Goal) -> Vec<String> {
    let (old, new) = (&goal.ensemble.leaving, &goal.ensemble.nodes);
    if old.is_empty() {
        return Vec::new();
    }
    let (old, new) = (all_settings(old), all_settings(new));
    let keys: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    let comparable = |key: &str| key != "client_port" || (old.contains_key(key) && new.contains_key(key));
    let differing = keys.into_iter().filter(|key| old.get(*key) != new.get(*key) && comparable(key));
    let text = |key: &String, values: Option<&BTreeSet<String>>| match values {
        None => "not set".to_owned(),
        Some(_) if goal.renderer.hides(key) => "a secret".to_owned(),
        Some(values) => values.iter().map(|value| format!("`{value}`")).collect::<Vec<_>>().join(" or "),
    };
    let line = |key: &String| {
        let (was, is) = (text(key, old.get(key)), text(key, new.get(key)));
        let is = if was == is { "another one".to_owned() } else { is };
        format!("{key} is {was} on the old nodes, and {is} on the new ones")
    };
    differing.map(line).collect()
}

/// The values that each setting has on these nodes, with `{name}` for the node's name as in an inventory.
fn all_settings(nodes: &[Node]) -> BTreeMap<String, BTreeSet<String>> {
    let mut out: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for node in nodes {
        let (service, paths) = (&node.service, &node.paths);
        let path = |path: &String| path.replacen(&paths.dir, "{dir}", 1).replace(&node.name, "{name}");
        let manager = match service.manager {
            Manager::Auto => "auto",
            Manager::Systemd => "systemd",
            Manager::Process => "process",
        };
        let scope = if service.scope == Scope::User { "user" } else { "system" };
        let bind = node.bind.as_ref().map(|bind| bind.replace(&node.address, "the node's address"));
        let others = [
            ("client_port", Some(node.client_port.to_string())),
            ("bind", bind),
            ("service.user", node.named_user().cloned()),
            ("service.manager", Some(manager.to_owned())),
            ("service.scope", Some(scope.to_owned())),
            ("paths.data", Some(path(&paths.data))),
            ("paths.txlog", Some(path(&paths.txlog))),
            ("paths.logs", Some(path(&paths.logs))),
        ];
        let others = others.into_iter().filter_map(|(key, value)| Some((key, value?)));
        for (key, value) in
            settings(node).map(|(key, value)| (key, value.replacen(&paths.dir, "{dir}", 1))).chain(others)
        {
            out.entry(key.to_owned()).or_default().insert(value);
        }
    }
    // On one machine each node has a port of its own.
    out.retain(|key, values| key != "client_port" || values.len() == 1);
    out
}

fn spec(goal: &Goal, view: &NodeView) -> NodeSpec {
    NodeSpec { systemd: Some(view.under_systemd()), ..NodeSpec::of(&goal.ensemble, &view.node) }
}

fn file_changes(
    goal: &Goal,
    view: &NodeView,
    facts: &NodeFacts,
    files: &Rendered,
    cluster_file: &str,
) -> Vec<FileChange> {
    let paths = &view.node.paths;
    let mut out = Vec::new();
    out.extend(change(goal, view, &paths.zoo_cfg(), facts.zoo_cfg.as_deref(), &files.zoo_cfg));
    for (name, text) in &files.apache {
        let path = format!("{}/{name}", paths.conf());
        out.extend(change(goal, view, &path, facts.apache_files.get(*name).map(String::as_str), text));
    }
    if facts.my_id.as_deref().is_none_or(|id| id.trim() != files.my_id.trim()) {
        out.extend(change(goal, view, &paths.my_id(), facts.my_id.as_deref(), &files.my_id));
    }
    let spec = spec(goal, view);
    if view.under_systemd() && !view.node.is_foreign() {
        let path = if spec.user_unit {
            format!("~/.config/systemd/user/{}", spec.unit)
        } else {
            format!("/etc/systemd/system/{}", spec.unit)
        };
        out.extend(change(goal, view, &path, facts.unit.as_deref(), &files.unit));
    }
    if out.is_empty()
        && paths.zoo_cfg.is_some()
        && facts.node_file.is_none()
        && view.record_faults().is_empty()
    {
        // An imported ensemble that needs no other change does not get zkctl's files either.
        return out;
    }
    // zkctl's own two files are listed without a diff, which would not help the operator.
    let node_file = spec.to_node_file(view.under_systemd());
    let is_cluster_file_current = has_cluster_file(view, cluster_file) && !expects_removed_node(goal, view);
    for (path, old, is_same) in [
        (spec.node_file(), &facts.node_file, facts.node_file.as_ref() == Some(&node_file)),
        (spec.cluster_file(), &facts.cluster_file, is_cluster_file_current),
    ] {
        if !is_same {
            out.push(FileChange { path, new: old.is_none(), diff: String::new() });
        }
    }
    out
}

/// Whether the node has this cluster file. The record of member lists in it is no reason for a change, unless it is corrupt.
fn has_cluster_file(view: &NodeView, text: &str) -> bool {
    let is_intact = view.decoded().is_some_and(|decoded| decoded.history.fault().is_none());
    is_intact && view.cluster_file() == ClusterFile::read(text)
}

/// Whether the node's cluster file says that a server is joining which the command removes.
fn expects_removed_node(goal: &Goal, view: &NodeView) -> bool {
    let history = MemberHistory::of(&goal.ensemble.name, std::slice::from_ref(view));
    goal.ensemble.removed.iter().any(|node| history.is_joining(node))
        || !history.joining_among(&goal.request.gone, &goal.ensemble).is_empty()
}

fn change(goal: &Goal, view: &NodeView, path: &str, old: Option<&str>, new: &str) -> Option<FileChange> {
    if old == Some(new) {
        return None;
    }
    let (before, after) = (goal.mask(view, old.unwrap_or("")), goal.mask(view, new));
    let from = if old.is_none() { "/dev/null" } else { path };
    let diff =
        TextDiff::from_lines(before.as_str(), after.as_str()).unified_diff().header(from, path).to_string();
    Some(FileChange { path: path.into(), new: old.is_none(), diff })
}
