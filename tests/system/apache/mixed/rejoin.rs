//! Servers of a mixed ensemble are killed in turn and come back while clients write. Nothing acknowledged is lost,
//! nobody needs more than one attempt to join, and all trees are equal, `/zookeeper/config` included.

use crate::apache::mixed::setup::{RECONFIGURABLE, elections, failed_by_4394, start};
use harness::engine::Engine::{self, Apache38, Apache39, Zkctl};
use harness::trees::assert_equal;
use harness::wait::until;
use harness::writers::Writers;

/// Acknowledged writes while a server is away, and after it is back.
const BETWEEN: u64 = 200;

/// Elections that a server may begin when it starts: its own, and one more if its leader was not there yet.
const ELECTIONS_MAX: usize = 2;

pub(crate) fn come_back(name: &str, engines: [Engine; 3], lines: &str) {
    let mut ensemble = start(name, engines, lines);
    let writers = Writers::start(&ensemble.addresses(), 2);
    writers.wait_for(BETWEEN);
    for victim in 0..3 {
        ensemble.servers[victim].kill();
        writers.wait_for(BETWEEN);
        ensemble.servers[victim].start();
        until("the killed server serves again", || ensemble.servers[victim].mode());
        writers.wait_for(BETWEEN);
        let leader = engines[ensemble.leader()];
        let server = &mut ensemble.servers[victim];
        if server.engine == Engine::Before {
            // Only then is the log of an earlier release complete.
            server.stop();
        }
        let excused = if leader == Zkctl { 0 } else { failed_by_4394(server) };
        let begun = elections(server) - excused;
        assert!(begun <= ELECTIONS_MAX, "{:?} began {begun} elections to come back", engines[victim]);
        if !server.is_running() {
            server.start();
            ensemble.wait_serving();
        }
    }
    let written = writers.end();
    let tree = assert_equal(&ensemble);
    written.iter().for_each(|w| w.check(&tree));
}

#[test]
#[ignore = "restarts JVMs many times: make soak-apache"]
fn servers_come_back_to_an_apache_3_8_leader() {
    come_back("returning-38", [Zkctl, Apache39, Apache38], RECONFIGURABLE);
}

#[test]
#[ignore = "restarts JVMs many times: make soak-apache"]
fn servers_come_back_to_an_apache_3_9_leader() {
    come_back("returning-39", [Zkctl, Apache38, Apache39], RECONFIGURABLE);
}

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn servers_come_back_to_a_zkctl_leader() {
    come_back("returning-zkctl", [Apache38, Apache39, Zkctl], RECONFIGURABLE);
}
