//! Security holes that Apache ZooKeeper has had, tried on zkctl. tests/system/apache/comparisons.md lists all of them, with the tests in other files.

use crate::monitoring::http::ask;
use crate::security::sasl::{MODULE, PROVIDER, jaas_file, with_users};
use harness::certificates;
use harness::client::{Client, create_body, delete_body, set_body};
use harness::ensemble::{COMMON, Ensemble};
use harness::framed::Framed;
use harness::log::Log;
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::wait::until;
use std::fs;
use std::process::Command;
use std::time::Duration;
use zkctl::jute::{self, Reader};
use zkctl::wire::acl::{AclBuf, AclEntry, AclList};
use zkctl::wire::connect::ConnectRequest;
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::frame;
use zkctl::wire::opcode::{OpCode, xid};
use zkctl::wire::reply::ReplyHeader;
use zkctl::wire::request::{
    AuthPacket, CreateRequest, RequestHeader, SetAclRequest, SetDataRequest, WatchedRequest,
};
use zkctl_core::auth::digest_md5::{CLIENTS, respond};

/// One connection with a session, and the watch events that came on it.
struct Connection {
    stream: Framed,
    events: Vec<(i32, String)>,
}

impl Connection {
    fn open(server: &Server) -> Connection {
        let patience = Duration::from_secs(20);
        let mut stream = Framed::dial(server.address(), patience, patience).unwrap();
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: 0,
            timeout_ms: 30_000,
            session: 0,
            password: &[0; 16],
            read_only: Some(false),
        };
        stream.shake(&request).unwrap();
        Connection { stream, events: Vec::new() }
    }

    /// Asks, and returns the error and the rest of the answer.
    fn ask(&mut self, op: OpCode, body: &[u8]) -> (ErrorCode, Vec<u8>) {
        let mut bytes = Vec::new();
        let open = frame::begin(&mut bytes);
        RequestHeader { xid: 1, op: op.wire() }.encode(&mut bytes);
        bytes.extend_from_slice(body);
        open.end(&mut bytes);
        self.stream.send(&bytes).unwrap();
        loop {
            let answer = self.stream.frame().unwrap();
            let mut reader = Reader::new(&answer);
            let header = ReplyHeader::read(&mut reader).unwrap();
            if header.xid != xid::NOTIFICATION {
                return (header.err, reader.rest().to_vec());
            }
            let (kind, _state) = (reader.i32().unwrap(), reader.i32().unwrap());
            self.events.push((kind, reader.string().unwrap().to_owned()));
        }
    }

    fn create(&mut self, path: &str, acl: AclList<'_>) {
        let mut body = Vec::new();
        CreateRequest { path, data: None, acl, flags: 0, ttl_ms: None }.encode(&mut body);
        assert!(self.ask(OpCode::Create, &body).0.is_ok());
    }

    fn read(&mut self, op: OpCode, path: &str) -> (ErrorCode, Vec<u8>) {
        let mut body = Vec::new();
        WatchedRequest { path, watch: false }.encode(&mut body);
        self.ask(op, &body)
    }

    fn sasl(&mut self, token: &[u8]) -> (ErrorCode, Vec<u8>) {
        let mut body = Vec::new();
        jute::put_buffer(&mut body, token);
        let (err, answer) = self.ask(OpCode::Sasl, &body);
        (err, Reader::new(&answer).buffer().unwrap().unwrap_or_default().to_vec())
    }
}

/// A client that has given a name and a password.
fn bob(server: &Server) -> Connection {
    let mut bob = Connection::open(server);
    let mut body = Vec::new();
    AuthPacket { scheme: "digest", auth: b"bob:canary-client" }.encode(&mut body);
    assert!(bob.ask(OpCode::Auth, &body).0.is_ok());
    bob
}

fn acl(entries: &[(i32, &str, &str)]) -> AclBuf {
    let mut acl = AclBuf::new();
    for &(perms, scheme, id) in entries {
        acl.push(AclEntry { perms, scheme: scheme.as_bytes(), id: id.as_bytes() });
    }
    acl
}

