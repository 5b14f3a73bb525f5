//! Running servers with old, refused and revoked certificates, and what they log.

use crate::rigs::pki::{Pki, handshake};
use harness::client::Client;
use harness::ensemble::{Ensemble, three_servers};
use harness::ports::free_port;
use harness::server::Server;
use harness::wait::until;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use zkctl::config::TlsSettings;

/// What our shell prints for `whoami` with the certificate of this name.
fn whoami(pki: &Pki, port: u16, name: &str) -> String {
    let done = Command::new(env!("CARGO_BIN_EXE_zkctl"))
        .args(["shell", "--server", &format!("127.0.0.1:{port}"), "--ca", &pki.path("ca.pem")])
        .args(["--cert", &pki.path(&format!("{name}.pem")), "whoami"])
        .output()
        .unwrap();
    format!("{}{}", String::from_utf8_lossy(&done.stdout), String::from_utf8_lossy(&done.stderr))
}

/// A connection of OpenSSL's client. It stays open until the server closes it or this is dropped.
struct OpenSsl(Child);

impl OpenSsl {
    fn connect(pki: &Pki, port: u16, name: &str, options: &[&str]) -> OpenSsl {
        let child = Command::new("openssl")
            .args([
                "s_client",
                "-quiet",
                "-connect",
                &format!("127.0.0.1:{port}"),
                "-cipher",
                "DEFAULT@SECLEVEL=0",
            ])
            .args(["-cert", &pki.path(&format!("{name}.pem"))])
            .args(options)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn();
        OpenSsl(child.unwrap())
    }

    /// Whether the server answers a four-letter word, after which it closes the connection.
    fn gets_answer(mut self) -> bool {
        // A client that was refused may have ended already.
        let _ = self.0.stdin.as_mut().unwrap().write_all(b"srvr");
        let mut answer = String::new();
        self.0.stdout.as_mut().unwrap().read_to_string(&mut answer).unwrap();
        answer.contains("Mode: ")
    }
}

