//! This build operates ensembles whose servers and agents are an earlier release, and the last release operates those of this build.
//!
//! `make soak-releases` runs the ignored tests for each release, whose binary `ZKCTL_BEFORE` names, and
//! `make gate-releases` for the last release. The last three tests need no earlier binary.

use std::fs;
use std::net::TcpStream;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;

use harness::command::{Finished, must};
use harness::engine::build_of;
use harness::paths;
use harness::project::{INVENTORY, Project};
use harness::wait::until;
use serde_json::Value;

use crate::session::{Answer, WebUi};

const NEEDS: &str = "needs release 0.2.0 or later";

/// Commands that need ssh, which `hosts::releases` tries.
const OVER_SSH: [&str; 2] = ["import", "replace"];
/// Commands that deal with no deployed server of zkctl.
const OFFLINE: [&str; 9] =
    ["shadow", "init", "serve", "lint", "purge", "schema", "completions", "man", "health"];

/// The last release that cannot serve a command, and the exit code with which the command says so.
#[derive(Clone, Copy, PartialEq)]
enum Fails {
    Never,
    /// 29a6d4f.
    First(i32),
    /// 81ba01f.
    Second(i32),
}
use Fails::{First, Never, Second};

/// Each command, and a part of its output where it works: `{before}` and `{own}` stand for the two builds. Those that begin with `tls`
/// are tried only with `tls: auto`.
const COMMANDS: &[(&str, &str, Fails)] = &[
    ("status", "{before}", Never),
    ("check", "ready", Never),
    ("render", "server.3=", Never),
    ("logs -n 5", " zk3 ", Never),
    ("words mntr", "zk_server_state", Never),
    ("words cons", "zk3: ", First(4)),
    ("log-level info", "zk3: ", First(4)),
    ("snapshot take", "/snapshot.", First(4)),
    ("tls check", "TLS", Never),
    ("tls client anna", "x509:", Never),
    ("tls rotate --yes", "healthy", Never),
    ("tls rotate --finish --force --yes", "healthy", Never),
    ("top -n 1", "zk3 ", First(4)),
    ("exec -- uname", "Linux", Never),
    ("shell create /kept value", "Created /kept", Never),
    ("bench --mix set -n 50 -c 1 --warm-up 0 --yes", "set", Never),
    ("backup --to backups", "znodes", Never),
    ("data du /", "/kept", Never),
    ("data du / --to-time now", "/kept", Never),
    ("txnlog dump --path /kept", "/kept", Never),
    ("data find / --open-acl", "/kept", Never),
    ("data export /kept --to kept.zk", "kept", Never),
    ("data import kept.zk --to /copied --yes", "/copied", Never),
    ("data copy /kept /again --yes", "/again", Never),
    ("data diff /kept /again", "", Never),
    ("create -p /short/lived one", "/short/lived", Never),
    ("set /short/lived two", "version 1", Never),
    ("ls /short", "lived", Never),
    ("delete -R /short --yes", "2 deleted", Never),
    ("recover", "zkctl recover /short", Never),
    ("recover /kept --to-time now --yes", "nothing to do", Never),
    ("recover /short --yes", "2 created", Never),
    ("get /short/lived", "two", Never),
    ("lead zk1", "leads", First(8)),
    ("stop zk2 --yes", "stopped", Never),
    ("start", "healthy", Never),
    ("restart --yes", "healthy", Never),
    ("deploy --yes", "healthy", Never),
    ("deploy --dry-run --exit-code", "nothing to change", Never),
    ("shell set /kept changed", "", Never),
    ("restore {backup} --yes --confirm local", "healthy", Never),
    ("shell get /kept", "value", Never),
    ("add-observer zk3 --yes", "2 of 2 voters", Never),
    ("promote zk3 --yes", "3 of 3 voters", Never),
    ("add zk4 --host 127.0.0.1 {ports} --yes", "4 of 4 voters", Never),
    ("remove zk4 --yes", "3 of 3 voters", Never),
    ("migrate --to zkctl --dry-run", "", Never),
    ("audit", "restart", Never),
    ("upgrade --yes", "healthy", Never),
    ("status", "{own}", Never),
    ("upgrade --dry-run --binary {binary}", "zk3", Never),
    ("rollback --yes", "healthy", Never),
    ("status", "{before}", Never),
    // A revocation would refuse the rollback to 0.1.0.
    ("tls revoke anna --yes", "", Second(4)),
    ("move inventories/new.yaml --from inventories/local.yaml --yes", "healthy", First(8)),
    ("shell get /kept", "value", Never),
    ("destroy --data --yes --confirm local", "removed", Never),
];

