//! A model of an ensemble in which each server counts votes by its own member list.
//!
//! With static configuration, a server learns a new list only when it restarts, so lists differ during a change. An
//! election can then fail, a server can fail to rejoin, and two disjoint groups can each be a majority. The model
//! predicts the effect of a restart or a stop.
//!
//! It does not model time, message loss or the servers' txn histories.

use std::collections::BTreeMap;
use std::sync::Arc;

use zkctl_proto::config::{Groups, Member, MemberList, PeerAddress, Role, is_quorum};
use zkctl_proto::ids::Sid;

/// A set of servers: one bit for each, in the order of their ids.
pub type Set = u64;

/// Largest number of servers that one plan can handle.
pub(crate) const SERVERS_MAX: usize = 64;

/// The servers in a set, in the order of their ids.
pub(crate) fn each(mut set: Set) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let next = set.trailing_zeros();
        set &= set.wrapping_sub(1);
        (next < Set::BITS).then_some(next as usize)
    })
}

pub(crate) fn set_of(servers: impl Iterator<Item = usize>) -> Set {
    servers.fold(0, |set, i| set | bit(i))
}

/// The set that contains only `server`.
pub(crate) fn bit(server: usize) -> Set {
    1 << server
}

/// Removes servers from `group` until `stays(server, group)` holds for all that remain.
fn shrink(group: Set, stays: impl Fn(usize, Set) -> bool) -> Set {
    let kept = set_of(each(group).filter(|i| stays(*i, group)));
    if kept == group { group } else { shrink(kept, stays) }
}

/// A member list in the model's terms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct List {
    pub voters: Set,
    /// For each server, the `Registry`'s number for its address in this list; 0 if it is not a member.
    pub places: Vec<u8>,
    /// For each voter its group and its weight; empty if every voter counts once.
    pub votes: Vec<Option<(i64, u64)>>,
}

impl List {
    /// Whether these servers are a quorum.
    pub(crate) fn is_quorum(&self, set: Set) -> bool {
        if self.votes.is_empty() {
            let count = |set: Set| u64::from(set.count_ones());
            return is_quorum([(count(self.voters & set), count(self.voters))]);
        }
        let mut groups: BTreeMap<i64, (u64, u64)> = BTreeMap::new();
        for (i, vote) in self.votes.iter().enumerate() {
            let Some((group, weight)) = vote else { continue };
            let (have, all) = groups.entry(*group).or_default();
            *have += if set & bit(i) != 0 { *weight } else { 0 };
            *all += weight;
        }
        is_quorum(groups.into_values())
    }

    /// The groups and weights of `voters`. A voter that has none in this list gets those from `other`.
    pub(crate) fn votes_of(&self, voters: Set, other: &List) -> Vec<Option<(i64, u64)>> {
        let theirs = |i: usize| other.votes.get(i).copied().flatten();
        let vote = |(i, own): (usize, &Option<_>)| own.or_else(|| theirs(i)).filter(|_| voters & bit(i) != 0);
        self.votes.iter().enumerate().map(vote).collect()
    }

    /// Voters and observers.
    pub(crate) fn members(&self) -> Set {
        set_of((0..self.places.len()).filter(|i| self.places[*i] != 0))
    }

    /// The size of a majority, ignoring groups and weights.
    pub(crate) fn majority(&self) -> u32 {
        self.voters.count_ones() / 2 + 1
    }
}

/// Translates between member lists and the model: maps server ids to bits, and addresses to numbers.
#[derive(Clone, Debug, Default)]
pub struct Registry {
    /// In ascending order.
    pub sids: Vec<Sid>,
    addresses: Vec<Vec<Vec<PeerAddress>>>,
}

