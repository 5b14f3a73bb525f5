//! Clients with TLS: kazoo, and Apache's own client and shell. A client certificate authenticates its subject.

use crate::clients::kazoo;
use crate::security::unauthenticated_peers::peer_port;
use harness::certificates::{PASSWORD, add, connect, forge, lines, make};
use harness::ensemble::Ensemble;
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::wait::until;
use rustls::ClientConnection;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use zkctl::config::{Store, TlsSettings};
use zkctl::wire::errcode::ErrorCode;
use zkctl::wire::opcode::OpCode;
use zkctl_security::Secrets;

/// A server that takes clients with TLS at the port that is returned.
fn locked(name: &str, kind: &str, more: &str) -> (Ensemble, PathBuf, u16) {
    let made = make(&fresh_dir(&format!("{name}-certificates")));
    let port = free_port();
    let settings = lines(&made, "ssl.", "server", kind);
    (Ensemble::standalone(name, &format!("secureClientPort={port}\n{settings}{more}")), made, port)
}

#[test]
fn kazoo_proves_who_it_is_by_its_certificate() {
    let (mut ensemble, made, port) = locked("kazoo-tls", "pem", "");
    kazoo::run(&mut ensemble, "kazoo_tls.py", &[&port.to_string(), &made.display().to_string()]);
}

/// Apache's shell runs one command; returns what it prints.
fn zk_cli(made: &Path, port: u16, command: &[&str]) -> String {
    let jars = harness::paths::apache_jars();
    let property = |name: &str, value: &str| format!("-Dzookeeper.{name}={value}");
    let store = |name: &str| made.join(name).display().to_string();
    let shell = Command::new("java")
        .args(["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"])
        .args([
            property("client.secure", "true"),
            property("clientCnxnSocket", "org.apache.zookeeper.ClientCnxnSocketNetty"),
            property("ssl.keyStore.location", &store("client.jks")),
            property("ssl.keyStore.password", PASSWORD),
            property("ssl.trustStore.location", &store("trust.jks")),
            property("ssl.trustStore.password", PASSWORD),
        ])
        .args(["-cp", &format!("{}/*", jars.display()), "org.apache.zookeeper.ZooKeeperMain"])
        .args(["-server", &format!("127.0.0.1:{port}")])
        .args(command)
        .output()
        .unwrap();
    format!("{}{}", String::from_utf8_lossy(&shell.stdout), String::from_utf8_lossy(&shell.stderr))
}

/// The subject is the id as Java writes it: with these characters escaped, and the e-mail address left out.
const ANNA: &str = r"CN=anna,OU=R\+D,O=Example\, Inc.";

#[test]
#[ignore = "starts several JVMs: make gate-slow"]
fn apaches_shell_works_over_tls() {
    let (_ensemble, made, port) = locked("shell-tls", "jks", "");
    let who = zk_cli(&made, port, &["whoami"]);
    assert!(who.contains(&format!("x509: {ANNA}")), "{who}");
    let created = zk_cli(&made, port, &["create", "/mine", "data", "auth::cdrwa"]);
    assert!(created.contains("Created /mine"), "{created}");
    let acl = zk_cli(&made, port, &["getAcl", "/mine"]);
    // It writes a comma within an id in this way.
    assert!(acl.contains(&format!("'x509,'{}", ANNA.replace(',', "%2C"))), "{acl}");
}

/// Our shell, with the certificate of this name.
fn shell_command(made: &Path, port: u16, certificate: &str) -> Command {
    let mut shell = Command::new(env!("CARGO_BIN_EXE_zkctl"));
    let server = format!("127.0.0.1:{port}");
    shell.current_dir(made).args(["shell", "--server", &server, "--timeout", "4000"]);
    shell.args(["--ca", "ca.pem", "--cert", &format!("{certificate}.pem")]);
    shell
}

