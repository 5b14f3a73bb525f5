//! Plans a membership change by reconfigs, for servers that support them.
//!
//! A reconfig commits with majorities of both the old and the new voters. So it can change any number of voters at once, absent
//! servers learn of it when they return, and nothing restarts.

use std::sync::Arc;

use super::{Act, Change, Move};
use crate::planner::model::{Effect, Life, List, Set, bit, each, set_of};

impl Change {
    /// The next move while `leader` leads.
    pub(super) fn next_live(&self, leader: usize) -> Option<Move> {
        let now = Arc::clone(self.model.list(leader)?);
        if let Some(step) = self.retire_all(self.goal.members() | now.members() | self.model.running()) {
            return Some(step);
        }
        let down = self.reachable() & !self.model.running();
        let moved = self.moved(&now);
        let returning = now.members() & self.goal.members() & !moved & down;
        if returning != 0 {
            return Some(start(returning, &now));
        }
        let new = self.goal.members() & !now.members() & down;
        if new != 0 {
            return Some(start(new, &self.list_with(now.voters)));
        }
        let is_kept_out = self.reachable() & self.model.running() & !self.model.serving();
        let list = self.list_with(now.voters);
        let would_join =
            |server: &usize| self.model.clone().restart(*server, Arc::clone(&list)) != Effect::Stuck;
        if let Some(server) = each(self.goal.members() & !now.members() & is_kept_out).find(would_join) {
            return Some(Move { act: Act::Restart, servers: bit(server), list, effect: Effect::None });
        }
        let next = self.next_list(&now, moved);
        let next = if self.is_joined(&now, &next) { next } else { self.with_one_more(&now, &next) };
        if next != *now && self.reachable() & bit(leader) != 0 && self.is_joined(&now, &next) {
            let servers = set_of((0..next.places.len()).filter(|i| differs(&now, &next, *i)));
            let effect = if next.voters & bit(leader) == 0 { Effect::Election } else { Effect::None };
            return Some(Move { act: Act::Reconfigure, servers, list: Arc::new(next), effect });
        }
        // Only restarts for changed settings remain.
        let same_members = now.voters == self.goal.voters && now.members() == self.goal.members();
        let list = if same_members { &self.goal } else { &now };
        let is_old = |i: &usize| self.outdated & bit(*i) != 0 || self.model.list(*i) != Some(list);
        let old = now.members() & self.goal.members() & self.model.running() & self.reachable();
        let old = set_of(each(old).filter(is_old));
        self.first_of(old, list).or_else(|| self.retire_all(now.members() | self.goal.members()))
    }

    /// Retires all servers except `others` and the kept ones.
    fn retire_all(&self, others: Set) -> Option<Move> {
        self.stop_for_good(self.model.configured() & self.reachable() & !others & !self.kept)
    }

    /// Members that move to another host. A stale server may already run there, but it does not serve.
    fn moved(&self, now: &List) -> Set {
        let both = now.members() & self.goal.members() & self.reachable() & !self.model.serving();
        set_of(each(both).filter(|i| now.places[*i] != self.goal.places[*i]))
    }

    /// The next list: the goal, once all its voters serve. Until then, lost or moved voters lose their votes and the others
    /// keep theirs.
    fn next_list(&self, now: &List, moved: Set) -> List {
        let here = (now.members() & !moved) | self.model.serving();
        let ready = now.voters | self.model.serving();
        let are_all_here = self.goal.voters & !(here & ready) == 0;
        let lost = moved
            | (now.voters & !self.goal.members() & (self.gone | (self.reachable() & !self.model.running())));
        let voters = if are_all_here { self.goal.voters } else { now.voters & !lost };
        let members = voters | (self.goal.members() & here);
        let place = |i: usize| match members & bit(i) != 0 {
            false => 0,
            // A leaving voter stays until all new ones serve.
            true if self.goal.places[i] == 0 => now.places[i],
            true => self.goal.places[i],
        };
        let votes = if are_all_here { self.goal.votes.clone() } else { now.votes_of(voters, &self.goal) };
        List { voters, places: (0..now.places.len()).map(place).collect(), votes }
    }

    /// Whether a quorum of `next` serves. A leader proposes no list without one.
    fn is_joined(&self, now: &List, next: &List) -> bool {
        next.is_quorum(self.model.serving() & if self.apache { now.voters } else { Set::MAX })
    }

    /// `now` plus one of the voters that `next` adds. This lets Apache ZooKeeper replace all voters, one per reconfig.
    fn with_one_more(&self, now: &List, next: &List) -> List {
        let new = next.voters & !now.voters & self.model.serving();
        if !self.apache || new == 0 {
            return next.clone();
        }
        let voters = now.voters | new.isolate_lowest_one();
        let place = |i: usize| match next.places[i] {
            place if place != 0 && (voters | now.members()) & bit(i) != 0 => place,
            _ => now.places[i],
        };
        let places = (0..now.places.len()).map(place).collect();
        List { voters, places, votes: now.votes_of(voters, &self.goal) }
    }

    /// The move when no server leads: start all known members at once. After a permanent loss of quorum, the remaining voters
    /// continue alone.
    pub(super) fn restore_live(&self) -> Option<Move> {
        let Some(now) = each(self.model.configured()).find_map(|i| self.model.list(i)) else {
            return self.restore();
        };
        let left = self.without_gone(now.voters);
        let list = if left == now.voters { Arc::clone(now) } else { self.list_with(left) };
        let is_due = |i: &usize| {
            self.model.life(*i) == Life::Down || left != now.voters || self.outdated & bit(*i) != 0
        };
        let servers = set_of(each(list.members() & self.reachable()).filter(is_due));
        let act = if servers & self.model.running() == 0 { Act::Start } else { Act::Restart };
        (servers != 0).then_some(Move { act, servers, list, effect: Effect::None })
    }
}

fn start(servers: Set, list: &Arc<List>) -> Move {
    Move { act: Act::Start, servers, list: Arc::clone(list), effect: Effect::None }
}

/// Whether a reconfig changes anything about a server.
fn differs(now: &List, next: &List, server: usize) -> bool {
    now.places[server] != next.places[server]
        || (now.voters ^ next.voters) & bit(server) != 0
        || now.votes.get(server) != next.votes.get(server)
}
