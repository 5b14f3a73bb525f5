//! What monitoring reads by HTTP, beside Apache's own server: the metrics for Prometheus, and the admin server's commands.

use harness::certificates;
use harness::client::{Client, get_body};
use harness::engine::Engine;
use harness::ensemble::{COMMON, Ensemble, three_servers};
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::wait::until;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use zkctl::wire::acl::AclList;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::request::{CreateRequest, WatchedRequest};
use zkctl::wire::words::Mode;

const PROVIDER: &str =
    "metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n";

/// A server's setting, by its zoo.cfg.
pub(crate) fn port_of(server: &Server, key: &str) -> u16 {
    let text = server.configuration();
    text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('=')?.parse().ok()).unwrap()
}

/// Status and body of an answer; `None` if there is none.
pub(crate) fn get(port: u16, path: &str) -> Option<(u16, String)> {
    request(port, &format!("GET {path} HTTP/1.0\r\nHost: localhost"))
}

/// The same for any method and headers.
fn request(port: u16, head: &str) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    write!(stream, "{head}\r\n\r\n").ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
}

pub(crate) fn metrics(server: &Server) -> String {
    let port = port_of(server, "metricsProvider.httpPort");
    until("the page with the metrics", || get(port, "/metrics").filter(|(status, _)| *status == 200)).1
}

pub(crate) fn ask(server: &Server, command: &str) -> Value {
    let (port, path) = (port_of(server, "admin.serverPort"), format!("/commands/{command}"));
    let (_, body) = until("an answer of the admin server", || get(port, &path));
    serde_json::from_str(&body).unwrap_or_else(|e| panic!("{command}: {e}: {body}"))
}

pub(crate) fn monitored(mut servers: Vec<Server>, engine: Engine) -> Vec<Server> {
    for server in &mut servers {
        let ports =
            format!("{PROVIDER}metricsProvider.httpPort={}\nadmin.serverPort={}\n", free_port(), free_port());
        server.configure(&format!("{}{ports}admin.enableServer=true\n", server.configuration()));
        server.engine = engine;
    }
    servers
}

fn standalone(name: &str, engine: Engine) -> Ensemble {
    Ensemble::start(name, |dir| monitored(vec![Server::new(dir.join("1"), free_port(), COMMON)], engine))
}

/// Two voters and an observer.
fn ensemble(name: &str, engine: Engine) -> Ensemble {
    Ensemble::start(name, |dir| {
        let servers = three_servers(dir, "");
        for server in &servers {
            let role = |line: &str| if line.starts_with("server.3") { ":observer" } else { "" };
            let lines = server.configuration();
            let lines = lines.lines().map(|line| format!("{line}{}\n", role(line)));
            server.configure(&lines.collect::<String>());
        }
        monitored(servers, engine)
    })
}

fn in_mode(ensemble: &Ensemble, mode: Mode) -> &Server {
    until("a server of each kind", || ensemble.servers.iter().find(|server| server.mode() == Some(mode)))
}

/// A session on a server with an ephemeral and a watch, and enough writes for a digest to be kept.
fn occupy(server: &Server) -> Client {
    let mut client = Client::of(server.address());
    let path = format!("/e{}", server.port);
    let mut body = Vec::new();
    CreateRequest { path: &path, data: None, acl: AclList::OPEN, flags: 1, ttl_ms: None }.encode(&mut body);
    assert!(client.insist(OpCode::Create, &body).err.is_ok());
    let mut body = Vec::new();
    WatchedRequest { path: "/zookeeper", watch: true }.encode(&mut body);
    assert!(client.insist(OpCode::GetData, &body).err.is_ok());
    client.set_many(&path, b"x", 130);
    assert!(client.insist(OpCode::GetData, &get_body("/")).err.is_ok());
    client
}

