//! Faults of system calls, by strace attached to a running server.

use crate::run_dir::signal;
use crate::wait::until;
use rustix::process::Signal;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// An attached strace; dropping it lets the server go on without faults.
#[derive(Debug)]
pub struct Strace {
    child: Child,
    log: PathBuf,
}

/// The threads of a process, by id.
fn threads(pid: u32) -> Vec<(u32, String)> {
    let entries = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten();
    let ids = entries.filter_map(|e| e.ok()?.file_name().to_str()?.parse().ok());
    let named = |tid: u32| {
        let comm = fs::read_to_string(format!("/proc/{pid}/task/{tid}/comm")).ok()?;
        Some((tid, comm.trim().to_owned()))
    };
    ids.filter_map(named).collect()
}

fn is_traced(tid: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{tid}/status")).unwrap_or_default();
    status.lines().any(|l| l.strip_prefix("TracerPid:").is_some_and(|pid| pid.trim() != "0"))
}

impl Strace {
    /// Attaches to all threads of a process; `fault` is what strace calls an injection.
    #[track_caller]
    pub fn of_process(pid: u32, calls: &str, fault: &str, log: &Path) -> Strace {
        Strace::attach(&["-f"], &pid.to_string(), calls, fault, log, || {
            threads(pid).iter().all(|(tid, _)| is_traced(*tid))
        })
    }

    /// Attaches to both threads that serve and write the log.
    #[track_caller]
    pub fn of_log(pid: u32, calls: &str, fault: &str, log: &Path) -> Strace {
        // A thread gives itself its name, which may be after the server's first answer.
        let serving = until("both serving threads have their names", || {
            let mut all = threads(pid);
            all.retain(|(_, name)| name.starts_with("serve-"));
            (all.len() == 2).then_some(all)
        });
        let ids: Vec<_> = serving.iter().map(|(tid, _)| tid.to_string()).collect();
        let attached = || serving.iter().all(|(tid, _)| is_traced(*tid));
        Strace::attach(&[], &ids.join(","), calls, fault, log, attached)
    }

    #[track_caller]
    fn attach(
        flags: &[&str],
        ids: &str,
        calls: &str,
        fault: &str,
        log: &Path,
        attached: impl Fn() -> bool,
    ) -> Strace {
        let child = Command::new("strace")
            .args(flags)
            .args(["-y", "-p", ids])
            .arg(format!("-etrace={calls}"))
            .arg(format!("-einject={calls}:{fault}"))
            .arg("-o")
            .arg(log)
            .stdin(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap_or_else(|e| panic!("strace (tests/install-deps installs it): {e}"));
        let mut strace = Strace { child, log: log.to_path_buf() };
        until("strace is attached", || {
            let ended = strace.child.try_wait().unwrap();
            // A fault may have ended the server before all of its threads were seen.
            (attached() || ended.is_some_and(|s| s.success())).then_some(())
        });
        strace
    }

    /// The calls that were made to fail, as strace writes them.
    pub fn injected(&self) -> Vec<String> {
        self.lines().into_iter().filter(|l| l.contains("(INJECTED)")).collect()
    }

    /// Every call that it saw.
    pub fn lines(&self) -> Vec<String> {
        fs::read_to_string(&self.log).unwrap_or_default().lines().map(str::to_owned).collect()
    }
}

impl Drop for Strace {
    fn drop(&mut self) {
        if self.child.try_wait().is_ok_and(|ended| ended.is_none()) {
            signal(self.child.id(), Signal::TERM);
        }
        let _ = self.child.wait();
    }
}