impl Registry {
    /// Registers all servers in `lists` and `others`. Only the `SERVERS_MAX` lowest ids are kept.
    pub fn new<'a>(
        lists: impl IntoIterator<Item = &'a MemberList>,
        others: impl IntoIterator<Item = Sid>,
    ) -> Registry {
        let listed = lists.into_iter().flat_map(|list| list.members.iter().map(|m| m.sid));
        let mut sids: Vec<Sid> = listed.chain(others).collect();
        sids.sort_unstable();
        sids.dedup();
        sids.truncate(SERVERS_MAX);
        Registry { addresses: vec![Vec::new(); sids.len()], sids }
    }

    pub fn index(&self, sid: Sid) -> Option<usize> {
        self.sids.binary_search(&sid).ok()
    }

    pub fn list(&mut self, members: &MemberList) -> Arc<List> {
        let vote = |groups: &Groups| self.sids.iter().map(|sid| groups.vote_of(*sid)).collect();
        let votes = members.groups.as_ref().map(vote).unwrap_or_default();
        let mut list = List { voters: 0, places: vec![0; self.sids.len()], votes };
        for member in &members.members {
            let Some(i) = self.index(member.sid) else { continue };
            let known = &mut self.addresses[i];
            let place = known.iter().position(|a| *a == member.addresses).unwrap_or_else(|| {
                known.push(member.addresses.clone());
                known.len() - 1
            });
            list.places[i] = u8::try_from(place + 1).unwrap_or(u8::MAX);
            if member.votes() {
                list.voters |= bit(i);
            }
        }
        Arc::new(list)
    }

    /// The member list that `list` stands for.
    pub fn member_list(&self, list: &List) -> MemberList {
        let member = |i: usize| Member {
            sid: self.sids[i],
            addresses: self.addresses[i][usize::from(list.places[i]) - 1].clone(),
            role: if list.voters & bit(i) != 0 { Role::Participant } else { Role::Observer },
            client: None,
            secure_client: None,
        };
        let votes = self.sids.iter().zip(&list.votes).filter_map(|(sid, vote)| Some((*sid, (*vote)?)));
        let groups = (!list.votes.is_empty()).then(|| votes.collect());
        MemberList { members: each(list.members()).map(member).collect(), version: 0, groups }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Life {
    Down,
    /// Running but unresponsive. It takes no part in the ensemble until it is restarted.
    Hung,
    /// Running, without a leader.
    Looking,
    Following,
    Leading,
}

/// The effect of a step on write availability, from harmless to worst.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// Writes continue.
    #[default]
    None,
    /// Writes pause briefly while another leader is elected.
    Election,
    /// The quorum is lost: writes wait until the server is back.
    Gap,
    /// Like `Gap`, but the election may take initLimit, because the leader still counts a server that no longer votes.
    LongGap,
    /// The server cannot rejoin, or no leader can be elected.
    Stuck,
}

#[derive(Clone, Debug)]
struct ServerState {
    list: Arc<List>,
    life: Life,
}

/// The list and state of each server. A server that was never `set` has no configuration.
#[derive(Clone, Debug)]
pub struct Model {
    servers: Vec<Option<ServerState>>,
}

impl Model {
    pub fn new(count: usize) -> Model {
        Model { servers: vec![None; count] }
    }

    pub fn set(&mut self, server: usize, list: Arc<List>, life: Life) {
        self.servers[server] = Some(ServerState { list, life });
    }

    pub(crate) fn forget(&mut self, server: usize) {
        self.servers[server] = None;
    }

    /// The list that a server uses, or would use if it were started.
    pub(crate) fn list(&self, server: usize) -> Option<&Arc<List>> {
        self.servers[server].as_ref().map(|s| &s.list)
    }

    pub(crate) fn life(&self, server: usize) -> Life {
        self.servers[server].as_ref().map_or(Life::Down, |s| s.life)
    }

    /// The configured servers that satisfy a predicate.
    fn matching(&self, holds: impl Fn(usize, &ServerState) -> bool) -> Set {
        let found = self.servers.iter().enumerate().filter(|(i, s)| s.as_ref().is_some_and(|s| holds(*i, s)));
        set_of(found.map(|(i, _)| i))
    }

    /// Servers that have a configuration.
    pub(crate) fn configured(&self) -> Set {
        self.matching(|_, _| true)
    }

    pub(crate) fn running(&self) -> Set {
        self.matching(|_, s| s.life != Life::Down)
    }

    /// Servers that are neither down nor hung.
    fn responsive(&self) -> Set {
        self.matching(|_, s| !matches!(s.life, Life::Down | Life::Hung))
    }

    /// Marks the `silent` servers as hung if the others form a serving majority. Otherwise their silence may have other
    /// causes, and nothing is concluded.
    pub(crate) fn doubt(&mut self, silent: Set) {
        let followed = |leader: usize| self.counts_majority(leader, self.serving() & self.voting() & !silent);
        if self.leader().is_some_and(|leader| silent & bit(leader) == 0 && followed(leader)) {
            each(silent).for_each(|i| self.set_life(i, Life::Hung));
        }
    }

