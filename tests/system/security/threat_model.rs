//! What docs/SECURITY.md says that the default settings allow, and what TLS hides. tests/README.md has the tests of each row.

use crate::monitoring::http::{ask, get, metrics, monitored, port_of};
use harness::certificates;
use harness::client::{Client, create_body, delete_body, get_body, set_body};
use harness::engine::Engine;
use harness::ensemble::{COMMON, Ensemble, three_servers};
use harness::ports::free_port;
use harness::project::Project;
use harness::server::Server;
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

use zkctl::wire::acl::{AclBuf, AclEntry};
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::request::{AuthPacket, CreateRequest, SetAclRequest, WatchedRequest};
use zkctl::wire::words::Mode;

const VALUE: &str = "canary-value";
const BOB: &str = "bob:canary-password";
/// The digest of `super:secret`.
const SUPER_DIGEST: &str = "DigestAuthenticationProvider.superDigest=super:lK75jTNcA+U9vtVEw5vB51mj/w4=\n";
const PERSISTENT: i32 = 0;
const EPHEMERAL: i32 = 1;

fn authenticated(server: &Server, credentials: &str) -> Client {
    let (mut client, mut body) = (Client::of(server.address()), Vec::new());
    AuthPacket { scheme: "digest", auth: credentials.as_bytes() }.encode(&mut body);
    assert_eq!(client.insist(OpCode::Auth, &body).err, ErrorCode::OK);
    client
}

/// An ACL that admits only the client that sets it.
fn own_acl() -> AclBuf {
    let mut acl = AclBuf::new();
    acl.push(AclEntry { perms: 31, scheme: b"auth", id: b"" });
    acl
}

fn create_protected(client: &mut Client, path: &str, flags: i32) {
    let (acl, mut body) = (own_acl(), Vec::new());
    CreateRequest { path, data: Some(VALUE.as_bytes()), acl: acl.list(), flags, ttl_ms: None }
        .encode(&mut body);
    assert_eq!(client.insist(OpCode::Create, &body).err, ErrorCode::OK);
}

/// The observer has a super user that the voters do not know. The leader believes the identities that an observer reports.
fn join_as_observer(engine: Engine, lines: &str) {
    let mut ensemble = Ensemble::start("threat-observer", |dir| {
        let mut servers = three_servers(dir, lines);
        servers.iter_mut().for_each(|server| server.engine = engine);
        servers
    });
    let mut bob = authenticated(&ensemble.servers[0], BOB);
    create_protected(&mut bob, "/protected", PERSISTENT);
    let mut at_voter = authenticated(&ensemble.servers[0], "super:secret");
    assert_eq!(at_voter.insist(OpCode::GetData, &get_body("/protected")).err, ErrorCode::NOAUTH);
    assert_eq!(at_voter.insist(OpCode::SetData, &set_body("/protected", b"")).err, ErrorCode::NOAUTH);

    let index = ensemble.join_unlisted("observer");
    let observer = &mut ensemble.servers[index];
    observer.kill();
    observer.engine = engine;
    observer.configure(&format!("{}peerType=observer\n{SUPER_DIGEST}", observer.configuration()));
    observer.start();
    assert_eq!(observer.wait_serving(), Mode::Observer);
    let mut at_observer = authenticated(observer, "super:secret");
    assert_eq!(at_observer.get("/protected").0, VALUE.as_bytes());
    at_observer.set("/protected", b"changed");
    bob.sync();
    assert_eq!(bob.get("/protected").0, b"changed");
    assert!(ensemble.all_serve(), "no voter was down");
}

#[test]
fn an_unlisted_observer_is_kept_out() {
    let mut ensemble = Ensemble::three("threat-unlisted", "");
    let observer = ensemble.join_unlisted("observer");
    let warning = ensemble.servers[ensemble.leader()].log().wait_for_line(&["id 4 is not allowed to join"]);
    assert!(warning.contains("WARN") && warning.contains("zkctl.admitUnlistedServers=true"), "{warning}");
    assert_eq!(ensemble.servers[observer].mode(), None);
}

#[test]
fn an_admitted_observer_reads_and_writes_protected_znodes() {
    join_as_observer(Engine::Zkctl, "zkctl.admitUnlistedServers=true\n");
}

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn apache_admits_every_observer() {
    join_as_observer(Engine::Apache39, "");
}

fn with_http_ports(engine: Engine) -> Ensemble {
    Ensemble::start("threat-http", |dir| {
        monitored(vec![Server::new(dir.join("1"), free_port(), COMMON)], engine)
    })
}

