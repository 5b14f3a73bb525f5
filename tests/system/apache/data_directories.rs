//! Data directories that Apache ZooKeeper and zkctl take over from each other: with non-ASCII names, without a snapshot, and too early.

use harness::client::Client;
use harness::engine::Engine;
use harness::ensemble::{COMMON, Ensemble};
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use std::collections::BTreeSet;
use std::fs;

fn alone(name: &str) -> Ensemble {
    let dir = fresh_dir(name);
    let mut server = Server::new(dir.join("1"), free_port(), COMMON);
    server.environment.push(("LC_ALL", "C.UTF-8".into()));
    Ensemble::of(dir, vec![server])
}

/// Runs these engines in turn. Each must find the znodes of those before it.
fn take_turns(server: &mut Server, engines: &[Engine]) {
    for (turn, engine) in engines.iter().enumerate() {
        server.engine = *engine;
        server.start();
        server.wait_serving();
        let mut client = Client::of(server.address());
        client.create(&format!("/{turn}"), b"kept");
        (0..turn).for_each(|earlier| assert_eq!(client.get(&format!("/{earlier}")).0, b"kept"));
        server.stop();
    }
}

#[test]
fn both_engines_use_the_same_non_ascii_directories() {
    use Engine::{Apache39, Zkctl};
    let utf_8 = "dataDir=données\ndataLogDir=journal\u{a0}\n".as_bytes();
    for (lines, engines, made) in [
        (utf_8, [Apache39, Zkctl], ["donnÃ©es", "journalÂ\u{a0}"]),
        (b"dataDir=donn\xe9es\ndataLogDir=journal\xa0\n", [Zkctl, Apache39], ["données", "journal\u{a0}"]),
    ] {
        let mut ensemble = alone("spellings");
        let server = &mut ensemble.servers[0];
        let (dir, rest) = (server.data().with_file_name(""), format!("clientPort={}\n{COMMON}", server.port));
        fs::write(dir.join("zoo.cfg"), [lines, rest.as_bytes()].concat()).unwrap();
        take_turns(server, &engines);
        let paths = fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().path());
        let mut databases: Vec<_> = paths.filter(|path| path.join("version-2").exists()).collect();
        databases.sort();
        assert_eq!(databases, made.map(|name| dir.join(name)));
    }
}

#[test]
fn the_database_of_a_running_apache_server_is_left_alone() {
    let mut ensemble = alone("in-use");
    let apache = &mut ensemble.servers[0];
    apache.engine = Engine::Apache39;
    apache.start();
    apache.wait_serving();
    let mut client = Client::of(apache.address());
    client.create("/a", b"kept");
    let files = || {
        let names = fs::read_dir(apache.database()).unwrap().map(|entry| entry.unwrap().file_name());
        names.filter(|name| name != "zkctl.lock").collect::<BTreeSet<_>>()
    };
    let (before, other_port) = (files(), free_port());
    let mut second = Server::new(apache.data().with_file_name("second"), other_port, "");
    for (port, code, reason) in [
        (apache.port, 64, "another process has it".into()),
        (other_port, 66, format!("process {}", apache.pid())),
    ] {
        second.configure(&format!("dataDir={}\nclientPort={port}\n{COMMON}", apache.data().display()));
        let exit = second.start_and_fail();
        assert!(exit.refusal().contains(&reason), "{}", exit.refusal());
        assert_eq!(exit.code, Some(code));
        assert_eq!(files(), before);
    }
    // After a restart, it has no log open until a client writes.
    client.close();
    apache.kill();
    apache.start();
    apache.wait_serving();
    let idle = format!("process {} uses {};", apache.pid(), apache.database().display());
    let exit = second.start_and_fail();
    assert!(exit.refusal().contains(&idle), "{}", exit.refusal());
    apache.kill();
    // This process stands for a JVM with another name, such as jsvc.
    let log = fs::File::options().append(true).open(apache.database().join("log.1")).unwrap();
    assert!(second.start_and_fail().refusal().contains(&format!("process {}", std::process::id())));
    drop(log);
    second.start();
    second.wait_serving();
    assert_eq!(Client::of(second.address()).get("/a").0, b"kept");
}

#[test]
fn snapshot_trust_empty_is_needed_for_one_start() {
    let mut ensemble = alone("trust-empty");
    let server = &mut ensemble.servers[0];
    take_turns(server, &[Engine::Zkctl]);
    // As ZooKeeper 3.4 leaves it.
    for file in fs::read_dir(server.database()).unwrap().map(Result::unwrap) {
        if !file.file_name().to_string_lossy().starts_with("log.") {
            fs::remove_file(file.path()).unwrap();
        }
    }
    assert!(server.start_and_fail().refusal().contains("snapshot.trust.empty=true"));
    let without = server.configuration();
    server.configure(&format!("{without}snapshot.trust.empty=true\n"));
    server.start();
    server.wait_serving();
    server.kill();
    assert_eq!(server.files("snapshot.").len(), 1);
    server.configure(&without);
    for engine in [Engine::Zkctl, Engine::Apache39] {
        server.engine = engine;
        server.start();
        server.wait_serving();
        assert_eq!(Client::of(server.address()).get("/0").0, b"kept");
        server.kill();
    }
}