/// Every metric with its type and its samples, labels that name a znode or a server apart.
fn families(page: &str) -> BTreeMap<String, (String, BTreeSet<String>)> {
    let mut all = BTreeMap::new();
    let mut last = String::new();
    for line in page.lines() {
        if let Some(family) = line.strip_prefix("# TYPE ") {
            let (name, kind) = family.split_once(' ').unwrap();
            last = name.to_owned();
            all.insert(last.clone(), (kind.to_owned(), BTreeSet::new()));
        } else if !line.starts_with('#') {
            let (sample, value) = line.rsplit_once(' ').unwrap();
            assert!(value.parse::<f64>().is_ok(), "{line}");
            // Java's client library writes a comma after the last label.
            let sample = sample.replace(",}", "}");
            all.get_mut(&last).unwrap().1.insert(sample);
        }
    }
    all
}

/// What the page of tables says of each metric.
fn documented(page: &str) -> BTreeMap<&str, &str> {
    let (_, part) = page.split_once("\n## Comparison with Apache ZooKeeper\n").unwrap();
    let part = part.split("\n## ").next().unwrap();
    let rows = part.lines().filter_map(|line| line.strip_prefix("| ")?.strip_suffix(" |"));
    let names = rows.flat_map(|row| {
        let (names, answer) = row.split_once(" | ").unwrap();
        names.split(", ").map(move |name| (name, answer))
    });
    names.collect()
}

fn compare_metrics(ours: &Server, theirs: &Server, mode: Mode) {
    let tables = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/reference/metrics.md");
    let tables = fs::read_to_string(tables).unwrap();
    let documented = documented(&tables);
    let pages = [ours, theirs].map(metrics);
    let helps = pages[0].lines().filter_map(|line| line.strip_prefix("# HELP ")?.split_once(' '));
    let bare = helps.filter(|(_, help)| !help.ends_with('.'));
    let mut wrong: Vec<_> = bare.map(|(name, _)| format!("{name}: no help text")).collect();
    let [ours, theirs] = pages.map(|page| families(&page));
    for (name, (kind, samples)) in theirs.iter().filter(|(name, _)| !name.starts_with("jvm_")) {
        let answer = documented.get(name.as_str()).copied().unwrap_or("not documented");
        match ours.get(name) {
            Some(_) if !answer.starts_with("same") => {
                wrong.push(format!("{name}: {answer}, and zkctl has it"))
            }
            Some((own_kind, own)) if own_kind != kind || own != samples => {
                wrong.push(format!("{name}: {own_kind} {own:?} instead of {kind} {samples:?}"));
            }
            // `namespace_metrics` compares these.
            None if answer.contains("zkctl.metrics.namespaces") => {}
            None if !answer.starts_with("absent") && !answer.starts_with("planned") => {
                wrong.push(format!("{name}: {answer}, and zkctl lacks it"));
            }
            _ => {}
        }
    }
    for name in ours.keys().filter(|name| !theirs.contains_key(*name)) {
        if documented.get(name.as_str()).is_none_or(|answer| !answer.starts_with("only zkctl")) {
            wrong.push(format!("{name}: Apache's {mode} does not have it"));
        }
    }
    assert!(wrong.is_empty(), "metrics of a {mode}:\n{}", wrong.join("\n"));
}

#[test]
fn metrics_have_the_names_types_and_quantiles_of_apaches() {
    let (ours, theirs) =
        (standalone("metrics-ours", Engine::Zkctl), standalone("metrics-theirs", Engine::Apache39));
    let (ours, theirs) = (&ours.servers[0], &theirs.servers[0]);
    let _clients = (occupy(ours), occupy(theirs));
    compare_metrics(ours, theirs, Mode::Standalone);
    compare_commands(ours, theirs, Mode::Standalone);
}

