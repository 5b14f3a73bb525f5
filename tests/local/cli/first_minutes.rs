//! What a new user reads in a pipe: the progress of a deploy, the status of a killed server, and the first mistakes.

use harness::client::{Client, create_body};
use harness::command::Finished;
use harness::log::Log;
use harness::project::Project;
use harness::run_dir::signal;
use harness::wait::until;
use jiff::{SignedDuration, Timestamp};
use rustix::process::Signal;
use std::fs::{self, File};
use std::io::Read;
use std::process::Stdio;
use zkctl::wire::opcode::OpCode;

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn a_pipe_gets_short_and_plain_output() {
    let project = Project::new("first-minutes");
    a_deploy_prints_one_line_for_each_node_and_step(&project);
    watching_sends_no_terminal_codes(&project);
    watching_ends_with_its_reader(&project);
    logs_warns_of_a_time_in_the_future(&project);
    deletions_are_reported_as_deleted(&project);
    a_killed_server_is_told_from_a_stopped_one(&project);
}

fn a_deploy_prints_one_line_for_each_node_and_step(project: &Project) {
    let said = Finished::of(&mut project.command("deploy --yes"), "deploy").expect(0).stderr;
    let (upload, start) = said.split_once("[2/2] start zk1, zk2, zk3").unwrap();
    assert_eq!(upload.matches("\n  zk1: ").count(), 1, "{said}");
    for node in ["zk1", "zk2", "zk3"] {
        assert_eq!(start.matches(&format!("\n  {node}: ")).count(), 1, "{said}");
    }
}

fn watching_sends_no_terminal_codes(project: &Project) {
    let file = project.path.join("watched");
    let mut command = project.command("status --watch --quiet");
    let mut watch = command.env("TERM", "xterm").stdout(File::create(&file).unwrap()).spawn().unwrap();
    let said = Log::file(file).wait_until("a second table begins", |said| said.matches("NODE ").count() >= 2);
    watch.kill().unwrap();
    watch.wait().unwrap();
    assert!(!said.contains('\x1b') && said.contains("\n\nNODE "), "{said:?}");
}

fn watching_ends_with_its_reader(project: &Project) {
    for format in ["table", "json"] {
        let mut command = project.command(&format!("status --watch -o {format}"));
        let mut watch = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        watch.stdout.take().unwrap().read_exact(&mut [0]).unwrap();
        until("the command has noticed the closed pipe", || watch.try_wait().unwrap().is_some());
        let ended = watch.wait_with_output().unwrap();
        let said = String::from_utf8_lossy(&ended.stderr);
        assert!(ended.status.success() && said.matches("inventory: ").count() <= 1, "{said}");
    }
}

fn logs_warns_of_a_time_in_the_future(project: &Project) {
    let warning = |since: &str| {
        let mut command = project.command(&format!("logs --since {since}"));
        // Eight hours east of UTC.
        let said = Finished::of(command.env("TZ", "CST-8"), since).expect(0).stderr;
        said.lines().find(|line| line.contains("lies in the future")).map(str::to_owned)
    };
    let an_hour_ago_there = (Timestamp::now() + SignedDuration::from_hours(7)).strftime("%Y-%m-%dT%H:%M:%S");
    assert_eq!(warning(&an_hour_ago_there.to_string()), None, "a time without a zone is local");
    assert_eq!(warning(&format!("{an_hour_ago_there}+08:00")), None);
    assert_eq!(warning("10m"), None);
    assert!(warning(&format!("{an_hour_ago_there}Z")).unwrap().ends_with("in the future"));
}

/// Progress is reported after two seconds. `delete -R` applies the same kind of plan as `--prune`, but has no `--rate` to slow it.
fn deletions_are_reported_as_deleted(project: &Project) {
    let mut client = Client::of(([127, 0, 0, 1], project.ports[0]).into());
    client.create("/many", b"");
    project.expect("data export /many --to empty.zk", 0);
    let child = |n| (OpCode::Create, create_body(&format!("/many/{n}"), b""));
    client.pipeline(&Vec::from_iter((0..30).map(child))).unwrap();
    let said = project.expect("data import empty.zk --prune --yes --no-undo --rate 10", 0);
    assert!(said.contains(" of 30 znodes deleted") && !said.contains("written"), "{said}");
}

fn a_killed_server_is_told_from_a_stopped_one(project: &Project) {
    const NOTE: &str =
        "note: zk1: its server has exited, but zkctl did not stop it; `zkctl logs zk1` may show why";
    project.expect("stop zk1 --yes", 0);
    let said = project.expect("status", 10);
    assert!(said.contains("stopped") && !said.contains("has exited"), "{said}");

    assert!(!project.expect("start zk1", 0).contains("has exited"));
    let state = fs::read(project.node("zk1").join("run/server.json")).unwrap();
    let state: serde_json::Value = serde_json::from_slice(&state).unwrap();
    signal(state["pid"].as_u64().unwrap() as u32, Signal::KILL);
    let status = || String::from_utf8_lossy(&project.run("status").stdout).into_owned();
    let said = until("zk1 is shown as stopped", || Some(status()).filter(|said| said.contains("stopped")));
    assert!(said.contains(NOTE), "{said}");
}

#[test]
fn a_missing_inventory_leads_to_init() {
    let project = Project::empty("no-inventory");
    for line in ["deploy", "deploy inventories/local.yaml", "deploy prod", "check prod.yml", "lint prod.yaml"]
    {
        let said = project.expect(line, 2);
        assert!(said.contains("`zkctl init`") && !said.contains("os error"), "{line}: {said}");
    }
}
