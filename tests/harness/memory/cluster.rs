//! Servers with disks and links in memory. Everything is carried out at once, except what a test holds back; time moves
//! when it is told.
//!
//! Links between servers on the stage are joined. The other end of any other link belongs to the test.

mod disturbances;

use super::disk::SimDisk;
use super::earlier_release::{MissingFeatures, has_keeper_write};
use super::settings::{self, ELECTION, member_list};
use disturbances::Disturbances;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr};
use zkctl_core::server::{
    Action, Event, GssAction, IoThreadClient, IoThreadReader, MemoryLimit, PeerPort, ProcessFacts, Server,
    ServerParts, Settings, SharedEvents, StoredState,
};
use zkctl_core::storage::{self, Batch, BatchDone, Lane, RecoveryOptions};
use zkctl_core::tree::ExtendedTypes;
use zkctl_proto::config::MemberList;
use zkctl_proto::ids::{ConnId, LinkId, SessionId, Sid};
use zkctl_proto::time::{Millis, Now, WallMillis};
use zkctl_proto::wire::connect::ConnectRequest;
use zkctl_proto::wire::frame;
use zkctl_proto::wire::vote::{Hello, Notification, PeerState};

pub fn recovery_options() -> RecoveryOptions {
    RecoveryOptions { seed: 7, extended_types: ExtendedTypes::On, may_begin: true, trust_empty: false }
}

/// What a server sent to a client or an outside peer, and whether it has closed that.
#[derive(Debug, Default)]
pub struct Received {
    pub bytes: Vec<u8>,
    pub closed: bool,
    /// Gets the permits of a client that was moved to an I/O thread.
    pub in_io_thread: IoThreadClient,
}

/// What waits to be handed to a server.
enum Pending {
    Disk(BatchDone),
    Accepted(LinkId, PeerPort),
    Dialled(LinkId),
    Refused(LinkId),
    Bytes(LinkId, Vec<u8>),
    Drained(LinkId),
    ClientDrained(ConnId),
    Closed(LinkId),
    Facts,
}

pub struct MemoryCluster {
    servers: BTreeMap<i64, (Server, SimDisk)>,
    /// The disks of the servers that were killed.
    stopped: BTreeMap<i64, SimDisk>,
    observers: Vec<i64>,
    now: u64,
    next: u64,
    due: VecDeque<(i64, Pending)>,
    wires: BTreeMap<(i64, LinkId), (i64, LinkId)>,
    /// Ends of servers' links that are not on the stage.
    pub outside: BTreeMap<(i64, LinkId), Received>,
    /// Server, its dialled link, whom it dialled: waits for `answer`.
    pub dialling: Vec<(i64, LinkId, i64, PeerPort)>,
    listening: BTreeSet<i64>,
    /// Who is played by the target: dials to it wait, others are refused.
    pub played: Option<i64>,
    pub clients: BTreeMap<(i64, u64), Received>,
    /// Exit codes and reasons.
    pub exits: BTreeMap<i64, (u8, String)>,
    /// Whether batches of the bulk lane wait in `held` for `release_bulk`.
    pub holds_bulk: bool,
    /// The server whose batches all wait there.
    pub stalled_disk: Option<i64>,
    held: VecDeque<(i64, Batch)>,
    /// Clients that do not read what they are sent.
    pub not_reading: BTreeSet<(i64, u64)>,
    /// What the servers have logged.
    pub log: Vec<String>,
    /// How often a client was sent shared events.
    pub shared_sends: usize,
    /// The servers that have had a member list written to their configuration files.
    pub reconfigured: BTreeSet<i64>,
    /// The GSSAPI calls that the servers have asked for, and the test has not taken.
    pub gss_actions: Vec<GssAction>,
    /// The servers that appear as earlier releases.
    pub earlier_releases: BTreeMap<i64, MissingFeatures>,
    disturbances: Disturbances,
}

impl MemoryCluster {
    fn empty(played: Option<i64>) -> MemoryCluster {
        MemoryCluster {
            servers: BTreeMap::new(),
            stopped: BTreeMap::new(),
            observers: Vec::new(),
            now: 1000,
            next: 1000,
            due: VecDeque::new(),
            wires: BTreeMap::new(),
            outside: BTreeMap::new(),
            dialling: Vec::new(),
            listening: BTreeSet::new(),
            played,
            clients: BTreeMap::new(),
            exits: BTreeMap::new(),
            holds_bulk: false,
            stalled_disk: None,
            held: VecDeque::new(),
            not_reading: BTreeSet::new(),
            log: Vec::new(),
            shared_sends: 0,
            reconfigured: BTreeSet::new(),
            gss_actions: Vec::new(),
            earlier_releases: BTreeMap::new(),
            disturbances: Disturbances::default(),
        }
    }

