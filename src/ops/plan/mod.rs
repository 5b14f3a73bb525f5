//! Turns facts and a goal into steps. Pure: nothing here reaches a host.
//!
//! Planning again after a step yields the rest of the plan, unless something else has changed.

mod admission;
pub mod connections;
pub mod control;
pub mod converge;
mod differences;
mod identity;
pub mod membership;
pub mod model;
mod reconfig_obstacles;
mod zoo_cfg_edit;

#[cfg(test)]
pub(crate) mod tests;

use std::collections::BTreeSet;

use serde::Serialize;

pub use differences::{FileChange, Need, NodePlan};
pub(crate) use identity::other_id;
use membership::{Act, Change, Move};
use model::{Effect, Life, Model, Registry, Set, bit, each, set_of};

use super::agent::Mode;
use super::facts::{NodeView, Service};
use super::finding::{Finding, Verdict};
pub use super::finding::{Obstacle, Refusal};
use super::inventory::Node;
use zkctl_proto::config::{Member, MemberList};
use zkctl_proto::ids::Sid;

/// Obstacles as refusals with one exit code.
pub(crate) fn refusals(obstacles: impl IntoIterator<Item = impl Into<Finding>>, exit: u8) -> Vec<Refusal> {
    Verdict::refusing(exit, obstacles).refusals()
}

/// What a step does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// Copies zkctl to the nodes' hosts.
    Upload,
    /// Writes files that no running server has to read.
    Configure,
    Start,
    Restart,
    /// Transfers leadership.
    Lead,
    /// Changes the members by a reconfig.
    Reconfigure,
    Stop,
    /// Stops a server permanently, as it leaves the ensemble.
    Retire,
    /// Removes what deploy made, but not the data.
    Destroy,
    /// Removes everything.
    DestroyData,
    /// Copies a backup beside the nodes' databases.
    CopyBackup,
    /// Replaces the databases with the copied backup.
    Restore,
}

/// One step of a plan, executed exactly as shown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Step {
    pub action: Action,
    /// These are handled concurrently.
    pub nodes: Vec<String>,
    /// The member list that the nodes' files get; absent if their files stay as they are.
    #[serde(skip)]
    pub members: Option<MemberList>,
    /// The new number of voters in the nodes' list, if it changes.
    #[serde(skip)]
    pub voters: Option<usize>,
    /// A description of a reconfig, or the title of a step that its command executes itself.
    #[serde(skip)]
    pub change: String,
    /// The release that the nodes get, if it changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// The effect on writes.
    pub writes: Effect,
    /// Whether the nodes serve clients after it. If not, it is done when they run.
    #[serde(skip)]
    pub serves: bool,
}

impl Step {
    /// A step that changes neither files nor writes.
    pub fn new(action: Action, nodes: Vec<String>) -> Step {
        Step {
            action,
            nodes,
            members: None,
            voters: None,
            change: String::new(),
            release: None,
            writes: Effect::None,
            serves: false,
        }
    }

    /// A step that its command executes itself. `Action` cannot gain variants, so it has the nearest one, and a title.
    pub(crate) fn titled(action: Action, nodes: Vec<String>, title: String) -> Step {
        Step { change: title, ..Step::new(action, nodes) }
    }

    /// Whether its nodes' servers run afterwards.
    pub(crate) fn starts(&self) -> bool {
        matches!(self.action, Action::Start | Action::Restart)
    }

    /// Whether its nodes' servers are stopped afterwards.
    pub(crate) fn stops(&self) -> bool {
        matches!(self.action, Action::Stop | Action::Retire)
    }

    /// The step's description for the operator.
    pub fn title(&self) -> String {
        let nodes = self.nodes.join(", ");
        let at_once = if self.nodes.len() > 1 { " at once" } else { "" };
        let effect = match (self.writes, self.action) {
            (Effect::None, _) => "",
            (Effect::Election, _) => ": another server becomes leader",
            (Effect::Gap | Effect::LongGap | Effect::Stuck, Action::Stop | Action::Retire) => {
                ": no majority is left"
            }
            (Effect::Gap | Effect::LongGap | Effect::Stuck, _) => ": writes wait until it is done",
        };
        let what = match self.action {
            Action::Upload => return format!("copy zkctl to {nodes}"),
            Action::Configure | Action::Retire if !self.change.is_empty() => {
                return format!("{}{effect}", self.change);
            }
            Action::Configure if self.release.is_some() => return format!("give {nodes}{}", self.role()),
            Action::Configure => return format!("write the files of {nodes}"),
            Action::Destroy => return format!("remove binaries, configuration and logs of {nodes}"),
            Action::DestroyData => return format!("remove {nodes} with all data"),
            Action::CopyBackup => return format!("copy the backup to {nodes}"),
            Action::Restore => return format!("replace the databases of {nodes}"),
            Action::Lead => return format!("let {nodes} lead"),
            Action::Reconfigure => {
                return format!("change the members{} while they run: {}{effect}", self.role(), self.change);
            }
            Action::Start => "start",
            Action::Restart => "restart",
            Action::Stop => "stop",
            Action::Retire => {
                let whose = if self.nodes.len() > 1 { "their" } else { "its" };
                return format!("stop {nodes} permanently; {whose} data stay{effect}");
            }
        };
        format!("{what} {nodes}{at_once}{}{effect}", self.role())
    }

