//! Servers that were not running, never ended, or have only just begun: what their clients and operators see.

use harness::client::{Client, ephemeral_body};
use harness::ensemble::{Ensemble, three_servers};
use harness::ports::free_port;
use harness::run_dir::{freeze, fresh_dir, signal};
use harness::server::Server;
use rustix::process::Signal;
use std::fs;
use std::time::{Duration, Instant};
use zkctl::format::snapshot;
use zkctl::wire::opcode::OpCode;
use zkctl::zxid::Zxid;
use zkctl_core::tree::{Tree, TreeOptions};

/// The shortest session that these servers give.
const SESSION: Duration = Duration::from_secs(4);
/// Longer than a session, shorter than syncLimit.
const PAUSE: Duration = Duration::from_millis(6500);

/// Its followers' clients went on pinging, and it had not read that yet when it woke.
#[test]
fn a_leader_that_was_paused_expires_no_session_that_lived_on() {
    let ensemble = Ensemble::three("paused", "zkctl.leader.silenceMs=off\n");
    let leader = ensemble.leader();
    let followers = (0..3).filter(|i| *i != leader).map(|i| ensemble.servers[i].address());
    let sessions = followers.flat_map(|f| [f; 10]).map(|f| Client::with_session(&[f], SESSION));
    let mut clients: Vec<Client> = sessions.collect();
    for (n, client) in clients.iter_mut().enumerate() {
        let made = client.call(OpCode::Create, ephemeral_body(&format!("/e{n}")));
        assert!(made.unwrap().err.is_ok());
    }
    freeze(ensemble.servers[leader].pid());
    let began = Instant::now();
    while began.elapsed() < PAUSE {
        clients.iter_mut().for_each(|c| drop(c.get("/")));
        std::thread::sleep(SESSION / 20);
    }
    signal(ensemble.servers[leader].pid(), Signal::CONT);
    // Long enough for every deadline that passed during the pause to be looked at.
    while began.elapsed() < PAUSE + SESSION {
        clients.iter_mut().for_each(|c| drop(c.get("/")));
        std::thread::sleep(SESSION / 20);
    }
    assert_eq!(ensemble.leader(), leader, "void: another leads");
    for (n, client) in clients.iter_mut().enumerate() {
        client.sync();
        client.get(&format!("/e{n}"));
        assert_eq!(client.expired, 0);
    }
}

/// It stands still, and its connections stay open. With syncLimit the others would wait for 10 s.
#[test]
fn a_frozen_leader_is_replaced_after_the_silence_that_is_allowed() {
    const SILENCE: Duration = Duration::from_millis(1500);
    let lines = format!("zkctl.leader.silenceMs={}\n", SILENCE.as_millis());
    let ensemble = Ensemble::three("frozen", &lines);
    ensemble.servers[0].wait_for_log(lines.trim_end());
    let leader = ensemble.leader();
    let others: Vec<_> = (0..3).filter(|i| *i != leader).map(|i| ensemble.servers[i].address()).collect();
    let mut client = Client::with_session(&others, SESSION * 5);
    client.create("/a", b"before");
    // Longer than it may be silent: with nothing to do, it still says something.
    std::thread::sleep(SILENCE * 2);
    assert_eq!(ensemble.leader(), leader, "an idle leader stays");
    // A follower that stood still itself has not read what its leader said meanwhile.
    let follower = &ensemble.servers[(leader + 1) % 3];
    freeze(follower.pid());
    std::thread::sleep(SILENCE * 2);
    signal(follower.pid(), Signal::CONT);
    let mut other = Client::of(follower.address());
    other.sync();
    assert!(!follower.complete_log().contains("did not answer in time"), "it left a leader that lives");
    freeze(ensemble.servers[leader].pid());
    let began = Instant::now();
    client.set("/a", b"after");
    let took = began.elapsed();
    eprintln!("the next write was acknowledged {} ms after the leader froze", took.as_millis());
    assert!(took < Duration::from_secs(8), "{took:?}");
    signal(ensemble.servers[leader].pid(), Signal::CONT);
    ensemble.wait_serving();
    assert_ne!(ensemble.leader(), leader);
    let mut returned = Client::of(ensemble.servers[leader].address());
    returned.sync();
    assert_eq!(returned.get("/a").0, b"after");
}

/// The database of a server that has made all but two txns of its first epoch.
fn nearly_used_up(server: &Server) {
    let last = Zxid(u64::from(u32::MAX) - 2);
    let mut tree = Tree::new(TreeOptions::default());
    let digest = tree.digest();
    let mut file = Vec::new();
    let mut writer = snapshot::Writer::begin(&mut file);
    let from = file.len();
    let cursor = tree.open_cursor(std::iter::empty());
    while !tree.read_cursor(cursor, 1 << 20, &mut file) {}
    writer.cover(&file[from..]);
    writer.finish(&mut file, last, digest);
    fs::create_dir_all(server.database()).unwrap();
    fs::write(server.database().join(format!("snapshot.{:x}", last.0)), file).unwrap();
}

#[test]
fn a_standalone_server_goes_on_behind_the_last_txn_of_an_epoch() {
    let mut ensemble = Ensemble::start("rollover", |dir| {
        let server = Server::new(dir.join("1"), free_port(), harness::ensemble::COMMON);
        nearly_used_up(&server);
        vec![server]
    });
    let mut client = Client::of(ensemble.servers[0].address());
    client.create("/a", b"");
    client.set_many("/a", b"on", 10);
    assert_eq!(client.get("/a").1.mzxid >> 32, 1, "in a new epoch");
    ensemble.servers[0].kill();
    ensemble.servers[0].start();
    ensemble.wait_serving();
    assert_eq!(client.get("/a").1.version, 10);
    client.set("/a", b"after a restart");
}

#[test]
fn a_new_ensemble_says_whom_it_waits_for() {
    let dir = fresh_dir("incomplete");
    let mut servers = three_servers(&dir, "");
    let began = Instant::now();
    servers[..2].iter_mut().for_each(Server::start);
    let missing = "server 3 (127.0.0.1:";
    for server in &servers[..2] {
        server.log().wait_for_line(&["WARN", missing, "does not answer"]);
        // The log says where `initialize` goes.
        server.wait_for_log(&server.data().display().to_string());
    }
    assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
    // The way out that the message names.
    for server in &mut servers[..2] {
        server.kill();
        fs::write(server.data().join("initialize"), "").unwrap();
        server.start();
    }
    let ensemble = Ensemble::of(dir, servers);
    ensemble.wait_serving();
    Client::connect(&ensemble.addresses()[..2], 0).create("/begun", b"");
}
