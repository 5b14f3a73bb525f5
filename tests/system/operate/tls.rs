//! TLS is enabled by a line of the inventory, and disabled again, while clients write.

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;
use std::time::{Duration, Instant};

use zkctl::client::{Client, CreateMode, Options, Tls};
use zkctl::config::{Store, TlsSettings};

use crate::rigs::library_client::write_in_one_session;
use harness::log::Log;
use harness::project::Project;
use harness::wait::{block_on, until};

fn settings(project: &Project, node: &str) -> Vec<String> {
    let text = fs::read_to_string(project.path.join(format!(".zkctl/local/{node}/conf/zoo.cfg"))).unwrap();
    let is_tls =
        |line: &&str| line.contains("ssl") || line.contains("nification") || line.contains("ientPort");
    text.lines().filter(is_tls).map(str::to_owned).collect()
}

/// TLS with the files that `zkctl tls client` has made.
fn tls_of(project: &Project, name: &str) -> Tls {
    let store = |file: &str| Store { location: file.into(), ..Store::default() };
    let settings =
        TlsSettings { key_store: store(name), trust_store: store("ca.pem"), ..TlsSettings::default() };
    Tls::load(&settings, &|file| fs::read(project.path.join(file)).map_err(|e| e.to_string())).unwrap()
}

/// Runs a command while a client writes. No write and no session is lost.
fn under_load(project: &Project, tls: Option<Tls>, line: &str) -> String {
    let writer = write_in_one_session(project.servers(), Options { tls, ..Options::default() });
    until("a write is acknowledged", || writer.count() > 0);
    let said = project.expect(line, 0);
    let written = writer.end();
    project.expect("shell deleteall /written", 0);
    project.run("shell delete /session");
    assert!(
        written.count() > 20 && written.longest_wait() < Duration::from_secs(5),
        "{:?}",
        written.longest_wait()
    );
    said
}