    /// The title's suffix: the new release or number of voters.
    fn role(&self) -> String {
        match (&self.release, self.voters) {
            (Some(release), _) if self.action == Action::Configure => format!(" release {release}"),
            (Some(release), _) => format!(" with release {release}"),
            (None, Some(count)) if self.action == Action::Reconfigure => format!(" to {}", voters(count)),
            (None, Some(count)) => format!(" with {}", voters(count)),
            (None, None) => String::new(),
        }
    }
}

pub(super) fn voters(count: usize) -> String {
    format!("{count} voter{}", if count == 1 { "" } else { "s" })
}

/// What will be done, why, and what it does to the ensemble.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Plan {
    /// What differs, by node; empty for commands that change no files.
    pub nodes: Vec<NodePlan>,
    pub steps: Vec<Step>,
    /// What the operator should know before agreeing.
    pub notes: Vec<String>,
    /// Changes that cannot be made now, each with the reason.
    pub later: Vec<String>,
    pub refusals: Vec<Refusal>,
    /// Whether this is the first start of a new ensemble.
    pub initialize: bool,
    /// Whether acknowledged writes may be lost, because the quorum is permanently lost.
    pub may_lose_writes: bool,
    /// Client connections to the old servers that a move stops. These clients may know no other addresses.
    #[serde(skip)]
    pub stranded_clients: u64,
    /// Whether no server leads before the first step.
    #[serde(skip)]
    pub leaderless: bool,
}

impl Plan {
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// The worst effect of any step on writes.
    pub fn worst(&self) -> Effect {
        self.steps.iter().map(|step| step.writes).max().unwrap_or_default()
    }

    /// The nodes that have a step.
    pub fn touched(&self) -> BTreeSet<&str> {
        self.steps.iter().flat_map(|step| step.nodes.iter().map(String::as_str)).collect()
    }

    /// Whether a later plan contains nothing that this one lacks. Nodes may have converged meanwhile, since hosts complete the
    /// step of an interrupted run.
    pub fn covers(&self, later: &Plan) -> bool {
        let is_known = |(then, now): (&NodePlan, &NodePlan)| {
            now == then || (now.node == then.node && now.need == Need::Nothing)
        };
        later.refusals == self.refusals
            && later.nodes.len() == self.nodes.len()
            && self.nodes.iter().zip(&later.nodes).all(is_known)
    }

    /// Whether consent to this plan covers a step of a later one. The leader may have changed, and with it the order of
    /// restarts.
    pub fn allows(&self, step: &Step) -> bool {
        let touched = self.touched();
        let known = step.nodes.iter().all(|node| touched.contains(node.as_str()));
        let same_kind = self
            .steps
            .iter()
            .any(|planned| planned.action == step.action || (step.starts() && planned.starts()));
        // Any restart can cause an election, if the server has become leader meanwhile. Consent to a gap covers any length.
        let agreed = if self.worst() >= Effect::Gap { Effect::LongGap } else { Effect::Election };
        known && same_kind && step.writes <= agreed
    }
}

/// An ensemble as its facts show it, in the terms of `model`.
struct Observation {
    registry: Registry,
    change: Change,
    /// The common member list, if the servers can reconfig.
    live: Option<MemberList>,
}

impl Observation {
    /// For plans that leave the member list as it is.
    fn of(views: &[NodeView]) -> Observation {
        Observation::new(views, &MemberList::default(), &BTreeSet::new())
    }

