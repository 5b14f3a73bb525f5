//! `data import` and `data copy` in `zkctl audit`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;

use harness::client::Client;
use harness::command::Finished;
use harness::ensemble::Ensemble;
use harness::project::{INVENTORY, Project};
use harness::wait::until;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

fn last(project: &Project, arguments: &str) -> Value {
    project.json(&format!("audit -n 1{arguments}"))["commands"][0].take()
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn imports_and_copies_are_recorded_with_their_result_and_without_passwords() {
    let project = Project::new("data-audit");
    project.expect("deploy -y", 0);
    let mut client = Client::of(([127, 0, 0, 1], project.ports[0]).into());
    ["/a", "/a/b", "/many"].iter().for_each(|path| client.create(path, b"value"));
    (0..200).for_each(|n| client.create(&format!("/many/{n}"), b""));

    // What changes nothing is not recorded.
    for (line, code) in
        [("export /a --to a.zk", 0), ("copy /a /c --dry-run", 0), ("copy /a /c", 9), ("import a.zk -y", 0)]
    {
        project.expect(&format!("data {line}"), code);
    }
    assert_eq!(last(&project, "")["command"], "zkctl deploy -y");

    let own = format!("zk://127.0.0.1:{}/e", project.ports[1]);
    for line in [
        "data import a.zk --to /c -y --auth digest:bob:hunter2",
        "data copy /a /d -y --auth=digest:bob:hunter2 --target-auth digest:eve:hunter2",
        &format!("data copy /a {own} -y"),
        &format!("data copy /a {}2 -y", own.replace("127.0.0.1", "localhost")),
    ] {
        project.expect(line, 0);
        let entry = last(&project, "");
        assert_eq!(entry["command"], format!("zkctl {}", line.replace("hunter2", "(hidden)")));
        assert!(entry["steps"][0].as_str().unwrap().ends_with(": create 2, change 0 and delete 0 znodes"));
        assert!(entry["ended"].is_string() && entry["failure"].is_null(), "{entry}");
        assert_eq!(last(&project, " zk2"), entry, "the host has it too");
    }
    assert!(!fs::read_to_string(project.path.join(".zkctl/audit.log")).unwrap().contains("hunter2"));

    project.expect("shell create /closed x world:anyone:r", 0);
    project.expect("data copy /a /closed/a -y", 1);
    assert!(last(&project, " zk2")["failure"].as_str().unwrap().contains("lacks the permission CREATE"));

    // The first is interrupted between two batches, the second while it waits for its hosts.
    for (line, begun) in [("data copy /many /slow -y --rate 100", "/slow/0"), ("exec -- sleep 5", "")] {
        let mut child = project.command(line).stderr(Stdio::null()).spawn().unwrap();
        let log = || fs::read_to_string(project.path.join(".zkctl/audit.log")).unwrap();
        until("it is recorded", || log().contains(line));
        until("it writes", || {
            begun.is_empty()
                || client
                    .insist(zkctl::wire::opcode::OpCode::Exists, &harness::client::get_body(begun))
                    .err
                    .is_ok()
        });
        kill_process(Pid::from_child(&child), Signal::INT).unwrap();
        assert_eq!(child.wait().unwrap().code(), Some(130));
        let entry = last(&project, "");
        assert_eq!(
            (&entry["command"], &entry["failure"]),
            (&format!("zkctl {line}").into(), &"interrupted".into())
        );
    }
}

#[test]
fn without_ssh_the_project_has_the_record() {
    let (project, ensemble) =
        (Project::empty("data-audit-no-ssh"), Ensemble::standalone("data-audit-server", ""));
    let address = ensemble.servers[0].address();
    Client::of(address).create("/a", b"");
    let node = format!("{{ name: zk1, id: 1, host: 127.0.0.1, client_port: {} }}", address.port());
    project.write(
        INVENTORY,
        &format!("cluster: prod\nconfig: {{ standaloneEnabled: true }}\nnodes:\n- {node}\n"),
    );
    let path = format!("{}/bin:{}", project.path.display(), std::env::var("PATH").unwrap());
    let run = |line: &str| Finished::of(project.command(line).env("PATH", &path), line);
    // One ssh is refused, and the other one never gets an answer.
    for (top, login) in
        [("/hangs", "exec sleep 30"), ("/refused", "echo 'Permission denied (publickey).' >&2; exit 255")]
    {
        project.write(
            "bin/ssh",
            &format!("#!/bin/sh\ncase \" $* \" in *' -G '* | *' -V '*) exit 0 ;; esac\n{login}\n"),
        );
        fs::set_permissions(project.path.join("bin/ssh"), fs::Permissions::from_mode(0o755)).unwrap();
        let done = run(&format!("data copy /a {top} -y")).expect(0);
        done.says("the audit log on 127.0.0.1 could not be written").says("1 created");
        assert!(done.took.as_secs() < 25, "{:?}", done.took);
    }
    let shown = run("audit").expect(4);
    shown.says("zkctl data copy /a /hangs -y\n  /hangs: create 1, change 0 and delete 0 znodes\n  done\n");
    shown.says("zkctl data copy /a /refused -y");

    // Another ensemble's changes are not this one's.
    project.edit(&address.port().to_string(), "1");
    let copy_to = |top: &str| run(&format!("data copy zk://{address}/a zk://{address}{top} -y")).expect(0);
    copy_to("/other");
    assert!(!fs::read_to_string(project.path.join(".zkctl/audit.log")).unwrap().contains("/other"));

    // With an inventory that cannot be used, nobody knows whose change it is.
    project.write(INVENTORY, "nodes: [");
    copy_to("/invalid").says("`zkctl audit` will not show this change: the inventory ");
    project.write(".zkctl/current", "/missing.yaml\n");
    copy_to("/missing").says("will not show this change: .zkctl/current names /missing.yaml");
    let refused = run("recover /a").expect(2);
    assert!(!refused.says("names /missing.yaml").both().contains("--server"), "{}", refused.both());
}
