//! `tls rotate` and `tls revoke` on real servers, with Apache's Java client and kazoo.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::time::Duration;

use zkctl::client::{Client, Options, Tls};
use zkctl::config::{Store, TlsSettings};

use harness::command::Finished;
use harness::paths;
use harness::project::{INVENTORY, Project};
use harness::wait::{DEADLINE, block_on, until};
use harness::writer::WriterProcess;

const CA_FILE: &str = "inventories/local-authority.pem";
const REQUIRED: &str = "tls: { clients: required }";

fn read(project: &Project, file: &str) -> String {
    fs::read_to_string(project.path.join(file)).unwrap()
}

fn node_file(project: &Project, node: &str, file: &str) -> String {
    fs::read_to_string(project.node(node).join("conf").join(file)).unwrap()
}

/// Deploys the first `nodes` of the local inventory, with more lines.
fn deploy(project: &Project, nodes: usize, lines: &str) {
    let text = read(project, INVENTORY);
    let is_kept = |line: &&str| (nodes + 1..=3).all(|n| !line.contains(&format!("name: zk{n}")));
    let kept: String = text.lines().filter(is_kept).flat_map(|line| [line, "\n"]).collect();
    project.write(INVENTORY, &format!("{kept}{lines}\n"));
    project.expect("deploy --yes", 0);
}

#[track_caller]
fn says(project: &Project, line: &str, code: i32, part: &str) -> String {
    let said = project.expect(line, code);
    assert!(said.contains(part), "zkctl {line}: no `{part}` in\n{said}");
    said
}

/// Whether zk1 opens a session for a client with this certificate and `ca.pem`, or without TLS.
fn admits(project: &Project, files: Option<(&str, &str)>, within: Duration) -> bool {
    let store = |file: &str| Store { location: file.into(), ..Store::default() };
    let tls = files.map(|(own, ca)| {
        let settings =
            TlsSettings { key_store: store(own), trust_store: store(ca), ..TlsSettings::default() };
        Tls::load(&settings, &|file| Ok(read(project, file).into_bytes())).unwrap()
    });
    block_on(async {
        let options = Options { tls, open: within, ..Options::default() };
        let Ok(client) = Client::connect(project.servers()[..1].to_vec(), options).await else {
            return false;
        };
        let _ = client.close().await;
        true
    })
}

/// How long a client tries that is expected to be refused.
const BRIEFLY: Duration = Duration::from_millis(300);

/// A Java and a kazoo client, with the files in `clients/`.
struct Load([WriterProcess; 2]);

impl Load {
    fn start(project: &Project) -> Load {
        for name in ["java", "kazoo"] {
            project.expect(&format!("tls client {name} --to clients"), 0);
        }
        let here = paths::root().join("tests/processes/clients");
        let mut java = Command::new("java");
        java.args(["-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]).args([
            "-Dorg.slf4j.simpleLogger.defaultLogLevel=off",
            "-Dzookeeper.client.secure=true",
            "-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty",
            "-Dzookeeper.ssl.trustStore.location=ca.pem",
            "-Dzookeeper.ssl.keyStore.location=java.pem",
        ]);
        java.arg("-cp").arg(paths::apache_jars().join("*")).arg(here.join("TlsWriter.java"));
        let mut python = Command::new(paths::root().join("target/test-venv/bin/python"));
        python.arg(here.join("tls_writer.py"));
        let servers = project.ports.map(|port| format!("127.0.0.1:{port}")).join(",");
        let mut load = Load([java, python].map(|mut command| {
            WriterProcess::start(command.arg(&servers).current_dir(project.path.join("clients")))
        }));
        load.goes_on();
        load
    }

    #[track_caller]
    fn goes_on(&mut self) {
        for writer in &mut self.0 {
            writer.writes();
        }
    }

