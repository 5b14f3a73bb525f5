//! Edits an inventory's text and keeps its comments, order and layout.
//!
//! Every edit is parsed again and compared with the intended result. If they differ, the error says what to write by hand.

use std::path::Path;

use thiserror::Error;

use super::destination::Destination;
use super::draft::quoted;
use super::ensemble::{Ensemble, Node, Service};
use super::layout::{append_item, place_in, remove_item, remove_key};
use super::parse::{PORTS, parse};
use super::problem::InventoryProblem;
use super::spans::PathPart;
use super::walk::same_word;
use super::yaml::{self, Value};
use crate::engine::Engine;
use zkctl_proto::config::Role;
use zkctl_proto::ids::Sid;

/// Why an edit was not made.
#[derive(Debug, Error, PartialEq, Eq)]
pub enum EditError {
    /// The edit cannot be made safely in this text.
    #[error("{file} is written in a way that cannot be edited safely; change it by hand: {by_hand}")]
    Unplaced { file: String, by_hand: String },
    /// The edited inventory would be invalid. Positions refer to the edited text.
    #[error("{file} was not changed, since the result would be invalid:\n{}", .problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Wrong { file: String, problems: Vec<InventoryProblem> },
}

/// A node to be added.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewNode {
    pub name: String,
    pub sid: Sid,
    /// The ssh host, as `[USER@]HOST[:PORT]`.
    pub host: String,
    /// The address for its peers, if that differs from `host`.
    pub address: Option<String>,
    pub engine: Engine,
    pub role: Role,
    /// The node's client, quorum and election port, where they differ from the defaults.
    pub ports: [Option<u16>; 3],
    /// When it takes over its id (`Node::joined`).
    pub joined: i64,
}

fn path(steps: &[&str], index: Option<usize>) -> Vec<PathPart> {
    steps.iter().map(|key| PathPart::Key((*key).into())).chain(index.map(PathPart::Index)).collect()
}

/// Gives a node a role.
pub fn set_role(file: &str, text: &str, base: &Path, name: &str, role: Role) -> Result<String, EditError> {
    let by_hand = format!("`role: {role}` for node {name}");
    let refuse = || EditError::Unplaced { file: file.into(), by_hand: by_hand.clone() };
    let (mut wanted, _) = parse(file, text, base).map_err(|_| refuse())?;
    let index = wanted.nodes.iter().position(|n| n.name == name).ok_or_else(refuse)?;
    wanted.nodes[index].role = role;
    let edited = place_own(text, index, &[("role", role.word().into())]).ok_or_else(refuse)?;
    (reread(file, &edited, base)? == wanted).then_some(edited).ok_or_else(refuse)
}

/// Sets the engine of these nodes.
pub fn set_engine(
    file: &str,
    text: &str,
    base: &Path,
    names: &[&str],
    engine: Engine,
) -> Result<String, EditError> {
    let by_hand = format!("`engine: {}` for {}", engine.word(), names.join(", "));
    let refuse = || EditError::Unplaced { file: file.into(), by_hand: by_hand.clone() };
    let (mut wanted, _) = parse(file, text, base).map_err(|_| refuse())?;
    let is_named = |node: &Node| names.contains(&node.name.as_str());
    wanted.nodes.iter_mut().filter(|node| is_named(node)).for_each(|node| node.engine = engine);
    let read = |text: &str| reread(file, text, base);
    let mut edited = text.to_owned();
    if wanted.nodes.iter().all(is_named) {
        edited = place_in(&edited, &[], &["cluster"], "engine", engine.word()).ok_or_else(refuse)?;
    }
    for (index, node) in wanted.nodes.iter().enumerate() {
        if read(&edited)?.nodes[index].engine != node.engine {
            edited = place(&edited, index, "engine", engine.word()).ok_or_else(refuse)?;
        }
    }
    let after = read(&edited)?;
    take_default_users(&mut wanted, &after);
    // The engine also determines the log directory and the lines that `tls` adds.
    for (node, after) in wanted.nodes.iter_mut().zip(&after.nodes) {
        node.paths.logs.clone_from(&after.paths.logs);
        node.config.clone_from(&after.config);
    }
    (after == wanted).then_some(edited).ok_or_else(refuse)
}

