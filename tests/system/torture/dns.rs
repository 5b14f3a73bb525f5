//! Members with host names, while DNS fails, lacks a name, or still has an old address.

use crate::rigs::lan::Lan;
use crate::rigs::name_server::{NameServer, Outage};
use harness::client::Client;
use harness::engine::Engine;
use harness::ensemble::{COMMON, Ensemble};
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::wait::until;
use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use zkctl::runtime::exit_code;

/// In the test's network, but not an address of its machine.
const OLD_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 9);
const MEMBERS: &str =
    "server.1=zk1.test:2888:3888\nserver.2=zk2.test:2888:3888\nserver.3=zk3.test:2888:3888\n";

/// Three servers that are not started, and the name server that knows them. The calling thread enters their network.
fn named(name: &str, lines: &str) -> (Ensemble, NameServer, Lan) {
    let (lan, dir) = (Lan::begin(0), fresh_dir(name));
    let dns = NameServer::default();
    let make = |n: u8| {
        let mut server =
            Server::new(dir.join(n.to_string()), 2180 + u16::from(n), &format!("{COMMON}{lines}"));
        server.identify(n.into());
        fs::write(server.data().join("initialize"), "").unwrap();
        dns.serve(&mut server, Ipv4Addr::new(127, 0, 53, n));
        dns.zone().names.insert(format!("zk{n}.test"), Ipv4Addr::new(127, 0, 1, n));
        server
    };
    let servers = (1..=3).map(make).collect();
    (Ensemble::of(dir, servers), dns, lan)
}

#[test]
fn a_failover_needs_no_dns() {
    for outage in [Outage::ServFail, Outage::NxDomain, Outage::Silence] {
        let (mut ensemble, dns, _lan) = named("outage", MEMBERS);
        ensemble.servers.iter_mut().for_each(Server::start);
        ensemble.wait_serving();
        let mut client = Client::connect(&ensemble.addresses(), 0);
        client.create("/a", b"");
        until("each server has resolved all three names", || dns.zone().resolved.len() == 9);
        dns.zone().outage = Some(outage);
        let leader = ensemble.leader();
        ensemble.servers[leader].kill();
        ensemble.wait_serving();
        client.set("/a", b"without DNS");
        let (leader, follower) = (ensemble.leader() + 1, &ensemble.servers[ensemble.follower()]);
        let warning = format!("its last known address 127.0.1.{leader} is used");
        let line = follower.log().wait_for_line(&[&warning]);
        assert!(line.contains(&format!("the name zk{leader}.test does not resolve")), "{outage:?}: {line}");
    }
}

#[test]
fn a_peer_that_has_moved_is_found_at_its_new_address() {
    let (mut ensemble, dns, _lan) = named("moved", MEMBERS);
    ensemble.servers.iter_mut().for_each(Server::start);
    ensemble.wait_serving();
    // The others have larger ids, so they must dial it.
    ensemble.servers[0].kill();
    dns.zone().names.insert("zk1.test".into(), Ipv4Addr::new(127, 0, 2, 1));
    ensemble.servers[0].start();
    ensemble.wait_serving();
}

/// Apache ZooKeeper, with the same files, waits beside it.
#[test]
fn a_new_pod_waits_for_its_own_name_and_answers_probes_meanwhile() {
    let (mut ensemble, dns, _lan) = named("own-name", &format!("{MEMBERS}electionPortBindRetry=0\n"));
    let right = std::mem::take(&mut dns.zone().names);
    dns.zone().names.insert("zk2.test".into(), OLD_ADDRESS);
    ensemble.servers[0].engine = Engine::Apache39;
    // Java would remember for 10 s that a name is missing.
    // Java would keep the old address for 30 s, and a failure for 10 s.
    let security = ensemble.servers[0].data().with_file_name("java.security");
    fs::write(&security, "networkaddress.cache.ttl=0\nnetworkaddress.cache.negative.ttl=0\n").unwrap();
    ensemble.servers[0].environment =
        vec![("JAVA_TOOL_OPTIONS", format!("-Djava.security.properties={}", security.display()).into())];
    ensemble.servers.iter_mut().for_each(Server::start);
    for server in &ensemble.servers {
        until("it answers ruok", || server.word("ruok").as_deref() == Some("imok"));
    }
    dns.zone().names = right;
    ensemble.wait_serving();
    Client::connect(&ensemble.addresses(), 0).create("/a", b"");
    for (server, cause) in
        [(1, "the address does not belong to this machine"), (2, "the name zk3.test does not resolve")]
    {
        ensemble.servers[server].wait_for_log(cause);
        let log = ensemble.servers[server].complete_log();
        assert_eq!(
            log.lines().filter(|line| line.contains(cause) && line.contains("trying again")).count(),
            1,
            "{log}"
        );
    }
}

#[test]
fn the_retries_end_as_the_setting_says() {
    let (mut ensemble, dns, _lan) = named("retries", MEMBERS);
    dns.zone().names.clear();
    // Before the main loop, by default, and beside the main loop.
    for (server, line) in
        ensemble.servers.iter_mut().zip(["electionPortBindRetry=1\n", "", "electionPortBindRetry=4\n"])
    {
        server.configure(&(server.configuration() + line));
        server.start();
    }
    for (server, times) in ensemble.servers.iter_mut().zip([1, 3, 4]) {
        let status = until("it gives up", || server.ended());
        let log = server.complete_log();
        assert_eq!(status.code(), Some(exit_code::PEER_PORT.into()), "{log}");
        assert!(log.contains(&format!("trying again every second, up to {times} times")), "{log}");
        let refusal = log.split("zkctl serve: ").nth(1).unwrap();
        assert!(
            refusal.contains(".test does not resolve") && refusal.contains("electionPortBindRetry=0"),
            "{log}"
        );
    }
}

#[test]
fn the_client_port_and_a_second_address_wait_for_their_names_too() {
    let members = MEMBERS.replace("zk1.test:2888:3888", "zk1.test:2888:3888|late.test:2888:3888");
    let lines = format!("{members}multiAddress.enabled=true\nelectionPortBindRetry=0\n");
    let (mut ensemble, dns, _lan) = named("late-names", &lines);
    ensemble.servers[1].configure(&(ensemble.servers[1].configuration() + "clientPortAddress=client.test\n"));
    ensemble.servers.iter_mut().for_each(Server::start);
    ensemble.servers[1].wait_for_log("the name client.test does not resolve");
    dns.zone().names.insert("client.test".into(), Ipv4Addr::LOCALHOST);
    ensemble.wait_serving();
    ensemble.servers[0].wait_for_log("the server uses its other election addresses");
    dns.zone().names.insert("late.test".into(), Ipv4Addr::new(127, 0, 2, 1));
    until("it listens at its second address", || TcpStream::connect("127.0.2.1:3888").is_ok());
}
