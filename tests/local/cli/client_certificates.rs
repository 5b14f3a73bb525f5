//! The lifetime of a client's certificate: `tls client` sets it, and `status`, `tls check` and a metric show its end.

use std::fs;

use harness::project::Project;
use harness::wait::until;
use zkctl::client::{Client, Options, Tls};
use zkctl::config::{Store, TlsSettings};

fn options_with(project: &Project, file: &str) -> Options {
    let store = |file: &str| Store { location: file.into(), ..Store::default() };
    let settings =
        TlsSettings { key_store: store(file), trust_store: store("ca.pem"), ..TlsSettings::default() };
    let tls = Tls::load(&settings, &|file| fs::read(project.path.join(file)).map_err(|e| e.to_string()));
    Options { tls: Some(tls.unwrap()), ..Options::default() }
}

/// Each probe has a time limit, so on a busy machine a round may count an abandoned handshake.
fn probes_make_no_handshake_fail(project: &Project) {
    let failed = || {
        let metrics = project.expect("words mntr", 0);
        let counts = metrics.split_once("zk_unsuccessful_handshake").unwrap().1;
        Vec::from_iter(counts.split_whitespace().take(3).map(str::to_owned))
    };
    for command in ["status", "tls check", "ls /"] {
        until(&format!("`{command}` makes no handshake fail"), || {
            let before = failed();
            project.expect(command, 0);
            failed() == before
        });
    }
}

#[test]
fn a_certificate_that_expires_soon_is_named_while_its_client_is_connected() {
    let project = Project::new("expiring");
    project.edit("nodes:", "tls: { clients: required }\nnodes:");
    project.expect("deploy --yes", 0);
    project.expect("tls client anna --days 5", 0);
    project.expect("tls client bert", 0);
    project.expect("tls client carl --days 366", 2);
    assert!(project.expect("audit", 0).contains("tls client anna --days 5"));

    // Its threads keep the sessions alive while the commands run.
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let connect = |file| Client::connect(project.servers()[..1].to_vec(), options_with(&project, file));
    let clients = ["anna.pem", "bert.pem"].map(|file| runtime.block_on(connect(file)).unwrap());
    let said = project.expect("status", 0) + &project.expect("tls check", 0);
    assert!(said.contains("the certificate of the connected client CN=anna expires in "), "{said}");
    assert!(said.contains("127.0.0.1: the certificate of CN=anna expires in "), "{said}");
    assert!(!said.contains("bert"), "{said}");
    assert_eq!(project.json("tls check")["expiring"][0]["subject"], "CN=anna");
    let metrics = project.expect("words mntr zk1", 0);
    let left = metrics.split_once("client_certificate_left_seconds").unwrap().1;
    let left: u64 = left.split_whitespace().next().unwrap().parse().unwrap();
    assert_eq!(left.div_ceil(24 * 60 * 60), 5);
    for client in clients {
        runtime.block_on(client.close()).unwrap();
    }
    assert!(!project.expect("status", 0).contains("anna"));
    probes_make_no_handshake_fail(&project);

    // The servers would take a new certificate with a short lifetime for one of the revoked ones.
    project.expect("tls revoke anna --yes", 0);
    assert!(project.expect("tls client anna --days 30 --to new", 1).contains("CN=anna was revoked"));
    assert!(!project.path.join("new").exists());
    project.expect("tls client anna --to new", 0);

    // No command has ever come in plaintext or with the wrong certificate.
    project.expect("stop --yes", 0);
    for node in ["zk1", "zk2", "zk3"] {
        let log = project.log(node).wait_for("stopping: received SIGTERM");
        assert!(!log.contains("does not speak TLS") && !log.contains("Unsuccessful handshake"), "{log}");
    }
}