    /// Makes both clients connect again, with the files that they have now.
    #[track_caller]
    fn reconnects(&mut self, project: &Project) {
        project.expect("restart --yes", 0);
        self.goes_on();
    }
}

/// Replaces the files of the running clients, as the manual says. Their earlier ones stay in `old/`.
fn renew_clients(project: &Project) {
    for name in ["java", "kazoo"] {
        project.expect(&format!("tls client {name} --to new"), 0);
    }
    for file in ["ca.pem", "java.pem", "kazoo.pem"] {
        project.write(&format!("old/{file}"), &read(project, &format!("clients/{file}")));
        fs::rename(project.path.join("new").join(file), project.path.join("clients").join(file)).unwrap();
    }
}

/// A stand-in for the `dd` with which a host's script writes a file. It fails in the directory in which `$FAILING_FILE` is prepared.
const FAILING_DD: &str = r#"#!/bin/sh
case $(pwd -P) in */"$FAILING_FILE".part) exit 1 ;; esac
PATH=${PATH#*:} exec dd "$@"
"#;

/// Runs a command that must end at this file of a node, because the file cannot be written.
fn interrupt(project: &Project, line: &str, node: &str, file: &str) {
    let (stand_ins, file) = (project.path.join("stand-ins"), format!("{node}/conf/tls/{file}"));
    project.write("stand-ins/dd", FAILING_DD);
    fs::set_permissions(stand_ins.join("dd"), fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", stand_ins.display(), std::env::var("PATH").unwrap());
    let mut command = project.command(line);
    command.env("PATH", path).env("FAILING_FILE", &file);
    Finished::of(&mut command, line).expect(4).says(&format!("{file} could not be written"));
}

/// Runs `work` as an operator who has this version of the CA file.
fn with_ca_file(project: &Project, text: &str, work: impl FnOnce()) {
    let current = read(project, CA_FILE);
    project.write(CA_FILE, text);
    work();
    project.write(CA_FILE, &current);
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn the_ca_is_rotated_under_load_and_with_interruptions() {
    let project = Project::new("rotated");
    deploy(&project, 3, REQUIRED);
    let mut load = Load::start(&project);
    let (old_file, zoo_cfg) = (read(&project, CA_FILE), node_file(&project, "zk1", "zoo.cfg"));
    says(&project, "tls rotate --dry-run --exit-code", 7, "2. trust both CAs on zk1, zk2, zk3");
    project.expect("tls rotate", 9);
    assert!(read(&project, CA_FILE) == old_file, "nothing changes before consent");

    interrupt(&project, "tls rotate --yes", "zk2", "ca.pem");
    says(&project, "tls rotate --finish --yes", 8, "zk2 does not trust the new CA yet");
    interrupt(&project, "tls rotate --yes", "zk3", "node.pem");
    project.wait_until_healthy();
    assert!(project.json("status")["summary"].as_str().unwrap().contains("a CA rotation is under way"));
    with_ca_file(&project, &old_file, || {
        says(&project, "deploy --dry-run", 0, "nothing to change");
        says(&project, "tls rotate --yes", 3, "its new CA is not in");
        project.expect("shell ls /", 0);
    });
    says(&project, "tls rotate --yes", 0, "[1/1] reissue the server's certificate on zk3\n");
    // The clients still have only the old CA.
    load.reconnects(&project);
    assert!(!admits(&project, None, BRIEFLY));
    until("both clients are listed", || {
        let refused = &project.json("tls rotate --finish --dry-run")["error"];
        let said = refused["what"].as_str().filter(|_| refused["exit"] == 8).unwrap_or_default();
        ["java", "kazoo"].iter().all(|name| said.contains(&format!("CN={name} at 127.0.0.1 still presents")))
    });

    renew_clients(&project);
    load.reconnects(&project);
    interrupt(&project, "tls rotate --finish --yes", "zk2", "node.pem");
    says(&project, "tls rotate --finish --yes", 0, "the CA rotation is complete");
    load.reconnects(&project);
    assert!(!admits(&project, Some(("old/java.pem", "clients/ca.pem")), BRIEFLY));
    assert!(admits(&project, Some(("clients/java.pem", "clients/ca.pem")), DEADLINE));
    assert_eq!(node_file(&project, "zk1", "zoo.cfg"), zoo_cfg);
    assert_eq!(read(&project, CA_FILE).matches("BEGIN PRIVATE KEY").count(), 1);
    says(&project, "tls rotate --finish --yes", 0, "no CA rotation is under way");
    with_ca_file(&project, &old_file, || {
        says(&project, "deploy --yes", 3, "if the CA was rotated");
        says(&project, "tls rotate --force --yes", 3, "if the CA was rotated");
    });

    // A revocation closes a connection of its client, and no other.
    says(&project, "tls revoke kazoo --yes", 0, "refuse all existing certificates of CN=kazoo");
    says(&project, "tls revoke kazoo --dry-run", 0, "no current connection of CN=kazoo was found");
    load.0[0].writes();
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn a_revoked_client_stays_out_until_it_gets_a_new_certificate() {
    let project = Project::new("revoked");
    says(&project, "tls revoke anna --yes", 3, "write `tls: auto`");
    deploy(&project, 1, REQUIRED);
    project.expect("tls client anna", 0);
    project.expect("tls client annabel", 0);
    project.expect("tls revoke ../anna --yes", 2);
    project.expect("tls revoke anna", 9);
    says(&project, "tls revoke zk1 --dry-run", 0, "does not revoke the certificate of the node zk1");
    project.expect("tls revoke anna --dry-run --exit-code", 7);
    assert!(admits(&project, Some(("anna.pem", "ca.pem")), DEADLINE));

    project.expect("tls revoke x509:CN=anna --yes", 0);
    project.expect("tls client anna --to new", 0);
    says(&project, "deploy --dry-run", 0, "nothing to change");
    let is_out = || !admits(&project, Some(("anna.pem", "ca.pem")), BRIEFLY);
    project.log("zk1").wait_until("the refusal is logged", |log| {
        assert!(is_out());
        log.contains("CN=anna, is refused: the certificate was revoked")
    });
    for file in ["annabel.pem", "new/anna.pem"] {
        assert!(admits(&project, Some((file, "ca.pem")), DEADLINE), "{file}");
    }

    project.edit("name: zk1,", "name: zk1, address: 127.0.0.2,");
    says(&project, "tls rotate --yes", 8, "server 1 is a member at 127.0.0.1");
    project.edit(" address: 127.0.0.2,", "");

    // A node that joins during a rotation gets both CAs and the revocation.
    project.expect("tls rotate --yes", 0);
    project.expect(&format!("add zk2 --host 127.0.0.1 --client-port {} --yes", project.ports[1]), 0);
    assert_eq!(node_file(&project, "zk2", "tls/ca.pem"), node_file(&project, "zk1", "tls/ca.pem"));
    assert!(node_file(&project, "zk2", "tls/ca.pem").contains("CN=anna") && is_out());
    project.expect("tls rotate --finish --yes --force", 0);
    assert!(!node_file(&project, "zk2", "tls/ca.pem").contains("CN=anna"), "its CA is gone");
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn a_ca_is_rotated_whose_key_is_lost_or_in_a_secret_store() {
    let project = Project::new("rotated-elsewhere");
    deploy(&project, 1, REQUIRED);
    let certificate = || node_file(&project, "zk1", "tls/node.pem");
    let first = certificate();
    fs::remove_file(project.path.join(CA_FILE)).unwrap();
    says(&project, "tls rotate --yes", 3, "If the key is lost, add --force");
    says(
        &project,
        "tls rotate --force --yes",
        0,
        "the servers get their new certificates only when you run the command with --finish",
    );
    assert!(certificate() == first);
    project.expect("tls client anna", 0);
    assert!(admits(&project, Some(("anna.pem", "ca.pem")), DEADLINE));
    project.expect("tls rotate --finish --yes", 0);
    assert!(certificate() != first && admits(&project, Some(("anna.pem", "ca.pem")), DEADLINE));

    fs::rename(project.path.join(CA_FILE), project.path.join("secret")).unwrap();
    project.edit("clients: required", "clients: required, authority: \"cmd:cat secret\"");
    says(&project, "tls rotate --yes", 4, "append that file to the secret");
    assert!(read(&project, "inventories/.gitignore").contains("/local-next-authority.pem"));
    let next = read(&project, "inventories/local-next-authority.pem");
    project.write("secret", &(read(&project, "secret") + &next));
    says(&project, "tls rotate --yes", 0, "[2/2] reissue");
    says(&project, "tls rotate --finish --yes", 0, "remove everything before the line");
    says(&project, "deploy --dry-run", 0, "nothing to change");
    project.expect("shell ls /", 0);
}

#[test]
#[ignore = "restarts JVMs a dozen times; part of `make soak`"]
fn the_ca_of_apaches_servers_is_rotated_under_load() {
    let project = Project::new("rotated-apache");
    harness::apache::archives(&project.path);
    project.edit("name: zk1,", "name: zk1, engine: apache,");
    project.edit("name: zk2,", "name: zk2, engine: apache,");
    let apache = "apache: { archive: ../apache-zookeeper-3.9.7-bin.tar.gz, heap: 96 }";
    deploy(&project, 3, &format!("{REQUIRED}\n{apache}\nconfig: {{ admin.enableServer: false }}"));
    let mut load = Load::start(&project);
    says(&project, "tls revoke java --yes", 8, "zk1, zk2: Apache ZooKeeper cannot revoke");
    // zk1 has its file, and has not been restarted.
    interrupt(&project, "tls rotate --yes", "zk2", "ca.pem");
    says(&project, "tls rotate --dry-run", 0, "1. restart zk1");
    says(&project, "tls rotate --yes", 0, "the clients are not known");
    load.goes_on();
    renew_clients(&project);
    says(&project, "tls rotate --finish --yes", 8, "add --force");
    project.expect("tls rotate --finish --force --yes", 0);
    project.expect("stop zk3 --yes", 0);
    load.goes_on();
    assert!(!admits(&project, Some(("old/java.pem", "clients/ca.pem")), Duration::from_secs(5)));
    assert!(admits(&project, Some(("clients/java.pem", "clients/ca.pem")), DEADLINE));
    project.expect("start", 0);
    says(&project, "deploy --dry-run", 0, "nothing to change");
}

#[test]
#[ignore = "deploys and changes an ensemble: make gate-slow"]
fn the_key_of_a_removed_node_is_refused_once_it_is_revoked() {
    let project = Project::new("retired-key");
    deploy(&project, 3, REQUIRED);
    project.write("zk3.pem", &node_file(&project, "zk3", "tls/node.pem"));
    project.write("ca.pem", &node_file(&project, "zk3", "tls/ca.pem"));
    let left_behind = Some(("zk3.pem", "ca.pem"));
    says(&project, "remove zk3 --yes", 0, "run `zkctl tls revoke zk3`");
    assert!(admits(&project, left_behind, DEADLINE));
    project.expect("tls revoke zk3 --yes", 0);
    assert!(!admits(&project, left_behind, BRIEFLY));

    project.expect("tls revoke zk2 --yes", 0);
    project.expect(&format!("add zk3 --host 127.0.0.1 --client-port {} --yes", project.ports[2]), 0);
    project.expect("restart --yes", 0);
    project.write("zk2.pem", &node_file(&project, "zk2", "tls/node.pem"));
    assert!(admits(&project, Some(("zk2.pem", "ca.pem")), DEADLINE));
    assert!(!admits(&project, left_behind, BRIEFLY));
}
