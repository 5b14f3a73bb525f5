//! Clients of other languages: each does its work on three servers while the leader dies.
//!
//! The servers listen as those of a local inventory do, and the clients know them as `localhost`.
//! The programs are in `tests/processes/clients`; they check for themselves. What they need comes with `tests/install-deps`.

use harness::ensemble::Ensemble;
use harness::paths::installed;
use harness::script;
use harness::trees;
use harness::wait::{DEADLINE, until, within};
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn source(name: &str) -> PathBuf {
    root().join("tests/processes/clients").join(name)
}

/// Where a compiled client goes.
fn binary(name: &str) -> PathBuf {
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("clients");
    fs::create_dir_all(&dir).unwrap();
    dir.join(name)
}

#[track_caller]
fn compile(compiler: &mut Command) {
    let name = format!("{compiler:?}");
    let done = compiler.output().unwrap_or_else(|e| panic!("{name}: {e}; run tests/install-deps"));
    assert!(done.status.success(), "{name}: {}", String::from_utf8_lossy(&done.stderr));
}

const SETTINGS: &str =
    "extendedTypesEnabled=true\nclientPortAddress=127.0.0.1\nzkctl.dualStackLoopback=true\n";

/// Completes a client's command with the servers as `localhost`, for which that client finds ::1 first.
fn through_localhost(client: &Command, ensemble: &Ensemble) -> Command {
    let hosts = ensemble.servers[0].data().with_file_name("hosts");
    fs::write(&hosts, "::1 localhost\n127.0.0.1 localhost\n").unwrap();
    let mut command = Command::new("unshare");
    command.args(["-m", "sh", "-c", r#"mount --bind "$0" /etc/hosts && exec "$@""#]).arg(hosts);
    command.arg(client.get_program()).args(client.get_args());
    command.arg(ensemble.connect_string().replace("127.0.0.1", "localhost"));
    command.envs(client.get_envs().filter_map(|(name, value)| Some((name, value?))));
    command
}

fn serve(name: &str, client: Command) {
    let mut ensemble = Ensemble::three(name, SETTINGS);
    let client = through_localhost(&client, &ensemble);
    script::run(&mut ensemble, client);
    trees::assert_equal(&ensemble);
}

#[test]
fn kazoos_recipes() {
    let mut python = Command::new(installed(root().join("target/test-venv/bin/python")));
    python.arg(source("recipes.py"));
    serve("kazoo-recipes", python);
}

#[test]
fn the_c_client() {
    let client = binary("c");
    compile(
        Command::new("cc")
            .args(["-Wall", "-Werror", "-DTHREADED", "-o"])
            .arg(&client)
            .arg(source("client.c"))
            .arg("-lzookeeper_mt"),
    );
    serve("c-client", Command::new(client));
}

#[test]
fn go_zookeeper_and_its_health_checks() {
    let client = binary("go");
    compile(Command::new("go").args(["build", "-o"]).arg(&client).current_dir(source("go")));
    serve("go-client", Command::new(client));
}

#[test]
fn a_client_for_node() {
    let mut node = Command::new("node");
    node.env("NODE_PATH", installed(root().join("target/originals/node/node_modules")))
        .arg(source("client.js"));
    serve("node-client", node);
}

/// Apache's `zkCli.sh`, as people type into it.
#[test]
fn apaches_command_line() {
    let mut ensemble = Ensemble::three("zkcli", SETTINGS);
    let jars = installed(root().join("target/originals/zookeeper-3.9"));
    let mut java = Command::new("java");
    java.args(["-Xmx128m", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=off", "-cp"])
        .arg(jars.join("*"))
        .args(["org.apache.zookeeper.ZooKeeperMain", "-waitforconnection", "-server"]);
    let mut child = through_localhost(&java, &ensemble)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut typed = child.stdin.take().unwrap();
    let (send, said) = mpsc::channel();
    for stream in [
        Box::new(child.stdout.take().unwrap()) as Box<dyn std::io::Read + Send>,
        Box::new(child.stderr.take().unwrap()),
    ] {
        let send = send.clone();
        thread::spawn(move || {
            BufReader::new(stream).lines().map_while(Result::ok).all(|line| send.send(line).is_ok())
        });
    }
    let mut answers = |command: &str, due: &str| {
        writeln!(typed, "{command}").unwrap();
        let mut seen = Vec::new();
        let answered = within(DEADLINE, || {
            let line = said.recv_timeout(DEADLINE).ok()?;
            seen.push(line);
            // While the connection is moving, a person tries again.
            if seen.last()?.contains("ConnectionLoss") {
                writeln!(typed, "{command}").unwrap();
            }
            seen.last()?.contains(due).then_some(())
        });
        assert!(answered.is_some(), "{command}: {due:?} is not in {seen:#?}");
    };
    answers("create /cli first", "Created /cli");
    answers("create -s -e /cli/e-", "Created /cli/e-0000000000");
    answers("create -c /cli/box", "Created /cli/box");
    answers("create -t 3600000 /cli/ttl", "Created /cli/ttl");
    answers("create /cli", "Node already exists: /cli");
    answers("ls /cli", "[box, e-0000000000, ttl]");
    answers("get /cli", "first");
    answers("getAcl /cli", "'world,'anyone");
    let leader = ensemble.leader();
    ensemble.servers[leader].kill();
    answers("set -s /cli second", "dataVersion = ");
    answers("get /cli", "second");
    answers("ls /cli", "[box, e-0000000000, ttl]");
    answers("stat /cli/e-0000000000", "ephemeralOwner = 0x");
    answers("deleteall /cli\nls /", "[zookeeper]");
    writeln!(typed, "quit").unwrap();
    let status = until("zkCli ends", || child.try_wait().unwrap());
    assert!(status.success(), "{status}");
}
