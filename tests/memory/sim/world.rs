//! The simulated world: servers, links of bytes, disks, clients, and one heap of events in virtual time.

use crate::client::SimClient;
use crate::faults::Faults;
use crate::invariants::dead_clients::SessionUse;
use crate::invariants::failover::Observed;
use crate::invariants::{Check, Contact, Invariants, Seen};
use crate::io_threads::InIoThread;
use crate::kerberos::Gss;
use crate::memory::Output;
use crate::network::{Throttle, Wire};
use crate::options::{KeeperServers, Newcomer, Options};
use crate::votes;
use foldhash::fast::FixedState;
use harness::history::History;
use harness::memory::disk::SimDisk;
use harness::memory::settings::{OBSERVERS, QUORUM, member_list};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};
use std::hash::BuildHasher;
use std::ops::Range;
use zkctl_core::server::{Action, Cause, Event, IoThreadReader, Level, Party, ProcessFacts, Server};
use zkctl_core::storage::{self, Batch, BatchDone, DiskOp, Found, Lane, RecoveryOptions};
use zkctl_core::tree::ExtendedTypes;
use zkctl_core::zab;
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::{LinkId, Sid};
use zkctl_proto::prng::Prng;
use zkctl_proto::time::{Millis, Now, WallMillis};
use zkctl_proto::zxid::{Epoch, Zxid};

/// One seed in so many has `Options::with_many_failovers`, and so has every seed from 2^32 on.
const FAILOVER_SEEDS: u64 = 5;

#[derive(Debug)]
pub(crate) enum SimEvent {
    Start(u64),
    Tick(u64, u64),
    Disk(u64, u64, Lane),
    Gss(u64, u64, Party),
    Bytes(u64),
    Dialled {
        node: u64,
        life: u64,
        link: LinkId,
        to: u64,
        port: u16,
    },
    Client(u64),
    ClientBytes {
        client: u64,
        conn: u64,
        to_server: bool,
    },
    ClientGone {
        node: u64,
        life: u64,
        conn: u64,
    },
    /// The end of a connection that its client has abandoned arrives at the server.
    Abandoned(u64),
    /// A message between a connection's I/O thread and the core arrives.
    IoThreadReader {
        conn: u64,
        to_core: bool,
    },
    /// The socket of a server with little memory has taken all output.
    Drained {
        conn: u64,
    },
    CutOff {
        conn: u64,
        cause: Cause,
    },
    HealCuts,
    /// What others had put on a server's disks goes.
    Emptied(u64),
    Cut(Vec<(u64, u64)>),
}

pub(crate) struct Node {
    pub(crate) sid: u64,
    pub(crate) server: Option<Server>,
    pub(crate) io_threads: Vec<IoThreadReader>,
    pub(crate) output: Output,
    pub(crate) gss: Gss,
    pub(crate) disk: SimDisk,
    /// Counts incarnations, so that what belongs to an older one is dropped.
    pub(crate) life: u64,
    pub(crate) lanes: BTreeMap<Lane, VecDeque<(Batch, VecDeque<DiskOp>)>>,
    /// Where learners can connect to it.
    pub(crate) learner_port: Option<u16>,
    pub(crate) tick_at: Option<u64>,
    /// The epoch that it has begun to lead since its last check.
    begun_epoch: Option<Epoch>,
    pub(crate) began: u64,
    /// Its clock's milliseconds in a thousand of ours, and its wall clock's difference.
    pub(crate) rate: u64,
    pub(crate) wall_offset: i64,
    /// Nothing happens in it until then.
    pub(crate) paused_until: u64,
    /// It was told to stop.
    pub(crate) stopping: bool,
    /// Its next member list tells of the conversion.
    pub(crate) knows: bool,
    /// The member list in its configuration.
    pub(crate) configured: MemberList,
    /// The lists that it went by when it was last stopped.
    went_by: Vec<MemberList>,
    /// In this life it appears to its peers as an earlier release.
    pub(crate) is_earlier_release: bool,
    /// It lost memory that was durable, once.
    pub(crate) corrupt: bool,
}

