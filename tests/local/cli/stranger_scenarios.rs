//! A server of either engine on a client port of an inventory that does not describe it.

use std::thread;

use harness::client::Client;
use harness::engine::Engine;
use harness::ensemble::COMMON;
use harness::project::Project;
use harness::server::Server;

const REFUSED: &str = "is not zk1 of cluster local";

/// Starts a server with the znode /x on the client port of zk1. `lines` are added to its zoo.cfg.
pub(super) fn stranger(project: &Project, engine: Engine, lines: &str) -> (Server, Client) {
    let mut server =
        Server::new(project.path.join("stranger"), project.ports[0], &format!("{COMMON}{lines}"));
    server.engine = engine;
    server.identify(1);
    server.start();
    server.wait_serving();
    let mut client = Client::of(server.address());
    client.create("/x", b"theirs");
    (server, client)
}

pub(super) fn every_command_refuses(project: &Project, why: &str) {
    project.write("x.zk", "zkctl-export 1\nroot /x\nznode /x\nacl world:anyone:cdrwa\nend\n");
    let lines = [
        "delete -R /x -y",
        "delete /x",
        "set /x ours",
        "create /x/y",
        "get /x",
        "shell set /x ours",
        "shell deleteall /x",
        "data du /x",
        "data import x.zk -y",
        "data copy /x /x/y -y",
        "bench -y -n 1",
    ];
    thread::scope(|scope| {
        for line in lines {
            scope.spawn(move || {
                let said = project.expect(line, 1);
                assert!(said.contains(REFUSED) && said.contains(why), "{line}: {said}");
            });
        }
    });
}

pub(super) fn a_standalone_server_on_a_client_port_is_refused(engine: Engine) {
    let project = Project::new("standalone-stranger");
    let (server, mut client) = stranger(&project, engine, "");
    every_command_refuses(&project, "it is a standalone server");
    let (value, stat) = client.get("/x");
    assert_eq!((value, stat.cversion), (b"theirs".into(), 0));
    assert_eq!(project.expect(&format!("get /x --server {}", server.address()), 0), "theirs");
}
