//! A directory with an inventory, and zkctl as an operator runs it there.

use crate::log::Log;
use crate::ports::free_block;
use crate::run_dir::{fresh_dir, kill_processes_in};
use crate::{paths, wait};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::LazyLock;

/// The inventory of a project with servers.
pub const INVENTORY: &str = "inventories/local.yaml";

/// A project directory. Dropping it kills its servers, and removes it unless the test failed.
pub struct Project {
    pub path: PathBuf,
    /// The client ports of three servers, ten apart. The `ports::BLOCK` ports from the first are this project's.
    pub ports: [u16; 3],
}

impl Project {
    /// A directory without an inventory.
    pub fn empty(name: &str) -> Project {
        Project::at(fresh_dir(name), free_block())
    }

    /// The same in a given directory, with ports from `base`.
    pub fn at(path: PathBuf, base: u16) -> Project {
        Project { path, ports: [base, base + 10, base + 20] }
    }

    /// A project with three servers on this machine, not yet deployed.
    pub fn new(name: &str) -> Project {
        Project::empty(name).with_local_inventory()
    }

    /// Writes the shipped local inventory, with this project's ports.
    pub fn with_local_inventory(self) -> Project {
        let mut text = paths::shipped("local.yaml");
        // `@` keeps a new port, such as 22810, from being taken for a shipped one.
        for (shipped, own) in [2181, 2281, 2381].into_iter().zip(self.ports) {
            for offset in 0..3 {
                text = text
                    .replace(&format!("_port: {}", shipped + offset), &format!("_port: @{}", own + offset));
            }
        }
        self.write(INVENTORY, &text.replace("_port: @", "_port: "));
        self
    }

    /// Writes a file below the directory.
    pub fn write(&self, name: &str, text: &str) {
        let path = self.path.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// Replaces a text in the inventory, which must hold it.
    #[track_caller]
    pub fn edit(&self, from: &str, to: &str) {
        let text = fs::read_to_string(self.path.join(INVENTORY)).unwrap();
        assert!(text.contains(from), "{from} in\n{text}");
        self.write(INVENTORY, &text.replace(from, to));
    }

    /// Hosts and client ports of the three servers.
    pub fn servers(&self) -> Vec<(String, u16)> {
        self.ports.iter().map(|port| ("127.0.0.1".to_owned(), *port)).collect()
    }

    /// The directory of a deployed node.
    pub fn node(&self, name: &str) -> PathBuf {
        self.path.join(".zkctl/local").join(name)
    }

    /// The log file of a deployed zkctl server.
    pub fn log(&self, name: &str) -> Log<'static> {
        Log::file(self.node(name).join("logs/zkctl.log"))
    }

    fn zkctl(&self, binary: &Path) -> Command {
        // zkctl looks for Java in a login shell, and the profile of the user may take seconds.
        static HOME: LazyLock<PathBuf> = LazyLock::new(|| fresh_dir("home"));
        let mut command = Command::new(binary);
        command.env("HOME", &*HOME);
        command.current_dir(&self.path).stdin(Stdio::null());
        command.env_remove("ZKCTL_INVENTORY").env_remove("ZKCTL_SERVER");
        command
    }

    /// `zkctl` with the words of a line.
    pub fn command(&self, line: &str) -> Command {
        self.command_of(&paths::zkctl(), line)
    }

    /// Like `command`, with another binary.
    pub fn command_of(&self, binary: &Path, line: &str) -> Command {
        let mut command = self.zkctl(binary);
        command.args(line.split(' '));
        command
    }

    /// Runs `zkctl` with the words of a line.
    pub fn run(&self, line: &str) -> Output {
        self.command(line).output().unwrap()
    }

    /// Runs `zkctl` with these arguments.
    pub fn run_args(&self, arguments: &[&str]) -> Output {
        self.zkctl(&paths::zkctl()).args(arguments).output().unwrap()
    }

    /// Runs a command, which must exit with `code`; returns its stdout and stderr.
    #[track_caller]
    pub fn expect(&self, line: &str, code: i32) -> String {
        let output = self.run(line);
        let said =
            format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert_eq!(output.status.code(), Some(code), "zkctl {line}\n{said}");
        said
    }

    /// What a command prints with `-o json`.
    #[track_caller]
    pub fn json(&self, line: &str) -> Value {
        let output = self.run(&format!("{line} -o json"));
        let said = String::from_utf8_lossy(&output.stderr);
        serde_json::from_slice(&output.stdout).unwrap_or_else(|e| panic!("zkctl {line}: {e}\n{said}"))
    }

    /// The name of the node that leads.
    #[track_caller]
    pub fn leader(&self) -> String {
        let status = self.json("status");
        let leads = |node: &&Value| node["mode"] == "leader";
        status["nodes"].as_array().unwrap().iter().find(leads).unwrap()["node"].as_str().unwrap().to_owned()
    }

    /// Waits until `status` exits with 0.
    #[track_caller]
    pub fn wait_until_healthy(&self) {
        if wait::within(wait::DEADLINE, || self.run("status").status.success().then_some(())).is_none() {
            self.expect("status", 0);
        }
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        kill_processes_in(&self.path);
        if !std::thread::panicking() {
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}