fn lists_of(members: &zab::Members) -> Vec<MemberList> {
    [Some(members.list()), members.proposed()].into_iter().flatten().cloned().collect()
}

impl Node {
    /// The member lists that it goes by, or will when it starts again.
    pub(crate) fn lists(&self) -> Vec<MemberList> {
        self.server.as_ref().map_or_else(|| self.went_by.clone(), |server| lists_of(server.zab().members()))
    }

    /// The member lists with which it will start. A reconfig that was being cut from its log when it was stopped can come back.
    pub(crate) fn lists_on_disk(&self, options: &RecoveryOptions) -> Vec<MemberList> {
        let Ok(recovered) = storage::recover(&mut self.disk.surviving(), options) else { return Vec::new() };
        let (stored, in_tree) = (recovered.members.as_deref(), recovered.tree.config_version());
        let me = Sid(self.sid as i64);
        let members = zab::Members::recovered(me, self.configured.clone(), stored, in_tree);
        members.as_ref().map(lists_of).unwrap_or_default()
    }

    /// Whether it has its memory, and none of it is corrupt.
    pub(crate) fn remembers(&self) -> bool {
        let is_whole =
            || self.server.as_ref().is_some_and(|s| s.zab().trust() == zab::DatabaseState::Trusted);
        self.disk.keeps_a_trusted_database() && (!self.corrupt || is_whole())
    }

    /// The end of what a power cut would leave for certain, read back from its bytes.
    fn surviving(&self, options: &RecoveryOptions) -> Option<Zxid> {
        if self.corrupt || self.disk.dead || self.disk.erred.is_some() || self.cut_under_way().is_some() {
            return None;
        }
        let recovered = storage::recover(&mut self.disk.surviving(), options);
        Some(recovered.map_or(Zxid::ZERO, |r| r.zab.last))
    }

    /// Where what its disk is being told cuts the history.
    fn cut_under_way(&self) -> Option<Zxid> {
        let ops = self.lanes.get(&Lane::Log).into_iter().flatten().flat_map(|(batch, _)| &batch.ops);
        let cuts = ops.filter_map(|op| match op {
            DiskOp::DeleteAfter { after, .. } | DiskOp::Install { zxid: after, .. } => Some(*after),
            _ => None,
        });
        cuts.min()
    }
}

pub(crate) struct Conn {
    pub(crate) client: u64,
    pub(crate) node: u64,
    pub(crate) life: u64,
    pub(crate) to_server: VecDeque<Vec<u8>>,
    pub(crate) to_client: VecDeque<Vec<u8>>,
    pub(crate) in_io_thread: Option<InIoThread>,
    pub(crate) open: bool,
    /// When the client last said something.
    pub(crate) said_at: u64,
}

