//! The plan of `deploy`: brings every node to the state that the inventory describes.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use super::connections::{self, Adopted, Progress};
use super::differences::{self, Need, NodePlan};
use super::membership::Change;
use super::model::{Effect, Registry, each, set_of};
use super::reconfig_obstacles::{self, has_dynamic_file, must_rejoin};
use super::zoo_cfg_edit::edited;
use super::{
    Action, Observation, Obstacle, Plan, Step, admission, arithmetic, first_on_each_host, identity,
    several_leaders, split,
};
use crate::agent::protocol::{Answer, NodeFacts, NodeSpec};
use crate::agent::{Java, sha256};
use crate::engine::Installation;
use crate::facts::{ClusterFile, NodeView, Service, Unreachable, live_members};
use crate::failure::exit;
use crate::finding::{Finding, Verdict};
use crate::inventory::{Engine, Ensemble, Node, Scope, secrets};
use crate::jvm_settings;
use crate::render::{RenderError, Rendered, Renderer};
use crate::transport::{Program, binaries};
use zkctl_proto::config::{Member, MemberList, Properties, names_members, without};
use zkctl_proto::ids::Sid;

/// The desired state of the ensemble.
#[derive(Clone)]
pub struct Goal {
    pub ensemble: Ensemble,
    pub renderer: Arc<Renderer>,
    /// The binary for nodes that have none.
    pub program: Arc<Program>,
    /// The archive of Apache ZooKeeper, if zkctl installs it somewhere.
    pub archive: Option<Arc<Program>>,
    pub allowed: AllowedChanges,
    /// The cluster's id: that of its nodes, or a new one.
    pub cluster_id: String,
    /// Keys and certificates that nodes get.
    pub certificates: BTreeMap<Sid, Certificate>,
    /// The TLS and authentication stage of each node after the next step (`at`).
    pub adopted: BTreeMap<Sid, Adopted>,
}

/// A node's certificate and its CA certificate, as PEM.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    pub authority: String,
    /// The new key and certificate, and why the node needs them. `None` if its current ones are valid.
    pub new: Option<(String, String)>,
}

/// Risky changes that the operator has allowed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowedChanges {
    /// Nodes whose address, directory or cluster may change.
    pub moves: BTreeSet<String>,
    /// Members whose hosts are permanently lost.
    pub gone: BTreeSet<Sid>,
    /// Members outside the inventory that are removed although they may still run. The others never give up a majority for it.
    pub forget: BTreeSet<Sid>,
    /// Servers that leave keep serving clients, without a vote.
    pub keep_old: bool,
}

impl Goal {
    /// The ensemble, with the `joined` times that its servers know.
    pub fn known(ensemble: &Ensemble, views: &[NodeView]) -> Ensemble {
        let mut known = ensemble.clone();
        for node in &mut known.nodes {
            let view = views.iter().find(|view| view.node.sid == node.sid);
            node.joined = node.joined.max(view.and_then(|view| view.node.joined));
        }
        known
    }

    /// The goal of the next step. TLS and authentication between servers are enabled in several stages.
    pub fn at(&self, views: &[NodeView]) -> Goal {
        Goal { adopted: Progress::new(self, views).next(), ..self.clone() }
    }

    /// The certificate files that the node lacks (path, text, mode), and why it needs them.
    pub fn certificate_files(&self, view: &NodeView) -> (Vec<(String, &str, u32)>, Option<&str>) {
        let (Some(wanted), Ok(facts)) = (self.certificates.get(&view.node.sid), &view.facts) else {
            return (Vec::new(), None);
        };
        let has = |pem: &String| facts.certificate_sha256 == Some(sha256(pem.as_bytes()));
        let new = wanted.new.as_ref().filter(|(pem, _)| !has(pem));
        let authority = Some(&wanted.authority).filter(|pem| facts.authority.as_ref() != Some(pem));
        let paths = &view.node.paths;
        let files = authority.map(|pem| (paths.authority(), pem.as_str(), 0o644));
        let files = files.into_iter().chain(new.map(|(pem, _)| (paths.certificate(), pem.as_str(), 0o640)));
        (files.collect(), new.map(|(_, why)| why.as_str()))
    }

