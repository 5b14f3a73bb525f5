//! What people see: every help text, and the tables, plans, questions and errors of an ordinary day, as they stand on a
//! terminal of 80 and of 200 columns.
//!
//! `INSTA_UPDATE=always cargo test --test local screens` writes what is shown now to `tests/fixtures/screens`; read the difference.

use harness::project::Project;
use std::fs;
use std::io::{Read as _, Write as _};
use std::num::NonZero;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

const WIDTHS: [u16; 2] = [80, 200];
/// Enough for all that a command prints.
const ROWS: u16 = 400;

/// What differs from run to run, and what stands for it.
const VARYING: &[(&str, &str)] = &[
    (r"0x[0-9a-f]{9,}", "ZXID"),
    (r"\b[0-9a-f]{12,40}\b", "HASH"),
    (r"\b\d+/[\d.]+/\d+\b", "LATENCY"),
    (r"\b\d+(\.\d+)? ?m?s\b", "TIME"),
    (r"\bprocess \d+", "process N"),
    (r"\b\d{6,}\b", "NUMBER"),
    // Columns are as wide as what is in them.
    (r"(\S)  +", "$1  "),
];

/// Warnings that depend on the machine that runs the test, or on the profile that built it; and the note of an election,
/// which depends on the server that led first.
const OF_THIS_MACHINE: [&str; 5] = [
    "was elected",
    "an unoptimized build",
    "is in memory only",
    "MB are free in",
    "its server may open only",
];

/// A terminal in a project with three servers on this machine.
struct Terminal(Project);

impl Terminal {
    /// Paths and ports are shown, so they are always the same. The servers' ports begin at `port`, in `ports::FIXED`.
    fn new(name: &str, port: u16) -> Terminal {
        let parent = Path::new("/tmp/zkctl-screens");
        fs::create_dir_all(parent).unwrap();
        // Another user may run the tests next.
        let _ = fs::set_permissions(parent, fs::Permissions::from_mode(0o1777));
        // What an aborted run left behind goes first.
        drop(Project::at(parent.join(name), port));
        Terminal(Project::at(parent.join(name), port).with_local_inventory())
    }

    /// Types a command at a terminal, and `answer` at its question; returns what is on the screen when it has ended.
    fn screen(&self, width: u16, line: &str, answer: &str) -> String {
        let typed = format!(
            "tty > tty; stty rows {ROWS} cols {width}; timeout --foreground -k 2 60 {} {line}; echo \"exit code $?\"",
            env!("CARGO_BIN_EXE_zkctl")
        );
        let mut child = Command::new("script")
            .args(["-qc", &typed, "/dev/null"])
            .current_dir(&self.0.path)
            .env_remove("ZKCTL_INVENTORY")
            .env("TERM", "xterm")
            .env("USER", "operator")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (mut keys, mut output) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
        let mut tty = vt100::Parser::new(NonZero::new(ROWS).unwrap(), NonZero::new(width).unwrap(), 0);
        let mut bytes = [0; 4096];
        // What is neither yes nor no is asked again; an empty line is a no.
        let mut answers = vec!["", answer];
        let mut questions = 0;
        while let Ok(n @ 1..) = output.read(&mut bytes) {
            tty.process(&bytes[..n]);
            let shown = tty.screen().contents();
            let asked: usize = ["[y/N]:", "to go on:"].iter().map(|end| shown.matches(end).count()).sum();
            let waits = ["[y/N]:", "to go on:"].iter().any(|end| shown.trim_end().ends_with(end));
            if waits && asked > questions {
                questions = asked;
                self.wait_until_keys_are_read();
                keys.write_all(format!("{}\r", answers.pop().unwrap()).as_bytes()).unwrap();
            }
        }
        child.wait().unwrap();
        assert!(
            answer.is_empty() == (questions == 0),
            "zkctl {line} asked {questions} questions:\n{}",
            tty.screen().contents()
        );
        let shown = tty.screen().contents();
        let lines =
            shown.lines().filter(|line| !OF_THIS_MACHINE.iter().any(|finding| line.contains(finding)));
        lines.map(|line| format!("{}\n", line.trim_end())).collect()
    }

