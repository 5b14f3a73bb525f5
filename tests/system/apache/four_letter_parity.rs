//! Four-letter words beside Apache's own server: the same lines, whatever the server is.

use harness::client::{Client, get_body};
use harness::engine::Engine;
use harness::ensemble::{COMMON, Ensemble, three_servers};
use harness::ports::free_port;
use harness::run_dir;
use harness::server::Server;
use harness::wait::until;
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;
use zkctl::wire::acl::AclList;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::request::{CreateRequest, WatchedRequest};
use zkctl::wire::words::Mode;

/// Words whose answers must have the same lines, numbers and dates apart.
const SAME_LINES: [&str; 8] = ["ruok", "isro", "dirs", "hash", "wchs", "gtmk", "srvr", "stmk"];
/// Words that list things in no order that means anything.
const SAME_KINDS_OF_LINES: [&str; 7] = ["stat", "cons", "dump", "wchc", "wchp", "crst", "srst"];

/// Keys of Apache's `mntr` that its followers and dashboards read, on every server.
const METRICS: [&str; 38] = [
    "version",
    "server_state",
    "ephemerals_count",
    "num_alive_connections",
    "avg_latency",
    "min_latency",
    "max_latency",
    "outstanding_requests",
    "znode_count",
    "global_sessions",
    "local_sessions",
    "packets_sent",
    "packets_received",
    "connection_drop_probability",
    "watch_count",
    "auth_failed_count",
    "max_file_descriptor_count",
    "open_file_descriptor_count",
    "approximate_data_size",
    "uptime",
    "outstanding_tls_handshake",
    "looking_count",
    "digest_mismatches_count",
    "stale_sessions_expired",
    "sessionless_connections_expired",
    "connection_request_count",
    "connection_rejected",
    "bytes_received_count",
    "response_bytes",
    "proposal_count",
    "commit_count",
    "snap_count",
    "avg_fsynctime",
    "cnt_fsynctime",
    "avg_readlatency",
    "p99_readlatency",
    "avg_updatelatency",
    "p999_updatelatency",
];
/// Those of a leader.
const LEADER_METRICS: [&str; 9] = [
    "learners",
    "synced_followers",
    "synced_non_voting_followers",
    "synced_observers",
    "pending_syncs",
    "leader_uptime",
    "last_proposal_size",
    "min_proposal_size",
    "max_proposal_size",
];

/// An answer without its numbers and dates.
fn shape(answer: &str) -> Vec<String> {
    let names = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
    let line = |line: &str| {
        if line.starts_with("Zookeeper version: ") {
            return "Zookeeper version".to_owned();
        }
        if let Some((before, date)) = line.split_once(" expire at ") {
            assert!(names.iter().any(|name| date.starts_with(name)), "{line}");
            assert_eq!(date.split(' ').count(), 6, "{line}");
            return if before == "0" { String::new() } else { "# expire at DATE:".to_owned() };
        }
        let mut out = String::new();
        let mut rest = line;
        while let Some(c) = rest.chars().next() {
            let number = rest
                .strip_prefix("0x")
                .map_or(0, |hex| 2 + hex.find(|c: char| !c.is_ascii_hexdigit()).unwrap_or(hex.len()));
            let number =
                number.max(rest.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(rest.len()));
            out.push(if number > 0 { '#' } else { c });
            rest = &rest[number.max(c.len_utf8())..];
        }
        out
    };
    // `split` and not `lines`: a missing line end is a difference.
    answer.split('\n').map(line).collect()
}

/// Whether a `dump` lists as many sessions as its title counts. Apache ZooKeeper prints the sets of sessions without a lock
/// (`ExpiryQueue.dump`), and so misses a session that a follower's ping moves to a new set meanwhile.
fn lists_each_session(dump: &str) -> bool {
    let Some(title) = dump.lines().find(|line| line.starts_with("Session Sets (")) else { return true };
    let listed = dump.lines().filter(|line| line.starts_with("\t0x")).count();
    title.ends_with(&format!("/({listed}):"))
}

