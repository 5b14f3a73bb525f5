//! A current ClickHouse in a process of its own, with the real client or the real Keeper.

use super::installed_file;
use harness::paths::root;
use harness::run_dir::fresh_dir;
use harness::wait::{DEADLINE, within};
use serde_json::Value;
use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};

pub(super) struct Chdb {
    dir: PathBuf,
    child: Child,
    answers: Receiver<String>,
}

impl Chdb {
    /// `xml` is added to its `<zookeeper>` section.
    pub(super) fn connect(servers: &[SocketAddr], xml: &str) -> Chdb {
        Chdb::spawn(&[&Vec::from_iter(servers.iter().map(SocketAddr::to_string)).join(","), xml])
    }

    /// Starts a Keeper of one node, and returns its address too.
    pub(super) fn keeper() -> (Chdb, SocketAddr) {
        let mut chdb = Chdb::spawn(&["keeper"]);
        let port = chdb.insist("select port from system.zookeeper_connection").parse().unwrap();
        (chdb, SocketAddr::from(([127, 0, 0, 1], port)))
    }

    fn spawn(arguments: &[&str]) -> Chdb {
        let dir = fresh_dir("chdb");
        let mut command = Command::new(installed_file("chdb/bin/python"));
        command.arg(root().join("tests/applications/clickhouse/session.py")).arg(&dir).args(arguments);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (lines, (sender, answers)) = (BufReader::new(child.stdout.take().unwrap()).lines(), channel());
        std::thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Chdb { dir, child, answers }
    }

    /// The rows of a statement as tab-separated text, or its error.
    #[track_caller]
    pub(super) fn query(&mut self, statement: &str) -> Result<String, String> {
        writeln!(self.child.stdin.as_mut().unwrap(), "{statement}").unwrap();
        let line = self.answers.recv_timeout(2 * DEADLINE).unwrap_or_else(|e| panic!("{statement}: {e}"));
        let answer: Value = serde_json::from_str(&line).unwrap();
        answer["rows"].as_str().map(str::to_owned).ok_or_else(|| answer["error"].to_string())
    }

    /// Repeats a statement until it succeeds. A client that has lost its session fails once before it opens the next.
    #[track_caller]
    pub(super) fn insist(&mut self, statement: &str) -> String {
        let mut error = String::new();
        let rows = within(DEADLINE, || self.query(statement).map_err(|last| error = last).ok());
        rows.unwrap_or_else(|| panic!("{statement}: {error}"))
    }

    /// A column of `system.zookeeper_connection`, for a session that is alive.
    #[track_caller]
    pub(super) fn connection(&mut self, column: &str) -> String {
        self.insist("select count() from system.zookeeper where path = '/'");
        self.insist(&format!("select {column} from system.zookeeper_connection"))
    }
}

impl Drop for Chdb {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let _ = std::fs::remove_dir_all(&self.dir);
    }
}
