//! Compose files of the official, the Confluent and the Bitnami image, in which only `image:` has changed. Those images cannot be pulled
//! here, so Apache ZooKeeper writes the volumes in their layouts.
//!
//! `cargo test --test system containers::dialects -- --ignored --test-threads 1`, after `tests/install-deps soak`.

use super::SERVERS;
use crate::rigs::podman::{Podman, container};
use harness::client::Client;
use harness::command::must;
use harness::engine::Engine;
use harness::kafka::Brokers;
use harness::trees::{self, data_of};
use harness::wait::until;
use harness::writers::Writers;
use harness::{certificates, dialogue};
use serde_json::{Value, json};
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Stdio};

/// Znodes that Apache ZooKeeper writes.
pub(super) const ZNODES: usize = 150;

pub(super) struct Image {
    pub(super) name: &'static str,
    uid: u32,
    /// The mount point of the data volume, and `dataDir` in that volume.
    data: (&'static str, &'static str),
    log: Option<&'static str>,
    alone: &'static [&'static str],
    /// The variables of a member; `#` is its id.
    member: &'static [&'static str],
    check: &'static str,
}

pub(super) const OFFICIAL: Image = Image {
    name: "official",
    uid: 1000,
    data: ("/data", ""),
    log: Some("/datalog"),
    alone: &[],
    member: &[
        "ZOO_MY_ID=#",
        "ZOO_SERVERS=server.1=zk1:2888:3888;2181 server.2=zk2:2888:3888;2181 server.3=zk3:2888:3888;2181",
    ],
    check: "zkServer.sh status",
};

pub(super) const CONFLUENT: Image = Image {
    name: "confluent",
    uid: 1000,
    data: ("/var/lib/zookeeper/data", ""),
    log: Some("/var/lib/zookeeper/log"),
    alone: &["ZOOKEEPER_CLIENT_PORT=2181", "KAFKA_OPTS=-Dzookeeper.4lw.commands.whitelist=ruok"],
    member: &["ZOOKEEPER_SERVER_ID=#", "ZOOKEEPER_SERVERS=zk1:2888:3888;zk2:2888:3888;zk3:2888:3888"],
    check: "cub zk-ready localhost:2181 30 && zookeeper-shell localhost:2181 ls / && echo ruok | nc localhost 2181 | grep imok",
};

const BITNAMI: Image = Image {
    name: "bitnami",
    uid: 1001,
    data: ("/bitnami/zookeeper", "data"),
    log: None,
    alone: &["ALLOW_ANONYMOUS_LOGIN=yes"],
    member: &["ZOO_SERVER_ID=#", "ZOO_SERVERS=zk1:2888:3888,zk2:2888:3888,zk3:2888:3888"],
    check: "/opt/bitnami/scripts/zookeeper/healthcheck.sh && /opt/bitnami/zookeeper/bin/zkServer.sh status",
};

pub(super) struct Apache(Child);

