//! Containers whose variables, mounts and commands come from more than one image, and the volumes of an earlier release. The rule itself
//! is tested in `src/proto/container/choice_tests.rs`.

use crate::rigs::podman::{Podman, container};
use harness::client::Client;
use harness::command::{Finished, must};
use harness::paths::root;
use harness::trees;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;

const CONFLUENT: &str =
    "-e ZOOKEEPER_CLIENT_PORT=2181 -e ZOOKEEPER_SERVERS=zk1:2888:3888;zk2:2888:3888;zk3:2888:3888";
const USERS: &str = "-e ZOO_ENABLE_AUTH=yes -e ZOO_SERVER_USERS=app -e ZOO_SERVER_PASSWORDS=secret";

/// Runs a container that has to exit with this code.
fn ended(podman: &Podman, options: &str, command: &[&str], code: i32) -> Finished {
    let line = format!("run --rm --timeout 100 --network none {options} localhost/zkctl");
    podman.run(&line.split_whitespace().chain(command.iter().copied()).collect::<Vec<_>>()).expect(code)
}

/// Starts the container `zk` in place of any other, and returns its log once it serves.
pub(super) fn serve(podman: &Podman, options: &str, command: &[&str]) -> String {
    podman.remove_all();
    podman.detach("zk", &format!("{options} localhost/zkctl"), command);
    podman.wait_ready(&["zk"]);
    podman.startup_log("zk")
}

#[test]
#[ignore = "builds the image: make platform-containers"]
fn variables_outrank_an_empty_mount() {
    let podman = Podman::start("mixes");
    for id in 1..=3 {
        let options = format!("{CONFLUENT} -e ZOOKEEPER_SERVER_ID={id} -v new{id}:/data localhost/zkctl");
        podman.detach(&format!("zk{id}"), &options, &[]);
    }
    podman.wait_ready(&super::SERVERS);
    podman.exec("zk1", "zkctl shell create /lock").expect(0);
    for other in ["zk2", "zk3"] {
        podman.exec(other, "zkctl shell create /lock").expect(1).says("already exists");
    }

    serve(&podman, &format!("{USERS} -v new:/data"), &[]);
    podman.exec("zk", "zkctl shell create /x").expect(1).says("Insufficient permission");
    podman.exec("zk", "ZKCTL_PASSWORD=secret zkctl shell --user app create /x").expect(0);

    let quoted = format!("{} -e ALLOW_ANONYMOUS_LOGIN=yes", USERS.replace("=yes", "=\"yes\""));
    ended(&podman, &quoted, &[], 2).says("ZOO_ENABLE_AUTH (authentication)").says("without quotes");
    ended(&podman, "-e ZOO_CFG_EXTRA=sessionRequireClientSASLAuht=true", &[], 2)
        .says("ZOO_CFG_EXTRA (authentication)")
        .says("write sessionRequireClientSASLAuth");

    let jaas = podman.dir.join("jaas.conf");
    fs::write(
        &jaas,
        "Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_app=\"secret\"; };",
    )
    .unwrap();
    let mount = format!("-v {}:/etc/kafka/jaas.conf:ro", jaas.display());
    let flag = "-Djava.security.auth.login.config=/etc/kafka/jaas.conf";
    fs::set_permissions(&jaas, fs::Permissions::from_mode(0o644)).unwrap();
    assert!(serve(&podman, &format!("-e ZOO_MY_ID=1 {mount}"), &[]).contains("dialect: official"));
    ended(&podman, &format!("-e ZOO_MY_ID=1 -e KAFKA_OPTS={flag} {mount}"), &[], 2)
        .says("KAFKA_OPTS (authentication)");
    fs::set_permissions(&jaas, fs::Permissions::from_mode(0o600)).unwrap();
    let as_root = format!("--user root -e ZOOKEEPER_CLIENT_PORT=2181 -e KAFKA_OPTS={flag} {mount}");
    ended(&podman, &as_root, &[], 2)
        .says("/etc/kafka/jaas.conf: the server runs as uid 1000")
        .says("chown 1000");
    must("chown", &["1000", jaas.to_str().unwrap()]);
    serve(&podman, &as_root, &[]);

    let mixed = "-e ALLOW_ANONYMOUS_LOGIN=yes -e ZOO_SERVER_ID=1 -e ZOO_SERVERS=server.1=zk:2888:3888;2181";
    assert!(serve(&podman, mixed, &[]).contains("dialect: official"));

    let twice = "-v one:/data -v one:/datalog";
    serve(&podman, twice, &[]);
    podman.exec("zk", "zkctl shell create /kept").expect(0);
    serve(&podman, twice, &[]);
    podman.exec("zk", "zkctl shell ls /").expect(0).says("kept");
    ended(&podman, twice, &[], 66).says("another zkctl server uses");
}

