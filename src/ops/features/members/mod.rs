//! Membership changes: `add`, `remove`, `replace`, `add-observer`, `promote`. Each edits the inventory and then deploys it.

pub(crate) mod relocate;

use std::path::{Path, PathBuf};

use super::deploy::old_server::OldServer;
use super::deploy::{Deployment, converge};
use crate::base::advice::{advice, zkctl};
use crate::base::claim::Claim;
use crate::base::clock::utc_now;
use crate::base::failure::{Failure, exit};
use crate::hosts::facts::{NodeView, acknowledges_writes};
use crate::identity::{DeployRequest, MemberHistory, gone_flags, known_elsewhere};
use crate::inventory::node_names::name_for_new_node;
use crate::inventory::{
    Connection, Destination, EditError, Engine, Ensemble, Inventory, NewNode, Node, add_node, base_of,
    of_text, remove_node, set_host, set_joined, set_role,
};
use crate::rules::plans;
use crate::runner::job::{Context, Job, Outcome, no_such_node, stem};
use zkctl_proto::config::Role;
use zkctl_proto::ids::Sid;

/// A node to add, as the operator specified it.
#[derive(Clone, Debug, Default)]
pub struct NewMember {
    pub name: String,
    pub host: String,
    /// Its address for the other servers, where that differs from `host`.
    pub address: Option<String>,
    /// If absent, Apache ZooKeeper if zkctl installs it on other nodes, else zkctl.
    pub engine: Option<Engine>,
    /// The next free id when absent.
    pub id: Option<i64>,
    pub ports: Ports,
}

/// Client, quorum and election port, each if the operator specified it.
pub type Ports = [Option<u16>; 3];

#[derive(Clone, Debug)]
pub enum MemberChange {
    Add {
        new: NewMember,
        role: Role,
    },
    /// Makes a node a voter or an observer.
    Convert {
        name: String,
        role: Role,
    },
    /// `gone`: its host is permanently lost.
    Remove {
        name: String,
        gone: bool,
    },
    /// Moves the node, with its id, to another host.
    Replace {
        name: String,
        host: String,
        address: Option<String>,
        ports: Ports,
    },
}

pub async fn change_members(
    context: &Context,
    request: &DeployRequest,
    change: &MemberChange,
) -> Result<Outcome, Failure> {
    let (path, inventory) = context.inventory()?;
    let file = path.display().to_string();
    let base = base_of(&path).map_err(|e| Failure::new(exit::USAGE, format!("{file}: {e}")))?;
    if let MemberChange::Remove { name, gone } = change
        && inventory.ensemble.node(name).is_none()
    {
        return resume_removal(context, request, (path, inventory), name, *gone).await;
    }
    let mut edited = edit(context, &inventory, change, &file, &base)?;
    let old = inventory.clone();
    let mut from = edited.text.is_some().then(|| old.ensemble.clone());
    if let (MemberChange::Replace { name, .. }, None) = (change, &from) {
        from = before_edit(context, &old, name).await;
        let known =
            from.as_ref().zip(old.ensemble.node(name)).and_then(|(from, node)| from.node_of(node.sid));
        if let Some(Node { name: deployed, host, .. }) = known.filter(|known| known.name != *name) {
            let what = format!("{name} has the id of {deployed} on {host}, and a node cannot be renamed");
            return Err(
                Failure::new(exit::FAILED, what).next(format!("call the node {deployed} in the inventory"))
            );
        }
        edited.text = known.map_or(Ok(None), |known| with_new_time(&inventory, known, &file, &base))?;
    }
    let before = edited.text.is_some().then(|| inventory.text.clone());
    let inventory = match edited.text {
        None => inventory,
        Some(text) => {
            // Skip the inventory's warnings: the plan already says what the change does to the quorum.
            of_text(&path, text, &base).map_err(|e| Failure::new(exit::INVALID, e.to_string()))?
        }
    };
    let mut request = request.clone();
    let mut deployment = Deployment {
        before,
        origin: old.ensemble.members(),
        question: Some(edited.question),
        subject: Some(match change {
            MemberChange::Add { new: NewMember { name, .. }, .. }
            | MemberChange::Convert { name, .. }
            | MemberChange::Replace { name, .. } => vec![name.clone()],
            MemberChange::Remove { .. } => Vec::new(),
        }),
        ..Deployment::new(edited.verb, path, inventory)
    };
    match change {
        MemberChange::Remove { name, gone: true } => {
            refuse_without_majority(context, &old, name).await?;
            request.gone.extend(old.ensemble.node(name).map(|node| node.sid));
        }
        MemberChange::Remove { name, gone: false } => {
            deployment.inventory.ensemble.removed.extend(old.ensemble.node(name).cloned());
        }
        MemberChange::Add { new, .. } => deployment.new_node = Some(new.name.clone()),
        MemberChange::Replace { name, .. } => {
            request.moves.insert(name.clone());
            deployment.new_node = Some(name.clone());
            if let Some(from) = from {
                deployment.old_server = old_server(Job::for_ensemble(context, &old, from), name).await?;
            }
        }
        MemberChange::Convert { role: Role::Observer, .. } => {
            offer_new_node(context, &deployment.inventory.ensemble)
        }
        _ => {}
    }
    converge(context, &request, deployment).await
}