pub(crate) struct World {
    pub(crate) now: u64,
    /// The time and number of each event, and its index in `happenings`.
    heap: BinaryHeap<Reverse<(u64, u64, usize)>>,
    happenings: Vec<Option<SimEvent>>,
    /// Unused indices of `happenings`.
    free: Vec<usize>,
    next_event: u64,
    /// Events since time last moved.
    at_once: u64,
    pub(crate) nodes: BTreeMap<u64, Node>,
    pub(crate) wires: BTreeMap<u64, Wire>,
    pub(crate) by_link: BTreeMap<(u64, u64, LinkId), u64>,
    next_id: u64,
    pub(crate) cuts: BTreeSet<(u64, u64)>,
    /// They do not heal before then.
    pub(crate) cut_until: u64,
    /// By sender and receiver.
    pub(crate) throttles: BTreeMap<(u64, u64), Throttle>,
    /// What goes wrong, and when.
    pub(crate) chances: Faults,
    /// Who is still to be restarted, one by one.
    pub(crate) rolling: VecDeque<u64>,
    /// The clients have gone away for good.
    pub(crate) gone: bool,
    /// Clients only keep their sessions alive.
    pub(crate) quiet: bool,
    /// When the leader that a session's client is connected to last heard of it.
    pub(crate) contacts: BTreeMap<i64, Contact>,
    pub(crate) clients: BTreeMap<u64, SimClient>,
    pub(crate) conns: BTreeMap<u64, Conn>,
    pub(crate) current: BTreeMap<u64, u64>,
    pub(crate) prng: Prng,
    pub(crate) options: Options,
    pub(crate) healed: bool,
    pub(crate) invariants: Invariants,
    pub(crate) observed: Observed,
    pub(crate) session_use: SessionUse,
    pub(crate) history: History,
    /// The last zxid of a write that any client was told of.
    pub(crate) acknowledged: i64,
    /// The servers behind a firewall that refuses connections.
    pub(crate) rejected: Vec<u64>,
    /// Writes that were refused for want of room.
    pub(crate) refused: u64,
    /// Writes that the limit of the tree refused.
    pub(crate) too_large: u64,
    /// Answers and watch events that the model confirmed.
    pub(crate) judged: (u64, u64),
    /// Containers and TTL znodes that leaders removed.
    pub(crate) expired: u64,
    /// Sessions whose clients were told that they have expired, but for clients that no server would serve.
    pub(crate) lost_sessions: u64,
    /// How often an I/O thread has answered.
    pub(crate) io_thread_answers: u64,
    pub(crate) events: u64,
    /// The options' steps are not the drawn ones.
    pub(crate) cut_short: bool,
    pub(crate) trace: u64,
    pub(crate) log: VecDeque<String>,
    /// How much is told at once: nothing, what goes into the log, or what servers say at the level of debugging, too.
    told: u8,
    pub(crate) faults: BTreeMap<&'static str, u64>,
}

/// The seeds in which clients use ClickHouse Keeper's extensions. The servers then exchange more messages, which would change the
/// stories of the seeds that tests and mutants name.
pub(crate) const KEEPER_SEEDS: Range<u64> = 4_000_000_000..1 << 32;

impl World {
    pub(crate) fn new(seed: u64) -> World {
        World::changed(seed, |options| {
            if seed % FAILOVER_SEEDS == FAILOVER_SEEDS - 1 || seed >= 1 << 32 {
                options.with_many_failovers();
            }
            options.pauses_links = matches!(seed % 10, 3 | 6) || seed >= 10_000_000;
            options.keeper = KEEPER_SEEDS.contains(&seed).then(|| {
                let (kind, server) = (seed % 7, 1 + seed / 7 % (options.voters + options.observers));
                KeeperServers {
                    off: (kind == 0).then_some(server),
                    older: matches!(kind, 1 | 2).then_some(server),
                }
            });
            match seed % 50 {
                7 => options.with_oracle(1 + seed / 50 % 2),
                // With that setting, members do not change by edited files.
                3 | 11 | 23 | 41 => (options.reconfig_enabled, options.converted) = (true, None),
                _ => {}
            }
        })
    }

    /// A world with some other options than the drawn ones.
    pub(crate) fn changed(seed: u64, change: impl FnOnce(&mut Options)) -> World {
        let mut prng = Prng::new(seed);
        let mut options = Options::draw(&mut prng);
        change(&mut options);
        World::with(options.coherent(), prng)
    }

    /// A world with one more server, which is in its own member list only.
    pub(crate) fn with_newcomer(seed: u64, newcomer: Newcomer) -> World {
        let mut prng = Prng::new(seed);
        let mut options = Options::draw(&mut prng);
        options.voters = options.voters.max(3);
        options.newcomer = Some(newcomer);
        (options.reconfig_every, options.groups, options.unreachable) = (0, None, false);
        World::with(options, prng)
    }

