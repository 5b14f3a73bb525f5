//! What people see: every help text, and the tables, plans, questions and errors of an ordinary day, as they stand on a
//! terminal of 80 and of 200 columns.
//!
//! `INSTA_UPDATE=always cargo test --test screens` writes what is shown now to `tests/snapshots`; read the difference.

#![allow(clippy::unwrap_used, reason = "a test may fail by panicking")]

use std::fs;
use std::io::{Read as _, Write as _};
use std::num::NonZero;
use std::path::PathBuf;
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

/// A directory with three servers of this machine, which end with the value.
struct Place(PathBuf);

impl Place {
    /// Paths are shown, so this one is always the same. The servers' ports begin at `port`.
    fn new(name: &str, port: u16) -> Place {
        let path = PathBuf::from("/tmp/zkctl-screens").join(name);
        let place = Place(path);
        place.clear();
        fs::create_dir_all(place.0.join("inventories")).unwrap();
        let mut text = include_str!("../inventories/local.yaml").to_owned();
        for (server, shipped) in [2181, 2281, 2381].into_iter().enumerate() {
            for offset in 0..3 {
                let own = port + 10 * server as u16 + offset;
                text = text.replace(&format!("_port: {}", shipped + offset), &format!("_port: {own}"));
            }
        }
        place.write(&text);
        place
    }

    fn write(&self, inventory: &str) {
        fs::write(self.0.join("inventories/local.yaml"), inventory).unwrap();
    }

    fn replace(&self, from: &str, to: &str) {
        let text = fs::read_to_string(self.0.join("inventories/local.yaml")).unwrap();
        assert!(text.contains(from), "{text}");
        self.write(&text.replace(from, to));
    }

    /// Stops what runs there, and removes the directory.
    fn clear(&self) {
        if self.0.join("inventories").exists() {
            let line = "stop --yes --force -i inventories/local.yaml";
            let mut command = Command::new(env!("CARGO_BIN_EXE_zkctl"));
            let _ = command.args(line.split(' ')).current_dir(&self.0).output();
        }
        let _ = fs::remove_dir_all(&self.0);
    }

    /// Types a command at a terminal, and `answer` at its question; returns what is on the screen when it has ended.
    fn screen(&self, width: u16, line: &str, answer: &str) -> String {
        let typed = format!(
            "tty > tty; stty rows {ROWS} cols {width}; timeout --foreground -k 2 60 {} {line}; echo \"exit code $?\"",
            env!("CARGO_BIN_EXE_zkctl")
        );
        let mut child = Command::new("script")
            .args(["-qc", &typed, "/dev/null"])
            .current_dir(&self.0)
            .env_remove("ZKCTL_INVENTORY")
            .env("TERM", "xterm")
            .env("USER", "operator")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (mut keys, mut output) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
        let mut terminal = vt100::Parser::new(NonZero::new(ROWS).unwrap(), NonZero::new(width).unwrap(), 0);
        let mut bytes = [0; 4096];
        // What is neither yes nor no is asked again; an empty line is a no.
        let mut answers = vec!["", answer];
        let mut questions = 0;
        while let Ok(n @ 1..) = output.read(&mut bytes) {
            terminal.process(&bytes[..n]);
            let shown = terminal.screen().contents();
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
            terminal.screen().contents()
        );
        let shown = terminal.screen().contents();
        shown.lines().map(|line| format!("{}\n", line.trim_end())).collect()
    }

    /// Waits until zkctl has set up the terminal for an answer. What is typed before is shown in another way.
    fn wait_until_keys_are_read(&self) {
        let terminal = fs::read_to_string(self.0.join("tty")).unwrap();
        let begun = Instant::now();
        loop {
            let settings = Command::new("stty").args(["-a", "-F", terminal.trim()]).output().unwrap();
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
    insta::with_settings!({ filters => VARYING.to_vec(), prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!(name, text);
    });
}

impl Drop for Place {
    fn drop(&mut self) {
        self.clear();
    }
}

#[test]
fn every_help_text() {
    let place = Place::new("help", 24_100);
    place.shows("help", "--help", "");
    let help = place.screen(200, "--help", "");
    let verbs = help.lines().skip_while(|l| !l.starts_with("Make")).take_while(|l| *l != "Options");
    let verbs: Vec<_> = verbs.filter_map(|l| l.strip_prefix("  ")?.split(' ').next()).collect();
    assert!(verbs.len() > 20, "{verbs:?}");
    for verb in verbs {
        place.shows(&format!("help-{verb}"), &format!("{verb} --help"), "");
    }
}

#[test]
fn errors_before_anything_is_done() {
    let place = Place::new("errors", 24_200);
    for (name, line) in [
        ("no-verb", ""),
        ("wrong-verb", "depoly"),
        ("wrong-flag", "deploy --dry"),
        ("unknown-node", "restart zk9"),
        ("no-such-inventory", "status -i inventories/prod.yaml"),
        ("not-deployed", "status"),
        ("nothing-to-stop", "stop"),
    ] {
        place.shows(&format!("error-{name}"), line, "");
    }
    place.replace("id: 2", "id: 1");
    place.replace("cluster:", "clutser:");
    place.shows("error-wrong-inventory", "deploy", "");
}

#[test]
fn the_day_of_an_ensemble() {
    let place = Place::new("day", 24_300);
    place.shows("day-1-deploy-declined", "deploy", "n");
    place.shows("day-1-deploy-interrupted", "deploy", "\u{3}");
    let deployed = place.screen(80, "deploy", "y");
    // Which server is ready first, and which one leads, is not always the same.
    let (before, _) = deployed.split_once("[2/2]").unwrap();
    check("day-2-deploy", "deploy", before, before);
    for name in ["zk1", "zk2"] {
        if place.screen(200, "status", "").contains(&format!("{name} leads")) {
            place.screen(80, &format!("restart {name}"), "");
        }
    }
    // At 80 columns it depends on the latencies which columns have room.
    let status = place.screen(200, "status", "");
    check("day-3-status", "status", &status, &status);
    place.shows("day-4-status-wide", "status --wide", "");
    place.shows("day-5-words", "words ruok", "");
    place.replace("paths:", "config: { tickTime: 1000 }\n\npaths:");
    place.shows("day-6-setting-changed", "deploy", "n");
    place.shows("day-7-no-majority", "stop zk1 zk2", "");
    place.shows("day-8-stop", "stop", "loc");
    place.shows("day-9-destroy", "destroy", "loc");
}
