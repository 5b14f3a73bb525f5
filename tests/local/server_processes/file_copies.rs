//! Backups that are made with `cp`, and put back. `tests/system/apache/file_copies.rs` has Apache ZooKeeper as the control.

use harness::direct::shows;
use harness::engine::Engine::Zkctl;
use harness::ensemble::Ensemble;
use harness::file_copies::{self, AFTER, assert_has, is_log_or_snapshot, rm};
use harness::project::Project;
use harness::server::Server;
use std::fs;
use std::net::SocketAddr;
use zkctl::runtime::exit_code;

const BOTH_CAUSES: &str = "corrupt or were deleted, or if an older copy was written over them";
const ACCEPT_LOSS: &str =
    "remove version-2/zkctl.untrusted from this server's dataDir, and restart the server";

fn status_shows(ensemble: &Ensemble, texts: &[&str]) -> String {
    let line = format!("status --server {}", ensemble.connect_string());
    shows(&Project::empty("copies"), &line, 4, texts)
}

fn accept_loss(server: &mut Server) {
    fs::remove_file(server.database().join("zkctl.untrusted")).unwrap();
    server.kill();
    server.start();
}

#[test]
fn a_standalone_server_starts_from_a_nightly_copy_and_says_until_when() {
    let ensemble = file_copies::a_nightly_copy_is_served(&[Zkctl]);
    ensemble.servers[0].wait_for_log("a copy of its files. It has the writes up to 20");
    assert!(!ensemble.servers[0].database().join("zkctl.untrusted").exists());
}

#[test]
fn three_voters_start_from_nightly_copies() {
    file_copies::a_nightly_copy_is_served(&[Zkctl; 3]);
}

#[test]
fn logs_and_snapshots_of_a_backup_are_served() {
    file_copies::logs_and_snapshots_of_a_backup_are_served(&[Zkctl]);
    file_copies::logs_and_snapshots_of_a_backup_are_served(&[Zkctl; 3]);
}

#[test]
fn after_a_reset_status_names_the_step_that_goes_on() {
    let mut ensemble = file_copies::reset(Zkctl);
    ensemble.servers.iter_mut().for_each(Server::start);
    ensemble.servers.iter().for_each(|server| server.wait_for_log("no leader can be elected"));
    let said = status_shows(&ensemble, &[BOTH_CAUSES, ACCEPT_LOSS]);
    assert!(!said.contains("that are down"), "{said}");
    ensemble.servers.iter_mut().for_each(accept_loss);
    ensemble.wait_serving();
    assert_has(&ensemble, [false, false]);
}

#[test]
fn beside_emptied_servers_status_names_the_step_that_keeps_the_data() {
    let mut ensemble = file_copies::with_intact_backup("emptied", &[Zkctl; 3]);
    ensemble.servers[1..].iter().for_each(|server| fs::remove_dir_all(server.database()).unwrap());
    ensemble.servers.iter_mut().for_each(Server::start);
    ensemble.servers[1..].iter().for_each(|server| server.wait_for_log("is up and has a database"));
    status_shows(&ensemble, &["to go on with the data of", "create the empty file `initialize`"]);
    let server = &mut ensemble.servers[1];
    fs::write(server.database().with_file_name("initialize"), "").unwrap();
    server.kill();
    server.start();
    ensemble.wait_serving();
    assert!(ensemble.servers.iter().all(|server| file_copies::has(server.address(), file_copies::BEFORE)));
}

#[test]
fn an_overwritten_or_deleted_log_is_refused_with_the_step_that_goes_on() {
    for is_overwritten in [true, false] {
        let mut ensemble = file_copies::with_intact_backup("cp-over", &[Zkctl]);
        let server = &mut ensemble.servers[0];
        let newest = server.files("log.").pop().unwrap();
        if is_overwritten {
            // As with `cp`, the file keeps its inode. It ends within its first record.
            fs::write(&newest, &fs::read(&newest).unwrap()[..40]).unwrap();
        } else {
            fs::remove_file(&newest).unwrap();
        }
        let ended = server.start_and_fail();
        assert_eq!(ended.code, Some(exit_code::DAMAGED.into()), "{}", ended.said);
        let (message, command) = ended.refusal().split_once("user, run: ").unwrap();
        assert!(message.contains("(either ") && message.contains("older"), "{message}");
        assert!(command.ends_with("/zkctl.durable"), "{command}");
        harness::command::must("sh", &["-c", command]);
        server.start();
        server.wait_serving();
        file_copies::write_everywhere(&[server.address()], "/later");
    }
}

#[test]
fn two_copies_wait_for_the_intact_voter_and_lose_none_of_its_writes() {
    let ensemble = file_copies::two_waiting_copies(Zkctl);
    status_shows(&ensemble, &["its database is a copy, and it waits for server 1", ACCEPT_LOSS]);
    file_copies::copies_elect_the_intact_voter(ensemble);
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn deployed_copies_are_started_and_their_loss_can_be_accepted() {
    let project = Project::new("deployed-copies");
    project.expect("deploy --yes", 0);
    let addresses: Vec<SocketAddr> =
        project.ports.iter().map(|port| ([127, 0, 0, 1], *port).into()).collect();
    let dirs =
        |kind: &str| ["zk1", "zk2", "zk3"].map(|name| project.node(&format!("{name}/{kind}/version-2")));
    file_copies::write_everywhere(&addresses, file_copies::BEFORE);
    file_copies::copy_nightly(&addresses, &dirs("txlog"));
    let put_back_and_start = |names: &str, code| {
        project.expect("stop --yes", 0);
        dirs("txlog").iter().for_each(|dir| file_copies::put_back(dir));
        project.expect(&format!("start {names} --yes"), code)
    };
    put_back_and_start("zk1 zk2 zk3", 0);
    assert!(!file_copies::has(addresses[0], AFTER));

    assert!(put_back_and_start("zk2 zk3", 1).contains("copies wait for zk1"));
    shows(&project, "status", 11, &["zkctl start zk1", "it waits for server 1 (zk1)", ACCEPT_LOSS]);
    project.expect("start zk1 --yes", 0);

    put_back_and_start("zk2 zk3", 1);
    shows(&project, "status", 11, &[ACCEPT_LOSS]);
    dirs("data")[1..].iter().for_each(|dir| fs::remove_file(dir.join("zkctl.untrusted")).unwrap());
    project.expect("restart zk2 zk3 --yes", 0);
    shows(&project, "status", 10, &["2 of 3 voters serve"]);

    project.expect("start --yes", 0);
    file_copies::write_everywhere(&addresses, AFTER);
    project.expect("stop --yes", 0);
    dirs("data").iter().chain(&dirs("txlog")).for_each(|dir| rm(dir, is_log_or_snapshot));
    project.expect("start --yes", 1);
    shows(&project, "status", 11, &[BOTH_CAUSES, "version-2/zkctl.untrusted on zk3, and restart"]);
    dirs("data").iter().for_each(|dir| fs::remove_file(dir.join("zkctl.untrusted")).unwrap());
    project.expect("restart --yes", 0);
}