fn ask(server: &Server, word: &str) -> String {
    if word == "dump" && server.engine != Engine::Zkctl {
        return until("a complete dump", || server.word(word).filter(|dump| lists_each_session(dump)));
    }
    if word != "stmk" {
        return until("an answer", || server.word(word));
    }
    let mut stream = TcpStream::connect(server.address()).unwrap();
    stream.write_all(b"stmk\0\0\0\0\0\0\0\x05").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer
}

fn keys(answer: &str, divider: char) -> Vec<String> {
    answer.lines().map(|line| line.split(divider).next().unwrap().to_owned()).collect()
}

/// A session on a server with an ephemeral and watches, and enough writes for a digest to be kept.
fn occupy(server: &Server) -> Client {
    let mut client = Client::of(server.address());
    let path = format!("/e{}", server.port);
    let mut body = Vec::new();
    CreateRequest { path: &path, data: None, acl: AclList::OPEN, flags: 1, ttl_ms: None }.encode(&mut body);
    assert!(client.insist(OpCode::Create, &body).err.is_ok());
    for op in [OpCode::GetData, OpCode::GetChildren] {
        let mut body = Vec::new();
        WatchedRequest { path: "/zookeeper", watch: true }.encode(&mut body);
        assert!(client.insist(op, &body).err.is_ok());
    }
    client.set_many(&path, b"x", 130);
    assert!(client.insist(OpCode::GetData, &get_body("/")).err.is_ok());
    client
}

/// Asks both servers every word. They are in the same state.
fn compare(ours: &Server, theirs: &Server, what: &str) {
    for word in SAME_LINES {
        assert_eq!(shape(&ask(ours, word)), shape(&ask(theirs, word)), "{word} of {what}");
    }
    for word in SAME_KINDS_OF_LINES {
        let [ours, theirs] = [ours, theirs].map(|server| ask(server, word));
        let kinds = |answer: &str| BTreeSet::from_iter(shape(answer));
        assert_eq!(kinds(&ours), kinds(&theirs), "{word} of {what}:\n{ours}\n{theirs}");
    }
    assert_eq!(keys(&ask(ours, "conf"), '='), keys(&ask(theirs, "conf"), '='), "conf of {what}");
    let [ours_envi, theirs_envi] = [ours, theirs].map(|server| keys(&ask(server, "envi"), '='));
    assert_eq!(ours_envi, theirs_envi, "envi of {what}");
    assert!(ask(ours, "envi").contains("\njava.version=<NA>\n"), "envi of {what}");
}

fn compare_metrics(ours: &Server, theirs: &Server, mode: Mode) {
    let [ours, theirs] = [ours, theirs].map(|server| keys(&ask(server, "mntr"), '\t'));
    let of_leader = if mode == Mode::Leader { &LEADER_METRICS[..] } else { &[] };
    let of_peers = if mode == Mode::Standalone { &[][..] } else { &["peer_state"] };
    for key in METRICS.iter().chain(of_leader).chain(of_peers) {
        let key = format!("zk_{key}");
        assert!(theirs.contains(&key), "Apache's {mode} has no {key}");
        assert!(ours.contains(&key), "our {mode} has no {key}");
    }
}

fn standalone(name: &str, engine: Engine) -> Ensemble {
    Ensemble::start(name, |dir| {
        let mut server = Server::new(dir.join("1"), free_port(), COMMON);
        server.engine = engine;
        vec![server]
    })
}

/// Two voters and an observer.
fn ensemble(name: &str, engine: Engine) -> Ensemble {
    Ensemble::start(name, |dir| {
        let mut servers = three_servers(dir, "");
        for server in &mut servers {
            let line = |line: &str| {
                format!("{line}{}\n", if line.starts_with("server.3") { ":observer" } else { "" })
            };
            server.configure(&server.configuration().lines().map(line).collect::<String>());
            server.engine = engine;
        }
        servers
    })
}