/// Whether a node has the default account follows from its other keys, so an edit of these may change it.
fn take_default_users(wanted: &mut Ensemble, after: &Ensemble) {
    for (node, after) in wanted.nodes.iter_mut().zip(&after.nodes) {
        if node.named_user().is_none() && after.named_user().is_none() {
            let Service { user, has_default_user, creates_user, .. } = after.service.clone();
            node.service = Service { user, has_default_user, creates_user, ..node.service.clone() };
        }
    }
}

/// Gives all nodes these settings.
pub fn set_config(
    file: &str,
    text: &str,
    base: &Path,
    settings: &[(&str, &str)],
) -> Result<String, EditError> {
    let lines: Vec<String> = settings.iter().map(|(key, value)| format!("{key}: \"{value}\"")).collect();
    let by_hand = format!("`config: {{ {} }}`", lines.join(", "));
    let refuse = || EditError::Unplaced { file: file.into(), by_hand: by_hand.clone() };
    let (mut wanted, _) = parse(file, text, base).map_err(|_| refuse())?;
    let mut edited = text.to_owned();
    for (key, value) in settings {
        for node in &mut wanted.nodes {
            node.config.insert((*key).to_owned(), (*value).to_owned());
        }
        edited = place_setting(&edited, key, &format!("\"{value}\"")).ok_or_else(refuse)?;
    }
    (reread(file, &edited, base)? == wanted).then_some(edited).ok_or_else(refuse)
}

/// Removes these settings from all nodes.
pub(crate) fn remove_config(file: &str, text: &str, base: &Path, keys: &[&str]) -> Result<String, EditError> {
    let by_hand = format!("remove `{}` below `config`", keys.join("` and `"));
    let refuse = || EditError::Unplaced { file: file.into(), by_hand: by_hand.clone() };
    let (mut wanted, _) = parse(file, text, base).map_err(|_| refuse())?;
    let mut edited = text.to_owned();
    for key in keys {
        wanted.nodes.iter_mut().for_each(|node| drop(node.config.remove(*key)));
        edited = remove_key(&edited, &path(&["config"], None), key).ok_or_else(refuse)?;
    }
    (reread(file, &edited, base)? == wanted).then_some(edited).ok_or_else(refuse)
}

/// Gives one node a setting.
pub(crate) fn set_node_config(
    file: &str,
    text: &str,
    base: &Path,
    name: &str,
    key: &str,
    value: &str,
) -> Result<String, EditError> {
    let refuse =
        || EditError::Unplaced { file: file.into(), by_hand: format!("`{key}` in `config` of {name}") };
    let (mut wanted, _) = parse(file, text, base).map_err(|_| refuse())?;
    let index = wanted.nodes.iter().position(|node| node.name == name).ok_or_else(refuse)?;
    wanted.nodes[index].config.insert(key.to_owned(), value.to_owned());
    let (at, value) = ([path(&["nodes"], Some(index)), path(&["config"], None)].concat(), quoted(value));
    let edited = place_in(text, &at, &[], key, &value)
        .or_else(|| place(text, index, "config", &format!("{{ {key}: {value} }}")));
    let edited = edited.ok_or_else(refuse)?;
    (reread(file, &edited, base)? == wanted).then_some(edited).ok_or_else(refuse)
}

fn place_setting(text: &str, key: &str, value: &str) -> Option<String> {
    place_in(text, &path(&["config"], None), &[], key, value)
        .or_else(|| place_in(text, &[], &["cluster"], "config", &format!("{{ {key}: {value} }}")))
}

