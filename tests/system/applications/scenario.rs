//! What happens to the ensemble under every application.

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::time::Instant;

use super::driver::Driver;
use crate::operate::apache_adoption::manual_ensemble;
use crate::rigs::lan::Lan;
use harness::client::{Client, get_body};
use harness::ledger;
use harness::project::Project;
use harness::run_dir::kill_processes_in;
use harness::wait::{DEADLINE, until};
use zkctl_proto::jute::Reader;
use zkctl_proto::wire::errcode::ErrorCode;
use zkctl_proto::wire::opcode::OpCode;
use zkctl_proto::wire::reply::Stat;

/// Runs the application of this Java class through the scenario. `flags` are for its JVMs.
pub(super) fn run(class: &str, flags: &[&str]) {
    let begun = Instant::now();
    // In a network namespace of its own, an application can have fixed ports and listen on all addresses.
    let _network = Lan::begin(0);
    let project = manual_ensemble("application");
    project.wait_until_healthy();
    let mut driver = Driver::spawn(&project, class, flags);
    driver.run("start");
    let sessions = ephemeral_owners(&project);
    assert!(sessions.len() >= 2, "the application's nodes have ephemerals: {sessions:x?}");

    let works_after = |event: &str, driver: &mut Driver, sessions: &BTreeSet<i64>| {
        eprintln!("{class}, at {} s: after {event}", begun.elapsed().as_secs());
        driver.run("check-progress");
        // A client may recreate its ephemerals when it reconnects.
        until(&format!("the sessions {sessions:x?} own ephemerals after {event}"), || {
            ephemeral_owners(&project).is_superset(sessions)
        });
    };
    works_after("its start on Apache ZooKeeper", &mut driver, &sessions);

    migrate(&project, "zkctl");
    works_after("the migration to zkctl", &mut driver, &sessions);

    kill_leader(&project);
    works_after("a leader kill", &mut driver, &sessions);
    project.expect("start", 0);

    project.expect("restart --yes", 0);
    works_after("a rolling restart", &mut driver, &sessions);

    // The status pages of Solr and HBase need these words.
    project.edit("whitelist: srvr", "whitelist: \"srvr,stat,mntr,conf,ruok\"");
    project.expect("deploy --yes", 0);
    works_after("a change of settings", &mut driver, &sessions);
    driver.run("check-status");

    // The next leader must expire the sessions of the killed nodes, and no others.
    let killed_nodes = driver.run("kill-active-node");
    kill_leader(&project);
    driver.run("await-failover");
    project.expect("start", 0);
    let survivors = &sessions & &ephemeral_owners(&project);
    assert_eq!(
        survivors.len(),
        sessions.len() - killed_nodes.len(),
        "{survivors:x?} are left of {sessions:x?}"
    );
    works_after("its own failover and a leader kill", &mut driver, &survivors);
    assert_digests_agree(&project);

    migrate(&project, "apache");
    works_after("the migration back", &mut driver, &survivors);

    driver.run("check-data");
    ledger::record("migrations", &format!("with {class}"), [("migrations", 2), ("lost", 0)]);
}

pub(super) fn migrate(project: &Project, engine: &str) {
    project.wait_until_healthy();
    project.expect(&format!("migrate --to {engine} --yes"), 0);
    let status = project.json("status");
    for node in status["nodes"].as_array().unwrap() {
        let runs_zkctl = node["version"].as_str().unwrap().contains("zkctl");
        assert_eq!(runs_zkctl, engine == "zkctl", "{status}");
    }
}

pub(super) fn kill_leader(project: &Project) {
    project.wait_until_healthy();
    kill_processes_in(&project.path.join(project.leader()));
    let listening = addresses(project).into_iter().filter(|address| TcpStream::connect(address).is_ok());
    assert_eq!(listening.count(), 2, "only the leader is down");
}

/// Each server compares the digest of its tree with the leader's as it applies transactions.
pub(super) fn assert_digests_agree(project: &Project) {
    for address in addresses(project) {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        stream.write_all(b"mntr").unwrap();
        let metrics = io::read_to_string(stream).unwrap();
        assert!(metrics.contains("zk_digest_mismatches_count\t0\n"), "{address}: {metrics}");
    }
}

pub(super) fn addresses(project: &Project) -> [SocketAddr; 3] {
    project.ports.map(|port| SocketAddr::from(([127, 0, 0, 1], port)))
}

/// The ids of the sessions that own an ephemeral. The application changes the tree while it is read.
fn ephemeral_owners(project: &Project) -> BTreeSet<i64> {
    let mut client = Client::connect(&addresses(project), 0);
    client.sync();
    let mut owners = BTreeSet::new();
    let mut unread = vec!["/".to_owned()];
    while let Some(path) = unread.pop() {
        let reply = client.insist(OpCode::GetChildren2, &get_body(&path));
        if reply.err == ErrorCode::NONODE {
            continue;
        }
        assert_eq!(reply.err, ErrorCode::OK, "{path}");
        let mut body = Reader::new(&reply.body);
        for child in body.strings().unwrap().iter() {
            unread.push(format!("{}/{child}", path.trim_end_matches('/')));
        }
        let owner = Stat::read(&mut body).unwrap().ephemeral_owner;
        if owner != 0 {
            owners.insert(owner);
        }
    }
    client.close();
    owners
}
