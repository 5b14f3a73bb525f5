//! `zkctl check` warns of secrets that other users can read, and of an admin port beyond loopback.

use harness::command::must;
use harness::project::{INVENTORY, Project};
use serde_json::Value;

/// What each warning about other users or the admin port says, and its advice.
fn warnings(project: &Project) -> Vec<(String, String)> {
    let checked: Value = serde_json::from_slice(&project.run("check -o json").stdout).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let findings = checked["findings"].as_array().unwrap().iter();
    assert!(findings.clone().all(|finding| finding["severity"] == "warning"), "{checked}");
    let all = findings.map(|finding| (text(&finding["what"]), text(&finding["fix"])));
    all.filter(|(what, _)| what.starts_with("every user") || what.starts_with("the admin port")).collect()
}

#[test]
fn check_reports_readable_secrets_and_an_exposed_admin_port() {
    let project = Project::empty("check-exposure");
    let port = project.ports[0];
    let ports = format!(
        "client_port: {port}, quorum_port: {}, election_port: {}, admin_port: {}",
        port + 1,
        port + 2,
        port + 3
    );
    let inventory = format!(
        "cluster: local\nconnection: local\nservice: {{ manager: process }}\npaths: {{ base: ../.zkctl/local }}\ntls: auto\n\
         config: {{ zkctl.session.key: 'file:session.key' }}\nnodes: [{{ name: zk1, id: 1, host: 127.0.0.1, {ports} }}]\n"
    );
    project.write(INVENTORY, &inventory);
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
    assert!(said.contains(&format!("the admin port {} listens on all addresses", port + 3)), "{said}");
    assert!(!said.contains("every user"), "{said}");
}
