//! Processes and listening sockets from /proc, and the last lines of a server's log.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs;
use std::net::IpAddr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use super::protocol::{NodeSpec, TakenPort};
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

    fn has(self, (kind, start_ticks): (char, u64)) -> bool {
        start_ticks == self.start_ticks && !matches!(kind, 'Z' | 'X')
    }
}

/// Whether the process that wrote this state still runs. A zombie does not.
pub(super) fn is_alive(state: &State) -> bool {
    state.pid > 1 && stat(state.pid).is_some_and(|stat| is_of(state, stat))
}

/// Whether the process with this `stat` wrote the state and has not exited.
pub(super) fn is_of(state: &State, stat: (char, u64)) -> bool {
    Identity { pid: state.pid, start_ticks: state.start_ticks }.has(stat)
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

/// Listening sockets: port, address (`None` for the wildcard) and inode.
fn listeners() -> Vec<((u16, Option<IpAddr>), u64)> {
    const LISTEN: &str = "0A";
    let mut out = Vec::new();
    for file in ["/proc/net/tcp", "/proc/net/tcp6"] {
        let Ok(text) = fs::read_to_string(file) else { continue };
        for line in text.lines().skip(1) {
            let fields: Vec<&str> = line.split_ascii_whitespace().collect();
            let (Some(local), Some(&LISTEN), Some(inode)) = (fields.get(1), fields.get(3), fields.get(9))
            else {
                continue;
            };
            if let (Some(socket), Ok(inode)) = (socket_address(local), inode.parse()) {
                out.push((socket, inode));
            }
        }
    }
    out
}

/// The client's address of each connection to a port of the node.
pub(super) fn clients_of(node: &NodeSpec, port: u16) -> Vec<IpAddr> {
    const ESTABLISHED: &str = "01";
    let client = |line: &str| {
        let [_, local, remote, ESTABLISHED, ..] = line.split_ascii_whitespace().collect::<Vec<_>>()[..]
        else {
            return None;
        };
        socket_address(local).filter(|(own, address)| *own == port && node.is_blocked_by(port, *address))?;
        socket_address(remote)?.1
    };
    let tables = ["/proc/net/tcp", "/proc/net/tcp6"].map(|file| fs::read_to_string(file).unwrap_or_default());
    tables.iter().flat_map(|table| table.lines()).filter_map(client).collect()
}

/// Parses an address of /proc/net/tcp, such as `0100007F:0885`, into port and address (`None` for the wildcard).
pub(crate) fn socket_address(field: &str) -> Option<(u16, Option<IpAddr>)> {
    let (address, port) = field.split_once(':')?;
    let port = u16::from_str_radix(port, 16).ok()?;
    // The address is printed as little-endian 32-bit words.
    let word =
        |at: usize| u32::from_str_radix(address.get(at * 8..at * 8 + 8)?, 16).ok().map(u32::to_le_bytes);
    let ip = if address.len() == 8 {
        IpAddr::from(word(0)?)
    } else {
        let words = [word(0)?, word(1)?, word(2)?, word(3)?].concat();
        IpAddr::from(<[u8; 16]>::try_from(words).ok()?).to_canonical()
    };
    Some((port, Some(ip).filter(|ip| !ip.is_unspecified())))
}

/// The node's ports on which another process listens.
pub(super) fn taken_ports(node: &NodeSpec, own: Option<i32>) -> Vec<TakenPort> {
    let mut out: Vec<TakenPort> = Vec::new();
    for ((port, address), inode) in listeners() {
        if !node.is_blocked_by(port, address) || out.iter().any(|t| t.port == port) {
            continue;
        }
        // Scan all processes only if the server itself does not hold the socket.
        if own.is_some_and(|pid| holds(pid, inode)) {
            continue;
        }
        let holder = holder(inode);
        if own.is_some() && holder.is_none() {
            continue;
        }
        let by = holder.map(|(pid, name)| format!("process {pid} ({name})"));
        out.push(TakenPort { port, by });
    }
    out
}

/// The ports on which a process listens, as far as this user may see.
pub(super) fn listening_ports(pid: i32) -> Vec<u16> {
    let open: Vec<PathBuf> = open_files(pid).collect();
    let own = listeners().into_iter().filter(|(_, inode)| open.contains(&format!("socket:[{inode}]").into()));
    own.map(|((port, _), _)| port).collect()
}

/// Whether a process holds a socket, as far as this user may see.
fn holds(pid: i32, inode: u64) -> bool {
    let wanted = PathBuf::from(format!("socket:[{inode}]"));
    open_files(pid).any(|link| link == wanted)
}

/// The process that holds a socket, as far as this user may see.
fn holder(inode: u64) -> Option<(i32, String)> {
    let pid = pids().find(|pid| holds(*pid, inode))?;
    Some((pid, fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default().trim().to_owned()))
}

pub(super) fn pids() -> impl Iterator<Item = i32> {
    names_in("/proc").unwrap_or_default().into_iter().filter_map(|name| name.parse().ok())
}

/// Most bytes that are taken from the end of a log.
const TAIL_BYTES: usize = 64 << 10;

/// The last lines of the node's newest log file, which may be the console output.
pub(super) fn last_lines(node: &NodeSpec, lines: usize) -> Vec<String> {
    lines_after(node, &HashMap::new(), lines)
}

/// The current sizes of the node's log files.
pub(super) fn log_ends(node: &NodeSpec) -> HashMap<PathBuf, u64> {
    log_files(node).into_iter().map(|file| (file.path, file.bytes)).collect()
}

/// The last lines that were appended to the newest log file since `ends`.
pub(super) fn lines_after(node: &NodeSpec, ends: &HashMap<PathBuf, u64>, lines: usize) -> Vec<String> {
    let grown = |file: &LogFile| ends.get(&file.path).is_none_or(|end| *end != file.bytes);
    let Some(newest) = log_files(node).into_iter().rfind(grown) else { return Vec::new() };
    lines_of(&newest.path, ends.get(&newest.path).copied().unwrap_or(0), lines)
}

/// The last lines that were appended to a file since it had the length `end`.
pub(super) fn lines_of(file: &Path, end: u64, lines: usize) -> Vec<String> {
    let bytes = fs::read(file).unwrap_or_default();
    // A file that has shrunk was rotated.
    let before = if end > bytes.len() as u64 { 0 } else { end as usize };
    let tail = &bytes[before.max(bytes.len().saturating_sub(TAIL_BYTES))..];
    let text = String::from_utf8_lossy(tail);
    let all: Vec<&str> = text.lines().collect();
    all[all.len().saturating_sub(lines)..].iter().map(|l| (*l).to_owned()).collect()
}

/// Ordered by modification time. The console log wins a tie: file times are coarse, and it has a dying process's last output.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LogFile {
    written: std::time::SystemTime,
    is_console: bool,
    path: PathBuf,
    bytes: u64,
}

