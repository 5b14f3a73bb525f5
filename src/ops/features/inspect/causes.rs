//! The causes that `status` finds with an inventory: those of `planner::causes`, and those that only the hosts show.

use std::path::Path;
use std::sync::Arc;

use crate::base::advice::{Advice, advice, zkctl};
use crate::base::finding::Finding;
use crate::hosts::facts::{self, Lack, NodeView};
use crate::hosts::transport::{FactsTimeout, Fleet};
use crate::inventory::{Engine, Ensemble};
use crate::planner::causes::{self, ExaminedServer};
use crate::planner::divergence::{Census, Round};
use crate::planner::status::{Health, Status};
use zkctl_proto::limits::{DISK_SPACE_HARD_BYTES, JUTE_MAX_BUFFER, LOG_PREALLOC_BYTES};

/// A server that has no thresholds of its own is nearly out of space below this: two log files of the default size, and the reserve.
const LOW_SPACE_BYTES: u64 = 2 * LOG_PREALLOC_BYTES + DISK_SPACE_HARD_BYTES;

/// Adds the faults to the status, and returns the notes. The commands for disks name the `inventory`, if the operator has named it.
pub(super) async fn explain(
    status: &mut Status,
    fleet: &Arc<Fleet>,
    ensemble: &Ensemble,
    views: &[NodeView],
    inventory: Option<&Path>,
) -> Vec<String> {
    // A host that has not answered would delay each round.
    let serving = views.iter().filter(|view| view.srvr().is_some());
    let serving: Vec<_> = serving.map(|view| view.node.clone()).collect();
    let is_in_doubt =
        views.iter().flat_map(|view| &view.facts).any(|facts| facts.vitals.doubtful_mismatches > 0);
    let (mut census, mut answers) = (Census::new(is_in_doubt), round(views));
    while census.add(&answers) {
        let found = fleet.survey(ensemble, &serving, false, FactsTimeout::InAll(facts::STATUS_TIMEOUT)).await;
        answers = round(&facts::views(ensemble, &serving, &found, true));
    }
    for view in views {
        if let Some(finding) = shared_id(view, views) {
            causes::add_fault(status, &view.node.name, &finding);
        }
    }
    // Without a quorum, the summary says how to go on.
    let has_quorum = status.health == Health::Degraded;
    let mut notes: Vec<String> = views.iter().filter_map(|view| database_note(view, has_quorum)).collect();
    notes.extend(views.iter().filter_map(exit_note));
    let servers: Vec<ExaminedServer> = views.iter().map(|view| examined(view, inventory)).collect();
    notes.extend(causes::explain(status, &servers, census.proven));
    notes
}

fn round(views: &[NodeView]) -> Round {
    views.iter().filter_map(|view| Some((view.node.name.clone(), view.srvr()?.clone()))).collect()
}

fn examined(view: &NodeView, inventory: Option<&Path>) -> ExaminedServer {
    let facts = view.facts.as_ref().ok();
    let mut vitals = facts.map(|facts| facts.vitals.clone()).unwrap_or_default();
    if vitals.max_buffer.is_none() {
        // The server has not reported on itself.
        vitals.max_buffer = max_buffer(view);
        let free = facts.and_then(|facts| facts.free_bytes).filter(|_| view.is_deployed());
        vitals.is_disk_full |= free.is_some_and(|free| free < DISK_SPACE_HARD_BYTES);
        vitals.is_disk_low |= free.is_some_and(|free| free < LOW_SPACE_BYTES);
    }
    // Its row says these already.
    vitals.has_diverged &= facts.is_none_or(|facts| facts.digest_mismatches == 0);
    if Lack::of(view).is_some_and(|lack| lack != Lack::NeverHadOne) {
        (vitals.is_empty, vitals.is_incomplete) = (false, false);
    }
    let (name, charset) = (view.node.name.clone(), facts.and_then(|facts| facts.charset.clone()));
    let can_lead = view.in_inventory && view.runs(|engine| engine.takes_admin_commands);
    let lead = can_lead.then(|| Advice::pasteable(&["lead", &name], inventory));
    ExaminedServer { name, srvr: view.srvr().cloned(), vitals, charset, purge: purge(view, inventory), lead }
}

/// `purge` works on the files of its own machine, so the node's binary runs it there. It keeps as many snapshots as the server
/// would, since `recover` reaches back only as far as those.
fn purge(view: &NodeView, inventory: Option<&Path>) -> Option<Advice> {
    let has_binary = view.facts.as_ref().ok()?.release.is_some() && view.node_file()?.engine == Engine::Zkctl;
    let (name, paths) = (&view.node.name, &view.node.paths);
    let (binary, zoo_cfg) = (format!("{}/zkctl", paths.bin()), paths.zoo_cfg());
    let count = view.static_settings()?.autopurge.retain.to_string();
    let words = ["exec", name, "--", &binary, "purge", "--config", &zoo_cfg, "--count", &count];
    (view.in_inventory && has_binary).then(|| Advice::pasteable(&words, inventory))
}

/// Apache ZooKeeper reads the setting only from its JVM's properties.
fn max_buffer(view: &NodeView) -> Option<u64> {
    let process = view.process()?;
    if !view.runs_apache() {
        return Some(view.configuration()?.jute_max_buffer as u64);
    }
    match process.jvm_settings.iter().find(|(key, _)| key == "jute.maxbuffer") {
        Some((_, value)) => {
            value.strip_prefix("0x").map_or(value.parse(), |hex| u64::from_str_radix(hex, 16)).ok()
        }
        None => Some(JUTE_MAX_BUFFER as u64),
    }
}

/// The finding if a node has the `myid` of another.
fn shared_id(view: &NodeView, views: &[NodeView]) -> Option<Finding> {
    let (id, node) = (view.my_id().filter(|id| *id != view.node.sid)?, &view.node);
    let twin = views.iter().find(|other| other.node.sid != node.sid && other.my_id() == Some(id))?;
    let (sid, data) = (node.sid, &node.paths.data);
    let fix = advice!("write {sid} into {data}/myid, and run `{}`", zkctl!("restart", node.name));
    Some(Finding::warning(format!("this server has the same myid ({id}) as {}", twin.node.name), fix))
}

fn database_note(view: &NodeView, has_quorum: bool) -> Option<String> {
    let note = match Lack::of(view).filter(|_| view.is_deployed() && view.srvr().is_none())? {
        lack @ Lack::HalfRestored if !has_quorum => lack.describe(view),
        lack if lack.is_loss() && has_quorum && !view.is_running() => advice!(
            "the other servers have the data; `{}` shows how this node can recover the data",
            zkctl!("deploy", "--dry-run")
        )
        .to_string(),
        _ => return None,
    };
    Some(format!("{}: {note}", view.node.name))
}

/// Tells a server that was killed or has crashed from one that an operator has stopped. The table shows both as `stopped`.
fn exit_note(view: &NodeView) -> Option<String> {
    let is_stopped = view.is_deployed() && view.srvr().is_none() && !view.is_crash_looping();
    if !is_stopped || !view.facts.as_ref().ok()?.has_exited_unasked {
        return None;
    }
    let name = &view.node.name;
    let note =
        advice!("its server has exited, but zkctl did not stop it; `{}` may show why", zkctl!("logs", name));
    Some(format!("{name}: {note}"))
}
