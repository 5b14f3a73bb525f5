//! The image under real podman, built from the binary under test. `building`, `dialects`, `manifests`, `mixes` and `only_data_volume`
//! hold the long tests of `make platform-containers`.

mod building;
mod dialects;
mod group_volumes;
mod manifests;
mod mixes;
mod only_data_volume;
mod pid_1;

use crate::rigs::podman::{self, Podman};
use harness::client::Client;
use harness::paths::root;
use harness::trees;
use harness::wait::until;
use harness::writers::Writers;

const SERVERS: [&str; 3] = ["zk1", "zk2", "zk3"];

/// What people write into `healthcheck`, and what each prints.
const CHECKS: [(&str, &str); 7] = [
    ("zkServer.sh status", "Mode: "),
    ("echo ruok | nc -w 30 localhost 2181", "imok"),
    ("bin/zkCli.sh ls /", "[load, zookeeper]"),
    ("cub zk-ready zk2:2181 30 && bash /opt/bitnami/scripts/zookeeper/healthcheck.sh", "live: "),
    ("curl -fs localhost:8080/commands/ruok && ! wget -qO- localhost:8080/", "\"ruok\""),
    ("zkctl shell ls /load && ! zkctl status", "a container does not use one"),
    ("log=$(zkctl backup --to - 2>&1 >/dev/null) && ! echo $log | grep warning && echo $log", "up to zxid"),
];

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn the_compose_file_gives_an_ensemble_that_keeps_every_write() {
    let podman = Podman::start("compose");
    podman.compose(&root().join("packaging/compose.yaml"), "up -d");
    podman.wait_ready(&SERVERS);
    let writers = Writers::start(&SERVERS.map(|server| podman.address(server)), 1);
    writers.wait_for(50);
    for (check, says) in CHECKS {
        until(check, || {
            let done = podman.exec("zk1", check);
            done.code == 0 && done.both().contains(says)
        });
    }
    let status = podman.exec("zk1", "cat /proc/1/comm /proc/1/status").expect(0);
    assert!(status.stdout.starts_with("zkctl\n"));
    status.says("Uid:\t1000\t1000").says("CapEff:\t0000000000000000");

    let leader = podman.leader(&SERVERS);
    podman.stop(leader);
    writers.wait_for(50);
    podman.run(&["start", &podman::container(leader)]).expect(0);
    podman.wait_ready(&SERVERS);
    let written = writers.end();
    let tree = trees::dump(&mut Client::of(podman.address(leader)));
    written.iter().for_each(|written| written.check(&tree));
    let log = podman.log(leader).wait_until("the second start is logged", |log| {
        log.split_once("official, by its database")
            .is_some_and(|(_, rest)| rest.contains(podman::DATABASE_LOADED))
    });
    assert!(!log.contains("is lost when"), "{log}");

    // Root with only the capabilities that changing the user takes.
    let run =
        "run -d --name zk_few_1 --network none --cap-drop ALL --cap-add CHOWN,SETUID,SETGID localhost/zkctl";
    podman.run(&run.split(' ').collect::<Vec<_>>()).expect(0);
    until("it serves", || podman.exec("few", "zkServer.sh status").code == 0);
}
