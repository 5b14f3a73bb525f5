//! Plans a membership change as a sequence of moves. It is safe to stop after any of them.
//!
//! A server's member list changes only when it restarts, so lists differ during a change. Any two majorities intersect
//! as long as all lists in use differ by at most one voter. So voters are added or removed one at a time, the next only
//! when every server has the new list. A new server joins as an observer, and becomes a voter once it has the leader's
//! database.
//!
//! Servers that support dynamic reconfiguration need none of this; see `live`.
//!
//! `next` depends only on the current state, so a new run resumes from wherever an earlier one was interrupted.
//!
//! A user may move a node back to its previous host while the node's old server is still running there with stale data. To keep
//! such a server from voting, zkctl restarts a server as an observer if the server is running but not serving. zkctl also never
//! gives the old server the newer `joined` time of its id (`a_replaced_server_does_not_return_and_its_old_data_get_no_vote`).

use std::sync::Arc;

use super::model::{Effect, Life, List, Model, Set, bit, each, set_of};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Act {
    Start,
    Restart,
    /// The running ensemble gets the list by dynamic reconfiguration.
    Reconfigure,
    /// The server leaves the ensemble.
    Retire,
}

/// An action on one server, or on several at once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    pub act: Act,
    pub servers: Set,
    /// The list that these servers get.
    pub list: Arc<List>,
    pub effect: Effect,
}

/// The current state of an ensemble and its target member list.
#[derive(Clone, Debug)]
pub struct Change {
    /// Servers on reachable hosts.
    pub model: Model,
    /// Servers on unreachable hosts, whose state is unknown.
    pub unreachable: Set,
    /// Unreachable servers that the operator has declared permanently lost.
    pub gone: Set,
    /// Servers that need a new binary or settings, regardless of their list.
    pub outdated: Set,
    pub goal: Arc<List>,
    /// Whether the servers support dynamic reconfiguration. They then all share one list.
    pub live: bool,
    /// Servers that keep running after they are removed from the list.
    pub kept: Set,
    /// Whether the leader runs in standalone mode, in which it accepts no peers.
    pub alone: bool,
    /// Whether Apache servers run. Their leader requires the current voters to include a quorum of the new voters.
    pub apache: bool,
}

/// Whether any two voter sets differ by more than one voter, so that their majorities may not intersect.
fn are_far_apart(sets: &[Set]) -> bool {
    sets.iter().any(|a| sets.iter().any(|b| (a ^ b).count_ones() > 1))
}

impl Change {
    /// If servers are following but no reachable server leads, adds an unreachable leader to the model. It is assumed
    /// to have the list in use with the fewest votes to spare.
    pub(crate) fn infer_leader(mut self) -> Change {
        let following = self.model.serving();
        let unseen =
            each(following).filter_map(|i| self.model.list(i)).fold(0, |set, list| set | list.voters)
                & self.unreachable
                & !self.gone;
        let leader = each(unseen).last().filter(|_| self.model.leader().is_none());
        let Some(leader) = leader else { return self };
        let to_spare = |list: &&Arc<List>| {
            let up = list.voters & ((following & self.model.voting()) | bit(leader));
            i64::from(up.count_ones()) - i64::from(list.majority())
        };
        // Observers serve only while a quorum does, even if no voter is in sight.
        let sees_voters = self.model.voting() != 0;
        let lists = each(if sees_voters { self.model.voting() } else { following })
            .filter_map(|i| self.model.list(i));
        if let Some(list) = lists.min_by_key(to_spare).map(Arc::clone) {
            for voter in each(unseen).filter(|_| !sees_voters) {
                self.model.set(voter, Arc::clone(&list), Life::Following);
            }
            self.model.set(leader, list, Life::Leading);
        }
        self
    }