#[test]
#[ignore = "starts an ensemble with JVMs: make gate-slow"]
fn leaders_followers_and_observers_are_monitored_as_apaches_are() {
    let (ours, theirs) =
        (ensemble("monitored-ours", Engine::Zkctl), ensemble("monitored-theirs", Engine::Apache39));
    for mode in [Mode::Leader, Mode::Follower, Mode::Observer] {
        let (ours, theirs) = (in_mode(&ours, mode), in_mode(&theirs, mode));
        let _clients = (occupy(ours), occupy(theirs));
        compare_metrics(ours, theirs, mode);
        compare_commands(ours, theirs, mode);
    }
}

/// Commands whose answers must have the same fields.
const COMMANDS: [&str; 21] = [
    "configuration",
    "connections",
    "dirs",
    "dump",
    "environment",
    "get_trace_mask",
    "hash",
    "initial_configuration",
    "is_read_only",
    "last_snapshot",
    "leader",
    "observers",
    "ruok",
    "server_stats",
    "stats",
    "voting_view",
    "watch_summary",
    "watches",
    "watches_by_path",
    "zabstate",
    "no_such_command",
];

/// Fields of Apache's answers that tests/system/apache/comparisons.md calls absent.
const ABSENT_FIELDS: [&str; 12] = [
    "reachable_address",
    "all_reachable_addresses",
    "all_reachable_addresses_or_all",
    "reachable_or_one",
    "remote_socket_address of an observer",
    "established of an observer",
    "queued_packets of an observer",
    "queued_packets_size of an observer",
    "packets_received of an observer",
    "packets_sent of an observer",
    "requests of an observer",
    "last_zxid of an observer",
];

/// The fields of a value with the kinds of their values. Keys that are numbers or paths count as one.
fn fields(value: &Value, at: &str, found: &mut BTreeSet<String>) {
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(values) => {
            values.iter().for_each(|value| fields(value, &format!("{at}[]"), found));
            "list"
        }
        Value::Object(entries) => {
            for (key, value) in entries {
                let suffix = if at.ends_with(".observers[]") { " of an observer" } else { "" };
                let is_absent = ABSENT_FIELDS.contains(&format!("{key}{suffix}").as_str());
                let is_data = key.starts_with('/') || key.parse::<i64>().is_ok();
                let key = if is_data { "*" } else { key };
                if !is_absent {
                    fields(value, &format!("{at}.{key}"), found);
                }
            }
            "object"
        }
    };
    found.insert(format!("{at}: {kind}"));
}

fn compare_commands(ours: &Server, theirs: &Server, mode: Mode) {
    let mut wrong = Vec::new();
    for command in COMMANDS {
        let [ours, theirs] = [ours, theirs].map(|server| {
            let mut found = BTreeSet::new();
            fields(&ask(server, command), "", &mut found);
            found
        });
        let (more, less): (Vec<_>, Vec<_>) =
            (ours.difference(&theirs).collect(), theirs.difference(&ours).collect());
        // Apache's members of an ensemble forget their configuration.
        let is_better = command == "initial_configuration" && mode != Mode::Standalone;
        let differs = !more.is_empty() || !less.is_empty();
        if differs && !is_better {
            wrong.push(format!("{command} has {more:?} and not {less:?}"));
        }
    }
    assert!(wrong.is_empty(), "commands of a {mode}:\n{}", wrong.join("\n"));
}

/// The largest resident memory of a server that hostile clients ask, in bytes.
const RESIDENT_MAX: u64 = 40 << 20;

