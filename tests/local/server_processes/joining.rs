//! Servers that join before the others' member lists name them, and one server that becomes three.

use harness::client::{Client, get_body};
use harness::ensemble::{Ensemble, three_servers};
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::wait::until;
use std::fs;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::words::Mode;

fn joins(name: &str, role: &str, mode: Mode) {
    let mut ensemble = Ensemble::three(name, "zkctl.admitUnlistedServers=true\n");
    let mut client = Client::connect(&ensemble.addresses(), 0);
    client.create("/before", b"");
    let new = ensemble.join_unlisted(role);
    until("the new server serves", || (ensemble.servers[new].mode() == Some(mode)).then_some(()));
    client.set_many("/before", b"after", 100);
    client.close();
    let mut client = Client::of(ensemble.servers[new].address());
    until("the new server has it all", || (client.get("/before").1.version == 100).then_some(()));
    client.close();
}

#[test]
fn a_new_voter_learns_before_it_is_listed() {
    joins("new-voter", "participant", Mode::Follower);
}

#[test]
fn a_new_observer_learns_before_it_is_listed() {
    joins("new-observer", "observer", Mode::Observer);
}

/// As docs/operating/membership.md says: each zoo.cfg is edited just before its server restarts, the leader's last.
#[test]
fn three_servers_become_five_by_edits_and_a_rolling_restart() {
    let mut ensemble = Ensemble::three("three-become-five", "");
    let leader = ensemble.leader();
    let mut client = Client::of(ensemble.servers[leader].address());
    client.create("/data", b"");
    let mut lines = String::new();
    for _ in 0..2 {
        let new = ensemble.join_unlisted("participant");
        ensemble.servers[new].stop();
        lines += &format!("{}\n", ensemble.servers[new].configuration().lines().last().unwrap());
    }
    let restart_with_lines = |server: &mut Server| {
        let old = server.configuration();
        let missing = lines.lines().filter(|line| !old.contains(line));
        server.configure(&missing.fold(old.clone(), |text, line| text + line + "\n"));
        server.start();
    };
    ensemble.servers[3..].iter_mut().for_each(restart_with_lines);
    ensemble.servers[leader].wait_for_log("is not in this server's member list");
    for follower in (0..3).filter(|index| *index != leader) {
        ensemble.servers[follower].stop();
        client.set("/data", b"the other two decide");
        restart_with_lines(&mut ensemble.servers[follower]);
        assert_eq!(ensemble.servers[follower].wait_serving(), Mode::Follower);
    }
    client.set("/data", b"last");
    ensemble.servers[leader].stop();
    restart_with_lines(&mut ensemble.servers[leader]);
    ensemble.wait_serving();
    for server in &ensemble.servers {
        let mut client = Client::of(server.address());
        client.sync();
        assert_eq!(client.get("/data").0, b"last");
    }
}

/// Three voters, not started: the first was a standalone server and has data, the others are new.
fn one_with_data(name: &str) -> Ensemble {
    let dir = fresh_dir(name);
    let mut servers = three_servers(&dir, "");
    let one = &mut servers[0];
    let configured = one.configuration();
    let alone: Vec<_> = configured.lines().filter(|line| !line.starts_with("server.")).collect();
    one.configure(&alone.join("\n"));
    one.start();
    let mut client = Client::of(one.address());
    client.create("/data", b"of one server");
    client.close();
    one.stop();
    one.configure(&configured);
    Ensemble::of(dir, servers)
}

/// Starts the first server, then the new ones with the file `initialize`, as docs/operating/membership.md says.
#[track_caller]
fn grow(ensemble: &mut Ensemble) {
    ensemble.servers[0].start();
    for new in 1..3 {
        fs::write(ensemble.servers[new].data().join("initialize"), "").unwrap();
        ensemble.servers[new].start();
        ensemble.wait_serving();
    }
    for server in &ensemble.servers {
        let mut client = Client::of(server.address());
        client.sync();
        assert_eq!(client.get("/data").0, b"of one server");
    }
}

#[test]
fn one_server_becomes_three() {
    let mut ensemble = one_with_data("one-becomes-three");
    grow(&mut ensemble);
    assert!(ensemble.servers.iter().all(|server| !server.complete_log().contains("zkctl.replaced")));
}

#[test]
fn a_server_with_data_that_joins_a_new_ensemble_keeps_its_files() {
    let mut ensemble = one_with_data("joins-another");
    for new in &mut ensemble.servers[1..] {
        fs::write(new.data().join("initialize"), "").unwrap();
        new.start();
    }
    ensemble.wait_serving();
    Client::of(ensemble.servers[2].address()).create("/new", b"");
    ensemble.servers[0].start();
    ensemble.wait_serving();
    let database = ensemble.servers[0].database();
    let data = Client::of(ensemble.servers[0].address()).insist(OpCode::GetData, &get_body("/data"));
    assert_eq!(data.err, ErrorCode::NONODE);
    let warning = ensemble.servers[0].log().wait_for_line(&["nothing in common"]);
    assert!(warning.contains("WARN") && warning.contains(&*database.to_string_lossy()), "{warning}");

    // The way back that docs/operating/membership.md describes.
    for server in &mut ensemble.servers {
        server.stop();
    }
    ensemble.servers[1..].iter().for_each(Server::wipe);
    for entry in fs::read_dir(&database).unwrap() {
        let path = entry.unwrap().path();
        match path.file_name().unwrap().to_string_lossy().strip_prefix("zkctl.replaced.") {
            Some(name) => fs::rename(&path, database.join(name)).unwrap(),
            None => fs::remove_file(&path).unwrap(),
        }
    }
    grow(&mut ensemble);
}
