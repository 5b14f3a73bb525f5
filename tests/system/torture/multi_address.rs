//! Servers with two addresses each (`multiAddress.enabled`): one network fails, and the ensemble goes on by the other one.

use crate::rigs::lan::{Lan, address, other_address};
use harness::client::Client;
use harness::engine::Engine::{self, Apache39, Zkctl};
use harness::ensemble::{COMMON, Ensemble};
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::wait::until;
use std::fs;

fn epoch(server: &Server) -> u32 {
    fs::read_to_string(server.database().join("currentEpoch")).unwrap().trim().parse().unwrap()
}

fn survives(name: &str, engines: [Engine; 3]) {
    let lan = Lan::begin(3);
    let dir = fresh_dir(name);
    let common = COMMON.replace("tickTime=2000", "tickTime=500");
    // The network that fails is the one that the servers try first.
    let member = |n| format!("server.{n}={}:2888:3888|{}:2888:3888\n", other_address(n), address(n));
    let members: String = (1..=3).map(member).collect();
    // A follower may reach its leader at either address, but the cut must hit the links that are in use.
    lan.confine_to_other(2888);
    let make = |(n, engine): (usize, Engine)| {
        let lines = format!("{common}multiAddress.enabled=true\n{members}");
        let mut server = Server::new(dir.join(n.to_string()), 2181, &lines);
        server.engine = engine;
        server.identify(n);
        server.move_to(lan.namespace(n), address(n));
        fs::write(server.data().join("initialize"), "").unwrap();
        server.start();
        server
    };
    let servers = (1..).zip(engines).map(make).collect();
    let mut ensemble = Ensemble::of(dir, servers);
    ensemble.wait_serving();
    let mut client = Client::connect(&ensemble.addresses(), 0);
    client.create("/a", b"two networks");
    client.close();

    let before = epoch(&ensemble.servers[ensemble.leader()]);
    lan.heal();
    lan.cut_other();
    until("all servers are in a new epoch", || ensemble.servers.iter().all(|server| epoch(server) > before));
    ensemble.wait_serving();
    let mut client = Client::connect(&ensemble.addresses(), 0);
    client.set("/a", b"one network");
    client.close();
    // A server that starts finds the others, too.
    ensemble.servers[0].kill();
    ensemble.servers[0].start();
    ensemble.wait_serving();
}

#[test]
#[ignore = "slow: make soak-failover"]
fn zkctl_servers_go_on_when_one_of_two_networks_fails() {
    survives("networks-zkctl", [Zkctl; 3]);
}

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn zkctl_and_apache_servers_go_on_when_one_of_two_networks_fails() {
    survives("networks-mixed", [Zkctl, Apache39, Zkctl]);
}
