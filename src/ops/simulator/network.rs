//! All modelled hosts, and the elections among their servers. Each server decides by its own member list and its own database, and
//! finds its peers by their addresses. Nothing here uses the planner's model.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::machine::{Machine, ServerProcess, State, StoredMembers, Txn, Writes, writes_in};
use super::secret::ClientSession;
use crate::hosts::agent::Mode;
use crate::hosts::agent::protocol::NodeSpec;
use zkctl_proto::config::{Member, MemberList};
use zkctl_proto::ids::Sid;
use zkctl_proto::zxid::{Epoch, Zxid};

/// The cluster that the stories are about.
pub(super) const CLUSTER: &str = "prod";

/// The length of one round of a crash loop: a server tries its address for three seconds, and systemd waits for one.
const ROUND_SECONDS: usize = 4;

/// A running server, and the position of its machine.
pub(super) type Placed<'a> = (usize, &'a ServerProcess);

#[derive(Clone, Debug)]
pub(super) struct Network {
    pub(super) machines: Vec<Machine>,
    /// The last pid, txn number or database number.
    pub(super) counter: u32,
    /// The acknowledged writes that the ensemble must serve.
    pub(super) owed: Writes,
    /// The acknowledged writes that no command may delete from all disks.
    pub(super) kept: Writes,
    pub(super) sessions: Vec<ClientSession>,
    /// Each time that a session has expired, or a server was locked out.
    pub(super) secret_faults: Vec<String>,
}

pub(super) fn address(host: usize) -> String {
    format!("10.0.0.{host}")
}

pub(super) fn host_name(host: usize) -> String {
    format!("h{host}.test")
}

impl Network {
    /// Hosts are numbered from 1.
    pub(super) fn new(hosts: usize) -> Network {
        let machine = |host| Machine { ip: address(host), name: host_name(host), ..Machine::default() };
        let (owed, kept, sessions, secret_faults) = Default::default();
        Network {
            machines: (1..=hosts).map(machine).collect(),
            counter: 0,
            owed,
            kept,
            sessions,
            secret_faults,
        }
    }

    pub(super) fn host(&mut self, number: usize) -> &mut Machine {
        &mut self.machines[number - 1]
    }

    fn next_number(&mut self) -> u32 {
        self.counter += 1;
        self.counter
    }

    /// The position of the running machine that has an address.
    pub(super) fn route(&self, address: &str) -> Option<usize> {
        self.machines.iter().position(|machine| !machine.is_off && machine.has_address(address))
    }

    /// Like `route`, if ssh reaches the machine.
    pub(super) fn ssh(&self, address: &str) -> Option<usize> {
        self.route(address).filter(|at| !self.machines[*at].blocks_ssh)
    }