    /// Renders a node's files with a member list.
    pub fn files(&self, view: &NodeView, members: &MemberList) -> Result<Rendered, RenderError> {
        let mut node = view.node.clone();
        if let Some(java) = &view.host.java {
            node.apache.java = Some(java.home.clone());
        }
        let found = view.zoo_cfg();
        if let Some(adopted) = self.adopted.get(&node.sid) {
            connections::set(&mut node, *adopted, found);
        }
        let files = self.renderer.render(&self.ensemble, &node, members)?;
        let files = files.beside_own_flags(&node, view.facts.as_ref().ok());
        // With reconfig enabled, Apache ZooKeeper writes zoo.cfg itself, so the file is edited and not replaced.
        let is_dynamic = |found: &&str| node.engine.profile().rewrites_zoo_cfg && has_dynamic_file(found);
        Ok(match found.filter(|found| node.paths.zoo_cfg.is_some() || is_dynamic(found)) {
            // A joining Apache ZooKeeper adopts the others' list, which lacks it, and could not restart with that list.
            Some(found) if must_rejoin(view, found) => {
                Rendered { zoo_cfg: edited(&without(found, names_members), &files.zoo_cfg), ..files }
            }
            Some(found) => Rendered { zoo_cfg: edited(found, &files.zoo_cfg), ..files },
            None => files,
        })
    }

    /// The cluster file. It keeps a leaving server until that is stopped or declared lost, and no other server lists it.
    pub fn cluster_file(&self, views: &[NodeView]) -> ClusterFile {
        let listed = |sid: Sid| {
            let mut lists = views.iter().filter(|view| view.node.sid != sid).filter_map(NodeView::members);
            lists.any(|list| list.get(sid).is_some())
        };
        let may_run = |view: &NodeView| {
            (view.is_deployed() || view.facts.is_err()) && !self.allowed.gone.contains(&view.node.sid)
        };
        let leaving =
            views.iter().filter(|view| !view.in_inventory && (may_run(view) || listed(view.node.sid)));
        let secrets = self.renderer.secrets().filter(|key| !secrets::is_secret(key)).cloned().collect();
        let file = ClusterFile::of(&self.cluster_id, &self.ensemble, leaving.map(|view| &view.node));
        ClusterFile { secrets, ..file }
    }

    /// The release that a node is to run: its current one, which `deploy` never changes, else the newest. `None` for a foreign
    /// server.
    pub fn release_of<'a>(&'a self, view: &'a NodeView) -> Option<&'a str> {
        let present = view.facts.as_ref().ok().and_then(|facts| facts.release.as_deref());
        let present = present.filter(|release| Engine::of_release(release) == view.node.engine);
        present.filter(|_| !view.node.is_foreign()).or_else(|| self.newest_for(view))
    }

    /// The release that a node gets if it has none yet.
    fn newest_for(&self, view: &NodeView) -> Option<&str> {
        let binary = || binaries::server_for(&self.ensemble, &self.program, &view.host);
        match view.node.installation() {
            Installation::Binary => Some(&binary().unwrap_or(&self.program).release),
            Installation::Archive => Some(&self.archive.as_ref()?.release),
            Installation::Foreign => None,
        }
    }

    /// Masks the secrets in a file's text: those of the inventory, and those that the node's cluster file names.
    pub(super) fn mask(&self, facts: &NodeFacts, text: &str) -> String {
        let noted = facts.cluster_file.as_deref().and_then(ClusterFile::read).map(|file| file.secrets);
        let known = self.renderer.secrets().cloned();
        secrets::mask(text, &known.chain(noted.into_iter().flatten()).collect())
    }
}

/// Plans a deploy.
pub fn converge(goal: &Goal, views: &[NodeView]) -> Plan {
    let (plan, verdict) = judged(goal, views);
    Plan { refusals: verdict.refusals(), ..plan }
}