    /// The next move; `None` if the change is complete or blocked.
    pub fn next(&self) -> Option<Move> {
        match self.model.leader() {
            Some(leader) if self.live => {
                return self.leave_standalone_mode(leader).or_else(|| self.next_live(leader));
            }
            None if self.live => return self.restore_live(),
            None => return self.restore(),
            Some(_) => {}
        }
        let now = self.voters_in_use();
        if let Some(step) = self.retire(self.goal.members() | self.model.running()) {
            return Some(step);
        }
        if let Some(step) = self.start_voters(&now) {
            return Some(step);
        }
        match now[..] {
            [voters] => self
                .model
                .leader()
                .and_then(|leader| self.leave_standalone_mode(leader))
                .or_else(|| self.change_voters(voters))
                .or_else(|| self.finish(voters)),
            _ => self.give(self.nearest(&now)),
        }
    }

    /// Applies a move to the model, assuming that it succeeds.
    pub(crate) fn apply(&mut self, step: &Move) {
        if step.act == Act::Reconfigure {
            // Servers that are down learn the list when they return.
            for i in each(self.model.configured()) {
                let life = self.model.life(i);
                self.model.set(i, Arc::clone(&step.list), life);
            }
            if self.model.leader().is_some_and(|leader| step.list.voters & bit(leader) == 0) {
                self.model.elect(None);
            }
            return;
        }
        self.alone &= step.act != Act::Restart;
        if step.act == Act::Retire {
            self.model.stop(step.servers);
            each(step.servers).for_each(|i| self.model.forget(i));
        } else if step.servers.count_ones() == 1 || (step.act == Act::Start && self.model.leader().is_some())
        {
            each(step.servers).for_each(|i| {
                self.model.restart(i, Arc::clone(&step.list));
            });
        } else {
            self.model.restart_together(step.servers, |_| Arc::clone(&step.list));
        }
        self.outdated &= !step.servers;
    }

    /// All remaining moves, assuming that each succeeds.
    pub(crate) fn moves(mut self) -> Vec<Move> {
        let mut moves: Vec<Move> = Vec::new();
        while let Some(step) = self.next() {
            // Each server gets each list at most once; exceeding this bound is a planner bug.
            assert!(moves.len() < 4 * super::model::SERVERS_MAX * super::model::SERVERS_MAX, "{step:?}");
            self.apply(&step);
            moves.push(step);
        }
        moves
    }

    /// Whether all voting servers have the goal's voters in their lists.
    pub(crate) fn is_complete(&self) -> bool {
        self.voters_in_use()[..] == [self.goal.voters]
    }

    fn reachable(&self) -> Set {
        !self.unreachable
    }

    /// The distinct voter sets in the lists of voting servers, running or not.
    fn voters_in_use(&self) -> Vec<Set> {
        let mut out: Vec<Set> =
            each(self.model.voting()).filter_map(|i| Some(self.model.list(i)?.voters)).collect();
        out.sort_unstable();
        out.dedup();
        out
    }

    /// Chooses the voter set to continue with. If the sets differ by more than one voter, only that of an actual or
    /// possible leader has a majority. Otherwise prefers the set closest to a running majority, then the one closest to
    /// the goal.
    fn nearest(&self, sets: &[Set]) -> Set {
        if are_far_apart(sets) {
            return self.voters_of_a_leader().unwrap_or(self.goal.voters);
        }
        let missing = |set: &Set| {
            let up = (set & self.model.running()).count_ones();
            (set.count_ones() / 2 + 1).saturating_sub(up)
        };
        let distance = |set: &Set| (set ^ self.goal.voters).count_ones();
        sets.iter().copied().min_by_key(|set| (missing(set), distance(set))).unwrap_or(self.goal.voters)
    }

    /// The list with these voters: the goal itself if they are the goal's. In an intermediate list, the goal's other
    /// members are observers, and existing members keep their addresses.
    fn list_with(&self, voters: Set) -> Arc<List> {
        if voters == self.goal.voters {
            return Arc::clone(&self.goal);
        }
        let present = self.model.leader().or_else(|| each(self.model.voting()).next());
        let present = present.and_then(|i| self.model.list(i));
        let place = |i: usize| {
            let now = present.map_or(0, |list| list.places[i]);
            let then = self.goal.places[i];
            if (voters | self.goal.members()) & bit(i) == 0 {
                0
            } else if now != 0 {
                now
            } else {
                then
            }
        };
        let votes = present.map(|list| list.votes_of(voters, &self.goal)).unwrap_or_default();
        Arc::new(List { voters, places: (0..self.goal.places.len()).map(place).collect(), votes })
    }