/// Whether the admin port's lists name ephemeral and watched znodes that an anonymous client cannot find.
fn admin_port_names_protected_znodes(server: &Server) -> bool {
    const HIDDEN: [&str; 2] = ["/protected/lock", "/protected/open/lock"];
    const VISIBLE: &str = "/lock";
    let mut bob = authenticated(server, BOB);
    create_protected(&mut bob, "/protected", PERSISTENT);
    bob.create("/protected/open", b"");
    for path in [VISIBLE, HIDDEN[0], HIDDEN[1]] {
        create_protected(&mut bob, path, EPHEMERAL);
        let mut watch = Vec::new();
        WatchedRequest { path, watch: true }.encode(&mut watch);
        assert_eq!(bob.insist(OpCode::GetData, &watch).err, ErrorCode::OK);
    }
    let session = bob.get(VISIBLE).1.ephemeral_owner.to_string();
    let listing = Client::of(server.address()).insist(OpCode::GetChildren, &get_body("/protected"));
    assert_eq!(listing.err, ErrorCode::NOAUTH);
    let page = metrics(server);
    assert!(!page.contains(HIDDEN[0]) && !page.contains(VALUE), "{page}");

    let answers = ["dump", "wchc", "wchp"].map(|command| ask(server, command).to_string());
    for answer in &answers {
        let names_visible = answer.contains(&format!("\"{VISIBLE}\""));
        assert!(names_visible && answer.contains(&session) && !answer.contains(VALUE), "{answer}");
    }
    answers.iter().any(|answer| answer.contains("protected"))
}

/// Whether the admin port accepts a connection to an address of this machine other than 127.0.0.1.
fn admin_port_listens_on_all(server: &Server) -> bool {
    TcpStream::connect(("127.0.0.2", port_of(server, "admin.serverPort"))).is_ok()
}

fn assert_root_is_open_until_its_acl_is_set(server: &Server) {
    let (mut bob, mut other) = (authenticated(server, BOB), Client::of(server.address()));
    create_protected(&mut bob, "/leaf", PERSISTENT);
    assert_eq!(other.insist(OpCode::Delete, &delete_body("/leaf")).err, ErrorCode::OK);
    other.create("/new", b"");

    create_protected(&mut bob, "/leaf", PERSISTENT);
    let mut set_acl = Vec::new();
    SetAclRequest { path: "/", acl: own_acl().list(), version: -1 }.encode(&mut set_acl);
    assert_eq!(bob.insist(OpCode::SetAcl, &set_acl).err, ErrorCode::OK);
    assert_eq!(other.insist(OpCode::Delete, &delete_body("/leaf")).err, ErrorCode::NOAUTH);
    assert_eq!(other.insist(OpCode::Create, &create_body("/newer", b"")).err, ErrorCode::NOAUTH);
}

#[test]
fn the_admin_port_hides_protected_znodes_and_listens_on_loopback() {
    let ensemble = with_http_ports(Engine::Zkctl);
    let server = &ensemble.servers[0];
    assert!(!admin_port_names_protected_znodes(server));
    assert!(!admin_port_listens_on_all(server));
    let status =
        |path: &str| get(port_of(server, "admin.serverPort"), &format!("/api/znode?path={path}")).unwrap().0;
    assert_eq!([status("/zookeeper"), status("/protected")], [200, 403]);
}

#[test]
fn the_root_is_open_until_its_acl_is_set() {
    assert_root_is_open_until_its_acl_is_set(&Ensemble::standalone("threat-root", "").servers[0]);
}

#[test]
#[ignore = "starts a JVM: make gate-slow"]
fn apache_has_the_same_open_root_and_names_protected_znodes_on_all_addresses() {
    let ensemble = with_http_ports(Engine::Apache39);
    let server = &ensemble.servers[0];
    assert!(admin_port_names_protected_znodes(server));
    assert!(admin_port_listens_on_all(server));
    assert_root_is_open_until_its_acl_is_set(server);
}

/// Forwards connections to a server. Returns the address for the client, and the bytes that have passed in either direction.
fn record_connections(server: SocketAddr) -> (SocketAddr, Arc<Mutex<Vec<u8>>>) {
    let (listener, record) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(Mutex::new(Vec::new())));
    let result = (listener.local_addr().unwrap(), Arc::clone(&record));
    let forward = move |mut from: &TcpStream, mut to: &TcpStream| {
        let mut buffer = [0; 4096];
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            record.lock().unwrap().extend_from_slice(&buffer[..length]);
            let _ = to.write_all(&buffer[..length]);
        }
        let _ = to.shutdown(Shutdown::Write);
    };
    thread::spawn(move || {
        for client in listener.incoming() {
            let (client, server) = (client.unwrap(), TcpStream::connect(server).unwrap());
            thread::scope(|scope| {
                scope.spawn(|| forward(&client, &server));
                forward(&server, &client);
            });
        }
    });
    result
}

#[test]
fn tls_hides_values_and_passwords_from_the_network() {
    let project = Project::empty("threat-network");
    let settings = certificates::lines(&certificates::make(&project.path), "ssl.", "server", "pem");
    let ensemble = Ensemble::standalone("threat-tls", &format!("client.portUnification=true\n{settings}"));
    let server = &ensemble.servers[0];
    create_protected(&mut authenticated(server, BOB), "/protected", PERSISTENT);
    let tls = "--ca certificates/ca.pem --cert certificates/client.pem ";
    for (flags, is_visible) in [("", true), (tls, false)] {
        let (address, record) = record_connections(server.address());
        let said =
            project.expect(&format!("shell --server {address} {flags}--auth digest:{BOB} get /protected"), 0);
        assert!(said.contains(VALUE), "{said}");
        let seen = String::from_utf8_lossy(&record.lock().unwrap()).into_owned();
        assert_eq!([VALUE, BOB].map(|secret| seen.contains(secret)), [is_visible; 2], "{flags}");
    }
}
