//! Slow writes and syncs are logged with what they have waited for.

use harness::client::Client;
use harness::ensemble::Ensemble;
use harness::run_dir::{freeze, signal};
use harness::server::Server;
use harness::strace::Strace;
use harness::wait::until;
use rustix::process::Signal;
use std::time::Duration;

const LIMIT: &str = "zkctl.slowOperationMs=300\n";

/// A client that has a znode.
fn client_of(server: &Server) -> Client {
    let mut client = Client::of(server.address());
    client.create("/slow", b"");
    client
}

/// Each write to its log takes most of a second.
fn slowed(server: &Server) -> Strace {
    Strace::of_process(
        server.pid(),
        "fdatasync",
        "delay_enter=900000",
        &server.data().with_file_name("strace"),
    )
}

/// The server says that this client's write was slow, and why.
#[track_caller]
fn assert_named(server: &Server, mut client: Client, why: &str) {
    // On a busy machine another write may have been slow before, and then this one is left out.
    let line = until("a slow write is logged", || {
        client.set("/slow", b"x");
        let said = server.complete_log();
        said.lines().find(|line| line.contains("slow operation: setData /slow took ")).map(str::to_owned)
    });
    for part in [&format!(" ms, most of it waiting for {why} ("), "; client 127.0.0.1:", ", session 0x"] {
        assert!(line.contains(part), "`{part}` is missing: {line}");
    }
}

#[test]
fn a_slow_disk_is_named() {
    let ensemble = Ensemble::standalone("slow-disk-named", LIMIT);
    let server = &ensemble.servers[0];
    let client = client_of(server);
    let _strace = slowed(server);
    assert_named(server, client, "this server's disk");
}

/// A leader with one follower, which it needs: the third server is gone. Also returns the places of both.
fn two_of_three(name: &str) -> (Ensemble, [usize; 2]) {
    let mut ensemble = Ensemble::three(name, LIMIT);
    let leader = ensemble.leader();
    let [gone, follower] = [1, 2].map(|next| (leader + next) % 3);
    ensemble.servers[gone].kill();
    (ensemble, [leader, follower])
}

#[test]
fn a_slow_follower_is_noticed_by_the_leader() {
    let (ensemble, both) = two_of_three("slow-follower-named");
    let [leader, slow] = both.map(|index| &ensemble.servers[index]);
    let clients = [leader, slow].map(client_of);
    let _strace = slowed(slow);
    let [of_leader, of_slow] = clients;
    assert_named(leader, of_leader, "the disks of other servers");
    assert_named(slow, of_slow, "this server's disk");
}

/// A sync waits until a majority has said that the leader still leads.
#[test]
fn a_slow_sync_is_named() {
    let (ensemble, both) = two_of_three("slow-sync-named");
    let [leader, silent] = both.map(|index| &ensemble.servers[index]);
    let mut client = client_of(leader);
    let silent = silent.pid();
    let line = until("a slow sync is logged", || {
        freeze(silent);
        let syncing = std::thread::scope(|scope| {
            let syncing = scope.spawn(|| client.sync());
            // Longer than the limit.
            std::thread::sleep(Duration::from_millis(600));
            signal(silent, Signal::CONT);
            syncing.join()
        });
        syncing.unwrap();
        let said = leader.complete_log();
        said.lines().find(|line| line.contains("slow operation: sync took ")).map(str::to_owned)
    });
    assert!(line.contains(" ms, most of it waiting for answers of the other servers (quorum "), "{line}");
}
