//! Three voters, each with an engine of its own. The third leads at first.

use harness::engine::Engine;
use harness::ensemble::{Ensemble, three_servers};
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::wait::until;
use std::fs;
use std::path::PathBuf;
use zkctl::wire::words::Mode;

/// Settings that both kinds of server must agree on for their trees to be equal.
pub(crate) const RECONFIGURABLE: &str = "reconfigEnabled=true\n";

/// Three servers with these programs, and their directory.
fn prepare(name: &str, engines: [Engine; 3], lines: &str) -> (PathBuf, Vec<Server>) {
    let dir = fresh_dir(name);
    let mut servers = three_servers(&dir, lines);
    for (server, engine) in servers.iter_mut().zip(engines) {
        server.engine = engine;
        // Without it a zkctl server of a new ensemble waits for all voters.
        fs::write(server.data().join("initialize"), "").unwrap();
    }
    (dir, servers)
}

/// Starts three servers with these programs at once.
#[track_caller]
pub(crate) fn start_together(name: &str, engines: [Engine; 3], lines: &str) -> Ensemble {
    let (dir, mut servers) = prepare(name, engines, lines);
    servers.iter_mut().for_each(Server::start);
    let ensemble = Ensemble::of(dir, servers);
    ensemble.wait_serving();
    ensemble
}

/// Starts three servers with these programs; the last one leads.
#[track_caller]
pub(crate) fn start(name: &str, engines: [Engine; 3], lines: &str) -> Ensemble {
    let (dir, mut servers) = prepare(name, engines, lines);
    // Among equals the larger id is elected, if it is there.
    servers[1].start();
    servers[2].start();
    until("the third server leads", || (servers[2].mode() == Some(Mode::Leader)).then_some(()));
    servers[0].start();
    let ensemble = Ensemble::of(dir, servers);
    ensemble.wait_serving();
    ensemble
}

/// How often Apache 3.8.0 has failed to join another Apache server by a fault of its own: a COMMIT before UPTODATE of
/// what was proposed before NEWLEADER (ZOOKEEPER-4394). A zkctl leader sends none.
pub(crate) fn failed_by_4394(server: &Server) -> usize {
    server.complete_log().matches("because \"pif\" is null").count()
}

/// How often a server has begun to look for a leader since its last start.
pub(crate) fn elections(server: &Server) -> usize {
    let begins = match server.engine {
        Engine::Zkctl | Engine::Before => "looking for a leader",
        Engine::Apache34 | Engine::Apache38 | Engine::Apache39 | Engine::Apache310 => "QuorumPeer - LOOKING",
    };
    server.complete_log().matches(begins).count()
}
