//! Local servers that are not where the inventory puts them, or that zkctl has not started.

use std::fs;
use std::process::{Command, Stdio};

use harness::command::program;
use harness::project::Project;
use harness::wait::until;

#[track_caller]
fn assert_fails(project: &Project, line: &str, code: i32, part: &str) {
    let output = project.run(line);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(code) && said.contains(part), "{line}: {}\n{said}", output.status);
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn other_paths_do_not_hide_a_local_ensemble() {
    let project = Project::new("elsewhere");
    project.expect("deploy --yes", 0);
    let text = fs::read_to_string(project.path.join("inventories/local.yaml")).unwrap();

    project.write("copy.yaml", &text.replace("../.zkctl/local", "copy"));
    assert_fails(&project, "deploy -i copy.yaml --yes", 1, "the name `local` is taken");
    assert_fails(&project, "destroy -i copy.yaml --confirm local", 8, "the name `local` is taken");

    let clone = Project::empty("elsewhere-clone");
    let base = project.path.join("next-base").display().to_string();
    clone.write("inventories/local.yaml", &text.replace("../.zkctl/local", &base));
    assert_fails(&clone, "stop --yes", 8, "but the inventory names");
    project.expect("status", 0);
}

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn stop_fails_on_a_server_that_was_started_by_hand() {
    let project = Project::new("by-hand");
    project.expect("deploy --yes", 0);
    project.expect("stop zk3 --yes", 0);
    let mut serve = Command::new(program());
    serve
        .arg("serve")
        .arg(project.node("zk3").join("conf/zoo.cfg"))
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    let mut server = serve.spawn().unwrap();
    let port = project.servers()[2].1;
    until("it listens", || std::net::TcpStream::connect(("127.0.0.1", port)).is_ok());

    let output = project.run("stop zk3 --yes");
    server.kill().and_then(|()| server.wait()).unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(
        !output.status.success() && said.contains(&format!("still runs as process {}", server.id())),
        "{said}"
    );
}
