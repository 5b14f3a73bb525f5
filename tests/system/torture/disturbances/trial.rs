//! One disturbance of one ensemble: three voters and an observer, each in a network namespace.

use super::cells::{Cell, Condition, Kind, Memory, Victim};
use super::clients::{FreedLocks, JavaClients, Noticed, TIMEOUT, wall_ms};
use crate::rigs::lan::{self, Lan};
use harness::client::{Client, ephemeral_body, set_body};
use harness::engine::Engine;
use harness::ensemble::{COMMON, Ensemble};
use harness::run_dir::{freeze, signal};
use harness::server::Server;
use harness::strace::Strace;
use harness::wait::{SetWhenDropped, until};
use rustix::process::Signal;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};
use zkctl::wire::opcode::OpCode;
use zkctl::wire::words::Mode;

const SERVERS: usize = 4;
const OBSERVER: usize = 3;
const BETWEEN_FLAPS: Duration = Duration::from_millis(3500);
const BETWEEN_PAUSES: Duration = Duration::from_secs(8);
const LONG_ROUND_TRIP: Duration = Duration::from_millis(100);
const BURST_MEGABYTES: usize = 22;

/// What a server was when the disturbance began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Leader,
    /// The follower that `Victim::Follower` and `Victim::OneLink` mean.
    Follower,
    OtherFollower,
    Observer,
}

#[derive(Debug)]
pub(super) struct Outcome {
    /// By server.
    pub(super) roles: [Role; SERVERS],
    pub(super) clients: Vec<Noticed>,
    /// The locks of `clients` that were freed, and those of them whose holders were still connected then.
    pub(super) expired: Vec<String>,
    pub(super) held_twice: Vec<String>,
    /// By server: how long the lock stayed whose client died there when the disturbance began.
    pub(super) dead_locks: Vec<Duration>,
    pub(super) is_leader_replaced: bool,
    /// From the beginning of the disturbance to its end, with the time between flaps.
    pub(super) disturbed_for: Duration,
}

fn start(engine: Engine, cell: Cell, lan: &Lan) -> Ensemble {
    static STARTED: AtomicU32 = AtomicU32::new(0);
    let member = |place: usize| {
        let role = if place == OBSERVER + 1 { ":observer" } else { "" };
        format!("server.{place}={}:2888:3888{role}\n", lan::address(place))
    };
    let members: String = (1..=SERVERS).map(member).collect();
    let common = COMMON.replace("syncLimit=5", &format!("syncLimit={}", cell.sync_limit_ticks()));
    Ensemble::start(&format!("disturbed-{}", STARTED.fetch_add(1, Ordering::Relaxed)), |dir| {
        let make = |place: usize| {
            let mut server = Server::new(dir.join(place.to_string()), 2181, &format!("{common}{members}"));
            server.identify(place);
            server.move_to(lan.namespace(place), lan::address(place));
            server.engine = engine;
            // A JVM of the tests has a heap of 256 MB.
            match (engine, cell.memory) {
                (Engine::Apache39, Memory::Ample) => {
                    server.environment.push(("_JAVA_OPTIONS", "-Xmx2g".into()))
                }
                (Engine::Zkctl | Engine::Before, Memory::Small) => {
                    server.run_under(&["prlimit", "--data=268435456"])
                }
                _ => {}
            }
            server
        };
        (1..=SERVERS).map(make).collect()
    })
}

fn roles(ensemble: &Ensemble) -> [Role; SERVERS] {
    let mut roles = [Role::OtherFollower; SERVERS];
    roles[ensemble.leader()] = Role::Leader;
    roles[ensemble.follower()] = Role::Follower;
    roles[OBSERVER] = Role::Observer;
    roles
}

impl Victim {
    /// Whether the server is paused, or its disk stalls.
    fn includes(self, role: Role) -> bool {
        matches!(
            (self, role),
            (Victim::All, _)
                | (Victim::Leader, Role::Leader)
                | (Victim::Follower, Role::Follower)
                | (Victim::Observer, Role::Observer)
        )
    }

    /// Whether packets from one server to the other are disturbed.
    pub(super) fn includes_link(self, from: Role, to: Role) -> bool {
        match self {
            Victim::OneLink => {
                matches!((from, to), (Role::Leader, Role::Follower) | (Role::Follower, Role::Leader))
            }
            Victim::OneDirection => from == Role::Leader,
            _ => self.includes(from) || self.includes(to),
        }
    }
}

fn pause(servers: &[&Server], meanwhile: impl FnOnce()) {
    servers.iter().for_each(|server| freeze(server.pid()));
    meanwhile();
    servers.iter().for_each(|server| signal(server.pid(), Signal::CONT));
}

fn pause_repeatedly<'a>(victims: impl Fn() -> Vec<&'a Server>, length: Duration) {
    for between in [Duration::ZERO, BETWEEN_PAUSES, BETWEEN_PAUSES, BETWEEN_PAUSES] {
        sleep(between);
        pause(&victims(), || sleep(length));
    }
}

/// The writes may fail, as the disturbance has it.
fn write_burst(mut writer: Client) {
    let write = (OpCode::SetData, set_body("/", &vec![7; 1_000_000]));
    _ = writer.pipeline(&vec![write; BURST_MEGABYTES]);
}

