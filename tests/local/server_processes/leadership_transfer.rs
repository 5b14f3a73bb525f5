//! Leadership transfer while clients write: by an admin command, and when the leader is stopped.

use harness::client::Client;
use harness::ensemble::{Ensemble, three_servers};
use harness::server::Server;
use harness::trees::assert_equal;
use harness::wait::{setting, until};
use harness::writer::Writer;
use harness::writers::Writers;
use std::io::Write;
use std::net::TcpStream;
use zkctl::wire::words::Mode;

/// Three voters with local sockets.
fn three(name: &str) -> Ensemble {
    Ensemble::start(name, |dir| {
        let mut servers = three_servers(dir, "");
        servers.iter_mut().for_each(Server::enable_control_socket);
        servers
    })
}

/// Every server leads in turn, and clients of all of them write meanwhile. `LEAD_ROUNDS` says how often leadership changes, and
/// `LEAD_WRITERS` how many clients write beside the one on each server whose longest wait is told.
#[test]
fn leadership_changes_and_clients_only_wait() {
    let ensemble = three("lead");
    let writers = Writers::start(&ensemble.addresses(), setting("LEAD_WRITERS", 4));
    let slowest: Vec<Writer> = ensemble.addresses().into_iter().map(Writer::of_one_znode).collect();
    let mut waits = Vec::new();
    for _ in 0..setting("LEAD_ROUNDS", 6) {
        slowest.iter().for_each(|s| s.wait_for(50));
        let firsts: Vec<u64> = slowest.iter().map(Writer::count).collect();
        let leader = ensemble.leader();
        let next = (leader + 1) % 3;
        let answer = ensemble.servers[leader].admin_command(&format!("lead {}", next + 1));
        assert_eq!(answer, Ok(format!("server {} leads", next + 1)));
        assert_eq!(ensemble.leader(), next);
        slowest.iter().for_each(|s| s.wait_for(50));
        waits.extend(slowest.iter().zip(firsts).map(|(s, first)| s.since(first).longest_wait().as_micros()));
    }
    let usual = slowest[0].since(0).mean_wait().as_micros();
    slowest.into_iter().for_each(|s| _ = s.end());
    waits.sort_unstable();
    let (median, worst) = (waits[waits.len() / 2], waits[waits.len() - 1]);
    eprintln!(
        "longest wait of a write, {} times: median {median} us, worst {worst} us; a write usually takes {usual} us",
        waits.len()
    );
    let written = writers.end();
    assert!(written.iter().all(|w| w.reconnects == 0), "no client lost its connection: {written:?}");
    let tree = assert_equal(&ensemble);
    written.iter().for_each(|w| w.check(&tree));
}

#[test]
fn a_leader_that_is_stopped_lets_another_one_lead_first() {
    let mut ensemble = three("lead-stop");
    let leader = ensemble.leader();
    let mut others = ensemble.addresses();
    others.remove(leader);
    let writers = Writers::start(&others, 4);
    writers.wait_for(200);
    let (_, status) = ensemble.servers[leader].stop();
    assert_eq!(status.code(), Some(0));
    writers.wait_for(200);
    ensemble.servers[leader].start();
    ensemble.wait_serving();
    let written = writers.end();
    assert!(written.iter().all(|w| w.reconnects == 0), "clients of the others stay connected: {written:?}");
    let tree = assert_equal(&ensemble);
    written.iter().for_each(|w| w.check(&tree));
}

#[test]
fn a_server_carries_out_orders_or_says_why_not() {
    let ensemble = three("orders");
    let leader = ensemble.leader();
    let (leads, follows) = (&ensemble.servers[leader], &ensemble.servers[ensemble.follower()]);
    assert_eq!(leads.admin_command(&format!("lead {}", leader + 1)), Ok("this server leads already".into()));
    assert_eq!(leads.admin_command("lead 9"), Err("server 9 is not connected to the leader".into()));
    assert_eq!(follows.admin_command("lead"), Err("this server does not lead".into()));
    assert!(leads.admin_command("halt").unwrap_err().contains("does not know the admin command `halt`"));
    assert_eq!(
        leads.admin_command("log-level loud").unwrap_err(),
        "`loud` is not a log level; use error, warn, info, debug or trace"
    );
    leads.admin_command("log-level debug").unwrap();
    TcpStream::connect(leads.address()).unwrap().write_all(&[0xff; 8]).unwrap();
    leads.wait_for_log("DEBUG");
    assert_eq!(leads.admin_command("snapshot"), Err("the database is empty".into()));
    Client::of(leads.address()).create("/a", b"");
    let said = leads.admin_command("snapshot").unwrap();
    let newest = leads.files("snapshot.").pop().unwrap();
    assert_eq!(said, newest.to_str().unwrap());
    assert_eq!(leads.mode(), Some(Mode::Leader));
}

/// Lines for an engineer who looks for a fault: with a client's address, about its session, and none per request.
#[test]
fn debug_lines_tell_of_sessions_and_votes() {
    let mut ensemble = three("debug");
    let (leader, follower) = (ensemble.leader(), ensemble.follower());
    ensemble.servers[follower].admin_command("log-level debug").unwrap();
    let server = &ensemble.servers[follower];
    let debug_lines = |part: &str| {
        let said = server.complete_log();
        said.lines().filter(|line| line.contains("DEBUG") && line.contains(part)).count()
    };
    let mut client = Client::of(server.address());
    client.create("/a", b"");
    until("its session has begun", || (debug_lines("its session begins") == 1).then_some(()));
    assert_eq!(debug_lines("client 127.0.0.1:"), 1);
    client.set_many("/a", b"x", 200);
    client.close();
    until("its session has ended", || (debug_lines("its session is closed") == 1).then_some(()));
    let lines = debug_lines("client 127.0.0.1:");
    assert!(lines < 5, "{}", server.complete_log());
    ensemble.servers[leader].kill();
    ensemble.wait_serving();
    ensemble.servers[follower].wait_for_log("is looking for a leader and votes for server");
}
