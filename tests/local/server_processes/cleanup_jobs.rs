//! Jobs that delete old snapshots and logs beside a running server, as many runbooks for Apache ZooKeeper have them.

use harness::client::Client;
use harness::command::must;
use harness::ensemble::Ensemble;
use harness::server::Server;
use harness::wait::until;
use std::collections::BTreeSet;
use std::fs;

const KEEP_THREE: &str =
    r#"cd "$0" && for kind in snapshot log; do ls -t "$kind".* | tail -n +4 | xargs -r rm --; done"#;

fn restart_and_read_version(server: &mut Server) -> i32 {
    server.kill();
    server.start();
    server.wait_serving();
    Client::of(server.address()).get("/app").1.version
}

/// Between two snapshots the log is many times as long as `preAllocSize`.
#[test]
fn a_job_may_keep_only_the_three_newest_files_of_each_kind() {
    let mut ensemble = Ensemble::standalone("keep-three", "preAllocSize=64\nsnapSizeLimitInKb=4096\n");
    let server = &mut ensemble.servers[0];
    Client::of(server.address()).create("/app", b"");
    for round in 1..=8 {
        let mut client = Client::of(server.address());
        (0..80).for_each(|_| client.set("/app", &[7; 16_000]));
        must("sh", &["-c", KEEP_THREE, server.database().to_str().unwrap()]);
        assert_eq!(restart_and_read_version(server), round * 80);
    }
}

#[test]
fn a_server_replaces_needed_files_that_were_deleted() {
    let case = |kind: &str, later_writes: usize| {
        let mut ensemble = Ensemble::standalone("deleted", "preAllocSize=1024\n");
        let server = &mut ensemble.servers[0];
        let mut client = Client::of(server.address());
        client.create("/app", b"");
        client.set_many("/app", b"before", 10);
        client.close();
        let mark = server.database().join("zkctl.durable");
        until("the log is marked as durable", || mark.exists());
        server.files(kind).into_iter().for_each(|file| fs::remove_file(file).unwrap());
        server.wait_for_log(&format!("needs for its next start were deleted: {kind}"));
        server.wait_for_log("snapshot 0xd is on disk");
        if later_writes > 0 {
            Client::of(server.address()).set_many("/app", b"after", later_writes);
        } else {
            server.stop();
            server.start();
            server.wait_serving();
        }
        assert_eq!(restart_and_read_version(server), 10 + later_writes as i32);
    };
    // Each server takes some seconds to notice.
    std::thread::scope(|scope| {
        for (kind, later_writes) in [("log.", 0), ("log.", 5), ("snapshot.", 5)] {
            scope.spawn(move || case(kind, later_writes));
        }
    });
}

#[test]
fn servers_that_stop_first_replace_all_their_deleted_files() {
    let mut ensemble = Ensemble::three("emptied", "");
    Client::of(ensemble.servers[0].address()).create("/app", b"acknowledged");
    for server in &ensemble.servers {
        let mut client = Client::of(server.address());
        client.sync();
        client.close();
    }
    let zxids = || BTreeSet::from_iter(ensemble.servers.iter().map(|server| server.report().map(|r| r.zxid)));
    until("all servers have the same txns", || zxids().len() == 1);
    let leader = ensemble.leader();
    for at in (0..3).filter(|at| *at != leader).chain([leader]) {
        let server = &mut ensemble.servers[at];
        let script = r#"cd "$0" && rm log.* snapshot.* *Epoch zkctl.database"#;
        must("sh", &["-c", script, server.database().to_str().unwrap()]);
        assert!(server.stop().1.success());
    }
    ensemble.servers.iter_mut().for_each(Server::start);
    ensemble.wait_serving();
    assert_eq!(Client::of(ensemble.servers[0].address()).get("/app").0, b"acknowledged");
}
