//! How commands are started on a host, here on this machine.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::PermissionsExt as _;
use std::process::Stdio;

use harness::command::Finished;
use harness::project::Project;
use harness::run_dir::signal;
use harness::wait::until;
use rustix::process::Signal;

fn script(project: &Project, name: &str, text: &str) {
    project.write(name, &format!("#!/bin/sh\n{text}\n"));
    fs::set_permissions(project.path.join(name), fs::Permissions::from_mode(0o755)).unwrap();
}

#[test]
fn one_word_is_a_line_for_sh_and_several_are_arguments() {
    let project = Project::new("exec-words");
    script(&project, "my tools/hello; x", "echo hello");
    for (words, code, printed) in [
        (&["printf 'root\\ndata\\n' | grep data"][..], 0, "zk1: data\n"),
        (&["echo a; exit 3"], 3, "zk1: a\n"),
        (&["echo", "a | b", "$HOME"], 0, "zk1: a | b $HOME\n"),
        (&["my tools/hello; x"], 0, "zk1: hello\n"),
        (&["no-such-command"], 127, ""),
    ] {
        let done = Finished::of(project.command("exec zk1 --").args(words), "exec").expect(code);
        assert_eq!(done.stdout, printed, "{words:?}");
    }
}

/// Ctrl-C also reaches a child that has not left zkctl's process group yet. The first sh here meets that fate.
#[test]
fn an_interrupt_that_reaches_a_new_child_is_no_failure_of_the_host() {
    let project = Project::new("exec-interrupt");
    let path = format!("{}/bin:{}", project.path.display(), std::env::var("PATH").unwrap());
    for (victims, code) in [("$$", 0), ("$PPID $$", 130)] {
        let _ = fs::remove_dir(project.path.join("once"));
        script(
            &project,
            "bin/sh",
            &format!("! mkdir once 2>/dev/null || kill -TERM {victims}\nexec /bin/sh \"$@\""),
        );
        let done = Finished::of(project.command("deploy --dry-run").env("PATH", &path), "deploy");
        assert!(!done.expect(code).both().contains("signal") && project.path.join("once").exists());
    }
}

/// All nodes of a local ensemble have one host, so `--rolling` never runs a command on the operator's machine.
#[test]
fn a_rolling_command_is_refused_on_a_host_that_has_the_quorum() {
    let project = Project::new("exec-rolling");
    for flag in ["--reboot", "--dry-run"] {
        Finished::of(&mut project.command(&format!("exec {flag} -- touch ran")), flag)
            .expect(2)
            .says("--rolling");
    }
    project.expect("deploy --yes", 0);
    let refused =
        Finished::of(&mut project.command("exec --rolling --yes zk1 -- touch ran"), "exec").expect(5);
    refused.says("writes stop without zk1, zk2, zk3").says("To accept an outage");
    assert!(!project.path.join("ran").exists());
}

#[test]
fn a_change_that_loses_its_terminal_leaves_no_server_stopped() {
    let project = Project::new("exec-hangup");
    project.expect("deploy --yes", 0);
    // A restart that has ended before the signal shows nothing, and is repeated.
    until("SIGHUP interrupts a restart", || {
        let mut restart = project.command("restart --yes").stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(restart.stderr.take().unwrap()).lines().map(Result::unwrap);
        assert!(lines.any(|line| line.starts_with("[1/")));
        signal(restart.id(), Signal::HUP);
        drop(lines);
        let code = restart.wait().unwrap().code();
        assert!(matches!(code, Some(130 | 0)), "{code:?}");
        code == Some(130)
    });
    project.wait_until_healthy();
}
