//! Shell completion: commands and flags from their definitions, and the names of nodes and inventories.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use clap_complete::engine::{
    ArgValueCandidates, ArgValueCompleter, CompletionCandidate, PathCompleter, ValueCompleter as _,
};
use clap_complete::env::CompleteEnv;

use super::default_inventory::default_inventory;
use zkctl_ops::inventory::{load, locate};
use zkctl_proto::wire::words;

/// The environment variable that a shell sets when it asks for completions.
pub(crate) const VARIABLE: &str = "ZKCTL_COMPLETE";

/// If a shell asks for completions, prints them and exits.
pub(crate) fn answer(definition: fn() -> clap::Command) {
    CompleteEnv::with_factory(definition).var(VARIABLE).complete();
}

/// Names of nodes, also in a list with commas.
pub(crate) fn nodes() -> ArgValueCompleter {
    ArgValueCompleter::new(|current: &OsStr| node_names(current))
}

/// Names of nodes, or the inventory.
pub(crate) fn nodes_or_inventory() -> ArgValueCompleter {
    ArgValueCompleter::new(|current: &OsStr| {
        let nodes = node_names(current);
        if nodes.is_empty() { yaml_files(current) } else { nodes }
    })
}

/// Inventories.
pub(crate) fn inventories() -> ArgValueCompleter {
    ArgValueCompleter::new(|current: &OsStr| yaml_files(current))
}

/// Four-letter words.
pub(crate) fn words() -> ArgValueCandidates {
    ArgValueCandidates::new(|| words::ALL.iter().map(|word| CompletionCandidate::new(word.text())).collect())
}

/// Whether an argument names an inventory rather than a node or a zoo.cfg.
pub(crate) fn is_yaml(path: &Path) -> bool {
    path.extension().is_some_and(|end| end.eq_ignore_ascii_case("yaml") || end.eq_ignore_ascii_case("yml"))
}

fn yaml_files(current: &OsStr) -> Vec<CompletionCandidate> {
    PathCompleter::any().filter(is_yaml).complete(current)
}

fn node_names(current: &OsStr) -> Vec<CompletionCandidate> {
    let Some(current) = current.to_str() else { return Vec::new() };
    let (before, last) = current.rfind(',').map_or(("", current), |comma| current.split_at(comma + 1));
    let located = match named_inventory() {
        Some(named) => {
            let directory = std::env::current_dir().unwrap_or_default();
            locate(&directory, Some(&named), None).ok().map(|(path, _)| path)
        }
        None => default_inventory(),
    };
    let Some(inventory) = located.and_then(|path| load(&path).ok()) else { return Vec::new() };
    let candidate = |node: &zkctl_ops::inventory::Node| {
        CompletionCandidate::new(format!("{before}{}", node.name)).help(Some(node.host.clone().into()))
    };
    inventory.ensemble.nodes.iter().filter(|node| node.name.starts_with(last)).map(candidate).collect()
}

/// The inventory that the command line names so far.
fn named_inventory() -> Option<PathBuf> {
    let words: Vec<String> = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    let flag = words.iter().position(|word| word == "-i" || word == "--inventory");
    let positional = || words.iter().find(|word| is_yaml(word.as_ref()));
    flag.and_then(|at| words.get(at + 1)).or_else(positional).map(PathBuf::from)
}
