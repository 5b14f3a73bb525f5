//! Where the servers of a local inventory listen.

use harness::project::{INVENTORY, Project};
use std::net::{TcpListener, TcpStream};

#[test]
fn a_local_node_listens_on_localhost_until_bind_says_otherwise() {
    let project = Project::empty("listening");
    let [client, quorum, election, metrics] = [0, 1, 2, 3].map(|offset| project.ports[0] + offset);
    let ports = format!(
        "client_port: {client}, quorum_port: {quorum}, election_port: {election}, metrics_port: {metrics}"
    );
    let head =
        "cluster: local\nconnection: local\nservice: { manager: process }\npaths: { base: ../.zkctl/local }";
    project.write(INVENTORY, &format!("{head}\nnodes: [{{ name: zk1, id: 1, {ports} }}]\n"));
    // Only a port on all addresses is open on 127.0.0.2.
    let open = |host: &str| [client, metrics].map(|port| TcpStream::connect((host, port)).is_ok());

    project.expect("deploy --yes", 0);
    assert_eq!((open("127.0.0.1"), open("127.0.0.2")), ([true; 2], [false; 2]));
    let has_ipv6 = TcpListener::bind("[::1]:0").is_ok();
    assert_eq!(open("::1")[0], has_ipv6);
    assert!(project.expect("deploy --yes", 0).contains("nothing to change"));

    project.edit("id: 1,", "id: 1, bind: 0.0.0.0,");
    project.expect("deploy --yes", 0);
    assert_eq!(open("127.0.0.2"), [true; 2]);
    assert!(project.expect("deploy --yes", 0).contains("nothing to change"));
}