/// Runs a command in Apache's shell, with the files that `zkctl tls client` has made.
fn zk_cli(project: &Project, certificate: &str, command: &str) -> String {
    let jars = harness::paths::apache_jars();
    let mut java = Command::new("java");
    java.args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"]);
    java.current_dir(&project.path).args(["-cp", &format!("{}/*", jars.display())]).args([
        "-Dzookeeper.client.secure=true",
        "-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty",
        "-Dzookeeper.ssl.trustStore.location=ca.pem",
        &format!("-Dzookeeper.ssl.keyStore.location={certificate}"),
    ]);
    let shell = java.args([
        "org.apache.zookeeper.ZooKeeperMain",
        "-server",
        &format!("127.0.0.1:{}", project.ports[0]),
        command,
    ]);
    let said = shell.output().unwrap();
    format!("{}{}", String::from_utf8_lossy(&said.stdout), String::from_utf8_lossy(&said.stderr))
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn a_line_of_the_inventory_locks_an_ensemble_and_opens_it_again() {
    let project = Project::new("locked");
    let zk1 = project.ports[0];
    let file = project.path.join("inventories/local.yaml");
    let plain = fs::read_to_string(&file).unwrap();
    let lock = |tls: &str| fs::write(&file, format!("{plain}{tls}\n")).unwrap();
    project.expect("deploy --yes", 0);

    lock("tls: auto");
    assert!(project.expect("deploy --dry-run", 0).contains("7. restart"));
    assert!(!project.path.join("inventories/local-authority.pem").exists(), "a dry run makes nothing");
    let said = under_load(&project, None, "deploy --yes");
    assert!(said.contains("TLS between servers: required\nTLS for clients: accepted\n"), "{said}");
    assert!(settings(&project, "zk1").contains(&"sslQuorum=true".to_owned()));
    assert!(!settings(&project, "zk1").contains(&"portUnification=true".to_owned()));
    assert!(project.expect("deploy --dry-run", 0).contains("nothing to change"));
    let said = project.expect("tls client anna", 0);
    assert!(said.contains("x509:CN=anna"), "{said}");
    assert!(project.expect("tls client anna", 1).contains("to renew the certificate, remove the file first"));

    // With a certificate, a client is known by its name. Plain clients go on as before.
    let options = Options { tls: Some(tls_of(&project, "anna.pem")), ..Options::default() };
    block_on(async {
        let anna = Client::connect(project.servers(), options).await.unwrap();
        anna.create("/annas", b"", CreateMode::Persistent).await.unwrap();
        anna.close().await.unwrap();
        let anyone = Client::connect(project.servers(), Options::default()).await.unwrap();
        assert!(anyone.exists("/annas").await.unwrap().is_some());
        anyone.close().await.unwrap();
    });

    block_on(async {
        let without = Client::connect(project.servers(), Options::default()).await.unwrap();
        let said = project.expect("tls check", 0);
        assert!(said.contains("127.0.0.1: 1 connection without TLS, to zk"), "{said}");
        without.close().await.unwrap();
    });
    assert!(project.expect("tls check", 0).contains("all currently connected clients use TLS"));

    let who = zk_cli(&project, "anna.pem", "whoami");
    assert!(who.contains("x509: CN=anna"), "{who}");

    // From now on all clients must use TLS. Those that do so already go on.
    lock("tls: { clients: required }");
    // Until then, zkctl's own clients go by what the servers take.
    project.expect("shell ls /annas", 0);
    assert!(project.expect("deploy --dry-run", 0).contains("do not use TLS lose their connection"));
    let said = under_load(&project, Some(tls_of(&project, "anna.pem")), "deploy --yes");
    assert!(said.contains("TLS for clients: required"), "{said}");
    let port = format!("secureClientPort={zk1}");
    assert!(settings(&project, "zk1").contains(&port), "{:?}", settings(&project, "zk1"));
    let options = Options { open: Duration::from_secs(1), ..Options::default() };
    assert!(
        block_on(Client::connect(project.servers(), options)).is_err(),
        "a client without TLS is refused"
    );
    // Each command works as before.
    for line in ["status", "restart zk2 --yes", "words srvr", "shell ls /", "bench -n 100 --warm-up 0 --yes"]
    {
        project.expect(line, 0);
    }
    let status = Command::new(project.path.join(".zkctl/local/zk1/bin/zkServer.sh")).arg("status").output();
    let status = String::from_utf8(status.unwrap().stdout).unwrap();
    assert!(status.contains("Client SSL: true") && status.contains("Mode: "), "{status}");
    assert!(TcpStream::connect(("127.0.0.1", zk1)).is_ok());
    // Who names servers by hand learns what they need.
    let by_hand = format!("bench 127.0.0.1:{zk1} -n 1 --warm-up 0");
    let said = project.expect(&by_hand, 1);
    assert!(said.contains("this port requires TLS: pass your certificates"), "{said}");
    project.expect(&format!("{by_hand} --ca ca.pem --cert anna.pem"), 0);
    let asked = Instant::now();
    let said = project.expect(&format!("shell --server 127.0.0.1:{zk1} ls /"), 1);
    assert!(said.contains("this port requires TLS: pass your certificates"), "{said}");
    assert!(asked.elapsed() < Duration::from_secs(8), "it says so before its patience ends: {said}");

    // And back.
    lock("");
    project.expect("shell ls /annas", 0);
    lock("tls: auto");
    under_load(&project, Some(tls_of(&project, "anna.pem")), "deploy --yes");
    lock("");
    under_load(&project, None, "deploy --yes");
    assert_eq!(settings(&project, "zk1"), [&format!("clientPort={zk1}"), "clientPortAddress=127.0.0.1"]);
    assert!(!project.path.join(".zkctl/local/zk1/conf/tls").exists(), "the keys are not needed any more");
    assert!(project.expect("deploy --dry-run", 0).contains("nothing to change"));
    assert!(!project.expect("status", 0).contains("TLS"));
    let said = project.expect(&format!("{by_hand} --ca ca.pem"), 1);
    assert!(said.contains("this port does not use TLS"), "{said}");
}

/// Settings with which servers log in at each other, after those without which they cannot.
const LOGINS: &str =
    "quorum.auth.enableSasl: true, quorum.auth.learnerRequireSasl: true, quorum.auth.serverRequireSasl: true";

/// The first server that was restarted lost the others: it showed a certificate that they did not trust, or demanded a login.
#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn servers_that_are_locked_in_another_way_always_find_each_other() {
    let project = Project::new("exchanged");
    let file = project.path.join("inventories/local.yaml");
    let plain = fs::read_to_string(&file).unwrap();
    let write = |more: &str| fs::write(&file, format!("{plain}{more}\n")).unwrap();
    make_certificates(&project, "ca", NAMED);
    let dir = project.path.join("inventories");
    let node = ["key", "pem"].map(|end| fs::read_to_string(dir.join(format!("zk1.{end}"))).unwrap()).concat();
    let dir = dir.display().to_string();
    write(&format!(
        "config: {{ sslQuorum: true, ssl.quorum.keyStore.location: {dir}/node.pem, ssl.quorum.trustStore.location: {dir}/ca.pem }}"
    ));
    // Files that settings name are looked for before anything changes.
    let missing =
        format!("{dir}/node.pem on 127.0.0.1, which `ssl.quorum.keyStore.location` names, is not there");
    assert!(project.expect("check", 8).contains(&missing));
    assert!(project.expect("deploy --yes", 8).contains(&missing));
    assert!(!project.path.join(".zkctl/local").exists());
    fs::write(format!("{dir}/node.pem"), node).unwrap();
    project.expect("deploy --yes", 0);

    write("tls: auto");
    let said = project.expect("deploy --yes", 8);
    assert!(said.contains("zk1, zk2, zk3: its server would get new certificates"), "{said}");
    // With certificates of the same authority nothing stands in the way.
    write(&format!("tls: {{ cert: \"{dir}/{{name}}.pem\", key: \"{dir}/{{name}}.key\", ca: {dir}/ca.pem }}"));
    under_load(&project, None, "deploy --yes");

    // TLS ends while logins begin.
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    let users = format!(
        "QuorumServer {{ {module} user_ensemble=\"secret\"; }};\nQuorumLearner {{ {module} username=\"ensemble\" password=\"secret\"; }};\n"
    );
    fs::write(format!("{dir}/jaas.conf"), users).unwrap();
    write(&format!("config: {{ java.security.auth.login.config: {dir}/jaas.conf, {LOGINS} }}"));
    let said = under_load(&project, None, "deploy --yes");
    assert!(
        said.contains("logins between servers: the zoo.cfg changes shown are for the first restart"),
        "{said}"
    );
    let lines = fs::read_to_string(project.path.join(".zkctl/local/zk1/conf/zoo.cfg")).unwrap();
    assert!(lines.contains("quorum.auth.serverRequireSasl=true") && !lines.contains("ssl"), "{lines}");
    write("");
    under_load(&project, None, "deploy --yes");
    assert!(project.expect("deploy --dry-run", 0).contains("nothing to change"));
}