    /// The move when there is no leader: starts all members at once, restarting those with other voters or outdated
    /// settings. The voters do not change, because a majority of them may hold writes that the reachable servers lack.
    fn restore(&self) -> Option<Move> {
        let sets = self.voters_in_use();
        let voters = match sets[..] {
            // Found a new ensemble only if it is certain that none exists.
            [] if self.model.configured() | self.unreachable == 0 => self.goal.voters,
            // Only observers have survived.
            [] if self.gives_up_a_majority() => self.without_gone(self.voters_to_restore()?),
            [] => return None,
            // Some lists are stale, and no reachable server could lead with a current one. A server that has the writes
            // acknowledged since then must return first.
            _ if are_far_apart(&sets) && self.voters_of_a_leader().is_none() => return None,
            _ => self.without_gone(self.nearest(&sets)),
        };
        let list = self.list_with(voters);
        let differs = |i: &usize| {
            self.model.life(*i) == Life::Down
                || self.outdated & bit(*i) != 0
                || self.model.list(*i).is_none_or(|now| now.voters != voters)
        };
        let servers = set_of(each(list.members() & self.reachable()).filter(differs));
        let act = if servers & self.model.running() == 0 { Act::Start } else { Act::Restart };
        (servers != 0).then_some(Move { act, servers, list, effect: Effect::None })
    }

    /// The voters in the list of the leader, or else of a server that could be elected.
    fn voters_of_a_leader(&self) -> Option<Set> {
        let possible = || self.model.possible_leaders().first().map(|l| l.leader);
        let leader = self.model.leader().or_else(possible)?;
        self.model.list(leader).map(|list| list.voters)
    }

    /// `voters`, or the survivors if their quorum is permanently lost. Writes that only the lost servers acknowledged
    /// are then gone, which the operator has accepted. If no voter survives, observers become the voters.
    fn without_gone(&self, voters: Set) -> Set {
        let left = voters & !self.gone;
        let has_quorum = self.list_with(voters).is_quorum(left);
        if has_quorum || left & (self.unreachable | !self.model.configured()) != 0 {
            return voters;
        }
        let learners = self.model.configured() & !self.gone;
        let survivors = [left, learners & self.goal.voters, learners];
        survivors.into_iter().find(|set| *set != 0).unwrap_or(voters)
    }

    /// The voter set whose quorum is needed before the ensemble can serve again.
    fn voters_to_restore(&self) -> Option<Set> {
        match self.voters_in_use()[..] {
            [] => each(self.model.configured()).find_map(|i| self.model.list(i)).map(|list| list.voters),
            ref sets => Some(self.nearest(sets)),
        }
    }

    /// Whether the survivors would continue without a majority of the voters that acknowledged the last writes.
    pub(crate) fn gives_up_a_majority(&self) -> bool {
        let voters = self.voters_to_restore().filter(|_| self.model.leader().is_none());
        voters.is_some_and(|voters| self.without_gone(voters) != voters)
    }

    /// The voters whose quorum is needed before the ensemble can serve again, and those that would go on without the gone ones.
    pub(super) fn voters_and_survivors(&self) -> (Arc<List>, Set) {
        let voters = self.voters_to_restore().unwrap_or(self.goal.voters);
        (self.list_with(voters), self.without_gone(voters))
    }

    /// The move after a permanent loss of quorum that makes `survivor` the only voter, so that all others take its database.
    pub(super) fn restart_under(&self, survivor: usize) -> Move {
        let list = self.list_with(bit(survivor));
        let servers = list.members() & self.reachable();
        let act = if servers & self.model.running() == 0 { Act::Start } else { Act::Restart };
        Move { act, servers, list, effect: Effect::None }
    }

