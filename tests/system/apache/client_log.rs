//! The log lines about clients that operators search for, beside those of Apache ZooKeeper.

use harness::client::Client;
use harness::engine::Engine;
use harness::ensemble::{COMMON, Ensemble};
use harness::framed::Framed;
use harness::ports::free_port;
use harness::server::Server;
use harness::wait::{DEADLINE, until};
use std::io::ErrorKind;
use zkctl::jute;
use zkctl::wire::connect::ConnectRequest;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::frame;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::request::{CreateRequest, RequestHeader};

const HELLO: ConnectRequest<'static> = ConnectRequest {
    protocol_version: 0,
    last_zxid_seen: 0,
    timeout_ms: 40_000,
    session: 0,
    password: &[0; 16],
    read_only: Some(false),
};

pub(crate) fn request(xid: i32, op: i32, body: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let open = frame::begin(&mut out);
    RequestHeader { xid, op }.encode(&mut out);
    out.extend_from_slice(body);
    open.end(&mut out);
    out
}

fn dial(server: &Server) -> Framed {
    Framed::dial(server.address(), DEADLINE, DEADLINE).unwrap()
}

/// Waits for a line with these words. zkctl's must also name the client's address and its session.
fn expect(server: &Server, words: &str, session: i64) {
    let is_it = |line: &str| {
        let names_client = line.contains("127.0.0.1:") && line.contains(&format!("{session:#x}"));
        line.contains(words) && (names_client || server.engine != Engine::Zkctl)
    };
    server.log().wait_until(&format!("{:?} logs `{words}`", server.engine), |log| log.lines().any(is_it));
}

fn sessions_that_fail(server: &Server) {
    let (_, left, _) = dial(server).shake(&HELLO).unwrap();
    expect(server, "Unable to read additional data from client", left);
    // On a slow machine it may expire before it is open.
    let short = ConnectRequest { timeout_ms: 2000, ..HELLO };
    let (_, session, password) =
        until("a session opens", || dial(server).shake(&short).ok().filter(|s| s.0 > 0));
    let again = ConnectRequest { session, password: &password, ..HELLO };
    dial(server).shake(&ConnectRequest { last_zxid_seen: 0xabcdef, ..again }).unwrap_err();
    expect(server, "it has seen zxid 0xabcdef our last zxid is 0x", session);
    expect(server, "Refusing session", session);
    expect(server, &format!("Expiring session {session:#x}, timeout of 2000ms exceeded"), session);
    // The answer may be lost with the connection.
    let _ = dial(server).shake(&again);
    expect(server, &format!("Invalid session {session:#x} for client"), session);
    let _ = dial(server).shake(&ConnectRequest { password: &[1; 16], ..again });
    expect(server, "Incorrect password from", session);
}

fn requests_that_fail(server: &Server) {
    let mut auth = vec![0; 4];
    ["sasl", "secret"].iter().for_each(|text| jute::put_string(&mut auth, text));
    for (bytes, words) in [
        (2_000_000i32.to_be_bytes().to_vec(), "Len error. A message from"),
        (request(-4, OpCode::Auth.wire(), &auth), "No authentication provider for scheme"),
        (request(1, 77, &[]), "Received packet at server of unknown type"),
    ] {
        let mut client = dial(server);
        let (_, session, _) = client.shake(&HELLO).unwrap();
        client.send(&bytes).unwrap();
        expect(server, words, session);
    }
    assert!(!server.complete_log().contains("secret"));
}

fn delete_container_gets_no_reply(server: &Server) {
    let (mut owner, mut body) = (Client::of(server.address()), Vec::new());
    let acl = zkctl::wire::acl::AclList::OPEN;
    CreateRequest { path: "/c", data: None, acl, flags: 4, ttl_ms: None }.encode(&mut body);
    assert_eq!(owner.insist(OpCode::CreateContainer, &body).err, ErrorCode::OK);
    let mut client = dial(server);
    client.shake(&HELLO).unwrap();
    client.send(&request(1, OpCode::DeleteContainer.wire(), b"/c")).unwrap();
    let end = client.frame().unwrap_err().kind();
    assert!(matches!(end, ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset), "{end:?}");
    owner.get("/c");
}

#[test]
fn failing_clients_are_logged_in_apaches_words() {
    std::thread::scope(|scope| {
        for engine in [Engine::Zkctl, Engine::Apache39] {
            scope.spawn(move || {
                let ensemble = Ensemble::start(&format!("client-log-{engine:?}"), |dir| {
                    let lines = format!("{COMMON}minSessionTimeout=2000\n");
                    let mut server = Server::new(dir.join("1"), free_port(), &lines);
                    server.engine = engine;
                    vec![server]
                });
                // First, so that no short session has to wait for a cold JVM.
                delete_container_gets_no_reply(&ensemble.servers[0]);
                requests_that_fail(&ensemble.servers[0]);
                sessions_that_fail(&ensemble.servers[0]);
            });
        }
    });
}
