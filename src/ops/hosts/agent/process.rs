//! Identifies and examines processes, through /proc.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use super::ps;
use super::state::State;
use crate::base::support::names_in;

/// Field 3 and field 22 of /proc/PID/stat: state and start time.
fn stat(pid: i32) -> Option<(char, u64)> {
    if !cfg!(target_os = "linux") {
        return ps::stat(pid);
    }
    parse_stat(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
}

/// Parses /proc/PID/stat. Its state is that of the main thread, which a terminating JVM ends before the threads that still hold
/// its ports; such a process counts as alive.
pub(super) fn parse_stat(text: &str) -> Option<(char, u64)> {
    // The name in parentheses may contain any character.
    let rest = &text[text.rfind(')')? + 1..];
    let mut fields = rest.split_ascii_whitespace();
    let state = fields.next()?.chars().next()?;
    let threads: u32 = fields.nth(16)?.parse().ok()?;
    let state = if state == 'Z' && threads > 1 { 'S' } else { state };
    Some((state, fields.nth(1)?.parse().ok()?))
}

/// When a process started, in ticks since boot.
pub(super) fn start_ticks(pid: i32) -> Option<u64> {
    // qemu-user makes up a process's own /proc/PID/stat, but not that of its main thread.
    let of_thread = fs::read_to_string(format!("/proc/{pid}/task/{pid}/stat")).ok();
    of_thread.as_deref().and_then(parse_stat).or_else(|| stat(pid)).map(|(_, ticks)| ticks)
}

pub(super) fn parent(pid: i32) -> Option<i32> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim().parse().ok()
}

pub(super) fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
}

/// One process. Its pid alone may go to another process once it has exited.
#[derive(Clone, Copy, Debug)]
pub(super) struct Identity {
    pub(super) pid: i32,
    pub(super) start_ticks: u64,
}

impl Identity {
    pub(super) fn of(pid: i32) -> Option<Identity> {
        Some(Identity { pid, start_ticks: start_ticks(pid)? })
    }

    /// Whether it still runs. A zombie does not.
    pub(super) fn is_alive(self) -> bool {
        stat(self.pid).is_some_and(|stat| self.has(stat))
    }

    /// Whether the process with this `stat` is this one, and has not exited.
    pub(super) fn has(self, (kind, start_ticks): (char, u64)) -> bool {
        start_ticks == self.start_ticks && !matches!(kind, 'Z' | 'X')
    }
}

/// Whether the process that wrote this state still runs. A zombie does not.
pub(super) fn is_alive(state: &State) -> bool {
    state.pid > 1 && state.process().is_alive()
}

/// Whether a process was started with this state file. After a reboot, another process can have the same pid and start time.
pub(super) fn keeps(pid: i32, state_file: &str) -> bool {
    if !cfg!(target_os = "linux") {
        return ps::has_words(pid, &format!("--state-file {state_file}"));
    }
    let named = file_after(pid, |word| word == b"--state-file");
    named.is_some() && named == fs::canonicalize(state_file).ok()
}

/// The canonical path that follows a matching word on a process's command line.
pub(super) fn file_after(pid: i32, is_word: impl Fn(&[u8]) -> bool) -> Option<PathBuf> {
    let line = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    let mut words = line.split(|byte| *byte == 0);
    let named = words.find(|word| is_word(word)).and_then(|_| words.next())?;
    // An absolute path replaces the directory.
    fs::canonicalize(Path::new(&format!("/proc/{pid}/cwd")).join(OsStr::from_bytes(named))).ok()
}

pub(super) fn up_ms(state: &State) -> u64 {
    if !cfg!(target_os = "linux") {
        return crate::base::clock::unix_seconds().saturating_sub(state.start_ticks) * 1000;
    }
    let uptime = fs::read_to_string("/proc/uptime").unwrap_or_default();
    let seconds: f64 = uptime.split(' ').next().and_then(|s| s.parse().ok()).unwrap_or(0.0);
    let per_second = rustix::param::clock_ticks_per_second().max(1);
    let started_ms = state.start_ticks.saturating_mul(1000) / per_second;
    ((seconds * 1000.0) as u64).saturating_sub(started_ms)
}