    /// A standalone server accepts no peers, so it must be restarted before others can join.
    fn leave_standalone_mode(&self, leader: usize) -> Option<Move> {
        let voters = self.model.list(leader)?.voters;
        let more = self.goal.members() & self.reachable() & !bit(leader) != 0;
        (self.alone && more && voters != self.goal.voters).then(|| Move {
            act: Act::Restart,
            servers: bit(leader),
            list: self.list_with(voters),
            effect: Effect::Gap,
        })
    }

    /// Starts a voter that is down, so that each change begins with all voters up. If lists differ, it gets one with
    /// which it can join.
    fn start_voters(&self, sets: &[Set]) -> Option<Move> {
        let nearest = self.nearest(sets);
        let server = each(nearest & self.goal.members() & self.reachable() & !self.model.running()).next()?;
        let joins = |list: &Arc<List>| self.model.clone().restart(server, Arc::clone(list)) != Effect::Stuck;
        let lists = std::iter::once(nearest).chain(sets.iter().copied()).map(|voters| self.list_with(voters));
        let list = lists.clone().find(joins).unwrap_or_else(|| self.list_with(nearest));
        Some(Move { act: Act::Start, servers: bit(server), list, effect: Effect::None })
    }

    /// The next move towards adding or removing one voter.
    fn change_voters(&self, voters: Set) -> Option<Move> {
        let (add, remove) = (self.goal.voters & !voters, voters & !self.goal.voters);
        // An unreachable voter may return with its old list, so no voter is added or removed until it has the current
        // one.
        let lists = each(self.model.configured()).filter_map(|i| self.model.list(i));
        let any = lists.fold(self.goal.voters, |set, list| set | list.voters);
        let gone = self.gone & remove;
        if any & self.unreachable & !gone != 0 {
            return None;
        }
        if gone != 0 {
            return self.give(voters & !gone.isolate_lowest_one());
        }
        if let Some(new) = each(add & self.reachable() & !self.model.running()).next() {
            let list = self.list_with(voters);
            return Some(Move { act: Act::Start, servers: bit(new), list, effect: Effect::None });
        }
        let ready = add & self.model.serving();
        if ready != 0 {
            return self.give(voters | ready.isolate_lowest_one());
        }
        // Voters that are down are removed first. Running ones go only after all additions, the leader last.
        let down = remove & !self.model.running();
        let spared = remove & !self.model.leader().map_or(0, bit);
        let next =
            [down, spared, remove].into_iter().find(|set| *set != 0).filter(|_| add == 0 || down != 0)?;
        self.give(voters & !next.isolate_lowest_one())
    }

    /// The next move once no more voters can change: updates observers, addresses and settings, then retires servers.
    fn finish(&self, voters: Set) -> Option<Move> {
        let list = self.list_with(voters);
        let differs = |i: &usize| {
            self.model.life(*i) == Life::Down
                || self.outdated & bit(*i) != 0
                || self.model.list(*i).is_none_or(|now| *now != list)
        };
        let servers = set_of(each(list.members() & self.reachable()).filter(differs));
        self.first_of(servers, &list).or_else(|| self.retire(list.members()))
    }

    /// The next move towards giving every server a list with these voters.
    fn give(&self, voters: Set) -> Option<Move> {
        let list = self.list_with(voters);
        let other = |i: &usize| self.model.list(*i).is_some_and(|now| now.voters != voters);
        let servers = set_of(each(self.model.configured() & self.reachable()).filter(other));
        // Servers that lose their vote, and whose list differs by more than one voter, go first.
        let foreign =
            |i: &usize| self.model.list(*i).is_some_and(|now| (now.voters ^ voters).count_ones() > 1);
        let outside = set_of(each(servers & self.model.voting() & !voters).filter(foreign));
        if outside != 0 {
            return self.first_of(outside, &list);
        }
        self.first_of(servers, &list)
    }

