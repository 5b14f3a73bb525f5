//! Observers that learn from followers, of the same kind of server and of the other.

use crate::apache::mixed::reconfig::{SETTINGS, has_members, reconfig};
use harness::client::{Client, ephemeral_body};
use harness::engine::Engine::{self, Apache38, Apache39, Zkctl};
use harness::ensemble::{COMMON, Ensemble};
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::trees::assert_equal;
use harness::wait::until;
use std::fs;
use std::time::{Duration, Instant};
use zkctl::wire::opcode::OpCode;
use zkctl::wire::words::Mode;

/// The observer's place among the servers.
const OBSERVER: usize = 3;
/// Sessions are kept alive by pings over two links, which take up to 2 s, and more on busy machines.
const SESSION: Duration = Duration::from_secs(8);

/// Three voters, the last of which leads, and an observer. Each has an address of its own, since all observer masters use one
/// port.
fn observed(name: &str, engines: [Engine; 4], more: &str) -> Ensemble {
    let dir = fresh_dir(name);
    let line = |sid: usize| {
        let role = if sid == OBSERVER + 1 { "observer" } else { "participant" };
        format!("server.{sid}=127.0.0.{sid}:{}:{}:{role}\n", free_port(), free_port())
    };
    let members: String = (1..=engines.len()).map(line).collect();
    let lines = format!("{COMMON}{more}{members}observerMasterPort={}\n", free_port());
    let make = |(sid, engine): (usize, Engine)| {
        let mut server = Server::new(dir.join(sid.to_string()), free_port(), &lines);
        server.identify(sid);
        server.engine = engine;
        fs::write(server.data().join("initialize"), "").unwrap();
        server
    };
    let mut servers: Vec<Server> = (1..).zip(engines).map(make).collect();
    servers[1].start();
    servers[2].start();
    until("the third server leads", || (servers[2].mode() == Some(Mode::Leader)).then_some(()));
    servers[0].start();
    servers[OBSERVER].start();
    let ensemble = Ensemble::of(dir, servers);
    ensemble.wait_serving();
    ensemble
}

/// The place of the server from which the observer learns.
fn master(ensemble: &Ensemble) -> usize {
    let metric = || ensemble.servers[OBSERVER].metric("zk_observer_master_id")?.parse::<usize>().ok();
    until("the observer names its master", || metric().filter(|id| *id > 0)) - 1
}

/// Starts a server again while `client` keeps its session alive: it sends no pings between requests, and a JVM may take longer than `SESSION` to start.
fn restart(ensemble: &mut Ensemble, server: usize, client: &mut Client) {
    std::thread::scope(|scope| {
        let started = scope.spawn(|| {
            ensemble.servers[server].start();
            ensemble.wait_serving();
        });
        until("the server is back", || {
            client.get("/through");
            started.is_finished()
        });
    });
}

/// Clients of the observer write, sync and keep their sessions, also when its master dies and when the leader does.
fn observes_through_followers(name: &str, engines: [Engine; 4]) {
    let mut ensemble = observed(name, engines, "");
    let addresses = ensemble.addresses();
    let first = master(&ensemble);
    assert_ne!(first, 2, "the leader serves no observers");
    assert_eq!(ensemble.servers[first].metric("zk_synced_observers").as_deref(), Some("1"));
    assert_eq!(ensemble.servers[2].metric("zk_synced_observers").as_deref(), Some("0"));
    let mut other = Client::of(addresses[2]);
    let mut client = Client::with_session(&addresses[OBSERVER..], SESSION);
    client.create("/through", b"1");
    assert!(client.call(OpCode::Create, ephemeral_body("/ephemeral")).unwrap().err.is_ok());
    let owner = client.get("/ephemeral").1.ephemeral_owner;
    for n in 0..100 {
        let data = format!("{n}");
        other.set("/through", data.as_bytes());
        client.sync();
        assert_eq!(client.get("/through").0, data.as_bytes());
        client.set("/through", b"mine");
        assert_eq!(client.get("/through").0, b"mine");
    }
    // Only the observer hears of this session for so long.
    let until_when = Instant::now() + 2 * SESSION;
    while Instant::now() < until_when {
        client.get("/through");
        std::thread::sleep(Duration::from_millis(300));
    }
    assert_eq!(other.get("/ephemeral").1.ephemeral_owner, owner);
    ensemble.servers[first].kill();
    client.set("/through", b"by the other one");
    let second = master(&ensemble);
    assert!(second != first && second != 2, "{first}, then {second}");
    restart(&mut ensemble, first, &mut client);
    ensemble.servers[2].kill();
    client.set("/through", b"after the leader's death");
    restart(&mut ensemble, 2, &mut client);
    assert_eq!(client.get("/ephemeral").1.ephemeral_owner, owner);
    assert_eq!(client.expired, 0);
    assert_equal(&ensemble);
}

#[test]
#[ignore = "starts several JVMs: make soak-apache"]
fn a_zkctl_observer_learns_from_apache_followers() {
    observes_through_followers("om-apache", [Apache39, Apache39, Apache39, Zkctl]);
}

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn an_apache_observer_learns_from_zkctl_followers() {
    observes_through_followers("om-zkctl", [Zkctl, Zkctl, Zkctl, Apache39]);
}

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn an_apache_observer_learns_from_zkctl_followers_of_an_apache_leader() {
    observes_through_followers("om-between", [Zkctl, Zkctl, Apache38, Apache38]);
}

#[test]
fn zkctl_observers_learn_from_zkctl_followers() {
    observes_through_followers("om-pure", [Zkctl, Zkctl, Zkctl, Zkctl]);
}

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn observers_of_followers_hear_of_a_reconfig() {
    for (name, engines) in [
        ("om-reconfig-zkctl", [Zkctl, Zkctl, Zkctl, Apache39]),
        ("om-reconfig-apache", [Apache39, Apache39, Apache39, Zkctl]),
        ("om-reconfig-pure", [Zkctl, Zkctl, Zkctl, Zkctl]),
    ] {
        let ensemble = observed(name, engines, SETTINGS);
        let mut client = Client::of(ensemble.addresses()[OBSERVER]);
        client.create("/through", b"1");
        reconfig(&ensemble.servers[2], "None, '1', None");
        ensemble.servers[1..].iter().for_each(|server| has_members(server, &[2, 3], &[4]));
        client.set("/through", b"2");
        assert_eq!(client.expired, 0);
        assert_equal(&ensemble);
    }
}
