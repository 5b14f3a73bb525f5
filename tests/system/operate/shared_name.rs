//! One DNS name with an address for each of three servers, of which the first does not answer.

use crate::rigs::lan::{Lan, address};
use harness::client::Client;
use harness::command::{Finished, program};
use harness::ensemble::{COMMON, Ensemble};
use harness::project::Project;
use harness::run_dir::freeze;
use harness::server::Server;
use std::process::Command;

#[test]
#[ignore = "waits for servers that do not answer: make soak-views"]
fn the_other_addresses_of_a_name_are_tried() {
    let (lan, project) = (Lan::begin(3), Project::empty("shared-name"));
    let members: String = (1..=3).map(|n| format!("server.{n}={}:2888:3888\n", address(n))).collect();
    let ensemble = Ensemble::start("shared-name-servers", |dir| {
        let server = |n: usize| {
            let mut server = Server::new(dir.join(n.to_string()), 2181, &format!("{COMMON}{members}"));
            server.identify(n);
            server.move_to(lan.namespace(n), address(n));
            server
        };
        (1..=3).map(server).collect()
    });
    Client::of(ensemble.servers[0].address()).create("/app", b"value");
    let zkctl = |line: &str| {
        let mut command = Command::new("unshare");
        command.args([
            "--mount",
            "sh",
            "-c",
            "mount --bind hosts /etc/hosts && exec \"$@\"",
            "sh",
            &program(),
        ]);
        Finished::of(command.args(line.split(' ')).current_dir(&project.path), line)
    };
    let first = ensemble.follower();
    let names: String = (0..3).map(|n| format!("{} zk.test\n", address((first + n) % 3 + 1))).collect();
    project.write("hosts", &names);
    zkctl("status --server zk.test").expect(0).says("healthy: 3 of 3 voters serve");
    let commands_work = |file: &str| {
        zkctl("get /app --server zk.test").expect(0).says("value");
        zkctl(&format!("data export /app --server zk.test --to {file}")).expect(0);
        let end = format!("writes are acknowledged; {}:2181 could not be asked", address(first + 1));
        zkctl("status --server zk.test").expect(10).says("degraded: 2 of 3 voters serve").says(&end);
    };
    lan.drop_packets(&[(0, first + 1)], 100);
    commands_work("dropped.zkdata");
    zkctl("words srvr --server zk.test").expect(0).says("Mode");
    zkctl("bench zk.test:2181 --time 1 --warm-up 0").expect(0);
    // The kernel still accepts connections for a server that hangs.
    lan.pass_packets();
    freeze(ensemble.servers[first].pid());
    commands_work("hung.zkdata");
}