    /// Retires one configured server that is not in `others`.
    fn retire(&self, others: Set) -> Option<Move> {
        self.stop_for_good((self.model.configured() & self.reachable() & !others).isolate_lowest_one())
    }

    fn stop_for_good(&self, servers: Set) -> Option<Move> {
        (servers != 0).then(|| {
            let effect = self.model.clone().stop(servers);
            Move { act: Act::Retire, servers, list: Arc::clone(&self.goal), effect }
        })
    }

    /// The first move of the best order in which to give these servers the list.
    fn first_of(&self, servers: Set, list: &Arc<List>) -> Option<Move> {
        if servers == 0 {
            return None;
        }
        let best = best_order(&self.model, servers, &NewList::Same(list));
        let (server, effect) = best.first;
        // The remaining servers may reach each other only after a restart, and until then depend on one that leaves.
        let leaves_no_leader =
            list.members() & bit(server) == 0 && effect >= Effect::Gap && list.voters & !servers == 0;
        if best.worst == Effect::Stuck || leaves_no_leader {
            // No rolling restart works, for example when all servers change their ports.
            let servers = servers & list.members();
            let mut then = self.model.clone();
            then.restart_together(servers, |_| Arc::clone(list));
            let helps = servers & !then.serving() == 0;
            let list = Arc::clone(list);
            return helps.then_some(Move { act: Act::Restart, servers, list, effect: Effect::Gap });
        }
        if let Some(step) = self.spare_the_leader(&best, servers, list) {
            return Some(step);
        }
        let act = match self.model.life(server) {
            _ if list.members() & bit(server) == 0 => Act::Retire,
            Life::Down => Act::Start,
            _ => Act::Restart,
        };
        Some(Move { act, servers: bit(server), list: Arc::clone(list), effect })
    }

    /// Demoting the leader can cause a write outage that demoting a follower would not. In that case it is first
    /// restarted with its current list, so that another server takes over.
    fn spare_the_leader(&self, best: &Outcome, servers: Set, list: &Arc<List>) -> Option<Move> {
        let leader = self.model.leader().filter(|i| servers & !list.voters & bit(*i) != 0)?;
        let own = self.model.list(leader)?;
        let mut then = self.model.clone();
        let effect = then.restart(leader, Arc::clone(own));
        let helps = effect == Effect::Election
            && then.leader() != Some(leader)
            && best_order(&then, servers, &NewList::Same(list)).gaps < best.gaps;
        let list = Arc::clone(own);
        helps.then_some(Move { act: Act::Restart, servers: bit(leader), list, effect })
    }

    /// The next move of a rolling restart that changes no list. Without a leader, all servers are restarted at once.
    pub(crate) fn restart(&self, servers: Set) -> Option<Move> {
        let first = each(servers).next()?;
        let move_of = |act, servers, effect| {
            let list = self.model.list(first).map_or_else(|| Arc::clone(&self.goal), Arc::clone);
            Some(Move { act, servers, list, effect })
        };
        if self.model.leader().is_none() {
            let act = if servers & self.model.running() == 0 { Act::Start } else { Act::Restart };
            return move_of(act, servers, Effect::None);
        }
        let (server, effect) = best_order(&self.model, servers, &NewList::Own).first;
        let act = if self.model.life(server) == Life::Down { Act::Start } else { Act::Restart };
        move_of(act, bit(server), effect)
    }
}

/// The list that a server gets when it restarts.
enum NewList<'a> {
    Same(&'a Arc<List>),
    /// The server keeps its current list.
    Own,
}

impl NewList<'_> {
    fn of(&self, model: &Model, server: usize) -> Option<Arc<List>> {
        match self {
            NewList::Same(list) => Some(Arc::clone(list)),
            NewList::Own => model.list(server).map(Arc::clone),
        }
    }
}