/// Our shell tries to connect until the server logs this refusal, and gets no session. It would keep trying for ten seconds.
#[track_caller]
fn assert_refused(server: &Server, made: &Path, port: u16, certificate: &str, refusal: &str) {
    // Each session is a txn.
    let last = || server.report().unwrap().zxid;
    let before = last();
    let mut shell = shell_command(made, port, certificate)
        .args(["ls", "/"])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    server.wait_for_log(refusal);
    shell.kill().unwrap();
    assert_eq!(shell.wait_with_output().unwrap().stdout, b"");
    assert_eq!(last(), before);
}

/// Our shell runs one command with the certificate of this name; returns what it prints.
fn shell(made: &Path, port: u16, certificate: &str, command: &[&str]) -> String {
    let done = shell_command(made, port, certificate).args(command).output().unwrap();
    format!("{}{}", String::from_utf8_lossy(&done.stdout), String::from_utf8_lossy(&done.stderr))
}

#[test]
fn our_shell_works_over_tls() {
    let (ensemble, made, port) = locked("own-shell-tls", "p12", "");
    let shell = |command: &[&str]| shell(&made, port, "client", command);
    assert_eq!(shell(&["create", "/mine", "data", "auth::cdrwa"]), "Created /mine\n");
    assert!(shell(&["whoami"]).contains(ANNA));
    let large = "x".repeat(100_000);
    shell(&["set", "/mine", &large]);
    assert_eq!(shell(&["get", "/mine"]).trim_end(), large);
    let mut plain = harness::client::Client::connect(&ensemble.addresses(), 0);
    let read = [&5i32.to_be_bytes()[..], b"/mine\0"].concat();
    assert_eq!(plain.insist(OpCode::GetData, &read).err, ErrorCode::NOAUTH);
}

/// One port for both, as while clients are moved over.
#[test]
fn the_client_port_takes_both() {
    let made = make(&fresh_dir("both-certificates"));
    let settings = lines(&made, "ssl.", "server", "p12");
    let ensemble = Ensemble::standalone("both", &format!("client.portUnification=true\n{settings}"));
    let port = ensemble.addresses()[0].port();
    let created = zk_cli(&made, port, &["create", "/a"]);
    assert!(created.contains("Created /a"), "{created}");
    let mut plain = harness::client::Client::connect(&ensemble.addresses(), 0);
    plain.set("/a", b"without TLS");
    let metric = |name: &str| ensemble.servers[0].metric(name).unwrap().parse::<u64>().unwrap();
    // The other one asks for the metrics.
    assert_eq!(metric("zk_connections_without_tls"), 2);
    assert!(metric("zk_non_mtls_local_conn_count") >= 2);
    assert_eq!(metric("zk_non_mtls_remote_conn_count"), 0);
}

/// The leader checks the write, and knows the certificate only from the follower.
#[test]
fn a_znode_of_a_certificate_is_written_through_a_follower() {
    let made = make(&fresh_dir("follower-certificates"));
    let settings = lines(&made, "ssl.", "server", "p12");
    let ensemble = Ensemble::three("follower-tls", &format!("client.portUnification=true\n{settings}"));
    let follower = ensemble.servers[ensemble.follower()].port;
    let anna = |command: &[&str]| shell(&made, follower, "client", command);
    assert_eq!(anna(&["create", "/mine", "data", "auth::cdrwa"]), "Created /mine\n");
    let acl = anna(&["getAcl", "/mine"]);
    assert!(acl.contains(ANNA), "{acl}");
    assert_eq!(anna(&["set", "/mine", "more"]), "");
    for command in [&["set", "/mine", "other"][..], &["get", "/mine"]] {
        let refused = shell(&made, follower, "elsewhere", command);
        assert!(refused.contains("Insufficient permission : /mine"), "{command:?}: {refused}");
    }
    assert_eq!(anna(&["get", "/mine"]), "more\n");
}