/// Removes the keys of a foreign Apache ZooKeeper: `service.unit`, `service.script`, the commands, and `paths.zoo_cfg`.
pub(crate) fn forget_apache(file: &str, text: &str, base: &Path) -> Result<String, EditError> {
    let by_hand =
        "remove `unit`, `script` and the commands below `service`, and `zoo_cfg` below `paths`".to_owned();
    let refuse = || EditError::Unplaced { file: file.into(), by_hand: by_hand.clone() };
    let (mut wanted, _) = parse(file, text, base).map_err(|_| refuse())?;
    for node in &mut wanted.nodes {
        (node.service.apache, node.paths.zoo_cfg) = (None, None);
    }
    let mut edited = text.to_owned();
    for at in [Vec::new()].into_iter().chain((0..wanted.nodes.len()).map(|i| path(&["nodes"], Some(i)))) {
        let launchers = ["unit", "script", "start", "stop", "disable", "enable"].map(|key| ("service", key));
        for (map, key) in launchers.into_iter().chain([("paths", "zoo_cfg")]) {
            let at = [&at[..], &path(&[map], None)].concat();
            edited = remove_key(&edited, &at, key).ok_or_else(refuse)?;
        }
    }
    let after = reread(file, &edited, base)?;
    take_default_users(&mut wanted, &after);
    (after == wanted).then_some(edited).ok_or_else(refuse)
}

/// Names root as the user of these nodes.
pub(crate) fn keep_root(file: &str, text: &str, base: &Path, names: &[&str]) -> Result<String, EditError> {
    let by_hand = format!("`service: {{ user: root }}` for {}", names.join(", "));
    let refuse = || EditError::Unplaced { file: file.into(), by_hand: by_hand.clone() };
    let (mut wanted, _) = parse(file, text, base).map_err(|_| refuse())?;
    let mut edited = text.to_owned();
    for (index, node) in
        wanted.nodes.iter_mut().enumerate().filter(|(_, it)| names.contains(&it.name.as_str()))
    {
        node.service.user = Some("root".into());
        let at = [path(&["nodes"], Some(index)), path(&["service"], None)].concat();
        edited = place_in(&edited, &at, &[], "user", "root")
            .or_else(|| place(&edited, index, "service", "{ user: root }"))
            .ok_or_else(refuse)?;
    }
    (reread(file, &edited, base)? == wanted).then_some(edited).ok_or_else(refuse)
}

/// Gives these nodes the default directory for their text logs, below their own.
pub(crate) fn reset_logs(file: &str, text: &str, base: &Path, names: &[&str]) -> Result<String, EditError> {
    let by_hand = format!("remove `logs` below `paths` for {}", names.join(", "));
    let refuse = || EditError::Unplaced { file: file.into(), by_hand: by_hand.clone() };
    let (mut wanted, _) = parse(file, text, base).map_err(|_| refuse())?;
    let mut edited = text.to_owned();
    if wanted.nodes.iter().all(|node| names.contains(&node.name.as_str())) {
        edited = remove_key(&edited, &path(&["paths"], None), "logs").ok_or_else(refuse)?;
    }
    for (index, node) in
        wanted.nodes.iter_mut().enumerate().filter(|(_, node)| names.contains(&node.name.as_str()))
    {
        node.paths.logs = format!("{}/logs", node.paths.dir);
        let at = [path(&["nodes"], Some(index)), path(&["paths"], None)].concat();
        edited = remove_key(&edited, &at, "logs").ok_or_else(refuse)?;
        if reread(file, &edited, base)?.nodes[index].paths.logs != node.paths.logs {
            let value = quoted(&node.paths.logs);
            edited = place_in(&edited, &at, &[], "logs", &value)
                .or_else(|| place(&edited, index, "paths", &format!("{{ logs: {value} }}")))
                .ok_or_else(refuse)?;
        }
    }
    (reread(file, &edited, base)? == wanted).then_some(edited).ok_or_else(refuse)
}

