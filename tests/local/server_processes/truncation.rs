//! A server that has run alone joins the others again, which lack its writes.

use harness::client::{Client, get_body};
use harness::command::must;
use harness::ensemble::Ensemble;
use harness::project::Project;
use harness::run_dir::{freeze, signal};
use harness::server::Server;
use harness::wait::until;
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::fs;
use std::process::Command;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;

/// Three servers have run and are stopped. The first has then run with those of its `server.N` lines that begin with `kept`, and
/// has logged 303 txns.
fn run_alone(kept: &str) -> Ensemble {
    run_alone_with(kept, 0)
}

fn run_alone_with(kept: &str, more: usize) -> Ensemble {
    let mut ensemble = Ensemble::three("diverged", "");
    let mut client = Client::of(ensemble.servers[0].address());
    client.create("/app", b"of all");
    client.close();
    let zxids = || BTreeSet::from_iter(ensemble.servers.iter().map(|server| server.report().map(|r| r.zxid)));
    until("all servers have the same txns", || zxids().len() == 1);
    for server in &mut ensemble.servers {
        server.stop();
    }
    write_alone(&mut ensemble, kept, more);
    ensemble
}

fn write_alone(ensemble: &mut Ensemble, kept: &str, more: usize) {
    let one = &mut ensemble.servers[0];
    let configured = one.configuration();
    let alone: Vec<_> =
        configured.lines().filter(|line| !line.starts_with("server.") || line.starts_with(kept)).collect();
    one.configure(&format!("{}\nstandaloneEnabled={}\n", alone.join("\n"), kept == "none"));
    one.start();
    let mut client = Client::of(one.address());
    client.create("/app/alone", b"");
    client.set_many("/app/alone", b"acknowledged", 300 + more);
    client.close();
    one.stop();
    one.configure(&configured);
}

/// Starts the other two servers, and writes so many values of so many bytes.
fn go_on_without_it(ensemble: &mut Ensemble, writes: usize, bytes: usize) {
    ensemble.servers[1..].iter_mut().for_each(|server| server.start());
    ensemble.wait_serving();
    if writes > 0 {
        Client::of(ensemble.servers[1].address()).set_many("/app", &vec![7; bytes], writes);
    }
}

/// Starts the first server, which must lose its writes and keep a copy. Returns the error in its log.
fn rejoin(ensemble: &mut Ensemble) -> String {
    ensemble.servers[0].start();
    ensemble.wait_serving();
    let one = &ensemble.servers[0];
    let read = Client::of(one.address()).insist(OpCode::GetData, &get_body("/app/alone"));
    assert_eq!(read.err, ErrorCode::NONODE);

    let copy = one.database().join("zkctl.truncated.1");
    let error = one.log().wait_for_line(&["ERROR"]);
    assert!(error.contains(copy.to_str().unwrap()), "{error}");
    let data = |words: &[&str]| {
        let mut zkctl = Command::new(env!("CARGO_BIN_EXE_zkctl"));
        zkctl.arg("data").args(words).arg(&copy).arg(format!("zk://{}/app", one.address())).output().unwrap()
    };
    let compared = data(&["diff", "--values"]);
    assert!(String::from_utf8_lossy(&compared.stdout).contains("    -acknowledged\n"), "{compared:?}");
    let copied = data(&["copy", "--only-missing", "--yes"]);
    assert!(copied.status.success(), "{copied:?}");
    let mut client = Client::of(one.address());
    client.sync();
    assert_eq!(client.get("/app/alone").0, b"acknowledged");
    error.to_owned()
}

#[test]
fn writes_that_the_leader_lacks_are_kept_and_reported() {
    // After 40 writes the leader's memory no longer reaches back. A single voter has begun the same epoch as the others, so its
    // zxids are those of their writes: after 302, even its last one is theirs.
    for (kept, writes, bytes) in [
        ("none", 0, 0),
        ("none", 40, 1 << 19),
        ("server.1", 0, 0),
        ("server.1", 302, 1),
        ("server.1", 400, 1),
    ] {
        let mut ensemble = run_alone(kept);
        go_on_without_it(&mut ensemble, writes, bytes);
        assert!(rejoin(&mut ensemble).contains("as the only voter"));
    }
}

/// The others write so much that only their logs show what they lack.
#[test]
fn writes_that_a_majority_has_lost_with_its_disks_are_kept_before_a_snap() {
    let mut ensemble = Ensemble::three("reverted", "");
    let mut client = Client::of(ensemble.servers[0].address());
    client.create("/app", b"of all");
    client.close();
    let earlier = |server: &Server| server.data().with_file_name("earlier");
    for server in &ensemble.servers[1..] {
        Client::of(server.address()).sync();
        freeze(server.pid());
        must("cp", &["-a", server.database().to_str().unwrap(), earlier(server).to_str().unwrap()]);
        signal(server.pid(), Signal::CONT);
    }
    let mut client = Client::of(ensemble.servers[0].address());
    client.create("/app/alone", b"acknowledged");
    client.close();
    ensemble.servers.iter_mut().for_each(|server| server.kill());
    for server in &ensemble.servers[1..] {
        fs::remove_dir_all(server.database()).unwrap();
        fs::rename(earlier(server), server.database()).unwrap();
    }
    go_on_without_it(&mut ensemble, 40, 1 << 19);
    assert!(rejoin(&mut ensemble).contains("the leader lacks this server's"));

    // A follower that only lags makes no copy.
    ensemble.servers[0].stop();
    Client::of(ensemble.servers[1].address()).set_many("/app", &vec![8; 1 << 19], 40);
    ensemble.servers[0].start();
    ensemble.wait_serving();
    let leader = &ensemble.servers[ensemble.leader()];
    leader.log().wait_until("the leader has logged both", |log| log.matches("is sent a SNAP").count() >= 2);
    for copy in ["zkctl.truncated.2", "zkctl.tail.1"] {
        assert!(!ensemble.servers[0].database().join(copy).exists(), "{copy}");
    }
}