    /// Servers that are voters by their own list.
    pub(crate) fn voting(&self) -> Set {
        self.matching(|i, s| s.list.voters & bit(i) != 0)
    }

    /// Servers that follow, observe or lead.
    pub fn serving(&self) -> Set {
        self.matching(|_, s| matches!(s.life, Life::Following | Life::Leading))
    }

    pub(crate) fn leader(&self) -> Option<usize> {
        self.servers.iter().position(|s| s.as_ref().is_some_and(|s| s.life == Life::Leading))
    }

    /// Whether the address of `to` in the list of `from` is the one that `to` listens on.
    fn knows_address(&self, from: usize, to: usize) -> bool {
        let place = |of: usize| self.list(of).map_or(0, |list| list.places[to]);
        let (sought, actual) = (place(from), place(to));
        sought == 0 || actual == 0 || sought == actual
    }

    /// Whether two servers can exchange votes. The one with the greater id opens the connection.
    fn can_connect(&self, a: usize, b: usize) -> bool {
        self.knows_address(a.max(b), a.min(b))
    }

    /// Whether `server` can follow `leader`. A server ignores a leader that is not a voter in its own list.
    fn can_follow(&self, server: usize, leader: usize) -> bool {
        let accepted = self.list(server).is_some_and(|list| list.voters & bit(leader) != 0);
        accepted && self.can_connect(server, leader) && self.knows_address(server, leader)
    }

    /// Whether the servers in `set` that `server` can exchange votes with are a quorum by its list.
    fn has_majority(&self, server: usize, set: Set) -> bool {
        self.counts_majority(server, set_of(each(set).filter(|other| self.can_connect(server, *other))))
    }

    fn counts_majority(&self, server: usize, set: Set) -> bool {
        self.list(server).is_some_and(|list| list.is_quorum(set))
    }

    /// The servers in `set` that can hold an election: each finds a quorum of its own list among them.
    fn electable(&self, set: Set) -> Set {
        shrink(set & self.voting(), |i, group| self.has_majority(i, group))
    }

    /// Holds an election among the responsive servers except `without`. Returns whether a leader was elected.
    pub(crate) fn elect(&mut self, without: Option<usize>) -> bool {
        each(self.responsive()).for_each(|i| self.set_life(i, Life::Looking));
        let group = self.electable(self.responsive() & !without.map_or(0, bit));
        let followers =
            |leader: usize| set_of(each(group).filter(|i| *i == leader || self.can_follow(*i, leader)));
        // All histories are equal in the model, so the greatest id that a majority can follow wins.
        let winner = each(group).filter(|i| self.counts_majority(*i, followers(*i))).last();
        let Some(winner) = winner else { return false };
        for i in each(followers(winner)) {
            self.set_life(i, if i == winner { Life::Leading } else { Life::Following });
        }
        self.join_all(without);
        true
    }

    fn set_life(&mut self, server: usize, life: Life) {
        if let Some(server) = &mut self.servers[server] {
            server.life = life;
        }
    }

    /// Each looking server joins the current leader if a quorum of its own list is serving.
    fn join_all(&mut self, without: Option<usize>) {
        let Some(leader) = self.leader() else { return };
        for i in each(self.responsive() & !self.serving() & !without.map_or(0, bit)) {
            if self.can_follow(i, leader) && self.has_majority(i, self.serving() & self.voting()) {
                self.set_life(i, Life::Following);
            }
        }
    }

    /// Marks `servers` as down, and returns the effect on writes.
    pub(crate) fn stop(&mut self, servers: Set) -> Effect {
        let led = self.leader();
        for i in each(servers) {
            self.set_life(i, Life::Down);
        }
        if led.is_none() || led.is_some_and(|leader| self.leader() == led && self.is_followed(leader)) {
            return Effect::None;
        }
        let miscounts = self.leader().is_some_and(|leader| self.counts_majority(leader, self.serving()));
        match self.elect(None) {
            true => Effect::Election,
            false if miscounts => Effect::LongGap,
            false => Effect::Gap,
        }
    }

    /// Whether a majority of the leader's list follows it. Observers do not count, whatever the leader's list says.
    fn is_followed(&self, leader: usize) -> bool {
        self.counts_majority(leader, self.serving() & self.voting())
    }