    /// `goal` is the desired member list.
    fn new(views: &[NodeView], goal: &MemberList, gone: &BTreeSet<Sid>) -> Observation {
        let mut lists: Vec<(Sid, MemberList)> =
            views.iter().filter_map(|view| Some((view.node.sid, view.members()?))).collect();
        let live = live_list(views, &lists);
        if let Some(live) = &live {
            // A server with an older list learns this one from the others. Lists of one version may spell hosts differently, so
            // keep those.
            let older =
                lists.iter_mut().filter(|(_, list)| list.version != live.version || !list.is_from_reconfig());
            older.for_each(|(_, list)| list.clone_from(live));
        }
        let sids = views.iter().map(|view| view.node.sid);
        let mut registry = Registry::new(lists.iter().map(|(_, list)| list).chain([goal]), sids);
        let goal = registry.list(goal);
        let mut model = Model::new(registry.sids.len());
        for (sid, list) in &lists {
            let list = registry.list(list);
            let view = views.iter().find(|view| view.node.sid == *sid);
            if let (Some(i), Some(view)) = (registry.index(*sid), view) {
                model.set(i, list, life(view));
            }
        }
        let seen = |sid: &Sid| views.iter().any(|view| view.node.sid == *sid && view.facts.is_ok());
        let missing = registry.sids.iter().enumerate().filter(|(_, sid)| !seen(sid));
        let unreachable = missing.fold(0, |set, (i, _)| set | bit(i));
        assume_leader(&mut model, &registry, views);
        // A server that has not found the leader so far will not find it when others stop.
        let is_lost = |view: &NodeView| view.is_running() && view.service() == Service::No;
        let silent = views.iter().filter(|view| view.is_silent() || is_lost(view));
        model.doubt(silent.filter_map(|view| registry.index(view.node.sid)).fold(0, |set, i| set | bit(i)));
        // A reachable host without the node's files was reinstalled, so it may be declared lost too.
        let gone = set_of(gone.iter().filter_map(|sid| registry.index(*sid))) & !model.configured();
        let alone = views.iter().any(|view| view.service() == Service::As(Mode::Standalone));
        let apache = views.iter().any(|view| view.runs(|engine| !engine.counts_joining_observers));
        let (outdated, kept, is_live) = (0, 0, live.is_some());
        let change = Change { model, unreachable, gone, outdated, goal, live: is_live, kept, alone, apache };
        Observation { registry, change: change.infer_leader(), live }
    }

    fn set_of<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeView>) -> Set {
        nodes.into_iter().filter_map(|view| self.registry.index(view.node.sid)).fold(0, |set, i| set | bit(i))
    }

    fn names(&self, views: &[NodeView], set: Set) -> Vec<String> {
        let name = |sid: Sid| {
            let view = views.iter().find(|view| view.node.sid == sid);
            view.map_or_else(|| format!("server {sid}"), |view| view.node.name.clone())
        };
        each(set).map(|i| name(self.registry.sids[i])).collect()
    }

    /// The remaining moves as steps, and the state after them.
    fn steps(&self, views: &[NodeView]) -> (Vec<Step>, Change) {
        let mut change = self.change.clone();
        let mut steps = Vec::new();
        for next in self.change.clone().moves() {
            let before = change.clone();
            change.apply(&next);
            let mut step = self.step(views, &next, &change.model, true);
            if next.act == Act::Reconfigure {
                self.describe(views, &before, &next, &mut step);
            }
            steps.push(step);
        }
        (steps, change)
    }

    /// Fills in a reconfig step: its description, and the client addresses in its member list.
    fn describe(&self, views: &[NodeView], before: &Change, next: &Move, step: &mut Step) {
        let Some(now) = before.model.leader().and_then(|leader| before.model.list(leader)) else { return };
        let (old, new) = (now.members(), next.list.members());
        let changes = [
            (next.list.voters & !now.voters, "vote"),
            (new & !next.list.voters & (now.voters | !old), "observe"),
            (old & !new, "leave"),
            (set_of(each(old & new).filter(|i| now.places[*i] != next.list.places[*i])), "move"),
        ];
        let changes = changes.iter().filter(|(set, _)| *set != 0);
        let text = |(set, word): &(Set, &str)| {
            let ending = if set.count_ones() == 1 { "s" } else { "" };
            format!("{} {word}{ending}", self.names(views, *set).join(", "))
        };
        let weights = (now.votes != next.list.votes).then(|| "groups or weights change".to_owned());
        step.change = changes.map(text).chain(weights).collect::<Vec<_>>().join("; ");
        // Clients may read their ports from the list.
        let live = self.live.as_ref().map(|live| &live.members[..]).unwrap_or_default();
        let has_clients = live.iter().any(|member| member.client.is_some());
        for member in step.members.iter_mut().flat_map(|list| &mut list.members) {
            if let Some(known) = live.iter().find(|known| known.sid == member.sid) {
                member.client.clone_from(&known.client);
                member.secure_client.clone_from(&known.secure_client);
            } else if has_clients {
                let node = views.iter().map(|view| &view.node).find(|node| node.sid == member.sid);
                member.client = node.map(Node::client);
            }
        }
    }

    fn step(&self, views: &[NodeView], next: &Move, after: &Model, changes_files: bool) -> Step {
        let action = match next.act {
            Act::Start => Action::Start,
            Act::Restart => Action::Restart,
            Act::Reconfigure => Action::Reconfigure,
            Act::Retire => Action::Retire,
        };
        let members =
            (changes_files && action != Action::Retire).then(|| self.registry.member_list(&next.list));
        let count = members.as_ref().map(|list| list.voters().count());
        let changes = |view: &NodeView| view.members().is_some_and(|now| Some(now.voters().count()) != count);
        Step {
            members,
            voters: count.filter(|_| views.iter().any(changes)),
            writes: next.effect,
            serves: after.serving() & next.servers == next.servers,
            ..Step::new(action, self.names(views, next.servers))
        }
    }
}

