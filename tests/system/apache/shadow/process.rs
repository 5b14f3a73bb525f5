//! A running `zkctl shadow`.

use harness::log::Log;
use harness::project::Project;
use harness::run_dir::signal;
use harness::wait::until;
use rustix::process::Signal;
use serde_json::Value;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Child;

pub(crate) struct Shadow {
    child: Child,
    directory: PathBuf,
}

impl Shadow {
    pub(crate) fn start(project: &Project, flags: &str) -> Shadow {
        Shadow::start_binary(&harness::paths::zkctl(), project, flags)
    }

    pub(crate) fn start_binary(binary: &Path, project: &Project, flags: &str) -> Shadow {
        let file = |name| File::create(project.path.join(name)).unwrap();
        let mut command = project
            .command_of(binary, format!("shadow --yes -o json --snapshot-timeout 60 {flags}").trim_end());
        let child = command.stdout(file("shadow.json")).stderr(file("shadow.log")).spawn().unwrap();
        Shadow { child, directory: project.path.clone() }
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn watchdog(&self) -> u32 {
        harness::command::must("pgrep", &["-P", &self.pid().to_string()]).trim().parse().unwrap()
    }

    fn log(&self) -> Log<'static> {
        Log::file(self.directory.join("shadow.log"))
    }

    /// Waits until it has printed the text so many times.
    #[track_caller]
    pub(crate) fn wait_for(&self, text: &str, times: usize) {
        self.log().wait_until(text, |log| {
            let is_there = log.matches(text).count() >= times;
            assert!(is_there || !log.contains("error"), "{log}");
            is_there
        });
    }

    /// Stops it, and returns its report.
    #[track_caller]
    pub(crate) fn end(self, code: i32) -> Value {
        signal(self.pid(), Signal::INT);
        self.exits(code)
    }

    #[track_caller]
    pub(crate) fn exits(mut self, code: i32) -> Value {
        let status = until("the shadow exits", || self.child.try_wait().unwrap());
        assert_eq!(status.code(), Some(code), "{}", self.log().peek());
        serde_json::from_slice(&fs::read(self.directory.join("shadow.json")).unwrap()).unwrap()
    }
}

impl Drop for Shadow {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
