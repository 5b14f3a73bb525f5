//! `zkctl shadow` beside real ensembles: what it finds, and that they do not notice it.

mod process;
mod verdict;

pub(crate) use process::Shadow;

use super::mixed::setup::{elections, start};
use crate::security::unauthenticated_peers::peer_port;
use harness::certificates::{lines, make};
use harness::client::{Client, create_body, delete_body, set_body};
use harness::engine::Engine::{self, Apache38, Apache39, Apache310, Zkctl};
use harness::ensemble::{COMMON, Ensemble};
use harness::ports::free_port;
use harness::project::Project;
use harness::run_dir::{freeze, signal};
use harness::server::Server;
use harness::wait::{SetWhenDropped, until, within};
use harness::writers::Writers;
use rustix::process::Signal;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;
use zkctl::wire::opcode::OpCode;

/// A leader without followers, which takes only one JVM.
fn one_voter(engine: Engine, lines: &str) -> Ensemble {
    Ensemble::start("shadowed", |dir| {
        let lines = format!(
            "{COMMON}{lines}standaloneEnabled=false\nserver.1=127.0.0.1:{}:{}\n",
            free_port(),
            free_port()
        );
        let mut server = Server::new(dir.join("1"), free_port(), &lines);
        server.engine = engine;
        // Before Java 18, the encoding is that of a process without a locale.
        let flags =
            "-Djute.maxbuffer=9000000 -Dzookeeper.extendedTypesEnabled=true -Dfile.encoding=ANSI_X3.4-1968";
        server.environment.push(("JAVA_TOOL_OPTIONS", flags.into()));
        server.identify(1);
        vec![server]
    })
}

fn server_flag(ensemble: &Ensemble) -> String {
    format!("--server {}", ensemble.servers[ensemble.leader()].address())
}

/// Writes an inventory whose quorum port passes one connection on to the leader. `inspect` gets all that the leader
/// sends, and returns false to end the connection.
fn relay(
    project: &Project,
    ensemble: &Ensemble,
    mut inspect: impl FnMut(&mut [u8]) -> bool + Send + 'static,
) {
    let (leader, port) = (&ensemble.servers[ensemble.leader()], free_port());
    let (listener, quorum) =
        (TcpListener::bind(("127.0.0.1", port)).unwrap(), peer_port(leader, ensemble.leader() + 1, 1));
    let node = |id, port| {
        format!(
            "{{ name: zk{id}, id: {id}, host: 127.0.0.1, quorum_port: {port}, election_port: {}",
            free_port()
        )
    };
    let nodes = format!(
        "{}, client_port: {} }}, {}, client_port: {} }}",
        node(1, port),
        leader.port,
        node(2, quorum.port()),
        free_port()
    );
    project.write("inventories/local.yaml", &format!("cluster: c\nconnection: local\nnodes: [{nodes}]\n"));
    thread::spawn(move || {
        let (shadow, leader) = (listener.accept().unwrap().0, TcpStream::connect(quorum).unwrap());
        drop(listener);
        thread::scope(|scope| {
            scope.spawn(|| std::io::copy(&mut &shadow, &mut &leader));
            let mut buffer = vec![0; 1 << 16];
            while let Ok(length @ 1..) = (&leader).read(&mut buffer) {
                if !inspect(&mut buffer[..length]) || (&shadow).write_all(&buffer[..length]).is_err() {
                    break;
                }
            }
            let _ = shadow.shutdown(Shutdown::Both);
        });
    });
}

fn finds_a_changed_value(engine: Engine) {
    let (ensemble, project) = (one_voter(engine, ""), Project::empty("shadow-control"));
    let mut client = Client::of(ensemble.addresses()[0]);
    // The first value arrives in a transaction, and the second shadow gets it in its snapshot.
    for (path, value) in [("/first", "genuine"), ("/second", "")] {
        relay(&project, &ensemble, |bytes| {
            if let Some(at) = memchr::memmem::find(bytes, b"genuine") {
                bytes[at] = b'G';
            }
            true
        });
        let shadow = Shadow::start(&project, "");
        shadow.wait_for(": following", 1);
        client.create(path, value.as_bytes());
        assert_eq!(shadow.exits(1)["digests_differing"], 1);
    }
    let shadow = Shadow::start(&project, &format!("{} --keep-copy kept", server_flag(&ensemble)));
    shadow.wait_for(": following", 1);
    client.create("/large", &vec![7; 8_000_000]);
    let report = shadow.end(0);
    assert!(
        project
            .expect(&format!("snapshot summary {}", report["kept"].as_str().unwrap()), 0)
            .contains("/large")
    );
    verdict::apache_s_wrong_digests_are_excused(&ensemble, &project);
    verdict::a_lost_link_is_inconclusive(&ensemble, &project);
}