fn log_files(node: &NodeSpec) -> Vec<LogFile> {
    let entries_of = |dir: &str| fs::read_dir(dir).into_iter().flatten().flatten();
    // The server's output goes there if a stranger's link leads to `logs`.
    let in_run = entries_of(&format!("{}/run", node.dir)).filter(|entry| entry.file_name() == "console.log");
    let entries = entries_of(&node.logs).chain(in_run);
    let mut files: Vec<LogFile> = entries
        .filter_map(|entry| {
            let meta = entry.metadata().ok()?;
            let (written, is_console) = (meta.modified().ok()?, entry.file_name() == "console.log");
            let file = LogFile { written, is_console, path: entry.path(), bytes: meta.len() };
            (meta.is_file() && meta.len() > 0).then_some(file)
        })
        .collect();
    files.sort();
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    fn me() -> State {
        let pid = std::process::id() as i32;
        State { pid, start_ticks: start_ticks(pid).unwrap(), boot_id: boot_id(), ..State::default() }
    }

    fn node(ports: [u16; 3]) -> NodeSpec {
        NodeSpec { name: "a".into(), ports, ..NodeSpec::default() }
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
    fn only_lines_of_this_start_are_shown() {
        let logs = crate::base::scratch::dir("lines");
        let node = NodeSpec { logs: logs.display().to_string(), ..node([0, 0, 0]) };
        fs::write(logs.join("zkctl.log"), "an earlier start\n").unwrap();
        let ends = log_ends(&node);
        assert_eq!(lines_after(&node, &ends, 10), [""; 0]);
        fs::write(logs.join("zkctl.log"), "an earlier start\nthis start\n").unwrap();
        assert_eq!(lines_after(&node, &ends, 10), ["this start"]);
        assert_eq!(last_lines(&node, 10), ["an earlier start", "this start"]);
        // The file was rotated.
        fs::write(logs.join("zkctl.log"), "a new file\n").unwrap();
        assert_eq!(lines_after(&node, &ends, 10), ["a new file"]);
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

    #[test]
    fn sockets_are_read_with_their_addresses() {
        let at = |field: &str| socket_address(field).map(|(port, ip)| (port, ip.map(|ip| ip.to_string())));
        assert_eq!(at("0100007F:0885"), Some((2181, Some("127.0.0.1".into()))));
        assert_eq!(at("00000000:0885"), Some((2181, None)));
        assert_eq!(at("00000000000000000000000001000000:0885"), Some((2181, Some("::1".into()))));
        assert_eq!(at("0000000000000000FFFF00000100007F:0885"), Some((2181, Some("127.0.0.1".into()))));
        assert_eq!(at("00000000000000000000000000000000:0885"), Some((2181, None)));
        assert_eq!([at("00:0885"), at("0885")], [None, None]);
    }

    /// A port that is taken only on another address is no conflict.
    #[test]
    fn a_port_on_another_address_is_free() {
        let other = std::net::TcpListener::bind("127.0.0.2:0").unwrap();
        let port = other.local_addr().unwrap().port();
        let taken = |bind: Option<&str>, peers: Option<&str>, ports| {
            let (bind, peers) = (bind.map(str::to_owned), peers.map(str::to_owned));
            !taken_ports(&NodeSpec { bind, peers, ..node(ports) }, None).is_empty()
        };
        assert!(!taken(Some("127.0.0.3"), None, [port, 0, 0]));
        assert!(taken(Some("127.0.0.2"), None, [port, 0, 0]) && taken(None, None, [port, 0, 0]));
        assert!(!taken(None, Some("127.0.0.3"), [0, port, 0]));
        assert!(taken(None, Some("127.0.0.2"), [0, 0, port]) && taken(None, Some("a-name"), [0, 0, port]));
    }

    #[test]
    fn a_taken_port_is_seen_with_its_holder() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let node = node([port, 1, 2]);
        let taken = taken_ports(&node, None);
        assert_eq!(taken.len(), 1);
        assert!(taken[0].by.as_ref().unwrap().contains(&std::process::id().to_string()), "{taken:?}");
        assert_eq!(taken_ports(&node, Some(std::process::id() as i32)), []);
    }
}
