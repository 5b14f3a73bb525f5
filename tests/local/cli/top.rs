//! `zkctl top` on zkctl's servers: what it counts, its terminal view, and when the servers stop counting.

use harness::client::{Client, create_body, ephemeral_body, get_body, set_body};
use harness::ensemble::{COMMON, Ensemble};
use harness::ports::free_port;
use harness::project::Project;
use harness::server::Server;
use harness::top::Top;
use harness::wait::until;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::json;
use std::io::{Read as _, Write as _};
use std::net::SocketAddr;
use std::num::NonZero;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use zkctl::wire::acl::AclList;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::reply::put_multi_end;
use zkctl::wire::request::{AuthPacket, CreateRequest, MultiOp, PathIntRequest, WatchedRequest};

const SESSION: Duration = Duration::from_secs(600);
const STOPPED: &str = "stopped counting requests";

fn user(server: SocketAddr, name: &str) -> Client {
    let (mut client, mut body) = (Client::with_session(&[server], SESSION), Vec::new());
    AuthPacket { scheme: "digest", auth: format!("{name}:secret").as_bytes() }.encode(&mut body);
    client.call(OpCode::Auth, body).unwrap();
    client
}

fn watch_body(path: &str) -> Vec<u8> {
    let mut body = Vec::new();
    WatchedRequest { path, watch: true }.encode(&mut body);
    body
}

#[test]
#[ignore = "puts load on real servers: make gate-slow"]
fn ten_noisy_clients_among_a_thousand_are_named_with_their_paths() {
    const ROUNDS: usize = 10;
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit }).unwrap();
    let project = Project::new("top-noisy");
    let config = "{ maxClientCnxns: 0, maxSessionTimeout: 600000, zkctl.fronts: 2, forceSync: 'no' }";
    project.edit("manager: process", &format!("manager: process\nconfig: {config}"));
    project.expect("deploy --yes", 0);
    let server = |n: usize| SocketAddr::from(([127, 0, 0, 1], project.ports[n % 3]));
    let mut noisy: Vec<Client> = (0..10).map(|n| user(server(n), &format!("noisy{n}"))).collect();
    let mut quiet: Vec<Client> = (0..990).map(|n| Client::with_session(&[server(n)], SESSION)).collect();

    let mut top = Top::start(project.command("top"));
    // Each has a rate of its own, and every tenth request is a write.
    let per_round = |n: usize| 400 + 40 * n;
    for round in 0..ROUNDS {
        for (n, client) in noisy.iter_mut().enumerate() {
            let request = |at: usize| match format!("/noisy/{n}/item-{at:010}") {
                path if at % 10 == 9 => (OpCode::SetData, set_body(&path, b"")),
                path => (OpCode::Exists, get_body(&path)),
            };
            client.pipeline(&(0..per_round(n)).map(request).collect::<Vec<_>>()).unwrap();
        }
        for (n, client) in quiet.iter_mut().enumerate().skip(round % 5).step_by(5) {
            client.call(OpCode::Exists, get_body(&format!("/quiet/{n}"))).unwrap();
        }
    }
    top.catch_up("whoAmI", || drop(quiet[0].pipeline(&vec![(OpCode::WhoAmI, Vec::new()); 20])));

    let (clients, paths) =
        (top.sums("clients", "identity", "requests"), top.sums("paths", "path", "requests"));
    for n in 0..10 {
        let (identity, path) = (format!("digest:noisy{n}"), format!("/noisy/{n}/item-*"));
        let truth = (ROUNDS * per_round(n)) as u64;
        for counted in [clients[&identity], paths[&path]] {
            assert!(counted.abs_diff(truth) < truth / 10, "{identity}: {counted}, not {truth}");
        }
        let rows = top.views.iter().flat_map(|view| view["clients"].as_array().unwrap());
        let node = format!("zk{}", n % 3 + 1);
        rows.filter(|row| row["identity"] == identity)
            .for_each(|row| assert_eq!((&row["path"], &row["node"]), (&json!(path), &json!(node))));
    }
    let busy = top.sums("clients", "session", "requests").into_values().filter(|requests| *requests > 3000);
    assert_eq!(busy.count(), 10);
    drop(top);

    project.expect("stop zk3 --yes", 0);
    let said = project.expect("top -n 1 -d 0.1", 4);
    assert!(said.contains("zk3: the server does not run") && said.contains("OPERATION"), "{said}");
}

