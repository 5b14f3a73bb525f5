//! The same lines through Apache's shell and ours, each with a fresh server of the same kind: what a
//! script reads must be the same, on both streams.
//!
//! Apache ZooKeeper prints events in a thread of its own, even inside an answer. So answers and events are compared
//! apart, and blank lines, which both have, not at all.

use harness::engine::Engine;
use harness::ensemble::{COMMON, Ensemble};
use harness::ports::free_port;
use harness::server::Server;
use std::io::Write;
use std::process::{Command, Stdio};

/// Every command but reconfig, which has a test of its own. `printwatches off` comes long after the last event that is to be seen.
/// No zxid is printed after a quota is deleted: zkctl's shell takes one txn for that, and Apache's takes three.
const LINES: &str = include_str!("../../fixtures/zkcli-lines.txt");

fn fresh(engine: Engine) -> Ensemble {
    let lines = format!("{COMMON}extendedTypesEnabled=true\nclientPortAddress=127.0.0.1\n");
    Ensemble::start("shell", |dir| {
        let mut server = Server::new(dir.join("1"), free_port(), &lines);
        server.engine = engine;
        vec![server]
    })
}

/// Apache's shell: its zkCli.sh does no more than this.
fn theirs() -> Command {
    let jars = harness::paths::apache_jars();
    assert!(jars.exists(), "{} is missing: run tests/install-deps", jars.display());
    let mut command = Command::new("java");
    command.args([
        "-XX:TieredStopAtLevel=1",
        "-XX:+UseSerialGC",
        // Otherwise the JVM warns of Netty on standard error.
        "-Dsun.misc.unsafe.memory.access=allow",
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=off",
    ]);
    command.arg("-cp").arg(jars.join("*")).arg("org.apache.zookeeper.ZooKeeperMain");
    command
}

fn ours() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_zkctl"));
    command.args(["host", "cli", "--config", "none", "--"]);
    command
}

/// What a shell printed, without what differs from run to run.
#[derive(Debug, PartialEq, Eq)]
struct Streams {
    answers: Vec<String>,
    events: Vec<String>,
    errors: Vec<String>,
    code: i32,
}

fn said(mut shell: Command, server: &Server, arguments: &[&str], lines: &str) -> Streams {
    shell
        .env("TZ", "UTC")
        .env_remove("TERM")
        .args(["-server", &server.address().to_string()])
        .args(arguments);
    let mut child =
        shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    let lines = lines.to_owned();
    let writer = std::thread::spawn(move || {
        // A shell that leaves early closes the pipe.
        let _ = input.write_all(lines.as_bytes());
    });
    let output = child.wait_with_output().unwrap();
    writer.join().unwrap();
    let stable = |line: &str| match line.split_once(" = ") {
        Some((name @ ("ctime" | "mtime"), date)) => {
            let shape: Vec<usize> = date.split(' ').map(str::len).collect();
            format!("{name} = {shape:?}")
        }
        Some((name @ "ephemeralOwner", id)) if id != "0x0" => format!("{name} = a session"),
        _ if line.starts_with("Connecting to ") => "Connecting".into(),
        _ => line.to_owned(),
    };
    let lines = |text: &str| text.lines().filter(|line| !line.is_empty()).map(stable).collect();
    let (answers, events) = split_off_events(&String::from_utf8_lossy(&output.stdout));
    let errors = lines(&String::from_utf8_lossy(&output.stderr));
    Streams { answers: lines(&answers), events, errors, code: output.status.code().unwrap() }
}

/// The text without events, and the events. Each line of an event is printed in one piece, with a line break on both sides.
fn split_off_events(text: &str) -> (String, Vec<String>) {
    let text = text.replace("\nWATCHER::\n", "");
    let mut pieces = text.split("\nWatchedEvent");
    let (mut answers, mut events) = (pieces.next().unwrap().to_owned(), Vec::new());
    for piece in pieces {
        let (event, rest) = piece.split_once('\n').unwrap_or((piece, ""));
        events.push(format!("WatchedEvent{event}"));
        answers += rest;
    }
    // After `connect`, Apache's shell prints the end of the old session and the start of the new one from two threads.
    let is_of_session = |event: &String| event.contains("type:None");
    events.chunk_by_mut(|one, next| is_of_session(one) && is_of_session(next)).for_each(<[String]>::sort);
    (answers, events)
}