    fn with(options: Options, mut prng: Prng) -> World {
        let chances = Faults::new(prng.split());
        let mut world = World {
            now: 0,
            heap: BinaryHeap::new(),
            happenings: Vec::new(),
            free: Vec::new(),
            next_event: 0,
            at_once: 0,
            nodes: BTreeMap::new(),
            wires: BTreeMap::new(),
            by_link: BTreeMap::new(),
            next_id: 1000,
            cuts: BTreeSet::new(),
            cut_until: 0,
            throttles: BTreeMap::new(),
            chances,
            rolling: VecDeque::new(),
            gone: false,
            quiet: false,
            contacts: BTreeMap::new(),
            clients: BTreeMap::new(),
            conns: BTreeMap::new(),
            current: BTreeMap::new(),
            options: options.clone(),
            healed: false,
            invariants: Invariants::new(),
            observed: Observed::default(),
            session_use: SessionUse::default(),
            history: History::new(options.local_sessions),
            acknowledged: 0,
            rejected: Vec::new(),
            refused: 0,
            too_large: 0,
            judged: (0, 0),
            expired: 0,
            lost_sessions: 0,
            io_thread_answers: 0,
            events: 0,
            cut_short: false,
            trace: 0,
            log: VecDeque::new(),
            told: std::env::var("SIM_TRACE").map_or(0, |level| level.parse().unwrap()),
            faults: BTreeMap::new(),
            prng,
        };
        world.history.limits_tree = options.tree_limit.is_some();
        world.history.multi_read_ops_max = options.multi_read.operations;
        world.history.may_lack_flags =
            options.keeper.is_some_and(|servers| servers.off.or(servers.older).is_some());
        for sid in options.all() {
            let mut disk = SimDisk::new();
            disk.share(options.one_volume);
            disk.has_identities = true;
            if options.initialised && options.newcomer.is_none_or(|n| n.sid != sid) {
                disk.touch_initialize();
            }
            let node = Node {
                sid,
                server: None,
                io_threads: Vec::new(),
                output: Output::default(),
                gss: Gss::default(),
                disk,
                life: 0,
                lanes: BTreeMap::new(),
                learner_port: None,
                tick_at: None,
                begun_epoch: None,
                began: 0,
                rate: if options.skew { world.prng.between(900, 1100) } else { 1000 },
                wall_offset: 0,
                paused_until: 0,
                stopping: false,
                knows: false,
                configured: world.members(sid, false),
                went_by: Vec::new(),
                is_earlier_release: false,
                corrupt: false,
            };
            world.nodes.insert(sid, node);
            let at = if options.scheduled { scheduled_start(sid, &options) } else { world.prng.below(300) };
            world.at(at, SimEvent::Start(sid));
        }
        for id in 1..=options.clients {
            let client = SimClient::new(id, &options, world.prng.split());
            world.clients.insert(id, client);
            world.at(500 + id, SimEvent::Client(id));
        }
        world
    }

    pub(crate) fn at(&mut self, when: u64, happening: SimEvent) {
        self.next_event += 1;
        let index = self.free.pop().unwrap_or_else(|| {
            self.happenings.push(None);
            self.happenings.len() - 1
        });
        self.happenings[index] = Some(happening);
        self.heap.push(Reverse((when.max(self.now), self.next_event, index)));
    }

    pub(crate) fn after(&mut self, delay: u64, happening: SimEvent) {
        self.at(self.now + delay, happening);
    }

    /// The trace: a hash of every event's time and number, what is noted, and what peers and clients are sent.
    pub(crate) fn hash(&mut self, bytes: &[u8]) {
        self.trace = FixedState::with_seed(self.trace).hash_one(bytes);
    }

    pub(crate) fn note(&mut self, text: String) {
        self.hash(text.as_bytes());
        if self.told > 0 {
            eprintln!("{:>8} {text}", self.now);
        }
        if self.log.len() >= 400 {
            self.log.pop_front();
        }
        self.log.push_back(format!("{:>8} {text}", self.now));
    }

    pub(crate) fn delay(&mut self) -> u64 {
        if self.options.scheduled {
            // If all delays were equal, two servers that dial each other's election ports could lose the same race for ever.
            return self.prng.below(2);
        }
        if self.prng.chance(1, 50) { self.prng.between(20, 200) } else { self.prng.below(4) }
    }

