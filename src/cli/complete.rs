//! What a shell completes: verbs and flags from the definitions of the command line, and the names of nodes and inventories
//! that are there.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use clap_complete::engine::{
    ArgValueCandidates, ArgValueCompleter, CompletionCandidate, PathCompleter, ValueCompleter as _,
};
use clap_complete::env::{CompleteEnv, Shells};

use super::arguments;
use super::out;
use zkctl_ops::inventory::{load, locate};
use zkctl_proto::wire::words;

/// Set by a shell that asks what to complete.
const VARIABLE: &str = "ZKCTL_COMPLETE";

/// Answers a shell that asks what to complete, and ends the process then.
pub(super) fn answer() {
    CompleteEnv::with_factory(arguments::command).var(VARIABLE).complete();
}

/// Prints what makes a shell ask this program.
pub(super) fn script(shell: clap_complete::Shell) -> u8 {
    let shells = Shells::builtins();
    let mut text = Vec::new();
    let written = shells
        .completer(&shell.to_string())
        .map(|s| s.write_registration(VARIABLE, "zkctl", "zkctl", "zkctl", &mut text));
    if !matches!(written, Some(Ok(()))) {
        return 1;
    }
    out(&String::from_utf8_lossy(&text));
    if shell == clap_complete::Shell::Zsh {
        // As a file in fpath it is run by the first completion, which must not be the one that gets no answer.
        out("\nif [ \"$funcstack[1]\" = _zkctl ]; then _clap_dynamic_completer_zkctl \"$@\"; fi\n");
    }
    0
}

/// Names of nodes, also in a list with commas.
pub(super) fn nodes() -> ArgValueCompleter {
    ArgValueCompleter::new(|current: &OsStr| node_names(current))
}

/// Names of nodes, or the inventory.
pub(super) fn nodes_or_inventory() -> ArgValueCompleter {
    ArgValueCompleter::new(|current: &OsStr| {
        let nodes = node_names(current);
        if nodes.is_empty() { yaml_files(current) } else { nodes }
    })
}

/// Inventories.
pub(super) fn inventories() -> ArgValueCompleter {
    ArgValueCompleter::new(|current: &OsStr| yaml_files(current))
}

/// Four-letter words.
pub(super) fn words() -> ArgValueCandidates {
    ArgValueCandidates::new(|| words::ALL.iter().map(|word| CompletionCandidate::new(word.text())).collect())
}

fn yaml_files(current: &OsStr) -> Vec<CompletionCandidate> {
    let is_yaml = |path: &Path| path.extension().is_some_and(|end| end == "yaml" || end == "yml");
    PathCompleter::any().filter(is_yaml).complete(current)
}

fn node_names(current: &OsStr) -> Vec<CompletionCandidate> {
    let Some(current) = current.to_str() else { return Vec::new() };
    let (before, last) = current.rfind(',').map_or(("", current), |comma| current.split_at(comma + 1));
    let environment = std::env::var_os("ZKCTL_INVENTORY").map(PathBuf::from);
    let located = std::env::current_dir()
        .ok()
        .and_then(|directory| locate(&directory, named_inventory().as_deref(), environment.as_deref()).ok());
    let Some(inventory) = located.and_then(|(path, _)| load(&path).ok()) else { return Vec::new() };
    let candidate = |node: &zkctl_ops::inventory::Node| {
        CompletionCandidate::new(format!("{before}{}", node.name)).help(Some(node.host.clone().into()))
    };
    inventory.ensemble.nodes.iter().filter(|node| node.name.starts_with(last)).map(candidate).collect()
}

/// The inventory that the command line names so far.
fn named_inventory() -> Option<PathBuf> {
    let words: Vec<String> = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    let flag = words.iter().position(|word| word == "-i" || word == "--inventory");
    flag.and_then(|at| words.get(at + 1)).map(PathBuf::from).or_else(|| arguments::inventory(&words))
}