/// The release in a path such as `.../releases/RELEASE/zkctl`, or in a link target `releases/RELEASE`.
pub(super) fn release_of(path: &str) -> Option<String> {
    let path = format!("/{path}");
    let (_, below) = path.rsplit_once("/releases/")?;
    below.split('/').next().map(str::to_owned)
}

/// The open files of a process, as far as this user may see them.
pub(super) fn open_files(pid: i32) -> impl Iterator<Item = PathBuf> {
    let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    files.filter_map(|file| fs::read_link(file.path()).ok())
}

/// A jar below `releases` that the process has open. A JVM keeps its jars open.
pub(super) fn open_release(pid: i32) -> Option<String> {
    let mut paths = open_files(pid).filter_map(|path| Some(path.to_str()?.to_owned()));
    paths.find(|path| path.contains(".jar") && release_of(path).is_some())
}

pub(super) fn pids() -> impl Iterator<Item = i32> {
    names_in("/proc").unwrap_or_default().into_iter().filter_map(|name| name.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn me() -> State {
        let pid = std::process::id() as i32;
        State { pid, start_ticks: start_ticks(pid).unwrap(), boot_id: boot_id(), ..State::default() }
    }

    #[test]
    fn only_the_very_process_counts_as_alive() {
        assert!(is_alive(&me()));
        assert!(!is_alive(&State { start_ticks: 1, ..me() }));
        assert!(is_alive(&State { boot_id: "as in a container's unit".into(), ..me() }));
        assert!(!is_alive(&State { pid: 1, ..me() }));
        assert!(!is_alive(&State { pid: i32::MAX, ..me() }));
    }

    #[test]
    fn a_process_whose_first_thread_alone_has_ended_is_alive() {
        let stat = |state, threads| {
            format!("7 (java (x)) {state} 1 2 3 0 -1 0 1 2 3 4 5 6 7 8 20 0 {threads} 0 4711 9")
        };
        let parsed = [("S", 1), ("Z", 1), ("Z", 9)].map(|(state, threads)| parse_stat(&stat(state, threads)));
        assert_eq!(parsed, [Some(('S', 4711)), Some(('Z', 4711)), Some(('S', 4711))]);
    }

    #[test]
    fn a_process_keeps_the_state_file_that_it_was_started_with() {
        let dir = crate::base::scratch::dir("keeps");
        fs::create_dir_all(dir.join("run")).unwrap();
        let file = |name: &str| dir.join(name).display().to_string();
        for name in ["run/server.json", "run/other.json"] {
            fs::write(file(name), "{}").unwrap();
        }
        for named in [file("run/server.json"), file("run/../run/server.json"), "run/server.json".into()] {
            let mut command = std::process::Command::new("sh");
            command.args(["-c", "echo; read line", "serve", "--state-file", &named]).current_dir(&*dir);
            let piped = std::process::Stdio::piped;
            let mut child = command.stdin(piped()).stdout(piped()).spawn().unwrap();
            // Its command line is set once it prints something.
            std::io::Read::read_exact(child.stdout.as_mut().unwrap(), &mut [0]).unwrap();
            let pid = child.id() as i32;
            let kept = ["run/server.json", "run/other.json"].map(|name| keeps(pid, &file(name)));
            child.kill().unwrap();
            child.wait().unwrap();
            assert_eq!(kept, [true, false], "{named}");
        }
        assert!(!keeps(std::process::id() as i32, &file("run/server.json")));
    }

    #[test]
    fn a_release_is_known_by_its_program_s_path() {
        assert_eq!(release_of("/d/releases/0.1.0-abc/zkctl").as_deref(), Some("0.1.0-abc"));
        assert_eq!(
            release_of("/releases/d/releases/apache-3.9.6-abc/lib/a.jar").as_deref(),
            Some("apache-3.9.6-abc")
        );
        assert_eq!(release_of("releases/0.1.0-abc").as_deref(), Some("0.1.0-abc"));
        assert_eq!(release_of("/usr/bin/zkctl"), None);
    }
}