    /// All events up to this time.
    pub(crate) fn run_until(&mut self, until: u64) -> Check {
        while self.heap.peek().is_some_and(|Reverse((when, ..))| *when <= until) {
            self.step()?;
        }
        self.now = until;
        Ok(())
    }

    /// The events that are due in this period happen from now on instead, in the same order.
    pub(crate) fn bring_forward(&mut self, period: Range<u64>) {
        let mut events = std::mem::take(&mut self.heap).into_vec();
        for Reverse((when, ..)) in events.iter_mut().filter(|Reverse((when, ..))| period.contains(when)) {
            *when = self.now + (*when - period.start);
        }
        self.heap = events.into();
    }

    /// One event. False when nothing is left to happen.
    pub(crate) fn step(&mut self) -> Result<bool, String> {
        let Some(Reverse((when, id, index))) = self.heap.pop() else { return Ok(false) };
        let happening = self.happenings[index].take().unwrap();
        self.free.push(index);
        self.at_once = if when > self.now { 0 } else { self.at_once + 1 };
        if self.at_once > 20_000 {
            let wire = match &happening {
                SimEvent::Bytes(id) => format!("{:?}", self.wires.get(id)),
                _ => String::new(),
            };
            return Err(format!("time stands still: {happening:?} {wire}"));
        }
        self.now = self.now.max(when);
        self.hash(&when.to_be_bytes());
        self.hash(&id.to_be_bytes());
        self.events += 1;
        if let Some(until) = self.asleep(&happening) {
            // What waited for it is taken in any order, but for the order within a connection.
            let late = self.prng.below(5);
            self.at(until + late, happening);
            return Ok(true);
        }
        match happening {
            SimEvent::Start(sid) => self.start(sid)?,
            SimEvent::Tick(sid, life) => self.tick(sid, life)?,
            SimEvent::Disk(sid, life, lane) => self.disk_step(sid, life, lane)?,
            SimEvent::Gss(sid, life, party) => self.gss_step(sid, life, party)?,
            SimEvent::Bytes(wire) => self.deliver(wire)?,
            SimEvent::Dialled { node, life, link, to, port } => self.dialled(node, life, link, to, port)?,
            SimEvent::Client(id) => self.client_turn(id)?,
            SimEvent::ClientBytes { client, conn, to_server } => {
                self.client_bytes(client, conn, to_server)?
            }
            SimEvent::ClientGone { node, life, conn } => self.client_gone(node, life, conn)?,
            SimEvent::Abandoned(conn) => self.drop_conn(conn, true)?,
            SimEvent::IoThreadReader { conn, to_core } => self.io_thread_step(conn, to_core)?,
            SimEvent::Drained { conn } => self.drained(conn)?,
            SimEvent::CutOff { conn, cause } => self.cut_off(conn, cause)?,
            SimEvent::HealCuts => self.heal_cuts(),
            SimEvent::Emptied(sid) => self.empty(sid),
            SimEvent::Cut(links) => self.cut_links(links),
        }
        Ok(true)
    }

    /// Until when the server that this would happen to is paused.
    fn asleep(&self, happening: &SimEvent) -> Option<u64> {
        let sid = match happening {
            SimEvent::Tick(sid, _) | SimEvent::Disk(sid, _, _) | SimEvent::Gss(sid, _, _) => *sid,
            SimEvent::ClientGone { node, .. } => *node,
            SimEvent::Dialled { node, to, .. } => {
                return [node, to].into_iter().find_map(|sid| self.paused(*sid));
            }
            SimEvent::ClientBytes { conn, to_server: true, .. }
            | SimEvent::IoThreadReader { conn, .. }
            | SimEvent::Drained { conn }
            | SimEvent::CutOff { conn, .. } => self.conns.get(conn)?.node,
            _ => return None,
        };
        self.paused(sid)
    }

    pub(crate) fn paused(&self, sid: u64) -> Option<u64> {
        self.nodes.get(&sid).map(|n| n.paused_until).filter(|until| *until > self.now)
    }