#[test]
fn an_event_inside_an_answer_does_not_split_it() {
    let (answers, events) = split_off_events("data\n[a\nWATCHER::\n, b\nWatchedEvent path:/a\n]\n");
    assert_eq!(answers, "data\n[a, b]\n");
    assert_eq!(events, ["WatchedEvent path:/a"]);
}

#[track_caller]
fn assert_same(what: &str, theirs: &[String], ours: &[String]) {
    if let Some(at) = (0..theirs.len().max(ours.len())).find(|at| theirs.get(*at) != ours.get(*at)) {
        let part = |lines: &[String]| lines[at.saturating_sub(5)..lines.len().min(at + 5)].join("\n");
        panic!("{what}, line {}\n--- theirs\n{}\n--- ours\n{}", at + 1, part(theirs), part(ours));
    }
}

fn compare(engine: Engine) {
    let theirs = said(theirs(), &fresh(engine).servers[0], &[], LINES);
    let ours = said(ours(), &fresh(engine).servers[0], &[], LINES);
    assert!(theirs.answers.len() > 150 && theirs.events.len() > 10, "{theirs:?}");
    assert_same("answers", &theirs.answers, &ours.answers);
    assert_same("events", &theirs.events, &ours.events);
    assert_same("errors", &theirs.errors, &ours.errors);
    assert_eq!(theirs.code, ours.code);
}

#[test]
fn zkctl_server_is_shown_alike() {
    compare(Engine::Zkctl);
}

#[test]
#[ignore = "starts JVMs: make gate-slow"]
fn apache_server_is_shown_alike() {
    compare(Engine::Apache39);
}

/// What only differs because one shell comes after the other: versions, zxids and times.
fn of_any_time(lines: Vec<String>) -> Vec<String> {
    let stable = |line: String| match line.split_once(['=', ' ']) {
        Some((name @ ("version" | "mZxid" | "mtime"), _)) => name.to_owned(),
        _ => line,
    };
    lines.into_iter().map(stable).collect()
}

#[test]
fn members_are_changed_alike() {
    let ensemble = Ensemble::three("shell-reconfig", "reconfigEnabled=true\nskipACL=yes\n");
    let files = ensemble.servers[0].configuration();
    // A follower: the shells keep their connection.
    let second = files.lines().find(|line| line.starts_with("server.2=")).unwrap();
    let port = ensemble.servers[1].address().port();
    let lines = format!(
        "reconfig -remove 2\nreconfig -add {second}:observer;{port}\nreconfig -s -add {second}:participant;{port}\n\
         reconfig -remove 1,2\nreconfig -remove x\nreconfig -v 5 -remove 2\n\
         reconfig -add server.9=127.0.0.1:1:2;3 -remove 1,2\nreconfig -add 9=127.0.0.1:1:2;3 -remove 1,2\n\
         reconfig -members server.1=127.0.0.1:1:2:observer;3\n"
    );
    let [theirs, ours] = [theirs(), ours()].map(|shell| said(shell, &ensemble.servers[0], &[], &lines));
    assert!(theirs.answers.iter().filter(|line| line.starts_with("Committed")).count() == 3, "{theirs:?}");
    assert_same("answers", &of_any_time(theirs.answers), &of_any_time(ours.answers));
    // Only ours say which arguments those are.
    let mut errors = ours.errors;
    for line in &mut errors {
        let what = "Arguments are not valid : ";
        assert!(!line.starts_with(what) || line.contains("-remove "), "{line}");
        line.truncate(if line.starts_with(what) { what.len() } else { line.len() });
    }
    assert_same("errors", &theirs.errors, &errors);
}

#[test]
#[ignore = "starts JVMs: make gate-slow"]
fn single_commands_are_alike() {
    let ensemble = fresh(Engine::Apache39);
    let server = &ensemble.servers[0];
    said(ours(), server, &["create", "/a", "some data"], "");
    for arguments in [
        &["get", "/a"][..],
        &["ls", "/"],
        &["stat", "/a"],
        &["get", "/none"],
        &["create", "/a"],
        &["create", "-s", "/none/x", "1"],
        &["-timeout", "5000", "-waitforconnection", "set", "-v", "5", "/a", "x"],
    ] {
        let both = [theirs(), ours()].map(|shell| {
            // The original may leave before its other thread has told of the connection.
            Streams { events: Vec::new(), ..said(shell, server, arguments, "") }
        });
        assert_eq!(both[0], both[1], "{arguments:?}");
    }
}