#[test]
fn one_changed_value_is_an_error_and_none_is_a_success() {
    finds_a_changed_value(Apache310);
}

#[test]
fn a_leader_that_runs_zkctl_is_refused() {
    let (ensemble, project) = (Ensemble::three("shadow-zkctl", ""), Project::empty("shadow-zkctl-operator"));
    let said = project.expect(&format!("shadow --yes {}", server_flag(&ensemble)), 8);
    assert!(said.contains("the leader runs zkctl"), "{said}");
}

/// Runs `work` while a client writes, none of whose requests may fail. No server may begin an election.
fn unnoticed<T>(ensemble: &Ensemble, work: impl FnOnce() -> T) -> T {
    let all_elections = || ensemble.servers.iter().map(elections).sum::<usize>();
    let (before, is_over) = (all_elections(), AtomicBool::new(false));
    let mut client = Client::of(ensemble.servers[ensemble.follower()].address());
    let writes = [
        (OpCode::Create, create_body("/strict", b"")),
        (OpCode::SetData, set_body("/strict", &[1; 500])),
        (OpCode::Delete, delete_body("/strict")),
    ];
    let result = thread::scope(|scope| {
        let _stop = SetWhenDropped(&is_over);
        scope.spawn(|| {
            within(Duration::from_secs(3600), || {
                assert!(client.pipeline(&writes).unwrap().iter().all(|reply| reply.err.is_ok()));
                is_over.load(Ordering::Relaxed).then_some(())
            })
        });
        work()
    });
    assert_eq!(all_elections(), before);
    result
}

/// The leader drops a stopped shadow, and does without it for a minute. Its own limits are too long for that.
fn stays_away_for_a_minute(ensemble: &Ensemble, shadow: &Shadow) {
    let leader = &ensemble.servers[ensemble.leader()];
    let is_dropped = || leader.metric("zk_learners").as_deref() == Some("2");
    until("the link is reset", is_dropped);
    assert!(within(Duration::from_secs(55), || (!ensemble.all_serve()).then_some(())).is_none());
    signal(shadow.pid(), Signal::CONT);
}

fn follows_without_harm(engine: Engine) {
    let mut ensemble = start("shadow", [engine; 3], "initLimit=100\nsyncLimit=100\n");
    let project = Project::empty("shadow-operator");
    let mut client = Client::of(ensemble.addresses()[0]);
    // More than the buffers of the sockets hold.
    (0..40).for_each(|n| client.create(&format!("/ballast{n}"), &[7; 900_000]));
    client.close();
    unnoticed(&ensemble, || {
        let (send_pid, pid) = std::sync::mpsc::channel();
        let mut received = 0;
        relay(&project, &ensemble, move |bytes| {
            received += bytes.len();
            if received > 8 << 20
                && let Ok(pid) = pid.try_recv()
            {
                freeze(pid);
            }
            true
        });
        let shadow = Shadow::start(&project, "");
        send_pid.send(shadow.pid()).unwrap();
        until("the shadow has joined", || ensemble.servers[2].metric("zk_learners").as_deref() == Some("3"));
        stays_away_for_a_minute(&ensemble, &shadow);
        shadow.wait_for(": following", 1);
        freeze(shadow.pid());
        freeze(shadow.watchdog());
        stays_away_for_a_minute(&ensemble, &shadow);
        shadow.wait_for(": following", 2);
        shadow.wait_for("the watchdog has reset its connection", 2);
        project.expect(&format!("status --server {}", ensemble.connect_string()), 0);
        // It has missed most writes.
        let report = shadow.end(1);
        assert!(
            report["snapshots"] == 3 && report["error"].to_string().contains("took the place"),
            "{report}"
        );
    });

    let writers = Writers::start(&ensemble.addresses(), 3);
    writers.wait_for(500);
    let shadow = unnoticed(&ensemble, || {
        let shadow = Shadow::start(&project, &server_flag(&ensemble));
        shadow.wait_for(": following", 1);
        writers.wait_for(1000);
        shadow
    });
    ensemble.servers[2].kill();
    shadow.wait_for(": following", 2);
    ensemble.wait_serving();
    unnoticed(&ensemble, || writers.wait_for(1000));
    writers.end();
    let report = shadow.end(0);
    println!("{engine:?}: {report}");
    assert!(report["digests_compared"].as_u64().unwrap() >= 2000, "{report}");
    finds_a_changed_value(engine);
}

