//! `--server` on Apache's servers with their default whitelist.

use harness::direct;
use harness::engine::Engine;
use harness::ensemble::Ensemble;
use harness::ports::free_port;
use harness::project::Project;
use harness::server::Server;

#[test]
#[ignore = "starts fifteen JVMs: make soak-views"]
fn apache_s_members_are_found_and_shown() {
    for engine in [Engine::Apache38, Engine::Apache39] {
        let mut ensemble = direct::three("direct-apache", engine, true);
        crate::ui::direct::visit(&ensemble);
        direct::members_are_found(&mut ensemble);
        direct::unlisted_ports_are_asked_for(&direct::three("direct-apache-unlisted", engine, false));
    }
    direct::an_exclusive_leader_is_healthy(Engine::Apache39);
}

/// The usual zoo.cfg: a host for each member, the same `clientPort` on all, and none in the member list.
#[test]
#[ignore = "starts three JVMs: make soak-views"]
fn members_on_hosts_of_their_own_are_found_at_the_named_port() {
    let (project, port) = (Project::empty("direct-hosts"), free_port());
    let members: String =
        (1..=3).map(|n| format!("server.{n}=127.0.0.{n}:{}:{}\n", free_port(), free_port())).collect();
    let start = |(sid, engine): (usize, Engine)| {
        let lines =
            format!("tickTime=2000\ninitLimit=30\nsyncLimit=30\nclientPortAddress=127.0.0.{sid}\n{members}");
        let mut server = Server::new(project.path.join(sid.to_string()), port, &lines);
        server.engine = engine;
        server.identify(sid);
        server.start();
        server
    };
    let servers = (1..).zip([Engine::Apache38, Engine::Apache39, Engine::Apache39]).map(start).collect();
    let mut ensemble = Ensemble::of(project.path.clone(), servers);
    for seed in ["127.0.0.1", "127.0.0.2"] {
        direct::status(&project, &format!("{seed}:{port}"), 0, "healthy: 3 of 3 voters serve");
    }
    ensemble.servers[2].kill();
    let found = direct::status(
        &project,
        &format!("127.0.0.1:{port}"),
        4,
        "writes are acknowledged; server.3 could not",
    );
    assert!(found["nodes"][2]["remark"].as_str().unwrap().contains(&format!("127.0.0.3:{port}")), "{found}");
}
