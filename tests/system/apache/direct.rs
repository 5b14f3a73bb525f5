//! `--server` on Apache's servers with their default whitelist.

use harness::client::Client;
use harness::direct::{self, shows};
use harness::engine::Engine;
use harness::ensemble::Ensemble;
use harness::ports::free_port;
use harness::project::Project;
use harness::server::Server;
use std::sync::atomic::{AtomicBool, Ordering};

#[test]
#[ignore = "starts fifteen JVMs: make soak-views"]
fn apache_s_members_are_found_and_shown() {
    for engine in [Engine::Apache38, Engine::Apache39] {
        let mut ensemble = direct::three("direct-apache", engine, true);
        crate::ui::direct::visit(&ensemble);
        direct::a_load_balancer_leads_to_the_members(&ensemble);
        direct::members_are_found(&mut ensemble);
        let unlisted = direct::three("direct-apache-unlisted", engine, false);
        direct::unlisted_ports_are_asked_for(&unlisted);
        direct::a_load_balancer_is_no_member(&unlisted);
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
#[ignore = "starts a JVM: make soak-views"]
fn a_standalone_server_on_an_inventorys_port_is_refused() {
    super::stranger_scenarios::a_standalone_server_on_a_client_port_is_refused(Engine::Apache39);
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

/// Each server has run alone before, up to the same zxid. The leader's /zookeeper/config is then empty.
#[test]
#[ignore = "starts six JVMs: make soak-views"]
fn other_numbers_of_znodes_at_one_zxid_degrade_the_ensemble() {
    // The last server leads.
    for creates in [[1, 1, 2], [1, 2, 3]] {
        let project = Project::empty("direct-census");
        let mut servers =
            direct::servers(&project.path, Engine::Zkctl, true, "4lw.commands.whitelist=mntr\n");
        for (server, creates) in servers.iter_mut().zip(creates) {
            let as_member = server.configuration();
            server.configure(as_member.split_once("server.1").unwrap().0);
            server.start();
            server.wait_serving();
            let mut client = Client::of(server.address());
            (0..creates).for_each(|n| client.create(&format!("/own{n}"), b""));
            (creates..3).for_each(|_| client.set("/own0", b""));
            client.close();
            server.stop();
            server.configure(&as_member);
            server.engine = Engine::Apache39;
        }
        servers[1..].iter_mut().for_each(Server::start);
        servers[2].wait_serving();
        servers[0].start();
        let ensemble = Ensemble::of(project.path.clone(), servers);
        ensemble.wait_serving();
        assert_eq!(ensemble.leader(), 2);
        let [follower, leader] = [0, 2].map(|at| ensemble.servers[at].address());
        let status = format!("status --server {follower}");
        let said = project.expect(&status, 10);
        assert!(said.contains(&format!("{leader}: the servers have diverged: at zxid")), "{said}");

        let is_done = AtomicBool::new(false);
        let codes = std::thread::scope(|scope| {
            scope.spawn(|| {
                let mut client = Client::of(follower);
                let more = (0..).take_while(|_| !is_done.load(Ordering::Relaxed));
                more.for_each(|n| client.create(&format!("/load{n}"), b""));
            });
            let codes = [(); 10].map(|()| project.run(&status).status.code());
            is_done.store(true, Ordering::Relaxed);
            codes
        });
        assert_eq!(codes, [Some(10); 10], "while a client creates znodes");
    }
}

#[test]
#[ignore = "starts six JVMs: make soak-views"]
fn the_named_servers_of_3_4_are_judged() {
    let project = Project::empty("direct-3-4");
    let [mut ensemble, other] =
        ["direct-3-4-own", "direct-3-4-other"].map(|name| direct::three(name, Engine::Apache34, false));
    let (all, follower) = (ensemble.connect_string(), ensemble.follower());
    let [leader, one] = [ensemble.leader(), follower].map(|at| ensemble.servers[at].address());
    let healthy = format!("healthy: 3 of 3 named servers serve, {leader} leads");
    let found = direct::status(&project, &all, 0, &healthy);
    assert!(found["summary"].as_str().unwrap().contains("noticed only if --server names it"), "{found}");
    let alias = format!("localhost:{}", leader.port());
    direct::status(&project, &format!("{all},{alias}"), 0, &healthy);
    for some in [format!("{one}"), format!("{leader}"), format!("{leader},{one},{alias}")] {
        direct::status(&project, &some, 4, "there seem to be more servers");
    }
    let stranger = other.servers[other.follower()].address();
    let found = direct::status(&project, &format!("{leader},{one},{stranger}"), 10, "degraded: 2 of 3");
    assert!(found["nodes"][2]["remark"].as_str().unwrap().contains("another ensemble"), "{found}");

    ensemble.servers[follower].kill();
    let found = direct::status(&project, &all, 10, "degraded: 2 of 3 named servers serve");
    assert_eq!(found["nodes"][follower]["state"], "unreachable");
}