/// A server that finds no other one is not ready for anything.
#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn a_check_is_not_content_with_servers_that_have_no_quorum() {
    let project = Project::new("alone");
    project.expect("deploy --yes", 0);
    project.expect("stop zk2 zk3 --yes --force", 0);
    let said = project.expect("check", 8);
    assert!(
        said.contains("servers are running, but no leader has a majority") && said.contains("not ready"),
        "{said}"
    );
}

#[test]
#[ignore = "restarts servers many times: make gate-slow"]
fn keys_on_hosts_are_mended_readable_for_the_server_and_removed_with_it() {
    let project = Project::new("keys");
    let file = project.path.join("inventories/local.yaml");
    let all = fs::read_to_string(&file).unwrap();
    let one: String = all
        .lines()
        .filter(|line| !line.contains("name: zk2") && !line.contains("name: zk3"))
        .flat_map(|line| [line, "\n"])
        .collect();
    let one = format!("{one}tls: auto\n");
    fs::write(&file, &one).unwrap();
    project.expect("deploy --yes", 0);
    let key = project.path.join(".zkctl/local/zk1/conf/tls/node.pem");
    let good = fs::read_to_string(&key).unwrap();

    // Its certificate belongs to another key now.
    let (_, certificate) = good.split_once("-----BEGIN CERTIFICATE").unwrap();
    let authority = fs::read_to_string(project.path.join("inventories/local-authority.pem")).unwrap();
    let (other_key, _) = authority.split_once("-----BEGIN CERTIFICATE").unwrap();
    fs::write(&key, format!("{other_key}-----BEGIN CERTIFICATE{certificate}")).unwrap();
    let said = project.expect("deploy --yes", 0);
    assert!(said.contains("its certificate cannot be used"), "{said}");
    assert!(!fs::read_to_string(&key).unwrap().contains(other_key));

    // The server starts as another user, and reads its key.
    fs::write(&file, one.replace("manager: process", "manager: process\n  user: daemon")).unwrap();
    assert!(project.expect("deploy --yes", 0).contains("healthy"));
    project.expect("shell ls /", 0);
    let mode = fs::metadata(&key).unwrap().permissions().mode() & 0o777;
    assert_eq!(mode, 0o640, "nobody else reads it");

    project.expect("destroy --confirm local", 0);
    assert!(!key.exists() && !key.parent().unwrap().exists());
}