fn programs(project: &Project) -> PathBuf {
    project.node(".zkctl/programs")
}

static OWN_BUILD: LazyLock<String> = LazyLock::new(|| build_of(&paths::zkctl()));

/// The agents of this build on the project's host.
fn own_agents(project: &Project) -> Vec<PathBuf> {
    let all = fs::read_dir(programs(project)).into_iter().flatten().flatten();
    let is_own = |name: &str| name.ends_with(OWN_BUILD.split_once('+').unwrap().1);
    all.filter(|entry| is_own(entry.file_name().to_str().unwrap())).map(|entry| entry.path()).collect()
}

fn remove_own_agents(project: &Project) {
    own_agents(project).into_iter().for_each(|agent| fs::remove_dir_all(agent).unwrap());
}

fn run(project: &Project, line: &str) -> Finished {
    Finished::of(&mut project.command(line), line)
}

fn earlier_release() -> String {
    std::env::var("ZKCTL_BEFORE").expect("ZKCTL_BEFORE names an earlier release")
}

/// Whether the earlier release is 29a6d4f, which has no TLS and no control socket.
fn is_first() -> bool {
    !must(&earlier_release(), &["--help"]).contains("log-level")
}

fn deployed_by_earlier_release(name: &str, settings: &str, lines: &str) -> Project {
    let project = Project::new(name);
    project.edit(
        "nodes:",
        &format!("config: {{ 4lw.commands.whitelist: '*', preAllocSize: 64, {settings} }}\n{lines}nodes:"),
    );
    let mut deploy = Command::new(earlier_release());
    deploy.args(["deploy", INVENTORY, "--yes"]).current_dir(&project.path);
    Finished::of(&mut deploy, "deploy, of the earlier release").expect(0);
    // The command `logs` must show a line of each node.
    for node in ["zk1", "zk2", "zk3"] {
        project.log(node).wait_for("INFO");
    }
    project
}

/// Replaces the placeholders of `COMMANDS`, and writes the inventory that `move` needs.
fn prepare(project: &Project, line: &str) -> String {
    let port = project.ports[0] + 30;
    let ports = format!("--client-port {port} --quorum-port {} --election-port {}", port + 1, port + 2);
    if line.starts_with("move") {
        let old = fs::read_to_string(project.path.join(INVENTORY)).unwrap();
        let ports =
            format!("client_port: {}, quorum_port: {}, election_port: {}", port + 10, port + 11, port + 12);
        let head = old.split_once("nodes:").unwrap().0;
        let new = format!("{head}nodes:\n  - {{ name: zk5, id: 5, host: 127.0.0.1, {ports} }}\n");
        project.write("inventories/new.yaml", &new);
    }
    let backup = fs::read_dir(project.path.join("backups")).into_iter().flatten().flatten().next();
    let backup = backup.map(|file| file.path().display().to_string()).unwrap_or_default();
    line.replace("{ports}", &ports).replace("{backup}", &backup).replace("{binary}", &earlier_release())
}

