//! SIGTERM in every phase, for a server that is PID 1 of a container. The kernel drops a signal that it does not handle.

use harness::client::{Client, create_body};
use harness::command::must;
use harness::ensemble::{COMMON, Ensemble, three_servers};
use harness::ports::free_port;
use harness::run_dir::{fresh_dir, signal};
use harness::server::Server;
use harness::strace::Strace;
use harness::wait::until;
use rustix::process::Signal;
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use zkctl::wire::opcode::OpCode;

fn alone(name: &str) -> Ensemble {
    let dir = fresh_dir(name);
    let server = Server::new(dir.join("1"), free_port(), COMMON);
    Ensemble::of(dir, vec![server])
}

fn start(server: &mut Server) {
    server.run_under(&["unshare", "--pid", "--mount-proc", "--kill-child"]);
    server.start();
}

#[track_caller]
fn assert_stops(server: &mut Server) {
    let child = |process: fs::DirEntry| {
        let status = fs::read_to_string(process.path().join("status")).ok()?;
        let pid = process.file_name().to_str()?.parse().ok()?;
        status.contains(&format!("\nPPid:\t{}\n", server.pid())).then_some((pid, status))
    };
    let (pid, status) = fs::read_dir("/proc").unwrap().flatten().find_map(child).unwrap();
    assert!(status.lines().any(|line| line.starts_with("NSpid:") && line.ends_with("\t1")), "{status}");
    signal(pid, Signal::TERM);
    assert_eq!(until("SIGTERM ends the server", || server.ended()).code(), Some(0));
    let log = server.complete_log();
    assert!(log.contains("stopping: received SIGTERM"), "{log}");
    assert!(!log.contains("has not stopped within"), "{log}");
}

/// Makes a file that blocks whatever opens it, like a file server that hangs.
fn hanging_file(path: &Path) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    must("mkfifo", &[path.to_str().unwrap()]);
}

#[test]
fn while_it_reads_its_configuration() {
    let mut ensemble = alone("term-config");
    let server = &mut ensemble.servers[0];
    hanging_file(&server.data().join("myid"));
    start(server);
    server.wait_for_log("configuration: ");
    assert_stops(server);
}

#[test]
fn while_it_loads_its_database() {
    let mut ensemble = alone("term-load");
    let server = &mut ensemble.servers[0];
    hanging_file(&server.database().join("snapshot.1"));
    start(server);
    until("it has locked its directory", || server.database().join("zkctl.lock").exists());
    assert_stops(server);
    assert!(!server.complete_log().contains("database: zxid"));
}

#[test]
fn while_it_retries_a_port() {
    let dir = fresh_dir("term-port");
    let servers = three_servers(&dir, "electionPortBindRetry=0\n");
    let mut ensemble = Ensemble::of(dir, servers);
    let server = &mut ensemble.servers[0];
    let configuration = server.configuration();
    let own = configuration.lines().find(|line| line.starts_with("server.1=")).unwrap();
    let _taken = TcpListener::bind(format!("127.0.0.1:{}", own.rsplit(':').next().unwrap())).unwrap();
    start(server);
    server.wait_for_log("trying again every second");
    assert_stops(server);
}

#[test]
fn while_it_serves() {
    let mut ensemble = alone("term-serve");
    start(&mut ensemble.servers[0]);
    ensemble.servers[0].wait_serving();
    assert_stops(&mut ensemble.servers[0]);
}

#[test]
#[ignore = "waits 8 s for the limit of a stop"]
fn while_its_disk_hangs() {
    let mut ensemble = Ensemble::standalone("term-disk", "");
    let server = &mut ensemble.servers[0];
    let mut client = Client::of(server.address());
    let strace = Strace::of_log(
        server.pid(),
        "fdatasync",
        "delay_enter=600s",
        &server.data().with_file_name("strace"),
    );
    let writer = std::thread::spawn(move || client.call(OpCode::Create, create_body("/a", b"")).is_ok());
    until("a sync hangs", || !strace.lines().is_empty());
    signal(server.pid(), Signal::TERM);
    server.wait_for_log("has not stopped within");
    // A traced process ends only when its tracer lets it.
    drop(strace);
    assert_eq!(until("it exits", || server.ended()).code(), Some(0));
    assert!(!writer.join().unwrap(), "the write was not acknowledged");
}