impl Drop for OpenSsl {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A CA whose certificate is `ca.pem`, and a server certificate as most tutorials make it.
const TUTORIAL: &str =
    "issue ca ca; cp ca.crt ca.pem; SUBJECT=/CN=127.0.0.1 issue server ca; issue anna ca\n";

fn standalone(name: &str, pki: &Pki, more: &str) -> (Ensemble, u16) {
    let (port, stores) = (free_port(), pki.lines("ssl.", "server.pem", "ca.pem"));
    let lines = format!("secureClientPort={port}\nnio.sessionlessCnxnTimeout=600000\n{stores}{more}");
    (Ensemble::standalone(name, &lines), port)
}

#[test]
fn version_1_serves_as_own_peer_and_client_certificate() {
    let pki = Pki::make("version-1", TUTORIAL);
    let stores = ["ssl.", "ssl.quorum."].map(|prefix| pki.lines(prefix, "server.pem", "ca.pem")).concat();
    let ensemble =
        Ensemble::three("version-1", &format!("sslQuorum=true\nclient.portUnification=true\n{stores}"));
    let follower = &ensemble.servers[ensemble.follower()];
    let said = whoami(&pki, follower.port, "anna");
    assert!(said.contains("x509: CN=anna"), "{said}");
}

#[test]
fn a_refused_certificate_is_logged_with_address_and_cause() {
    let pki = Pki::make("refusals", &format!("{TUTORIAL}SUBJECT=$'/CN=old\\nline' SIGN=-sha1 issue old ca"));
    let (ensemble, port) = standalone("refusals", &pki, "");
    let server = &ensemble.servers[0];
    // A health check that only connects is neither logged nor counted. One that sends a word must not use up the log's limit.
    drop(TcpStream::connect(("127.0.0.1", port)).unwrap());
    std::io::Write::write_all(&mut TcpStream::connect(("127.0.0.1", port)).unwrap(), b"ruok").unwrap();
    server.wait_for_log("TLS: the other side does not speak TLS");
    assert!(!server.complete_log().contains("has closed the connection"));
    let refuse = || assert!(!OpenSsl::connect(&pki, port, "old", &[]).gets_answer());
    refuse();
    const LINE: &str = "closed a connection from 127.0.0.1 to the client port: TLS: its certificate, CN=old?line, is refused: it \
        is signed with SHA-1, which is not safe; replace it, or set zkctl.ssl.allowWeakCertificates=true (Unsuccessful handshake)";
    server.wait_for_log(LINE);
    let refusals = || server.metric("zk_unsuccessful_handshake").unwrap().parse::<usize>().unwrap() - 1;
    until("some refusals are not logged", || {
        refuse();
        (server.complete_log().matches(LINE).count() + 2 < refusals()).then_some(())
    });
}

#[test]
fn weak_certificates_work_with_openssl_where_the_setting_allows_them() {
    let script = "KEY=1024 SIGN=-sha1; ca ca ca; cp ca.crt ca.pem; issue server ca; issue anna ca";
    let pki = Pki::make("weak", script);
    let (ensemble, port) = standalone("weak", &pki, "zkctl.ssl.allowWeakCertificates=true\n");
    ensemble.servers[0].wait_for_log("can be forged");
    for options in [&["-tls1_3"][..], &["-tls1_2"], &["-tls1_2", "-sigalgs", "RSA+SHA256"]] {
        assert!(OpenSsl::connect(&pki, port, "anna", options).gets_answer(), "{options:?}");
    }
}

#[test]
fn a_client_cannot_outlast_its_certificate_by_resuming_sessions() {
    let pki = Pki::make("resumption", TUTORIAL);
    let session = pki.path("session");
    // Without client certificates, which shows that this client does resume.
    for (auth, resumes) in [("none", true), ("want", false), ("need", false)] {
        let (_ensemble, port) = standalone("resumption", &pki, &format!("ssl.clientAuth={auth}\n"));
        for version in ["-tls1_2", "-tls1_3"] {
            let _ = std::fs::remove_file(&session);
            assert!(OpenSsl::connect(&pki, port, "anna", &[version, "-sess_out", &session]).gets_answer());
            assert_eq!(std::path::Path::new(&session).exists(), resumes, "{auth} {version}");
        }
    }
}

#[test]
fn enabled_protocols_decide_over_protocol() {
    let pki = Pki::make("protocols", TUTORIAL);
    let (_ensemble, port) =
        standalone("protocols", &pki, "ssl.enabledProtocols=TLSv1.1,TLSv1.3\nssl.protocol=TLSv1.3\n");
    assert!(OpenSsl::connect(&pki, port, "anna", &["-tls1_3"]).gets_answer());
    assert!(!OpenSsl::connect(&pki, port, "anna", &["-tls1_2"]).gets_answer());
}

#[test]
fn a_certificate_needs_a_current_crl_of_each_issuer() {
    let issuers = "ca root root; ca middle root; issue good root; issue v1 middle
        issue v3 middle crlDistributionPoints=URI:http://crl.invalid/1; crl root; crl middle
        SUBJECT=/CN=middle ca forger forger; crl forger";
    let pki = Pki::make("crls", issuers);
    let part = |n| {
        format!(
            "CRL_EXTENSIONS=$'issuingDistributionPoint=critical,@p\\n[p]\\nfullname=URI:http://crl.invalid/{n}' crl middle"
        )
    };
    // Each row changes the CRLs of the one before. The texts are the causes for refusing `v1` and `v3`.
    let unknown = "unknown revocation status: add the full CRL of CN=middle";
    for (change, causes) in [
        ("true", ["", ""]),
        ("openssl crl -in root.crl -outform DER -out der; mv der root.crl", ["", ""]),
        ("cp root.crl middle.crl", [unknown; 2]),
        ("cp forger.crl middle.crl", ["middle.crl is not signed by its issuer"; 2]),
        ("crl middle; cat forger.crl >>middle.crl", ["", ""]),
        (
            "as_ca middle -gencrl -crl_lastupdate 20200101000000Z -crl_nextupdate 20200102000000Z -out middle.crl",
            ["middle.crl has expired, at 2020-01-02"; 2],
        ),
        ("as_ca middle -gencrl -md sha1 -out middle.crl", ["middle.crl is signed with SHA-1"; 2]),
        (&part(1), [unknown, ""]),
        (&part(2), [unknown; 2]),
        ("CRL_EXTENSIONS=2.5.29.27=critical,DER:020101 crl middle", [unknown; 2]),
        ("CRL_EXTENSIONS=1.2.3=critical,DER:0500 crl middle", ["unsupported critical extension"; 2]),
        (": >middle.crl", ["middle.crl holds no CRL"; 2]),
        ("crl middle v3", ["", "it is revoked by the CRL in"]),
        ("CRL_EXTENSIONS=authorityKeyIdentifier=keyid crl middle v1", ["it is revoked by the CRL in"; 2]),
        (": >middle.index; crl middle; crl root middle", ["its CA certificate, CN=middle, is revoked"; 2]),
    ] {
        pki.run(change);
        let crl_files = vec![pki.path("root.crl"), pki.path("middle.crl")];
        let judges = TlsSettings { checks_crls: true, crl_files, ..pki.settings("good.pem", "root.crt") };
        for (name, cause) in ["v1.pem", "v3.pem"].into_iter().zip(causes) {
            let shows = pki.settings(name, "root.crt");
            for outcome in [handshake(&judges, &shows), handshake(&shows, &judges)] {
                let why = outcome.err().unwrap_or_default();
                assert!(why.contains(cause) && why.is_empty() == cause.is_empty(), "{change}: {name}: {why}");
            }
        }
    }
}

#[test]
fn a_revoked_client_is_disconnected_and_others_stay() {
    let pki = Pki::make("revoked-client", &format!("{TUTORIAL}issue bob ca; crl ca"));
    let lines = format!("ssl.crl=true\nzkctl.ssl.crlFiles={}\nzkctl.fronts=1\n", pki.path("ca.crl"));
    let (ensemble, port) = standalone("revoked-client", &pki, &lines);
    let server = &ensemble.servers[0];
    let [anna, mut bob] = ["anna", "bob"].map(|name| OpenSsl::connect(&pki, port, name, &[]));
    // A part of a request moves the connection to an I/O thread.
    bob.0.stdin.as_mut().unwrap().write_all(&[0, 0]).unwrap();
    // The third connection is the one that asks.
    until("both are connected", || server.metric("zk_num_alive_connections").filter(|count| count == "3"));
    pki.run("crl ca bob");
    until("the server closes bob's connection", || bob.0.try_wait().unwrap());
    server.wait_for_log(
        "from 127.0.0.1 to the client port: TLS: its certificate, CN=bob, is refused: it is revoked",
    );
    until("the server forgets it", || server.metric("zk_num_alive_connections").filter(|count| count == "2"));
    assert!(anna.gets_answer());
    assert!(!OpenSsl::connect(&pki, port, "bob", &[]).gets_answer());
    // A CRL that is being copied changes nothing.
    pki.write("ca.crl", "");
    server.wait_for_log("ca.crl holds no CRL");
    assert!(!OpenSsl::connect(&pki, port, "bob", &[]).gets_answer());
    assert!(OpenSsl::connect(&pki, port, "anna", &[]).gets_answer());
}

#[test]
fn a_revoked_leader_is_left_by_the_others() {
    let lines =
        |pki: &Pki| format!("ssl.quorum.crl=true\nzkctl.ssl.quorum.crlFiles={}\n", pki.path("ca.crl"));
    leader_is_left("revoked-server", lines, |leader| format!("crl ca {leader}"));
}

/// `tls revoke` writes this line, and needs no CRL.
#[test]
fn a_leader_that_is_revoked_by_name_is_left_by_the_others() {
    let revoke = |leader| format!("echo '# zkctl: revoked {} CN={leader}' >>ca.crt", u64::MAX);
    leader_is_left("named-server", |_| String::new(), revoke);
}

/// `revoke` gives the script that revokes the certificate of the server with this index.
fn leader_is_left(name: &str, lines: impl Fn(&Pki) -> String, revoke: impl Fn(usize) -> String) {
    let script = "ca ca ca; for n in 0 1 2; do issue $n ca subjectAltName=IP:127.0.0.1; done; crl ca";
    let pki = Pki::make(name, script);
    let ensemble = Ensemble::start(name, |dir| {
        let servers = three_servers(dir, &format!("sslQuorum=true\n{}", lines(&pki)));
        for (at, server) in servers.iter().enumerate() {
            server.configure(
                &(server.configuration() + &pki.lines("ssl.quorum.", &format!("{at}.pem"), "ca.crt")),
            );
        }
        servers
    });
    let revoked = ensemble.leader();
    pki.run(&revoke(revoked));
    let mut others: Vec<&Server> = ensemble.servers.iter().collect();
    let old_leader = others.remove(revoked);
    for server in &others {
        server.log().wait_for_line(&[&format!("its certificate, CN={revoked}, is refused: "), "revoked"]);
    }
    until("the others serve without it", || {
        (old_leader.mode().is_none() && others.iter().all(|server| server.mode().is_some())).then_some(())
    });
    Client::of(others[0].address()).create("/after", b"");
}

#[test]
fn our_client_says_in_words_why_it_refuses_a_server() {
    let pki = Pki::make("words", TUTORIAL);
    let (_ensemble, port) = standalone("words", &pki, "");
    let tls = zkctl::client::Tls::load(&pki.settings("anna.pem", "anna.crt"), &|path| {
        Ok(std::fs::read(path).unwrap())
    });
    let (tls, patience) = (tls.unwrap(), std::time::Duration::from_secs(60));
    let answer = harness::wait::block_on(zkctl::client::four_letter_word(
        "127.0.0.1",
        port,
        Some(&tls),
        "srvr",
        patience,
    ));
    assert_eq!(
        answer.unwrap_err().to_string(),
        "its certificate, CN=127.0.0.1, is refused: the issuing CA is not trusted, or an intermediate certificate is missing"
    );
}
