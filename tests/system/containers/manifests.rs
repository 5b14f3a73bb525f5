//! Manifests and test set-ups that were written for Apache ZooKeeper's images.

use crate::rigs::podman::Podman;
use harness::client::Client;
use harness::engine::Engine;
use harness::ensemble::{COMMON, Ensemble};
use harness::log::Log;
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::wait::until;
use std::fs;

#[test]
#[ignore = "starts JVMs: make gate-slow"]
fn the_lines_that_testcontainers_waits_for_are_those_of_apache() {
    for is_in_server_line in [false, true] {
        let (dir, port, admin) = (fresh_dir("ready-lines"), free_port(), free_port());
        let lines = format!(
            "{COMMON}admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort={admin}\n"
        );
        let server = Server::new(dir.join("1"), port, &lines);
        let mut name = "0.0.0.0";
        if is_in_server_line {
            let line = format!("server.1=localhost:{}:{};{port}", free_port(), free_port());
            server.configure(&server.configuration().replace(&format!("clientPort={port}"), &line));
            server.identify(1);
            name = "";
        }
        let expected = [
            format!("binding to port {name}/0.0.0.0:{port}\n"),
            format!("Started AdminServer on address 127.0.0.1, port {admin} and command URL /commands\n"),
            "PrepRequestProcessor (sid:0) started, reconfigEnabled=false\n".into(),
        ];
        let stdout = Log::file(dir.join("1/stdout"));
        let mut ensemble = Ensemble::of(dir, vec![server]);
        let server = &mut ensemble.servers[0];
        server.engine = Engine::Apache39;
        server.start();
        expected.iter().for_each(|line| server.wait_for_log(line));
        server.stop();

        server.engine = Engine::Zkctl;
        server.run_under(&["sh", "-c", r#"exec "$0" container "$@" >stdout"#]);
        server.start();
        expected.iter().for_each(|line| _ = stdout.wait_for(line));
        Client::of(server.address()).create("/at-once", b"");
    }
}

#[test]
#[ignore = "builds the image: make platform-containers"]
fn no_database_is_founded_in_a_declared_volume_that_hides_the_users() {
    let podman = Podman::start("hidden");
    let volume = podman.dir.join("volume");
    fs::create_dir_all(volume.join("data")).unwrap();
    let settings = "dataDir=/var/lib/zookeeper/data\nclientPort=2181\n";
    fs::write(volume.join("zoo.cfg"), settings).unwrap();
    let parent = format!("-v {}:/var/lib/zookeeper", volume.display());
    let official = format!("{parent} -e ZOO_DATA_DIR=/var/lib/zookeeper/data -v logs:/datalog");
    let advised = format!("{official} -v {}/data:/var/lib/zookeeper/data", volume.display());
    let serve = |options: &str| {
        podman.remove_all();
        podman.detach("zk", &format!("{options} localhost/zkctl"), &[]);
        podman.wait_ready(&["zk"]);
    };
    let refused = |options: &str, command: &str, part: &str| {
        let line = format!("run --rm --timeout 30 --network none {options} localhost/zkctl {command}");
        podman.run(&Vec::from_iter(line.split_whitespace())).expect(2).says(&format!("`subPath: {part}`"));
    };
    serve(&advised);
    podman.exec("zk", "zkctl shell create /kept").expect(0);
    podman.remove_all();
    refused(&official, "", "data");
    refused(&parent, "zkServer.sh start-foreground /var/lib/zookeeper/zoo.cfg", "data");
    refused(&format!("{parent} -e ZOO_DATA_LOG_DIR=/var/lib/zookeeper/log"), "", "log");
    serve(&advised);
    podman.exec("zk", "zkctl shell ls /").expect(0).says("kept");

    // Confluent's own image declares the same volumes.
    serve(&format!("{parent} -e ZOOKEEPER_CLIENT_PORT=2181"));
    // Compose hands the anonymous volume, with the database that an earlier release has founded there, to the next container.
    let anonymous = podman.dir.join("7".repeat(64));
    podman.remove_all();
    fs::rename(volume.join("data"), &anonymous).unwrap();
    serve(&format!("{official} -v {}:/var/lib/zookeeper/data", anonymous.display()));
    podman.log("zk").wait_for("is mounted over part of the named volume");
    podman.exec("zk", "zkctl shell ls /").expect(0).says("kept");
}

#[test]
#[ignore = "builds the image: make platform-containers"]
fn a_reconfig_rewrites_the_files_that_a_command_has_made_as_root() {
    let podman = Podman::start("root-files");
    let script = "mkdir /data/conf && cd /data/conf && echo 'server.1=localhost:2888:3888;2181' >/data/zoo.cfg.dynamic && \
        printf '%s\\n' dataDir=/data initLimit=5 syncLimit=2 standaloneEnabled=false reconfigEnabled=true skipACL=yes \
        dynamicConfigFile=/data/zoo.cfg.dynamic >zoo.cfg && exec zkServer.sh --config /data/conf start-foreground";
    podman.detach("zk", "-v data:/data localhost/zkctl", &["bash", "-c", script]);
    podman.wait_ready(&["zk"]);
    podman.exec("zk", "zkCli.sh reconfig -add 'server.2=localhost:2889:3889:observer;2182'").expect(0);
    let probe = "grep -q ^server.2= $(tail -n 1 /data/conf/zoo.cfg | cut -d = -f 2)";
    until("the dynamic file has the new member", || podman.exec("zk", probe).code == 0);
    podman.exec("zk", "cat /proc/1/status").says("Uid:\t1000");
    podman.stdout("zk").wait_for("binding to port");
}