    /// One server that serves alone.
    pub fn standalone() -> MemoryCluster {
        MemoryCluster::standalone_made(Server::new)
    }

    /// One server that serves alone, made by `make`.
    pub fn standalone_made(make: fn(ServerParts) -> Server) -> MemoryCluster {
        let mut stage = MemoryCluster::empty(None);
        stage.begin(1, &[1], true, make);
        stage.start();
        stage
    }

    /// These servers of an ensemble of three, with clean disks.
    pub fn ensemble(on_stage: &[i64], played: Option<i64>) -> MemoryCluster {
        MemoryCluster::ensemble_made(on_stage, played, Server::new)
    }

    /// As `ensemble`, with servers made by `make`.
    pub fn ensemble_made(
        on_stage: &[i64],
        played: Option<i64>,
        make: fn(ServerParts) -> Server,
    ) -> MemoryCluster {
        let mut stage = MemoryCluster::empty(played);
        for sid in on_stage {
            stage.begin(*sid, &[1, 2, 3], false, make);
        }
        stage.start();
        stage
    }

    /// The voters 1 to 3, and these observers.
    pub fn ensemble_observed(observers: &[i64], make: fn(ServerParts) -> Server) -> MemoryCluster {
        MemoryCluster::of_releases(observers, &[], make)
    }

    /// As `ensemble_observed`, with some servers of earlier releases.
    pub fn of_releases(
        observers: &[i64],
        earlier: &[(i64, MissingFeatures)],
        make: fn(ServerParts) -> Server,
    ) -> MemoryCluster {
        let mut stage = MemoryCluster { observers: observers.to_vec(), ..MemoryCluster::empty(None) };
        stage.earlier_releases.extend(earlier.iter().copied());
        for sid in [1, 2, 3].iter().chain(observers) {
            stage.begin(*sid, &[1, 2, 3], false, make);
        }
        stage.start();
        stage
    }

    /// The only voter of an ensemble.
    pub fn one_voter(make: fn(ServerParts) -> Server) -> MemoryCluster {
        let mut stage = MemoryCluster::empty(None);
        stage.begin(1, &[1], false, make);
        stage.start();
        stage
    }

    fn begin(&mut self, sid: i64, voters: &[i64], standalone: bool, make: fn(ServerParts) -> Server) {
        let mut disk = self.stopped.remove(&sid).unwrap_or_default();
        let listed: BTreeSet<i64> = voters.iter().copied().chain(self.observers.iter().copied()).collect();
        let settings = small_settings(sid, member_list(listed, voters), standalone);
        let stored = StoredState::read(&mut disk, &settings).unwrap();
        let server = make(ServerParts { settings, stored, load_ms: 0, memory: MemoryLimit::default() });
        self.servers.insert(sid, (server, disk));
    }

    /// All servers begin.
    fn start(&mut self) {
        let now = self.clock();
        for sid in self.servers.keys().copied().collect::<Vec<_>>() {
            let mut actions = Vec::new();
            self.servers.get_mut(&sid).unwrap().0.start(now, &mut actions);
            self.carry_out(sid, actions);
        }
        self.pump();
    }

    /// Ends a server's process. Its disk keeps all that was written.
    pub fn kill(&mut self, sid: i64) {
        let disk = self.take_disk(sid);
        self.stopped.insert(sid, disk);
        self.listening.remove(&sid);
        self.exits.remove(&sid);
        for other in self.servers.keys().copied().collect::<Vec<_>>() {
            self.reset(sid, other);
        }
    }

    /// Starts one of three voters after `kill`.
    pub fn start_again(&mut self, sid: i64, make: fn(ServerParts) -> Server) {
        self.begin(sid, &[1, 2, 3], false, make);
        let (now, mut actions) = (self.clock(), Vec::new());
        self.server_mut(sid).start(now, &mut actions);
        self.carry_out(sid, actions);
        self.pump();
    }

    pub fn clock(&self) -> Now {
        Now::at(Millis(self.now), WallMillis(1_000_000 + self.now as i64))
    }