/// The plan of a deploy, and apart from it the findings that refuse it.
pub(crate) fn judged(goal: &Goal, views: &[NodeView]) -> (Plan, Verdict) {
    let goal = &goal.at(views);
    let mut verdict = Verdict::refusing(exit::FAILED, identity::obstacles(goal, views));
    if let Some(finding) = two_leaders(views) {
        verdict.refuse(exit::FAILED, [finding]);
        return (Plan::default(), verdict);
    }
    let members = goal.ensemble.members();
    let AllowedChanges { gone, forget, .. } = &goal.allowed;
    // A forgotten member leaves like one that is gone, but until then it may lead.
    let mut seen = Observation::new(views, &members, &(gone - forget));
    let forgotten = set_of((gone & forget).iter().filter_map(|sid| seen.registry.index(*sid)));
    seen.change.gone |= forgotten;
    let leaderless = seen.change.model.leader().is_none();
    let outdated = views.iter().filter(|view| view.in_inventory).filter(|view| {
        let facts = view.facts.as_ref().ok();
        facts.is_some_and(|facts| !differences::reasons_to_restart(goal, view, facts).is_empty())
    });
    seen.change.outdated = seen.set_of(outdated);
    let leaving = views.iter().filter(|view| !view.in_inventory);
    seen.change.kept = if goal.allowed.keep_old { seen.set_of(leaving) } else { 0 };
    verdict.refuse(exit::PREFLIGHT, cannot_keep_old(goal, seen.change.live));

    let known = |view: &&NodeView| view.in_inventory && view.facts.is_ok();
    let initialize = begins(goal, views, &mut verdict);
    let cluster_file = goal.cluster_file(views).to_text();
    let (steps, mut end) = admission::steps(&mut seen, views);
    verdict.refuse(exit::PREFLIGHT, new_list_outside(views, &steps));
    let last = lists(&seen.registry, &end);
    let list_of_node = |view: &NodeView| last.get(&view.node.sid).unwrap_or(&members);
    let is_kept = |view: &&NodeView| goal.allowed.keep_old && !view.in_inventory && view.is_deployed();
    let differing = views
        .iter()
        .filter(known)
        .filter_map(|view| differences::of(goal, view, list_of_node(view), &cluster_file, seen.change.live));
    let kept = views.iter().filter(is_kept).filter_map(|view| differences::of_kept(view, &cluster_file));
    let nodes: Vec<NodePlan> = differing.chain(kept).collect();
    let may_lose_writes = seen.change.gives_up_a_majority();
    verdict.refuse(exit::QUORUM, (may_lose_writes && forgotten != 0).then(minority));
    let mut plan = Plan { nodes, initialize, may_lose_writes, leaderless, ..Plan::default() };
    // The common member list, if it changes by reconfig.
    let common = last.values().next().filter(|_| seen.change.live);
    plan.steps = before_the_moves(goal, views, &plan, &steps, common);
    let leaves = !steps.is_empty() && views.iter().any(|view| !view.in_inventory);
    let reconfigures = steps.iter().any(|step| step.action == Action::Reconfigure);
    plan.steps.extend(steps);
    if leaves || reconfigures {
        // Record the new members, and that a server has left, in the remaining nodes' files.
        let stay = views.iter().filter(|view| known(view) || is_kept(view));
        let stay = stay.map(|view| view.node.name.clone()).collect();
        plan.steps.push(Step { members: common.cloned(), ..Step::new(Action::Configure, stay) });
    }
    end = add_stages(goal, views, &mut seen, end, &mut plan);
    let touched = |view: &&NodeView| plan.touched().contains(view.node.name.as_str());
    let uploads = |view: &NodeView| {
        plan.steps.iter().any(|step| step.action == Action::Upload && step.nodes.contains(&view.node.name))
    };
    let unfit = views.iter().filter(known).filter(touched).flat_map(|view| unfit(goal, view, uploads(view)));
    let unfit = unfit.chain(reconfig_obstacles::obstacles(goal, views, may_lose_writes));
    verdict.refuse(exit::PREFLIGHT, unfit.chain(connections::obstacles(goal, views)));
    if let Some(live) = &seen.live {
        plan.notes.extend(changed_by_clients(goal, views, live));
    }
    each(forgotten).for_each(|server| end.model.forget(server));
    later(goal, views, &end, &mut plan);
    notes(goal, views, &members, &mut plan);
    (plan, verdict)
}

/// Forgotten members may hold acknowledged writes, and may go on as an ensemble of their own.
fn minority() -> Finding {
    let what = "the other voters are no majority without the members of --forget, which may still run";
    Finding::error(None, what, "start those, or use --gone if they are permanently lost")
}

/// Whether this deploy founds a new ensemble. Adds the refusals that apply then.
fn begins(goal: &Goal, views: &[NodeView], verdict: &mut Verdict) -> bool {
    let any_data = views.iter().any(|view| view.facts.as_ref().is_ok_and(|facts| facts.has_data));
    let named = views.iter().filter(|view| view.in_inventory);
    let unseen = named.filter_map(|view| Some((view, view.facts.as_ref().err()?)));
    let initialize = !any_data && unseen.clone().next().is_none();
    if initialize && !goal.ensemble.leaving.is_empty() {
        let what = "none of the old nodes has data, so there is nothing to move";
        verdict.refuse(exit::PREFLIGHT, [Finding::error(None, what, "`zkctl deploy` begins a new ensemble")]);
    } else if initialize {
        verdict
            .refuse(exit::PREFLIGHT, views.iter().filter(|view| view.in_inventory).filter_map(missing_disk));
    } else if !any_data && !views.iter().any(NodeView::is_running) {
        verdict.refuse(exit::PARTIAL, unseen.map(not_begun));
    }
    initialize
}