/// Clients that say nothing, say too much, or read nothing keep nobody else from the metrics, and take no memory.
#[test]
fn hostile_http_clients_hold_up_nobody() {
    let ensemble = standalone("hostile-http", Engine::Zkctl);
    let server = &ensemble.servers[0];
    let ports = ["metricsProvider.httpPort", "admin.serverPort"].map(|key| port_of(server, key));
    let mut held = Vec::new();
    for port in ports {
        for nth in 0..100 {
            let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
            stream.set_write_timeout(Some(Duration::from_millis(200))).unwrap();
            let _ = match nth % 3 {
                0 => Ok(()),
                1 => stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: "),
                // No line of this request ever ends.
                _ => stream.write_all(&vec![b'x'; 1 << 20]),
            };
            held.push(stream);
        }
    }
    let began = Instant::now();
    assert!(metrics(server).contains("\nznode_count 5.0\n"));
    assert!(ask(server, "ruok")["error"].is_null());
    assert!(began.elapsed() < Duration::from_secs(40), "{:?}", began.elapsed());
    let began = Instant::now();
    Client::of(server.address()).create("/a", b"x");
    assert!(began.elapsed() < Duration::from_secs(2), "{:?}", began.elapsed());
    let resident: u64 = server.metric("zk_resident_bytes").unwrap().parse().unwrap();
    assert!(resident < RESIDENT_MAX, "{resident}");
}

#[test]
fn an_admin_server_changes_nothing() {
    let ensemble = standalone("admin-refusals", Engine::Zkctl);
    let server = &ensemble.servers[0];
    let _client = occupy(server);
    let port = port_of(server, "admin.serverPort");
    for command in ["stat_reset", "crst", "snapshot", "restore", "set_trace_mask?traceMask=5"] {
        assert_eq!(get(port, &format!("/commands/{command}")).unwrap().0, 403, "{command}");
    }
    let received = ask(server, "srvr")["server_stats"]["packets_received"].as_i64();
    assert!(received > Some(130), "{received:?}");
    assert_eq!(ask(server, "gtmk")["tracemask"], 306);
    assert_eq!(get(port, "/none").unwrap().0, 404);
    assert_eq!(get(port, "http://localhost/commands/ruok").unwrap().0, 200, "as a proxy asks");
    assert_eq!(request(port, "GET /commands/ruok HTTP/1.0\nHost: localhost").unwrap().0, 200, "bare LF");
    let listed = get(port, "/commands").unwrap().1;
    assert!(listed.contains("<a href=\"/commands/zabstate\">zabstate</a>"), "{listed}");
}

/// Apache's server lets those in who name the super user, or an address that an ACL names.
#[test]
fn no_header_opens_the_admin_server() {
    let lines = format!("admin.enableServer=true\nadmin.serverPort={}\n", free_port());
    let ensemble = Ensemble::standalone("admin-headers", &lines);
    let port = port_of(&ensemble.servers[0], "admin.serverPort");
    until("the admin port is open", || get(port, "/commands/ruok"));
    for command in ["snapshot", "restore"] {
        for header in ["Host: localhost", "X-Forwarded-For: 127.0.0.1", "Authorization: digest super:secret"]
        {
            for method in ["GET", "POST"] {
                let head = format!("{method} /commands/{command}?streaming=true HTTP/1.0\r\n{header}");
                let (status, body) = request(port, &head).unwrap();
                assert!((400..500).contains(&status), "{head}: {status} {body}");
            }
        }
    }
}

/// The answer is longer than what is kept in memory, and comes in pieces that curl puts together.
#[test]
fn a_long_answer_comes_whole() {
    const PATHS: usize = 20_000;
    let ensemble = standalone("long-json", Engine::Zkctl);
    let server = &ensemble.servers[0];
    let mut client = Client::of(server.address());
    let watched = |nth: usize| {
        let mut body = Vec::new();
        WatchedRequest { path: &format!("/watched-{nth}"), watch: true }.encode(&mut body);
        (OpCode::Exists, body)
    };
    for from in (0..PATHS).step_by(1000) {
        client.pipeline(&(from..from + 1000).map(watched).collect::<Vec<_>>()).unwrap();
    }
    let url = format!("http://127.0.0.1:{}/commands/watches_by_path", port_of(server, "admin.serverPort"));
    let answer = Command::new("curl").args(["--silent", "--show-error", "--fail", &url]).output().unwrap();
    assert!(answer.status.success(), "{answer:?}");
    let json: Value = serde_json::from_slice(&answer.stdout).unwrap();
    assert_eq!(json["path_to_session_ids"].as_object().unwrap().len(), PATHS);
}