    pub fn server(&self, sid: i64) -> &Server {
        &self.servers[&sid].0
    }

    pub fn server_mut(&mut self, sid: i64) -> &mut Server {
        &mut self.servers.get_mut(&sid).unwrap().0
    }

    pub fn add_reader(&mut self, sid: i64) -> IoThreadReader {
        self.servers.get_mut(&sid).unwrap().0.add_reader()
    }

    pub fn disk(&mut self, sid: i64) -> &mut SimDisk {
        &mut self.servers.get_mut(&sid).unwrap().1
    }

    /// The disk of a server that is over.
    pub fn take_disk(&mut self, sid: i64) -> SimDisk {
        self.servers.remove(&sid).unwrap().1
    }

    /// Hands in an event and carries out what follows from it, until nothing does.
    pub fn give(&mut self, sid: i64, event: Event<'_>) {
        self.hand(sid, event);
        self.pump();
    }

    /// Hands in an event. What follows from it happens with the next call of `give`.
    pub fn hand(&mut self, sid: i64, event: Event<'_>) {
        let now = self.clock();
        let Some((server, _)) = self.servers.get_mut(&sid) else { return };
        let mut actions = Vec::new();
        server.handle(now, event, &mut actions);
        server.handle(now, Event::TurnEnd, &mut actions);
        let close = actions.iter().position(|action| matches!(action, Action::ClientClose(_)));
        let send = actions
            .iter()
            .rposition(|action| matches!(action, Action::PeerSend { .. } | Action::PeerSendParts { .. }));
        assert!(close.is_none() || send < close, "peers wait until clients are closed");
        self.carry_out(sid, actions);
    }

    fn pump(&mut self) {
        let mut steps = 0;
        while let Some((sid, due)) = self.due.pop_front() {
            steps += 1;
            assert!(steps < 200_000, "the servers never come to rest");
            let Some(due) = self.disturbances.pass_server(sid, due) else { continue };
            match due {
                Pending::Disk(done) => self.hand(sid, Event::Disk(done)),
                Pending::Accepted(link, port) => {
                    self.hand(sid, Event::PeerAccepted { link, port, from: [127, 0, 0, 1].into() })
                }
                Pending::Dialled(link) => self.hand(sid, Event::PeerDialled(link)),
                Pending::Refused(link) => self.hand(sid, Event::PeerDialFailed { link, refused: true }),
                Pending::Bytes(link, bytes) => self.hand(sid, Event::PeerBytes { link, bytes: &bytes }),
                Pending::Drained(link) => self.hand(sid, Event::PeerDrained(link)),
                Pending::ClientDrained(conn) => self.hand(sid, Event::ClientDrained(conn)),
                Pending::Closed(link) => self.hand(sid, Event::PeerClosed(link)),
                Pending::Facts => self.hand(sid, Event::Facts(ProcessFacts::default())),
            }
        }
    }

    fn carry_out(&mut self, sid: i64, actions: Vec<Action>) {
        for action in actions {
            match action {
                Action::ClientSend { conn, bytes, reports_drained, .. } => {
                    self.send_to_client(sid, conn, bytes, reports_drained)
                }
                Action::ClientSendEvents { conn, events, reports_drained } => {
                    self.shared_sends += 1;
                    self.send_to_client(sid, conn, all_bytes(*events), reports_drained);
                }
                Action::ClientPermit { conn, permit } => {
                    self.clients.entry((sid, conn.0)).or_default().in_io_thread.on_permit(permit);
                }
                Action::ClientClose(conn) => self.clients.entry((sid, conn.0)).or_default().closed = true,
                Action::PeerDial { link, places } => self.dial(sid, link, &places[0].host, places[0].port),
                Action::PeerSend { link, bytes, reports_drained } => {
                    self.send_to_peer(sid, link, bytes, reports_drained)
                }
                Action::PeerSendParts { link, parts, reports_drained } => {
                    self.send_to_peer(sid, link, parts.concat(), reports_drained)
                }
                Action::Gss(action) => self.gss_actions.push(action),
                Action::PeerClose(link) => match self.wires.remove(&(sid, link)) {
                    Some(end) => {
                        self.wires.remove(&end);
                        self.send(end, Pending::Closed(end.1));
                    }
                    None => self.outside.entry((sid, link)).or_default().closed = true,
                },
                Action::Disk(batch) if self.is_held(sid, &batch) => {
                    self.held.push_back((sid, batch));
                }
                Action::Disk(batch) => self.execute(sid, batch),
                Action::GatherFacts => self.due.push_back((sid, Pending::Facts)),
                Action::SaveMembers { to_config: true, .. } => _ = self.reconfigured.insert(sid),
                Action::SaveMembers { .. } | Action::Answer { .. } | Action::Audit(_) => {}
                Action::Exit { code, reason } => drop(self.exits.insert(sid, (code, reason))),
                Action::Listen(_) => drop(self.listening.insert(sid)),
                Action::StopListening => drop(self.listening.remove(&sid)),
                Action::Log(_, text) => self.log.push(text),
            }
        }
    }