fn try_web_ui(project: &Project) {
    let port = project.ports[0] + 100;
    let ui = WebUi::start(project, port);
    let sessions = if is_first() { NEEDS } else { "\"problems\":[]" };
    for (path, part) in [
        ("/api/ensemble", "healthy"),
        ("/api/children?path=/", "zookeeper"),
        ("/api/sessions?count=10", sessions),
        ("/api/changes", "\"changes\""),
    ] {
        let body = Answer::to(port, path, "", &ui.cookie).body;
        assert!(body.contains(part), "{path}: {body}");
    }
}

fn try_every_command(project: &Project, has_tls: bool) {
    try_web_ui(project);
    let (is_first, before) = (is_first(), build_of(earlier_release().as_ref()));
    for (line, part, fails) in COMMANDS.iter().filter(|(line, ..)| has_tls || !line.starts_with("tls")) {
        // Each command meets the hosts as the earlier release left them.
        remove_own_agents(project);
        let done = run(project, &prepare(project, line));
        let (code, part) = match fails {
            First(code) if is_first => (*code, NEEDS),
            Second(code) if before.contains("zkctl.0.1.0+") => (*code, NEEDS),
            _ => (0, *part),
        };
        done.expect(code).says(&part.replace("{before}", &before).replace("{own}", &OWN_BUILD));
    }
}

#[test]
#[ignore = "needs an earlier release: ZKCTL_BEFORE"]
fn every_command_works_or_names_the_release_that_it_needs() {
    let project = deployed_by_earlier_release("earlier", "", "");
    let help = project.expect("--help", 0);
    let listed = help.split_once("\nOptions").unwrap().0.lines().filter_map(|line| line.strip_prefix("  "));
    for name in listed.filter_map(|line| line.split(' ').next()).filter(|name| !name.is_empty()) {
        let is_tried = ["ui", "watch"].contains(&name)
            || COMMANDS.iter().any(|(line, ..)| line.split(' ').next() == Some(name));
        assert!(
            is_tried || OVER_SSH.contains(&name) || OFFLINE.contains(&name),
            "`zkctl {name}` needs a line in COMMANDS"
        );
    }
    try_every_command(&project, false);
}

#[test]
#[ignore = "needs an earlier release: ZKCTL_BEFORE"]
fn with_tls_every_command_works_or_names_the_release_that_it_needs() {
    if !is_first() {
        return try_every_command(&deployed_by_earlier_release("earlier-tls", "", "tls: auto\n"), true);
    }
    let project = deployed_by_earlier_release("earlier-tls", "", "");
    project.edit("nodes:", "tls: auto\nnodes:");
    run(&project, "deploy --yes").expect(8).says(&format!("TLS {NEEDS}"));
    run(&project, "tls check").expect(4).says(NEEDS);
    run(&project, "logs").expect(0);
    run(&project, "upgrade --yes").expect(0);
    run(&project, "deploy --yes").expect(0).says("TLS between servers: required");
    for line in ["rollback --yes".to_owned(), format!("upgrade --yes --binary {}", earlier_release())] {
        run(&project, &line)
            .expect(8)
            .says("ignores `sslQuorum`, so the downgrade would change who can connect");
    }
}

#[test]
#[ignore = "needs an earlier release: ZKCTL_BEFORE"]
fn writes_are_proven_while_local_clients_hold_all_connections() {
    let settings = "maxClientCnxns: 4, nio.sessionlessCnxnTimeout: 600000";
    let project = deployed_by_earlier_release("earlier-crowded", settings, "");
    let servers = project.servers().into_iter().flat_map(|server| vec![server; 8]);
    let _held: Vec<TcpStream> = servers.map(|server| TcpStream::connect(server).unwrap()).collect();
    let status = run(&project, "status").expect(0);
    status.says("writes are acknowledged");
    // From 0.2.0 on, the agent on the host is exempt from the limit.
    assert_eq!(status.both().contains("copying zkctl"), status.both().contains("zkctl.0.1.0+"));
    remove_own_agents(&project);
    run(&project, "restart --yes").expect(0).says("healthy: 3 of 3 voters serve");
}