/// Resumes a removal that was interrupted after the inventory was edited.
async fn resume_removal(
    context: &Context,
    request: &DeployRequest,
    (path, mut inventory): (PathBuf, Inventory),
    name: &str,
    gone: bool,
) -> Result<Outcome, Failure> {
    let views = facts_of(context, &inventory).await;
    let ensemble = &mut inventory.ensemble;
    let joining = MemberHistory::of(&ensemble.name, &views).joining_beyond(&views);
    let is_left = |node: &Node| node.name == name && ensemble.node_of(node.sid).is_none();
    let joining = joining.iter().filter_map(|server| server.node(ensemble)).find(is_left);
    let member = views.iter().map(|view| view.node.clone()).find(is_left);
    let Some(left) = member.or(joining.clone()) else { return Err(no_such_node(ensemble, name)) };
    ensemble.removed.extend(joining);
    let text =
        format!("{name} is not in the inventory any more, but its server has not left the ensemble yet");
    context.note(text);
    let mut request = request.clone();
    request.gone.extend(gone.then_some(left.sid));
    let question = Some(format!("Go on removing {name} from cluster {}?", inventory.ensemble.name));
    let deployment =
        Deployment { question, subject: Some(Vec::new()), ..Deployment::new("remove", path, inventory) };
    converge(context, &request, deployment).await
}

/// The inventory's new text, if it changes, and what the operator is asked.
struct InventoryEdit {
    verb: &'static str,
    text: Option<String>,
    question: String,
}

fn edit(
    context: &Context,
    inventory: &Inventory,
    change: &MemberChange,
    file: &str,
    base: &Path,
) -> Result<InventoryEdit, Failure> {
    let ensemble = &inventory.ensemble;
    let cluster = &ensemble.name;
    let unplaced = |e: EditError| Failure::new(exit::INVALID, e.to_string());
    let known = |name: &str| ensemble.node(name).ok_or_else(|| no_such_node(ensemble, name));

    match change {
        MemberChange::Add { new, role } => {
            let verb = if *role == Role::Observer { "add-observer" } else { "add" };
            let question =
                format!("Add {} on {} to cluster {cluster} as {}?", new.name, new.host, of_role(*role));
            if let Some(node) = ensemble.node(&new.name) {
                if !is_on(node, &new.host) {
                    let what = format!("{} exists already, on {}", node.name, node.host);
                    let next = advice!("to move it: {}", zkctl!("replace", node.name, "--host", new.host));
                    return Err(Failure::new(exit::USAGE, what).advise(next));
                }
                if *role == Role::Observer && node.role != *role {
                    let convert = MemberChange::Convert { name: node.name.clone(), role: *role };
                    return edit(context, inventory, &convert, file, base);
                }
                context.note(format!("{} is in the inventory already", node.name));
                return Ok(InventoryEdit { verb, text: None, question });
            }
            let new = new_node(ensemble, new, *role)?;
            let text = add_node(file, &inventory.text, base, &new).map_err(unplaced)?;
            Ok(InventoryEdit { verb, text: Some(text), question })
        }
        MemberChange::Convert { name, role } => {
            let verb = if *role == Role::Observer { "add-observer" } else { "promote" };
            let add = if *role == Role::Observer {
                zkctl!("add-observer", name, "--host", "HOST")
            } else {
                zkctl!("add", name, "--host", "HOST")
            };
            let question = format!("Make {name} of cluster {cluster} {}?", of_role(*role));
            let node = known(name).map_err(|failure| {
                let next = advice!("{}; to add it: {}", failure.advice(), add);
                failure.advise(next)
            })?;
            if node.role == *role {
                context.note(format!("{name} is {} in the inventory already", of_role(*role)));
                return Ok(InventoryEdit { verb, text: None, question });
            }
            let text = set_role(file, &inventory.text, base, name, *role).map_err(unplaced)?;
            Ok(InventoryEdit { verb, text: Some(text), question })
        }
        MemberChange::Remove { name, .. } => {
            known(name)?;
            let text = remove_node(file, &inventory.text, base, name).map_err(unplaced)?;
            let question = format!("Remove {name} from cluster {cluster}, and keep its data on its host?");
            Ok(InventoryEdit { verb: "remove", text: Some(text), question })
        }
        MemberChange::Replace { name, host, address, ports } => {
            let node = known(name)?;
            refuse_local(ensemble, name)?;
            if is_on(node, host) {
                context.note(format!("{name} is on {host} in the inventory already"));
                let question = format!("Continue setting up the new server of {name} on {host}?");
                return Ok(InventoryEdit { verb: "replace", text: None, question });
            }
            let question = format!("Replace the server of {name} on {} by a new one on {host}?", node.host);
            let to = (host.as_str(), address.as_deref(), ports_on(ensemble, host, name, *ports));
            let text = set_host(file, &inventory.text, base, name, to, now(ensemble)).map_err(unplaced)?;
            Ok(InventoryEdit { verb: "replace", text: Some(text), question })
        }
    }
}

