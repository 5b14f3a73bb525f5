//! Starts servers with little memory.

use crate::rigs::cgroup::{Cgroup, left_by_aborted_runs};
use harness::ensemble::{COMMON, Ensemble, three_servers};
use harness::ports::free_port;
use harness::run_dir::kill_processes_in;
use harness::server::Server;
use harness::wait::until;
use std::fs;
use std::path::{Path, PathBuf};
use zkctl_proto::memory::Limits;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Limit {
    /// An rlimit stands in for it where the test cannot make one.
    Cgroup,
    Rlimit,
}

/// The servers' directory. The usual one may be on a tmpfs, whose files would count as their memory.
struct DiskDir(PathBuf);

impl Drop for DiskDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

pub(super) struct Limited {
    pub(super) ensemble: Ensemble,
    pub(super) cgroups: Vec<Cgroup>,
    _dir: DiskDir,
}

impl Limited {
    /// One server or three, each with `mb` of memory.
    pub(super) fn start(count: usize, limit: Limit, mb: u64, lines: &str) -> Limited {
        let port = free_port();
        let base = Path::new(env!("CARGO_TARGET_TMPDIR"));
        for old in left_by_aborted_runs(base) {
            kill_processes_in(&old);
            let _ = fs::remove_dir_all(old);
        }
        let dir = base.join(format!("zkctl-test-{}-{port}", std::process::id()));
        let mut servers = match count {
            1 => vec![Server::new(dir.join("1"), port, &format!("{COMMON}{lines}"))],
            _ => three_servers(&dir, lines),
        };
        let mut cgroups = Vec::new();
        for server in &mut servers {
            let cgroup = if limit == Limit::Cgroup { Cgroup::with_limit(mb) } else { None };
            match &cgroup {
                Some(cgroup) => server.run_under(&cgroup.wrapper()),
                None => limit_data(server, mb),
            }
            cgroups.extend(cgroup);
            server.start();
        }
        let limited = Limited { ensemble: Ensemble::of(dir.clone(), servers), cgroups, _dir: DiskDir(dir) };
        limited.ensemble.wait_serving();
        limited
    }

    /// Gives a stopped server `mb` of memory for its next start.
    pub(super) fn resize(&mut self, index: usize, mb: u64) {
        match self.cgroups.get(index) {
            Some(cgroup) => cgroup.set_limit(mb),
            None => limit_data(&mut self.ensemble.servers[index], mb),
        }
    }

    /// The limit of the tree in a server with `mb` of memory.
    pub(super) fn capacity(&self, mb: u64) -> u64 {
        let bytes = Some(mb << 20);
        let (resident, mapped) = if self.cgroups.is_empty() { (None, bytes) } else { (bytes, None) };
        Limits { resident, mapped }.capacity().unwrap()
    }
}

fn limit_data(server: &mut Server, mb: u64) {
    server.run_under(&["prlimit", &format!("--data={}", mb << 20)]);
}

pub(super) fn metric(server: &Server, name: &str) -> u64 {
    until(name, || server.metric(name)).parse().unwrap()
}

/// A figure of `/proc/PID/status`. Panics if the process has ended.
pub(super) fn status_mb(server: &Server, key: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", server.pid())).ok();
    zkctl_proto::memory::number(status.as_deref(), key).expect("the server has not aborted or been killed")
        >> 10
}