#[test]
fn a_client_must_come_from_the_address_in_its_certificate() {
    let (ensemble, made, port) = locked("client-names", "p12", "ssl.clientHostnameVerification=true\n");
    let refusal = format!("its certificate, {ANNA}, does not name 127.0.0.1");
    assert_refused(&ensemble.servers[0], &made, port, "client", &refusal);
    assert_eq!(shell(&made, port, "server", &["create", "/a"]), "Created /a\n");
}

/// 127.0.0.1 is called localhost wherever one asks for its name. That proves nothing: whoever runs the name server could say so.
#[test]
fn a_certificate_must_name_the_address_itself() {
    let made = make(&fresh_dir("reverse-certificates"));
    add(&made, "named", "DNS:localhost");
    let port = free_port();
    let settings = lines(&made, "ssl.", "named", "pem");
    // With this setting, Apache's servers forgot to check names.
    let checks = "ssl.clientHostnameVerification=true\nssl.authProvider=x509\n";
    let ensemble = Ensemble::standalone("reverse", &format!("secureClientPort={port}\n{settings}{checks}"));
    let refusal = "its certificate, CN=named,O=Example, does not name 127.0.0.1";
    let mut client = connect(&made, "named", port, "127.0.0.1");
    ensemble.servers[0].wait_for_log(refusal);
    until("the server closes the connection", || client.try_wait().unwrap());
    let refused = shell(&made, port, "server", &["ls", "/"]);
    assert!(refused.contains(refusal), "the client refuses the server: {refused}");
}

#[test]
fn a_certificate_of_another_authority_opens_no_session() {
    let (ensemble, made, port) = locked("other-authority", "pem", "");
    forge(&made);
    // Each session is a txn, and so is its expiry. The valid client comes last, because it abandons a session that opens too slowly.
    let last = || ensemble.servers[0].report().unwrap().zxid;
    let before = last();
    let refusal = "closed a connection from 127.0.0.1 to the client port: TLS: its certificate";
    assert_refused(&ensemble.servers[0], &made, port, "forged", refusal);
    assert_ne!(ensemble.servers[0].metric("zk_unsuccessful_handshake").as_deref(), Some("0"));
    assert!(shell(&made, port, "client", &["ls", "/"]).contains("zookeeper"));
    assert!(last() > before);
}

#[test]
fn a_missing_key_is_reported_before_the_database_is_read() {
    const READ: &str = "database: zxid";
    let (mut ensemble, made, _) = locked("missing-key", "p12", "");
    let server = &mut ensemble.servers[0];
    harness::client::Client::of(server.address()).create("/a", b"");
    server.wait_for_log(READ);
    server.stop();
    std::fs::remove_file(made.join("server.p12")).unwrap();
    let ended = server.start_and_fail();
    for named in ["zoo.cfg", "ssl.*", "server.p12 (keyStore.location)", "No such file"] {
        assert!(ended.refusal().contains(named), "`{named}` is missing: {}", ended.refusal());
    }
    assert!(!ended.said.contains(READ), "{}", ended.said);
}

#[test]
fn what_this_library_lacks_is_refused_by_name() {
    let made = make(&fresh_dir("refused-certificates"));
    let settings = lines(&made, "ssl.", "server", "p12");
    for (line, says) in [
        ("ssl.enabledProtocols=TLSv1", "ssl.enabledProtocols"),
        ("ssl.ciphersuites=TLS_RSA_WITH_AES_128_CBC_SHA", "ssl.ciphersuites"),
        ("ssl.keyStore.password=wrong", "server.p12: the password does not open the store"),
        ("ssl.crl=true", "zkctl.ssl.crlFiles is not set"),
        ("ssl.ocsp=true", "ssl.ocsp"),
    ] {
        let text = format!("secureClientPort={}\n{settings}{line}\n", free_port());
        let dir = fresh_dir("refused-tls");
        let mut server = Server::new(dir.join("1"), free_port(), &text);
        let ended = server.start_and_fail();
        assert!(ended.refusal().contains(says), "{line}: {}", ended.refusal());
    }
}

