//! Containers that are created anew with a volume for `dataDir` alone. `src/runtime/container/inner_log.rs` tests how the log moves.

use super::SERVERS;
use super::dialects::{
    CONFLUENT, Image, OFFICIAL, ZNODES, down, run_apache, up, volume, write_with_apache, znodes_of_apache,
};
use super::mixes::{assert_recorded_znodes, recorded_volumes, serve};
use crate::rigs::podman::{Podman, container};
use harness::client::Client;
use harness::trees::{self, data_of};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

/// Znodes that each container writes.
const WRITES: usize = 200;

fn up_with_only_data(podman: &Podman, image: &Image, count: usize) {
    up(podman, image, count, |service| drop(service["volumes"].as_array_mut().unwrap().pop()));
}

fn write(podman: &Podman, name: &str) {
    let mut client = Client::of(podman.address("zk1"));
    (0..WRITES).for_each(|n| client.create(&format!("/{name}{n}"), b"kept"));
}

#[track_caller]
fn assert_written(mut client: Client, names: &[&str]) {
    client.sync();
    let tree = trees::dump(&mut client);
    for name in names {
        let found = (0..WRITES).filter(|n| data_of(&tree, &format!("/{name}{n}")) == Some(b"kept")).count();
        assert_eq!(found, WRITES, "znodes /{name}*");
    }
}

fn kill(podman: &Podman, servers: &[&str]) {
    let containers: Vec<String> = servers.iter().map(|server| container(server)).collect();
    podman.run(&Vec::from_iter(["kill"].into_iter().chain(containers.iter().map(String::as_str)))).expect(0);
}

fn data_volume(podman: &Podman, id: usize) -> PathBuf {
    podman.dir.join(format!("var/lib/containers/storage/volumes/zk_data{id}/_data"))
}

#[test]
#[ignore = "takes minutes: make platform-containers"]
fn no_write_is_lost_after_a_kill_or_a_stop_and_apache_serves_the_stopped_volumes() {
    let podman = Podman::start("only-data");
    for (image, count) in [(&OFFICIAL, 1), (&CONFLUENT, 1), (&OFFICIAL, 3)] {
        let servers = &SERVERS[..count];
        up_with_only_data(&podman, image, count);
        write(&podman, "killed");
        kill(&podman, servers);
        down(&podman, true);

        up_with_only_data(&podman, image, count);
        assert_written(Client::of(podman.address("zk1")), &["killed"]);
        let log = podman.startup_log("zk1");
        assert!(!log.contains("is lost when") && !log.contains("holds no transaction log"), "{log}");
        write(&podman, "stopped");
        servers.iter().for_each(|server| podman.stop(server));
        down(&podman, true);

        // Apache's image gets a new anonymous volume for its log.
        let log_dir = |id: usize| podman.dir.join(format!("{}-{count}-log{id}", image.name));
        let dirs = Vec::from_iter((1..=count).map(|id| (data_volume(&podman, id), log_dir(id))));
        let (apache, clients) = run_apache(&podman, &dirs);
        clients.into_iter().for_each(|client| assert_written(client, &["killed", "stopped"]));
        drop(apache);

        up_with_only_data(&podman, image, count);
        assert_written(Client::of(podman.address("zk1")), &["killed", "stopped"]);
        down(&podman, false);
    }
}

/// Docker Compose mounts the anonymous volume of the old container by its name. podman-compose does not, so the test does.
#[test]
#[ignore = "takes minutes: make platform-containers"]
fn the_log_of_apache_moves_out_of_an_inherited_anonymous_volume_and_later_into_a_named_one() {
    let podman = Podman::start("inherited");
    let declared = podman.run(&["image", "inspect", "--format", "{{.Config.Volumes}}", "zkctl"]);
    declared.says("/datalog:").says("/var/lib/zookeeper/log:");
    for count in [1, 3] {
        let servers = &SERVERS[..count];
        write_with_apache(&podman, &OFFICIAL, count);
        let anonymous = |id: usize| id.to_string().repeat(64);
        for id in 1..=count {
            let to = volume(&podman, &anonymous(id));
            let from = to.join(format!("../../zk_log{id}/_data/version-2"));
            fs::rename(from, to.join("version-2")).unwrap();
        }
        up(&podman, &OFFICIAL, count, |service| {
            let id = service["volumes"][1].as_str().unwrap()[3..4].parse().unwrap();
            service["volumes"][1] =
                format!("/var/lib/containers/storage/volumes/{}/_data:/datalog", anonymous(id)).into();
        });
        write(&podman, "inherited");
        kill(&podman, servers);
        down(&podman, true);

        up_with_only_data(&podman, &OFFICIAL, count);
        assert_eq!(znodes_of_apache(&podman, "zk1"), ZNODES);
        write(&podman, "inner");
        kill(&podman, servers);
        down(&podman, true);

        up(&podman, &OFFICIAL, count, |_| {});
        assert_eq!(znodes_of_apache(&podman, "zk1"), ZNODES);
        assert_written(Client::of(podman.address("zk1")), &["inherited", "inner"]);
        podman.exec("zk1", "test ! -e /data/version-2/zkctl.txlog && ls /datalog/version-2/log.*").expect(0);
        down(&podman, false);
    }
}

#[test]
#[ignore = "builds the image: make platform-containers"]
fn after_a_kill_the_inner_log_is_read_by_apache_through_the_inherited_link_and_by_export() {
    let podman = Podman::start("inherited-link");
    up_with_only_data(&podman, &OFFICIAL, 1);
    write(&podman, "killed");
    let link = podman.exec("zk1", "readlink /datalog/version-2").expect(0).stdout;
    kill(&podman, &["zk1"]);
    let (data, log) = (data_volume(&podman, 1), podman.dir.join("inherited"));
    let export = "run --rm --network none -v zk_data1:/data -w / zkctl zkctl data export ./data --path /";
    podman.run(&Vec::from_iter(export.split(' '))).expect(0).says("znode /killed199");
    fs::create_dir(&log).unwrap();
    symlink(data.join(link.trim().strip_prefix("/data/").unwrap()), log.join("version-2")).unwrap();
    let (_apache, mut clients) = run_apache(&podman, &[(data, log)]);
    assert_written(clients.remove(0), &["killed"]);
}

#[test]
#[ignore = "builds the image: make platform-containers"]
fn the_log_of_an_earlier_image_moves_out_of_an_inherited_anonymous_volume() {
    let podman = Podman::start("earlier-log");
    let data = recorded_volumes(&podman, "official", &["/data"]);
    let anonymous = podman.dir.join("7".repeat(64));
    fs::rename(podman.dir.join("datalog"), &anonymous).unwrap();
    serve(&podman, &format!("{data} -v {}:/datalog", anonymous.display()), &[]);
    kill(&podman, &["zk"]);
    serve(&podman, &data, &[]);
    assert_recorded_znodes(&podman, "official");

    // An earlier image does not find the inner log. It goes on from the snapshots, and gives the database a new id.
    podman.stop("zk");
    recorded_volumes(&podman, "confluent", &[]);
    let id = |data_dir: &str| podman.dir.join(data_dir).join("version-2/zkctl.database");
    fs::copy(id("var/lib/zookeeper/data"), id("data")).unwrap();
    assert!(serve(&podman, &data, &[]).contains("that log is kept in /data/version-2/zkctl.txlog.old.1"));
    assert_recorded_znodes(&podman, "official");
}
