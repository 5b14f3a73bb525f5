//! What the image needs of a server, without a container: the probes, the JSON log, an admin port without the web UI, and SASL in the
//! commands.

use harness::client::Client;
use harness::command::Finished;
use harness::ensemble::three_servers;
use harness::paths::zkctl;
use harness::ports::free_port;
use harness::run_dir::{freeze, fresh_dir};
use harness::server::Server;
use harness::wait::until;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

/// Runs a command as in a container with this run directory.
fn run(run_dir: &Path, line: &str, password: &str) -> Finished {
    let mut command = Command::new(zkctl());
    command.args(line.split(' ')).env("ZKCTL_RUN_DIR", run_dir).env("ZKCTL_PASSWORD", password);
    Finished::of(command.current_dir(run_dir.parent().unwrap()), line)
}

#[track_caller]
fn wait_for(run_dir: &Path, line: &str, code: i32, says: &str) {
    until(&format!("{line}: {says}"), || {
        let done = run(run_dir, line, "");
        done.code == code && done.both().contains(says)
    });
}

#[test]
fn live_needs_no_quorum_and_ready_does() {
    let dir = fresh_dir("health");
    let (mut servers, run_dir) = (three_servers(&dir, ""), dir.join("run"));
    let by_port = format!("--server {}", servers[0].address());
    run(&run_dir, "health --live", "").expect(1).says("no server runs");
    servers[0].environment = vec![("ZKCTL_RUN_DIR", run_dir.clone()), ("ZKCTL_LOG_FORMAT", "json".into())];
    servers[0].start();
    wait_for(&run_dir, "health --live", 0, "live: it is not synchronized");
    wait_for(&run_dir, "health --ready", 1, "not ready: it is not synchronized");
    wait_for(&run_dir, &format!("health --live {by_port}"), 0, "live: ");
    wait_for(&run_dir, &format!("health --ready {by_port}"), 1, "not synchronized");

    servers[1].environment = vec![("ZKCTL_RUN_DIR", run_dir.clone())];
    assert!(servers[1].start_and_fail().refusal().contains("its own ZKCTL_RUN_DIR"));
    servers[1].environment.clear();
    servers[1..].iter_mut().for_each(Server::start);
    wait_for(&run_dir, "health --ready", 0, "ready: ");
    wait_for(&run_dir, &format!("health {by_port}"), 0, "ready: ");

    let log = servers[0].complete_log();
    freeze(servers[0].pid());
    run(&run_dir, "health --live --timeout 100ms", "").expect(1).says("no answer within 100 ms");
    servers[0].kill();
    run(&run_dir, "health --live", "").expect(1).says("no server runs");
    for line in log.lines() {
        let line: serde_json::Value = serde_json::from_str(line).unwrap_or_else(|_| panic!("{log}"));
        assert!(["time", "level", "message"].iter().all(|key| line[key].is_string()), "{line}");
    }
}

#[test]
fn an_admin_port_can_do_without_the_web_ui() {
    let port = free_port();
    let mut server = Server::new(
        fresh_dir("no-ui"),
        free_port(),
        &format!("admin.serverPort={port}\nzkctl.admin.webUi=false\n"),
    );
    server.start();
    Client::of(server.address()).close();
    for (path, status) in [("/commands/ruok", "200"), ("/", "404"), ("/api/znode?path=/", "404")] {
        until(path, || {
            let (mut stream, mut answer) = (TcpStream::connect(("127.0.0.1", port)).ok()?, String::new());
            stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).ok()?;
            stream.read_to_string(&mut answer).ok()?;
            (answer.split(' ').nth(1)? == status).then_some(())
        });
    }
}

#[test]
fn shell_and_bench_authenticate_by_sasl() {
    let dir = fresh_dir("sasl-user");
    let (jaas, run_dir) = (dir.join("jaas.conf"), dir.join("run"));
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    fs::write(&jaas, format!("Server {{ {module} user_bob=\"bob secret\"; }};")).unwrap();
    fs::write(dir.join("password"), "\u{feff}bob secret\r\n").unwrap();
    let lines = format!(
        "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\nsessionRequireClientSASLAuth=true\n\
         java.security.auth.login.config={}\nmaxSessionTimeout=60000\n",
        jaas.display()
    );
    let mut server = Server::new(dir.join("server"), free_port(), &lines);
    server.environment = vec![("ZKCTL_RUN_DIR", run_dir.clone())];
    server.start();
    server.wait_serving();
    let bench = "bench -c 3 -k 5 -n 30 --warm-up 0 -o json --user bob";
    for (line, password, is_ok, says) in [
        ("shell --user bob whoami", "bob secret", true, "sasl: bob"),
        ("shell --user bob --password-file password whoami", "loses", true, "sasl: bob"),
        ("shell --user bob whoami", "wrong", false, "SASL authentication failed"),
        ("shell --user bob whoami", "", false, "--user needs a password"),
        (bench, "bob secret", true, "\"errors\": {}"),
        (bench, "wrong", false, "SASL authentication failed"),
    ] {
        until(&format!("{line}: {says}"), || {
            let done = run(&run_dir, line, password);
            (done.code == 0) == is_ok && done.both().contains(says)
        });
    }
}
