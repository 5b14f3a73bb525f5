//! Hierarchical quorums: one server has the majority of the weight, and serves alone.

use crate::apache::mixed::setup::start_together;
use harness::client::Client;
use harness::engine::Engine::{self, Apache38, Apache39, Zkctl};
use harness::trees::assert_equal;
use harness::wait::until;
use zkctl::wire::words::Mode;

const HEAVY: usize = 1;

fn serves_alone(name: &str, engines: [Engine; 3]) {
    let mut ensemble = start_together(name, engines, "group.1=1:2:3\nweight.2=3\n");
    let mut client = Client::connect(&ensemble.addresses(), HEAVY);
    client.create("/a", b"");
    for light in [0, 2] {
        ensemble.servers[light].kill();
    }
    until("the server with the weight leads", || {
        (ensemble.servers[HEAVY].mode() == Some(Mode::Leader)).then_some(())
    });
    client.set("/a", b"written by one of three");
    for light in [0, 2] {
        ensemble.servers[light].start();
    }
    ensemble.wait_serving();
    assert_equal(&ensemble);
    // The other two are a majority by number only.
    ensemble.servers[HEAVY].kill();
    until("nobody serves", || {
        [0, 2].iter().all(|light| ensemble.servers[*light].mode().is_none()).then_some(())
    });
    ensemble.servers[HEAVY].start();
    ensemble.wait_serving();
}

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn a_zkctl_server_with_most_weight_serves_alone() {
    serves_alone("weights-zkctl", [Apache39, Zkctl, Apache38]);
}

#[test]
#[ignore = "starts several JVMs: make soak-apache"]
fn an_apache_server_with_most_weight_serves_alone() {
    serves_alone("weights-apache", [Zkctl, Apache39, Zkctl]);
}
