//! An ensemble of release 0.6.0 gets the secret under load, and keeps it through that release's servers and commands.

use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use harness::client::Client;
use harness::command::Finished;
use harness::engine::build_of;
use harness::project::{INVENTORY, Project};
use harness::secret::accepts_a_forged_password;
use harness::writer::{Writer, Znodes};

#[test]
#[ignore = "needs an earlier release: ZKCTL_BEFORE"]
fn an_operated_ensemble_of_the_last_release_gets_the_secret_and_keeps_it() {
    let earlier =
        PathBuf::from(std::env::var("ZKCTL_BEFORE").expect("ZKCTL_BEFORE names an earlier release"));
    if !build_of(&earlier).contains("zkctl.0.6.") {
        return;
    }
    let project = Project::new("earlier-secret");
    let by_earlier = |line: &str| Finished::of(&mut project.command_of(&earlier, line), line);
    by_earlier("deploy inventories/local.yaml --yes").expect(0);
    let servers: [SocketAddr; 3] = project.ports.map(|port| ([127, 0, 0, 1], port).into());
    let session = move || Client::with_session(&servers, Duration::from_secs(30));
    let old = Writer::start(Duration::from_millis(5), move || Znodes::in_one_session("/load", session()));
    old.wait_for(1);
    assert!(servers.iter().all(|server| accepts_a_forged_password(*server)));

    assert!(project.expect("check", 0).contains("the servers do not require the ensemble's secret yet"));
    let said = project.expect("deploy --yes", 0);
    assert!(said.contains("That takes up to three restarts of each server"), "{said}");
    let mut keyed = session();
    let zoo_cfgs =
        || ["zk1", "zk2", "zk3"].map(|node| fs::read(project.node(node).join("conf/zoo.cfg")).unwrap());
    let (settings, inventory) = (zoo_cfgs(), fs::read(project.path.join(INVENTORY)).unwrap());
    let mut is_kept = |after: &str| {
        assert!(servers.iter().all(|server| !accepts_a_forged_password(*server)), "{after}");
        keyed.sync();
        old.wait_for(1);
        assert!(keyed.expired == 0 && zoo_cfgs() == settings, "{after}");
        assert_eq!(fs::read(project.path.join(INVENTORY)).unwrap(), inventory, "{after}");
    };
    for line in ["deploy --dry-run --exit-code", "upgrade --yes", "rollback --yes"] {
        project.expect(line, 0);
        is_kept(line);
    }

    let port = project.ports[0] + 30;
    let ports = format!("client_port: {port}, quorum_port: {}, election_port: {}", port + 1, port + 2);
    let head = String::from_utf8_lossy(&inventory).split_once("nodes:").unwrap().0.to_owned();
    project.write(
        "inventories/new.yaml",
        &format!("{head}nodes:\n  - {{ name: zk5, id: 5, host: 127.0.0.1, {ports} }}\n"),
    );
    let ports = format!("--client-port {port} --quorum-port {} --election-port {}", port + 1, port + 2);
    for line in [
        "deploy",
        &format!("add zk4 --host 127.0.0.1 {ports}"),
        "remove zk3",
        "add-observer zk3",
        "move inventories/new.yaml --from inventories/local.yaml",
        "migrate --finish",
    ] {
        let refused = by_earlier(&format!("{line} --yes"));
        assert_ne!(refused.code, 0, "{line}");
        refused.says("a later zkctl gave the ensemble a secret");
        is_kept(line);
    }
    for line in ["status", "backup --to backups", "lead zk1", "stop zk2 --yes", "start", "restart --yes"] {
        by_earlier(line).expect(0);
    }
    is_kept("the commands that write no zoo.cfg");

    project.edit("nodes:", "ensemble_secret: false\nnodes:");
    project.expect("deploy --yes", 0);
    project.edit("ensemble_secret: false\n", "");
    by_earlier("deploy --yes").expect(0);
    old.end();
}
