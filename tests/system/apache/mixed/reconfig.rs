//! Members that change while servers of both kinds run, by a leader of either kind.

use crate::apache::mixed::setup::start;
use harness::client::Client;
use harness::engine::Engine::{Apache39, Zkctl};
use harness::ensemble::Ensemble;
use harness::server::Server;
use harness::trees::members_of;
use harness::wait::until;
use std::path::Path;
use std::process::Command;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::request::ReconfigRequest;
use zkctl::wire::words::Mode;

pub(crate) const SETTINGS: &str = "reconfigEnabled=true\nskipACL=yes\n";

/// Calls kazoo's `reconfig` with these arguments. A leader that leaves may do so before its answer arrives.
#[track_caller]
pub(crate) fn reconfig(server: &Server, arguments: &str) {
    let script = format!(
        "from kazoo.client import KazooClient\nfrom kazoo.exceptions import ConnectionLoss\n\
         c = KazooClient('{}')\nc.start()\ntry: c.reconfig({arguments})\nexcept ConnectionLoss: pass\nc.stop()",
        server.address()
    );
    let python = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/test-venv/bin/python");
    let output = Command::new(python).args(["-c", &script]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// The ids of the voters and of the observers in `/zookeeper/config`, when a server shows these.
#[track_caller]
pub(crate) fn has_members(server: &Server, voters: &[i64], observers: &[i64]) {
    until(&format!("the members are {voters:?} and {observers:?}"), || {
        let list = members_of(server);
        let ids = |votes| -> Vec<i64> {
            list.members.iter().filter(|m| m.votes() == votes).map(|m| m.sid.0).collect()
        };
        (ids(true) == voters && ids(false) == observers).then_some(())
    });
}

#[track_caller]
fn is(server: &Server, mode: Mode) {
    until(&format!("{} is {mode:?}", server.address()), || (server.mode() == Some(mode)).then_some(()));
}

/// Arguments with which the first server joins in some role. Its addresses are in the zoo.cfg of a zkctl server: Apache's have
/// moved their lines to another file.
fn first_joins(ensemble: &Ensemble) -> impl Fn(&str) -> String + use<> {
    let port = ensemble.servers[0].address().port();
    let files = ensemble.servers.iter().map(Server::configuration).collect::<String>();
    let line = files.lines().find(|line| line.starts_with("server.1=")).unwrap().to_owned();
    move |role| format!("'{line}{role};{port}', None, None")
}

/// By their old list the two zkctl servers are a majority. They once elected each other, while the others went on with the new
/// list, and both leaders acknowledged writes.
#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn zkctl_goes_by_the_voters_that_an_apache_leader_has_changed() {
    let mut ensemble = start("reconfig-voters", [Zkctl, Zkctl, Apache39], SETTINGS);
    let first = first_joins(&ensemble);
    reconfig(&ensemble.servers[2], "None, '1', None");
    ensemble.servers.iter().for_each(|server| has_members(server, &[2, 3], &[]));
    ensemble.servers[2].stop();
    // Their own zoo.cfg still says otherwise.
    ensemble.servers[1].stop();
    ensemble.servers[1].start();
    ensemble.servers[1].wait_for_log("2 of 2 voters are needed, and only 1 can vote");
    assert_eq!((ensemble.servers[0].mode(), ensemble.servers[1].mode()), (None, None));
    ensemble.servers[2].start();
    ensemble.wait_serving();
    // Back again, while everybody serves.
    let leader = ensemble.leader();
    reconfig(&ensemble.servers[leader], &first(""));
    ensemble.servers.iter().for_each(|server| has_members(server, &[1, 2, 3], &[]));
    ensemble.wait_serving();
    Client::connect(&ensemble.addresses()[..1], 0).create("/after", b"");
    // Its configuration files have the new list, too: an Apache server can go on with them.
    let second = &mut ensemble.servers[1];
    until("zoo.cfg names the dynamic file", || second.configuration().contains(".dynamic.").then_some(()));
    second.stop();
    second.engine = Apache39;
    second.start();
    // The first server's client port has moved there, too.
    assert!(!ensemble.servers[0].configuration().contains("clientPort"));
    ensemble.servers[0].stop();
    ensemble.servers[0].start();
    ensemble.wait_serving();
    has_members(&ensemble.servers[1], &[1, 2, 3], &[]);
}

/// A zkctl leader takes a vote from an Apache follower, makes it an observer, and gives the vote back.
#[test]
fn apache_goes_by_the_voters_that_a_zkctl_leader_has_changed() {
    let mut ensemble = start("reconfig-by-zkctl", [Apache39, Apache39, Zkctl], SETTINGS);
    let first = first_joins(&ensemble);
    reconfig(&ensemble.servers[2], &first(":observer"));
    is(&ensemble.servers[0], Mode::Observer);
    ensemble.servers.iter().for_each(|server| has_members(server, &[2, 3], &[1]));
    Client::connect(&ensemble.addresses()[..1], 0).create("/observed", b"");
    reconfig(&ensemble.servers[2], "None, '1', None");
    ensemble.servers.iter().for_each(|server| has_members(server, &[2, 3], &[]));
    reconfig(&ensemble.servers[1], &first(""));
    ensemble.servers.iter().for_each(|server| has_members(server, &[1, 2, 3], &[]));
    // The Apache servers are a majority of the new list.
    ensemble.servers[2].stop();
    until("Apache leads", || (ensemble.servers[1].mode() == Some(Mode::Leader)).then_some(()));
    is(&ensemble.servers[0], Mode::Follower);
    ensemble.servers[2].start();
    is(&ensemble.servers[2], Mode::Follower);
}

/// The leader takes its own vote: the others elect the next one, and it stays as a learner.
#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn a_leader_of_either_kind_removes_itself() {
    for (name, engines) in [
        ("reconfig-zkctl-leaves", [Apache39, Zkctl, Zkctl]),
        ("reconfig-apache-leaves", [Zkctl, Zkctl, Apache39]),
    ] {
        let ensemble = start(name, engines, SETTINGS);
        reconfig(&ensemble.servers[2], "None, '3', None");
        until("another server leads", || {
            ensemble.servers[..2].iter().any(|server| server.mode() == Some(Mode::Leader)).then_some(())
        });
        ensemble.wait_serving();
        ensemble.servers.iter().for_each(|server| has_members(server, &[1, 2], &[]));
        Client::connect(&ensemble.addresses()[2..], 0).create("/after", b"");
    }
}

