//! Two voters with an oracle: one goes on alone while the other one is gone, and takes it back.

use harness::client::Client;
use harness::engine::Engine::{self, Apache39, Zkctl};
use harness::ensemble::{COMMON, Ensemble};
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::trees::assert_equal;
use harness::wait::until;
use std::fs;

fn two_servers(name: &str, engines: [Engine; 2]) -> Ensemble {
    let dir = fresh_dir(name);
    // A server waits for syncLimit before it asks the oracle.
    let common = COMMON.replace("tickTime=2000", "tickTime=500");
    let member = |n| format!("server.{n}=127.0.0.1:{}:{}\n", free_port(), free_port());
    let members: String = (1..=2).map(member).collect();
    let make = |(n, engine): (usize, Engine)| {
        let own = dir.join(n.to_string());
        let lines = format!("{common}oraclePath={}\n{members}", own.join("oracle").display());
        let mut server = Server::new(own, free_port(), &lines);
        server.engine = engine;
        server.identify(n);
        fs::write(server.data().join("initialize"), "").unwrap();
        server.start();
        server
    };
    let servers = (1..).zip(engines).map(make).collect();
    let ensemble = Ensemble::of(dir, servers);
    ensemble.wait_serving();
    ensemble
}

#[track_caller]
fn goes_on_alone(ensemble: &mut Ensemble, survivor: usize) {
    let oracle = ensemble.servers[survivor].data().with_file_name("oracle");
    let other = 1 - survivor;
    ensemble.servers[other].kill();
    until("nobody serves without the oracle", || ensemble.servers[survivor].mode().is_none().then_some(()));
    fs::write(&oracle, "1").unwrap();
    ensemble.wait_serving();
    let mut client = Client::connect(&ensemble.addresses(), survivor);
    client.set("/a", format!("written by {survivor} alone").as_bytes());
    client.close();
    ensemble.servers[other].start();
    ensemble.wait_serving();
    fs::remove_file(oracle).unwrap();
}

fn each_goes_on_alone(name: &str, engines: [Engine; 2]) {
    let mut ensemble = two_servers(name, engines);
    let mut client = Client::connect(&ensemble.addresses(), 0);
    client.create("/a", b"");
    client.close();
    for survivor in [0, 1, 0] {
        goes_on_alone(&mut ensemble, survivor);
    }
    assert_equal(&ensemble);
}

#[test]
fn one_of_two_zkctl_servers_goes_on_if_the_oracle_says_so() {
    each_goes_on_alone("oracle-zkctl", [Zkctl; 2]);
}

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn a_zkctl_server_and_an_apache_server_go_on_alone_if_the_oracle_says_so() {
    each_goes_on_alone("oracle-mixed", [Zkctl, Apache39]);
}
