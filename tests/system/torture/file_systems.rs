//! File systems that lack an optional feature, as CIFS, FUSE and VM shares do. strace gives their answers to a server.

use harness::client::Client;
use harness::command::require_root_and;
use harness::engine::Engine;
use harness::ensemble::{COMMON, Ensemble};
use harness::ports::free_port;
use harness::run_dir::fresh_dir;
use harness::server::Server;
use harness::wait::until;
use std::fs;
use std::path::PathBuf;
use zkctl::runtime::exit_code;

fn alone(name: &str, lines: &str) -> Ensemble {
    require_root_and(&["strace"]);
    let dir = fresh_dir(name);
    let server = Server::new(dir.join("1"), free_port(), &format!("{COMMON}{lines}"));
    Ensemble::of(dir, vec![server])
}

/// Lets these calls fail from the next start on; `more` are further arguments of strace. Returns strace's log.
fn fail(server: &mut Server, calls: &str, errno: &str, more: &[&str]) -> PathBuf {
    let log = server.data().with_file_name("strace");
    let (trace, inject) = (format!("-etrace={calls}"), format!("-einject={calls}:error={errno}"));
    // With -D the server keeps the process id.
    let strace = ["strace", "-D", "-f", "--seccomp-bpf", &trace, &inject, "-o", log.to_str().unwrap()];
    server.run_under(&[&strace, more].concat());
    log
}

/// Writes enough for several log segments and snapshots, and reads it after a restart. Returns the log of the first life.
fn serves_and_keeps_its_data(server: &mut Server, is_exercised: impl Fn() -> bool) -> String {
    server.enable_control_socket();
    server.start();
    server.wait_serving();
    let (mut client, value) = (Client::of(server.address()), vec![7; 200_000]);
    client.create("/a", b"");
    until("the missing feature was needed", || {
        client.set_many("/a", &value, 12);
        is_exercised()
    });
    server.admin_command("snapshot").unwrap();
    assert_eq!(server.stop().1.code(), Some(0));
    let log = server.complete_log();
    server.start();
    server.wait_serving();
    assert_eq!(Client::of(server.address()).get("/a").0, value);
    log
}

#[test]
fn a_server_runs_without_optional_features_and_warns_once() {
    const DIRECTORY: &str = "cannot fsync the directory";
    for (calls, errno, lines, warning) in [
        ("fsync", "EINVAL", "", Some(DIRECTORY)),
        ("fsync", "EOPNOTSUPP", "dataLogDir=log\n", Some(DIRECTORY)),
        ("flock", "ENOLCK", "dataLogDir=log\n", Some("nothing keeps a second server")),
        ("flock", "ENOSYS", "", Some("nothing keeps a second server")),
        ("statfs", "ENOSYS", "", Some("cannot measure the free space")),
        ("fsync,fdatasync", "EINVAL", "forceSync=no\n", Some("cannot fsync files")),
        // Nothing is lost without these.
        ("fdatasync", "ENOSYS", "", None),
        ("fallocate", "EINVAL", "", None),
        ("?chmod,fchmod,fchmodat", "EPERM", "", None),
    ] {
        let mut ensemble = alone("features", lines);
        let server = &mut ensemble.servers[0];
        let trace = fail(server, calls, errno, &[]);
        let log =
            serves_and_keeps_its_data(server, || fs::read_to_string(&trace).unwrap().contains("(INJECTED)"));
        let warnings = log.lines().filter(|line| line.contains("WARN") && line.contains("cannot "));
        match warning {
            Some(warning) => {
                assert_eq!(warnings.filter(|line| line.contains(warning)).count(), 1, "{calls}: {log}")
            }
            None => assert_eq!(warnings.count(), 0, "{calls}: {log}"),
        }
    }
}

#[test]
fn apache_zookeeper_needs_no_directory_fsync_either() {
    let mut ensemble = alone("apache-fsync", "");
    let server = &mut ensemble.servers[0];
    let database = server.database();
    fail(server, "fsync", "EINVAL", &["-P", database.to_str().unwrap()]);
    for (engine, path) in [(Engine::Apache39, "/apache"), (Engine::Zkctl, "/zkctl")] {
        server.engine = engine;
        server.start();
        server.wait_serving();
        let mut client = Client::of(server.address());
        client.create(path, b"kept");
        assert_eq!(client.get("/apache").0, b"kept");
        server.kill();
    }
}

#[test]
fn a_real_error_of_an_optional_call_stays_fatal() {
    for (calls, errno, named) in [
        ("fsync", "EIO", "Input/output error"),
        ("flock", "EIO", "cannot lock"),
        ("fsync,fdatasync", "EINVAL", "set forceSync=no"),
    ] {
        let mut ensemble = alone("fatal", "");
        fail(&mut ensemble.servers[0], calls, errno, &[]);
        let ended = ensemble.servers[0].start_and_fail();
        assert_eq!(ended.code, Some(exit_code::DATA_DIR.into()), "{}", ended.said);
        assert!(ended.refusal().contains(named) && !ended.refusal().contains("owner"), "{}", ended.said);
    }
}

/// ramfs has neither direct I/O, nor fallocate, nor a size.
#[test]
fn a_server_runs_on_ramfs() {
    let mut ensemble = alone("ramfs", "");
    let server = &mut ensemble.servers[0];
    server.run_under(&["unshare", "--mount", "sh", "-c", r#"mount -t ramfs none data && exec "$@""#, "sh"]);
    server.start();
    server.wait_serving();
    let (mut client, value) = (Client::of(server.address()), vec![7; 200_000]);
    client.create("/a", b"");
    client.set_many("/a", &value, 20);
    assert_eq!(client.get("/a").0, value);
    server.wait_for_log("its file system reports no size");
}

#[test]
fn a_server_runs_without_its_control_socket() {
    let mut ensemble = alone("no-socket", "");
    let server = &mut ensemble.servers[0];
    server.enable_control_socket();
    // No socket can be bound there, as on a file system that has none.
    let socket = server.data().with_file_name("run").join(zkctl::wire::order::SOCKET);
    fs::create_dir_all(socket).unwrap();
    server.start();
    server.wait_serving();
    server.wait_for_log("this server cannot accept admin commands");
}
