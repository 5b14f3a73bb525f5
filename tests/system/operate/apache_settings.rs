//! Checks that a running server has the settings which Apache ZooKeeper reads only from the JVM's command line.

use std::net::SocketAddr;
use std::time::Duration;

use harness::client::{Client, create_body};
use harness::project::Project;
use harness::wait::{until, within};
use zkctl::jute::{self, Reader};
use zkctl::wire::acl::AclList;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::request::CreateRequest;
use zkctl_core::auth::digest_md5::{CLIENTS, respond};

/// More than Apache ZooKeeper reads from its files by default.
pub(super) const LARGE: usize = 2_200_000;

/// Writes a JAAS file with the user `bob`, under a name that a shell would split. Returns its path.
pub(super) fn jaas_file(project: &Project) -> String {
    let users =
        "Server { org.apache.zookeeper.server.auth.DigestLoginModule required user_bob=\"tulip\"; };\n";
    project.write("our users.conf", users);
    project.path.join("our users.conf").display().to_string()
}

fn client(port: u16) -> Client {
    Client::of(SocketAddr::from(([127, 0, 0, 1], port)))
}

#[track_caller]
pub(super) fn authenticates_bob(port: u16) {
    let mut client = client(port);
    let mut sasl = |token: &[u8]| {
        let mut body = Vec::new();
        jute::put_buffer(&mut body, token);
        let reply = client.call(OpCode::Sasl, body).ok().filter(|reply| reply.err.is_ok())?;
        Some(Reader::new(&reply.body).buffer().ok()??.to_vec())
    };
    until("bob is authenticated", || {
        let (answer, proof) = respond(CLIENTS, ("bob", "tulip"), "once", &sasl(b"")?)?;
        (sasl(&answer)? == proof).then_some(())
    });
    client.close();
}

/// Creates `/large`, unless it exists, and reads it.
#[track_caller]
pub(super) fn holds_a_large_znode(port: u16) {
    let mut client = client(port);
    client.create("/large", &vec![7; LARGE]);
    assert_eq!(client.get("/large").0.len(), LARGE);
    client.close();
}

/// By default containers are checked once a minute, so no server can delete two of them in turn within that time.
#[track_caller]
pub(super) fn deletes_containers_soon(port: u16) {
    let mut client = client(port);
    let (mut container, mut delete) = (Vec::new(), Vec::new());
    CreateRequest { path: "/box", data: None, acl: AclList::OPEN, flags: 4, ttl_ms: None }
        .encode(&mut container);
    jute::put_string(&mut delete, "/box/child");
    jute::put_i32(&mut delete, -1);
    let mut created = 0;
    let deleted_twice = within(Duration::from_secs(55), || {
        created += usize::from(client.insist(OpCode::CreateContainer, &container).err.is_ok());
        client.insist(OpCode::Create, &create_body("/box/child", b""));
        client.insist(OpCode::Delete, &delete);
        (created == 3).then_some(())
    });
    assert!(deleted_twice.is_some(), "the container was created {created} times");
    client.close();
}