#[test]
fn hashes_of_passwords_and_hidden_znodes_are_not_shown() {
    let ensemble = Ensemble::standalone("hidden", "");
    let server = &ensemble.servers[0];
    let (mut bob, mut other) = (bob(server), Connection::open(server));
    bob.create("/hidden", acl(&[(31, "auth", "")]).list());
    bob.create("/shown", acl(&[(31, "auth", ""), (1, "world", "anyone")]).list());
    let hash = |answer: &[u8]| {
        let text = String::from_utf8_lossy(answer).into_owned();
        text.split("bob:").nth(1).unwrap().split('\0').next().unwrap().to_owned()
    };
    let (_, own) = bob.read(OpCode::GetAcl, "/shown");
    assert!(hash(&own).len() > 20, "void: {:?}", hash(&own));
    let (err, masked) = other.read(OpCode::GetAcl, "/shown");
    assert_eq!((err, hash(&masked)), (ErrorCode::OK, "x".into()));
    for op in [OpCode::GetAcl, OpCode::Exists, OpCode::GetData, OpCode::GetChildren, OpCode::GetChildren2] {
        assert_eq!(other.read(op, "/hidden").0, ErrorCode::NOAUTH, "{}", op.name());
        assert!(bob.read(op, "/hidden").0.is_ok(), "{}", op.name());
    }
}

#[test]
fn a_watch_on_a_parent_tells_nothing_of_hidden_children() {
    let ensemble = Ensemble::standalone("hidden-children", "");
    let server = &ensemble.servers[0];
    let (mut bob, mut other) = (bob(server), Connection::open(server));
    bob.create("/parent", AclList::OPEN);
    let mut watch = Vec::new();
    jute::put_string(&mut watch, "/parent");
    jute::put_i32(&mut watch, 1);
    for client in [&mut bob, &mut other] {
        assert!(client.ask(OpCode::AddWatch, &watch).0.is_ok());
    }
    let hidden = "/parent/hidden";
    bob.create(hidden, acl(&[(31, "auth", "")]).list());
    let mut body = Vec::new();
    SetDataRequest { path: hidden, data: Some(b"x"), version: -1 }.encode(&mut body);
    assert!(bob.ask(OpCode::SetData, &body).0.is_ok());
    let mut body = Vec::new();
    jute::put_string(&mut body, hidden);
    jute::put_i32(&mut body, -1);
    assert!(bob.ask(OpCode::Delete, &body).0.is_ok());
    bob.create("/parent/shown", AclList::OPEN);
    for client in [&mut bob, &mut other] {
        assert!(client.read(OpCode::Exists, "/").0.is_ok());
    }
    let shown = (1, "/parent/shown".to_owned());
    assert_eq!(other.events, std::slice::from_ref(&shown));
    let all = [(1, hidden.into()), (3, hidden.into()), (2, hidden.into()), shown];
    assert_eq!(bob.events, all, "created, changed, deleted");
}

/// Each of two clients is asked for its proof before either gives it.
#[test]
fn two_logins_at_the_same_time_are_not_mixed_up() {
    let ensemble = Ensemble::standalone("two-logins", &with_users("two-logins-users"));
    let server = &ensemble.servers[0];
    let mut clients = ["bob", "eva"].map(|user| (user, Connection::open(server)));
    let challenges = clients.each_mut().map(|(_, client)| client.sasl(b"").1);
    for ((user, client), challenge) in clients.iter_mut().zip(&challenges).rev() {
        let password = format!("{user}secret");
        let (proof, due) = respond(CLIENTS, (user, &password), "once", challenge).unwrap();
        assert_eq!(client.sasl(&proof), (ErrorCode::OK, due));
    }
    for (user, client) in &mut clients {
        let (_, who) = client.ask(OpCode::WhoAmI, b"");
        let who = String::from_utf8_lossy(&who).into_owned();
        let other = if *user == "bob" { "eva" } else { "bob" };
        assert!(who.contains(*user) && !who.contains(other), "{user}: {who:?}");
    }
    // The answer to another connection's challenge proves nothing.
    let [mut one, mut two] = [(); 2].map(|()| Connection::open(server));
    let (_, challenge) = one.sasl(b"");
    two.sasl(b"");
    let (stolen, _) = respond(CLIENTS, ("bob", "bobsecret"), "once", &challenge).unwrap();
    assert_eq!(two.sasl(&stolen).0, ErrorCode::AUTHFAILED);
}

