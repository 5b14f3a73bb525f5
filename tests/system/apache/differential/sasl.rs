//! SASL authentication: what both servers answer at each step, and what the users may do then.

use crate::apache::differential::pair::{Pair, Request, attach};
use harness::engine::Engine::{self, Apache39, Zkctl};
use harness::ensemble::COMMON;
use harness::framed::Framed;
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use std::fs;
use zkctl::jute::{self, Reader};
use zkctl::wire::acl::{AclBuf, AclEntry, AclList};
use zkctl::wire::frame;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::reply::ReplyHeader;
use zkctl::wire::request::{AuthPacket, CreateRequest, RequestHeader, WatchedRequest};
use zkctl_core::auth::digest_md5::{CLIENTS, respond};

const USERS: &str = r#"
Server {
    org.apache.zookeeper.server.auth.DigestLoginModule required
    user_super="supersecret" user_root="rootsecret"
    user_bob="bobsecret" user_eva="evasecret";
};
"#;
/// In the mode that `fips-mode` turns off, Apache's servers do not use MD5.
const PROVIDER: &str =
    "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\nfips-mode=false\n";

fn list(entries: &[(i32, &str, &str)]) -> AclBuf {
    let mut acl = AclBuf::new();
    for &(perms, scheme, id) in entries {
        acl.push(AclEntry { perms, scheme: scheme.as_bytes(), id: id.as_bytes() });
    }
    acl
}

fn create(path: &str, acl: AclList<'_>) -> Request {
    let mut body = Vec::new();
    CreateRequest { path, data: None, acl, flags: 0, ttl_ms: None }.encode(&mut body);
    Request { op: OpCode::Create, body }
}

fn read(op: OpCode, path: &str) -> Request {
    let mut body = Vec::new();
    WatchedRequest { path, watch: false }.encode(&mut body);
    Request { op, body }
}

fn sasl(token: &[u8]) -> Request {
    let mut body = Vec::new();
    jute::put_buffer(&mut body, token);
    Request { op: OpCode::Sasl, body }
}

/// One connection, and what it was answered.
struct Asker<'a> {
    stream: Framed,
    told: &'a mut Vec<String>,
}

