//! `--server` on Apache's servers with their default whitelist.

use harness::client::Client;
use harness::direct::{self, shows};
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

#[test]
#[ignore = "starts three JVMs: make soak-views"]
fn znodes_are_read_and_changed_from_scripts() {
    super::znode_scenarios::run_all(Engine::Apache39);
}

#[test]
#[ignore = "starts four JVMs: make soak-views"]
fn a_server_of_another_ensemble_is_not_counted() {
    direct::a_stranger_is_not_counted(Engine::Apache39);
}

/// Changes the path of a znode in a stopped server's txn log. The checksums stay valid, since Adler-32 cannot tell the two apart.
fn rename_in_log(server: &Server) {
    for file in server.files("log.") {
        let mut bytes = std::fs::read(&file).unwrap();
        for at in Vec::from_iter(memchr::memmem::find_iter(&bytes, b"/bcb")) {
            bytes[at..][..4].copy_from_slice(b"/cac");
        }
        std::fs::write(file, bytes).unwrap();
    }
}

#[test]
#[ignore = "starts seven JVMs: make soak-views"]
fn large_writes_elections_and_divergence_are_named() {
    let (project, mut ensemble) =
        (Project::empty("direct-causes"), direct::three("direct-causes", Engine::Apache39, true));
    let status = format!("status --server {}", ensemble.servers[0].address());
    let mut client = Client::connect(&ensemble.addresses(), 0);
    client.create("/bcb", &[0; 900 << 10]);
    shows(
        &project,
        &status,
        0,
        &["the current leader has proposed was 900 KB, 87 % of the default jute.maxbuffer"],
    );

    let leader = ensemble.leader();
    let name = ensemble.servers[leader].address();
    let killed = std::time::Instant::now();
    ensemble.servers[leader].kill();
    rename_in_log(&ensemble.servers[leader]);
    client.create("/other", b"");
    ensemble.servers[leader].start();
    let said = shows(&project, &status, 0, &["was elected"]);
    let (ago, _) = said.split_once("was elected ").unwrap().1.split_once("s ago").unwrap();
    let (minutes, seconds) = ago.split_once('m').unwrap_or(("0", ago));
    let ago = minutes.parse::<u64>().unwrap() * 60 + seconds.parse::<u64>().unwrap_or(0);
    assert!(ago <= killed.elapsed().as_secs() + 1, "the election is dated before its cause: {said}");
    // That server lacks the parent, so it does not create the child.
    client.create("/bcb/child", b"");
    let said =
        shows(&project, &status, 10, &[&format!("{name}: the servers have diverged: at zxid"), "znodes and"]);
    assert_eq!(said.matches("have diverged").count(), 1, "{said}");

    // With as many znodes as the others, only its digest differs.
    project
        .expect(&format!("delete /bcb/child --server {}", ensemble.servers[(leader + 1) % 3].address()), 0);
    for server in &mut ensemble.servers {
        server.kill();
        server.configure(&(server.configuration() + "4lw.commands.whitelist=*\n"));
    }
    ensemble.servers.iter_mut().for_each(Server::start);
    ensemble.wait_serving();
    Client::of(name).set_many("/other", b"", 200);
    shows(&project, &status, 10, &["have different digests"]);
}