/// Makes `AUTHORITY.pem`, and from it a certificate for each node, beside the inventory.
fn make_certificates(project: &Project, authority: &str, names: &str) {
    let script = format!(
        "openssl req -x509 -newkey rsa:2048 -nodes -keyout {authority}.key -out {authority}.pem -subj /CN=ca -days 9\n\
         for n in zk1 zk2 zk3; do openssl req -newkey rsa:2048 -nodes -keyout $n.key -out $n.csr -subj /CN=$n\n\
         openssl x509 -req -in $n.csr -CA {authority}.pem -CAkey {authority}.key -CAcreateserial -days 9 -out $n.pem {names}\ndone"
    );
    let made =
        Command::new("bash").args(["-ec", &script]).current_dir(project.path.join("inventories")).output();
    assert!(made.unwrap().status.success());
}

const NAMED: &str = "-extfile <(echo subjectAltName=IP:127.0.0.1)";

/// Servers with certificates that the others refuse go on until the next election, and then there is no quorum.
#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn certificates_of_ones_own_are_checked_before_they_are_brought_to_hosts() {
    let project = Project::new("own-certificates");
    let file = project.path.join("inventories/local.yaml");
    let plain = fs::read_to_string(&file).unwrap();
    let line = "tls: { cert: \"{name}.pem\", key: \"{name}.key\", ca: ca.pem }\n";
    fs::write(&file, format!("{plain}{line}")).unwrap();
    let make = |authority: &str, names: &str| make_certificates(&project, authority, names);
    make("ca", "");
    assert!(project.expect("deploy --yes", 3).contains("its certificate, CN=zk1, does not name 127.0.0.1"));
    make("ca", "-extfile <(echo subjectAltName=DNS:zk1)");
    assert!(project.expect("deploy --yes", 3).contains("does not name 127.0.0.1"));
    make("other", NAMED);
    assert!(project.expect("deploy --yes", 3).contains("the issuing CA is not trusted"));
    make("ca", NAMED);
    // Some keep an authority's certificate and its key in one file. The key is no business of the hosts.
    let authority =
        |end: &str| fs::read_to_string(project.path.join(format!("inventories/ca.{end}"))).unwrap();
    fs::write(project.path.join("inventories/ca.pem"), authority("key") + &authority("pem")).unwrap();
    project.expect("deploy --yes", 0);
    let there = fs::read_to_string(project.path.join(".zkctl/local/zk1/conf/tls/ca.pem")).unwrap();
    assert!(there.starts_with("-----BEGIN CERTIFICATE") && !there.contains("PRIVATE"), "{there}");
    // Servers that run do not trust another authority yet.
    make("ca", NAMED);
    assert!(project.expect("deploy --yes", 3).contains("first deploy a `ca` file that holds both"));
    assert!(project.expect("status", 10).contains("deploy a new one"));
}

