//! Top shows who writes, and Changes shows the commands that undo deletions.

use std::process::Command;

use serde_json::json;

use super::{BOB, Scene, create_jobs};
use crate::ui::look;
use harness::client::{delete_body, ephemeral_body, get_body, multi_body};
use harness::command::Finished;
use harness::wait::until;
use zkctl::wire::opcode::OpCode;
use zkctl::wire::request::{MultiOp, PathIntRequest};

pub(super) fn top_counts_writes(scene: &Scene) {
    let (browser, mut reader, mut writer) = (&scene.browser, scene.client(), scene.client());
    ["/read", "/written"].iter().for_each(|path| writer.create(path, b""));
    let mut ranks_first = |path: &str| {
        until(&format!("the client of {path} ranks first"), || {
            reader.pipeline(&vec![(OpCode::GetData, get_body("/read")); 10]).unwrap();
            writer.set("/written", b"");
            browser.run("return document.querySelector('.clients-list [data-label=Path]')?.textContent")
                == path
        });
    };
    scene.visit("top");
    ranks_first("/read");
    browser.click("Writes/s");
    ranks_first("/written");
    look(browser, "top-writes");
    browser.click("Pause");
    scene.has_state("Paused");
    browser.click("Resume");
    scene.has_state("Live");
}

pub(super) fn changes_shows_commands_that_work(scene: &Scene) {
    let (project, browser, mut client) = (&scene.project, &scene.browser, scene.client());
    let run = |command: &str, flags: &str| {
        let line = format!("\"$0\" {} {flags}", command.strip_prefix("zkctl ").unwrap());
        let zkctl = project.command("help");
        let mut shell = Command::new("sh");
        shell.args(["-c", &line]).arg(zkctl.get_program()).env("HOME", &project.path);
        Finished::of(&mut shell, &line).expect(0).stdout
    };
    let commands = |path: &str| -> Vec<String> {
        let script = format!(
            "const rows = [...document.querySelectorAll('tbody th')].filter((head) => head.textContent.startsWith({}));
             return rows.flatMap((head) => [...head.querySelectorAll('.command')]).map((command) => command.textContent)",
            json!(path)
        );
        serde_json::from_value(browser.run(&script)).unwrap()
    };
    create_jobs(&mut client, "/jobs", 20);
    client
        .pipeline(&Vec::from_iter((0..20).map(|n| (OpCode::Delete, delete_body(&format!("/jobs/job-{n}"))))))
        .unwrap();
    client.insist(OpCode::Create, &ephemeral_body("/lease"));
    client.insist(OpCode::Delete, &delete_body("/lease"));
    client.create("/kept", b"");
    let failing = ["/kept", "/missing"].map(|path| MultiOp::Delete(PathIntRequest { path, value: -1 }));
    client.call(OpCode::Multi, multi_body(&failing)).unwrap();
    project.expect(&format!("shell create /guarded x {BOB},world:anyone:r"), 0);
    for line in ["create /guarded/key x", "delete /guarded/key"] {
        project.expect(&format!("shell --auth digest:bob:secret {line}"), 0);
    }

    scene.visit("changes");
    browser.sees("20 children deleted");
    browser.sees("/guarded is protected. Add --auth");
    browser.sees("For older deletions");
    look(browser, "changes-grouped");
    assert_eq!(commands("/lease"), [""; 0]);
    assert_eq!(commands("/kept"), [""; 0]);
    run(&commands("/guarded/key")[0], "--auth digest:bob:secret --yes");
    let [list] = &commands("/jobs")[..] else { panic!("not one command: {:?}", commands("/jobs")) };
    let listed = run(list, "");
    let undo = listed.lines().find_map(|line| Some(&line[line.find("zkctl recover /jobs ")?..])).unwrap();
    run(undo, "--yes");
    client.sync();
    assert_eq!(client.get("/jobs").1.num_children, 20);

    // At most 4 MB of each of three log files are read.
    client.insist(OpCode::Create, &ephemeral_body("/old-lease"));
    (0..14).for_each(|_| client.set("/kept", &vec![1; 1_000_000]));
    client.insist(OpCode::Delete, &delete_body("/old-lease"));
    client.create("/new", b"");
    client.insist(OpCode::Delete, &delete_body("/new"));
    let doubts = "return [...document.querySelectorAll('tbody th')]
        .filter((head) => head.textContent.includes('do not show whether it was ephemeral')).map((head) => head.firstChild.data)";
    until("the deletion is shown", || commands("/new").len() == 1);
    assert_eq!(browser.run(doubts), json!(["/old-lease"]));
    look(browser, "changes-unknown-kind");
}