#[test]
#[ignore = "needs an earlier release: ZKCTL_BEFORE"]
fn the_last_releases_operator_works_with_the_agent_of_this_build() {
    let earlier = PathBuf::from(earlier_release());
    if !build_of(&earlier).contains("zkctl.0.6.") {
        return;
    }
    let project = Project::new("earlier-operator");
    project.expect("deploy inventories/local.yaml --yes", 0);
    let by_earlier = |line: &str| Finished::of(&mut project.command_of(&earlier, line), line);
    for (line, part) in [("status", "healthy"), ("words srvr", "Zxid"), ("logs -n 5", " zk3 ")] {
        by_earlier(line).expect(0).says(part);
    }
    by_earlier("check").expect(8).says("a later zkctl gave the ensemble a secret");

    // The agent packs these two facts into `apache_files`.
    let pid = || {
        let state = fs::read(project.node("zk2").join("run/server.json")).unwrap();
        serde_json::from_slice::<Value>(&state).unwrap()["pid"].to_string()
    };
    fs::create_dir(project.node("zk1").join("data/version-2/zkctl.truncated.1")).unwrap();
    must("kill", &["-KILL", &pid()]);
    until("the earlier release notices the exit", || {
        by_earlier("status").both().contains("zkctl did not stop it")
    });
    for status in [by_earlier("status"), run(&project, "status")] {
        status.says("zkctl.truncated.1 contains writes").says("zkctl did not stop it");
    }

    for line in ["start", "stop zk3 --yes", "start", "restart --yes"] {
        by_earlier(line).expect(0);
    }
    assert_eq!(
        fs::read_dir(programs(&project)).unwrap().count(),
        1,
        "the earlier release has used its own agent"
    );
    run(&project, "deploy --dry-run --exit-code").expect(0).says("nothing to change");
}

/// Every command on a host runs under `timeout`. This one records the size of its arguments, which sudo would log.
const COUNTING_TIMEOUT: &str = r#"#!/bin/sh
printf %s "$*" | wc -c >>"$0.log"
PATH=${PATH#*:} exec timeout "$@"
"#;

#[test]
fn the_current_agent_is_asked_by_one_short_command() {
    let project = Project::new("short-survey");
    project.expect("deploy inventories/local.yaml --yes", 0);
    project.write("counting", COUNTING_TIMEOUT);
    let timeout = project.path.join("tools/timeout");
    must("install", &["-D", project.path.join("counting").to_str().unwrap(), timeout.to_str().unwrap()]);
    let path = format!("{}/tools:{}", project.path.display(), std::env::var("PATH").unwrap());
    // A query may time out on a busy machine, and is then repeated.
    until("a healthy status takes one command", || {
        let log = timeout.with_extension("log");
        fs::write(&log, "").unwrap();
        let status = Finished::of(project.command("status").env("PATH", &path), "status");
        let log = fs::read_to_string(log).unwrap();
        assert!(log.lines().all(|bytes| bytes.trim().parse::<usize>().unwrap() < 5000), "{log}");
        status.code == 0 && log.lines().count() == 1
    });
}

/// An agent of the previous schema, which does not know two requests. `$0` is its path.
const EARLIER_AGENT: &str = r#"#!/bin/sh
if [ "$1" = probe ]; then
  "$0.real" "$@" | sed 's/^{"schema":[0-9]*,/{"schema":3,/'
  exit
fi
request=$(cat)
case $request in '{"ReadLog"'* | '{"Survey"'*) echo 'zkctl: the request is not understood: unknown variant' >&2; exit 2 ;; esac
printf %s "$request" | "$0.real" "$@"
"#;