/// Moves a node to another host, where a new server takes over its id. The address follows the host unless one is given, and
/// ports that are not given stay.
pub fn set_host(
    file: &str,
    text: &str,
    base: &Path,
    name: &str,
    (host, address, ports): (&str, Option<&str>, [Option<u16>; 3]),
    joined: i64,
) -> Result<String, EditError> {
    let by_hand = format!("`host: {host}` for node {name}");
    let refuse = || EditError::Unplaced { file: file.into(), by_hand: by_hand.clone() };
    let (mut wanted, _) = parse(file, text, base).map_err(|_| refuse())?;
    let index = wanted.nodes.iter().position(|n| n.name == name).ok_or_else(refuse)?;
    let node = &mut wanted.nodes[index];
    let mut entries = vec![("host", quoted(host))];
    let has_address =
        node.address != node.host || values_of(text, "address").is_some_and(|all| all[index].is_some());
    let binds_address = node.bind.as_ref() == Some(&node.address);
    let binds_host = node.bind.as_ref() == Some(&node.host);
    node.host = bare(host);
    node.address = bare(address.unwrap_or(host));
    let has_bind = values_of(text, "bind").is_some_and(|all| all[index].is_some());
    if has_bind && (binds_address || binds_host) {
        let bind = if binds_address { &node.address } else { &node.host };
        entries.push(("bind", quoted(bind)));
        node.bind = Some(bind.clone());
    }
    if has_address || address.is_some() {
        entries.push(("address", quoted(address.unwrap_or(&node.host))));
    }
    entries.extend(PORTS.iter().zip(ports).filter_map(|(key, port)| Some((*key, port?.to_string()))));
    entries.push(("joined", joined.to_string()));
    node.client_port = ports[0].unwrap_or(node.client_port);
    node.quorum_port = ports[1].unwrap_or(node.quorum_port);
    node.election_port = ports[2].unwrap_or(node.election_port);
    node.joined = Some(joined);
    let edited = place_own(text, index, &entries).ok_or_else(refuse)?;
    let after = reread(file, &edited, base)?;
    // The old host's user and port, if it had any, go with it.
    let (ssh, new) = (&mut wanted.nodes[index].ssh, &after.nodes[index].ssh);
    (ssh.user, ssh.port) = (new.user.clone(), new.port);
    take_default_users(&mut wanted, &after);
    (after == wanted).then_some(edited).ok_or_else(refuse)
}

/// A host without its user, port and brackets.
fn bare(host: &str) -> String {
    Destination::of(host).host
}

/// Sets the time at which a node's server took over its id.
pub(crate) fn set_joined(
    file: &str,
    text: &str,
    base: &Path,
    name: &str,
    joined: i64,
) -> Result<String, EditError> {
    let by_hand = format!("`joined: {joined}` for node {name}");
    let refuse = || EditError::Unplaced { file: file.into(), by_hand: by_hand.clone() };
    let (mut wanted, _) = parse(file, text, base).map_err(|_| refuse())?;
    let index = wanted.nodes.iter().position(|n| n.name == name).ok_or_else(refuse)?;
    wanted.nodes[index].joined = Some(joined);
    let edited = place_own(text, index, &[("joined", joined.to_string())]).ok_or_else(refuse)?;
    (reread(file, &edited, base)? == wanted).then_some(edited).ok_or_else(refuse)
}

/// Takes a node out, with its comments.
pub fn remove_node(file: &str, text: &str, base: &Path, name: &str) -> Result<String, EditError> {
    let by_hand = format!("remove node {name} from the list");
    let refuse = || EditError::Unplaced { file: file.into(), by_hand: by_hand.clone() };
    let (mut wanted, _) = parse(file, text, base).map_err(|_| refuse())?;
    let index = wanted.nodes.iter().position(|n| n.name == name).ok_or_else(refuse)?;
    let edited = remove_item(text, &path(&["nodes"], None), index, name).ok_or_else(refuse)?;
    if yaml::read(&edited).is_err() && text.contains('&') {
        let by_hand =
            format!("move the anchors of node {name} to a top-level key such as `x-node`, and try again");
        return Err(EditError::Unplaced { file: file.into(), by_hand });
    }
    wanted.nodes.remove(index);
    (reread(file, &edited, base)? == wanted).then_some(edited).ok_or_else(refuse)
}

