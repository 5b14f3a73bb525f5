//! The facts that a shell script gathers on every host, because they are needed before an agent is there: storage, untrusted users,
//! siblings, unreadable files, old units and Java.
//!
//! An agent of the current schema runs that script itself. Any other host gets it from the operator, in `transport::survey`.

use serde::{Deserialize, Serialize};

use super::protocol::{HostFacts, NodeFacts, NodeSpec, ProbeRequest};
use super::{Java, Sibling, Storage, UntrustedUser, java, units, unreadable_files};
use crate::base::support::keyed_lines;
use crate::hosts::command::Command;

/// The files that define `print_script_facts`, which takes `values`.
pub(crate) const FUNCTIONS: [&str; 5] = [
    java::FUNCTIONS,
    units::FUNCTIONS,
    include_str!("storage.sh"),
    include_str!("siblings.sh"),
    include_str!("script_facts.sh"),
];

/// Why the unit of a replaced Apache ZooKeeper may start that server again.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum OldUnit {
    Enabled,
    /// Another unit depends on the old unit.
    Required,
}

/// The unit of the Apache ZooKeeper that zkctl's server has replaced.
fn old_unit(node: &NodeSpec) -> Option<&str> {
    node.apache.as_ref().filter(|_| !node.is_foreign())?.unit()
}

pub(crate) fn values(request: &ProbeRequest) -> Vec<String> {
    let java = request.java.clone().unwrap_or_else(|| "no".into());
    let old_units = Vec::from_iter(request.nodes.iter().filter_map(old_unit)).join(" ");
    let of_node = |node: &NodeSpec| {
        [
            node.name.clone(),
            node.dir.clone(),
            node.data.clone(),
            node.txlog.clone(),
            node.user.clone().unwrap_or_default(),
            node.unit.clone(),
            node.zoo_cfg.clone().unwrap_or_default(),
            node.bind.clone().unwrap_or_else(|| "127.0.0.1".into()),
            node.ports[0].to_string(),
            Vec::from_iter(node.system_units()).join(" "),
        ]
    };
    [request.base(), java, old_units].into_iter().chain(request.nodes.iter().flat_map(of_node)).collect()
}

/// Runs the script on this host, and returns its output.
pub(super) fn run(request: &ProbeRequest) -> Result<String, String> {
    let script = [&FUNCTIONS[..], &[r#"print_script_facts "$@""#]].concat();
    Command::host_scripts(&script, values(request))
        .output_here()
        .ok_or_else(|| "the script has failed".into())
}

/// Adds what the script has printed to a host's other facts.
pub(crate) fn add(host: &mut HostFacts, output: &str, request: &ProbeRequest) {
    let lines = |wanted| keyed_lines(output).filter(move |(key, _)| *key == wanted).map(|(_, value)| value);
    host.java = lines("java").find_map(Java::parse);
    for facts in &mut host.nodes {
        let name = facts.name.clone();
        if let Some(untrusted_user) = UntrustedUser::read(output, &name) {
            *facts = NodeFacts { name, untrusted_user: Some(untrusted_user), ..NodeFacts::default() };
            continue;
        }
        let unit = request.nodes.iter().find(|node| node.name == name).and_then(old_unit);
        let state = lines("old_unit").find_map(|line| line.strip_prefix(unit?)?.strip_prefix(' '));
        facts.old_unit =
            state.map(|state| if state == "enabled" { OldUnit::Enabled } else { OldUnit::Required });
        facts.storage = Storage::read(output, &name);
        facts.siblings = Sibling::read(output, &name);
        facts.unreadable_files = unreadable_files(output, facts);
    }
}