    /// The member list in a server's configuration, before the conversion or after it.
    pub(crate) fn members(&self, sid: u64, converted: bool) -> MemberList {
        let newcomer = self.options.newcomer.filter(|n| n.sid == sid);
        let listed = self.options.listed().chain(newcomer.map(|n| n.sid));
        let voters = self.options.voters_of(sid, converted);
        let voters: Vec<i64> = voters.into_iter().map(|n| n as i64).collect();
        let list = member_list(listed.map(|n| n as i64), &voters);
        match self.options.groups {
            Some(seed) => votes::in_groups(&list, &mut Prng::new(seed)),
            None => list,
        }
    }

    pub(crate) fn recovery(&self, sid: u64) -> RecoveryOptions {
        let extended_types = ExtendedTypes::new(self.options.expiring, false);
        RecoveryOptions { seed: sid, extended_types, may_begin: false, trust_empty: false }
    }

    pub(crate) fn clock(&self, sid: u64) -> Now {
        let node = &self.nodes[&sid];
        let wall = 40_000_000_000 + self.now as i64 + node.wall_offset;
        Now::at(Millis((self.now - node.began) * node.rate / 1000), WallMillis(wall))
    }

    /// Whether the others are a majority, so that they can bring back what a server has lost.
    pub(crate) fn can_be_repaired(&self, sid: u64) -> bool {
        votes::decide(&self.nodes[&sid].configured, |voter| voter != sid)
    }

    /// Hands an event to a server and carries out what it wants.
    pub(crate) fn give(&mut self, sid: u64, event: Event<'_>) -> Check {
        let mut actions = Vec::new();
        self.report_memory(sid, &mut actions);
        let now = self.clock(sid);
        let node = self.nodes.get_mut(&sid).unwrap();
        let Some(server) = &mut node.server else { return Ok(()) };
        server.handle(now, event, &mut actions);
        self.end_turn(sid, actions)
    }

    pub(crate) fn end_turn(&mut self, sid: u64, mut actions: Vec<Action>) -> Check {
        let now = self.clock(sid);
        self.nodes.get_mut(&sid).unwrap().server.as_mut().unwrap().handle(now, Event::TurnEnd, &mut actions);
        self.check_held_output(sid, &actions)?;
        self.carry_out(sid, actions)?;
        self.check_gss_freed(sid)?;
        self.settle(sid)
    }

    /// After a server moved: its next tick, and what must hold.
    pub(crate) fn settle(&mut self, sid: u64) -> Check {
        let node = self.nodes.get_mut(&sid).unwrap();
        let begun_epoch = node.begun_epoch.take();
        let Some(server) = &node.server else { return Ok(()) };
        let (life, began, rate) = (node.life, node.began, node.rate);
        if let Some(at) = server.next_deadline().map(|m| (m.0 * 1000).div_ceil(rate) + began)
            && node.tick_at.is_none_or(|t| at < t || t <= self.now)
        {
            node.tick_at = Some(at);
            self.at(at + 1, SimEvent::Tick(sid, life));
        }
        let node = &self.nodes[&sid];
        let server = node.server.as_ref().unwrap();
        let (nodes, options) = (&self.nodes, self.recovery(sid));
        let seen = Seen {
            surviving: &|of| nodes[&of].surviving(&options),
            sid,
            life: node.life,
            server,
            begun_epoch,
            cutting: node.cut_under_way(),
            configured: &node.configured,
            now: (self.now - node.began, node.rate),
            contacts: &self.contacts,
            acknowledged: self.acknowledged,
            tree_limit: self.options.tree_limit,
            oracle: self.options.oracle,
        };
        self.invariants.after_step(&seen)?;
        self.observe_step(sid);
        Ok(())
    }

    fn tick(&mut self, sid: u64, life: u64) -> Check {
        let node = self.nodes.get_mut(&sid).unwrap();
        if node.life != life || node.server.is_none() {
            return Ok(());
        }
        // Among the faults, ticks also come when none is due. A healed server gets only those that it asks for, as from the runtime.
        if (self.healed || self.options.scheduled) && node.tick_at.is_some_and(|at| at >= self.now) {
            return Ok(());
        }
        node.tick_at = None;
        if let Some(favored) = self.options.oracle {
            self.give(sid, Event::Oracle(sid == favored))?;
        }
        self.give(sid, Event::Tick)?;
        self.check_hold_ends(sid)?;
        self.check_dead_clients(sid)
    }