#[test]
#[ignore = "builds the image: make platform-containers"]
fn a_custom_command_finds_the_files_and_variables_of_its_image() {
    let podman = Podman::start("commands");
    let add = "printf '%s\\n' tickTime=2345 4lw.commands.whitelist=conf >>";
    let (bitnami, confluent) = ("-e ALLOW_ANONYMOUS_LOGIN=yes", "-e ZOOKEEPER_CLIENT_PORT=2181");
    for (options, script, dialect) in [
        ("", format!("{add}/conf/zoo.cfg && exec zkServer.sh start-foreground"), "official"),
        (bitnami, format!("{add}/conf/zoo.cfg && exec zkServer.sh start-foreground"), "official"),
        (bitnami, format!("{add}$ZOO_CONF_FILE && exec /opt/bitnami/scripts/zookeeper/run.sh"), "bitnami"),
        (
            confluent,
            format!("cd /etc/confluent/docker; . bash-config; ./configure; {add}/etc/kafka/zookeeper.properties; ./ensure; exec ./launch"),
            "confluent",
        ),
        (
            "",
            "export ZOOKEEPER_CLIENT_PORT=2181 ZOOKEEPER_TICK_TIME=2345 ZOOKEEPER_4LW_COMMANDS_WHITELIST=conf; exec /etc/confluent/docker/run".into(),
            "confluent",
        ),
    ] {
        let log = serve(&podman, options, &["bash", "-c", &script]);
        assert!(log.contains(&format!("dialect: {dialect}")) && !log.contains("_DIR has no effect"), "{log}");
        for _ in 0..2 {
            podman.exec("zk", "echo conf | nc localhost 2181").says("tickTime=2345");
            podman.run(&["restart", &container("zk")]).expect(0);
            podman.wait_ready(&["zk"]);
        }
    }
    let show = [
        "sh",
        "-c",
        "echo $(cat $ZOO_DATA_DIR/myid) $ZOO_DATA_LOG_DIR $ZOO_TICK_TIME; cat $ZOO_CONF_DIR/zoo.cfg",
    ];
    ended(&podman, "-v looked:/data", &show, 0).says("1 /datalog 2000\n").says("dataDir=/data\n");
    ended(&podman, "", &["nothing"], 127).says("cannot run nothing");

    // The id that was written for the commands, here and above, yields to one that is set later.
    podman.remove_all();
    let script = "export ZOO_MY_ID=$ID ZOO_SERVERS='server.2=zk2:2888:3888;2181 server.3=zk3:2888:3888;2181'; exec zkServer.sh start-foreground";
    podman.detach("zk2", "-e ID=2 -v looked:/data localhost/zkctl", &["bash", "-c", script]);
    podman.detach("zk3", "-e ID=3 localhost/zkctl", &["bash", "-c", script]);
    podman.leader(&["zk2", "zk3"]);
}

/// Unpacks the volumes that the image of the release 5e5bc183 wrote, and returns the options that mount them.
pub(super) fn recorded_volumes(podman: &Podman, dialect: &str, points: &[&str]) -> String {
    let archive = root().join(format!("tests/releases/5e5bc183/image/{dialect}.tar.gz"));
    let dir = podman.dir.to_str().unwrap();
    must("tar", &["-xzf", archive.to_str().unwrap(), "-C", dir]);
    points.iter().map(|point| format!(" -v {dir}{point}:{point}")).collect()
}

