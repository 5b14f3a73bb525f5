//! Commands that only read show the other servers while one is paused, and name that one.

use harness::project::Project;
use harness::run_dir::{freeze, signal};
use harness::top::Top;
use harness::wait::until;
use rustix::process::Signal;
use serde_json::Value;

#[test]
#[ignore = "runs many commands on real servers: make gate-slow"]
fn a_paused_follower_hides_no_other_server() {
    let project = Project::new("hung-follower");
    project.expect("deploy --yes", 0);
    project.expect("lead zk3 --yes", 0);
    let state = std::fs::read_to_string(project.node("zk1").join("run/server.json")).unwrap();
    let pid = serde_json::from_str::<Value>(&state).unwrap()["pid"].as_u64().unwrap() as u32;
    let counts = |view: &Value, at: usize| view["nodes"][at]["seconds"].as_f64() > Some(0.0);
    let mut top = Top::start(project.command("top"));
    freeze(pid);
    // This message, unlike that of a timeout, shows that the command has not waited.
    let late = "no answer after";
    top.until("the others are shown", |view| {
        view["nodes"][0]["error"].to_string().contains(late) && counts(view, 1) && counts(view, 2)
    });
    let named = format!("zk1: {late}");
    let commands: [(&str, i32, &[&str]); 9] = [
        ("status", 10, &["no answer", "2 of 3 voters serve"]),
        ("top -n 1 -d 0.1", 4, &[&named, "zk2 ", "zk3 "]),
        ("words srvr", 4, &[&named, "follower", "leader"]),
        ("tls check", 4, &[&named]),
        ("logs -n 1", 0, &["zk1", "zk2", "zk3"]),
        ("check", 0, &["does not answer"]),
        ("backup --to backups", 0, &["zk1: its server is running but does not answer"]),
        ("audit", 0, &["deploy"]),
        ("shell ls /", 0, &["[zookeeper]", "did not answer in time or did not serve"]),
    ];
    std::thread::scope(|scope| {
        for (line, code, texts) in commands {
            let project = &project;
            scope.spawn(move || {
                until(line, || {
                    let output = project.run(line);
                    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
                    println!("{line}: {}\n{said}", output.status);
                    output.status.code() == Some(code) && texts.iter().all(|text| said.contains(text))
                });
            });
        }
    });
    signal(pid, Signal::CONT);
    top.until("all are shown again", |view| (0..3).all(|at| counts(view, at)));
}
