//! Compressed snapshots: those of Apache's servers are read by zkctl, and those of zkctl by Apache's.

use harness::client::Client;
use harness::engine::Engine::{Apache38, Apache39, Zkctl};
use harness::ensemble::Ensemble;
use harness::wait::until;
use std::path::Path;

fn ends_with(path: &Path, ending: &str) -> bool {
    path.to_str().unwrap().ends_with(ending)
}

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn compressed_snapshots_of_apache_are_read() {
    for (method, ending) in [("gz", ".gz"), ("snappy", ".snappy")] {
        let lines = format!("snapshot.compression.method={method}\n");
        let mut ensemble = Ensemble::standalone(method, &lines);
        let server = &mut ensemble.servers[0];
        server.stop();
        server.wipe();
        server.engine = Apache39;
        server.start();
        server.wait_serving();
        let mut client = Client::of(server.address());
        client.create("/a", b"");
        (0..300).for_each(|n| client.create(&format!("/a/{n}"), &[b'x'; 500]));
        client.close();
        // It writes a snapshot when it starts. The log alone would do, so it goes.
        server.stop();
        server.start();
        server.wait_serving();
        server.stop();
        server.files("log.").iter().for_each(|log| std::fs::remove_file(log).unwrap());
        let snapshots = server.files("snapshot.");
        assert!(
            !snapshots.is_empty() && snapshots.iter().all(|path| ends_with(path, ending)),
            "{snapshots:?}"
        );
        server.engine = Zkctl;
        server.start();
        until("zkctl serves from Apache's directory", || server.mode());
        let mut client = Client::of(server.address());
        assert_eq!(client.get("/a/299").0, [b'x'; 500], "{method}");
        client.close();
    }
}

#[test]
#[ignore = "starts several JVMs: make soak-apache"]
fn apache_servers_start_on_compressed_snapshots_of_zkctl() {
    for (method, ending) in [("gz", ".gz"), ("snappy", ".snappy")] {
        let lines = format!("snapshot.compression.method={method}\nsnapCount=100\n");
        let mut ensemble = Ensemble::standalone(&format!("written-{method}"), &lines);
        let server = &mut ensemble.servers[0];
        let mut client = Client::of(server.address());
        client.create("/a", b"");
        (0..300).for_each(|n| client.create(&format!("/a/{n}"), &[b'x'; 500]));
        client.close();
        until("a compressed snapshot", || {
            server.files("snapshot.").iter().find(|path| ends_with(path, ending)).cloned()
        });
        server.stop();
        // With the first snapshot, which is never compressed, the log alone would do.
        for path in server.files("snapshot.").iter().filter(|path| !ends_with(path, ending)) {
            std::fs::remove_file(path).unwrap();
        }
        for engine in [Apache38, Apache39, Zkctl] {
            server.engine = engine;
            server.start();
            server.wait_serving();
            let mut client = Client::of(server.address());
            (0..300).for_each(|n| assert_eq!(client.get(&format!("/a/{n}")).0, [b'x'; 500], "{method} {n}"));
            client.close();
            server.stop();
        }
    }
}
