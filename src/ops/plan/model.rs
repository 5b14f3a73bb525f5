//! A model of an ensemble whose servers each count votes by a member list of their own.
//!
//! With static configuration files a server learns a changed list only when it restarts. While a change goes on the
//! lists differ. Then an election can find no leader, a server can fail to rejoin, and two groups of servers can each
//! be a majority. The model says what a restart or a stop would do before it is done.
//!
//! Deliberately absent: time, message loss, and the histories of the servers.

use std::collections::BTreeMap;
use std::sync::Arc;

use zkctl_proto::config::{Groups, Member, MemberList, PeerAddress, Role, is_quorum};
use zkctl_proto::ids::Sid;

/// A set of servers: one bit for each, in the order of their ids.
pub type Set = u64;

/// Largest number of servers that one plan can handle.
pub const SERVERS_MAX: usize = 64;

/// The servers in a set, in the order of their ids.
pub fn each(mut set: Set) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let next = set.trailing_zeros();
        set &= set.wrapping_sub(1);
        (next < Set::BITS).then_some(next as usize)
    })
}

/// The set of these servers.
pub fn set_of(servers: impl Iterator<Item = usize>) -> Set {
    servers.fold(0, |set, i| set | bit(i))
}

/// The set that holds one server.
pub fn bit(server: usize) -> Set {
    1 << server
}

/// A member list in the model's terms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct List {
    pub voters: Set,
    /// For each server a number that stands for the address the list gives it; 0 if the list does not name it.
    pub places: Vec<u8>,
    /// For each voter its group and its weight; empty if every voter counts once.
    pub votes: Vec<Option<(i64, u64)>>,
}

impl List {
    /// Whether these servers are a quorum.
    pub fn is_quorum(&self, set: Set) -> bool {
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

    /// The votes that these voters keep. One that has none here gets that of `other`.
    pub fn votes_of(&self, voters: Set, other: &List) -> Vec<Option<(i64, u64)>> {
        let theirs = |i: usize| other.votes.get(i).copied().flatten();
        let vote = |(i, own): (usize, &Option<_>)| own.or_else(|| theirs(i)).filter(|_| voters & bit(i) != 0);
        self.votes.iter().enumerate().map(vote).collect()
    }

    /// Voters and observers.
    pub fn members(&self) -> Set {
        set_of((0..self.places.len()).filter(|i| self.places[*i] != 0))
    }

    /// Number of voters that make a majority where every voter counts once.
    pub fn majority(&self) -> u32 {
        self.voters.count_ones() / 2 + 1
    }
}

/// Translates between member lists and the model: which server has which bit, which number stands for which address.
#[derive(Clone, Debug, Default)]
pub struct Registry {
    /// In ascending order.
    pub sids: Vec<Sid>,
    addresses: Vec<Vec<Vec<PeerAddress>>>,
}

impl Registry {
    /// For all servers that any of these lists names, and for `others`.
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

/// What a server does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Life {
    Down,
    /// It runs and does not answer. Nothing is expected of it until it is restarted.
    Hung,
    /// It runs and has no leader.
    Looking,
    Following,
    Leading,
}

/// What a step does to the ensemble's writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Effect {
    /// Writes go on.
    #[default]
    None,
    /// Another server is elected leader: writes wait for a moment.
    Election,
    /// Without the server there is no majority: writes wait until it is back.
    Gap,
    /// As `Gap`, and the election may take initLimit: the leader still counts a server that does not vote any more.
    LongGap,
    /// The server cannot rejoin, or nobody can lead.
    Stuck,
}

#[derive(Clone, Debug)]
struct Server {
    list: Arc<List>,
    life: Life,
}

/// Servers with their lists, and who leads. A server that is not set has no configuration.
#[derive(Clone, Debug)]
pub struct Model {
    servers: Vec<Option<Server>>,
}

impl Model {
    pub fn new(count: usize) -> Model {
        Model { servers: vec![None; count] }
    }

    pub fn set(&mut self, server: usize, list: Arc<List>, life: Life) {
        self.servers[server] = Some(Server { list, life });
    }

    /// Removes a server with its configuration.
    pub fn forget(&mut self, server: usize) {
        self.servers[server] = None;
    }

    /// The list a server counts by, or would if it were started.
    pub fn list(&self, server: usize) -> Option<&Arc<List>> {
        self.servers[server].as_ref().map(|s| &s.list)
    }

    pub fn life(&self, server: usize) -> Life {
        self.servers[server].as_ref().map_or(Life::Down, |s| s.life)
    }

