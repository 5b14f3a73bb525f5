//! `zkctl check` warns of secrets that other users can read, and of an admin port beyond loopback.

use harness::command::must;
use harness::project::{INVENTORY, Project};
use harness::wait::until;
use serde_json::Value;
use std::net::TcpStream;

/// What each warning about other users or the admin port says, and its advice.
fn warnings(project: &Project) -> Vec<(String, String)> {
    let checked: Value = serde_json::from_slice(&project.run("check -o json").stdout).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let findings = checked["findings"].as_array().unwrap().iter();
    assert!(findings.clone().all(|finding| finding["severity"] == "warning"), "{checked}");
    let all = findings.map(|finding| (text(&finding["what"]), text(&finding["fix"])));
    all.filter(|(what, _)| what.starts_with("every user") || what.starts_with("the admin port")).collect()
}

/// A project whose inventory has these lines, and one node with an admin port. Returns that port too.
fn one_node(lines: &str) -> (Project, u16) {
    let project = Project::empty("check-warnings");
    let [client, quorum, election, admin] = [0, 1, 2, 3].map(|offset| project.ports[0] + offset);
    let ports = format!(
        "client_port: {client}, quorum_port: {quorum}, election_port: {election}, admin_port: {admin}"
    );
    let inventory = format!(
        "cluster: local\nconnection: local\nservice: {{ manager: process }}\npaths: {{ base: ../.zkctl/local }}\n{lines}\n\
         nodes: [{{ name: zk1, id: 1, host: 127.0.0.1, {ports} }}]\n"
    );
    project.write(INVENTORY, &inventory);
    (project, admin)
}

#[test]
fn check_reports_readable_secrets_and_an_exposed_admin_port() {
    let (project, admin) = one_node("tls: auto\nconfig: { zkctl.session.key: 'file:session.key' }");
    project.write("inventories/session.key", "0123456789abcdef0123456789abcdef\n");
    let directory = project.path.to_str().unwrap();
    must("chmod", &["600", &format!("{directory}/inventories/session.key")]);
    project.expect("deploy --yes", 0);
    assert_eq!(warnings(&project), []);

    must("chmod", &["-R", "o+rX", directory]);
    let found = warnings(&project);
    let files = ["zk1/conf/tls/node.pem", "zk1/conf/zoo.cfg", "local-authority.pem", "session.key"];
    assert_eq!(found.len(), files.len(), "{found:?}");
    for (file, (what, fix)) in files.iter().zip(&found) {
        assert!(what.contains(file), "{file}: {what}");
        must("sh", &["-c", fix.split('`').nth(1).unwrap()]);
    }

    project.edit("config: {", "config: { admin.serverAddress: 0.0.0.0,");
    let said = project.expect("check", 0);
    assert!(said.contains(&format!("the admin port {admin} listens on all addresses")), "{said}");
    assert!(!said.contains("every user"), "{said}");
}

#[test]
#[ignore = "installs Apache ZooKeeper: make gate-slow"]
fn an_installed_apache_has_its_admin_port_on_loopback_and_check_warns_of_another() {
    let (project, admin) =
        one_node("engine: apache\napache: { archive: ../apache-zookeeper-3.9.7-bin.tar.gz, heap: 96 }");
    harness::apache::archives(&project.path);
    project.expect("deploy --yes", 0);
    assert_eq!(warnings(&project), [], "without Jetty there is no admin server");
    let pid = std::fs::read_to_string(project.node("zk1").join("data/zookeeper_server.pid")).unwrap();
    let flags = std::fs::read_to_string(format!("/proc/{}/cmdline", pid.trim())).unwrap();
    assert!(flags.contains("-Dcom.sun.management.jmxremote.local.only=true"), "{flags}");

    let (jars, lib) = (harness::paths::jars_of("3.9"), project.node("zk1").join("bin/../lib"));
    must("sh", &["-c", r#"cp "$0"/jetty-*.jar "$1""#, jars.to_str().unwrap(), lib.to_str().unwrap()]);
    project.expect("restart --yes", 0);
    // The admin server may start after the client port.
    until("the admin port is open", || TcpStream::connect(("127.0.0.1", admin)).is_ok());
    assert!(TcpStream::connect(("127.0.0.2", admin)).is_err());
    assert_eq!(warnings(&project), []);

    project.edit("nodes:", "config: { admin.serverAddress: 0.0.0.0 }\nnodes:");
    project.expect("deploy --yes", 0);
    until("the admin port is open on all addresses", || TcpStream::connect(("127.0.0.2", admin)).is_ok());
    let found = warnings(&project);
    let expected = format!("the admin port {admin} listens on all addresses");
    assert!(matches!(&found[..], [(what, _)] if what.starts_with(&expected)), "{found:?}");

    let setting = found[0].1.split('`').nth(1).unwrap();
    project.edit("admin.serverAddress: 0.0.0.0", setting);
    project.expect("deploy --yes", 0);
    until("the admin port is open again", || TcpStream::connect(("127.0.0.1", admin)).is_ok());
    assert!(TcpStream::connect(("127.0.0.2", admin)).is_err());
    assert_eq!(warnings(&project), []);
}
