//! What clients have written reaches a terminal only with its control characters escaped, and a pipe unchanged.

use harness::command::Finished;
use harness::ensemble::{COMMON, Ensemble};
use harness::paths::zkctl;
use harness::ports::free_port;
use harness::project::Project;
use harness::server::Server;
use harness::wait::until;
use std::process::{Command, Stdio};

/// It sets the window's title, hides text, and overwrites the line.
const HOSTILE: &str = "\x1b]0;x\x07\x1b[8m\u{9b}2J\rMARK";

fn at_terminal(project: &Project, line: &str) -> String {
    let mut script = Command::new("script");
    script.args(["-qec", &format!("{} {line}", zkctl().display()), "/dev/null"]);
    script.env("SHELL", "/bin/sh").env("TERM", "xterm").env_remove("NO_COLOR");
    script.env("XDG_STATE_HOME", &project.path).current_dir(&project.path).stdin(Stdio::null());
    Finished::of(&mut script, line).stdout.replace("\r\n", "\n")
}

#[test]
fn no_command_passes_a_clients_control_characters_to_a_terminal() {
    let ensemble = Ensemble::start("escapes", |dir| vec![Server::new(dir.join("1"), free_port(), COMMON)]);
    let (server, data) = (ensemble.connect_string(), ensemble.servers[0].data().display().to_string());
    let project = Project::empty("escapes-operator");
    let [acl, value] = [&format!("digest:{HOSTILE}:nohash:r"), HOSTILE].map(serde_json::Value::from);
    let export =
        format!("zkctl-export 1\nroot /a\nznode /a\nacl world:anyone:cdrwa\nacl {acl}\ndata {value}\nend\n");
    project.write("a.zk", &export);

    let import = format!("data import a.zk --to zk://{server} -y");
    let shown = at_terminal(&project, &import);
    assert!(shown.contains("\x1b[33mwarning: "), "zkctl's own colours stay: {shown:?}");
    let mut screens = vec![shown];
    until("the log has the znode", || project.expect(&format!("txnlog dump {data}"), 0).contains("/a"));
    for line in [
        format!("shell --server {server} getAcl /a"),
        format!("shell --server {server} getAcl /a -o json"),
        format!("shell --server {server} get /a -o json"),
        format!("get /a --server {server}"),
        format!("data export {data}"),
    ] {
        screens.push(at_terminal(&project, &line));
    }
    for shown in screens {
        assert!(shown.contains("MARK"), "{shown:?}");
        assert!(
            !["\x1b]", "\x1b[8m", "\x07", "\u{9b}", "\rMARK"].iter().any(|it| shown.contains(it)),
            "{shown:?}"
        );
    }

    assert_eq!(project.run(&format!("get /a --server {server}")).stdout, HOSTILE.as_bytes());
    assert!(project.expect(&format!("shell --server {server} getAcl /a"), 0).contains(HOSTILE));
}