#[track_caller]
pub(super) fn assert_recorded_znodes(podman: &Podman, dialect: &str) {
    let text =
        fs::read_to_string(root().join(format!("tests/releases/5e5bc183/image/{dialect}.txt"))).unwrap();
    let rows: Vec<Vec<&str>> =
        text.lines().filter(|line| line.starts_with('/')).map(|line| line.split('\t').collect()).collect();
    let mut client = Client::of(podman.address("zk"));
    assert_eq!(trees::dump(&mut client).len(), rows.len() + [trees::CONFIG].len());
    for row in rows {
        let (data, stat) = client.get(row[0]);
        assert_eq!(
            data.iter().map(|byte| format!("{byte:02x}")).collect::<String>(),
            row[1].replace("null", "")
        );
        assert_eq!(row[3].split(' ').nth(3), Some(stat.mtime.to_string().as_str()), "{}", row[0]);
    }
}

#[test]
#[ignore = "builds the image: make platform-containers"]
fn the_volumes_of_an_earlier_image_open_whole_and_never_join_by_a_guess() {
    let podman = Podman::start("earlier");
    let confluent = ["/var/lib/zookeeper/data", "/var/lib/zookeeper/log"];
    let official = recorded_volumes(&podman, "official", &["/data", "/datalog"]);
    // With these variables and a volume at /data, that release made such a standalone database.
    let member = format!("{CONFLUENT} -e ZOOKEEPER_SERVER_ID=2");
    for (options, says) in
        [(member.as_str(), "ZOOKEEPER_SERVERS (members)"), (USERS, "ZOO_ENABLE_AUTH (authentication)")]
    {
        ended(&podman, &format!("{options} {official}"), &[], 2)
            .says(says)
            .says("ZKCTL_DIALECT=official to open the database unchanged");
    }
    ended(&podman, &format!("{member} {official} -e ZKCTL_DIALECT=confluent"), &[], 2)
        .says("although /data already holds a database");
    let moved = official
        .replace(":/datalog", ":/var/lib/zookeeper/log")
        .replace(":/data", ":/var/lib/zookeeper/data");
    ended(&podman, &format!("{member} {moved}"), &[], 2).says("the database of a standalone server");

    for (dialect, options) in [
        ("official", format!("{member} {official} -e ZKCTL_DIALECT=official")),
        ("official", format!("{official} -e ZOOKEEPER_CLIENT_PORT=2181 -e ALLOW_ANONYMOUS_LOGIN=yes")),
        ("confluent", recorded_volumes(&podman, "confluent", &confluent) + " -e ZOOKEEPER_CLIENT_PORT=2181"),
        (
            "bitnami",
            recorded_volumes(&podman, "bitnami", &["/bitnami/zookeeper"]) + " -e ALLOW_ANONYMOUS_LOGIN=yes",
        ),
    ] {
        assert!(serve(&podman, &options, &[]).contains(&format!("dialect: {dialect}")));
        assert_recorded_znodes(&podman, dialect);
    }
}

#[test]
#[ignore = "builds the image: make platform-containers"]
fn a_health_check_passes_with_the_whitelist_of_another_dialect() {
    let podman = Podman::start("whitelist");
    for (dialect, options) in [
        ("confluent", "-e ZOO_4LW_COMMANDS_WHITELIST=ruok -e ZOOKEEPER_CLIENT_PORT=2181"),
        ("official", "-e ZOOKEEPER_4LW_COMMANDS_WHITELIST=ruok"),
        ("bitnami", "-e KAFKA_OPTS=-Dzookeeper.4lw.commands.whitelist=ruok -e ALLOW_ANONYMOUS_LOGIN=yes"),
    ] {
        for command in [&[][..], &["bash", "-c", "exec zkServer.sh start-foreground"]] {
            let log = serve(&podman, options, command);
            assert!(log.contains(&format!("dialect: {dialect}")), "{log}");
            podman.exec("zk", "echo ruok | nc -w 30 localhost 2181").says("imok");
            podman.exec("zk", "echo dump | nc -w 30 localhost 2181").says("not in the whitelist");
        }
    }
}
