//! `deploy` restarts a server whose JAAS file has changed.

use harness::project::{INVENTORY, Project};
use std::fs;

fn jaas(users: &str) -> String {
    format!("Server {{ org.apache.zookeeper.server.auth.DigestLoginModule required {users}; }};\n")
}

#[test]
fn a_user_who_is_removed_from_the_jaas_file_is_refused_after_the_next_deploy() {
    let project = Project::empty("start-files");
    let [client, quorum, election] = [0, 1, 2].map(|offset| project.ports[0] + offset);
    let file = project.path.join("jaas.conf");
    let inventory = format!(
        "cluster: local\nconnection: local\nservice: {{ manager: process }}\npaths: {{ base: ../.zkctl/local }}\n\
         config: {{ java.security.auth.login.config: '{}' }}\n\
         nodes: [{{ name: zk1, id: 1, client_port: {client}, quorum_port: {quorum}, election_port: {election} }}]\n",
        file.display()
    );
    project.write(INVENTORY, &inventory);
    project.write("password", "tulip");
    // This file is older than the server when it takes the other one's place.
    project.write("without-bob.conf", &jaas(r#"user_eva="rose""#));
    project.write("jaas.conf", &jaas(r#"user_eva="rose" user_bob="tulip""#));
    let bob_gets_in = || project.run("ls / --user bob --password-file password").status.success();
    project.expect("deploy --yes", 0);
    assert!(bob_gets_in());
    assert!(project.expect("deploy --yes", 0).contains("nothing to change"));

    fs::rename(project.path.join("without-bob.conf"), &file).unwrap();
    let said = project.expect("deploy --yes", 0);
    assert!(said.contains("jaas.conf has changed since the server was started"), "{said}");
    assert!(!bob_gets_in());
    assert!(project.expect("deploy --yes", 0).contains("nothing to change"));
}