/// Apache's servers take their time, but go the same way.
#[test]
#[ignore = "takes minutes of Apache's servers: make soak-clients"]
fn an_ensemble_of_both_kinds_is_locked_and_opened_again() {
    let project = Project::new("locked-both");
    harness::apache::archives(&project.path);
    let file = project.path.join("inventories/local.yaml");
    let text = fs::read_to_string(&file).unwrap();
    let text = text
        .replace("name: zk1,", "name: zk1, engine: apache,")
        .replace("name: zk2,", "name: zk2, engine: apache,");
    let archive = "apache: { archive: ../apache-zookeeper-3.9.7-bin.tar.gz, heap: 96 }\nconfig: { admin.enableServer: false }\n";
    let plain = format!("{text}{archive}");
    fs::write(&file, &plain).unwrap();
    project.expect("deploy --yes", 0);
    fs::write(&file, format!("{plain}tls: auto\n")).unwrap();
    under_load(&project, None, "deploy --yes");
    for node in ["zk1", "zk3"] {
        let settings = settings(&project, node);
        assert!(settings.contains(&"sslQuorum=true".to_owned()), "{settings:?}");
        assert!(!settings.contains(&"portUnification=true".to_owned()), "{settings:?}");
    }
    assert!(project.expect("deploy --dry-run", 0).contains("nothing to change"));
    // Clients may use TLS at each of them, and must then.
    project.expect("tls client anna", 0);
    fs::write(&file, format!("{plain}tls: {{ clients: required }}\n")).unwrap();
    under_load(&project, Some(tls_of(&project, "anna.pem")), "deploy --yes");
    fs::write(&file, format!("{plain}tls: auto\n")).unwrap();
    under_load(&project, Some(tls_of(&project, "anna.pem")), "deploy --yes");
    fs::write(&file, &plain).unwrap();
    under_load(&project, None, "deploy --yes");
    assert!(project.expect("deploy --dry-run", 0).contains("nothing to change"));
}

/// The address of the new server is no member's, and its certificate names no member.
#[test]
#[ignore = "restarts servers many times: make gate-slow"]
fn a_new_server_joins_a_locked_ensemble() {
    let project = Project::new("locked-joins");
    let file = project.path.join("inventories/local.yaml");
    let mut text = fs::read_to_string(&file)
        .unwrap()
        .replace("nodes:", "tls: auto\nconfig: { audit.enable: true }\nnodes:");
    for n in 1..=3 {
        text = text.replace(&format!("name: zk{n},"), &format!("name: zk{n}, address: 127.0.0.{},", 10 + n));
    }
    fs::write(&file, &text).unwrap();
    project.expect("deploy --yes", 0);
    let port = project.ports[0] + 30;
    let ports = format!("client_port: {port}, quorum_port: {}, election_port: {}", port + 1, port + 2);
    let new = format!("  - {{ name: zk4, id: 4, host: 127.0.0.1, address: 127.0.0.14, {ports} }}\n");
    fs::write(&file, text + &new).unwrap();
    let said = project.expect("deploy --yes", 0);
    assert!(said.contains("4 of 4 voters serve"), "{said}");
    // The operator's questions are no writes of anybody.
    project.expect("status", 0);
    project.expect("stop --yes", 0);
    let has_stopped =
        |log: &str| log.lines().last().is_some_and(|line| line.contains("operation=serverStop"));
    for node in ["zk1", "zk2", "zk3"] {
        let log = Log::file(project.node(node).join("logs/zookeeper_audit.log"));
        let lines = log.wait_until("the stop is recorded", has_stopped);
        assert!(lines.contains("operation=serverStart") && !lines.contains("failure"), "{node}: {lines}");
    }
}