    /// Starts a server, or restarts it, with a list.
    pub(crate) fn restart(&mut self, server: usize, list: Arc<List>) -> Effect {
        let was_up = self.life(server) != Life::Down;
        let mut effect = if was_up { self.stop(bit(server)) } else { Effect::None };
        self.set(server, list, Life::Looking);
        if self.leader().is_none() {
            if !self.elect(None) {
                return Effect::Stuck;
            }
            effect = if was_up { effect.max(Effect::Gap) } else { effect };
        }
        self.join_all(None);
        if self.serving() & bit(server) != 0 { effect } else { Effect::Stuck }
    }

    /// Restarts or starts servers at the same time.
    pub(crate) fn restart_together(&mut self, servers: Set, list: impl Fn(usize) -> Arc<List>) {
        for i in each(servers) {
            self.set(i, list(i), Life::Looking);
        }
        self.elect(None);
    }

    /// If stopping `servers` would halt writes: how many voters would remain, and how many are needed (`None` with
    /// groups and weights). `None` if writes would continue.
    pub(crate) fn missing_without(&self, servers: Set) -> Option<(u32, Option<u32>)> {
        let mut then = self.clone();
        if self.leader().is_some() && then.stop(servers) < Effect::Gap {
            return None;
        }
        let rest = self.serving() & self.voting() & !servers;
        let counts = each(self.voting()).filter_map(|i| self.list(i)).map(|list| {
            let up = (list.voters & rest).count_ones();
            (up, list.votes.is_empty().then_some(list.majority()))
        });
        let missing = |(up, needed): &(u32, Option<u32>)| needed.map(|needed| needed.saturating_sub(*up));
        Some(counts.min_by_key(missing).unwrap_or((0, Some(1))))
    }

    /// The voters in a leader's list that could acknowledge its writes: each accepts it as leader, as does a quorum of
    /// that voter's own list.
    fn supporters(&self, leader: usize) -> Set {
        let accepts = |i: &usize| self.list(*i).is_some_and(|list| list.voters & bit(leader) != 0);
        let group =
            shrink(set_of(each(self.voting()).filter(accepts)), |i, group| self.counts_majority(i, group));
        if group & bit(leader) != 0 { group & self.list(leader).map_or(0, |list| list.voters) } else { 0 }
    }

    /// Every server that could lead, with its possible quorums.
    pub(crate) fn possible_leaders(&self) -> Vec<Majorities> {
        each(self.voting())
            .filter_map(|leader| {
                let (list, supporters) = (self.list(leader)?, self.supporters(leader));
                let majorities = Majorities { leader, supporters, needed: list.majority() };
                list.is_quorum(supporters).then_some(majorities)
            })
            .collect()
    }

    /// Two servers that could lead at the same time (split brain), each with a majority by its own list; `None` if all
    /// majorities intersect. Servers that are down count, since they may return.
    pub(crate) fn split(&self) -> Option<(usize, usize)> {
        let all = self.possible_leaders();
        let pairs = all.iter().enumerate().flat_map(|(n, a)| all[n + 1..].iter().map(move |b| (a, b)));
        pairs.filter(|(a, b)| self.can_miss(a, b)).map(|(a, b)| (a.leader, b.leader)).next()
    }

    /// Whether two leaders can have disjoint quorums.
    fn can_miss(&self, a: &Majorities, b: &Majorities) -> bool {
        let (Some(of_a), Some(of_b)) = (self.list(a.leader), self.list(b.leader)) else { return false };
        if of_a.votes.is_empty() && of_b.votes.is_empty() {
            return a.can_miss(b);
        }
        // Running servers change weights only by reconfig, which gives all the same list. Any difference is unsafe.
        of_a.voters != of_b.voters || of_a.votes != of_b.votes
    }
}

/// The possible quorums of a leader: any `needed` of its `supporters`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Majorities {
    pub leader: usize,
    pub supporters: Set,
    pub needed: u32,
}

impl Majorities {
    /// Whether the two leaders can have disjoint majorities.
    pub(crate) fn can_miss(&self, other: &Majorities) -> bool {
        let common = (self.supporters & other.supporters).count_ones();
        let from_common = |own: &Majorities| own.needed.saturating_sub(own.supporters.count_ones() - common);
        from_common(self) + from_common(other) <= common
    }
}