/// A server as a container runs it.
fn alone(name: &str) -> Ensemble {
    Ensemble::start(name, |dir| {
        let mut server =
            Server::new(dir.join("1"), free_port(), &format!("{COMMON}maxSessionTimeout=600000\n"));
        server.enable_control_socket();
        vec![server]
    })
}

/// Makes a command run as in that server's container.
fn beside(server: &Server, mut command: Command) -> Command {
    command.env("ZKCTL_RUN_DIR", server.data().with_file_name("run"));
    command
}

#[test]
fn a_light_load_is_counted_exactly_without_an_inventory() {
    let (ensemble, project) = (alone("top-alone"), Project::empty("top-nowhere"));
    let server = &ensemble.servers[0];
    let (mut writer, mut watcher) = (user(server.address(), "writer"), user(server.address(), "watcher"));
    ["/app", "/locks"].iter().for_each(|path| writer.create(path, b""));
    writer.create("/app/config", &[0; 1000]);
    // Two viewers see the same.
    let mut tops = ["top", "top --depth 1"].map(|line| Top::start(beside(server, project.command(line))));

    let mut gone = user(server.address(), "gone");
    gone.get("/app/config");
    gone.close();
    let lock = CreateRequest { path: "/locks/lock-", data: None, acl: AclList::OPEN, flags: 3, ttl_ms: None };
    let (mut create, mut multi) = (Vec::new(), Vec::new());
    lock.encode(&mut create);
    MultiOp::Check(PathIntRequest { path: "/app", value: -1 }).encode(&mut multi);
    MultiOp::Create(OpCode::Create, lock).encode(&mut multi);
    put_multi_end(&mut multi);
    writer.call(OpCode::Multi, multi).unwrap();
    for _ in 0..3 {
        watcher.call(OpCode::GetChildren, watch_body("/locks")).unwrap();
        writer.call(OpCode::Create, create.clone()).unwrap();
    }
    let mut persistent = Vec::new();
    PathIntRequest { path: "/zookeeper", value: 0 }.encode(&mut persistent);
    watcher.call(OpCode::AddWatch, persistent).unwrap();
    watcher.call(OpCode::Exists, watch_body("/absent")).unwrap();
    tops.iter_mut().for_each(|top| {
        top.catch_up("getEphemerals", || drop(writer.call(OpCode::GetEphemerals, vec![0; 4])))
    });

    let [top, shallow] = &tops;
    let paths = json!({ "/absent": 1, "/app": 1, "/app/config": 1, "/locks": 3, "/locks/lock-*": 4, "/zookeeper": 1 });
    assert_eq!(json!(top.sums("paths", "path", "requests")), paths);
    assert_eq!(shallow.sums("paths", "path", "requests")["/locks"], 7);
    assert_eq!(top.sums("paths", "path", "events")["/locks"], 3);
    assert_eq!(top.sums("clients", "identity", "events")["digest:watcher"], 3);
    assert!(top.sums("clients", "identity", "requests")["digest:gone"] >= 2);
    let operations = top.sums("operations", "operation", "requests");
    assert_eq!(["createSession", "auth", "create", "multi"].map(|name| operations[name]), [1, 1, 3, 1]);
    // The request's header, path and flag; the answer's header, data and stat.
    assert_eq!(top.sums("paths", "path", "bytes")["/app/config"], (12 + 15 + 1) + (20 + 1004 + 68));
    drop(tops);

    let output = beside(server, project.command("top -d 0.1 -o json --sort watches")).output().unwrap();
    let view: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let held = view["sessions"]
        .as_array()
        .unwrap()
        .iter()
        .map(|row| json!([row["identity"], row["watches"], row["ephemerals"]]));
    assert_eq!(held.collect::<Vec<_>>(), [json!(["digest:watcher", 2, 0]), json!(["digest:writer", 0, 4])]);
    assert!(project.expect("top --run-dir . -n 1", 1).contains("the server in . cannot be asked"));
    assert!(project.expect("top", 2).contains("no inventory"));
}