    fn send_to_client(&mut self, sid: i64, conn: ConnId, bytes: Vec<u8>, reports_drained: bool) {
        self.clients.entry((sid, conn.0)).or_default().bytes.extend(bytes);
        if reports_drained && !self.not_reading.contains(&(sid, conn.0)) {
            self.due.push_back((sid, Pending::ClientDrained(conn)));
        }
    }

    fn send_to_peer(&mut self, sid: i64, link: LinkId, mut bytes: Vec<u8>, reports_drained: bool) {
        match self.wires.get(&(sid, link)).copied() {
            Some(end) => {
                for missing in [sid, end.0].iter().filter_map(|sid| self.earlier_releases.get(sid)) {
                    missing.hide_in(&mut bytes);
                    assert!(
                        !has_keeper_write(&bytes),
                        "server {sid} forwards a write that server {} would ignore",
                        end.0
                    );
                }
                self.send(end, Pending::Bytes(end.1, bytes));
            }
            None => self.outside.entry((sid, link)).or_default().bytes.extend(bytes),
        }
        if reports_drained {
            self.due.push_back((sid, Pending::Drained(link)));
        }
    }

    fn is_held(&self, sid: i64, batch: &Batch) -> bool {
        self.stalled_disk == Some(sid) || (self.holds_bulk && batch.lane == Lane::Bulk)
    }

    fn send(&mut self, receiver: (i64, LinkId), sent: Pending) {
        if let Some(arrived) = self.disturbances.pass_link(receiver, sent) {
            self.due.push_back((receiver.0, arrived));
        }
    }

    fn execute(&mut self, sid: i64, batch: Batch) {
        let Some((_, disk)) = self.servers.get_mut(&sid) else { return };
        let done = storage::execute(disk, batch);
        self.due.push_back((sid, Pending::Disk(done)));
    }

    pub fn has_held_batches(&self) -> bool {
        !self.held.is_empty()
    }

    /// Executes the oldest batch that is held back. False if there is none.
    pub fn release_bulk(&mut self) -> bool {
        let Some((sid, batch)) = self.held.pop_front() else { return false };
        self.execute(sid, batch);
        self.pump();
        true
    }

    fn dial(&mut self, sid: i64, link: LinkId, host: &str, port: u16) {
        let kind = if port == ELECTION { PeerPort::Election } else { PeerPort::Quorum };
        let to = host.parse::<i64>().unwrap_or(-1);
        let open = kind == PeerPort::Election || self.listening.contains(&to);
        if self.disturbances.is_cut(sid, to) {
            return;
        }
        if self.servers.contains_key(&to) && to != sid && open {
            let theirs = self.link();
            self.wires.insert((sid, link), (to, theirs));
            self.wires.insert((to, theirs), (sid, link));
            self.due.push_back((to, Pending::Accepted(theirs, kind)));
            self.due.push_back((sid, Pending::Dialled(link)));
        } else if self.played == Some(to) {
            self.dialling.push((sid, link, to, kind));
        } else {
            self.due.push_back((sid, Pending::Refused(link)));
        }
    }

    /// A link's name as the runtime gives them.
    pub fn link(&mut self) -> LinkId {
        self.next += 1;
        LinkId(self.next << 1)
    }

    /// Moves time on, through every deadline.
    pub fn pass(&mut self, ms: u64) {
        let until = self.now + ms;
        let mut at_once = 0;
        loop {
            let due =
                self.servers.iter().filter_map(|(s, (server, _))| Some((server.next_deadline()?.0, *s)));
            let runs = |sid: &i64| !self.exits.contains_key(sid) && !self.disturbances.is_paused(*sid);
            let due = due.filter(|(at, sid)| *at <= until && runs(sid)).min();
            let Some((at, sid)) = due else { break };
            at_once = if at > self.now { 0 } else { at_once + 1 };
            assert!(at_once < 10_000, "time stands still");
            self.now = self.now.max(at);
            self.give(sid, Event::Tick);
        }
        self.now = until;
    }