/// Sets a key of a node.
fn place(text: &str, index: usize, key: &str, value: &str) -> Option<String> {
    place_in(text, &path(&["nodes"], Some(index)), &["address", "host", "id", "name"], key, value)
}

/// The text under a key of each node.
fn values_of(text: &str, key: &str) -> Option<Vec<Option<String>>> {
    let top = yaml::read(text).ok()?;
    let Value::List(nodes) = top.get("nodes")? else { return None };
    Some(nodes.iter().map(|node| Some(node.get(key)?.text()?.to_owned())).collect())
}

/// Sets keys of one node only. A node that merges this one gets the value that it had, or null.
fn place_own(text: &str, index: usize, entries: &[(&str, String)]) -> Option<String> {
    let mut edited = text.to_owned();
    for (key, value) in entries {
        let before = values_of(&edited, key)?;
        edited = place(&edited, index, key, value)?;
        let after = values_of(&edited, key)?;
        for (other, (old, new)) in before.iter().zip(after).enumerate() {
            if other != index && *old != new {
                edited = place(&edited, other, key, &old.as_deref().map_or("null".into(), quoted))?;
            }
        }
    }
    Some(edited)
}

/// Adds a node at the end of the list.
pub fn add_node(file: &str, text: &str, base: &Path, new: &NewNode) -> Result<String, EditError> {
    let mut fields = fields(new);
    let shared = yaml::read(text).ok().and_then(|top| Some(top.get("engine")?.text()?.to_owned()));
    let is_shared = |engine: &Engine| shared.as_ref().is_some_and(|word| same_word(word, engine.word()));
    if Engine::ALL.into_iter().find(is_shared).unwrap_or_default() != new.engine {
        fields.push(("engine", new.engine.word().to_owned()));
    }
    let entries: Vec<String> = fields.iter().map(|(k, v)| format!("{k}: {v}")).collect();
    let by_hand = format!("- {{ {} }}", entries.join(", "));
    let refuse = || EditError::Unplaced { file: file.into(), by_hand: by_hand.clone() };
    let (before, _) = parse(file, text, base).map_err(|_| refuse())?;
    let edited = append_item(text, &path(&["nodes"], None), &entries).ok_or_else(refuse)?;
    let after = reread(file, &edited, base)?;
    let (added, kept) = after.nodes.split_last().ok_or_else(refuse)?;
    let same = kept == before.nodes && (after.name == before.name) && matches_new_node(added, new);
    same.then_some(edited).ok_or_else(refuse)
}

fn matches_new_node(node: &Node, new: &NewNode) -> bool {
    node.name == new.name
        && node.engine == new.engine
        && node.sid == new.sid
        && node.host == bare(&new.host)
        && node.role == new.role
        && node.joined == Some(new.joined)
        && [node.client_port, node.quorum_port, node.election_port]
            .iter()
            .zip(new.ports)
            .all(|(is, wanted)| wanted.is_none_or(|port| port == *is))
        && node.address == bare(new.address.as_ref().unwrap_or(&new.host))
}

fn fields(new: &NewNode) -> Vec<(&'static str, String)> {
    let mut out = vec![("name", quoted(&new.name)), ("id", new.sid.to_string()), ("host", quoted(&new.host))];
    if let Some(address) = new.address.as_ref().filter(|a| **a != bare(&new.host)) {
        out.push(("address", quoted(address)));
    }
    let ports = PORTS.iter().zip(new.ports);
    out.extend(ports.filter_map(|(key, port)| Some((*key, port?.to_string()))));
    if new.role == Role::Observer {
        out.push(("role", new.role.to_string()));
    }
    out.push(("joined", new.joined.to_string()));
    out
}

fn reread(file: &str, text: &str, base: &Path) -> Result<Ensemble, EditError> {
    let wrong = |problems| EditError::Wrong { file: file.into(), problems };
    parse(file, text, base).map(|(ensemble, _)| ensemble).map_err(wrong)
}
