//! Commands without an inventory: `status` and `top` with `--server`, and `serve --dev`.

use harness::client::Client;
use harness::direct::{self, status};
use harness::engine::Engine;
use harness::ensemble::Ensemble;
use harness::project::Project;
use harness::run_dir::signal;
use rustix::process::Signal;
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::process::Stdio;

#[test]
fn one_client_port_leads_to_the_whole_ensemble() {
    let mut ensemble = direct::three("direct", Engine::Zkctl, true);
    direct::a_load_balancer_leads_to_the_members(&ensemble);
    direct::members_are_found(&mut ensemble);
}

#[test]
fn a_leader_that_takes_no_clients_is_no_fault() {
    direct::an_exclusive_leader_is_healthy(Engine::Zkctl);
}

#[test]
fn members_without_a_listed_port_are_found_and_other_ensembles_are_no_members() {
    let ensemble = direct::three("direct-unlisted", Engine::Zkctl, false);
    for address in ensemble.addresses() {
        status(&Project::empty("direct-one"), &address.to_string(), 0, "healthy: 3 of 3 voters serve");
        assert!(
            !Client::of(address).get("/zookeeper/config").0.contains(&b';'),
            "Curator would adopt client ports"
        );
    }
    direct::a_load_balancer_is_no_member(&ensemble);
    // The other ensemble's answer may come first; it is never taken for this one's.
    let (other, project) = (Ensemble::standalone("direct-other", ""), Project::empty("direct-two"));
    let both = format!("{},{}", ensemble.connect_string(), other.connect_string());
    let found = status(&project, &both, 10, "3 of 3 voters serve");
    assert!(found["nodes"][3]["remark"].as_str().unwrap().contains("another ensemble"), "{found}");
    for line in ["status zk1 --server localhost:1", "top -i a.yaml --server localhost:1", "status --user bob"]
    {
        assert!(project.expect(line, 2).contains("--server"), "{line}");
    }
    // A bare `stmk` is refused without its argument.
    assert_eq!(
        ensemble.servers[0].word("stmk").unwrap(),
        "stmk is not executed because it is not in the whitelist.\n"
    );
}

#[test]
fn a_throwaway_server_prints_its_address_when_it_serves_and_leaves_nothing() {
    let project = Project::empty("dev");
    let mut command = project.command("serve --dev --port 0");
    command.env("TMPDIR", &project.path).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut server = command.spawn().unwrap();
    let mut line = String::new();
    BufReader::new(server.stdout.take().unwrap()).read_line(&mut line).unwrap();
    let address: SocketAddr = line.trim().parse().unwrap();
    assert!(address.ip().is_loopback(), "{address}");
    Client::of(address).create("/test", b"");
    let found = status(&project, line.trim(), 0, "healthy: a standalone server");
    assert!(found["nodes"][0]["uptime_ms"].is_u64(), "{found}");

    let mut second = project.command(&format!("serve --dev --port {}", address.port()));
    let refused = second.env("TMPDIR", &project.path).output().unwrap();
    assert_eq!((refused.status.code(), refused.stdout.len()), (Some(64), 0));
    signal(server.id(), Signal::TERM);
    let ended = server.wait_with_output().unwrap();
    let log = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.success() && log.contains("serving clients") && !log.contains("forceSync"), "{log}");
    assert_eq!(std::fs::read_dir(&project.path).unwrap().count(), 0);
    project.expect("serve --dev zoo.cfg", 2);
    project.expect("serve --port 0", 2);
}