#[test]
#[ignore = "pauses the shadow for two minutes: make soak"]
fn it_follows_3_8_without_harm() {
    follows_without_harm(Apache38);
}

#[test]
#[ignore = "pauses the shadow for two minutes: make soak"]
fn it_follows_3_9_without_harm() {
    follows_without_harm(Apache39);
}

#[test]
#[ignore = "pauses the shadow for two minutes: make soak"]
fn it_follows_3_10_without_harm() {
    follows_without_harm(Apache310);
}

#[test]
#[ignore = "is refused four times: make soak"]
fn it_says_which_credentials_it_lacks() {
    let project = Project::empty("shadow-credentials");
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    for password in ["right", "wrong"] {
        let own = format!("QuorumLearner {{ {module} username=\"a\" password=\"{password}\"; }};");
        project.write(password, &format!("QuorumServer {{ {module} user_a=\"right\"; }};\n{own}\n"));
    }
    let settings = format!(
        "{}sslQuorum=true\nfips-mode=false\njava.security.auth.login.config={}/right\nquorum.auth.enableSasl=true\n\
         quorum.auth.learnerRequireSasl=true\nquorum.auth.serverRequireSasl=true\n",
        lines(&make(&project.path), "ssl.quorum.", "server", "pem"),
        project.path.display()
    );
    let ensemble = one_voter(Apache39, &settings);
    let server = server_flag(&ensemble);
    let tls = |name| format!("{server} --peer-ca certificates/ca.pem --peer-cert certificates/{name}.pem");
    for (flags, advice) in [
        (server.clone(), "--peer-ca"),
        (tls("elsewhere"), "IP address"),
        (tls("server"), "--peer-jaas"),
        (tls("server") + " --peer-jaas wrong", "refused the SASL credentials"),
    ] {
        let said = project.expect(&format!("shadow --yes {flags}"), 8);
        assert!(said.contains(advice), "{said}");
    }
    project.write("zoo.cfg", &ensemble.servers[0].configuration());
    for flags in [tls("server") + " --peer-jaas right", format!("{server} --peer-config zoo.cfg")] {
        let shadow = Shadow::start(&project, &flags);
        shadow.wait_for(": following", 1);
        Client::of(ensemble.addresses()[0]).close();
        shadow.end(0);
    }
    assert_eq!(elections(&ensemble.servers[0]), 1);
}

#[test]
#[ignore = "starts three JVMs: make soak"]
fn without_consent_digests_or_an_apache_leader_there_is_no_success() {
    let (ensemble, project) =
        (one_voter(Apache39, "digest.enabled=false\n"), Project::empty("shadow-nothing"));
    let said = project.expect(&format!("shadow {}", server_flag(&ensemble)), 9);
    assert!(
        said.contains("about 1 MB") && !ensemble.servers[0].complete_log().contains("Follower sid"),
        "{said}"
    );
    let shadow = Shadow::start(&project, &server_flag(&ensemble));
    shadow.wait_for(": following", 1);
    Client::of(ensemble.addresses()[0]).create("/a", b"");
    assert!(shadow.end(1)["error"].to_string().contains("the leader sends no digests"));

    // Only the quorum port shows what this leader runs.
    let mixed = start("shadow-mixed", [Apache39, Apache39, Zkctl], "");
    let said = project.expect(&format!("shadow --yes --server {}", mixed.addresses()[0]), 8);
    assert!(said.contains("the leader runs zkctl"), "{said}");
}
