//! Packets of unauthenticated peers: the leader stays, no epoch moves, and no resource runs out.

use crate::security::sasl::{MODULE, jaas_file};
use harness::certificates;
use harness::client::Client;
use harness::ensemble::Ensemble;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::wait::until;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use std::fs;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;
use zkctl::ids::Sid;
use zkctl::wire::quorum::LearnerInfo;
use zkctl::wire::vote::{Hello, Notification, PeerState};
use zkctl::wire::words::Mode;
use zkctl::zxid::Epoch;
use zkctl_core::zab::Message;

/// The epoch that three such packets once made every server store.
const LATE: Epoch = Epoch(0x7fff_ffff);

/// A FOLLOWERINFO in a voter's name, as an Apache server sends it.
fn claim(sid: usize) -> Vec<u8> {
    learner_info(sid, false)
}

/// The first packet of a follower or an observer.
fn learner_info(sid: usize, observer: bool) -> Vec<u8> {
    let info = LearnerInfo {
        sid: Sid(sid as i64),
        protocol: 0x10000,
        config_version: 0,
        zkctl: false,
        joined: None,
    };
    let mut bytes = Vec::new();
    Message::Info { accepted_epoch: LATE, info, observer }.encode(&mut bytes);
    bytes
}

/// Where a server takes learners, as its zoo.cfg says.
fn quorum_port(server: &Server, sid: usize) -> SocketAddr {
    peer_port(server, sid, 1)
}

/// A port of a server's line: 1 is the quorum port, 2 the election port.
pub(crate) fn peer_port(server: &Server, sid: usize, field: usize) -> SocketAddr {
    let text = server.configuration();
    let line = text.lines().find_map(|l| l.strip_prefix(&format!("server.{sid}="))).unwrap();
    SocketAddr::from(([127, 0, 0, 1], line.split(':').nth(field).unwrap().parse().unwrap()))
}

pub(crate) fn epochs(ensemble: &Ensemble) -> Vec<u32> {
    let read = |s: &Server| fs::read_to_string(s.database().join("acceptedEpoch")).unwrap();
    ensemble.servers.iter().map(|s| read(s).trim().parse().unwrap()).collect()
}

/// Says that it is `sid`, and waits until it is sent away or a little longer.
fn intrude(leader: SocketAddr, sid: usize) {
    let Ok(mut stream) = TcpStream::connect(leader) else { return };
    let _ = stream.write_all(&claim(sid));
    let _ = stream.set_read_timeout(Some(Duration::from_millis(20)));
    let _ = stream.read(&mut [0; 64]);
}

#[test]
fn claims_in_the_names_of_voters_change_nothing() {
    let mut ensemble = Ensemble::three("claims", "");
    let leader = ensemble.leader();
    let port = quorum_port(&ensemble.servers[leader], leader + 1);
    let mut client = Client::of(ensemble.servers[leader].address());
    client.create("/held", b"");
    let others: Vec<usize> = (0..3).filter(|i| *i != leader).collect();
    let before = epochs(&ensemble);
    for _ in 0..20 {
        others.iter().for_each(|other| intrude(port, other + 1));
        client.set("/held", b"on");
    }
    // With one voter down nobody speaks for it, and the other is needed.
    ensemble.servers[others[0]].kill();
    for _ in 0..20 {
        others.iter().for_each(|other| intrude(port, other + 1));
        client.set("/held", b"on");
    }
    assert_eq!(ensemble.servers[leader].mode(), Some(Mode::Leader));
    assert_eq!(client.get("/held").1.version, 40, "one connection to one leader all the time");
    ensemble.servers[others[0]].start();
    ensemble.wait_serving();
    assert_eq!(epochs(&ensemble), before);
}

#[test]
fn claims_during_elections_move_epochs_by_a_few() {
    let mut ensemble = Ensemble::three("claims-election", "");
    let before = epochs(&ensemble).into_iter().max().unwrap();
    let ports: Vec<_> = (0..3).map(|i| quorum_port(&ensemble.servers[i], i + 1)).collect();
    for _ in 0..3 {
        let leader = ensemble.leader();
        ensemble.servers[leader].kill();
        let others = || (0..3).filter(|i| *i != leader);
        until("another leads, whatever strangers say", || {
            others().for_each(|i| (1..=3).for_each(|sid| intrude(ports[i], sid)));
            others().find(|i| ensemble.servers[*i].mode() == Some(Mode::Leader))
        });
        ensemble.servers[leader].start();
        ensemble.wait_serving();
    }
    let after = epochs(&ensemble).into_iter().max().unwrap();
    assert!(after - before < 50, "three elections moved the epoch from {before} to {after}");
}

