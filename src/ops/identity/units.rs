//! What the state of a unit says about a node, and which units are left over.

use super::attributes::lost_address;
use super::cluster_id;
use crate::base::finding::Finding;
use crate::hosts::agent::Sibling;
use crate::hosts::agent::protocol::Answer;
use crate::hosts::facts::{NodeView, Service};

/// A server that cannot bind its address has given up within this time. An older process has lost its address since it started.
const ATTEMPT_MS: u64 = 15_000;

/// Corrects what the node's host has reported, now that its addresses and its other nodes are known.
pub(super) fn correct_facts(view: &mut NodeView) {
    let is_attempt = is_attempt(view);
    let is_siblings_unit = view.facts.as_ref().is_ok_and(|facts| facts.unit_alone)
        && view.unit_elsewhere().is_some_and(|dir| view.siblings().iter().any(|it| it.dir == dir));
    match &mut view.facts {
        Ok(facts) if is_attempt => facts.take_process_for_an_attempt(),
        Ok(facts) if is_siblings_unit => facts.unit_alone = false,
        _ => {}
    }
}

/// Whether the node's process waits for an address that its host lacks. It will exit, and its unit will start the next one.
fn is_attempt(view: &NodeView) -> bool {
    let Some((facts, process)) = view.facts.as_ref().ok().zip(view.process()) else { return false };
    let is_starting = facts.answer == Answer::Refused || process.up_ms < ATTEMPT_MS;
    view.under_systemd() && is_starting && view.service() == Service::No && lost_address(view).is_some()
}

/// A warning for each unit that starts a copy of a node, as on a host that was cloned from that node's.
pub(crate) fn left_over(cluster: &str, views: &[NodeView]) -> Vec<Finding> {
    let id = cluster_id(cluster, views);
    let mut findings: Vec<Finding> = Vec::new();
    for view in views.iter().filter(|view| view.in_inventory) {
        let units = view.siblings().iter().filter(|it| it.has_unit && Some(&it.cluster_id) == id.as_ref());
        for sibling in units {
            let Some(original) = original_of(sibling, view, views) else { continue };
            let (name, host, dir) = (&sibling.name, &view.node.host, &sibling.dir);
            let unit = format!("zkctl-{cluster}-{name}.service");
            let what = format!(
                "{unit} on {host} starts a copy of {name} in {dir}, while {name} runs on {}. With that host's address, the copy \
                 would be a second server with the same id",
                original.node.host
            );
            let fix = format!(
                "on {host}, run `systemctl disable --now {unit}`, and remove that unit's file and {dir}/conf"
            );
            if findings.iter().all(|known| known.what != what) {
                findings.push(Finding::warning(what, fix).on(&view.node.name));
            }
        }
    }
    findings
}

/// The node of the sibling's name, if its server runs on another host than that of `view`. A host may have several names, so the
/// processes are compared too.
fn original_of<'v>(sibling: &Sibling, view: &NodeView, views: &'v [NodeView]) -> Option<&'v NodeView> {
    let original = views.iter().find(|other| other.node.name == sibling.name)?;
    let is_elsewhere = original.node.host != view.node.host && Some(original.process()?.pid) != sibling.pid;
    is_elsewhere.then_some(original)
}
