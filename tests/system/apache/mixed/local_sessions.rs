//! Local sessions: clients of every kind of server write through every kind of leader.

use crate::apache::mixed::setup::start;
use harness::client::{Client, create_body, ephemeral_body};
use harness::engine::Engine::{self, Apache38, Apache39, Zkctl};
use harness::ensemble::Ensemble;
use harness::trees::assert_equal;
use harness::wait::until;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;

const ON: &str = "localSessionsEnabled=true\n";
const UPGRADING: &str = "localSessionsEnabled=true\nlocalSessionsUpgradingEnabled=true\n";

/// One client of each server.
fn clients(ensemble: &Ensemble) -> Vec<Client> {
    ensemble.addresses().into_iter().map(Client::of).collect()
}

fn global_sessions(ensemble: &Ensemble) -> Option<usize> {
    ensemble.servers[0].metric("zk_global_sessions")?.parse().ok()
}

/// All sessions write, and none can have an ephemeral.
fn stay_local(name: &str, engines: [Engine; 3]) {
    let ensemble = start(name, engines, ON);
    for (at, mut client) in (0..).zip(clients(&ensemble)) {
        let reply = client.call(OpCode::Create, create_body(&format!("/by{at}"), b"1")).unwrap();
        assert_eq!(reply.err, ErrorCode::OK, "a client of {:?}", engines[at]);
        let reply = client.call(OpCode::Create, ephemeral_body(&format!("/ephemeral{at}"))).unwrap();
        assert_eq!(reply.err, ErrorCode::EPHEMERALONLOCALSESSION, "a client of {:?}", engines[at]);
        client.set(&format!("/by{at}"), b"2");
        assert_eq!(global_sessions(&ensemble), Some(0), "the session of a client of {:?}", engines[at]);
        client.close();
    }
    assert_equal(&ensemble);
}

/// The first ephemeral makes a session global, and goes with it.
fn become_global(name: &str, engines: [Engine; 3]) {
    let ensemble = start(name, engines, UPGRADING);
    for (at, mut client) in (0..).zip(clients(&ensemble)) {
        assert_eq!(global_sessions(&ensemble), Some(0), "the session of a client of {:?}", engines[at]);
        let path = format!("/ephemeral{at}");
        let reply = client.call(OpCode::Create, ephemeral_body(&path)).unwrap();
        assert_eq!(reply.err, ErrorCode::OK, "a client of {:?}", engines[at]);
        assert_ne!(client.get(&path).1.ephemeral_owner, 0);
        until("the session is global", || (global_sessions(&ensemble)? == 1).then_some(()));
        client.close();
        until("the session is over everywhere", || (global_sessions(&ensemble)? == 0).then_some(()));
    }
    let tree = assert_equal(&ensemble);
    assert!(!tree.keys().any(|path| path.starts_with("/ephemeral")), "{tree:?}");
}

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn local_sessions_write_through_a_zkctl_leader() {
    stay_local("local-zkctl", [Apache39, Zkctl, Zkctl]);
}

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn local_sessions_write_through_an_apache_leader() {
    stay_local("local-apache", [Zkctl, Apache38, Apache39]);
}

#[test]
fn sessions_with_ephemerals_become_global_under_a_zkctl_leader() {
    become_global("upgrade-zkctl", [Apache39, Zkctl, Zkctl]);
}

#[test]
fn sessions_with_ephemerals_become_global_under_an_apache_leader() {
    become_global("upgrade-apache", [Zkctl, Apache38, Apache39]);
}