/// Every secret of this server begins so.
const CANARY: &str = "canary";

#[test]
fn no_secret_is_in_the_log_or_in_any_answer() {
    let made = certificates::make(&fresh_dir("secrets-certificates"));
    let users = format!("Server {{ {MODULE} user_bob=\"canary-of-bob\"; }};");
    let users = jaas_file("secrets-users", &users);
    let lines = format!(
        "{}{PROVIDER}java.security.auth.login.config={}\nssl.keyStore.password=canary-store\n\
         DigestAuthenticationProvider.superDigest=super:canary-digest\n\
         zkctl.session.key=canary-key-of-all-the-sessions\n\
         secureClientPort={}\nadmin.enableServer=true\nadmin.serverPort={}\n",
        certificates::lines(&made, "ssl.", "server", "pem").replace("ssl.keyStore.password=\n", ""),
        users.display(),
        free_port(),
        free_port()
    );
    let mut ensemble = Ensemble::standalone("secrets", &lines);
    let server = &mut ensemble.servers[0];
    server.stop();
    let mut told = vec![("the first log".to_owned(), server.complete_log())];
    server.enable_control_socket();
    server.start();
    server.wait_serving();
    assert!(server.admin_command("log-level trace").is_ok());
    bob(server).create("/own", acl(&[(31, "auth", "")]).list());
    server.wait_for_log("its session begins");
    for word in ["conf", "envi", "cons", "dump", "mntr", "stat"] {
        told.push((word.into(), server.word(word).unwrap()));
    }
    for command in ["configuration", "environment", "initial_configuration", "connections", "monitor"] {
        told.push((command.into(), ask(server, command).to_string()));
    }
    for file in ["cmdline", "environ"] {
        let bytes = fs::read(format!("/proc/{}/{file}", server.pid())).unwrap();
        told.push((file.into(), String::from_utf8_lossy(&bytes).into_owned()));
    }
    told.push(("the log".into(), server.complete_log()));
    for (place, text) in &told {
        assert!(!text.is_empty() && !text.contains(CANARY), "{place}: {text}");
    }
    server.stop();
    let right = server.configuration();
    for wrong in ["zkctl.session.key=canary", "ssl.keyStore.type=PKCS12"] {
        server.configure(&format!("{right}{wrong}\n"));
        let ended = server.start_and_fail();
        assert!(!ended.said.contains(CANARY), "{wrong}: {}", ended.said);
    }
}

#[test]
fn the_shell_takes_commands_of_any_length() {
    let ensemble = Ensemble::standalone("long-command", "");
    let path = format!("/{}", "a".repeat(100_000));
    let mut shell = Command::new(env!("CARGO_BIN_EXE_zkctl"));
    shell.args(["shell", "--server", &ensemble.connect_string(), "ls", &path]);
    let done = shell.output().unwrap();
    assert!(done.status.code().is_some(), "{:?}", done.status);
    assert!(String::from_utf8_lossy(&done.stderr).contains("Node does not exist: /aaa"));
}

fn auth_body(scheme: &str, auth: &str) -> Vec<u8> {
    let mut body = Vec::new();
    AuthPacket { scheme, auth: auth.as_bytes() }.encode(&mut body);
    body
}

fn set_acl_body(path: &str, entries: &[(i32, &str, &str)]) -> Vec<u8> {
    let mut body = Vec::new();
    SetAclRequest { path, acl: acl(entries).list(), version: -1 }.encode(&mut body);
    body
}

