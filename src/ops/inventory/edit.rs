//! Edits an inventory's text and keeps its comments, order and layout.
//!
//! Every edit is parsed again and compared with the intended result. If they differ, the error says what to write by hand.

use std::ops::Range;
use std::path::Path;

use thiserror::Error;

use super::ensemble::{Ensemble, Node};
use super::parse::{PORTS, parse};
use super::problem::InventoryProblem;
use super::spans::{self, Kind, Step, Tree};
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
    #[error("{file} was not changed, since it would be wrong then:\n{}", .problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))]
    Wrong { file: String, problems: Vec<InventoryProblem> },
}

/// A node to be added.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewNode {
    pub name: String,
    pub sid: Sid,
    /// The ssh host.
    pub host: String,
    /// The address for its peers, if that differs from `host`.
    pub address: Option<String>,
    pub engine: Engine,
    pub role: Role,
    /// Its client, quorum and election port, where they differ from the defaults.
    pub ports: [Option<u16>; 3],
    /// When it takes over its id (`Node::joined`).
    pub joined: i64,
}

fn path(steps: &[&str], index: Option<usize>) -> Vec<Step> {
    steps.iter().map(|key| Step::Key((*key).into())).chain(index.map(Step::Index)).collect()
}

/// Gives a node a role.
pub fn set_role(file: &str, text: &str, base: &Path, name: &str, role: Role) -> Result<String, EditError> {
    let by_hand = format!("`role: {role}` for node {name}");
    let refuse = || EditError::Unplaced { file: file.into(), by_hand: by_hand.clone() };
    let (before, _) = parse(file, text, base).map_err(|_| refuse())?;
    let mut wanted = before.clone();
    let index = wanted.nodes.iter().position(|n| n.name == name).ok_or_else(refuse)?;
    wanted.nodes[index].role = role;
    let edited = place(text, index, "role", role.word()).ok_or_else(refuse)?;
    let after = reread(file, &edited, base)?;
    (after == wanted).then_some(edited).ok_or_else(refuse)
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
    // The engine also determines the log directory and the lines that `tls` adds.
    for (node, after) in wanted.nodes.iter_mut().zip(&after.nodes) {
        node.paths.logs.clone_from(&after.paths.logs);
        node.config.clone_from(&after.config);
    }
    (after == wanted).then_some(edited).ok_or_else(refuse)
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

fn place_setting(text: &str, key: &str, value: &str) -> Option<String> {
    let config = path(&["config"], None);
    let tree = spans::parse(text)?;
    match tree.at(&config).map(|found| &found.kind) {
        Some(Kind::Map { pairs, .. }) if !pairs.is_empty() => {
            place_in(text, &config, &[&pairs[pairs.len() - 1].key], key, value)
        }
        _ => place_in(text, &[], &["cluster"], "config", &format!("{{ {key}: {value} }}")),
    }
}

/// Removes the keys of a foreign Apache ZooKeeper: `service.unit`, `service.script` and `paths.zoo_cfg`.
pub fn forget_apache(file: &str, text: &str, base: &Path) -> Result<String, EditError> {
    let by_hand = "remove `unit` and `script` below `service`, and `zoo_cfg` below `paths`".to_owned();
    let refuse = || EditError::Unplaced { file: file.into(), by_hand: by_hand.clone() };
    let (mut wanted, _) = parse(file, text, base).map_err(|_| refuse())?;
    for node in &mut wanted.nodes {
        (node.service.apache, node.paths.zoo_cfg) = (None, None);
    }
    let mut edited = text.to_owned();
    for at in [Vec::new()].into_iter().chain((0..wanted.nodes.len()).map(|i| path(&["nodes"], Some(i)))) {
        for (map, key) in [("service", "unit"), ("service", "script"), ("paths", "zoo_cfg")] {
            let at = [&at[..], &path(&[map], None)].concat();
            edited = take_key(&edited, &at, key).ok_or_else(refuse)?;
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
    let (before, _) = parse(file, text, base).map_err(|_| refuse())?;
    let index = before.nodes.iter().position(|n| n.name == name).ok_or_else(refuse)?;
    let mut edited = place(text, index, "host", &quoted(host)).ok_or_else(refuse)?;
    let own_address = before.nodes[index].address != before.nodes[index].host;
    if own_address || address.is_some() {
        edited = place(&edited, index, "address", &quoted(address.unwrap_or(host))).ok_or_else(refuse)?;
    }
    for (key, port) in PORTS.iter().zip(ports).filter_map(|(key, port)| Some((key, port?))) {
        edited = place(&edited, index, key, &port.to_string()).ok_or_else(refuse)?;
    }
    edited = place(&edited, index, "joined", &joined.to_string()).ok_or_else(refuse)?;
    let after = reread(file, &edited, base)?;
    let mut wanted = before;
    let node = &mut wanted.nodes[index];
    node.client_port = ports[0].unwrap_or(node.client_port);
    node.quorum_port = ports[1].unwrap_or(node.quorum_port);
    node.election_port = ports[2].unwrap_or(node.election_port);
    wanted.nodes[index].joined = Some(joined);
    wanted.nodes[index].host = host.to_owned();
    wanted.nodes[index].address = address.unwrap_or(host).to_owned();
    (after == wanted).then_some(edited).ok_or_else(refuse)
}

/// Takes a node out, with the comments on its own lines.
pub fn remove_node(file: &str, text: &str, base: &Path, name: &str) -> Result<String, EditError> {
    let by_hand = format!("remove node {name} from the list");
    let refuse = || EditError::Unplaced { file: file.into(), by_hand: by_hand.clone() };
    let (before, _) = parse(file, text, base).map_err(|_| refuse())?;
    let index = before.nodes.iter().position(|n| n.name == name).ok_or_else(refuse)?;
    let edited = take_node(text, index).ok_or_else(refuse)?;
    let after = reread(file, &edited, base)?;
    let mut wanted = before;
    wanted.nodes.remove(index);
    (after == wanted).then_some(edited).ok_or_else(refuse)
}

fn take_node(text: &str, index: usize) -> Option<String> {
    let tree = spans::parse(text)?;
    let Kind::Seq { items, flow } = &tree.at(&path(&["nodes"], None))?.kind else { return None };
    let spans: Vec<Range<usize>> = items.iter().map(|item| item.span.clone()).collect();
    cut(text, &spans, index, *flow)
}

/// Removes a key from a mapping, and the mapping with its last key. A missing key is no error.
fn take_key(text: &str, at: &[Step], key: &str) -> Option<String> {
    let tree = spans::parse(text)?;
    let Some(Kind::Map { pairs, flow }) = tree.at(at).map(|found| &found.kind) else {
        return Some(text.to_owned());
    };
    let Some(index) = pairs.iter().position(|pair| pair.key == key) else { return Some(text.to_owned()) };
    if let ([_], Some((Step::Key(parent), above))) = (&pairs[..], at.split_last()) {
        return take_key(text, above, parent);
    }
    let spans: Vec<Range<usize>> =
        pairs.iter().map(|pair| pair.key_span.start..pair.value.span.end).collect();
    // A node's first key shares its line with the dash, and cannot be cut by lines.
    let is_first =
        text[..spans[index].start].rsplit('\n').next().is_some_and(|before| before.trim().is_empty());
    (*flow || is_first).then(|| cut(text, &spans, index, *flow))?
}

/// Removes one item of a collection: with its comma in flow style, with its lines in block style.
fn cut(text: &str, all: &[Range<usize>], index: usize, flow: bool) -> Option<String> {
    let one = all.get(index)?;
    let mut out = text.to_owned();
    if flow {
        // Include the following comma, or the preceding one for the last item.
        let end = all.get(index + 1).map_or(one.end, |next| next.start);
        let start = if index + 1 == all.len() && index > 0 { all[index - 1].end } else { one.start };
        out.replace_range(start..end, "");
        return Some(out);
    }
    let start = text[..one.start].rfind('\n').map_or(0, |n| n + 1);
    let end = text[one.end..].find('\n').map_or(text.len(), |n| one.end + n + 1);
    out.replace_range(start..end, "");
    Some(out)
}

fn quoted(host: &str) -> String {
    if host.contains(':') { format!("\"{host}\"") } else { host.to_owned() }
}

/// Sets a key of a node.
fn place(text: &str, index: usize, key: &str, value: &str) -> Option<String> {
    place_in(text, &path(&["nodes"], Some(index)), &["address", "host", "id", "name"], key, value)
}

/// Sets a key of a mapping. A new key goes after the first of `anchors` that exists.
fn place_in(text: &str, at: &[Step], anchors: &[&str], key: &str, value: &str) -> Option<String> {
    let tree = spans::parse(text)?;
    let Kind::Map { pairs, flow } = &tree.at(at)?.kind else { return None };
    if let Some(pair) = pairs.iter().find(|p| p.key == key) {
        let mut out = text.to_owned();
        if pair.value.span.is_empty() {
            out.insert_str(pair.key_span.end + 1, &format!(" {value}"));
        } else {
            out.replace_range(pair.value.span.clone(), value);
        }
        return Some(out);
    }
    let anchor = anchors.iter().find_map(|k| pairs.iter().find(|p| p.key == *k))?;
    // In flow style, a value's span includes trailing blanks.
    let end = text[..anchor.value.span.end].trim_end().len();
    let mut out = text.to_owned();
    if *flow {
        out.insert_str(end, &format!(", {key}: {value}"));
    } else {
        let indent = " ".repeat(column(text, pairs[0].key_span.start));
        insert_line(&mut out, end, &format!("{indent}{key}: {value}"));
    }
    Some(out)
}

/// Adds a node at the end of the list.
pub fn add_node(file: &str, text: &str, base: &Path, new: &NewNode) -> Result<String, EditError> {
    let mut fields = fields(new);
    let is_default =
        |engine: &Engine| spans::parse(text).is_some_and(|tree| says(text, &tree, "engine", engine.word()));
    if Engine::ALL.into_iter().find(is_default).unwrap_or_default() != new.engine {
        fields.push(("engine", new.engine.word().to_owned()));
    }
    let flow: Vec<String> = fields.iter().map(|(k, v)| format!("{k}: {v}")).collect();
    let by_hand = format!("- {{ {} }}", flow.join(", "));
    let refuse = || EditError::Unplaced { file: file.into(), by_hand: by_hand.clone() };
    let (before, _) = parse(file, text, base).map_err(|_| refuse())?;
    let edited = place_node(text, &fields, &by_hand).ok_or_else(refuse)?;
    let after = reread(file, &edited, base)?;
    let (added, kept) = after.nodes.split_last().ok_or_else(refuse)?;
    let same = kept == before.nodes && (after.name == before.name) && is_the(added, new);
    same.then_some(edited).ok_or_else(refuse)
}

/// Whether a top-level key has this value.
fn says(text: &str, tree: &Tree, key: &str, value: &str) -> bool {
    tree.at(&[Step::Key(key.into())]).is_some_and(|found| &text[found.span.clone()] == value)
}

fn is_the(node: &Node, new: &NewNode) -> bool {
    node.name == new.name
        && node.engine == new.engine
        && node.sid == new.sid
        && node.host == new.host
        && node.role == new.role
        && node.joined == Some(new.joined)
        && [node.client_port, node.quorum_port, node.election_port]
            .iter()
            .zip(new.ports)
            .all(|(is, wanted)| wanted.is_none_or(|port| port == *is))
        && node.address == *new.address.as_ref().unwrap_or(&new.host)
}

fn fields(new: &NewNode) -> Vec<(&'static str, String)> {
    let mut out = vec![("name", new.name.clone()), ("id", new.sid.to_string()), ("host", quoted(&new.host))];
    if let Some(address) = new.address.as_ref().filter(|a| **a != new.host) {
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

fn place_node(text: &str, fields: &[(&str, String)], flow_item: &str) -> Option<String> {
    let tree = spans::parse(text)?;
    let nodes: &Tree = tree.at(&path(&["nodes"], None))?;
    let Kind::Seq { items, flow } = &nodes.kind else { return None };
    let last = items.last()?;
    let mut out = text.to_owned();
    if *flow {
        out.insert_str(last.span.end, &format!(", {}", flow_item.strip_prefix("- ")?));
        return Some(out);
    }
    let dash = " ".repeat(column(text, nodes.span.start));
    let item = match &last.kind {
        Kind::Map { flow: true, .. } => format!("{dash}{flow_item}"),
        _ => {
            let lines: Vec<String> = fields.iter().map(|(k, v)| format!("{k}: {v}")).collect();
            format!("{dash}- {}", lines.join(&format!("\n{dash}  ")))
        }
    };
    insert_line(&mut out, last.span.end, &item);
    Some(out)
}

/// Bytes from the line's start; inventories are indented with blanks.
fn column(text: &str, at: usize) -> usize {
    at - text[..at].rfind('\n').map_or(0, |n| n + 1)
}

/// Inserts a line after the one that contains offset `at`.
fn insert_line(text: &mut String, at: usize, line: &str) {
    match text[at..].find('\n') {
        Some(end) => text.insert_str(at + end + 1, &format!("{line}\n")),
        None => text.push_str(&format!("\n{line}")),
    }
}

fn reread(file: &str, text: &str, base: &Path) -> Result<Ensemble, EditError> {
    let wrong = |problems| EditError::Wrong { file: file.into(), problems };
    parse(file, text, base).map(|(ensemble, _)| ensemble).map_err(wrong)
}