    /// The servers for which this holds.
    fn those(&self, holds: impl Fn(usize, &Server) -> bool) -> Set {
        let found = self.servers.iter().enumerate().filter(|(i, s)| s.as_ref().is_some_and(|s| holds(*i, s)));
        set_of(found.map(|(i, _)| i))
    }

    /// Servers that have a configuration.
    pub fn configured(&self) -> Set {
        self.those(|_, _| true)
    }

    pub fn running(&self) -> Set {
        self.those(|_, s| s.life != Life::Down)
    }

    /// Running servers that can take part in something.
    fn awake(&self) -> Set {
        self.those(|_, s| !matches!(s.life, Life::Down | Life::Hung))
    }

    /// Servers that do not answer are taken to hang if the others are a majority that serves. If they are not, silence may
    /// have other reasons, and nothing is concluded from it.
    pub fn doubt(&mut self, silent: Set) {
        let followed = |leader: usize| self.counts_majority(leader, self.serving() & self.voting() & !silent);
        if self.leader().is_some_and(|leader| silent & bit(leader) == 0 && followed(leader)) {
            each(silent).for_each(|i| self.become_(i, Life::Hung));
        }
    }

    /// Servers that are voters by their own list.
    pub fn voting(&self) -> Set {
        self.those(|i, s| s.list.voters & bit(i) != 0)
    }

    /// Servers that follow, observe or lead.
    pub fn serving(&self) -> Set {
        self.those(|_, s| matches!(s.life, Life::Following | Life::Leading))
    }

    pub fn leader(&self) -> Option<usize> {
        self.servers.iter().position(|s| s.as_ref().is_some_and(|s| s.life == Life::Leading))
    }

    /// Whether `from`, which looks where its own list says, finds `to`.
    fn finds(&self, from: usize, to: usize) -> bool {
        let place = |of: usize| self.list(of).map_or(0, |list| list.places[to]);
        let (sought, actual) = (place(from), place(to));
        sought == 0 || actual == 0 || sought == actual
    }

    /// Whether two servers hear each other's votes. Of two servers, the one with the greater id connects.
    fn hear(&self, a: usize, b: usize) -> bool {
        self.finds(a.max(b), a.min(b))
    }

    /// Whether a server that looks for a leader can follow this one. It ignores leaders that are no voters by its list.
    fn can_follow(&self, server: usize, leader: usize) -> bool {
        let accepted = self.list(server).is_some_and(|list| list.voters & bit(leader) != 0);
        accepted && self.hear(server, leader) && self.finds(server, leader)
    }

    /// Whether `set` holds a majority by the list of `server`, as far as it hears them.
    fn has_majority(&self, server: usize, set: Set) -> bool {
        self.counts_majority(server, set_of(each(set).filter(|other| self.hear(server, *other))))
    }

    fn counts_majority(&self, server: usize, set: Set) -> bool {
        self.list(server).is_some_and(|list| list.is_quorum(set))
    }

    /// Those of `set` that can take part in an election: each sees a majority of its own list among them.
    fn electable(&self, set: Set) -> Set {
        let mut group = set & self.voting();
        loop {
            let kept = set_of(each(group).filter(|i| self.has_majority(*i, group)));
            if kept == group {
                return group;
            }
            group = kept;
        }
    }

    /// Holds an election among the running servers but `without`. Returns whether there is a leader.
    pub fn elect(&mut self, without: Option<usize>) -> bool {
        each(self.awake()).for_each(|i| self.become_(i, Life::Looking));
        let group = self.electable(self.awake() & !without.map_or(0, bit));
        let followers =
            |leader: usize| set_of(each(group).filter(|i| *i == leader || self.can_follow(*i, leader)));
        // All have the same history here, so the greatest id that a majority can follow wins.
        let winner = each(group).filter(|i| self.counts_majority(*i, followers(*i))).last();
        let Some(winner) = winner else { return false };
        for i in each(followers(winner)) {
            self.become_(i, if i == winner { Life::Leading } else { Life::Following });
        }
        self.join_all(without);
        true
    }

    /// What servers come to by themselves: the leader stays if a majority follows it, else there is an election.
    #[cfg(test)]
    pub fn settle(&mut self) {
        self.join_all(None);
        if !self.leader().is_some_and(|leader| self.is_followed(leader)) {
            self.elect(None);
        }
    }

    fn become_(&mut self, server: usize, life: Life) {
        if let Some(server) = &mut self.servers[server] {
            server.life = life;
        }
    }

