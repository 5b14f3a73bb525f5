//! Commands that a test runs, and what they left behind.

use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

/// A command that has ended.
pub(crate) struct Done {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
    pub(crate) took: Duration,
}

impl Done {
    /// Runs a command and shows it, as `typed`, with all it prints.
    pub(crate) fn of(command: &mut Command, typed: &str) -> Done {
        let begun = Instant::now();
        let output = command.output().unwrap();
        let done = Done {
            code: output.status.code().unwrap_or(-1),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
            took: begun.elapsed(),
        };
        println!("$ {typed}   ({} ms)\n{}", done.took.as_millis(), done.both());
        done
    }

    pub(crate) fn both(&self) -> String {
        format!("exit {}\n--- stdout\n{}--- stderr\n{}", self.code, self.stdout, self.stderr)
    }

    #[track_caller]
    pub(crate) fn expect(self, code: i32) -> Done {
        assert_eq!(self.code, code, "{}", self.both());
        self
    }

    #[track_caller]
    pub(crate) fn says(&self, part: &str) -> &Done {
        assert!(self.stdout.contains(part) || self.stderr.contains(part), "{part} in\n{}", self.both());
        self
    }
}

/// The program that the operator types: the one just built, or a release build to be measured.
pub(crate) fn program() -> String {
    std::env::var("ZKCTL_TEST_PROGRAM").unwrap_or_else(|_| env!("CARGO_BIN_EXE_zkctl").to_owned())
}

pub(crate) fn run(program: &str, arguments: &[&str]) -> Output {
    Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .unwrap_or_else(|e| panic!("{program}: {e}"))
}

#[track_caller]
pub(crate) fn must(program: &str, arguments: &[&str]) -> String {
    let output = run(program, arguments);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{program} {arguments:?}: {said}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Fails if this is not root, or one of the programs is missing.
#[track_caller]
pub(crate) fn require_root_and(tools: &[&str]) {
    assert!(rustix::process::geteuid().is_root(), "these tests make network namespaces: run them as root");
    let places = ["/usr/bin", "/usr/sbin", "/bin", "/sbin"];
    for tool in tools {
        let there = places.iter().any(|place| Path::new(place).join(tool).exists());
        assert!(there, "{tool} is missing: run tests/install-deps as root");
    }
}

/// Waits for a state; fails, naming it, when it does not come.
#[track_caller]
pub(crate) fn until(what: &str, mut reached: impl FnMut() -> bool) {
    let begun = Instant::now();
    while !reached() {
        assert!(begun.elapsed() < Duration::from_secs(60), "{what}: not within a minute");
        std::thread::sleep(Duration::from_millis(20));
    }
}