fn in_mode(ensemble: &Ensemble, mode: Mode) -> &Server {
    until("a server of each kind", || ensemble.servers.iter().find(|server| server.mode() == Some(mode)))
}

#[test]
fn a_standalone_server_answers_as_apaches_does() {
    let (ours, theirs) =
        (standalone("words-ours", Engine::Zkctl), standalone("words-theirs", Engine::Apache39));
    let (ours, theirs) = (&ours.servers[0], &theirs.servers[0]);
    let _clients = (occupy(ours), occupy(theirs));
    compare(ours, theirs, "a standalone server");
    compare_metrics(ours, theirs, Mode::Standalone);
}

#[test]
fn leaders_followers_and_observers_answer_as_apaches_do() {
    let (mut ours, mut theirs) =
        (ensemble("words-ours", Engine::Zkctl), ensemble("words-theirs", Engine::Apache39));
    for mode in [Mode::Leader, Mode::Follower, Mode::Observer] {
        let (ours, theirs) = (in_mode(&ours, mode), in_mode(&theirs, mode));
        let _clients = (occupy(ours), occupy(theirs));
        compare(ours, theirs, &format!("a {mode}"));
        compare_metrics(ours, theirs, mode);
    }
    // Without its only follower a leader does not serve.
    for ensemble in [&mut ours, &mut theirs] {
        let follower = ensemble.follower();
        ensemble.servers[follower].kill();
    }
    let silent = |ensemble: &Ensemble| {
        let answers = |s: &&Server| s.is_running() && s.word("srvr").is_some_and(|a| a.starts_with("This"));
        ensemble.servers.iter().position(|s| answers(&s))
    };
    let ours = &ours.servers[until("our leader is silent", || silent(&ours))];
    let theirs = &theirs.servers[until("Apache's leader is silent", || silent(&theirs))];
    compare(ours, theirs, "a server without a leader");
}

/// What only zkctl answers, and where.
#[test]
fn kill_stops_a_server_only_when_it_is_allowed_by_name() {
    let mut all = Ensemble::standalone("kill-star", "");
    assert!(all.servers[0].word("kill").unwrap().contains("not in the whitelist"));
    assert!(all.servers[0].ended().is_none());
    let mut named = Ensemble::start("kill-named", |dir| {
        let lines = COMMON.replace("whitelist=*", "whitelist=*,kill");
        vec![Server::new(dir.join("1"), free_port(), &lines)]
    });
    let mut client = Client::of(named.servers[0].address());
    client.create("/kept", b"x");
    assert_eq!(named.servers[0].word("kill").as_deref(), Some("stopping\n"));
    let status = until("the server ends", || named.servers[0].ended());
    assert_eq!(status.code(), Some(0));
    named.servers[0].start();
    named.servers[0].wait_serving();
    assert_eq!(client.get("/kept").0, b"x");
}

/// Writes are in flight while nobody can decide them: a follower's without its leader, a leader's without followers.
#[test]
fn requests_in_flight_are_listed() {
    let ensemble = Ensemble::three("reqs", "");
    let leader = ensemble.leader();
    let followers: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
    for (asked, stopped) in [(followers[0], &[leader][..]), (leader, &followers[..])] {
        let server = &ensemble.servers[asked];
        let mut client = Client::of(server.address());
        client.create("/a", b"");
        assert_eq!(ask(server, "reqs"), "");
        let pids = || stopped.iter().map(|s| ensemble.servers[*s].pid());
        pids().for_each(run_dir::freeze);
        let listed = std::thread::scope(|scope| {
            scope.spawn(|| client.set("/a", b"x"));
            let listed = until("the write is listed", || server.word("reqs").filter(|a| !a.is_empty()));
            pids().for_each(|pid| run_dir::signal(pid, Signal::CONT));
            listed
        });
        let fields: Vec<&str> = listed.trim_end().split('\t').collect();
        assert!(matches!(fields[..], [_, _, "setData", "/a", _]), "{listed:?}");
    }
}