/// Whether a node is on this host, which is written as for ssh.
fn is_on(node: &Node, host: &str) -> bool {
    Destination::parse(host).is_some_and(|Destination { host, port, .. }| {
        host == node.host && port.is_none_or(|port| port == node.ssh.port.unwrap_or(22))
    })
}

/// On one machine, the new server would have the old one's directory and ports.
fn refuse_local(ensemble: &Ensemble, name: &str) -> Result<(), Failure> {
    if ensemble.connection != Connection::Local {
        return Ok(());
    }
    let what = format!(
        "{name} cannot be moved to another host: with `connection: local` all nodes run on this machine"
    );
    let next = advice!(
        "`{}` adds another node here, and `{}` removes the old node",
        zkctl!("add"; "NAME", "--host", "HOST"),
        zkctl!("remove", name)
    );
    Err(Failure::new(exit::USAGE, what).advise(next))
}

fn of_role(role: Role) -> &'static str {
    match role {
        Role::Participant => "a voter",
        Role::Observer => "an observer",
    }
}

fn new_node(ensemble: &Ensemble, wanted: &NewMember, role: Role) -> Result<NewNode, Failure> {
    let ids: Vec<i64> = ensemble.nodes.iter().map(|n| n.sid.0).collect();
    // The number at the name's end where it is free, else the next above all: ids are never reused.
    let of_name = wanted.name[stem(&wanted.name).len()..].parse::<i64>().ok();
    let free = |id: &i64| (1..=255).contains(id) && !ids.contains(id);
    let above = ids.iter().max().map_or(1, |id| id + 1);
    let id = wanted.id.or(of_name.filter(free)).unwrap_or(above);
    if !free(&id) {
        return Err(Failure::new(
            exit::USAGE,
            format!("id {id} is not free; ids are unique numbers from 1 to 255"),
        ));
    }
    let NewMember { name, host, address, engine, ports, .. } = wanted.clone();
    let ports = ports_on(ensemble, &host, &name, ports);
    // Beside a foreign Apache ZooKeeper, a new node runs zkctl.
    let from_archive = ensemble.nodes.iter().find(|node| node.needs_archive());
    let engine = engine.or(from_archive.map(|node| node.engine)).unwrap_or_default();
    Ok(NewNode { name, sid: Sid(id), host, address, engine, role, ports, joined: now(ensemble) })
}

/// The ports of a node that comes to this host. Unspecified ones follow those of the host's other nodes, if it has any.
fn ports_on(ensemble: &Ensemble, host: &str, name: &str, named: Ports) -> Ports {
    let is_local = ensemble.connection == Connection::Local;
    let there = ensemble.nodes.iter().filter(|node| node.name != name && (is_local || is_on(node, host)));
    let Some(last) = there.map(|node| node.client_port).max().filter(|last| *last < 65_000) else {
        return named;
    };
    let first = named[0].unwrap_or(last + 100);
    let or_beside = |i: u16| named[usize::from(i)].or(first.checked_add(i));
    [0, 1, 2].map(or_beside)
}

/// The `joined` time for a new server: now in UTC, but later than any in the inventory, whatever this machine's clock says.
fn now(ensemble: &Ensemble) -> i64 {
    let digits = utc_now().replace(|c: char| !c.is_ascii_digit(), "");
    let latest = ensemble.nodes.iter().filter_map(|node| node.joined).max();
    digits.parse().unwrap_or(0).max(latest.map_or(0, |latest| latest + 1))
}

