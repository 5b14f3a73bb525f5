//! Translates the facts into the terms of `model`, and the model's moves into steps.
//!
//! A client can use up all connections, so that `srvr` is refused. If the planner mistook this for an outage, it would restart
//! all servers at once. So the planner concludes nothing from a missing answer
//! (`servers_that_do_not_say_whether_they_serve_are_not_restarted_at_once`).

use std::collections::BTreeSet;

use super::membership::{Act, Change, Move};
use super::model::{Life, List, Model, Registry, Set, bit, each, set_of};
use super::reconfig_obstacles;
use super::step::{Action, Reconfig, Step, Update};
use crate::hosts::agent::Mode;
use crate::hosts::facts::{NodeView, Service, acknowledges_writes};
use crate::identity::{attributes, behind};
use crate::inventory::Node;
use zkctl_proto::config::{Member, MemberList};
use zkctl_proto::ids::Sid;

/// An ensemble as its facts show it, in the terms of `model`.
pub(super) struct Observation {
    pub(super) registry: Registry,
    pub(super) change: Change,
    /// The common member list, if the servers can reconfig.
    pub(super) live: Option<MemberList>,
    /// Whether the model has the goal's addresses in the place of those that the servers list.
    pub(super) readdresses: bool,
}

impl Observation {
    /// For plans that leave the member list as it is.
    pub(super) fn of(views: &[NodeView]) -> Observation {
        Observation::new(views, &MemberList::default(), &BTreeSet::new())
    }

    /// `goal` is the desired member list.
    pub(super) fn new(views: &[NodeView], goal: &MemberList, gone: &BTreeSet<Sid>) -> Observation {
        let mut lists: Vec<(Sid, MemberList)> =
            views.iter().filter_map(|view| Some((view.node.sid, view.members()?))).collect();
        if let Some(before) = behind::list_before_unfinished(views, gone) {
            lists.iter_mut().for_each(|(_, list)| list.clone_from(&before));
        }
        let readdressed = readdress(views, goal, &mut lists);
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
        if acknowledges_writes(views) {
            complete_quorum(&mut model, unreachable & !gone);
        }
        let astray =
            views.iter().filter(|view| live.as_ref().is_some_and(|live| is_astray(view, live, views)));
        let outdated = readdressed.iter().copied().chain(astray.map(|view| view.node.sid));
        let outdated = set_of(outdated.filter_map(|sid| registry.index(sid)));
        let alone = views.iter().any(|view| view.service() == Service::As(Mode::Standalone));
        let apache = views.iter().any(|view| view.runs(|engine| !engine.counts_joining_observers));
        let change =
            Change { model, unreachable, gone, outdated, goal, live: live.is_some(), kept: 0, alone, apache };
        Observation { registry, change: change.infer_leader(), live, readdresses: !readdressed.is_empty() }
    }

    pub(super) fn set_of<'a>(&self, nodes: impl IntoIterator<Item = &'a NodeView>) -> Set {
        nodes.into_iter().filter_map(|view| self.registry.index(view.node.sid)).fold(0, |set, i| set | bit(i))
    }

    pub(super) fn names(&self, views: &[NodeView], set: Set) -> Vec<String> {
        let name = |sid: Sid| {
            let view = views.iter().find(|view| view.node.sid == sid);
            view.map_or_else(|| format!("server {sid}"), |view| view.node.name.clone())
        };
        each(set).map(|i| name(self.registry.sids[i])).collect()
    }

    /// The remaining moves of `change` as steps. Advances `change` to the state after these steps.
    pub(super) fn steps(&self, views: &[NodeView], change: &mut Change) -> Vec<Step> {
        change.clone().moves().iter().map(|next| self.make(views, change, next)).collect()
    }

    /// One move as a step. Advances `change` to the state after it.
    pub(super) fn make(&self, views: &[NodeView], change: &mut Change, next: &Move) -> Step {
        let before = change.model.clone();
        change.apply(next);
        self.step(views, next, &before, &change.model)
    }

    /// The member list whose voters must elect the next leader.
    pub(super) fn list_in_force(&self) -> MemberList {
        self.registry.member_list(&self.change.voters_and_survivors().0)
    }

    /// Says how a reconfig to `list` changes the members of the state `before`.
    fn summary(&self, views: &[NodeView], before: &Model, list: &List) -> String {
        let Some(now) = before.leader().and_then(|leader| before.list(leader)) else { return String::new() };
        let old = now.members();
        let new = list.members();
        let moved = set_of(each(old & new).filter(|i| now.places[*i] != list.places[*i]));
        let changes = [
            (list.voters & !now.voters, "becomes a voter", "become voters"),
            (new & !list.voters & (now.voters | !old), "becomes an observer", "become observers"),
            (old & !new, "leaves", "leave"),
            (moved, "gets a new address", "get new addresses"),
        ];
        let mut parts = Vec::new();
        for (servers, singular, plural) in changes {
            if servers != 0 {
                let change = if servers.count_ones() == 1 { singular } else { plural };
                parts.push(format!("{} {change}", self.names(views, servers).join(", ")));
            }
        }
        if now.votes != list.votes {
            parts.push("groups or weights change".to_owned());
        }
        parts.join("; ")
    }

    /// Keeps the client addresses in the member list of a reconfig, since clients may read them from that list.
    fn with_client_addresses(&self, views: &[NodeView], mut list: MemberList) -> MemberList {
        let live = self.live.as_ref().map(|live| &live.members[..]).unwrap_or_default();
        let has_clients = live.iter().any(|member| member.client.is_some());
        for member in &mut list.members {
            if let Some(known) = live.iter().find(|known| known.sid == member.sid) {
                member.client.clone_from(&known.client);
                member.secure_client.clone_from(&known.secure_client);
            } else if has_clients {
                let node = views.iter().map(|view| &view.node).find(|node| node.sid == member.sid);
                member.client = node.map(Node::client);
            }
        }
        list
    }

    /// The step for a move that leads from the state `before` to the state `after`.
    fn step(&self, views: &[NodeView], next: &Move, before: &Model, after: &Model) -> Step {
        let members = self.registry.member_list(&next.list);
        let count = members.voters().count();
        let mut lists = each(before.configured() & !self.change.unreachable).filter_map(|i| before.list(i));
        let count_changes = lists.any(|list| list.voters.count_ones() != next.list.voters.count_ones());
        let voters = count_changes.then_some(count);
        let action = match next.act {
            Act::Start => Action::Start(Update { members: Some(members), voters, release: None }),
            Act::Restart => Action::Restart(Update { members: Some(members), voters, release: None }),
            Act::Reconfigure => Action::Reconfigure(Reconfig {
                members: self.with_client_addresses(views, members),
                voters,
                summary: self.summary(views, before, &next.list),
            }),
            Act::Retire => Action::Retire,
        };
        self.step_with(action, views, next, after)
    }

    /// The step that makes a move by this action, and leads to the state `after`.
    pub(super) fn step_with(&self, action: Action, views: &[NodeView], next: &Move, after: &Model) -> Step {
        Step {
            action,
            nodes: self.names(views, next.servers),
            writes: next.effect,
            serves: after.serving() & next.servers == next.servers,
        }
    }
}