    pub(crate) fn carry_out(&mut self, sid: u64, actions: Vec<Action>) -> Check {
        let life = self.nodes[&sid].life;
        for action in actions {
            match action {
                Action::ClientSend { conn, .. }
                | Action::ClientSendEvents { conn, .. }
                | Action::ClientPermit { conn, .. }
                | Action::ClientClose(conn) => self.for_client(sid, conn.0, action)?,
                Action::PeerDial { link, places } => {
                    let (to, port) = (places[0].host.parse().unwrap(), places[0].port);
                    let delay = self.delay();
                    self.after(delay, SimEvent::Dialled { node: sid, life, link, to, port });
                }
                Action::PeerSend { link, bytes, reports_drained } => {
                    self.peer_send(sid, life, link, bytes, reports_drained)?
                }
                Action::PeerSendParts { link, parts, reports_drained } => {
                    self.count("output for a peer in parts");
                    self.peer_send(sid, life, link, parts.concat(), reports_drained)?;
                }
                Action::Gss(action) => self.call_gss(sid, action)?,
                Action::PeerClose(link) => self.close_wire(sid, life, link),
                Action::Listen(port) => {
                    let port = if port == zab::LearnerPort::Quorum { QUORUM } else { OBSERVERS };
                    self.nodes.get_mut(&sid).unwrap().learner_port = Some(port);
                }
                Action::StopListening => self.nodes.get_mut(&sid).unwrap().learner_port = None,
                Action::Disk(batch) => self.queue_batch(sid, life, batch),
                Action::GatherFacts => self.give(sid, Event::Facts(ProcessFacts::default()))?,
                Action::Log(Level::Debug, text) if self.told > 1 => {
                    eprintln!("{:>8} {sid} ({text})", self.now)
                }
                Action::Log(Level::Debug, _) => {}
                Action::Log(_, text) => {
                    if let Some(epoch) = text.strip_prefix("leading epoch ") {
                        self.nodes.get_mut(&sid).unwrap().begun_epoch = Some(Epoch(epoch.parse().unwrap()));
                    }
                    if text.starts_with("ignored a request that learner") {
                        return Err(format!("KnownPackets: server {sid} {text}"));
                    }
                    self.observe_log(sid, &text);
                    self.note(format!("{sid} {text}"));
                }
                Action::SaveMembers { .. } | Action::Audit(_) => {}
                Action::Answer { outcome, .. } => {
                    self.note(format!("{sid} answers the operator: {outcome:?}"))
                }
                Action::Exit { code, reason } => {
                    let node = &self.nodes[&sid];
                    if node.disk.dead || node.disk.explains(&reason) || (node.stopping && code == 0) {
                        let power = node.disk.dead;
                        self.stop(sid, power);
                    } else {
                        return Err(format!("server {sid} exits with {code}: {reason}"));
                    }
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    // --- disk ---

    fn queue_batch(&mut self, sid: u64, life: u64, batch: Batch) {
        let lane = batch.lane;
        let ops = batch.ops.clone().into();
        let node = self.nodes.get_mut(&sid).unwrap();
        let queue = node.lanes.get_mut(&lane).unwrap();
        // A server may be told that a link has drained while its earlier actions are still being carried out.
        let at = queue.partition_point(|(earlier, _)| earlier.id < batch.id);
        queue.insert(at, (batch, ops));
        let first = queue.len() == 1;
        if let Some(to) = node.cut_under_way() {
            self.invariants.cut(sid, to);
        }
        if first {
            self.schedule_disk(sid, life, lane);
        }
    }

    fn schedule_disk(&mut self, sid: u64, life: u64, lane: Lane) {
        let rate = match lane {
            _ if self.healed => 0,
            Lane::Bulk if self.options.torn_snaps => 3,
            _ => self.options.slow_disk,
        };
        let slow = rate > 0 && self.prng.chance(1, rate);
        let delay = match slow {
            true if self.prng.chance(1, 20) => self.prng.between(400, 3000),
            true => self.prng.between(10, 400),
            false => self.prng.below(2),
        };
        self.after(delay, SimEvent::Disk(sid, life, lane));
    }

    /// One operation of a lane's first batch: the lanes interleave, and a crash may come between any two.
    fn disk_step(&mut self, sid: u64, life: u64, lane: Lane) -> Check {
        let node = self.nodes.get_mut(&sid).unwrap();
        if node.life != life || node.server.is_none() {
            return Ok(());
        }
        let queue = node.lanes.get_mut(&lane).unwrap();
        let Some((batch, ops)) = queue.front_mut() else { return Ok(()) };
        let id = batch.id;
        let (mut done, more) = match ops.pop_front() {
            Some(op) => {
                let single = Batch { lane, id, ops: vec![op] };
                let done = storage::execute(&mut node.disk, single);
                (done, !ops.is_empty())
            }
            None => (BatchDone { lane, id, result: Ok(None) }, false),
        };
        let failed = done.result.is_err();
        if node.disk.dead {
            self.note(format!("{sid} loses power inside a disk operation"));
            *self.faults.entry("power cut inside an operation").or_default() += 1;
            self.stop(sid, true);
            return Ok(());
        }
        // A Recover stands last in its batch, so its find is the batch's.
        if more && !failed {
            if matches!(done.result, Ok(Some(Found::Database(_)))) {
                return Err("a Recover that is not the last of its batch".into());
            }
            self.schedule_disk(sid, life, lane);
            return Ok(());
        }
        queue_pop(node, lane);
        done.id = id;
        if !self.nodes[&sid].lanes[&lane].is_empty() {
            self.schedule_disk(sid, life, lane);
        }
        self.give(sid, Event::Disk(done))?;
        if failed && self.nodes[&sid].server.is_some() {
            return Err(format!("FailStop: {sid} goes on though its disk failed"));
        }
        Ok(())
    }

    pub(crate) fn is_cut(&self, from: u64, to: u64) -> bool {
        self.cuts.contains(&(from, to))
    }

    pub(crate) fn new_id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }

    // --- faults ---

    /// A server stops at once: killed, or with the power of its machine.
    pub(crate) fn stop(&mut self, sid: u64, power: bool) {
        let mut prng = self.prng.split();
        let options = self.recovery(sid);
        let node = self.nodes.get_mut(&sid).unwrap();
        node.went_by = node.lists();
        if node.server.take().is_none() {
            return;
        }
        node.life += 1;
        node.learner_port = None;
        node.lanes.clear();
        if power {
            node.disk.crash(&mut prng);
        } else {
            node.disk.kill();
        }
        node.went_by.extend(node.lists_on_disk(&options));
        self.note(format!("{sid} is stopped, power cut: {power}"));
        let silently = self.options.half_open && !self.healed && prng.chance(1, 3);
        self.end_links_of(sid, silently, &mut prng);
        let gone: Vec<u64> = self.conns.iter().filter(|(_, c)| c.node == sid).map(|(id, _)| *id).collect();
        for id in gone {
            if let Some(c) = self.conns.get_mut(&id) {
                c.open = false;
            }
        }
        if self.options.scheduled {
            if self.nodes[&sid].stopping {
                self.after(0, SimEvent::Start(sid));
            }
            return;
        }
        let rest = if prng.chance(1, 3) { 200 } else { 3000 };
        self.after(prng.between(10, rest), SimEvent::Start(sid));
    }
}

/// The last voter starts first, and so wins the first election.
fn scheduled_start(sid: u64, options: &Options) -> u64 {
    sid.abs_diff(options.voters) * 10
}

fn queue_pop(node: &mut Node, lane: Lane) {
    if let Some(queue) = node.lanes.get_mut(&lane) {
        queue.pop_front();
    }
}