    pub(super) fn servers(&self) -> impl Iterator<Item = Placed<'_>> {
        let machines = self.machines.iter().enumerate();
        machines.flat_map(|(at, machine)| machine.servers.iter().map(move |server| (at, server)))
    }

    fn server(&self, pid: i32) -> Option<Placed<'_>> {
        self.servers().find(|(_, server)| server.pid == pid)
    }

    pub(super) fn server_mut(&mut self, pid: i32) -> &mut ServerProcess {
        let mut servers = self.machines.iter_mut().flat_map(|machine| &mut machine.servers);
        servers.find(|server| server.pid == pid).unwrap()
    }

    pub(super) fn leaders(&self) -> impl Iterator<Item = Placed<'_>> {
        self.servers().filter(|(_, server)| server.state == State::Leading)
    }

    pub(super) fn leader_of<'a>(&'a self, server: &ServerProcess) -> Option<Placed<'a>> {
        match server.state {
            State::Looking => None,
            State::Following(leader) => self.server(leader),
            State::Leading => self.server(server.pid),
        }
    }

    /// A leader, and the servers that follow or observe it.
    pub(super) fn ensemble_of(&self, leader: i32) -> impl Iterator<Item = Placed<'_>> {
        self.servers().filter(move |(_, it)| it.pid == leader || it.state == State::Following(leader))
    }

    pub(super) fn mode(&self, server: &ServerProcess) -> Option<Mode> {
        let (_, leader) = self.leader_of(server)?;
        Some(if leader.pid == server.pid {
            Mode::Leader
        } else if server.votes() {
            Mode::Follower
        } else {
            Mode::Observer
        })
    }

    /// Whether the server's leader has a quorum. A leader that has lost it steps down when the network settles.
    pub(super) fn acknowledges_writes(&self, server: &ServerProcess) -> bool {
        let has_quorum =
            |(_, leader): Placed<'_>| Network::is_quorum(&leader.members, self.ensemble_of(leader.pid));
        self.leader_of(server).is_some_and(has_quorum)
    }

    /// A server that serves does not notice that its database is marked as untrusted.
    pub(super) fn history(&self, (at, server): Placed<'_>) -> Option<Vec<Txn>> {
        let (machine, NodeSpec { data, txlog, .. }) = (&self.machines[at], &*server.spec);
        if server.state == State::Looking { machine.history(data, txlog) } else { machine.txns(data, txlog) }
    }

    pub(super) fn writes_of(&self, server: Placed<'_>) -> Writes {
        writes_in(&self.history(server).unwrap_or_default())
    }

    fn current_epoch(&self, (at, server): Placed<'_>) -> u32 {
        self.machines[at].directory(&server.spec.data).map_or(0, |data| data.current_epoch)
    }

    fn accepted_epoch(&self, (at, server): Placed<'_>) -> u32 {
        self.machines[at].directory(&server.spec.data).map_or(0, |data| data.accepted_epoch)
    }

    pub(super) fn last_zxid(&self, (at, server): Placed<'_>) -> Zxid {
        let machine = &self.machines[at];
        let logged = machine.directory(&server.spec.txlog).and_then(|txlog| txlog.log.last());
        let in_snapshot = || machine.directory(&server.spec.data)?.snapshot.as_ref()?.last();
        logged.or_else(in_snapshot).map_or(Zxid::ZERO, |txn| txn.zxid)
    }

    /// Whether a server accepts connections on a port. Only a leader listens on its quorum port.
    pub(super) fn listens(&self, address: &str, port: u16) -> bool {
        let listens = |server: &ServerProcess| {
            let [client, quorum, election] = server.spec.ports;
            port == client || port == election || (port == quorum && server.state == State::Leading)
        };
        self.route(address).is_some_and(|at| self.machines[at].servers.iter().any(listens))
    }

    /// Starts a server unless it runs.
    pub(super) fn start(&mut self, at: usize, dir: &str) -> Result<i32, String> {
        let Machine { servers, attempts, .. } = &self.machines[at];
        if let Some(process) = servers.iter().chain(attempts).find(|it| it.spec.dir == dir) {
            return Ok(process.pid);
        }
        let pid = self.next_number() as i32;
        self.machines[at].start(dir, pid).map(|()| pid)
    }

    /// Lets systemd start what it can, and the servers elect and join their leaders.
    pub(super) fn settle(&mut self) {
        for at in 0..self.machines.len() {
            for dir in self.machines[at].active.clone() {
                let _ = self.start(at, &dir);
            }
        }
        while self.step_down() || self.learn_lists() || self.join() || self.elect() {}
    }

    /// A second passes for the crash loops of a machine.
    pub(super) fn pass_second(&mut self, at: usize) {
        let machine = &mut self.machines[at];
        machine.seconds += 1;
        if machine.seconds.is_multiple_of(ROUND_SECONDS) {
            machine.attempts.clear();
        } else if machine.shows_attempts && machine.attempts.is_empty() {
            self.settle();
        }
    }

    /// The time between two commands passes. Crash loops begin new attempts, which are out of step from host to host.
    pub(super) fn pass_minute(&mut self) {
        if self.machines.iter().any(|machine| machine.shows_attempts) {
            for (at, machine) in self.machines.iter_mut().enumerate() {
                machine.seconds = at;
                machine.attempts.clear();
            }
            self.settle();
        }
    }

    /// Whether a member list leads to this server.
    fn leads_to(&self, list: &MemberList, (at, server): Placed<'_>) -> bool {
        let is_there = |member: &Member| {
            let address = member.address();
            let port = server.members.get(server.sid).map(|own| own.address().election_port);
            self.machines[at].has_address(&address.host) && port == Some(address.election_port)
        };
        list.get(server.sid).is_some_and(is_there)
    }

    /// Whether two servers can exchange votes. The one with the greater id opens the connection, and knows servers outside its list
    /// by what they have told it.
    fn can_connect(&self, one: Placed<'_>, other: Placed<'_>) -> bool {
        let (lower, higher) = if one.1.sid < other.1.sid { (one, other) } else { (other, one) };
        higher.1.members.get(lower.1.sid).is_none() || self.leads_to(&higher.1.members, lower)
    }

    fn is_quorum<'a>(list: &MemberList, servers: impl Iterator<Item = Placed<'a>>) -> bool {
        let voters: BTreeSet<Sid> = servers.filter(|(_, it)| it.votes()).map(|(_, it)| it.sid).collect();
        list.is_quorum(|sid| voters.contains(&sid))
    }

    fn step_down(&mut self) -> bool {
        let must = |(_, server): &Placed<'_>| match server.state {
            State::Looking => false,
            State::Following(leader) => self.server(leader).is_none_or(|(_, it)| it.state != State::Leading),
            State::Leading => {
                !server.votes() || !Network::is_quorum(&server.members, self.ensemble_of(server.pid))
            }
        };
        let pid = self.servers().find(must).map(|(_, server)| server.pid);
        pid.map(|pid| self.server_mut(pid).state = State::Looking).is_some()
    }

    /// Votes carry member lists, so a looking server learns of reconfigs from the peers in its own list.
    fn learn_lists(&mut self) -> bool {
        let newer = |(_, server): Placed<'_>| {
            let knows_more = |peer: &Placed<'_>| {
                peer.1.members.version > server.members.version
                    && self.leads_to(&server.members, *peer)
                    && server.credentials.can_connect(&peer.1.credentials)
            };
            // The only voter of a list needs no vote of another server.
            let is_alone = server.members.is_quorum(|sid| sid == server.sid);
            let is_learning = server.state == State::Looking && server.reconfigures && !is_alone;
            let (_, peer) = self.servers().find(knows_more).filter(|_| is_learning)?;
            Some((server.pid, Arc::clone(&peer.members)))
        };
        let found = self.servers().find_map(newer);
        found.map(|(pid, list)| self.adopt(pid, list)).is_some()
    }

    fn adopt(&mut self, pid: i32, list: Arc<MemberList>) {
        let (at, server) = self.server(pid).map(|(at, server)| (at, server.clone())).unwrap();
        let machine = &mut self.machines[at];
        machine.write(&server.spec.state_file(), &list.to_dynamic_text());
        if server.is_apache() {
            machine.write_dynamic_file(&server.spec, &list);
        } else {
            let stored = &mut machine.directory_mut(&server.spec.data).members;
            let mut replaced = stored.take().map(|stored| stored.replaced).unwrap_or_default();
            replaced.extend([server.configured, server.members]);
            *stored = Some(StoredMembers { decided: Arc::clone(&list), replaced });
        }
        self.server_mut(pid).members = list;
    }

    /// Whether `server` would take `leader` as its leader, and the leader would admit it.
    fn may_follow(&self, server: &ServerProcess, leader: Placed<'_>) -> bool {
        let is_its_voter =
            |member: &Member| member.votes() && self.machines[leader.0].has_address(&member.address().host);
        let is_voter = server.members.get(leader.1.sid).is_some_and(is_its_voter);
        let is_replaced = leader.1.joined.get(&server.sid) > server.joined.get(&server.sid);
        let is_checked = [leader.1, server].iter().all(|it| it.reconfigures && !it.is_apache());
        is_voter && !(is_replaced && is_checked) && server.credentials.can_connect(&leader.1.credentials)
    }

    fn join(&mut self) -> bool {
        let can_join = |joiner: Placed<'_>, leader: Placed<'_>| {
            let ensemble = || self.ensemble_of(leader.1.pid);
            let is_member = leader.1.members.get(joiner.1.sid).is_some();
            self.may_follow(joiner.1, leader)
                && (self.leads_to(&joiner.1.members, leader) || self.can_connect(joiner, leader))
                && Network::is_quorum(&joiner.1.members, ensemble().chain(is_member.then_some(joiner)))
                && ensemble().all(|(_, other)| other.sid != joiner.1.sid)
                && self.accepted_epoch(joiner) <= self.current_epoch(leader)
        };
        let is_looking = |(_, server): &Placed<'_>| server.state == State::Looking;
        let found = self.servers().filter(is_looking).find_map(|joiner| {
            Some((joiner.1.pid, self.leaders().find(|leader| can_join(joiner, *leader))?.1.pid))
        });
        found.map(|(joiner, leader)| self.follow(joiner, leader)).is_some()
    }

    fn follow(&mut self, pid: i32, leader: i32) {
        let placed = self.server(leader).unwrap();
        let (history, epoch) = (self.history(placed).unwrap(), self.current_epoch(placed));
        let list = Arc::clone(&placed.1.members);
        let (at, server) = self.server(pid).map(|(at, server)| (at, server.clone())).unwrap();
        let number = self.next_number();
        self.machines[at].synchronize(&server.spec, &history, epoch, number);
        if list.version > server.members.version && server.reconfigures {
            self.adopt(pid, list);
        }
        self.server_mut(pid).state = State::Following(leader);
    }

    /// The voter with the newest history wins, if a quorum of its list can follow it.
    fn elect(&mut self) -> bool {
        let can_vote =
            |it: &Placed<'_>| it.1.state == State::Looking && it.1.votes() && self.history(*it).is_some();
        let mut voters: Vec<Placed<'_>> = self.servers().filter(can_vote).collect();
        voters.sort_by_key(|it| (self.current_epoch(*it), self.last_zxid(*it), it.1.sid));
        while let Some(candidate) = voters.pop() {
            let supports = |voter: &Placed<'_>| {
                let is_member = candidate.1.members.get(voter.1.sid).is_some();
                is_member && self.may_follow(voter.1, candidate) && self.can_connect(candidate, *voter)
            };
            let mut group: Vec<Placed<'_>> = voters.iter().copied().filter(supports).collect();
            group.push(candidate);
            while let Some(at) =
                group.iter().position(|it| !Network::is_quorum(&it.1.members, group.iter().copied()))
            {
                group.remove(at);
            }
            if group.last().is_some_and(|last| last.1.pid == candidate.1.pid) {
                let epoch = group.iter().map(|it| self.accepted_epoch(*it)).max().unwrap() + 1;
                let mut pids: Vec<i32> = group.iter().map(|it| it.1.pid).collect();
                let leader = pids.pop().unwrap();
                self.begin_epoch(leader, &pids, epoch);
                return true;
            }
        }
        false
    }

    fn begin_epoch(&mut self, leader: i32, followers: &[i32], epoch: u32) {
        let (at, spec) = self.server(leader).map(|(at, server)| (at, Arc::clone(&server.spec))).unwrap();
        let data = self.machines[at].directory_mut(&spec.data);
        (data.current_epoch, data.accepted_epoch) = (epoch, epoch);
        self.server_mut(leader).state = State::Leading;
        followers.iter().for_each(|pid| self.follow(*pid, leader));
        // The first leader among Apache ZooKeeper's servers gives their member list a version.
        let server = self.server_mut(leader);
        if server.is_apache() && server.reconfigures && server.members.version == 0 {
            let list = Arc::new(MemberList {
                version: u64::from(epoch) << 32,
                ..MemberList::clone(&server.members)
            });
            followers.iter().chain([&leader]).for_each(|pid| self.adopt(*pid, Arc::clone(&list)));
        }
        // A client opens a session.
        self.commit(leader, false);
    }

    pub(super) fn transfer_leadership(&mut self, leader: i32, to: Sid) -> Result<(), String> {
        let (mut others, epoch) = (Vec::new(), self.current_epoch(self.server(leader).unwrap()));
        let mut successor = None;
        for (_, server) in self.ensemble_of(leader) {
            if server.sid == to { successor = Some(server.pid) } else { others.push(server.pid) }
        }
        self.begin_epoch(successor.ok_or("that server does not follow")?, &others, epoch + 1);
        Ok(())
    }

    fn commit(&mut self, leader: i32, is_write: bool) -> Txn {
        let placed = self.server(leader).unwrap();
        let (last, epoch) = (self.last_zxid(placed), Epoch(self.current_epoch(placed)));
        let counter = if last.epoch() == epoch { last.counter() + 1 } else { 1 };
        let txn = Txn { zxid: Zxid::new(epoch, counter), number: self.next_number(), is_write };
        let logs: Vec<_> = self.ensemble_of(leader).map(|(at, it)| (at, Arc::clone(&it.spec))).collect();
        for (at, spec) in logs {
            self.machines[at].directory_mut(&spec.txlog).log.push(txn);
        }
        txn
    }

    /// Returns the version of the new list.
    pub(super) fn reconfigure(&mut self, leader: i32, list: MemberList) -> Result<u64, String> {
        let pids: Vec<i32> = self.ensemble_of(leader).map(|(_, server)| server.pid).collect();
        // Apache ZooKeeper does not count an observer towards the new quorum.
        let counts_observers = !self.server_mut(leader).is_apache();
        let has_joined = |sid: Sid| {
            self.ensemble_of(leader).any(|(_, it)| it.sid == sid && (counts_observers || it.votes()))
        };
        if !list.is_quorum(has_joined) {
            return Err("too few of the new voters have joined".into());
        }
        let version = self.commit(leader, false).zxid.0;
        let list = Arc::new(MemberList { version, ..list });
        pids.into_iter().for_each(|pid| self.adopt(pid, Arc::clone(&list)));
        Ok(version)
    }

    /// The leader that has all owed writes.
    pub(super) fn rightful_leader(&self) -> Option<Placed<'_>> {
        self.leaders().find(|it| it.1.cluster == CLUSTER && self.owed.is_subset(&self.writes_of(*it)))
    }

    /// A client writes, if the ensemble serves.
    pub(super) fn write(&mut self) {
        self.serve_sessions();
        if let Some(leader) = self.rightful_leader().map(|(_, server)| server.pid) {
            let number = self.commit(leader, true).number;
            self.owed.insert(number);
            self.kept.insert(number);
        }
    }

    /// The writes on any disk.
    pub(super) fn stored_writes(&self) -> Writes {
        self.machines.iter().flat_map(Machine::all_directories).flat_map(|it| it.writes()).collect()
    }
}
