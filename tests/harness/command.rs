//! Commands that a test runs, and what they left behind.

use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

/// A command that has ended.
pub struct Finished {
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
    pub took: Duration,
}

impl Finished {
    /// Runs a command and shows it, as `typed`, with all it prints.
    pub fn of(command: &mut Command, typed: &str) -> Finished {
        let begun = Instant::now();
        let output = command.output().unwrap();
        let done = Finished {
            code: output.status.code().unwrap_or(-1),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
            took: begun.elapsed(),
        };
        println!("$ {typed}   ({} ms)\n{}", done.took.as_millis(), done.both());
        done
    }

    pub fn both(&self) -> String {
        format!("exit {}\n--- stdout\n{}--- stderr\n{}", self.code, self.stdout, self.stderr)
    }

    #[track_caller]
    pub fn expect(self, code: i32) -> Finished {
        assert_eq!(self.code, code, "{}", self.both());
        self
    }

    #[track_caller]
    pub fn says(&self, part: &str) -> &Finished {
        assert!(self.stdout.contains(part) || self.stderr.contains(part), "{part} in\n{}", self.both());
        self
    }
}

/// The program that the operator types: the one just built, or a release build to be measured.
pub fn program() -> String {
    std::env::var("ZKCTL_TEST_PROGRAM").unwrap_or_else(|_| crate::paths::zkctl().display().to_string())
}

pub fn run(program: &str, arguments: &[&str]) -> Output {
    Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .output()
        .unwrap_or_else(|e| panic!("{program}: {e}"))
}

#[track_caller]
pub fn must(program: &str, arguments: &[&str]) -> String {
    let output = run(program, arguments);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{program} {arguments:?}: {said}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

/// Fails if this is not root, or one of the programs is missing.
#[track_caller]
pub fn require_root_and(tools: &[&str]) {
    assert!(rustix::process::geteuid().is_root(), "these tests make network namespaces: run them as root");
    let places = ["/usr/bin", "/usr/sbin", "/bin", "/sbin"];
    for tool in tools {
        let there = places.iter().any(|place| Path::new(place).join(tool).exists());
        assert!(there, "{tool} is missing: run tests/install-deps as root");
    }
}

/// Raises the priority of the calling thread, and of what it starts. `zkctl status` allows an ssh login less than two seconds,
/// which is too little on a machine that compiles meanwhile.
///
/// It does nothing under `tests/run`, which chooses one priority for all tests. A test with a higher one would starve the others.
pub fn raise_priority() {
    if std::env::var_os("TESTS_SHARE_PRIORITY").is_none() {
        let _ = rustix::process::setpriority_process(None, -10);
    }
}