#[test]
fn a_leader_of_a_later_epoch_that_needs_the_server_sends_no_diff_over_other_txns() {
    let mut ensemble = run_alone("server.1");
    go_on_without_it(&mut ensemble, 400, 1);
    let leader = ensemble.leader();
    ensemble.servers[leader].kill();
    assert!(rejoin(&mut ensemble).contains("as the only voter"));
}

#[test]
fn a_sole_voter_that_left_no_record_is_recognized_by_its_txns() {
    // The leader's history is shorter, as long, longer, and too long for its memory. Then it sends its tree, or its log.
    for (writes, config) in [(5, ""), (302, ""), (400, ""), (1000, ""), (1000, "snapshotSizeFactor=0\n")] {
        let mut ensemble = run_alone("server.1");
        ensemble.servers.iter().for_each(|server| server.configure(&(server.configuration() + config)));
        fs::remove_file(ensemble.servers[0].database().join("zkctl.alone")).unwrap();
        go_on_without_it(&mut ensemble, writes, 1);
        rejoin(&mut ensemble);
    }
}

#[test]
fn a_sole_voter_that_is_elected_has_the_others_keep_their_writes() {
    // After 600 more, it no longer has the txn in memory with which their logs end.
    for more in [0, 600] {
        let mut ensemble = run_alone_with("server.1", more);
        go_on_without_it(&mut ensemble, 5, 1);
        ensemble.servers[1..].iter_mut().for_each(|server| _ = server.stop());
        ensemble.servers[..2].iter_mut().for_each(|server| server.start());
        ensemble.wait_serving();
        ensemble.servers[2].start();
        ensemble.wait_serving();
        for server in &ensemble.servers[1..] {
            let mut client = Client::of(server.address());
            assert_eq!([client.get("/app").0, client.get("/app/alone").0], [&b"of all"[..], b"acknowledged"]);
            assert!(server.database().join("zkctl.truncated.1").is_dir());
        }
    }
}

#[test]
fn a_sole_voter_of_a_later_epoch_has_the_others_keep_the_writes_that_it_has_missed() {
    for more in [0, 600] {
        let mut ensemble = Ensemble::three("missed", "");
        let mut client = Client::of(ensemble.servers[1].address());
        client.create("/app", b"of all");
        Client::of(ensemble.servers[0].address()).sync();
        ensemble.servers[0].stop();
        client.set_many("/app", b"of the majority", 5);
        ensemble.servers[1..].iter_mut().for_each(|server| server.kill());
        write_alone(&mut ensemble, "server.1", more);
        ensemble.servers[..2].iter_mut().for_each(|server| server.start());
        ensemble.wait_serving();
        let second = &ensemble.servers[1];
        let copy = second.database().join("zkctl.truncated.1");
        second.wait_for_log(copy.to_str().unwrap());
        let mut diff = Command::new(env!("CARGO_BIN_EXE_zkctl"));
        diff.args(["data", "diff", "--values"]).arg(&copy).arg(format!("zk://{}/app", second.address()));
        let compared = diff.output().unwrap();
        assert!(String::from_utf8_lossy(&compared.stdout).contains("    -of the majority\n"), "{compared:?}");
    }
}

#[test]
fn the_others_follow_a_server_that_ran_alone_without_a_copy_if_they_wrote_nothing() {
    let mut ensemble = run_alone_with("none", 600);
    ensemble.servers[..2].iter_mut().for_each(|server| server.start());
    ensemble.wait_serving();
    assert_eq!(Client::of(ensemble.servers[1].address()).get("/app/alone").0, b"acknowledged");
    assert!(!ensemble.servers[1].database().join("zkctl.truncated.1").exists());
}

#[test]
fn acknowledged_writes_are_recognized_without_a_record_of_having_run_alone() {
    let mut ensemble = run_alone("none");
    fs::remove_file(ensemble.servers[0].database().join("zkctl.alone")).unwrap();
    go_on_without_it(&mut ensemble, 0, 0);
    assert!(rejoin(&mut ensemble).contains("303 transactions"));
}

#[test]
fn a_standalone_database_that_was_copied_to_all_servers_is_no_loss() {
    let mut ensemble = run_alone("none");
    for other in &ensemble.servers[1..] {
        fs::remove_dir_all(other.database()).unwrap();
        let mut copy = Command::new("cp");
        copy.arg("-r").args([ensemble.servers[0].database(), other.database()]);
        assert!(copy.status().unwrap().success());
    }
    ensemble.servers.iter_mut().for_each(|server| server.start());
    ensemble.wait_serving();
    for server in &ensemble.servers {
        assert!(!server.database().join("zkctl.truncated.1").exists());
    }
}

#[test]
fn status_reports_a_copy_until_it_is_removed() {
    let project = Project::new("copy-status");
    project.expect("deploy --yes", 0);
    let copy = project.node("zk2").join("data/version-2/zkctl.truncated.1");
    fs::create_dir(&copy).unwrap();
    assert!(project.expect("status", 10).contains(
        "zkctl.truncated.1 contains writes that this server discarded because the leader did not have them"
    ));
    fs::remove_dir(&copy).unwrap();
    project.expect("status", 0);
}