/// Simulates the orderings and picks the best: no stuck server, then no long write outage, then the fewest outages.
fn best_order(model: &Model, servers: Set, list: &NewList<'_>) -> Outcome {
    let cost = |order: &Outcome| (order.worst.max(Effect::Gap), order.gaps);
    let mut best: Option<Outcome> = None;
    for strategy in Strategy::ALL {
        let order = simulate(model.clone(), servers, list, *strategy);
        if best.is_none_or(|best| cost(&order) < cost(&best)) {
            best = Some(order);
        }
        if cost(&order) == (Effect::Gap, 0) {
            break;
        }
    }
    best.unwrap_or(Outcome { first: (0, Effect::Stuck), worst: Effect::Stuck, gaps: 0 })
}

/// The simulated outcome of one restart order.
#[derive(Clone, Copy, Debug)]
struct Outcome {
    first: (usize, Effect),
    worst: Effect,
    gaps: u32,
}

/// A strategy for ordering restarts.
#[derive(Clone, Copy, Debug)]
struct Strategy {
    /// Whether the leader goes first or last among the remaining voters.
    leader_first: bool,
    /// Whether servers that no running server lists yet go last.
    new_last: bool,
    /// Whether servers that lose their vote go last or first.
    demoted_last: bool,
}

impl Strategy {
    const ALL: &'static [Strategy] = &[
        Strategy::new(false, true, false),
        Strategy::new(true, true, false),
        Strategy::new(false, false, false),
        Strategy::new(true, false, false),
        Strategy::new(false, true, true),
        Strategy::new(true, true, true),
    ];

    const fn new(leader_first: bool, new_last: bool, demoted_last: bool) -> Strategy {
        Strategy { leader_first, new_last, demoted_last }
    }

    /// The server's rank in this order; lower ranks restart first.
    fn rank(self, model: &Model, server: usize, list: &List) -> u8 {
        let listed = |i: usize| model.list(i).is_some_and(|l| l.places[server] != 0);
        let votes_now = model.voting() & model.running() & bit(server) != 0;
        let votes_then = list.voters & bit(server) != 0;
        let place = model.list(server).map_or(0, |l| l.places[server]);
        let moves = place != 0 && list.places[server] != 0 && place != list.places[server];
        if self.new_last && !each(model.running()).any(listed) {
            3
        } else if votes_now && !votes_then {
            if self.demoted_last { 4 } else { 0 }
        } else if !votes_now || !votes_then || moves {
            0
        } else {
            self.voter_rank(model, server)
        }
    }

    /// The rank of a voter that stays: 1 or 2, to put the leader before or after the others.
    fn voter_rank(self, model: &Model, server: usize) -> u8 {
        1 + u8::from((model.leader() == Some(server)) != self.leader_first)
    }
}

/// Simulates the restarts in the given order.
fn simulate(mut model: Model, mut servers: Set, new: &NewList<'_>, strategy: Strategy) -> Outcome {
    let rank = |i: usize| new.of(&model, i).map_or(0, |list| strategy.rank(&model, i, &list));
    let ranks: Vec<(usize, u8)> = each(servers).map(|i| (i, rank(i))).collect();
    let mut order = Outcome { first: (0, Effect::None), worst: Effect::None, gaps: 0 };
    let mut begun = false;
    while servers != 0 {
        // Restarts can change the leader, so ranks 1 and 2 are recomputed.
        let rank = |(i, rank): &(usize, u8)| match rank {
            1 | 2 => (strategy.voter_rank(&model, *i), *i),
            rank => (*rank, *i),
        };
        let Some((_, server)) = ranks.iter().filter(|(i, _)| servers & bit(*i) != 0).map(rank).min() else {
            break;
        };
        servers &= !bit(server);
        let Some(list) = new.of(&model, server) else { continue };
        let leaves = list.members() & bit(server) == 0;
        let effect = if leaves { model.stop(bit(server)) } else { model.restart(server, list) };
        if !begun {
            order.first = (server, effect);
            begun = true;
        }
        order.gaps += u32::from(effect >= Effect::Gap);
        order.worst = order.worst.max(effect);
    }
    order
}

mod live;
#[cfg(test)]
mod tests;