fn disturb(cell: Cell, ensemble: &Ensemble, roles: [Role; SERVERS], lan: &Lan) {
    let pairs = (0..SERVERS).flat_map(|from| (0..SERVERS).map(move |to| (from, to)));
    let links: Vec<(usize, usize)> = pairs
        .filter(|(from, to)| from != to && cell.victim.includes_link(roles[*from], roles[*to]))
        .map(|(from, to)| (from + 1, to + 1))
        .collect();
    let victims = ensemble.servers.iter().zip(roles).filter(|(_, role)| cell.victim.includes(*role));
    let victims: Vec<&Server> = victims.map(|(server, _)| server).collect();
    let drop_packets = |percent: u8, length: Duration| {
        lan.drop_packets(&links, percent);
        sleep(length);
        lan.pass_packets();
    };
    match cell.kind {
        Kind::Outage => drop_packets(100, cell.length),
        Kind::Loss => drop_packets(15, cell.length),
        Kind::Flapping => {
            for between in [Duration::ZERO, BETWEEN_FLAPS, BETWEEN_FLAPS] {
                sleep(between);
                drop_packets(100, cell.length / 3);
            }
        }
        Kind::LowRate => {
            let mut writer = Client::of(ensemble.servers[ensemble.leader()].address());
            lan.limit_rate(&links, "256kbit");
            thread::scope(|scope| {
                scope.spawn(|| writer.call(OpCode::SetData, set_body("/", &vec![7; 1_000_000])));
                sleep(cell.length);
                lan.lift_rate_limit(&links);
            });
        }
        Kind::Pause => pause(&victims, || sleep(cell.length)),
        Kind::RepeatedPauses if cell.has_dead_observer() => {
            let voters = &ensemble.servers[..OBSERVER];
            let leader =
                || until("a voter leads", || voters.iter().find(|it| it.mode() == Some(Mode::Leader)));
            pause(&[&ensemble.servers[OBSERVER]], || pause_repeatedly(|| vec![leader()], cell.length));
        }
        Kind::RepeatedPauses => pause_repeatedly(|| victims.clone(), cell.length),
        Kind::StalledDisk => {
            let delay = format!("delay_enter={}", cell.length.as_micros());
            let stall = |server: &&Server| {
                Strace::of_process(
                    server.pid(),
                    "fdatasync,fsync",
                    &delay,
                    &server.data().with_file_name("strace"),
                )
            };
            let _attached: Vec<Strace> = victims.iter().map(stall).collect();
            sleep(cell.length);
        }
    }
}

fn epoch(ensemble: &Ensemble) -> i64 {
    let mut client = Client::of(ensemble.servers[ensemble.leader()].address());
    client.set("/", b"");
    client.get("/").1.mzxid >> 32
}

/// Runs in a thread of its own, since that moves to the clients' namespace.
pub(super) fn run(cell: Cell, engine: Engine) -> Outcome {
    thread::scope(|scope| scope.spawn(|| run_here(cell, engine)).join().unwrap())
}

fn run_here(cell: Cell, engine: Engine) -> Outcome {
    let lan = Lan::begin(SERVERS);
    let delay_lines =
        (cell.condition == Condition::LongRoundTrip).then(|| lan.link_servers_with_delay(LONG_ROUND_TRIP));
    if delay_lines.is_none() {
        lan.link_servers_directly();
    }
    let ensemble = start(engine, cell, &lan);
    let addresses = ensemble.addresses();
    let mut java = JavaClients::start(&addresses);
    let (roles, first_epoch) = (roles(&ensemble), epoch(&ensemble));

    let dead_locks: Vec<String> = (0..SERVERS).map(|server| format!("/dead-{server}")).collect();
    let mut dying = Vec::new();
    for (address, lock) in addresses.iter().zip(&dead_locks) {
        let mut client = Client::with_session(&[*address], TIMEOUT);
        assert!(client.call(OpCode::Create, ephemeral_body(lock)).unwrap().err.is_ok());
        dying.push(client);
    }
    let mut onlookers: Vec<Client> = addresses.iter().map(|address| Client::of(*address)).collect();
    onlookers.iter_mut().for_each(Client::sync);

    let locks = [JavaClients::locks(SERVERS), dead_locks.clone()].concat();
    let (freed, is_over) = (FreedLocks::default(), AtomicBool::new(false));
    let (began_ms, disturbed_for) = thread::scope(|scope| {
        let _ends_the_onlookers = SetWhenDropped(&is_over);
        for onlooker in onlookers {
            scope.spawn(|| freed.watch(onlooker, &locks, &is_over));
        }
        let other_follower = roles.iter().position(|role| *role == Role::OtherFollower).unwrap();
        let writer = (cell.condition == Condition::Burst).then(|| Client::of(addresses[other_follower]));
        for mut client in dying {
            client.get("/");
        }
        let (began_ms, began) = (wall_ms(), Instant::now());
        if let Some(writer) = writer {
            scope.spawn(|| write_burst(writer));
        }
        disturb(cell, &ensemble, roles, &lan);
        let disturbed_for = began.elapsed();
        until("the dead clients' locks are free", || dead_locks.iter().all(|lock| freed.at(lock).is_some()));
        // Each server has caught up, so no backlog or back-off has consequences that are still to come.
        ensemble.wait_serving();
        addresses.iter().for_each(|address| Client::of(*address).sync());
        (began_ms, disturbed_for)
    });

    let clients = java.noticed();
    let expired = clients.iter().filter_map(|client| Some((client, freed.at(&client.lock)?)));
    let held_twice = expired.clone().filter(|(client, at)| client.was_connected_at(*at));
    Outcome {
        roles,
        expired: expired.map(|(client, _)| client.lock.clone()).collect(),
        held_twice: held_twice.map(|(client, _)| client.lock.clone()).collect(),
        dead_locks: dead_locks
            .iter()
            .map(|lock| Duration::from_millis(freed.at(lock).unwrap() - began_ms))
            .collect(),
        is_leader_replaced: epoch(&ensemble) != first_epoch,
        disturbed_for,
        clients,
    }
}