    /// All servers are suspended for a while: time moves on and nobody notices.
    pub fn suspend(&mut self, ms: u64) {
        self.now += ms;
    }

    /// A client connects and sends what it sends.
    pub fn open_client(&mut self, sid: i64, conn: u64) {
        let ip = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 1));
        self.clients.insert((sid, conn), Received::default());
        self.give(
            sid,
            Event::ClientOpened { conn: ConnId(conn), ip, port: 1, is_secure: false, is_exempt: false },
        );
    }

    pub fn client_says(&mut self, sid: i64, conn: u64, bytes: &[u8]) {
        if !self.clients[&(sid, conn)].closed {
            self.give(sid, Event::ClientBytes { conn: ConnId(conn), bytes });
        }
    }

    /// A peer that is not on the stage connects.
    pub fn open_peer(&mut self, sid: i64, port: PeerPort) -> LinkId {
        let link = self.link();
        self.outside.insert((sid, link), Received::default());
        self.give(sid, Event::PeerAccepted { link, port, from: [127, 0, 0, 1].into() });
        link
    }

    pub fn peer_says(&mut self, sid: i64, link: LinkId, bytes: &[u8]) {
        if self.outside.get(&(sid, link)).is_none_or(|h| !h.closed) {
            self.give(sid, Event::PeerBytes { link, bytes });
        }
    }
}

fn small_settings(sid: i64, members: MemberList, standalone: bool) -> Settings {
    let mut config = settings::config(sid, members);
    config.standalone_enabled = standalone || config.members.members.len() > 1;
    (config.jute_max_buffer, config.jute_extra) = (1 << 16, 1 << 16);
    (config.db_autocreate, config.extended_types) = (Some(true), true);
    settings::settings(&config, settings::environment(recovery_options().seed))
}

/// All the events that a client gets, as if it read them at once.
pub fn all_bytes(mut events: SharedEvents) -> Vec<u8> {
    let mut bytes = Vec::new();
    while !events.is_done() {
        events.write(&mut bytes, 64 << 10);
    }
    bytes
}

impl MemoryCluster {
    /// The played server answers the first dial to a port of its own; the link.
    fn answer_dial(&mut self, port: PeerPort) -> Option<LinkId> {
        let at = self.dialling.iter().position(|d| d.3 == port)?;
        let (sid, link, _, _) = self.dialling.remove(at);
        self.give(sid, Event::PeerDialled(link));
        Some(link)
    }

    /// Lets `sid` follow the played server, which server 2 follows too. Returns the learner's link to it.
    pub fn follows_played(&mut self, sid: i64) -> LinkId {
        let leader = self.played.expect("the test plays a server");
        for (voter, state) in [(leader, PeerState::Leading), (2, PeerState::Following)] {
            let mut bytes =
                Hello { sid: Sid(voter), addresses: vec![format!("{voter}:{ELECTION}")] }.encode();
            let vote = Notification {
                state,
                leader: Sid(leader),
                zxid: 0,
                round: 1,
                peer_epoch: 0,
                version: 2,
                config: "version=0".into(),
                zkctl: true,
                is_new: false,
            };
            vote.encode(&mut bytes);
            self.votes(sid, &bytes);
        }
        self.pass(300);
        self.answer_dial(PeerPort::Quorum).expect("the learner dials its leader")
    }

    /// Sends all that `bytes` holds on a new election link of the played server.
    fn votes(&mut self, sid: i64, bytes: &[u8]) -> LinkId {
        let link = self.open_peer(sid, PeerPort::Election);
        self.peer_says(sid, link, bytes);
        link
    }
}

/// What a client sends first, to open a session.
pub fn hello(out: &mut Vec<u8>) {
    hello_of(SessionId(0), &[0; 16], out);
}

/// What a client sends first, to go on with its session.
pub fn hello_of(session: SessionId, password: &[u8; 16], out: &mut Vec<u8>) {
    let open = frame::begin(out);
    ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout_ms: 8000,
        session: session.0,
        password,
        read_only: Some(false),
    }
    .encode(out);
    open.end(out);
}