/// The common member list, if all servers can reconfig: the newest from a reconfig, else the one that all started with.
fn live_list(views: &[NodeView], lists: &[(Sid, MemberList)]) -> Option<MemberList> {
    if views.iter().filter_map(NodeView::process).any(|process| process.settings_sha256.is_none()) {
        return None;
    }
    let decided = lists.iter().map(|(_, list)| list).filter(|list| list.is_from_reconfig());
    if let Some(newest) = decided.max_by_key(|list| list.version) {
        return Some(newest.clone());
    }
    // A new server starts as an observer with its own list, which counts only if no voter is left.
    let votes = |(sid, list): &&(Sid, MemberList)| list.get(*sid).is_some_and(Member::votes);
    let any_votes = lists.iter().any(|own| votes(&own));
    let mut counted = lists.iter().filter(|own| !any_votes || votes(own)).map(|(_, list)| list);
    let first = counted.next()?;
    counted.all(|list| list.members == first.members).then(|| first.clone())
}

/// Whether these servers can reconfig.
fn change_live(views: &[NodeView]) -> bool {
    Observation::of(views).change.live
}

/// If no server reports that it leads, assumes that an unresponsive voter does.
fn assume_leader(model: &mut Model, registry: &Registry, views: &[NodeView]) {
    let silent = views.iter().filter(|view| view.is_running() && view.service() == Service::Unknown);
    let mut silent = silent.filter_map(|view| registry.index(view.node.sid));
    if let (None, Some(one)) = (model.leader(), silent.rfind(|i| model.voting() & bit(*i) != 0))
        && let Some(list) = model.list(one).cloned()
    {
        model.set(one, list, Life::Leading);
    }
}

/// The first of these nodes on each host: a host needs one upload only.
fn first_on_each_host<'a>(views: impl IntoIterator<Item = &'a NodeView>) -> Vec<String> {
    let mut hosts = Vec::new();
    let mut out = Vec::new();
    for view in views {
        let host = (&view.node.host, &view.node.ssh, view.node.paths.base());
        if !hosts.contains(&host) {
            hosts.push(host);
            out.push(view.node.name.clone());
        }
    }
    out
}

/// A server's state in the model. An unresponsive one counts as serving: otherwise silence could lead to stopping all servers
/// at once.
fn life(view: &NodeView) -> Life {
    match view.service() {
        _ if !view.is_running() => Life::Down,
        Service::As(Mode::Leader | Mode::Standalone) => Life::Leading,
        Service::As(_) | Service::Unknown => Life::Following,
        Service::No => Life::Looking,
    }
}

/// How many voters there are, what a quorum is, and how many may fail.
pub fn arithmetic(list: &MemberList) -> String {
    let observers = list.observers().count();
    let failures = match list.tolerated_failures() {
        0 => "no failure is tolerated".to_owned(),
        1 => "1 failure is tolerated".to_owned(),
        n => format!("{n} failures are tolerated"),
    };
    let observing = match observers {
        0 => String::new(),
        1 => " and 1 observer".to_owned(),
        n => format!(" and {n} observers"),
    };
    let quorum = match &list.groups {
        None => format!("a majority is {}", list.majority()),
        Some(groups) => {
            let line = groups.to_string().trim_end().replace('\n', ", ");
            format!("a quorum has most of the weight in most groups ({line})")
        }
    };
    format!("{}{observing}: {quorum}, {failures}", voters(list.voters().count()))
}

/// A message if more than one server reports that it leads.
pub fn several_leaders(views: &[NodeView]) -> Option<String> {
    let leaders = views.iter().filter(|view| view.says_it_leads());
    let leaders: Vec<&str> = leaders.map(|view| view.node.name.as_str()).collect();
    (leaders.len() > 1).then(|| format!("{} all say that they lead", leaders.join(" and ")))
}

/// Two servers that could each have a majority by their own lists.
pub fn split(views: &[NodeView]) -> Option<(String, String)> {
    let seen = Observation::of(views);
    let (a, b) = seen.change.model.split()?;
    let name = |i: usize| seen.names(views, bit(i)).remove(0);
    Some((name(a), name(b)))
}