    /// Each server that looks for a leader joins the present one if enough voters of its list follow it.
    fn join_all(&mut self, without: Option<usize>) {
        let Some(leader) = self.leader() else { return };
        for i in each(self.awake() & !self.serving() & !without.map_or(0, bit)) {
            if self.can_follow(i, leader) && self.has_majority(i, self.serving() & self.voting()) {
                self.become_(i, Life::Following);
            }
        }
    }

    /// What happens to writes while `servers` are down, if they stop now.
    fn lose(&mut self, servers: Set) -> Effect {
        let led = self.leader();
        for i in each(servers) {
            self.become_(i, Life::Down);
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

    /// Stops servers for good.
    pub fn stop(&mut self, servers: Set) -> Effect {
        self.lose(servers)
    }

    /// Starts a server, or restarts it, with a list.
    pub fn restart(&mut self, server: usize, list: Arc<List>) -> Effect {
        let was_up = self.life(server) != Life::Down;
        let mut effect = if was_up { self.lose(bit(server)) } else { Effect::None };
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
    pub fn restart_together(&mut self, servers: Set, list: impl Fn(usize) -> Arc<List>) {
        for i in each(servers) {
            self.set(i, list(i), Life::Looking);
        }
        self.elect(None);
    }

    /// How many voters would be up if these servers stopped, and how many are needed where every voter counts once. `None` if writes
    /// go on.
    pub fn missing_without(&self, servers: Set) -> Option<(u32, Option<u32>)> {
        let mut then = self.clone();
        if self.leader().is_some() && then.lose(servers) < Effect::Gap {
            return None;
        }
        let rest = self.serving() & self.voting() & !servers;
        let counts = each(self.voting()).filter_map(|i| self.list(i)).map(|list| {
            let up = (list.voters & rest).count_ones();
            (up, Some(list.majority()).filter(|_| list.votes.is_empty()))
        });
        let missing = |(up, needed): &(u32, Option<u32>)| needed.map(|needed| needed.saturating_sub(*up));
        Some(counts.min_by_key(missing).unwrap_or((0, Some(1))))
    }

    /// The voters that can acknowledge the writes of a leader: those on its list that accept it as a leader and can
    /// follow it, since a majority of their own lists does so too.
    pub fn supporters(&self, leader: usize) -> Set {
        let accepts = |i: &usize| self.list(*i).is_some_and(|list| list.voters & bit(leader) != 0);
        let mut group = set_of(each(self.voting()).filter(accepts));
        loop {
            let kept = set_of(each(group).filter(|i| self.counts_majority(*i, group)));
            if kept == group {
                let led = group & bit(leader) != 0;
                return if led { group & self.list(leader).map_or(0, |list| list.voters) } else { 0 };
            }
            group = kept;
        }
    }

    /// Every server that could lead, with the voters that could acknowledge its writes and how many have to.
    pub fn possible_leaders(&self) -> Vec<Majorities> {
        each(self.voting())
            .filter_map(|leader| {
                let (list, supporters) = (self.list(leader)?, self.supporters(leader));
                let majorities = Majorities { leader, supporters, needed: list.majority() };
                list.is_quorum(supporters).then_some(majorities)
            })
            .collect()
    }

    /// Two servers that could lead at the same time, each with a majority by its own list; `None` if any two majorities
    /// have a common member. Servers that are down count, since they may return.
    pub fn split(&self) -> Option<(usize, usize)> {
        let all = self.possible_leaders();
        let pairs = all.iter().enumerate().flat_map(|(n, a)| all[n + 1..].iter().map(move |b| (a, b)));
        pairs.filter(|(a, b)| self.can_miss(a, b)).map(|(a, b)| (a.leader, b.leader)).next()
    }

    /// Whether two leaders can have quorums without a common member.
    fn can_miss(&self, a: &Majorities, b: &Majorities) -> bool {
        let (Some(of_a), Some(of_b)) = (self.list(a.leader), self.list(b.leader)) else { return false };
        if of_a.votes.is_empty() && of_b.votes.is_empty() {
            return a.can_miss(b);
        }
        // Servers that run get other weights with a reconfig alone, and then all have the same list.
        of_a.voters != of_b.voters || of_a.votes != of_b.votes
    }
}

/// The majorities that a leader can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Majorities {
    pub leader: usize,
    pub supporters: Set,
    pub needed: u32,
}

impl Majorities {
    /// Whether each can have a majority without a common member.
    pub fn can_miss(&self, other: &Majorities) -> bool {
        let common = (self.supporters & other.supporters).count_ones();
        let from_common = |own: &Majorities| own.needed.saturating_sub(own.supporters.count_ones() - common);
        from_common(self) + from_common(other) <= common
    }
}