    /// Waits until zkctl has set up the terminal for an answer. What is typed before is shown in another way.
    fn wait_until_keys_are_read(&self) {
        let tty = fs::read_to_string(self.0.path.join("tty")).unwrap();
        let begun = Instant::now();
        loop {
            let settings = Command::new("stty").args(["-a", "-F", tty.trim()]).output().unwrap();
            if String::from_utf8_lossy(&settings.stdout).contains("-icanon") {
                return;
            }
            assert!(begun.elapsed() < Duration::from_secs(30), "zkctl does not wait for an answer");
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    /// Compares what a command shows at both widths with the snapshot of this name.
    #[track_caller]
    fn shows(&self, name: &str, line: &str, answer: &str) {
        let [narrow, wide] = WIDTHS.map(|width| self.screen(width, line, answer));
        check(name, line, &narrow, &wide);
    }
}

#[track_caller]
fn check(name: &str, line: &str, narrow: &str, wide: &str) {
    let wide = if wide == narrow { "the same\n" } else { wide };
    let text = format!("$ zkctl {line}\n--- 80 columns\n{narrow}--- 200 columns\n{wide}");
    insta::with_settings!({ filters => VARYING.to_vec(), snapshot_path => "../../fixtures/screens", prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!(name, text);
    });
}

#[test]
fn every_help_text() {
    let terminal = Terminal::new("help", 24_100);
    terminal.shows("help", "--help", "");
    let help = terminal.screen(200, "--help", "");
    let commands = help.lines().skip_while(|l| !l.starts_with("Make")).take_while(|l| *l != "Options");
    let commands: Vec<_> = commands.filter_map(|l| l.strip_prefix("  ")?.split(' ').next()).collect();
    assert!(commands.len() > 20, "{commands:?}");
    for command in commands {
        terminal.shows(&format!("help-{command}"), &format!("{command} --help"), "");
    }
}

#[test]
fn errors_before_anything_is_done() {
    let terminal = Terminal::new("errors", 24_200);
    for (name, line) in [
        ("no-command", ""),
        ("wrong-command", "depoly"),
        ("wrong-flag", "deploy --dry"),
        ("unknown-node", "restart zk9"),
        ("no-such-inventory", "status -i inventories/prod.yaml"),
        ("not-deployed", "status"),
        ("nothing-to-stop", "stop"),
    ] {
        terminal.shows(&format!("error-{name}"), line, "");
    }
    terminal.0.edit("id: 2", "id: 1");
    terminal.0.edit("cluster:", "clutser:");
    terminal.shows("error-wrong-inventory", "deploy", "");
}

#[test]
fn the_day_of_an_ensemble() {
    let terminal = Terminal::new("day", 24_300);
    terminal.shows("day-1-deploy-declined", "deploy", "n");
    terminal.shows("day-1-deploy-interrupted", "deploy", "\u{3}");
    let deployed = terminal.screen(80, "deploy", "y");
    assert!(deployed.ends_with("exit code 0\n"), "{deployed}");
    // Which server is ready first, and which one leads, is not always the same.
    let (before, _) = deployed.split_once("[2/2]").unwrap();
    check("day-2-deploy", "deploy", before, before);
    for name in ["zk1", "zk2"] {
        if terminal.screen(200, "status", "").contains(&format!("{name} leads")) {
            terminal.screen(80, &format!("restart {name}"), "");
        }
    }
    // At 80 columns it depends on the latencies which columns have room.
    let status = terminal.screen(200, "status", "");
    check("day-3-status", "status", &status, &status);
    terminal.shows("day-4-status-wide", "status --wide", "");
    terminal.shows("day-5-words", "words ruok", "");
    terminal.0.edit("paths:", "config: { tickTime: 1000 }\n\npaths:");
    terminal.shows("day-6-setting-changed", "deploy", "n");
    terminal.shows("day-7-no-majority", "stop zk1 zk2", "");
    terminal.shows("day-8-stop", "stop", "loc");
    terminal.shows("day-9-destroy", "destroy", "loc");
}