/// Appends the further rolling restarts that enable or disable TLS and authentication between servers.
fn add_stages(
    goal: &Goal,
    views: &[NodeView],
    seen: &mut Observation,
    mut end: Change,
    plan: &mut Plan,
) -> Change {
    let mut progress = Progress::new(goal, views);
    let sid = |name: &String| views.iter().find(|view| view.node.name == *name).map(|view| view.node.sid);
    let first = plan.steps.iter().filter(|step| step.starts()).flat_map(|step| &step.nodes).filter_map(sid);
    first.for_each(|sid| progress.restarted(sid));
    let mut plan_for = |sids: &[Sid], from: &Change| {
        let outdated = views.iter().filter(|view| sids.contains(&view.node.sid));
        seen.change = Change { outdated: seen.set_of(outdated), ..from.clone() };
        seen.steps(views)
    };
    loop {
        let behind = progress.behind();
        if behind.is_empty() {
            break;
        }
        // Plan one restart at a time: each changes what the others may do.
        let (steps, _) = plan_for(&behind, &end);
        let Some(next) = steps.first() else { break };
        let sids: Vec<Sid> = next.nodes.iter().filter_map(sid).collect();
        let (steps, then) = plan_for(&sids, &end);
        sids.iter().for_each(|sid| progress.restarted(*sid));
        plan.steps.extend(steps);
        end = then;
    }
    plan.notes.extend(Progress::new(goal, views).notes(plan));
    end
}

/// Servers of two ensembles cannot become one: they may hold different data.
fn two_leaders(views: &[NodeView]) -> Option<Finding> {
    let what = format!("{}. If that lasts, they are in different ensembles", several_leaders(views)?);
    let fix = "stop the servers whose data is not to be kept (`zkctl stop NODE --force`), then deploy";
    Some(Finding::error(None, what, fix))
}

/// `--keep-old` needs servers that can reconfig.
fn cannot_keep_old(goal: &Goal, live: bool) -> Option<Finding> {
    let what = "to serve on without a vote, servers need release 0.2.0 or later";
    (goal.allowed.keep_old && !live)
        .then(|| Finding::error(None, what, "upgrade them first, or leave out --keep-old"))
}

/// The first release learns members only from zoo.cfg, which is not rewritten for a node outside the inventory.
fn new_list_outside(views: &[NodeView], steps: &[Step]) -> Option<Finding> {
    let needs_new_list = |view: &NodeView| {
        let restarts = steps.iter().filter(|step| step.action == Action::Restart);
        let mut lists =
            restarts.filter(|step| step.nodes.contains(&view.node.name)).flat_map(|step| &step.members);
        !view.in_inventory
            && lists.any(|new| view.members().is_some_and(|old| !old.is_same_but_for_clients(new)))
    };
    let (name, why) = crate::releases::first_release(views).filter(|_| views.iter().any(needs_new_list))?;
    Some(Finding::error(Some(name), why, "or add and remove one node at a time"))
}

/// Every reason to refuse a deploy on the reachable hosts, including nodes that it would not change now.
pub fn obstacles(goal: &Goal, views: &[NodeView]) -> Vec<Obstacle> {
    let named = views.iter().filter(|view| view.in_inventory);
    let unfit = named.flat_map(|view| unfit(goal, view, needs_program(goal, view)));
    let of_apache = reconfig_obstacles::obstacles(goal, views, false);
    let of_connections = connections::obstacles(goal, views);
    identity::obstacles(goal, views).into_iter().chain(unfit).chain(of_apache).chain(of_connections).collect()
}

/// Detects an unmounted disk: the unit, which is on the root disk, exists, but the node's files do not.
fn missing_disk(view: &NodeView) -> Option<Obstacle> {
    let facts = view.facts.as_ref().ok()?;
    let (dir, has_unit) = (&view.node.paths.dir, facts.unit.is_some());
    (has_unit && facts.zoo_cfg.is_none() && !facts.retired).then(|| {
        let what =
            format!("it was deployed before, and its files in {dir} are gone: the disk may not be mounted");
        let fix =
            "mount the disk; if the data is permanently lost, `zkctl destroy` clears the way for a new ensemble";
        Obstacle::new(&view.node.name, what, fix)
    })
}

fn not_begun((view, gone): (&NodeView, &Unreachable)) -> Obstacle {
    let fix = "a new ensemble begins only when it is certain that none of its nodes has data";
    Obstacle::new(&view.node.name, gone.to_string(), fix)
}