/// Without a leader, no reconfig can change an address, and the servers may be unable to use the old ones. So each list gets the new
/// addresses of the reachable nodes whose hosts have changed, and keeps its voters. Servers that cannot reconfig get in this way the
/// addresses of the nodes whose hosts have lost the old ones. Returns the servers whose lists have changed.
fn readdress(views: &[NodeView], goal: &MemberList, lists: &mut [(Sid, MemberList)]) -> BTreeSet<Sid> {
    let mut changed = BTreeSet::new();
    let may_serve = views.iter().any(|view| view.facts.is_ok() && view.service() != Service::No);
    let is_due = |view: &&NodeView| match may_serve {
        true => attributes::lost_address(view).is_some() && live_list(views, lists).is_none(),
        false => view.facts.is_ok(),
    };
    let due: BTreeSet<Sid> = views.iter().filter(is_due).map(|view| view.node.sid).collect();
    for (owner, list) in lists {
        for member in list.members.iter_mut().filter(|member| due.contains(&member.sid)) {
            if let Some(wanted) = goal.get(member.sid).filter(|it| it.address().host != member.address().host)
            {
                member.addresses.clone_from(&wanted.addresses);
                changed.insert(*owner);
            }
        }
    }
    changed
}

/// Whether a running server may never learn the `live` list: it does not know the leader or seeks it on another host, or it has other
/// ports for a member. It then calls where no server listens, and listens where no server calls.
fn is_astray(view: &NodeView, live: &MemberList, views: &[NodeView]) -> bool {
    let own = view.members().unwrap_or_default();
    let misses_leader = views.iter().find(|view| view.says_it_leads()).is_some_and(|leader| {
        let host = |list: &MemberList| Some(list.get(leader.node.sid)?.address().host.clone());
        host(&own) != host(live)
    });
    let ports = |member: &Member| (member.address().quorum_port, member.address().election_port);
    let has_other_ports = |member: &Member| live.get(member.sid).is_some_and(|it| ports(it) != ports(member));
    let has_old_ports = own.version < live.version && own.members.iter().any(has_other_ports);
    view.is_running() && view.service() == Service::No && (misses_leader || has_old_ports)
}

/// The common member list, if all servers can reconfig: the newest from a reconfig, else the one that all started with.
fn live_list(views: &[NodeView], lists: &[(Sid, MemberList)]) -> Option<MemberList> {
    if views.iter().filter_map(NodeView::process).any(|process| process.settings_sha256.is_none()) {
        return None;
    }
    let outdated = behind::with_old_list(views);
    let current = lists.iter().filter(|(sid, _)| !outdated.contains(sid));
    let decided = current.map(|(_, list)| list).filter(|list| list.is_from_reconfig());
    if let Some(newest) = decided.max_by_key(|list| list.version) {
        return Some(newest.clone());
    }
    if views.iter().any(NodeView::is_running) && views.iter().any(reconfig_obstacles::would_ignore_reconfigs)
    {
        return None;
    }
    // A new server starts as an observer with its own list, which counts only if no voter is left.
    let votes = |(sid, list): &&(Sid, MemberList)| list.get(*sid).is_some_and(Member::votes);
    let any_votes = lists.iter().any(|own| votes(&own));
    let mut counted = lists.iter().filter(|own| !any_votes || votes(own)).map(|(_, list)| list);
    let first = counted.next()?;
    counted.all(|list| list.members == first.members).then(|| first.clone())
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

/// A leader that acknowledges writes has a quorum. So each of the `unseen` voters follows without which there would be none.
fn complete_quorum(model: &mut Model, unseen: Set) {
    let Some(list) = model.leader().and_then(|leader| model.list(leader)).cloned() else { return };
    let possible = model.running() | unseen;
    let is_needed = |voter: &usize| list.is_quorum(possible) && !list.is_quorum(possible & !bit(*voter));
    for voter in each(unseen & list.voters).filter(is_needed) {
        model.set(voter, list.clone(), Life::Following);
    }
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