impl Drop for Apache {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Creates a volume. Returns its directory.
pub(super) fn volume(podman: &Podman, name: &str) -> PathBuf {
    podman.run(&["volume", "create", name]).expect(0);
    podman.dir.join(format!("var/lib/containers/storage/volumes/{name}/_data"))
}

/// Starts an Apache server on each pair of `dataDir` and `dataLogDir`, and connects a client to each.
pub(super) fn run_apache(podman: &Podman, dirs: &[(PathBuf, PathBuf)]) -> (Vec<Apache>, Vec<Client>) {
    let count = dirs.len();
    let members =
        (1..=count).filter(|_| count > 1).map(|id| format!("server.{id}=127.0.0.1:288{id}:388{id}\n"));
    let common = members.collect::<String>()
        + "tickTime=2000\ninitLimit=10\nsyncLimit=5\nsnapCount=100\npreAllocSize=64\n";
    let mut servers = Vec::new();
    for (id, (data, log)) in (1..).zip(dirs) {
        fs::create_dir_all(data).unwrap();
        fs::write(data.join("myid"), format!("{id}\n")).unwrap();
        let file = podman.dir.join(format!("zoo{id}.cfg"));
        let own = format!("clientPort=1218{id}\ndataDir={}\ndataLogDir={}\n", data.display(), log.display());
        fs::write(&file, own + &common).unwrap();
        servers.push(Apache(
            Engine::Apache39.command(&file).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap(),
        ));
    }
    let clients = (1..=count).map(|id| Client::of(format!("127.0.0.1:1218{id}").parse().unwrap())).collect();
    (servers, clients)
}

/// Lets so many Apache servers write to the volumes `zk_dataN` and `zk_logN`.
pub(super) fn write_with_apache(podman: &Podman, image: &Image, count: usize) {
    let (mut dirs, mut volumes) = (Vec::new(), Vec::new());
    for id in 1..=count {
        let [data_volume, log_volume] = ["data", "log"].map(|kind| volume(podman, &format!("zk_{kind}{id}")));
        let data = data_volume.join(image.data.1);
        dirs.push((data.clone(), if image.log.is_some() { log_volume.clone() } else { data }));
        volumes.extend([data_volume, log_volume]);
    }
    let (servers, mut clients) = run_apache(podman, &dirs);
    (0..ZNODES).for_each(|n| clients[0].create(&format!("/apache{n}"), b"kept"));
    clients.into_iter().for_each(Client::close);
    drop(servers);
    for volume in volumes {
        must("chown", &["-R", &image.uid.to_string(), volume.to_str().unwrap()]);
    }
}

/// Brings up a compose file with so many servers. `change` edits each service.
pub(super) fn up(podman: &Podman, image: &Image, count: usize, change: impl Fn(&mut Value)) {
    let mut file = json!({});
    for id in 1..=count {
        let variables = image.alone.iter().chain(image.member.iter().filter(|_| count > 1));
        let log = image.log.map(|dir| format!("log{id}:{dir}"));
        let mut service = json!({
            "image": "localhost/zkctl:latest",
            "environment": variables.map(|text| text.replace('#', &id.to_string())).collect::<Vec<_>>(),
            "volumes": ([format!("data{id}:{}", image.data.0)].into_iter().chain(log).collect::<Vec<_>>()),
        });
        change(&mut service);
        file["services"][format!("zk{id}")] = service;
        ["data", "log"].iter().for_each(|kind| file["volumes"][format!("{kind}{id}")] = json!({}));
    }
    let path = podman.dir.join("compose.yaml");
    fs::write(&path, file.to_string()).unwrap();
    for id in 1..=count {
        // A server keeps its address when it restarts, since the test's clients know no names. podman-compose has no key for that.
        let option = "--podman-run-args";
        podman.compose(
            &path,
            &format!("{option}=--ip=10.89.0.1{id} {option}=--mac-address=02:00:00:00:00:1{id} up -d zk{id}"),
        );
    }
    podman.wait_ready(&SERVERS[..count]);
}

/// Removes all containers with their anonymous volumes, and the named ones too unless they are to be kept.
pub(super) fn down(podman: &Podman, keeps_named: bool) {
    podman.remove_all();
    if !keeps_named {
        podman.run(&["volume", "rm", "--all"]).expect(0);
    }
}

fn add(service: &mut Value, key: &str, entries: &[&str]) {
    service[key].as_array_mut().unwrap().extend(entries.iter().map(|entry| json!(entry)));
}

fn addresses(podman: &Podman, servers: &[&str]) -> Vec<SocketAddr> {
    servers.iter().map(|server| podman.address(server)).collect()
}

pub(super) fn znodes_of_apache(podman: &Podman, server: &str) -> usize {
    let tree = trees::dump(&mut Client::of(podman.address(server)));
    (0..ZNODES).filter(|n| data_of(&tree, &format!("/apache{n}")) == Some(b"kept")).count()
}

#[test]
#[ignore = "takes minutes: make platform-containers"]
fn each_dialect_serves_the_volumes_of_apache_alone_and_as_an_ensemble() {
    let podman = Podman::start("dialects");
    for (image, count) in
        [&OFFICIAL, &CONFLUENT, &BITNAMI].into_iter().flat_map(|image| [(image, 1), (image, 3)])
    {
        let servers = &SERVERS[..count];
        write_with_apache(&podman, image, count);
        up(&podman, image, count, |_| {});
        let writers = Writers::start(&addresses(&podman, servers), 2);
        for server in servers {
            writers.wait_for(200);
            until(image.check, || podman.exec(server, image.check).code == 0);
            podman.exec(server, "cat /proc/1/status").says(&format!("Uid:\t{0}\t{0}", image.uid));
            let log = podman.startup_log(server);
            assert!(log.contains(&format!("dialect: {}, by its database", image.name)), "{log}");
            assert!(
                !log.contains("no effect") && !log.contains("unknown key") && !log.contains("is lost when"),
                "{log}"
            );
            podman.run(&["restart", &container(server)]).expect(0);
            podman.wait_ready(servers);
        }
        let written = writers.end();
        down(&podman, true);
        up(&podman, image, count, |_| {});
        for server in servers {
            assert_eq!(znodes_of_apache(&podman, server), ZNODES);
            let tree = trees::dump(&mut Client::of(podman.address(server)));
            written.iter().for_each(|written| written.check(&tree));
        }
        down(&podman, false);
    }
}

#[test]
#[ignore = "takes minutes: make platform-containers"]
fn bitnamis_protections_hold_with_sasl_tls_and_secrets() {
    let podman = Podman::start("protections");
    let refused =
        podman.run(&["run", "--rm", "-e", "ZOO_SERVER_ID=1", "zkctl", "/entrypoint.sh", "/run.sh"]).expect(2);
    refused.says("ALLOW_ANONYMOUS_LOGIN=yes");
    let secrets = certificates::make(&podman.dir);
    fs::write(secrets.join("passwords"), "annsecret,bobsecret\n").unwrap();
    must("chmod", &["-R", "a+rX", secrets.to_str().unwrap()]);
    let variables = "ZOO_ENABLE_AUTH=yes ZOO_SERVER_USERS=ann,bob ZOO_SERVER_PASSWORDS_FILE=/secrets/passwords ZOO_CLIENT_USER=ann \
        ZOO_CLIENT_PASSWORD=annsecret ZOO_ENABLE_QUORUM_AUTH=yes ZOO_QUORUM_SERVER_USERS=q ZOO_QUORUM_SERVER_PASSWORDS=qsecret \
        ZOO_QUORUM_LEARNER_USER=q ZOO_QUORUM_LEARNER_PASSWORD=qsecret ZOO_TLS_CLIENT_ENABLE=true ZKCTL_LOG_FORMAT=json \
        ZOO_TLS_CLIENT_KEYSTORE_FILE=/secrets/server.jks ZOO_TLS_CLIENT_KEYSTORE_PASSWORD=secret \
        ZOO_TLS_CLIENT_TRUSTSTORE_FILE=/secrets/trust.jks ZOO_TLS_CLIENT_TRUSTSTORE_PASSWORD=secret";
    up(&podman, &Image { alone: &[], ..BITNAMI }, 3, |service| {
        add(service, "environment", &variables.split(' ').collect::<Vec<_>>());
        add(service, "volumes", &[&format!("{}:/secrets:ro", secrets.display())]);
        service["read_only"] = true.into();
    });
    for path in ["/", "/zookeeper", "/zookeeper/quota"] {
        podman.exec("zk1", &format!("zkctl shell ls {path}")).expect(1).says("Insufficient permission");
        podman
            .exec("zk1", &format!("zkCli.sh getAcl {path}"))
            .expect(0)
            .says("'sasl,'ann")
            .says("'sasl,'bob");
    }
    let tls = "-s 127.0.0.1:3181 --ca /secrets/ca.pem --cert /secrets/client.pem";
    podman.exec("zk2", &format!("ZKCTL_PASSWORD=bobsecret zkctl shell {tls} --user bob create /a")).expect(0);
    podman.stop("zk1");
    let log = podman.log("zk1").wait_for("stopping: received SIGTERM");
    assert!(
        log.lines().count() > 5 && log.lines().all(|line| serde_json::from_str::<Value>(line).is_ok()),
        "{log}"
    );
    assert!(!log.contains("annsecret") && !log.contains("qsecret"), "{log}");
}

#[test]
#[ignore = "takes minutes: make platform-containers"]
fn a_mounted_configuration_wins_and_two_databases_are_refused() {
    let podman = Podman::start("mounted");
    let conf = podman.dir.join("conf");
    fs::create_dir(&conf).unwrap();
    fs::write(
        conf.join("zoo.cfg"),
        "dataDir=/data\r\ndataLogDir=/datalog/new/log\r\nclientPort=2181\r\ntickTime=2345\r\nzkctl.admin.webUi=true\r\n",
    )
    .unwrap();
    fs::write(conf.join("java.env"), "SERVER_JVMFLAGS=-Dzookeeper.4lw.commands.whitelist=conf\r\n").unwrap();
    up(&podman, &OFFICIAL, 1, |service| {
        add(service, "environment", &["ZOO_TICK_TIME=1000", "ZOO_TICKTIME=1"]);
        add(service, "volumes", &[&format!("{}:/conf:ro", conf.display())]);
        service["user"] = "1234:0".into();
    });
    let script = "echo conf | nc localhost 2181; cat /proc/1/status; curl -fs localhost:8080/";
    podman.exec("zk1", script).expect(0).says("tickTime=2345").says("Uid:\t1234").says("<title>");
    podman.log("zk1").wait_for("did you mean ZOO_TICK_TIME?");
    podman.stop("zk1");
    let nested = "zkServer.sh start && until zkctl health; do sleep 0.1; done";
    podman
        .run(&["run", "--rm", "-e", "ZOO_DATA_DIR=/new/data", "zkctl", "timeout", "60", "sh", "-c", nested])
        .expect(0);
    let both = ["run", "--rm", "-v", "zk_data1:/data", "-v", "zk_data1:/var/lib/zookeeper/data", "zkctl"];
    podman.run(&both).expect(2).says("both /data and /var/lib/zookeeper/data hold a database");
}

#[test]
#[ignore = "needs Kafka: make platform-containers"]
fn kafka_loses_no_record_on_the_confluent_dialect() {
    let podman = Podman::start("kafka");
    write_with_apache(&podman, &CONFLUENT, 3);
    up(&podman, &CONFLUENT, 3, |_| {});
    let servers: Vec<String> = addresses(&podman, &SERVERS).iter().map(SocketAddr::to_string).collect();
    let brokers = Brokers::start(&podman.dir.join("brokers"), &servers.join(","));
    let act = |command: &str, server: &str| drop(podman.run(&[command, &container(server)]).expect(0));
    dialogue::run(brokers.load(3), |line| {
        match line {
            "kill" => act("kill", podman.leader(&SERVERS)),
            "start" | "roll" => {
                for server in SERVERS {
                    act(if line == "roll" { "restart" } else { "start" }, server);
                    podman.wait_ready(&[server]);
                }
            }
            _ => return false,
        }
        true
    });
    assert_eq!(znodes_of_apache(&podman, "zk1"), ZNODES);
}