/// The member list of each server.
fn lists(registry: &Registry, change: &Change) -> BTreeMap<Sid, MemberList> {
    let list = |i: usize| {
        let list = change.model.list(i).unwrap_or(&change.goal);
        (registry.sids[i], registry.member_list(list))
    };
    each(change.model.configured()).map(list).collect()
}

/// The steps before the first restart: uploads, and files that need no restart.
fn before_the_moves(
    goal: &Goal,
    views: &[NodeView],
    plan: &Plan,
    moves: &[Step],
    members: Option<&MemberList>,
) -> Vec<Step> {
    let moved: BTreeSet<&str> = moves.iter().flat_map(|step| step.nodes.iter().map(String::as_str)).collect();
    let quiet =
        plan.nodes.iter().filter(|node| node.need == Need::Files && !moved.contains(node.node.as_str()));
    // A server must not find members in zoo.cfg before the ensemble has committed them, so with a reconfig the files come last.
    let waits = moves.iter().any(|step| matches!(step.action, Action::Reconfigure | Action::Retire));
    let comes_last = waits && members.is_some();
    let quiet: Vec<String> = quiet.filter(|_| !comes_last).map(|node| node.node.clone()).collect();
    let changes = |name: &str| moved.contains(name) || quiet.iter().any(|node| node == name);
    // In that case every host needs the agent: all files are written, and any node may be the leader that runs the reconfig.
    let changes = |view: &NodeView| changes(&view.node.name) || comes_last;
    let upload = views.iter().filter(|view| changes(view) && needs_program(goal, view));
    let upload = first_on_each_host(upload);
    let step = |action, nodes: Vec<String>| (!nodes.is_empty()).then(|| Step::new(action, nodes));
    let configure = step(Action::Configure, quiet).map(|step| Step { members: members.cloned(), ..step });
    step(Action::Upload, upload).into_iter().chain(configure).collect()
}

/// Whether a host lacks the agent, or the release that its node gets.
fn needs_program(goal: &Goal, view: &NodeView) -> bool {
    let lacks = |release| !view.has_program(release);
    let lacks_release = view.in_inventory && goal.release_of(view).is_some_and(lacks);
    view.facts.is_ok() && (view.host.agent.is_none() || lacks_release)
}

/// Preflight checks of one node. `uploads`: whether a binary will be uploaded to its host.
fn unfit(goal: &Goal, view: &NodeView, uploads: bool) -> Vec<Obstacle> {
    let Ok(facts) = &view.facts else { return Vec::new() };
    let (name, host) = (&view.node.name, &view.node.host);
    let unknown = crate::releases::unknown_settings(view);
    let mut out = Vec::from_iter(unknown.map(|(what, fix)| Obstacle::new(name, what, fix)));
    let mut refuse = |what: String, fix: &str| out.push(Obstacle::new(name, what, fix));
    if let Some((what, fix)) = needs_root(view) {
        refuse(what, &fix);
    }
    if let Some(problem) = &facts.problem {
        let create = "create it, set service.create_user: true, or change service.user";
        refuse(problem.clone(), if facts.lacks_user() { create } else { &facts.problem_fix });
    }
    if let Some(dir) = view.unit_elsewhere()
        && !goal.allowed.moves.contains(name)
    {
        let unit = NodeSpec::of(&goal.ensemble, &view.node).unit;
        let what = format!("{unit} on {host} runs a server in {dir}, not in {}", view.node.paths.dir);
        let fix = format!(
            "give the cluster or the node another name if that is another server; if you have moved its directory, deploy \
             with --allow-move {name}"
        );
        refuse(what, &fix);
    }
    let engine = view.node.engine.profile();
    let apache = apache_server(facts).filter(|_| !engine.may_be_foreign);
    if let Some(version) = apache {
        let what = format!(
            "Apache's server {version} runs on {host} in the node's place. It may not follow a change of members, and would count \
             votes by the old list"
        );
        refuse(
            what,
            "stop it and keep it from starting again; zkctl goes on with the data in its directories",
        );
    }
    if !engine.runs_on_jvm
        && let Some(process) = &facts.process
    {
        let zoo_cfg = facts.zoo_cfg.as_deref().unwrap_or_default();
        for (what, fix) in jvm_settings::missed(&process.jvm_settings, zoo_cfg, &view.node.config) {
            refuse(what, &fix);
        }
    }
    // The running server's own ports are not listed, but a port that it is to move to may be.
    for taken in facts.taken_ports.iter().filter(|_| apache.is_none()) {
        let by = taken.by.as_ref().map(|by| format!(" by {by}")).unwrap_or_default();
        let what = format!("port {} on {host} is taken{by}", taken.port);
        refuse(what, "free it, or give the node another port");
    }
    if let Some((what, fix)) = runs_no_program(goal, view).filter(|_| uploads) {
        refuse(what, &fix);
    }
    if let Some((what, fix)) = lacks_java(view) {
        refuse(what, fix);
    }
    let needed = bytes_needed(goal, view, uploads);
    if let Some(free) = facts.free_bytes.filter(|free| *free < needed) {
        refuse(lacks_room(view, free, needed), "make room, or change its paths");
    }
    out
}

