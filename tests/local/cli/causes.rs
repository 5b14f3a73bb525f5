//! `status` names the cause. `tests/system/apache/direct.rs` has the same for Apache's servers.

use harness::client::{Client, create_body, get_body, set_body};
use harness::direct::{self, shows};
use harness::engine::Engine;
use harness::ensemble::Ensemble;
use harness::project::Project;
use harness::top::Top;
use std::fs;
use zkctl::wire::opcode::OpCode;

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn limits_elections_and_failing_clients_are_notes() {
    let project = Project::new("causes");
    project.edit("nodes:", "config: { maxClientCnxns: 6, zkctl.fronts: 1 }\nnodes:");
    project.expect("deploy --yes", 0);
    let address = ([127, 0, 0, 1], project.ports[0]).into();
    let by_port = format!("status --server {address}");
    let mut client = Client::of(address);

    client.create("/large", &[0; 900 << 10]);
    client.create("/queue", b"");
    let child = |n| (OpCode::Create, create_body(&format!("/queue/{n:01020}"), b""));
    client.pipeline(&Vec::from_iter((0..800).map(child))).unwrap();
    let mut fail = || {
        client.pipeline(&vec![(OpCode::GetData, get_body("/none")); 15]).unwrap();
        client.pipeline(&vec![(OpCode::SetData, set_body("/none", b"")); 15]).unwrap();
    };
    fail();
    let notes = [
        "the value of /large has 900 KB, 87 %",
        "the child list of /queue has 800 KB",
        "the last 30 requests of 127.0.0.1:",
    ];
    shows(&project, "status", 0, &notes);
    shows(&project, &by_port, 0, &notes);
    Top::start(project.command("top")).until("the failures are counted", |view| {
        fail();
        view["clients"][0]["failed"].as_u64() >= Some(30)
    });

    client.set("/large", b"");
    project.expect("create /closed --acl world:anyone:c", 0);
    client.create("/closed/secret", &[0; 900 << 10]);
    client
        .pipeline(&Vec::from_iter(
            (0..100).map(|n| (OpCode::Delete, harness::client::delete_body(&format!("/queue/{n:01020}")))),
        ))
        .unwrap();
    let said = shows(&project, &by_port, 0, &["the value of a protected znode"]);
    assert!(!["secret", "/large", "/queue", "failed"].iter().any(|text| said.contains(text)), "{said}");

    let next = if project.leader() == "zk2" { "zk3" } else { "zk2" };
    project.expect(&format!("lead {next} --yes"), 0);
    let crowd = [(); 5].map(|()| Client::of(address));
    client.get("/");
    let elected = format!("{next} was elected");
    shows(
        &project,
        "status",
        0,
        &[&elected, "leadership was transferred", "zk1: 127.0.0.1 has reached maxClientCnxns=6"],
    );
    let why = harness::wait::block_on(zkctl_client::shell::why_no_session(
        &address.to_string().parse().unwrap(),
        &Default::default(),
    ));
    assert!(why.unwrap().what.contains("maxClientCnxns"));
    drop(crowd);

    fs::write(project.node("zk3/data/myid"), "2\n").unwrap();
    shows(&project, "status", 10, &["zk3: this server has the same myid (2) as zk2"]);
}

#[test]
fn a_server_without_a_leader_says_why() {
    let (project, mut ensemble) = (Project::empty("causes"), Ensemble::three("causes", ""));
    let status = format!("status --server {}", ensemble.connect_string());
    let original = ensemble.servers[0].configuration();
    let mut restart_with = |lines: &str| {
        ensemble.servers[0].kill();
        ensemble.servers[0].configure(&format!("{original}{lines}"));
        ensemble.servers[0].start();
    };
    restart_with("jute.maxbuffer=4000000\n");
    shows(&project, &status, 0, &["jute.maxbuffer differs", "has 4000000"]);
    restart_with("zkctl.disk.softMb=100000000\nzkctl.disk.hardMb=100000000\n");
    shows(&project, &status, 10, &["its disk is full"]);

    ensemble.servers.iter_mut().for_each(|server| server.kill());
    let [_, second, third] = &mut ensemble.servers[..] else { unreachable!() };
    second.wipe();
    second.start();
    // As a copy of the second host would, with an address of its own.
    third.identify(2);
    third.configure(&third.configuration().replace("server.2=127.0.0.1", "server.2=127.0.0.2"));
    third.start();
    shows(&project, &status, 4, &["it has no database", "this server has the same myid (2)"]);
}

#[test]
fn a_server_of_another_ensemble_with_the_same_ports_is_not_counted() {
    direct::a_stranger_is_not_counted(Engine::Zkctl);
}