/// The ensemble with a node on the host where the others know it. An earlier run or a manual edit may have changed its host in
/// the inventory while its old server still runs. `None` if the others know no other host.
async fn before_edit(context: &Context, inventory: &Inventory, name: &str) -> Option<Ensemble> {
    let ensemble = &inventory.ensemble;
    let views = facts_of(context, inventory).await;
    let known = known_elsewhere(ensemble, &views, name)?;
    let mut ensemble = ensemble.clone();
    *ensemble.nodes.iter_mut().find(|node| node.name == name)? = known;
    Some(ensemble)
}

/// The inventory's text with a new `joined` time for a node that `known` has on another host. Without it, the old server could
/// return and vote again. `None` if an earlier run has written one.
fn with_new_time(
    inventory: &Inventory,
    known: &Node,
    file: &str,
    base: &Path,
) -> Result<Option<String>, Failure> {
    let Some(node) = inventory.ensemble.node(&known.name) else { return Ok(None) };
    if node.joined > known.joined {
        return Ok(None);
    }
    let text = set_joined(file, &inventory.text, base, &node.name, now(&inventory.ensemble));
    text.map(Some).map_err(|e| Failure::new(exit::INVALID, e.to_string()))
}

/// The old server to stop before its replacement starts. `None` if there is nothing to stop.
async fn old_server(job: Job<'_>, name: &str) -> Result<Option<OldServer>, Failure> {
    let views = job.settled_facts().await;
    let old = async {
        let plan = job.permitted_plan(plans::leaving(job.inquiry(), name, &views)).await?;
        let Some(view) = views.iter().find(|view| view.node.name == name) else { return Ok(None) };
        if view.facts.is_err() {
            if !acknowledges_writes(&views) {
                return Err(no_majority(&views, "a new server could not join"));
            }
            let host = &view.node.host;
            job.context
                .warning(format!("{name} on {host} cannot be reached: it is assumed to be permanently lost"));
        }
        if plan.is_empty() {
            return Ok(None);
        }
        Ok(OldServer::new(Ensemble::clone(&job.ensemble), views.clone(), name))
    };
    job.end(old.await).await
}

/// Refuses to remove one server if others are missing too, and the rest has no quorum.
async fn refuse_without_majority(
    context: &Context,
    inventory: &Inventory,
    gone: &str,
) -> Result<(), Failure> {
    let views = facts_of(context, inventory).await;
    let others_are_missing = views.iter().any(|view| view.facts.is_err() && view.node.name != gone);
    if others_are_missing && !acknowledges_writes(&views) {
        return Err(no_majority(&views, "no single server can be removed"));
    }
    Ok(())
}

/// The failure when a membership change has no quorum to commit it or to sync from. `so` says what cannot be done.
fn no_majority(views: &[NodeView], so: &str) -> Failure {
    let (gone, left): (Vec<_>, Vec<_>) = views.iter().partition(|view| view.facts.is_err());
    let names = |views: &[&NodeView]| -> String {
        views.iter().map(|view| view.node.name.as_str()).collect::<Vec<_>>().join(", ")
    };
    // A node that was never deployed has nothing with which it could go on.
    let has_survivor = left.iter().any(|view| view.is_deployed() || view.has_data());
    if !has_survivor {
        let hosts = if left.is_empty() { "host" } else { "host of a deployed node" };
        let failure = Failure::new(exit::PARTIAL, format!("no {hosts} can be reached, so {so}"));
        return failure.state("nothing was changed").advise(advice!("`{}` shows the cause", zkctl!("check")));
    }
    let flags = gone_flags(gone.iter().map(|view| view.node.sid));
    let left = names(&left);
    let what =
        Claim::NoQuorum.worded(format!("the ensemble has no quorum without {}, so {so}", names(&gone)));
    let next = advice!(
        "bring one of them back. If they are permanently lost, let {left} continue alone, which loses \
         the writes that only the lost nodes had: remove the lost nodes from the inventory and run \
         `{}`; then add new nodes",
        zkctl!("deploy").args(flags)
    );
    Failure::new(exit::QUORUM, what).state("nothing was changed").advise(next)
}

/// Suggests adding a new observer if converting a voter leaves no failure tolerance.
fn offer_new_node(context: &Context, ensemble: &Ensemble) {
    let list = ensemble.members();
    if list.tolerated_failures() > 0 {
        return;
    }
    let next = ensemble.nodes.iter().map(|n| n.sid.0).max().unwrap_or(0) + 1;
    let name = name_for_new_node(ensemble, next);
    let text = format!(
        "to serve more clients without reducing the number of voters, run: zkctl add-observer {name} --host HOST"
    );
    context.note(text);
}

async fn facts_of(context: &Context, inventory: &Inventory) -> Vec<NodeView> {
    let job = Job::new(context, inventory);
    let views = job.settled_facts().await;
    job.fleet.close().await;
    views
}