/// A full disk had left nothing of the file. Clients with certificates were refused, and after the next election the servers, too.
#[test]
fn an_empty_file_of_authorities_changes_nothing() {
    let (ensemble, made, port) = locked("empty-authorities", "pem", "");
    let of_clients = make(&fresh_dir("empty-authorities-of-clients"));
    assert!(shell(&of_clients, port, "client", &["ls", "/"]).contains("zookeeper"));
    std::fs::write(made.join("ca.pem"), "").unwrap();
    ensemble.servers[0].log().wait_until("the server has looked at its files", |log| {
        assert!(shell(&of_clients, port, "client", &["ls", "/"]).contains("zookeeper"));
        log.contains("ca.pem holds no certificate")
    });
}

/// Any host of a company has a certificate that names the host itself. One took over the data of an ensemble.
#[test]
fn who_is_no_member_cannot_connect_as_a_server() {
    let made = make(&fresh_dir("no-member-certificates"));
    add(&made, "printer", "IP:127.0.0.9");
    let settings = lines(&made, "ssl.quorum.", "server", "pem");
    let ensemble = Ensemble::three("no-member", &format!("sslQuorum=true\n{settings}"));
    let server = &ensemble.servers[ensemble.leader()];
    // Thousands of clients with TLS that return at once must not keep servers from each other.
    let mut threads = std::fs::read_dir(format!("/proc/{}/task", server.pid())).unwrap();
    let is_theirs =
        |path: PathBuf| std::fs::read(path.join("comm")).is_ok_and(|name| name == b"tls-servers\n");
    assert!(threads.any(|thread| is_theirs(thread.unwrap().path())));
    for (field, port) in [(1, "quorum"), (2, "election")] {
        let refusal = format!(
            "127.0.0.9 to the {port} port: TLS: its certificate, CN=printer,O=Example, does not name"
        );
        // It logs one refusal in ten seconds.
        until("the server refuses it", || {
            let place = peer_port(server, ensemble.leader() + 1, field);
            let mut stranger = connect(&made, "printer", place.port(), "127.0.0.9");
            until("the server closes the connection", || stranger.try_wait().unwrap());
            server.complete_log().contains(&refusal)
        });
    }
}

/// One such client, without a session, once kept the thread that read it busy for ever.
#[test]
fn bytes_after_the_end_of_tls_hold_up_no_server() {
    for fronts in [0, 1] {
        let lines = format!("ssl.clientAuth=none\nzkctl.fronts={fronts}\n");
        let (ensemble, made, port) = locked(&format!("tls-end-{fronts}"), "pem", &lines);
        let trust_store = Store { location: made.join("ca.pem").display().to_string(), ..Store::default() };
        let settings = TlsSettings { trust_store, ..TlsSettings::default() };
        let secrets = Secrets::load(&settings, &|path| std::fs::read(path).map_err(|e| e.to_string()));
        let mut tls = ClientConnection::new(secrets.unwrap().dial, "127.0.0.1".try_into().unwrap()).unwrap();
        let mut tcp = TcpStream::connect(("127.0.0.1", port)).unwrap();
        tcp.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        tls.complete_io(&mut tcp).unwrap();
        // The other connection is the one that asks.
        let connections = || ensemble.servers[0].metric("zk_num_alive_connections");
        until("the handshake is over", || connections().filter(|count| count == "2"));

        let mut last = Vec::new();
        tls.send_close_notify();
        tls.write_tls(&mut last).unwrap();
        last.extend([b'x'; 8192]);
        tcp.write_all(&last).unwrap();
        tcp.read_to_end(&mut Vec::new()).expect("the server closes the connection");
        harness::client::Client::of(ensemble.servers[0].address()).create("/a", b"");
    }
}