impl<'a> Asker<'a> {
    fn connect(server: &Server, name: &str, told: &'a mut Vec<String>) -> Asker<'a> {
        told.push(format!("--- {name}"));
        Asker { stream: attach(server).0, told }
    }

    /// Asks, notes the error and the body without times, and returns the body. Empty at the end of the connection.
    fn ask(&mut self, request: &Request) -> Vec<u8> {
        let mut bytes = Vec::new();
        let open = frame::begin(&mut bytes);
        RequestHeader { xid: 1, op: request.op.wire() }.encode(&mut bytes);
        bytes.extend_from_slice(&request.body);
        open.end(&mut bytes);
        let answer = self.stream.send(&bytes).and_then(|()| self.stream.frame());
        let Ok(answer) = answer else {
            self.told.push(format!("{}: the connection has ended", request.op.name()));
            return Vec::new();
        };
        let mut reader = Reader::new(&answer);
        let header = ReplyHeader::read(&mut reader).unwrap();
        let body = reader.rest().to_vec();
        let shown = match request.op {
            OpCode::Sasl => {
                body.strip_prefix(b"\0\0\0").unwrap_or(&body).split(|b| *b == b'=').next().unwrap()
            }
            OpCode::GetAcl if header.err.is_ok() => AclList::read(&mut reader).unwrap().raw(),
            OpCode::Create => &body[..],
            _ => b"",
        };
        let zxid = if request.op == OpCode::Sasl { header.zxid } else { 0 };
        self.told.push(format!(
            "{}: {}, zxid {zxid}, {}",
            request.op.name(),
            header.err,
            shown.escape_ascii()
        ));
        if request.op == OpCode::WhoAmI && header.err.is_ok() {
            // The original lists them in the order of a hash table.
            let mut reader = Reader::new(&body[4..]);
            let identity = || Some((reader.string().ok()?.to_owned(), reader.string().ok()?.to_owned()));
            let mut identities: Vec<_> = std::iter::from_fn(identity).collect();
            identities.sort();
            self.told.push(format!("{identities:?}"));
        }
        body
    }

    fn log_in(&mut self, user: &str, password: &str) {
        let challenge = self.ask(&sasl(b""));
        let challenge = Reader::new(&challenge).buffer().ok().flatten().unwrap_or_default().to_vec();
        let Some((answer, due)) = respond(CLIENTS, (user, password), "once", &challenge) else { return };
        let proof = self.ask(&sasl(&answer));
        let is_proven = Reader::new(&proof).buffer().ok().flatten() == Some(&due[..]);
        self.told.push(format!("the server knows the password: {is_proven}"));
    }
}

/// What a server with these settings answers to all kinds of clients.
fn answers(engine: Engine, name: &str, lines: &str, users: Option<&str>) -> Vec<String> {
    let dir = fresh_dir(&format!("logins-{name}-{engine:?}"));
    let file = dir.join("jaas.conf");
    let mut lines = format!("{COMMON}superUser.1=root\n{lines}");
    if let Some(users) = users {
        fs::write(&file, users).unwrap();
        lines += &format!("java.security.auth.login.config={}\n", file.display());
    }
    let mut server = Server::new(dir, free_port(), &lines);
    server.engine = engine;
    server.start();
    server.wait_serving();
    let mut told = Vec::new();
    let own = list(&[(31, "auth", "")]);
    let mut bob = Asker::connect(&server, "bob", &mut told);
    bob.log_in("bob", "bobsecret");
    bob.ask(&Request { op: OpCode::WhoAmI, body: Vec::new() });
    bob.ask(&create("/bob", own.list()));
    bob.ask(&create("/named", list(&[(1, "sasl", "eva"), (1, "sasl", "x/y@Z")]).list()));
    bob.ask(&create("/malformed", list(&[(1, "sasl", "x@y@z")]).list()));
    bob.ask(&read(OpCode::GetAcl, "/bob"));
    bob.ask(&read(OpCode::GetData, "/bob"));
    bob.ask(&read(OpCode::GetData, "/named"));
    bob.log_in("eva", "evasecret");
    bob.ask(&read(OpCode::GetData, "/named"));
    for (user, password) in [
        ("eva", "evasecret"),
        ("super", "supersecret"),
        ("root", "rootsecret"),
        ("bob", "evasecret"),
        ("Bob", "bobsecret"),
        ("stranger", ""),
    ] {
        let mut asker = Asker::connect(&server, user, &mut told);
        asker.log_in(user, password);
        asker.ask(&read(OpCode::GetData, "/bob"));
        asker.ask(&read(OpCode::GetData, "/named"));
    }
    let mut silent = Asker::connect(&server, "without a login", &mut told);
    silent.ask(&read(OpCode::GetData, "/"));
    silent.ask(&read(OpCode::GetData, "/bob"));
    let mut garbage = Asker::connect(&server, "garbage", &mut told);
    garbage.ask(&sasl(b"hello"));
    garbage.ask(&sasl(b"hello"));
    garbage.ask(&read(OpCode::GetData, "/"));
    told
}

#[track_caller]
fn compare(name: &str, lines: &str, users: Option<&str>, due: &[&str]) {
    let theirs = answers(Apache39, name, lines, users);
    let ours = answers(Zkctl, name, lines, users);
    assert_eq!(ours, theirs);
    let text = ours.join("\n");
    for due in due {
        assert!(text.contains(due), "void: `{due}` is not in\n{text}");
    }
}

#[test]
fn sasl_users_log_in_as_at_apache() {
    let due = ["the server knows the password: true", "getData: NOAUTH", "sasl: AUTHFAILED"];
    compare("plain", PROVIDER, Some(USERS), &due);
}

#[test]
fn a_server_that_demands_sasl_serves_nobody_else_as_apache() {
    let due = ["the server knows the password: true", "getData: SESSIONCLOSEDREQUIRESASLAUTH"];
    compare("demanded", &format!("{PROVIDER}sessionRequireClientSASLAuth=true\n"), Some(USERS), &due);
}

#[test]
fn clients_stay_after_a_failed_login_where_apache_lets_them() {
    let lines = format!("{PROVIDER}allowSaslFailedClients=true\nletAnySaslUserDoX=eva\n");
    compare("kept", &lines, Some(USERS), &["the server knows the password: true"]);
}

#[test]
fn servers_without_sasl_users_answer_as_apache() {
    compare("without", PROVIDER, None, &["sasl: OK"]);
}

/// Every algorithm that Java has: `auth` in an ACL shows the hash.
#[test]
fn digests_of_passwords_are_apaches() {
    for algorithm in ["SHA-256", "SHA3-512"] {
        let lines = format!("DigestAuthenticationProvider.digestAlg={algorithm}\n");
        let mut pair = Pair::start(&format!("digest-{algorithm}"), &lines, 1);
        let mut body = Vec::new();
        AuthPacket { scheme: "digest", auth: b"bob:secret" }.encode(&mut body);
        pair.ask(0, &[Request { op: OpCode::Auth, body }]);
        pair.ask(0, &[create("/a", list(&[(31, "auth", "")]).list()), read(OpCode::GetAcl, "/a")]);
        assert!(pair.last_error().is_ok());
    }
}

/// A client of another ensemble is disconnected without an answer, so that it tries its next server.
#[test]
fn the_name_of_the_ensemble_is_checked_as_by_apache() {
    let provider = "authProvider.1=org.apache.zookeeper.server.auth.EnsembleAuthenticationProvider\n";
    let mut pair = Pair::start("ensemble", &format!("{provider}ensembleAuthName=prod, spare\n"), 1);
    for name in ["prod", "spare", "", "test", "Prod"] {
        let mut body = Vec::new();
        AuthPacket { scheme: "ensemble", auth: name.as_bytes() }.encode(&mut body);
        pair.ask(0, &[Request { op: OpCode::Auth, body }]);
    }
    assert_eq!(pair.compared(), 5);
}