/// File descriptors that the server may have here.
const FILES: u64 = 512;

#[test]
fn silent_links_use_up_nothing() {
    let ensemble = Ensemble::three("silent", "snapCount=100\n");
    let leader = ensemble.leader();
    let server = &ensemble.servers[leader];
    let limit = Rlimit { current: Some(FILES), maximum: Some(FILES) };
    prlimit(Pid::from_raw(server.pid() as i32), Resource::Nofile, limit).unwrap();
    let port = quorum_port(server, leader + 1);
    let mut client = Client::of(server.address());
    client.create("/held", b"");
    let mut silent = Vec::new();
    for n in 0..2 * FILES as usize {
        silent.extend(TcpStream::connect_timeout(&port, Duration::from_secs(5)));
        if n % 64 == 0 {
            // Snapshots and new segments want files of their own.
            client.set_many("/held", b"on", 200);
        }
    }
    assert_eq!(server.mode(), Some(Mode::Leader));
    assert!(silent.len() as u64 > FILES, "void: only {} links were taken", silent.len());
    let mut other = Client::of(server.address());
    other.set("/held", b"and new clients come in");
}

/// A hello of server `sid`, and its claim that it leads a very late epoch.
fn vote(sid: usize) -> Vec<u8> {
    let sid = Sid(sid as i64);
    let mut bytes = Hello { sid, addresses: vec!["127.0.0.1:1".into()] }.encode();
    let vote = Notification {
        state: PeerState::Leading,
        leader: sid,
        zxid: i64::MAX,
        round: 1 << 40,
        peer_epoch: LATE.0.into(),
        version: 2,
        config: "version=0".into(),
        zkctl: false,
        is_new: false,
    };
    vote.encode(&mut bytes);
    bytes
}

/// What a server says to these bytes until it closes the connection.
fn answer(server: SocketAddr, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(server).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    stream.write_all(bytes).unwrap();
    let mut answer = Vec::new();
    // It may reset the connection.
    let ended = stream.read_to_end(&mut answer);
    assert!(!ended.is_err_and(|e| e.kind() == ErrorKind::WouldBlock), "the connection stays open");
    answer
}

/// Settings with which servers log in at each other. `user` is who this server says it is.
fn log_in_as(name: &str, user: &str) -> String {
    let module = format!("{MODULE} username=\"{user}\" password=\"secret\"");
    let text =
        format!("QuorumServer {{ {MODULE} user_zk-host=\"secret\"; }};\nQuorumLearner {{ {module}; }};\n");
    format!(
        "quorum.auth.enableSasl=true\nquorum.auth.learnerRequireSasl=true\nquorum.auth.serverRequireSasl=true\n\
         java.security.auth.login.config={}\n",
        jaas_file(name, &text).display()
    )
}

#[test]
fn servers_that_prove_who_they_are_tell_strangers_nothing() {
    let made = certificates::make(&fresh_dir("proven-certificates"));
    let tls = format!("sslQuorum=true\n{}", certificates::lines(&made, "ssl.quorum.", "server", "p12"));
    for (name, lines) in [("proven-tls", tls), ("proven-logins", log_in_as("proven-users", "zk-host"))] {
        let ensemble = Ensemble::three(name, &lines);
        let leader = ensemble.leader();
        let server = &ensemble.servers[leader];
        let mut client = Client::of(server.address());
        client.create("/held", b"");
        let before = epochs(&ensemble);
        for other in (1..=3).filter(|sid| *sid != leader + 1) {
            assert_eq!(answer(peer_port(server, leader + 1, 1), &claim(other)), b"", "{name}");
            assert_eq!(answer(peer_port(server, leader + 1, 2), &vote(other)), b"", "{name}");
        }
        assert_eq!(answer(quorum_port(server, leader + 1), &learner_info(4, true)), b"", "{name}");
        client.set("/held", b"on");
        assert_eq!((server.mode(), epochs(&ensemble)), (Some(Mode::Leader), before));
    }
}

/// It knows the password, and says only the first part of the name.
#[test]
fn a_server_with_half_a_name_is_kept_out() {
    let right = log_in_as("half-a-name-users", "zk-host");
    let mut ensemble = Ensemble::three("half-a-name", &right);
    let follower = ensemble.follower();
    let server = &mut ensemble.servers[follower];
    server.stop();
    server.configure(&server.configuration().replace(&right, &log_in_as("half-users", "zk")));
    server.start();
    server.wait_for_log("does not accept this server's password");
    assert_eq!(server.mode(), None);
}