/// After a reconfig that left the voters as they were, a zkctl server was elected, and then refused all Apache
/// followers for their newer list.
#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn a_reconfig_of_observers_keeps_no_zkctl_server_from_leading() {
    let mut ensemble = start("reconfig-observers", [Apache39, Zkctl, Apache39], SETTINGS);
    reconfig(&ensemble.servers[2], "'server.9=127.0.0.1:1:2:observer;3', None, None");
    reconfig(&ensemble.servers[2], "None, '9', None");
    ensemble.servers[2].stop();
    until("zkctl leads", || (ensemble.servers[1].mode() == Some(Mode::Leader)).then_some(()));
    until("Apache follows", || (ensemble.servers[0].mode() == Some(Mode::Follower)).then_some(()));
    ensemble.servers[2].start();
    until("the other one too", || (ensemble.servers[2].mode() == Some(Mode::Follower)).then_some(()));
    Client::connect(&ensemble.addresses()[2..], 0).create("/after", b"");
}

/// A client that asks for something wrong is told the same by a leader of either kind.
#[test]
fn wrong_reconfigs_are_refused_alike() {
    let wrong = [
        (None, Some("x"), None),
        (Some("9=127.0.0.1:1:2;3"), Some("1,2"), None),
        (Some("any.9=127.0.0.1:1:2;3"), Some("1,2"), None),
        (Some("server.x=127.0.0.1:1:2;3"), None, None),
        (Some("server.9=127.0.0.1:1:2"), None, None),
        (Some("server.9=127.0.0.1:1;3"), None, None),
        (Some("server.9=127.0.0.1:1:2:voter;3"), None, None),
        (Some("server.9=127.0.0.1:1:70000;3"), None, None),
        (Some("server.9"), None, None),
        (None, Some("1,2"), None),
        (None, None, Some("server.1=127.0.0.1:1:2:observer;3")),
        (None, None, Some("server.1=127.0.0.1:1:2;3,server.2=127.0.0.1:4:5:observer;6")),
        (None, None, Some("server.1=127.0.0.1:1:2;3")),
        (None, None, Some("server.x=127.0.0.1:1:2;3,server.2=127.0.0.1:4:5;6")),
        (None, None, Some("server.8=127.0.0.1:1:2;3,server.9=127.0.0.1:4:5;6")),
        (None, None, Some("server.8=127.0.0.1:1:2;3,server.9=127.0.0.1:4;6")),
        (None, None, Some("9=127.0.0.1:1:2;3")),
        (None, None, Some("clientPort=5")),
        (None, None, Some("version=x")),
        (None, None, Some("group.1=1:two")),
        (None, None, Some("")),
    ];
    let answers = [("refused-apache", Apache39), ("refused-zkctl", Zkctl)].map(|(name, engine)| {
        let ensemble = start(name, [engine; 3], SETTINGS);
        let mut client = Client::of(ensemble.servers[0].address());
        wrong.map(|(joining, leaving, members)| {
            let mut body = Vec::new();
            ReconfigRequest { joining, leaving, members, from_version: -1 }.encode(&mut body);
            client.call(OpCode::Reconfig, body).unwrap().err
        })
    });
    for ((request, theirs), ours) in wrong.iter().zip(answers[0]).zip(answers[1]) {
        assert!(!theirs.is_ok(), "{request:?}");
        assert_eq!(ours, theirs, "{request:?}");
    }
}

/// A manifest's preStop hook removes the server, and its start script adds the server again if the dynamic file lacks its line.
#[test]
#[ignore = "restarts JVMs: make gate-slow"]
fn a_rolling_restart_that_removes_and_adds_each_server_keeps_three_voters() {
    for engine in [Zkctl, Apache39] {
        let mut ensemble = start("pre-stop", [engine; 3], SETTINGS);
        let members = members_of(&ensemble.servers[0]);
        for (at, member) in members.members.iter().enumerate() {
            let (sid, other) = (member.sid, (at + 1) % 3);
            reconfig(&ensemble.servers[other], &format!("None, '{sid}', None"));
            let server = &mut ensemble.servers[at];
            let (file, text) = until("its dynamic file lacks its line", || {
                let settings = server.configuration();
                let file = settings.lines().find_map(|line| line.strip_prefix("dynamicConfigFile="))?;
                let text = std::fs::read_to_string(file).ok()?;
                (!text.contains(&format!("server.{sid}="))).then(|| (file.to_owned(), text))
            });
            assert_eq!(text.lines().count(), 2, "{engine:?}: {text}");
            server.stop();
            let line = format!("server.{sid}={member};{}", server.port);
            ensemble.wait_serving();
            reconfig(&ensemble.servers[other], &format!("'{line}', None, None"));
            std::fs::write(file, format!("{text}\n{line}\n")).unwrap();
            ensemble.servers[at].start();
            ensemble.wait_serving();
            ensemble.servers.iter().for_each(|server| has_members(server, &[1, 2, 3], &[]));
        }
    }
}