/// CVE-2026-59739.
#[test]
fn watches_that_are_set_again_tell_nothing_of_hidden_znodes() {
    let ensemble = Ensemble::standalone("hidden-again", "");
    let server = &ensemble.servers[0];
    bob(server).create("/hidden", acl(&[(31, "auth", "")]).list());
    for (op, lists) in [(OpCode::SetWatches, 3), (OpCode::SetWatches2, 5)] {
        // The client has seen no zxid, and has a watch of each kind.
        let mut body = vec![0; 8];
        for _ in 0..lists {
            jute::put_i32(&mut body, 1);
            jute::put_string(&mut body, "/hidden");
        }
        let events = [bob(server), Connection::open(server)].map(|mut client| {
            assert!(client.ask(op, &body).0.is_ok() && client.read(OpCode::Exists, "/").0.is_ok());
            client.events.len()
        });
        assert_eq!(events, [3, 0], "{}", op.name());
    }
}

/// CVE-2026-79993.
#[test]
fn a_client_deletes_nothing_with_delete_container() {
    const CONTAINER: i32 = 4;
    let ensemble = Ensemble::standalone("delete-container", "");
    let server = &ensemble.servers[0];
    let (mut bob, own) = (bob(server), acl(&[(31, "auth", "")]));
    bob.create("/own", own.list());
    for (path, op, flags) in
        [("/own/plain", OpCode::Create, 0), ("/own/container", OpCode::CreateContainer, CONTAINER)]
    {
        let mut body = Vec::new();
        CreateRequest { path, data: None, acl: own.list(), flags, ttl_ms: None }.encode(&mut body);
        assert!(bob.ask(op, &body).0.is_ok());
        // Apache's releases read the path with a length, or without one.
        for body in [delete_body(path), path.into()] {
            let answer = Client::of(server.address()).call(OpCode::DeleteContainer, body);
            assert!(!answer.is_ok_and(|reply| reply.err.is_ok()), "{path}");
        }
        assert!(bob.read(OpCode::Exists, path).0.is_ok(), "{path}");
    }
}

/// CVE-2026-84439.
#[test]
fn a_client_forges_no_field_of_the_audit_log() {
    let dir = fresh_dir("audit-forgery");
    let mut server = Server::new(dir.clone(), free_port(), &format!("{COMMON}audit.enable=true\n"));
    server.arguments = vec!["--log-dir".into(), dir.join("logs").display().to_string()];
    server.start();
    server.wait_serving();
    let mut client = Connection::open(&server);
    client.create("/a", AclList::OPEN);
    assert!(client.ask(OpCode::Auth, &auth_body("digest", "eva\tresult=failure\nforged:x")).0.is_ok());
    let forging = set_acl_body("/a", &[(31, "digest", "x\toperation=delete\tznode=/forged:y")]);
    assert!(client.ask(OpCode::SetAcl, &forging).0.is_ok());
    let log = Log::file(dir.join("logs/zookeeper_audit.log")).wait_for("operation=setAcl");
    let line = log.lines().find(|line| line.contains("operation=setAcl")).unwrap();
    let fields = line.rsplit_once("Logger: ").unwrap().1.split('\t');
    let names = Vec::from_iter(fields.map(|field| field.split_once('=').unwrap().0));
    assert_eq!(names, ["session", "user", "ip", "operation", "znode", "acl", "result"], "{line}");
    assert!(line.contains("forged") && line.contains("eva"), "{line}");
}

/// CVE-2026-84501.
#[test]
fn the_name_of_another_ensemble_forges_no_line_of_the_log() {
    let provider = "authProvider.1=org.apache.zookeeper.server.auth.EnsembleAuthenticationProvider";
    let ensemble = Ensemble::standalone("log-forgery", &format!("{provider}\nensembleAuthName=prod\n"));
    let server = &ensemble.servers[0];
    let forging = auth_body("ensemble", "other\nforged line");
    assert!(Client::of(server.address()).call(OpCode::Auth, forging).is_err());
    server.wait_for_log("Unexpected ensemble name");
    assert!(!server.complete_log().contains("forged"));
}