#[test]
fn an_earlier_agent_is_asked_and_replaced_only_where_it_cannot_answer() {
    let project = Project::new("stand-in");
    let text = fs::read_to_string(project.path.join(INVENTORY)).unwrap();
    let one_node = text.split_once("  - { name: zk2").unwrap().0;
    project.write(INVENTORY, &one_node.replace("nodes:", "tls: auto\nnodes:"));
    project.expect("deploy inventories/local.yaml --yes", 0);
    // A query may time out on a busy machine.
    let says = |line: &str, code: i32, part: &str| {
        until(&format!("zkctl {line} says `{part}`"), || {
            let done = run(&project, line);
            done.code == code && done.both().contains(part)
        });
    };
    let own = own_agents(&project).remove(0);
    let release = own.file_name().unwrap().to_str().unwrap();
    says("status -o json", 0, &format!("\"build\": \"{release}\""));

    remove_own_agents(&project);
    let agent = programs(&project).join("0.1.0-0123456789ab/zkctl");
    project.write("agent", EARLIER_AGENT);
    // A process that another thread starts would inherit a file that this one has open for writing.
    must("install", &["-D", project.path.join("agent").to_str().unwrap(), agent.to_str().unwrap()]);
    symlink(paths::zkctl(), agent.with_extension("real")).unwrap();
    for (line, part) in [
        ("words srvr", "Zxid"),
        ("log-level info", "zk1: "),
        ("snapshot take", "/snapshot."),
        ("tls check", "TLS"),
        ("restart --dry-run", "copy zkctl to zk1"),
    ] {
        says(line, 0, part);
    }
    assert!(!own.exists());
    says("logs", 0, " zk1 ");
    assert!(own.exists());

    // As the first release leaves a host: without an agent, and with fewer facts in the state file.
    fs::remove_dir_all(programs(&project)).unwrap();
    let file = project.node("zk1").join("run/server.json");
    let written = fs::read_to_string(&file).unwrap();
    let mut state: Value = serde_json::from_str(&written.replace(release, "0.1.0-0123456789ab")).unwrap();
    state["settings_sha256"] = Value::Null;
    fs::write(&file, format!("{state:#}")).unwrap();
    says("status", 0, "+0123456789ab");
    // `status` copies one if a query has timed out.
    remove_own_agents(&project);
    says("log-level info", 4, &format!("zk1: its server is release 0.1.0-0123456789ab, and this {NEEDS}"));
    assert!(!own.exists());
    says("words srvr", 0, "Zxid");
    assert!(own.exists());
}

#[test]
#[ignore = "rotates a CA: make gate-releases"]
fn a_rollback_that_would_let_refused_clients_in_is_refused() {
    let project = Project::new("downgrade");
    let text = fs::read_to_string(project.path.join(INVENTORY)).unwrap();
    let one_node = text.split_once("  - { name: zk2").unwrap().0;
    project
        .write(INVENTORY, &one_node.replace("nodes:", "tls: auto\nconfig: { multiRead.maxOps: 9 }\nnodes:"));
    project.expect("deploy inventories/local.yaml --yes", 0);
    let (node, earlier) = (project.node("zk1"), "releases/0.1.0-0123456789ab");
    fs::create_dir(node.join(earlier)).unwrap();
    symlink(paths::zkctl(), node.join(earlier).join("zkctl")).unwrap();
    symlink(earlier, node.join("previous")).unwrap();

    let flags = node.join("run/script-settings.json");
    fs::write(&flags, r#"[["zookeeper.ssl.server.trustStore.location", "/clients.pem"]]"#).unwrap();
    run(&project, "rollback --yes").expect(8).says("first remove -Dzookeeper.ssl.server.trustStore.location");
    fs::write(&flags, "[[").unwrap();
    run(&project, "rollback --yes").expect(8).says("script-settings.json: the file is corrupt");
    fs::remove_file(flags).unwrap();

    project.expect("tls revoke app --yes", 0);
    run(&project, "rollback --yes").expect(8).says("CN=app is revoked");
    project.expect("tls rotate --yes", 0);
    project.expect("tls rotate --finish --force --yes", 0);
    run(&project, "rollback --dry-run").expect(0).says("ignores `multiRead.maxOps`");
}