/// The message for a node with less free space than it needs (both in bytes).
pub fn lacks_room(view: &NodeView, free: u64, needed: u64) -> String {
    let paths = &view.node.paths;
    let mut dirs = vec![paths.dir.as_str()];
    for dir in [&paths.data, &paths.txlog] {
        if !dirs.iter().any(|known| Path::new(dir).starts_with(known)) {
            dirs.push(dir);
        }
    }
    let (host, dirs) = (&view.node.host, dirs.join(" or "));
    format!("only {} MB are free on {host} for {dirs}, {} MB are needed", free >> 20, (needed >> 20) + 1)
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
pub fn bytes_for_deploy(goal: &Goal, view: &NodeView) -> u64 {
    bytes_needed(goal, view, needs_program(goal, view))
}

fn bytes_needed(goal: &Goal, view: &NodeView, uploads: bool) -> u64 {
    // A server that leaves the ensemble when its disk is full needs room for a txn log before it replaces one that does not.
    let goes_on =
        view.node.engine.profile().runs_on_full_disk || !view.runs(|engine| engine.runs_on_full_disk);
    let has_data = view.facts.as_ref().is_ok_and(|facts| facts.has_data && goes_on);
    let archive =
        goal.archive.as_ref().filter(|_| view.node.needs_archive()).map_or(0, |archive| archive.bytes);
    // An archive needs room to be unpacked too.
    let program = if uploads { goal.program.bytes + archive * 3 } else { 0 };
    program + if has_data { 0 } else { FIRST_LOG_BYTES }
}

/// The first log segment, which is preallocated, and a little for everything else.
pub const FIRST_LOG_BYTES: u64 = 80 << 20;

/// Why a host can run no agent, or no binary for a node that lacks one; and the fix.
fn runs_no_program(goal: &Goal, view: &NodeView) -> Option<(String, String)> {
    let lacks = view.node.installation() == Installation::Binary
        && goal.release_of(view).is_some_and(|release| !view.has_program(release));
    let unfit = binaries::obstacle(&goal.ensemble, &goal.program, &view.host, lacks)?;
    Some((format!("{} {}", view.node.host, unfit.what), unfit.fix))
}

/// Why the host's Java cannot run Apache ZooKeeper, and the fix.
pub(crate) fn lacks_java(view: &NodeView) -> Option<(String, &'static str)> {
    let host = &view.node.host;
    if !view.node.needs_java() {
        return None;
    }
    let oldest = Java::needed_by(view.node.apache.archive.as_deref().unwrap_or_default());
    let what = match (&view.host.java, &view.node.apache.java) {
        (Some(java), _) if java.version >= oldest => return None,
        (Some(Java { home, version }), _) => {
            format!("the Java in {home} on {host} is version {version}, and Apache ZooKeeper needs {oldest}")
        }
        (None, Some(home)) => format!("there is no {home}/bin/java on {host}"),
        (None, None) => format!("there is no Java on {host}, and Apache ZooKeeper needs one"),
    };
    let fix = "install one there, such as Debian's default-jre-headless; if it is in an unusual place, write `apache: { java: /PATH }`";
    Some((what, fix))
}

/// What needs root on a host where commands do not run as root, and the fix.
pub fn needs_root(view: &NodeView) -> Option<(String, String)> {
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
    let what = format!("commands there run as user {}, and root is needed {for_what}", view.host.uid);
    Some((what, format!("set ssh.become: sudo, or {otherwise}")))
}

/// Records the changes that must wait, and why. `end` is the state after the plan.
fn later(goal: &Goal, views: &[NodeView], end: &Change, plan: &mut Plan) {
    for view in views {
        let (name, is_gone) = (&view.node.name, goal.allowed.gone.contains(&view.node.sid));
        match &view.facts {
            Err(why) if view.in_inventory => plan.later.push(format!("{name}: {why}")),
            Err(why) if !is_gone => plan.later.push(format!(
                "{name}: it is to be stopped permanently, and {why}; if its host is permanently lost, run: zkctl remove {name} --gone"
            )),
            _ => {}
        }
    }
    plan.later.extend(Progress::new(goal, views).later());
    if end.model.configured() != 0 && !end.is_complete() {
        let voters: Vec<&str> = goal.ensemble.voters().map(|node| node.name.as_str()).collect();
        plan.later.push(format!(
            "the voters become {} when all of them can be reached and serve: one that is away may return with the old member \
             list",
            voters.join(", ")
        ));
    }
}

/// A note on membership changes that clients made by reconfig since the last deploy, with the inventory lines that would keep
/// them. The sign is a zoo.cfg that names a dynamic file; a foreign zoo.cfg proves nothing, since `deploy` leaves that line in
/// it.
fn changed_by_clients(goal: &Goal, views: &[NodeView], live: &MemberList) -> Option<String> {
    let is_ours = |view: &&NodeView| view.node.paths.zoo_cfg.is_none();
    let is_dynamic = |view: &NodeView| {
        view.zoo_cfg().is_some_and(|text| text.lines().any(|line| line.starts_with("dynamicConfigFile=")))
    };
    let role = |member: &Member| if member.votes() { "" } else { ", role: observer" };
    let kept = |member: &Member| match goal.ensemble.node_of(member.sid) {
        Some(node) => changed_node(node, member),
        None => {
            let (sid, at) = (member.sid, member.address());
            let client = member.client.as_ref().map(|client| format!(", client_port: {}", client.port));
            Some(format!(
                "`- {{ name: zk{sid}, id: {sid}, host: {}{}, quorum_port: {}, election_port: {}{} }}`",
                at.host,
                client.unwrap_or_default(),
                at.quorum_port,
                at.election_port,
                role(member)
            ))
        }
    };
    let removed = views.iter().filter(|view| view.in_inventory && view.is_deployed());
    let removed = removed.filter(|view| live.get(view.node.sid).is_none());
    let removed = removed.map(|view| format!("no {}", view.node.name));
    let changes: Vec<String> = live.members.iter().filter_map(kept).chain(removed).collect();
    let is_theirs = live.is_from_reconfig() && views.iter().filter(is_ours).any(is_dynamic);
    (is_theirs && !changes.is_empty()).then(|| {
        format!(
            "clients have changed the members since the last deploy, and this changes them back; to keep what they did, the \
             inventory needs {}",
            changes.join(", ")
        )
    })
}

/// The inventory keys that a node needs to match its entry in the member list.
fn changed_node(node: &Node, member: &Member) -> Option<String> {
    let at = member.address();
    let client = member.client.as_ref().map_or(node.client_port, |client| client.port);
    let fields = [
        ("role", node.role.to_string(), member.role.to_string()),
        ("address", node.address.clone(), at.host.clone()),
        ("client_port", node.client_port.to_string(), client.to_string()),
        ("quorum_port", node.quorum_port.to_string(), at.quorum_port.to_string()),
        ("election_port", node.election_port.to_string(), at.election_port.to_string()),
    ];
    let changed = fields.into_iter().filter(|(_, inventory, live)| inventory != live);
    let changed: Vec<String> = changed.map(|(key, _, live)| format!("{key}: {live}")).collect();
    (!changed.is_empty()).then(|| format!("`{}` for {}", changed.join(", "), node.name))
}

/// Counts and reports the clients that are still connected to servers which a move stops.
fn stranded_clients(goal: &Goal, views: &[NodeView], plan: &mut Plan) {
    let live = live_members(views).unwrap_or_default();
    let is_old = |view: &&NodeView| {
        let sid = view.node.sid;
        live.get(sid).is_none() || goal.ensemble.leaving.iter().any(|node| node.sid == sid)
    };
    let stops = |view: &&NodeView| {
        let retires = |step: &Step| step.action == Action::Retire && step.nodes.contains(&view.node.name);
        view.is_running() && plan.steps.iter().any(retires)
    };
    let old: Vec<&NodeView> = views.iter().filter(is_old).filter(stops).collect();
    let clients = old.iter().filter_map(|view| Some((view.node.name.as_str(), view.clients()?)));
    let connected: Vec<(&str, u64)> = clients.filter(|(_, count)| *count > 0).collect();
    plan.stranded_clients = connected.iter().map(|(_, count)| count).sum();
    if !connected.is_empty() {
        let counts: Vec<String> =
            connected.iter().map(|(name, count)| format!("{name} has {count}")).collect();
        plan.notes.push(format!(
            "clients are still connected to servers that stop: {}. Those that know no other addresses lose their sessions",
            counts.join(", ")
        ));
    }
    if !goal.ensemble.leaving.is_empty() && !old.is_empty() {
        plan.notes.push(
            "clients must know the new addresses before the old servers stop; with --keep-old these go on serving".into(),
        );
    }
}

/// A note on the clients that can no longer connect once TLS becomes required, or is disabled.
fn shut_out(views: &[NodeView]) -> Option<String> {
    let is_on = |value: Option<&str>| value.is_some_and(|value| !matches!(value, "false" | "0" | ""));
    let takes_tls = |value: &dyn Fn(&str) -> Option<String>| {
        ["secureClientPort", "client.portUnification"].iter().any(|key| is_on(value(key).as_deref()))
    };
    let running = || views.iter().filter(|view| view.in_inventory && view.is_running());
    let use_tls = running().find_map(|view| {
        let zoo_cfg = Properties::parse("", view.zoo_cfg()?).ok()?;
        let now = |key: &str| zoo_cfg.get(key).map(|entry| entry.value.clone());
        let node = &view.node;
        match (node.takes_only_tls(), takes_tls(&|key| node.config.get(key).cloned())) {
            (true, _) if now("clientPort").is_some() => Some(false),
            (_, false) if takes_tls(&now) => Some(true),
            _ => None,
        }
    })?;
    let which = if use_tls { "use" } else { "do not use" };
    let count: Option<u64> = running().filter_map(|view| view.clients_by_tls(use_tls)).reduce(|a, b| a + b);
    let now = match count {
        None => String::new(),
        Some(0) => "; none is connected now".to_owned(),
        Some(count) if use_tls => format!("; {count} are connected now"),
        Some(count) => format!("; {count} are connected now, and `zkctl tls check` names them"),
    };
    Some(format!("clients that {which} TLS lose their connection and cannot come back{now}"))
}

/// What the operator should know before agreeing.
fn notes(goal: &Goal, views: &[NodeView], members: &MemberList, plan: &mut Plan) {
    if let Some((a, b)) = split(views) {
        plan.notes.push(format!(
            "{a} and {b} count by different member lists, and each could have a majority without the other's: make this \
             change now, and do not start other servers before"
        ));
    }
    if plan.may_lose_writes {
        plan.notes.push(
            "a majority of the voters is permanently lost, so writes that reached only those voters are lost"
                .into(),
        );
    }
    let now = views.iter().filter(|view| view.is_running()).find_map(NodeView::members);
    if let Some(old) = now.filter(|old| arithmetic(old) != arithmetic(members)) {
        plan.notes.push(format!("before: {}", arithmetic(&old)));
        plan.notes.push(format!("after:  {}", arithmetic(members)));
        if members.tolerated_failures() == 0 && old.tolerated_failures() > 0 {
            plan.notes.push(
                "after this change, writes stop if any voter stops; an ensemble needs three voters to survive a failure"
                    .into(),
            );
        }
    }
    // On a repeated run of a move the new nodes are deployed already, and the differences were shown.
    if views.iter().any(|view| view.in_inventory && !view.is_deployed()) {
        plan.notes.extend(differences::of_move(goal));
    }
    stranded_clients(goal, views, plan);
    plan.notes.extend(shut_out(views));
    let runs = views.iter().any(NodeView::is_running);
    let together = |step: &Step| step.nodes.len() > 1 && step.starts();
    let serves = views.iter().any(|view| matches!(view.service(), Service::As(_)));
    if runs && !serves && plan.steps.iter().any(|step| together(step) && step.writes == Effect::None) {
        plan.notes.push("no writes are served now, so these nodes are started at once".into());
    } else if plan.steps.iter().any(|step| together(step) && step.writes != Effect::None) {
        plan.notes.push(
            "no order of single restarts keeps a majority that agrees on its members and where they are, so these nodes are \
             restarted at once"
                .into(),
        );
    }
    let old = views.iter().filter(|view| view.in_inventory).find_map(|view| {
        let (release, newest) = (goal.release_of(view)?, goal.newest_for(view)?);
        let binary = if goal.program.is_own { "this zkctl" } else { "the named binary" };
        let newest_is = if view.node.needs_archive() { "the inventory's archive" } else { binary };
        (release != newest).then_some((release, newest_is, newest))
    });
    if let Some((release, newest_is, newest)) = old {
        plan.notes.push(format!(
            "the nodes run release {release}, {newest_is} is {newest}: `zkctl upgrade` changes the release"
        ));
    }
}
