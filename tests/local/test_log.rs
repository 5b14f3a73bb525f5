//! How the other tests read a server's log, while `tests/fixtures/late_log.c` delays each line.

use harness::client::Client;
use harness::command::must;
use harness::ensemble::{COMMON, Ensemble};
use harness::ports::free_port;
use harness::server::Server;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

#[test]
fn a_complete_log_has_the_late_lines_and_a_killed_server_has_none() {
    let mut ensemble = Ensemble::start("late-log", |dir| {
        let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/late_log.c");
        let library = dir.join("late_log.so");
        must("cc", &["-shared", "-fPIC", source, "-o", library.to_str().unwrap()]);
        let mut server = Server::new(dir.join("1"), free_port(), COMMON);
        server.environment.push(("LD_PRELOAD", library));
        vec![server]
    });
    let server = &mut ensemble.servers[0];
    let sessions = |server: &Server| server.complete_log().matches("Established session").count();
    let began = Instant::now();
    Client::of(server.address()).create("/a", b"");
    assert_eq!(sessions(server), 1);
    assert!(began.elapsed() >= Duration::from_millis(199), "the lines were not delayed");

    Client::of(server.address()).create("/b", b"");
    server.stop();
    assert_eq!(sessions(server), 2);

    server.start();
    server.wait_serving();
    assert_eq!(sessions(server), 0, "the lines of the earlier process are left out");
    server.kill();
    assert!(catch_unwind(AssertUnwindSafe(|| server.complete_log())).is_err());
}