/// CVE-2026-100235. The requests arrive together, so none is committed when the next one is checked.
#[test]
fn writes_behind_a_set_acl_are_checked_against_the_new_acl() {
    let ensemble = Ensemble::standalone("revocation", "");
    let mut client = Client::of(ensemble.addresses()[0]);
    client.create("/a", b"");
    client.create("/a/child", b"");
    let requests = [
        (OpCode::SetAcl, set_acl_body("/a", &[(1, "world", "anyone")])),
        (OpCode::SetData, set_body("/a", b"late")),
        (OpCode::Create, create_body("/a/late", b"")),
        (OpCode::Delete, delete_body("/a/child")),
        (OpCode::SetAcl, set_acl_body("/a", &[(31, "world", "anyone")])),
    ];
    let errors = Vec::from_iter(client.pipeline(&requests).unwrap().iter().map(|reply| reply.err));
    assert_eq!((errors[0], &errors[1..]), (ErrorCode::OK, &[ErrorCode::NOAUTH; 4][..]));
}

/// Restarts a server whose `snapCount` is 10 from a snapshot of all that it has.
fn restart_from_snapshot(server: &mut Server) {
    let (mut client, last) = (Client::of(server.address()), server.report().unwrap().zxid);
    let is_newer = |file: &std::path::PathBuf| {
        let zxid = file.extension().and_then(|zxid| u64::from_str_radix(zxid.to_str()?, 16).ok());
        zxid.is_some_and(|zxid| zxid > last)
    };
    until("a second snapshot shows that the first is complete", || {
        client.set_many("/", b"", 10);
        server.files("snapshot.").iter().filter(|file| is_newer(file)).count() > 1
    });
    server.stop();
    server.start();
    server.wait_serving();
}

/// CVE-2026-100300.
#[test]
fn malformed_quotas_stop_no_server_and_no_start() {
    let mut ensemble = Ensemble::standalone("malformed-quotas", "enforceQuota=true\n");
    let server = &mut ensemble.servers[0];
    let mut client = Client::of(server.address());
    let values: [Option<&[u8]>; 5] =
        [None, Some(b"x"), Some(b"count="), Some(b"count=y,=1"), Some(b"bytes=99999999999999999999\xff")];
    for (at, data) in values.into_iter().enumerate() {
        client.create(&format!("/{at}"), b"");
        let quota = format!("/zookeeper/quota/{at}");
        client.create(&quota, b"");
        for parent in [quota.as_str(), "/zookeeper/quota", "/zookeeper"] {
            for path in ["limits", "stats"].map(|name| format!("{parent}/zookeeper_{name}")) {
                let (path, mut create, mut set) = (path.as_str(), Vec::new(), Vec::new());
                CreateRequest { path, data, acl: AclList::OPEN, flags: 0, ttl_ms: None }.encode(&mut create);
                SetDataRequest { path, data, version: -1 }.encode(&mut set);
                let mut requests = vec![(OpCode::Create, create), (OpCode::SetData, set)];
                requests.extend((at == 0 && parent != quota).then(|| (OpCode::Delete, delete_body(path))));
                client.pipeline(&requests).unwrap();
            }
        }
        client.create(&format!("/{at}/counted"), b"value");
    }
    let all_work = |server: &Server| {
        (0..values.len()).for_each(|at| Client::of(server.address()).set(&format!("/{at}/counted"), b"new"));
    };
    server.kill();
    server.configure(&(server.configuration() + "snapCount=10\n"));
    server.start();
    server.wait_serving();
    all_work(server);
    restart_from_snapshot(server);
    all_work(server);
}

/// CVE-2026-115448.
#[test]
#[ignore = "writes snapshots of 100 MB: make gate-slow"]
fn a_very_deep_tree_is_written_to_a_snapshot_and_read_again() {
    const DEPTH: usize = 10_000;
    let mut ensemble = Ensemble::standalone("deep-tree", "");
    let server = &mut ensemble.servers[0];
    let (mut client, deepest) = (Client::of(server.address()), "/a".repeat(DEPTH));
    let creates =
        Vec::from_iter((1..=DEPTH).map(|depth| (OpCode::Create, create_body(&deepest[..2 * depth], b"v"))));
    for batch in creates.chunks(100) {
        assert!(client.pipeline(batch).unwrap().iter().all(|reply| reply.err.is_ok()));
    }
    server.stop();
    server.configure(&(server.configuration() + "snapCount=10\n"));
    server.start();
    server.wait_serving();
    restart_from_snapshot(server);
    assert_eq!(Client::of(server.address()).get(&deepest).0, b"v");
}