/// The status that curl gets, or its exit code if it gets none.
fn curl(made: &Path, url: &str, options: &[&str]) -> Result<String, Option<i32>> {
    let mut curl = Command::new("curl");
    curl.current_dir(made).args(["--silent", "--output", "answer", "--write-out", "%{http_code}"]);
    let done = curl.args(["--cacert", "ca.pem", url]).args(options).output().unwrap();
    if done.status.success() { Ok(String::from_utf8(done.stdout).unwrap()) } else { Err(done.status.code()) }
}

#[test]
#[ignore = "takes a minute or more: make gate-slow"]
fn the_admin_server_speaks_tls_as_apaches() {
    let made = certificates::make(&fresh_dir("https-certificates"));
    let keys = certificates::lines(&made, "ssl.quorum.", "server", "p12");
    let own = ["--cert", "client.crt", "--key", "client.key"];
    for engine in [Engine::Zkctl, Engine::Apache39] {
        for (setting, plain, without, with) in [
            ("admin.portUnification=true\n", true, true, true),
            ("admin.forceHttps=true\n", false, true, true),
            ("admin.forceHttps=true\nadmin.needClientAuth=true\n", false, false, true),
        ] {
            let port = free_port();
            let lines = format!("{COMMON}{keys}{setting}admin.enableServer=true\nadmin.serverPort={port}\n");
            let ensemble = Ensemble::start("https", |dir| {
                let mut server = Server::new(dir.join("1"), free_port(), &lines);
                server.engine = engine;
                vec![server]
            });
            let at = |scheme: &str| format!("{scheme}://127.0.0.1:{port}/commands/ruok");
            until("the admin server is up", || TcpStream::connect(("127.0.0.1", port)).ok());
            let is_answered =
                |scheme, options: &[&str]| curl(&made, &at(scheme), options) == Ok("200".into());
            let found = (is_answered("http", &[]), is_answered("https", &[]), is_answered("https", &own));
            assert_eq!(found, (plain, without, with), "{engine:?}: {setting}");
            drop(ensemble);
        }
    }
}

#[test]
fn connections_to_the_port_with_tls_are_listed_apart() {
    let made = certificates::make(&fresh_dir("secure-connections-certificates"));
    let (secure, admin) = (free_port(), free_port());
    let tls = certificates::lines(&made, "ssl.", "server", "p12");
    let lines =
        format!("secureClientPort={secure}\nadmin.enableServer=true\nadmin.serverPort={admin}\n{tls}");
    let ensemble = Ensemble::standalone("secure-connections", &lines);
    let server = &ensemble.servers[0];
    let _plain = Client::of(server.address());
    let mut client = certificates::connect(&made, "client", secure, "127.0.0.1");
    for command in ["connections", "stats"] {
        let count = |answer: &Value, key: &str| answer[key].as_array().unwrap().len();
        until("both connections are listed", || {
            let answer = ask(server, command);
            let counts = ["connections", "secure_connections"].map(|key| count(&answer, key));
            (counts == [1, 1]).then_some(())
        });
    }
    client.kill().unwrap();
    client.wait().unwrap();
}

#[test]
fn a_taken_port_is_opened_when_it_is_free() {
    let taken = TcpListener::bind(("0.0.0.0", 0)).unwrap();
    let port = taken.local_addr().unwrap().port();
    let lines = format!("{PROVIDER}metricsProvider.httpPort={port}\n");
    let ensemble = Ensemble::standalone("taken-port", &lines);
    let server = &ensemble.servers[0];
    server.wait_for_log("cannot bind the metrics port");
    drop(taken);
    assert!(metrics(server).contains("# TYPE uptime gauge"));
}