#[test]
fn viewers_are_limited_and_counting_ends_with_their_leases() {
    let ensemble = alone("top-leases");
    let server = &ensemble.servers[0];
    let ask = |line: &str| {
        until("the server has time", || {
            Some(server.admin_command(line)).filter(|said| *said != Err("the server is busy".into()))
        })
    };
    assert!(!server.complete_log().contains("counting requests"));
    (0..16).for_each(|viewer| assert!(ask(&format!("top {viewer} 3600 0")).is_ok()));
    assert!(ask("top 16 3600 0").unwrap_err().contains("16 viewers already"));
    (1..16).for_each(|viewer| assert!(ask(&format!("top-end {viewer}")).is_ok()));
    assert!(!server.complete_log().contains(STOPPED));
    assert!(ask("top 0 0 0").is_ok());
    server.wait_for_log(STOPPED);
    assert!(ask("top x").is_err());
}

#[test]
fn the_live_view_obeys_keys_and_gives_the_terminal_back() {
    let (ensemble, project) = (alone("top-live"), Project::empty("top-terminal"));
    let server = &ensemble.servers[0];
    let mut client = user(server.address(), "bob");
    client.call(OpCode::Create, create_body("/app", b"")).unwrap();
    client.call(OpCode::Create, ephemeral_body("/app/worker")).unwrap();
    let line = format!(
        "stty cols 80 rows 24; echo before; {} top -d 0.2; echo \"exit $? with $(stty -a | grep -o ' -\\?icanon')\"; read end",
        env!("CARGO_BIN_EXE_zkctl")
    );
    let mut script = beside(server, Command::new("script"));
    script
        .args(["-qefc", &line, "/dev/null"])
        .env("TERM", "xterm")
        .env("SHELL", "/bin/sh")
        .env_remove("ZKCTL_INVENTORY");
    let mut script =
        script.current_dir(&project.path).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let (mut keys, mut output) = (script.stdin.take().unwrap(), script.stdout.take().unwrap());
    let tty =
        Arc::new(Mutex::new(vt100::Parser::new(NonZero::new(24).unwrap(), NonZero::new(80).unwrap(), 0)));
    let written = Arc::clone(&tty);
    std::thread::spawn(move || {
        let mut bytes = [0; 4096];
        while let Ok(n @ 1..) = output.read(&mut bytes) {
            written.lock().unwrap().process(&bytes[..n]);
        }
    });
    for (typed, shown, hidden) in [
        ("", &["REQ/S v", "getData", "/app/worker", "digest:bob", "EPHEMERALS", "q quit"][..], "before"),
        (">", &["BYTES/S v"], "REQ/S v"),
        ("rp", &["BYTES/S ^", "/app/worker"], "OPERATION"),
        ("----", &["depth 1", "  /app"], "/app/worker"),
        ("\x03", &["before", "exit 0 with  icanon"], "q quit"),
    ] {
        keys.write_all(typed.as_bytes()).unwrap();
        until(&format!("{shown:?} after {typed:?}"), || {
            client.get("/app/worker");
            let screen = tty.lock().unwrap().screen().contents();
            shown.iter().all(|text| screen.contains(text)) && !screen.contains(hidden)
        });
    }
    keys.write_all(b"\n").unwrap();
    script.wait().unwrap();
    server.wait_for_log(STOPPED);
}
